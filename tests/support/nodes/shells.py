"""Open shells to practice nodes, and run remedies on them as a rollout would."""

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

from corotui.cluster.finding import Finding
from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster
from corotui.ssh.connections import Connections
from corotui.ssh.fanout import Shells
from corotui.ssh.prompts import NonInteractive
from corotui.ssh.shell import Shell
from corotui.stack.facts.gather import gather_all
from corotui.stack.facts.model import NodeFacts


@asynccontextmanager
async def shells_to(practice: PracticeCluster) -> AsyncIterator[dict[str, Shell]]:
    """Yield an SSH shell to every node, logged in as the practice user."""
    directory = Directory.open(practice.directory)
    connections = Connections(directory.read_cluster(), known_hosts=directory.known_hosts, prompter=NonInteractive())
    async with connections:
        opened = await connections.open()
        assert not opened.failed, opened
        yield opened.ok


async def facts_of(shells: dict[str, Shell]) -> dict[str, NodeFacts]:
    """Return the facts of all nodes. Fail the test if a node does not respond."""
    answers = await gather_all(Shells(shells), names=tuple(shells))
    assert not answers.failed, answers
    return answers.ok


async def run_remedies_twice(shells: dict[str, Shell], findings: Iterable[Finding]) -> None:
    """Run the commands of each remedy twice as root, to check that they are idempotent. Then run its verification."""
    for finding in findings:
        for remedy in finding.remedies:
            assert remedy.node is not None
            for _ in range(2):
                for line in remedy.commands:
                    (await shells[remedy.node].run(line, privileged=True, timeout=300)).expect()
            if remedy.verify:
                (await shells[remedy.node].run(remedy.verify, privileged=True)).expect()
