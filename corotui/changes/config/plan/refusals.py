"""Checks that refuse a rollout: versions, configuration errors, foreign clusters, addresses and slow nodes. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.device import find_device_refusals
from corotui.changes.config.plan.tolerance import refuse_lower_tolerance
from corotui.changes.config.proxmox.database import refuse_overwrite
from corotui.changes.config.proxmox.refusals import find_proxmox_refusals
from corotui.cluster.finding import RUNNING_CLUSTER, Severity
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import conf_nodes, parse, running_nodes
from corotui.conf.summary import ConfSummary
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.node_plan import STARTS, NodePlan, ServiceAction
from corotui.engine.predict.inputs import PlanInputs
from corotui.monitor import tools
from corotui.monitor.ready import find_need
from corotui.setup.network.probing.observations import node_of
from corotui.setup.prerequisites.other_clusters import ClusterIdentity
from corotui.stack.facts.model import IpAddress, NodeFacts


def find_refusals(inputs: PlanInputs, plan: Plan) -> tuple[Refusal, ...]:
    """Return the reasons to refuse a plan, cluster-wide reasons first.

    The planner adds the refusals for links and keys. Refusals for quorum and resources follow from the impact.
    """
    nodes = plan.nodes
    return (
        *_refuse_mixed_versions(inputs),
        *find_proxmox_refusals(inputs, plan),
        *refuse_overwrite(plan, inputs),
        *_refuse_conf_errors(inputs),
        *_refuse_unlisted(inputs, nodes),
        *_refuse_foreign_cluster(inputs),
        *_refuse_renaming(inputs),
        *find_absent_addresses(inputs, nodes),
        *find_device_refusals(inputs, plan),
        *refuse_lower_tolerance(inputs),
        *_refuse_slow_nodes(inputs, nodes),
    )


def _refuse_mixed_versions(inputs: PlanInputs) -> Iterator[Refusal]:
    if len(inputs.series) > 1:
        yield Refusal(
            "version-mix",
            f"The nodes have different versions of corosync: {format_nodes_by_value(inputs.versions)}.",
            next_step="Install the same version on all nodes.",
        )
    strict = [name for name, facts in inputs.facts.items() if facts.corosync.enforces_encryption]
    some_are_strict = 0 < len(strict) < len(inputs.facts)
    if some_are_strict and find_need(inputs.target_summary.cmap, inputs.target_release):
        yield refuse_unready(f"corosync on {', '.join(strict)}")


def refuse_unready(build: str) -> Refusal:
    """Return the refusal for a corosync build that requires knet and encryption if the cluster lacks either.

    `build` is the name of that build in the message.
    """
    return Refusal(
        "not-ready",
        f"{build} requires knet with encryption, but the cluster is not configured that way. The nodes could not "
        "communicate.",
        next_step="Run `corotui ready --apply` to convert the whole cluster.",
    )


def format_nodes_by_value(names: Mapping[str, Sequence[str]]) -> str:
    """Format values and their nodes as "3.1.7 on node1, node2; 3.1.9 on node3"."""
    return "; ".join(f"{what} on {', '.join(nodes)}" for what, nodes in sorted(names.items()))


ELSEWHERE = "address-elsewhere"
"""The `conf check` diagnostic for an address in corosync.conf that its node does not have.

`find_absent_addresses` handles this case instead, because it knows whether the daemon will bind the address.
"""


def _refuse_conf_errors(inputs: PlanInputs) -> Iterator[Refusal]:
    for diagnostic in inputs.diagnostics:
        prevents_start = diagnostic.severity is Severity.ERROR and diagnostic.stage in ("parser", "start")
        if prevents_start and diagnostic.code != ELSEWHERE:
            what = f"corosync.conf:{diagnostic.line}: {diagnostic.message}"
            yield Refusal("conf", what, next_step="Correct the file.")


def _refuse_unlisted(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    """Refuse to start corosync 3 on a node that is missing from the nodelist, as corosync would exit immediately.

    An entry that matches no known node might be this node. In that case the decision is left to `corosync -t`.
    """
    listed = conf_nodes(parse(inputs.conf)) if inputs.target_release.grammar >= 3 else ()
    known = {node_of(entry.name, entry.addresses, inputs.facts) for entry in listed}
    for node in nodes:
        if listed and "" not in known and node.service_action in STARTS and node.name not in known:
            yield Refusal(
                "not-listed",
                "The new corosync.conf does not list this node, so corosync would fail to start.",
                node=node.name,
                next_step=f"Run `corotui member remove {node.name}`. To make the node a member, run `corotui member "
                "add` afterwards.",
            )


def _refuse_renaming(inputs: PlanInputs) -> Iterator[Refusal]:
    """Refuse to rename a node while Pacemaker is running.

    In Pacemaker 2.1.5, the renamed node stays offline, and stopping Pacemaker on the other nodes hangs.
    """
    new = inputs.target_summary.node_names
    for name in sorted(inputs.main_ring):
        if not inputs.pacemaker[name].running:
            continue
        running = running_nodes(inputs.snapshots[name].cmap, ())
        old = {node.nodeid: node.name for node in running if node.name and node.nodeid}
        renamed = [number for number, known in old.items() if number in new and new[number] not in ("", known)]
        if renamed:
            yield Refusal(
                "pacemaker-name",
                f"{old[renamed[0]]} cannot be renamed to {new[renamed[0]]} while Pacemaker is running.",
                next_step="Stop Pacemaker on all nodes, run `corotui apply`, then start Pacemaker again. Resources "
                "will be down during that time.",
            )
        return  # every node has the same names, so checking one is enough


def _refuse_foreign_cluster(inputs: PlanInputs) -> Iterator[Refusal]:
    for name in inputs.in_ring:
        if not belongs_to_cluster(inputs, name):
            present = inputs.summary_on(name) or ConfSummary()
            cluster = f" for cluster {present.cluster_name}" if present.cluster_name else ""
            yield Refusal(
                RUNNING_CLUSTER,
                f"corosync is running with a configuration{cluster} that did not come from this directory.",
                node=name,
                next_step="If the node is listed by mistake, remove it from cluster.toml. Otherwise import its cluster "
                "with `corotui adopt DIR HOST`, or use --take-over to replace the configuration.",
                override=Override.RUNNING,
            )


def belongs_to_cluster(inputs: PlanInputs, node: str) -> bool:
    """True if the configuration on a node was rolled out from this directory, or describes the same cluster."""
    digest = inputs.snapshots[node].sha256_of(CONF_PATH)
    if digest == inputs.conf_sha256 or digest in inputs.known_digests:
        return True
    return ClusterIdentity.of(inputs.snapshots[node].conf or b"").matches(ClusterIdentity.of(inputs.conf))


_SLOW_SECONDS = 4.0
"""The longest acceptable response time of a node, in seconds.

A healthy node takes 0.2 s, and a rollout queries each node about eight times.
"""


_SLOW_FACTOR = 4
"""A node is slow only if it takes this many times as long as the fastest node. If all nodes are slow, the cause is the
network or the operator's machine."""


def _refuse_slow_nodes(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    if all(node.is_noop for node in nodes):
        return
    seconds = {node.name: inputs.snapshots[node.name].seconds for node in nodes}
    fastest = min(seconds.values(), default=0.0)
    for name, taken in seconds.items():
        if taken > max(_SLOW_SECONDS, _SLOW_FACTOR * fastest):
            yield Refusal(
                "slow-node",
                f"The node took {taken:.1f} s to respond, while the fastest node took {fastest:.1f} s. A change could "
                "take minutes and time out halfway.",
                node=name,
                next_step="Find out why commands are slow on the node, or use --allow-slow to proceed.",
                override=Override.SLOW,
            )


ABSENT_ADDRESS = "address-absent"
"""The refusal code for a configured address that the node does not have; see `find_absent_addresses`."""


def find_absent_addresses(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    """Refuse to configure an address that is not assigned to the node, because the link would stay down.

    A start or restart binds all addresses of a node; a reload binds only new ones. Nodes are matched to the nodelist by
    name, and host names are resolved on the node itself. Addresses on loopback and on interfaces that are down count as
    present. A node that did not report its interfaces is not refused.
    """
    for node in nodes:
        if node.service_action is ServiceAction.NONE:
            continue
        facts = inputs.facts[node.name]
        own = {address.ip for interface in facts.interfaces for address in interface.addresses}
        if not own:
            continue
        bound = _bound_addresses(inputs, node.name) if node.service_action is ServiceAction.RELOAD else {}
        for link, address in sorted(_own_addresses(inputs, node.name).items()):
            if bound.get(link) != address:
                yield from _absent_address(facts, own, link, address)


def _own_addresses(inputs: PlanInputs, node: str) -> Mapping[int, str]:
    """Return a node's addresses in the new corosync.conf by link number. Empty if the node is not in the nodelist."""
    target = inputs.target_summary
    return next((target.addresses[number] for number, name in target.node_names.items() if name == node), {})


def _bound_addresses(inputs: PlanInputs, node: str) -> Mapping[int, str]:
    """Return the addresses that a node's running daemon uses, by link number."""
    values = inputs.snapshots[node].cmap
    own = tools.local_node_id(values)
    return next((entry.addresses for entry in running_nodes(values, ()) if entry.nodeid == own), {})


def _absent_address(facts: NodeFacts, own: set[IpAddress], link: int, address: str) -> Iterator[Refusal]:
    try:
        candidates: tuple[IpAddress, ...] | None = (ip_address(address),)
        shown = address
    except ValueError:
        candidates = facts.resolves.get(address)
        answers = ", ".join(map(str, candidates or ())) or "nothing"
        shown = f"{address} (which resolves to {answers} on the node)"
    if candidates is None or own.intersection(candidates):
        return
    yield Refusal(
        ABSENT_ADDRESS,
        f"No interface has the address {shown}, so link {link} would stay down.",
        node=facts.node,
        next_step="Correct the address in corosync.conf, or assign it to an interface. If it will be assigned later, "
        "use --allow-absent-address, and note that corosync binds the address only at startup.",
        override=Override.ABSENT_ADDRESS,
    )
