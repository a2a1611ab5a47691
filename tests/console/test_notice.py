"""The console keeps no statement that the cluster state contradicts."""

from dataclasses import replace

from corotui.cluster.phrasing import format_clock
from corotui.console.notice import DATED_AFTER, READING_TIME, Notice
from corotui.workflow.state_store import StateStore
from tests.support.changing_rings import EXPECTED, GONE, healthy_ring, ring, without_node3
from tests.support.states import workflow_state

TEXT = "web has no failures."
NOW = 1_800_000_000.0


def test_old_message_gets_its_time() -> None:
    notice = Notice(TEXT, healthy_ring(), NOW)
    assert notice.current_text(healthy_ring(), NOW + 1) == TEXT
    assert format_clock(NOW) in notice.current_text(healthy_ring(), NOW + DATED_AFTER)


def test_message_is_dated_by_a_new_problem_and_dropped_once_it_could_be_read() -> None:
    notice = Notice(TEXT, healthy_ring(), NOW)
    assert format_clock(NOW) in notice.current_text(without_node3(GONE), NOW + 1)
    assert notice.current_text(healthy_ring(), NOW + READING_TIME) == ""


def test_message_outlasts_a_recovery_but_not_the_same_problem_again() -> None:
    notice = Notice(TEXT, without_node3(GONE), NOW)
    assert notice.current_text(healthy_ring(), NOW + READING_TIME) == TEXT
    assert notice.current_text(without_node3(GONE), NOW + READING_TIME) == ""


def test_cluster_that_was_seen_stays_formed_when_all_nodes_stop() -> None:
    store = StateStore()
    store._state = workflow_state()
    stopped = ring(*(replace(GONE, name=name, members=()) for name in EXPECTED))
    store.update(conf=b"totem {\n}\n", ring=stopped)
    assert not store.state.is_formed
    store.update(ring=healthy_ring())
    store.update(ring=stopped)
    assert store.state.is_formed
