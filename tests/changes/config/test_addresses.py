"""A plan is refused if corosync would bind an address that the node does not have."""

from collections.abc import Mapping
from dataclasses import replace
from ipaddress import ip_address

from corotui.changes.config.model import Plan
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.engine.approve.refusal import Override
from corotui.stack.facts.model import Address, Interface, NodeFacts
from tests.support.rollout.plan_builder import facts, on_node, planned

NAMES = ("node1", "node2")


def conf(addresses: tuple[str, ...] = ("10.0.0.1", "10.0.0.2"), *, second: bool = False, token: bool = False) -> bytes:
    nodes = tuple(
        NodeSpec(name, number, (address, f"10.1.0.{number}") if second else (address,))
        for number, (name, address) in enumerate(zip(NAMES, addresses, strict=True), 1)
    )
    data = generate_conf(ClusterSpec("db", nodes))
    return data.replace(b"version: 2\n", b"version: 2\n    token: 5000\n", 1) if token else data


def host(name: str, *addresses: str, loopback: bool = False, up: bool = True) -> NodeFacts:
    interface = Interface(
        "eth0", up=up, loopback=loopback, addresses=tuple(Address(ip_address(a), 32) for a in addresses)
    )
    return replace(facts(name), interfaces=(interface,))


HOSTS = {"node1": host("node1", "10.0.0.1"), "node2": host("node2", "10.0.0.2")}


def plan(target: bytes, hosts: Mapping[str, NodeFacts], present: bytes | None = None, *, running: bool = False) -> Plan:
    held = present or target
    nodes = {name: on_node(name, held, held if running else None) for name in NAMES}
    return planned(target, nodes, hosts)


def refused(result: Plan) -> list[tuple[str, str | None]]:
    return [(refusal.code, refusal.node) for refusal in result.refusals]


def test_start_is_refused_if_node_does_not_have_its_configured_address() -> None:
    result = plan(conf(("10.0.0.1", "10.0.0.99")), HOSTS)
    assert refused(result) == [("address-absent", "node2")]
    refusal = result.refusals[0]
    assert all(value in refusal.what for value in ("link 0", "10.0.0.99"))
    assert "--allow-absent-address" in refusal.next_step
    assert refusal.override is Override.ABSENT_ADDRESS
    assert not any("10.0.0.99" in warning for warning in result.warnings)


def test_host_name_in_nodelist_is_resolved_on_the_node_that_it_names() -> None:
    target = conf(("10.0.0.1", "db2.example"))
    there = replace(HOSTS["node2"], resolves={"db2.example": (ip_address("10.0.0.9"), ip_address("10.0.0.2"))})
    assert refused(plan(target, HOSTS | {"node2": there})) == []
    elsewhere = replace(HOSTS["node2"], resolves={"db2.example": (ip_address("10.0.0.9"),)})
    result = plan(target, HOSTS | {"node2": elsewhere})
    assert refused(result) == [("address-absent", "node2")]
    assert all(value in result.refusals[0].what for value in ("db2.example", "10.0.0.9"))
    nothing = replace(HOSTS["node2"], resolves={"db2.example": ()})
    assert "nothing" in plan(target, HOSTS | {"node2": nothing}).refusals[0].what
    assert refused(plan(target, HOSTS)) == []  # the name was not looked up


def test_reload_checks_only_new_addresses() -> None:
    gone = HOSTS | {"node2": host("node2", "10.9.9.9")}
    assert refused(plan(conf(token=True), gone, conf(), running=True)) == []
    hosts = {"node1": host("node1", "10.0.0.1", "10.1.0.1"), "node2": HOSTS["node2"]}
    added = plan(conf(second=True), hosts, conf(), running=True)
    assert refused(added) == [("address-absent", "node2")]
    assert all(value in added.refusals[0].what for value in ("link 1", "10.1.0.2"))


def test_address_of_unchanged_running_node_is_not_checked() -> None:
    assert plan(conf(), HOSTS | {"node2": host("node2", "10.9.9.9")}, running=True).is_empty


def test_node_that_reports_no_interfaces_is_not_refused() -> None:
    result = plan(conf(("10.0.0.1", "10.0.0.99")), HOSTS | {"node2": facts("node2")})
    assert refused(result) == []
