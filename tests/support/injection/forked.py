"""Run `apply` and `recover` in forked processes, so that a round does not have to start Python or gather facts."""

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
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.outcome import Outcome
from corotui.errors import CorotuiError, LockedError, leaves
from corotui.ssh.connections import Connections
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.prompts import Prompter
from corotui.stack.facts.gather import gather_all
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import use
from tests.support.injection.triggers import Trigger, TriggeredConnections
from tests.support.open_workflow import applied, recovered
from tests.support.rollout.approved import recover as recover_nodes
from tests.support.ssh.scripted_operator import Operator

KILLED = -signal.SIGKILL
Facts = Mapping[str, NodeFacts]
Work = Callable[[Workflow], Awaitable[None]]


@dataclass(frozen=True)
class ForkResult:
    """The result of a forked command."""

    code: int
    """0, or the negated number of the signal that killed the process."""
    result: str = ""
    """The status of the outcome. "locked" or "error" for a CorotuiError, and "exception" for any other exception."""
    what: str = ""
    """The message of the outcome or the error."""


async def kill_self() -> None:
    """Kill this process with SIGKILL."""
    os.kill(os.getpid(), signal.SIGKILL)


def gather(path: Path) -> Facts:
    """Return the facts of all nodes. They do not change between rounds."""

    async def work() -> Facts:
        directory = Directory.open(path)
        async with Connections(
            directory.read_cluster(), known_hosts=directory.known_hosts, prompter=Operator()
        ) as connections:
            results = await gather_all(await connections.open())
            results.raise_all()
            return results.ok

    return asyncio.run(work())


def forked(path: Path, facts: Facts, work: Work, make_trigger: Callable[[], Trigger] | None = None) -> ForkResult:
    """Run a workflow operation in a child process, which the trigger may kill."""
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(reader)
        os.setsid()
        report = asyncio.run(_guarded(path, facts, work, make_trigger))
        os.write(writer, json.dumps(report).encode())
        os._exit(0)
    os.close(writer)
    with os.fdopen(reader, "rb") as pipe:
        data = pipe.read()
    _, status = os.waitpid(pid, 0)
    found: dict[str, str] = json.loads(data) if data else {}
    return ForkResult(os.waitstatus_to_exitcode(status), **found)


async def _guarded(
    path: Path, facts: Facts, work: Work, make_trigger: Callable[[], Trigger] | None
) -> dict[str, Any]:  # Any: JSON values
    try:
        return await _run(path, facts, work, make_trigger() if make_trigger else None)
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


async def _run(path: Path, facts: Facts, work: Work, trigger: Trigger | None) -> dict[str, Any]:
    async def known_facts(shells: Shells, *, names: Sequence[str]) -> NodeResults[NodeFacts]:
        return NodeResults({**shells.errors, **{name: facts[name] for name in shells.ok}})

    def connect(
        cluster: Cluster, *, known_hosts: Path, prompter: Prompter, report: EventSink, former_hosts: object
    ) -> Connections | TriggeredConnections:
        made = partial(TriggeredConnections, trigger) if trigger else partial(Connections)
        return made(cluster=cluster, known_hosts=known_hosts, prompter=prompter, report=report)

    directory = Directory.open(path)
    if work is recover:
        # Bypass the workflow. It would plan again after the recovery, which doubles the work on each node.
        async with Connections(
            directory.read_cluster(), known_hosts=directory.known_hosts, prompter=Operator()
        ) as connections:
            return _outcome_fields(await recover_nodes(await connections.open(), directory))
    use(connect=connect, gather_facts=known_facts)
    workflow = Workflow(directory, prompter=Operator())
    workflow.load()
    try:
        await workflow.nodes.connect()
        await work(workflow)
        outcome = workflow.state.outcome
        if outcome is None:
            return {"result": "error", "what": "no outcome"}
        return _outcome_fields(outcome)
    finally:
        await workflow.close()


def _outcome_fields(outcome: Outcome) -> dict[str, str]:
    missing = "; ".join(f"{node}: {text}" for node, text in outcome.problems.items())
    return {"result": outcome.status.value, "what": f"{outcome.what} {missing}".strip()}


async def apply(workflow: Workflow) -> None:
    """Roll out the directory's configuration, even if the nodes respond slowly because the host is busy."""
    await applied(workflow, Override.SLOW)


async def apply_with_outage(workflow: Workflow) -> None:
    """Like `apply`, for a change that restarts all nodes simultaneously."""
    await applied(workflow, Override.SLOW, Override.QUORUM)


async def recover(workflow: Workflow) -> None:
    """Finish or roll back the interrupted rollout."""
    await recovered(workflow)
