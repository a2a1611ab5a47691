"""Whose key goes where: what is known to be a key, and what the operator is asked."""

from __future__ import annotations

import secrets
import stat
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.errors import RefusedError, WorkError
from corotui.rollout.model import DEFAULT_OPTIONS, KeyAction, KeyChoice, Plan, PlanOptions, StartOrder
from corotui.rollout.node.key_file import KeyFile, key_problem, parse_key_file
from corotui.rollout.node.snapshot import NodeSnapshot, take_snapshot
from corotui.rollout.overrides import Override
from corotui.ssh.file_scripts import sha256_of
from tests.support.assertions import assert_never_raises
from tests.support.fake_shell import FakeShell, local_processes
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, NAMES, actions, codes, planned, ring_conf

KEY = KeyFile(256, mtime=1_700_000_000)
OTHER = KeyFile(256, mtime=1_700_086_400)


def with_keyfile(keyfile: str) -> bytes:
    return ring_conf(extra=f"    keyfile: {keyfile}\n")


def holder(
    path: str = AUTHKEY_PATH, digest: str = "", file: KeyFile | None = None, cmap: Mapping[str, str] | None = None
) -> NodeSnapshot:
    running = int(cmap is not None)
    data = with_keyfile(path) if running else None
    sums = {CONF_PATH: sha256_of(data) if data else "-", path: digest or "-"}
    return NodeSnapshot("", sums, file, conf=data, running=running, cmap=cmap or {})


def plan(target: bytes, choice: KeyChoice = DEFAULT_OPTIONS.key, /, **snapshots: NodeSnapshot) -> Plan:
    known = {name: replace(snapshots.get(name, holder()), node=name) for name in NAMES}
    return planned(target, known, options=PlanOptions(choice))


def differing() -> dict[str, NodeSnapshot]:
    return {
        "node1": holder(digest="a" * 64, file=KEY),
        "node2": holder(digest="b" * 64, file=OTHER),
        "node3": holder(digest="a" * 64, file=KEY),
    }


def test_a_key_that_was_placed_by_hand_is_not_overwritten_in_silence() -> None:
    made = plan(CONF, **differing())
    assert codes(made) == ["keys-differ"]
    sentence, next_step = made.refusals[0].what, made.refusals[0].next_step
    assert "node1, node3: sha256 aaaaaaaaaaaa, of 2023-11-14 22:13 UTC." in sentence
    assert "node2: sha256 bbbbbbbbbbbb, of 2023-11-15 22:13 UTC." in sentence
    assert "node1's would replace that of node2." in sentence
    assert "--key-from node1" in next_step
    assert made.refusals[0].override is Override.KEY_SOURCE
    assert "a" * 13 not in sentence


@pytest.mark.parametrize("source", NAMES)
def test_the_operator_chooses_whose_key_it_is(source: str) -> None:
    made = plan(CONF, KeyChoice(source), **differing())
    assert codes(made) == []
    assert made.key_source == source
    changed = {"node2"} if source != "node2" else {"node1", "node3"}
    assert {node.name for node in made.nodes if node.key_action is KeyAction.COPY} == changed


@pytest.mark.parametrize(("changed", "started", "restarts"), [(200, 100, True), (100, 200, False), (100, None, False)])
def test_the_daemon_that_started_before_its_key_was_placed_reads_it_anew(
    changed: int, started: int | None, restarts: bool
) -> None:
    def running(digest: str, file: KeyFile, since: int | None) -> NodeSnapshot:
        return replace(holder(digest=digest * 64, file=file, cmap={}), started=since)

    old, new = replace(KEY, ctime=50), replace(KEY, ctime=changed)
    made = plan(
        with_keyfile(AUTHKEY_PATH),
        KeyChoice("node2"),
        node1=running("a", old, 100),
        node2=running("b", new, started),
        node3=running("a", old, 100),
    )
    assert actions(made) == ["restart", "restart" if restarts else "none", "restart"]
    assert made.order is StartOrder.TOGETHER


def test_a_node_without_a_key_cannot_be_its_source() -> None:
    made = plan(CONF, KeyChoice("node2"), node1=holder(digest="a", file=KEY))
    assert [(refusal.node, refusal.override) for refusal in made.refusals] == [("node2", None)]


def test_a_node_that_has_no_key_gets_one_without_a_question() -> None:
    assert codes(plan(CONF, node1=holder(digest="a", file=KEY))) == []


HOSTNAME = "/etc/hostname-of-the-site"


def test_a_file_that_is_no_key_is_neither_read_nor_replaced() -> None:
    files = {name: holder(HOSTNAME, name[-1] * 64, KEY) for name in NAMES}
    made = plan(with_keyfile(HOSTNAME), **files)
    assert codes(made) == ["key-file", "keys-differ"]
    assert "111111111111" in made.refusals[0].what
    assert "222222222222" in made.refusals[0].what
    assert f"--accept-key-file {HOSTNAME}" in made.refusals[0].next_step
    assert codes(plan(with_keyfile(HOSTNAME), KeyChoice(accepted_path=HOSTNAME), **files)) == ["keys-differ"]
    assert codes(plan(with_keyfile(HOSTNAME), KeyChoice("node1", HOSTNAME), **files)) == []
    assert codes(plan(with_keyfile(HOSTNAME), KeyChoice("node1", "/etc/other"), **files)) == ["key-file"]


def test_the_file_that_the_running_daemon_uses_is_a_key() -> None:
    path = "/srv/db.key"
    using = holder(path, "a", KEY, {"totem.keyfile": path})
    assert codes(plan(with_keyfile(path), node1=using, node2=holder(path))) == ["quorum"]
    other = holder(path, "a", KEY, {"totem.keyfile": AUTHKEY_PATH})
    assert codes(plan(with_keyfile(path), node1=other, node2=holder(path))) == ["key-file", "quorum"]


@pytest.mark.parametrize("path", ["authkey", "/etc/corosync/", CONF_PATH])
def test_a_path_at_which_no_key_can_be(path: str) -> None:
    made = plan(with_keyfile(path))
    assert (codes(made), made.refusals[0].override) == (["key-path"], None)


def test_a_link_is_not_replaced_by_a_key_with_any_consent() -> None:
    link = replace(OTHER, mode=stat.S_IFLNK | 0o777)
    made = plan(
        CONF,
        KeyChoice("node1", AUTHKEY_PATH),
        node1=holder(digest="a", file=KEY),
        node2=holder(digest="b", file=link),
    )
    assert [(refusal.code, refusal.override) for refusal in made.refusals] == [("key-file", None)]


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
def test_what_is_known_to_be_a_key(path: str, file: KeyFile | None, problem: str) -> None:
    found = key_problem(path, file, in_use=False)
    assert problem in found
    assert bool(found) == bool(problem)


@given(st.text(max_size=200))
def test_no_answer_of_a_node_raises(text: str) -> None:
    for line in (text, f"file {text}"):
        assert_never_raises(parse_key_file, line)


async def test_the_snapshot_of_a_key_and_of_missing_directories(tmp_path: Path) -> None:
    folder = tmp_path / "open"
    folder.mkdir()
    key = folder / "authkey"
    key.write_bytes(b"text\n" * 40)
    key.chmod(0o640)
    found = await take_snapshot(
        FakeShell(local_processes(), "node1"),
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


def test_new_key_below_directory_writable_by_others_is_refused() -> None:
    path = "/tmp/keys/db"
    node = replace(holder(path), key_open_directory="/tmp")
    assert codes(plan(with_keyfile(path), node2=node)) == ["key-file"]


async def test_oversized_conf_on_node_is_refused_before_planning(machines: Machines) -> None:
    (machines["node2"].etc / "corosync.conf").write_bytes(b"a {\n" * 30_000)
    with pytest.raises(WorkError, check=lambda error: error.node == "node2"):
        await machines.plan()


def give(machine: Machine, key: bytes) -> None:
    (machine.etc / "authkey").write_bytes(key)
    (machine.etc / "authkey").chmod(0o400)


async def test_a_source_key_that_changed_since_the_plan_is_not_sent(machines: Machines) -> None:
    give(machines["node1"], secrets.token_bytes(256))
    made = await machines.plan()
    give(machines["node1"], secrets.token_bytes(256))
    with pytest.raises(RefusedError, match="changed by somebody else since"):
        await machines.apply(made)
    assert not (machines["node2"].etc / "authkey").exists()


@pytest.mark.parametrize(("before", "after"), [(0o600, 0o600), (0o640, 0o640), (0o644, 0o644), (0o666, 0o644)])
async def test_the_configuration_gets_no_wider_mode(machines: Machines, before: int, after: int) -> None:
    path = machines["node2"].etc / "corosync.conf"
    path.write_text("totem {\n}\n")
    path.chmod(before)
    await machines.apply()
    assert path.read_bytes() == CONF
    assert stat.S_IMODE(path.stat().st_mode) == after
