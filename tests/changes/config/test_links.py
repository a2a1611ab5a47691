"""Changing and removing links with reloads, without restarting corosync."""

from collections.abc import Collection
from dataclasses import replace

import pytest

from corotui.changes.config.execute.rollback import ALL_RESTORED, UNCHANGED
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.link_refusals import find_link_refusals, removed_links
from corotui.changes.config.plan.planner import make_plan
from corotui.cluster.events import Event, StepChanged
from corotui.conf.constants import AUTHKEY_PATH, DEFAULT_RELEASE
from corotui.conf.document import config_version, parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.summary import summarize
from corotui.directory.directory import Directory
from corotui.engine.nodes.snapshot import take_snapshots
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal
from corotui.engine.status import RolloutStatus
from corotui.errors import RefusedError
from corotui.monitor.model import LinkView, NodeView, Ring
from corotui.ssh.fanout import Shells, StopRequest
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import (
    NAMES,
    actions,
    everywhere,
    facts,
    inputs_of,
    planned,
    quorum,
    setting_changes,
)
from tests.support.rollout.voting_ring import KilledError, kill

pytestmark = pytest.mark.slow


def conf(*, links: int = 2) -> bytes:
    nodes = tuple(
        NodeSpec(name, number, tuple(f"10.{link}.0.{number}" for link in range(links)))
        for number, name in enumerate(NAMES, 1)
    )
    return generate_conf(ClusterSpec("db", nodes))


BEFORE = conf()
MOVED = BEFORE.replace(b"10.1.0.2\n", b"10.1.0.77\n")


async def plan_from(machines: Machines, target: bytes, running: bytes = BEFORE, *, version: str = "3.1.7") -> Plan:
    """Return the plan for the machines' files, with daemons that have loaded `running`."""
    taken = await take_snapshots(Shells(machines), key_path=AUTHKEY_PATH)
    loaded = summarize(running, DEFAULT_RELEASE).cmap
    snapshots = {name: replace(item, cmap=loaded) for name, item in taken.items()}
    return planned(target, snapshots, {name: facts(name, version=version) for name in NAMES})


@pytest.fixture
async def running(machines: Machines) -> Machines:
    """Machines that run a cluster with two links."""
    await machines.apply(BEFORE)
    return machines


def reloads(machines: Machines) -> int:
    return machines["node1"].log.count("cfgtool -R")


async def test_link_address_change_uses_two_reloads(running: Machines, directory: Directory) -> None:
    plan = await plan_from(running, MOVED)
    assert plan.link_move is not None
    assert plan.link_move.links == (1,)
    assert config_version(parse(plan.link_move.conf)) == 2
    assert b"ring1_addr" not in plan.link_move.conf
    assert plan.conf == MOVED.replace(b"config_version: 1", b"config_version: 3")
    assert set(actions(plan)) == {"reload"}
    assert quorum(plan) == ("kept", 3, 3)
    assert any("link 1" in sentence and "reloads" in sentence for sentence in plan.report.settings)
    assert [step.command for step in plan.report.steps].count("corosync-cfgtool -R") == 2
    assert ("totem.config_version", "1", "3") in setting_changes(plan)
    outcome = await running.apply(plan)
    assert outcome.status is RolloutStatus.DONE
    assert running.confs == {plan.conf}
    assert reloads(running) == 2
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        assert [generations.read_conf(item.number) for item in generations.all()] == [BEFORE, plan.conf]


async def test_link_change_completes_despite_stop_request_so_that_link_is_not_left_removed(running: Machines) -> None:
    stop = StopRequest()

    at_reload = at(stop.request, "start")
    plan = await plan_from(running, MOVED)
    outcome = await running.apply(plan, at_reload, stop=stop)
    assert outcome.status is RolloutStatus.DONE
    assert running.confs == {plan.conf}


async def test_recovery_reports_link_that_is_still_removed(running: Machines, directory: Directory) -> None:
    """corotui is killed after the commit of the first of the two rollouts."""

    plan = await plan_from(running, MOVED)
    with pytest.raises(KilledError):
        await running.apply(plan, at(kill, "ring"))
    outcome = await running.recover()
    assert plan.link_move is not None
    assert running.confs == {plan.link_move.conf}
    assert outcome.status is RolloutStatus.DONE
    assert "Link 1" in outcome.what
    assert "`corotui apply`" in outcome.next_step

    again = await plan_from(running, MOVED, plan.link_move.conf)
    assert (await running.apply(again)).status is RolloutStatus.DONE
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        assert generations.read_conf(generations.number_before(again.conf)) == BEFORE


def reject_moved_link(machine: Machine) -> None:
    """Make `corosync -t` reject the configuration with the new link address."""
    program = machine.root / "bin/corosync"
    refuse = 'grep -q 10.1.0.77 "$file" && { echo "parser error: no" >&2; exit 8; }\n'
    program.write_text(program.read_text().replace("key=$(sed", f"{refuse}key=$(sed", 1))


@pytest.mark.parametrize(
    ("step", "undo", "refused"),
    [("stage", False, False), ("commit", True, False), ("commit", True, True)],
    ids=["before the commit", "after the commit", "during the rollback"],
)
async def test_rollback_halfway_through_link_change_reports_that_link_is_removed(
    step: str, undo: bool, refused: bool, running: Machines
) -> None:
    """corotui is killed while the link is removed, and recovery rolls back the rollout that would add it again."""

    def after_the_first_reload(event: Event) -> None:
        if isinstance(event, StepChanged) and event.step == step and reloads(running) == 1:
            raise KilledError

    if refused:
        reject_moved_link(running["node3"])
    plan = await plan_from(running, MOVED)
    with pytest.raises(KilledError):
        await running.apply(plan, after_the_first_reload)
    outcome = await running.recover(undo=undo)
    assert plan.link_move is not None
    assert running.confs == {plan.link_move.conf}
    assert outcome.status is RolloutStatus.UNDONE
    assert "Link 1" in outcome.what
    assert (UNCHANGED in outcome.what) is (step == "stage")
    assert outcome.healthy is (step == "commit")
    assert "`corotui apply`" in outcome.next_step


async def test_link_is_restored_if_new_address_is_rejected(running: Machines, directory: Directory) -> None:
    reject_moved_link(running["node3"])
    plan = await plan_from(running, MOVED)
    with pytest.raises(RefusedError) as failure:
        await running.apply(plan)
    assert failure.value.changed == ALL_RESTORED
    assert running.confs == {BEFORE}
    with Journal(directory) as journal:
        assert journal.unfinished_run() is None
        generations = GenerationStore(directory, journal)
        assert [generations.read_conf(item.number) for item in generations.all()] == [BEFORE]


async def test_link_port_change_uses_two_reloads(running: Machines) -> None:
    interface = b"    interface {\n        linknumber: 1\n        mcastport: 5499\n    }\n"
    target = BEFORE.replace(b"    transport: knet\n", b"    transport: knet\n" + interface)
    plan = await plan_from(running, target)
    assert plan.link_move is not None
    assert plan.link_move.links == (1,)
    assert b"mcastport" not in plan.link_move.conf
    assert b"interface" not in plan.link_move.conf


@pytest.mark.parametrize(
    "target",
    [
        MOVED.replace(b"10.0.0.1\n", b"10.0.0.11\n"),  # every link changes
        MOVED + b"system {\n    sched_rr: no\n}\n",  # another change needs a restart
        MOVED.replace(b"    transport: knet\n", b"    transport: knet\n    link_mode: rr\n"),
    ],
)
async def test_link_change_falls_back_to_full_restart(running: Machines, target: bytes) -> None:
    plan = await plan_from(running, target)
    assert plan.link_move is None
    assert set(actions(plan)) == {"restart"}
    assert quorum(plan) == ("interrupted", 0, 3)


async def test_link_cannot_be_changed_by_reload_if_it_is_the_only_link(running: Machines) -> None:
    one = conf(links=1)
    plan = await plan_from(running, one.replace(b"10.0.0.3\n", b"10.0.0.33\n"), one)
    assert plan.link_move is None


async def test_link_is_not_changed_by_reload_on_unverified_release(running: Machines) -> None:
    assert (await plan_from(running, MOVED, version="3.0.4")).link_move is None


def check_removal(target: bytes, down: Collection[int] = ()) -> tuple[tuple[int, ...], list[str]]:
    """Return the removed links and the refusal codes. `down` lists the disconnected links."""
    inputs = inputs_of(target.replace(b"config_version: 1", b"config_version: 2"), everywhere(BEFORE))
    links = tuple(LinkView(link, "node2", connected=link not in down) for link in (0, 1))
    ring = Ring(True, True, 3, NAMES, (NodeView("node1", True, 1.0, links=links),))
    removed = removed_links(inputs, make_plan(inputs))
    return removed, [refusal.code for refusal in find_link_refusals(inputs, ring, removed)]


def test_link_can_be_removed_if_other_link_is_up() -> None:
    assert check_removal(conf(links=1)) == ((1,), [])


@pytest.mark.parametrize("down", [{0}, {0, 1}])
def test_link_removal_is_refused_if_other_link_is_down(down: set[int]) -> None:
    assert check_removal(conf(links=1), down) == ((1,), ["link-carries"])


def test_disconnected_link_can_be_removed() -> None:
    assert check_removal(conf(links=1), {1}) == ((1,), [])


def test_replacing_all_links_by_reload_is_refused() -> None:
    only_third = conf(links=1).replace(b"ring0_addr: 10.0.", b"ring2_addr: 10.2.")
    assert check_removal(only_third) == ((0, 1), ["links-replaced"])
