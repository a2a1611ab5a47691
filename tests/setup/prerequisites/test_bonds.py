"""Bond modes and LACP rates under the corosync links of Proxmox VE nodes."""

import pytest

from corotui.setup.prerequisites.bonds import bond_findings
from corotui.stack.facts.addresses import parse_interfaces
from tests.support.facts_builder import facts

IP_OUTPUT = r"""
2: eno1: <SLAVE,UP,LOWER_UP> mtu 1500 master bond0 state UP\ link/ether 02:00:00:00:00:01\ bond_slave state ACTIVE
3: bond0: <MASTER,UP,LOWER_UP> mtu 1500 master vmbr0 state UP\ link/ether 02:00:00:00:00:01\ bond {bond} \ bridge_slave
4: vmbr0: <UP,LOWER_UP> mtu 1500 state UP\ link/ether 02:00:00:00:00:01\ bridge forward_delay 0
4: vmbr0    inet 192.0.2.1/24 scope global vmbr0\ valid_lft forever preferred_lft forever
"""


def codes(bond: str, address: str = "192.0.2.1", managers: tuple[str, ...] = ("proxmox",)) -> list[str]:
    interfaces, _ = parse_interfaces(IP_OUTPUT.format(bond=bond))
    return [finding.code for finding in bond_findings({"hv1": facts("hv1", *interfaces, managers=managers)}, [address])]


@pytest.mark.parametrize(
    ("bond", "expected"),
    [
        ("mode balance-rr miimon 100", ["bond-mode"]),
        ("mode balance-alb miimon 100", ["bond-mode"]),
        ("mode 802.3ad miimon 100 lacp_active on lacp_rate slow", ["bond-lacp-slow"]),
        ("mode 802.3ad miimon 100 lacp_active on lacp_rate fast", []),
        ("mode active-backup miimon 100 lacp_active on lacp_rate slow", []),
    ],
)
def test_bond_below_a_bridge_is_checked(bond: str, expected: list[str]) -> None:
    assert codes(bond) == expected


def test_bond_is_ignored_without_a_corosync_link_or_without_proxmox() -> None:
    assert codes("mode balance-rr", address="198.51.100.1") == []
    assert codes("mode balance-rr", managers=()) == []


@pytest.mark.parametrize(("ports", "expected"), [(1, []), (2, ["info"])])
def test_possible_bond_of_open_vswitch_is_reported_as_not_checked(ports: int, expected: list[str]) -> None:
    link = r"<UP,LOWER_UP> mtu 1500 {}state UP\ link/ether 02:00:00:00:00:01\ "
    lines = [f"{2 + port}: eno{port}: {link.format('master ovs-system ')}openvswitch_slave" for port in range(ports)]
    lines += [f"5: ovs-system: {link.format('')}openvswitch", f"6: vmbr0: {link.format('')}openvswitch"]
    lines.append(IP_OUTPUT.splitlines()[-1].replace("4:", "6:"))
    interfaces, _ = parse_interfaces("\n".join(lines))
    found = bond_findings({"hv1": facts("hv1", *interfaces, managers=("proxmox",))}, ["192.0.2.1"])
    assert [finding.severity for finding in found] == expected
