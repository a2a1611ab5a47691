"""Selecting the source of the authkey, and refusing unsafe key files."""

import re
import secrets
import stat
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.changes.config.model import Plan
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes.key_file import KeyFile, key_problem, parse_key_file
from corotui.engine.nodes.node_plan import KeyAction
from corotui.engine.nodes.snapshot import NodeSnapshot, take_snapshot
from corotui.engine.requests import DEFAULT_OPTIONS, KeyChoice, PlanOptions, StartOrder
from corotui.errors import RefusedError, WorkError
from corotui.ssh.file_scripts import sha256_of
from tests.support.assertions import assert_never_raises
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, NAMES, actions, codes, planned, ring_conf

KEY = KeyFile(256, mtime=1_700_000_000)
OTHER = KeyFile(256, mtime=1_700_086_400)


def with_keyfile(keyfile: str) -> bytes:
    return ring_conf(extra=f"    keyfile: {keyfile}\n")


def key_snapshot(
    path: str = AUTHKEY_PATH, digest: str = "", file: KeyFile | None = None, cmap: Mapping[str, str] | None = None
) -> NodeSnapshot:
    running = int(cmap is not None)
    data = with_keyfile(path) if running else None
    sums = {CONF_PATH: sha256_of(data) if data else "-", path: digest or "-"}
    return NodeSnapshot("", sums, file, conf=data, running=running, cmap=cmap or {})


def plan(target: bytes, choice: KeyChoice = DEFAULT_OPTIONS.key, /, **snapshots: NodeSnapshot) -> Plan:
    known = {name: replace(snapshots.get(name, key_snapshot()), node=name) for name in NAMES}
    return planned(target, known, options=PlanOptions(choice))


def differing() -> dict[str, NodeSnapshot]:
    return {
        "node1": key_snapshot(digest="a" * 64, file=KEY),
        "node2": key_snapshot(digest="b" * 64, file=OTHER),
        "node3": key_snapshot(digest="a" * 64, file=KEY),
    }


def test_differing_authkeys_are_refused_and_their_digests_and_dates_are_shown() -> None:
    result = plan(CONF, **differing())
    assert codes(result) == ["keys-differ"]
    sentence = result.refusals[0].what
    next_step = result.refusals[0].next_step
    assert re.search(r"node1, node3\D+sha256 aaaaaaaaaaaa\D+2023-11-14 22:13 UTC", sentence)
    assert re.search(r"node2\D+sha256 bbbbbbbbbbbb\D+2023-11-15 22:13 UTC", sentence)
    assert re.search(r"node1\D+replace\D+node2", sentence)
    assert "--key-from node1" in next_step
    assert result.refusals[0].override is Override.KEY_SOURCE
    assert "a" * 13 not in sentence


@pytest.mark.parametrize("source", NAMES)
def test_authkey_of_selected_node_is_copied_to_other_nodes(source: str) -> None:
    result = plan(CONF, KeyChoice(source), **differing())
    assert codes(result) == []
    assert result.key_source == source
    changed = {"node2"} if source != "node2" else {"node1", "node3"}
    assert {node.name for node in result.nodes if node.key_action is KeyAction.COPY} == changed


@pytest.mark.parametrize(("changed", "started", "restarts"), [(200, 100, True), (100, 200, False), (100, None, False)])
def test_daemon_is_restarted_if_authkey_changed_after_daemon_started(
    changed: int, started: int | None, restarts: bool
) -> None:
    def running(digest: str, file: KeyFile, since: int | None) -> NodeSnapshot:
        return replace(key_snapshot(digest=digest * 64, file=file, cmap={}), started=since)

    old = replace(KEY, ctime=50)
    new = replace(KEY, ctime=changed)
    result = plan(
        with_keyfile(AUTHKEY_PATH),
        KeyChoice("node2"),
        node1=running("a", old, 100),
        node2=running("b", new, started),
        node3=running("a", old, 100),
    )
    assert actions(result) == ["restart", "restart" if restarts else "none", "restart"]
    assert result.order is StartOrder.TOGETHER


def test_node_without_authkey_is_refused_as_authkey_source() -> None:
    result = plan(CONF, KeyChoice("node2"), node1=key_snapshot(digest="a", file=KEY))
    assert [(refusal.node, refusal.override) for refusal in result.refusals] == [("node2", None)]


def test_authkey_is_copied_to_node_that_lacks_it_without_refusal() -> None:
    assert codes(plan(CONF, node1=key_snapshot(digest="a", file=KEY))) == []


HOSTNAME = "/etc/hostname-of-the-site"


def test_unknown_authkey_file_is_refused_unless_user_accepts_its_path() -> None:
    files = {name: key_snapshot(HOSTNAME, name[-1] * 64, KEY) for name in NAMES}
    result = plan(with_keyfile(HOSTNAME), **files)
    assert codes(result) == ["key-file", "keys-differ"]
    assert "111111111111" in result.refusals[0].what
    assert "222222222222" in result.refusals[0].what
    assert f"--accept-key-file {HOSTNAME}" in result.refusals[0].next_step
    assert codes(plan(with_keyfile(HOSTNAME), KeyChoice(accepted_path=HOSTNAME), **files)) == ["keys-differ"]
    assert codes(plan(with_keyfile(HOSTNAME), KeyChoice("node1", HOSTNAME), **files)) == []
    assert codes(plan(with_keyfile(HOSTNAME), KeyChoice("node1", "/etc/other"), **files)) == ["key-file"]


def test_authkey_file_that_running_daemon_already_uses_is_accepted() -> None:
    path = "/srv/db.key"
    using = key_snapshot(path, "a", KEY, {"totem.keyfile": path})
    assert codes(plan(with_keyfile(path), node1=using, node2=key_snapshot(path))) == ["quorum"]
    other = key_snapshot(path, "a", KEY, {"totem.keyfile": AUTHKEY_PATH})
    assert codes(plan(with_keyfile(path), node1=other, node2=key_snapshot(path))) == ["key-file", "quorum"]


@pytest.mark.parametrize("path", ["authkey", "/etc/corosync/", CONF_PATH])
def test_invalid_authkey_path_is_refused(path: str) -> None:
    result = plan(with_keyfile(path))
    assert (codes(result), result.refusals[0].override) == (["key-path"], None)


def test_symlinked_authkey_is_refused_despite_overrides() -> None:
    link = replace(OTHER, mode=stat.S_IFLNK | 0o777)
    result = plan(
        CONF,
        KeyChoice("node1", AUTHKEY_PATH),
        node1=key_snapshot(digest="a", file=KEY),
        node2=key_snapshot(digest="b", file=link),
    )
    assert [(refusal.code, refusal.override) for refusal in result.refusals] == [("key-file", None)]


@pytest.mark.parametrize(
    ("path", "file", "problem"),
    [
        (AUTHKEY_PATH, KEY, ""),
        (AUTHKEY_PATH, replace(KEY, uid=1000), "1000:0"),
        (AUTHKEY_PATH, replace(KEY, mode=stat.S_IFREG | 0o444), "0444"),
        (AUTHKEY_PATH, replace(KEY, mode=stat.S_IFREG | 0o460, gid=4), "0:4"),
        (AUTHKEY_PATH, replace(KEY, mode=stat.S_IFCHR | 0o600), "regular"),
        ("/srv/keys/db", None, ""),
        ("/etc/shadow", KEY, "/etc/corosync"),
        ("/etc/corosync/corosync.conf.bak", KEY, "/etc/corosync"),
        ("/etc/corosync/../shadow", KEY, "/etc/corosync"),
        ("/etc/pacemaker/authkey", None, "another program"),
        (AUTHKEY_PATH, replace(KEY, size=5000), "5000"),
    ],
)
def test_authkey_check_reports_unsafe_file_attributes_and_locations(
    path: str, file: KeyFile | None, problem: str
) -> None:
    found = key_problem(path, file, in_use=False)
    assert problem in found
    assert bool(found) == bool(problem)


@given(st.text(max_size=200))
def test_parse_key_file_never_raises(text: str) -> None:
    for line in (text, f"file {text}"):
        assert_never_raises(parse_key_file, line)


@pytest.mark.root
async def test_snapshot_reports_authkey_file_attributes_and_missing_directories(tmp_path: Path) -> None:
    folder = tmp_path / "open"
    folder.mkdir()
    key = folder / "authkey"
    key.write_bytes(b"text\n" * 40)
    key.chmod(0o640)
    found = await take_snapshot(
        Machine("node1", tmp_path / "machine"),
        key_path=str(key),
        directories=(
            str(folder / "a" / "b"),
            str(folder / "a"),
            str(folder),
        ),
    )
    assert found.key is not None
    assert (found.key.size, stat.S_IMODE(found.key.mode)) == (200, 0o640)
    assert found.key_open_directory == "/tmp"
    assert found.missing_directories == (str(folder / "a"), str(folder / "a" / "b"))
    assert found.sha256_of(str(key)) == sha256_of(key.read_bytes())


def test_new_authkey_under_directory_writable_by_others_is_refused() -> None:
    path = "/tmp/keys/db"
    node = replace(key_snapshot(path), key_open_directory="/tmp")
    assert codes(plan(with_keyfile(path), node2=node)) == ["key-file"]


async def test_oversized_conf_on_node_is_refused_before_planning(machines: Machines) -> None:
    (machines["node2"].etc / "corosync.conf").write_bytes(b"a {\n" * 30_000)
    with pytest.raises(WorkError, check=lambda error: error.node == "node2"):
        await machines.plan()


def write_key(machine: Machine, key: bytes) -> None:
    (machine.etc / "authkey").write_bytes(key)
    (machine.etc / "authkey").chmod(0o400)


async def test_authkey_modified_on_source_node_after_planning_is_not_copied(machines: Machines) -> None:
    write_key(machines["node1"], secrets.token_bytes(256))
    result = await machines.plan()
    write_key(machines["node1"], secrets.token_bytes(256))
    with pytest.raises(RefusedError, match=AUTHKEY_PATH):
        await machines.apply(result)
    assert not (machines["node2"].etc / "authkey").exists()


@pytest.mark.parametrize(("before", "after"), [(0o600, 0o600), (0o640, 0o640), (0o644, 0o644), (0o666, 0o644)])
async def test_rollout_never_widens_conf_permissions(machines: Machines, before: int, after: int) -> None:
    path = machines["node2"].etc / "corosync.conf"
    path.write_text("totem {\n}\n")
    path.chmod(before)
    await machines.apply()
    assert path.read_bytes() == CONF
    assert stat.S_IMODE(path.stat().st_mode) == after
