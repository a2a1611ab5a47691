"""New addresses for nodes that are not members: the plan, and the two rollouts."""

import pytest

from corotui.changes.config.execute.moves import move_nodes
from corotui.changes.config.model import Plan
from corotui.changes.config.plan_json import plan_from_json, plan_to_json
from corotui.conf.document import conf_nodes, config_version, parse
from corotui.directory.directory import Directory
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import QuorumEffect
from corotui.engine.record.generations import GenerationNote, GenerationStore
from corotui.engine.record.journal import Journal
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.ssh.file_scripts import sha256_of
from corotui.workflow.changes import earlier_files
from tests.support.rollout.plan_builder import CONF, actions, codes, everywhere, on_node, planned, ring_conf
from tests.support.rollout.proxmox import PROXMOX_FACTS, all_on_proxmox

MOVED = CONF.replace(b"10.0.0.3", b"10.0.0.33")
MEMBERS = everywhere(names=("node1", "node2"))
WITHOUT_NODE3 = MEMBERS | {"node3": on_node("node3", CONF)}


def names_in(conf: bytes) -> list[str]:
    return [node.name for node in conf_nodes(parse(conf))]


@pytest.mark.parametrize(
    ("third", "action"), [(on_node("node3", CONF), "start"), (on_node("node3", CONF, CONF, (3,)), "restart")]
)
def test_members_only_reload_if_an_absent_node_moves(third, action: str) -> None:
    plan = planned(MOVED, MEMBERS | {"node3": third})
    assert (actions(plan), codes(plan), plan.impact.quorum.effect) == (
        ["reload", "reload", action],
        [],
        QuorumEffect.KEPT,
    )
    assert (plan.link_move.nodes, names_in(plan.link_move.conf)) == (("node3",), ["node1", "node2"])
    assert [config_version(parse(conf)) for conf in (plan.link_move.conf, plan.conf)] == [2, 3]
    assert b"two_node" not in plan.link_move.conf


def test_half_of_the_nodes_get_no_quorum_from_the_removal_of_the_others() -> None:
    conf = ring_conf(4)
    nodes = everywhere(conf, names=("node1", "node2")) | {name: on_node(name, conf) for name in ("node3", "node4")}
    plan = planned(conf.replace(b"10.0.0.3", b"10.0.0.33").replace(b"10.0.0.4", b"10.0.0.44"), nodes)
    assert (plan.link_move, actions(plan)) == (None, ["restart", "restart", "start", "start"])


@pytest.mark.parametrize(
    ("conf", "nodes"),
    [
        (MOVED, everywhere()),
        (MOVED.replace(b"10.0.0.2", b"10.0.0.22"), WITHOUT_NODE3),
        (MOVED.replace(b"totem {", b"totem {\n    ip_version: ipv4"), WITHOUT_NODE3),
    ],
    ids=["the node is a member", "a member moves too", "another setting needs a restart"],
)
def test_reloads_are_not_enough(conf: bytes, nodes) -> None:
    plan = planned(conf, nodes)
    assert (plan.link_move, plan.node("node1").service_action) == (None, "restart")


async def run_move(
    plan: Plan, generations: GenerationStore, second: RolloutStatus | None
) -> tuple[Outcome, list[Plan]]:
    """Run both rollouts without nodes. Without `second`, the second one raises an error."""
    parts = []

    async def roll_out(part: Plan, _: str) -> Outcome:
        parts.append(part)
        status = RolloutStatus.DONE if part.link_move else second
        if status is None:
            raise WorkError("The disk is full", node="node3")
        if status is RolloutStatus.UNDONE:
            return Outcome(status, "Rolled back.")
        number, _ = generations.add(part.conf, GenerationNote.NODES_OUT if part.link_move else "")
        return Outcome(status, "Done.", generation=number)

    return await move_nodes(plan, plan.link_move, roll_out, generations), parts


async def test_second_rollout_continues_from_the_files_of_the_first(directory: Directory) -> None:
    plan = planned(MOVED, all_on_proxmox(WITHOUT_NODE3), PROXMOX_FACTS)
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        _, (first, second) = await run_move(plan, generations, RolloutStatus.DONE)
        assert [generation.sha256 for generation in generations.all()] == [plan.conf_sha256]
    between = sha256_of(first.conf)
    assert (first.names, first.expected_ring.total_votes, first.proxmox.config_version) == (("node1", "node2"), 2, 2)
    assert [node.conf_sha256_before for node in second.nodes] == [between, between, sha256_of(CONF)]
    assert second.proxmox.published_before == (between,)
    assert plan_from_json(plan_to_json(second), second.conf).nodes_out == ("node3",)


@pytest.mark.parametrize("second", [RolloutStatus.UNDONE, None])
async def test_directory_keeps_the_new_address_while_the_node_is_removed(directory: Directory, second) -> None:
    plan = planned(MOVED, WITHOUT_NODE3)
    directory.write_conf(CONF)
    earlier_files.replace_files(directory, (earlier_files.read_files(directory)[0], plan.conf))
    with Journal(directory) as journal:
        try:
            next_step = (await run_move(plan, GenerationStore(directory, journal), second))[0].next_step
        except WorkError as error:
            next_step = error.next_step
    earlier_files.settle(directory)
    assert "`corotui apply`" in next_step
    assert directory.read_conf() == plan.conf
    between = plan.link_move.conf
    again = planned(plan.conf, everywhere(between, names=("node1", "node2")) | {"node3": WITHOUT_NODE3["node3"]})
    assert (again.link_move, actions(again)) == (None, ["reload", "reload", "start"])
