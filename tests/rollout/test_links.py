"""Links that get new addresses without a stop, and links that a reload takes out."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

import pytest

from corotui.cluster.events import Event, StepChanged
from corotui.conf.constants import AUTHKEY_PATH, DEFAULT_RELEASE
from corotui.conf.document import config_version, parse
from corotui.conf.generate import NodeSpec, RingSpec, generate_conf
from corotui.conf.summary import summarise
from corotui.directory import Directory
from corotui.errors import RefusedError
from corotui.ring.model import LinkView, NodeView, Ring
from corotui.rollout.history.generations import GenerationStore
from corotui.rollout.history.journal import Journal
from corotui.rollout.model import Plan, RolloutStatus
from corotui.rollout.node.snapshot import take_snapshots
from corotui.rollout.plan.link_refusals import find_link_refusals, removed_links
from corotui.rollout.plan.planner import make_plan
from corotui.ssh.fanout import Shells, StopRequest
from tests.support.rollout.fixtures import Machines, at
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import NAMES, actions, everywhere, facts, inputs_of, planned, quorum
from tests.support.rollout.voting_ring import KilledError, kill


def conf(*, links: int = 2) -> bytes:
    nodes = tuple(
        NodeSpec(name, number, tuple(f"10.{link}.0.{number}" for link in range(links)))
        for number, name in enumerate(NAMES, 1)
    )
    return generate_conf(RingSpec("db", nodes))


BEFORE = conf()
MOVED = BEFORE.replace(b"10.1.0.2\n", b"10.1.0.77\n")


async def plan_from(machines: Machines, target: bytes, running: bytes = BEFORE, *, version: str = "3.1.7") -> Plan:
    """The plan for what is on the machines, with daemons that hold what `running` says."""
    taken = await take_snapshots(Shells(machines), key_path=AUTHKEY_PATH)
    held = summarise(running, DEFAULT_RELEASE).cmap
    snapshots = {name: replace(each, cmap=held) for name, each in taken.items()}
    return planned(target, snapshots, {name: facts(name, version=version) for name in NAMES})


@pytest.fixture
async def running(machines: Machines) -> Machines:
    """Machines with a ring over two links."""
    await machines.apply(BEFORE)
    return machines


def reloads(machines: Machines) -> int:
    return machines["node1"].log.count("cfgtool -R")


async def test_a_link_is_moved_by_two_reloads(running: Machines, directory: Directory) -> None:
    plan = await plan_from(running, MOVED)
    assert plan.link_move is not None
    assert plan.link_move.links == (1,)
    assert config_version(parse(plan.link_move.conf)) == 2
    assert b"ring1_addr" not in plan.link_move.conf
    assert plan.conf == MOVED.replace(b"config_version: 1", b"config_version: 3")
    assert set(actions(plan)) == {"reload"}
    assert quorum(plan) == ("kept", 3, 3)
    assert "address of node2 on link 1 takes two reloads, with link 1 taken out between them." in plan.report.settings
    assert [step.command for step in plan.report.steps].count("corosync-cfgtool -R") == 2
    assert "totem.config_version: 1 becomes 3." in plan.summary
    outcome = await running.apply(plan)
    assert outcome.status is RolloutStatus.DONE
    assert running.confs == {plan.conf}
    assert reloads(running) == 2
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        assert [generations.read_conf(each.number) for each in generations.all()] == [BEFORE, plan.conf]


async def test_a_stop_does_not_leave_the_links_out(running: Machines) -> None:
    stop = StopRequest()

    at_reload = at(stop.request, "start")
    plan = await plan_from(running, MOVED)
    outcome = await running.apply(plan, at_reload, stop=stop)
    assert outcome.status is RolloutStatus.DONE
    assert running.confs == {plan.conf}


async def test_a_link_that_is_still_out_after_a_recovery_is_named(running: Machines, directory: Directory) -> None:
    """corotui was killed in the first of the two rollouts, after its commit."""

    plan = await plan_from(running, MOVED)
    with pytest.raises(KilledError):
        await running.apply(plan, at(kill, "ring"))
    outcome = await running.recover()
    assert plan.link_move is not None
    assert running.confs == {plan.link_move.conf}
    assert outcome.status is RolloutStatus.DONE
    assert outcome.what.endswith("Link 1 is still out on all nodes.")
    assert outcome.next_step == "`corotui apply` adds it again."

    again = await plan_from(running, MOVED, plan.link_move.conf)
    assert (await running.apply(again)).status is RolloutStatus.DONE
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        assert generations.read_conf(generations.number_before(again.conf)) == BEFORE


def refuse_moved(machine: Machine) -> None:
    """Lets the test of the second configuration fail there."""
    program = machine.root / "bin/corosync"
    refuse = 'grep -q 10.1.0.77 "$file" && { echo "parser error: no" >&2; exit 8; }\n'
    program.write_text(program.read_text().replace("key=$(sed", f"{refuse}key=$(sed", 1))


@pytest.mark.parametrize(
    ("step", "undo", "refused", "what"),
    [
        ("stage", False, False, "No node was changed. Link 1 is still out on all nodes."),
        ("commit", True, False, "quorate. Link 1 is still out on all nodes."),
        ("commit", True, True, "quorate. Link 1 is still out on all nodes."),
    ],
    ids=["before the commit", "after the commit", "on the way back"],
)
async def test_a_link_that_no_second_rollout_has_added_is_named(
    step: str, undo: bool, refused: bool, what: str, running: Machines
) -> None:
    """corotui was killed when the link was out, and recover undoes what was to add it again."""

    def after_the_first_reload(event: Event) -> None:
        if isinstance(event, StepChanged) and event.step == step and reloads(running) == 1:
            raise KilledError

    if refused:
        refuse_moved(running["node3"])
    plan = await plan_from(running, MOVED)
    with pytest.raises(KilledError):
        await running.apply(plan, after_the_first_reload)
    outcome = await running.recover(undo=undo)
    assert plan.link_move is not None
    assert running.confs == {plan.link_move.conf}
    assert outcome.status is RolloutStatus.UNDONE
    assert outcome.what.endswith(what)
    assert outcome.next_step == "`corotui apply` adds it again."


async def test_where_the_second_reload_is_refused_the_link_comes_back(running: Machines, directory: Directory) -> None:
    refuse_moved(running["node3"])
    plan = await plan_from(running, MOVED)
    with pytest.raises(RefusedError) as failure:
        await running.apply(plan)
    assert failure.value.changed == "All nodes are as they were before."
    assert running.confs == {BEFORE}
    with Journal(directory) as journal:
        assert journal.unfinished_run() is None
        generations = GenerationStore(directory, journal)
        assert [generations.read_conf(each.number) for each in generations.all()] == [BEFORE]


async def test_the_port_of_a_link_moves_too(running: Machines) -> None:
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
        MOVED.replace(b"10.0.0.1\n", b"10.0.0.11\n"),  # no link stays
        MOVED + b"system {\n    sched_rr: no\n}\n",  # another change needs a restart
        MOVED.replace(b"    transport: knet\n", b"    transport: knet\n    link_mode: rr\n"),
    ],
)
async def test_what_needs_a_stop_all_the_same(running: Machines, target: bytes) -> None:
    plan = await plan_from(running, target)
    assert plan.link_move is None
    assert set(actions(plan)) == {"restart"}
    assert quorum(plan) == ("interrupted", 0, 3)


async def test_one_link_cannot_move(running: Machines) -> None:
    one = conf(links=1)
    plan = await plan_from(running, one.replace(b"10.0.0.3\n", b"10.0.0.33\n"), one)
    assert plan.link_move is None


async def test_a_release_for_which_it_is_not_proved_stops(running: Machines) -> None:
    assert (await plan_from(running, MOVED, version="3.0.4")).link_move is None


def judged(target: bytes, down: Collection[int] = ()) -> tuple[tuple[int, ...], list[str]]:
    """The links that are taken out, and the codes of the refusals. `down`: links that are not connected now."""
    inputs = inputs_of(target.replace(b"config_version: 1", b"config_version: 2"), everywhere(BEFORE))
    links = tuple(LinkView(link, "node2", connected=link not in down) for link in (0, 1))
    ring = Ring(True, True, 3, NAMES, (NodeView("node1", True, 1.0, links=links),))
    removed = removed_links(inputs, make_plan(inputs))
    return removed, [refusal.code for refusal in find_link_refusals(inputs, ring, removed)]


def test_a_link_goes_while_the_other_carries_the_ring() -> None:
    assert judged(conf(links=1)) == ((1,), [])


@pytest.mark.parametrize("down", [{0}, {0, 1}])
def test_a_link_stays_while_it_alone_carries_the_ring(down: set[int]) -> None:
    assert judged(conf(links=1), down) == ((1,), ["link-carries"])


def test_a_link_that_is_down_may_go() -> None:
    assert judged(conf(links=1), {1}) == ((1,), [])


def test_all_links_at_once_are_not_replaced_by_a_reload() -> None:
    only_third = conf(links=1).replace(b"ring0_addr: 10.0.", b"ring2_addr: 10.2.")
    assert judged(only_third) == ((0, 1), ["links-replaced"])
