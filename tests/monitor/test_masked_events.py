"""What the history stores and hooks receive of other programs' text."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.directory.directory import Directory
from corotui.monitor.events.hooks import message
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.history.store import Gap, HistoryEntry, RingHistory, Watched
from corotui.monitor.model import RingEvent
from tests.support.ring_logs import RING

ERROR = "card 4111111111111111 of vogelsang was rejected by birch"
MASKED = "… of … was rejected by birch"
EVENTS = (
    RingEvent(5.0, EventKind.CHECK_FAILED, node="birch", fields=EventFields(resource="store", error=ERROR)),
    RingEvent(6.0, EventKind.DIAGNOSED, node="birch", fields=EventFields(title=ERROR, evidence=ERROR, next_step=ERROR)),
)


def test_hook_gets_errors_without_their_values() -> None:
    body = message("db", EVENTS).decode()
    assert "4111" not in body
    assert "vogelsang" not in body
    failed, diagnosed = json.loads(body)["events"]
    assert failed["fields"] == {"resource": "store", "error": MASKED}
    assert diagnosed["fields"]["title"] == MASKED


def test_title_of_an_operation_keeps_the_name_of_a_removed_node() -> None:
    event = RingEvent(5.0, EventKind.OPERATION, fields=EventFields(title="Removal of cedar", operator="vogelsang"))
    assert json.loads(message("db", [event]))["events"][0]["fields"] == event.fields_json()


@pytest.mark.parametrize("way", ["write", "fill_gap", "revise"])
def test_history_stores_errors_without_their_values(way: str, tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    with RingHistory(directory) as history:
        if way == "write":
            history.write(HistoryEntry(Watched(0.0, 9.0), events=EVENTS))
        elif way == "fill_gap":
            history.fill_gap(Gap(0.0, 9.0), EVENTS)
        else:
            history.revise(0.0, lambda _: EVENTS)
        assert next(history.events(0.0, 9.0)).fields.error == MASKED
    assert not any(b"vogelsang" in path.read_bytes() for path in directory.state_dir.iterdir())


def test_stored_cause_keeps_the_subnet_of_a_link(tmp_path: Path) -> None:
    view = replace(RING.nodes[0], settings={"nodelist.node.0.ring1_addr": "10.1.0.11"})
    event = RingEvent(6.0, EventKind.DIAGNOSED, fields=EventFields(evidence="blackhole 10.1.0.0/24"))
    with RingHistory(Directory.create(tmp_path / "db", "db")) as history:
        history.write(HistoryEntry(Watched(0.0, 9.0), events=(event,), ring=replace(RING, nodes=(view,))))
        assert next(history.events(0.0, 9.0)).fields.evidence == "blackhole 10.1.0.0/24"
