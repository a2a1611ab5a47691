"""What runs above the ring, from recorded answers of Pacemaker 2.1.5 and 3.0 on three nodes."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.finding import Finding, Severity
from corotui.ring.event_kinds import EventKind
from corotui.ring.model import NodeView, Ring
from corotui.ring.pacemaker import Pacemaker, Standing, parse_pacemaker, parse_status
from corotui.ring.resources import ResourceTracker, with_pacemaker
from corotui.ssh.remote_script import OutputSection
from tests.support.changing_rings import GONE, between, whole, without_node3

NAMES = ("node1", "node2", "node3")
NOW = 1_800_000_000.0
ANSWERS = Path(__file__).parent.parent / "fixtures" / "pacemaker"


def answer(name: str, earlier: str = "") -> Pacemaker:
    sections = {"tools": OutputSection("crm_mon\ncrm\nresources", 0), "earlier": OutputSection(earlier, 0)}
    sections["status"] = OutputSection((ANSWERS / f"{name}.xml").read_text(), 0)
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
        ("healthy", NAMES, "ok", [], "3 of 3 online, db and web run"),
        ("ban", NAMES, "ok", [], "3 of 3 online, db and web run"),
        ("standby", NAMES, "warning", ["node-standby"], "3 of 3 online, node1 in standby, db and web run"),
        (
            "node-maintenance",
            NAMES,
            "warning",
            ["node-maintenance"],
            "3 of 3 online, node2 in maintenance, db and web run",
        ),
        (
            "cluster-maintenance",
            NAMES,
            "warning",
            ["pacemaker-maintenance"],
            "maintenance mode, 3 of 3 online, 3 resources run",
        ),
        ("failed-resource", NAMES, "ok", ["resource-failed-once"], "3 of 3 online, db and web run"),
        ("unclean", NAMES[::2], "error", ["node-unclean"], "2 of 3 online, node2 unclean"),
        ("fencing-fails-3.0", NAMES[::2], "error", ["node-unclean"], "2 of 3 online, node2 unclean, db runs"),
        ("no-quorum", NAMES[:1], "error", ["resource-stopped"] * 2, "1 of 3 online, db and web stopped"),
        ("no-dc", NAMES, "ok", [], "no coordinator yet, so nothing is known of resources"),
        ("pacemaker-stopped", NAMES, "error", ["pacemaker-stopped"], "stopped"),
        ("stopped-on-one-3.0", NAMES, "warning", ["pacemaker-stopped"], "2 of 3 online, db and vip run"),
        ("removed-node", NAMES[:2], "ok", [], "2 of 3 online, db and web run"),
    ],
)
def test_what_is_said_of_a_state(name: str, members: tuple[str, ...], above: str, codes: list[str], summary: str):
    ring = with_pacemaker(ring_of(*members), answer(name))
    assert ring.pacemaker is not None
    assert (ring.above, [each.code for each in ring.findings], ring.pacemaker.summary) == (above, codes, summary)


def test_nothing_starts_before_there_is_a_fence_device() -> None:
    """Fencing is on by default, so that the first resource of a new cluster does not start."""
    state = answer("healthy")
    first = replace(state, fences=True, resources=(replace(state.resources[0], nodes=()),))
    (finding,) = findings(first)
    assert "no fence device" in finding.why


def test_maintenance_mode_ends_by_a_remedy_only_while_every_node_is_there() -> None:
    """A missing node would be fenced."""
    state = answer("cluster-maintenance")
    (whole,) = findings(state)
    assert whole.remedies[0].commands == ("crm maintenance off",)
    lost = replace(state, nodes=(*state.nodes[:2], replace(state.nodes[2], online=False)))
    found = findings(lost, NAMES[:2])
    (remedy,) = next(each for each in found if each.code == "pacemaker-maintenance").remedies
    assert not remedy.is_automatic
    assert "node3" in remedy.manual


def test_a_node_that_only_pacemaker_knows() -> None:
    ring = ring_of("node1", "node2")
    ring = with_pacemaker(replace(ring, nodes=ring.nodes[:2]), answer("removed-node"))
    (finding,) = ring.findings
    assert finding.code == "pacemaker-remembers"
    assert finding.remedies[0].commands == ("crm_node -R node3 --force",)


def test_a_member_of_the_ring_without_pacemaker() -> None:
    (finding,) = findings(answer("removed-node"))
    assert (finding.code, finding.node, finding.severity) == ("pacemaker-stopped", "node3", Severity.WARNING)


def test_a_member_that_was_renamed_while_pacemaker_ran() -> None:
    state = answer("removed-node")
    nodes = tuple(replace(node, name="db3") if node.name == "node3" else node for node in state.nodes)
    (finding,) = findings(replace(state, nodes=nodes))
    assert finding.what == "Pacemaker takes no part on node3, which it calls db3."


def test_who_set_standby_and_when() -> None:
    """Of an unbroken row of configurations the oldest tells it."""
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
    origin = answer("standby", earlier).origins["standby node1"]
    assert (origin.since, origin.by) == (1800000200.0, "alice with crm_attribute on node2")


def test_a_resource_that_moved_says_how_long_it_was_away() -> None:
    tracker = ResourceTracker()
    assert tracker.update(answer("healthy"), None) == []
    _, moved = tracker.update(answer("standby"), None)
    # stopped on node1 at 01:21:18, started on node2 at 01:21:20, asked at 01:21:22
    assert (moved.kind, moved.node) == (EventKind.RESOURCE_MOVED, "node2")
    assert (moved.fields.resource, moved.fields.seconds) == ("db", 2.0)
    assert moved.at == NOW - 2


def test_a_resource_that_nobody_watches_is_not_called_stopped():
    tracker, whole = ResourceTracker(), answer("healthy")
    unseen = replace(whole, resources=tuple(replace(each, managed=False, nodes=()) for each in whole.resources))
    assert [tracker.update(each, None) for each in (whole, unseen, whole)] == [[], [], []]


def test_resources_of_a_lost_node_count_from_its_loss() -> None:
    tracker = ResourceTracker()
    tracker.update(answer("healthy"), None)
    after = answer("standby")
    resources = tuple(replace(each, changes={"node2": NOW - 2}) for each in after.resources)
    moved, _ = tracker.update(replace(after, resources=resources), NOW - 29)
    assert moved.fields.seconds == 27


def test_a_node_that_is_back_took_no_resource_away() -> None:
    before, after = answer("healthy"), answer("standby")
    after = replace(after, resources=tuple(replace(each, changes={"node2": NOW - 2}) for each in after.resources))
    rings = [replace(one, pacemaker=before) for one in (whole(), without_node3(GONE), whole())]
    moved = next(
        event for event in between(*rings, replace(whole(), pacemaker=after)) if event.kind is EventKind.RESOURCE_MOVED
    )
    assert moved.fields.seconds is None


@pytest.mark.parametrize("text", ["", "not xml", "<!DOCTYPE a><a/>", "<crm_mon/>", "<a><summary/><nodes/></a>"])
def test_an_answer_that_is_none_says_nothing(text: str) -> None:
    assert parse_status(text, time.time()) is None


def test_a_node_without_pacemaker_has_none_and_an_unused_one_is_a_note() -> None:
    assert parse_pacemaker({"tools": OutputSection("", 0)}, NOW) is None
    state = parse_pacemaker({"tools": OutputSection("crm_mon", 0)}, NOW)
    assert state is not None
    assert state.standing is Standing.UNUSED
    ring = with_pacemaker(ring_of(*NAMES), state)
    assert ([each.severity for each in ring.findings], ring.above) == ([Severity.INFO], Severity.OK)
