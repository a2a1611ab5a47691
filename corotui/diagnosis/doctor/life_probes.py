"""Tries to reach missing nodes in every way that could show that they are alive. Changes nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress

from corotui.errors import AuthenticationError, CommandTimeoutError, HostKeyError, NodeUnreachableError
from corotui.monitor import qdevice
from corotui.monitor.liveness import LifeProbes
from corotui.monitor.model import NodeView
from corotui.monitor.qdevice import QdeviceReport
from corotui.monitor.qnetd import QnetdReport
from corotui.ssh.fanout import Shells, gather_or_raise, on_nodes
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.power.devices import configured_devices
from corotui.stack.power.matrix import PowerState
from corotui.stack.power.query import query_one_target

QnetdQuery = Callable[[str, str], Awaitable[QnetdReport]]
"""A function that examines a qnetd host. Its arguments are the host and the cluster name."""

_SSH_LIMIT = 20.0  # seconds; a silent connection counts as lost before that
_PING = RemoteScript(
    'shift\nfor address; do ping -n -c 2 -w 3 -- "$address" >/dev/null 2>&1 && echo "$address" & done\nwait\n',
    timeout=15.0,
    name="ping",
)


async def probe_missing(
    addresses: Mapping[str, Sequence[str]],
    shells: Shells,
    pacemaker_names: Mapping[str, str],
    state: Pacemaker | None,
    power_limit: float,
) -> dict[str, LifeProbes]:
    """Return the probes of each node in `addresses`. `power_limit` is the time for a fence device, in seconds."""
    askers = shells.for_nodes(name for name in shells.ok if name not in addresses)
    logins, answered, power = await asyncio.gather(
        on_nodes(shells.for_nodes(addresses), _try_ssh),
        _ping(askers, [address for own in addresses.values() for address in own]),
        _query_power(list(addresses), askers, pacemaker_names, state, power_limit),
    )
    probes = {}
    for name, own in addresses.items():
        error = logins.errors.get(name)
        probes[name] = LifeProbes(
            answers_ssh=name in logins.ok or isinstance(error, AuthenticationError | HostKeyError),
            refuses_ssh=isinstance(error, NodeUnreachableError) and error.is_refused,
            pinged_address=next((address for address in own if address in (answered or ())), ""),
            has_ping_failed=answered is None,
            is_powered=power.get(name, {}),
        )
    return probes


async def _try_ssh(shell: Shell) -> None:
    """A shell may still be connecting, or its connection may be lost. Only a command shows that."""
    with suppress(CommandTimeoutError):  # a node that is slow but connected has answered
        await shell.run("true", timeout=_SSH_LIMIT)


async def _ping(askers: Shells, addresses: Sequence[str]) -> set[str] | None:
    """Return the addresses that answer one of the nodes, or None if no node could try."""
    if not addresses:
        return set()
    results = await on_nodes(askers, lambda shell: _PING.run(shell, *addresses))
    finished = [result for result in results.ok.values() if result.ok]
    if not finished:
        return None
    return {address for result in finished for address in result.text.split()}


async def _query_power(
    names: Sequence[str], askers: Shells, pacemaker_names: Mapping[str, str], state: Pacemaker | None, limit: float
) -> dict[str, dict[str, bool | None]]:
    if state is None:
        return {}
    copies = (await on_nodes(askers, fetch_cib)).ok.values()
    copy: CibCopy | None = next(iter(copies), None)
    if copy is None:
        return {}
    # `status` of fence_sbd and fence_scsi answers "on" for a clear slot or a registered key, also after a power cut.
    devices = [device for device in configured_devices(copy, state) if device.settings.config.switches_power]
    nodes = {name: name for name in names} | dict(pacemaker_names)
    queries = [query_one_target(askers, nodes, devices, copy.config, name, limit) for name in names]
    power: dict[str, dict[str, bool | None]] = {}
    for name, cells in zip(names, await gather_or_raise(queries), strict=True):
        answers: dict[str, bool | None] = {
            device.name: None for device in devices if device.settings.config.lists(nodes[name])
        }
        for cell in cells:
            if cell.state is PowerState.ON:
                answers[cell.device] = True
            elif cell.state is PowerState.OFF and not answers.get(cell.device):
                answers[cell.device] = False
        power[name] = answers
    return power


async def query_devices(shells: Shells, views: Iterable[NodeView]) -> list[QdeviceReport]:
    """Return the state of corosync-qdevice on each node that has a quorum device and that answers."""

    async def query(shell: Shell) -> QdeviceReport:
        return qdevice.parse_report(shell.node, await qdevice.SCRIPT.run(shell))

    names = [view.name for view in views if view.device is not None and view.name in shells.ok]
    return list((await on_nodes(shells.for_nodes(names), query)).ok.values())


async def query_qnetd_of(views: Iterable[NodeView], query: QnetdQuery) -> QnetdReport | None:
    """Return the state of the cluster's qnetd host, or None if the cluster has no quorum device."""
    for view in views:
        if view.device is not None and view.device.host:
            return await query(view.device.host, view.settings.get("totem.cluster_name", ""))
    return None
