"""Check how the host names in corosync.conf resolve on each node, and build remedies that correct /etc/hosts."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import combinations

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command, quote, restore_labels
from corotui.cluster.finding import NAMES_ALIKE, SIMILAR_NAMES_EXPLANATION, Evidence, Finding, Remedy, Severity
from corotui.cluster.lookalikes import lookalike_messages
from corotui.cluster.phrasing import format_list
from corotui.stack.facts.interface_stack import default_interface
from corotui.stack.facts.model import IpAddress, NodeFacts

LOCAL_NAMES = frozenset({"localhost", "localhost.localdomain", "localhost6", "ip6-localhost", "ip6-loopback"})
"""Names that are expected to resolve to a loopback address."""
MANUAL_REMEDY = Remedy(
    "correct the name resolution",
    manual="Correct the name in /etc/hosts on the nodes or in DNS, or use the IP address instead.",
)
"""The manual remedy for a host name whose correct address is unknown."""


@dataclass(frozen=True)
class Resolution:
    """The name resolution results of all nodes, with methods to determine the correct addresses."""

    facts: Mapping[str, NodeFacts]
    """Facts by node name."""
    used_names: frozenset[str]
    """Host names that corosync.conf uses in place of addresses."""
    is_complete: bool
    """True if all cluster nodes responded. Otherwise, an unknown address may belong to an unreachable node."""
    ip_version: str
    """The effective ip_version, which determines which of a name's addresses corosync uses."""

    @cached_property
    def resolved(self) -> Mapping[str, Mapping[str, Sequence[IpAddress]]]:
        """The addresses that each name resolves to on each node.

        A node's own host name is included if it resolves to a loopback address.
        """
        resolved = {node: dict(facts.resolves) for node, facts in self.facts.items()}
        for node, facts in self.facts.items():
            if any(ip.is_loopback for ip in facts.own_name):
                resolved[node][facts.hostname] = facts.own_name
        return resolved

    @cached_property
    def names(self) -> Collection[str]:
        """All names that were looked up on any node."""
        return dict.fromkeys(name for names in self.resolved.values() for name in names)

    @cached_property
    def owners(self) -> Mapping[IpAddress, Sequence[str]]:
        """For each IP address, the nodes to which it is assigned."""
        owners: dict[IpAddress, list[str]] = {}
        for node, facts in self.facts.items():
            for _, address in facts.addresses():
                owners.setdefault(address.ip, []).append(node)
        return owners

    def real(self, node: str, name: str) -> list[IpAddress]:
        """Return the addresses that `name` resolves to on `node`, excluding loopback and link-local ones."""
        return [ip for ip in self.resolved[node].get(name, ()) if not ip.is_loopback and not ip.is_link_local]

    def owner(self, node: str, name: str) -> str:
        """Return the cluster node that the host name `name` refers to on `node`, or "" if there is none.

        If the name is not a node's name, the result is a node that has one of the name's addresses. The result depends
        on `node` because cloned hosts may all have the same host name.
        """
        if name in self.facts:
            return name
        if name == self.facts[node].hostname:
            return node
        owners = (owner for other in self.facts for ip in self.real(other, name) for owner in self.owners.get(ip, ()))
        return next(owners, "")

    def wrong(self, node: str, name: str) -> list[IpAddress]:
        """Return the incorrect addresses that `name` resolves to on `node`.

        For a node's name, an address is incorrect if that node does not have it. For any other name, it is incorrect if
        no node has it.
        """
        if name in self.facts:
            return [ip for ip in self.real(node, name) if name not in self.owners.get(ip, ())]
        return [ip for ip in self.real(node, name) if ip not in self.owners] if self.is_complete else []

    def right(self, node: str, name: str) -> str:
        """Return the address that `name` should resolve to, or "".

        This is a correct result from any node or, failing that, the address of the named node's default route
        interface.
        """
        valid = [ip for other in self.facts for ip in self.real(other, name) if ip not in self.wrong(other, name)]
        if valid:
            return str(min(valid, key=lambda ip: ip.version))
        owner = self.owner(node, name)
        if not owner:
            return ""
        default = default_interface(self.facts[owner])
        own = sorted(
            self.facts[owner].routable_addresses(),
            key=lambda pair: (pair[0].name != default, pair[1].secondary or pair[1].is_single, pair[1].ip.version),
        )
        return str(own[0][1].ip) if own else ""

    def remedy(self, node: str, names: Sequence[str]) -> Remedy:
        """Return a remedy that corrects /etc/hosts on `node` for those of `names` whose correct address is known."""
        right = {name: address for name in names if (address := self.right(node, name))}
        full = self.facts[node].fqdn
        if (short := full.partition(".")[0]) in right:
            right = {full: right[short], **right}  # `hostname -f` prints the first name on the line
        return correct_names_remedy(node, right) if right else MANUAL_REMEDY

    def evidence(self, name: str, nodes: Collection[str]) -> tuple[Evidence, ...]:
        """Return the addresses that `name` resolves to on each of `nodes`, as evidence."""
        lookup = command("getent", "ahosts", name)
        return tuple(
            Evidence(", ".join(map(str, self.resolved[node].get(name, ()))) or "no address", node, lookup)
            for node in nodes
        )


# Remove the names from every line that has a different address, and drop lines that have no name left. Append "ADDRESS
# NAME..." unless a line for the address already has the first name. Comments and other lines are preserved.
_AWK = r"""
BEGIN { count = split(names, wanted, " "); for (i = 1; i <= count; i++) drop[tolower(wanted[i])] = 1 }
{
  body = $0; sub(/#.*/, "", body); fields = split(body, word, " "); kept = ""; gone = 0;
  for (i = 2; i <= fields; i++) {
    if (word[1] != address && (tolower(word[i]) in drop)) { gone++; continue };
    kept = kept " " word[i];
    if (tolower(word[i]) == tolower(wanted[1])) known = 1;
  }
  if (!gone) print; else if (kept != "") print word[1] "\t" substr(kept, 2)
}
END { if (!known) print address "\t" names }
"""


def correct_names_remedy(node: str, addresses: Mapping[str, str]) -> Remedy:
    """Return a remedy that makes each name resolve only to the given address in /etc/hosts on `node`.

    `addresses` must not be empty. Names with the same address share a line, and the first becomes the canonical name.
    The remedy is idempotent and keeps a backup of the original file.
    """
    names: dict[str, list[str]] = {}
    for name, address in addresses.items():
        names.setdefault(address, []).append(name)
    listed = format_list([f"{same[0]} to {address}" for address, same in names.items()])
    checks = [
        f'[ "$(getent ahosts {quote(name)} | cut -d" " -f1 | sort -u)" = {quote(address)} ]'
        for name, address in addresses.items()
    ]
    return Remedy(
        f"map {listed} in /etc/hosts on {node}",
        node,
        (
            f"[ -e /etc/hosts.corotui ] || {{ cp -p /etc/hosts /etc/hosts.corotui && {_LABEL_COPY}; }}",
            *(_set_names(same, address) for address, same in names.items()),
        ),
        consequence="The original file is saved as /etc/hosts.corotui. "
        "If cloud-init has manage_etc_hosts enabled, it will overwrite the change at boot.",
        undo="To undo, run `cp /etc/hosts.corotui /etc/hosts`.",
        verify=" && ".join(checks),
    )


_LABEL_COPY = restore_labels("/etc/hosts.corotui")


def _set_names(names: Sequence[str], address: str) -> str:
    awk = " ".join(line.strip() for line in _AWK.strip().split("\n"))
    # Write the file in place, which preserves its mode and works if it is a bind mount in a container.
    changed = command("awk", "-v", f"names={' '.join(names)}", "-v", f"address={address}", awk, "/etc/hosts")
    return f'new=$(mktemp /etc/hosts.XXXXXX) && {changed} >"$new" && cat "$new" >/etc/hosts && rm "$new"'


_PROBLEMS = {
    "name-unresolved": "corosync does not start if corosync.conf contains a name that the node cannot resolve. "
    "Configurations generated by corotui use IP addresses.",
    "name-on-loopback": "If corosync.conf uses this name, corosync binds to the loopback address and never reaches "
    "the other nodes. It does not log an error.",
    "peer-on-loopback": "If corosync.conf uses this name, this node sends to itself instead of the other node.",
    "name-wrong": "corosync would bind or send to the wrong address. A public address behind NAT cannot be used.",
}
"""The consequence of each name resolution problem, by finding code."""


def _problem(resolution: Resolution, node: str, name: str) -> tuple[str, str]:
    """Return the finding code for `name` on `node` and a description of what it resolves to.

    Both are "" if the name resolves correctly. The description is "" if the name does not resolve.
    """
    resolved = resolution.resolved[node][name]
    if not resolved:
        return "name-unresolved", ""
    if looped := [ip for ip in resolved if ip.is_loopback]:
        is_own = resolution.owner(node, name) == node
        return "name-on-loopback" if is_own else "peer-on-loopback", f"{looped[0]} (a loopback address)"
    for ip in resolution.wrong(node, name):
        owners = resolution.owners.get(ip)
        if owners:
            holder = f"an address of {owners[0]}"
        elif resolution.is_complete:
            holder = "not an address of any node"
        else:
            holder = f"not an address of {name}"
        return "name-wrong", f"{ip} ({holder})"
    return "", ""


def _describe_outcome(names: Sequence[str], outcome: str) -> str:
    """Return a clause such as "node1 resolves to 127.0.1.1 (a loopback address)"."""
    listed = format_list(names, most=4)
    if not outcome:
        return f"{listed} cannot be resolved"
    return f"{listed} {'resolves' if len(names) == 1 else 'resolve'} to {outcome}"


def _on_one_node(resolution: Resolution) -> Iterator[Finding]:
    """Report names that do not resolve, or resolve incorrectly, with one finding per node and problem."""
    for node, names in resolution.resolved.items():
        found: dict[tuple[str, bool], dict[str, list[str]]] = {}
        for name in names:
            code, outcome = _problem(resolution, node, name)
            if code and name.lower() not in LOCAL_NAMES:
                same = found.setdefault((code, name in resolution.used_names), {})
                same.setdefault(outcome, []).append(name)
        for (code, is_used), outcomes in found.items():
            faulty = [name for same in outcomes.values() for name in same]
            parts = [_describe_outcome(same, outcome) for outcome, same in outcomes.items()]
            unused = Severity.INFO if code == "name-unresolved" else Severity.WARNING
            yield Finding(
                Severity.ERROR if is_used else unused,
                code,
                f"On {node}, {format_list(parts, most=4)}.",
                node=node,
                place=" ".join(faulty),
                why=_PROBLEMS[code],
                evidence=tuple(evidence for name in faulty[:8] for evidence in resolution.evidence(name, (node,))),
                remedies=(resolution.remedy(node, faulty),),
                basis=SEEN,
            )


def _on_several_nodes(resolution: Resolution) -> Iterator[Finding]:
    """Report host names that resolve to different addresses on two nodes, although each address is valid."""
    for name in resolution.names:
        right = {
            node: {*resolution.real(node, name)}.difference(resolution.wrong(node, name)) for node in resolution.facts
        }
        known = [node for node, ips in right.items() if ips]
        if apart := next((pair for pair in combinations(known, 2) if right[pair[0]].isdisjoint(right[pair[1]])), None):
            yield Finding(
                Severity.ERROR if name in resolution.used_names else Severity.WARNING,
                "name-differs",
                f"{name} resolves to different addresses on {format_list(apart)}.",
                place=name,
                why="If corosync.conf uses this name, some pairs of nodes may not connect.",
                evidence=resolution.evidence(name, known),
                remedies=(MANUAL_REMEDY,),
                basis=SEEN,
            )


def _shared_addresses(resolution: Resolution) -> Iterator[Finding]:
    """Report names in corosync.conf that resolve to the same address. `_on_one_node` covers node names."""
    shared: dict[tuple[IpAddress, tuple[str, ...]], str] = {}
    for node, names in resolution.resolved.items():
        by_ip: dict[IpAddress, list[str]] = {}
        for name in names:
            if name in resolution.used_names and name not in resolution.facts:
                for ip in resolution.real(node, name):
                    by_ip.setdefault(ip, []).append(name)
        for ip, same in by_ip.items():
            if len(same) > 1:
                shared.setdefault((ip, tuple(same)), node)
    for (ip, same_names), node in shared.items():
        yield Finding(
            Severity.ERROR,
            "names-share-address",
            f"{format_list(same_names)} resolve to the same address {ip} on {node}.",
            node=node,
            place=" ".join(same_names),
            why="corosync cannot distinguish two nodes, or two links of one node, that share an address.",
            evidence=tuple(evidence for name in same_names for evidence in resolution.evidence(name, (node,))),
            remedies=(MANUAL_REMEDY,),
            basis=SEEN,
        )


def _families(resolution: Resolution) -> Iterator[Finding]:
    """Report host names that resolve to IPv6 on only some nodes, and node names that mix IPv4 and IPv6."""

    def uses_ipv6(node: str, name: str) -> bool:
        """True if corosync on `node` would use an IPv6 address for `name` (totemip_parse in exec/totemip.c)."""
        versions = {ip.version for ip in resolution.real(node, name)}
        prefers_ipv6 = resolution.ip_version.startswith("ipv6")
        return 6 in versions and (prefers_ipv6 or (resolution.ip_version == "ipv4-6" and 4 not in versions))

    consistent: dict[str, bool] = {}
    for name in resolution.names:
        on_node = {node: uses_ipv6(node, name) for node in resolution.facts if resolution.real(node, name)}
        having, others = _partition(on_node)
        if having and others:
            what = f"{name} resolves to an IPv6 address on {format_list(having)} but not on {format_list(others)}."
            yield _mixed(resolution, "name-family-differs", what, [name], on_node)
        elif on_node and name in resolution.facts:
            consistent[name] = bool(having)
    having, others = _partition(consistent)
    if having and others:
        what = f"An IPv6 address is found for {format_list(having)} but not for {format_list(others)}."
        yield _mixed(resolution, "names-mix-families", what, having, [*resolution.facts][:1])


def _partition(values: Mapping[str, bool]) -> tuple[list[str], list[str]]:
    """Return the keys whose value is True, and the remaining keys."""
    return [key for key, has_it in values.items() if has_it], [key for key, has_it in values.items() if not has_it]


def _mixed(resolution: Resolution, code: str, what: str, names: Sequence[str], nodes: Collection[str]) -> Finding:
    return Finding(
        Severity.ERROR if resolution.used_names & {*names} else Severity.INFO,
        code,
        what,
        place=" ".join(names),
        why="corosync prefers a name's IPv6 address unless ip_version is set otherwise (corosync.conf(5)). "
        "It does not start if one link mixes IPv4 and IPv6.",
        evidence=tuple(evidence for name in names[:8] for evidence in resolution.evidence(name, nodes)),
        remedies=(
            Remedy(
                "use one IP version",
                manual="Set `ip_version: ipv4`, or give every name both an IPv4 and an IPv6 address on all nodes.",
            ),
        ),
        basis=SEEN,
    )


def _similar_names(resolution: Resolution) -> Iterator[Finding]:
    """Report node and interface names that are easily confused."""
    hosts = [name for node, facts in resolution.facts.items() for name in (node, facts.hostname) if name]
    interfaces = [interface.name for facts in resolution.facts.values() for interface in facts.interfaces]
    for sentence in (
        *lookalike_messages(hosts, "Node names"),
        *lookalike_messages(dict.fromkeys(interfaces), "Network interface names"),
    ):
        yield Finding(Severity.WARNING, NAMES_ALIKE, sentence, why=SIMILAR_NAMES_EXPLANATION, basis=SEEN)


def findings(
    facts: Mapping[str, NodeFacts], used_names: Collection[str], *, is_complete: bool, ip_version: str
) -> Iterator[Finding]:
    """Yield all name resolution findings. `used_names` are the host names used as addresses in corosync.conf.

    `is_complete` is True if `facts` covers all cluster nodes. `ip_version` is the value from corosync.conf.
    """
    resolution = Resolution(facts, frozenset(used_names), is_complete, ip_version)
    yield from _on_one_node(resolution)
    yield from _on_several_nodes(resolution)
    yield from _shared_addresses(resolution)
    yield from _families(resolution)
    yield from _similar_names(resolution)
