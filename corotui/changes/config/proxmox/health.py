"""Checks during a change whether pmxcfs works, so that no step waits for a daemon that is dead or hung."""

import asyncio
import time
from collections.abc import Collection, Coroutine, Sequence
from typing import Any

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.proxmox.faults import DOWN_STATES, GRACE, describe_fault, fault_advice
from corotui.cluster.events import ProgressState, Purpose, StepChanged
from corotui.cluster.phrasing import format_list
from corotui.engine.observe.waits import cancel
from corotui.engine.record.journal import PROXMOX
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.fanout import NodeResults, attempts, on_each
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import TIMEOUT_EXIT_CODE, Shell
from corotui.stack.facts.pmxcfs import PmxcfsState, parse_pmxcfs

RECONNECT_LIMIT = 40.0
"""The timeout for pmxcfs to accept writes after corosync has started, in seconds. It reconnects every 6 s."""
_PAUSE = 0.5
_WATCH_PAUSE = 2.0

_STATE = RemoteScript("pmxcfs_state\n", name="pmxcfs")
# Without the `cd`, the directories would be created below the mount point if pmxcfs has just unmounted it.
_PROBE = RemoteScript(
    """pve_limit 3 sh -c 'cd /etc/pve/priv && mkdir -p "$1" && rmdir "$1"' sh "lock/corotui-$2"\n""", name="probe"
)
"""`probe ID` creates and removes a directory in /etc/pve. Only a write shows that pmxcfs is not blocked."""


def pmxcfs_error(node: str, state: PmxcfsState) -> WorkError:
    """Return the error for a node whose pmxcfs does not accept writes."""
    return WorkError(describe_fault(state), node=node, changed="", next_step=fault_advice(node, state))


async def read_state(shell: Shell) -> PmxcfsState:
    """Return the state of pmxcfs on a node. Writes nothing. Raises the errors of `Shell.run`."""
    pmxcfs = parse_pmxcfs((await _STATE.run(shell, purpose=Purpose.POLL)).text)
    return PmxcfsState.UNKNOWN if pmxcfs is None else pmxcfs.state


async def raise_if_down(shell: Shell) -> None:
    """Raise WorkError if pmxcfs is dead or hung on the node."""
    state = await read_state(shell)
    if state in DOWN_STATES:
        raise pmxcfs_error(shell.node, state)


async def responding_nodes(run: RolloutRun) -> list[str]:
    """Return the reachable nodes whose pmxcfs is neither dead nor hung, the publisher first."""

    async def check(name: str) -> None:
        await raise_if_down(await run.shell(name))

    names = sorted(run.plan.names, key=lambda name: name != run.plan.publisher)
    return list((await on_each(names, check)).ok)


async def unless_down[T](shell: Shell, work: Coroutine[Any, Any, T]) -> T:  # Any: asyncio's own type arguments
    """Return the result of `work`. Cancel it and raise WorkError if pmxcfs on the node stays dead or hung."""
    task = asyncio.create_task(work)
    working_at = time.monotonic()
    try:
        while True:
            await asyncio.wait([task], timeout=_WATCH_PAUSE)
            if task.done():
                return task.result()
            state = await read_state(shell)
            if state not in DOWN_STATES:
                working_at = time.monotonic()
            elif time.monotonic() - working_at >= GRACE and not task.done():
                raise pmxcfs_error(shell.node, state)
    finally:
        await cancel(task)


def supervised_nodes(run: RolloutRun) -> tuple[str, ...]:
    """Return the nodes whose pmxcfs responded when the change was planned."""
    return () if run.plan.proxmox is None else run.plan.proxmox.nodes


async def wait_until_writable(run: RolloutRun, name: str) -> None:
    """Wait until a write to /etc/pve succeeds on a node. Does nothing if the node does not run pmxcfs.

    Raises WorkError if pmxcfs is dead or hung, or on timeout.
    """
    if name in supervised_nodes(run):
        (await wait_for_pmxcfs(run, [name], quorate=[name])).raise_first()


async def wait_for_pmxcfs(run: RolloutRun, names: Sequence[str], *, quorate: Collection[str]) -> NodeResults[None]:
    """Like `wait_for_states`, but return an error for each node whose pmxcfs does not work.

    Nodes whose pmxcfs is dead or hung come first, because they can be the cause of the other errors.
    """
    states = await wait_for_states(run, names, quorate=quorate)
    results: dict[str, CorotuiError | None] = {}
    for name in sorted(names, key=lambda name: states.ok.get(name) not in DOWN_STATES):
        state = states.by_node[name]
        if isinstance(state, CorotuiError):
            what = f"The state of pmxcfs is unknown, because the query failed: {state.what.rstrip('.')}"
            results[name] = WorkError(what, node=name, changed="")
        elif state is PmxcfsState.OK:
            results[name] = None
        else:
            results[name] = pmxcfs_error(name, state)
    return NodeResults[None](results)


async def wait_for_states(
    run: RolloutRun, names: Sequence[str], *, quorate: Collection[str]
) -> NodeResults[PmxcfsState]:
    """Wait until pmxcfs responds on these nodes, and accepts writes on the `quorate` ones. Return the last states.

    A pmxcfs that stays dead or hung is not waited for, and neither are the writes that it blocks on other nodes.
    """
    results: dict[str, PmxcfsState | CorotuiError] = {}
    working_at = dict.fromkeys(names, time.monotonic())
    waiting = list(names)
    is_blocked_by_hang = False
    is_reported = False

    async def check(name: str) -> PmxcfsState:
        probe_id = f"{run.file_id}-{run.plan.names.index(name)}"
        return await probe_state(await run.shell(name), probe_id, must_write=name in quorate)

    async for _ in attempts(RECONNECT_LIMIT, _PAUSE):
        states = await on_each(waiting, check)
        results |= states.by_node
        waiting = []
        for name, state in states.ok.items():
            if state is PmxcfsState.OK:
                continue
            if state not in DOWN_STATES:
                working_at[name] = time.monotonic()
            if state not in DOWN_STATES or time.monotonic() - working_at[name] < GRACE:
                waiting.append(name)
            elif state is PmxcfsState.FROZEN:
                is_blocked_by_hang = True
        if is_blocked_by_hang:
            waiting = [name for name in waiting if results[name] in DOWN_STATES]
        if not waiting:
            break
        is_reported = True
        _report(run, ProgressState.WAITING, f"waiting for pmxcfs on {format_list(waiting)}", RECONNECT_LIMIT)
    failed = [name for name in names if results[name] is not PmxcfsState.OK]
    if is_reported and failed:
        _report(run, ProgressState.FAILED, f"/etc/pve is not writable on {format_list(failed)}")
    elif is_reported:
        _report(run, ProgressState.DONE, f"pmxcfs works on {format_list(names)}")
    return NodeResults[PmxcfsState]({name: results[name] for name in names})


async def probe_state(shell: Shell, probe_id: str, *, must_write: bool = True) -> PmxcfsState:
    """Return OK if pmxcfs on the node does what is required of it, otherwise the state that prevents that."""
    state = await read_state(shell)
    if state in DOWN_STATES:
        return state
    if not must_write:
        return PmxcfsState.OK
    if state in (PmxcfsState.LOCAL, PmxcfsState.FAILED):
        return state  # a write would not reach the other nodes
    result = await _PROBE.run(shell, probe_id, purpose=Purpose.POLL)
    if result.ok:
        return PmxcfsState.OK
    return PmxcfsState.BLOCKED if result.exit_code == TIMEOUT_EXIT_CODE else PmxcfsState.READ_ONLY


def _report(run: RolloutRun, state: ProgressState, detail: str, limit: float | None = None) -> None:
    # The wait is not journaled, because the journal's entries of this step record whether the run may be closed.
    run.report(StepChanged(step=PROXMOX, state=state, detail=detail, limit=limit))
