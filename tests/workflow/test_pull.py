"""Copying the nodes' corosync.conf into the directory, and undoing that."""

from __future__ import annotations

from pathlib import Path

import pytest

from corotui.directory import Directory
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.open_workflow import opened
from tests.support.states import NAMES, facts

OURS = b"totem {\n version: 2\n token: 3000\n}\n"
THEIRS = b"# by pcs \xff\r\ntotem {\n version: 2\n token: 5000 \n}"


@pytest.fixture
def path(directory: Directory) -> Path:
    directory.write_conf(OURS)
    return directory.corosync_conf


def set_node_files(*files: bytes | None, down: tuple[str, ...] = ()) -> None:
    held = dict(zip(NAMES, (file and file.decode("latin-1") for file in files), strict=True))
    use(connect=FakeConnections(down=down), gather_facts=gatherer(lambda name: facts(name, conf=held[name])))


def test_pull_copies_conf_from_node_exactly_and_can_be_undone(run: CommandLine, path: Path) -> None:
    set_node_files(THEIRS, THEIRS, None)  # node3 has no file yet
    output = run("pull", path.parent).out
    assert all(value in output for value in ("totem.token", "3000", "5000"))
    assert path.read_bytes() == THEIRS
    set_node_files(THEIRS, THEIRS, THEIRS)
    assert run.json("pull", path.parent)["changed"] is False
    assert opened(Directory.open(path.parent)).edit.undo_conf()
    assert path.read_bytes() == OURS


def test_pull_requires_source_node_if_conf_differs_between_nodes(run: CommandLine, path: Path) -> None:
    set_node_files(OURS, THEIRS, OURS)
    error = run("pull", path.parent, code=4).err
    assert all(value in error for value in ("node1 and node3", "node2", "--from"))
    assert path.read_bytes() == OURS
    run("pull", path.parent, "--from", "node2")
    assert path.read_bytes() == THEIRS


@pytest.mark.parametrize(
    ("arguments", "files", "down", "code"),
    [
        ((), (THEIRS, THEIRS, THEIRS), ("node2",), 3),
        (("--from", "node1"), (THEIRS, OURS, OURS), ("node2",), 0),
        (("--from", "node2"), (THEIRS, OURS, OURS), ("node2",), 3),
        (("--from", "other"), (THEIRS, THEIRS, THEIRS), (), 2),
        ((), (None, None, None), (), 1),
    ],
)
def test_pull_exit_code_reflects_unreachable_nodes_and_missing_files(
    run: CommandLine, path: Path, arguments: tuple[str, ...], files: tuple[bytes, ...], down: tuple[str, ...], code: int
) -> None:
    set_node_files(*files, down=down)
    run("pull", path.parent, *arguments, code=code)
    assert path.read_bytes() == (THEIRS if code == 0 else OURS)
