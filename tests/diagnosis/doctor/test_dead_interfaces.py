"""An address that is gone together with its interface's carrier, as systemd-networkd 257 leaves it."""

import re

import pytest

from corotui.cluster.finding import Finding, NewAddress, RollOut, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.diagnose import diagnose
from corotui.diagnosis.doctor.examine import examine
from corotui.errors import NodeUnreachableError
from corotui.ssh.fanout import Shells
from tests.support.recorded_evidence import CLUSTER, RecordedNode, conf_of, cut_off, findings, no_sleep, with_two_links

Nodes = dict[str, RecordedNode]
FLAGS = {
    "up": ("BROADCAST,MULTICAST,UP,LOWER_UP", "UP"),
    "unplugged": ("NO-CARRIER,BROADCAST,MULTICAST,UP", "DOWN"),
    "disabled": ("BROADCAST,MULTICAST", "DOWN"),
}
LINK = "10.77.3.{n}/24"
OFFICE = "192.168.50.{n}/24"


def port(name: str, state: str, *addresses: str, changes: int = 2, kind: str = "", master: str = "") -> tuple[str, str]:
    """Return an interface's lines of `ip` and of sysfs. `{n}` stands for the node's number."""
    flags, operstate = FLAGS[state]
    own = name.partition("@")[0]
    owner = f"master {master} " if master else ""
    details = f"\\    {kind}" if kind else ""
    hardware = "link/ether 02:c0:00:03:00:0{n} brd ff:ff:ff:ff:ff:ff"
    lines = [f"2: {name}: <{flags}> mtu 1500 qdisc noqueue {owner}state {operstate} \\    {hardware} {details}"]
    for address in addresses:
        ip, _, label = address.partition(" ")
        lines.append(f"2: {own}    inet{'6' * (':' in ip)} {ip} scope global {label or own}\\       valid_lft forever")
    return "\n".join(lines), f"{own} changes {changes}"


def plug(node: RecordedNode, *ports: tuple[str, str]) -> None:
    node.facts["addresses"] = "\n".join(["ip-oneline", *(lines for lines, _ in ports)]).format(n=node.node[-1])
    node.facts["links"] = "\n".join(line for _, line in ports)


def plug_all(nodes: Nodes, *ports: tuple[str, str]) -> None:
    for node in nodes.values():
        node.alone()
        plug(node, *ports)


async def problem_of(nodes: Nodes, conf: bytes | None = None) -> Finding:
    """Return the only problem, which must not move a link."""
    (problem,) = [finding for finding in await findings(nodes, conf=conf) if finding.role is Role.PROBLEM]
    assert not any(remedy.rolls_out for remedy in problem.remedies)
    return problem


DEAD_ENDS = {
    "card": [port("eth0", "unplugged", changes=3)],
    "address kept": [port("eth0", "unplugged", LINK, changes=3)],
    "virtual IP left": [port("eth0", "unplugged", "10.77.3.10{n}/24 eth0:vip", changes=3)],
    "bond": [
        port("eno1", "unplugged", master="eth0"),
        port("eno2", "unplugged", master="eth0"),
        port("eth0", "unplugged", kind="bond mode active-backup"),
    ],
    "VLAN": [port("eno1", "unplugged"), port("eth0@eno1", "unplugged", kind="vlan protocol 802.1Q id 7")],
    "bridge": [port("eno1", "unplugged", master="eth0"), port("eth0", "unplugged", kind="bridge")],
}
UNUSED = (port("eno9", "unplugged", changes=1), port("docker0", "unplugged", changes=6, kind="bridge"))


@pytest.mark.parametrize("name", [*DEAD_ENDS, "bridge with a guest"])
async def test_no_carrier_on_all_nodes_is_one_problem_without_a_fix(nodes: Nodes, name: str) -> None:
    with_guest = [port("eno1", "unplugged", master="eth0"), port("eth0", "up", LINK, kind="bridge")]
    plug_all(nodes, *DEAD_ENDS.get(name, with_guest), port("eth1", "up", OFFICE), *UNUSED)
    problem = await problem_of(nodes)
    assert (problem.code, problem.node, problem.place, len(problem.remedies)) == ("no-carrier", None, "eth0", 1)
    assert {item.node for item in problem.evidence} == set(nodes)
    assert problem.chosen_remedies == ()


@pytest.mark.parametrize("name", ["card", "virtual IP left", "bond", "VLAN", "bridge"])
async def test_no_carrier_on_one_node_explains_its_missing_address(nodes: Nodes, name: str) -> None:
    cut_off(nodes)
    plug(nodes["node3"], port("eno8", "unplugged", changes=9), *DEAD_ENDS[name], port("eth1", "up", OFFICE))
    problem = await problem_of(nodes)
    assert (problem.code, problem.node, problem.place, problem.certain) == ("no-carrier", "node3", "eth0", True)
    assert problem.chosen_remedies == ()


@pytest.mark.parametrize(("unplugged", "blamed"), [(["node2"], "node2"), (["node1", "node2", "node3"], None)])
async def test_second_link_without_a_carrier_is_a_warning(
    nodes: Nodes, unplugged: list[str], blamed: str | None
) -> None:
    with_two_links(nodes)
    for name, node in nodes.items():
        second = port("eth1", "unplugged") if name in unplugged else port("eth1", "up", "10.78.3.{n}/24")
        plug(node, port("eth0", "up", LINK), second, *UNUSED)
        for peer in nodes.keys() - {name}:
            if {name, peer} & {*unplugged}:
                key = f"node{peer[-1]}.link1.connected (u8) = "
                node.change("ring", "stats", f"{key}1", f"{key}0")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert (found[0].code, found[0].node, found[0].severity) == ("no-carrier", blamed, Severity.WARNING)
    assert {"address-gone", "link-down", "silent-drop"}.isdisjoint(finding.code for finding in found)


async def test_other_network_is_an_uncertain_choice_and_never_the_next_step(nodes: Nodes) -> None:
    plug_all(nodes, port("eth0", "unplugged"), port("eth1", "up", OFFICE))
    for node in nodes.values():
        del node.facts["links"]
    result = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    guidance = diagnose(result.case).guidance
    assert (guidance.finding.code, guidance.is_automatic) == ("no-carrier", False)
    (choice,) = [finding for finding in result.findings if finding.chosen_remedies]
    assert (choice.code, choice.severity, choice.certain) == ("other-addresses", Severity.INFO, False)


async def test_unused_port_does_not_explain_renumbered_nodes(nodes: Nodes) -> None:
    plug_all(nodes, port("eth0", "up", OFFICE), *UNUSED)
    problem = await problem_of(nodes)
    assert problem.code == "address-gone"
    assert "eno9" in problem.remedies[0].manual  # after a boot, a dead switch looks the same


async def test_port_that_once_had_a_carrier_does_not_hide_a_new_address(nodes: Nodes) -> None:
    cut_off(nodes)
    plug(nodes["node3"], port("eth0", "up", "10.77.3.33/24"), port("eno8", "unplugged", changes=9))
    first = (await findings(nodes))[0]
    assert first.remedies[0].action == RollOut((NewAddress("node3", 0, "10.77.3.33"),))


async def test_address_on_another_interface_of_the_same_subnet_is_not_new(nodes: Nodes) -> None:
    cut_off(nodes)
    plug(nodes["node3"], port("eth0", "up"), port("eth1", "up", "10.77.3.33/24"))
    assert (await problem_of(nodes)).code == "address-gone"


@pytest.mark.parametrize("losers", [["node3"], ["node1", "node2", "node3"]])
async def test_ssh_address_beside_the_links_address_is_not_new(nodes: Nodes, losers: list[str]) -> None:
    cut_off(nodes)
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.", "ring0_addr: 10.77.3.1")
        plug(node, port("eth0", "up", LINK, *([] if node.node in losers else ["10.77.3.1{n}/24"])))
        code, cmap = node.ring["cmap"]
        node.ring["cmap"] = (code, cmap.replace("= 10.77.3.", "= 10.77.3.1"))
    assert (await problem_of(nodes, conf_of(nodes["node1"]))).code == "address-gone"


@pytest.mark.parametrize("address", ["10.77.3.100/24 eth0:vip", "10.77.3.100/32"])
async def test_virtual_ip_is_not_offered_as_the_nodes_address(nodes: Nodes, address: str) -> None:
    cut_off(nodes)
    plug(nodes["node3"], port("eth0", "up", address))
    assert (await problem_of(nodes)).code == "address-gone"
    assert "10.77.3.100" not in repr([finding.remedies for finding in await findings(nodes)])


async def test_disabled_interface_is_brought_up_with_its_ipv6_address(nodes: Nodes) -> None:
    cut_off(nodes)
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.", "ring0_addr: fd00::")
        code, cmap = node.ring["cmap"]
        node.ring["cmap"] = (code, cmap.replace("= 10.77.3.", "= fd00::"))
        plug(node, port("eth0", "up", LINK, "fd00::{n}/64"))
    plug(nodes["node3"], port("eth0", "disabled", OFFICE))  # the kernel keeps only the IPv4 addresses
    problem = await problem_of(nodes, conf_of(nodes["node1"]))
    assert (problem.code, problem.node) == ("interface-down", "node3")
    assert problem.remedies[0].commands == ("ip link set dev eth0 up", "ip addr replace fd00::3/64 dev eth0")


async def test_name_in_the_nodelist_is_not_blamed_for_a_lost_carrier(nodes: Nodes) -> None:
    cut_off(nodes)
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.", "ring0_addr: node")
        code, cmap = node.ring["cmap"]
        node.ring["cmap"] = (code, re.sub(r"(ring0_addr \(str\) = )10.77.3.", r"\1node", cmap))
    plug(nodes["node3"], port("eth0", "unplugged"), port("eth1", "up", OFFICE))
    assert (await problem_of(nodes, conf_of(nodes["node1"]))).code == "no-carrier"


async def test_survivor_that_has_lost_its_carrier_is_not_taken_for_renumbered(nodes: Nodes) -> None:
    nodes["node1"].alone()
    plug(nodes["node1"], port("eth0", "unplugged"), port("eth1", "up", OFFICE))
    for name in ("node2", "node3"):
        nodes[name].error = NodeUnreachableError("no route to host", node=name, stage="connect")
    found = await findings(nodes)
    assert "address-gone" not in [finding.code for finding in found]
    assert any(remedy.pacemaker_change for finding in found for remedy in finding.remedies)
