"""Run the doctor against a practice cluster."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.examine import examine
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import approve
from corotui.engine.status import RolloutStatus
from corotui.practice import PracticeCluster
from corotui.ssh.connections import Connections
from corotui.ssh.fanout import Shells
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.workflow import Workflow


@asynccontextmanager
async def connected(practice: PracticeCluster) -> AsyncIterator[Connections]:
    directory = Directory.open(practice.directory)
    async with Connections(
        directory.read_cluster(), known_hosts=directory.known_hosts, prompter=NonInteractive()
    ) as connections:
        yield connections


@asynccontextmanager
async def opened(practice: PracticeCluster) -> AsyncIterator[Shells]:
    async with connected(practice) as connections:
        yield await connections.open()


async def diagnosed(practice: PracticeCluster, shells: Shells, code: str, *, limit: float = 120.0) -> Finding:
    """Wait until the first finding has this code and is certain, and return it.

    corosync needs several seconds to notice a fault. `silent-drop` is only inferred, and must not be certain.
    """
    cluster = Directory.open(practice.directory).read_cluster()
    deadline = time.monotonic() + limit
    while True:
        found = (await examine(shells, cluster=cluster, conf=None)).findings
        if found and found[0].code == code and found[0].certain == (code != "silent-drop"):
            return found[0]
        assert time.monotonic() < deadline, [(item.code, item.node, item.certain, item.evidence) for item in found]
        await asyncio.sleep(1.0)


async def fix(practice: PracticeCluster, finding: Finding) -> None:
    """Plan the fix of a finding and run it, as an operator who confirms a plan that needs no flag."""
    workflow = Workflow(Directory.open(practice.directory), prompter=NonInteractive())
    workflow.load()
    try:
        outcome = await workflow.fixes.execute(approve(await workflow.fixes.plan([finding])))
    finally:
        await workflow.close()
    assert outcome.status is RolloutStatus.DONE, outcome
