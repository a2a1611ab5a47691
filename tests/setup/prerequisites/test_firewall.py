"""Evaluation of firewall rule sets in the tools' output formats, including recorded nft output."""

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.finding import Severity
from corotui.setup.prerequisites import firewalls
from corotui.setup.prerequisites.firewalls import FirewallBlock, find_blocks
from corotui.stack.facts.model import Corosync, Firewall, NodeFacts
from tests.support.assertions import assert_never_raises
from tests.support.facts_builder import facts, interface

BASE = """table inet filter {{
	chain input {{
		type filter hook input priority filter; policy {policy};
{rules}	}}
}}
# rc 0"""
FIXTURES = Path(__file__).parents[2] / "fixtures" / "facts"
STATEFUL = ("ct state established,related accept", 'iif "lo" accept', "tcp dport 22 accept")


def nft(*rules: str, policy: str = "accept") -> Firewall:
    return Firewall("nftables", True, BASE.format(policy=policy, rules="".join(f"\t\t{rule}\n" for rule in rules)))


def cluster(*active_firewalls: Firewall, version: str = "3.1.7") -> dict[str, NodeFacts]:
    def one(number: int, *active_firewalls: Firewall) -> NodeFacts:
        return facts(
            f"node{number}",
            interface("eth0", f"10.77.0.{number}/24"),
            firewalls=active_firewalls,
            corosync=Corosync(version, "/usr/sbin/corosync"),
        )

    return {"node1": one(1, *active_firewalls), "node2": one(2), "node3": one(3)}


def blocks_for(*active_firewalls: Firewall) -> tuple[FirewallBlock, ...]:
    return find_blocks("node1", cluster(*active_firewalls))


@pytest.mark.parametrize(
    "rules",
    [
        ("udp dport 5405 accept", "drop"),
        ("udp dport { 5404, 5405 } accept", "drop"),
        ("udp dport 5404-5412 counter packets 3 bytes 90 accept", "drop"),
        ("ip saddr 10.77.0.0/24 accept", "drop"),
        ("ip saddr { 10.77.0.2, 10.77.0.3 } udp dport 5405 accept", "drop"),
        ('iifname "eth0" accept', "drop"),
        ('iifname "eth*" meta l4proto udp accept', "drop"),
        ("ip protocol udp accept", "drop"),
        ("ct state { established, new } accept", "drop"),
        ("udp dport netsupport accept", "drop"),
        ("tcp dport 5405 drop",),
        ('iifname != "eth0" drop',),
        ("ip saddr 192.168.0.0/16 drop",),
        ("udp dport != 5405 drop",),
        ('log prefix "drop " counter packets 0 bytes 0',),
    ],
)
def test_nftables_rules_that_allow_cluster_traffic_are_not_reported(rules: tuple[str, ...]) -> None:
    assert blocks_for(nft(*rules)) == ()


@pytest.mark.parametrize(
    "rules",
    [
        ("udp dport 5405 drop",),
        ("udp dport 5405 counter packets 42 bytes 3360 drop",),
        ("meta l4proto udp udp dport 5404-5406 reject with icmp port-unreachable",),
        ("ip saddr 10.77.0.0/24 drop",),
        ('iif "eth0" udp dport { 53, 5405 } drop',),
        ("ip saddr != 192.168.0.0/16 drop",),
        ("udp dport 5405 drop", "udp dport 5405 accept"),
        ('log prefix "ring accept" drop',),
        ("udp dport vmap { 53 : accept, 5405 : drop }",),
    ],
)
def test_unconditional_drop_is_reported_as_certainly_blocking(rules: tuple[str, ...]) -> None:
    (found,) = blocks_for(nft(*rules))
    assert found.certain
    assert not found.replies_pass
    assert found.location == "nftables chain inet filter input"


@pytest.mark.parametrize(
    "rules",
    [
        ("ip saddr @bad drop",),
        ("ip saddr 10.77.0.2 drop",),
        ("numgen random mod 100 < 30 drop",),
        ("udp dport 5405 meta length > 1400 drop",),
        ("udp dport vmap @fates",),
        ("udp dport 5405 limit rate over 10/second drop",),
    ],
)
def test_conditional_drop_is_reported_as_possibly_blocking(rules: tuple[str, ...]) -> None:
    (found,) = blocks_for(nft(*rules))
    assert not found.certain


@pytest.mark.parametrize(
    ("elements", "rule", "certain"),
    [
        ("", "ip saddr @s drop", []),
        ("192.0.2.1", "ip saddr @s drop", []),
        ("192.0.2.1-192.0.2.9", "ip saddr @s drop", []),
        ("10.77.0.1-10.77.0.3", "ip saddr @s drop", [True]),
        (
            "10.77.0.2 timeout 1h expires 59m1s,\n\t\t\t     10.77.0.3 counter packets 1 bytes 9",
            "ip saddr @s drop",
            [True],
        ),
        ('"eth0"', "iifname @s drop", [True]),
        ("5405 : drop", "udp dport vmap @s", [True]),
        ("udp . 5405", "meta l4proto . th dport @s drop", [False]),
    ],
)
def test_nftables_named_set_is_expanded(elements, rule, certain):
    named = f"\tset s {{\n\t\ttype ipv4_addr\n{elements and f'elements = {{ {elements} }}'}\n\t}}\n\tchain"
    firewall = nft(rule)
    found = blocks_for(replace(firewall, rules=firewall.rules.replace("\tchain", named)))
    assert [(block.certain, block.rule) for block in found] == [(is_certain, rule) for is_certain in certain]


def test_firewall_that_blocks_ipv4_and_ipv6_is_reported_once() -> None:
    nodes = cluster(*front_end_rules("ufw", "ufw-0.36.2.txt"))
    for number, node in enumerate(nodes, 1):
        nodes[node] = facts(
            node, interface("eth0", f"10.77.0.{number}/24", f"fd00::{number}/64"), firewalls=nodes[node].firewalls
        )
    (found,) = find_blocks("node1", nodes)
    assert found.ports == (5405,)


def test_stateful_firewall_with_drop_policy_allows_only_replies() -> None:
    (found,) = blocks_for(nft(*STATEFUL, policy="drop"))
    assert found.certain
    assert found.replies_pass
    assert found.rule == "policy drop"
    (mapped,) = blocks_for(nft("ct state vmap { established : accept, invalid : drop }", policy="drop"))
    assert mapped.replies_pass


@pytest.mark.parametrize("keyword", ["goto", "jump"])
def test_firewall_policy_applies_if_no_rule_in_called_chain_matches(keyword: str) -> None:
    services = "\tchain svc {\n\t\ttcp dport 22 accept\n\t}\n"
    base = nft(f"{keyword} svc", policy="drop")
    firewall = replace(base, rules=base.rules.replace("\tchain input", services + "\tchain input", 1))
    (found,) = blocks_for(firewall)
    assert (found.certain, found.rule) == (True, "policy drop")


def test_severity_of_stateful_firewall_depends_on_transport() -> None:
    def severities(firewall: Firewall, version: str) -> list[Severity]:
        return [found.severity for found in firewalls.findings(cluster(firewall, version=version))]

    stateful = nft(*STATEFUL, policy="drop")
    assert severities(stateful, "3.1.7") == [Severity.WARNING]
    assert severities(stateful, "2.4.6") == [Severity.ERROR]
    assert severities(nft("udp dport 5405 drop"), "3.1.7") == [Severity.ERROR]
    assert severities(nft("ip saddr @bad drop"), "3.1.7") == [Severity.WARNING]
    assert severities(nft(), "3.1.7") == []


def test_jumps_to_other_chains_are_followed() -> None:
    rules = """table ip filter {
	chain INPUT {
		type filter hook input priority filter; policy accept;
		jump ours
		udp dport 5405 drop
	}
	chain ours {
		tcp dport 22 accept
		udp dport 5405 %s
	}
}
table ip nat {
	chain PREROUTING {
		type nat hook prerouting priority dstnat; policy accept;
		udp dport 5405 drop
	}
}
# rc 0"""
    assert blocks_for(Firewall("nftables", True, rules % "accept")) == ()
    (found,) = blocks_for(Firewall("nftables", True, rules % "return"))
    assert (found.certain, found.rule) == (True, "udp dport 5405 drop")
    (found,) = blocks_for(Firewall("nftables", True, rules % "drop"))
    assert found.remedy is not None
    assert "insert rule ip filter INPUT" in found.remedy.commands[0], "the rule must precede all jumps"


def test_firewall_output_chain_is_checked() -> None:
    rules = nft("udp dport 5405 drop").rules.replace("hook input", "hook output").replace("chain input", "chain out")
    (found,) = blocks_for(Firewall("nftables", True, rules))
    assert found.location == "nftables chain inet filter out"
    assert found.remedy is not None
    assert "ip daddr 10.77.0.0/24" in found.remedy.commands[0]


def test_firewall_is_not_reported_if_one_shared_network_is_open() -> None:
    nodes = cluster(nft('iifname "eth0" drop'))
    assert len(find_blocks("node1", nodes)) == 1
    for number, node in enumerate(nodes, 1):
        eth = (interface("eth0", f"10.77.0.{number}/24"), interface("eth1", f"10.78.0.{number}/24"))
        nodes[node] = facts(node, *eth, firewalls=nodes[node].firewalls)
    assert find_blocks("node1", nodes) == ()


def test_firewall_of_routed_host_only_needs_to_allow_addresses_on_loopback_interfaces_of_peers() -> None:
    for firewall in (
        nft("ip saddr 10.255.0.0/24 accept", "drop"),
        saved("-A INPUT -s 10.255.0.0/24 -j ACCEPT", policy="DROP"),
    ):
        nodes = cluster(firewall)
        assert len(find_blocks("node1", nodes)) == 1
        for number, node in enumerate(nodes, 1):
            interfaces = (
                interface("lo", "127.0.0.1/8", f"10.255.0.{number}/32"),
                interface("eth0", f"10.77.{number}.1/31"),
            )
            nodes[node] = replace(nodes[node], interfaces=interfaces)
        assert find_blocks("node1", nodes) == ()


def test_inactive_firewall_is_ignored() -> None:
    assert blocks_for(Firewall("nftables", False, nft("udp dport 5405 drop").rules)) == ()
    assert blocks_for(Firewall("nftables", None, nft("udp dport 5405 drop").rules)) == ()


IPTABLES = """# Generated by iptables-save v1.4.21 on Mon Mar  2 10:00:00 2026
*nat
:PREROUTING ACCEPT [0:0]
-A PREROUTING -p udp -m udp --dport 5405 -j DROP
COMMIT
*filter
:INPUT {policy} [0:0]
:OUTPUT ACCEPT [10:1000]
:ring - [0:0]
{rules}
COMMIT
# rc 0"""


def saved(*rules: str, policy: str = "ACCEPT") -> Firewall:
    return Firewall("iptables", True, IPTABLES.format(policy=policy, rules="\n".join(rules)))


@pytest.mark.parametrize(
    "rules",
    [
        ('-A INPUT -p udp -m multiport --dports 5404,5405 -m comment --comment "the ring" -j ACCEPT',),
        ("-A INPUT -s 10.77.0.0/24 -p udp -m udp --dport 5404:5412 -j ACCEPT",),
        ("-A INPUT -i eth+ -j ACCEPT",),
        ("-A INPUT ! -i lo -p udp -j ACCEPT",),
        ("-A INPUT -p udp -j ring", "-A ring -p udp -m udp --dport 5405 -j ACCEPT"),
        ("-A INPUT -m state --state NEW,ESTABLISHED -j ACCEPT",),
    ],
)
def test_iptables_rules_that_allow_cluster_traffic_are_not_reported(rules: tuple[str, ...]) -> None:
    assert blocks_for(saved(*rules, policy="DROP")) == ()


def test_iptables_drop_and_reject_rules_are_reported_as_blocking() -> None:
    (found,) = blocks_for(saved("-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT", policy="DROP"))
    assert (found.certain, found.replies_pass, found.location) == (True, True, "iptables chain INPUT")
    assert found.remedy is not None
    assert found.remedy.commands[0].startswith("iptables -D INPUT -s 10.77.0.0/24 -p udp --dport 5405:5412 -j ACCEPT")
    (found,) = blocks_for(saved("-A INPUT -j REJECT --reject-with icmp-host-prohibited"))
    assert (found.certain, found.replies_pass) == (True, False)
    (found,) = blocks_for(saved("-A INPUT -m recent --name x --rcheck -j DROP"))
    assert not found.certain
    (found,) = blocks_for(saved("-A OUTPUT -p udp -m udp --dport 5405 -j DROP"))
    assert found.location == "iptables chain OUTPUT"
    assert blocks_for(saved("-A OUTPUT -o lo -j DROP")) == ()


def test_truncated_rules_are_reported_as_possibly_blocking() -> None:
    (found,) = blocks_for(replace(saved(policy="DROP"), is_whole=False))
    assert not found.certain
    (found,) = blocks_for(replace(nft("tcp dport 22 accept", policy="drop"), is_whole=False))
    assert not found.certain


@pytest.mark.parametrize(
    "firewall", [saved("-A INPUT -j DROP"), nft("udp dport 5405 drop")], ids=lambda firewall: firewall.tool
)
def test_firewall_rules_truncated_at_any_position_raise_no_exception(firewall: Firewall) -> None:
    for end in range(len(firewall.rules)):
        assert_never_raises(blocks_for, replace(firewall, rules=firewall.rules[:end], is_whole=False))


def test_ip6tables_remedy_uses_ip6tables() -> None:
    nodes = {f"node{n}": facts(f"node{n}", interface("eth0", f"fd00::{n}/64")) for n in (1, 2)}
    firewall = Firewall("ip6tables", True, "# ip6tables\n" + saved(policy="DROP").rules)
    nodes["node1"] = replace(nodes["node1"], firewalls=(firewall,))
    (found,) = find_blocks("node1", nodes)
    assert found.remedy is not None
    assert found.remedy.commands[0].startswith("ip6tables -D INPUT -s fd00::/64 -p udp")


def test_rules_for_other_ip_version_are_ignored() -> None:
    def both(ip4: str, ip6: str) -> tuple[FirewallBlock, ...]:
        active_firewalls = (
            Firewall(tool, True, f"# {tool}\n{text}") for tool, text in (("iptables", ip4), ("ip6tables", ip6))
        )
        return blocks_for(*active_firewalls)

    closed = saved(policy="DROP").rules
    opened = saved("-A INPUT -j ACCEPT").rules
    (found,) = both(closed, opened)
    assert found.location == "iptables chain INPUT"
    assert both(opened, closed) == ()
    only_ip6 = nft("tcp dport 22 accept", policy="drop").rules.replace("table inet", "table ip6")
    assert blocks_for(Firewall("nftables", True, only_ip6)) == ()


def front_end_rules(tool: str, listing: str, *rules: str) -> tuple[Firewall, ...]:
    """Return a front end and its rules as recorded on Debian 12, with `rules` added to its user chain."""
    own_chain = {"ufw": "chain ufw-user-input {", "firewalld": "chain filter_IN_public_allow {"}[tool]
    text = (FIXTURES / listing).read_text().replace(own_chain, "\n".join((own_chain, *rules)))
    return Firewall(tool, True), Firewall("nftables", True, f"{text}# rc 0")


@pytest.mark.parametrize(
    ("tool", "listing", "location", "command"),
    [
        (
            "firewalld",
            "firewalld-1.3.3.txt",
            "firewalld zone public",
            "firewall-cmd --zone=public --add-service=high-availability",
        ),
        ("ufw", "ufw-0.36.2.txt", "ufw", "ufw allow proto udp from 10.77.0.0/24 to any port 5405:5412"),
    ],
)
def test_blocking_firewall_front_end_is_fixed_with_its_own_command(
    tool: str, listing: str, location: str, command: str
) -> None:
    (found,) = blocks_for(*front_end_rules(tool, listing))
    assert (found.certain, found.replies_pass, found.location) == (True, True, location)
    assert found.remedy is not None
    assert found.remedy.commands[0] == command
    assert blocks_for(*front_end_rules(tool, listing, "ip saddr 10.77.0.0/24 udp dport 5404-5412 accept")) == ()
    (some,) = blocks_for(*front_end_rules(tool, listing, "ip saddr 10.77.0.2 accept"))
    assert not some.certain
    (odd,) = find_blocks("node1", cluster(*front_end_rules(tool, listing, "udp dport 5405 accept")), (5405, 5505))
    assert odd.remedy is not None
    assert (odd.ports, "5505" in odd.remedy.commands[0]) == ((5505,), True)


WORDS = """udp dport 5405 { } , != ct state vmap : accept drop jump input ip saddr 10.77.0.0/24 iifname "eth0"
meta l4proto goto @set < queue log"""
rule_words = st.lists(st.sampled_from(sorted(WORDS.split())), max_size=12).map(" ".join)


@given(st.lists(rule_words, max_size=4))
def test_arbitrary_firewall_rules_raise_no_exception(rules: list[str]) -> None:
    assert_never_raises(blocks_for, nft(*rules))


@pytest.mark.timeout(60)  # following every jump separately would take 40**16 steps
def test_evaluation_terminates_if_chains_jump_in_a_cycle() -> None:
    (found,) = blocks_for(nft(*["iifname eth0 jump input"] * 40))
    assert not found.certain


def test_firewall_is_checked_for_the_configured_ports() -> None:
    nodes = cluster(nft("udp dport 5505 drop", "udp dport 5406 drop"))
    assert find_blocks("node1", nodes) == ()
    blocks = find_blocks("node1", nodes, (5505, 5406))
    assert [(block.rule, block.ports) for block in blocks] == [
        ("udp dport 5505 drop", (5505,)),
        ("udp dport 5406 drop", (5406,)),
    ]
    assert [block.remedy is not None and "udp dport 5505 accept" in block.remedy.verify for block in blocks] == [
        True,
        False,
    ]
    (both,) = find_blocks("node1", cluster(nft("tcp dport 22 accept", policy="drop")), (5405, 5406))
    assert both.ports == (5405, 5406)


def dropping_table(table: str, chain: str) -> Firewall:
    """Return nft's listing of a table with a base chain that drops corosync's packets."""
    text = nft("udp dport 5405 counter packets 0 bytes 0 drop").rules.replace("inet filter", table)
    return Firewall("nftables", True, text.replace("input", chain, 1).replace("hook input", f"hook {chain.lower()}"))


@pytest.mark.parametrize(
    ("table", "chain", "backend", "insertion"),
    [
        ("ip filter", "INPUT", "nf_tables", "iptables -I INPUT "),
        ("ip raw", "PREROUTING", "nf_tables", "iptables -t raw -I PREROUTING "),
        ("ip filter", "INPUT", "legacy", "nft 'insert rule ip filter INPUT "),
        ("ip filter", "INPUT", "", "nft 'insert rule ip filter INPUT "),
        ("ip filter", "input", "nf_tables", "nft 'insert rule ip filter input "),
        ("inet filter", "INPUT", "nf_tables", "nft 'insert rule inet filter INPUT "),
    ],
)
def test_table_is_changed_with_the_tool_that_owns_it(table: str, chain: str, backend: str, insertion: str) -> None:
    nodes = cluster(dropping_table(table, chain))
    nodes["node1"] = replace(nodes["node1"], iptables_backend=backend)
    [block] = find_blocks("node1", nodes)
    assert block.remedy is not None
    assert insertion in block.remedy.commands[0]


def test_table_beside_a_front_end_is_not_opened_through_it() -> None:
    [native] = blocks_for(Firewall("ufw", True, "Status: active"), dropping_table("inet filter", "input"))
    assert native.location != "ufw"
    plain = Firewall("iptables", True, "*filter\n:INPUT DROP [0:0]\nCOMMIT\n# rc 0")
    nodes = cluster(Firewall("firewalld", True, "running"), plain)
    nodes["node1"] = replace(nodes["node1"], iptables_backend="nf_tables")
    assert [block.zones for block in find_blocks("node1", nodes)] == [()]
