"""The doctor must not report false faults when nodes hang, respond late, return garbage or change between samples."""

import asyncio
import re
import time
from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import TRANSIENT_CODES, UNEXPLAINED, Finding, Severity
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.checks.quorum import quorum_lost
from corotui.diagnosis.doctor.collect import gather
from corotui.diagnosis.doctor.collect.context import build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.gather import is_forming
from corotui.diagnosis.doctor.examine import Examination, examine
from corotui.errors import NodeUnreachableError
from corotui.monitor.expected import expected_ring
from corotui.monitor.model import NodeView
from corotui.monitor.node_report import NodeReport, make_view, parse_report
from corotui.monitor.query import query_ring
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import OutputSection
from corotui.ssh.shell import CommandResult
from corotui.stack.facts.model import Corosync
from tests.support.doctor_assertions import nodes_in, numbers_in
from tests.support.recorded_evidence import (
    CLUSTER,
    RecordedNode,
    conf_of,
    cut_off,
    findings,
    findings_for,
    no_sleep,
    recorded_nodes,
    remove_from_ring,
    with_two_links,
)

pytestmark = pytest.mark.slow

Nodes = dict[str, RecordedNode]


class HangingNode(RecordedNode):
    """A recorded node that blocks until `released` is set, and then fails as unreachable."""

    released: asyncio.Event

    async def run(self, *_: object, **__: object) -> CommandResult:
        await self.released.wait()
        raise NodeUnreachableError("No response for 10 s.", node=self.node, stage="connect")


def hang(node: RecordedNode) -> HangingNode:
    hanging = HangingNode(node.node, facts=node.facts, ring=node.ring, doctor=node.doctor, later=node.later)
    hanging.released = asyncio.Event()
    return hanging


async def early_and_final_findings(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> tuple[list[Finding], list[Finding]]:
    """Return the early findings while node3 hangs, and the final findings."""
    monkeypatch.setattr("corotui.ssh.connections._GRACE_FRACTION", 0.01)
    monkeypatch.setattr("corotui.diagnosis.doctor.examine._STALE_SECONDS", 3600)  # a busy machine must not add a sample
    hanging = hang(nodes["node3"])
    early: list[Finding] = []

    def take(found: Examination) -> None:
        early.extend(found.findings)
        hanging.released.set()

    async with asyncio.timeout(60):
        found = await examine(
            Shells({**nodes, "node3": hanging}),
            cluster=CLUSTER,
            conf=conf_of(nodes["node1"]),
            early=take,
            sleep=no_sleep,
        )
    return early, list(found.findings)


async def test_preliminary_findings_cover_the_other_nodes_while_one_node_hangs(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    nodes["node2"].change("facts", "authkey", "400 root root", "644 root root")
    early, last = await early_and_final_findings(nodes, monkeypatch)
    assert [finding.code for finding in early] == ["authkey-readable", "not-answered-yet"]
    assert nodes_in(early[-1].what) == ["node3"]
    assert [finding.code for finding in last] == ["node-unreachable", "authkey-readable"]
    assert last[0].evidence[0].text == "No response for 10 s."


async def test_healthy_nodes_have_no_preliminary_findings(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    early, _ = await early_and_final_findings(nodes, monkeypatch)
    assert [finding.code for finding in early] == ["not-answered-yet"]


MUTATIONS: dict[str, Callable[[str], str]] = {
    "negative numbers": lambda text: re.sub(r"(?<![\w.])\d+", "-1", text),
    "numbers beyond 64 bits": lambda text: re.sub(r"\d+", "1180591620717411303424", text),
    "wrong numbers": lambda text: re.sub(r"\d+", "4711", text),
    "non-ASCII digits": lambda text: re.sub(r"\d", "\u00b2", text),
    "empty output": lambda text: "",
    "not quorate": lambda text: text.replace("Yes", "No").replace("Quorate", "quorate"),
    "no members": lambda text: "\n".join(line for line in text.splitlines() if " NR " not in line),
    "left": lambda text: text.replace("joined", "left").replace("connected (u8) = 1", "connected (u8) = 0"),
    "other names": lambda text: text.replace("node", "edon"),
    "wrong ring ID": lambda text: re.sub(r"Ring ID:.*", "Ring ID:          9.9", text),
}


def mutated(mutation: str, *names: str) -> dict[str, RecordedNode]:
    """Return three nodes, with the output of corosync's tools corrupted on the named ones."""
    nodes = recorded_nodes()
    for name in names:
        node = nodes[name]
        node.ring = {
            section: (code, MUTATIONS[mutation](text) if section != "version" else text)
            for section, (code, text) in node.ring.items()
        }
    return nodes


@pytest.mark.parametrize("names", [("node3",), ("node1", "node2", "node3")], ids=["one node", "all nodes"])
@pytest.mark.parametrize("mutation", MUTATIONS)
async def test_doctor_reports_error_whenever_status_is_unhealthy(mutation: str, names: tuple[str, ...]) -> None:
    nodes = mutated(mutation, *names)
    conf = conf_of(nodes["node1"])
    ring = await query_ring(Shells(nodes), expected_ring(CLUSTER.nodes, conf, DEFAULT_RELEASE))
    found = await findings(mutated(mutation, *names))
    assert ring.healthy or any(finding.severity is Severity.ERROR for finding in found), ring.findings


@pytest.mark.parametrize("has_left", [True, False], ids=["orderly stop", "power cut"])
async def test_node_that_has_just_gone_is_diagnosed_like_one_that_went_earlier(
    nodes: Nodes, monkeypatch: pytest.MonkeyPatch, has_left: bool
) -> None:
    """knet reports a link as connected until its pings have timed out."""
    monkeypatch.setattr("corotui.diagnosis.doctor.examine._STALE_SECONDS", 3600 if has_left else 0)
    settled = recorded_nodes()
    remove_from_ring(settled)
    for cluster in (nodes, settled):
        cluster["node3"].error = NodeUnreachableError("timed out after 5 s", node="node3", stage="connect")
    for name in ("node1", "node2"):
        nodes[name].ring_later = dict(settled[name].ring)
        if has_left:
            nodes[name].ring["quorumtool"] = settled[name].ring["quorumtool"]

    [expected] = await findings(settled)
    [found] = await findings(nodes)

    assert (found.code, found.about, found.remedies) == (expected.code, expected.about, expected.remedies)


async def test_second_sample_timeout_leaves_evidence_unchanged(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    conf = conf_of(nodes["node1"])
    first = await gather.gather(Shells(nodes), cluster=CLUSTER, conf=conf)
    monkeypatch.setattr(gather, "_SAMPLE_TIMEOUT", 0.2)
    slept: list[float] = []

    async def sleep(seconds: float) -> None:
        slept.append(seconds)

    shells = Shells({**nodes, "node3": hang(nodes["node3"])})
    second = await gather.sample_again(shells, first, {}, after=60, sleep=sleep)
    assert [node.counters_later is None for node in second] == [False, False, True]
    assert 0 < slept[0] < 60, "part of the interval has already elapsed"


@pytest.mark.parametrize("cmap", ["", "totem.version (u32) = 2\nruntime.members.2.status (str) = joined"])
async def test_slow_daemon_is_not_reported_as_hung(cmap: str) -> None:
    """Either the other nodes list it as a member, or its cmap output was interrupted."""
    nodes = recorded_nodes()
    conf = conf_of(nodes["node1"])
    found = (await examine(Shells(nodes), cluster=CLUSTER, conf=conf, sleep=no_sleep)).nodes
    report = parse_report("node2", {"cmap": OutputSection(cmap, None, hung_tools=("`cmap`",))}, found[1].view.taken_at)
    slow = replace(found[1], report=report, view=make_view(report, {}))
    evidence = [
        replace(node, report=report, view=replace(slow.view, name=node.name)) if cmap else node for node in found
    ]
    evidence[1] = slow
    results = findings_for(build_context(CLUSTER, evidence, conf))
    assert {finding.code for finding in results} <= {"node-slow", "tool-hung"}, results


async def test_timed_out_facts_are_not_reported_as_missing_files() -> None:
    """The node's scripts timed out before reporting corosync.conf, the key or the processes."""
    nodes = recorded_nodes()
    conf = conf_of(nodes["node1"])
    first, busy, last = (await examine(Shells(nodes), cluster=CLUSTER, conf=conf, sleep=no_sleep)).nodes
    assert busy.facts is not None
    version = OutputSection("Corosync Cluster Engine, version '3.1.7'", None, hung_tools=("`version`",))
    report = parse_report("node2", {"version": version}, busy.view.taken_at)
    hung = ("`packages` did not end within its time",)
    facts = replace(busy.facts, corosync=Corosync(), interfaces=(), hung=hung)
    busy = NodeEvidence("node2", make_view(report, {}), facts=facts, report=report, hung=hung)
    found = findings_for(build_context(CLUSTER, [first, busy, last], conf))
    assert [(finding.code, finding.certain) for finding in found] == [("node-slow", False)]


def test_unparseable_cluster_state_is_reported_as_unknown() -> None:
    """This holds even if `status` has no finding for the state."""
    views = [NodeView(name=name, reachable=True, taken_at=0.0, running=True) for name in ("node1", "node2", "node3")]
    context = build_context(CLUSTER, [NodeEvidence(view.name, view) for view in views], None)
    assert not context.ring.healthy
    assert UNEXPLAINED in [finding.code for finding in findings_for(context)]


def codes(found: tuple[Finding, ...]) -> list[str]:
    return [finding.code for finding in found]


def exchange_pings(nodes: Nodes, pings: int = 4) -> None:
    for name, node in nodes.items():
        node.answered(**{peer: pings for peer in nodes if peer != name})


@pytest.mark.parametrize("all_alone", [False, True])
async def test_cluster_that_forms_between_samples_is_healthy(nodes: Nodes, all_alone: bool) -> None:
    healthy = {name: deepcopy(node.ring) for name, node in nodes.items()}
    if all_alone:
        for node in nodes.values():
            node.alone()
    else:
        cut_off(nodes)
    exchange_pings(nodes)
    for name, node in nodes.items():
        node.ring_later = healthy[name]
    assert await findings(nodes) == ()


async def test_recovering_links_with_intact_membership_are_treated_as_transient(nodes: Nodes) -> None:
    """This happens, for example, after the hypervisor has paused all nodes."""
    for name, node in nodes.items():
        node.disconnect(*(other[-1] for other in nodes if other != name))
    exchange_pings(nodes)
    [found] = await findings(nodes)
    assert (found.code, found.certain) == ("settling", False)
    assert nodes_in(found.what) == ["node1", "node2", "node3"]
    assert "corosync-cmapctl -m stats" in [item.source for item in found.evidence]


async def test_different_ring_ids_trigger_more_samples(nodes: Nodes) -> None:
    """The membership changed between the responses of two nodes. That is a fault only if it persists."""
    nodes["node3"].ring["quorumtool"] = (0, re.sub(r"Ring ID:.*", "Ring ID: 9.9", nodes["node3"].ring["quorumtool"][1]))
    assert codes(await findings(nodes)) == ["views-disagree"]
    assert nodes["node3"].scripts.count("ring") > 2


async def test_starting_daemon_is_not_reported_as_stopped_or_as_a_port_conflict(nodes: Nodes) -> None:
    """The daemon holds the port, although it did not exist yet when the process list was read."""
    for node in nodes.values():
        ring, ports = deepcopy(node.ring), node.facts["ports"]
        node.stopped(active="activating")
        node.facts["ports"] = ports
        holder = re.search(r'"corosync",pid=(\d+)', ports)
        assert holder is not None
        node.change("facts", "service", "MainPID=0", f"MainPID={holder[1]}")
        node.ring_later = ring
    assert await findings(nodes) == ()


async def test_active_service_without_a_process_is_not_reported_as_stopped(nodes: Nodes) -> None:
    """The daemon started after its tools were run, but before the service state was read."""
    node = nodes["node3"]
    healthy, unit = node.ring, node.facts["service"]
    node.stopped()
    node.facts["service"], node.ring_later = unit, healthy
    assert await findings(nodes) == ()


async def test_port_of_restarted_daemon_is_not_a_conflict(nodes: Nodes) -> None:
    nodes["node3"].change("facts", "ports", "pid=38796", "pid=4281")
    assert await findings(nodes) == ()


@pytest.mark.parametrize(("returns", "expected"), [(True, []), (False, ["daemon-stopped"])])
async def test_recently_exited_daemon_is_sampled_again(nodes: Nodes, returns: bool, expected: list[str]) -> None:
    """During a restart, the service is briefly inactive."""
    node = nodes["node3"]
    healthy = node.ring
    node.stopped()
    now = time.strftime("%Y-%m-%dT%H:%M:%S+0000", time.gmtime())
    node.doctor["journal"] = (0, f"{now} node3 corosync[1288]:   [CFG   ] Node 3 was shut down by sysadmin")
    if returns:
        node.ring_later = healthy
    else:
        remove_from_ring(nodes)
    assert codes(await findings(nodes)) == expected


async def test_service_in_a_restart_loop_is_not_treated_as_transient(nodes: Nodes) -> None:
    nodes["node3"].stopped(active="activating", result="exit-code", status=1)
    nodes["node3"].change("facts", "service", "SubState=dead", "SubState=auto-restart")
    remove_from_ring(nodes)
    assert "settling" not in codes(await findings(nodes))


async def test_cluster_that_is_still_forming_gives_one_finding(nodes: Nodes) -> None:
    for node in nodes.values():
        node.alone()
    exchange_pings(nodes)
    found = await findings(nodes)
    assert codes(found) == ["settling"]
    assert (found[0].node, found[0].certain) == (None, False)
    assert nodes["node1"].scripts.count("ring") == 10, "the number of samples is limited"


async def test_forming_cluster_with_a_persistent_warning_is_sampled_a_limited_number_of_times(nodes: Nodes) -> None:
    for node in nodes.values():
        node.alone()
        node.conf("transport: knet", "transport: knet\n    token: 4000000000")
    exchange_pings(nodes)
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert found[0].code == "settling"
    assert "running-differs" in codes(found)
    assert nodes["node1"].scripts.count("ring") == 10


def finding(code: str, severity: Severity = Severity.ERROR) -> Finding:
    return Finding(severity, code, f"{code}.", basis=SEEN)


@pytest.mark.parametrize(
    ("found", "first", "is_reported"),
    [
        ([finding("settling")], "settling", False),
        ([finding("settling"), finding("answer-unusable")], "settling", False),
        ([finding("settling"), finding("silent-drop")], "silent-drop", True),
        ([finding("settling", Severity.WARNING)], "majority-lost", True),
        ([finding("answer-unusable")], "majority-lost", True),
    ],
)
async def test_quorum_loss_is_reported_unless_cluster_is_forming(
    nodes: Nodes, found: list[Finding], first: str, *, is_reported: bool
) -> None:
    for node in nodes.values():
        node.alone()
    conf = conf_of(nodes["node1"])
    context = build_context(CLUSTER, await gather.gather(Shells(nodes), cluster=CLUSTER, conf=conf), conf)
    results = assess_findings([*found, *quorum_lost(replace(context, found=tuple(found)))])
    assert results[0].code == first
    lost = [result for result in results if result.code == "majority-lost"]
    assert bool(lost) is is_reported
    assert not any(result.cause and result.cause.code in TRANSIENT_CODES for result in lost)


async def test_non_member_whose_links_are_up_is_treated_as_transient(nodes: Nodes) -> None:
    cut_off(nodes)
    for node in nodes.values():
        code, text = node.ring["stats"]
        node.ring["stats"] = (code, text.replace("connected (u8) = 0", "connected (u8) = 1"))
    exchange_pings(nodes)
    found = await findings(nodes)
    assert codes(found) == ["settling"]
    assert "node3" in found[0].what


@pytest.mark.parametrize("links_down", ["all", "one"])
async def test_counter_reset_between_samples_is_not_packet_loss(nodes: Nodes, links_down: str) -> None:
    if links_down == "all":
        cut_off(nodes)
    else:
        nodes["node2"].disconnect("3")
        nodes["node3"].disconnect("2")
    exchange_pings(nodes)
    nodes["node3"].later = re.sub(r"(packets \(u64\)) = \d+", r"\1 = 1", nodes["node3"].later)
    conf, shells = conf_of(nodes["node1"]), Shells(nodes)
    first = await gather.gather(shells, cluster=CLUSTER, conf=conf)
    second = await gather.sample_again(shells, first, {}, after=4, sleep=no_sleep)
    found = findings_for(build_context(CLUSTER, second, conf))
    assert codes(found) == ["settling"]


def report(gathered: int, entered: int, *, prefix: str = "stats.srp") -> NodeReport:
    text = f"{prefix}.gather_entered (u64) = {gathered}\n{prefix}.operational_entered (u64) = {entered}"
    return parse_report("node1", {"stats": OutputSection(text, 0)}, 0.0)


def test_cluster_is_forming_while_the_totem_gather_state_is_not_completed() -> None:
    """With udpu and 60% loss, the tools of corosync 3.1.7 keep listing the previous members."""
    assert is_forming(report(4, 2), report(7, 2))
    assert not is_forming(report(4, 2), report(7, 3)), "the new membership is complete"
    assert not is_forming(report(7, 3), report(7, 3))


async def test_cluster_is_reported_as_forming_after_token_loss_even_if_members_are_listed(nodes: Nodes) -> None:
    conf = conf_of(nodes["node1"])
    evidence = await gather.gather(Shells(nodes), cluster=CLUSTER, conf=conf)
    assert findings_for(build_context(CLUSTER, evidence, conf)) == ()
    found = findings_for(build_context(CLUSTER, [replace(evidence[0], is_forming=True), *evidence[1:]], conf))
    assert codes(found) == ["settling"]


async def test_conclusive_first_sample_is_not_repeated(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    assert codes(await findings(nodes)) == ["daemon-stopped"]
    assert nodes["node1"].scripts.count("ring") == 1


async def test_down_link_with_some_ping_replies_is_reported_as_packet_loss(nodes: Nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    exchange_pings(nodes)
    nodes["node1"].answered(node2=4, node3=2)
    nodes["node3"].answered(node1=2, node2=4)
    [found] = await findings(nodes)
    assert (found.code, found.place, found.severity) == ("packet-loss", "node1-node3", Severity.ERROR)
    assert numbers_in(found.what) == [4, 8]
    assert "corotui network --prove" in found.remedies[0].manual


async def test_recovering_link_between_two_nodes_is_treated_as_transient(nodes: Nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    exchange_pings(nodes)
    assert codes(await findings(nodes)) == ["settling"]


async def test_down_link_without_traffic_statistics_is_treated_as_transient(nodes: Nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    for node in nodes.values():
        node.later = ""
    [found] = await findings(nodes)
    assert (found.code, found.certain) == ("settling", False)


async def test_packet_loss_of_one_node_reports_ping_counts(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node1"].answered(node2=4, node3=1)
    nodes["node2"].answered(node1=4, node3=2)
    nodes["node3"].answered(node1=1, node2=2)
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [("packet-loss", "node3")]
    assert numbers_in(found[0].what) == [10, 16]


async def test_silent_drop_is_uncertain_if_firewall_rules_could_not_be_read(nodes: Nodes) -> None:
    cut_off(nodes)
    for name, node in nodes.items():
        node.hears(**{peer: "node3" not in (peer, name) for peer in nodes if peer != name})
    nodes["node3"].hung_tool = "nft"
    found = (await findings(nodes))[0]
    assert (found.code, found.node, found.certain) == ("silent-drop", "node3", False)
    sources = [item.source for item in found.evidence]
    assert "nft list ruleset" in sources
    assert "ip route get, nft, tc" not in sources


async def test_packet_loss_with_two_links_reports_link_number(nodes: Nodes) -> None:
    with_two_links(nodes)
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    nodes["node1"].answered(node2=4, node3=1)
    nodes["node2"].answered(node1=4, node3=1)
    nodes["node3"].answered(node1=1, node2=1)
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    [lossy] = [finding for finding in found if finding.code == "packet-loss"]
    assert lossy.node == "node3"
    assert numbers_in(lossy.what)[0] == 0


JOURNAL = "2026-11-22T08:45:{:02}+0000 node3 corosync[{}]:   [MAIN  ] {}"
TEST_RUN = tuple(
    JOURNAL.format(50, 99, text)
    for text in (
        "Corosync Cluster Engine 3.1.7 starting up",
        "Corosync built-in features: dbus monitoring",
        "Corosync Cluster Engine exiting normally",
    )
)


@pytest.mark.parametrize(
    "ended",
    [
        "2026-11-22T08:45:41+0000 node3 systemd[1]: corosync.service: Main process exited, code=killed, status=9/KILL",
        "2026-11-22T08:45:41+0000 node3 systemd[1]: corosync.service: Main process exited, code=dumped, status=11/SEGV",
        "2026-11-22T08:45:41+0000 node3 corosync[7]:   [CFG   ] Node 3 was shut down by sysadmin",
    ],
)
async def test_config_test_log_lines_are_not_cited_as_evidence_of_a_daemon_exit(nodes: Nodes, ended: str) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    lines = [JOURNAL.format(40, 7, "Completed service synchronization, ready to provide service."), ended, *TEST_RUN]
    nodes["node3"].doctor["journal"] = (0, "\n".join(lines))
    [found] = await findings(nodes)
    assert [item.text for item in found.evidence if item.source == "journal"] == [ended]


async def test_log_line_about_the_shutdown_of_another_node_is_not_cited_as_evidence(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    other = JOURNAL.format(41, 7, "Node 1 was shut down by sysadmin")
    nodes["node3"].doctor["journal"] = (
        0,
        "\n".join([other, JOURNAL.format(42, 7, "Corosync Cluster Engine exiting normally")]),
    )
    [found] = await findings(nodes)
    assert other not in [item.text for item in found.evidence]


async def test_booting_node_is_treated_as_transient(nodes: Nodes) -> None:
    """sshd starts before the cluster network, which corosync waits for."""
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped()
    node.change("facts", "service", "MainPID=0", "MainPID=0\nJob=57")
    node.change("facts", "addresses", "10.77.3.3", "10.99.3.3")
    node.doctor["test"] = (8, "failed to parse node address 'node1'")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.certain) == ("settling", "node3", False)
    assert found.remedies == ()
    assert node.scripts.count("ring") > 2, "sampling continues while the node may still join"


@pytest.mark.parametrize(("seconds", "code"), [(20, "settling"), (600, "start-blocked")])
async def test_queued_start_names_the_unit_that_it_waits_for(nodes: Nodes, seconds: int, code: str) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped()
    node.change("facts", "service", "MainPID=0", "MainPID=0\nJob=57")
    node.doctor["awaited"] = (0, f"chrony.service 2\nifupdown-wait-online.service {seconds}\n")
    [found] = await findings(nodes)
    assert (found.code, found.node) == (code, "node3")
    assert "ifupdown-wait-online.service" in found.what
