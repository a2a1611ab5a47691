"""Workflow states of a rolling reboot, derived from journal records as in the product."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.changes.reboot.model import RebootRequest, RebootStep
from corotui.changes.reboot.record import NodeProgress, RebootRecord
from corotui.cluster.basis import SEEN
from corotui.cluster.events import ProgressState, Waiting
from corotui.cluster.finding import NODE_UNREACHABLE, Finding, Severity
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.record.journal import JournalEntry, RunRecord, RunState
from corotui.monitor.changes.unfinished import UnfinishedChange, with_unfinished_findings
from corotui.workflow.changes.reboot_status import reboot_status
from corotui.workflow.state import Progress, ProgressKind, WorkflowState
from tests.support import console_states, overviews
from tests.support.states import NAMES, NOW

TITLE = "Reboot of node1, node3 and node2"
CAUSE = "2023-11-14 22:13:02: node3: `dnf -y upgrade` exited with status 1. Its output is in /var/log/corotui/r.log."
CYCLES = (
    NodeCycle("node1", pacemaker_name="node1"),
    NodeCycle("node3", pacemaker_name="node3"),
    NodeCycle("node2", pacemaker_name="node2", leaving=(ServiceMove("pgsql", ("node2",), ("node1",), True),)),
)
RECORD = RebootRecord(
    RebootRequest(command="dnf -y upgrade"),
    "reboot-1",
    "db",
    "ann@bastion",
    NOW - 200,
    CYCLES,
    nodes=(
        NodeProgress("node1", is_finished=True),
        NodeProgress("node3", is_drained=True, is_stopped=True, is_held=True),
    ),
)
"""node1 is finished, and node3 is out of service."""

Change = tuple[str, RebootStep, ProgressState]


def steps_until(node: str, last: RebootStep, state: ProgressState = ProgressState.RUNNING) -> list[Change]:
    """Return the changes of a node up to a step, which ends in `state`."""
    changes: list[Change] = []
    for step in RebootStep:
        changes += [(node, step, ProgressState.RUNNING), (node, step, state if step is last else ProgressState.DONE)]
        if step is last:
            break
    return changes[:-1] if state is ProgressState.RUNNING else changes


def journal_of(changes: Sequence[Change]) -> list[JournalEntry]:
    """Return the entries of the changes, 8 s apart and ending before NOW."""
    entries = []
    for number, (node, step, state) in enumerate(changes):
        detail = "booted with kernel 6.12.9" if (step, state) == (RebootStep.REBOOT, ProgressState.DONE) else ""
        entries.append(JournalEntry(number, step, node, state, detail, NOW - 8 * (len(changes) - number)))
    return entries


def with_reboot(
    base: WorkflowState, changes: Sequence[Change], record: RebootRecord = RECORD, *, is_running: bool = True
) -> WorkflowState:
    """Return the state with a reboot that this process runs, or that was interrupted."""
    run_state = RunState.OPEN if record.stops else RunState.RUNNING
    run = RunRecord(1, TITLE, record.began, None, run_state, 1, record.to_json())
    reboot = reboot_status(run, journal_of(changes), is_running=is_running)
    change = UnfinishedChange(TITLE, record.began, record.operator, is_running, allows_repairs=True)
    ring = replace(base.ring, change=change, findings=with_unfinished_findings(base.ring.findings, [change]))
    state = replace(base, ring=ring, reboot=reboot)
    if not is_running:
        return replace(state, interrupted=TITLE)
    progress = Progress(ProgressKind.ROLLOUT, TITLE, reboot.steps, NAMES, running=True)
    return replace(state, progress=progress, busy="rebooting the nodes", busy_since=record.began)


def without_node3() -> WorkflowState:
    """Return the database while node3 does not respond."""
    db = replace(overviews.DB, nodes=NAMES[:2], stopped_instances=1)
    nodes = (*overviews.NODES[:2], replace(overviews.NODES[2], online=False, standby=True))
    base = console_states.ring(healthy=False)
    lost = Finding(
        Severity.ERROR, NODE_UNREACHABLE, "node3 is unreachable: no route to host.", node="node3", basis=SEEN
    )
    base = replace(base, ring=replace(base.ring, findings=(lost,)))
    return overviews.with_services(db, overviews.VIP, overviews.POWER, base=base, nodes=nodes)


FIRST_NODE = steps_until("node1", RebootStep.RESUME, ProgressState.DONE)


def rebooting(base: WorkflowState | None = None) -> WorkflowState:
    """Return the database while its second node, node3, is booting."""
    state = with_reboot(base or without_node3(), [*FIRST_NODE, *steps_until("node3", RebootStep.REBOOT)])
    waiting = Waiting(what="node3 to reboot", limit=1200.0, detail="No route to host", at=NOW - 8)
    return replace(state, progress=replace(state.progress, waiting=waiting))


def followed() -> WorkflowState:
    """Like `rebooting`, for a reboot that another process runs."""
    state = rebooting()
    progress = replace(state.progress, in_this_process=False, operator=RECORD.operator, waiting=None)
    return replace(state, progress=progress, busy="", busy_since=None)


def failed() -> WorkflowState:
    """Return the database after the command has failed on node3, which no longer responds."""
    output = ("Updating Subscription Management repositories.", "Error: Failed to download metadata for repo 'ha'")
    record = RECORD.with_progress(replace(RECORD.nodes[1], exit_code=1, output=output))
    changes = [*FIRST_NODE, *steps_until("node3", RebootStep.COMMAND, ProgressState.FAILED)]
    return with_reboot(without_node3(), changes, replace(record, stops=(CAUSE,)), is_running=False)
