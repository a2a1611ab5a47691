"""All steps from the first to the ring in one run, as `corotui apply` does them."""

from __future__ import annotations

from collections.abc import Awaitable
from dataclasses import dataclass

from corotui.cluster.finding import Severity
from corotui.errors import NOTHING_CHANGED, CorotuiError, RefusedError, UsageError, WorkError, known_errors
from corotui.rollout.model import Consent, Outcome, Plan, RolloutStatus, consented_key
from corotui.workflow.next_action import fixable_errors, installed_besides, prerequisite_errors, remedy_commands
from corotui.workflow.state import WorkflowState
from corotui.workflow.workflow import Workflow


@dataclass(frozen=True, slots=True)
class RunPreview:
    """What `run` will do."""

    sentences: tuple[str, ...]
    """What will be done, in its order."""
    commands: tuple[tuple[str, str], ...]
    """(node, command) of the fixes and installations, as far as they are known beforehand."""
    proposed_conf: bytes | None
    """The corosync.conf that is proposed, None where the directory has one."""
    plan: Plan
    """What the rollout will change."""
    is_current: bool = False
    """Whether the run follows at once. After a question the plan is made anew: the answer may have taken hours."""

    @property
    def empty(self) -> bool:
        """Whether nothing at all is to be done."""
        return not self.sentences


_STOPPED = Outcome(RolloutStatus.INTERRUPTED, "Stopped before anything was rolled out.")


async def preview(workflow: Workflow) -> RunPreview:
    """Connects, gathers facts, and returns what `run` would do. Changes nothing.

    Every node has to answer. Raises the error of the node that does not, or an ExceptionGroup of several.
    """
    await connect(workflow)
    await workflow.nodes.discover()
    workflow.require_reachable()
    proposed_conf = workflow.edit.propose_conf() if workflow.state.conf is None else None
    await workflow.rollout.plan()
    workflow.require_reachable()
    state = workflow.state
    assert state.plan is not None
    fixable = fixable_errors(state)
    sentences = (
        *(f"{finding.what} Fix: {finding.chosen_remedies[0].title}." for finding in fixable),
        *(["A corosync.conf is proposed; `apply` writes it into the directory."] if proposed_conf else []),
        *(() if state.plan.is_empty else state.plan.summary),
        *installed_besides(state),
    )
    return RunPreview(sentences, remedy_commands((*fixable, *state.packages_missing)), proposed_conf, state.plan)


async def run(workflow: Workflow, run_preview: RunPreview, consents: frozenset[Consent] = frozenset()) -> Outcome:
    """Fixes, installs and rolls out what the preview showed, and returns what came of the rollout.

    Raises RefusedError before anything is changed, and the error of a step that failed. An interruption is an Outcome.
    """
    from corotui.rollout.execute.transaction import raise_refusals  # verbs that only look need no plan

    state = workflow.state
    _refuse_unfixable_errors(state)
    raise_refusals(run_preview.plan, consents)  # first of all, so that no node is changed if the plan is refused
    workflow.edit.choose_key(consented_key(state.key_choice, consents, run_preview.plan))
    if fixable_errors(state):
        await _run_on_all_nodes(workflow, workflow.fixes.fix(fixable_errors(state)))
        if workflow.stop_requested():
            return _STOPPED
        _refuse_unfixable_errors(workflow.state, changed="What was fixed before stays so.")
        remaining = fixable_errors(workflow.state)
        if remaining:
            raise WorkError(
                f"The fix did not help: {remaining[0].what}",
                node=remaining[0].node,
                changed="",
                next_step="`corotui check` shows what remains.",
            )
    if workflow.state.awaited:
        await _run_on_all_nodes(workflow, workflow.fixes.install())
    if workflow.stop_requested():
        return _STOPPED
    workflow.require_reachable()
    if workflow.state.conf is None:
        workflow.edit.save_conf(workflow.edit.propose_conf())
    now = workflow.state
    is_same = (now.conf, now.facts, now.key_choice) == (state.conf, state.facts, state.key_choice)
    holds = is_same and run_preview.is_current
    await workflow.rollout.apply(consents, is_last=True, plan=run_preview.plan if holds else None)
    return outcome_of(workflow)


def outcome_of(workflow: Workflow) -> Outcome:
    """Returns what came of the last rollout, recovery or restore."""
    if workflow.state.outcome is None:
        workflow.require_reachable()
        raise WorkError("The rollout ended without an outcome.", next_step="`corotui doctor` looks for the cause.")
    return workflow.state.outcome


async def connect(workflow: Workflow) -> None:
    """Connects to all nodes. Raises UsageError if there is none, and the errors of those that do not answer."""
    require_nodes(workflow)
    await workflow.nodes.connect()
    workflow.require_reachable()


def require_nodes(workflow: Workflow) -> None:
    """Raises UsageError for a cluster without nodes."""
    if not workflow.state.cluster.nodes:
        raise UsageError(
            "cluster.toml names no node.",
            changed="",
            next_step="Add a [[node]] with name and host, or open the console.",
        )


async def _run_on_all_nodes(workflow: Workflow, work: Awaitable[None]) -> None:
    """Await `work`, then raise its errors and those of unreachable nodes. After a stop request, raise neither."""
    errors: list[CorotuiError] = []
    try:
        await work
    except* CorotuiError as group:
        errors = known_errors(group)
    if not workflow.stop_requested():
        workflow.require_reachable(errors)


def _refuse_unfixable_errors(state: WorkflowState, *, changed: str = NOTHING_CHANGED) -> None:
    """Raises RefusedError for missing prerequisites that corotui cannot fix, or a corosync that it cannot install."""
    errors = [
        finding
        for finding in (*prerequisite_errors(state), *state.packages_missing)
        if finding.severity is Severity.ERROR and not remedy_commands([finding])
    ]
    if errors:
        first = errors[0]
        manual = next((remedy.manual for remedy in first.remedies if remedy.manual), "`corotui check` shows more.")
        what = " ".join(dict.fromkeys(finding.what for finding in errors))
        raise RefusedError(what, node=first.node, changed=changed, next_step=manual)
