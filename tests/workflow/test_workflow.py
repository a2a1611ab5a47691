"""What a workflow writes to its directory, saves for the next session, and reports."""

import asyncio
from collections.abc import Sequence
from contextlib import aclosing

import pytest

from corotui.cluster.events import Connection, Event, Note
from corotui.cluster.model import Install, InstallMethod, Node
from corotui.console.activity_log import ActivityLog
from corotui.diagnosis.doctor.examine import examine
from corotui.directory.directory import Directory
from corotui.errors import FileError, NodeUnreachableError, RefusedError, UsageError, WorkError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.monitor.watch import watch
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.state import Step, StepState, WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import FakeConnections, gatherer
from tests.support.open_workflow import installed_packages, opened
from tests.support.recorded_evidence import CLUSTER, conf_of, recorded_nodes
from tests.support.states import NAMES, facts, link, step_states

HEALTHY = gatherer(facts)


def test_load_opens_no_connections(directory: Directory) -> None:
    connections = FakeConnections()
    state = opened(directory, connect=connections).state
    assert [node.name for node in state.nodes] == list(NAMES)
    assert {node.connection for node in state.nodes} == {Connection.UNKNOWN}
    assert connections.made == 0


async def test_current_step_chosen_links_and_facts_persist_across_sessions(directory: Directory) -> None:
    workflow = opened(directory)
    await workflow.nodes.discover()
    workflow.edit.choose_links([link().network])
    workflow.go_to(Step.CONFIGURATION)
    await workflow.close()
    again = opened(directory).state
    assert again.step is Step.CONFIGURATION
    assert again.chosen_links == (link().network,)
    assert [node.facts is not None and node.facts.hostname for node in again.nodes] == list(NAMES)
    assert not any(node.live for node in again.nodes)
    assert step_states(again)[Step.NODES] is StepState.STALE
    assert step_states(again)[Step.NETWORK] is StepState.TODO  # chosen, but not tested


def test_moving_to_another_step_works_even_if_disk_is_full(workflow: Workflow, monkeypatch: pytest.MonkeyPatch) -> None:
    events: list[Event] = []
    workflow.subscribe(lambda state: None, events.append)

    def save(*_: object) -> None:
        raise WorkError("state.db cannot be used: database or disk is full", changed="")

    monkeypatch.setattr(SavedSession, "save_step", save)
    workflow.go_to(Step.RING)
    assert workflow.state.step is Step.RING
    (note,) = events
    assert isinstance(note, Note)
    assert note.text.endswith("disk is full.")


def test_deleted_directory_is_not_recreated(directory: Directory) -> None:
    workflow = opened(directory)
    directory.path.rename(directory.path.with_name("other"))
    workflow.go_to(Step.RING)
    with pytest.raises(FileError, match="directory"):
        directory.open_database()
    assert not directory.path.exists()


async def test_unreachable_node_is_recorded_without_raising(directory: Directory) -> None:
    workflow = opened(directory, connect=FakeConnections(down=["node2"]))
    await workflow.nodes.discover()
    two = workflow.state.nodes[1]
    assert (two.connection, two.error, two.facts) == (Connection.FAILED, "no route", None)
    assert workflow.state.nodes[0].live
    assert isinstance(workflow.unreachable_nodes["node2"], NodeUnreachableError)
    assert workflow.state.busy == ""


def test_saving_conf_can_be_undone(directory: Directory) -> None:
    workflow = opened(directory)
    assert workflow.edit.undo_conf() is False
    workflow.edit.save_conf(b"one\n")
    workflow.edit.save_conf(b"two\n")
    workflow.edit.save_conf(b"two\n")
    assert directory.read_conf() == b"two\n"
    confs = []
    for _ in range(2):
        assert workflow.edit.undo_conf()
        confs.append(workflow.state.conf)
    assert confs == [b"one\n", None]
    assert not directory.corosync_conf.exists()
    assert workflow.edit.undo_conf() is False


def test_save_refuses_to_overwrite_concurrent_edit(directory: Directory) -> None:
    workflow = opened(directory)
    workflow.edit.save_conf(b"one\n")
    directory.corosync_conf.write_bytes(b"theirs\n")
    with pytest.raises(RefusedError):
        workflow.edit.save_conf(b"mine\n", [b"one\n"])
    assert directory.read_conf() == workflow.state.conf == b"theirs\n"
    workflow.edit.save_conf(b"mine\n", [workflow.state.conf])
    assert directory.read_conf() == b"mine\n"
    assert workflow.edit.undo_conf()
    assert workflow.state.conf == b"theirs\n"


def test_undo_discards_proposed_conf_first_and_restores_previous_file_on_next_call(workflow: Workflow) -> None:
    workflow.edit.save_conf(b"one\n")
    workflow.edit.save_conf(b"two\n")
    workflow.update(proposed_conf=b"proposed\n")
    assert workflow.edit.undo_conf()
    assert (workflow.state.proposed_conf, workflow.state.conf) == (None, b"two\n")
    assert workflow.edit.undo_conf()
    assert workflow.state.conf == b"one\n"


def test_undo_works_across_sessions(directory: Directory) -> None:
    opened(directory).edit.save_conf(b"one\n")
    opened(directory).edit.save_conf(b"two\n")
    workflow = opened(directory)
    assert workflow.edit.undo_conf()
    assert workflow.state.conf == b"one\n"


async def test_proposing_configuration_writes_no_file(directory: Directory) -> None:
    workflow = opened(directory)
    await workflow.nodes.discover()
    data = workflow.edit.propose_conf()
    assert b"ring0_addr: 10.77.0.3" in data
    assert workflow.state.proposed_conf == data
    assert not directory.corosync_conf.exists()


def test_proposing_configuration_requires_links(directory: Directory) -> None:
    with pytest.raises(UsageError):
        opened(directory).edit.propose_conf()


async def test_node_and_install_edits_are_saved_immediately(directory: Directory) -> None:
    workflow = opened(directory)
    await workflow.nodes.discover()
    workflow.edit.add_node(Node("node4", "10.77.0.4"))
    workflow.edit.remove_node("node1")
    workflow.edit.set_install(Install(InstallMethod.PRESENT))
    again = opened(directory).state
    assert [node.name for node in again.nodes] == ["node2", "node3", "node4"]
    assert again.cluster.install.method is InstallMethod.PRESENT
    assert again.nodes[0].facts is not None
    assert workflow.state.nodes[2].facts is None


async def test_installation_shows_progress_for_each_node(directory: Directory) -> None:
    workflow = opened(directory, gather_facts=gatherer(lambda name: facts(name, corosync="")))
    await workflow.nodes.discover()
    with pytest.raises(WorkError):  # the fake facts still show no corosync afterwards
        await installed_packages(workflow)
    shown = workflow.state.progress
    assert shown.steps == ("install",)
    assert set(shown.cells["install"]) == set(NAMES)


async def test_replaced_node_keeps_its_position_and_its_facts_are_discarded(directory: Directory) -> None:
    workflow = opened(directory)
    await workflow.nodes.discover()
    workflow.edit.replace_nodes({"node2": Node("node2", "10.77.0.9")})
    for state in (workflow.state, opened(directory).state):
        assert [node.name for node in state.nodes] == list(NAMES)
        assert [node.facts is not None for node in state.nodes] == [True, False, True]


async def test_subscriber_receives_immutable_states_until_unsubscribed(workflow: Workflow) -> None:
    states: list[WorkflowState] = []
    events: list[Event] = []
    unsubscribe = workflow.subscribe(states.append, events.append)
    first = workflow.state
    await workflow.nodes.discover()
    unsubscribe()
    count = len(states)
    workflow.go_to(Step.NETWORK)
    assert len(states) == count
    assert first.nodes[0].facts is None
    assert any(state.busy for state in states)
    assert states[-1].busy == ""


async def test_concurrent_operation_is_refused_and_close_waits_for_running_operation(directory: Directory) -> None:
    entered = asyncio.Event()
    release = asyncio.Event()

    async def slow(shells: Shells, *, names: Sequence[str]) -> NodeResults[NodeFacts]:
        entered.set()
        await release.wait()
        return await HEALTHY(shells, names=names)

    workflow = opened(directory, gather_facts=slow)
    task = asyncio.create_task(workflow.nodes.discover())
    await entered.wait()
    with pytest.raises(RefusedError):
        await workflow.nodes.discover()
    closing = asyncio.create_task(workflow.close())
    await asyncio.sleep(0)
    assert not closing.done()
    release.set()
    await task
    await closing


async def test_facts_are_shown_while_another_node_hangs(directory: Directory) -> None:
    release = asyncio.Event()

    async def gather(shells: Shells, *, names: Sequence[str]) -> NodeResults[NodeFacts]:
        if "node3" in shells.by_node:
            await release.wait()
        return await HEALTHY(shells, names=names)

    workflow = opened(directory, gather_facts=gather)
    others_shown = asyncio.Event()
    workflow.subscribe(lambda state: others_shown.set() if set(state.facts) == {"node1", "node2"} else None)
    task = asyncio.create_task(workflow.nodes.discover())
    async with asyncio.timeout(5):
        await others_shown.wait()
    assert step_states(workflow.state)[Step.SOFTWARE] is StepState.TODO
    release.set()
    await task
    assert set(workflow.state.facts) == set(NAMES)


async def test_failing_subscriber_does_not_interrupt_operation(workflow: Workflow) -> None:

    def paint(state: WorkflowState) -> None:
        raise ZeroDivisionError

    workflow.subscribe(paint)
    with pytest.raises(ZeroDivisionError):
        await workflow.nodes.discover()
    assert all(node.live for node in workflow.state.nodes)


async def test_activity_log_includes_doctor_scripts_but_not_polls(directory: Directory) -> None:
    """The log has one entry per script for all nodes together, and no entries from monitoring."""
    connections = FakeConnections()
    workflow = opened(directory, connect=connections)
    await workflow.nodes.connect()
    log = ActivityLog()
    workflow.subscribe(lambda state: None, log.add_event)
    nodes = recorded_nodes()
    for node in nodes.values():
        node.report = connections.report
    await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]))
    scripts_run = {"routes", *(script for node in nodes.values() for script in node.scripts)}
    assert {"ring", "facts", "doctor"} <= scripts_run
    assert [sorted(entry.nodes) for entry in log.entries] == [["node1", "node2", "node3"]] * len(scripts_run)

    class Nodes:
        async def shell(self, name: str) -> Shell:
            return nodes[name]

    async with aclosing(watch(Nodes(), ExpectedRing(tuple(nodes)))) as rings:
        assert isinstance(await anext(rings), Ring)
    assert len(log.entries) == len(scripts_run)


async def test_operation_waits_for_evaluation_of_earlier_edits(workflow: Workflow) -> None:
    await workflow.nodes.discover()
    workflow.edit.remove_node("node3")
    workflow.edit.choose_links([link().network])
    async with workflow.busy("working"):
        assert {end.node for proposal in workflow.state.links for end in proposal.endpoints} == {"node1", "node2"}
    await workflow.close()


def test_unreadable_saved_facts_and_step_are_ignored(directory: Directory) -> None:
    storage = SavedSession(directory)
    storage.save_facts({"node1": facts("node1"), "node2": facts("node2")})
    with storage._database as database:
        database.execute("UPDATE facts SET facts = '[1' WHERE node = 'node1'")
        database.execute("INSERT INTO standing VALUES ('step', 'no such step')")
    step, _, known = storage.load()
    assert (step, list(known)) == (Step.NODES, ["node2"])
