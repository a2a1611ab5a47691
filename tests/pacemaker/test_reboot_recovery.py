"""The recovery of a reboot in a cluster that has changed since, on fake machines with Pacemaker's real tools."""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.errors import WorkError
from corotui.failover.model import CaseChoice, CasePlan, CaseResult, FailoverCase
from corotui.failover.record import FailoverRecord
from corotui.rollout.assumptions import Assumptions
from corotui.rollout.history.journal import Journal, RunState
from corotui.rollout.reboot import cycle_run, planner, returning
from corotui.rollout.reboot.cycle import NodeReboot
from corotui.rollout.reboot.departure import StackDeparture
from corotui.rollout.reboot.model import NodeCycle, ServiceMove
from corotui.rollout.reboot.record import NodeProgress
from corotui.rollout.reboot.system import BootState
from corotui.ssh.fanout import Shells
from tests.support.changing_rings import healthy_ring
from tests.support.cibs import NODES, Tools, cib, promotable, scores
from tests.support.command_line import CommandLine, run
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.rollout.file_pacemaker import FilePacemaker, start_file_pacemaker
from tests.support.rollout.fixtures import Machines, conf, directory, formed, machines
from tests.support.rollout.plan_builder import addressed_facts
from tests.support.rollout.reboot_runs import EXPECTED, reboot_run, record_of
from tests.support.rollout.voting_ring import running

__all__ = ["conf", "directory", "formed", "machines", "run", "running"]

pytestmark = [pytest.mark.nodes, pytest.mark.parametrize("tools", ["3.0"], indirect=True)]

CYCLE = NodeCycle("node3", True, "node3")
DRAINED = NodeProgress("node3", is_drained=True)
SWITCHOVER = ServiceMove("db", ("node3",), ("node1",), is_switchover=True)


@pytest.fixture
async def pacemaker(running: Machines, tools: Tools, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FilePacemaker:
    """A Pacemaker whose primary is node3."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(running.directory.path)
    monkeypatch.setattr(cycle_run, "query_ring", AsyncMock(return_value=healthy_ring()))
    monkeypatch.setattr(planner, "ring_problems", lambda *_: [])
    for module in (planner, returning):
        monkeypatch.setattr(module, "read_boot_state", AsyncMock(return_value=BootState("boot")))
    use(connect=FakeConnections(running), gather_facts=gatherer(addressed_facts))
    text = tools.started(cib(promotable(), attributes=scores(5, 4, 10)), 2)
    return await start_file_pacemaker(running, tools.version, tmp_path / "pacemaker", text)


@pytest.mark.parametrize(("announced", "code"), [((), 4), ((SWITCHOVER,), 0)], ids=["new", "announced"])
@pytest.mark.usefixtures("pacemaker")
def test_recovery_shows_the_switchover_and_inherits_the_flag_only_if_it_was_announced(
    run: CommandLine, running: Machines, announced: tuple[ServiceMove, ...], code: int
) -> None:
    record = replace(record_of(replace(CYCLE, leaving=announced), DRAINED), allows_moves=True)
    with Journal(running.directory) as journal:
        journal.end(journal.begin("Reboot", record.to_json()), RunState.OPEN)
    documents = map(json.loads, run("recover", "--dry-run", "--json", code=code).out.splitlines())
    plan = next(document for document in documents if document.get("event") == "plan")
    assert plan["required_flags"] == ["--allow-pacemaker"], plan["refusals"]
    assert [item["effect"] for item in plan["impact"]["services"]] == ["switches-over"]


@pytest.mark.parametrize("keeps_standby", [False, True])
async def test_run_leaves_a_primary_alone_whose_standby_has_ended(
    pacemaker: FilePacemaker, running: Machines, keeps_standby: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(StackDeparture, "leave", AsyncMock(side_effect=AssertionError))
    cycle = replace(CYCLE, keeps_standby=keeps_standby)
    progress = NodeProgress("node3", is_stopped=True) if keeps_standby else DRAINED
    assumed = Assumptions(pacemaker_names={name: name for name in NODES})
    reboot = reboot_run(cycle, progress, assumed=assumed, shells=Shells(running))
    with pytest.raises(WorkError):
        await NodeReboot(reboot, cycle).run()
    assert (pacemaker.changes, reboot.record.current) == ([], None)


@pytest.mark.parametrize("kind", ["reboot", "failover-test"])
@pytest.mark.parametrize(("is_readable", "code"), [(True, 0), (False, 4)])
def test_recovery_of_a_stopped_node_is_refused_only_if_its_start_cannot_be_simulated(
    run: CommandLine, running: Machines, pacemaker: FilePacemaker, tools: Tools, kind: str, is_readable: bool, code: int
) -> None:
    pacemaker.path.write_text(tools.started(cib(promotable(), attributes=scores(10, 5), offline="node3"), 2))
    asyncio.run(running["node3"].run("systemctl stop pacemaker && systemctl stop corosync")).expect()
    if not is_readable:
        for machine in running.values():
            machine.install("crm_simulate", "exit 1")
    result = CaseResult(CasePlan(CaseChoice(FailoverCase.FENCE), ("node3",), "node3"), 0, "", ())
    records = {
        "reboot": record_of(CYCLE, replace(DRAINED, is_stopped=True)),
        "failover-test": FailoverRecord("db", "", 0, (CYCLE,), EXPECTED, (), results=(result,), is_open=True),
    }
    with Journal(running.directory) as journal:
        journal.end(journal.begin("Change", records[kind].to_json()), RunState.OPEN)
    run("recover", "--dry-run", code=code)
    if not is_readable:
        run("recover", "--dry-run", "--allow-finding", "fencing-unknown")
