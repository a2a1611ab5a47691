"""Copying the nodes' corosync.conf into the directory, and undoing that."""

from pathlib import Path

import pytest

from corotui.changes.config.baseline import read_baseline
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal
from corotui.monitor.changes.outside import Baseline, Nodelist, find_outside_changes
from corotui.stack.facts.model import Corosync, File, NodeFacts
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.workflow.changes.earlier_files import read_files
from corotui.workflow.imported_nodes import candidate_nodes
from corotui.workflow.new_directory import record_found_conf
from corotui.workflow.peer_hosts import listed_nodes
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.fake_shell import FakeShell, Reply
from tests.support.open_workflow import opened
from tests.support.states import NAMES, facts

OURS = b"totem {\n version: 2\n token: 3000\n}\n"
THEIRS = b"# by pcs \xff\r\ntotem {\n version: 2\n token: 5000 \n}"


@pytest.fixture
def path(directory: Directory) -> Path:
    directory.write_conf(OURS)
    return directory.corosync_conf


def set_node_files(*files: bytes | None, down: tuple[str, ...] = ()) -> None:
    held = dict(zip(NAMES, (file and file.decode("latin-1") for file in files), strict=True))
    use(connect=FakeConnections(down=down), gather_facts=gatherer(lambda name: facts(name, conf=held[name])))


def test_pull_copies_conf_from_node_exactly_and_can_be_undone(run: CommandLine, path: Path) -> None:
    set_node_files(THEIRS, THEIRS, None)  # node3 has no file yet
    output = run("pull", path.parent).out
    assert all(value in output for value in ("totem.token", "3000", "5000"))
    assert path.read_bytes() == THEIRS
    set_node_files(THEIRS, THEIRS, THEIRS)
    assert run.json("pull", path.parent)["changed"] is False
    assert opened(Directory.open(path.parent)).edit.undo_conf()
    assert path.read_bytes() == OURS


def test_pull_requires_source_node_if_conf_differs_between_nodes(run: CommandLine, path: Path) -> None:
    set_node_files(OURS, THEIRS, OURS)
    error = run("pull", path.parent, code=4).err
    assert all(value in error for value in ("node1 and node3", "node2", "--from"))
    assert path.read_bytes() == OURS
    run("pull", path.parent, "--from", "node2")
    assert path.read_bytes() == THEIRS


@pytest.mark.parametrize(
    ("arguments", "files", "down", "code"),
    [
        ((), (THEIRS, THEIRS, THEIRS), ("node2",), 3),
        (("--from", "node1"), (THEIRS, OURS, OURS), ("node2",), 0),
        (("--from", "node2"), (THEIRS, OURS, OURS), ("node2",), 3),
        (("--from", "other"), (THEIRS, THEIRS, THEIRS), (), 2),
        ((), (None, None, None), (), 1),
    ],
)
def test_pull_exit_code_reflects_unreachable_nodes_and_missing_files(
    run: CommandLine, path: Path, arguments: tuple[str, ...], files: tuple[bytes, ...], down: tuple[str, ...], code: int
) -> None:
    set_node_files(*files, down=down)
    run("pull", path.parent, *arguments, code=code)
    assert path.read_bytes() == (THEIRS if code == 0 else OURS)


def listing(*numbers: int, version: int = 0) -> bytes:
    """Return a corosync.conf for the nodes with these numbers."""
    entries = "".join(f"node {{\nname: node{n}\nnodeid: {n}\nring0_addr: 10.77.0.{n}\n}}\n" for n in numbers)
    return f"totem {{\nversion: 2\nconfig_version: {version}\n}}\nnodelist {{\n{entries}}}\n".encode()


@pytest.fixture
def adopted(directory: Directory) -> Directory:
    directory.write_conf(listing(1, 2, 3))
    record_found_conf(directory, listing(1, 2, 3))
    return directory


def names_in(directory: Directory) -> list[str]:
    return [node.name for node in directory.read_cluster().nodes]


@pytest.mark.parametrize(("left_behind", "down"), [(None, ()), (listing(1, 2, 3), ()), (None, ("node3",))])
def test_pull_removes_node_that_another_tool_removed(
    run: CommandLine, adopted: Directory, left_behind: bytes | None, down: tuple[str, ...]
) -> None:
    set_node_files(listing(1, 2), listing(1, 2), left_behind, down=down)
    if down:
        assert "corotui pull" in run("plan", adopted.path, code=4).err
    pulled = run.json("pull", adopted.path)
    assert (pulled["removed"], pulled["added"], pulled["replaced_edit"]) == (["node3"], [], False)
    assert names_in(adopted) == ["node1", "node2"]
    assert read_baseline(adopted).synced == Nodelist.of(listing(1, 2))


@pytest.mark.parametrize("answers_as", ["node4", "node9"])
async def test_pull_adds_node_that_another_tool_added_and_can_be_undone(
    adopted: Directory, monkeypatch: pytest.MonkeyPatch, answers_as: str
) -> None:
    async def gather_facts(_: object) -> object:
        return facts(answers_as)

    shells = {name: FakeShell(lambda _: Reply(), name) for name in (*NAMES, "node4")}
    on_nodes = gatherer(lambda name: facts(name, conf=listing(1, 2, 3, 4).decode()))
    monkeypatch.setattr("corotui.workflow.pull.gather_facts", gather_facts)
    before = read_files(adopted)
    workflow = opened(adopted, shells, gather_facts=on_nodes)
    plan = await workflow.pull.plan()
    assert [bool(new.problem) for new in plan.added] == [answers_as != "node4"]
    written = workflow.pull.execute(plan)
    assert names_in(adopted) == [*NAMES, "node4"]
    workflow.pull.undo(plan, written)
    assert read_files(adopted) == before


def test_pull_reports_that_it_replaced_a_local_edit(run: CommandLine, adopted: Directory) -> None:
    adopted.write_conf(listing(1, 2, 3) + b"# edited\n")
    adopted.add_node(Node("spare", "10.77.0.9"))
    set_node_files(*[listing(1, 2, 3)] * 3)
    assert run.json("pull", adopted.path, "--from", "node1")["replaced_edit"] is True
    assert names_in(adopted) == [*NAMES, "spare"]


@pytest.mark.parametrize(
    ("host", "expected"),
    [("10.77.0.1", "10.77.0.4"), ("node1.mgmt.example", "node4.mgmt.example"), ("192.0.2.1", "node4")],
)
def test_address_of_imported_node_follows_that_of_its_peers(host: str, expected: str) -> None:
    nodelist = Nodelist.of(listing(1, 4))
    candidates = candidate_nodes(nodelist.entries[1], [Node("node1", host)], nodelist, {}, [], {"node1"})
    assert (candidates[0].name, candidates[0].host) == ("node4", expected)


@pytest.mark.parametrize(
    ("local", "synced", "on_nodes", "added", "removed"),
    [
        ((1, 2, 3), (1, 2, 3), listing(1, 2, 4), ["node4"], ["node3"]),
        ((1, 2, 4), (1, 2, 3), listing(1, 2, 3), [], []),  # a local edit
        ((1, 2), (1, 2, 3), listing(1, 2), [], []),
        ((1, 2, 3), None, listing(1, 2), [], []),
        ((1, 2, 3), None, listing(1, 2, version=1), [], ["node3"]),
        ((1, 2, 3), (1, 2, 3), listing(7, 8), [], []),  # another cluster
    ],
)
def test_changes_on_nodes_are_told_apart_from_local_edits(
    local: tuple[int, ...], synced: tuple[int, ...] | None, on_nodes: bytes, added: list[str], removed: list[str]
) -> None:
    baseline = Baseline(Nodelist.of(listing(*local)), synced and Nodelist.of(listing(*synced)))
    changes = find_outside_changes(Nodelist.of(on_nodes), baseline)
    assert ([entry.name for entry in changes.added], [entry.name for entry in changes.removed]) == (added, removed)


def test_proxmox_nodes_are_reached_at_their_management_addresses() -> None:
    conf = listing(1, 4)
    corosync = Corosync(conf=conf.decode(), conf_file=File("", len(conf), 0o644, "root", "root"))
    pmxcfs = Pmxcfs(PmxcfsState.OK, addresses={"node1": "192.0.2.1", "node4": "192.0.2.4"})
    facts = NodeFacts("node1", 1.0, hostname="node1", corosync=corosync, pmxcfs=pmxcfs)
    seed = Node("node1", "192.0.2.1")
    nodelist = Nodelist.of(conf)
    assert (
        candidate_nodes(nodelist.entries[1], [seed], nodelist, {"node1": facts}, [], {"node1"})[0].host == "192.0.2.4"
    )
    assert [node.hosts[0] for node in listed_nodes(nodelist.entries, seed, facts)] == ["192.0.2.1", "192.0.2.4"]


@pytest.mark.parametrize(("third", "code"), [(1, 0), (9, 4)], ids=["missed a change", "has a newer file"])
def test_pull_takes_the_newer_file_of_the_majority(run: CommandLine, path: Path, third: int, code: int) -> None:
    files = [b"totem {\n version: 2\n config_version: %d\n}\n" % number for number in (5, 5, third)]
    set_node_files(*files)
    run("pull", path.parent, code=code)
    assert path.read_bytes() == (OURS if code else files[0])


def test_node_that_an_unfinished_change_of_addresses_has_removed_is_no_outside_change(adopted: Directory) -> None:
    on_nodes = Nodelist.of(listing(1, 2))
    assert find_outside_changes(on_nodes, read_baseline(adopted)).removed
    with Journal(adopted) as journal:
        journal.begin("Temporary removal", {"generation": 2, "nodes_out": ["node3"]})
    assert not find_outside_changes(on_nodes, read_baseline(adopted))
