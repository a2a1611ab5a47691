"""A rollout changes all nodes or none, wherever it fails."""

import asyncio
import base64
import re
import shutil
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.config.execute.rollback import UNCHANGED
from corotui.changes.config.operation_event import operation_event
from corotui.cli.outcome import exit_code
from corotui.cluster.events import Event, ProgressState, StepChanged, to_json
from corotui.cluster.finding import Severity
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes.service import reload
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import OLD_RING, RING, Journal, RunState
from corotui.engine.requests import PlanOptions
from corotui.engine.status import RolloutStatus
from corotui.errors import CommandError, CorotuiError, LockedError, NodeUnreachableError, RefusedError
from corotui.monitor import query as ring_query
from corotui.monitor.events.kinds import ChangeResult
from corotui.monitor.model import Ring
from corotui.ssh.fanout import StopRequest
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import ring_of, view
from tests.support.rollout.plan_builder import CONF, RELOADED, ROLLED, STOPPED


async def test_all_nodes_get_the_same_files(machines: Machines, directory: Directory) -> None:
    events: list[Event] = []
    outcome = await machines.apply(CONF, events.append)
    assert outcome.status is RolloutStatus.DONE
    assert outcome.healthy
    for machine in machines.values():
        assert sorted(path.name for path in machine.etc.iterdir()) == ["authkey", "corosync.conf"]
        assert machine.conf == CONF
        assert (machine.etc / "authkey").stat().st_mode & 0o777 == 0o400
    assert len({(machine.etc / "authkey").read_bytes() for machine in machines.values()}) == 1
    assert (directory.generations_dir / "0001.conf").read_bytes() == CONF
    steps = [e.step for e in events if isinstance(e, StepChanged) and e.node is None and e.state is ProgressState.DONE]
    assert steps == ["stage", "test", "commit", "start", "ring"]


async def test_configuration_found_on_nodes_is_stored_as_generation(machines: Machines, directory: Directory) -> None:
    present = CONF.replace(b"config_version: 1", b"config_version: 7")
    first = await machines.apply(present)
    assert first.revert == ""
    shutil.rmtree(directory.state_dir)  # simulates another directory that has adopted this cluster
    second = await machines.apply()
    assert "`corotui restore`" in second.revert
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        raised = CONF.replace(b"config_version: 1", b"config_version: 8")
        assert [generations.read_conf(number) for number in (1, 2)] == [present, raised]
        assert generations.all()[0].note == "as found on the nodes"


async def test_outage_longer_than_planned_is_reported(formed: Machines) -> None:
    formed["node1"].write(
        "journal",
        "1766100000.250000 node1 systemd[1]: Stopping corosync.service - Corosync Cluster Engine...\n"
        "1766100009.500000 node1 corosync[7]:   [QUORUM] This node is within the primary component and will provide.\n",
    )
    plan = await formed.plan(STOPPED)
    outcome = await formed.apply(plan, allow={Override.QUORUM})
    assert "10 s" in outcome.overrun
    assert str(plan.impact.quorum.outage) in outcome.overrun


async def test_authkey_never_appears_in_events_commands_or_local_files(
    machines: Machines, directory: Directory, tmp_path: Path
) -> None:
    events: list[Event] = []
    await machines.apply(CONF, events.append)
    key = (machines["node1"].etc / "authkey").read_bytes()
    reported = repr([to_json(event) for event in events]).encode()
    written = [path.read_bytes() for path in directory.path.rglob("*") if path.is_file()]
    commands = repr([machine.commands for machine in machines.values()]).encode()
    for part in (key[:16], key[64:80], key[-16:]):
        for form in (part, part.hex().encode(), base64.b64encode(part)[:-4]):
            assert all(form not in data for data in [reported, commands, *written])


async def test_authkey_held_by_majority_of_nodes_is_distributed(machines: Machines) -> None:
    for name, byte in (("node1", b"a"), ("node2", b"b"), ("node3", b"b")):
        (machines[name].etc / "authkey").write_bytes(byte * 256)
        (machines[name].etc / "authkey").chmod(0o400)
    plan = await machines.plan()
    outcome = await machines.apply(plan, allow={Override.KEY_SOURCE})
    assert outcome.status is RolloutStatus.DONE
    assert {(machine.etc / "authkey").read_bytes() for machine in machines.values()} == {b"b" * 256}


async def test_full_disk_on_one_node_changes_no_node(machines: Machines, directory: Directory) -> None:
    before = machines.files()
    machines["node3"].fail_put = "corosync.conf.corotui-new"
    with pytest.raises(CommandError) as caught:
        await machines.apply()
    assert caught.value.node == "node3"
    assert caught.value.changed == UNCHANGED
    assert machines.files() == before
    assert not machines.interrupted
    assert not list(directory.generations_dir.iterdir())


async def test_conf_rejected_on_one_node_changes_no_node(machines: Machines) -> None:
    machines["node2"].write("refuse")
    before = machines.files()
    with pytest.raises(RefusedError) as caught:
        await machines.apply()
    assert caught.value.node == "node2"
    assert "parser error: /etc/corosync/corosync.conf:1: no" in str(caught.value)
    assert machines.files() == before


async def test_killed_test_is_not_blamed_on_the_conf(machines: Machines) -> None:
    program = machines["node2"].root / "bin/corosync"
    program.write_text(program.read_text().replace("key=$(sed", "kill -TERM $$\nkey=$(sed", 1))
    with pytest.raises(RefusedError, match="was ended by signal 15"):
        await machines.apply()


async def test_file_that_changed_since_the_plan_is_not_overwritten(machines: Machines) -> None:
    plan = await machines.plan()
    (machines["node2"].etc / "corosync.conf").write_text("by somebody else\n")
    before = machines.files()
    with pytest.raises(RefusedError, match=r"node2: /etc/corosync/corosync\.conf "):
        await machines.apply(plan)
    assert machines.files() == before
    assert not machines.interrupted


async def test_losing_a_node_during_commit_rolls_back_all_other_nodes(machines: Machines) -> None:
    (machines["node1"].etc / "corosync.conf").write_text("totem {\n}\n")
    before = machines.files()
    machines["node3"].lost_at = "sh -s commit"
    with pytest.raises(NodeUnreachableError) as caught:
        await machines.apply()
    assert "node3" in str(caught.value)
    assert all(machines[name].files() == before[name] for name in ("node1", "node2"))
    assert machines.interrupted

    machines["node3"].lost = False
    machines["node3"].lost_at = ""
    outcome = await machines.recover(undo=True)
    assert outcome.status is RolloutStatus.UNDONE
    assert machines.files() == before
    assert not machines.interrupted


async def test_failed_first_start_is_rolled_back(machines: Machines) -> None:
    before = machines.files()
    machines["node2"].write("no-start")
    outcome = await machines.apply()
    assert outcome.status is RolloutStatus.UNDONE
    assert exit_code(outcome) == 1
    assert "from the daemon" in outcome.problems["node2"]
    assert outcome.ring is None
    assert machines.files() == before
    assert not machines.interrupted
    assert not any(machine.running for machine in machines.values())
    assert not any((machine.root / "enabled").exists() for machine in machines.values())


async def test_rollout_that_changes_only_the_authkey_leaves_no_temporary_file(formed: Machines) -> None:
    key = formed["node3"].etc / "authkey"
    key.chmod(0o600)
    key.write_bytes(b"x" * 256)
    key.chmod(0o400)
    plan = await formed.plan()
    await formed.apply(plan, allow={Override.KEY_SOURCE})
    for machine in formed.values():
        assert sorted(path.name for path in machine.etc.iterdir()) == ["authkey", "corosync.conf"]


async def test_failed_start_reports_cause_from_recent_log(machines: Machines) -> None:
    cause = "Received config version (118) is different than my config version (50)! Exiting"
    machines["node2"].write("no-start")
    machines["node2"].write("journal", f"[TOTEM ] {cause}\n" + "[SERV  ] Service engine unloaded: corosync vote\n" * 8)
    outcome = await machines.apply()
    assert outcome.problems["node2"].endswith(f": [TOTEM ] {cause}")
    queries = (re.match(r"sh -s recent-log (\d+) ", line) for line in machines["node2"].commands)
    ages = [int(match[1]) for match in queries if match]
    assert len(ages) == 1
    assert ages[0] < 30_000


async def test_rollback_reports_cluster_that_has_not_recovered(
    formed: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    formed["node2"].write("refuses", "sched_rr")
    plan = await formed.plan(ROLLED, ring_limit=0.0, options=PlanOptions(keep_failed=True))
    await formed.apply(plan)
    monkeypatch.setattr(ring_query, "query_ring", split(formed))
    outcome = await formed.recover(undo=True)
    assert outcome.status is RolloutStatus.UNDONE
    assert not outcome.ring.quorate
    assert "not recovered" in outcome.what
    assert "node2, node3" in outcome.problems["node1"]
    assert exit_code(outcome) == 1


async def test_rollout_succeeds_if_member_becomes_unreachable_after_commit(
    formed: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    """node3 loses SSH but keeps running corosync, so the other nodes see a complete cluster."""
    changed = RELOADED
    plan = await formed.plan(changed, ring_limit=0.2)

    lose = at(lambda: setattr(formed["node3"], "lost", True), "start", node="node1")

    async def seen_by_others(*_: object, **__: object) -> Ring:
        return replace(ring_of(formed), healthy=not formed["node3"].lost)

    monkeypatch.setattr(ring_query, "query_ring", seen_by_others)
    outcome = await formed.apply(plan, lose)
    assert outcome.status is RolloutStatus.DONE
    assert re.findall(r"node\d", outcome.what) == ["node3", "node1", "node2"]
    assert list(outcome.problems) == ["node3"]
    assert "the connection was lost" in outcome.problems["node3"]
    assert formed.confs == {changed}
    assert not formed.interrupted


async def test_losing_a_node_before_it_starts_leaves_rollout_unfinished(machines: Machines) -> None:
    machines["node3"].lost_at = "systemctl"
    plan = await machines.plan(ring_limit=0.2)
    outcome = await machines.apply(plan)
    assert outcome.status is RolloutStatus.FAILED
    assert "the connection was lost" in outcome.problems["node3"]
    assert machines.interrupted
    machines["node3"].lost = False
    machines["node3"].lost_at = ""
    assert (await machines.recover()).healthy


def split(machines: Machines) -> Callable[..., Awaitable[Ring]]:
    """Return a `query_ring` stub in which each node sees only itself."""

    async def query(*_: object, **__: object) -> Ring:
        alone = tuple(view(machine, (name,), quorate=False) for name, machine in machines.items())
        return replace(ring_of(machines), healthy=False, quorate=False, members=(), nodes=alone)

    return query


async def test_failed_change_is_recorded_as_failed_with_both_restarts(formed: Machines) -> None:
    formed["node3"].write("refuses", "sched_rr")
    events = []
    assert (await formed.apply(await formed.plan(ROLLED), events.append)).status is RolloutStatus.UNDONE
    steps = {event.step for event in events if isinstance(event, StepChanged)}
    assert OLD_RING in steps
    assert RING not in steps  # the rollback's success must not tick the step of the change
    run = formed.last_run()
    with Journal(formed.directory) as journal:
        event = operation_event(run, journal.entries(run.id))
    assert (event.fields.result, event.severity) == (ChangeResult.FAILED_ROLLED_BACK, Severity.WARNING)
    assert {"node1", "node2"} <= set(event.fields.nodes)
    assert len(event.fields.restarts) == 2


async def test_rejected_change_is_not_recorded_as_rolled_back(machines: Machines) -> None:
    machines["node2"].write("refuse")
    with pytest.raises(RefusedError):
        await machines.apply()
    run = machines.last_run()
    with Journal(machines.directory) as journal:
        assert operation_event(run, journal.entries(run.id)).fields.result is ChangeResult.FAILED


async def test_reload_runs_on_one_node_without_restarts(formed: Machines) -> None:
    outcome = await formed.apply(RELOADED)
    assert outcome.status is RolloutStatus.DONE
    logs = [machine.log for machine in formed.values()]
    assert "".join(logs).count("cfgtool -R") == 1
    assert not any("restart" in log for log in logs)


async def test_rejected_reload_restores_files(formed: Machines) -> None:
    plan = await formed.plan(RELOADED)
    formed["node1"].write("refuses", "config_version: 2")
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.UNDONE
    assert outcome.healthy
    assert "cfgtool -R" in outcome.problems["node1"]
    assert formed.confs == {CONF}
    assert all(machine.running for machine in formed.values())


async def test_reload_fails_without_running_daemon(formed: Machines) -> None:
    (formed["node1"].root / "proc" / "7" / "comm").write_text("impostor\n")
    with pytest.raises(CommandError, match="as root"):
        await reload(formed["node1"])
    assert "cfgtool -R" not in formed["node1"].log


async def test_config_test_timeout_changes_no_node(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.changes.config.execute.files._TEST_LIMIT", 2)
    machines["node2"].write("hang")
    with pytest.raises(CorotuiError, match=r"`corosync -t` .* 2 s"):
        await machines.apply()
    assert not any((machine.etc / "corosync.conf").exists() for machine in machines.values())


async def test_stop_request_before_commit_changes_no_node(machines: Machines) -> None:
    before = machines.files()
    stop = StopRequest()

    at_test = at(stop.request, "test")
    outcome = await machines.apply(CONF, at_test, stop=stop)
    assert outcome.status is RolloutStatus.INTERRUPTED
    assert machines.files() == before
    assert not machines.interrupted


async def test_stop_request_during_commit_completes_change(machines: Machines) -> None:
    stop = StopRequest()

    at_commit = at(stop.request, "commit")
    outcome = await machines.apply(CONF, at_commit, stop=stop)
    assert outcome.status in (RolloutStatus.DONE, RolloutStatus.INTERRUPTED)
    assert machines.confs == {CONF}
    assert all(machine.running for machine in machines.values())


async def test_cancelled_rollout_continues_until_it_can_stop_safely(machines: Machines) -> None:
    plan = await machines.plan()
    before = machines.files()
    reached = asyncio.Event()

    at_stage = at(reached.set, "stage", state="done")
    task = asyncio.create_task(machines.apply(plan, at_stage))
    await reached.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert machines.files() == before
    assert machines.last_run().state is RunState.UNDONE


async def test_rollout_is_refused_while_directory_is_locked(machines: Machines, directory: Directory) -> None:
    plan = await machines.plan()
    with directory.lock(), pytest.raises(LockedError):
        await machines.apply(plan)


@pytest.mark.parametrize("keep", [False, True])
async def test_rollout_that_forms_no_cluster_is_rolled_back_unless_keep_failed_is_set(
    keep: bool, machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = machines.files()
    monkeypatch.setattr(ring_query, "query_ring", split(machines))
    plan = await machines.plan(ring_limit=0.0, options=PlanOptions(keep_failed=keep))
    outcome = await machines.apply(plan)
    assert outcome.status is (RolloutStatus.FAILED if keep else RolloutStatus.UNDONE)
    assert "node2, node3" in outcome.problems["node1"]
    assert outcome.recent_logs["node2"] == ("[MAIN  ] from the daemon",)
    assert not machines.interrupted
    assert (machines.files() == before) is not keep
    assert all(machine.running is keep for machine in machines.values())
