"""Tests the outcomes and findings that a review derives from its evidence."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.review.evaluate import make_review
from corotui.diagnosis.review.evidence import NodeFencing
from corotui.diagnosis.review.failures import list_failures
from corotui.diagnosis.review.model import FencingMethod
from corotui.diagnosis.review.text import describe_failure, outcome_cells
from corotui.errors import FileError
from corotui.monitor.model import LinkView, NodeView
from corotui.monitor.quorum import critical_members, running_rules
from corotui.resets.model import Stack
from corotui.resets.sbd import Sbd
from corotui.stack.facts.model import Cloud
from corotui.stack.pacemaker.cib import FenceDevice, FencingLevel
from corotui.stack.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.stack.pacemaker.moves import MoveConstraint
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import Location
from corotui.stack.pacemaker.status import Failure
from corotui.views.layout import RenderContext
from corotui.views.review import render_outcomes
from tests.support.reviews import DB, DEVICE, cluster, node_facts, review
from tests.support.stacks import POWER, WATCHDOG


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
    ("selector", "unfenceable"),
    [
        ('target-pattern="^node[12]$"', {"node1", "node2"}),
        ('target-attribute="rack" target-value="b"', {"node3"}),
        ('target-pattern="^node[[:digit:]]+$"', {"node1", "node2", "node3"}),
        ('target="NODE2"', {"node2"}),
        ('target-pattern="("', set()),
    ],
)
def test_topology_level_applies_to_the_nodes_that_it_selects(selector, unfenceable):
    topology = f'<fencing-topology><fencing-level index="1" devices="removed" {selector}/></fencing-topology>'
    levels = parse_cib(f"<cib><configuration>{topology}</configuration></cib>").config.levels
    evidence = cluster(cib=replace(POWER, levels=levels, attributes={"node3": {"rack": "b"}}))
    assert codes(review(evidence)) == {("node-unfenceable", name) for name in unfenceable}


def test_kdump_delays_fencing_and_does_not_cover_a_node():
    devices = (FenceDevice("kdump", "fence_kdump"), FenceDevice("ipmi", hosts=("node1", "node2")))
    levels = (FencingLevel(1, ("kdump",), "node1"), FencingLevel(2, ("ipmi",), "node1"))
    result = review(cluster(cib=replace(POWER, devices=devices, levels=levels)))
    assert [outcome.fencing[0].earliest for outcome in result.outcomes[:2]] == [68, 8]
    assert codes(result) == {("node-unfenceable", "node3")}


def test_maintenance_mode_postpones_fencing_and_gives_one_error():
    result = review(cluster(resources=(replace(DB, managed=False),)))
    assert rows(result)["node1"].fencing[0].method == "postponed"
    assert fates(rows(result)["node1"]) == [("db", "down", "")]
    assert codes(result) == {"failover-suspended"}


@pytest.mark.parametrize(
    ("timeout", "options", "severities"),
    [
        (1, {"pcmk_reboot_timeout": "120"}, []),
        (120, {"pcmk_reboot_timeout": "5s"}, ["warning"]),
        (60, {"delay": "60"}, ["error"]),
        (60, {"pcmk_delay_base": "90"}, []),
    ],
)
def test_fencing_timeout_is_compared_for_each_device(timeout, options, severities):
    cib = replace(POWER, fencing_timeout=timeout, devices=(FenceDevice("power", options=options),))
    assert [finding.severity.value for finding in review(cluster(cib=cib)).findings] == severities


def test_vendor_values_and_limits_give_warnings():
    on_azure = {"node1": replace(node_facts("node1"), cloud=Cloud("azure"))}
    assert codes(review(replace(cluster(cib=WATCHDOG, sbd=Sbd()), facts=on_azure))) == {"sbd-watchdog-short"}
    assert codes(review(cluster(settings={"totem.token": "400000"}))) == {"token-long"}
    device = replace(DEVICE, algorithm="lms", votes=2)
    assert codes(review(cluster(device=device))) == {"quorum-device-critical"}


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
    result = review(replace(evidence, ring=replace(evidence.ring, nodes=(broken, *others))))
    outcomes = rows(result)
    assert (outcomes["link 0"].failure.lost, outcomes["link 1"].failure.lost) == (("node1",), ())
    (finding,) = [finding for finding in result.findings if finding.code == "single-link"]
    assert "corotui doctor" in finding.remedies[0].manual, "a third link is not the fix"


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


NO_VOTE = replace(DEVICE, registered=False, alive=False, votes_here=False, votes=0)


@pytest.mark.parametrize("is_peer_checked", [True, False])
@pytest.mark.parametrize(("voter", "silent"), [("node1", "node2"), ("node2", "node1")])
def test_only_the_node_with_the_vote_of_the_quorum_device_survives_alone(voter, silent, is_peer_checked):
    evidence = cluster(2, 1, device=replace(DEVICE, host="10.0.1.9", peers_without_vote=(silent,)))
    views = {view.name: view for view in evidence.ring.nodes}
    peer = replace(views[silent], device=NO_VOTE) if is_peer_checked else NodeView(silent, False, 1.0)
    ring = replace(evidence.ring, nodes=(views[voter], peer))
    result = review(replace(evidence, ring=ring))
    outcomes = rows(result)
    assert (outcomes[voter].failure.keeps_quorum, outcomes[silent].failure.keeps_quorum) == (False, True)
    assert outcomes["link 0"].failure.survivors == (voter,)
    assert critical_members(ring) == [voter]
    (finding,) = [finding for finding in result.findings if finding.code == "failure-loses-quorum"]
    assert [remedy.title for remedy in finding.remedies] == ["restore the vote of the quorum device"]


def test_lowest_vote_count_of_the_quorum_device_applies():
    first, second = cluster(2, device=DEVICE).views
    assert running_rules([first, replace(second, device=replace(DEVICE, votes=2))], 2).device_votes == 1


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
        (Sbd(), replace(WATCHDOG, fencing_timeout=15), "sbd-fencing-timeout-short"),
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
        ({"fencing": {"node2": NodeFencing(restarted_units=("corosync",))}}, "unattended-restart"),
    ],
)
def test_weakness_gives_exactly_its_finding(change, code):
    assert codes(review(replace(cluster(), **change))) == {code}


def test_loaded_configuration_decides_whether_quorum_is_forced():
    evidence = replace(cluster(settings={"quorum.provider": "corosync_votequorum"}), configured_votes=5)
    assert "quorum-forced" not in codes(review(evidence))
    forced = replace(evidence.ring, findings=(Finding(Severity.ERROR, "quorum-forced", "Forced.", basis=SEEN),))
    assert "quorum-forced" in codes(review(replace(evidence, ring=forced)))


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
    live = replace(POWER, locations=cib.config.locations, fail_counts=cib.config.fail_counts)
    assert live.fail_counts == {"db": {"node3": 1_000_000}}
    found = review(replace(cluster(), live_cib=live)).findings
    assert [finding.code for finding in found] == ["constraint-left-over", "fail-count-left-over"]


def test_constraint_of_an_earlier_move_by_corotui_is_a_leftover():
    live = replace(POWER, locations=(Location(MoveConstraint("db", "node2").name, "db"),))
    assert [finding.code for finding in review(replace(cluster(), live_cib=live)).findings] == ["constraint-left-over"]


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


@pytest.mark.parametrize(
    ("action", "expected"),
    [('name="monitor" interval="10s"', ["monitor-fences"]), ('name="stop" interval="0"', [])],
)
def test_monitor_that_fences_on_failure_is_noted(action, expected):
    cib = CibCopy(
        f"""<cib><configuration><resources><primitive id="db" class="ocf" provider="heartbeat" type="Dummy">
        <operations><op id="a" name="monitor" interval="20s"/><op id="b" {action} on-fail="fence"/></operations>
        </primitive></resources></configuration></cib>""".encode()
    )
    live = replace(POWER, agents=cib.config.agents, resources=cib.config.resources)
    assert [finding.code for finding in review(replace(cluster(), live_cib=live)).findings] == expected


def test_cluster_with_a_stopped_pmxcfs_is_already_degraded():
    evidence = cluster()
    stopped = replace(evidence.ring, pmxcfs_severity=Severity.ERROR)
    assert codes(review(replace(evidence, ring=stopped))) == {"already-degraded"}


def test_node_is_fenced_if_the_only_resources_are_fence_devices() -> None:
    outcome = review(cluster(cib=replace(POWER, agents={}))).outcomes[0]
    assert [fencing.method for fencing in outcome.fencing] == [FencingMethod.DEVICE]


@pytest.mark.parametrize(("delayed", "loser"), [("node1", "node2"), ("node2", "node1")])
def test_split_of_two_nodes_is_survived_by_the_node_with_the_delay(delayed, loser):
    cib = replace(POWER, devices=(FenceDevice("power", options={"pcmk_delay_base": f"{delayed}:10s"}),))
    outcomes = rows(review(cluster(2, 1, two_node=True, cib=cib)))
    assert (outcomes["link 0"].failure.lost, fates(outcomes["link 0"])) == ((loser,), fates(outcomes[loser]))


@pytest.mark.parametrize("running", [(), (DB,)])
def test_resource_in_an_unknown_state_is_never_not_affected(running):
    probed = replace(Resource("web", "ocf:heartbeat:apache"), is_probed=False)
    result = review(cluster(links=1, resources=(*running, probed)))
    for outcome in result.outcomes:
        assert "unknown for web" in [phrase.text for phrase in outcome_cells(outcome)[-1]]
    errors = {finding.code for finding in result.findings if finding.severity is Severity.ERROR}
    assert errors == {"single-link", "review-incomplete"}


def test_resources_are_unknown_while_pacemaker_has_no_status():
    evidence = cluster(links=1, cib=replace(POWER, agents={"db": DB.agent}))
    nodes = {name: replace(node, status=None) for name, node in evidence.stack.nodes.items()}
    result = review(replace(evidence, stack=Stack(nodes)))
    assert all(outcome.unknown_services for outcome in result.outcomes)
    assert [finding.severity for finding in result.findings if finding.code == "single-link"] == [Severity.ERROR]
