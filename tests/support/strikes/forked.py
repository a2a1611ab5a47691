"""`apply` and `recover` in forked processes, so that a round of kill -9 costs no start of Python and no new facts."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import sys
import traceback
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from corotui.cluster.events import EventSink
from corotui.cluster.model import Cluster
from corotui.directory import Directory
from corotui.errors import CorotuiError, LockedError, leaves
from corotui.facts.gather import gather_all
from corotui.facts.model import NodeFacts
from corotui.rollout.model import Outcome
from corotui.rollout.overrides import Override
from corotui.ssh.connections import Connections
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.prompts import Prompter
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import use
from tests.support.open_workflow import applied, recovered
from tests.support.rollout.approved import recover as recover_nodes
from tests.support.ssh.scripted_operator import Operator
from tests.support.strikes.aimed_shell import Aim, AimedConnections

KILLED = -signal.SIGKILL
Facts = Mapping[str, NodeFacts]
Work = Callable[[Workflow], Awaitable[None]]


@dataclass(frozen=True)
class Ended:
    """How a forked verb ended."""

    code: int
    """0, or the negative number of the signal that ended it."""
    result: str = ""
    """The outcome's status; "locked" or "error" where a CorotuiError ended it, "exception" for anything else."""
    what: str = ""
    """What it said."""


async def die() -> None:
    """Ends this process as kill -9 does."""
    os.kill(os.getpid(), signal.SIGKILL)


def gather(path: Path) -> Facts:
    """The facts of all nodes. They do not change between rounds."""

    async def work() -> Facts:
        directory = Directory.open(path)
        async with Connections(
            directory.read_cluster(), known_hosts=directory.known_hosts, prompter=Operator()
        ) as connections:
            results = await gather_all(await connections.open())
            results.raise_all()
            return results.ok

    return asyncio.run(work())


def forked(path: Path, facts: Facts, work: Work, make_aim: Callable[[], Aim] | None = None) -> Ended:
    """Does an operation of the directory's workflow in a process of its own, which the aim may end."""
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(reader)
        os.setsid()
        said = asyncio.run(_guarded(path, facts, work, make_aim))
        os.write(writer, json.dumps(said).encode())
        os._exit(0)
    os.close(writer)
    with os.fdopen(reader, "rb") as pipe:
        data = pipe.read()
    _, status = os.waitpid(pid, 0)
    found: dict[str, str] = json.loads(data) if data else {}
    return Ended(os.waitstatus_to_exitcode(status), **found)


async def _guarded(
    path: Path, facts: Facts, work: Work, make_aim: Callable[[], Aim] | None
) -> dict[str, Any]:  # Any: what json takes
    try:
        return await _run(path, facts, work, make_aim() if make_aim else None)
    except LockedError as error:
        return {"result": "locked", "what": str(error)}
    except CorotuiError as error:
        return {"result": "error", "what": str(error)}
    except ExceptionGroup as group:
        errors = list(leaves(group))
        if not all(isinstance(error, CorotuiError) for error in errors):
            traceback.print_exc(file=sys.stderr)
            return {"result": "exception", "what": traceback.format_exc()[-2000:]}
        return {"result": "error", "what": "; ".join(map(str, errors))}
    except BaseException:
        traceback.print_exc(file=sys.stderr)
        return {"result": "exception", "what": traceback.format_exc()[-2000:]}


async def _run(path: Path, facts: Facts, work: Work, aim: Aim | None) -> dict[str, Any]:
    async def known_facts(shells: Shells, *, names: Sequence[str]) -> NodeResults[NodeFacts]:
        return NodeResults({**shells.errors, **{name: facts[name] for name in shells.ok}})

    def connect(
        cluster: Cluster, *, known_hosts: Path, prompter: Prompter, report: EventSink
    ) -> Connections | AimedConnections:
        made = partial(AimedConnections, aim) if aim else partial(Connections)
        return made(cluster=cluster, known_hosts=known_hosts, prompter=prompter, report=report)

    directory = Directory.open(path)
    if work is recover:
        # Without the new plan that a workflow makes afterwards: it costs each node as much as the recovery.
        async with Connections(
            directory.read_cluster(), known_hosts=directory.known_hosts, prompter=Operator()
        ) as connections:
            return _said(await recover_nodes(await connections.open(), directory))
    use(connect=connect, gather_facts=known_facts)
    workflow = Workflow(directory, prompter=Operator())
    workflow.load()
    try:
        await workflow.nodes.connect()
        await work(workflow)
        outcome = workflow.state.outcome
        if outcome is None:
            return {"result": "error", "what": "no outcome"}
        return _said(outcome)
    finally:
        await workflow.close()


def _said(outcome: Outcome) -> dict[str, str]:
    missing = "; ".join(f"{node}: {text}" for node, text in outcome.problems.items())
    return {"result": outcome.status.value, "what": f"{outcome.what} {missing}".strip()}


async def apply(workflow: Workflow) -> None:
    """Rolls the directory's configuration out, also where the machine of the rounds is busy."""
    await applied(workflow, Override.SLOW)


async def recover(workflow: Workflow) -> None:
    """Finishes or undoes what was interrupted."""
    await recovered(workflow)
