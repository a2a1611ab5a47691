"""What the checks of causes get: the evidence of all nodes, and what a comparison of the nodes shows. Pure.

Two corosync.conf files count as equal if corosync does the same with them. Comments, order, logging, options that are
set to their defaults and options that corosync does not read make no difference.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TypeVar

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.model import Cluster
from corotui.conf.constants import AUTHKEY_PATH, BASE_PORT, DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.effects import ConfEffects, compute_effects
from corotui.conf.host import parse_address
from corotui.conf.semantic_diff import ConfDiff, SettingChange, diff_documents, diff_running
from corotui.conf.summary import ConfSummary, summarise
from corotui.conf.version import Version, version_or_none
from corotui.doctor.evidence import NodeEvidence, resolved
from corotui.facts.model import File, Interface, IpAddress
from corotui.ring.expected import expected_ring
from corotui.ring.membership import merge_views
from corotui.ring.model import Ring
from corotui.rollout.plan.inputs import has_whole_map
from corotui.source.releases import release_for


def concerned(finding: Finding) -> set[str]:
    """Names of the nodes that a finding is about; without a node of its own, those of its evidence."""
    return {finding.node} if finding.node else {item.node for item in finding.evidence if item.node}


@dataclass(frozen=True, slots=True)
class DiagnosisContext:
    """The evidence of all nodes, and what a comparison of the nodes shows.

    The reference configuration is the one that every node should have (`choose_reference`).
    """

    cluster: Cluster
    """The cluster as cluster.toml describes it."""
    nodes: tuple[NodeEvidence, ...]
    """The evidence of each node, in the order of cluster.toml."""
    ring: Ring
    """The ring as all nodes together see it."""
    conf: bytes | None = None
    """corosync.conf of the cluster directory, None if there is none."""
    reference_conf: bytes | None = None
    """The reference configuration; None if no node has one."""
    reference_nodes: tuple[str, ...] = ()
    """Names of the nodes that have the reference configuration."""
    reference_summary: ConfSummary = field(default_factory=ConfSummary)
    """The values of the reference configuration."""
    effects: ConfEffects = field(default_factory=lambda: compute_effects(parse(b"")))
    """How a ring with the reference configuration behaves: its transport, its timeouts."""
    summaries: Mapping[str, ConfSummary] = field(default_factory=dict)
    """Node name -> summary of its own corosync.conf."""
    differences: Mapping[str, tuple[SettingChange, ...]] = field(default_factory=dict)
    """Node name -> what would change for the ring if the node got the reference configuration. Nodes without a
    corosync.conf are left out."""
    node_ids: Mapping[str, int] = field(default_factory=dict)
    """Node name -> node id in the reference configuration."""
    release: Version = DEFAULT_RELEASE
    """The corosync that the configurations are compared for."""
    checked: tuple[Finding, ...] = ()
    """What `corotui check` finds on these nodes. Several rows in the table of causes choose from it."""
    found: tuple[Finding, ...] = ()
    """The findings of the earlier rows in the table of causes."""

    def node(self, name: str) -> NodeEvidence | None:
        """The evidence of a node, None for an unknown name."""
        return next((node for node in self.nodes if node.name == name), None)

    @property
    def explained(self) -> frozenset[str]:
        """Names of the nodes for which an error was found, which explains why they are not in the ring."""
        return frozenset(name for each in self.found if each.severity is Severity.ERROR for name in concerned(each))

    @property
    def has_error(self) -> bool:
        """Whether an error has been found."""
        return any(finding.severity is Severity.ERROR for finding in self.found)

    @property
    def has_directory_reference(self) -> bool:
        """Whether the cluster directory has the reference configuration, so that a rollout brings it to the nodes."""
        return self.conf is not None and self.conf == self.reference_conf and not self.is_proxmox

    @property
    def is_proxmox(self) -> bool:
        """Whether Proxmox VE manages the cluster: it would overwrite any corosync.conf."""
        return any("proxmox" in node.facts.managers for node in self.nodes)

    def is_outside_ring(self, name: str) -> bool:
        """Whether a node is no member of the quorate ring; without quorum every node is outside."""
        return name not in self.ring.members

    def unread_changes(self, node: NodeEvidence, conf: bytes) -> tuple[SettingChange, ...] | None:
        """What changes for the ring when a node's daemon reads this file; None if that is not known, as with 1.x."""
        if node.report is None or not has_whole_map(node.report.cmap, self.release):
            return None
        changes = _running_differences(node.report.cmap, conf, self.release)
        return None if changes is None else tuple(each for each in changes if not self.is_same_address(node.name, each))

    def is_same_address(self, node: str, change: SettingChange) -> bool:
        """Whether both values of a change are the same address on a node: one may be a name of the other."""
        return bool({*self.resolve(change.old or "", node)} & {*self.resolve(change.new or "", node)})

    @property
    def has_mixed_releases(self) -> bool:
        """Whether nodes run different releases of corosync, as in the middle of an upgrade."""
        return len({node.view.corosync_version for node in self.nodes if node.view.running} - {""}) > 1

    def can_reload(self) -> bool:
        """Whether a reload, which makes each node read its own files, gives all of them the same values.

        1.x has no reload, and nodes with different releases do not support one (corosync-cfgtool(8)).
        """
        if self.release.grammar == 1 or self.has_mixed_releases:
            return False
        running = [node for node in self.nodes if node.view.running or node.name in self.ring.members]
        keys = {key.sha256 if (key := self.authkey(node)) is not None else "" for node in running}
        same_keys = len(keys) <= 1 or not self.reference_summary.needs_key
        return same_keys and all(self.differences.get(node.name) == () for node in running)

    def reference_addresses(self, name: str) -> Mapping[int, str]:
        """Link number -> address as written, of a node in the reference configuration."""
        return self.reference_summary.addresses.get(self.node_ids.get(name, -1), {})

    def own_addresses(self, name: str) -> Mapping[int, str]:
        """Link number -> address as written, of a node in its own file, which its daemon reads."""
        own, node = self.summaries.get(name), self.node(name)
        node_id = find_own_node_id(node, own) if own and node else None
        return own.addresses.get(node_id, {}) if own and node_id is not None else {}

    def own_ips(self, name: str) -> dict[int, tuple[IpAddress, ...]]:
        """Link number -> the IP addresses that a node's own file gives it there."""
        return {link: self.resolve(text, name) for link, text in self.own_addresses(name).items()}

    def reads_authkey(self, name: str) -> bool:
        """Whether the node reads its key from the usual path, as its facts do: its file has no totem.keyfile."""
        own = self.summaries.get(name)
        return own is None or own.key_path == AUTHKEY_PATH

    def needs_authkey(self, name: str) -> bool:
        """Whether a node needs a key at the usual path.

        Its own file says so; the reference does if the node has no file, or only the sample of its package.
        """
        own = self.summaries.get(name)
        wanted = self.reference_summary if own is None or own.is_package_sample else own
        return wanted.needs_key and wanted.key_path == AUTHKEY_PATH

    def authkey(self, node: NodeEvidence) -> File | None:
        """The key that a node's corosync reads; None if it has no key, or if the key is not in the node's facts."""
        return node.facts.corosync.authkey if self.reads_authkey(node.name) else None

    def resolve(self, address: str, node_name: str) -> tuple[IpAddress, ...]:
        """The IP addresses that a written address means on the node of that name."""
        node = self.node(node_name)
        return resolved(node.facts, address) if node else ()

    def expected_address(self, name: str, link: int = 0) -> IpAddress | None:
        """The IP address that a node should have on a link; None if it cannot be told.

        It is taken from the reference configuration, else from the node's own file. A name is resolved by the node
        itself first, then by the others; loopback answers are skipped.
        """
        written = self.reference_addresses(name).get(link) or self.own_addresses(name).get(link, "")
        names = sorted((node.name for node in self.nodes), key=lambda other: other != name)
        return next((ip for other in names for ip in self.resolve(written, other) if not ip.is_loopback), None)


def build_context(cluster: Cluster, nodes: Sequence[NodeEvidence], conf: bytes | None) -> DiagnosisContext:
    """Compares the evidence of all nodes, once for all causes. `conf` is the cluster directory's corosync.conf."""
    files = {node.name: node.conf for node in nodes if node.conf is not None}
    release = release_for({node.name: node.facts for node in nodes if node.facts.taken_at}, cluster.install)
    views = [node.view for node in nodes]
    ring = merge_views(views, expected_ring(cluster.nodes, conf, release))
    reference, reference_nodes = choose_reference(conf or None, files, ring.members, release)
    if conf and reference and reference != conf:  # no daemon has the directory's votes and links
        ring = merge_views(views, expected_ring(cluster.nodes, reference, release))
    changes = {data: differences(data, reference, release) for data in set(files.values())} if reference else {}
    reference_summary = summarise(reference, release) if reference is not None else ConfSummary()
    own = ((node, find_own_node_id(node, reference_summary)) for node in nodes)
    ids = ((node.name, node.view.node_id if number is None else number) for node, number in own)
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
        node_ids={name: number for name, number in ids if number is not None},
        release=release,
    )


def summarise_conf_of(data: bytes, node: NodeEvidence) -> ConfSummary:
    """Summarises a corosync.conf as the corosync of that node reads it."""
    return summarise(data, version_or_none(node.view.corosync_version) or DEFAULT_RELEASE)


def find_own_node_id(node: NodeEvidence, conf: ConfSummary) -> int | None:
    """The node id of a node's entry in the nodelist, None if it has no entry.

    The entry is found as corosync does it: by host name, short host name, then by an address of the node
    (exec/totemconfig.c find_local_node, 3.1.7). Before addresses, the node's name in cluster.toml is tried, too.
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
    """The addresses that a node has, with their interfaces."""
    return {address.ip: interface for interface, address in node.facts.addresses()}


def link_port(context: DiagnosisContext, link: int) -> int:
    """UDP port of a link in the reference configuration."""
    return context.reference_summary.ports.get(link, BASE_PORT + link)


def logged_at(line: str) -> float:
    """Unix seconds of a line of the journal, 0.0 where it has no time."""
    try:
        return datetime.fromisoformat(line.partition(" ")[0]).timestamp()
    except ValueError:
        return 0.0


def choose_reference(
    conf: bytes | None, files: Mapping[str, bytes], members: Sequence[str], release: Version
) -> tuple[bytes | None, tuple[str, ...]]:
    """The reference configuration and the nodes that have it; (None, ()) where no node has a usable file.

    It is the file of the cluster directory (`conf`) as soon as one node has it, unless the others have a file with a
    higher config_version. Otherwise it is the file that most nodes have. `members`: the nodes of the ring.
    """
    usable = {name: data for name, data in files.items() if not summarise(data, release).is_package_sample}
    kinds = _kinds([*([conf] if conf is not None else []), *usable.values()], release)
    by_node = {name: kinds[data] for name, data in usable.items()}
    common = majority_value(by_node, members)
    if conf is not None:
        holders = tuple(name for name, kind in by_node.items() if kind == kinds[conf])
        if not usable or (holders and not (common is not None and is_older(conf, common, release))):
            return conf, holders
    holders = tuple(name for name, kind in by_node.items() if kind == common)
    return (files[holders[0]], holders) if holders else (None, ())


def _kinds(files: Iterable[bytes], release: Version) -> dict[bytes, bytes]:
    """File -> the first file with which corosync does the same."""
    kinds: dict[bytes, bytes] = {}
    for data in dict.fromkeys(files):
        same = (kind for kind in dict.fromkeys(kinds.values()) if not differences(data, kind, release))
        kinds[data] = next(same, data)
    return kinds


def is_older(first: bytes, second: bytes, release: Version) -> bool:
    """Whether the config_version of the first file is lower."""
    versions = [summarise(data, release).cmap.get("totem.config_version", "0") for data in (first, second)]
    numbers = [int(text) if text.isascii() and text.isdigit() else 0 for text in versions]
    return numbers[0] < numbers[1]


def differences(own: bytes, wanted: bytes, release: Version) -> tuple[SettingChange, ...]:
    """What changes for the ring when `wanted` replaces `own`. Changes that need a stop of the ring come first."""
    if own == wanted:
        return ()
    old, new = parse(own), parse(wanted)
    before, after = (_computed(compute_effects(each, release=release)) for each in (old, new))
    return _effective(diff_documents(old, new, release=release), before, after)


def _running_differences(held: Mapping[str, str], conf: bytes, release: Version) -> tuple[SettingChange, ...] | None:
    """What changes for the ring when a daemon reads the file `conf`. `held`: the values in the daemon's map.

    None if both cannot be compared, such as when only one of them has a nodelist.
    """
    document = parse(conf)
    if (diff := diff_running(held, document, release=release)) is None:
        return None
    effects = compute_effects(document, release=release)
    after = _computed(effects)
    token, consensus = (held.get(f"runtime.config.totem.{name}", "") for name in ("token", "consensus"))
    running = {"totem.token": token, "totem.token_coefficient": token, "totem.consensus": consensus}
    before = {key: running.get(key) or held.get(key) or value for key, value in after.items()}
    changes = _effective(diff, before, after)
    return tuple(each for each in changes if each.what != "totem.cluster_name" or effects.transport != "knet")


def _computed(effects: ConfEffects) -> dict[str, str]:
    """The effective values of options that the daemon computes from other options, or has a default for."""
    return {
        "totem.version": "2",
        "totem.token": str(effects.token_ms),
        "totem.token_coefficient": str(effects.token_ms),
        "totem.consensus": str(effects.consensus_ms),
        "quorum.expected_votes": str(effects.expected_votes),
        "quorum.wait_for_all": str(int(effects.wait_for_all)),
    }


def _effective(diff: ConfDiff, before: Mapping[str, str], after: Mapping[str, str]) -> tuple[SettingChange, ...]:
    """The changes that make a difference for the ring. `before`, `after`: values that `_computed` returned."""
    return tuple(
        change
        for change in diff.changes
        if before.get(change.what) != after.get(change.what)
        or (change.what not in after and change.apply_method != "none" and not change.what.startswith("logging."))
    )


_Value = TypeVar("_Value", str, bytes)


def majority_value(values: Mapping[str, _Value], members: Iterable[str]) -> _Value | None:
    """The value that most nodes have. If two are equally frequent, more members of the ring decide, then the order."""
    count = Counter(values.values())
    inside = Counter(values[name] for name in members if name in values)
    return max(count, key=lambda value: (count[value], inside[value]), default=None)
