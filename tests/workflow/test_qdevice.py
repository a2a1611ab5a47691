"""Rollback of a quorum device change that fails or is stopped."""

from collections.abc import Awaitable, Callable
from unittest.mock import AsyncMock

import pytest

from corotui.changes.quorum_device import execute
from corotui.changes.quorum_device.execute import QnetdHost
from corotui.changes.quorum_device.plan import CERTIFICATES, QdevicePlan, kept_algorithm
from corotui.changes.quorum_device.request import Algorithm, DeviceRequest
from corotui.cluster.events import Event, Note, ProgressState
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.engine.guard import Guard
from corotui.engine.record.steps import JournaledRun
from corotui.engine.requests import ConfRequest
from corotui.errors import CorotuiError, RefusedError, WorkError, known_errors
from corotui.ssh.fanout import NodeResults
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.changes import qdevice
from corotui.workflow.workflow import Workflow
from tests.support.open_workflow import changed_device, opened, rolled_out
from tests.support.rollout.machines import Machine

pytestmark = pytest.mark.slow

ARBITER = Node("arbiter", "10.0.0.9")


@pytest.fixture
async def workflow(machines: dict[str, Machine], directory: Directory, monkeypatch: pytest.MonkeyPatch) -> Workflow:
    """Return a workflow on a running cluster, with a device plan whose steps do nothing."""
    shells = {**machines, "arbiter": Machine("arbiter", directory.path.parent / "arbiter")}
    created = opened(directory, shells)
    await rolled_out(created)
    before = directory.read_conf()
    conf = before.replace(b"config_version: 1", b"config_version: 2\n    token: 5000")
    names = tuple(machines)

    host = QnetdHost("arbiter", NodeFacts("arbiter", 1.0))

    async def planned(action: str, request: DeviceRequest) -> QdevicePlan:
        rollout = await created.rollout.plan_request(ConfRequest(conf))
        return QdevicePlan(action, "db", "10.0.0.9", names, conf, request=request, rollout=rollout)

    async def plan_adding(*_: object) -> tuple[QdevicePlan, QnetdHost]:
        return await planned("add", DeviceRequest(ARBITER)), host

    async def plan_removing(*_: object) -> QdevicePlan:
        return await planned("remove", DeviceRequest())

    async def query_host(*_: object) -> QnetdHost:
        return host

    async def nothing(*_: object, **__: object) -> None:
        return None

    monkeypatch.setattr(qdevice.Qdevice, "_plan_adding", plan_adding)
    monkeypatch.setattr(qdevice.Qdevice, "_plan_removing", plan_removing)
    monkeypatch.setattr(qdevice, "query_host", query_host)
    steps = ("prepare", "make_certificates", "start_device", "stop_device")
    for name in (*steps, "end_certificates"):
        monkeypatch.setattr(execute, name, nothing)
    monkeypatch.setattr(execute, "arm_timers", AsyncMock(return_value=NodeResults()))
    return created


def failing(error: Exception, before: Callable[[], None] = lambda: None) -> Callable[..., Awaitable[None]]:
    async def fail(*_: object, **__: object) -> None:
        before()
        raise error

    return fail


async def test_stop_request_does_not_interrupt_rollback(
    workflow: Workflow, machines: dict[str, Machine], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(execute, "wait_for_vote", failing(WorkError("no vote", changed=""), workflow.stop))
    with pytest.raises(WorkError):
        await changed_device(workflow, ARBITER)
    assert "rolled back" in workflow.state.error
    (conf,) = {(machine.etc / "corosync.conf").read_bytes() for machine in machines.values()}
    assert b"config_version: 3" in conf
    assert b"token: 5000" not in conf


@pytest.mark.parametrize("undone", [True, False])
async def test_every_error_of_failed_qdevice_change_includes_the_rollback_result(
    undone: bool, workflow: Workflow, monkeypatch: pytest.MonkeyPatch
) -> None:
    errors = [WorkError("no", node="node1", next_step="Look there."), WorkError("no", node="node2")]
    monkeypatch.setattr(execute, "start_device", failing(ExceptionGroup("several nodes failed", errors)))
    if not undone:
        monkeypatch.setattr(execute, "end_certificates", failing(WorkError("no space", node="node3", changed="")))
        monkeypatch.setattr(execute, "make_certificates", began_certificates)
    with pytest.raises(ExceptionGroup) as raised:
        await changed_device(workflow, ARBITER)
    expected = "rolled back" if undone else "node3: no space"
    assert [expected in error.changed for error in known_errors(raised.value)] == [True, True]
    own_advice, added_advice = (error.next_step for error in known_errors(raised.value))
    assert own_advice == "Look there."
    assert added_advice == "" if undone else "`corotui qdevice remove`" in added_advice


async def began_certificates(run: JournaledRun, *_: object) -> None:
    run.report_step(CERTIFICATES, ProgressState.RUNNING)


@pytest.mark.parametrize("undone", [True, False])
async def test_refusal_of_qdevice_change_mentions_rollback_only_if_rollback_failed(
    undone: bool, workflow: Workflow, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusal = RefusedError("the port is closed", changed="The cluster was not changed.", next_step="Open it.")
    monkeypatch.setattr(execute, "make_certificates", began_certificates)
    monkeypatch.setattr(execute, "start_device", failing(refusal))
    if not undone:
        monkeypatch.setattr(execute, "end_certificates", failing(WorkError("no space", node="node3", changed="")))
    with pytest.raises(RefusedError) as caught:
        await changed_device(workflow, ARBITER)
    assert ("The cluster was not changed." if undone else "node3: no space") in caught.value.changed
    assert caught.value.next_step == "Open it."


async def test_failed_qdevice_removal_restarts_the_device_while_nodes_are_still_locked(
    workflow: Workflow, machines: dict[str, Machine], directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    locked: list[bool] = []
    failure: CorotuiError = WorkError("it does not start", node="node1", changed="")
    again = failing(failure, lambda: locked.append(directory.is_locked))
    monkeypatch.setattr(execute, "start_device", again)
    monkeypatch.setattr("corotui.workflow.changes.qdevice.device_host", lambda _: "10.0.0.9")
    notes: list[Event] = []
    workflow.subscribe(lambda _: None, notes.append)
    monkeypatch.setattr(Guard, "check_device_stop", lambda *_: None)  # these machines report no votes
    machines["node3"].fail_put = "corosync.conf"
    with pytest.raises(WorkError):
        await changed_device(workflow)
    assert locked == [True]
    assert "No space left" in workflow.state.error
    assert any(isinstance(event, Note) and "it does not start" in event.text for event in notes)


def test_existing_device_keeps_its_algorithm_and_refuses_another() -> None:
    conf = b"quorum {\ndevice {\nmodel: net\nnet {\nhost: arbiter\nalgorithm: lms\n}\n}\n}\n"
    assert kept_algorithm(conf, None)[0] is Algorithm.LMS
    with pytest.raises(RefusedError):
        kept_algorithm(conf, Algorithm.FFSPLIT)
