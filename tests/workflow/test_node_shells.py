from collections.abc import Sequence
from pathlib import Path

import pytest

from corotui.cluster.events import Connection
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.errors import NodeUnreachableError
from corotui.setup.network.probing.observations import Observations
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts
from tests.support.fake_dependencies import FakeConnections
from tests.support.open_workflow import opened


class SilentNode(FakeConnections):
    """A node that accepts TCP connections but never responds."""

    attempts = 0

    async def shell(self, name: str) -> Shell:
        self.attempts += 1
        raise NodeUnreachableError("no response", node=name, stage="connect")


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    directory = Directory.create(tmp_path / "db", "db")
    directory.add_node(Node("one", "10.77.0.1"))
    return directory


async def test_connection_error_is_cached_across_operations(directory: Directory) -> None:
    connections = SilentNode()
    workflow = opened(directory, connect=connections)
    await workflow.nodes.connect()
    await workflow.nodes.discover()
    await workflow.doctor.diagnose()
    assert connections.attempts == 1
    assert [finding.code for finding in workflow.state.doctor or ()] == ["node-unreachable"]
    assert workflow.state.nodes[0].connection is Connection.FAILED


async def test_explicit_reconnect_retries_failed_node(directory: Directory) -> None:
    connections = SilentNode()
    workflow = opened(directory, connect=connections)
    for _ in range(2):
        await workflow.nodes.connect()
    assert connections.attempts == 2


async def test_node_that_cannot_run_commands_is_not_retried_by_probe(directory: Directory) -> None:
    """Such a node must count as unreachable, or `check --prove` would wait for it a second time."""
    error = NodeUnreachableError("the login shell ran no command", node="one", stage="run")
    probed: list[Shells] = []

    async def gather(shells: Shells, *, names: Sequence[str]) -> NodeResults[NodeFacts]:
        return NodeResults({"one": error})

    async def probe(shells: Shells, *_: object, **__: object) -> Observations:
        probed.append(shells)
        return Observations((), (), ())

    workflow = opened(directory, gather_facts=gather, probe=probe)
    await workflow.nodes.connect()
    await workflow.nodes.discover()
    await workflow.nodes.probe()
    assert [shells.errors for shells in probed] == [{"one": error}]
    assert workflow.unreachable_nodes == {"one": error}
