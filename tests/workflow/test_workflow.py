"""A workflow on a directory: what it writes, keeps for the next session, and reports."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import aclosing

import pytest

from corotui.cluster.events import Connection, Event, Note
from corotui.cluster.model import Install, InstallMethod, Node
from corotui.console.activity_log import ActivityLog
from corotui.directory import Directory
from corotui.doctor import examine
from corotui.errors import FileError, NodeUnreachableError, RefusedError, UsageError, WorkError
from corotui.facts.model import NodeFacts
from corotui.ring.expected import ExpectedRing
from corotui.ring.model import Ring
from corotui.ring.watch import watch
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.shell import Shell
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.state import Step, StepState, WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import FakeConnections, gatherer
from tests.support.open_workflow import installed_packages, opened
from tests.support.recorded_evidence import CLUSTER, conf_of, recorded_nodes
from tests.support.states import NAMES, facts, link, step_states

HEALTHY = gatherer(facts)


def test_the_first_state_needs_no_connection(directory: Directory) -> None:
    connections = FakeConnections()
    state = opened(directory, connect=connections).state
    assert [node.name for node in state.nodes] == list(NAMES)
    assert {node.connection for node in state.nodes} == {Connection.UNKNOWN}
    assert connections.made == 0


async def test_it_stands_where_it_stood(directory: Directory) -> None:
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
    assert step_states(again)[Step.NETWORK] is StepState.DONE


def test_a_full_disk_keeps_nobody_at_a_step(workflow: Workflow, monkeypatch: pytest.MonkeyPatch) -> None:
    heard: list[Event] = []
    workflow.subscribe(lambda state: None, heard.append)

    def save(*_: object) -> None:
        raise WorkError("state.db cannot be used: database or disk is full", changed="")

    monkeypatch.setattr(SavedSession, "save_step", save)
    workflow.go_to(Step.RING)
    assert workflow.state.step is Step.RING
    (note,) = heard
    assert isinstance(note, Note)
    assert note.text.endswith("disk is full.")


def test_a_directory_that_was_deleted_does_not_come_back_without_its_files(directory: Directory) -> None:
    workflow = opened(directory)
    directory.path.rename(directory.path.with_name("other"))
    workflow.go_to(Step.RING)
    with pytest.raises(FileError, match="its cluster directory is gone"):
        directory.open_database()
    assert not directory.path.exists()


async def test_a_node_that_does_not_answer_is_no_exception(directory: Directory) -> None:
    workflow = opened(directory, connect=FakeConnections(down=["node2"]))
    await workflow.nodes.discover()
    two = workflow.state.nodes[1]
    assert (two.connection, two.error, two.facts) == (Connection.FAILED, "no route", None)
    assert workflow.state.nodes[0].live
    assert isinstance(workflow.unreached_nodes["node2"], NodeUnreachableError)
    assert workflow.state.busy == ""


def test_conf_is_saved_and_undone(directory: Directory) -> None:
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


def test_a_conf_that_somebody_else_changed_is_not_replaced_unawares(directory: Directory) -> None:
    workflow = opened(directory)
    workflow.edit.save_conf(b"one\n")
    directory.corosync_conf.write_bytes(b"theirs\n")
    with pytest.raises(RefusedError, match="Somebody else has changed"):
        workflow.edit.save_conf(b"mine\n", [b"one\n"])
    assert directory.read_conf() == workflow.state.conf == b"theirs\n"
    workflow.edit.save_conf(b"mine\n", [workflow.state.conf])
    assert directory.read_conf() == b"mine\n"
    assert workflow.edit.undo_conf()
    assert workflow.state.conf == b"theirs\n"


def test_a_proposal_is_undone_before_the_file_that_it_would_replace(workflow: Workflow) -> None:
    workflow.edit.save_conf(b"one\n")
    workflow.edit.save_conf(b"two\n")
    workflow.update(proposed_conf=b"proposed\n")
    assert workflow.edit.undo_conf()
    assert (workflow.state.proposed_conf, workflow.state.conf) == (None, b"two\n")
    assert workflow.edit.undo_conf()
    assert workflow.state.conf == b"one\n"


def test_undo_reaches_over_sessions(directory: Directory) -> None:
    opened(directory).edit.save_conf(b"one\n")
    opened(directory).edit.save_conf(b"two\n")
    workflow = opened(directory)
    assert workflow.edit.undo_conf()
    assert workflow.state.conf == b"one\n"


async def test_proposing_writes_no_file(directory: Directory) -> None:
    workflow = opened(directory)
    await workflow.nodes.discover()
    data = workflow.edit.propose_conf()
    assert b"ring0_addr: 10.77.0.3" in data
    assert workflow.state.proposed_conf == data
    assert not directory.corosync_conf.exists()


def test_without_links_nothing_can_be_proposed(directory: Directory) -> None:
    with pytest.raises(UsageError):
        opened(directory).edit.propose_conf()


async def test_nodes_and_install_are_written_at_once(directory: Directory) -> None:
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


async def test_an_installation_is_shown_as_one(directory: Directory) -> None:
    workflow = opened(directory, gather_facts=gatherer(lambda name: facts(name, corosync="")))
    await workflow.nodes.discover()
    with pytest.raises(WorkError):  # the fake facts still show no corosync afterwards
        await installed_packages(workflow)
    shown = workflow.state.progress
    assert shown.steps == ("install",)
    assert set(shown.cells["install"]) == set(NAMES)


async def test_a_replaced_node_keeps_its_place_and_loses_its_facts(directory: Directory) -> None:
    workflow = opened(directory)
    await workflow.nodes.discover()
    workflow.edit.replace_node("node2", Node("node2", "10.77.0.9"))
    for state in (workflow.state, opened(directory).state):
        assert [node.name for node in state.nodes] == list(NAMES)
        assert [node.facts is not None for node in state.nodes] == [True, False, True]


async def test_each_change_is_a_new_state(workflow: Workflow) -> None:
    states: list[WorkflowState] = []
    events: list[Event] = []
    leave = workflow.subscribe(states.append, events.append)
    first = workflow.state
    await workflow.nodes.discover()
    leave()
    count = len(states)
    workflow.go_to(Step.NETWORK)
    assert len(states) == count
    assert first.nodes[0].facts is None
    assert any(state.busy for state in states)
    assert states[-1].busy == ""


async def test_one_operation_at_a_time(directory: Directory) -> None:
    entered, release = asyncio.Event(), asyncio.Event()

    async def slow(shells: Shells, *, names: Sequence[str]) -> NodeResults[NodeFacts]:
        entered.set()
        await release.wait()
        return await HEALTHY(shells, names=names)

    workflow = opened(directory, gather_facts=slow)
    task = asyncio.create_task(workflow.nodes.discover())
    await entered.wait()
    with pytest.raises(RefusedError, match="busy"):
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


async def test_a_subscriber_that_fails_does_not_stop_the_work(workflow: Workflow) -> None:

    def paint(state: WorkflowState) -> None:
        raise ZeroDivisionError

    workflow.subscribe(paint)
    with pytest.raises(ZeroDivisionError):
        await workflow.nodes.discover()
    assert all(node.live for node in workflow.state.nodes)


async def test_the_doctors_scripts_stand_in_the_log_and_polls_do_not(directory: Directory) -> None:
    """The log names each script once, for all nodes together; of the watch over the ring it holds nothing."""
    connections = FakeConnections()
    workflow = opened(directory, connect=connections)
    await workflow.nodes.connect()
    log = ActivityLog()
    workflow.subscribe(lambda state: None, log.add_event)
    nodes = recorded_nodes()
    for node in nodes.values():
        node.report = connections.report
    await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]))
    asked = {"routes", *(script for node in nodes.values() for script in node.scripts)}
    assert {"ring", "facts", "doctor"} <= asked
    assert [sorted(entry.nodes) for entry in log.entries] == [["node1", "node2", "node3"]] * len(asked)

    class Nodes:
        async def shell(self, name: str) -> Shell:
            return nodes[name]

    async with aclosing(watch(Nodes(), ExpectedRing(tuple(nodes)))) as rings:
        assert isinstance(await anext(rings), Ring)
    assert len(log.entries) == len(asked)


async def test_an_operation_begins_with_what_was_chosen_before(workflow: Workflow) -> None:
    await workflow.nodes.discover()
    workflow.edit.remove_node("node3")
    workflow.edit.choose_links([link().network])
    async with workflow.busy("looking"):
        assert {end.node for proposal in workflow.state.links for end in proposal.endpoints} == {"node1", "node2"}
    await workflow.close()


def test_facts_that_cannot_be_read_any_more_are_forgotten(directory: Directory) -> None:
    storage = SavedSession(directory)
    storage.save_facts({"node1": facts("node1"), "node2": facts("node2")})
    with storage._database as database:
        database.execute("UPDATE facts SET facts = '[1' WHERE node = 'node1'")
        database.execute("INSERT INTO standing VALUES ('step', 'no such step')")
    step, _, known = storage.load()
    assert (step, list(known)) == (Step.NODES, ["node2"])
