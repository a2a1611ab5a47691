"""Queries each fence device from each node for the power state of each other node. It never switches the power."""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import field, replace
from itertools import product

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import one_line, parse_int
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.fanout import Shells, gather_or_raise
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fencing import levels_for
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.power.calls import READ_ONLY_ACTIONS, AgentCall, build_call, host_check
from corotui.stack.power.devices import DeviceSettings, PowerDevice
from corotui.stack.power.matrix import PowerCell, PowerMatrix, PowerReason, PowerState
from corotui.stack.power.metadata import AgentMetadata, fetch_metadata, is_agent_name
from corotui.stack.power.pacing import DeviceQueue
from corotui.stack.power.problems import Outlets, find_problems
from corotui.stack.power.reasons import explain_failure, listed_plugs
from corotui.stack.power.runner import AgentReply, run_agent

_TOTAL_SECONDS = 600
_AGENTS_PER_NODE = 3
_MAX_QUERIES_PER_DEVICE = 4
_POSSIBLY_PLUG = (PowerReason.PLUG, PowerReason.PARAMETERS, PowerReason.UNEXPLAINED)
_OFF = 2  # the exit code of `status`


async def query_one_target(
    shells: Shells, nodes: Mapping[str, str], devices: Sequence[PowerDevice], cib: Cib, target: str, seconds: float
) -> list[PowerCell]:
    """Return what the nodes in `shells` read about one node within a time. The other queries have no cell."""
    run = _MatrixRun(shells, nodes, cib)

    async def query(node: str, settings: DeviceSettings) -> PowerCell | None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                return await run.query(node, target, settings)
        return None

    pairs = [(node, device.on(nodes[node])) for device in devices for node in shells.ok if node in nodes]
    cells = await gather_or_raise([query(node, item) for node, item in pairs if item.config.lists(nodes[target])])
    return [cell for cell in cells if cell is not None]


async def query_power(
    shells: Shells,
    nodes: Mapping[str, str],
    devices: Sequence[PowerDevice],
    *,
    cib: Cib | None = None,
    status: Pacemaker | None = None,
    on_progress: Callable[[int, int], None] = lambda _done, _total: None,
) -> PowerMatrix:
    """Return the power matrix. A failure on a node becomes a cell, and is not raised.

    `nodes` has the Pacemaker name of each node. All of them are targets, and those in `shells` run the agents. With
    `cib`, its fencing levels and timeout apply, and a node that none of `devices` covers is a problem. A node counts as
    running if it is connected, or online in `status`. `on_progress` receives the finished and total queries.
    """
    run = _MatrixRun(shells, nodes, cib or Cib())
    askers = [node for node in nodes if node in shells.by_node]
    queries = []
    for device in devices:
        for target, node in product(nodes, askers):
            settings = device.on(nodes[node])
            if node != target and settings.config.lists(nodes[target]):
                queries.append((node, target, settings))
    finished = 0

    async def query(node: str, target: str, settings: DeviceSettings) -> PowerCell:
        nonlocal finished
        cell = await run.query(node, target, settings)
        finished += 1
        on_progress(finished, len(queries))
        return cell

    cells = await gather_or_raise([query(*arguments) for arguments in queries])
    online = status.online_names if status else set()
    running = {node for node, name in nodes.items() if node in shells.ok or name in online}
    if cib is not None:
        cib = replace(cib, devices=tuple(device.settings.config for device in devices))
    problems = find_problems(cells, nodes, running, run.outlets, cib, status)
    return PowerMatrix(tuple(askers), tuple(nodes), cells, problems)


@dataclass
class _MatrixRun:
    """The state that the queries of one matrix share."""

    shells: Shells
    names: Mapping[str, str]
    cib: Cib
    outlets: Outlets = field(default_factory=dict)
    _started: float = field(default_factory=lambda: time.monotonic())  # the lambda lets tests replace the clock
    _metadata: dict[tuple[str, str], AgentMetadata | CorotuiError | None] = field(default_factory=dict)
    _lists: dict[tuple[str, str], AgentReply | None] = field(default_factory=dict)
    _locks: dict[tuple[str, ...], asyncio.Lock] = field(default_factory=dict)
    _slots: dict[str, asyncio.Semaphore] = field(default_factory=dict)
    _queues: dict[tuple[str, int | None], DeviceQueue] = field(default_factory=dict)

    async def query(self, node: str, target: str, settings: DeviceSettings) -> PowerCell:
        config = settings.config
        cell = PowerCell(node, target, config.name, config.agent, PowerState.UNKNOWN)
        if reason := self._unused_reason(target, settings):
            return replace(cell, state=PowerState.UNUSED, reason=reason)
        if config.is_kdump or config.is_watchdog or not is_agent_name(config.agent):
            return replace(cell, state=PowerState.NOT_TESTABLE, reason=PowerReason.NO_STATUS)
        if settings.is_undecided:
            return replace(cell, reason=PowerReason.RULE)
        try:
            metadata = await self._read_metadata(node, config.agent)
            if metadata is None:
                return replace(cell, state=PowerState.FAILED, reason=PowerReason.AGENT_MISSING)
            return await self._query_device(cell, settings, metadata)
        except CorotuiError as error:
            message = one_line(error.what, limit=300)
            if type(error) is WorkError:  # the node responds, but the agent does not run
                return replace(cell, state=PowerState.FAILED, reason=PowerReason.TOOL_MISSING, message=message)
            return replace(cell, reason=PowerReason.NOT_QUERIED, message=message)

    def _unused_reason(self, target: str, settings: DeviceSettings) -> PowerReason | None:
        if settings.config.is_disabled:
            return PowerReason.DISABLED
        if settings.is_banned:
            return PowerReason.BANNED
        levels = levels_for(self.cib, self.names[target])
        if levels and not any(settings.config.name in level.devices for level in levels):
            return PowerReason.NOT_IN_LEVEL
        return None

    async def _read_metadata(self, node: str, agent: str) -> AgentMetadata | None:
        async with self._locks.setdefault(("metadata", node), asyncio.Lock()):
            if (node, agent) not in self._metadata:
                try:
                    self._metadata[node, agent] = await fetch_metadata(self.shells.shell(node), agent)
                except CorotuiError as error:
                    self._metadata[node, agent] = error
        result = self._metadata[node, agent]
        if isinstance(result, CorotuiError):
            raise result
        return result

    async def _query_device(self, cell: PowerCell, settings: DeviceSettings, metadata: AgentMetadata) -> PowerCell:
        name = self.names[cell.target]
        call = build_call(settings, metadata, "status", name, self.cib.fencing_timeout)
        listing = build_call(settings, metadata, "list", "", self.cib.fencing_timeout)
        cell = replace(cell, address=call.host, plug=call.plug)
        check = host_check(settings, metadata)
        if check not in ("static-list", "dynamic-list", "status", "none"):
            observation = "Pacemaker does not know this value of pcmk_host_check."
            return replace(cell, state=PowerState.FAILED, reason=PowerReason.PARAMETERS, observations=(observation,))
        if "status" not in metadata.actions and call.action == "status":
            return replace(cell, state=PowerState.NOT_TESTABLE, reason=PowerReason.NO_STATUS)
        is_dynamic = check == "dynamic-list"
        if call.action not in READ_ONLY_ACTIONS or (is_dynamic and listing.action not in READ_ONLY_ACTIONS):
            return replace(cell, state=PowerState.NOT_TESTABLE, reason=PowerReason.ACTION_REPLACED)
        if is_dynamic:
            reply = await self._list(cell.node, settings, listing)
            if reply is None or reply.exit_code != 0:
                return _evaluate(cell, listing, reply)
            if not _lists(reply, [settings.plug_of(name)]):
                return _without_plug(replace(cell, state=PowerState.UNUSED, reason=PowerReason.NOT_LISTED), reply)
        self.outlets.setdefault((cell.device, cell.target), set()).update(call.outlets)
        cell = _evaluate(cell, call, await self._run(cell.node, settings, call))
        can_list = "list" in metadata.actions and listing.action == "list"
        may_lack_plug = cell.state is PowerState.OFF or cell.reason in _POSSIBLY_PLUG
        if call.plug and can_list and may_lack_plug:
            reply = await self._list(cell.node, settings, listing)
            # Many agents list nothing. The list of a cloud's agent is empty if the region has no instance.
            has_list = reply is not None and (listed_plugs(reply) or metadata.parameter("region"))
            if reply is not None and reply.exit_code == 0 and has_list and not _lists(reply, call.plugs):
                cell = _without_plug(replace(cell, state=PowerState.FAILED, reason=PowerReason.PLUG), reply)
        if check == "status" and cell.reason is PowerReason.PLUG:
            return replace(cell, state=PowerState.UNUSED, reason=PowerReason.NOT_LISTED)
        return cell

    async def _list(self, node: str, settings: DeviceSettings, call: AgentCall) -> AgentReply | None:
        async with self._locks.setdefault(("list", node, call.device), asyncio.Lock()):
            if (node, call.device) not in self._lists:
                self._lists[node, call.device] = await self._run(node, settings, call)
        return self._lists[node, call.device]

    async def _run(self, node: str, settings: DeviceSettings, call: AgentCall) -> AgentReply | None:
        """Run the agent when the device and the node have room. Return None if the call is skipped."""
        address = (call.host or call.device, call.port)
        queue = self._queues.setdefault(address, DeviceQueue(_query_limit(settings, call)))
        async with queue.turn(), self._slots.setdefault(node, asyncio.Semaphore(_AGENTS_PER_NODE)):
            if queue.risks_lockout(call.device, node) or time.monotonic() - self._started > _TOTAL_SECONDS:
                return None
            reply = await run_agent(self.shells.shell(node), call)
            if reply.timed_out and reply.path.is_alive:
                reply = await self._explain_hang(node, call, reply)
            queue.record(call.device, node, None if _state(call, reply) else explain_failure(call, reply).reason)
            return reply

    async def _explain_hang(self, node: str, call: AgentCall, hung: AgentReply) -> AgentReply:
        """Return a reply that shows why an agent hung. Only its own timeout makes it report what it has received."""
        if explain_failure(call, hung).reason is not PowerReason.TIMEOUT:
            return hung
        reply = await run_agent(self.shells.shell(node), replace(call, keeps_timeouts=True))
        if _state(call, reply) or explain_failure(call, reply).reason is PowerReason.UNEXPLAINED:
            return hung
        return reply


def _query_limit(settings: DeviceSettings, call: AgentCall) -> int:
    limit = parse_int(settings.parameters.get("pcmk_action_limit")) or 1
    return _MAX_QUERIES_PER_DEVICE if limit < 0 or not call.host else min(limit, _MAX_QUERIES_PER_DEVICE)


def _state(call: AgentCall, reply: AgentReply) -> PowerState | None:
    """Return what a successful call reports, or None if it failed."""
    if call.action != "status":
        return PowerState.NOT_TESTABLE if reply.exit_code == 0 else None
    if reply.exit_code == 0:
        return PowerState.ON
    return PowerState.OFF if reply.exit_code == _OFF else None


def _evaluate(cell: PowerCell, call: AgentCall, reply: AgentReply | None) -> PowerCell:
    if reply is None:
        return replace(cell, reason=PowerReason.SKIPPED)
    cell = replace(cell, seconds=round(reply.seconds, 2))
    state = _state(call, reply)
    if state is PowerState.NOT_TESTABLE:
        return replace(cell, state=state, reason=PowerReason.ACTION_REPLACED)
    if state is not None:
        return replace(cell, state=state)
    cause = explain_failure(call, reply)
    return replace(
        cell, state=PowerState.FAILED, reason=cause.reason, message=cause.message, observations=cause.observations
    )


def _lists(reply: AgentReply, plugs: Sequence[str]) -> bool:
    listed = {name.lower() for names in listed_plugs(reply) for name in names}
    return all(plug.lower() in listed for plug in plugs)


def _without_plug(cell: PowerCell, reply: AgentReply) -> PowerCell:
    plugs = [reply.quote(names[0]) for names in listed_plugs(reply)]
    observation = f"The device lists {format_list(plugs, most=8) or 'no plug'}."
    return replace(cell, observations=(observation,))
