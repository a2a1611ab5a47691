"""How a change that failed after its commit is taken back: which daemon, in which order, and what is said about it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.cli.session import exit_code
from corotui.cluster.events import Event, ProgressState, Purpose, StepChanged
from corotui.directory import Directory
from corotui.errors import WorkError
from corotui.ring import query as ring_query
from corotui.ring.expected import ExpectedRing
from corotui.ring.model import Ring
from corotui.rollout.history.journal import describe_interrupted
from corotui.rollout.model import PlanOptions, RolloutStatus
from corotui.rollout.overrides import Override
from corotui.ssh.fanout import Shells
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine, ring_of, view
from tests.support.rollout.plan_builder import CONF, RELOADED, ROLLED, STOPPED
from tests.support.rollout.voting_ring import KilledError, commands, kill

UNTAKEN = (
    "[CFG   ] Config reload requested by node 1",
    "[KNET  ] common: unable to dlopen crypto_openssl.so: cannot open shared object file: No such file or directory",
    "[TOTEM ] knet_handle_crypto_set_config (index 2) failed: -2",
)


def running_conf(machine: Machine) -> bytes:
    return (machine.root / "running").read_bytes()


def undo_steps(events: list[Event]) -> list[tuple[str | None, ProgressState]]:
    return [(e.node, e.state) for e in events if isinstance(e, StepChanged) and e.step == "undo"]


async def test_a_rolling_restart_is_undone_node_by_node(formed: Machines) -> None:
    formed["node3"].write("refuses", "sched_rr")
    events: list[Event] = []
    plan = await formed.plan(ROLLED)
    outcome = await formed.apply(plan, events.append)
    assert outcome.status is RolloutStatus.UNDONE
    running, done = ProgressState.RUNNING, ProgressState.DONE
    assert undo_steps(events) == [
        (None, running),
        # The node that is out of the ring comes first: until it is back, no other one can leave.
        ("node3", running),
        ("node3", done),
        ("node1", running),
        ("node1", done),
        ("node2", running),
        ("node2", done),
        (None, done),
    ]
    assert {running_conf(machine) for machine in formed.values()} == {CONF}


@pytest.mark.parametrize(
    ("changed", "option"), [(ROLLED, "sched_rr"), (STOPPED, "ip_version")], ids=["in turn", "together"]
)
async def test_pacemaker_runs_again_after_an_undo(formed: Machines, changed: bytes, option: str) -> None:
    """It was stopped for a start of corosync that failed, on node3."""
    for machine in formed.values():
        await machine.start_pacemaker()
    formed["node3"].write("refuses", option)
    plan = await formed.plan(changed)
    outcome = await formed.apply(plan, allow={Override.PACEMAKER, Override.QUORUM})
    assert outcome.status is RolloutStatus.UNDONE
    assert [name for name, machine in formed.items() if not machine.runs_pacemaker] == []


async def test_an_undo_that_would_end_the_quorum_leaves_a_node_on_the_new_values(
    formed: Machines, directory: Directory
) -> None:
    """The node whose start failed does not start on the earlier file either."""
    plan = await formed.plan(ROLLED, ring_limit=0.5)
    formed["node2"].write("no-start")
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.FAILED
    assert exit_code(outcome) == 1
    assert "node1 (corosync is not stopped there now: quorum lost" in outcome.what
    assert "The ring is back" not in outcome.what
    assert running_conf(formed["node1"]) == plan.conf
    assert formed.confs == {CONF}
    assert "its undo is not finished" in describe_interrupted(directory)

    with pytest.raises(ExceptionGroup) as caught:
        await formed.recover()
    assert {error.node for error in caught.value.exceptions if isinstance(error, WorkError)} == {"node1", "node2"}

    (formed["node2"].root / "no-start").unlink()
    recovered = await formed.recover()
    assert recovered.status is RolloutStatus.UNDONE
    assert "The ring is back: 3 nodes, quorate." in recovered.what
    assert {running_conf(machine) for machine in formed.values()} == {CONF}


async def test_a_node_that_may_not_be_stopped_has_nothing_to_undo(
    running: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The sshd of node3 ends after the commit. Its vote cannot be counted on, so that no other node restarts."""
    query = ring_query.query_ring

    lose = at(lambda: setattr(running["node3"], "lost", True), "commit", state="done", node=None)

    async def query_ring(shells: Shells, expected: ExpectedRing, *, purpose: Purpose = Purpose.WORK) -> Ring:
        ring = await query(shells, expected, purpose=purpose)
        views = (each if each.reachable else replace(each, running=False, votes=None) for each in ring.nodes)
        return replace(ring, healthy=ring.healthy and not running["node3"].lost, nodes=tuple(views))

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    plan = await running.plan(ROLLED, ring_limit=0.5)
    assert plan.keeps_quorum
    outcome = await running.apply(plan, lose)
    assert outcome.status is RolloutStatus.FAILED
    assert "not brought back: node3 (the connection was lost)." in outcome.what
    assert "corosync is not stopped there now: quorum lost" in outcome.problems["node1"]

    running["node3"].lost = False
    assert (await running.recover()).status is RolloutStatus.UNDONE
    assert [commands(machine) for machine in running.values()] == [[], [], []]
    assert running.confs == {CONF}


async def test_an_undo_that_was_killed_goes_on(formed: Machines) -> None:
    formed["node3"].write("refuses", "sched_rr")

    with pytest.raises(KilledError):
        await formed.apply(ROLLED, at(kill, "undo", node="node1"))
    (formed["node3"].root / "refuses").unlink()
    recovered = await formed.recover()
    assert recovered.status is RolloutStatus.UNDONE
    assert formed.confs == {CONF}
    assert {running_conf(machine) for machine in formed.values()} == {CONF}


async def test_a_reload_that_a_transport_did_not_take_over_is_undone(formed: Machines) -> None:
    """Map and ring are as they should be, and the daemon's log says that it goes on with the earlier encryption."""
    formed["node2"].write("journal", "\n".join(("[TOTEM ] an older line", *UNTAKEN)))
    formed["node1"].write("journal", UNTAKEN[0])
    plan = await formed.plan(RELOADED)
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE
    assert outcome.healthy
    assert list(outcome.problems) == ["node2"]
    assert "unable to dlopen crypto_openssl.so" in outcome.problems["node2"]
    assert formed.confs == {CONF}


async def test_a_daemon_that_logs_to_a_file_alone_is_judged_by_that_file(machines: Machines) -> None:
    logging = CONF.replace(b"to_syslog: yes", b"to_syslog: no").replace(
        b"to_logfile: no", b"to_logfile: yes\n    logfile: /var/log/corosync.log"
    )
    await machines.apply(logging)
    for name, machine in machines.items():
        machine.write("journal", "")
        (machine.root / "var/log").mkdir(exist_ok=True)
        machine.write("var/log/corosync.log", "\n".join((*UNTAKEN, "")) if name == "node1" else "")

    def reloaded(event: Event) -> None:
        if isinstance(event, StepChanged) and (event.step, event.state, event.node) == ("ring", "running", None):
            for name, lines in (("node1", UNTAKEN[:1]), ("node2", UNTAKEN)):
                with (machines[name].root / "var/log/corosync.log").open("a") as file:
                    file.write("\n".join((*lines, "")))

    plan = await machines.plan(logging.replace(b"config_version: 1", b"config_version: 2"))
    outcome = await machines.apply(plan, reloaded)
    assert outcome.status is RolloutStatus.UNDONE
    assert list(outcome.problems) == ["node2"]
    assert "unable to dlopen crypto_openssl.so" in outcome.problems["node2"]
    assert machines.confs == {logging}


async def test_a_node_that_a_reload_put_out_of_the_ring_restarts_on_the_earlier_file(
    formed: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It hears no reload of the others any more: it goes on with an encryption that they have left."""
    plan = await formed.plan(RELOADED, ring_limit=0.5)
    apart = formed["node3"]

    async def query_ring(*_: object, **__: object) -> Ring:
        rejoined = "restart corosync" in apart.log
        whole = ring_of(formed)
        views = tuple(view(machine, ("node1", "node2")) for machine in formed.values() if machine is not apart)
        return whole if rejoined else Ring(False, True, 3, ("node1", "node2"), (*views, view(apart, ("node3",))))

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE
    assert "The ring is back: 3 nodes, quorate." in outcome.what
    assert running_conf(apart) == CONF


async def test_a_reload_that_ended_a_daemon_starts_it_again(formed: Machines) -> None:
    plan = await formed.plan(RELOADED)
    machine = formed["node1"]
    machine.install("corosync-cfgtool", 'rm -rf "$ROOT/running" "$ROOT/proc"\nexit 1\n')
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE
    assert "The ring is back: 3 nodes, quorate." in outcome.what
    assert running_conf(machine) == CONF
    assert formed.confs == {CONF}


async def test_a_ring_daemon_without_its_service_is_started_again(formed: Machines) -> None:
    """It cannot be started as it was, and a ring without it is worse than one where it runs by its service."""
    plan = await formed.plan(STOPPED)
    nodes = tuple(replace(node, replaces_unmanaged=node.name == "node1") for node in plan.nodes)
    formed["node2"].write("refuses", "ip_version")
    outcome = await formed.apply(replace(plan, nodes=nodes), allow={Override.QUORUM})
    assert outcome.status is RolloutStatus.UNDONE
    assert outcome.healthy
    assert formed["node1"].running


async def test_kept_changes_are_not_undone(formed: Machines) -> None:
    formed["node3"].write("refuses", "sched_rr")
    events: list[Event] = []
    plan = await formed.plan(ROLLED, options=PlanOptions(keep_failed=True))
    await formed.apply(plan, events.append)
    assert undo_steps(events) == []
