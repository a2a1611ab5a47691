"""Checks for the kernel's network state on a node: netmasks, ARP, bridge and bond ports, tc and connection tracking.

Most of these settings can be harmless, so they are reported only if a link that they affect has failed.
"""

from collections.abc import Iterator

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command, quote
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.shared.traffic import broken_links, hung_daemons, link_severity
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, addresses_of, interfaces_of_links
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.patterns import regex
from corotui.stack.facts.interface_stack import InterfaceStack, stack_of
from corotui.stack.facts.model import Address, Interface, IpAddress

_FULL = 0.99  # the fraction of nf_conntrack_max from which the kernel has to evict or refuse connections
_HARMFUL_QDISC = regex(r"^(?:blackhole|plug)|^netem .*\b(?:loss|corrupt)\b")
_CPU_QUOTA = regex(r"\bCPUQuota=([0-9]{1,4})(?:\.[0-9]+)?%")
_MIN_CPU_QUOTA = 50  # percent of one CPU
_PERSIST = "Also correct the persistent network configuration."


def _address(node: NodeEvidence, ip: IpAddress) -> Address | None:
    return next((address for _, address in node.facts.addresses() if address.ip == ip), None)


def _broken_interfaces(context: DiagnosisContext, node: NodeEvidence) -> dict[int, tuple[str, IpAddress]]:
    """Return the node's interface and address for each link that is down to at least one running peer."""
    down = {link for link, _, _ in broken_links(context, node)}
    return {link: place for link, place in interfaces_of_links(context, node).items() if link in down}


def netmask_wrong(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`masks-differ`: the node's netmask excludes a peer that has the node in its own subnet."""
    broken = {str(ip) for _, _, ip in broken_links(context, node)}
    # Sending to a broadcast address hangs corosync (3.1.9), which may still report the link as up.
    broken |= {text for text, route in node.network.routes.items() if route.is_broadcast}
    for link, (interface, ip) in interfaces_of_links(context, node).items():
        own = _address(node, ip)
        excluded: dict[str, Address] = {}
        for peer in context.nodes:
            peer_ip = context.expected_address(peer.name, link)
            theirs = _address(peer, peer_ip) if peer_ip is not None and str(peer_ip) in broken else None
            if own and theirs and _is_excluded(node, interface, own, theirs):
                excluded[peer.name] = theirs
        if own is None or not excluded:
            continue
        usual = next(iter(excluded.values())).prefix
        manual = f"If the peers' netmask is right, change the address of {interface} to {ip}/{usual}. {_PERSIST}"
        yield Finding(
            link_severity(context, node),
            "masks-differ",
            f"{interface} on {node.name} has the netmask /{own.prefix}, not /{usual}, which excludes "
            f"{format_list([*excluded], most=4)} on link {link}.",
            place=interface,
            why="The kernel does not send packets directly to an address that is outside the subnet, or that is the "
            "subnet's broadcast address.",
            evidence=(
                Evidence(f"{interface} has {own.interface}", node.name, "ip addr"),
                *(Evidence(f"{peer} has {address.interface}", None, "ip addr") for peer, address in excluded.items()),
            ),
            remedies=(Remedy(f"correct the netmask of {interface} on {node.name}", node.name, manual=manual),),
            about=(Subject(Part.ADDRESS, node.name),),
            breaks=(Subject(Part.SUBNET, node.name), Subject(Part.LOAD, node.name), *hung_daemons(context)),
            basis=SEEN,
        )


def _is_excluded(node: NodeEvidence, interface: str, own: Address, theirs: Address) -> bool:
    if own.prefix <= theirs.prefix or own.ip not in theirs.network:
        return False
    route = node.network.routes.get(str(theirs.ip))
    if route is not None and route.is_broadcast:
        return True
    is_direct = node.ways.get(str(theirs.ip)) == interface and not (route and route.gateway)
    return theirs.ip not in own.network and not is_direct


def static_neighbor(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`neighbor-static`: a permanent neighbor entry has another MAC address than the peer's interface."""
    for _, name, ip in broken_links(context, node):
        peer = context.node(name)
        holder = addresses_of(peer).get(ip) if peer else None
        mac = node.neighbours.get(str(ip), "")
        if str(ip) not in node.network.static_neighbors or holder is None or holder.mac in ("", mac):
            continue
        manual = (
            f"Run `ip neigh del {ip} dev {quote(node.ways.get(str(ip), 'INTERFACE'))}` on {node.name}. "
            "Also remove the entry from /etc/ethers or from the network configuration."
        )
        yield Finding(
            link_severity(context, node),
            "neighbor-static",
            f"{node.name} has a static ARP (neighbor) entry for {name} ({ip}) that differs from its MAC address.",
            place=str(ip),
            why="The kernel never updates a permanent entry. The packets are lost, unless that MAC address belongs to "
            "a router.",
            evidence=(
                Evidence(f"{ip} lladdr {mac} PERMANENT", node.name, "ip neigh"),
                Evidence(f"{holder.name} of {name} has the MAC address {holder.mac}", None, "ip link"),
            ),
            remedies=(Remedy(f"delete the entry for {ip} on {node.name}", node.name, manual=manual),),
            basis=SEEN,
        )


def address_unusable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`arp-disabled`, `address-twice`, `address-on-port`: a link address is assigned but cannot receive packets."""
    state = node.network
    interfaces = stack_of(node.facts).by_name
    for name, ip in _broken_interfaces(context, node).values():
        master = interfaces.get(interfaces[name].master)
        uses_arp = bool(interfaces[name].mac) and interfaces[name].kind != "ipvlan" and not interfaces[name].loopback
        if master is not None and master.kind in ("bridge", "bond", "team"):
            code = "address-on-port"
            what = f"{ip} on {node.name} is assigned to {name}, which is a port of the {master.kind} {master.name}."
            why = f"The {master.kind} takes all packets that arrive on its ports."
            evidence = Evidence(f"{name} has master {master.name}", node.name, "ip link")
            manual = f"Move {ip} from {name} to {master.name}, or remove {name} from {master.name}."
        elif str(ip) in state.duplicate_addresses:
            code = "address-twice"
            what = f"{node.name} cannot use {ip}, because duplicate address detection has failed."
            why = "Usually, another host has the address. The kernel does not send or receive with it."
            evidence = Evidence(f"{ip} is marked dadfailed", node.name, "ip -6 addr")
            manual = f"Remove {ip} from the other host, then delete the address from {name} and add it again."
        elif uses_arp and name in state.without_arp:
            code = "arp-disabled"
            what = f"ARP is disabled on {name} of {node.name}."
            why = "The nodes cannot learn each other's MAC addresses, unless they have static entries."
            evidence = Evidence(f"{name} has the flag NOARP", node.name, "ip link")
            manual = f"Run `ip link set dev {quote(name)} arp on` on {node.name}."
        elif uses_arp and ip.version == 4 and state.ignores_arp(name):
            code = "arp-disabled"
            what = f"{node.name} does not answer ARP requests on {name}, because arp_ignore is 8."
            why = "The other nodes cannot learn the node's MAC address."
            evidence = Evidence("arp_ignore = 8", node.name, "sysctl net.ipv4.conf")
            manual = f"Set net.ipv4.conf.all.arp_ignore and net.ipv4.conf.{name}.arp_ignore to 0 or 1."
        else:
            continue
        remedy = Remedy(f"make {ip} reachable on {node.name}", node.name, manual=f"{manual} {_PERSIST}")
        severity = link_severity(context, node)
        yield Finding(severity, code, what, place=name, why=why, evidence=(evidence,), remedies=(remedy,), basis=SEEN)


def port_down(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`port-down`: no port of the bridge, bond or VLAN that has a link address passes traffic."""
    stack = stack_of(node.facts)
    for link, (top, _) in _broken_interfaces(context, node).items():
        upper = stack.by_name[top]
        if upper.enabled is False or not (stack.under(top) or upper.kind in ("bridge", "bond", "team")):
            continue
        faults = port_faults(node, stack, top)
        if passes_traffic(stack, top, faults):
            continue
        if faults:
            name, fault = next(iter(faults.items()))
            what = f"{name} on {node.name} {fault}, so {top} ({stack.describe(top)}) cannot carry link {link}."
            remedy = port_remedy(node, stack.by_name[name])
        else:
            what = f"{top} on {node.name} has no port to the network, and link {link} is down."
            manual = f"Attach the network card with `ip link set dev INTERFACE master {quote(top)}`. {_PERSIST}"
            remedy = Remedy(f"add a port to {top} on {node.name}", node.name, manual=manual)
        evidence = [Evidence(f"{name} {fault}", node.name, "ip -d link") for name, fault in faults.items()]
        yield Finding(
            link_severity(context, node),
            "port-down",
            what,
            place=top,
            evidence=(*evidence, Evidence(f"{top} is a {stack.describe(top)}", node.name, "ip -d link")),
            remedies=(remedy,),
            links=(link,),
            basis=SEEN,
        )


def port_faults(node: NodeEvidence, stack: InterfaceStack, top: str) -> dict[str, str]:
    """Describe the fault of each interface below `top` that passes no traffic, lowest first."""
    faults: dict[str, str] = {}
    for name in reversed(stack.layers(top)[1:]):
        interface = stack.by_name[name]
        if interface.enabled is False:
            faults[name] = "is administratively down"
        elif interface.carrier is False:
            faults[name] = "has no carrier"
        elif name in node.network.port_states:
            faults[name] = f"is in the port state {node.network.port_states[name]}"
    return faults


def passes_traffic(stack: InterfaceStack, top: str, faults: dict[str, str]) -> bool:
    """True if a network card can be reached from `top` through interfaces that have no fault."""
    reached = [top]
    for name in reached:  # grows during the loop
        reached += [lower for lower in stack.under(name) if lower not in faults and lower not in reached]
    return not stack.wires(top).isdisjoint(reached)


def port_remedy(node: NodeEvidence, port: Interface) -> Remedy:
    """Return the remedy for an interface that passes no traffic. Only a disabled one has an automatic remedy."""
    if port.enabled is False:
        return Remedy(
            f"bring up {port.name} on {node.name}",
            node.name,
            (command("ip", "link", "set", "dev", port.name, "up"),),
            consequence="The change lasts until the next reboot, when the network configuration applies again.",
            verify=f"ip link show dev {quote(port.name)} | grep -q LOWER_UP",
        )
    manual = f"Check the cable and the switch port of {port.name}, and run `ip -d link show {quote(port.name)}`."
    return Remedy(f"restore {port.name} on {node.name}", node.name, manual=manual)


def bond_degraded(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`bond-degraded`: a member of a bond under a link has failed, and another member carries the traffic."""
    stack = stack_of(node.facts)
    for link, (top, _) in interfaces_of_links(context, node).items():
        faults = port_faults(node, stack, top)
        for name, fault in faults.items() if passes_traffic(stack, top, faults) else ():
            bond = stack.by_name.get(stack.by_name[name].master)
            if bond is not None and bond.kind in ("bond", "team"):
                yield Finding(
                    Severity.WARNING,
                    "bond-degraded",
                    f"{name} on {node.name} {fault}, so {bond.name} carries link {link} without this member.",
                    place=name,
                    evidence=(Evidence(f"{name} {fault}", node.name, "ip -d link"),),
                    remedies=(port_remedy(node, stack.by_name[name]),),
                    basis=SEEN,
                )


def traffic_control(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`traffic-control`: a tc filter or qdisc drops packets on an interface whose link is down."""
    stack = stack_of(node.facts)
    state = node.network
    for link, (top, _) in _broken_interfaces(context, node).items():
        for name in stack.layers(top):
            if name in state.filter_drops:
                kind = "filter"
                effect = "has dropped packets"
                text = f"the filter has dropped {state.filter_drops[name]:,} packets"
                show = f"tc -s filter show dev {name} ingress"
            elif _HARMFUL_QDISC.search(state.shapers.get(name, "")):
                kind = "qdisc"
                effect = "is set to drop or hold packets"
                text = state.shapers[name]
                show = f"tc -s qdisc show dev {name}"
            else:
                continue
            manual = f"Run `{show}` on {node.name}. Remove the {kind}, or exempt the cluster's UDP ports from it."
            yield Finding(
                link_severity(context, node),
                "traffic-control",
                f"A traffic control (tc) {kind} on {name} of {node.name} {effect}, and link {link} is down.",
                place=name,
                why="It is the cause if it applies to cluster traffic. The firewall's rules do not show it.",
                evidence=(Evidence(text, node.name, show),),
                remedies=(Remedy(f"stop dropping cluster traffic on {name}", node.name, manual=manual),),
                basis=SEEN,
            )


def conntrack_full(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`conntrack-full`: the connection tracking table is full, so the kernel drops packets of new connections."""
    count = node.network.tracked_connections
    limit = node.network.max_tracked_connections
    if limit and count >= _FULL * limit:
        manual = "Increase net.netfilter.nf_conntrack_max, or exempt the cluster's UDP ports with a notrack rule."
        yield Finding(
            link_severity(context, node),
            "conntrack-full",
            f"The connection tracking table on {node.name} is {count * 100 // limit}% full.",
            why="While it is full, the kernel drops packets that need a new entry, including those of corosync.",
            evidence=(Evidence(f"{count:,} of {limit:,} entries", node.name, "sysctl net.netfilter"),),
            remedies=(Remedy(f"enlarge the connection tracking table on {node.name}", node.name, manual=manual),),
            basis=SEEN,
        )


def cpu_limited(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`cpu-limited`: a drop-in file gives corosync a small share of a CPU."""
    # The last assignment counts, and an empty one removes the quota.
    line = next((line for line in reversed(node.drop_ins) if "CPUQuota=" in line), "")
    quota = _CPU_QUOTA.search(line)
    if quota and int(quota[1]) < _MIN_CPU_QUOTA:
        manual = f"Remove CPUQuota from {line.partition(': ')[0]}, then run `systemctl daemon-reload`."
        yield Finding(
            Severity.WARNING,
            "cpu-limited",
            f"A drop-in file on {node.name} limits corosync.service to {quota[1]}% of a CPU (CPUQuota).",
            why="The kernel pauses corosync whenever the quota is used up, which delays the token.",
            evidence=(Evidence(line, node.name, "systemctl cat corosync"),),
            remedies=(Remedy(f"remove the CPU quota on {node.name}", node.name, manual=manual),),
            basis=SEEN,
        )
