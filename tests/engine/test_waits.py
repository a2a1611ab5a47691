"""What a run reports while it waits."""

import asyncio

from corotui.engine.observe.waits import Waits
from corotui.ssh.fanout import StopRequest


async def test_simultaneous_waits_do_not_show_each_others_obstacle() -> None:
    events = []
    waits = Waits(events.append, StopRequest())

    async def wait_for(node: str) -> None:
        async def work() -> None:
            await asyncio.sleep(0)
            waits.explain(f"{node} is silent", node)

        await waits.wait(node, 10, work())

    await asyncio.gather(wait_for("node1"), wait_for("node2"))
    assert {(event.what, event.detail) for event in events if event.detail} == {("node2", "node2 is silent")}
