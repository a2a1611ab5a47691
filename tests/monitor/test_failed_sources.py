"""A failed query is not a stopped daemon, and the monitor does not keep what a failed source has left."""

import asyncio
import time
from contextlib import aclosing
from pathlib import Path

import pytest

from corotui.cluster.model import Node
from corotui.errors import AuthenticationError, CorotuiError
from corotui.monitor import journal_stream, stream
from corotui.monitor.health import HealthKind
from corotui.monitor.node_report import NodeReport, make_view, parse_report
from corotui.monitor.overview.nodes import NodeCondition, overview_nodes
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import OutputSection
from corotui.ssh.shell import Shell
from tests.support.changing_rings import EXPECTED, REST, ring
from tests.support.ring_outputs import node_view, sections_317

NO_CONNECTION = OutputSection("Failed to initialize the cmap API. Error CS_ERR_LIBRARY", 1)
HEALTHY = parse_report("node1", sections_317(), 0.0)
NODE = Node("node1", "localhost")


def rejected(name: str) -> NodeReport:
    sections = {"cmap": NO_CONNECTION, "quorumtool": NO_CONNECTION, "listening": OutputSection("", 0)}
    return parse_report(name, sections, 0.0)


def test_daemon_that_listens_but_rejects_its_tools_is_not_stopped() -> None:
    view = make_view(rejected("node3"), {})
    assert (view.running, view.is_responding, view.error) == (True, False, NO_CONNECTION.text)
    merged = ring(*map(node_view, REST), view)
    assert [(finding.code, finding.certain) for finding in merged.findings] == [("daemon-hung", True)]
    assert overview_nodes(merged)[2].condition is NodeCondition.HUNG


def test_quorum_is_unknown_if_all_daemons_reject_their_tools() -> None:
    health = cluster_verdict(ring(*(make_view(rejected(name), {}) for name in EXPECTED)))
    assert health.has(HealthKind.QUORUM_UNKNOWN)
    assert not health.has(HealthKind.NO_QUORUM, HealthKind.COROSYNC_STOPPED)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "later", "most_beats"),
    [(rejected("node1"), HEALTHY, 10), (HEALTHY, rejected("node1"), 100)],
    ids=["recovery", "failure"],
)
async def test_change_without_a_signal_is_noticed(
    monkeypatch: pytest.MonkeyPatch, first: NodeReport, later: NodeReport, most_beats: int
) -> None:
    fetched_after = []
    beats = 0

    async def fetch(*_: object) -> NodeReport:
        fetched_after.append(beats)
        return later

    monkeypatch.setattr(stream, "fetch_report", fetch)
    monkeypatch.setattr(stream, "_DEBOUNCE", 0.0)
    monkeypatch.setattr(stream, "node_part", lambda: "echo ready; while echo beat; do sleep 0.05; done\n#end")
    async with asyncio.timeout(30), aclosing(stream.pushed_reports(LocalShell(NODE), first)) as reports:
        async for report in reports:
            beats += 1
            if report.has_result == later.has_result:
                break
    assert fetched_after[0] < most_beats


class Logins:
    """Fake connections to this machine, whose first logins are refused."""

    def __init__(self, refusals: int) -> None:
        self.refusals = refusals
        self.checks = 0

    async def shell(self, name: str) -> Shell:
        if self.refusals:
            self.refusals -= 1
            raise AuthenticationError("refused", node=name, stage="authenticate")
        assert self.checks in (0, 3), "only another task may repeat a refused login"
        return LocalShell(NODE, uses_sudo=False)

    def current_shell(self, name: str) -> Shell | CorotuiError:
        self.checks += 1
        return LocalShell(NODE) if self.checks == 3 else AuthenticationError("refused", node=name, stage="authenticate")


@pytest.mark.slow
@pytest.mark.parametrize("refusals", [0, 1])
async def test_log_is_followed_again_after_journalctl_exits_or_a_login_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, refusals: int
) -> None:
    journal = tmp_path / "journal"
    journal.write_text(f"{time.time() - 60:.6f} n1 corosync[7]: first\n")
    (tmp_path / "journalctl").write_text(f"#!/bin/sh\ncase $* in *--version) exit ;; esac\ncat {journal}\n")
    (tmp_path / "journalctl").chmod(0o755)
    functions = f'PATH={tmp_path}:$PATH\ncorosync_journal() {{ "$@"; }}\n'
    monkeypatch.setattr(journal_stream, "_SCRIPT", functions + journal_stream._SCRIPT)
    monkeypatch.setattr(journal_stream, "_RETRY_DELAY", 0.05)
    async with asyncio.timeout(30), aclosing(journal_stream.follow_logs(Logins(refusals), lambda: ["node1"])) as lines:
        assert (await anext(lines)).text == "first"
        journal.write_text(f"{time.time():.6f} n1 corosync[7]: second\n")
        assert await anext(line async for line in lines if line.text == "second")
