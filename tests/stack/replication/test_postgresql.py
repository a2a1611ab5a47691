"""The answers for recorded replies of PostgreSQL 15, and for variants of them."""

import json
from pathlib import Path

import pytest

from corotui.engine.approve.overrides import impact_refusals
from corotui.engine.predict.impact import Impact
from corotui.stack.pacemaker.data_loss import crash_impacts
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.replication.client import Reply
from corotui.stack.replication.postgresql import PAF, is_synchronous_candidate

RECORDED = json.loads((Path(__file__).parents[2] / "fixtures/replication/postgresql.json").read_text())


def answer(case="healthy", node="node2", primary="node1", *, standby=None, source=None, sender=None):
    server = RECORDED[case][primary] | (source or {})
    server["senders"] = [item | (sender or {}) for item in server["senders"]]
    documents = RECORDED[case] | {primary: server, node: RECORDED[case][node] | (standby or {})}
    return PAF.evaluate(node, primary, {name: Reply((json.dumps(item),), 0) for name, item in documents.items()})


@pytest.mark.parametrize(
    ("case", "node", "primary", "state"),
    [
        ("healthy", "node2", "node1", "in-sync"),
        ("paused-and-dropped", "node2", "node1", "behind"),
        ("paused-and-dropped", "node3", "node1", "disconnected"),
        ("missing-slot", "node3", "node1", "disconnected"),
        ("forked", "node2", "node3", "diverged"),
        ("forked", "node1", "node3", "diverged"),
    ],
)
def test_recorded_state(case: str, node: str, primary: str, state: str) -> None:
    assert answer(case, node, primary).state == state


SLOW = {"position": 1, "delay": 20}


@pytest.mark.parametrize(
    ("changes", "state"),
    [
        ({"standby": {"silence": 25}}, "in-sync"),  # an idle primary
        ({"sender": {"is_unconfirmed": True}}, "in-sync"),  # a busy one
        ({"sender": {"delay": 20}}, "in-sync"),  # replay_lag keeps its last value for a while
        ({"sender": {"name": "NODE2"}}, "in-sync"),
        ({"standby": {"position": 1}, "sender": SLOW}, "behind"),
        ({"standby": {"position": 1, "has_backlog": True}, "sender": SLOW}, "catching-up"),
        ({"standby": {"position": 1, "is_delayed": True}, "sender": SLOW}, "not-a-candidate"),
        ({"standby": {"is_restoring": True}, "source": {"senders": []}}, "catching-up"),
        ({"sender": {"state": "catchup", "position": None}}, "catching-up"),
        ({"standby": {"timeline": "00000001", "position": 1}, "source": {"senders": []}}, "disconnected"),
        ({"standby": {"timeline": "00000003"}}, "diverged"),
        ({"standby": {"is_standby": False}}, "diverged"),
        ({"standby": {"system": "1"}}, "diverged"),
        ({"source": {"is_standby": True}}, "unknown"),
        ({"standby": {"is_read_only": True}}, "not-a-candidate"),
        ({"standby": {"is_read_only": True}, "source": {"is_read_only": True}}, "in-sync"),
        ({"standby": {"synchronous_names": "FIRST 1 (olddb, node2)"}}, "not-a-candidate"),
        ({"standby": {"synchronous_names": "FIRST 1 (NODE1)"}}, "in-sync"),
    ],
)
def test_variant(changes: dict, state: str) -> None:
    assert answer(**changes).state == state


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, (True, 1)),
        ({"source": {"synchronous_names": "any 2 (*)"}}, (True, 0)),
        ({"source": {"skips_waiting": True}}, (False, None)),
        ({"sender": {"sync_state": "potential"}}, (False, None)),
    ],
)
def test_commits_wait_only_for_a_synchronous_standby(changes: dict, expected: tuple) -> None:
    replica = answer(**changes)
    assert (replica.commits_wait, replica.spares) == expected


@pytest.mark.parametrize(
    ("names", "sync_state", "commits_wait"),
    [("ANY 1 (*)", "quorum", False), ("ANY 2 (*)", "quorum", True), ("ANY 1 (node2, node3)", "async", True)],
)
def test_commits_do_not_wait_for_a_node_if_an_archiver_can_confirm_them(names, sync_state, commits_wait) -> None:
    senders = RECORDED["healthy"]["node1"]["senders"]
    archiver = senders[0] | {"name": "pg_receivewal", "sync_state": sync_state}
    replica = answer(source={"senders": [*senders, archiver], "synchronous_names": names})
    assert (replica.commits_wait, "pg_receivewal" in replica.detail) == (commits_wait, not commits_wait)


@pytest.mark.parametrize(
    ("waiting", "sender", "is_blocked"),
    [
        (1, {}, False),
        (0, {"sync_state": "async"}, False),
        (1, {"sync_state": "async"}, True),
        (1, {"is_unconfirmed": True}, True),
    ],
)
def test_writes_are_blocked_if_sessions_wait_and_no_standby_confirms(waiting, sender, is_blocked) -> None:
    server = RECORDED["healthy"]["node1"] | {"waiting": waiting}
    server["senders"] = [item | sender for item in server["senders"]]
    assert PAF.blocks_writes(Reply((json.dumps(server),), 0)) == is_blocked


@pytest.mark.parametrize(
    ("lag", "delay", "state"),
    [(1 << 20, None, "in-sync"), (10 << 30, None, "catching-up"), (100 << 20, 1, "in-sync"), (10 << 30, 1, "behind")],
)
def test_standby_that_lacks_much_wal_is_not_in_sync_whatever_its_replay_lag(lag, delay, state) -> None:
    position = RECORDED["healthy"]["node1"]["position"] + lag
    assert answer(source={"position": position}, sender={"delay": delay}).state == state


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, False),
        ({"senders": []}, True),
        ({"senders": [], "synchronous_names": ""}, False),
        ({"senders": [], "skips_waiting": True}, False),
        ({"senders": [], "skips_waiting": True, "waiting": 1}, True),
        ({"synchronous_names": "ANY 3 (*)"}, True),
    ],
)
def test_commit_would_hang_without_enough_standbys(changes, expected) -> None:
    assert PAF.holds_commits(Reply((json.dumps(RECORDED["healthy"]["node1"] | changes),), 0)) is expected


@pytest.mark.parametrize(("has_archive", "lacks_wal"), [(False, True), (True, False)])
def test_disconnected_standby_behind_the_oldest_wal_cannot_catch_up(has_archive: bool, lacks_wal: bool) -> None:
    source = {"senders": [], "oldest": "0000000100000000", "segment_size": 1 << 24}
    replica = answer(source=source, standby={"has_archive": has_archive})
    assert (replica.state, replica.lacks_wal) == ("disconnected", lacks_wal)


@pytest.mark.parametrize(("silence", "is_alive"), [(1, True), (29, True), (50, False)])
def test_only_a_connection_with_recent_messages_is_a_sign_of_life(silence: float, is_alive: bool) -> None:
    standby = RECORDED["healthy"]["node2"] | {"silence": silence}
    primary = RECORDED["healthy"]["node1"]
    primary = primary | {"senders": [item | {"silence": silence} for item in primary["senders"]]}
    assert PAF.connections(Reply((json.dumps(standby),), 0)).follows_primary is is_alive
    assert ("node2" in PAF.connections(Reply((json.dumps(primary),), 0)).peers) is is_alive


@pytest.mark.parametrize("side", ["source", "standby"])
def test_suspension_on_either_node_is_reported(side: str) -> None:
    assert not answer().is_suspended
    assert answer(**{side: {"is_suspended": True}}).is_suspended


@pytest.mark.parametrize(
    ("names", "is_listed"),
    [
        *(("*", True), ("ANY 1 (*)", True), ('FIRST 1 ("Node2", node3)', True), ("db1,node2", True)),
        *(("FIRST 1 (db2, db3)", False), ("node22", False), ('2 ("node2 old", b)', False), ("", False)),
    ],
)
def test_synchronous_candidates_are_read_from_the_setting(names, is_listed):
    assert is_synchronous_candidate("node2", names) == is_listed


def test_refusal_for_an_archiver_names_the_setting_to_change() -> None:
    senders = RECORDED["healthy"]["node1"]["senders"]
    archiver = senders[0] | {"name": "pg_receivewal", "sync_state": "quorum"}
    replica = answer(source={"senders": [*senders, archiver], "synchronous_names": "ANY 1 (*)"})
    resource = Resource("db", "ocf:heartbeat:pgsqlms", replicas={"node2": replica})
    (refusal,) = impact_refusals(Impact(data=tuple(crash_impacts("db", resource, ["node2"]))))
    assert "pg_receivewal" in refusal.what
    assert "synchronous_standby_names" in refusal.next_step
    assert "corotui status" not in refusal.next_step
