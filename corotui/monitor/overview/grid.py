"""The grid of the overview: a row for each service, with a cell for each node on which there is something to show."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.monitor.model import Ring
from corotui.monitor.overview.nodes import UNFENCED, NodeCondition, OverviewNode
from corotui.monitor.services.check_result import CheckOutcome
from corotui.stack.pacemaker.bootstrap import sequence_number
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.redundancy import needs_simulation, service_successors
from corotui.stack.pacemaker.replica import Replica
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.services import DownDoubt, PacemakerService, ServiceState, resource_state
from corotui.stack.pacemaker.status import Ban, Failure, Pacemaker
from corotui.stack.pacemaker.values import is_true
lazy from corotui.monitor.proxmox.ha import HaGuest, HaStatus
lazy from corotui.stack.pacemaker.scheduler_output import PlannedAction, SchedulerOutput


class InstanceState(StrEnum):
    """The state of a resource on one node, from the most to the least significant."""

    BLOCKED = "blocked"
    FAILED = "failed"
    UNKNOWN = "unknown"
    """The resource was last seen on the node, which is now lost."""
    STOPPING = "stopping"
    DEMOTING = "demoting"
    MIGRATING = "migrating"
    STARTING = "starting"
    PROMOTING = "promoting"
    PROMOTED = "promoted"
    UNPROMOTED = "unpromoted"
    STARTED = "started"
    BANNED = "banned"
    STOPPED = "stopped"


class RowKind(StrEnum):
    """What a row of the grid stands for."""

    PRIMITIVE = "resource"
    GROUP = "group"
    CLONE = "clone"
    PROMOTABLE = "promotable"
    BUNDLE = "bundle"
    FENCE_DEVICE = "fence device"
    GUEST = "HA guest"


@dataclass(frozen=True, slots=True)
class GridCell:
    """A resource on one node."""

    state: InstanceState = InstanceState.STOPPED
    score: int | None = None
    """The promotion score that the agent has set."""
    fail_count: int = 0
    replica: Replica | None = None
    attribute: tuple[str, str | None] | None = None
    """For a ban by a rule, the node attribute that the rule reads, and its value or None if it is not set."""
    is_member: bool = False
    """True for an instance of Galera."""
    sequence_number: int | None = None
    """That of a member whose server is not running yet."""
    is_stale: bool = False
    """True if `state` is only Pacemaker's last result, because maintenance mode has suspended the monitors."""

    @property
    def is_active(self) -> bool:
        """True if the resource is, or may be, running on the node."""
        return self.state not in (InstanceState.BANNED, InstanceState.STOPPED)


@dataclass(frozen=True, slots=True)
class GridRow:
    """A service, one of its resources, or a fence device."""

    name: str
    kind: RowKind
    state: ServiceState
    cells: Mapping[str, GridCell] = frozendict()
    """The cells by `OverviewNode.name`. A node on which the resource is simply not running has none."""
    parts: tuple[GridRow, ...] = ()
    """The resources of the service that this row does not show itself."""
    successors: tuple[str, ...] | None = None
    """The standbys that could take over, best first. Empty if no node could. None if neither is known."""
    is_managed: bool = True
    failures: tuple[Failure, ...] = ()
    blocked_actions: "tuple[PlannedAction, ...]" = ()
    blocked_shutdowns: tuple[str, ...] = ()
    """The nodes that cannot shut down, because a resource of the service cannot stop."""
    resource: str = ""
    """The resource whose cells the row has, or "" if it combines those of its parts."""
    leftovers: Mapping[str, tuple[str, ...]] = frozendict()
    """The constraints that move and ban commands have left, by the resource, group or clone that they restrict."""
    check: CheckOutcome | None = None
    """The outcome of the service's check; None if it has none, or is not started."""
    check_node: str = ""
    """The node on which the check ran. It says nothing about the other instances of a clone."""
    is_untested: bool = False
    """True for a service that no check has shown to serve."""
    doubt: DownDoubt | None = None
    has_members: bool = False
    """True for Galera, which has no primary and no standbys."""

    @property
    def state_word(self) -> str:
        """The state for the screen. "up" and "down" would say more than Pacemaker knows."""
        if self.state is ServiceState.DOWN and self.doubt is not None:
            return self.doubt.value
        if self.state is ServiceState.UP and self.is_untested:
            return "untested"
        return self.state.value

    @property
    def is_working_device(self) -> bool:
        """True for a fence device that is started and has not failed."""
        return self.kind is RowKind.FENCE_DEVICE and self.state is ServiceState.UP and not self.needs_attention

    @property
    def needs_attention(self) -> bool:
        """True if the service is not up or disabled, or if something has failed."""
        has_fail_count = any(cell.fail_count for row in (self, *self.parts) for cell in row.cells.values())
        is_calm = self.state in (ServiceState.UP, ServiceState.DISABLED)
        return not is_calm or has_fail_count or bool(self.failures or self.blocked_actions or self.blocked_shutdowns)


_SILENT = (*UNFENCED, NodeCondition.LOST, NodeCondition.CUT_OFF, NodeCondition.SEPARATE)
_RUNNING = (InstanceState.STARTED, InstanceState.PROMOTED, InstanceState.UNPROMOTED)
_CELL_ORDER = list(InstanceState)
_STATE_ORDER = list(ServiceState)
_GUEST_STATES = {
    "started": (ServiceState.UP, InstanceState.STARTED),
    "migrate": (ServiceState.UP, InstanceState.MIGRATING),
    "relocate": (ServiceState.DOWN, InstanceState.MIGRATING),
    "request_start": (ServiceState.DOWN, InstanceState.STARTING),
    "request_start_balance": (ServiceState.DOWN, InstanceState.STARTING),
    "request_stop": (ServiceState.DISABLED, InstanceState.STOPPING),
    "stopped": (ServiceState.DISABLED, InstanceState.STOPPED),
    "fence": (ServiceState.DOWN, InstanceState.UNKNOWN),
    "recovery": (ServiceState.DOWN, InstanceState.UNKNOWN),
    "error": (ServiceState.DOWN, InstanceState.FAILED),
}
"""The meaning of the states in pve-ha-manager's Manager.pm. The manager does not monitor a guest in "freeze"."""


def grid_rows(ring: Ring, nodes: Sequence[OverviewNode]) -> tuple[GridRow, ...]:
    """Return the services and fence devices, worst first. The configured order decides among equals."""
    rows: list[GridRow] = []
    if ring.pacemaker is not None:
        grid = _Grid(ring.pacemaker, ring.cib, ring.scheduler, nodes)
        rows += [_as_clients_see_it(grid.service_row(service), ring) for service in ring.pacemaker.services]
        rows += map(grid.device_row, ring.pacemaker.fence_devices)
    if ring.ha is not None:
        rows += guest_rows(ring.ha, nodes)
    return tuple(sorted(rows, key=_urgency))


def troubled_rows(ring: Ring, nodes: Sequence[OverviewNode], names: Collection[str]) -> list[GridRow]:
    """Return the rows of the grid that have one of these names or an unknown state. A calm cluster needs no grid."""
    rows: list[GridRow] = []
    if ring.pacemaker is not None:
        grid = _Grid(ring.pacemaker, ring.cib, ring.scheduler, nodes)
        for service in ring.pacemaker.services:
            is_named = service.name in names or any(
                item.name in names for item in (*service.resources, *service.implicit)
            )
            if is_named or grid.service_state(service) is ServiceState.UNKNOWN:
                rows.append(_as_clients_see_it(grid.service_row(service), ring))
        rows += [grid.device_row(device) for device in ring.pacemaker.fence_devices if device.name in names]
    if ring.ha is not None:
        rows += [row for row in guest_rows(ring.ha, nodes) if row.name in names]
    return sorted(rows, key=_urgency)


def _as_clients_see_it(row: GridRow, ring: Ring) -> GridRow:
    """Return a service's row with the results of its check and its probe."""
    check = None
    for result in ring.checks:
        if result.service == row.name:
            check = result.outcome
            row = replace(row, check_node=result.node)
    state = ServiceState.DOWN if row.name in ring.failing_services else row.state
    return replace(row, state=state, check=check, is_untested=check is not CheckOutcome.PASSED)


def _urgency(row: GridRow) -> tuple[bool, bool, int, bool]:
    is_device = row.kind is RowKind.FENCE_DEVICE
    is_urgent = bool(row.failures) if is_device else row.needs_attention  # a stopped device can still fence
    return not is_urgent, is_device, _STATE_ORDER.index(row.state), row.kind is not RowKind.PROMOTABLE


def guest_rows(ha: HaStatus, nodes: Sequence[OverviewNode]) -> list[GridRow]:
    """Return a row for each guest of Proxmox HA."""
    return [_guest_row(guest, nodes, is_current=ha.is_current) for guest in ha.guests]


def _guest_row(guest: HaGuest, nodes: Sequence[OverviewNode], *, is_current: bool) -> GridRow:
    unknown = (ServiceState.UNKNOWN, InstanceState.UNKNOWN)
    state, instance = _GUEST_STATES.get(guest.state, unknown) if is_current else unknown
    host = next((node for node in nodes if node.name == guest.node), None)
    if state is ServiceState.UP and host is not None and host.condition in _SILENT:
        state, instance = unknown
    return GridRow(
        guest.name, RowKind.GUEST, state, {guest.node: GridCell(instance)}, is_managed=guest.state != "freeze"
    )


class _Grid:
    """The state of Pacemaker, indexed by resource."""

    def __init__(
        self, state: Pacemaker, cib: Cib | None, scheduler: SchedulerOutput | None, nodes: Sequence[OverviewNode]
    ) -> None:
        self._cib = cib or Cib()
        self._state = state
        self._columns = {node.pacemaker_name: node.name for node in nodes}
        for container, host in state.container_hosts.items():
            if host in self._columns:
                self._columns[container] = self._columns[host]
        self._silent = {node.name for node in nodes if node.condition in _SILENT}
        self._frozen = {node.name for node in nodes if node.condition is NodeCondition.MAINTENANCE}
        self._blocked = [action for action in scheduler.actions if action.is_blocked] if scheduler else []
        self._shutdowns = scheduler.blocked_shutdowns if scheduler else {}
        self._failures: dict[str, list[Failure]] = {}
        for failure in state.failures:
            self._failures.setdefault(failure.resource, []).append(failure)
        self._bans: dict[str, list[Ban]] = {}
        for ban in state.ban_constraints:
            if not ban.promoted_only:
                self._bans.setdefault(ban.resource, []).append(ban)
        self._rule_attributes: dict[str, str] = {}
        self._leftovers: dict[str, list[str]] = {}
        for location in self._cib.locations:
            if location.is_from_command:
                self._leftovers.setdefault(location.resource, []).append(location.name)
            if len(location.attributes) == 1:
                self._rule_attributes |= dict.fromkeys((location.name, *location.rule_ids), location.attributes[0])

    def service_row(self, service: PacemakerService) -> GridRow:
        """Return the row of a service. It has the cells of the main resource, or those of all members of a group."""
        main = service.main
        kind = _kind(service)
        has_own_cells = main.name == service.name or main.needs_promotion
        resources = (*service.resources, *service.implicit)
        parts = tuple(self._resource_row(item) for item in resources if not (has_own_cells and item is main))
        names = {item.name for item in resources}
        ids = [name for item in resources for name in (*item.parents, item.name)]
        return GridRow(
            service.name,
            kind,
            self.service_state(service),
            self._cells(main) if has_own_cells else _merged(parts),
            parts,
            self._successors(service),
            is_managed=all(item.managed or item.blocked for item in service.resources),
            failures=tuple(failure for item in resources for failure in self._failures.get(item.name, ())),
            blocked_actions=tuple(action for action in self._blocked if action.resource in names),
            blocked_shutdowns=tuple(node for node, held in self._shutdowns.items() if names.intersection(held)),
            resource=main.name if has_own_cells else "",
            leftovers={name: tuple(self._leftovers[name]) for name in ids if name in self._leftovers},
            doubt=service.doubt,
            has_members=main.has_members,
        )

    def device_row(self, device: Resource) -> GridRow:
        """Return the row of a fence device."""
        failures = tuple(self._failures.get(device.name, ()))
        return replace(self._resource_row(device), kind=RowKind.FENCE_DEVICE, failures=failures)

    def _resource_row(self, resource: Resource) -> GridRow:
        state = resource_state(resource)
        if self._is_cut_off(resource) or (resource.elsewhere and not resource.is_serving):
            state = ServiceState.UNKNOWN
        cells = self._cells(resource)
        doubt = DownDoubt.STUCK if resource.is_stuck else None
        return GridRow(resource.name, RowKind.PRIMITIVE, state, cells, resource=resource.name, doubt=doubt)

    def service_state(self, service: PacemakerService) -> ServiceState:
        if service.main.elsewhere and not service.is_working:  # corotui does not know which side the clients reach
            return ServiceState.UNKNOWN
        if service.is_working and any(map(self._is_cut_off, service.resources)):
            return ServiceState.UNKNOWN
        return service.state_for_clients

    def _is_cut_off(self, resource: Resource) -> bool:
        """True if corosync has lost the nodes that provide the resource, and Pacemaker has not noticed yet."""
        serving = resource.promoted or resource.working
        return resource.is_serving and all(self._columns.get(node) in self._silent for node in serving)

    def _successors(self, service: PacemakerService) -> tuple[str, ...] | None:
        if not service.is_working:
            return None
        if service.lacks_successor:
            return ()
        if needs_simulation(self._cib, service):
            return None
        name = service.main.name
        ranked = service_successors(self._state, self._cib, service)
        ranked.sort(key=lambda node: -(self._cib.promotion_score(name, node) or 0))
        standbys = [self._columns.get(node, node) for node in ranked if not service.main.replicas[node].is_unanswered]
        return tuple(node for node in standbys if node not in self._silent | self._frozen) or None

    def _cells(self, resource: Resource) -> dict[str, GridCell]:
        """Return the cells by column. If several instances share a column, the most significant one is shown."""
        fail_counts = self._cib.fail_counts.get(resource.name, {})
        bans = {ban.node: ban for name in (resource.name, *resource.parents) for ban in self._bans.get(name, ())}
        cells: dict[str, GridCell] = {}
        for node in dict.fromkeys((*resource.nodes, *fail_counts, *bans)):
            column = self._columns.get(node)
            if column is None:
                continue
            if column in self._silent and node not in resource.nodes and node not in fail_counts:
                continue  # a lost node has no attributes, so rules ban it
            if node in resource.nodes:
                cell = self._active_cell(resource, node)
                cell = replace(cell, is_stale=cell.state in _RUNNING and self._is_in_maintenance(resource, column))
            elif node in bans:
                cell = GridCell(InstanceState.BANNED, attribute=self._attribute_behind(bans[node]))
            else:
                cell = GridCell()
            cell = replace(cell, fail_count=fail_counts.get(node, 0))
            cells[column] = min(cell, cells.get(column, cell), key=_significance)
        for node in filter(self._columns.__contains__, resource.elsewhere):
            state = InstanceState.PROMOTED if resource.needs_promotion else InstanceState.STARTED
            cells[self._columns[node]] = GridCell(state)
        return cells

    def _is_in_maintenance(self, resource: Resource, column: str) -> bool:
        if resource.is_fence_device:  # it can fence whether or not it is started
            return False
        if self._state.maintenance or column in self._frozen:
            return True
        return not resource.managed and is_true(self._cib.config(resource.name).meta_value("maintenance"))

    def _active_cell(self, resource: Resource, node: str) -> GridCell:
        if self._columns[node] in self._silent or resource.is_stranded:
            return GridCell(InstanceState.UNKNOWN)
        state = _instance_state(resource, node)
        if not resource.needs_promotion:
            return GridCell(state)
        is_settled = state in (InstanceState.UNPROMOTED, InstanceState.PROMOTED)
        replica = resource.replicas.get(node) if is_settled else None
        if resource.has_members:  # their promotion scores are all the same
            number = sequence_number(self._cib, resource.name, node) if state is InstanceState.UNPROMOTED else None
            return GridCell(state, replica=replica, is_member=True, sequence_number=number)
        return GridCell(state, self._cib.promotion_score(resource.name, node), replica=replica)

    def _attribute_behind(self, ban: Ban) -> tuple[str, str | None] | None:
        name = self._rule_attributes.get(ban.name)
        return None if name is None else (name, self._cib.attributes.get(ban.node, {}).get(name))


def _instance_state(resource: Resource, node: str) -> InstanceState:
    if node in resource.blocked_on:
        return InstanceState.BLOCKED
    if node in resource.failed_on:
        return InstanceState.FAILED
    if node in resource.transitions:
        return InstanceState(resource.transitions[node].value)
    if node in resource.promoted:
        return InstanceState.PROMOTED
    return InstanceState.UNPROMOTED if resource.needs_promotion else InstanceState.STARTED


def _kind(service: PacemakerService) -> RowKind:
    main = service.main
    if main.needs_promotion:
        return RowKind.PROMOTABLE
    if main.is_clone:
        return RowKind.BUNDLE if service.implicit else RowKind.CLONE
    return RowKind.PRIMITIVE if main.name == service.name else RowKind.GROUP


def _significance(cell: GridCell) -> int:
    return _CELL_ORDER.index(cell.state)


def _merged(parts: Sequence[GridRow]) -> dict[str, GridCell]:
    """Return the most significant cell of each column, with the fail counts of all parts added up."""
    columns: dict[str, list[GridCell]] = {}
    for part in parts:
        for column, cell in part.cells.items():
            columns.setdefault(column, []).append(cell)
    merged = {}
    for column, cells in columns.items():
        cell = min(cells, key=_significance)
        has_failed_part = any(part.fail_count and not part.is_active for part in cells)
        if has_failed_part and cell.state is InstanceState.STARTED:
            cell = GridCell(InstanceState.FAILED)  # the parts before the failed one keep running
        merged[column] = replace(cell, fail_count=sum(part.fail_count for part in cells))
    return merged
