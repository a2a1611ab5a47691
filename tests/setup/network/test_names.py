"""Name resolution findings and the remedy that corrects /etc/hosts."""

import subprocess
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.setup.network.findings import findings
from corotui.setup.network.names import correct_names_remedy
from corotui.stack.facts.model import NodeFacts
from tests.support.facts_builder import facts, interface, ips

CORRECT = {f"node{n}": f"10.0.0.{n}" for n in (1, 2, 3)}


def cluster(*others: Mapping[str, str]) -> dict[str, NodeFacts]:
    """Return three nodes with correct name resolution. `others` overrides it per node: {"db": "10.0.0.1 fd00::1"}."""
    nodes = {}
    for n in (1, 2, 3):
        resolved = {**CORRECT, **(others[n - 1] if n <= len(others) else {})}
        one = facts(f"node{n}", interface("eth0", f"10.0.0.{n}/24", f"fd00::{n}/64"), own_name=ips(f"10.0.0.{n}"))
        nodes[f"node{n}"] = replace(one, resolves={name: ips(*text.split()) for name, text in resolved.items()})
    return nodes


def found(*others: Mapping[str, str], used: tuple[str, ...] = ()) -> tuple[Finding, ...]:
    return findings(cluster(*others), used)


def codes_and_nodes(*others: Mapping[str, str]) -> list[tuple[str, str | None]]:
    return [(one.code, one.node) for one in found(*others)]


def test_correct_names_have_no_findings() -> None:
    assert codes_and_nodes() == []
    both = {name: f"{address} fd00::{address[-1]}" for name, address in CORRECT.items()}
    assert codes_and_nodes(both, both, both) == []


def test_peer_name_resolving_to_loopback_is_a_warning() -> None:
    (finding,) = found({"node2": "127.0.1.1"})
    assert (finding.code, finding.node, finding.severity) == ("peer-on-loopback", "node1", Severity.WARNING)
    assert finding.place == "node2"
    assert "127.0.1.1" in finding.what
    assert "10.0.0.2" in finding.remedies[0].commands[-1]


def test_alias_resolving_to_loopback_is_reported_differently_on_its_node_and_on_peers() -> None:
    assert codes_and_nodes({"db2": "127.0.1.1"}, {"db2": "127.0.1.1"}, {"db2": "10.0.0.2"}) == [
        ("peer-on-loopback", "node1"),
        ("name-on-loopback", "node2"),
    ]


def test_name_resolving_to_unknown_address_is_reported() -> None:
    (finding,) = found({"node2": "10.0.0.9"})
    assert (finding.code, finding.node) == ("name-wrong", "node1")
    assert finding.place == "node2"
    assert "10.0.0.9" in finding.what
    assert finding.remedies[0].is_automatic
    assert "/etc/hosts.corotui" in finding.remedies[0].consequence


def test_wrong_dns_records_give_one_finding_per_node() -> None:
    wrong = {"node2": "192.0.2.2", "node3": "192.0.2.3"}
    assert codes_and_nodes(wrong, wrong, wrong) == [("name-wrong", f"node{n}") for n in (1, 2, 3)]


def routed_hosts(*results: str) -> dict[str, NodeFacts]:
    """Return two hosts with their address on `lo`. `results` is what node1 resolves to on each."""
    nodes = {}
    for n, result in enumerate(results, 1):
        interfaces = (interface("lo", "127.0.0.1/8", f"10.255.0.{n}/32"), interface("eth0", f"10.0.0.{n}/24"))
        names = {"node1": ips(result), "node2": ips("10.255.0.2")}
        nodes[f"node{n}"] = facts(f"node{n}", interfaces=interfaces, resolves=names)
    return nodes


def test_name_may_resolve_to_routed_address_on_lo_but_not_to_loopback() -> None:
    assert findings(routed_hosts("10.255.0.1", "10.255.0.1"), ("node1", "node2")) == ()
    (finding,) = findings(routed_hosts("127.0.1.1", "10.255.0.1"), ("node1", "node2"))
    assert (finding.code, finding.node) == ("name-on-loopback", "node1")
    assert "address=10.255.0.1" in finding.remedies[0].commands[-1]


def test_name_resolving_to_another_node_is_reported() -> None:
    (finding,) = found({"node2": "10.0.0.3"})
    assert (finding.code, finding.node, finding.place) == ("name-wrong", "node1", "node2")
    assert "10.0.0.3" in finding.what
    assert "node3" in finding.what
    assert "node2" in finding.remedies[0].title


def test_two_configured_names_with_one_address_are_reported() -> None:
    names = {"db1": "10.0.0.1", "db2": "10.0.0.1"}
    (finding,) = found(names, names, names, used=("db1", "db2"))
    assert (finding.code, finding.node, finding.place) == ("names-share-address", "node1", "db1 db2")
    assert "10.0.0.1" in finding.what


def test_alias_resolving_to_unknown_address_is_reported_on_each_node() -> None:
    assert codes_and_nodes(*[{"db1": "192.0.2.1"}] * 3) == [("name-wrong", f"node{n}") for n in (1, 2, 3)]


def test_name_resolving_differently_between_nodes_is_reported() -> None:
    (finding,) = found({"db": "10.0.0.1"}, {"db": "10.0.0.2"}, {"db": "10.0.0.2"})
    assert (finding.code, len(finding.evidence)) == ("name-differs", 3)


def test_name_that_resolves_to_ipv6_on_only_one_node_is_reported() -> None:
    (finding,) = found({"node2": "10.0.0.2 fd00::2"})
    assert (finding.code, finding.severity) == ("name-family-differs", Severity.INFO)
    assert finding.place == "node2"
    assert finding.what.index("node1") < finding.what.index("node2 and node3")
    assert "ip_version: ipv4" in finding.remedies[0].manual


def test_mix_of_names_with_and_without_ipv6_addresses_is_reported() -> None:
    mixed = {"node2": "10.0.0.2 fd00::2"}
    (finding,) = found(mixed, mixed, mixed)
    assert (finding.code, finding.place) == ("names-mix-families", "node2")
    assert finding.what.index("node2") < finding.what.index("node1 and node3")


@pytest.mark.parametrize(
    ("result", "ip_version", "codes"),
    [
        ("10.0.0.2 fd00::2", "ipv6-4", ["name-family-differs"]),
        ("10.0.0.2 fd00::2", "ipv4-6", []),
        ("10.0.0.2 fd00::2", "ipv4", []),
        ("fd00::2", "ipv4-6", ["name-family-differs", "name-differs"]),
    ],
)
def test_ipv6_address_is_ignored_if_ip_version_does_not_select_it(
    result: str, ip_version: str, codes: list[str]
) -> None:
    one = {"node2": result}
    both = {"node2": "10.0.0.2 fd00::2"}
    seen = findings(cluster(one), ("node2",), ip_version=ip_version)
    assert sorted(item.code for item in seen) == sorted(codes)
    if 4 in {ip.version for ip in ips(*result.split())}:
        mixed = findings(cluster(both, both, both), ("node2",), ip_version=ip_version)
        assert [item.code for item in mixed] == (["names-mix-families"] if codes else [])


def test_name_resolving_to_a_link_local_address_is_not_treated_as_having_ipv6() -> None:
    assert codes_and_nodes({"node1": "10.0.0.1 fe80::1"}) == []


@pytest.mark.parametrize(
    ("others", "code"),
    [
        ({"node2": "10.0.0.9"}, "name-wrong"),
        ({"node2": "10.0.0.2 fd00::2"}, "name-family-differs"),
        ({"node2": "127.0.1.1"}, "peer-on-loopback"),
        ({"node2": ""}, "name-unresolved"),
    ],
)
def test_problem_with_configured_name_is_an_error(others: Mapping[str, str], code: str) -> None:
    (finding,) = found(others, used=("node2",))
    assert (finding.code, finding.severity) == (code, Severity.ERROR)


def test_unresolved_alias_is_fixed_with_address_from_other_nodes() -> None:
    (finding,) = found({"db2": ""}, {"db2": "10.0.0.2"}, {"db2": "10.0.0.2"}, used=("db2",))
    assert (finding.code, finding.node, finding.severity) == ("name-unresolved", "node1", Severity.ERROR)
    assert "names=db2 -v address=10.0.0.2" in finding.remedies[0].commands[-1]
    (finding, *_) = found(*[{"db2": ""}] * 3, used=("db2",))
    assert not finding.remedies[0].is_automatic


def test_fix_for_aliases_resolving_to_loopback_gives_each_alias_its_own_address() -> None:
    """Each alias may belong to a different link, and so to a different address."""
    aliases = {"db1": "10.0.0.1", "db1-b": "fd00::1"}
    looped = {"node1": "127.0.1.1", "db1": "127.0.1.1", "db1-b": "127.0.1.1"}
    (own,) = [one for one in found(looped, aliases, aliases, used=("node1", *aliases)) if one.node == "node1"]
    assert own.severity is Severity.ERROR
    assert own.place == "node1 db1 db1-b"
    assert "127.0.1.1" in own.what
    assert "names=node1 db1 -v address=10.0.0.1" in own.remedies[0].commands[1].replace("'", "")
    assert "address=fd00::1" in own.remedies[0].commands[2]


def test_address_of_unreachable_node_is_not_reported_as_wrong() -> None:
    nodes = cluster()
    del nodes["node3"]
    assert [one.code for one in findings(nodes, is_complete=False)] == []
    assert [one.code for one in findings(nodes)] == ["name-wrong"] * 2


def run(remedy: Remedy, etc: Path) -> str:
    for line in remedy.commands:
        moved = line.replace("/etc/hosts", str(etc / "hosts"))
        subprocess.run(["sh", "-c", moved], check=True, capture_output=True)
    return (etc / "hosts").read_text()


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("127.0.0.1 localhost\n127.0.1.1 node2\n", "127.0.0.1 localhost\n10.0.0.2\tnode2\n"),
        (
            "127.0.0.1\tlocalhost node2 # mine\n::1 ip6-localhost NODE2\n",
            "127.0.0.1\tlocalhost\n::1\tip6-localhost\n10.0.0.2\tnode2\n",
        ),
        ("# 127.0.1.1 node2\n127.0.0.1 localhost", "# 127.0.1.1 node2\n127.0.0.1 localhost\n10.0.0.2\tnode2\n"),
        ("127.0.1.1 node22 xnode2\n", "127.0.1.1 node22 xnode2\n10.0.0.2\tnode2\n"),
        ("10.0.0.9 node2 db # old\n", "10.0.0.9\tdb\n10.0.0.2\tnode2\n"),
        ("fd00::9 node2\n10.0.0.2 node2 db # kept\n", "10.0.0.2 node2 db # kept\n"),
        ("10.0.0.2 node2.example.org\n", "10.0.0.2 node2.example.org\n10.0.0.2\tnode2\n"),
        ("", "10.0.0.2\tnode2\n"),
    ],
)
def test_remedy_corrects_name_on_every_hosts_line(tmp_path: Path, before: str, after: str) -> None:
    (tmp_path / "hosts").write_text(before)
    remedy = correct_names_remedy("node1", {"node2": "10.0.0.2"})
    assert run(remedy, tmp_path) == after
    assert run(remedy, tmp_path) == after
    assert (tmp_path / "hosts.corotui").read_text() == before
    assert {path.name for path in tmp_path.iterdir()} == {"hosts", "hosts.corotui"}


def test_remedy_puts_names_with_same_address_on_one_line(tmp_path: Path) -> None:
    (tmp_path / "hosts").write_text("127.0.1.1 node2.example.org node2\n")
    addresses = {"node2.example.org": "10.0.0.2", "node2": "10.0.0.2", "$(touch pwned);'": "10.0.0.3"}
    assert run(correct_names_remedy("node2", addresses), tmp_path) == (
        "10.0.0.2\tnode2.example.org node2\n10.0.0.3\t$(touch pwned);'\n"
    )
    assert not (tmp_path / "pwned").exists()
