"""The waits of a drain end, and its standby does not outlast them."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from corotui.changes.failover_test.model import CaseChoice, CasePlan, FailoverCase
from corotui.changes.failover_test.record import FailoverRecord
from corotui.changes.failover_test.restoration import Restoration
from corotui.changes.reboot import drain
from corotui.changes.reboot.run import RebootRun
from corotui.engine import step_effect
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.cycle.run import SurpriseError
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.sample import Sample
from corotui.engine.step_effect import Outlook
from corotui.errors import WorkError
from corotui.stack.pacemaker import awaited
from corotui.stack.pacemaker.cib_xml import CibCopy
from tests.support.cibs import NODES, Tools, ban, cib, edited, prefer, primitive
from tests.support.rollout.reboot_runs import EXPECTED, cycle_context, reboot_run

pytestmark = [pytest.mark.root, pytest.mark.parametrize("tools", ["3.0"], indirect=True)]

CYCLE = NodeCycle("node1", True, "node1", leaving=(ServiceMove("web", ("node1",), ("node2",)),))


async def starting_forever(tools: Tools, monkeypatch: pytest.MonkeyPatch, failures: int = 0) -> RebootRun:
    """Return a run in which node1 is in standby, and each query finds web starting on node2 and db down."""
    attributes = {"node2": {"fail-count-web#start_0": failures}}
    constraints = prefer("web", "node2") + ban("db", "node2", "node3")
    text = tools.started(cib(primitive("web") + primitive("db"), constraints, standby="node1", attributes=attributes))
    text = edited(text, ".//lrm_rsc_op[@operation_key='web_start_0']", op_status=-1, rc_code=193, call_id=-1)
    copy = CibCopy(text.encode())
    simulation = await tools.simulate(copy)
    assert simulation.before.in_transition
    for module in (drain, step_effect):
        monkeypatch.setattr(module, "observe_first", AsyncMock(return_value=Outlook(copy, simulation, ())))
    run = reboot_run(CYCLE, assumed=Assumptions(pacemaker_names={name: name for name in NODES}))
    run.supervisor.check_services = AsyncMock(return_value=Sample(simulation.before, copy))
    run.run_on_any = AsyncMock()
    return run


async def give_up(run: RebootRun) -> SurpriseError:
    """Return the error of the drain, after which the standby must end."""
    standby = drain.StandbyDrain(run, CYCLE)
    async with asyncio.timeout(10):
        with pytest.raises(SurpriseError) as raised:
            await standby.empty()
        await standby.release()
    assert run.run_on_any.call_count == 2
    return raised.value


async def test_operation_that_outlasts_its_timeout_ends_the_standby(
    tools: Tools, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(drain, "IDLE_LIMIT", 0.1)
    monkeypatch.setattr(awaited, "operation_timeout", lambda *_: 1.0)
    run = await starting_forever(tools, monkeypatch)
    began = asyncio.get_running_loop().time()
    error = await give_up(run)
    assert asyncio.get_running_loop().time() - began > 1.0
    assert awaited.AwaitedOperation("start", "node2", "web").text in error.what


@pytest.mark.parametrize(
    ("moved", "failures", "is_stuck"),
    [(("web",), 2, True), (("web",), 1, False), (("db",), 0, True), (("db", "web"), 0, False)],
    ids=["loop", "first-retry", "no-successor-left", "other-service-is-moving"],
)
async def test_standby_ends_while_pacemaker_is_busy_only_if_the_takeover_is_stuck(
    tools: Tools, monkeypatch: pytest.MonkeyPatch, moved: tuple[str, ...], failures: int, is_stuck: bool
) -> None:
    run = await starting_forever(tools, monkeypatch, failures)
    run.record = replace(run.record, moving=moved)
    run.supervisor.record([Deviation(DeviationKind.RESOURCE_FAILED, moved[0], ("node2",))])
    if is_stuck:
        await give_up(run)
    else:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(drain.StandbyDrain(run, CYCLE).release(), 0.5)


async def test_unconfirmed_standby_is_a_surprise(tools: Tools, monkeypatch: pytest.MonkeyPatch) -> None:
    run = await starting_forever(tools, monkeypatch)
    run.run_on_any.side_effect = WorkError("The command timed out", node="node2")
    with pytest.raises(SurpriseError):
        await drain.StandbyDrain(run, CYCLE).empty()


async def test_failover_test_does_not_wait_for_a_loop_of_failures(
    tools: Tools, monkeypatch: pytest.MonkeyPatch
) -> None:
    samples = [await (await starting_forever(tools, monkeypatch, count)).query_services() for count in (1, 3)]
    case = CasePlan(CaseChoice(FailoverCase.SWITCHOVER), ("node1",), "node1", moves=CYCLE.leaving)
    restoration = Restoration(FailoverRecord("db", "", 0, (CYCLE,), EXPECTED, ()), case, cycle_context())
    restoration.run.supervisor.check_services = AsyncMock(side_effect=samples)
    await restoration.wait_for_pacemaker()
    assert restoration.run.seen is samples[1]
