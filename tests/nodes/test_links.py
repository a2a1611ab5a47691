"""Tests for link proposals and name resolution on real nodes, using `ip link add` and /etc/hosts."""

from collections.abc import Iterator

import pytest

from corotui.practice import PracticeCluster
from corotui.setup.network.findings import findings
from corotui.setup.network.model import LinkProposal
from corotui.setup.network.proposals import propose_links
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.shells import facts_of, run_remedies_twice, shells_to

pytestmark = pytest.mark.nodes

RESTORE = """
cat /run/hosts.kept >/etc/hosts; rm -f /run/hosts.kept /etc/hosts.corotui
for name in br9 vx9 mv9 cable9; do ip link del $name 2>/dev/null || true; done
ip addr del 10.205.0.7/32 dev eth0 2>/dev/null || true
"""
# Adds the virtual IP before the node's own address, so that the kernel does not mark it as secondary.
ADD_VIRTUAL_IP = """
default=$(ip route show default)
ip addr del {own} dev eth0
ip addr add {movable} dev eth0 label eth0:vip
ip addr add {own} dev eth0
[ -z "$default" ] || ip route replace $default
"""
REMOVE_VIRTUAL_IP = """
default=$(ip route show default)
ip addr flush dev eth0 to {movable}
ip addr replace {own} dev eth0
[ -z "$default" ] || ip route replace $default
"""


@pytest.fixture
def cluster(practice: PracticeCluster) -> Iterator[PracticeCluster]:
    """The shared cluster. Interfaces, addresses and /etc/hosts are restored after the test."""
    on_all(practice, "cp -p /etc/hosts /run/hosts.kept")
    yield practice
    on_all(practice, RESTORE)


def add_virtual_interfaces(cluster: PracticeCluster) -> None:
    """Add interfaces that share a subnet on all nodes but are not suitable as a second link."""
    for number, node in enumerate(cluster.nodes, 1):
        inside(
            cluster,
            node.name,
            f"ip link add br9 type bridge; ip link set br9 up; ip addr add 10.201.0.{number}/24 dev br9; "
            "ip link add vx9 type vxlan id 9 dev eth0 group 239.9.9.9 dstport 4789; ip link set vx9 up; "
            f"ip addr add 10.202.0.{number}/24 dev vx9; "
            f"ip link add mv9 link eth0 type macvlan; ip link set mv9 up; ip addr add 10.203.0.{number}/24 dev mv9; "
            f"ip link add cable9 type veth peer name far9; ip link set cable9 up; "
            f"ip addr add 10.204.0.{number}/24 dev cable9",
        )


async def links_of(cluster: PracticeCluster) -> dict[str, LinkProposal]:
    async with shells_to(cluster) as shells:
        return {str(link.network): link for link in propose_links(await facts_of(shells))}


async def test_virtual_interfaces_are_not_recommended_as_second_link(cluster: PracticeCluster) -> None:
    add_virtual_interfaces(cluster)
    links = await links_of(cluster)
    assert [link.recommended for link in links.values()].count(True) == 1
    assert not links["10.201.0.0/24"].usable
    assert "bridge" in links["10.201.0.0/24"].reason
    (recommended,) = (link for link in links.values() if link.recommended)
    for network in ("10.202.0.0/24", "10.203.0.0/24"):
        assert str(recommended.network) in links[network].reason
        assert links[network].endpoints[0].wires == recommended.endpoints[0].wires
    assert links["10.204.0.0/24"].endpoints[0].carrier is False
    assert "cable9" in links["10.204.0.0/24"].reason
    assert "carrier" in links["10.204.0.0/24"].reason
    description = links["10.202.0.0/24"].endpoints[0].what
    assert "vxlan" in description.lower()
    assert "eth0" in description


async def test_missing_carrier_and_disabled_interface_have_different_findings(cluster: PracticeCluster) -> None:
    add_virtual_interfaces(cluster)
    inside(cluster, "node2", "ip link set cable9 down")
    async with shells_to(cluster) as shells:
        found = findings(await facts_of(shells))
    by_node = {
        finding.node: (finding.code, finding.remedies[0].is_automatic) for finding in found if finding.place == "cable9"
    }
    assert by_node == {
        "node1": ("no-carrier", False),
        "node2": ("interface-down", True),
        "node3": ("no-carrier", False),
    }


async def test_virtual_ip_is_not_used_as_link_address(cluster: PracticeCluster) -> None:
    host = cluster.node("node1").host
    own = inside(cluster, "node1", "ip -4 -o addr show dev eth0 | awk '{ print $4 }'").split()[0]
    movable = f"{host.rpartition('.')[0]}.250/{own.partition('/')[2]}"
    inside(cluster, "node1", ADD_VIRTUAL_IP.format(own=own, movable=movable))
    try:
        link = next(link for link in (await links_of(cluster)).values() if link.recommended)
        assert link.addresses()["node1"] == host
        assert "eth0:vip" in "; ".join(link.notes)
    finally:
        inside(cluster, "node1", REMOVE_VIRTUAL_IP.format(own=own, movable=movable))


async def test_wrong_entry_in_etc_hosts_is_fixed_and_the_file_is_backed_up(cluster: PracticeCluster) -> None:
    inside(cluster, "node1", "sed -i '/node2/d' /etc/hosts; echo '192.0.2.9 node2' >>/etc/hosts")
    before = inside(cluster, "node1", "cat /etc/hosts")
    async with shells_to(cluster) as shells:
        found = findings(await facts_of(shells))
        assert [(finding.code, finding.node, finding.place) for finding in found] == [("name-wrong", "node1", "node2")]
        await run_remedies_twice(shells, found)
        assert findings(await facts_of(shells)) == ()
    inside(cluster, "node1", "cp /etc/hosts.corotui /etc/hosts")
    assert inside(cluster, "node1", "cat /etc/hosts") == before


async def test_peer_name_that_resolves_to_loopback_is_fixed(cluster: PracticeCluster) -> None:
    inside(cluster, "node3", "sed -i '/node1/d' /etc/hosts; echo '127.0.1.1 node1' >>/etc/hosts")
    async with shells_to(cluster) as shells:
        found = findings(await facts_of(shells))
        assert [(finding.code, finding.node, finding.place) for finding in found] == [
            ("peer-on-loopback", "node3", "node1")
        ]
        await run_remedies_twice(shells, found)
        assert findings(await facts_of(shells)) == ()


async def test_duplicate_address_is_reported(cluster: PracticeCluster) -> None:
    for node in ("node1", "node2"):
        inside(cluster, node, "ip addr add 10.205.0.7/32 dev eth0")
    async with shells_to(cluster) as shells:
        found = findings(await facts_of(shells))
    assert [(finding.code, finding.place) for finding in found] == [("address-twice", "10.205.0.7")]
