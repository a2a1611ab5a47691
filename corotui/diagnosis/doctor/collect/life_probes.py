"""Tries to reach missing nodes in every way that could show that they are alive. Changes nothing."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Unread
from corotui.errors import AuthenticationError, CommandTimeoutError, CorotuiError, HostKeyError, NodeUnreachableError
from corotui.monitor.liveness import POWER_NOT_QUERIED, LifeProbes, PowerAnswer
from corotui.monitor.model import NodeView
from corotui.monitor.quorum_device import qdevice
from corotui.monitor.quorum_device.qdevice import QdeviceReport
from corotui.monitor.quorum_device.qnetd import QnetdReport
from corotui.ssh.fanout import Shells, gather_or_raise, on_nodes
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.power.devices import configured_devices
from corotui.stack.power.matrix import PowerState
from corotui.stack.power.ping import PingResult, ping_from
from corotui.stack.power.query import query_one_target
from corotui.stack.replication.client import ReplicationPeers
from corotui.stack.replication.query import query_connections

QnetdQuery = Callable[[str, str], Awaitable[QnetdReport]]
"""A function that examines a qnetd host. Its arguments are the host and the cluster name."""

_SSH_LIMIT = 20.0  # seconds; a silent connection counts as lost before that
_LOCAL_PING_LIMIT = 1.5  # seconds


async def probe_missing(
    addresses: Mapping[str, Sequence[str]],
    shells: Shells,
    pacemaker_names: Mapping[str, str],
    state: Pacemaker | None,
    power_limit: float | None,
) -> dict[str, LifeProbes]:
    """Return the probes of each node in `addresses`.

    `power_limit` is the time for a fence device, in seconds. With None, no fence agent runs.
    """
    askers = shells.for_nodes(name for name in shells.ok if name not in addresses)
    names = {name: name for name in addresses} | dict(pacemaker_names)
    logins, pings, probes = await asyncio.gather(
        on_nodes(shells.for_nodes(addresses), _try_ssh),
        _ping(askers, addresses),
        _probe_through_pacemaker(list(addresses), askers, names, state, power_limit),
    )
    tried = {name: error.address for name, error in logins.errors.items() if isinstance(error, NodeUnreachableError)}
    answers_here = dict(zip(tried, await asyncio.gather(*map(_answers_local_ping, tried.values())), strict=True))
    for name in addresses:
        error = logins.errors.get(name)
        found = replace(
            probes[name],
            answers_ssh=name in logins.ok or isinstance(error, AuthenticationError | HostKeyError),
            refuses_ssh=isinstance(error, NodeUnreachableError) and error.is_refused,
        )
        answered = tried[name] if answers_here.get(name) else pings[name]
        if isinstance(answered, Unread):
            probes[name] = replace(found, unread=(answered, *found.unread), is_ping_unread=True)
        else:
            probes[name] = replace(found, pinged_address=answered)
    return probes


async def _try_ssh(shell: Shell) -> None:
    """A shell may still be connecting, or its connection may be lost. Only a command shows that."""
    with suppress(CommandTimeoutError):  # a node that is slow but connected has answered
        await shell.run("true", timeout=_SSH_LIMIT)


async def _answers_local_ping(address: str) -> bool:
    """True if the SSH address answers this machine, whose path to the node may be the only one that works.

    This only adds a sign of life. Silence is never concluded from it, so a failure needs no report.
    """
    if not address:
        return False
    quiet = asyncio.subprocess.DEVNULL
    try:
        # Linux and macOS have different options for a time limit.
        process = await asyncio.create_subprocess_exec(
            "ping", "-n", "-c", "1", address, stdin=quiet, stdout=quiet, stderr=quiet
        )
    except OSError:  # ping is optional on this machine
        return False
    try:
        with suppress(TimeoutError):
            async with asyncio.timeout(_LOCAL_PING_LIMIT):
                return await process.wait() == 0
        return False
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()


async def _ping(askers: Shells, addresses: Mapping[str, Sequence[str]]) -> dict[str, str | Unread]:
    """Return, for each missing node, an address that answers one of the other nodes, or "" if it is silent."""
    targets = [address for own in addresses.values() for address in own]
    if not targets:
        return dict.fromkeys(addresses, "")
    answers = await on_nodes(askers, lambda shell: ping_from(shell, targets))
    results = dict(answers.ok)
    for name, error in answers.errors.items():
        if not isinstance(error, NodeUnreachableError):  # such a node is missing itself
            reason = "the query timed out" if isinstance(error, CommandTimeoutError) else "the query failed"
            results[name] = dict.fromkeys(targets, Unread(reason))
    return {name: _answering_address(own, results) for name, own in addresses.items()}


def _answering_address(own: Sequence[str], results: Mapping[str, Mapping[str, PingResult | Unread]]) -> str | Unread:
    """Any one path may be the only one that works, so a single failed ping leaves the node unread.

    A path without a route cannot work, and does not count. That is usual if the dead node was at the other end of a
    direct cable, whose address has gone with the carrier. But at least one ping must have been sent.
    """
    failures = []
    is_sent = False
    for asker, by_address in results.items():
        for address in own:
            result = by_address[address]
            if result is PingResult.ANSWERED:
                return address
            if isinstance(result, Unread):
                failures.append(Unread(f"{asker} could not ping {address} ({result.reason})"))
            if result is PingResult.SILENT:
                is_sent = True
    if failures:
        return failures[0]
    if is_sent or not own:
        return ""
    if not results:
        return Unread("no node could send it a ping")
    return Unread(f"no node has a route to {format_list(own, most=3)}, so no ping could be sent")


async def _probe_through_pacemaker(
    missing: Sequence[str], askers: Shells, names: Mapping[str, str], state: Pacemaker | None, power_limit: float | None
) -> dict[str, LifeProbes]:
    """Return what the fence devices and the replicated services of Pacemaker's configuration show."""
    if state is None or state.standing is PacemakerStatus.UNUSED:
        return dict.fromkeys(missing, LifeProbes())
    cib = await _fetch_any_cib(askers, state.asked)
    if isinstance(cib, Unread):
        return dict.fromkeys(missing, LifeProbes(unread=(cib,)))
    resources = [resource for resource in state.service_resources if resource.is_clone]
    online = state.online_names
    members = askers.for_nodes(name for name in askers.ok if names.get(name, name) in online)
    powers, replications = await asyncio.gather(
        gather_or_raise([_query_power(name, askers, names, state, cib, power_limit) for name in missing]),
        gather_or_raise([_query_replication(resource, members, names, cib) for resource in resources]),
    )
    unread = tuple(answer for replication in replications for answer in replication.unread)
    probes = {}
    for name, power in zip(missing, powers, strict=True):
        replicating = [replication.resource.name for replication in replications if replication.reaches(names[name])]
        found = LifeProbes(replicating=next(iter(replicating), ""), unread=unread)
        if isinstance(power, Unread):
            probes[name] = replace(found, unread=(*unread, power))
        else:
            probes[name] = replace(found, power=power)
    return probes


async def _fetch_any_cib(askers: Shells, preferred: str) -> CibCopy | Unread:
    """A node without a running Pacemaker has only its stored copy, which may be old."""
    for shell in sorted(askers.ok.values(), key=lambda shell: shell.node != preferred):
        with suppress(CorotuiError):
            return await fetch_cib(shell)
    return Unread("Pacemaker's configuration, which has its fence devices, could not be read")


async def _query_power(
    name: str, askers: Shells, names: Mapping[str, str], state: Pacemaker, cib: CibCopy, limit: float | None
) -> dict[str, PowerAnswer] | Unread:
    # `status` of fence_sbd and fence_scsi answers "on" for a clear slot or a registered key, also after a power cut.
    devices = [device for device in configured_devices(cib, state) if device.settings.config.switches_power]
    answers = {device.name: PowerAnswer.NONE for device in devices if device.settings.config.lists(names[name])}
    if limit is None:
        return POWER_NOT_QUERIED if answers else {}
    cells = await query_one_target(askers, names, devices, cib.config, name, limit)
    answers |= {cell.device: PowerAnswer.OFF for cell in cells if cell.state is PowerState.OFF}
    # If the nodes get different answers, "on" wins.
    answers |= {cell.device: PowerAnswer.ON for cell in cells if cell.state is PowerState.ON}
    return answers


@dataclass(frozen=True, slots=True)
class _Replication:
    """What the reachable instances of one resource report."""

    resource: Resource
    answers: Sequence[ReplicationPeers]
    unread: Sequence[Unread]

    def reaches(self, node: str) -> bool:
        """True if one of the instances is connected to that on a missing node."""
        if any(peer.lower() == node.lower() for answer in self.answers for peer in answer.peers):
            return True
        if self.unread or any(answer.is_primary for answer in self.answers):
            return False
        # A standby knows only an address of its primary, so Pacemaker's record decides which missing node that is.
        may_be_primary = node in self.resource.promoted or not self.resource.promoted
        return may_be_primary and any(answer.follows_primary for answer in self.answers)


async def _query_replication(
    resource: Resource, askers: Shells, names: Mapping[str, str], cib: CibCopy
) -> _Replication:
    hosts = [shell for name, shell in askers.ok.items() if names.get(name, name) in resource.nodes]
    answers = await gather_or_raise([query_connections(resource, cib, shell) for shell in hosts])
    return _Replication(
        resource,
        [answer for answer in answers if isinstance(answer, ReplicationPeers)],
        [answer for answer in answers if isinstance(answer, Unread)],
    )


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
