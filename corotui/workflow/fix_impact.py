"""Predicts the impact of remedies on quorum, nodes and Pacemaker's resources."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.finding import PacemakerChange, Remedy
from corotui.conf.version import Version
from corotui.pacemaker.query import fetch_cib
from corotui.pacemaker.scenario import Scenario
from corotui.pacemaker.simulation import simulate
from corotui.ring.model import Ring
from corotui.rollout.impact import Impact
from corotui.rollout.model import StartOrder
from corotui.rollout.node.snapshot import NodeSnapshot
from corotui.rollout.plan.forecast import quorum_during_stops, stop_groups
from corotui.rollout.plan.prediction import Prediction, Predictor
from corotui.rollout.plan.resets import ChangeContext, with_resets
from corotui.rollout.plan.resource_impacts import resource_impacts
from corotui.ssh.fanout import Shells


def affects_cluster(remedy: Remedy) -> bool:
    """True if a remedy can change the membership, the settings of running daemons, or where resources run."""
    return remedy.starts_corosync or remedy.reloads or remedy.pacemaker_change is not None


async def predict_remedies(
    remedies: Sequence[Remedy], ring: Ring, snapshots: Mapping[str, NodeSnapshot], release: Version, shells: Shells
) -> tuple[Impact, tuple[str, ...]]:
    """Return the impact of remedies including Pacemaker's own prediction, and warnings. Changes nothing.

    Each remedy must name its node. Raises WorkError if a change of Pacemaker's settings cannot be simulated.
    """
    impact = remedy_impact(remedies, ring, snapshots, release)
    names = {view.node_id: view.name for view in ring.nodes if view.node_id is not None}
    predictor = Predictor(impact, _context(remedies, ring, snapshots, release), names)
    prediction = await predictor.predict(shells)
    scenario = scenario_of(remedies)
    if scenario != Scenario() and predictor.source is not None:
        shell = shells.shell(predictor.source)
        simulation = await simulate(shell, await fetch_cib(shell), scenario)
        actions = tuple(dict.fromkeys((*prediction.actions, *simulation.actions)))
        return replace(predictor.impact_with(Prediction(actions)), is_simulated=True), prediction.warnings
    return predictor.impact_with(prediction), prediction.warnings


def scenario_of(remedies: Sequence[Remedy]) -> Scenario:
    """Return the changes that the remedies make to Pacemaker's settings. Pure."""

    def subjects(change: PacemakerChange) -> tuple[str, ...]:
        return tuple(remedy.pacemaker_subject for remedy in remedies if remedy.pacemaker_change is change)

    return Scenario(
        ends_maintenance=bool(subjects(PacemakerChange.END_MAINTENANCE)),
        ends_node_maintenance=subjects(PacemakerChange.END_NODE_MAINTENANCE),
        ends_standby=subjects(PacemakerChange.END_STANDBY),
        cleans_up=subjects(PacemakerChange.CLEAN_UP),
        clears_bans=subjects(PacemakerChange.CLEAR_BANS),
        enables_resources=bool(subjects(PacemakerChange.ENABLE_RESOURCES)),
    )


def remedy_impact(
    remedies: Sequence[Remedy], ring: Ring, snapshots: Mapping[str, NodeSnapshot], release: Version
) -> Impact:
    """Return the impact of remedies that reload corosync, or start or restart it on one node at a time. Pure."""
    names = _started_nodes(remedies)
    restarted = tuple(name for name in names if name in ring.members)
    started = tuple(name for name in names if name not in ring.members)
    groups = stop_groups(restarted, StartOrder.ROLLING)
    states = {name: snapshot.pacemaker for name, snapshot in snapshots.items()}
    impact = Impact(
        quorum=quorum_during_stops(ring, groups, is_quorate_after=_is_quorate_after(remedies, ring)),
        started=started,
        restarted=restarted,
        resources=resource_impacts(states, names, StartOrder.ROLLING),
    )
    return with_resets(impact, _context(remedies, ring, snapshots, release))


def _started_nodes(remedies: Sequence[Remedy]) -> list[str]:
    return list(dict.fromkeys(remedy.node for remedy in remedies if remedy.node and remedy.starts_corosync))


def _is_quorate_after(remedies: Sequence[Remedy], ring: Ring) -> bool:
    majority = len(ring.nodes) // 2 + 1
    required = max((view.quorum for view in ring.nodes if view.quorum is not None), default=majority)
    running = {view.name for view in ring.nodes if view.is_responding and view.members}
    return ring.quorate or len({*running, *_started_nodes(remedies)}) >= required


def _context(
    remedies: Sequence[Remedy], ring: Ring, snapshots: Mapping[str, NodeSnapshot], release: Version
) -> ChangeContext:
    with_corosync = [
        name for name in _started_nodes(remedies) if name in snapshots and snapshots[name].pacemaker.follows
    ]
    alone = [remedy.node for remedy in remedies if remedy.node and remedy.pacemaker_change is PacemakerChange.START]
    return ChangeContext(
        snapshots,
        tuple(name for name, snapshot in snapshots.items() if snapshot.running),
        release,
        pacemaker_starts=tuple(dict.fromkeys((*with_corosync, *alone))),
        killed=tuple(remedy.node for remedy in remedies if remedy.node and remedy.kills_corosync),
        is_quorate_after=_is_quorate_after(remedies, ring),
    )
