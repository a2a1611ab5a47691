"""Queries the fence devices that a cluster has in its CIB."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import replace

from corotui.errors import NodeUnreachableError, RefusedError
from corotui.ssh.fanout import Shells, on_nodes
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib, fetch_state_and_cib
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.power.devices import configured_devices
from corotui.stack.power.matrix import PowerMatrix
from corotui.stack.power.query import query_power


async def query_configured_devices(
    shells: Shells, node_names: Mapping[int, str], on_progress: Callable[[int, int], None] = lambda _done, _total: None
) -> PowerMatrix:
    """Return the power matrix of a cluster. `node_names` has corotui's name for each node ID.

    Raises the nodes' errors if none of them responds, and RefusedError if none has a CIB.
    """
    cib, status = await _read_configuration(shells)
    members = _members(cib.config, node_names)
    nodes = dict(members)
    for node in status.nodes if status else ():
        if node.is_remote and not node.host_resource:
            nodes[node.name] = node.name
    devices = await asyncio.to_thread(configured_devices, cib, status)
    askers = shells.for_nodes(members)
    matrix = await query_power(askers, nodes, devices, cib=cib.config, status=status, on_progress=on_progress)
    unreachable = tuple(node for node, error in askers.errors.items() if isinstance(error, NodeUnreachableError))
    config = cib.config
    return replace(
        matrix, unreachable=unreachable, is_fencing_enabled=config.is_fencing_enabled, cib_version=config.version
    )


async def _read_configuration(shells: Shells) -> tuple[CibCopy, Pacemaker | None]:
    """Return the newest live CIB with its status. If Pacemaker runs nowhere, return the newest stored CIB."""
    results = await on_nodes(shells, fetch_state_and_cib)
    if not results.ok:
        results.raise_all()
    live = [(cib, status) for status, cib in results.ok.values() if cib is not None]
    if live:
        return max(live, key=lambda item: item[0].config.version)
    stored = await on_nodes(shells.for_nodes(results.ok), fetch_cib)
    configured = [cib for cib in stored.ok.values() if cib.config.node_names]
    if not configured:
        raise RefusedError(
            "Pacemaker's configuration cannot be read on any node, so the fence devices are unknown.",
            next_step="Check that Pacemaker is installed and has been started. `corotui doctor` shows its state.",
        )
    return max(configured, key=lambda cib: cib.config.version), None


def _members(cib: Cib, node_names: Mapping[int, str]) -> dict[str, str]:
    """Return the Pacemaker name of each cluster node, by corotui's name."""
    return {node_names.get(node_id, name): name for node_id, name in sorted(cib.node_names.items())}
