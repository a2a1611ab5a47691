"""Checks the data of the databases before Pacemaker starts on a node."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.classes import dataclass
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.impact import QuorumEffect
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.resets import stack_of, stopped_pacemakers
from corotui.resets.consequences import StackRisk
from corotui.resets.unknowns import unknown_impact
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.agents import holds_data
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact, worst_data_impacts
from corotui.stack.pacemaker.values import is_true
from corotui.stack.replication.comparison import Standing, compare_copies
from corotui.stack.replication.repair import (
    DataProblem,
    Promoted,
    data_problems,
    describe_fatal_start,
    fatal_starts,
    promoted_nodes,
    unchecked_starts,
)
from corotui.stack.replication.stored import DataReading, DataState, StoredData, databases_of, query_stored, read_copies
from corotui.stack.replication.succession import Sightings, last_primary, takeover_impact

_NEVER_PROMOTED = ("stopped", "unpromoted", "slave")
_SEE_REPAIR = "Run `corotui doctor`, which prints the repair."
_SEE_DOCTOR = "Pacemaker fences a node on which it finds a crashed database. Run `corotui doctor`."


@dataclass(frozen=True, slots=True)
class StartChecks:
    """What the files of the starting instances add to a plan."""

    refusals: tuple[Refusal, ...]
    risks: tuple[StackRisk, ...]
    warnings: tuple[str, ...]


async def with_data_checks(plan: Plan, shells: Shells, inputs: PlanInputs) -> Plan:
    """Return the plan of a start with what the files of the databases add to it."""
    if not _may_promote(plan, inputs):
        return plan
    starting = _starting(plan, inputs)
    readings = await query_stored(shells, plan.assumed.databases, plan.assumed.all_names)
    checks = check_starts(readings, promoted_nodes(plan.assumed.pacemaker), starting)
    impact = replace(plan.impact, risks=(*plan.impact.risks, *checks.risks))
    if plan.service_change is not None and plan.service_change.quorate:
        impact = replace(impact, data=(*impact.data, *_promotion_impacts(plan, inputs, readings)))
    refusals = (*plan.failed_checks, *checks.refusals)
    return replace(plan, impact=impact, warnings=(*plan.warnings, *checks.warnings), failed_checks=refusals)


def check_starts(readings: Sequence[DataReading], promoted: Promoted, nodes: Sequence[str]) -> StartChecks:
    """Return what speaks against a start of the instances on these nodes. Pure."""
    stored = read_copies(readings)
    fatal = fatal_starts(stored, promoted, nodes)
    others = [item for item in data_problems(stored, promoted) if item.data.node in nodes and item not in fatal]
    return StartChecks(
        tuple(map(refuse_fatal_start, fatal)),
        tuple(unknown_impact(data.describe(), _SEE_DOCTOR) for data in unchecked_starts(readings, nodes)),
        tuple(f"{problem.reason}, so it cannot rejoin. {_SEE_REPAIR}" for problem in others),
    )


async def with_promotion_checks(plan: Plan, shells: Shells, inputs: PlanInputs) -> Plan:
    """Return the plan of a rollout that leaves nodes out, with the data that a first promotion can lose."""
    if not _may_promote(plan, inputs):
        return plan
    readings = await query_stored(shells, plan.assumed.databases, plan.assumed.all_names)
    data = worst_data_impacts((*plan.impact.data, *_promotion_impacts(plan, inputs, readings)))
    return replace(plan, impact=replace(plan.impact, data=data))


def _starting(plan: Plan, inputs: PlanInputs) -> list[str]:
    """Return the Pacemaker names of the nodes on which the plan starts a stopped Pacemaker."""
    names = plan.assumed.all_names
    return [names.get(name, name) for name in stopped_pacemakers(plan.nodes, inputs.snapshots)]


def _may_promote(plan: Plan, inputs: PlanInputs) -> bool:
    regains_quorum = plan.impact.quorum.effect is QuorumEffect.REGAINED  # a running Pacemaker then promotes too
    status = plan.assumed.pacemaker
    if status is not None and status.maintenance:
        return False
    return regains_quorum or bool(_starting(plan, inputs))


def _promotion_impacts(plan: Plan, inputs: PlanInputs, readings: Sequence[DataReading]) -> Iterator[DataImpact]:
    cib = stack_of(inputs.snapshots).cib
    present = [*plan.assumed.pacemaker_names.values(), *_starting(plan, inputs)]
    if cib is None or not present:
        return
    promoted = promoted_nodes(plan.assumed.pacemaker)
    yield from first_promotions(cib, readings, present, promoted)
    yield from unread_promotions(cib, present, promoted)


def refuse_fatal_start(problem: DataProblem) -> Refusal:
    """No flag overrides this, because the node would not stay."""
    return Refusal(problem.damage.value, f"{describe_fatal_start(problem)}.", next_step=_SEE_REPAIR)


def first_promotions(
    cib: Cib, readings: Sequence[DataReading], present: Sequence[str], promoted: Promoted
) -> Iterator[DataImpact]:
    """Yield the risk for each database without a primary that these nodes would promote without the others. Pure."""
    stored = read_copies(readings)
    for database in dict.fromkeys(data.database for data in readings):
        resource = database.resource
        eligible = [node for node in present if node not in database.held_nodes]
        if not eligible or set(cib.node_names.values()).issubset(eligible):
            continue
        queried = [data for data in readings if data.database == database]
        own = read_copies(queried)
        if newer := _newer_copy(own, eligible):
            yield DataImpact(resource, DataEffect.AT_RISK, f"{newer} has newer data, and would not take part")
            continue
        # A primary that runs outside Pacemaker may have been started by hand, from older data.
        running = [data.node for data in own if data.state is DataState.RUNNING and data.is_primary]
        if not set(running).isdisjoint(promoted.get(resource, ())):
            continue
        # A majority need not know of the last takeover: Pacemaker finishes a promotion although the quorum has just
        # gone, and `no-quorum-policy=ignore` or qnetd's `lms` let a single node take over.
        has_read_all = len(own) == len(queried) and all(data.state is not DataState.UNKNOWN for data in own)
        if has_read_all and last_primary(resource, cib, stored) in eligible:
            continue
        yield takeover_impact(resource, cib, stored, eligible, Sightings())


def unread_promotions(cib: Cib, present: Sequence[str], promoted: Promoted) -> Iterator[DataImpact]:
    """Like `first_promotions`, for the replicated software whose stored data corotui cannot compare. Pure."""
    if set(cib.node_names.values()).issubset(present):
        return
    compared = [database.resource for database in databases_of(cib)]
    for resource, agent in cib.agents.items():
        config = cib.config(resource)
        is_replicated = is_true(config.meta_value("promotable")) and holds_data(agent, is_promotable=True)
        if not is_replicated or resource in compared or config.meta_value("target-role") in _NEVER_PROMOTED:
            continue
        if set(promoted.get(resource, ())).isdisjoint(present):
            yield takeover_impact(resource, cib, (), present, Sightings())


def _newer_copy(copies: Sequence[StoredData], present: Sequence[str]) -> str | None:
    """Return a node whose copy is ahead of those of all present nodes."""
    own = [data for data in copies if data.node in present]
    for other in copies:
        if own and all(compare_copies(other, data).standing is Standing.AHEAD for data in own):
            return other.node
    return None
