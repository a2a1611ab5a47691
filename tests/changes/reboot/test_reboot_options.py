"""The options --pause and --check of a reboot, and its refusal of a node without systemd."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.changes.reboot import checks, execute
from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.record import RebootRecord
from corotui.changes.reboot.refusals import refuse_init_systems
from corotui.changes.reboot.run import RebootRun
from corotui.cluster.commands import ServiceManager
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.observe.waits import HaltedError
from tests.support.rollout.plan_builder import FACTS, NAMES
from tests.support.rollout.reboot_runs import EXPECTED, cycle_context


def run_of(request: RebootRequest) -> RebootRun:
    record = RebootRecord(request, "job", "db", "", 0, tuple(map(NodeCycle, NAMES)))
    return RebootRun(RebootPlan(request, expected_ring=EXPECTED), record, cycle_context())


async def test_declined_pause_reboots_no_further_node(monkeypatch: pytest.MonkeyPatch) -> None:
    node_reboot = Mock(return_value=AsyncMock())
    monkeypatch.setattr(execute, "NodeReboot", node_reboot)
    run = run_of(RebootRequest(pause=True))
    run.access.confirm.side_effect = [True, False]
    with pytest.raises(HaltedError):
        await execute._reboot_nodes(run)
    assert [call.args[1].node for call in node_reboot.call_args_list] == ["node1", "node2"]


async def test_check_gets_the_next_node_on_all_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    run_check = AsyncMock(return_value=checks.CheckResult(0, ""))
    monkeypatch.setattr(checks, "run_check", run_check)
    await checks.pass_check(run_of(RebootRequest(check="true")), "node2", may_wait=False)
    variables = {call.args[0].node: call.args[2] for call in run_check.await_args_list}
    assert variables == {name: {"COROTUI_NEXT_NODE": "node2"} for name in NAMES}


def test_node_without_systemd_is_refused_without_an_override() -> None:
    facts = {name: replace(FACTS[name], service_manager=ServiceManager.SYSTEMD) for name in NAMES}
    facts["node2"] = replace(facts["node2"], service_manager=ServiceManager.SYSV)
    refusals = refuse_init_systems(NAMES, facts)
    assert [(item.code, item.node, item.override) for item in refusals] == [("no-systemd", "node2", None)]
