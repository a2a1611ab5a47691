"""Recognizes the nodes that belong to another cluster than the one in the cluster directory."""

import hashlib
from collections.abc import Collection, Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import RUNNING_CLUSTER, Finding, Remedy, Severity
from corotui.cluster.phrasing import MAX_NAMES, excerpt, format_list
from corotui.conf.document import cluster_name, conf_nodes, parse
from corotui.setup.prerequisites.corosync import has_sample_conf
from corotui.stack.facts.model import NodeFacts


@dataclass(frozen=True, slots=True)
class ClusterIdentity:
    """What tells one cluster from another."""

    name: str | None
    nodes: Sequence[set[str]]
    """The name and the addresses of each node."""

    @classmethod
    def of(cls, conf: bytes) -> ClusterIdentity:
        document = parse(conf)
        nodes = [{node.name, *node.addresses.values()} - {""} for node in conf_nodes(document)]
        return cls(cluster_name(document), nodes)

    def matches(self, other: ClusterIdentity) -> bool:
        """True if both have the same name, and one nodelist contains the other."""
        if self.name != other.name or not self.nodes or not other.nodes:
            return False
        return self._contains(other) or other._contains(self)

    def _contains(self, other: ClusterIdentity) -> bool:
        # A shared name or address is enough, because a node may have been renamed or renumbered.
        return all(any(node & own for own in self.nodes) for node in other.nodes)


def findings(
    facts: Mapping[str, NodeFacts], name: str, conf: bytes | None, known_digests: Collection[str]
) -> Iterator[Finding]:
    """Yield an error for each member of another cluster, and a warning for a stopped node with such a corosync.conf.

    `name` and `conf` are those in the cluster directory. `known_digests` are the checksums of its generations.
    """
    if conf is None:
        own = ClusterIdentity(name, [_names_and_addresses(node) for node in facts.values()])
    else:
        own = ClusterIdentity.of(conf)
    for node, node_facts in facts.items():
        present = node_facts.corosync.conf_bytes
        if not present or present == conf or hashlib.sha256(present).hexdigest() in known_digests:
            continue
        other = ClusterIdentity.of(present)
        # Another tool may have replaced nodes of a cluster that this directory has managed. The plan reports that.
        was_managed = bool(known_digests) and other.name == own.name
        if not (was_managed or own.matches(other) or has_sample_conf(node_facts)):
            yield _finding(node, present, is_running=bool(node_facts.corosync.running))


def _names_and_addresses(facts: NodeFacts) -> set[str]:
    return {facts.node, *(str(address.ip) for _, address in facts.routable_addresses())}


def _finding(node: str, conf: bytes, *, is_running: bool) -> Finding:
    document = parse(conf)
    name = cluster_name(document)
    cluster = f"cluster {excerpt(name, 60)}" if name else "another cluster"
    if members := [excerpt(entry.label, 60) for entry in conf_nodes(document)]:
        cluster += f" ({format_list(members, most=MAX_NAMES)})"
    if not is_running:
        what = f"{node} has the corosync.conf of {cluster}, but corosync is stopped there."
        return Finding(
            Severity.WARNING,
            "other-cluster-conf",
            what,
            node=node,
            why="A rollout will replace that file.",
            basis=SEEN,
        )
    manual = (
        f"Remove {node} from the list of nodes, or first remove it from that cluster. To manage that cluster instead, "
        "import it with `corotui adopt DIR HOST`."
    )
    return Finding(
        Severity.ERROR,
        RUNNING_CLUSTER,
        f"{node} has the corosync.conf of {cluster}, and corosync is running there.",
        node=node,
        why="A rollout would take the node out of that cluster, which could lose quorum or fence the node.",
        remedies=(Remedy(f"leave {node} out", manual=manual),),
        basis=SEEN,
    )
