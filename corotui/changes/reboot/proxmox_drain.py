"""Moves the guests off a Proxmox VE node with HA's maintenance mode, and lets them return.

HA shows a node in maintenance mode before its guests have left. It repeats a failed migration without end, and it does
nothing for a guest that no other node may run (pve-ha-manager 5.2, Manager.pm). The waits here detect both cases.
"""

import time
from collections.abc import Awaitable, Callable, Sequence

from corotui.changes.config.proxmox.guests import (
    HaView,
    containers_of,
    has_queued_request,
    list_guests,
    read_ha,
    read_running_guests,
)
from corotui.changes.config.proxmox.ha_placement import GuestPlacement
from corotui.changes.config.proxmox.ha_rules import read_rules
from corotui.changes.config.proxmox.steps import HaPause, PauseMethod
from corotui.changes.reboot.proxmox_plan import is_set_aside
from corotui.changes.reboot.run import RebootRun
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.run import SurpriseError
from corotui.engine.observe.waits import HaltedError
from corotui.errors import CorotuiError, WorkError
from corotui.resets.proxmox import ArmState
from corotui.stack.replication.ceph import query_ceph

MIGRATION_LIMIT = 12 * 3600.0
"""Seconds for all migrations of one node. A migration with local disks can take hours."""
REACTION_LIMIT = 180.0
"""Seconds for HA to react. A round takes 10 s, and a new master may have to wait 120 s for the old master's lock."""
_MAX_ATTEMPTS = 3
_COMMAND_LIMIT = 60.0


class MigrationWatch:
    """Tells from successive states of HA whether its migrations make progress."""

    def __init__(self) -> None:
        self._attempts: dict[tuple[str, str], set[str]] = {}
        self._active_at = time.monotonic()

    def observe(self, ha: HaView) -> None:
        """Take note of the migrations that are running."""
        for guest in ha.moving:
            self._attempts.setdefault((guest.name, guest.node), set()).add(guest.request)
        if ha.moving and ha.status.is_current:
            self._active_at = time.monotonic()

    @property
    def failing(self) -> list[str]:
        """The guests whose migration has failed repeatedly."""
        return [name for (name, _), requests in self._attempts.items() if len(requests) > _MAX_ATTEMPTS]

    @property
    def is_idle(self) -> bool:
        """True if HA has had enough time to begin a migration, and has not."""
        return time.monotonic() - self._active_at >= REACTION_LIMIT


class MaintenanceDrain:
    """The drain of a Proxmox VE node. Without HA guests in the cluster, it only checks that no guest runs there."""

    def __init__(self, run: RebootRun, cycle: NodeCycle) -> None:
        self._run = run
        self._cycle = cycle
        self._node = cycle.node
        self._shell = run.shell(cycle.node)
        self._pause = HaPause(PauseMethod.MAINTENANCE, (cycle.ha_name,))
        self._leaving = cycle.guests
        self._watch = MigrationWatch()

    async def has_ended(self) -> bool:
        if not self._cycle.ha_name or self._run.record.progress_of(self._node).is_stopped:
            return False  # the departure checks such a node
        if await has_queued_request(self._shell, self._cycle.ha_name):
            return False
        return not is_set_aside(await read_ha(self._shell))

    async def find_obstacle(self) -> str:
        return await _or_failure(self._find_difference) or await find_ceph_obstacle(self._run, self._cycle)

    async def _find_difference(self) -> str:
        cycle = self._cycle
        running = await read_running_guests(self._shell)
        ha = await read_ha(self._shell)
        self._leaving = ha.local  # the plan also has the guests that might have come from an earlier node
        if others := [name for name in running if name not in ha.local]:
            return f"{self._node} runs {list_guests(others)}, which HA would not move"
        if not cycle.ha_name:
            return "HA manages guests now, which the plan did not expect" if ha.has_guests else ""
        if ha.node.arm_state is not ArmState.ARMED:
            return "HA is disarmed"
        if is_set_aside(ha) != cycle.keeps_standby:
            return f"the maintenance mode of {self._node} was switched after the plan was made"
        if containers := [name for name in containers_of(ha.local) if name not in cycle.guests]:
            return f"HA would restart {list_guests(containers)}, which the plan did not announce"
        if unsettled := ha.describe_unsettled():
            return unsettled
        # The rules may have changed, and only now is it known where HA has put the guests of the earlier nodes.
        rules = await read_rules(self._shell, ha.node.known_nodes)
        return GuestPlacement(ha, rules, ha.node.online_nodes).evacuate(cycle.ha_name).obstacle

    async def empty(self) -> str:
        cycle = self._cycle
        if not cycle.ha_name:
            return ""
        try:
            if not cycle.keeps_standby:
                self._run.update(self._node, is_drained=True)
                await self._request(self._pause.pause_commands)
            self._watch = MigrationWatch()
            await self._run.until(f"the guests to leave {self._node}", MIGRATION_LIMIT, self._find_remaining)
        except WorkError as error:
            raise as_surprise(error) from None
        return f"moved {list_guests(self._leaving)}" if self._leaving else "no guest had to move"

    async def _request(self, lines: Sequence[str]) -> None:
        """Queue a request, and wait until the master has taken it. Until then, the status files are misleading."""
        run = self._run
        await run.run_on_any(
            sorted(run.expected_ring.nodes, key=lambda name: name == self._node), lines, _COMMAND_LIMIT
        )

        async def find_queued() -> str:
            is_queued = await has_queued_request(self._shell, self._cycle.ha_name)
            return "no HA master has taken the request" if is_queued else ""

        await wait_for_reaction(self._run, "HA to accept the request", find_queued)

    async def _find_remaining(self) -> str:
        """Return what keeps the node from being empty. Raises SurpriseError once waiting is of no use."""
        try:
            ha = await read_ha(self._shell)
        except CorotuiError as error:
            obstacle = error.what
        else:
            self._watch.observe(ha)
            if failed := ha.describe_failed():
                raise SurpriseError(f"The guests did not move as planned: {failed}")
            obstacle = describe_occupied(self._node, ha) or ha.describe_unsettled(self._cycle.guests)
        if failing := self._watch.failing:
            raise SurpriseError(f"The migration of {list_guests(failing)} failed {_MAX_ATTEMPTS} times")
        if obstacle and self._watch.is_idle:
            raise SurpriseError(f"The guests did not move as planned: {obstacle}")
        return obstacle

    async def release(self) -> None:
        await self._request(self._pause.resume_commands)
        await wait_for_reaction(self._run, f"the maintenance of {self._node} to end", self._find_maintenance)
        self._watch = MigrationWatch()
        await self._run.until(f"the guests to return to {self._node}", MIGRATION_LIMIT, self._find_migrations)

    async def _find_maintenance(self) -> str:
        """The master begins the migrations back in the round in which it lists the node as online."""
        ha = await read_ha(self._shell)
        return "HA does not list the node as online" if is_set_aside(ha) or not ha.node.is_online else ""

    async def _find_migrations(self) -> str:
        """Return the migrations that are worth waiting for. `find_unsettled` reports the others."""
        try:
            ha = await read_ha(self._shell)
        except CorotuiError as error:
            return "" if self._watch.is_idle else error.what
        self._watch.observe(ha)
        names = [guest.name for guest in ha.moving if guest.name not in self._watch.failing]
        return f"HA is moving {list_guests(names)}" if names and not self._watch.is_idle else ""

    async def find_unsettled(self) -> str:
        async def find_guests() -> str:
            return (await read_ha(self._shell)).describe_unsettled(self._cycle.guests)

        return await _or_failure(find_guests) if self._cycle.ha_name else ""


def describe_occupied(node: str, ha: HaView) -> str:
    """Return why HA still needs the node, or "". The master keeps its own watchdog until the shutdown stops it."""
    if not ha.node.is_in_maintenance or not ha.node.is_maintenance_requested:
        return f"{node} is not in maintenance mode"
    if ha.local:
        return f"{node} still has {list_guests(ha.local)}"
    return f"pve-ha-lrm on {node} has not released its watchdog" if ha.node.is_lrm_armed else ""


async def find_ceph_obstacle(run: RebootRun, cycle: NodeCycle) -> str:
    """Return why Ceph may need the node, or ""."""

    async def query() -> str:
        return (await query_ceph(run.shell(cycle.node))).describe(cycle.ignored_ceph)

    obstacle = await _or_failure(query)
    return f"Ceph may need {cycle.node}, because {obstacle}" if obstacle else ""


async def wait_for_reaction(run: RebootRun, what: str, find_obstacle: Callable[[], Awaitable[str]]) -> None:
    """Wait for as long as HA may need to react. Failed queries are repeated. Raises WorkError."""
    await run.until(what, REACTION_LIMIT, lambda: _or_failure(find_obstacle))


async def _or_failure(find_obstacle: Callable[[], Awaitable[str]]) -> str:
    """Return the obstacle. A query that fails is an obstacle too."""
    try:
        return await find_obstacle()
    except CorotuiError as error:
        return error.what.rstrip(".")


def as_surprise(error: WorkError) -> WorkError:
    """Return the error so that the node is brought back, unless the operator has ended the wait."""
    return error if isinstance(error, HaltedError) else SurpriseError(error.what, node=error.node)
