"""The journal, generations and stored plans in the cluster directory."""

import json
import os
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.changes.config.model import Plan, PlanReport
from corotui.changes.config.plan_json import plan_from_json, plan_to_json
from corotui.cluster.events import ProgressState
from corotui.directory.directory import Directory
from corotui.engine.predict.impact import NO_IMPACT
from corotui.engine.record.generations import (
    Generation,
    GenerationNote,
    GenerationStore,
    describe_change,
    describe_changes,
)
from corotui.engine.record.journal import Journal, RunState, interrupted_rollout
from corotui.errors import UsageError
from tests.support.assertions import assert_never_raises
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.plan_builder import CONF, TOKEN, ring_conf


def test_journal_records_run_from_start_to_end(directory: Directory) -> None:
    with Journal(directory) as journal:
        run = journal.begin("Rollout", {"a": 1})
        journal.add_entries(run, "stage", ProgressState.RUNNING, ["node1", "node2"])
        journal.add_entries(run, "stage", ProgressState.DONE, ["node1"], "kept")
        assert not journal.step_began(run, "commit")
        first = journal.entries(run)
        assert [(e.step, e.node, e.state.value) for e in first] == [
            ("stage", "node1", "running"),
            ("stage", "node2", "running"),
            ("stage", "node1", "done"),
        ]
        assert journal.entries(run, first[1].id) == first[2:]
        (last,) = journal.runs(1)
        assert (last.title, last.pid, last.plan, last.is_unfinished) == ("Rollout", os.getpid(), {"a": 1}, True)
        journal.end(run, RunState.DONE)
        assert journal.unfinished_run() is None


def test_run_in_progress_is_not_interrupted(directory: Directory) -> None:
    with Journal(directory) as journal:
        journal.begin("Rollout to 3 nodes", {})
    with directory.lock():
        assert interrupted_rollout(directory) == ""
    assert interrupted_rollout(directory) == "Rollout to 3 nodes"


def keep(directory: Directory, conf: bytes) -> tuple[int, bool]:
    with Journal(directory) as journal:
        return GenerationStore(directory, journal).add(conf)


def test_generations_are_numbered_and_private(directory: Directory) -> None:
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        assert generations.add(b"one\n") == (1, True)
        assert generations.add(b"one\n") == (1, False)
        assert generations.add(b"two\n") == (2, True)
        assert generations.add(b"one\n") == (3, True)
        assert generations.read_conf(2) == b"two\n"
        assert generations.number_before(b"one\n") == 2
        assert len(generations.digests()) == 2
        assert generations.path(1).stat().st_mode & 0o777 == 0o600
        generations.remove(3)
        assert [generation.number for generation in generations.all()] == [1, 2]
        assert not generations.path(3).exists()


def test_generations_can_be_restored_after_journal_is_lost(directory: Directory) -> None:
    keep(directory, b"one\n")
    (directory.state_dir / "state.db").unlink()
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        assert not generations.is_newest(b"one\n")
        for _ in range(2):
            assert [(kept.number, kept.note) for kept in generations.all()] == [(1, GenerationNote.RECORD_LOST)]
            assert generations.add(b"two\n") == (2, True)
            assert generations.read_conf(1) == b"one\n"
            assert generations.number_before(b"two\n") == 1
            generations.remove(2)


def test_generation_is_not_overwritten_after_older_state_db_is_restored(directory: Directory) -> None:
    database = directory.state_dir / "state.db"
    keep(directory, b"one\n")
    older = database.read_bytes()
    keep(directory, b"two\n")
    database.write_bytes(older)
    assert keep(directory, b"three\n") == (3, True)
    assert (directory.generations_dir / "0002.conf").read_bytes() == b"two\n"


def test_missing_generation_raises_usage_error(directory: Directory) -> None:
    with Journal(directory) as journal:
        generations = GenerationStore(directory, journal)
        with pytest.raises(UsageError, match="generation 1"):
            generations.read_conf(1)
        with pytest.raises(UsageError):
            generations.number_before(None)
        generations.add(b"one\n")
        with pytest.raises(UsageError, match="1 to 1"):
            generations.read_conf(7)
        with pytest.raises(UsageError, match="earlier"):
            generations.number_before(b"one\n")


def test_single_logfile_of_an_earlier_release_is_read() -> None:
    logs = ("/var/log/a/one", "/var/log/b/two")
    kept = plan_to_json(Plan("db", b"", "", (), logfiles=logs))
    assert plan_from_json(kept, b"").logfiles == logs
    del kept["logfiles"]
    assert plan_from_json(kept | {"logfile": logs[0]}, b"").logfiles == logs[:1]
    assert plan_from_json(kept | {"logfile": ""}, b"").logfiles == ()


async def test_plan_survives_json_round_trip(machines: Machines) -> None:
    plan = await machines.plan(key_sha256_after="k", publisher="node2")
    kept = json.loads(json.dumps(plan_to_json(plan)))
    bare = tuple(replace(node, diff="") for node in plan.nodes)
    assert plan_from_json(kept, CONF) == replace(
        plan, nodes=bare, summary=(), warnings=(), failed_checks=(), changes=(), report=PlanReport(), impact=NO_IMPACT
    )


def test_describe_change_lists_nodes_and_values() -> None:
    before = ring_conf(extra="    token: 3000\n")
    assert describe_change(before, ring_conf(4, version=2, extra=TOKEN)) == "node4 added, token 3000 -> 5000"
    assert describe_change(ring_conf(4), ring_conf(3)) == "node4 removed"
    assert describe_change(CONF, ring_conf(extra=TOKEN)) == "token set to 5000"
    assert describe_change(ring_conf(extra=TOKEN), CONF).startswith("token ")


def test_describe_change_handles_files_without_changed_settings() -> None:
    assert describe_change(None, ring_conf(3)) == "initial configuration with 3 nodes"
    assert describe_change(CONF, ring_conf(version=2)) == "only config_version 1 -> 2"
    assert describe_change(CONF, b"# by hand\n" + CONF) == "comments and layout only"
    assert describe_change(CONF, CONF) == "unchanged"


def test_describe_changes_compares_each_file_with_its_predecessor() -> None:
    assert describe_changes([CONF, ring_conf(4), ring_conf(4, version=2)]) == (
        "initial configuration with 3 nodes",
        "node4 added",
        "only config_version 1 -> 2",
    )
    assert describe_changes([]) == ()


def test_generation_has_remark_only_if_its_note_is_a_generation_note_constant() -> None:
    stored = (
        "as found on the nodes",
        "on the way to new values of links",
        "on the way to new addresses of nodes",
        "from before state.db was lost",
    )
    stored += ("restored by a rollback",)
    assert tuple(GenerationNote) == stored
    assert all(Generation(1, "", 0.0, note).remark for note in stored)
    assert not Generation(1, "", 0.0, "Rollout to 3 nodes").remark


def test_describe_change_abbreviates_long_list() -> None:
    assert describe_change(ring_conf(3), ring_conf(12)).endswith(" and 3 more")


@given(st.binary(max_size=300), st.binary(max_size=300))
def test_describe_change_never_raises(before: bytes, after: bytes) -> None:
    assert_never_raises(describe_change, before, after)
