"""Collection from the nodes, on written outputs of collect.sh."""

import asyncio
import time
from collections.abc import Sequence

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.live import collect as live
from corotui.diagnosis.incidents.live.collect import SlowNodePolicy, collect_logs, find_incidents
from corotui.diagnosis.incidents.model import IncidentKind, PreventionKind
from corotui.errors import AuthenticationError, NodeUnreachableError, WorkError
from corotui.logs.model import GapKind, LogSet
from corotui.ssh.fanout import Shells, StopRequest
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of

NOW = 1_790_000_000  # 2026-09-21 14:13:20 UTC
BOOTS = f"  0 {'a' * 32} Mon 2026-09-21 10:00:00 UTC Mon 2026-09-21 14:13:19 UTC"
DOWN = NodeUnreachableError("timed out", node="b", stage="connect")
HISTORY = (
    '<fence_event action="reboot" target="b" client="pacemaker-controld.7" origin="a" status="success" delegate="c" '
    'completed="2026-09-21 23:00:00.5 +09:00"/>'
)


def node(name: str, sections: dict[str, str], *, has_sudo: bool = True) -> FakeShell:
    def reply(request: Request) -> Reply:
        if request.privileged and not has_sudo:
            raise AuthenticationError("sudo refused", node=name, stage="sudo")
        parts = {f"clock {NOW} +0900 {0 if has_sudo else 1000}": "", **sections, "end": ""}
        return Reply("".join(f"\n{mark_of(request.stdin)} {title}\n{body}\n" for title, body in parts.items()).encode())

    return FakeShell(reply, name)


async def collect(**shells: FakeShell | NodeUnreachableError) -> LogSet:
    return await collect_logs(Shells(shells), time.time() - 86400)


def gap_kinds(logs: LogSet) -> list[list[GapKind]]:
    return [[gap.kind for gap in node.gaps] for node in logs.nodes]


async def test_unreachable_node_is_a_gap() -> None:
    assert gap_kinds(await collect(a=node("a", {"boots": BOOTS}), b=DOWN)) == [[], [GapKind.UNREACHABLE]]


async def test_no_reachable_node_is_an_error() -> None:
    with pytest.raises(NodeUnreachableError):
        await collect(b=DOWN)


async def test_no_readable_log_is_an_error() -> None:
    own_entries = {"boots": BOOTS, "journal": f"{NOW - 9}.0 a sudo[5]: ann : PWD=/ ; COMMAND=/bin/true"}
    with pytest.raises(WorkError):
        await collect(a=node("a", own_entries, has_sudo=False))


async def test_journal_is_read_without_sudo_under_the_name_in_the_cluster_directory() -> None:
    journal = f"{NOW - 9}.000000 host7.example.org systemd[1]: Stopping Corosync Cluster Engine..."
    logs = await collect(a=node("a", {"boots": BOOTS, "journal": journal}, has_sudo=False))
    assert gap_kinds(logs) == [[GapKind.NO_PRIVILEGES]]
    assert [(event.node, event.line.number) for event in logs.events] == [("a", None)]


async def test_file_lines_keep_their_numbers_and_use_the_zone_of_the_node() -> None:
    lines = (
        "712:Sep 21 23:13:00 a corosync[5]:  [TOTEM ] A processor failed, forming new configuration.\n"
        "713:Sep 21 23:13:01 other corosync[5]:  [TOTEM ] A processor failed, forming new configuration."
    )
    logs = await collect(a=node("a", {"file /var/log/messages": lines}))
    assert [(event.at, event.line.number) for event in logs.events] == [(NOW - 20, 712)]


async def test_crash_after_a_boot_without_events_is_found() -> None:
    boots = f"-1 {'b' * 32} Mon 2026-09-01 10:00:00 UTC Mon 2026-09-21 09:58:00 UTC\n{BOOTS}"
    journal = f"{NOW - 15200}.100000 a kernel: Linux version 6.1.0"
    (incident,) = analyse(await collect(a=node("a", {"boots": boots, "journal": journal}))).incidents
    assert incident.kind is IncidentKind.UNEXPECTED_REBOOT


async def test_fence_history_replaces_a_lost_log() -> None:
    sections = {"boots": BOOTS, "volatile": "", "history": HISTORY}
    (incident,) = analyse(await collect(a=node("a", sections), b=node("b", sections))).incidents
    assert (incident.kind, incident.nodes, incident.start) == (IncidentKind.FENCED, ("b",), NOW - 799.5)
    assert [(fencing.decided_by, fencing.executed_by) for fencing in incident.fencings] == [("a", "c")]
    assert PreventionKind.KEEP_JOURNAL in {prevention.kind for prevention in incident.prevention}


async def test_slow_node_is_reported_and_does_not_cost_the_logs_of_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    async def hang(*_args: object, **_options: object) -> None:
        await asyncio.Event().wait()

    def give_up(nodes: Sequence[str]) -> None:
        if list(nodes) == ["b"]:
            stop.request()

    stop = StopRequest()
    slow = node("b", {})
    monkeypatch.setattr(slow, "run", hang)
    monkeypatch.setattr(live, "_FIRST_NOTICE", 0.01)
    monkeypatch.setattr(live, "_NEXT_NOTICE", 0.01)
    shells = Shells({"a": node("a", {"boots": BOOTS}), "b": slow})
    async with asyncio.timeout(20):
        report = await find_incidents(shells, time.time() - 86400, {}, slow_nodes=SlowNodePolicy(give_up, stop))
    assert [bool(logs.sources) for logs in report.nodes] == [True, False]
    assert [gap.kind for gap in report.nodes[1].gaps] == [GapKind.UNREACHABLE]
