"""What the journal keeps of a failover test, and how the test and its recovery end."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.config.execute.forget import plan_forget
from corotui.changes.failover_test.model import (
    CaseChoice,
    CasePlan,
    CaseProblem,
    CaseProblemKind,
    CaseResult,
    CaseVerdict,
    FailoverCase,
    NodeBoots,
)
from corotui.changes.failover_test.record import FailoverRecord, has_unfinished_test, past_results, read_failover
from corotui.changes.failover_test.recovery import plan_test_recovery
from corotui.changes.failover_test.result import describe_end
from corotui.cli.definitions.actions import CASES
from corotui.directory.directory import Directory
from corotui.engine.approve.recovery_plan import RecoveryAction
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.kind import Interrupted
from corotui.engine.predict.situation import Situation
from corotui.engine.record.journal import Journal, RunState
from corotui.engine.status import RolloutStatus
from corotui.monitor.expected import ExpectedRing
from corotui.ssh.fanout import Shells
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.workflow import Workflow
from tests.support import stacks
from tests.support.described_documents import assert_described
from tests.support.rollout.plan_builder import inputs_of

NAMES = ("node1", "node2")
FENCE = CasePlan(CaseChoice(FailoverCase.FENCE, "node1"), ("node1",), "node1", lifetime=110)
PASSED = CaseResult(FENCE, 5.0, "digest", (NodeBoots("node1", "old", "new"),), CaseVerdict.AS_PREDICTED)
FAILED = replace(PASSED, verdict=CaseVerdict.FAILED, problems=(CaseProblem(CaseProblemKind.NOT_RESET, "Not reset."),))
BEGUN = replace(PASSED, verdict=CaseVerdict.INTERRUPTED)
RECORD = FailoverRecord("db", "root@ws", 1.0, tuple(map(NodeCycle, NAMES)), ExpectedRing(NAMES, {1: "node1"}), ())
OPEN = replace(RECORD, results=(PASSED, BEGUN), is_open=True)


def test_command_offers_each_case_in_its_order() -> None:
    assert tuple(FailoverCase) == CASES


def test_result_matches_its_schema() -> None:
    assert_described("failover-test", {"schema": 1, "event": "case", **FAILED.to_json()})


async def test_another_process_finds_the_interrupted_test_and_what_it_leaves(tmp_path: Path) -> None:
    directory = Directory(tmp_path)
    with Journal(directory) as journal:
        run_id = journal.begin("Failover test", OPEN.to_json())
        test = Interrupted(run_id, "Failover test", read_failover(journal.unfinished_run().plan))
    assert test.record == OPEN
    assert Workflow(directory, prompter=NonInteractive()).local.read_journal()["is_test_interrupted"]
    assert (await plan_test_recovery(test, None, Shells({}), undo=False)).impact.is_unknown
    snapshots = stacks.cluster(stacks.PAIR, 2, stopped=("node1",))
    ring = stacks.ring_of(snapshots)
    situation = Situation(inputs_of(stacks.PAIR, snapshots, ring=ring), ring)
    plan = await plan_test_recovery(test, situation, Shells({}), undo=False)
    assert (plan.action, plan.impact.started) == (RecoveryAction.ROLL_BACK, ("node1",))
    assert [
        node
        for node, _ in (
            await plan_forget(Shells({}), directory, Workflow(directory, prompter=NonInteractive()).kinds)
        ).left
    ] == ["node1"]
    with Journal(directory) as journal:
        journal.end(run_id, RunState.DONE)
    assert (has_unfinished_test(directory), past_results(directory)) == (False, [BEGUN, PASSED])


@pytest.mark.parametrize(
    ("changes", "is_interrupted", "status"),
    [
        ({"results": (PASSED, PASSED)}, False, RolloutStatus.DONE),
        ({"results": (PASSED, FAILED)}, False, RolloutStatus.FAILED),
        ({"results": (FAILED,)}, True, RolloutStatus.FAILED),
        ({"results": (PASSED,), "remaining": (FENCE,), "stop": "A link is down."}, False, RolloutStatus.FAILED),
        ({"results": (PASSED,), "remaining": (FENCE,)}, True, RolloutStatus.INTERRUPTED),
        ({"results": (BEGUN,)}, True, RolloutStatus.INTERRUPTED),
    ],
)
def test_test_is_done_only_if_every_case_has_passed(changes, is_interrupted, status) -> None:
    assert describe_end(replace(RECORD, **changes), is_interrupted=is_interrupted).status is status
