"""Tests for starting, answering and ending drills. No real fault is injected."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cli.main import main
from corotui.errors import RefusedError, UsageError
from corotui.practice import drill, injection, instances, lifecycle, nspawn
from corotui.practice.faults import FAULTS_BY_NAME
from corotui.practice.injection import RingView
from corotui.practice.instances import ActiveFault, Drill, InstanceRecord, NodeProcess
from corotui.practice.model import PracticeNode
from tests.support.fault_causes import CAUSES

HIDDEN_FAULT = ActiveFault("authkey-differs", "node2")


@pytest.fixture
def running(sample_record: InstanceRecord, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> InstanceRecord:
    monkeypatch.setattr(injection, "_wait_for_boot", lambda record, node: None)
    nodes = tuple(PracticeNode(f"node{number}", (f"10.77.3.{number}",), "root") for number in (1, 2))
    directory = tmp_path / "my cluster"
    directory.mkdir()
    record = replace(sample_record, nodes=nodes, complete=True, faults=(), directory=str(directory))
    instances.save(record)
    (directory / "cluster.toml").write_text(lifecycle.cluster_toml(record))
    return record


@pytest.fixture
def drilled(running: InstanceRecord) -> InstanceRecord:
    faults = (ActiveFault("node-off", "node1"), HIDDEN_FAULT)
    record = replace(running, faults=faults, drill=Drill(HIDDEN_FAULT, ("node-off", "authkey-differs"), began=1000.0))
    instances.save(record)
    return record


def test_doctor_can_diagnose_every_drill_fault() -> None:
    assert set(drill.DRILL_FAULTS) <= set(FAULTS_BY_NAME) & set(CAUSES)


def test_practice_status_does_not_reveal_the_fault_injected_by_a_drill(
    drilled: InstanceRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: False)
    monkeypatch.setattr(nspawn, "has_lost_supervisor", lambda record, node: False)
    status = lifecycle.status("db")
    assert status is not None
    assert status.faults == (ActiveFault("node-off", "node1"),)
    assert status.drill_began == 1000.0


def test_wrong_answers_are_counted_and_correct_answer_ends_drill(drilled: InstanceRecord) -> None:
    first = drill.answer("authkey-differs", "node1", name="db")
    assert (first.right_fault, first.right_node, first.is_right) == (True, False, False)
    assert drill.answer("node-off", "node2", name="db").right_node
    last = drill.answer("authkey-differs", "node2", name="db")
    assert last.is_right
    assert last.drill.wrong_answers == 2
    with pytest.raises(RefusedError, match="corotui practice drill --name db"):
        drill.current("db")
    saved = instances.load("db")
    assert saved is not None
    assert HIDDEN_FAULT in saved.faults, "the fault stays active until it is healed"


def test_invalid_answer_is_not_counted(drilled: InstanceRecord) -> None:
    for fault, node in (("mice", "node1"), ("node-off", "node9")):
        with pytest.raises(UsageError):
            drill.answer(fault, node, name="db")
    assert drill.current("db").wrong_answers == 0


def test_drill_starts_only_if_all_nodes_are_members(running: InstanceRecord, monkeypatch: pytest.MonkeyPatch) -> None:
    attempts: list[tuple[str, ...]] = []

    def injected(fault: str, node: str, *, name: str, choices: tuple[str, ...]) -> None:
        attempts.append(choices)
        if len(attempts) < 3:
            raise RefusedError("The cluster does not meet the fault's requirements.")
        found = Drill(ActiveFault(fault, node), choices, 1000.0)
        instances.save(replace(running, faults=(found.fault,), drill=found))

    def healed(*, name: str, report: object) -> None:
        instances.save(running)

    monkeypatch.setattr(drill, "inject", injected)
    monkeypatch.setattr(drill, "heal", healed)
    monkeypatch.setattr(drill, "ring_views", lambda record: {"node1": RingView(1), "node2": RingView(2)})
    for faults in ((), (ActiveFault("host-firewall", "node1"),)):  # healing does not start a cluster that never ran
        instances.save(replace(running, faults=faults))
        with pytest.raises(RefusedError) as refused:
            drill.begin(name="db")
        assert refused.value.next_step.endswith(f" corotui apply '{running.directory}' --yes")
    monkeypatch.setattr(drill, "ring_views", lambda record: {"node1": RingView(2), "node2": RingView(2)})
    begun = drill.begin(name="db")
    assert begun.fault.fault in begun.choices
    assert len(set(begun.choices)) == len(begun.choices) == 6
    with pytest.raises(RefusedError, match="--reveal"):
        drill.begin(name="db")


def test_drill_never_picks_node_missing_from_cluster_toml(
    running: InstanceRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    new = PracticeNode("node3", ("10.77.3.3",), "root")
    instances.save(replace(running, nodes=(*running.nodes, new), shape=replace(running.shape, nodes=3)))
    views = {"node1": RingView(2), "node2": RingView(2), "node3": RingView()}
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: True)
    monkeypatch.setattr(drill, "ring_views", lambda record: views)
    monkeypatch.setattr(injection, "ring_views", lambda record: views)
    monkeypatch.setattr(injection, "_inject", lambda *args: None)
    others = ("daemon-stopped", "daemon-hung", "already-running", "unit-masked", "conf-refused")
    monkeypatch.setattr(drill, "DRILL_FAULTS", ("log-directory-missing", *others))
    with pytest.raises(RefusedError, match="node3"):
        injection.inject("log-directory-missing", "node1", name="db")  # this fault edits corosync.conf on all nodes
    for _ in range(8):
        begun = drill.begin(name="db")
        assert begun.fault.fault in others
        assert begun.fault.node != "node3"
        instances.save(replace(running, nodes=(*running.nodes, new)))


def test_starting_drill_boots_powered_off_node(running: InstanceRecord, monkeypatch: pytest.MonkeyPatch) -> None:
    off = {"node2"}

    def start(record: InstanceRecord, names: list[str]) -> InstanceRecord:
        off.difference_update(names)
        for name in names:
            record = record.with_process(NodeProcess(name, 18, 4712))
        instances.save(record)
        return record

    member_counts = iter([1, 1, 2, 2])  # the node joins the cluster some time after SSH responds
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: node not in off)
    monkeypatch.setattr(nspawn, "has_lost_supervisor", lambda record, node: False)
    monkeypatch.setattr(nspawn, "start", start)
    monkeypatch.setattr(nspawn, "wait_for_ssh", lambda record, names: None)
    monkeypatch.setattr(
        drill, "ring_views", lambda record: dict.fromkeys(("node1", "node2"), RingView(next(member_counts)))
    )
    monkeypatch.setattr(
        injection, "ring_views", lambda record: dict.fromkeys(("node1", "node2"), RingView(next(member_counts)))
    )
    monkeypatch.setattr(injection, "_check_injectable", lambda *args: None)
    monkeypatch.setattr(injection, "_inject", lambda *args: None)
    assert drill.begin(name="db") == drill.current("db")
    assert not off


def test_heal_ends_drill(drilled: InstanceRecord, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: True)
    monkeypatch.setattr(injection, "_heal", lambda *args: None)
    monkeypatch.setattr(injection, "ring_views", lambda record: {})
    monkeypatch.setattr(injection, "_parallel", lambda *args: None)
    monkeypatch.setattr(injection, "_wait_for_ring", lambda record: None)
    monkeypatch.setattr(nspawn, "start", lambda record, names: record)
    monkeypatch.setattr(nspawn, "wait_for_ssh", lambda record, names: None)
    assert HIDDEN_FAULT in injection.heal(name="db")
    healed = instances.load("db")
    assert healed is not None
    assert healed.drill is None


def test_heal_finishes_after_earlier_heal_was_interrupted(
    drilled: InstanceRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After the interruption, the nodes may be running again while corosync is still stopped."""
    instances.save(replace(drilled, before={"node1": 2, "node2": 2}))
    off = {"node1"}
    done: list[tuple[str, str]] = []
    waits: list[InstanceRecord] = []

    def start(record: InstanceRecord, names: list[str]) -> InstanceRecord:
        off.difference_update(names)
        instances.save(record)
        return record

    def service(record: InstanceRecord, node: str, action: str) -> None:
        if not done:
            done.append(("interrupted", node))
            raise KeyboardInterrupt
        done.append((action, node))

    monkeypatch.setattr(nspawn, "is_running", lambda record, node: node not in off)
    monkeypatch.setattr(nspawn, "has_lost_supervisor", lambda record, node: False)
    monkeypatch.setattr(nspawn, "start", start)
    monkeypatch.setattr(nspawn, "wait_for_ssh", lambda record, names: None)
    monkeypatch.setattr(injection, "_heal", lambda *args: None)
    monkeypatch.setattr(injection, "_service", service)
    monkeypatch.setattr(injection, "_wait_for_ring", waits.append)
    with pytest.raises(KeyboardInterrupt):
        injection.heal(name="db")
    done[1:] = []
    assert HIDDEN_FAULT in injection.heal(name="db")
    assert sorted(done[1:]) == [("restart", "node2"), ("start", "node1")]
    assert injection.heal(name="db") == ()
    assert (len(done), len(waits)) == (3, 1)


def test_drill_prints_the_old_fault_it_heals_but_hides_the_new_fault(
    running: InstanceRecord, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    instances.save(replace(running, faults=(ActiveFault("node-off", "node1"),), before={}))
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: True)
    monkeypatch.setattr(nspawn, "has_lost_supervisor", lambda record, node: False)
    monkeypatch.setattr(nspawn, "start", lambda record, names: record)
    monkeypatch.setattr(nspawn, "wait_for_ssh", lambda record, names: None)
    views = dict.fromkeys(("node1", "node2"), RingView(2))
    for module in (drill, injection):
        monkeypatch.setattr(module, "ring_views", lambda record: views)
    for name in ("_heal", "_inject", "_check_injectable"):
        monkeypatch.setattr(injection, name, lambda *args: None)
    assert main(["practice", "drill", "--name", "db"]) == 0
    healing, *later = capsys.readouterr().err.splitlines()
    assert healing.startswith("node1: ")
    assert "node-off" in healing
    assert len(later) == 2
    secret = drill.current("db").fault
    assert not any(secret.fault in line or secret.node in line for line in later)
    assert not any(FAULTS_BY_NAME[secret.fault].title in line for line in later)


def test_drill_gives_hint_after_wrong_answer_and_can_show_the_question_again(
    drilled: InstanceRecord, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: False)
    monkeypatch.setattr(nspawn, "has_lost_supervisor", lambda record, node: False)
    assert main(["practice", "drill", "--name", "db", "node-off", "node2"]) == 1
    hint = capsys.readouterr().out
    assert "node2" in hint
    assert HIDDEN_FAULT.fault not in hint
    assert main(["practice", "drill", "--name", "db", "authkey-differs", "node1"]) == 1
    assert capsys.readouterr().out != hint.replace("node2", "node1")
    assert main(["practice", "drill", "--name", "db", "node-off"]) == 2
    assert main(["practice", "drill", "--name", "db"]) == 0
    output = capsys.readouterr().out
    assert f"authkey-differs {FAULTS_BY_NAME['authkey-differs'].title}" in " ".join(output.split())
    assert f"  corotui '{drilled.directory}'\n" in output
    assert "corotui practice drill --name db FAULT NODE" in output


def test_fault_injection_updates_saved_member_counts_if_cluster_has_formed_since_last_fault(
    sample_record: InstanceRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    instances.save(replace(sample_record, complete=True, before={"node1": 0}))
    monkeypatch.setattr(nspawn, "is_running", lambda record, node: True)
    monkeypatch.setattr(injection, "ring_views", lambda record: {"node1": RingView(members=1)})
    monkeypatch.setattr(injection, "_inject", lambda record, fault, node: None)
    injection.inject("daemon-stopped", "node1", name="db")
    assert lifecycle.load_running("db").before == {"node1": 1}, "heal needs this count to start corosync again"
