"""The doctor's errors before a plan, and the review of the state after it."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.changes.config.execute.daemons import describe_broken_links
from corotui.changes.config.plan import diagnosis
from corotui.changes.config.plan.diagnosis import needs_ring, with_diagnosis
from corotui.changes.config.plan.removed_nodes import find_removal_refusals, refuse_parameters
from corotui.changes.config.plan.services import make_service_plan
from corotui.cli.outcome import exit_code
from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import SPLIT_BRAIN, Finding, Remedy, Severity
from corotui.diagnosis.incidents.analysis import analyse
from corotui.engine.approve.approval import is_dangerous, required_flags
from corotui.engine.approve.plan_text import describe_plan
from corotui.engine.nodes.snapshot import parse_snapshot
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import ServiceEffect, ServiceImpact
from corotui.engine.predict.impact_text import NO_INTERRUPTION
from corotui.engine.predict.situation import Situation
from corotui.engine.requests import Repair, ServiceRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.logs.model import LogSet
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import LinkView
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import OutputSection
from corotui.stack.facts.daemons import Service
from corotui.stack.facts.model import Disk
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.resource import Resource
from corotui.workflow.changes.fix_plan import without_fixed_errors
from tests.support.cibs import ban, cib, device, primitive
from tests.support.incident_logs import START, log_set
from tests.support.rollout.plan_builder import CONF, NAMES, codes, facts, inputs_of, planned, ring_conf, with_device
from tests.support.stacks import PAIR, POWER, cluster, ring_of, service

HOSTS = {"a": "node1", "b": "node2", "c": "node3"}
FAILED_STOPS = """
    0 a controld error: Result of stop operation for fs on node1: Not configured (no device)
    0 b controld error: Result of stop operation for fs on node2: Not configured (no device)
    1 a schedulerd Cluster node node1 will be fenced: fs failed there
    3 a fenced Operation 'reboot' targeting node1 by a for pacemaker-controld.7@a: OK (complete)
"""


def config(resources=None, constraints="", **more):
    more.setdefault("devices", device("power"))
    return parse_cib(cib(resources or primitive("fs"), constraints, **more)).config


def report_of(*texts):
    logs = log_set(*texts)
    events = tuple(replace(event, line=replace(event.line, node=HOSTS[event.node])) for event in logs.events)
    nodes = tuple(replace(node, node=HOSTS[node.node]) for node in logs.nodes)
    return analyse(LogSet(events, nodes, dict(enumerate(NAMES, 1))))


@pytest.fixture
def logs(monkeypatch):
    search = AsyncMock(return_value=report_of(FAILED_STOPS))
    monkeypatch.setattr("corotui.changes.config.plan.diagnosis.find_incidents", search)
    return search


async def diagnosed(snapshots, verb, *names, ring=None, other=None, repaired=()):
    inputs = inputs_of(CONF, snapshots, other, ring=ring or ring_of(snapshots))
    return await with_diagnosis(service(snapshots, verb, *names), Shells({}), inputs, repaired)


async def test_start_after_a_stop_that_failed_everywhere_is_refused_with_the_doctors_step(logs):
    plan = await diagnosed(cluster(stopped=NAMES, cib=config()), "start")
    assert required_flags(plan) == ("--allow-finding stop-fails-everywhere",)
    assert "--resource fs --meta --set-parameter is-managed" in plan.refusals[0].next_step
    assert is_dangerous(plan)
    plan = replace(plan, impact=replace(plan.impact, services=(ServiceImpact("fs", ServiceEffect.STARTS),)))
    assert NO_INTERRUPTION not in describe_plan(plan, ()).effects


@pytest.mark.parametrize(
    "stored",
    [
        config(primitive("fs", is_managed="false")),
        config(primitive("other")),
        config(primitive("fs", inner='<operations><op id="o" name="stop" interval="0" on-fail="block"/></operations>')),
    ],
    ids=["unmanaged", "deleted", "on-fail"],
)
async def test_start_is_allowed_once_pacemaker_would_not_stop_the_resource(logs, stored):
    assert codes(await diagnosed(cluster(stopped=NAMES, cib=stored), "start")) == []


@pytest.mark.parametrize(
    ("later", "refused"),
    [
        ("probe operation for fs on node1: not running", False),
        ("start operation for fs on node2: ok", False),
        ("start operation for fs on node3: ok", True),
        ("probe operation for fs on node1: not configured", True),
    ],
)
async def test_later_success_on_a_failed_node_ends_the_refusal(logs, later, refused):
    logs.return_value = report_of(FAILED_STOPS, f"4000 a controld Result of {later}")
    assert bool(codes(await diagnosed(cluster(stopped=NAMES, cib=config()), "start"))) is refused


def fencing_of_node2(at):
    return f"""
    {at} a schedulerd Cluster node node2 will be fenced: fs failed there
    {at + 2} a fenced Operation 'reboot' targeting node2 by a for pacemaker-controld.7@a: OK (complete)
    """


@pytest.mark.parametrize(("node", "expected"), [("node2", ["fencing-loop"]), ("node3", [])])
async def test_node_in_a_fencing_loop_starts_only_after_the_doctors_fix(logs, monkeypatch, node, expected):
    logs.return_value = report_of(fencing_of_node2(0), fencing_of_node2(200))
    monkeypatch.setattr(diagnosis, "time", Mock(time=lambda: START + 230))
    snapshots = cluster(stopped=("node2", "node3"), cib=config(), resources=(Resource("fs"),))
    plan = await diagnosed(snapshots, "start", node)
    assert [check.code for check in plan.failed_checks] == expected
    assert all("corotui doctor --fix fencing-loop" in check.next_step for check in plan.failed_checks)
    hold = Finding(Severity.ERROR, "fencing-loop", "", remedies=(Remedy("hold", "node1", ("true",)),), basis=REPORTED)
    assert without_fixed_errors(plan, [hold]).failed_checks == ()


@pytest.mark.parametrize("verb", ["start", "stop", "restart"])
async def test_plan_of_a_running_cluster_reads_no_logs(logs, verb):
    assert (await diagnosed(cluster(cib=config()), verb, "node1")).failed_checks == ()
    logs.assert_not_awaited()


async def test_unreadable_logs_are_reported_and_do_not_prevent_a_start(logs):
    logs.side_effect = WorkError("No node has a readable journal or log file.")
    plan = await diagnosed(cluster(stopped=NAMES, cib=config()), "start")
    assert (codes(plan), [text.startswith("Not checked") for text in plan.warnings]) == ([], [True])


@pytest.mark.parametrize(
    ("verb", "node", "repaired", "expected"),
    [
        ("restart", "node2", (), ["corosync-masked", "disk-room"]),
        ("restart", "node2", ("node2",), []),
        ("restart", "node1", (), []),
        ("stop", "node2", (), []),
    ],
)
async def test_node_that_could_not_start_again_is_not_restarted(verb, node, repaired, expected):
    snapshots = cluster()
    snapshots["node2"] = replace(snapshots["node2"], service=Service(load="masked", active="active"))
    full = replace(facts("node2"), disks=(Disk(path="/var/lib/corosync", total=1 << 30, free=0),))
    assert codes(await diagnosed(snapshots, verb, node, other={"node2": full}, repaired=repaired)) == expected


@pytest.mark.parametrize(("verb", "expected"), [("restart", [SPLIT_BRAIN]), ("stop", [])])
async def test_split_brain_allows_only_the_stop_that_ends_it(verb, expected):
    snapshots = cluster()
    split = Finding(Severity.ERROR, SPLIT_BRAIN, "2 partitions have quorum.", basis=REPORTED)
    ring = replace(ring_of(snapshots), findings=(split,))
    assert codes(await diagnosed(snapshots, verb, "node1", ring=ring)) == expected


def without_link(snapshots, node):
    """Return the ring in which link 1 of a node is down."""
    ring = ring_of(snapshots)
    views = []
    for view in ring.nodes:
        peers = [name for name in snapshots if name != view.name]
        links = [LinkView(link, peer, not link or node not in (peer, view.name)) for link in (0, 1) for peer in peers]
        views.append(replace(view, links=tuple(links)))
    return replace(ring, nodes=tuple(views))


def restart(snapshots, ring, *names, repairs=()):
    situation = Situation(inputs_of(CONF, snapshots, ring=ring), ring)
    return make_service_plan(situation, names, ServiceRequest("restart", repairs=repairs))


def test_plan_names_a_link_that_is_down_and_does_not_wait_for_it():
    snapshots = cluster()
    ring = without_link(snapshots, "node2")
    reload = planned(ring_conf(version=2), snapshots, ring=ring)
    for plan in (restart(snapshots, ring, *NAMES), reload):
        assert plan.expected_ring.broken_links == (1,)
        assert plan.warnings[-1].startswith("Link 1 is down on node2.")
        assert not any("all links" in sentence for sentence in plan.summary)


@pytest.mark.parametrize(("broken", "code"), [((1,), 0), ((), 1)])
def test_change_succeeds_without_a_link_only_if_its_plan_has_named_it(broken, code):
    ring = replace(without_link(cluster(), "node2"), expected=ExpectedRing(NAMES, broken_links=broken))
    assert exit_code(Outcome(RolloutStatus.DONE, "", ring=ring)) == code
    assert ("link 1" in describe_broken_links(ring)) is bool(broken)


def test_link_of_a_stopped_node_or_of_a_repaired_node_is_awaited():
    stopped = cluster(stopped=("node2",))
    assert restart(stopped, without_link(stopped, "node2"), "node2").broken_links == ()
    snapshots = cluster()
    ring = without_link(snapshots, "node2")
    assert restart(snapshots, ring, "node2", repairs=(Repair("node2", has_commands=True),)).broken_links == ()
    assert restart(snapshots, ring, "node1", repairs=(Repair("node1", has_commands=True),)).broken_links == (1,)


@pytest.mark.parametrize(("peer", "expected"), [(2, True), (3, False)], ids=["member", "absent node"])
def test_reload_queries_the_ring_only_if_a_link_to_a_member_is_down(peer, expected):
    texts = {
        "cmap": "".join(f"runtime.members.{number}.status (str) = joined\n" for number in (1, 2)),
        "cfgtool": f"Local node ID 1, transport knet\nLINK ID 1 udp\n\t\tnodeid:          {peer}:\tdisconnected\n",
    }
    parsed = parse_snapshot("node1", {name: OutputSection(text, 0) for name, text in texts.items()})
    snapshots = cluster()
    snapshots["node1"] = replace(snapshots["node1"], lacks_link=parsed.lacks_link)
    assert needs_ring(inputs_of(CONF, snapshots)) is expected


HEAVY_NODE = CONF.replace(b"nodeid: 1\n", b"nodeid: 1\n        quorum_votes: 3\n")
MAJORITY_PAIR = PAIR.replace(b"    two_node: 1\n", b"")


@pytest.mark.parametrize(
    ("before", "after", "layers", "refused"),
    [
        (CONF, HEAVY_NODE, {}, True),
        (HEAVY_NODE, CONF, {}, False),
        (CONF, with_device(CONF), {}, True),
        (PAIR, with_device(PAIR), {}, False),
        (ring_conf(4), with_device(ring_conf(4)), {}, False),
        (PAIR, MAJORITY_PAIR, {"cib": POWER}, True),
        (PAIR, MAJORITY_PAIR, {"cib": replace(POWER, is_fencing_enabled=False)}, False),
        (CONF, MAJORITY_PAIR, {}, False),
    ],
    ids=["votes", "equal votes", "odd device", "pair", "even device", "two_node", "unfenced two_node", "removal"],
)
def test_configuration_that_tolerates_fewer_failures_is_refused(before, after, layers, refused):
    snapshots = cluster(before, before.count(b"nodeid"), **layers)
    assert ("tolerance-lowered" in codes(planned(after, snapshots))) is refused


@pytest.mark.parametrize(
    ("value", "removed", "edit"),
    [
        ("node1 node2 node3", ["node3"], "--parameter-value 'node1 node2'"),
        ("node1,node2,node3", ["node1", "node3"], "--parameter-value node2"),
        ("node3 s3cret", ["node3"], "no longer lists node3"),
    ],
)
def test_removal_of_a_node_that_a_parameter_lists_is_refused_with_the_edit(value, removed, edit):
    (refusal,) = refuse_parameters(config(primitive("pgsql", parameters={"node_list": value})), removed)
    assert (refusal.flag, edit in refusal.next_step) == ("--allow-finding node-in-parameter", True)
    assert "s3cret" not in refusal.what + refusal.next_step


def removal_codes(stored, conf):
    inputs = inputs_of(conf, cluster(cib=stored))
    plan = planned(conf, cluster(cib=stored))
    plan = replace(plan, impact=replace(plan.impact, removed=("node3",)), removed_ids={"node3": 3})
    return [refusal.code for refusal in find_removal_refusals(plan, inputs)]


def test_parameter_prevents_a_removal_but_not_a_replacement_under_the_same_name():
    lists = {"pcmk_host_list": "node1,node2,node3"}
    assert removal_codes(config(devices=device("power", parameters=lists)), PAIR) == []
    stored = config(primitive("pgsql", parameters={"node_list": "node1 node2 node3"}))
    assert removal_codes(stored, PAIR) == ["node-in-parameter"]
    assert removal_codes(stored, CONF.replace(b"nodeid: 3", b"nodeid: 4")) == []


def test_removal_of_the_only_node_that_can_fence_another_is_refused():
    assert removal_codes(config(constraints=ban("power", "node2")), PAIR) == ["node-unfenceable"]


@pytest.mark.parametrize(("parameters", "is_assumed"), [({}, True), ({"pcmk_host_list": "node1 node2 node3"}, False)])
def test_plan_that_fences_a_node_says_if_the_coverage_of_the_device_is_assumed(parameters, is_assumed):
    stored = config(devices=device("power", parameters=parameters))
    impact = service(cluster(stopped=NAMES, cib=stored), "start", "node1", "node2").impact
    assert [reset.node for reset in impact.resets] == ["node3"]
    assert ("fence-coverage-assumed" in [risk.code for risk in impact.risks]) is is_assumed
