"""A process that rolls out to fake machines and exits abruptly at a given event.

python -m tests.support.rollout.crashing_rollout FOLDER STEP STATE NODE
"""

import asyncio
import os
import sys
from pathlib import Path

from corotui.directory.directory import Directory
from corotui.monitor import query as ring_query
from corotui.monitor.model import Ring
from corotui.ssh.fanout import Shells
from tests.support.rollout.approved import apply
from tests.support.rollout.fixtures import at
from tests.support.rollout.machines import Machine, ring_of
from tests.support.rollout.plan_builder import plan_for

DEAD = 9


async def main(folder: Path, conf: bytes, step: str, state: str, node: str) -> None:
    machines = {name: Machine(name, folder / name) for name in ("node1", "node2", "node3")}
    directory = Directory.open(folder / "db")

    async def query_ring(*_: object, **__: object) -> Ring:
        return ring_of(machines)

    ring_query.query_ring = query_ring

    die = at(lambda: os._exit(DEAD), step, state=state, node=node or None)
    await apply(await plan_for(machines, directory, conf), Shells(machines), directory, die)


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), sys.stdin.buffer.read(), *sys.argv[2:5]))
