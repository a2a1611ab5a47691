"""Decides whether a missing node is alive. The doctor and the fix that declares it dead both ask here. Pure.

A sign of life outweighs the other evidence, because a wrong "dead" lets two partitions write to the same data.
Silence proves nothing. Only a device that switches the node's power can show that the node is off.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, StrEnum, auto

from corotui.classes import dataclass
from corotui.cluster.reading import Unread
from corotui.monitor.model import NodeView
from corotui.monitor.quorum_device.qdevice import QdeviceReport
from corotui.monitor.quorum_device.qnetd import QnetdReport

POWER_NOT_QUERIED = Unread("its fence device has not been queried yet")
"""The automatic diagnosis runs no fence agent."""


class PowerAnswer(StrEnum):
    """What a fence device has reported about a node."""

    ON = "on"
    OFF = "off"
    NONE = "none"
    """The device has not answered. It often loses its power together with its node."""


@dataclass(frozen=True, slots=True)
class LifeProbes:
    """The results of the attempts to reach one missing node. Reports store the fields by name."""

    answers_ssh: bool = False
    """True if its sshd has answered, even if the login has failed."""
    refuses_ssh: bool = False
    pinged_address: str = ""
    """One of its addresses that has answered a ping."""
    power: Mapping[str, PowerAnswer] = frozendict()
    """The answer of each fence device that switches its power."""
    replicating: str = ""
    """A resource on one of the other nodes that still has a replication connection to it."""
    unread: tuple[Unread, ...] = ()
    """The probes that could not be made."""
    is_ping_unread: bool = False


@dataclass(frozen=True, slots=True)
class Survivors:
    """What the nodes that corotui reaches know, and what qnetd's host knows."""

    views: Sequence[NodeView]
    node_count: int
    """The number of nodes in corosync.conf."""
    devices: Sequence[QdeviceReport] = ()
    qnetd: QnetdReport | None = None


class LifeState(Enum):
    ALIVE = auto()
    UNREAD = auto()
    """A query that could have shown a sign of life has failed."""
    SILENT = auto()
    """Nothing shows whether the node is on or off."""
    OFF = auto()


@dataclass(frozen=True, slots=True)
class Liveness:
    """The answer for one node."""

    node: str
    state: LifeState
    reason: str = ""
    """A clause with the sign of life, or with the query that has failed."""

    @property
    def may_be_declared_dead(self) -> bool:
        return self.state in (LifeState.SILENT, LifeState.OFF)

    @property
    def objection(self) -> str:
        """A sentence that says why the node cannot be declared dead."""
        return f"{self.node} cannot be declared dead, because {self.reason}."


def liveness_of(name: str, node_id: int | None, probes: LifeProbes, survivors: Survivors) -> Liveness:
    """Return whether a node that is not a member is alive."""
    sign = _own_sign(name, probes, survivors) or _sign_at_qnetd(node_id, survivors)
    if sign is not None:
        return Liveness(name, LifeState.ALIVE, sign)
    # With two power supplies, one outlet that is off does not stop the node.
    if set(probes.power.values()) == {PowerAnswer.OFF}:
        return Liveness(name, LifeState.OFF)
    # Only this sign can outlive the node, so the fence device is believed first.
    if probes.replicating:
        reason = f"{probes.replicating} still replicates with it (that ends within a minute after a power loss)"
        return Liveness(name, LifeState.ALIVE, reason)
    failure = _failed_query(probes, survivors)
    if failure is not None:
        return Liveness(name, LifeState.UNREAD, failure)
    return Liveness(name, LifeState.SILENT)


def _own_sign(name: str, probes: LifeProbes, survivors: Survivors) -> str | None:
    for device, answer in probes.power.items():
        if answer is PowerAnswer.ON:
            return f"its fence device {device} reports that its power is on"
    for view in survivors.views:
        is_linked = any(link.peer == name and link.connected for link in view.links)
        if view.is_responding and (name in view.members or is_linked):
            return f"corosync on {view.name} reaches it"
    if probes.answers_ssh:
        return "it answers over SSH"
    if probes.pinged_address:
        return f"{probes.pinged_address} answers a ping"
    if probes.refuses_ssh:
        return "it refuses SSH connections, which a machine without power cannot do"
    return None


def _sign_at_qnetd(node_id: int | None, survivors: Survivors) -> str | None:
    qnetd = survivors.qnetd
    if qnetd is not None:
        for client in qnetd.clients or ():
            if client.node_id == node_id:
                return f"it is connected to qnetd on {qnetd.host}"
    if any(device.votes for device in survivors.devices):
        return None
    members = {name for view in survivors.views for name in view.members}
    for device in survivors.devices:
        if device.status is None or not device.status.is_connected:
            continue
        # qnetd votes for a partition that is its only one, whatever the heuristics say. But ffsplit never votes for
        # less than half of the nodes (qnetd-algo-ffsplit.c), so a withheld vote then shows nothing.
        if device.algorithm == "lms" or 2 * len(members) >= survivors.node_count:
            return f"qnetd on {device.host} withholds its vote from {device.node}, so it sees another partition"
    return None


def _failed_query(probes: LifeProbes, survivors: Survivors) -> str | None:
    if probes.unread:
        return probes.unread[0].reason
    qnetd = survivors.qnetd
    if qnetd is not None and qnetd.is_hung:
        return f"qnetd on {qnetd.host} did not list its clients"
    if qnetd is not None and qnetd.clients is not None:
        return None
    if any(device.status is not None for device in survivors.devices):
        return None
    for view in survivors.views:
        if view.device is not None and view.device.alive and not view.device.votes_here:
            return f"corosync-qdevice on {view.name} did not report why it has no vote"
    return None
