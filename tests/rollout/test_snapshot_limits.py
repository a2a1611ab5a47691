"""A snapshot is whole or there is none: nothing is planned from a part of a node's answers."""

from __future__ import annotations

import pytest

from corotui.errors import WorkError
from corotui.rollout.node.snapshot import take_snapshot
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of

NAMES = ("sums", "missing", "key", "conf", "conf-stat", "processes", "service")


def answering(hung: str = "", conf: bytes = b"") -> FakeShell:
    """A node whose sections are empty but for corosync.conf; `hung` is a section with a tool that hung in it."""
    bodies = dict.fromkeys(NAMES, "") | {"conf": conf.decode()}

    def answer(request: Request) -> Reply:
        mark = mark_of(request.stdin)
        if hung:
            bodies[hung] = f"\n{mark} hung tool 5\n"
        return Reply(
            "".join(f"{mark} begin {name}\n{body}\n{mark} end {name} 0\n" for name, body in bodies.items()).encode()
        )

    return FakeShell(answer)


async def test_a_tool_that_hangs_is_named() -> None:
    with pytest.raises(WorkError, match="tool did not end within its time"):
        await take_snapshot(answering("service"), key_path="/etc/corosync/authkey")


async def test_a_corosync_tool_that_hangs_leaves_the_rest() -> None:
    snapshot = await take_snapshot(answering("cmap", b"totem {\n}\n"), key_path="/etc/corosync/authkey")
    assert (snapshot.conf, snapshot.cmap) == (b"totem {\n}\n", {})
