"""Checks the data of the databases before Pacemaker starts on a node."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.diagnosis.resets.unknowns import unknown_impact
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.impact import QuorumEffect
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.resets import pacemaker_starts, stack_of
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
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
from corotui.stack.replication.stored import DataReading, DataState, StoredData, query_stored, read_copies
from corotui.stack.replication.succession import Sightings, last_primary, takeover_impact

_SEE_REPAIR = "Run `corotui doctor`, which prints the repair."
_SEE_DOCTOR = "Pacemaker fences a node on which it finds a crashed database. Run `corotui doctor`."


async def with_data_checks(plan: Plan, shells: Shells, inputs: PlanInputs) -> Plan:
    """Return the plan of a start with what the files of the databases add to it."""
    names = plan.assumed.all_names
    own_names = [name for name in pacemaker_starts(plan.nodes) if not inputs.snapshots[name].pacemaker.running]
    starting = [names.get(name, name) for name in own_names]
    cib = stack_of(inputs.snapshots).cib
    regains_quorum = plan.impact.quorum.effect is QuorumEffect.REGAINED  # a running Pacemaker then promotes too
    if not (starting or regains_quorum) or cib is None or not plan.assumed.databases:
        return plan
    readings = await query_stored(shells, plan.assumed.databases, names)
    stored = read_copies(readings)
    promoted = promoted_nodes(plan.assumed.pacemaker)
    fatal = fatal_starts(stored, promoted, starting)
    others = [item for item in data_problems(stored, promoted) if item.data.node in starting and item not in fatal]
    warnings = [f"{problem.reason}, so it cannot rejoin. {_SEE_REPAIR}" for problem in others]
    unknowns = [unknown_impact(data.describe(), _SEE_DOCTOR) for data in unchecked_starts(readings, starting)]
    impact = replace(plan.impact, risks=(*plan.impact.risks, *unknowns))
    present = [*plan.assumed.pacemaker_names.values(), *starting]
    if present and plan.service_change is not None and plan.service_change.quorate:
        impact = replace(impact, data=(*impact.data, *first_promotions(cib, readings, present, promoted)))
    refusals = (*plan.failed_checks, *map(refuse_fatal_start, fatal))
    return replace(plan, impact=impact, warnings=(*plan.warnings, *warnings), failed_checks=refusals)


def refuse_fatal_start(problem: DataProblem) -> Refusal:
    """No flag overrides this, because the node would not stay."""
    return Refusal(problem.damage.value, f"{describe_fatal_start(problem)}.", next_step=_SEE_REPAIR)


def first_promotions(
    cib: Cib, readings: Sequence[DataReading], present: Sequence[str], promoted: Promoted
) -> Iterator[DataImpact]:
    """Yield the risk for each database without a primary that these nodes would promote without the others. Pure."""
    stored = read_copies(readings)
    is_in_maintenance = is_true(cib.options.get("maintenance-mode", ""))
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
        if running and (is_in_maintenance or not set(running).isdisjoint(promoted.get(resource, ()))):
            continue
        # A majority need not know of the last takeover: Pacemaker finishes a promotion although the quorum has just
        # gone, and `no-quorum-policy=ignore` or qnetd's `lms` let a single node take over.
        has_read_all = len(own) == len(queried) and all(data.state is not DataState.UNKNOWN for data in own)
        if has_read_all and last_primary(resource, cib, stored) in eligible:
            continue
        yield takeover_impact(resource, cib, stored, eligible, Sightings())


def _newer_copy(copies: Sequence[StoredData], present: Sequence[str]) -> str | None:
    """Return a node whose copy is ahead of those of all present nodes."""
    own = [data for data in copies if data.node in present]
    for other in copies:
        if own and all(compare_copies(other, data).standing is Standing.AHEAD for data in own):
            return other.node
    return None
