"""Adding, removing, renaming and skipping nodes in a workflow on fake machines."""

from dataclasses import replace

import pytest

from corotui.changes.config.members import MemberRegistry, MemberState
from corotui.cluster.destination import NodeEntry
from corotui.cluster.model import Node
from corotui.conf.document import conf_nodes, parse
from corotui.conf.edit import remove_listed_node
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import all_overrides, approve, required_flags
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes.new_nodes import ManualStepKind
from corotui.engine.record.journal import Journal
from corotui.engine.status import RolloutStatus
from corotui.errors import PlanChangedError, UsageError
from corotui.ssh.fanout import Shells
from corotui.workflow.changes import earlier_files
from corotui.workflow.changes.earlier_files import read_files
from corotui.workflow.changes.members import free_nodeid
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.open_workflow import opened, planned_setup, recovered, rolled_out
from tests.support.rollout.approved import recover, with_flags
from tests.support.rollout.crashing_workflow import killed
from tests.support.rollout.machines import Machine, power_off
from tests.support.rollout.plan_builder import with_device
from tests.support.states import facts

pytestmark = pytest.mark.slow

Machines = dict[str, Machine]


def listed(directory: Directory) -> list[tuple[str, int | None]]:
    return [(node.name, node.nodeid) for node in conf_nodes(parse(directory.read_conf()))]


def states(directory: Directory) -> dict[str, MemberState]:
    return {record.node.name: record.state for record in MemberRegistry(directory).records()}


async def test_proposed_removal_writes_nothing_until_rollout(ring: Workflow, directory: Directory, machines) -> None:
    before = read_files(directory)
    ring.members.propose_removal("node3")
    await ring.rollout.plan()
    plan = ring.state.plan
    assert plan.members.leaving_names == ("node3",)
    assert [node.name for node in ring.state.cluster.nodes] == ["node1", "node2"]
    assert read_files(directory) == before
    ring.members.drop_proposal()
    assert [node.name for node in ring.state.cluster.nodes] == ["node1", "node2", "node3"]

    ring.members.propose_removal("node3")
    assert (await rolled_out(ring)).status is RolloutStatus.DONE
    assert listed(directory) == [("node1", 1), ("node2", 2)]
    assert not machines["node3"].running
    with Journal(directory) as journal:
        assert [run.title for run in journal.runs(1)] == ["Removal of node3"]
    assert states(directory) == {
        "node1": MemberState.MEMBER,
        "node2": MemberState.MEMBER,
        "node3": MemberState.LEFT,
    }
    assert (await rolled_out(ring)).status is RolloutStatus.NOTHING


async def test_new_nonempty_plan_clears_previous_rollout_progress(ring: Workflow) -> None:
    assert ring.state.rollout_progress is not None
    await ring.rollout.plan()
    assert ring.state.rollout_progress is not None
    ring.members.propose_removal("node3")
    await ring.rollout.plan()
    assert ring.state.rollout_progress is None


async def test_removal_works_with_empty_state_database(ring: Workflow, directory: Directory, machines) -> None:
    """state.db is new after `adopt` or after the directory is cloned."""
    await ring.close()
    for path in directory.state_dir.glob("state.db*"):
        path.unlink()
    fresh = opened(directory, machines)
    fresh.members.propose_removal("node3")
    await fresh.rollout.plan()
    assert not fresh.state.plan.refusals
    assert (await rolled_out(fresh)).status is RolloutStatus.DONE
    assert not machines["node3"].running
    assert states(directory)["node3"] is MemberState.LEFT


async def test_failed_removal_restores_directory_files(ring: Workflow, directory: Directory, machines) -> None:
    before = read_files(directory)
    machines["node3"].replace_systemctl("[ $1 = disable ] && exit 1\nexit 0")
    (machines["node3"].root / "proc" / "7" / "comm").write_text("other\n")
    ring.members.propose_removal("node3")
    with pytest.raises(Exception, match="node3"):
        await rolled_out(ring)
    assert read_files(directory) == before
    assert states(directory)["node3"] is MemberState.MEMBER
    assert [node.name for node in ring.state.cluster.nodes] == ["node1", "node2", "node3"]


@pytest.mark.parametrize("at", [("stage", "done", "node1"), ("commit", "done", "node2"), ("start", "running", "node1")])
async def test_rollback_of_killed_removal_restores_directory_files(
    at: tuple[str, str, str], ring: Workflow, directory: Directory, machines
) -> None:
    before = read_files(directory)
    known = states(directory)
    await ring.close()
    killed(directory, at, "remove", "node3")
    assert read_files(directory) != before
    later = opened(directory, machines)
    await recovered(later, undo=True)
    outcome = later.state.outcome
    assert outcome.status is RolloutStatus.UNDONE
    assert "Restored the directory" in outcome.what
    assert read_files(directory) == before
    assert states(directory) == known
    assert (await rolled_out(opened(directory, machines))).status is RolloutStatus.NOTHING
    assert machines["node3"].running


async def test_rollback_keeps_files_edited_after_interrupted_removal(
    ring: Workflow, directory: Directory, machines
) -> None:
    await ring.close()
    killed(directory, ("commit", "done", "node2"), "remove", "node3")
    directory.write_conf(directory.read_conf() + b"# mine\n")
    mine = read_files(directory)
    later = opened(directory, machines)
    await recovered(later, undo=True)
    assert "not restored" in later.state.outcome.what
    assert read_files(directory) == mine


async def test_recover_restores_files_if_removal_was_killed_before_rollout(
    ring: Workflow, directory: Directory, machines
) -> None:
    """The process was killed between writing the two files, before the journal had a run."""
    before = read_files(directory)
    ring.members.propose_removal("node3")
    edit = ring.state.member_edit
    earlier_files.replace_files(directory, (edit.cluster_toml, edit.conf))
    (directory.cluster_toml).write_bytes(before[0])
    later = opened(directory, machines)
    await recovered(later)
    assert "Restored the directory" in later.state.outcome.what
    assert read_files(directory) == before


async def test_recover_completes_killed_removal_and_keeps_new_files(
    ring: Workflow, directory: Directory, machines
) -> None:
    await ring.close()
    killed(directory, ("commit", "done", "node2"), "remove", "node3")
    written = read_files(directory)
    await recovered(opened(directory, machines))
    assert read_files(directory) == written
    assert not machines["node3"].running
    assert not list(directory.state_dir.rglob("before.json"))


async def test_files_edited_after_proposal_are_not_overwritten(ring: Workflow, directory: Directory) -> None:
    ring.members.propose_removal("node3")
    preview = await planned_setup(ring)
    directory.write_conf(directory.read_conf() + b"# mine\n")
    with pytest.raises(PlanChangedError, check=lambda error: error.parts == ("corosync.conf",)):
        await ring.fixes.execute(with_flags(preview))
    assert directory.read_conf().endswith(b"# mine\n")


async def test_node_removed_manually_from_cluster_toml_and_conf_is_stopped(
    ring: Workflow, directory: Directory, machines
) -> None:
    ring.members.propose_removal("node3")
    edit = ring.state.member_edit
    directory.cluster_toml.write_bytes(edit.cluster_toml)
    directory.write_conf(edit.conf)
    outcome = await rolled_out(opened(directory, machines))
    assert outcome.status is RolloutStatus.DONE
    assert "node3" in outcome.what
    assert not machines["node3"].running


async def test_dead_nodes_are_removed_in_one_rollout(ring: Workflow, directory: Directory) -> None:
    for name in ("node2", "node3"):
        ring.members.propose_removal(name, dead=True)
    edit = ring.state.member_edit
    assert edit.title == "Removal of node2, node3"
    assert edit.notes == (), "the intermediate two_node setting is not reported"
    assert [node.name for node in ring.state.cluster.nodes] == ["node1"]
    assert [record.node.name for record in edit.removed] == ["node2", "node3"]
    assert [node.name for node in conf_nodes(parse(edit.conf))] == ["node1"]
    assert edit.before == read_files(directory)


async def test_readded_node_gets_its_previous_nodeid(ring: Workflow, directory: Directory, machines: Machines) -> None:
    before = listed(directory)
    ring.members.propose_removal("node3")
    await rolled_out(ring)
    node = Node("node3", "10.0.0.3")
    await ring.members.propose_additions([NodeEntry(node)])
    assert (await rolled_out(ring)).status is RolloutStatus.DONE
    assert listed(directory) == before
    assert machines["node3"].running
    assert states(directory)["node3"] is MemberState.MEMBER


async def test_adding_node_suggests_qdevice_add_if_no_member_has_quorum_device_to_copy(
    ring: Workflow, directory: Directory, machines
) -> None:
    ring.members.propose_removal("node3")
    await rolled_out(ring)
    conf = with_device(directory.read_conf())
    directory.write_conf(conf)
    for name in ("node1", "node2"):
        machines[name].write("etc/corosync/corosync.conf", conf.decode())
        machines[name].write("running", conf.decode())
    ring.load()
    await ring.members.propose_additions([NodeEntry(Node("node3", "10.0.0.3"))])
    outcome = await rolled_out(ring, Override.QUORUM)  # the device does not vote, so two of four votes are present
    assert outcome.status is RolloutStatus.DONE
    (step,) = outcome.manual_steps
    assert (step.kind, step.node) == (ManualStepKind.QUORUM_DEVICE, "node3")
    assert "`corotui qdevice add arbiter`" in step.what


@pytest.mark.parametrize("dead", [False, True])
async def test_node_is_replaced_in_one_rollout(
    ring: Workflow, directory: Directory, machines: Machines, dead: bool
) -> None:
    machines["node4"] = Machine("node4", machines["node1"].root.parent / "node4")
    if dead:
        (machines["node3"].root / "running").unlink()
    await ring.members.propose_replacement("node3", NodeEntry(Node("node4", "10.0.0.4")), dead=dead)
    assert ring.state.member_edit.notes == ()  # the number of nodes is unchanged
    if dead:
        assert "node-alive" in [refusal.code for refusal in (await ring.rollout.plan()).refusals]
        power_off(machines, "node3")
    plan = await planned_setup(ring)
    assert required_flags(plan) == (("--allow-finding declared-dead",) if dead else ())
    outcome = await ring.fixes.execute(approve(plan, all_overrides(plan), prompted=False), refresh=False)
    assert outcome.status is RolloutStatus.DONE
    assert listed(directory) == [("node1", 1), ("node2", 2), ("node4", 4)]
    assert [node.name for node in directory.read_cluster().nodes] == ["node1", "node2", "node4"]
    assert machines["node4"].running
    assert not machines["node3"].running
    assert states(directory)["node3"] is (MemberState.DEAD if dead else MemberState.LEFT)


async def test_adding_node_with_wrong_addresses_is_rejected(ring: Workflow, directory: Directory, machines) -> None:
    before = read_files(directory)
    machines["node4"] = Machine("node4", machines["node1"].root.parent / "node4")
    with pytest.raises(UsageError):
        await ring.members.propose_additions(
            [NodeEntry(Node("node4", "10.0.0.4"), addresses=("10.9.0.4", "10.9.1.4", "10.9.2.4"))]
        )
    assert ring.state.member_edit is None
    assert read_files(directory) == before


@pytest.mark.parametrize(("boot_id", "cause"), [("a", "is the same machine as node2"), ("b", "node4 and node2 both")])
async def test_new_node_with_the_address_of_a_member_is_rejected(ring: Workflow, machines, boot_id, cause) -> None:
    machines["node4"] = Machine("node4", machines["node1"].root.parent / "node4")
    copy = replace(facts("node2"), node="node4", hostname="node4", boot_id=boot_id)
    use(gather_facts=gatherer(lambda name: copy if name == "node4" else replace(facts(name), boot_id="a")))
    with pytest.raises(UsageError, match=cause):
        await ring.members.propose_additions([NodeEntry(Node("node4", "10.0.0.44"), is_named=True)])
    assert ring.state.member_edit is None


async def test_failed_addition_stays_proposed(ring: Workflow, directory: Directory, machines: Machines) -> None:
    before = read_files(directory)
    machines["node4"] = Machine("node4", machines["node1"].root.parent / "node4")
    machines["node4"].write("refuses", "node4")
    await ring.members.propose_additions([NodeEntry(Node("node4", "10.0.0.4"))])
    assert (await rolled_out(ring)).status is RolloutStatus.UNDONE
    assert read_files(directory) == before
    assert ring.state.member_edit.added == ("node4",)
    (machines["node4"].root / "refuses").unlink()
    assert (await rolled_out(ring)).status is RolloutStatus.DONE
    assert ring.state.member_edit is None
    assert listed(directory)[-1] == ("node4", 4)


async def test_rename_does_not_remove_the_node(ring: Workflow, machines: Machines) -> None:
    machines["node9"] = machines["node3"]
    ring.members.propose_rename("node3", "node9")
    await ring.rollout.plan()
    plan = ring.state.plan
    assert not plan.members.leaving
    # The fake facts give node9 different addresses than node3 has.
    assert {refusal.code for refusal in plan.refusals} <= {"address-absent"}
    with pytest.raises(UsageError):
        ring.members.propose_rename("node1", "node2")


async def test_skipped_node_has_pending_change_until_next_rollout(
    ring: Workflow, directory: Directory, machines
) -> None:
    conf = directory.read_conf().replace(b"transport: knet", b"transport: knet\n    token: 4000")
    directory.write_conf(conf)
    machines["node3"].lost = True
    workflow = opened(directory, connect=FakeConnections(machines, down=["node3"]))
    with pytest.raises(UsageError):
        workflow.members.skip_nodes(["unknown"])
    workflow.members.skip_nodes(["node3"])
    outcome = await rolled_out(workflow)
    assert outcome.status is RolloutStatus.DONE, outcome
    assert "node3" in outcome.what
    pending = MemberRegistry(directory).pending_changes()
    assert [change.node for change in pending] == ["node3"]
    assert "not-up-to-date" in {finding.code for finding in (await workflow.status.query()).findings}

    assert "node3" in (await recover(Shells(dict(machines)), directory)).next_step
    machines["node3"].lost = False
    later = opened(directory, machines)
    preview = await planned_setup(later)
    assert any("node3" in warning and "generation" in warning for warning in preview.rollout.warnings)
    assert (await rolled_out(opened(directory, machines))).status is RolloutStatus.DONE
    assert not MemberRegistry(directory).pending_changes()
    assert (machines["node3"].etc / "corosync.conf").read_bytes() == directory.read_conf()


def test_free_nodeid_stays_within_knet_range() -> None:
    document = parse(b"nodelist {\nnode {\nnodeid: 1\n}\nnode {\nnodeid: 65535\n}\n}\n")
    assert free_nodeid(document, Node("new", "new"), ()) == 2


async def test_removal_of_node_that_is_only_in_cluster_toml_is_saved(
    ring: Workflow, directory: Directory, machines
) -> None:
    ring.members.propose_removal("node3")
    await rolled_out(ring)
    directory.add_node(Node("node3", "10.0.0.3"))
    directory.write_conf(directory.read_conf() + b"# not a generation\n")
    for name in ("node1", "node2"):
        (machines[name].etc / "corosync.conf").write_bytes(directory.read_conf())
    machines["node3"].lost = True
    ring.load()
    ring.members.propose_removal("node3")
    assert (await rolled_out(ring)).status is RolloutStatus.NOTHING
    assert [node.name for node in directory.read_cluster().nodes] == ["node1", "node2"]


async def test_plan_that_would_add_a_node_again_after_another_tool_removed_it_is_refused(
    ring: Workflow, machines: Machines
) -> None:
    document = parse(machines["node1"].conf)
    theirs = remove_listed_node(document, conf_nodes(document)[2]).document.data
    for name in ("node1", "node2"):
        (machines[name].etc / "corosync.conf").write_bytes(theirs)
    (await machines["node3"].run("systemctl stop corosync && rm /etc/corosync/*")).expect()
    plan = await ring.rollout.plan()
    assert [(refusal.code, refusal.override) for refusal in plan.refusals] == [("changed-on-nodes", None)]
    assert plan.changes_nothing
    ring.members.propose_removal("node3")  # agrees with the other tool
    assert not (await ring.rollout.plan()).refusals
