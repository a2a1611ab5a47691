"""Adds to an impact how Pacemaker, SBD, DLM and Proxmox HA would react to the change. Pure."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.model import Node
from corotui.conf.version import Version
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.impact import Impact, QuorumEffect, ResourceEffect, Rollback
from corotui.engine.predict.unknowns import find_unknowns
from corotui.engine.requests import StartOrder
from corotui.monitor import tools
from corotui.monitor.expected import names_from_conf
from corotui.monitor.model import Ring
from corotui.resets.consequences import Reset, StackRisk
from corotui.resets.model import Stack
from corotui.resets.resets import predict_resets
from corotui.resets.risks import transition_risks
from corotui.resets.transition import (
    CorosyncSettings,
    Stop,
    Transition,
    corosync_settings,
    with_running_values,
)

_NO_QUORUM_BEFORE = (QuorumEffect.NOT_RUNNING, QuorumEffect.ABSENT, QuorumEffect.REGAINED, QuorumEffect.FORCED)
_NO_QUORUM_AFTER = (QuorumEffect.LOST, QuorumEffect.ABSENT)


@dataclass(frozen=True, slots=True)
class ChangeContext:
    """What a prediction of resets needs besides the impact."""

    snapshots: Mapping[str, NodeSnapshot]
    """The state of all reachable nodes, including nodes that will be removed."""
    members: tuple[str, ...]
    """The nodes that run corosync now."""
    release: Version
    conf: bytes | None = None
    """The corosync.conf that the nodes will run, or None if the change keeps their file."""
    order: StartOrder = StartOrder.ROLLING
    pacemaker_starts: tuple[str, ...] = ()
    killed: tuple[str, ...] = ()
    """The nodes on which corosync is killed rather than stopped."""
    uses_maintenance: bool = False
    was_quorate: bool | None = None
    """Whether the cluster has quorum now, or None to derive that from the impact."""
    is_quorate_after: bool | None = None
    """Whether the cluster has quorum afterwards, or None to derive that from the impact."""
    removal_keeps_quorum: bool | None = None
    """Whether quorum holds while removed nodes stop, or None to derive that from the impact."""
    nodes: Sequence[Node] = ()
    """The nodes in cluster.toml, which give names to nodelist entries that have only addresses."""
    ring: Ring | None = None
    """The state that the daemons report, or None if the plan does not use it."""
    quorate_members: tuple[str, ...] = ()
    """The members of the quorate partition according to the snapshots, for a plan that has no `ring`."""
    changes_settings: bool = False
    """True if the change reloads corosync or edits Pacemaker's settings, even if its impact does not show that."""
    ready_commands: Mapping[str, str] = frozendict()
    forgotten_ids: tuple[int, ...] = ()
    """The IDs of the dead nodes that the change deletes from Pacemaker."""
    join_in_standby: tuple[str, ...] = ()

    @property
    def typical_snapshot(self) -> NodeSnapshot | None:
        """The snapshot of a member that has the most common corosync.conf, or of any such node without members."""
        names = [name for name in self.members if name in self.snapshots] or list(self.snapshots)
        snapshots = [self.snapshots[name] for name in names if self.snapshots[name].conf]
        counts = Counter(snapshot.conf for snapshot in snapshots)
        return max(snapshots, key=lambda snapshot: counts[snapshot.conf], default=None)


def stack_of(snapshots: Mapping[str, NodeSnapshot]) -> Stack:
    """Return the stack of the nodes in these snapshots."""
    return Stack({name: snapshot.stack for name, snapshot in snapshots.items()})


def unclean_among(stack: Stack, node_ids: Collection[int | None]) -> tuple[str, ...]:
    """Return the Pacemaker names of those of these nodes on which resources may run without Pacemaker's control."""
    if stack.status is None or stack.cib is None:
        return ()
    names = [name for node_id, name in stack.cib.node_names.items() if node_id in node_ids]
    return tuple(node.name for node in stack.status.nodes if node.unclean and node.name in names)


def stopped_pacemakers(nodes: Sequence[NodePlan], snapshots: Mapping[str, NodeSnapshot]) -> list[str]:
    """Return the nodes on which the plan starts a stopped Pacemaker."""
    return [name for name in pacemaker_starts(nodes) if not snapshots[name].pacemaker.running]


def pacemaker_starts(nodes: Sequence[NodePlan]) -> tuple[str, ...]:
    """Return the nodes on which these plans start or restart Pacemaker."""
    return tuple(node.name for node in nodes if node.pacemaker and node.starts_daemons)


def with_resets(impact: Impact, context: ChangeContext) -> Impact:
    """Return the impact with the resets and risks that follow from its stops, starts, quorum and settings."""
    stack = stack_of(context.snapshots)
    transition = _transition(impact, context)
    resets = predict_resets(stack, transition)
    reset_nodes = {reset.node for reset in resets}
    involved = {*transition.members, *transition.present}
    rollback_resets: tuple[Reset, ...] = ()
    if impact.rollback is Rollback.AUTOMATIC:
        rollback_resets = predict_resets(stack, _reverse(impact, transition))
    unknowns: tuple[StackRisk, ...] = ()
    if _affects_daemons(impact, context):
        unknowns = tuple(find_unknowns(context.snapshots, context.ring, stack, transition, context.killed))
    return replace(
        impact,
        quorum=replace(impact.quorum, is_assumed=context.ring is not None and context.ring.is_quorum_unread),
        layers=stack.layers,
        resets=resets,
        resets_all=covers_all_nodes(resets, involved),
        rollback_resets=tuple(reset for reset in rollback_resets if reset.node not in reset_nodes),
        risks=(*unknowns, *transition_risks(stack, transition)),
    )


def _affects_daemons(impact: Impact, context: ChangeContext) -> bool:
    """False if the change leaves all daemons alone, so that it does not depend on their state."""
    if impact.started or impact.restarted or impact.stopped or impact.removed:
        return True
    if context.pacemaker_starts or context.changes_settings:
        return True
    return impact.quorum.effect not in (QuorumEffect.UNAFFECTED, QuorumEffect.NOT_RUNNING)


def covers_all_nodes(resets: Sequence[Reset], nodes: set[str]) -> bool:
    """True if no node of a cluster with several nodes escapes a reset."""
    return len(nodes) > 1 and nodes <= {reset.node for reset in resets}


def _transition(impact: Impact, context: ChangeContext) -> Transition:
    members = context.members
    typical = context.typical_snapshot
    before = None
    if typical is not None:
        # The file may have been edited since the daemons read it.
        before = with_running_values(_settings(typical.conf, context), typical.cmap)
    conf = context.conf or (typical.conf if typical else None)
    leaving = tuple(name for name in (*impact.stopped, *impact.removed) if name in members)
    remaining = _without(members, leaving)
    loses_quorum = impact.quorum.is_lost
    stops = []
    if leaving:
        keeps_quorum = context.removal_keeps_quorum if impact.removed else None
        stops.append(Stop(leaving, remaining, loses_quorum if keeps_quorum is None else not keeps_quorum))
    # A running node outside the main partition counts as started, but its corosync is restarted too.
    restarted = (*impact.restarted, *(name for name in impact.started if name in members))
    groups = [(name,) for name in restarted] if context.order is StartOrder.ROLLING else [restarted]
    for group in filter(None, groups):
        is_clean = not any(name in context.killed for name in group)
        stops.append(Stop(group, _without(remaining, group), loses_quorum, is_clean))
    if loses_quorum and not any(stop.loses_quorum for stop in stops):
        stops.append(Stop((), remaining, loses_quorum=True))
    was_quorate = context.was_quorate
    if was_quorate is None:
        was_quorate = impact.quorum.effect not in _NO_QUORUM_BEFORE
    is_quorate_after = context.is_quorate_after
    if is_quorate_after is None:
        is_quorate_after = impact.quorum.effect not in _NO_QUORUM_AFTER
    is_unmanaged = any(resources.effect is ResourceEffect.UNMANAGED for resources in impact.resources)
    return Transition(
        members,
        after=_settings(conf, context),
        before=before,
        stops=tuple(stops),
        present=tuple(dict.fromkeys((*remaining, *impact.started))),
        pacemaker_starts=context.pacemaker_starts,
        was_quorate=was_quorate,
        is_quorate_after=is_quorate_after,
        uses_maintenance=context.uses_maintenance and is_unmanaged,
    )


def _settings(conf: bytes | None, context: ChangeContext) -> CorosyncSettings:
    """Return the settings of a file, with each node named as in cluster.toml."""
    settings = corosync_settings(conf or b"", context.release)
    names = names_from_conf(conf, context.nodes)
    for name, snapshot in context.snapshots.items():
        node_id = tools.local_node_id(snapshot.cmap)
        if node_id is not None and name not in settings.node_ids:
            names[node_id] = name
    return replace(settings, node_ids={names.get(number, label): number for label, number in settings.node_ids.items()})


def _reverse(impact: Impact, forward: Transition) -> Transition:
    """Return the transition that rolls a change back: it stops the nodes that were started, with the old settings."""
    joined = _without(impact.started, forward.members)
    staying = _without(forward.present, joined)
    loses_quorum = forward.is_quorate_after and not forward.was_quorate
    return Transition(
        forward.present,
        after=forward.before or forward.after,
        before=forward.after,
        stops=(Stop(joined, staying, loses_quorum),) if joined else (),
        present=forward.members,
        was_quorate=forward.is_quorate_after,
        is_quorate_after=forward.was_quorate,
    )


def _without(names: Sequence[str], removed: Collection[str]) -> tuple[str, ...]:
    return tuple(name for name in names if name not in removed)
