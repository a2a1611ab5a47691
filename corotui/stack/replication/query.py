"""Queries the software of all replicated services, with one round trip to each node."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.commands import quote
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.reading import Absent, Unread
from corotui.cluster.text import bounded_text, lines_of, parse_int
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells, on_each
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import TIMEOUT_EXIT_CODE, Shell
from corotui.stack.pacemaker.agent_replicas import runs_server
from corotui.stack.pacemaker.agents import Software, traits_of
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.redundancy import Answers, with_redundancy
from corotui.stack.pacemaker.replica import Replica
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication import drbd, galera, postgresql, redis
from corotui.stack.replication.client import Client, ReplicationPeers, Reply

QUICK_LIMIT = 3
"""Seconds that the software has for an answer that is only shown."""
PATIENT_LIMIT = 10
"""The same for an answer that can refuse a change."""
_TRANSFER_LIMIT = 3
_CLIENTS: Mapping[Software | None, Client] = {
    Software.PAF: postgresql.PAF,
    Software.PGSQL: postgresql.PGSQL,
    Software.REDIS: redis.REDIS,
    Software.GALERA: galera.GALERA,
    Software.DRBD: drbd.DRBD,
}

# The queries run simultaneously, so that a hung one delays no other. Their output is printed in order, because
# simultaneous writes to one pipe can mix. A pipe holds the output of the later queries meanwhile.
_QUERY = """{{ output=$(accepting "1 2 3" query_{number} 2>&1 </dev/null); code=$?
{earlier}printf '%s\\0%s\\0' "$code" "$output"; }}"""


async def with_replication(
    state: Pacemaker, cib: CibCopy, shells: Shells, names: Mapping[str, str], limit: int = PATIENT_LIMIT
) -> Pacemaker:
    """Return the state with the answers of `query_replication`."""

    async def shell(name: str) -> Shell:
        return shells.shell(name)

    answers = await query_replication(state, cib, shell, names, limit)
    return with_redundancy(state, cib.config, answers) if answers else state


async def query_replication(
    state: Pacemaker, cib: CibCopy, shell: Callable[[str], Awaitable[Shell]], names: Mapping[str, str], limit: int
) -> Answers:
    """Return what the software reports. `names` has the Pacemaker name of each node that may be queried.

    Never raises. An instance has no answer if it or its primary is on another node, such as a container.
    """
    own_names = {name: own for own, name in names.items()}
    resources = [item for item in state.service_resources if _is_queried(item, own_names)]
    nodes = {node: None for resource in resources for node in resource.working if node in own_names}

    async def query_node(node: str) -> dict[str, Reply]:
        local = [resource for resource in resources if node in resource.working]
        try:
            async with asyncio.timeout(limit + _TRANSFER_LIMIT):
                return await _run(await shell(own_names[node]), local, cib, limit)
        except TimeoutError:
            return {}
        except CorotuiError as error:
            return {resource.name: Reply((error.what,), 1) for resource in local}

    by_node = (await on_each(nodes, query_node)).ok
    answers = {}
    for resource in resources:
        replies = {node: by_node[node].get(resource.name, Reply()) for node in resource.working if node in by_node}
        answers[resource.name, resource.serving] = _evaluate(resource, replies)
    return answers


def can_hold_commits(resource: Resource) -> bool:
    """True if `query_held_commits` knows the software of a resource."""
    client = _CLIENTS.get(traits_of(resource.agent).software)
    return client is not None and client.holds_commits is not None


async def query_held_commits(resource: Resource, cib: CibCopy, primary: Shell) -> bool | None:
    """Return whether a commit would now wait for a missing standby, or None if that is unknown. Never raises."""
    holds_commits = _client(resource).holds_commits
    with suppress(CorotuiError, TimeoutError, ValueError, LookupError, TypeError):
        async with asyncio.timeout(QUICK_LIMIT + _TRANSFER_LIMIT):
            reply = (await _run(primary, [resource], cib, QUICK_LIMIT))[resource.name]
        if reply.exit_code == 0 and holds_commits is not None:
            return holds_commits(reply)
    return None


async def query_connections(resource: Resource, cib: CibCopy, shell: Shell) -> ReplicationPeers | Absent | Unread:
    """Return the replication connections of the instance on one node. Never raises.

    They are absent if corotui does not know the software, or if the software refuses the query.
    """
    client = _CLIENTS.get(traits_of(resource.agent).software)
    if client is None or client.connections is None:
        return Absent()
    reply = Reply()
    with suppress(CorotuiError, TimeoutError):
        async with asyncio.timeout(QUICK_LIMIT + _TRANSFER_LIMIT):
            reply = (await _run(shell, [resource], cib, QUICK_LIMIT)).get(resource.name, reply)
    if reply.exit_code is None:
        return Unread(f"{resource.name} on {shell.node} did not report its replication")
    if reply.exit_code == 0:
        with suppress(ValueError, LookupError, TypeError):
            return client.connections(reply)
    return Absent()


async def query_values(
    resource: Resource, cib: CibCopy, shells: Shells, own_names: Mapping[str, str]
) -> dict[str, Mapping[str, str] | Unread]:
    """Return the values of each running server, by the node's own name. Unknown software has none. Never raises."""
    if traits_of(resource.agent).software not in _CLIENTS:
        return {}

    async def query_node(node: str) -> Reply:
        with suppress(TimeoutError):
            async with asyncio.timeout(QUICK_LIMIT + _TRANSFER_LIMIT):
                return (await _run(shells.shell(node), [resource], cib, QUICK_LIMIT)).get(resource.name, Reply())
        return Reply()

    nodes = [own_names.get(node, node) for node in resource.nodes if runs_server(resource, node)]
    answers = await on_each(sorted(node for node in nodes if node in shells.by_node), query_node)
    values: dict[str, Mapping[str, str] | Unread] = {}
    for node, answer in answers.by_node.items():
        reply = Reply((answer.what,), 1) if isinstance(answer, CorotuiError) else answer
        values[node] = Unread(reply.as_unknown(node).detail)
        with suppress(ValueError, LookupError, TypeError):
            if reply.exit_code == 0:
                values[node] = _client(resource).values(reply)
    return values


def _is_queried(resource: Resource, nodes: Mapping[str, str]) -> bool:
    client = _CLIENTS.get(traits_of(resource.agent).software)
    if client is None or not any(node in nodes for node in resource.serving):
        return False
    return bool(resource.replicas or (resource.promoted and client.blocks_writes))


def _client(resource: Resource) -> Client:
    return _CLIENTS[traits_of(resource.agent).software]


async def _run(shell: Shell, resources: Sequence[Resource], cib: CibCopy, limit: int) -> dict[str, Reply]:
    lines = [f"seconds={limit}"]
    queries = []
    for number, resource in enumerate(resources):
        client = _client(resource)
        variables = client.variables(cib.parameters.get(resource.name, {}))
        assignments = [f"{name}={quote(value)}" for name, value in variables.items()]
        lines += [f"query_{number}() {{", *assignments, client.script, "}"]
        queries.append(_QUERY.format(number=number, earlier="cat; " if number else ""))
    body = "\n".join((*lines, " | ".join(queries), ""))
    script = RemoteScript(body, limit + _TRANSFER_LIMIT, name="replication", reuse_shell=True)
    # A poll is not logged, so the script may hold a password.
    result = await script.query(shell, Topic.DATA, *(resource.name for resource in resources), purpose=Purpose.POLL)
    parts = [bounded_text(part) for part in result.output.stdout.split(b"\0")[:-1]]
    replies = {}
    for resource, code, output in zip(resources, parts[::2], parts[1::2], strict=False):
        exit_code = parse_int(code.rpartition("\n")[2])
        if exit_code != TIMEOUT_EXIT_CODE:
            replies[resource.name] = Reply(tuple(filter(None, lines_of(output))), exit_code)
    return replies


def _evaluate(resource: Resource, replies: Mapping[str, Reply]) -> dict[str, Replica]:
    client = _client(resource)
    primaries = [node for node in resource.serving if node in replies]
    replicas = {}
    for node in resource.replicas:
        if node not in replies:
            continue
        primary = next((other for other in primaries if other != node), node)
        try:
            replica = client.evaluate(node, primary, replies)
        except ValueError, LookupError, TypeError:
            replica = Replica(detail="the query printed unexpected output")
        replicas[node] = replace(replica, source=client.source, taken_at=time.time())
    for node in primaries:
        with suppress(ValueError, LookupError, TypeError):
            if client.blocks_writes and client.blocks_writes(replies[node]):
                replicas[node] = replace(replicas.get(node, Replica()), blocks_writes=True)
    return replicas
