"""How a case ends if the fence device has reported a reset that did not happen."""

from unittest.mock import AsyncMock, Mock

import pytest

from corotui.changes.failover_test import faults
from corotui.changes.failover_test.case_run import CaseRun
from corotui.changes.failover_test.model import CaseChoice, CasePlan, FailoverCase, FailoverPlan, FailoverRequest
from corotui.changes.failover_test.record import FailoverRecord
from corotui.changes.failover_test.restoration import Restoration
from corotui.changes.failover_test.run import FailoverRun
from corotui.changes.failover_test.watch import CaseWatch
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.system import BootState
from corotui.engine.observe.outages import ServiceObserver
from corotui.engine.predict.assumptions import Assumptions
from tests.support.rollout.reboot_runs import EXPECTED, cycle_context


@pytest.mark.parametrize(("boot_id", "rebooted"), [("old", ["node1"]), ("new", [])])
async def test_falsely_fenced_node_is_rebooted_although_no_service_moves(
    boot_id: str, rebooted: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(faults, "force_reboot", AsyncMock())
    monkeypatch.setattr(Restoration, "bring_back", AsyncMock())
    case = CasePlan(CaseChoice(FailoverCase.FENCE, "node1"), ("node1",), "node1", lifetime=100)
    record = FailoverRecord("db", "", 0, tuple(map(NodeCycle, EXPECTED.nodes)), EXPECTED, (case,))
    test = FailoverRun(record, cycle_context(), Mock())
    watch = CaseWatch(case, dict.fromkeys(EXPECTED.nodes, "old"), None, 0, ServiceObserver(Assumptions(), (), 0))
    watch.see_fencing(5)
    watch.see_boot("node1", BootState(boot_id, system="running"), 20)
    run = CaseRun(test, FailoverPlan(FailoverRequest(), (case,)), None)
    await run._restore(watch, Restoration(record, case, test.context))
    assert [call.args[0].node for call in faults.force_reboot.call_args_list] == rebooted
