"""The input of all checks: the evidence from all nodes and the results of comparing them. This module does no I/O.

Two corosync.conf files are equivalent if corosync behaves identically with both. Comments, order, logging options,
options set to their defaults and options that corosync does not read are ignored.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field, replace

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.model import Cluster
from corotui.cluster.subject import Part
from corotui.conf.constants import AUTHKEY_PATH, BASE_PORT, DEFAULT_RELEASE
from corotui.conf.document import hidden_node_line, parse
from corotui.conf.effects import ConfEffects, compute_effects
from corotui.conf.host import parse_address
from corotui.conf.semantic_diff import ConfDiff, SettingChange, diff_documents, diff_running
from corotui.conf.summary import ConfSummary, summarize
from corotui.conf.version import Version, version_or_none
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name, resolved
from corotui.diagnosis.doctor.parts import OF_RESOURCES, affected_nodes
from corotui.logs.journal import journal_lines
from corotui.monitor.acknowledgement import NOTHING_ACKNOWLEDGED, Acknowledgement
from corotui.monitor.expected import expected_ring
from corotui.monitor.membership import merge_views
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.monitor.running_conf import has_complete_cmap
from corotui.monitor.stability.assessment import stability_of
from corotui.monitor.stability.ring_log import journal_log
from corotui.past.ring.model import RingPast
from corotui.past.ring.node_log import NodeLog
from corotui.setup.source.oldest_release import release_for
from corotui.stack.facts.model import File, Interface, IpAddress
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.replication.stored import StoredData, UnreadData


@dataclass(frozen=True, slots=True)
class DiagnosisContext:
    """The evidence from all nodes and the results of comparing them.

    The reference configuration is the corosync.conf that every node should have (see `choose_reference`).
    """

    cluster: Cluster
    """The cluster as defined in cluster.toml."""
    nodes: tuple[NodeEvidence, ...]
    """The evidence from each node, in the order of cluster.toml."""
    ring: Ring
    """The state of the cluster, merged from the views of all nodes."""
    conf: bytes | None = None
    """The cluster directory's corosync.conf, or None if it does not exist."""
    reference_conf: bytes | None = None
    """The reference configuration, or None if no usable corosync.conf exists."""
    reference_nodes: tuple[str, ...] = ()
    """Names of the nodes that have the reference configuration."""
    reference_summary: ConfSummary = field(default_factory=ConfSummary)
    """The settings of the reference configuration."""
    effects: ConfEffects = field(default_factory=lambda: compute_effects(parse(b"")))
    """The effective transport, timeouts and votes of the reference configuration."""
    summaries: Mapping[str, ConfSummary] = frozendict()
    """The settings of each node's own corosync.conf, by node name."""
    differences: Mapping[str, tuple[SettingChange, ...]] = frozendict()
    """The changes that the reference configuration would make on each node that has a corosync.conf."""
    node_ids: Mapping[str, int] = frozendict()
    """The node ID of each node in the reference configuration, by node name."""
    release: Version = DEFAULT_RELEASE
    """The corosync release used to interpret the corosync.conf files."""
    checked: tuple[Finding, ...] = ()
    """The findings of the checks shared with `corotui check`, computed once because several doctor checks use them."""
    found: tuple[Finding, ...] = ()
    """The findings of the checks that have already run."""
    history: tuple[RingEvent, ...] = ()
    """The events that the monitor has recorded. They are read only while a node is unreachable."""
    declared: Mapping[str, float] = frozendict()
    """When the operator has declared nodes dead, by their names in Pacemaker."""
    acknowledged: Acknowledgement = NOTHING_ACKNOWLEDGED
    """What the operator has acknowledged. `ring` already lacks those disturbances."""

    @property
    def stored(self) -> tuple[StoredData, ...]:
        """What the files of the databases show, on all nodes."""
        return tuple(data for node in self.nodes for data in node.stored)

    @property
    def unread_data(self) -> tuple[UnreadData, ...]:
        """The databases whose files could not be read on a reachable node."""
        return tuple(data for node in self.nodes for data in node.unread_data)

    def node(self, name: str) -> NodeEvidence | None:
        """Return the evidence from the named node, or None if the name is unknown."""
        return next((node for node in self.nodes if node.name == name), None)

    @property
    def explained(self) -> frozenset[str]:
        """Names of the nodes whose absence from the cluster is explained by an error that was already found."""
        names: set[str] = set()
        for finding in self.found:
            is_of_service = any(subject.part in (*OF_RESOURCES, Part.UNITY) for subject in finding.about)
            if finding.severity is Severity.ERROR and not is_of_service:
                names.update(affected_nodes(finding))
        return frozenset(names)

    @property
    def has_error(self) -> bool:
        """True if any of the checks that have already run found an error."""
        return any(finding.severity is Severity.ERROR for finding in self.found)

    @property
    def has_directory_reference(self) -> bool:
        """True if the reference configuration is the cluster directory's corosync.conf and can be rolled out."""
        return self.conf is not None and self.conf == self.reference_conf and not self.is_proxmox

    @property
    def is_proxmox(self) -> bool:
        """True if Proxmox VE manages the cluster. Proxmox VE overwrites any corosync.conf that corotui writes."""
        return any("proxmox" in node.facts.managers for node in self.nodes)

    def is_outside_ring(self, name: str) -> bool:
        """True if the node is not in the quorate partition. Without quorum this is true for every node.

        If quorum was not read, only a node that sees no majority is known to be outside.
        """
        node = self.node(name)
        if not self.ring.quorate and node is not None and not node.view.is_quorum_known:
            return 0 < 2 * len(node.view.members) <= len(self.nodes)
        return name not in self.ring.members

    def unloaded_changes(self, node: NodeEvidence, conf: bytes) -> tuple[SettingChange, ...] | None:
        """Return the changes that loading `conf` would make to the running daemon, or None if unknown (as on 1.x)."""
        if node.report is None or not has_complete_cmap(node.report.cmap, self.release):
            return None
        changes = _running_differences(node.report.cmap, conf, self.release)
        return (
            None
            if changes is None
            else tuple(change for change in changes if not self.is_same_address(node.name, change))
        )

    def is_same_address(self, node: str, change: SettingChange) -> bool:
        """True if the old and the new value of a changed setting resolve to the same IP address on the node."""
        return bool({*self.resolve(change.old or "", node)} & {*self.resolve(change.new or "", node)})

    @property
    def has_mixed_releases(self) -> bool:
        """True if the nodes run different corosync releases, for example during an upgrade."""
        return len({node.view.corosync_version for node in self.nodes if node.view.running} - {""}) > 1

    def can_reload(self) -> bool:
        """True if a reload is supported and would leave all nodes with the same settings and authkey.

        corosync 1.x has no reload, and a cluster with mixed releases must not be reloaded (corosync-cfgtool(8)).
        """
        if self.release.grammar == 1 or self.has_mixed_releases:
            return False
        running = [node for node in self.nodes if node.view.running or node.name in self.ring.members]
        keys = {key.sha256 if (key := self.authkey(node)) is not None else "" for node in running}
        same_keys = len(keys) <= 1 or not self.reference_summary.needs_key
        return same_keys and all(self.differences.get(node.name) == () for node in running)

    def reference_addresses(self, name: str) -> Mapping[int, str]:
        """Return the node's unresolved address on each link, according to the reference configuration."""
        return self.reference_summary.addresses.get(self.node_ids.get(name, -1), {})

    def own_addresses(self, name: str) -> Mapping[int, str]:
        """Return the node's unresolved address on each link, according to its own corosync.conf."""
        own = self.summaries.get(name)
        node = self.node(name)
        node_id = find_own_node_id(node, own) if own and node else None
        return own.addresses.get(node_id, {}) if own and node_id is not None else {}

    def own_ips(self, name: str) -> dict[int, tuple[IpAddress, ...]]:
        """Return the node's IP addresses on each link, according to its own corosync.conf."""
        return {link: self.resolve(text, name) for link, text in self.own_addresses(name).items()}

    def reads_authkey(self, name: str) -> bool:
        """True if the node uses the default authkey path. The facts include no authkey at any other path."""
        own = self.summaries.get(name)
        return own is None or own.key_path == AUTHKEY_PATH

    def needs_authkey(self, name: str) -> bool:
        """True if the node needs an authkey at the default path.

        The node's own corosync.conf decides. If it is missing or is the package default, the reference configuration
        decides.
        """
        own = self.summaries.get(name)
        wanted = self.reference_summary if own is None or own.is_package_sample else own
        return wanted.needs_key and wanted.key_path == AUTHKEY_PATH

    def authkey(self, node: NodeEvidence) -> File | None:
        """Return the node's authkey file, or None if it is missing or corosync does not use the default path."""
        return node.facts.corosync.authkey if self.reads_authkey(node.name) else None

    def authkey_hashes(self) -> dict[str, str]:
        """Return the SHA-256 of the authkey that corosync reads on each node, if it is known."""
        return {node.name: key.sha256 for node in self.nodes if (key := self.authkey(node)) and key.sha256}

    def resolve(self, address: str, node_name: str) -> tuple[IpAddress, ...]:
        """Return the IP addresses that an address from corosync.conf resolves to on the named node."""
        node = self.node(node_name)
        return resolved(node.facts, address) if node else ()

    def expected_address(self, name: str, link: int = 0) -> IpAddress | None:
        """Return the IP address that a node should have on a link, or None if it cannot be determined.

        The reference configuration takes precedence over the node's own file. A host name is resolved on the node
        itself first, then on the other nodes. Loopback addresses are ignored.
        """
        written = self.reference_addresses(name).get(link) or self.own_addresses(name).get(link, "")
        names = sorted((node.name for node in self.nodes), key=lambda other: other != name)
        return next((ip for other in names for ip in self.resolve(written, other) if not ip.is_loopback), None)


def build_context(
    cluster: Cluster,
    nodes: Sequence[NodeEvidence],
    conf: bytes | None,
    ssh_optional: Sequence[str] = (),
    stored: RingPast | None = None,
) -> DiagnosisContext:
    """Compare the evidence from all nodes, once for all checks. `conf` is the cluster directory's corosync.conf.

    The nodes in `ssh_optional` need not be reachable while they are members. `stored` is the history's last hour.
    """
    files = {node.name: node.conf for node in nodes if node.conf is not None}
    release = release_for({node.name: node.facts for node in nodes if node.facts.taken_at}, cluster.install)
    views = [node.view for node in nodes]
    ring = merge_views(views, expected_ring(cluster.nodes, conf, release, ssh_optional=ssh_optional))
    reference, reference_nodes = choose_reference(conf or None, files, ring.members, release)
    if conf and reference and reference != conf:  # the daemons do not use the directory's votes and links
        ring = merge_views(views, expected_ring(cluster.nodes, reference, release, ssh_optional=ssh_optional))
    logs = {node.name: log for node in nodes if (log := node.ring_log or _log_of_journal(node))}
    now = max((view.taken_at for view in views), default=0.0)
    ring = replace(ring, stability=stability_of(ring, logs, stored or RingPast(), now))
    changes = {data: differences(data, reference, release) for data in set(files.values())} if reference else {}
    reference_summary = summarize(reference, release) if reference is not None else ConfSummary()
    node_ids: dict[str, int] = {}
    for node in nodes:
        node_id = find_own_node_id(node, reference_summary)
        if node_id is None:
            node_id = node.view.node_id
        if node_id is not None:
            node_ids[node.name] = node_id
    return DiagnosisContext(
        cluster=cluster,
        nodes=tuple(nodes),
        ring=ring,
        conf=conf,
        reference_conf=reference,
        reference_nodes=reference_nodes,
        reference_summary=reference_summary,
        effects=compute_effects(parse(reference or b""), release=release),
        summaries={node.name: summarise_conf_of(node.conf, node) for node in nodes if node.conf is not None},
        differences={name: changes[data] for name, data in files.items() if data in changes},
        node_ids=node_ids,
        release=release,
    )


def _log_of_journal(node: NodeEvidence) -> NodeLog | None:
    """Older reports have only the journal's last lines, with whole seconds."""
    lines = list(journal_lines(node.name, node.journal))
    return journal_log(node.name, lines, node.view.taken_at, node.clock_offset)


def summarise_conf_of(data: bytes, node: NodeEvidence) -> ConfSummary:
    """Return the settings of a corosync.conf as the corosync release on `node` interprets them."""
    return summarize(data, version_or_none(node.view.corosync_version) or DEFAULT_RELEASE)


def find_own_node_id(node: NodeEvidence, conf: ConfSummary) -> int | None:
    """Return the node ID of the node's entry in the nodelist, or None if there is no entry.

    Like corosync, this matches the host name, the short host name and then the node's addresses (exec/totemconfig.c
    find_local_node, 3.1.7). It also tries the name from cluster.toml, before the addresses.
    """
    hostname = node.facts.hostname
    for wanted in filter(None, (hostname, hostname.split(".")[0], node.name)):
        for node_id, name in conf.node_names.items():
            if name == wanted or wanted in conf.addresses.get(node_id, {}).values():
                return node_id
    own = addresses_of(node)
    for node_id, addresses in conf.addresses.items():
        if any(parse_address(address) in own for address in addresses.values()):
            return node_id
    return None


def addresses_of(node: NodeEvidence) -> dict[IpAddress | None, Interface]:
    """Return the node's IP addresses, each with the interface that it is assigned to."""
    return {address.ip: interface for interface, address in node.facts.addresses()}


def interfaces_of_links(context: DiagnosisContext, node: NodeEvidence) -> dict[int, tuple[str, IpAddress]]:
    """Return the node's interface name and IP address for each link."""
    holders = addresses_of(node)
    own = context.own_ips(node.name)
    return {link: (holders[ip].name, ip) for link, ips in own.items() for ip in ips if ip in holders}


def lost_addresses(context: DiagnosisContext, node: NodeEvidence) -> dict[int, IpAddress]:
    """Return the node's address on each link for which none of its interfaces has one."""
    present = addresses_of(node)
    lost = {}
    for link, ips in sorted(context.own_ips(node.name).items()):
        if not ips or ips[0].is_loopback or any(ip in present for ip in ips):
            continue
        right = {*context.resolve(context.reference_addresses(node.name).get(link, ""), node.name)}
        # If the node has its address from the reference configuration, its own file is wrong and nothing was lost.
        if right.isdisjoint(present):
            lost[link] = ips[0]
    return lost


def ssh_addresses(context: DiagnosisContext, node: NodeEvidence) -> set[IpAddress]:
    """Return the addresses that cluster.toml has for the node's login, as far as the node has resolved them."""
    hosts = [entry.host for entry in context.cluster.nodes if entry.name == node.name]
    return {ip for host in hosts for ip in context.resolve(host, node.name)}


def link_port(context: DiagnosisContext, link: int) -> int:
    """Return the UDP port of a link in the reference configuration."""
    return context.reference_summary.ports.get(link, BASE_PORT + link)


def choose_reference(
    conf: bytes | None, files: Mapping[str, bytes], members: Sequence[str], release: Version
) -> tuple[bytes | None, tuple[str, ...]]:
    """Return the reference configuration and the nodes that have it, or (None, ()) if there is no usable file.

    The cluster directory's file (`conf`) is the reference if at least one node has it, unless most nodes have a file
    with a higher config_version. Otherwise the most common file is the reference. `members` are the names of the
    current cluster members.
    """
    usable = {name: data for name, data in files.items() if not summarize(data, release).is_package_sample}
    usable = {name: data for name, data in usable.items() if hidden_node_line(parse(data)) is None}
    equivalent = _equivalent_files([*([conf] if conf is not None else []), *usable.values()], release)
    by_node = {name: equivalent[data] for name, data in usable.items()}
    common = majority_value(by_node, members)
    if conf is not None:
        holders = tuple(name for name, kind in by_node.items() if kind == equivalent[conf])
        if not usable or (holders and not (common is not None and is_older(conf, common, release))):
            return conf, holders
    holders = tuple(name for name, kind in by_node.items() if kind == common)
    return (files[holders[0]], holders) if holders else (None, ())


def _equivalent_files(files: Iterable[bytes], release: Version) -> dict[bytes, bytes]:
    """Map each corosync.conf to the first of the given files with which corosync behaves identically."""
    equivalent: dict[bytes, bytes] = {}
    for data in dict.fromkeys(files):
        same = (kind for kind in dict.fromkeys(equivalent.values()) if not differences(data, kind, release))
        equivalent[data] = next(same, data)
    return equivalent


def is_older(first: bytes, second: bytes, release: Version) -> bool:
    """True if `first` has a lower config_version than `second`."""
    versions = [summarize(data, release).cmap.get("totem.config_version", "0") for data in (first, second)]
    numbers = [int(text) if text.isascii() and text.isdigit() else 0 for text in versions]
    return numbers[0] < numbers[1]


def differences(own: bytes, wanted: bytes, release: Version) -> tuple[SettingChange, ...]:
    """Return the effective changes from the configuration `own` to `wanted`, those that need a cluster stop first."""
    if own == wanted:
        return ()
    old = parse(own)
    new = parse(wanted)
    before = _effective_values(compute_effects(old, release=release))
    after = _effective_values(compute_effects(new, release=release))
    return _effective_changes(diff_documents(old, new, release=release), before, after)


def _running_differences(
    running_cmap: Mapping[str, str], conf: bytes, release: Version
) -> tuple[SettingChange, ...] | None:
    """Return the effective changes if a daemon with the cmap values `running_cmap` loaded `conf`.

    Returns None if the two cannot be compared, for example if only one of them has a nodelist.
    """
    document = parse(conf)
    if (diff := diff_running(running_cmap, document, release=release)) is None:
        return None
    effects = compute_effects(document, release=release)
    after = _effective_values(effects)
    token = running_cmap.get("runtime.config.totem.token", "")
    consensus = running_cmap.get("runtime.config.totem.consensus", "")
    running = {"totem.token": token, "totem.token_coefficient": token, "totem.consensus": consensus}
    before = {key: running.get(key) or running_cmap.get(key) or value for key, value in after.items()}
    changes = _effective_changes(diff, before, after)
    return tuple(change for change in changes if change.what != "totem.cluster_name" or effects.transport != "knet")


def _effective_values(effects: ConfEffects) -> dict[str, str]:
    """Return the effective values of the options that corosync derives from other options or from defaults."""
    return {
        "totem.version": "2",
        "totem.token": str(effects.token_ms),
        "totem.token_coefficient": str(effects.token_ms),
        "totem.consensus": str(effects.consensus_ms),
        "quorum.expected_votes": str(effects.expected_votes),
        "quorum.wait_for_all": str(int(effects.wait_for_all)),
    }


def _effective_changes(
    diff: ConfDiff, before: Mapping[str, str], after: Mapping[str, str]
) -> tuple[SettingChange, ...]:
    """Return the changes in `diff` that affect corosync's behavior.

    `before` and `after` are the effective option values of the two configurations, from `_effective_values`.
    """
    return tuple(
        change
        for change in diff.changes
        if before.get(change.what) != after.get(change.what)
        or (change.what not in after and change.apply_method != "none" and not change.what.startswith("logging."))
    )


def majority_value[Value: (str, bytes)](values: Mapping[str, Value], members: Iterable[str]) -> Value | None:
    """Return the most common value. In a tie, prefer the value that more cluster members have, then the first one."""
    count = Counter(values.values())
    inside = Counter(values[name] for name in members if name in values)
    return max(count, key=lambda value: (count[value], inside[value]), default=None)


def pacemaker_view(context: DiagnosisContext) -> PacemakerView | None:
    """Return the evidence about Pacemaker, or None if its CIB was not read."""
    for node in context.nodes:
        if node.pacemaker is not None and node.scheduler_input is not None:
            hosts = {
                pacemaker_name(other, node.pacemaker): other.pacemaker_host
                for other in context.nodes
                if other.pacemaker_host is not None
            }
            scheduler = node.scheduler_output or SchedulerOutput()
            return PacemakerView(node.pacemaker, node.scheduler_input, scheduler, hosts, node.now)
    return None
