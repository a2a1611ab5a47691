"""Findings about the limitations of cloud networks."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.commands import quote
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import BASE_PORT
from corotui.stack.facts.model import Cloud, IpNetwork, NodeFacts


class Provider(NamedTuple):
    """A cloud provider and the properties of its network."""

    name: str
    """The display name of the cloud provider."""
    firewall: str
    """The provider's term for its firewall."""
    is_unicast: bool
    """True if the provider's networks are known not to support multicast or broadcast by default."""
    allow_command: str = ""
    """Template of the command that allows inbound UDP, if known. Upper-case words are placeholders for the operator."""


# On EC2, Azure and Google Cloud, multicast requires an additional service. Hetzner's networks are routed (layer 3).
_PROVIDERS = {
    "ec2": Provider(
        "EC2",
        "security group",
        True,
        "aws ec2 authorize-security-group-ingress --group-id {group} --protocol udp --port {first}-{last} "
        "--source-group {group}",
    ),
    "azure": Provider(
        "Azure",
        "network security group",
        True,
        "az network nsg rule create --resource-group RESOURCE_GROUP --nsg-name NSG --name corosync --priority 200 "
        "--protocol Udp --destination-port-ranges {first}-{last} --source-address-prefixes {networks}",
    ),
    "google": Provider(
        "Google Cloud",
        "firewall rule",
        True,
        "gcloud compute firewall-rules create corosync --network NETWORK_NAME --allow=udp:{first}-{last} "
        "--source-ranges={listed}",
    ),
    "openstack": Provider(
        "OpenStack",
        "security group",
        False,
        "openstack security group rule create --protocol udp --dst-port {first}:{last} --remote-group {group} {group}",
    ),
    "hetzner": Provider(
        "Hetzner Cloud",
        "firewall",
        True,
        "hcloud firewall add-rule --direction in --protocol udp --port {first}-{last} {source_ips} FIREWALL",
    ),
    "digitalocean": Provider(
        "DigitalOcean",
        "firewall",
        False,
        "doctl compute firewall add-rules FIREWALL_ID --inbound-rules protocol:udp,ports:{first}-{last},{addresses}",
    ),
    "oracle": Provider("Oracle Cloud", "security list", False),
    "alibaba": Provider("Alibaba Cloud", "security group", False),
    "vultr": Provider("Vultr", "firewall group", False),
    "scaleway": Provider("Scaleway", "security group", False),
}


def open_advice(cloud: Cloud, ports: tuple[int, int], networks: Sequence[IpNetwork]) -> str:
    """Return a sentence that explains how to allow UDP from these networks in the provider's firewall."""
    provider = _PROVIDERS[cloud.provider]
    if provider.allow_command:
        return f"Run `{open_command(cloud, ports, networks)}` on the machine that you manage the cloud from."
    sources = format_list([str(network) for network in networks]) or "the other nodes"
    first, last = ports
    return f"In the nodes' {provider.firewall} at {provider.name}, allow UDP ports {first} to {last} from {sources}."


def open_command(cloud: Cloud, ports: tuple[int, int], networks: Sequence[IpNetwork]) -> str:
    """Return the provider's command that allows UDP from these networks. corotui only displays it."""
    by_interface = [group for interface in cloud.interfaces for group in interface.security_groups]
    sources = [str(network) for network in networks] or ["NETWORK"]
    return _PROVIDERS[cloud.provider].allow_command.format(
        first=ports[0],
        last=ports[1],
        group=quote(next(iter([*by_interface, *cloud.security_groups]), "GROUP")),
        networks=" ".join(sources),
        listed=",".join(sources),
        source_ips=" ".join(f"--source-ips {source}" for source in sources),
        addresses=",".join(f"address:{source}" for source in sources),
    )


def findings(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield findings about missing multicast support and about MTUs that exceed the cloud's limit."""
    yield from _multicast(facts)
    yield from _mtu(facts)


def _multicast(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Report that the nodes' cloud network may not support multicast.

    This applies before a configuration exists. A configuration with the udp transport also gets the error
    `conf-multicast-cloud`.
    """
    by_provider: dict[str, dict[str, Cloud]] = {}
    for node, node_facts in facts.items():
        if node_facts.cloud is not None:
            by_provider.setdefault(node_facts.cloud.provider, {})[node] = node_facts.cloud
    for provider, nodes in by_provider.items():
        cloud = _PROVIDERS[provider]
        limitation = (
            "by default does not support multicast or broadcast" if cloud.is_unicast else "may not support multicast"
        )
        groups = sorted({group for instance in nodes.values() for group in instance.security_groups})
        named = f" ({format_list(groups)})" if groups else ""
        yield Finding(
            Severity.INFO,
            "cloud-unicast",
            f"{cloud.name} {limitation} between {format_list([*nodes])}.",
            place=provider,
            why="With the udp transport, the nodes need multicast or broadcast. New configurations use a unicast "
            "transport: knet (corosync 3) or udpu (1.3 to 2.x).",
            evidence=tuple(
                Evidence(
                    f"{provider} {instance.instance_id} {instance.instance_type}".strip(), node, "firmware and metadata"
                )
                for node, instance in nodes.items()
            ),
            remedies=(
                Remedy(
                    "allow cluster traffic",
                    manual=f"The {cloud.firewall}{named} must allow UDP ports {BASE_PORT} and above between the nodes. "
                    "corotui cannot read these rules; test them with `corotui network --prove`.",
                ),
            ),
            basis=SEEN,
        )


def _mtu(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Report interfaces whose MTU exceeds the MTU in the cloud's metadata."""
    for node, node_facts in facts.items():
        cloud_mtus = {nic.mac: nic.mtu for nic in (node_facts.cloud.interfaces if node_facts.cloud else ()) if nic.mac}
        for interface in node_facts.interfaces:
            mtu = cloud_mtus.get(interface.mac)
            # A VLAN or bridge has the same MAC address as its NIC.
            if mtu is None or interface.mtu is None or interface.mtu <= mtu or interface.parent:
                continue
            yield Finding(
                Severity.WARNING,
                "mtu-above-cloud",
                f"{interface.name} on {node} has MTU {interface.mtu}, but the cloud's metadata specifies {mtu}.",
                node=node,
                place=interface.name,
                why="Larger packets can be dropped silently, and corosync may hang.",
                evidence=(
                    Evidence(f"{interface.name} mtu {interface.mtu}", node, "ip link"),
                    Evidence(f"{interface.mac} mtu {mtu}", node, "cloud metadata"),
                ),
                remedies=(
                    Remedy("lower the MTU", manual=f"Set MTU {mtu} on the interface and in its configuration file."),
                ),
                basis=REPORTED,
            )
