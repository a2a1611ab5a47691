"""The state of PostgreSQL's files, the repair that it needs, and what a promotion without the others can lose."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import OutputSection, read_script
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.data_loss import DataEffect
from corotui.stack.replication.layout import copy_obstacle, parse_layout
from corotui.stack.replication.lineage import Lineage, find_divergence
from corotui.stack.replication.repair import (
    DataDamage,
    copy_commands,
    data_problems,
    fatal_starts,
    kept_directory,
    resumption_command,
    suspension_command,
    unchecked_starts,
)
from corotui.stack.replication.stored import (
    DataState,
    StoredData,
    UnreadData,
    _read,
    databases_of,
    parse_stored,
    query_stored,
    read_copies,
)
from corotui.stack.replication.succession import Sightings, last_primary, takeover_impact
from tests.support import cibs
from tests.support.fake_shell import FakeShell, Reply, mark_of
from tests.support.stored_data import OUTPUTS, PAF, PGSQL, PLAIN_LAYOUT, paf_cib, stored

PRIMARY = stored("promoted", "node2")
PROMOTED = {"db": ["node2"]}
LOCK = "locked: yes"


@pytest.mark.parametrize(
    ("name", "state", "is_primary", "timeline"),
    [
        ("running-primary", DataState.RUNNING, True, 1),
        ("promoted", DataState.RUNNING, True, 2),
        ("copied", DataState.COPIED, False, 1),
        ("stopped-standby", DataState.STOPPED, False, 1),
        ("crashed-standby", DataState.CRASHED, False, 1),
        ("crashed-primary", DataState.CRASHED, True, 1),
        ("stopped-primary", DataState.STOPPED, True, 1),
    ],
)
def test_recorded_output_gives_the_state(name: str, state: DataState, is_primary: bool, timeline: int) -> None:
    data = stored(name)
    assert (data.state, data.is_primary, data.lineage.timeline) == (state, is_primary, timeline)
    assert (data.source, data.full_path) == (("127.0.0.1", "", "postgres"), "")


@given(st.sampled_from(sorted(OUTPUTS)), st.integers(0, 900), st.text(max_size=30))
def test_damaged_output_never_raises(name: str, position: int, text: str) -> None:
    data = parse_stored(PAF, "node1", OUTPUTS[name][:position] + text)
    assert data.state is DataState.UNKNOWN or data.lineage.system


def test_output_without_a_state_is_unknown() -> None:
    text = OUTPUTS["stopped-primary"].replace("Database cluster state", "Zustand")
    assert parse_stored(PAF, "node1", text).state is DataState.UNKNOWN


def test_little_free_space_names_the_directory() -> None:
    assert stored("crashed-primary", more="free: 12 /srv/my wal").full_path == "/srv/my wal"


@pytest.mark.parametrize(
    ("data", "others", "damage", "is_fatal"),
    [
        (stored("crashed-primary"), [PRIMARY], DataDamage.DIVERGED, True),
        (stored("crashed-primary"), [], DataDamage.CRASHED, True),
        (stored("crashed-primary", database=replace(PAF, unprobed_nodes=("node1",))), [], DataDamage.CRASHED, False),
        (stored("crashed-standby"), [], DataDamage.CRASHED, True),
        (stored("crashed-standby"), [PRIMARY], None, False),
        (
            stored("crashed-standby", database=replace(PAF, standby_nodes=("node1",))),
            [PRIMARY],
            DataDamage.CRASHED,
            True,
        ),
        (stored("stopped-primary"), [PRIMARY], DataDamage.DIVERGED, False),
        (stored("stopped-primary"), [], None, False),
        (stored("stopped-standby"), [PRIMARY], None, False),
        (stored("copied"), [PRIMARY], None, False),
        (stored("crashed-standby", database=PGSQL), [], None, False),
        (stored("stopped-standby", database=PGSQL, more=LOCK), [PRIMARY], DataDamage.DIVERGED, False),
        (stored("crashed-primary", database=PGSQL, more=LOCK), [], DataDamage.LOCKED, False),
    ],
)
def test_problem_depends_on_the_state_and_on_the_primary(data, others, damage, is_fatal) -> None:
    promoted = PROMOTED if others else {}
    assert [problem.damage for problem in data_problems([data, *others], promoted)] == ([damage] if damage else [])
    assert bool(fatal_starts([data, *others], promoted, ["node1"])) == is_fatal
    assert not fatal_starts([data, *others], promoted, ["node2"])


@pytest.mark.parametrize("promoted", [{}, PROMOTED])
@pytest.mark.parametrize("state", [DataState.CRASHED, DataState.STOPPED])
def test_later_timeline_is_never_replaced(state, promoted) -> None:
    newer = replace(PRIMARY, node="node1", state=state)
    (problem,) = data_problems([newer, stored("running-primary", "node2")], promoted)
    assert problem.damage is DataDamage.AHEAD


@pytest.mark.parametrize("promoted", [{}, {"db": ["node3"]}, {"db": ["node2", "node3"]}])
def test_primary_that_pacemaker_has_not_promoted_alone_is_no_source_of_a_copy(promoted) -> None:
    (problem,) = data_problems([stored("crashed-primary"), PRIMARY], promoted)
    assert problem.damage in (DataDamage.CRASHED, DataDamage.UNCOMPARED)


SEGMENTS = f"Bytes per WAL segment: {1 << 20}"


@pytest.mark.parametrize(
    ("name", "more", "oldest", "needs_copy"),
    [
        ("stopped-standby", "", 0x40, True),
        ("stopped-standby", "", 1, False),
        ("stopped-standby", "archive: yes", 0x40, False),
        ("crashed-standby", "", 0x40, False),  # its control file does not show how far it has come
        ("copied", "", 0x40, True),
    ],
)
def test_standby_needs_a_copy_if_the_primary_has_removed_its_wal(name, more, oldest, needs_copy) -> None:
    primary = stored("running-primary", "node2", more=f"{SEGMENTS}\noldest: {oldest:016X}")
    problems = list(data_problems([stored(name, more=f"{SEGMENTS}\n{more}"), primary], PROMOTED))
    assert [(item.damage, item.lacks_wal) for item in problems] == [(DataDamage.DIVERGED, True)] * needs_copy


def test_primary_outside_pacemaker_ends_neither_a_hold_nor_a_lock() -> None:
    (held,) = data_problems([stored("stopped-primary", database=replace(PAF, held_nodes=("node1",))), PRIMARY], {})
    assert (held.damage, held.primary) == (DataDamage.DIVERGED, "")
    (locked,) = data_problems([stored("crashed-primary", "node1", PGSQL, LOCK), stored("running-primary", "node2")], {})
    assert locked.rival == "node2"


@pytest.mark.parametrize("primary", [[], [replace(PRIMARY, state=DataState.UNKNOWN, lineage=Lineage())]])
@pytest.mark.parametrize(
    "data",
    [
        stored("crashed-primary", database=PGSQL, more=LOCK),
        stored("stopped-primary"),
        stored("stopped-standby", database=replace(PAF, held_nodes=("node1",))),
    ],
)
def test_unread_primary_is_not_the_same_as_none(data, primary) -> None:
    assert [problem.damage for problem in data_problems([data, *primary], PROMOTED)] == [DataDamage.UNCOMPARED]


@pytest.mark.parametrize(
    ("code", "jobs", "is_stopped"),
    [
        (0, "", True),
        (124, "", True),
        (137, "", True),
        (0, "time-sync.target", True),
        (0, "dbus.service", True),
        (0, "repair.service", False),
    ],
)
async def test_crashed_database_passes_only_while_a_unit_may_repair_it(code, jobs, is_stopped) -> None:
    def answer(request):
        mark = mark_of(request.stdin)
        text = f"{mark} begin jobs\n{jobs}\n{mark} end jobs 0\n"
        return Reply(f"{text}{mark} begin data-db\n{OUTPUTS['crashed-primary']}\n{mark} end data-db {code}\n".encode())

    found = await query_stored(Shells({"node1": FakeShell(answer, "node1")}), [PAF], {"node1": "node1"})
    assert bool(fatal_starts(read_copies(found), {}, ["node1"]) or unchecked_starts(found, ["node1"])) == is_stopped


async def test_stopped_database_is_unread_if_the_running_units_are() -> None:
    def answer(request):
        mark = mark_of(request.stdin)
        text = f"{mark} begin jobs\n\n{mark} end jobs 124\n"
        return Reply(f"{text}{mark} begin data-db\n{OUTPUTS['crashed-primary']}\n{mark} end data-db 0\n".encode())

    [found] = await query_stored(Shells({"node1": FakeShell(answer, "node1")}), [PAF], {"node1": "node1"})
    assert isinstance(found, UnreadData)


@pytest.mark.parametrize(
    ("own", "source", "is_plain"),
    [
        ("", "", True),
        ("entry: recovery.conf.pcmk", "link: /srv/data/pg_wal\nmount: /srv/data", True),
        ("path: /srv/data\nmount: /srv/data", "", True),
        ("path: /srv/data\nmount: /srv/data/pg_wal", "", False),
        ("link: /srv/data/pg_wal", "", False),
        ("entry: conf.d", "", False),
        ("", "entry: server.key", False),
        ("", "tablespace: 16384", False),
        ("free: 22716", "", False),
        ("free: 22716\nunfinished: 90000", "", True),
        ("", "size: ", False),
    ],
)
def test_copy_is_printed_only_for_a_plain_layout_with_enough_space(own, source, is_plain) -> None:
    layouts = [parse_layout(f"{PLAIN_LAYOUT}\n{more}") for more in (own, source)]
    assert (copy_obstacle("node1", layouts[0], "node2", layouts[1]) is None) == is_plain


@pytest.mark.parametrize(
    ("standby", "has_diverged"),
    [
        (Lineage("1", 2, 900, ((1, 500),)), False),
        (Lineage("1", 1, 500), False),
        (Lineage("1", 1, 501), True),
        (Lineage("1", 2, 600, ((1, 550),)), True),
        (Lineage("1", 3, 600, ((1, 500), (2, 550))), True),
        (Lineage("2", 2, 600, ((1, 500),)), True),
    ],
)
def test_divergence_compares_the_fork_points(standby: Lineage, has_diverged: bool) -> None:
    assert bool(find_divergence(standby, Lineage("1", 2, 900, ((1, 500),)))) == has_diverged


def run_copy(folder: Path, backup: str, status: int = 3, lock: Path | None = None) -> tuple[Path, Path]:
    """Run the printed lines with stand-ins for PostgreSQL's programs, in a directory whose name needs quoting."""
    programs = folder / "bin"
    programs.mkdir()
    scripts = {
        "runuser": 'shift 3; exec "$@"',
        "pg_ctl": f"exit {status}",
        "pg_basebackup": f"for to; do :; done; {backup}",
    }
    for name, body in scripts.items():
        (programs / name).write_text(f"#!/bin/sh\n{body}\n")
        (programs / name).chmod(0o755)
    directory = folder / "it's $(data)"
    directory.mkdir()
    (directory / "table").write_text("old")
    (directory / "postgresql.conf").write_text("own")
    database = replace(PAF, user=folder.owner(), programs=str(programs), data=str(directory))
    crashed = stored("crashed-primary", database=database)
    if lock is not None:
        crashed = replace(crashed, database=replace(database, lock_file=str(lock)), is_locked=True)
    for line in copy_commands(crashed, "node2"):  # a paste continues after an error
        subprocess.run(["sh", "-c", line], env={"PATH": f"{programs}:/usr/bin:/bin"}, check=False)
    return directory, Path(kept_directory(crashed))


def test_copy_keeps_the_old_data_and_the_own_configuration(tmp_path: Path) -> None:
    data, kept = run_copy(tmp_path, 'printf new >"$to/table"; printf other >"$to/postgresql.conf"')
    assert [path.read_text() for path in (data / "table", data / "postgresql.conf", kept / "table")] == [
        "new",
        "own",
        "old",
    ]


@pytest.mark.parametrize("name", ["other", ".hidden"])
def test_copy_removes_the_lock_and_leaves_no_directory(tmp_path: Path, name: str) -> None:
    lock = tmp_path / "PGSQL.lock"
    lock.touch()
    data, kept = run_copy(tmp_path, f'touch "$to/table" "$to/{name}"', lock=lock)
    assert {*tmp_path.iterdir()} == {data, kept, tmp_path / "bin"}


@pytest.mark.parametrize(("backup", "status"), [('printf part >"$to/table"; exit 1', 3), ("true", 0)])
def test_copy_moves_nothing_after_a_failed_backup_or_while_the_instance_runs(tmp_path, backup, status) -> None:
    data, kept = run_copy(tmp_path, backup, status)
    assert ((data / "table").read_text(), kept.exists()) == ("old", False)


def test_saved_setting_is_restored_as_a_literal() -> None:
    assert PRIMARY.suspended_names == 'FIRST 1 ("a\'b")'
    line = resumption_command(PRIMARY).replace("runuser", "printf '%s\\n'")
    words = subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=True).stdout.splitlines()
    assert "ALTER SYSTEM SET synchronous_standby_names = 'FIRST 1 (\"a''b\")'" in words


@pytest.mark.parametrize(("more", "is_reset"), [("", True), ("altered: yes", False)])
def test_setting_from_postgresql_conf_is_marked_and_later_reset(more, is_reset) -> None:
    before = parse_stored(PAF, "node2", f"{OUTPUTS['running-primary']}\n{more}".replace("suspended:", "other:"))
    assert ("corotui.from_file" in suspension_command(before)) == is_reset
    suspended = stored("promoted", more="from file: yes" if is_reset else "")
    assert ("RESET synchronous_standby_names" in resumption_command(suspended)) == is_reset


def test_debian_layout_has_separate_directories() -> None:
    parameters = {"pgdata": "/etc/postgresql/15/main", "datadir": "/var/lib/postgresql/15/main/", "system_user": "pg"}
    text = cibs.cib(cibs.promotable("ocf:heartbeat:pgsqlms", parameters) + cibs.primitive("one", "ocf:heartbeat:pgsql"))
    (database,) = databases_of(CibCopy(text.encode()).config)
    assert (database.settings, database.data) == ("/etc/postgresql/15/main", "/var/lib/postgresql/15/main")
    assert (database.clone, database.user, database.is_paf) == ("db-clone", "pg", True)


def test_last_primary_is_read_from_the_files_before_the_scores() -> None:
    assert last_primary("db", paf_cib(1000, 1001), [stored("crashed-standby")]) == "node2"
    assert last_primary("db", paf_cib(1000, 1001), [stored("crashed-primary")]) == "node1"
    assert last_primary("db", paf_cib(1001, 1000), [stored("crashed-primary"), PRIMARY]) == "node2"
    assert last_primary("db", paf_cib(1001, 1001), []) == ""


@pytest.mark.parametrize(
    ("scores", "seen", "effect"),
    [
        ((1000, 1001), Sightings(), DataEffect.UNKNOWN),
        ((-1000, 1001), Sightings(), DataEffect.AT_RISK),
        ((1000, 1001), Sightings(faults={"node1": "node1 was behind"}), DataEffect.AT_RISK),
        ((1001, 1000), Sightings(recorded_primary="node2"), DataEffect.UNKNOWN),
    ],
)
def test_takeover_without_the_others_is_never_called_safe(scores, seen, effect) -> None:
    assert takeover_impact("db", paf_cib(*scores), [], ["node1"], seen).effect is effect


def test_only_the_locked_instance_with_the_latest_timeline_may_be_unlocked() -> None:
    old = stored("stopped-primary", "node1", PGSQL, "\nlocked: yes")
    new = replace(old, node="node2", lineage=replace(old.lineage, timeline=old.lineage.timeline + 1))
    found = [(item.data.node, item.newer, item.rival) for item in data_problems([old, new], {})]
    assert found == [("node1", "node2", ""), ("node2", "", "")]


def test_neither_of_two_locked_instances_on_one_timeline_is_called_the_newer() -> None:
    one = stored("crashed-primary", "node1", PGSQL, LOCK)
    assert [item.rival for item in data_problems([one, replace(one, node="node2")], {})] == ["node2", "node1"]


def test_source_comes_from_the_template_if_postgresql_11_does_not_know_the_setting(tmp_path: Path) -> None:
    (tmp_path / "global").mkdir()
    (tmp_path / "global/pg_control").touch()
    (tmp_path / "control").write_text(OUTPUTS["stopped-standby"].partition("newest:")[0])
    for name, line in {"pg_controldata": "cat control", "pg_ctl": "exit 3", "postgres": "exit 1"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{line}\n")
        (tmp_path / name).chmod(0o755)
    template = tmp_path / "recovery.conf.pcmk"
    template.write_text("standby_mode = on\nprimary_conninfo = 'host=192.0.2.50 port=5433 user=repl'\n")
    definition = read_script("corotui.stack.replication", "stored.sh").partition("\n'\n")[0]
    script = f"""{definition}\n'\nsh -c "$READ" sh "$1" "$1" "$1" "" "$2" """
    done = subprocess.run(["sh", "-c", script, "sh", tmp_path, template], capture_output=True, text=True, check=True)
    assert parse_stored(PAF, "node1", done.stdout).source == ("192.0.2.50", "5433", "repl")


@pytest.mark.parametrize(("has_control_file", "expected"), [(True, UnreadData), (False, StoredData)])
def test_data_is_missing_only_without_a_control_file(tmp_path: Path, has_control_file: bool, expected: type) -> None:
    (tmp_path / "global").mkdir()
    if has_control_file:  # but pg_controldata is not installed
        (tmp_path / "global/pg_control").touch()
    definition = read_script("corotui.stack.replication", "stored.sh").partition("\n'\n")[0]
    script = f"""{definition}\n'\nsh -c "$READ" sh "$1" "$1" "$1" "" "" """
    done = subprocess.run(["sh", "-c", script, "sh", tmp_path], capture_output=True, text=True, check=False)
    held = replace(PAF, held_nodes=("node1",))
    assert type(_read(held, "node1", {f"data-{PAF.resource}": OutputSection(done.stdout, done.returncode)})) is expected
