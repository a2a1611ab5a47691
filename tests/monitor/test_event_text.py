"""Event wording: the frozen sentences, hook filters, and rows that earlier releases stored."""

import json
import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import corotui
from corotui.diagnosis.incidents.cluster_events import logged_events
from corotui.monitor.events.hooks import Hook, message
from corotui.monitor.events.kinds import HISTORY_ONLY, EventFields, EventKind, EventSource
from corotui.monitor.events.released_text import RELEASED_TEXTS
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.model import RingEvent
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.checks import CheckTracker
from corotui.workflow.announcements import diagnosed_event
from tests.support import overviews
from tests.support.console_states import FIREWALL
from tests.support.event_scenarios import released_form, scenarios
from tests.support.fencing_logs import FAILED_RESOURCE, NOT_FENCED
from tests.support.incident_logs import START, log_set

RECORDED = json.loads((Path(__file__).parents[1] / "fixtures/ring/events-fe718a0b.json").read_text())
current_scenarios = cache(scenarios)


def all_events() -> list[RingEvent]:
    logged = (logged_events(log_set(log), START).events for log in (FAILED_RESOURCE, NOT_FENCED))
    diagnosed = [diagnosed_event(FIREWALL, "open UDP 5405 on node3")]
    tracker = CheckTracker()
    checked = []
    for outcome in (CheckOutcome.FAILED, CheckOutcome.PASSED):
        result = ServiceCheckResult("pgsql", outcome, "node2", "read-only")
        checked += tracker.update(replace(overviews.database().ring, checks=(result,)), START + len(checked))
    return [event for events in (*current_scenarios().values(), *logged, diagnosed, checked) for event in events]


def test_scenarios_produce_every_event_kind() -> None:
    assert {event.kind for event in all_events()} == set(EventKind) - HISTORY_ONLY


def test_break_of_the_replication_is_recorded_once_with_its_lag() -> None:
    broken, restored = current_scenarios()["replication"]
    assert (broken.kind, broken.node, broken.fields.lag_bytes) == (EventKind.REPLICATION_BROKEN, "node2", 4096)
    assert (restored.kind, restored.node) == (EventKind.REPLICATION_RESTORED, "node2")


def test_event_text_in_json_equals_the_released_text() -> None:
    assert {name: [released_form(event) for event in current_scenarios()[name]] for name in RECORDED} == RECORDED


def test_hook_patterns_match_both_released_and_current_event_text() -> None:
    reworded = 0
    for name, recorded in RECORDED.items():
        for event, (text, *_) in zip(current_scenarios()[name], recorded, strict=True):
            assert Hook(events=(text,)).matches(event)
            assert Hook(events=(event.text,)).matches(event)
            assert not Hook(events=("something else",)).matches(event)
            reworded += text != event.text
    assert reworded, "no sentence differs, so this test proves nothing"


def test_hook_payload_has_both_released_and_current_event_text() -> None:
    (lost,) = current_scenarios()["crashed"]
    payload = json.loads(message("db", [lost]))
    (event,) = payload["events"]
    assert [event["text"], event["detail"]] == RECORDED["crashed"][0][:2]
    assert (event["message"], event["kind"], event["source"]) == (lost.text, "node-lost", "live")
    assert event["fields"] == {
        "nodes": ["node3"],
        "members": ["node1", "node2"],
        "member_count": 2,
        "quorate": True,
        "cause": "corosync-exited",
    }
    assert lost.text in payload["text"]


def test_hook_for_quorum_lost_matches_membership_changes_that_lose_quorum() -> None:
    hook = Hook(kinds=(EventKind.QUORUM_LOST,))
    selected = {event.kind for event in all_events() if hook.matches(event)}
    assert selected == {EventKind.QUORUM_LOST, EventKind.NODE_LEFT, EventKind.NODE_LOST}
    assert not hook.matches(current_scenarios()["crashed"][0])


def test_hook_with_kinds_and_patterns_requires_both_to_match() -> None:
    left, joined = current_scenarios()["left"]
    assert Hook(kinds=(EventKind.NODE_LEFT,), events=("node3 *",)).matches(left)
    assert not Hook(kinds=(EventKind.NODE_LEFT,), events=("node3 *",)).matches(joined)
    assert not Hook(kinds=(EventKind.NODE_LEFT,), events=("node1 *",)).matches(left)


def test_legacy_event_text_is_parsed_into_kind_and_fields() -> None:
    identifying = ("nodes", "member_count", "quorate", "quorum", "cause", "link", "scope", "resource")
    for event in (event for event in all_events() if event.kind in RELEASED_TEXTS):
        for source in EventSource:
            released = replace(event, source=source).released
            read = legacy_event(event.at, released.text, event.severity, event.node, released.detail)
            assert (read.kind, read.source, read.released) == (event.kind, source, released)
            if event.kind is not EventKind.MEMBERSHIP_REFORMED:
                assert read.fields == EventFields(**{name: getattr(event.fields, name) for name in identifying})


def test_unrecognized_legacy_event_text_is_kept_with_kind_unknown() -> None:
    event = legacy_event(1.0, "something else happened", detail="somewhere")
    assert (event.kind, event.text, event.detail) == (EventKind.UNKNOWN, "something else happened", "somewhere")


def test_guide_lists_every_event_kind() -> None:
    guide = (Path(corotui.__file__).parent / "guide/monitoring.md").read_text()
    assert set(EventKind) <= set(re.findall(r"`([a-z-]+)`", guide))
