"""Checks the fixes that depend on a node being off, or on the state of its data."""

from collections.abc import Iterator, Sequence

from corotui.changes.config.plan.returning_data import refuse_fatal_start
from corotui.classes import dataclass
from corotui.cluster.finding import PacemakerChange, Remedy
from corotui.engine.approve.refusal import Refusal
from corotui.engine.declaration import Declaration, OtherSources, Remainder, check_declaration, check_takeover
from corotui.engine.guard import CHECK_FAILED
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.situation import Situation
from corotui.resets.consequences import StackRisk
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.query import with_replication
from corotui.stack.replication.repair import (
    DataDamage,
    DataProblem,
    data_problems,
    promoted_nodes,
    running_primary,
    suspension_command,
    unread_primary,
)
from corotui.stack.replication.stored import StoredData, UnreadData, query_stored, read_copies, unread_copies

_DIAGNOSE_AGAIN = "Run `corotui doctor` again."


@dataclass(frozen=True, slots=True)
class FixChecks:
    """What the checks add to the plan of a fix."""

    refusals: tuple[Refusal, ...] = ()
    risks: tuple[StackRisk, ...] = ()
    data: tuple[DataImpact, ...] = ()


async def check_remedies(
    remedies: Sequence[Remedy], situation: Situation, shells: Shells, assumed: Assumptions, sources: OtherSources
) -> FixChecks:
    """Query the nodes again, because the diagnosis may be old. Changes nothing."""
    dead = nodes_of(remedies, PacemakerChange.CONFIRM_DEAD)
    released = nodes_of(remedies, PacemakerChange.REMOVE_CONSTRAINT)
    rebuilds = [remedy for remedy in remedies if remedy.rebuilds]
    suspensions = [remedy for remedy in remedies if remedy.suspends]
    if not (dead or released or rebuilds or suspensions):
        return FixChecks()
    stack = stack_of(situation.inputs.snapshots)
    databases = assumed.databases if released or rebuilds or suspensions else ()  # a declaration reads them itself
    readings = await query_stored(shells, databases, assumed.all_names)
    stored = read_copies(readings)
    problems = list(data_problems(stored, promoted_nodes(stack.status)))
    refusals = list(_refuse_releases(released, unread_copies(readings), problems))
    refusals += _refuse_rebuilds(rebuilds, problems, assumed)
    data = [
        DataImpact(remedy.rebuilds, DataEffect.UNKNOWN, f"the rebuild may delete writes that only {remedy.node} has")
        for remedy in rebuilds
    ]
    for remedy in suspensions:
        reason = f"new writes will exist only on {remedy.node} until you restore the synchronous replication"
        data.append(DataImpact(remedy.suspends, DataEffect.AT_RISK, reason))
    if suspensions:
        state = stack.status
        if state is not None:
            cib = await fetch_cib(shells.shell(suspensions[0].node or ""))
            state = await with_replication(state, cib, shells, assumed.pacemaker_names)
        refusals += _refuse_suspensions(suspensions, stored, state, assumed)
    held = [item for item in stored if item.node in released and item.node in item.database.held_nodes]
    if dead:
        declaration = await _check_dead([assumed.own_name(name) for name in dead], situation, shells, assumed, sources)
        return FixChecks((*refusals, *declaration.refusals), declaration.risks, (*data, *declaration.data))
    if any(unread_primary(item, stored) for item in held):
        data += await check_takeover(stack, stored, sources)
    return FixChecks(tuple(refusals), data=tuple(data))


async def _check_dead(
    names: Sequence[str], situation: Situation, shells: Shells, assumed: Assumptions, sources: OtherSources
) -> Declaration:
    expected = situation.current.expected
    node_ids = {name: node_id for node_id, name in expected.names.items()} if expected else {}
    inputs = situation.inputs
    remainder = Remainder(situation.current, stack_of(inputs.snapshots), inputs.target_summary, assumed)
    return await check_declaration({name: node_ids.get(name) for name in names}, remainder, shells, sources)


def nodes_of(remedies: Sequence[Remedy], change: PacemakerChange) -> tuple[str, ...]:
    """Return the nodes that the remedies with this change concern, by their Pacemaker names."""
    return tuple(node for remedy in remedies if remedy.pacemaker_change is change for node in remedy.pacemaker_nodes)


def _refuse_releases(
    nodes: Sequence[str], unread: Sequence[UnreadData], problems: Sequence[DataProblem]
) -> Iterator[Refusal]:
    """A hold may end only if the data is known to be usable."""
    for problem in problems:
        if problem.data.node not in nodes:
            continue
        if problem.causes_fencing:
            yield refuse_fatal_start(problem)
        elif problem.data.node in problem.data.database.held_nodes:
            yield Refusal(CHECK_FAILED, f"{problem.reason}.", next_step=_DIAGNOSE_AGAIN)
    for data in unread:
        if data.node in nodes and data.node in data.database.held_nodes:
            yield Refusal(CHECK_FAILED, f"The hold must stay, because {data.describe()}.", next_step=_DIAGNOSE_AGAIN)


def _refuse_rebuilds(
    rebuilds: Sequence[Remedy], problems: Sequence[DataProblem], assumed: Assumptions
) -> Iterator[Refusal]:
    """A rebuild must never replace data that is in use, or that has become the best copy."""
    copied = (DataDamage.DIVERGED, DataDamage.MISSING)
    diverged = [problem.data for problem in problems if problem.damage in copied and problem.primary]
    needed = [(data.database.resource, assumed.own_name(data.node)) for data in diverged]
    for remedy in rebuilds:
        if (remedy.rebuilds, remedy.node) not in needed:
            what = f"{remedy.rebuilds} on {remedy.node} is no longer a stopped instance that needs the primary's data."
            yield Refusal(CHECK_FAILED, what, next_step=_DIAGNOSE_AGAIN)


def _refuse_suspensions(
    suspensions: Sequence[Remedy], stored: Sequence[StoredData], state: Pacemaker | None, assumed: Assumptions
) -> Iterator[Refusal]:
    """The guarantee is given up only for writes that still hang. The command saves the setting that it has read."""
    hanging = [resource.name for resource in state.service_resources if resource.blocks_writes] if state else []
    for remedy in suspensions:
        primary = running_primary(stored, remedy.suspends)
        current = None if primary is None else (assumed.own_name(primary.node), (suspension_command(primary),))
        if remedy.suspends not in hanging or current != (remedy.node, remedy.commands):
            what = f"The writes to {remedy.suspends} no longer hang for the same reason, or could not be checked."
            yield Refusal(CHECK_FAILED, what, next_step=_DIAGNOSE_AGAIN)
