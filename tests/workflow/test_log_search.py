"""The logs are searched only if the first tier or the quick test gives a reason."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.past.ring.node_log import NodeLog
from corotui.ssh.fanout import Shells
from corotui.workflow.diagnosis.log_search import LogSearch
from tests.support.fake_shell import FakeShell, Reply
from tests.support.ring_outputs import node_view

NAMES = ("node1", "node2")
NODES = [NodeEvidence(name, node_view(name), ring_log=NodeLog(name, 0.0, 1.0)) for name in NAMES]
RISK = Finding(Severity.WARNING, "not-enabled", "", role=Role.RISK, basis=SEEN)
PROBLEM = Finding(Severity.ERROR, "resource-failed", "", role=Role.PROBLEM, basis=SEEN)


@pytest.fixture
def searched(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    double = AsyncMock()
    monkeypatch.setattr("corotui.workflow.diagnosis.log_search.find_incidents", double)
    return double


@pytest.fixture
def quick_test(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    double = AsyncMock(return_value=True)
    monkeypatch.setattr("corotui.workflow.diagnosis.log_search.is_quiet", double)
    return double


def new_search(**options: bool) -> LogSearch:
    return LogSearch(Shells({name: FakeShell(lambda _: Reply(b""), name) for name in NAMES}), 3600, {}, **options)


@pytest.mark.parametrize("is_quiet", [True, False])
async def test_cluster_with_only_risks_is_searched_if_something_has_happened(searched, quick_test, is_quiet) -> None:
    quick_test.return_value = is_quiet
    search = new_search()
    search.consider([RISK], NODES, is_final=True)
    assert (await search.run() is None, searched.called) == (is_quiet, not is_quiet)


@pytest.mark.parametrize(
    ("findings", "log"), [([PROBLEM], NODES[0].ring_log), ([], None), ([], NodeLog("node1", 0.0, 1.0, is_silent=True))]
)
async def test_problem_or_incomplete_journal_needs_no_quick_test(searched, quick_test, findings, log) -> None:
    search = new_search()
    search.consider(findings, [replace(NODES[0], ring_log=log), NODES[1]])
    await search.run()
    assert (searched.called, quick_test.called) == (True, False)


@pytest.mark.parametrize("seconds", [0, 3600])
async def test_later_problem_starts_the_search_without_waiting_for_the_quick_test(
    searched, quick_test, seconds
) -> None:
    async def answer(*_: object) -> bool:
        return await asyncio.sleep(seconds, True)

    quick_test.side_effect = answer
    search = new_search()
    search.consider([], NODES)
    running = asyncio.create_task(search.run())
    for _ in range(10):
        await asyncio.sleep(0)
    assert (quick_test.called, running.done(), searched.called) == (True, False, False)
    search.consider([PROBLEM], NODES)
    await asyncio.wait_for(running, 30)
    assert searched.called


@pytest.mark.parametrize(("spares", "expected"), [(True, ["node2"]), (False, ["node1", "node2"])])
async def test_only_the_automatic_diagnosis_spares_a_slow_node(searched, spares, expected) -> None:
    search = new_search(spares_slow_nodes=spares)
    search.consider([PROBLEM], [replace(NODES[0], hung=("ss timed out",)), NODES[1]])
    await search.run()
    assert list(searched.call_args.args[0].by_node) == expected
