"""A snapshot fails if a required section is incomplete."""

import pytest

from corotui.engine.nodes.snapshot import take_snapshot
from corotui.errors import WorkError
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of

NAMES = ("sums", "missing", "key", "conf", "conf-stat", "processes", "service")


def fake_node(hung: str = "", conf: bytes = b"") -> FakeShell:
    """Return a node whose sections are empty except for corosync.conf. A command times out in the section `hung`."""
    bodies = dict.fromkeys(NAMES, "") | {"conf": conf.decode()}

    def answer(request: Request) -> Reply:
        mark = mark_of(request.stdin)
        if hung:
            bodies[hung] = f"\n{mark} hung tool 5\n"
        return Reply(
            "".join(f"{mark} begin {name}\n{body}\n{mark} end {name} 0\n" for name, body in bodies.items()).encode()
        )

    return FakeShell(answer)


async def test_timeout_in_required_snapshot_section_raises_error_that_names_the_tool() -> None:
    with pytest.raises(WorkError, match=r"\btool\b"):
        await take_snapshot(fake_node("service"), key_path="/etc/corosync/authkey")


async def test_timeout_in_cmap_section_keeps_other_sections() -> None:
    snapshot = await take_snapshot(fake_node("cmap", b"totem {\n}\n"), key_path="/etc/corosync/authkey")
    assert (snapshot.conf, snapshot.cmap) == (b"totem {\n}\n", {})
