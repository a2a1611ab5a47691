"""Describes a change in the journal as an event of the history, with its result and its restarts. Pure."""

from collections.abc import Sequence
from contextlib import suppress

from corotui.changes.config.plan_json import plan_from_json
from corotui.cluster.events import ProgressState
from corotui.cluster.finding import Severity
from corotui.engine.nodes.node_plan import ServiceAction
from corotui.engine.record.journal import COMMIT, START, UNDO, JournalEntry, RunRecord, RunState
from corotui.errors import RefusedError
from corotui.monitor.events.kinds import ChangeResult, EventFields, EventKind
from corotui.monitor.model import RingEvent

_RESULTS = {
    RunState.DONE: ChangeResult.DONE,
    RunState.FAILED: ChangeResult.FAILED,
    RunState.FORGOTTEN: ChangeResult.CLOSED,
    RunState.RUNNING: ChangeResult.UNFINISHED,
    RunState.OPEN: ChangeResult.UNFINISHED,
}


def operation_event(run: RunRecord, entries: Sequence[JournalEntry]) -> RingEvent:
    """Return the event for a run with these journal entries."""
    result = _result(run, entries)
    members = _members_to_restart(run)
    restarted: dict[str, None] = {}
    restarts = []
    for step in (START, UNDO):
        own = [entry for entry in entries if entry.step == step and entry.node in members]
        done = [entry.node for entry in own if entry.state is ProgressState.DONE]
        if done:
            restarted |= dict.fromkeys(done)
            restarts.append(own[0].at)
    fields = EventFields(
        title=run.title,
        operator=run.operator or None,
        result=result,
        nodes=tuple(restarted),
        restarts=tuple(restarts),
    )
    has_failed = result in (ChangeResult.FAILED, ChangeResult.FAILED_ROLLED_BACK)
    return RingEvent(run.began, EventKind.OPERATION, Severity.WARNING if has_failed else Severity.INFO, fields=fields)


def _result(run: RunRecord, entries: Sequence[JournalEntry]) -> ChangeResult:
    if run.state is not RunState.UNDONE:
        return _RESULTS[run.state]
    # An operator can also stop a change, or undo it after an interruption.
    has_failed = any(entry.state is ProgressState.FAILED for entry in entries)
    if _is_rollout(run) and not any(entry.step in (COMMIT, START) for entry in entries):
        return ChangeResult.FAILED if has_failed else ChangeResult.NOT_MADE
    return ChangeResult.FAILED_ROLLED_BACK if has_failed else ChangeResult.ROLLED_BACK


def _is_rollout(run: RunRecord) -> bool:
    return "generation" in run.plan  # other kinds of change store other plans


def _members_to_restart(run: RunRecord) -> set[str]:
    if _is_rollout(run):
        with suppress(RefusedError):
            nodes = plan_from_json(run.plan, b"").nodes
            return {node.name for node in nodes if node.was_in_ring and node.service_action is ServiceAction.RESTART}
    return set()
