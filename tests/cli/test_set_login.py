"""`corotui set-login --moved`."""

import pytest

from corotui.changes.config.members import MemberRegistry
from corotui.directory.directory import Directory
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.states import NAMES


def test_moved_node_gets_its_new_host_and_the_old_one_is_recorded(run: CommandLine, directory: Directory) -> None:
    use(connect=FakeConnections(down=NAMES))
    before = directory.read_cluster()
    run("set-login", directory.path, "--moved", "node2=192.0.2.22", code=3)
    after = directory.read_cluster()
    assert [node.host for node in after.nodes] == [before.nodes[0].host, "192.0.2.22", before.nodes[2].host]
    assert [record.node for record in MemberRegistry(directory).records()] == [before.nodes[1]]


@pytest.mark.parametrize("argument", ["node2", "node2=", "=192.0.2.2", "node2=ADDRESS", "other=192.0.2.2", "node2=a b"])
def test_invalid_move_changes_nothing(run: CommandLine, directory: Directory, argument: str) -> None:
    before = directory.cluster_toml.read_bytes()
    run("set-login", directory.path, "--moved", "node1=192.0.2.1", "--moved", argument, code=2)
    assert directory.cluster_toml.read_bytes() == before


def test_two_nodes_cannot_get_the_same_host(run: CommandLine, directory: Directory) -> None:
    before = directory.cluster_toml.read_bytes()
    run("set-login", directory.path, "--moved", "node1=192.0.2.1", "--moved", "node2=192.0.2.1", code=2)
    assert directory.cluster_toml.read_bytes() == before
