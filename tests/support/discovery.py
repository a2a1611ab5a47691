"""Replaces the network access of the cluster discovery."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any

import pytest

from corotui.cluster.model import Node, Ssh
from corotui.conf.host import parse_address
from corotui.ssh.connections import Connections
from corotui.ssh.openssh import resolve_target
from corotui.ssh.reachability import SshRoute
from corotui.stack.facts.model import NodeFacts

Query = Callable[[Node, Any], Awaitable[NodeFacts]]
"""Returns the facts of the seed. The second argument is the prompter."""


def fake_network(
    monkeypatch: pytest.MonkeyPatch,
    query: Query,
    *,
    names: Mapping[str, str] | None = None,
    closed: Collection[str] = (),
    ssh_config: str = "/dev/null",
) -> None:
    """Make `query` answer for the seed. Only `names` resolve, and all addresses but `closed` accept connections."""

    async def query_seed(connections: Connections, seed: Node) -> tuple[Node, NodeFacts]:
        return seed, await query(seed, connections._prompts._prompter)

    async def configured_target(host: str, ssh: Ssh, _: object = None) -> Any:
        return await resolve_target(host, ssh, ssh_config)

    async def find_route(host: str, ssh: Ssh) -> SshRoute:
        target = await configured_target(host, ssh)
        address = target.host if parse_address(target.host) else (names or {}).get(target.host)
        return SshRoute(target, (address,) if address else ())

    async def is_open(route: SshRoute) -> bool:
        return route.is_proxied or route.addresses[0] not in closed

    monkeypatch.setattr("corotui.workflow.discovery.query_seed", query_seed)
    monkeypatch.setattr("corotui.workflow.discovery.find_route", find_route)
    monkeypatch.setattr("corotui.cli.host.find_route", find_route)
    monkeypatch.setattr("corotui.ssh.reachability.resolve_target", configured_target)
    monkeypatch.setattr("corotui.ssh.reachability._is_open", is_open)


def answering(facts: NodeFacts) -> Query:
    """Return a query that always returns these facts."""

    async def query(*_: object) -> NodeFacts:
        return facts

    return query


def nodelist_conf(*entries: tuple[str, str]) -> str:
    """Return a corosync.conf for the cluster db. Each entry has a node's name and its address on link 0."""
    nodes = (
        f"node {{\n name: {name}\n nodeid: {number}\n ring0_addr: {address}\n}}\n"
        for number, (name, address) in enumerate(entries, 1)
    )
    return f"totem {{\n cluster_name: db\n}}\nnodelist {{\n{''.join(nodes)}}}\n"
