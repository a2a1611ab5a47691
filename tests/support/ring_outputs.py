"""Recorded tool output and test doubles for the ring package."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path

from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.errors import CorotuiError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import LinkView, NodeView, Ring
from corotui.monitor.node_report import ERROR_TEXTS
from corotui.ssh.remote_script import OutputSection
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of

FOLDER = Path(__file__).parents[1] / "fixtures" / "ring"
NAMES = {1: "node1", 2: "node2", 3: "node3"}


def recorded(name: str) -> str:
    return (FOLDER / f"{name}.txt").read_text()


def sections_317() -> dict[str, OutputSection]:
    """Return the output of the ring script on the recorded node n1."""
    return {
        "version": OutputSection("Corosync Cluster Engine, version '3.1.7'\nCopyright (c) 2006-2018 Red Hat, Inc.", 0),
        "cmap": OutputSection(recorded("3.1.7-cmapctl"), 0),
        "stats": OutputSection(recorded("3.1.7-cmapctl-stats"), 0),
        "cfgtool": OutputSection(recorded("3.1.7-cfgtool-s"), 0),
        "quorumtool": OutputSection(recorded("3.1.7-quorumtool-s"), 0),
    }


def framed(sections: Mapping[str, OutputSection], mark: str) -> str:
    return "".join(
        f"{mark} begin {name}\n{section.text}\n{mark} end {name} {section.exit_code}\n"
        for name, section in sections.items()
    )


def ring_shell(node: str, answer: Callable[[str], str] | CorotuiError) -> FakeShell:
    """Return a shell that responds to the ring script with `answer(mark)`, or raises `answer` if it is an error."""

    def handle(request: Request) -> Reply:
        if isinstance(answer, CorotuiError):
            raise answer
        if request.command.startswith(("sh -s logs", "sh -s ring-log", "sh -s gap")):
            return Reply(b"")
        assert request.command == "sh -s ring"
        return Reply(answer(mark_of(request.stdin)).encode())

    return FakeShell(handle, node)


def node_view(
    name: str,
    members: tuple[str, ...] = ("node1", "node2", "node3"),
    *,
    ring_id: str = "1.9",
    quorate: bool = True,
    down: tuple[str, ...] = (),
    reachable: bool = True,
    running: bool = True,
    hung: bool = False,
    taken_at: float = 100.0,
    error: str = "",
    token_losses: int | None = 0,
    down_count: int | None = None,
) -> NodeView:
    """Return a view of three nodes with one link. `down` lists disconnected peers; `down_count` implies knet."""
    peers = [peer for peer in NAMES.values() if peer != name]
    return NodeView(
        name=name,
        reachable=reachable,
        taken_at=taken_at,
        corosync_version="3.1.7",
        running=running,
        hung=hung,
        node_id=int(name[-1]),
        ring_id=ring_id if running else "",
        quorate=quorate and running,
        members=members if running else (),
        links=tuple(LinkView(0, peer, peer not in down, latency=210, down_count=down_count) for peer in peers)
        if running
        else (),
        votes=1,
        expected_votes=3,
        total_votes=len(members),
        quorum=2,
        error=error,
        error_reason=next((reason for reason, text in ERROR_TEXTS.items() if text == error), None),
        token_losses=token_losses,
    )


def ring_with_unread(*unread: str) -> Ring:
    """Return a healthy cluster of three nodes, on some of which corosync-quorumtool fails."""
    views = []
    for name in NAMES.values():
        view = node_view(name)
        if name in unread:
            gap = QueryGap(name, Topic.QUORUM, ToolFailure("corosync-quorumtool", FailureKind.FAILED, 1))
            view = replace(view, ring_id="", quorate=False, total_votes=None, quorum=None, gaps=(gap,))
        views.append(view)
    return merge_views(views, ExpectedRing(tuple(NAMES.values())))
