"""Predicts the impact of remedies that reload corosync or change Pacemaker's settings.

Remedies that start a daemon are planned as a rollout instead; see `fix_plan.service_request`.
"""

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.fix.checks import check_remedies, nodes_of
from corotui.classes import dataclass
from corotui.cluster.finding import SECOND_INSTANCES, Finding, PacemakerChange, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name
from corotui.engine.approve.refusal import Refusal
from corotui.engine.declaration import OtherSources
from corotui.engine.predict.actual_state import AS_RECORDED, ActualState, read_actual_state
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.impact import NO_IMPACT, Impact, QuorumEffect, QuorumImpact
from corotui.engine.predict.later_switchovers import simulate_later_switchovers
from corotui.engine.predict.prediction import Predictor, failed_simulation
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.sample import Sample
from corotui.engine.predict.settings import settings_predictor
from corotui.engine.predict.situation import Situation
from corotui.engine.predict.takeovers import takeover_risks
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.data_loss import worst_data_impacts
from corotui.stack.pacemaker.holds import RepairHold
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.scenario import Scenario, with_scenario
from corotui.stack.pacemaker.simulation import simulate
from corotui.stack.pacemaker.status import Pacemaker


@dataclass(frozen=True, slots=True)
class FixForecast:
    """The part of a fix's plan that depends on the running cluster."""

    impact: Impact = NO_IMPACT
    warnings: tuple[str, ...] = ()
    assumed: Assumptions = NO_ASSUMPTIONS
    refusals: tuple[Refusal, ...] = ()


async def forecast_fix(
    remedies: Sequence[Remedy],
    situation: Situation,
    shells: Shells,
    sources: OtherSources,
) -> FixForecast:
    """Predict and check remedies that change settings. Changes nothing."""
    impact, warnings, actual = await predict_remedies(remedies, situation, shells)
    assumed = remedy_assumptions(remedies, situation, impact)
    assumed = replace(assumed, stale=actual.probes, expected_failures=actual.failures)
    if scenario_of(remedies).fenced and not situation.current.quorate:
        impact = replace(impact, quorum=QuorumImpact(QuorumEffect.REGAINED))
    checks = await check_remedies(remedies, situation, shells, assumed, sources)
    impact = replace(impact, risks=(*impact.risks, *checks.risks), data=(*impact.data, *checks.data))
    return FixForecast(impact, warnings, assumed, checks.refusals)


def changes_settings(remedy: Remedy) -> bool:
    """True if a remedy changes the settings of running daemons, where resources run, or their data."""
    changes_data = bool(remedy.rebuilds or remedy.suspends)
    return remedy.reloads or changes_data or remedy.pacemaker_change not in (None, PacemakerChange.START)


async def predict_remedies(
    remedies: Sequence[Remedy], situation: Situation, shells: Shells
) -> tuple[Impact, tuple[str, ...], ActualState]:
    """Return the impact of remedies, warnings, and the facts that Pacemaker's records lack. Changes nothing.

    If a change of Pacemaker's settings cannot be simulated, the impact is unknown.
    """
    predictor = remedy_predictor(remedies, situation)
    prediction = await predictor.predict(shells)
    scenario = scenario_of(remedies)
    if scenario == Scenario() or predictor.source is None:
        return predictor.impact_with(prediction), prediction.warnings, AS_RECORDED
    shell = shells.shell(predictor.source)
    try:
        cib = await fetch_cib(shell)
        status = stack_of(situation.inputs.snapshots).status
        actual = AS_RECORDED
        if status is not None:
            sample = Sample(replace(status, asked=predictor.source), cib, predictor.pacemaker_names)
            actual, sample = await read_actual_state(scenario, sample, shells)
            cib = sample.cib
        if dead := tuple(_held_failures(scenario, status)):
            cib = with_scenario(cib, Scenario(dead=dead), time.time())
        simulation = await simulate(shell, cib, scenario)
        # A hold cannot cause a fencing. It is the way to end a loop, so it must not need the flag for one.
        if doomed := tuple(hold.node for hold in scenario.adds_holds if hold.node in simulation.fenced):
            cib = with_scenario(cib, Scenario(fenced=doomed), time.time())
            warning = f"Pacemaker has already decided to fence {format_list(doomed)}. This fix does not prevent that."
            prediction = replace(prediction, warnings=(*prediction.warnings, warning))
            simulation = await simulate(shell, cib, scenario)
        later = await simulate_later_switchovers([simulation], partial(simulate, shell))
    except WorkError as error:
        risks = tuple(dict.fromkeys((*prediction.risks, failed_simulation(predictor.source, error))))
        return (
            predictor.impact_with(replace(prediction, risks=risks, expectation=None)),
            prediction.warnings,
            AS_RECORDED,
        )
    actions = tuple(dict.fromkeys((*prediction.actions, *simulation.actions)))
    risks = (*prediction.risks, *takeover_risks(cib.config, [simulation]), *actual.risks)
    prediction = await predictor.with_services(replace(prediction, actions=actions), [simulation], cib, shells, later)
    data = worst_data_impacts((*actual.data_impacts(simulation), *prediction.data))
    impact = predictor.impact_with(replace(prediction, risks=risks, data=data))
    return replace(impact, is_simulated=not impact.is_unknown), (*prediction.warnings, *actual.warnings), actual


def _held_failures(scenario: Scenario, status: Pacemaker | None) -> Iterator[tuple[str, str]]:
    """Yield the held instances that do not work. In a fencing loop, they would change the plan every few seconds."""
    for hold in scenario.adds_holds:
        for resource in status.service_resources if status else ():
            if hold.resource in (resource.name, *resource.parents) and hold.node not in resource.working:
                yield resource.name, hold.node


def unstable_nodes(remedies: Sequence[Remedy], evidence: Sequence[NodeEvidence]) -> list[str]:
    """Return the nodes that get a hold for an instance that does not work. They may be fenced during any query."""
    state = next((node.pacemaker for node in evidence if node.pacemaker), None)
    if state is None:
        return []
    names = {node for _, node in _held_failures(scenario_of(remedies), state)}
    needed = {remedy.node for remedy in remedies}
    return [node.name for node in evidence if pacemaker_name(node, state) in names and node.name not in needed]


def remedy_assumptions(remedies: Sequence[Remedy], situation: Situation, impact: Impact) -> Assumptions:
    """Return what the guard holds the remedies to. A held instance may have come back since the plan was made."""
    predictor = remedy_predictor(remedies, situation)
    assumed = predictor.assumptions(impact)
    held = {resource for resource, _ in _held_failures(scenario_of(remedies), assumed.pacemaker)}
    return replace(assumed, interrupted=assumed.interrupted | held)


def leftover_warnings(diagnosis: Sequence[Finding], remedies: Sequence[Remedy]) -> Iterator[str]:
    """Yield a warning for each resource that is still active on a node that the remedies bring back."""
    joining = {remedy.node for remedy in remedies if remedy.starts_daemon}
    for finding in diagnosis:
        if finding.code in SECOND_INSTANCES and finding.severity is Severity.ERROR:
            for remedy in finding.remedies:
                if remedy.node in joining:
                    yield (
                        f"{finding.place} is also active on {remedy.node}. Pacemaker will find it there, and by "
                        f"default interrupt the other instance too. To avoid that, first {remedy.title}."
                    )


def scenario_of(remedies: Sequence[Remedy]) -> Scenario:
    """Return the changes that the remedies make to Pacemaker's settings. Pure."""

    def subjects(change: PacemakerChange) -> tuple[str, ...]:
        return tuple(remedy.pacemaker_subject for remedy in remedies if remedy.pacemaker_change is change)

    dead = nodes_of(remedies, PacemakerChange.CONFIRM_DEAD)
    holds = [remedy for remedy in remedies if remedy.pacemaker_change is PacemakerChange.HOLD]
    releases = [remedy for remedy in remedies if remedy.cleans_up]
    # A scenario has one node for its cleanups. To assume all nodes predicts more, never less.
    is_local = len(releases) == 1 and not subjects(PacemakerChange.CLEAN_UP)
    return Scenario(
        fenced=dead,
        quorum=True if dead else None,
        adds_holds=tuple(RepairHold(remedy.pacemaker_subject, remedy.pacemaker_nodes[0]) for remedy in holds),
        removes_constraints=subjects(PacemakerChange.REMOVE_CONSTRAINT),
        ends_maintenance=bool(subjects(PacemakerChange.END_MAINTENANCE)),
        ends_node_maintenance=subjects(PacemakerChange.END_NODE_MAINTENANCE),
        ends_standby=subjects(PacemakerChange.END_STANDBY),
        cleans_up=(*subjects(PacemakerChange.CLEAN_UP), *(remedy.cleans_up for remedy in releases)),
        cleanup_node=releases[0].pacemaker_nodes[0] if is_local else "",
        clears_bans=subjects(PacemakerChange.CLEAR_BANS),
        enables_resources=bool(subjects(PacemakerChange.ENABLE_RESOURCES)),
    )


def remedy_predictor(remedies: Sequence[Remedy], situation: Situation) -> Predictor:
    """Return the predictor of remedies that stop no daemon. Pure."""
    reloads = any(remedy.reloads for remedy in remedies)
    # A hold must work while its node comes and goes, and the simulation shows all that it can do.
    others = [remedy for remedy in remedies if remedy.pacemaker_change is not PacemakerChange.HOLD]
    return settings_predictor(situation, reloads=reloads, changes_settings=any(map(changes_settings, others)))
