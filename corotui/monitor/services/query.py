"""Queries what the overview shows besides Pacemaker's status: replicas, blocked actions, errors and HA guests."""

import time
from collections.abc import Awaitable, Callable
from contextlib import suppress

from corotui.cluster.events import Purpose
from corotui.errors import CorotuiError
from corotui.monitor.model import Ring, RunningOperation
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.proxmox.ha import HaStatus, fetch_ha
from corotui.ssh.shell import Shell
from corotui.stack.facts.pmxcfs import PmxcfsState
from corotui.stack.pacemaker.awaited import running_operations
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.redundancy import Answers
from corotui.stack.pacemaker.scheduler import ask_scheduler
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.query import QUICK_LIMIT, query_replication

_MAX_OPERATIONS = 20
OpenShell = Callable[[str], Awaitable[Shell]]
"""A function that returns the shell of a node."""


def may_be_blocked(state: Pacemaker) -> bool:
    """True if Pacemaker has something left to do, so that it may be waiting for an action that cannot run."""
    if any(node.shutting_down or node.unclean for node in state.nodes):
        return True
    if any(resource.blocked for resource in state.resources):
        return True
    return any(service.state is ServiceState.DOWN for service in state.services)


def timed_operations(state: Pacemaker | None, cib: CibCopy | None) -> tuple[RunningOperation, ...]:
    """Return the first operations that Pacemaker is waiting for, with their timeouts. Pure."""
    if state is None or cib is None:
        return ()
    running = running_operations(state, cib)[:_MAX_OPERATIONS]
    return tuple(RunningOperation(item.task, item.node, item.resource, item.timeout(cib)) for item in running)


async def query_blocked(state: Pacemaker | None, cib: CibCopy | None, shell: OpenShell) -> SchedulerOutput | None:
    """Return the scheduler's next transition if an action may be blocked. Return None otherwise, or after a failure."""
    if state is None or cib is None or not may_be_blocked(state):
        return None
    with suppress(CorotuiError):
        return await ask_scheduler(await shell(state.asked), cib)
    return None


async def query_replicas(ring: Ring, cib: CibCopy | None, shell: OpenShell) -> Answers:
    """Return what the databases on the reachable nodes report about their replication."""
    if ring.pacemaker is None or cib is None:
        return {}
    reachable = {view.name for view in ring.nodes if view.reachable}
    names = {node.name: node.pacemaker_name for node in overview_nodes(ring) if node.name in reachable}
    return await query_replication(ring.pacemaker, cib, shell, names, QUICK_LIMIT)


async def query_ha(ring: Ring, shell: OpenShell, purpose: Purpose = Purpose.WORK) -> HaStatus | None:
    """Return the HA status from a node on which /etc/pve works. Return None for a cluster without Proxmox VE."""
    if not ring.is_proxmox:
        return None
    for view in ring.nodes:
        is_working = view.pmxcfs is not None and view.pmxcfs.state is PmxcfsState.OK
        if view.reachable and is_working and view.name in ring.members:
            with suppress(CorotuiError):
                return await fetch_ha(await shell(view.name), purpose)
    return HaStatus(time.time(), is_current=False)
