"""The workflow's watch records the history and starts with its recent events."""

import asyncio
import time
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing, asynccontextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.history.store import HistoryEntry, RingHistory, Watched
from corotui.monitor.membership import merge_views
from corotui.monitor.model import Ring, RingEvent
from corotui.ssh.fanout import Shells
from corotui.workflow import ring
from corotui.workflow.state import WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support.open_workflow import opened
from tests.support.recorded_evidence import CLUSTER, recorded_nodes
from tests.support.ring_outputs import framed, node_view, ring_shell, sections_317


@pytest.fixture
def workflow(tmp_path: Path) -> Workflow:
    """Return a workflow whose cluster has only node1; node2 is reachable too."""
    directory = Directory.create(tmp_path / "db", "db")
    directory.add_node(Node("node1", "10.77.0.1"))
    shells = {name: ring_shell(name, lambda mark: framed(sections_317(), mark)) for name in ("node1", "node2")}
    return opened(directory, shells)


async def until(workflow: Workflow, condition: Callable[[WorkflowState], object]) -> None:
    """Wait for a new state that meets the condition."""
    reached = asyncio.Event()
    workflow.subscribe(lambda state: condition(state) and reached.set())
    await reached.wait()


@asynccontextmanager
async def watching(workflow: Workflow) -> AsyncGenerator[None]:
    """Run the console's watch, and cancel it on exit."""
    watch = asyncio.create_task(workflow.ring.watch())
    try:
        async with asyncio.timeout(30):
            yield
    finally:
        watch.cancel()
        with suppress(asyncio.CancelledError):
            await watch


async def test_watch_writes_history_only_if_recording(workflow: Workflow) -> None:
    directory = workflow.directory
    for record in (False, True):
        async with aclosing(workflow.ring.changes(0.1, record=record)) as changes:
            seen = await anext(changes)
        assert directory.history_db.exists() is record
    with RingHistory(directory) as history:
        sample = history.sample_at(time.time())
    assert isinstance(seen, Ring)
    assert [view["members"] for view in sample.state["nodes"]] == [list(seen.nodes[0].members)]


async def test_watch_drops_removed_node(workflow: Workflow) -> None:
    """Otherwise a node that was removed while the console is open would be reported as missing."""
    workflow.edit.add_node(Node("node2", "10.77.0.2"))
    async with watching(workflow):
        await until(workflow, lambda state: state.ring and len(state.ring.nodes) == 2)
        workflow.edit.remove_node("node2")
        await until(workflow, lambda state: len(state.ring.nodes) == 1)


async def test_watch_reloads_directory_after_other_process_unlocks_it(workflow: Workflow) -> None:
    """Otherwise a node that another corotui process added would be reported as unexpected."""
    directory = workflow.directory
    counts = asyncio.Queue[int]()
    workflow.subscribe(lambda state: counts.put_nowait(len(state.ring.nodes)) if state.ring else None)
    async with watching(workflow):
        await counts.get()
        with directory.lock("rollout"):  # the files do not describe the cluster until the rollout has ended
            directory.add_node(Node("node2", "10.77.0.2"))
            directory.write_conf(b"totem {\n}\n")
            for _ in range(5):
                assert await counts.get() == 1
        while await counts.get() != 2:
            pass
    assert workflow.state.conf == b"totem {\n}\n"
    await workflow.close()


async def test_watch_survives_invalid_cluster_toml_and_sees_new_node(workflow: Workflow) -> None:
    directory = workflow.directory
    async with asyncio.timeout(30), aclosing(workflow.ring.changes(0.1)) as changes:
        await anext(changes)
        text = directory.cluster_toml.read_text()
        directory.cluster_toml.write_text("[")
        await anext(changes)
        directory.cluster_toml.write_text(text)
        directory.add_node(Node("node2", "10.77.0.2"))
        async for change in changes:
            if isinstance(change, Ring) and len(change.nodes) == 2:
                break


async def test_event_during_monitoring_gap_is_reported_once(
    workflow: Workflow, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The watch notices the change when this machine resumes, and the journals provide the real time."""
    left = legacy_event(time.time() - 60, "node3 left", detail="2 members, from the nodes' journals")
    in_journals = [(left,), (), ()]  # there was no gap before the watch

    async def watch_ring(*_: object, **__: object) -> AsyncGenerator[Ring | RingEvent]:
        ring = merge_views([node_view("node1")], ExpectedRing(("node1",)))
        yield ring
        yield ring
        yield legacy_event(time.time(), "node3 left", detail="2 members")
        await asyncio.Event().wait()

    async def fill_last_gap(*_: object) -> tuple[RingEvent, ...]:
        return in_journals.pop()

    monkeypatch.setattr(ring, "watch_ring", watch_ring)
    monkeypatch.setattr(ring, "fill_last_gap", fill_last_gap)
    monkeypatch.setattr(ring, "longest_pause", lambda interval: 0.0)
    async with watching(workflow):
        await until(workflow, lambda state: left in state.ring_events)
    assert workflow.state.ring_events == (left,)


async def test_event_after_slow_login_is_not_marked_as_inferred(
    workflow: Workflow, monkeypatch: pytest.MonkeyPatch
) -> None:
    left = legacy_event(time.time(), "node3 left", detail="2 members")

    async def watch_ring(*_: object, **__: object) -> AsyncGenerator[Ring | RingEvent]:
        yield merge_views([node_view("node1")], ExpectedRing(("node1",)))
        yield left
        await asyncio.Event().wait()

    monkeypatch.setattr(ring, "watch_ring", watch_ring)
    monkeypatch.setattr(ring, "longest_pause", lambda interval: 0.0)
    async with watching(workflow):
        await until(workflow, lambda state: state.ring_events)
    assert workflow.state.ring_events == (left,)


async def test_watch_starts_with_recent_history(workflow: Workflow) -> None:
    now = time.time()
    events = tuple(legacy_event(now - hours * 3600, f"{hours} hours ago") for hours in (20, 2, 1))
    with RingHistory(workflow.directory) as history:
        history.write(HistoryEntry(Watched(now - 9e4, now - 60, now - 60), events=events))
    async with watching(workflow):
        await until(workflow, lambda state: state.ring)
    assert [event.text for event in workflow.state.ring_events] == ["2 hours ago", "1 hours ago"]


async def test_events_from_before_the_watch_are_shown_but_do_not_reach_the_hooks(
    workflow: Workflow, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = time.time()
    stored, missed = legacy_event(now - 600, "node2 left"), legacy_event(now - 30, "node3 left")
    with RingHistory(workflow.directory) as history:
        history.write(HistoryEntry(Watched(now - 900, now - 60, now - 60), events=(stored,)))
    monkeypatch.setattr(ring, "fill_last_gap", AsyncMock(return_value=(missed,)))
    for_hooks = []
    async with asyncio.timeout(30), aclosing(workflow.ring.changes(0.05, record=True)) as changes:
        async for change in changes:
            if isinstance(change, RingEvent):
                for_hooks.append(change.text)
            if missed in workflow.state.ring_events:
                break
    assert {stored.text, missed.text}.isdisjoint(for_hooks)


AT = 1_797_717_000.0
LEFT = "node1 corosync[7]:   [TOTEM ] A new membership (1.30) was formed. Members left: 3"


async def test_diagnosis_of_past_incident_maps_node_ids_to_names(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def past_logs(shells: Shells, since: float, until: float) -> Mapping[str, tuple[str, ...]]:
        return {"node1": (f"{datetime.fromtimestamp(AT, UTC).isoformat()} {LEFT}",)}

    monkeypatch.setattr("corotui.workflow.diagnosis.past_diagnosis.past_logs", past_logs)
    directory = Directory.create(tmp_path / "db", "db")
    directory.add_node(*CLUSTER.nodes)
    workflow = opened(directory, recorded_nodes())
    await workflow.doctor.diagnose(AT)
    found = [(finding.code, finding.node) for finding in workflow.state.doctor or ()]
    assert found == [("ring-changed", "node3"), ("logs-missing", None)]
    await workflow.close()
