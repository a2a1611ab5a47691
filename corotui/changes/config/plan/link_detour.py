"""Decides whether changed links can move through temporary links, which avoids a restart. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.changes.config.link_detour import DetourStage, LinkDetour, describe_stage, format_links, stage_conf
from corotui.changes.config.model import Plan, PlanStep
from corotui.conf.constants import MAX_LINKS
from corotui.conf.document import conf_nodes, parse
from corotui.engine.nodes.node_plan import ServiceAction
from corotui.engine.predict.inputs import PlanInputs, ServiceActions, is_proxmox, is_unmanaged, running_diff
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.votes import is_quorate_now
from corotui.engine.requests import StartOrder
from corotui.errors import UsageError
from corotui.monitor.commands import RELOAD
from corotui.monitor.running_conf import has_full_reload


def choose_detour(inputs: PlanInputs, actions: ServiceActions) -> LinkDetour | None:
    """Return the temporary links for a change of links, or None if they are not wanted or would not help."""
    moved = sorted({change.moved_link for change in actions.changes if change.moved_link is not None})
    is_wanted = inputs.options.temporary_link or any(is_proxmox(inputs.facts, name) for name in inputs.names)
    previous = inputs.current_conf
    if not moved or not is_wanted or previous is None:
        return None
    others = [change for change in actions.changes if change.moved_link is None]
    if any(change.apply_method not in ("none", "reload") for change in others) or not _can_reload(inputs, previous):
        return None
    if any(change.what.startswith("quorum.device") for change in others):
        return None  # the stages do not restart corosync-qdevice
    layout = _layout(previous)
    if layout != _layout(inputs.conf) or not all(name for name, _ in layout.values()):
        return None  # several links require named nodes
    used = {link for _, links in layout.values() for link in links}
    free = [link for link in range(MAX_LINKS) if link not in used]
    if len(free) < len(moved):
        return None
    detour = LinkDetour(tuple(moved), tuple(free[: len(moved)]))
    try:
        for stage in DetourStage:
            stage_conf(detour, previous, inputs.conf, stage)
    except UsageError:
        return None
    return detour


def _layout(conf: bytes) -> dict[int | None, tuple[str, frozenset[int]]]:
    """Return the name and the link numbers of each node, by node ID."""
    return {node.nodeid: (node.name, frozenset(node.addresses)) for node in conf_nodes(parse(conf))}


def _can_reload(inputs: PlanInputs, previous: bytes) -> bool:
    """True if all nodes form a quorate knet cluster that runs `previous`, and need nothing but reloads."""
    release = inputs.target_release
    if not has_full_reload(release) or inputs.target_effects.transport != "knet" or len(inputs.versions) != 1:
        return False
    if len(inputs.main_ring) != len(_layout(previous)) or inputs.main_ring != set(inputs.names):
        return False
    if stack_of(inputs.snapshots).uses_dlm:
        return False  # DLM does not follow a change of addresses
    for name in inputs.names:
        unloaded = running_diff(None, inputs.snapshots[name].cmap, previous, release)
        if unloaded is None or any(change.apply_method not in ("none", "reload") for change in unloaded.changes):
            return False
        if inputs.key_changes(name) or inputs.must_read_key(name) or is_unmanaged(inputs, name):
            return False
    return is_quorate_now(inputs)


def detour_actions(actions: ServiceActions, detour: LinkDetour) -> ServiceActions:
    """Return the actions with a reload on every node."""
    reloads = dict.fromkeys(actions.by_node, ServiceAction.RELOAD)
    return replace(actions, by_node=reloads, order=StartOrder.TOGETHER, moved_links=detour.links)


def detour_steps(plan: Plan, detour: LinkDetour) -> Iterator[PlanStep]:
    """Yield one step for each stage. A step writes corosync.conf on all nodes and reloads it."""
    conditions = {
        DetourStage.OLD_REMOVED: f" once {format_links(detour.temporary)} has connected all nodes",
        DetourStage.NEW: f" once the new {format_links(detour.links)} has connected all nodes",
    }
    for stage in list(DetourStage)[1:]:
        what = describe_stage(detour, stage) + conditions.get(stage, "")
        undo = describe_stage(detour, stage - 1, is_rollback=True).lower()
        yield PlanStep(what, plan.names[:1], RELOAD, "none; another link carries the traffic", undo)
