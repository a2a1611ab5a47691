"""Pacemaker state, findings and events, from output recorded on three nodes with Pacemaker 2.1.5 and 3.0."""

import time
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.finding import Finding, PacemakerChange, Severity
from corotui.monitor import query
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.events.resources import ResourceTracker
from corotui.monitor.health import HealthKind, HealthProblem
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.overview.model import make_overview
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.verdict.document import ring_document
from corotui.ssh.remote_script import OutputSection
from corotui.stack.pacemaker.query import parse_pacemaker
from corotui.stack.pacemaker.status import Ban, Pacemaker, PacemakerStatus, QueryProblem
from corotui.stack.pacemaker.status_xml import parse_status
from tests.support.changing_rings import GONE, between, healthy_ring, without_node3

NAMES = ("node1", "node2", "node3")
NOW = 1_800_000_000.0
FIXTURES = Path(__file__).parent.parent / "fixtures" / "pacemaker"


def recorded_state(name: str, earlier: str = "") -> Pacemaker:
    sections = {"tools": OutputSection("crm_mon\ncrm\nresources", 0), "earlier": OutputSection(earlier, 0)}
    sections["status"] = OutputSection((FIXTURES / f"{name}.xml").read_text(), 0)
    state = parse_pacemaker(sections, NOW)
    assert state is not None
    return replace(state, asked="node1")


def ring_of(*members: str) -> Ring:
    views = [
        NodeView(name, True, NOW, running=True, node_id=number, members=members, has_pacemaker=True)
        for number, name in enumerate(NAMES, 1)
    ]
    return Ring(True, True, 3, members, tuple(views))


def findings(state: Pacemaker, members: tuple[str, ...] = NAMES) -> tuple[Finding, ...]:
    return with_pacemaker(ring_of(*members), state).findings


@pytest.mark.parametrize(
    ("name", "members", "above", "codes", "summary"),
    [
        ("healthy", NAMES, "ok", [], "3 of 3 online, db and web running"),
        ("ban", NAMES, "ok", [], "3 of 3 online, db and web running"),
        ("standby", NAMES, "warning", ["node-standby"], "3 of 3 online, node1 in standby, db and web running"),
        (
            "node-maintenance",
            NAMES,
            "warning",
            ["node-maintenance"],
            "3 of 3 online, node2 in maintenance, db and web running",
        ),
        (
            "cluster-maintenance",
            NAMES,
            "warning",
            ["pacemaker-maintenance", "resource-unmanaged"],
            "maintenance mode, 3 of 3 online, 3 resources running",
        ),
        ("failed-resource", NAMES, "ok", ["resource-failed-once"], "3 of 3 online, db and web running"),
        ("unclean", NAMES[::2], "error", ["node-unclean"], "2 of 3 online, node2 unclean, db and web unknown"),
        (
            "fencing-fails-3.0",
            NAMES[::2],
            "error",
            ["node-unclean"],
            "2 of 3 online, node2 unclean, vip unknown, db running",
        ),
        ("no-quorum", NAMES[:1], "error", ["resource-stopped"], "1 of 3 online, db and web stopped"),
        ("no-dc", NAMES, "ok", [], "no DC elected yet, resource states unknown"),
        ("pacemaker-stopped", NAMES, "error", ["pacemaker-stopped"], "stopped"),
        ("stopped-on-one-3.0", NAMES, "warning", ["pacemaker-stopped"], "2 of 3 online, db and vip running"),
        ("removed-node", NAMES[:2], "ok", [], "2 of 3 online, db and web running"),
    ],
)
def test_recorded_state_has_expected_findings_and_summary(
    name: str, members: tuple[str, ...], above: str, codes: list[str], summary: str
):
    ring = with_pacemaker(ring_of(*members), recorded_state(name))
    assert ring.pacemaker is not None
    assert (ring.pacemaker_severity, [item.code for item in ring.findings], ring.pacemaker.summary) == (
        above,
        codes,
        summary,
    )


def test_stopped_resource_finding_mentions_missing_fence_device() -> None:
    """Fencing is enabled by default, which prevents the first resource of a new cluster from starting."""
    state = recorded_state("healthy")
    first = replace(state, fences=True, resources=(replace(state.resources[0], nodes=()),))
    (finding,) = findings(first)
    assert "fence device" in finding.what


def test_remedy_ends_maintenance_mode_automatically_only_if_all_nodes_are_online() -> None:
    """An offline node would be fenced."""
    state = recorded_state("cluster-maintenance")
    all_online, _ = findings(state)
    assert all_online.remedies[0].commands == ("crm maintenance off",)
    lost = replace(state, nodes=(*state.nodes[:2], replace(state.nodes[2], online=False)))
    found = findings(lost, NAMES[:2])
    (remedy,) = next(item for item in found if item.code == "pacemaker-maintenance").remedies
    assert not remedy.is_automatic
    assert "node3" in remedy.manual


def test_node_known_only_to_pacemaker_is_reported() -> None:
    ring = ring_of("node1", "node2")
    ring = with_pacemaker(replace(ring, nodes=ring.nodes[:2]), recorded_state("removed-node"))
    (finding,) = ring.findings
    assert finding.code == "pacemaker-remembers"
    assert finding.remedies[0].commands == ("crm_node -R node3 --force",)


def test_member_without_pacemaker_is_a_warning() -> None:
    (finding,) = findings(recorded_state("removed-node"))
    assert (finding.code, finding.node, finding.severity) == ("pacemaker-stopped", "node3", Severity.WARNING)


def test_renamed_member_finding_shows_both_names() -> None:
    state = recorded_state("removed-node")
    nodes = tuple(replace(node, name="db3") if node.name == "node3" else node for node in state.nodes)
    (finding,) = findings(replace(state, nodes=nodes))
    assert (finding.code, finding.node) == ("pacemaker-stopped", "node3")
    assert "db3" in finding.what


def test_standby_state_shows_who_set_it_and_when() -> None:
    """The origin is the oldest configuration in the unbroken series that has the setting."""
    earlier = """cib.xml:1800000300
cib-9.raw:1800000200
cib-8.raw:1800000100
cib-7.raw:1800000000
cib.xml:<cib update-origin="node3" update-client="cibadmin" update-user="root">
cib.xml:      <node id="1" uname="node1">
cib.xml:          <nvpair id="nodes-1-standby" name="standby" value="on"/>
cib-9.raw:<cib update-origin="node2" update-client="crm_attribute" update-user="alice">
cib-9.raw:      <node id="1" uname="node1">
cib-9.raw:          <nvpair id="nodes-1-standby" name="standby" value="on"/>
cib-8.raw:<cib update-origin="node2" update-client="cibadmin" update-user="root">
cib-8.raw:      <node id="1" uname="node1">
cib-7.raw:<cib update-origin="node1" update-client="crm_attribute" update-user="bob">
cib-7.raw:      <node id="1" uname="node1">
cib-7.raw:          <nvpair id="nodes-1-standby" name="standby" value="on"/>"""
    origin = recorded_state("standby", earlier).origins["standby node1"]
    assert (origin.since, origin.by) == (1800000200.0, "alice with crm_attribute on node2")


def test_resource_move_event_has_downtime() -> None:
    tracker = ResourceTracker()
    assert tracker.update(recorded_state("healthy"), None) == []
    _, moved = tracker.update(recorded_state("standby"), None)
    # stopped on node1 at 01:21:18, started on node2 at 01:21:20, queried at 01:21:22
    assert (moved.kind, moved.node) == (EventKind.RESOURCE_MOVED, "node2")
    assert (moved.fields.resource, moved.fields.seconds) == ("db", 2.0)
    assert moved.at == NOW - 2


def test_unmanaged_resource_emits_no_stopped_event():
    tracker = ResourceTracker()
    healthy = recorded_state("healthy")
    unmanaged = replace(healthy, resources=tuple(replace(item, managed=False, nodes=()) for item in healthy.resources))
    assert [tracker.update(item, None) for item in (healthy, unmanaged, healthy)] == [[], [], []]


def test_downtime_starts_when_the_node_was_lost() -> None:
    tracker = ResourceTracker()
    tracker.update(db_on("node1", node1=120), None)
    [moved] = tracker.update(db_on("node2", node2=2), NOW - 29)
    assert moved.fields.seconds == 27


def db_on(node: str, **ages: float) -> Pacemaker:
    """Return a state in which db runs on `node`, or is stopped. `ages` are those of its last action on each node."""
    state = recorded_state("healthy")
    db = next(item for item in state.resources if item.name == "db")
    changes = {name: NOW - age for name, age in ages.items()}
    return replace(state, resources=(replace(db, nodes=(node,) if node else (), changes=changes),))


@pytest.mark.parametrize(
    ("later", "lost_at", "seconds"),
    [
        pytest.param([db_on("node1", node3=120, node1=2)], None, None, id="stop of an earlier move"),
        pytest.param([db_on("node1", node3=120, node1=2)], NOW - 1, None, id="loss reported after the start"),
        pytest.param([db_on("node1", node2=120, node1=2)], None, None, id="start on the lost node"),
        pytest.param([db_on("node1", node1=2)], NOW - 500, None, id="loss before the earlier move"),
        pytest.param([db_on("node1", node2=5, node1=2)], NOW - 4, 3, id="loss after the stop"),
        pytest.param([db_on("", node3=120, node2=9), db_on("node2", node3=120, node2=2)], None, 7, id="restart"),
    ],
)
def test_downtime_counts_only_from_the_end_of_the_last_run(
    later: list[Pacemaker], lost_at: float | None, seconds: float | None
) -> None:
    tracker = ResourceTracker()
    tracker.update(db_on("node2", node3=120, node2=120), None)
    events = [event for state in later for event in tracker.update(state, lost_at)]
    assert events[-1].fields.seconds == seconds


def test_downtime_ignores_loss_of_node_that_rejoined() -> None:
    before = recorded_state("healthy")
    after = recorded_state("standby")
    after = replace(after, resources=tuple(replace(item, changes={"node2": NOW - 2}) for item in after.resources))
    rings = [replace(state, pacemaker=before) for state in (healthy_ring(), without_node3(GONE), healthy_ring())]
    moved = next(
        event
        for event in between(*rings, replace(healthy_ring(), pacemaker=after))
        if event.kind is EventKind.RESOURCE_MOVED
    )
    assert moved.fields.seconds is None


@pytest.mark.parametrize("text", ["", "not xml", "<!DOCTYPE a><a/>", "<crm_mon/>", "<a><summary/><nodes/></a>"])
def test_invalid_crm_mon_output_parses_to_none(text: str) -> None:
    assert parse_status(text, time.time()) is None


def test_missing_pacemaker_parses_to_none_and_unused_pacemaker_is_informational() -> None:
    assert parse_pacemaker({"tools": OutputSection("", 0)}, NOW) is None
    state = parse_pacemaker({"tools": OutputSection("crm_mon", 0)}, NOW)
    assert state is not None
    assert state.standing is PacemakerStatus.UNUSED
    ring = with_pacemaker(ring_of(*NAMES), state)
    assert ([item.severity for item in ring.findings], ring.pacemaker_severity) == ([Severity.INFO], Severity.OK)


def test_stopped_pacemaker_is_not_reported_after_corosync_stops_everywhere() -> None:
    """A watch keeps the last Pacemaker state until its next query."""
    ring = ring_of(*NAMES)
    stopped = replace(ring, nodes=tuple(replace(view, running=False) for view in ring.nodes))
    assert with_pacemaker(stopped, recorded_state("pacemaker-stopped")).findings == ()


@pytest.mark.parametrize("is_installed", [True, False])
def test_member_without_pacemaker_is_a_fault_only_if_it_is_installed_there(is_installed: bool) -> None:
    state = recorded_state("stopped-on-one-3.0")
    (offline,) = (node.name for node in state.members if not node.online)
    ring = ring_of(*NAMES)
    views = tuple(replace(view, has_pacemaker=is_installed or view.name != offline) for view in ring.nodes)
    assert ring_document(with_pacemaker(replace(ring, nodes=views), state))["healthy"] != is_installed


@pytest.mark.parametrize("answers_ssh", [True, False])
def test_fencing_is_confirmed_only_for_a_node_that_does_not_answer(answers_ssh: bool) -> None:
    ring = ring_of("node1", "node3")
    node2 = NodeView("node2", answers_ssh, NOW, node_id=2, has_pacemaker=True)
    ring = replace(ring, nodes=(ring.nodes[0], node2, ring.nodes[2]))
    (finding,) = with_pacemaker(ring, recorded_state("fencing-fails-3.0")).findings
    changes = [remedy.pacemaker_change for remedy in finding.remedies]
    assert (finding.code, changes) == ("node-unclean", [] if answers_ssh else [PacemakerChange.CONFIRM_DEAD])


@pytest.mark.parametrize(
    ("constraint", "node", "is_reported"),
    [("corotui-hold-db-node1", "node1", True), ("corotui-hold-db-node2", "node2", False), ("own", "node1", False)],
)
def test_hold_on_a_returned_node_starts_a_diagnosis(constraint: str, node: str, is_reported: bool) -> None:
    state = replace(recorded_state("stopped-on-one-3.0"), ban_constraints=(Ban(constraint, "db", node, -1_000_000),))
    assert state.online_names == {"node1", "node3"}
    ring = with_pacemaker(ring_of(*NAMES), state)
    assert ("repair-hold" in [finding.code for finding in ring.findings]) is is_reported
    assert (HealthProblem(HealthKind.INSTANCE_MISSING, "db", node) in symptoms_of(ring)) is is_reported
    assert (HealthKind.INSTANCE_MISSING in [trouble.kind for trouble in make_overview(ring).troubles]) is is_reported


@pytest.mark.parametrize(("broken", "asked"), [(["node1"], "node2"), (NAMES, "node1")])
async def test_next_member_is_queried_if_the_cib_was_not_read(monkeypatch, broken, asked) -> None:
    async def fetch(name, _):
        problem = QueryProblem.NO_RESPONSE if name in broken else None
        return Pacemaker(PacemakerStatus.KNOWN, name, cib_problem=problem), None

    async def shell(name):
        return name

    monkeypatch.setattr(query, "fetch_state_and_cib", fetch)
    ring = healthy_ring()
    ring = replace(ring, nodes=tuple(replace(view, has_pacemaker=True) for view in ring.nodes))
    state, _ = await query.query_pacemaker_and_cib(ring, shell)
    assert state.asked == asked


async def test_member_that_is_alone_by_its_own_view_is_queried_last(monkeypatch) -> None:
    async def fetch(name, _):
        return Pacemaker(PacemakerStatus.KNOWN, name), None

    async def shell(name):
        return name

    monkeypatch.setattr(query, "fetch_state_and_cib", fetch)
    ring = ring_of(*NAMES)
    alone, *others = ring.nodes
    views = (replace(alone, members=("node1",)), *(replace(view, quorate=True) for view in others))
    state, _ = await query.query_pacemaker_and_cib(replace(ring, nodes=views), shell)
    assert state.asked == "node2"
