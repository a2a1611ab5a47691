"""States of a failover test in the console."""

from dataclasses import replace

from corotui.changes.failover_test.model import (
    CaseChoice,
    CasePlan,
    CaseProblem,
    CaseProblemKind,
    CaseResult,
    CaseStep,
    CaseTimes,
    CaseVerdict,
    FailoverCase,
    NodeBoots,
)
from corotui.changes.failover_test.record import FailoverRecord
from corotui.cluster.events import ProgressState
from corotui.diagnosis.review.model import TrialStatus
from corotui.engine.cycle.model import NodeCycle
from corotui.monitor.expected import ExpectedRing
from corotui.workflow.state import FAILOVER_VIEW, Progress, ProgressCell, ProgressKind, Step, WorkflowState
from tests.support import fencing_states
from tests.support.states import NAMES, NOW

CASES = tuple(CasePlan(CaseChoice(FailoverCase.FENCE, node), (node,), node) for node in NAMES)
PASSED = CaseResult(
    CASES[0],
    NOW - 60,
    "",
    (NodeBoots("node1", "a", "b"),),
    CaseVerdict.AS_PREDICTED,
    times=CaseTimes(3.1, 4.2, None, 30),
)
BEGUN = CaseResult(CASES[1], NOW - 5, "", ())
RECORD = FailoverRecord(
    "db", "root@ws", NOW - 70, tuple(map(NodeCycle, NAMES)), ExpectedRing(NAMES, {}), CASES[2:], results=(PASSED, BEGUN)
)


def running(*, in_this_process: bool = True) -> WorkflowState:
    """Return a test that is observing its second case."""
    cells = {CaseStep.OBSERVE: {"": ProgressCell(ProgressState.RUNNING, since=NOW - 5)}}
    progress = Progress(ProgressKind.ROLLOUT, "Failover test (fence)", tuple(CaseStep), NAMES, cells, running=True)
    return replace(
        fencing_states.checked(status=TrialStatus.NEVER),
        step=Step.RING,
        failover=replace(RECORD, is_open=True),
        progress=replace(progress, shown_in=FAILOVER_VIEW, in_this_process=in_this_process),
        busy="running the failover test" if in_this_process else "",
        busy_since=NOW - 70,
    )


def failed() -> WorkflowState:
    """Return a test whose second case has reset the wrong node."""
    state = running()
    problem = CaseProblem(CaseProblemKind.WRONG_NODE, "The fencing of node2 reset node3.")
    record = replace(RECORD, results=(PASSED, replace(BEGUN, verdict=CaseVerdict.FAILED, problems=(problem,))))
    error = "The case fence node2 failed."
    return replace(state, failover=record, progress=state.progress.ended(error), busy="", error=error)
