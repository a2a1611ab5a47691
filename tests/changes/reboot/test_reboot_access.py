"""The nodes that corotui refuses to reboot, because it runs there or connects through them."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pytest

from corotui.cluster.model import Node, Ssh
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.access import AccessPath, read_access_path, refuse_access_paths
from tests.support.facts_builder import facts, interface
from tests.support.fake_shell import FakeShell, Reply

NAMES = ("node1", "node2", "node3")
BRIDGE = interface("docker0", "172.17.0.1/16")
FACTS = {
    name: facts(name, interface("eth0", f"10.0.0.{name[-1]}/24"), BRIDGE, hostname=name.upper(), fqdn="localhost")
    for name in NAMES
}
DIRECT = {name: AccessPath(destination=(f"{name}.example", 22), client="10.0.0.99") for name in NAMES}
THROUGH_NODE1 = replace(DIRECT["node2"], jumps=(("node1.example", 22),))


def refusals(paths: Mapping[str, AccessPath], chosen: Sequence[str] = NAMES) -> list[Refusal]:
    return list(refuse_access_paths(chosen, {**DIRECT, **paths}, FACTS))


@pytest.mark.parametrize(
    "path",
    [
        THROUGH_NODE1,
        AccessPath(jumps=(("10.0.0.1", 2222),)),
        AccessPath(jumps=(("node1", 22), ("bastion", 22))),
        AccessPath(client="10.0.0.1"),
    ],
)
def test_jump_host_is_refused_without_override(path: AccessPath) -> None:
    (refusal,) = refusals({"node2": path})
    assert (refusal.code, refusal.node, refusal.override) == ("jump-host", "node1", None)
    assert refusals({"node2": path}, ["node2", "node3"]) == []


@pytest.mark.parametrize(
    "path",
    [
        AccessPath(jumps=(("bastion", 22),), client="10.0.0.50"),
        AccessPath(jumps=(("node1.example", 2222),)),
        AccessPath(jumps=(("localhost", 2222),)),
        AccessPath(client="172.17.0.1"),
        AccessPath(client="127.0.0.1"),
        AccessPath(),
    ],
)
def test_other_routes_are_not_refused(path: AccessPath) -> None:
    assert refusals({"node2": path}) == []


def test_jump_host_of_node_that_is_not_chosen_is_refused() -> None:
    assert [refusal.code for refusal in refusals({"node2": THROUGH_NODE1}, ["node1"])] == ["jump-host"]


def test_alternative_omits_every_refused_node() -> None:
    found = refusals({"node2": THROUGH_NODE1, "node3": AccessPath(is_local=True)})
    assert [(refusal.code, refusal.node) for refusal in found] == [("jump-host", "node1"), ("own-machine", "node3")]
    for refusal in found:
        assert [name for name in NAMES if name in refusal.next_step] == ["node2"]


async def test_node_with_own_kernel_is_local() -> None:
    shell = FakeShell(lambda _request: Reply())
    assert (await read_access_path(Node("node1", "node1.example"), shell, shares_kernel=True)).is_local


@pytest.mark.parametrize(
    ("output", "client"), [(b"Welcome\nclient=10.0.0.1 40000 10.0.0.2 22\n", "10.0.0.1"), (b"\nclient=\n", "")]
)
async def test_path_has_jump_hosts_and_client(output: bytes, client: str) -> None:
    node = Node("node2", "node2.example", ssh=Ssh(port=22, jump="admin@node1.example:2222"))
    path = await read_access_path(node, FakeShell(lambda _request: Reply(output)), shares_kernel=False)
    assert path == AccessPath(False, ("node2.example", 22), (("node1.example", 2222),), client)
