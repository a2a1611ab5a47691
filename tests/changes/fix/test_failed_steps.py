"""Each step of a list of remedies fails in turn. Nothing that depends on that step may follow."""

from collections.abc import Sequence
from itertools import product

import pytest

from corotui.changes.config.proxmox.database import backup_remedy
from corotui.changes.config.proxmox.join import Join, join_remedies
from corotui.changes.fix.remedies import FixFailedError, FixResult, run_remedies
from corotui.cluster.finding import Remedy, Risk
from corotui.conf.document import ConfNode
from corotui.errors import NOTHING_CHANGED, CommandTimeoutError, NodeUnreachableError
from corotui.ssh.fanout import Shells
from tests.support.fake_shell import FakeShell, Reply, Request

NAMES = ("node1", "node2", "node3")
JOIN = join_remedies(Join(ConfNode("node3", 3, {0: "10.0.0.3"}, 1), "node1", "10.0.0.1", "ssh-rsa A", "ssh-rsa B"))
FIREWALL = Remedy("open the port", "node2", ("nft flush ruleset",), verify="check the port")


def of_kind(kind: str, node: str, number: int) -> Remedy:
    commands = (f"first {number}", f"second {number}")
    risk = Risk.NODE if kind == "risky" else Risk.NONE
    return Remedy(f"fix {number}", node, commands, risk=risk, backup_advice="Repair it." * (kind == "backup"))


def all_short_lists() -> list[list[Remedy]]:
    """Every list of three remedies, by their kinds and by which of them share a node."""
    lists = []
    places = ((0, 0, 0), (0, 0, 1), (0, 1, 0), (0, 1, 1), (0, 1, 2))
    for kinds, nodes in product(product(("backup", "harmless", "risky"), repeat=3), places):
        lists.append([of_kind(kind, NAMES[nodes[number]], number) for number, kind in enumerate(kinds)])
    return lists


LISTS = {
    "join": [JOIN],
    "join after a fix on another member": [(FIREWALL, *JOIN)],
    "merging fix": [(backup_remedy("node2"), backup_remedy("node1"), FIREWALL)],
    "all short lists": all_short_lists(),
}


def steps_of(remedies: Sequence[Remedy]) -> dict[tuple[str, str], Remedy]:
    return {(item.node, line): item for item in remedies for line in (*item.commands, item.verify) if line}


async def run_with_failure(remedies: Sequence[Remedy], failing: tuple[str, str], how: str):
    """Return the results, and the steps that were started."""
    started = []

    def answer(request: Request) -> Reply:
        started.append((request.node, request.command))
        if started[-1] != failing:
            return Reply()
        if how == "timeout":
            raise CommandTimeoutError(node=request.node, command=request.command, seconds=1)
        if how == "connection":
            raise NodeUnreachableError("the connection was lost", node=request.node, stage="run")
        return Reply(exit_code=1)

    return await run_remedies(remedies, Shells({name: FakeShell(answer, name) for name in NAMES})), started


@pytest.mark.parametrize("how", ["exit code", "timeout", "connection"])
@pytest.mark.parametrize("name", LISTS)
async def test_no_risky_step_follows_a_failure_and_no_fix_runs_without_its_backups(name: str, how: str) -> None:
    for remedies in LISTS[name]:
        steps = steps_of(remedies)
        for failing, failed in steps.items():
            results, started = await run_with_failure(remedies, failing, how)
            later = started[started.index(failing) + 1 :]
            assert [step for step in later if steps[step].risk is not Risk.NONE or step[0] == failing[0]] == []
            if failed.is_backup:
                assert all(steps[step].is_backup for step in started)
            assert [result.remedy for result in results if result.error] == [failed]
            assert {result.remedy for result in results if not result.skipped} == {steps[step] for step in started}


async def test_error_lists_as_completed_only_the_steps_that_have_succeeded() -> None:
    remedies = [of_kind("backup", "node1", 1), of_kind("backup", "node2", 2), of_kind("risky", "node3", 3)]
    results, _ = await run_with_failure(remedies, ("node2", "second 2"), "exit code")
    error = FixFailedError(results)
    completed, not_started = error.changed.split(". ")
    assert [remedy.title in completed for remedy in remedies] == [True, False, False]
    assert [remedy.title in not_started for remedy in remedies] == [False, False, True]
    assert error.to_json()["error"] == "WorkError"


def test_error_reports_that_nothing_was_changed_only_if_no_step_has_succeeded() -> None:
    failed = FixResult(FIREWALL, "node2", NodeUnreachableError("not connected", node="node2", stage="run"))
    assert NOTHING_CHANGED in str(FixFailedError([failed]))
    assert NOTHING_CHANGED not in str(FixFailedError([FixResult(FIREWALL, "node1"), failed]))
