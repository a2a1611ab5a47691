"""Create and remove the network of a practice cluster: bridges, namespaces, veth pairs and NAT through the host.

Nodes reach the package archive through the host, so `ip_forward` is enabled and later restored. If the host's firewall
(Docker or ufw, for example) drops forwarded packets, rules are added to accept traffic on the cluster's bridges. These
rules are identified by a comment that contains the cluster's slot. The inotify limit is also raised: each node uses
some of root's inotify instances, and the default of 128 is enough for only about twelve nodes.
"""

import ipaddress
import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Literal

from corotui.directory.files import write_atomic
from corotui.errors import RefusedError
from corotui.practice import instances
from corotui.practice.instances import InstanceRecord, NodeResources
from corotui.practice.model import BMC_PORT, MAX_LINKS, PracticeNode
from corotui.practice.subprocesses import run

_FAMILIES = ("ip", "inet")


def allow_forwarding(bridges: str, comment: str) -> None:
    """Add host firewall rules that accept forwarded packets on the bridges of a practice cluster.

    `bridges` is an interface pattern such as `cptb0l*`.
    """
    _accept("forward", [f'iifname "{bridges}"', f'oifname "{bridges}"'], comment)


def allow_bmc_requests(bridge_name: str, comment: str) -> None:
    """Add host firewall rules that accept the nodes' requests to the BMCs, which run on the host."""
    _accept("input", [f'iifname "{bridge_name}" udp dport {BMC_PORT}'], comment)


def _accept(hook: str, matches: list[str], comment: str) -> None:
    """Accept matching packets in each chain of the hook that drops packets by default."""
    rules = []
    for chain in _chains(hook):
        if chain.get("policy") == "drop":
            path = f"{chain['family']} {chain['table']} {chain['name']}"
            rules += [f'insert rule {path} {match} accept comment "{comment}"\n' for match in matches]
    if rules:
        run(["nft", "-f", "-"], stdin="".join(rules))


def remove_accept_rules(comment: str) -> None:
    """Remove the host's firewall rules that are marked with `comment`."""
    for chain in _chains("forward", "input"):
        arguments = ["list", "chain", chain["family"], chain["table"], chain["name"]]
        # The chain may disappear if another practice cluster is being removed at the same time.
        for rule in _list_nft("rule", arguments, may_be_gone=True):
            if rule.get("comment") == comment:
                chain_path = [chain["family"], chain["table"], chain["name"]]
                run(["nft", "delete", "rule", *chain_path, "handle", rule["handle"]])


def _chains(*hooks: str) -> Iterator[dict[str, str]]:
    for chain in _list_nft("chain", ["list", "chains"]):
        if chain.get("hook") in hooks and chain["family"] in _FAMILIES:
            yield chain


def _list_nft(kind: str, arguments: list[str], *, may_be_gone: bool = False) -> list[dict[str, str]]:
    """Return the nft objects of one kind ("chain" or "rule") as dictionaries of strings.

    If `may_be_gone` is True and nft fails, return an empty list instead of raising an error.
    """
    result = run(["nft", "-j", *arguments], check=not may_be_gone)
    if result.returncode != 0:
        return []
    entries = json.loads(result.stdout)["nftables"]
    return [{key: str(value) for key, value in entry[kind].items()} for entry in entries if kind in entry]


_FIRST = 77  # link 0 is 10.77.SLOT.0/24, link 1 is 10.78.SLOT.0/24, and so on
_SLOTS = 256
_PREFIX = 24
_BRIDGES = "cptb"


def subnet(slot: int, link: int) -> ipaddress.IPv4Network:
    """Return the /24 network of a link."""
    return ipaddress.IPv4Network(f"10.{_FIRST + link}.{slot}.0/{_PREFIX}")


def address(slot: int, link: int, number: int) -> str:
    """Return the address of node `number` (starting at 1) on a link."""
    return str(subnet(slot, link)[number])


def bmc_address(slot: int, number: int) -> str:
    """Return the address of the BMC of node `number`. The address is on link 0 and belongs to the host."""
    return address(slot, 0, 200 + number)


def gateway(slot: int) -> str:
    """Return the host's address on link 0."""
    return str(subnet(slot, 0)[254])


def bridge(slot: int, link: int) -> str:
    """Return the name of the bridge for a link."""
    return f"{_BRIDGES}{slot}l{link}"


def veth(slot: int, number: int, link: int) -> str:
    """Return the interface name of the host end of a node's veth pair. The kernel limits the name to 15 characters."""
    return f"cptv{slot}n{number}l{link}"


def table(slot: int) -> str:
    """Return the name of the cluster's nft table in the ip family."""
    return f"corotui_practice_{slot}"


def free_slot(taken: Iterable[int], *, first: int) -> int:
    """Return the lowest unused slot number, starting at `first`. The slot determines a cluster's subnets.

    A slot is skipped if it is in `taken`, or if its subnets overlap a network of the host. Raises RefusedError if no
    slot is free.
    """
    used = set(taken)
    known = _local_networks()
    for slot in range(first, _SLOTS):
        subnets = [subnet(slot, link) for link in range(MAX_LINKS)]
        if slot not in used and not any(ours.overlaps(theirs) for ours in subnets for theirs in known):
            return slot
    raise RefusedError(f"Cannot create another practice cluster, because no 10.{_FIRST}.x.0/24 network is free.")


def refuse_existing(record: InstanceRecord) -> None:
    """Raise RefusedError if an interface or namespace that the cluster needs already exists on the host.

    corotui must not reuse an interface or namespace that it did not create.
    """
    interfaces = {path.name for path in Path("/sys/class/net").iterdir()}
    wanted = {*record.bridges, *(name for resources in record.things for name in resources.veths)}
    existing = sorted(wanted & interfaces)
    existing += [resources.namespace for resources in record.things if Path("/run/netns", resources.namespace).exists()]
    if existing:
        raise RefusedError(
            f"These interfaces or namespaces already exist and belong to no practice cluster: {', '.join(existing)}.",
            next_step="Remove them, or use another --name.",
        )


def create_network(record: InstanceRecord) -> None:
    """Create the bridges and nft rules, and connect all machines. The cluster's record must already be saved."""
    run(["ip", "-batch", "-"], stdin=_bridge_commands(record))
    connect(record, record.machines)
    run(["nft", "-f", "-"], stdin=_rules(record))
    allow_forwarding(f"{_BRIDGES}{record.slot}l*", _comment(record))
    if record.shape.bmc:
        run(["nft", "-f", "-"], stdin=_bmc_rules(record))
        allow_bmc_requests(record.bridges[0], _comment(record))


def connect(record: InstanceRecord, machines: Iterable[PracticeNode]) -> None:
    """Create a network namespace for each machine, with one veth pair per bridge. Add the address of its BMC."""
    for machine in machines:
        resources = record.resources_of(machine.name)
        run(["ip", "netns", "add", resources.namespace])
        # A new namespace inherits the host's ip_forward setting, but a real node would not forward packets.
        disable_forwarding = ["sh", "-c", "echo 0 >/proc/sys/net/ipv4/ip_forward"]
        run(["nsenter", f"--net=/run/netns/{resources.namespace}", "--", *disable_forwarding])
        run(["ip", "-batch", "-"], stdin=_host_side_commands(record, machine, resources))
        run(["ip", "-n", resources.namespace, "-batch", "-"], stdin=_node_side_commands(record, machine))


def remove_network(record: InstanceRecord) -> None:
    """Remove the cluster's network, skipping any parts that do not exist."""
    disconnect(record, record.machines)
    _remove_interfaces(record.bridges)
    remove_accept_rules(_comment(record))
    remove_table("ip", record.table)
    for item in record.faults:
        for family in ("ip", "bridge"):
            remove_table(family, fault_table(record, item.fault, item.node))


def disconnect(record: InstanceRecord, machines: Iterable[PracticeNode]) -> None:
    """Remove the machines' namespaces, veth pairs and BMC addresses, if they exist."""
    for machine in machines:
        if machine.bmc:
            run(["ip", "address", "delete", f"{machine.bmc}/32", "dev", record.bridges[0]], check=False)
        resources = record.resources_of(machine.name)
        if Path("/run/netns", resources.namespace).exists():
            run(["ip", "netns", "delete", resources.namespace])
        _remove_interfaces(resources.veths)


def switch_links(resources: NodeResources, state: Literal["up", "down"]) -> None:
    """Set the host ends of a machine's links up or down, ignoring links that do not exist.

    The namespace outlives a stopped machine. With the links up, the namespace would still answer pings and reject
    connections.
    """
    lines = [f"link set {veth} {state}\n" for veth in resources.veths]
    run(["ip", "-force", "-batch", "-"], stdin="".join(lines), check=False)


def fault_table(record: InstanceRecord, fault: str, node: str) -> str:
    """Return the name of the nft table that holds a fault's rules for a node."""
    return f"{record.table}_{fault.replace('-', '_')}_{node}"


def remove_table(family: str, name: str) -> None:
    """Remove an nft table if it exists."""
    run(["nft", "delete", "table", family, name], check=False)


def _comment(record: InstanceRecord) -> str:
    return f"corotui practice {record.slot}"


def _remove_interfaces(names: Iterable[str]) -> None:
    for name in names:
        if Path("/sys/class/net", name).exists():
            run(["ip", "link", "delete", name], check=False)  # it may disappear together with its namespace


def _bridge_commands(record: InstanceRecord) -> str:
    lines = []
    for link, name in enumerate(record.bridges):
        mac = f"02:c0:00:{record.slot:02x}:{link:02x}:fe"
        lines.append(f"link add name {name} address {mac} type bridge forward_delay 0 stp_state 0")
        lines.append(f"link set {name} up")
    lines.append(f"address add {gateway(record.slot)}/{_PREFIX} dev {record.bridges[0]}")
    return "\n".join(lines) + "\n"


def _host_side_commands(record: InstanceRecord, node: PracticeNode, resources: NodeResources) -> str:
    lines = []
    for link, name in enumerate(resources.veths):
        mac = f"02:c0:00:{record.slot:02x}:{link:02x}:{node.number:02x}"
        lines.append(f"link add {name} type veth peer name eth{link} address {mac} netns {resources.namespace}")
        lines.append(f"link set {name} master {record.bridges[link]} up")
    if node.bmc:
        lines.append(f"address add {node.bmc}/32 dev {record.bridges[0]}")
    return "\n".join(lines) + "\n"


def _node_side_commands(record: InstanceRecord, node: PracticeNode) -> str:
    lines = ["link set lo up"]
    for link, own in enumerate(node.addresses):
        lines.append(f"address add {own}/{_PREFIX} broadcast + dev eth{link}")
        lines.append(f"link set eth{link} up")
    lines.append(f"route add default via {gateway(record.slot)}")
    return "\n".join(lines) + "\n"


def _rules(record: InstanceRecord) -> str:
    """Return nft rules that masquerade link 0 and isolate the cluster from other practice clusters.

    The host has no route to the other links. Without the rules, packets for them would leave through its default route.
    """
    own = record.bridges[0]
    unrouted = ", ".join(str(subnet(record.slot, link)) for link in range(1, MAX_LINKS))
    leaking = f'ip daddr {{ {unrouted} }} oifname != "{_BRIDGES}*"'
    return (
        f"add table ip {record.table}\n"
        f"add chain ip {record.table} between {{ type filter hook forward priority filter; }}\n"
        f'add rule ip {record.table} between iifname "{own}" oifname != "{own}" oifname "{_BRIDGES}*" drop\n'
        f"add rule ip {record.table} between {leaking} drop\n"
        f"add chain ip {record.table} own {{ type filter hook output priority filter; }}\n"
        f"add rule ip {record.table} own {leaking} drop\n"
        f"add chain ip {record.table} out {{ type nat hook postrouting priority srcnat; }}\n"
        f"add rule ip {record.table} out ip saddr {subnet(record.slot, 0)}"
        f' oifname != "{own}" masquerade\n'
    )


def _bmc_rules(record: InstanceRecord) -> str:
    """Return nft rules that limit access to the BMCs, and correct two differences between ipmi_sim and current BMCs."""
    rule = f"add rule ip {record.table} bmc ip daddr {subnet(record.slot, 0)} udp dport {BMC_PORT}"
    # ipmi_sim accepts sessions with cipher suite 0, which needs no password. Drop the request to open such a session.
    no_authentication = f"{_ipmi_bytes(4, 2)} 0x0610 {_ipmi_bytes(28, 1)} & 0x3f == 0"
    # Before it logs in, ipmitool requests the list of cipher suites (command 0x54), and waits 16 s for a reply.
    # ipmi_sim 2.0.33 replies only if the request has an IPMI 1.5 header, which is two bytes shorter. Convert it.
    lists_ciphers = f"{_ipmi_bytes(4, 6)} 0x060000000000 {_ipmi_bytes(14, 2)} 0x0a00 {_ipmi_bytes(21, 1)} 0x54"
    convert = (
        f"{_ipmi_bytes(4, 2)} set 0 {_ipmi_bytes(12, 2)} set 10 {_ipmi_bytes(14, 10)} set {_ipmi_bytes(16, 10)} "
        "udp checksum set 0"
    )
    return (
        f"add chain ip {record.table} bmc {{ type filter hook input priority filter; }}\n"
        f'{rule} iifname != {{ "lo", "{record.bridges[0]}" }} drop\n'
        f"{rule} {no_authentication} drop\n"
        f"{rule} {lists_ciphers} {convert}\n"
    )


def _ipmi_bytes(offset: int, length: int) -> str:
    """Return the nft expression for `length` bytes of a UDP packet's data, starting at byte `offset`."""
    udp_header = 8
    return f"@th,{(udp_header + offset) * 8},{length * 8}"


def _local_networks() -> list[ipaddress.IPv4Network]:
    networks = []
    for route in json.loads(run(["ip", "-4", "-json", "route", "show", "table", "all"]).stdout or b"[]"):
        with suppress(ValueError):
            network = ipaddress.IPv4Network(route.get("dst", ""), strict=False)
            if network.prefixlen >= 12:  # ignore broad routes, such as a VPN's 10.0.0.0/8
                networks.append(network)
    return networks


FORWARD = Path("/proc/sys/net/ipv4/ip_forward")
INOTIFY = Path("/proc/sys/fs/inotify/max_user_instances")
_SPARE_INSTANCES = 128
_INSTANCES_PER_NODE = 12


def raise_limits(nodes: int) -> None:
    """Raise the host's kernel limits so that they suffice for `nodes` nodes. Limits are never lowered.

    `nodes` is the total number of nodes in all practice clusters.

    Callers of this function and of `restore_limits` must hold the "instances" lock.
    """
    _raise_setting(FORWARD, 1)
    _raise_setting(INOTIFY, _SPARE_INSTANCES + nodes * _INSTANCES_PER_NODE)


def restore_limits() -> None:
    """Restore the host's kernel settings after the last practice cluster is removed.

    A setting that was changed outside corotui in the meantime keeps its value.
    """
    for path, (original, set_to) in _saved_settings().items():
        with suppress(OSError):
            if Path(path).read_text().strip() == str(set_to):
                Path(path).write_text(f"{original}\n")
    _settings_path().unlink(missing_ok=True)


def _raise_setting(path: Path, value: int) -> None:
    current = int(path.read_text())
    if current >= value:
        return
    saved = _saved_settings()
    original = saved.get(str(path), (current, current))[0]
    write_atomic(_settings_path(), json.dumps({**saved, str(path): (original, value)}).encode(), mode=0o600)
    path.write_text(f"{value}\n")


def _saved_settings() -> dict[str, tuple[int, int]]:
    try:
        return {
            path: (int(original), int(value))
            for path, (original, value) in json.loads(_settings_path().read_text()).items()
        }
    except FileNotFoundError:
        return {}


def _settings_path() -> Path:
    return instances.root() / "kernel-settings.json"
