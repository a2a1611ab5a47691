"""Rollback of a change that fails after its commit: which daemons are restored, and in which order."""

from dataclasses import replace

import pytest

from corotui.cli.outcome import exit_code
from corotui.cluster.basis import SEEN
from corotui.cluster.events import Event, ProgressState, StepChanged
from corotui.cluster.finding import Finding, Severity
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.record.journal import describe_interrupted
from corotui.engine.requests import PlanOptions
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.monitor import query as ring_query
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.ssh.fanout import Shells
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine, ring_of, view
from tests.support.rollout.plan_builder import CONF, RELOADED, ROLLED, STOPPED
from tests.support.rollout.voting_ring import KilledError, commands, kill

pytestmark = pytest.mark.slow

CRYPTO_FAILURE_LOG = (
    "[CFG   ] Config reload requested by node 1",
    "[KNET  ] common: unable to dlopen crypto_openssl.so: cannot open shared object file: No such file or directory",
    "[TOTEM ] knet_handle_crypto_set_config (index 2) failed: -2",
)


def running_conf(machine: Machine) -> bytes:
    return (machine.root / "running").read_bytes()


def undo_steps(events: list[Event]) -> list[tuple[str | None, ProgressState]]:
    return [(e.node, e.state) for e in events if isinstance(e, StepChanged) and e.step == "undo"]


async def test_rolling_restart_is_rolled_back_one_node_at_a_time(formed: Machines) -> None:
    formed["node3"].write("refuses", "sched_rr")
    events: list[Event] = []
    plan = await formed.plan(ROLLED)
    outcome = await formed.apply(plan, events.append)
    assert outcome.status is RolloutStatus.UNDONE
    running = ProgressState.RUNNING
    done = ProgressState.DONE
    assert undo_steps(events) == [
        (None, running),
        # The node outside the membership comes first, because no other node can stop until it has rejoined.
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
    ("changed", "option"), [(ROLLED, "sched_rr"), (STOPPED, "ip_version")], ids=["rolling", "together"]
)
async def test_rollback_starts_pacemaker_again(formed: Machines, changed: bytes, option: str) -> None:
    """Pacemaker is stopped for a corosync restart that fails on node3."""
    for machine in formed.values():
        await machine.start_pacemaker()
    formed["node3"].write("refuses", option)
    plan = await formed.plan(changed)
    outcome = await formed.apply(plan, allow={Override.PACEMAKER, Override.QUORUM})
    assert outcome.status is RolloutStatus.UNDONE
    assert [name for name, machine in formed.items() if not machine.runs_pacemaker] == []


async def test_rollback_skips_node_whose_restart_would_lose_quorum(formed: Machines, directory: Directory) -> None:
    """node2 fails to start with both the new and the previous file."""
    plan = await formed.plan(ROLLED, ring_limit=0.5)
    formed["node2"].write("no-start")
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.FAILED
    assert exit_code(outcome) == 1
    assert "node1: Refused" in outcome.what
    assert "1 of 3 nodes" in outcome.what
    assert running_conf(formed["node1"]) == plan.conf
    assert formed.confs == {CONF}
    assert "incomplete" in describe_interrupted(directory)

    with pytest.raises(ExceptionGroup) as caught:
        await formed.recover()
    assert {error.node for error in caught.value.exceptions if isinstance(error, WorkError)} == {"node1", "node2"}

    (formed["node2"].root / "no-start").unlink()
    recovered = await formed.recover()
    assert recovered.status is RolloutStatus.UNDONE
    assert (recovered.ring.quorate, len(recovered.ring.members)) == (True, 3)
    assert {running_conf(machine) for machine in formed.values()} == {CONF}


async def test_rollback_does_not_restart_node_that_was_never_stopped(
    running: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    """node3 becomes unreachable after the commit. Its vote is then uncertain, so no other node may restart."""
    query = ring_query.query_ring

    lose = at(lambda: setattr(running["node3"], "lost", True), "commit", state="done", node=None)

    async def query_ring(shells: Shells, expected: ExpectedRing, **options) -> Ring:
        ring = await query(shells, expected, **options)
        views = (node if node.reachable else replace(node, running=False, votes=None) for node in ring.nodes)
        return replace(ring, healthy=ring.healthy and not running["node3"].lost, nodes=tuple(views))

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    plan = await running.plan(ROLLED, ring_limit=0.5)
    assert plan.keeps_quorum
    outcome = await running.apply(plan, lose)
    assert outcome.status is RolloutStatus.FAILED
    assert "node3: the connection was lost" in outcome.what
    assert "quorum" in outcome.problems["node1"]

    running["node3"].lost = False
    assert (await running.recover()).status is RolloutStatus.UNDONE
    assert [commands(machine) for machine in running.values()] == [[], [], []]
    assert running.confs == {CONF}


async def test_recover_continues_interrupted_rollback(formed: Machines) -> None:
    formed["node3"].write("refuses", "sched_rr")

    with pytest.raises(KilledError):
        await formed.apply(ROLLED, at(kill, "undo", node="node1"))
    (formed["node3"].root / "refuses").unlink()
    recovered = await formed.recover()
    assert recovered.status is RolloutStatus.UNDONE
    assert formed.confs == {CONF}
    assert {running_conf(machine) for machine in formed.values()} == {CONF}


async def test_reload_is_rolled_back_if_log_shows_crypto_failure(formed: Machines) -> None:
    """The cmap and the membership look correct. Only the log shows that the previous encryption is still in use."""
    formed["node2"].write("journal", "\n".join(("[TOTEM ] an older line", *CRYPTO_FAILURE_LOG)))
    formed["node1"].write("journal", CRYPTO_FAILURE_LOG[0])
    plan = await formed.plan(RELOADED)
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE
    assert outcome.healthy
    assert list(outcome.problems) == ["node2"]
    assert "unable to dlopen crypto_openssl.so" in outcome.problems["node2"]
    assert formed.confs == {CONF}


async def test_reload_failure_is_detected_in_logfile_without_syslog(machines: Machines) -> None:
    logging = CONF.replace(b"to_syslog: yes", b"to_syslog: no").replace(
        b"to_logfile: no", b"to_logfile: yes\n    logfile: /var/log/corosync.log"
    )
    await machines.apply(logging)
    for name, machine in machines.items():
        machine.write("journal", "")
        (machine.root / "var/log").mkdir(exist_ok=True)
        machine.write("var/log/corosync.log", "\n".join((*CRYPTO_FAILURE_LOG, "")) if name == "node1" else "")

    def reloaded(event: Event) -> None:
        if isinstance(event, StepChanged) and (event.step, event.state, event.node) == ("ring", "running", None):
            for name, lines in (("node1", CRYPTO_FAILURE_LOG[:1]), ("node2", CRYPTO_FAILURE_LOG)):
                with (machines[name].root / "var/log/corosync.log").open("a") as file:
                    file.write("\n".join((*lines, "")))

    plan = await machines.plan(logging.replace(b"config_version: 1", b"config_version: 2"))
    outcome = await machines.apply(plan, reloaded)
    assert outcome.status is RolloutStatus.UNDONE
    assert list(outcome.problems) == ["node2"]
    assert "unable to dlopen crypto_openssl.so" in outcome.problems["node2"]
    assert machines.confs == {logging}


async def test_rollback_restarts_node_that_was_isolated_by_the_reload(
    formed: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node uses a different encryption from the others, so it does not receive their reload."""
    plan = await formed.plan(RELOADED, ring_limit=0.5)
    apart = formed["node3"]

    async def query_ring(*_: object, **__: object) -> Ring:
        rejoined = "restart corosync" in apart.log
        healthy = ring_of(formed)
        views = tuple(view(machine, ("node1", "node2")) for machine in formed.values() if machine is not apart)
        return healthy if rejoined else Ring(False, True, 3, ("node1", "node2"), (*views, view(apart, ("node3",))))

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE
    assert (outcome.ring.quorate, len(outcome.ring.members)) == (True, 3)
    assert running_conf(apart) == CONF


async def test_rollback_starts_daemon_that_exited_during_reload(formed: Machines) -> None:
    plan = await formed.plan(RELOADED)
    machine = formed["node1"]
    machine.install("corosync-cfgtool", 'rm -rf "$ROOT/running" "$ROOT/proc"\nexit 1\n')
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE
    assert (outcome.ring.quorate, len(outcome.ring.members)) == (True, 3)
    assert running_conf(machine) == CONF
    assert formed.confs == {CONF}


async def test_rollback_uses_service_manager_to_start_manually_started_daemon(formed: Machines) -> None:
    """corotui cannot repeat a manual start, and a member under the service manager is better than a stopped one."""
    plan = await formed.plan(STOPPED)
    nodes = tuple(replace(node, replaces_unmanaged=node.name == "node1") for node in plan.nodes)
    formed["node2"].write("refuses", "ip_version")
    outcome = await formed.apply(replace(plan, nodes=nodes), allow={Override.QUORUM})
    assert outcome.status is RolloutStatus.UNDONE
    assert outcome.healthy
    assert formed["node1"].running


async def test_keep_failed_option_skips_rollback(formed: Machines) -> None:
    formed["node3"].write("refuses", "sched_rr")
    events: list[Event] = []
    plan = await formed.plan(ROLLED, options=PlanOptions(keep_failed=True))
    outcome = await formed.apply(plan, events.append)
    assert outcome.status is RolloutStatus.FAILED
    assert undo_steps(events) == []
    assert formed.confs == {plan.conf}
    assert [running_conf(formed[name]) for name in ("node1", "node2")] == [plan.conf] * 2
    assert not formed["node3"].running


async def test_start_without_effect_fails_its_step_and_is_reported_once(formed: Machines) -> None:
    node = formed["node1"]
    stub = (node.root / "bin/systemctl").read_text()
    node.install("systemctl", f'[ "$1" != restart ] || set -- stop corosync\n{stub}')
    stopped = Finding(Severity.ERROR, "daemon-stopped", "corosync is stopped on node1.", node="node1", basis=SEEN)
    cause = Finding(Severity.ERROR, "disk-full", "/var is full on node1.", node="node1", basis=SEEN)

    async def diagnose(_: Shells) -> tuple[Finding, ...]:
        return stopped, cause

    events: list[Event] = []
    outcome = await formed.apply(ROLLED, events.append, diagnose=diagnose)
    starts = [e.state for e in events if isinstance(e, StepChanged) and (e.step, e.node) == ("start", "node1")]
    assert starts == [ProgressState.RUNNING, ProgressState.FAILED]
    assert (outcome.status, list(outcome.problems)) == (RolloutStatus.FAILED, ["node1"])
    assert cause.what in outcome.what
    assert stopped.what not in outcome.what
    assert outcome.problems["node1"].partition(". ")[0] not in outcome.what
