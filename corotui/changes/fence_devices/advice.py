"""Warns of weak fencing, proposes agents, and gives the commands for what corotui leaves to pcs and crmsh. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address

from corotui.changes.fence_devices.model import ManualAdvice
from corotui.cluster.commands import command
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.conf.document import ConfNode
from corotui.engine.approve.refusal import Refusal
from corotui.stack.facts.model import IpNetwork, NodeFacts
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fence_edit import DeviceDefinition, default_device_name
from corotui.stack.pacemaker.fencing import CoverageKind, fence_coverage, levels_for
from corotui.stack.power.matrix import PowerMatrix
from corotui.stack.power.metadata import AgentMetadata

_EDIT_TOPOLOGY = "crm configure edit fencing_topology"
_CLOUD_AGENTS = {
    "ec2": {"fence_aws": "Amazon EC2"},
    "azure": {"fence_azure_arm": "Microsoft Azure"},
    "google": {"fence_gce": "Google Compute Engine"},
    "openstack": {"fence_openstack": "OpenStack"},
}
_COMMON_AGENTS = {
    "fence_ipmilan": "Servers with a BMC (iDRAC, iLO, XClarity), through IPMI",
    "fence_redfish": "Servers with a BMC, through Redfish",
    "fence_vmware_rest": "Virtual machines in VMware vCenter",
    "fence_pve": "Virtual machines in Proxmox VE",
    "fence_virsh": "Virtual machines in libvirt, through SSH",
    "fence_apc": "Switched power distribution units from APC",
}
SBD_AGENTS = ("sbd", "fence_sbd", "fence_watchdog")
SBD_ADVICE = ManualAdvice(
    "SBD needs a watchdog on each node. It also works without a disk if the cluster has at least three votes.",
    pcs=(
        "pcs stonith sbd device setup device=DISK",
        "pcs stonith sbd enable device=DISK",
        "pcs cluster stop --all && pcs cluster start --all",
        "pcs stonith create fence-sbd fence_sbd devices=DISK",
    ),
    crmsh=("crm cluster init sbd -s DISK",),
)


def _two_levels(what: str, devices: Mapping[str, tuple[str, str]], *, has_topology: bool = False) -> ManualAdvice:
    """Return the commands for the first and second device of each node. For crmsh, all levels are one object."""
    example = next(iter(devices))
    levels = enumerate(devices[example], start=1)
    pcs = tuple(command("pcs", "stonith", "level", "add", str(index), example, name) for index, name in levels)
    topology = [word for node, names in devices.items() for word in (f"{node}:", *names)]
    crmsh = _EDIT_TOPOLOGY if has_topology else command("crm", "configure", "fencing_topology", *topology)
    return ManualAdvice(what, pcs=pcs, crmsh=(crmsh,))


LEVEL_ADVICE = _two_levels(
    "Fencing levels set the order in which a node's devices are tried.",
    {"NODE1": ("BMC1", "PDU"), "NODE2": ("BMC2", "PDU")},
)


def proposed_agents(facts: Iterable[NodeFacts]) -> dict[str, str]:
    """Return the agents that suit the nodes' platform, each with what it controls."""
    for node in facts:
        if node.cloud is not None and node.cloud.provider in _CLOUD_AGENTS:
            return dict(_CLOUD_AGENTS[node.cloud.provider])
    return dict(_COMMON_AGENTS)


def refuse_sbd() -> Refusal:
    """Return the refusal for the agents of SBD. SBD_ADVICE has the commands."""
    return Refusal("fence-agent-unsupported", "corotui does not set up SBD.", next_step="Use pcs or crmsh.")


def refuse_agent(metadata: AgentMetadata) -> tuple[Refusal, ManualAdvice] | None:
    """Return why corotui cannot set up an agent, and how to do that by hand. None if it can."""
    agent = metadata.name
    meta = ""
    if metadata.needs_unfencing:
        reason = "cuts a node off from its storage instead of switching its power"
        meta = " meta provides=unfencing"
    elif "status" not in metadata.actions or "off" not in metadata.actions:
        reason = "cannot both report and switch a node's power"
    else:
        return None
    name = default_device_name(agent)
    advice = ManualAdvice(
        f"To create a device with {agent} by hand:",
        pcs=(f"pcs stonith create {name} {agent} pcmk_host_list=NODES PARAMETERS{meta}",),
        crmsh=(f"crm configure primitive {name} stonith:{agent} params pcmk_host_list=NODES PARAMETERS{meta}",),
    )
    what = f"{agent} {reason}, so corotui cannot test its devices."
    return Refusal("fence-agent-unsupported", what, next_step="Use pcs or crmsh."), advice


def only_link_warnings(matrix: PowerMatrix, nodelist: Sequence[ConfNode], facts: Iterable[NodeFacts]) -> Iterator[str]:
    """Yield a warning if the devices are in the network of the cluster's only link."""
    if any(len(node.addresses) != 1 for node in nodelist):
        return
    link = {address for node in nodelist for address in node.addresses.values()}
    networks: set[IpNetwork] = set()
    for node in facts:
        for interface in node.interfaces:
            if any(str(address.ip) in link for address in interface.addresses):
                networks.update(address.network for address in interface.addresses)
    affected = []
    for cell in matrix.cells:
        with suppress(ValueError):  # a host name
            if any(ip_address(cell.address) in network for network in networks):
                affected.append(cell.address)
    if affected:
        addresses = format_list(list(dict.fromkeys(affected)), most=MAX_NAMES)
        yield (
            f"The nodes reach {addresses} through the cluster's only link. If that network fails, no node can be "
            "fenced. Add a second link, or use another network for fencing."
        )


def coverage_warnings(after: Cib, devices: Sequence[DeviceDefinition], *, has_plugs: bool) -> Iterator[str]:
    """Yield a warning for nodes that have no device, and for nodes whose levels ignore the new devices."""
    nodes = [*after.node_names.values(), *after.remote_machines]
    if uncovered := unfenceable_nodes(after, nodes):
        what = f"No fence device covers {format_list(uncovered, most=MAX_NAMES)}."
        if uncovered[-1] in after.remote_machines:
            parameter = "plug=PLUG" if has_plugs else "ip=ADDRESS"
            what += f" To include a remote node, add {uncovered[-1]}:{parameter}."
        yield what
    names = {device.name for device in devices}
    ignoring = []
    for node in nodes:
        levels = levels_for(after, node)
        if levels and all(names.isdisjoint(level.devices) for level in levels):
            ignoring.append(node)
    if ignoring:
        listed = format_list(ignoring, most=MAX_NAMES)
        yield f"Pacemaker will not use the new devices for {listed} until you add them to a fencing level."


def unfenceable_nodes(cib: Cib, nodes: Iterable[str]) -> list[str]:
    """Return the nodes that could not be fenced if fencing were enabled."""
    enabled = replace(cib, is_fencing_enabled=True)
    return [node for node in nodes if fence_coverage(enabled, node).kind is CoverageKind.NONE]


def _other_devices(cib: Cib, node: str, own: str) -> list[str]:
    return [item.name for item in cib.devices if item.name != own and item.lists(node) and not item.is_disabled]


def level_advice(after: Cib, own: Mapping[str, str], *, is_bmc: bool) -> Iterator[ManualAdvice]:
    """Yield the commands for fencing levels if a node needs them. `own` has the new device of each node."""
    for node, name in own.items():
        levels = levels_for(after, node)
        others = _other_devices(after, node, name)
        if any(name in level.devices for level in levels):
            continue
        if levels:
            index = str(levels[-1].index + 1)
            what = "To add the new devices as a further level, run this for each node:"
            pcs = command("pcs", "stonith", "level", "add", index, node, name)
            yield ManualAdvice(what, (pcs,), (_EDIT_TOPOLOGY,))
            return
        if others:
            what = (
                f"{format_list(others, most=MAX_NAMES)} can also fence {node}, and Pacemaker may try any device first."
            )
        elif is_bmc and not after.relies_on_watchdog:
            what = "A BMC loses power with its node, which then cannot be fenced. Add a second device, such as a PDU."
        else:
            continue
        devices = {}
        for target, first in {node: name, **own}.items():
            devices[target] = (first, next(iter(_other_devices(after, target, first)), "DEVICE"))
        how = "To set the order, add fencing levels. With pcs, repeat this for each node:"
        yield replace(_two_levels(f"{what} {how}", devices, has_topology=bool(after.levels)), problem=what)
        return
