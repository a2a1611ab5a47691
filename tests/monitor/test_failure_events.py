"""Events for failures that Pacemaker recovers in place, and the order of causes and effects."""

from dataclasses import replace

import pytest

from corotui.monitor.events.kinds import EventKind
from corotui.monitor.events.resources import ResourceTracker
from corotui.monitor.events.tracker import ChangeTracker
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Failure, Origin, Pacemaker, PacemakerNode, PacemakerStatus
from corotui.stack.pacemaker.status_xml import parse_status
from tests.support import console_states

UNIT = Resource("db", nodes=("a",), changes={"a": 10.0})
CLONE = replace(UNIT, nodes=("a", "b"), is_clone=True, needs_promotion=True, promoted=("b",))
PRIMARY = replace(CLONE, promoted=("a",))
FAILURE = Failure("db", "a", "monitor", "not running", "12", 100.0)


def state(at: float, resource: Resource = UNIT, *failures: Failure) -> Pacemaker:
    return Pacemaker(PacemakerStatus.KNOWN, taken_at=at, resources=(resource,), failures=failures)


@pytest.mark.parametrize(
    ("resource", "recovery"),
    [(UNIT, [EventKind.RESOURCE_STARTED]), (PRIMARY, [EventKind.RESOURCE_PROMOTED]), (CLONE, [])],
)
def test_failure_that_is_recovered_in_place_emits_events(resource: Resource, recovery: list[EventKind]) -> None:
    tracker = ResourceTracker()
    settled = state(90, resource)
    tracker.update(settled, None)
    (failed,) = tracker.update(settled, None, state(101, replace(resource, failed_on=("a",)), FAILURE))
    assert (failed.kind, failed.node, failed.at) == (EventKind.RESOURCE_FAILED, "a", 100)
    assert (failed.fields.resource, failed.fields.action, failed.fields.error) == ("db", "monitor", "not running")
    events = tracker.update(state(115, replace(resource, changes={"a": 111.0}), FAILURE), None)
    assert [(event.kind, event.fields.seconds) for event in events] == [(kind, 11) for kind in recovery]


@pytest.mark.parametrize(("call", "at", "count"), [("12", 101.0, 0), ("12", 130.0, 1), ("15", 101.0, 1)])
def test_each_failure_is_reported_once_even_if_a_state_omits_it(call: str, at: float, count: int) -> None:
    tracker = ResourceTracker()
    states = (state(110, UNIT, FAILURE), state(120), state(140, UNIT, replace(FAILURE, call=call, at=at)))
    kinds = [event.kind for item in states for event in tracker.update(item, None)]
    assert kinds == [EventKind.RESOURCE_FAILED] * count


def test_slow_query_does_not_repeat_a_failure() -> None:
    tracker = ResourceTracker()
    failure = replace(FAILURE, stamp="2026-12-22 01:21:20Z")
    states = (state(90), state(101, UNIT, failure), state(120, UNIT, replace(failure, at=109.0)))
    assert [event.kind for item in states for event in tracker.update(item, None)] == [EventKind.RESOURCE_FAILED]


@pytest.mark.parametrize(
    ("seen_at", "lost_at", "seconds"), [(98, 100, 3), (98, 104, 0), (98, None, 0), (20, 104, None)]
)
def test_move_from_a_lost_node_has_its_downtime(seen_at: float, lost_at: float | None, seconds: float | None) -> None:
    """The downtime is a lower bound. A node that was last seen at 98 may have served until the move."""
    tracker = ResourceTracker()
    tracker.update(replace(state(seen_at), nodes=(PacemakerNode("a", online=True),)), None)
    (moved,) = tracker.update(state(106, replace(UNIT, nodes=("b",), changes={"b": 103.0})), lost_at)
    assert (moved.kind, moved.fields.seconds) == (EventKind.RESOURCE_MOVED, seconds)


def test_standby_is_reported_when_first_seen_and_before_the_move_that_it_causes() -> None:
    tracker = ChangeTracker()
    ring = replace(console_states.ring().ring, pacemaker=state(90))
    origins = {"standby a": Origin(100, "root")}
    tracker.update(ring, 90, latest=ring.pacemaker)
    (standby,) = tracker.update(ring, 101, latest=replace(state(100.5), origins=origins))
    assert (standby.kind, standby.at) == (EventKind.STANDBY_STARTED, 100.5)
    after = replace(state(105, replace(UNIT, nodes=("b",), changes={"b": 100.0})), origins=origins)
    (moved,) = tracker.update(replace(ring, pacemaker=after), 105, latest=after)
    assert (moved.kind, moved.at) == (EventKind.RESOURCE_MOVED, standby.at)


@pytest.mark.parametrize("reason", ["&amp;quot;db&amp;quot; &amp;lt; 1 &amp;amp; 2", "&quot;db&quot; &lt; 1 &amp; 2"])
def test_failure_has_its_time_and_an_exit_reason_without_entities(reason: str) -> None:
    xml = f"""<r><summary><current_dc present="true"/><last_update time="Tue Dec 22 01:21:26 2026"/></summary><nodes/>
    <node_history><node name="a"><resource_history id="db">
    <operation_history call="12" task="monitor" rc="0" last-rc-change="Tue Dec 22 01:20:00 2026"/>
    <operation_history call="12" task="monitor" rc="7" last-rc-change="Tue Dec 22 01:21:20 2026"/>
    </resource_history></node></node_history>
    <failures><failure op_key="db_monitor_1000" node="a" call="12" exitcode="7" exitreason="{reason}"/>
    </failures></r>"""
    (failure,) = parse_status(xml, 100).failures
    assert (failure.reason, failure.at) == ('"db" < 1 & 2', 94)
