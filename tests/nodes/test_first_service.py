"""From bare nodes to an address that has moved, with the console's keys only."""

import json
from ipaddress import ip_address

import pytest

from corotui.changes.actions.address_check import place_address
from corotui.changes.actions.address_reach import check_reach
from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui, on_all, refusal_codes
from tests.support.nodes.doctor import opened
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import inside
from tests.support.terminal import terminal

pytestmark = pytest.mark.nodes

DROP_ARP = (
    "nft 'add table arp spoofing; add chain arp spoofing out {{ type filter hook output priority 0; }}; "
    "add rule arp spoofing out arp saddr ip {address} drop'"
)
LAYOUTS = {
    # The wider route of a router has the lower metric.
    "fd01::200/64": "ip addr add fd01::$n/64 dev eth0 nodad; ip route add fd01::/16 via fe80::1 dev eth0 metric 100",
    # The subnet's route is only in a policy table.
    "10.99.2.200/24": "ip addr add 10.99.2.$n/24 dev eth0 noprefixroute; ip route add 10.99.2.0/24 dev eth0 table 9",
    # DHCPv6 has assigned a /128.
    "fd04::200/64": "ip addr add fd04::$n/128 dev eth0 nodad; ip route add fd04::/64 dev eth0 proto ra",
}


def choose_pacemaker(practice: PracticeCluster) -> None:
    path = practice.directory / "cluster.toml"
    path.write_text(path.read_text().replace("[install]\n", "[install]\npacemaker = true\n"))


def test_trial_ends_with_an_address_that_has_moved(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2)
    choose_pacemaker(practice)
    assert corotui("apply", practice.directory, "--yes").returncode == 0
    gateway = ip_address(inside(practice, "node1", "ip route show default").split()[2])
    with terminal(str(practice.directory)) as ui:
        ui.wait_for("press Z")
        ui.press("Z")
        ui.wait_for("y Yes")
        ui.answer("y")
        ui.wait_for("to add a floating address")
        ui.press("\r")
        ui.wait_for("Show the plan")
        ui.press(f"\x15{gateway}\r")
        ui.wait_for("Another machine has")
        ui.press(f"\x15{gateway - 100}\r")
        ui.wait_for("y Yes")
        ui.answer("y")
        ui.wait_for("to move addr")
        before = on_all(practice, f"ip -o address show to {gateway - 100}")
        on_all(practice, DROP_ARP.format(address=gateway - 100))
        ui.press("\r")
        ui.wait_for("y Yes")
        ui.answer("y")
        ui.wait_for("The set-up is not complete")
        on_all(practice, "nft delete table arp spoofing")
        ui.press("\r")
        ui.wait_for("The set-up is complete")
    after = on_all(practice, f"ip -o address show to {gateway - 100}")
    assert sorted((bool(before[node]), bool(after[node])) for node in before) == [(False, True), (True, False)]


async def test_agents_of_two_releases_start_a_placed_address_that_the_other_node_reaches(practice_factory) -> None:
    practice = practice_factory(nodes=2, pacemaker=True, release="trixie,bookworm")
    async with opened(practice) as shells:
        for text, layout in LAYOUTS.items():
            for number in (1, 2):
                inside(practice, f"node{number}", f"n={number}; {layout}")
            ip, _, prefix = text.partition("/")
            placed = await place_address(ip, shells)
            assert (placed.nic, placed.cidr_netmask) == ("eth0", prefix)
            parameters = " ".join(f"OCF_RESKEY_{name}={value}" for name, value in placed.parameters.items())
            agent = f"OCF_ROOT=/usr/lib/ocf {parameters} /usr/lib/ocf/resource.d/heartbeat/IPaddr2"
            for node in ("node1", "node2", "node1"):  # a node must keep its route after a stop
                inside(practice, node, f"{agent} start >/dev/null 2>&1")
                assert (await check_reach(ip_address(ip), node, shells)).is_reached
                inside(practice, node, f"{agent} stop")
        # Without `nic`, the agent of Debian 13 takes the router's address for the interface.
        inside(practice, "node1", "ip addr add fd01:5::1/64 dev eth0 nodad")
        inside(practice, "node2", "ip link add lan link eth0 up type macvlan; ip addr add fd01:5::2/64 dev lan nodad")
        assert (await place_address("fd01:5::200", shells)).code == "address-lookup-failed"


def test_held_package_and_mixed_releases_stop_the_installation(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2, release="trixie,bookworm")
    choose_pacemaker(practice)
    inside(practice, "node1", "apt-get -qq update; apt-mark hold libknet1t64")
    assert refusal_codes("apply", practice.directory) == ["package-unavailable"]
    findings = json.loads(corotui("check", practice.directory, "--json").stdout)["findings"]
    (held,) = [finding for finding in findings if finding["code"] == "package-unavailable"]
    assert "apt-mark unhold libknet1t64" in held["remedies"][0]["manual"]
    inside(practice, "node1", "apt-mark unhold libknet1t64")
    assert refusal_codes("apply", practice.directory) == ["pacemaker-releases-differ"]


def test_resources_of_an_earlier_cluster_stop_the_set_up_until_they_are_set_aside(practice_factory) -> None:
    practice = practice_factory(nodes=2)
    choose_pacemaker(practice)
    cib = '<cib><nodes><node id="7" uname="old"/></nodes><primitive class="ocf" id="db" type="Dummy"/></cib>'
    inside(practice, "node2", f"mkdir -p /var/lib/pacemaker/cib; echo '{cib}' >/var/lib/pacemaker/cib/cib.xml")
    assert refusal_codes("apply", practice.directory)[0] == "pacemaker-old-resources"
    findings = json.loads(corotui("check", practice.directory, "--json").stdout)["findings"]
    (old,) = [finding for finding in findings if finding["code"] == "pacemaker-old-resources"]
    inside(practice, old["node"], old["remedies"][0]["manual"].split("`")[1])
    assert corotui("apply", practice.directory, "--yes").returncode == 0
