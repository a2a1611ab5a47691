"""The everyday actions in the console: their keys, their typed commands, and the way to their confirmation."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.actions.requests import (
    ActionRequest,
    CleanupRequest,
    MaintenanceRequest,
    MoveRequest,
    StandbyRequest,
)
from corotui.console.changes import plan_action
from corotui.console.constraints import constraint_key
from corotui.console.dialogs.base import Sheet
from corotui.console.gate import plan_and_confirm
from corotui.console.keys import KeyBinding, KeyScope, selection_scope
from corotui.console.search import Entry
from corotui.console.session import Session
from corotui.errors import UsageError
from corotui.monitor.overview.grid import GridRow, InstanceState, RowKind
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode
from corotui.stack.pacemaker.status import PacemakerStatus
lazy from corotui.console.dialogs.move_form import MoveForm
lazy from corotui.console.dialogs.palette import PaletteDialog
lazy from corotui.monitor.overview.model import EMPTY_OVERVIEW, Overview
lazy from corotui.views.grid import GridItem, render_cell

USAGES = {
    "standby": ":standby NODE",
    "unstandby": ":unstandby NODE",
    "maintenance": ":maintenance on or :maintenance off, and for one node its name",
    "move": ":move SERVICE or :move SERVICE NODE",
    "cleanup": ":cleanup or :cleanup SERVICE",
}
"""The typed commands, which take the same words as the commands of the same name."""
_MOVABLE = (RowKind.PRIMITIVE, RowKind.GROUP, RowKind.PROMOTABLE)


def start_action(console: Session, request: ActionRequest) -> None:
    """Plan an action in the background, and ask the operator to confirm the plan."""
    if reason := console.refusal():
        console.refuse(reason, partial(start_action, console, request))
    else:
        console.background.start(partial(plan_and_confirm, console, partial(plan_action, console, request)))


# Typed commands


def parse_action(command: str, words: Sequence[str]) -> ActionRequest:
    """Return the request for one of `USAGES`. Raises UsageError. The planner accepts only exact names."""
    match command, tuple(words):
        case (("standby" | "unstandby"), nodes) if nodes:
            return StandbyRequest(nodes, is_on=command == "standby")
        case "maintenance", (("on" | "off") as switch, *nodes):
            return MaintenanceRequest(tuple(nodes), is_on=switch == "on")
        case "move", (service,):
            return MoveRequest(service)
        case "move", (service, target):
            return MoveRequest(service, target)
        case "cleanup", services if len(services) <= 1:
            return CleanupRequest(*services)
    raise UsageError(f"Use {USAGES[command]}.", changed="")


def action_entries(console: Session) -> list[Entry]:
    """Return a palette entry for each action that would change the cluster as it is now."""
    overview = console.overview
    if overview is None or not _has_pacemaker(console):
        return []
    requests: dict[str, ActionRequest] = {}
    cluster = _cluster_maintenance(console)
    requests[f"maintenance {_switch(cluster)}"] = cluster
    requests["cleanup"] = CleanupRequest()
    for node in overview.nodes:
        standby = _standby(node)
        maintenance = _node_maintenance(node)
        requests[f"{standby.command} {node.name}"] = standby
        requests[f"maintenance {_switch(maintenance)} {node.name}"] = maintenance
    for row in overview.rows:
        if row.kind in _MOVABLE:
            requests[f"move {row.name}"] = MoveRequest(row.name)
        if row.needs_attention:
            requests[f"cleanup {row.name}"] = CleanupRequest(row.name)
    return [Entry(text, "action", partial(start_action, console, request)) for text, request in requests.items()]


def _switch(request: MaintenanceRequest) -> str:
    return "on" if request.is_on else "off"


def _has_pacemaker(console: Session) -> bool:
    ring = console.state.ring
    return ring is not None and ring.pacemaker is not None and ring.pacemaker.standing is PacemakerStatus.KNOWN


def _standby(node: OverviewNode) -> StandbyRequest:
    return StandbyRequest((node.name,), is_on=not (node.pacemaker and node.pacemaker.standby))


def _node_maintenance(node: OverviewNode) -> MaintenanceRequest:
    return MaintenanceRequest((node.name,), is_on=not (node.pacemaker and node.pacemaker.maintenance))


def _cluster_maintenance(console: Session) -> MaintenanceRequest:
    ring = console.state.ring
    return MaintenanceRequest(is_on=not (ring and ring.pacemaker and ring.pacemaker.maintenance))


# Keys


def action_keys(console: Session, subject: object) -> Sequence[KeyBinding]:
    """Return the keys of the actions, which Proxmox VE lacks. `subject` is the selected node name or `GridItem`."""
    if console.state.is_proxmox and not console.state.has_pacemaker:
        return ()
    overview = console.overview or EMPTY_OVERVIEW
    refusal = console.refusal() if _has_pacemaker(console) else "This needs a running Pacemaker."
    if console.state.ring is None:
        refusal = "Wait until the cluster state has been read."
    node = next((node for node in overview.nodes if node.name == subject), None)
    selected = subject if isinstance(subject, GridItem) else GridItem("")
    row = next((row for row in overview.rows if row.name == selected.service), None)
    standby = StandbyRequest(()) if node is None else _standby(node)
    cleanup = CleanupRequest(selected.resource or selected.service, node.name if node else "")
    no_service = "" if row is not None and row.kind in _MOVABLE else "Select a resource, group or primary first."
    is_service = row is not None and not selected.constrained
    cleanup_scope = KeyScope.CLUSTER
    if node is not None or row is not None:
        cleanup_scope = selection_scope(applies=not selected.constrained)
    return (
        KeyBinding(
            "m",
            "switch over" if row is not None and row.kind is RowKind.PROMOTABLE else "move",
            partial(_choose_target, console, overview, row),
            "move the service, or switch its primary over",
            refusal or no_service,
            scope=selection_scope(applies=is_service and not no_service),
        ),
        KeyBinding(
            "S",
            "standby" if standby.is_on else "end standby",
            partial(start_action, console, standby),
            "put the node in standby, or end its standby",
            refusal or ("" if node else "Select a node first."),
            scope=selection_scope(applies=node is not None),
        ),
        KeyBinding(
            "M",
            "maintenance",
            partial(_choose_maintenance, console, node),
            "start or end maintenance mode",
            refusal,
            scope=KeyScope.CLUSTER if node is None else KeyScope.SELECTION,
        ),
        KeyBinding(
            "C",
            "clean up",
            partial(start_action, console, cleanup),
            "clear the failures, so that Pacemaker retries",
            refusal,
            scope=cleanup_scope,
        ),
        constraint_key(console, selected, refusal),
    )


def ending_keys(console: Session, subject: object) -> list[KeyBinding]:
    """Return the key that ends the maintenance mode of the cluster, and the one for the selected node's standby."""
    keys = {key.key: key for key in action_keys(console, subject)}
    if not keys:
        return []
    ending = []
    if not _cluster_maintenance(console).is_on:
        ending.append(replace(keys["M"], label="end maintenance…"))
    nodes = (console.overview or EMPTY_OVERVIEW).nodes
    if any(node.name == subject and not _standby(node).is_on for node in nodes):
        ending.append(replace(keys["S"], label="end standby…"))
    return ending


def _choose_target(console: Session, overview: Overview, row: GridRow | None) -> None:
    """Prompt for the node to move to. The standbys that could take over come first."""
    assert row is not None
    current = InstanceState.PROMOTED if row.kind is RowKind.PROMOTABLE else InstanceState.STARTED
    entries = [Entry("choose the best node", "", partial(start_action, console, MoveRequest(row.name)))]
    targets = []
    for node in sorted(overview.nodes, key=lambda node: node.name not in (row.successors or ())):
        cell = row.cells.get(node.name)
        if node.condition is NodeCondition.ONLINE and (cell is None or cell.state is not current):
            move = partial(start_action, console, MoveRequest(row.name, node.name))
            entries.append(Entry(node.name, render_cell(cell).plain, move))
            targets.append(node.name)
    entries.append(Entry("with a probe", "measure the outage", partial(_open_move_form, console, row.name, targets)))
    console.open_dialog(PaletteDialog(entries, "a node", heading=f"Move {row.name} to"))


def _open_move_form(console: Session, service: str, targets: Sequence[str]) -> None:
    console.open_dialog(MoveForm(partial(start_action, console), service, targets, console.move_draft))


def _choose_maintenance(console: Session, node: OverviewNode | None) -> None:
    """Prompt whether the cluster or the selected node is meant, unless no node is selected."""
    cluster = _cluster_maintenance(console)
    if node is None or not cluster.is_on:  # the cluster's mode covers every node, so it must end first
        start_action(console, cluster)
        return
    requests = {"c": cluster, "o": _node_maintenance(node)}
    own = f"{'start' if requests['o'].is_on else 'end'} on {node.name}"
    text = "In maintenance mode, resources keep running, but Pacemaker does not monitor or recover them."
    sheet = Sheet("Maintenance", lambda context: context.text(text), n="cancel", o=own, c="start on the whole cluster")

    def answered(key: str) -> None:
        if key in requests:
            start_action(console, requests[key])

    console.open_dialog(sheet, answered)
