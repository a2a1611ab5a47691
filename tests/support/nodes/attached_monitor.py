"""Keep a monitor attached to practice nodes while a test changes them, as an operator's open console would be."""

import asyncio
import multiprocessing
import os
from collections.abc import Iterator
from contextlib import aclosing, contextmanager
from multiprocessing.synchronize import Event

from corotui.monitor.expected import ExpectedRing
from corotui.monitor.watch import watch
from corotui.practice import PracticeCluster
from tests.support.nodes.doctor import connected
from tests.support.nodes.ring_setup import inside

_LIMIT = 60.0  # seconds
_COUNT = """
calls=0 found=0 end=$(($(date +%s) + SECONDS))
while [ "$(date +%s)" -lt $end ]; do
    calls=$((calls + 1))
    if pidof corosync >/dev/null; then found=$((found + 1)); fi
    sleep 0.02
done
echo $found $calls
"""


def count_false_daemons(practice: PracticeCluster, node: str, seconds: int) -> tuple[int, int]:
    """Run `pidof corosync` in a loop on a node whose daemon is stopped. Return the numbers of hits and of calls."""
    found, calls = inside(practice, node, _COUNT.replace("SECONDS", str(seconds))).split()
    return int(found), int(calls)


async def _watch(practice: PracticeCluster, attached: Event, parent: int) -> None:
    expected = ExpectedRing(tuple(node.name for node in practice.nodes))
    async with connected(practice) as connections, aclosing(watch(connections, expected)) as updates:
        async for _ in updates:
            attached.set()
            if os.getppid() != parent:
                return


@contextmanager
def attached_monitor(practice: PracticeCluster) -> Iterator[None]:
    """Monitor the nodes during the block, and fail if the monitor has ended before.

    The monitor runs in a fork, which needs no imports. A thread would make the forks of `cli_runner.corotui` unsafe.
    """
    context = multiprocessing.get_context("fork")
    attached = context.Event()
    parent = os.getpid()
    monitor = context.Process(target=lambda: asyncio.run(_watch(practice, attached, parent)))
    monitor.start()
    try:
        assert attached.wait(_LIMIT), "the monitor reported nothing"
        yield
        assert monitor.is_alive(), "the monitor has crashed"
    finally:
        monitor.kill()
        monitor.join()
