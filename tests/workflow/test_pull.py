"""The nodes' corosync.conf comes into the directory as it is, and the one before comes back."""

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


def nodes_hold(*files: bytes | None, down: tuple[str, ...] = ()) -> None:
    held = dict(zip(NAMES, (file and file.decode("latin-1") for file in files), strict=True))
    use(connect=FakeConnections(down=down), gather_facts=gatherer(lambda name: facts(name, conf=held[name])))


def test_the_file_of_all_nodes_is_taken_byte_for_byte_and_undone(run: CommandLine, path: Path) -> None:
    nodes_hold(THEIRS, THEIRS, None)  # the third has none yet
    assert run("pull", path.parent).out == "totem.token: 3000 becomes 5000.\n"
    assert path.read_bytes() == THEIRS
    nodes_hold(THEIRS, THEIRS, THEIRS)
    assert run.json("pull", path.parent)["changed"] is False
    assert opened(Directory.open(path.parent)).edit.undo_conf()
    assert path.read_bytes() == OURS


def test_where_they_differ_one_has_to_be_named(run: CommandLine, path: Path) -> None:
    nodes_hold(OURS, THEIRS, OURS)
    assert "that of node1 and node3, that of node2." in run("pull", path.parent, code=4).err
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
def test_nodes_that_do_not_answer_or_have_none(
    run: CommandLine, path: Path, arguments: tuple[str, ...], files: tuple[bytes, ...], down: tuple[str, ...], code: int
) -> None:
    nodes_hold(*files, down=down)
    run("pull", path.parent, *arguments, code=code)
    assert path.read_bytes() == (THEIRS if code == 0 else OURS)
