from dataclasses import replace

import pytest

from corotui.conf.check import check
from corotui.conf.document import cluster_name, conf_nodes, config_version, option_value, parse
from corotui.conf.effects import compute_effects
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.lint.context import Environment
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import parse_version
from corotui.errors import UsageError


def ring(count: int, *, corosync: str = "3.1.7", links: int = 1) -> ClusterSpec:
    return ClusterSpec(
        "db",
        tuple(
            NodeSpec(f"node{n}", n, tuple(f"10.{77 + link}.0.{n}" for link in range(links)))
            for n in range(1, count + 1)
        ),
        release=parse_version(corosync),
    )


@pytest.mark.parametrize("corosync", ["1.4.2", "2.4.6", "3.1.7", "main"])
@pytest.mark.parametrize("links", [1, 2])
def test_generated_file_has_no_errors_or_warnings(corosync: str, links: int) -> None:
    document = parse(generate_conf(ring(3, corosync=corosync, links=links)))
    assert [d for d in check(document, release=parse_version(corosync)) if d.severity != "info"] == []


def test_generated_file_contains_the_specified_values() -> None:
    document = parse(generate_conf(ring(3, links=2)))
    assert [(n.name, n.nodeid, dict(n.addresses)) for n in conf_nodes(document)] == [
        (f"node{n}", n, {0: f"10.77.0.{n}", 1: f"10.78.0.{n}"}) for n in (1, 2, 3)
    ]
    assert (cluster_name(document), config_version(document)) == ("db", 1)
    assert option_value(document, "totem.transport") == "knet"


def test_three_nodes_have_default_timers_and_majority_quorum() -> None:
    found = compute_effects(parse(generate_conf(ring(3))))
    assert (found.token_ms, found.consensus_ms, found.dead_node_ms) == (3650, 4380, 8030)
    assert (found.votes, found.quorum, found.may_fail) == (3, 2, 1)
    assert found.encrypted
    assert found.ring_limit_ms == 38_030


def test_two_node_option_is_set_for_a_cluster_of_two_nodes() -> None:
    found = compute_effects(parse(generate_conf(ring(2))))
    assert (found.two_node, found.wait_for_all, found.quorum, found.may_fail) == (True, True, 1, 1)


def test_generated_1_4_file_lists_every_member() -> None:
    text = generate_conf(ring(2, corosync="1.4.2")).decode()
    assert text.count("memberaddr:") == 2
    assert "bindnetaddr: 10.77.0.0\n" in text
    assert "token: 10000\n" in text


@pytest.mark.parametrize(
    "nodes",
    [
        (),
        (NodeSpec("a", 1, ("10.0.0.1",)), NodeSpec("a", 2, ("10.0.0.2",))),
        (NodeSpec("a", 1, ("10.0.0.1",)), NodeSpec("b", 1, ("10.0.0.2",))),
        (NodeSpec("a", 1, ("10.0.0.1",)), NodeSpec("b", 2, ("10.0.0.1",))),
        (NodeSpec("a", 0, ("10.0.0.1",)),),
        (NodeSpec("a{", 1, ("10.0.0.1",)),),
        (NodeSpec("a", 1, ("10.0.0.1", "10.1.0.1")), NodeSpec("b", 2, ("10.0.0.2",))),
    ],
)
def test_invalid_node_specification_is_rejected(nodes: tuple[NodeSpec, ...]) -> None:
    with pytest.raises(UsageError):
        generate_conf(ClusterSpec("db", nodes))


@pytest.mark.parametrize("corosync", ["1.4.2", "2.4.6", "3.1.7"])
def test_cloud_cluster_gets_longer_token_timeout(corosync: str) -> None:
    document = parse(generate_conf(replace(ring(3, corosync=corosync), cloud="ec2")))
    found = check(document, release=parse_version(corosync), environment=Environment(cloud="ec2"))
    assert [diagnostic for diagnostic in found if diagnostic.severity != "info"] == []
    assert compute_effects(document, release=parse_version(corosync)).token_ms >= 30_000


def ring_of(corosync: str, *addresses: str) -> ClusterSpec:
    """Return a cluster specification. Each string has one node's addresses, separated by spaces."""
    nodes = tuple(NodeSpec(f"node{n}", n, tuple(text.split())) for n, text in enumerate(addresses, 1))
    return ClusterSpec("db", nodes, release=parse_version(corosync))


@pytest.mark.parametrize("corosync", ["2.4.6", "3.1.7"])
@pytest.mark.parametrize("addresses", [("fd00::1", "fd00::2"), ("fd00::1 fd01::1", "fd00::2 fd01::2")])
def test_corosync_is_predicted_to_start_with_a_generated_ipv6_file(corosync: str, addresses: tuple[str, ...]) -> None:
    document = parse(generate_conf(ring_of(corosync, *addresses)))
    assert predict_verdict(document, release=parse_version(corosync)).start == "runs"
    assert option_value(document, "totem.ip_version") == ("ipv6" if corosync == "2.4.6" else None)


@pytest.mark.parametrize(
    ("corosync", "addresses", "pattern"),
    [
        ("1.4.10", ("fd00::1", "fd00::2"), r"1\.4\.10.*IPv6"),
        ("2.4.6", ("10.0.0.1 fd00::1", "10.0.0.2 fd00::2"), r"10\.0\.0\.1.*ip_version"),
        ("2.4.6", ("10.0.0.1", "fd00::2"), r"10\.0\.0\.1.*ip_version"),
        ("3.1.7", ("10.0.0.1", "fd00::2"), "Nodes for link 0 have different IP families"),
        ("1.4.10", ("10.0.0.1/24", "10.0.0.2/24"), r"10\.0\.0\.1/24 .*10\.0\.0\.1\?"),
        ("2.4.6", ("10.0.0.1/24", "10.0.0.2/24"), r"10\.0\.0\.1/24 .*10\.0\.0\.1\?"),
        ("3.1.7", ("10.0.0.1/24", "10.0.0.2/24"), r"10\.0\.0\.1/24 .*10\.0\.0\.1\?"),
        ("3.1.7", ("10.0.0.1", "a@b"), "a@b"),
    ],
)
def test_invalid_addresses_are_rejected(corosync: str, addresses: tuple[str, ...], pattern: str) -> None:
    with pytest.raises(UsageError, match=pattern):
        generate_conf(ring_of(corosync, *addresses))


@pytest.mark.parametrize(
    ("network", "pattern"),
    [
        ("foo", "'foo'"),
        ("10.9.0.0/24", r"10\.0\.0\.1 .*10\.9\.0\.0/24"),
        ("fd00::/64", r"10\.0\.0\.1 .*fd00::/64"),
    ],
)
def test_network_that_does_not_contain_the_nodes_is_rejected(network: str, pattern: str) -> None:
    """corosync 1.x binds to the node's address in that network."""
    with pytest.raises(UsageError, match=pattern):
        generate_conf(replace(ring_of("1.4.10", "10.0.0.1", "10.0.0.2"), networks=(network,)))


@pytest.mark.parametrize("network", ["10.0.0.0/16", "10.0.0.0", "10.0.0.1/16"])
def test_network_is_written_as_bindnetaddr(network: str) -> None:
    conf = generate_conf(replace(ring_of("1.4.10", "10.0.0.1", "10.0.0.2"), networks=(network,)))
    assert b"bindnetaddr: 10.0.0.0\n" in conf
