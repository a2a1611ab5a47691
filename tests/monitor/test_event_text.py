"""Event wording: JSON, hook filters, and rows that earlier releases stored."""

import json
import re
from pathlib import Path

import pytest

import corotui
from corotui.monitor.events.hooks import Hook, message
from corotui.monitor.events.kinds import HISTORY_ONLY, EventFields, EventKind, EventSource
from corotui.monitor.history.legacy import legacy_event
from tests.support.event_scenarios import STORED_SENTENCES, all_events, current_scenarios


def test_scenarios_produce_every_event_kind() -> None:
    assert {event.kind for event in all_events()} == set(EventKind) - HISTORY_ONLY


def test_break_of_the_replication_is_recorded_once_with_its_lag() -> None:
    broken, restored = current_scenarios()["replication"]
    assert (broken.kind, broken.node, broken.fields.lag_bytes) == (EventKind.REPLICATION_BROKEN, "node2", 4096)
    assert (restored.kind, restored.node) == (EventKind.REPLICATION_RESTORED, "node2")


def test_hook_payload_has_the_text_and_the_fields() -> None:
    (lost,) = current_scenarios()["crashed"]
    payload = json.loads(message("db", [lost]))
    (event,) = payload["events"]
    assert [event["text"], event["detail"]] == [lost.text, lost.detail]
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
    for name, rows in STORED_SENTENCES.items():
        for event, (text, detail, *_) in zip(current_scenarios()[name], rows, strict=True):
            read = legacy_event(event.at, text, event.severity, event.node, detail)
            assert (read.kind, read.source, read.text, read.detail) == (event.kind, event.source, text, detail)
            if event.kind is not EventKind.MEMBERSHIP_REFORMED:
                assert read.fields == EventFields(**{name: getattr(event.fields, name) for name in identifying})


@pytest.mark.parametrize(
    ("mark", "source"),
    [("from the nodes' journals", EventSource.JOURNAL), ("while nobody looked", EventSource.INFERRED)],
)
def test_source_of_a_legacy_event_is_read_from_its_detail(mark: str, source: EventSource) -> None:
    assert legacy_event(1.0, "node3 left", detail=f"2 members, quorum, {mark}").source is source


def test_unrecognized_legacy_event_text_is_kept_with_kind_unknown() -> None:
    event = legacy_event(1.0, "something else happened", detail="somewhere")
    assert (event.kind, event.text, event.detail) == (EventKind.UNKNOWN, "something else happened", "somewhere")


def test_guide_lists_every_event_kind() -> None:
    guide = (Path(corotui.__file__).parent / "guide/monitoring.md").read_text()
    assert set(EventKind) <= set(re.findall(r"`([a-z-]+)`", guide))
