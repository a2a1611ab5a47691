"""The monitor diagnoses a fault in the background."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.examine import Agents, Examination
from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.health import HealthState
from corotui.monitor.history.store import latest_events
from corotui.monitor.model import RingEvent
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import use
from tests.support.open_workflow import opened
from tests.support.recorded_evidence import CLUSTER, conf_of, recorded_nodes, remove_from_ring

STOPPED = Finding(Severity.ERROR, "daemon-stopped", "corosync is stopped on node3.", "node3", basis=SEEN)


class Scene:
    def __init__(self, folder: Path) -> None:
        self.nodes = recorded_nodes()
        directory = Directory.create(folder / "db", "ring")
        for node in CLUSTER.nodes:
            directory.add_node(node)
        (directory.path / "corosync.conf").write_bytes(conf_of(self.nodes["node1"]))
        self.workflow: Workflow = opened(directory, self.nodes)
        self.workflow.ring.diagnoses_unasked = True
        self.diagnosed: list[RingEvent] = []
        self.rings = 0
        self.task: asyncio.Task[None] | None = None

    def stop_node3(self) -> None:
        self.nodes["node3"].stopped()
        remove_from_ring(self.nodes)

    def heal(self) -> None:
        for name, healthy in recorded_nodes().items():
            vars(self.nodes[name]).update(ring=healthy.ring, facts=healthy.facts, doctor=healthy.doctor)

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        async def watch() -> None:
            async with aclosing(self.workflow.ring.changes(0.02, record=True)) as changes:
                async for change in changes:
                    if not isinstance(change, RingEvent):
                        self.rings += 1
                    elif change.kind is EventKind.DIAGNOSED:
                        self.diagnosed.append(change)

        self.task = asyncio.create_task(watch())
        try:
            async with asyncio.timeout(60):
                yield
        finally:
            self.task.cancel()
            with suppress(asyncio.CancelledError):
                await self.task

    async def until(self, condition: Callable[[], object]) -> None:
        while not condition():
            assert not self.task.done(), self.task.result()
            await asyncio.sleep(0.01)

    async def several_polls(self) -> None:
        wanted = self.rings + 10
        await self.until(lambda: self.rings >= wanted)


class SlowDoctor:
    """Replaces `examine`. Each examination waits until the test lets it end."""

    def __init__(self) -> None:
        self.calls: list[dict] = []
        self.may_end = asyncio.Event()
        self.cancelled = 0
        self.finding = STOPPED
        self.error: Exception | None = None
        use(examine=self)

    async def __call__(self, *_: object, **options: object) -> Examination:
        self.calls.append(options)
        try:
            await self.may_end.wait()
        except asyncio.CancelledError:
            self.cancelled += 1
            raise
        if self.error:
            raise self.error
        return Examination((self.finding,))


@pytest.fixture
def scene(tmp_path: Path) -> Scene:
    return Scene(tmp_path)


async def test_stopped_daemon_is_diagnosed_recorded_once_and_forgotten_when_it_is_back(scene: Scene) -> None:
    async with scene.watching():
        await scene.several_polls()
        assert not any("doctor" in node.scripts for node in scene.nodes.values())
        scene.stop_node3()
        await scene.until(lambda: scene.diagnosed)
        state = scene.workflow.state
        assert state.current_diagnosis.guidance.finding.code == "daemon-stopped"
        assert (state.busy, state.doctor) == ("", None)
        await scene.several_polls()
        scene.heal()
        await scene.until(lambda: scene.workflow.state.diagnosis is None)
    (event,) = scene.diagnosed
    assert (event.fields.code, event.node, bool(event.fields.next_step)) == ("daemon-stopped", "node3", True)
    stored = [item for item in latest_events(scene.workflow.directory, 0) if item.kind is EventKind.DIAGNOSED]
    assert [item.fields for item in stored] == [event.fields]


async def test_nothing_is_diagnosed_if_that_is_switched_off(scene: Scene) -> None:
    doctor = SlowDoctor()
    scene.workflow.ring.diagnoses_unasked = False
    scene.stop_node3()
    async with scene.watching():
        await scene.several_polls()
    assert not doctor.calls


async def test_operation_cancels_the_diagnosis_which_runs_no_agent_and_follows_later(scene: Scene) -> None:
    doctor = SlowDoctor()
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: doctor.calls)
        async with scene.workflow.busy("restarting"):
            await scene.several_polls()
            assert (len(doctor.calls), doctor.cancelled) == (1, 1)
        doctor.may_end.set()
        await scene.until(lambda: scene.diagnosed)
    assert [call["agents"] for call in doctor.calls] == [Agents.NONE] * 2


async def test_diagnosis_during_which_the_fault_ends_is_neither_shown_nor_announced(scene: Scene) -> None:
    doctor = SlowDoctor()
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: doctor.calls)
        scene.heal()
        await scene.until(lambda: scene.workflow.state.ring.healthy)
        states = []
        scene.workflow.subscribe(states.append)
        doctor.may_end.set()
        await scene.until(lambda: any(state.diagnosis and state.diagnosis.is_complete for state in states))
        await scene.several_polls()
    assert not scene.diagnosed
    assert not any(state.current_diagnosis for state in states)


async def test_certain_cause_is_kept_although_the_symptoms_change_during_the_diagnosis(scene: Scene) -> None:
    doctor = SlowDoctor()
    doctor.finding = Finding(
        Severity.ERROR, "port-in-use", "Another program has the port on node3.", "node3", basis=SEEN
    )
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: doctor.calls)
        before = symptoms_of(scene.workflow.state.ring)
        scene.nodes["node2"].stopped()
        await scene.until(lambda: symptoms_of(scene.workflow.state.ring) != before)
        doctor.may_end.set()
        doctor.may_end.clear()  # the next diagnosis never ends
        await scene.until(lambda: scene.diagnosed)
    assert [event.fields.code for event in scene.diagnosed] == ["port-in-use"]


async def test_failed_diagnosis_is_reported_once_and_monitoring_continues(scene: Scene) -> None:
    doctor = SlowDoctor()
    doctor.error = WorkError("The disk is full.", changed="")
    doctor.may_end.set()
    notes = []
    scene.workflow.subscribe(lambda _: None, notes.append)
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: doctor.calls)
        await scene.several_polls()
    assert len(doctor.calls) == 1
    assert sum("The disk is full" in getattr(note, "text", "") for note in notes) == 1


async def test_node_on_which_sudo_was_refused_is_not_tried_again(scene: Scene) -> None:
    async with scene.watching():
        await scene.several_polls()
    ring = scene.workflow.state.ring
    refused = replace(ring.nodes[0], reachable=False, sudo_advice="Enter the password.")
    scene.workflow.update(ring=replace(ring, nodes=(refused, *ring.nodes[1:])))
    assert list((await scene.workflow.shells.connected()).ok) == ["node2", "node3"]


async def test_bug_in_the_diagnosis_is_reported_once_and_monitoring_continues(scene: Scene, survived_bugs) -> None:
    doctor = SlowDoctor()
    doctor.error = KeyError("node3")
    doctor.may_end.set()
    notes = []
    scene.workflow.subscribe(lambda _: None, notes.append)
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: doctor.calls)
        scene.nodes["node2"].stopped()
        await scene.until(lambda: len(doctor.calls) == 2)
        await scene.several_polls()
    assert survived_bugs.pop() is doctor.error
    assert sum(getattr(note, "is_warning", False) for note in notes) == 1


@pytest.mark.parametrize(
    "function",
    [
        "corotui.workflow.diagnosis.announcements.diagnosed_event",
        "corotui.workflow.ring.fill_last_gap",
        "corotui.workflow.log_events.LogEventReader.read",
        "corotui.monitor.history.record.make_sample",
        "corotui.monitor.services.watch.query_replicas",
        "corotui.monitor.services.watch.query_blocked",
        "corotui.monitor.stability.watch.logged_past",
    ],
)
async def test_bug_in_background_work_does_not_end_monitoring(
    scene: Scene, monkeypatch, survived_bugs, function
) -> None:
    monkeypatch.setattr(function, Mock(side_effect=KeyError(function)))
    monkeypatch.setattr("corotui.monitor.services.watch.SETTLED", 0.01)
    async with scene.watching():
        await scene.several_polls()
        scene.stop_node3()
        await scene.until(lambda: survived_bugs)
        scene.heal()
        await scene.several_polls()
        await scene.until(lambda: scene.workflow.state.ring.healthy)
    survived_bugs.clear()


async def test_diagnosis_does_not_log_in_to_the_qnetd_host(scene: Scene, monkeypatch) -> None:
    monkeypatch.setattr("corotui.workflow.diagnosis.examiner.examine_qnetd", Mock(side_effect=AssertionError))
    doctor = SlowDoctor()
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: doctor.calls)
        report = await doctor.calls[0]["query_qnetd"]("192.0.2.9", "ring")
    assert report.error


async def test_diagnosis_of_a_loop_outlasts_its_symptoms_until_the_next_one(scene: Scene, monkeypatch) -> None:
    doctor = SlowDoctor()
    doctor.finding = replace(STOPPED, code="restarts", disturbs=("node3",))
    doctor.may_end.set()
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: scene.diagnosed)
        scene.heal()
        await scene.until(lambda: not symptoms_of(scene.workflow.state.ring))
        await scene.several_polls()
        assert (scene.workflow.state.current_diagnosis.has_loop, len(doctor.calls)) == (True, 1)
        doctor.finding = replace(STOPPED, severity=Severity.INFO, code="lost-lately")
        monkeypatch.setattr("corotui.diagnosis.doctor.validity.LOOP_REFRESH", 0.0)
        await scene.until(lambda: not (scene.workflow.state.diagnosis and scene.workflow.state.diagnosis.has_loop))


async def test_loop_is_diagnosed_again_when_its_next_round_is_overdue(scene: Scene, monkeypatch) -> None:
    monkeypatch.setattr("corotui.diagnosis.doctor.validity.LOOP_REFRESH", 3600.0)
    doctor = SlowDoctor()
    doctor.finding = replace(STOPPED, code="restarts", disturbs=("node3",), overdue_in=0.0)
    doctor.may_end.set()
    scene.stop_node3()
    async with scene.watching():
        await scene.until(lambda: scene.diagnosed)
        doctor.finding = STOPPED  # another fault of the same node, whose symptoms the loop has had too
        await scene.until(lambda: not scene.workflow.state.diagnosis.has_loop)
        assert [finding.code for finding in scene.workflow.state.diagnosis.problems] == [STOPPED.code]


async def test_error_that_only_the_doctor_reads_counts_until_it_is_repaired(scene: Scene) -> None:
    doctor = SlowDoctor()
    doctor.finding = Finding(Severity.ERROR, "conf-refused", "corosync would not start on node2.", "node2", basis=SEEN)
    doctor.may_end.set()

    def shown() -> HealthState:
        state = scene.workflow.state
        return cluster_verdict(state.ring, state.diagnosed_findings).state

    async with scene.watching():
        await scene.several_polls()
        assert shown() is HealthState.HEALTHY
        await scene.workflow.doctor.diagnose()
        await scene.several_polls()
        assert shown() is scene.workflow.doctor.verdict(scene.workflow.state.doctor).state is HealthState.FAULTY
        scene.stop_node3()
        await scene.until(lambda: scene.workflow.state.diagnosis.symptoms)
        await scene.several_polls()
        scene.heal()
        await scene.until(lambda: not symptoms_of(scene.workflow.state.ring))
        await scene.several_polls()
        async with asyncio.timeout(10):
            await scene.until(lambda: shown() is HealthState.FAULTY)
        doctor.finding = replace(doctor.finding, severity=Severity.INFO)
        await scene.workflow.doctor.diagnose()
        calls = len(doctor.calls)
        await scene.several_polls()
        assert (shown(), len(doctor.calls)) == (HealthState.HEALTHY, calls)
