"""Tests for the metadata of fence agents."""

import pytest

from corotui.errors import UsageError, WorkError
from corotui.stack.power.metadata import AgentParameter, fetch_installed_agents, fetch_metadata, parse_metadata
from tests.support.fence_agents import AGENT, METADATA, MockNodes


async def test_metadata_has_typed_parameters(nodes: MockNodes) -> None:
    metadata = await fetch_metadata(nodes.shell("node1"), AGENT)
    assert metadata is not None
    assert metadata.parameter("ip") == AgentParameter("ip", is_required=True, obsoletes="ipaddr")
    assert metadata.parameter("method") == AgentParameter("method", "", "select", "onoff", ("onoff", "cycle"))
    assert metadata.parameter("plug") == AgentParameter("plug", "The plug")
    assert [item.name for item in metadata.parameters if item.is_deprecated] == ["ipaddr"]
    assert {item.name: item.script for item in metadata.parameters if item.is_secret} == {"password": "password_script"}
    assert metadata.actions == ("on", "status", "list")
    assert not metadata.needs_unfencing


def test_automatic_power_on_means_unfencing() -> None:
    metadata = parse_metadata(AGENT, METADATA.replace('automatic="0"', 'automatic="1"'))
    assert metadata is not None
    assert metadata.needs_unfencing


async def test_missing_agent_has_no_metadata_and_broken_agent_raises(nodes: MockNodes) -> None:
    assert await fetch_metadata(nodes.shell("node1"), "fence_other") is None
    nodes.install("node1", metadata="Traceback")
    with pytest.raises(WorkError):
        await fetch_metadata(nodes.shell("node1"), AGENT)


@pytest.mark.parametrize("name", ["fence_ack_manual", "fence_virtd", "true", "fence_a/b", "fence_a b"])
async def test_other_programs_are_not_run(name: str, nodes: MockNodes) -> None:
    with pytest.raises(UsageError):
        await fetch_metadata(nodes.shell("node1"), name)
    assert not nodes.commands


async def test_installed_agents_omit_other_programs(nodes: MockNodes) -> None:
    nodes.stub("node1", "fence_ack_manual", "exit 1")
    assert await fetch_installed_agents(nodes.shell("node1")) == (AGENT,)
