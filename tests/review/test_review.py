"""Tests the outcomes and findings that a review derives from its evidence."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import ip_address, ip_network

import pytest

from corotui.cluster.cluster_toml import parse_cluster
from corotui.console.render.layout import RenderContext
from corotui.console.render.review import render_outcomes
from corotui.errors import FileError
from corotui.facts.model import Address, Cloud, Interface, NodeFacts, Route
from corotui.review.evaluate import make_review
from corotui.review.evidence import NodeFencing, ReviewEvidence
from corotui.review.failures import list_failures
from corotui.review.leftovers import find_leftovers
from corotui.review.text import describe_failure
from corotui.ring.model import DeviceView, LinkView, NodeView, Ring
from corotui.ring.pacemaker import Failure, Pacemaker, PacemakerStatus, Resource
from corotui.stack.cib import FenceDevice, FencingLevel
from corotui.stack.model import NodeStack, Stack
from corotui.stack.sbd import Sbd
from corotui.stack.simulation import CibCopy, Simulation
from corotui.stack.transition import CorosyncSettings
from tests.support.stacks import POWER, WATCHDOG

DB = Resource("db", "ocf:heartbeat:pgsql", ("node1",))
DEVICE = DeviceView("10.0.0.9", "ffsplit", True, True, True, 1)


def node_facts(name, *, cards=("eth0", "eth1")):
    interfaces = {}
    for link, card in enumerate(cards):
        address = Address(ip_address(f"10.0.{link}.{name[-1]}"), 24)
        interfaces[card] = Interface(card, addresses=(*interfaces.get(card, Interface(card)).addresses, address))
    routes = tuple(Route(ip_network(f"10.0.{link}.0/24"), card) for link, card in enumerate(cards))
    return NodeFacts(name, 1.0, interfaces=tuple(interfaces.values()), routes=routes)


def cluster(count=3, links=2, *, cib=POWER, sbd=None, resources=(DB,), failures=(), two_node=False, **view):
    names = tuple(f"node{number}" for number in range(1, count + 1))
    total = count + ("device" in view)
    view = {"expected_votes": total, "quorum": 1 if two_node else total // 2 + 1, **view}
    views = tuple(
        NodeView(name, True, 1.0, running=True, node_id=number, quorate=True, members=names, votes=1, **view)
        for number, name in enumerate(names, 1)
    )
    status = Pacemaker(PacemakerStatus.KNOWN, quorate=True, resources=resources, failures=failures)
    stack = {name: NodeStack(True, name, status, cib, sbd) if cib else NodeStack() for name in names}
    return ReviewEvidence(
        Ring(True, True, count, names, views),
        CorosyncSettings({name: int(name[-1]) for name in names}, count, two_node, failure_ms=8000),
        Stack(stack),
        {name: node_facts(name) for name in names},
        {name: {link: f"10.0.{link}.{name[-1]}" for link in range(links)} for name in names},
        configured_votes=total,
    )


def review(evidence, place=None, acknowledged=()):
    """Return the review. The simulation leaves db on the first survivor, unless `place` returns another state."""
    simulations = {}
    for failure in list_failures(evidence):
        after = replace(DB, nodes=failure.survivors[:1] if failure.keeps_quorum else ())
        state = Pacemaker(PacemakerStatus.KNOWN, resources=(place(failure) if place else after,))
        simulations[failure] = Simulation((), state, state, CibCopy(b""))
    return make_review(evidence, simulations, acknowledged=acknowledged)


def rows(result):
    return {describe_failure(outcome.failure): outcome for outcome in result.outcomes}


def fates(outcome):
    return [(service.service, service.fate, service.node) for service in outcome.services]


def codes(result):
    return {(finding.code, finding.node) if finding.node else finding.code for finding in result.findings}


def test_healthy_cluster_survives_every_failure():
    result = review(cluster())
    assert list(rows(result)) == ["node1", "node2", "node3", "link 0", "link 1"]
    assert not result.findings
    (fencing,) = rows(result)["node1"].fencing
    assert (fencing.devices, fencing.executors, fencing.earliest) == (("power",), ("node2", "node3"), 8)
    assert [fates(outcome) for outcome in result.outcomes] == [[("db", "moves", "node2")], [], [], [], []]


def test_node_that_stonith_admin_does_not_list_blocks_its_services():
    silent = NodeFencing({"node1": ()})
    result = review(replace(cluster(), fencing={"node2": silent, "node3": silent}))
    assert fates(rows(result)["node1"]) == [("db", "down", "")]
    assert codes(result) == {("node-unfenceable", "node1")}
    assert not result.is_resilient


def test_device_that_failed_everywhere_covers_no_node():
    resources = (DB, Resource("power", "stonith:fence_ipmilan"))
    result = review(cluster(resources=resources, failures=(Failure("power", "node1", "start", ""),)))
    assert {outcome.fencing[0].method for outcome in result.outcomes[:3]} == {"no-device"}
    assert "fence-device-down" in codes(result)


def test_topology_level_needs_all_of_its_devices():
    devices = (FenceDevice("left"), FenceDevice("right", is_disabled=True), FenceDevice("ipmi"))
    levels = (FencingLevel(2, ("ipmi",), "node1"), FencingLevel(1, ("left", "right"), "node1"))
    result = review(cluster(cib=replace(POWER, devices=devices, levels=(*levels, replace(levels[1], target="node2")))))
    assert rows(result)["node1"].fencing[0].devices == ("ipmi",)
    assert codes(result) == {("node-unfenceable", "node2")}


@pytest.mark.parametrize(
    ("before", "after", "fate"),
    [
        (DB, replace(DB, nodes=()), "down"),
        (DB, DB, "down"),  # an unmanaged resource stays listed on the lost node
        (replace(DB, nodes=("node1", "node2"), promoted=("node1",)), replace(DB, nodes=("node2",)), "no-primary"),
    ],
)
def test_service_that_pacemaker_does_not_recover_is_an_error(before, after, fate):
    result = review(cluster(resources=(before,)), lambda failure: after if failure.subject == "node1" else before)
    assert fates(rows(result)["node1"]) == [("db", fate, "")]
    assert codes(result) == {("failure-stops-service", "node1")}


def test_only_link_resets_all_nodes_under_diskless_sbd():
    result = review(cluster(links=1, cib=WATCHDOG, sbd=Sbd()))
    link = rows(result)["link 0"]
    assert not link.failure.keeps_quorum
    assert [reset.node for reset in link.resets] == ["node1", "node2", "node3"]
    assert (rows(result)["node1"].fencing[0].method, rows(result)["node1"].recovery_seconds) == ("watchdog", 18)
    assert codes(result) == {"single-link"}


def test_link_that_is_down_between_two_nodes_makes_the_other_link_critical():
    evidence = cluster()
    first, *others = evidence.ring.nodes
    broken = replace(first, links=(LinkView(1, "node2", False), LinkView(1, "node3", False)))
    outcomes = rows(review(replace(evidence, ring=replace(evidence.ring, nodes=(broken, *others)))))
    assert (outcomes["link 0"].failure.lost, outcomes["link 1"].failure.lost) == (("node1",), ())


def test_cluster_without_layers_has_only_warnings():
    result = review(cluster(links=1, cib=None))
    assert codes(result) == {"single-link"}
    assert result.is_resilient


@pytest.mark.parametrize(("host", "survivors"), [("10.0.0.9", None), ("10.0.1.9", ("node1",))])
def test_quorum_device_decides_a_split_only_if_it_is_on_another_network(host, survivors):
    outcomes = rows(review(cluster(2, 1, device=replace(DEVICE, host=host))))
    link = outcomes["link 0"].failure
    assert (link.survivors if link.keeps_quorum else None) == survivors
    assert all(outcomes[name].failure.keeps_quorum for name in ("node1", "node2", "quorum device"))


def test_tie_breaker_saves_only_the_lowest_node():
    result = review(cluster(2, flags=("AutoTieBreaker",)))
    assert [outcome.failure.keeps_quorum for outcome in result.outcomes[:2]] == [False, True]
    assert codes(result) == {("failure-loses-quorum", "node1")}


def test_two_nodes_race_to_fence_or_run_a_service_twice():
    assert "fence-race" in codes(review(cluster(2, two_node=True)))
    delayed = replace(POWER, devices=(FenceDevice("power", options={"pcmk_delay_max": "30s"}),))
    result = review(cluster(2, two_node=True, cib=delayed))
    assert (codes(result), rows(result)["node1"].fencing[0].latest) == (set(), 38)
    unfenced = review(cluster(2, 1, two_node=True, cib=replace(POWER, is_fencing_enabled=False)))
    assert fates(rows(unfenced)["link 0"]) == [("db", "twice", "")]


@pytest.mark.parametrize(
    ("sbd", "cib", "code"),
    [
        (Sbd(watchdog_timeout=15), WATCHDOG, "sbd-watchdog-wait-short"),
        (Sbd(), replace(WATCHDOG, fencing_timeout=11), "sbd-fencing-timeout-short"),
        (Sbd(disks=("/dev/sdb",), msgwait=9), POWER, "sbd-msgwait-short"),
        (Sbd(disks=("/dev/sdb",), msgwait=120), POWER, "sbd-fencing-timeout-short"),
        (Sbd(start_delay=186, start_timeout=90), WATCHDOG, "sbd-start-timeout-short"),
        (Sbd(start_delay=10), WATCHDOG, "sbd-start-delay-short"),
        (Sbd(watches_pacemaker=False), WATCHDOG, "sbd-ignores-pacemaker"),
        (None, replace(POWER, fencing_timeout=1), "fencing-timeout-short"),
        (None, replace(POWER, is_fencing_enabled=False), "fencing-off"),
    ],
)
def test_broken_setting_gives_exactly_its_finding(sbd, cib, code):
    assert codes(review(cluster(cib=cib, sbd=sbd))) == {code}


@pytest.mark.parametrize(
    ("change", "code"),
    [
        ({"configured_votes": 5}, "quorum-forced"),
        ({"facts": {"node1": node_facts("node1", cards=("eth0", "eth0"))}}, "links-share-interface"),
        ({"facts": {"node1": replace(node_facts("node1"), cloud=Cloud("azure"))}}, "fencing-timeout-short"),
        ({"fencing": {"node2": NodeFencing(disabled_units=("pacemaker",))}}, "not-started-at-boot"),
    ],
)
def test_weakness_gives_exactly_its_finding(change, code):
    assert codes(review(replace(cluster(), **change))) == {code}


def test_missing_data_is_never_reported_as_resilient():
    evidence = cluster()
    for result in (
        review(replace(evidence, stack=Stack())),
        review(replace(evidence, ring=replace(evidence.ring, quorate=False))),
        make_review(evidence, dict.fromkeys(list_failures(evidence))),
    ):
        assert "review-incomplete" in {finding.code for finding in result.findings}
        assert not result.is_resilient


def test_leftovers_are_the_constraints_of_commands_and_nonzero_fail_counts():
    cib = CibCopy(b"""<cib><configuration><constraints>
      <rsc_location id="cli-ban-db-on-node2" rsc="db"/><rsc_location id="prefer-node1" rsc="db"/>
    </constraints></configuration><status><node_state uname="node3" join="member"><transient_attributes>
      <instance_attributes><nvpair name="fail-count-db#start_0" value="INFINITY"/>
      <nvpair name="fail-count-vip" value="0"/>
    </instance_attributes></transient_attributes></node_state></status></cib>""")
    leftovers = find_leftovers(cib)
    assert (leftovers.constraints, leftovers.failed_on) == ({"cli-ban-db-on-node2": "db"}, {"db": ("node3",)})
    assert codes(review(replace(cluster(), leftovers=leftovers))) == {"constraint-left-over", "fail-count-left-over"}


def test_acknowledged_findings_do_not_fail_the_review():
    toml = b'[cluster]\nname = "db"\n[review]\nacknowledge = ["single-link", "node-unfenceable:node3"]\n'
    acknowledged = parse_cluster(toml, "cluster.toml").acknowledged
    for hosts, is_resilient in ((("node1", "node2"), True), (("node1",), False)):
        evidence = cluster(links=1, cib=replace(POWER, devices=(FenceDevice("power", hosts=hosts),)))
        assert review(evidence, acknowledged=acknowledged).is_resilient is is_resilient


@pytest.mark.parametrize("value", ['"single-link"', "[1]", '["Single Link"]'])
def test_invalid_acknowledgement_is_reported_with_its_line(value):
    with pytest.raises(FileError) as caught:
        parse_cluster(f'[cluster]\nname = "db"\n[review]\nacknowledge = {value}\n'.encode(), "cluster.toml")
    assert (caught.value.line, caught.value.key) == (4, "review.acknowledge")


@pytest.mark.parametrize("width", [60, 80, 160])
def test_table_fits_without_cutting_text(width):
    result = review(cluster(links=1, cib=WATCHDOG, sbd=Sbd()))
    lines = [row.line for row in render_outcomes(result.outcomes, RenderContext(width, 0))]
    assert all(line.width <= width and "…" not in line.plain for line in lines)
