"""A process that removes a member or restores a generation on fake machines, and exits at a given event.

python -m tests.support.rollout.crashing_workflow FOLDER STEP STATE NODE remove|restore WHAT
"""

import asyncio
import os
import subprocess
import sys
from pathlib import Path

from corotui.cluster.events import Event, StepChanged
from corotui.directory.directory import Directory
from corotui.monitor import query as ring_query
from corotui.monitor.model import Ring
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.open_workflow import restored, rolled_out
from tests.support.rollout.crashing_rollout import DEAD
from tests.support.rollout.machines import Machine, ring_of
from tests.support.states import facts


def killed(directory: Directory, at: tuple[str, str, str], command: str, argument: str) -> None:
    """Run `command` in another process that exits abruptly at the given step, state and node."""
    folder = directory.path.parent
    done = subprocess.run(
        [sys.executable, "-m", "tests.support.rollout.crashing_workflow", str(folder), *at, command, argument],
        capture_output=True,
        check=False,
        timeout=120,
    )
    assert done.returncode == DEAD, done.stderr.decode()


async def main(folder: Path, at: tuple[str, ...], command: str, argument: str) -> None:
    machines = {name: Machine(name, folder / name) for name in ("node1", "node2", "node3")}

    async def query_ring(*_: object, **__: object) -> Ring:
        return ring_of(machines)

    ring_query.query_ring = query_ring

    def die(event: Event) -> None:
        if isinstance(event, StepChanged) and (event.step, event.state.value, event.node or "") == at:
            os._exit(DEAD)

    use(connect=FakeConnections(machines), gather_facts=gatherer(facts))
    workflow = Workflow(Directory.open(folder / "db"), prompter=NonInteractive())
    workflow.load()
    workflow.subscribe(lambda _: None, die)
    if command == "remove":
        workflow.members.propose_removal(argument)
        await rolled_out(workflow)
    else:
        await restored(workflow, int(argument))


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), tuple(sys.argv[2:5]), *sys.argv[5:7]))
