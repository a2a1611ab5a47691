"""Detects nodes that another tool, such as pcs, crmsh or pvecm, has added to the cluster or removed from it.

The directory's nodelist can differ from that of the nodes for two reasons: a local edit that was not rolled out, or a
change on the nodes. The `Baseline` tells them apart. Only `read_baseline` does I/O.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.model import Node
from corotui.cluster.phrasing import MAX_NAMES, conjugate, format_list
from corotui.conf.document import ConfNode, cluster_name, conf_nodes, config_version, hidden_node_line, parse
from corotui.monitor.membership import SURPLUS_MEMBER, VOTES_DIFFER

CHANGED_ON_NODES = "changed-on-nodes"
"""The code of the finding, and of the refusal of a plan that would revert the change."""
_CONSEQUENCES = frozenset({SURPLUS_MEMBER, VOTES_DIFFER})
"""The codes of the findings that compare the membership and the votes with the cluster directory."""


@dataclass(frozen=True, slots=True)
class Nodelist:
    """The nodelist of a corosync.conf or of a running daemon."""

    entries: tuple[ConfNode, ...] = ()
    version: int = 0
    """The config_version, or 0 if it is not set."""
    cluster: str | None = None
    """The cluster's name, or None if it is unknown."""

    @classmethod
    def of(cls, conf: bytes | None) -> Nodelist:
        document = parse(conf or b"")
        entries = conf_nodes(document) if hidden_node_line(document) is None else ()
        return cls(entries, config_version(document) or 0, cluster_name(document))

    def has(self, entry: ConfNode) -> bool:
        """True if an entry of another nodelist is also in this one.

        Node IDs are ignored, because pcs gives the ID of a removed node to the next new node.
        """
        return any(_is_same_node(entry, own) for own in self.entries)

    def entry_of(self, node: Node) -> ConfNode | None:
        """Return the entry of a node in cluster.toml, matched by name or else by address."""
        by_name = (entry for entry in self.entries if entry.name == node.name)
        by_address = (entry for entry in self.entries if {node.name, node.host} & {*entry.addresses.values()})
        return next(by_name, None) or next(by_address, None)


def _is_same_node(one: ConfNode, other: ConfNode) -> bool:
    return not ({one.name, *one.addresses.values()} - {""}).isdisjoint({other.name, *other.addresses.values()})


@dataclass(frozen=True, slots=True)
class Baseline:
    """What the cluster directory wants, and what it last knew about the nodes."""

    directory: Nodelist = Nodelist()
    """The nodelist of the directory's corosync.conf."""
    synced: Nodelist | None = None
    """The nodelist that was last rolled out, adopted or pulled, or None if it is unknown."""
    members: Collection[str] = ()
    """The names of the nodes that corotui has seen as members and has not removed."""
    moving: Collection[str] = ()
    """The nodes that an unfinished change of addresses removes for a moment."""


NO_BASELINE = Baseline()


@dataclass(frozen=True, slots=True)
class OutsideChanges:
    """The nodes that were added or removed on the nodes, and that the cluster directory has not imported."""

    added: tuple[ConfNode, ...] = ()
    removed: tuple[ConfNode, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.added or self.removed)

    @property
    def sentence(self) -> str:
        """A sentence that names the added and removed nodes."""
        parts = []
        for entries, verb in ((self.removed, "removed"), (self.added, "added")):
            if entries:
                names = format_list([entry.label for entry in entries], most=MAX_NAMES)
                parts.append(f"{names} {conjugate('was', entries)} {verb}")
        return f"The nodelist was changed on the nodes: {' and '.join(parts)}."

    def retired(self, nodes: Sequence[Node]) -> tuple[str, ...]:
        """Return the names that the removed nodes have in cluster.toml."""
        return tuple(node.name for node in nodes if Nodelist(self.removed).entry_of(node))

    def reverted_by(self, target: Nodelist) -> OutsideChanges:
        """Return the changes that a rollout of the nodelist `target` would revert."""
        added = tuple(entry for entry in self.added if not target.has(entry))
        return OutsideChanges(added, tuple(entry for entry in self.removed if target.has(entry)))

    def explains(self, finding: Finding, retired: Collection[str]) -> bool:
        """True if a finding is only a consequence of these changes. `retired` is the result of `retired`."""
        return finding.node in retired or finding.place in retired or finding.code in _CONSEQUENCES

    def finding(self) -> Finding:
        """Return the finding that advises `corotui pull`."""
        source = "nodelist"
        return Finding(
            Severity.ERROR,
            CHANGED_ON_NODES,
            f"{self.sentence} Run `corotui pull` to import the change.",
            place="corosync.conf",
            why="This directory is out of date. The change can come from pcs, crmsh, pvecm or another directory.",
            evidence=(
                *(Evidence(f"the members no longer list {entry.label}", None, source) for entry in self.removed),
                *(Evidence(f"the members now list {entry.label}", None, source) for entry in self.added),
            ),
            remedies=(
                Remedy(
                    "import the change from the nodes",
                    manual="Run `corotui pull`. In the console, press g in the Rollout step.",
                ),
            ),
            basis=SEEN,
        )


def find_outside_changes(on_nodes: Nodelist | None, baseline: Baseline) -> OutsideChanges:
    """Return the differences between the members' nodelist and the directory's that were made on the nodes. Pure.

    Without a synced nodelist, a higher config_version or the member records show where a change was made.
    """
    local = baseline.directory
    if on_nodes is None or not any(map(local.has, on_nodes.entries)):
        return OutsideChanges()  # there is no nodelist to compare, or the nodes belong to another cluster
    synced = baseline.synced
    if synced is None and on_nodes.cluster not in (None, local.cluster):
        return OutsideChanges()  # a member of another cluster was listed; a pull would import that cluster
    if synced is None and on_nodes.version > local.version:
        synced = local
    only_on_nodes = [entry for entry in on_nodes.entries if not local.has(entry)]
    only_local = [entry for entry in local.entries if not on_nodes.has(entry) and entry.name not in baseline.moving]
    if synced is None:
        return OutsideChanges(removed=tuple(entry for entry in only_local if entry.label in baseline.members))
    added = (entry for entry in only_on_nodes if not synced.has(entry) and entry.label not in baseline.members)
    return OutsideChanges(tuple(added), tuple(filter(synced.has, only_local)))


def prevailing[T](values: Mapping[str, T], members: Collection[str]) -> T | None:
    """Return the value that most members have, or None in a tie. If no member has a value, all nodes count."""
    counts = Counter([value for name, value in values.items() if name in members] or values.values()).most_common(2)
    is_tie = len(counts) == 2 and counts[0][1] == counts[1][1]
    return None if is_tie or not counts else counts[0][0]
