"""Decides which removals declare a node dead, and checks them like any such declaration."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import partial

from corotui.changes.config.model import Plan
from corotui.classes import dataclass
from corotui.conf import summary
from corotui.conf.constants import CONF_PATH
from corotui.conf.summary import ConfSummary
from corotui.conf.version import Version
from corotui.engine.declaration import NODE_ALIVE, Declaration, OtherSources, Remainder, check_declaration
from corotui.engine.nodes.snapshot import NodeSnapshot, take_snapshot
from corotui.engine.predict.impact import Impact
from corotui.engine.predict.resets import stack_of, unclean_among
from corotui.monitor import query as ring_query
from corotui.monitor.expected import ring_from_conf
from corotui.ssh.fanout import Shells, on_nodes

_POWER_OFF = "Use --dead once the node is off, or bring it back into the cluster and remove it without --dead."


@dataclass(frozen=True, slots=True)
class Removal:
    """The nodes that a rollout removes, with their node IDs, and the cluster that they are removed from."""

    dead: Mapping[str, int | None]
    leaving: Mapping[str, int | None]
    """The nodes that corotui stops itself."""
    conf: bytes
    """The corosync.conf that still lists them."""
    release: Version
    snapshots: Mapping[str, NodeSnapshot]
    """The state of the nodes that stay."""


def has_left(snapshot: NodeSnapshot, cluster: ConfSummary, release: Version, known_digests: Collection[str]) -> bool:
    """True if a former member no longer has this cluster's configuration, as after a reinstallation. Pure."""
    if not snapshot.running and not snapshot.conf:
        return True
    if snapshot.conf is None or snapshot.sha256_of(CONF_PATH) in known_digests:
        return False
    own = summary.summarize(snapshot.conf, release)
    return own.cluster_name != cluster.cluster_name or own.is_package_sample


async def check_removal(removal: Removal, plan: Plan, shells: Shells, sources: OtherSources) -> Declaration:
    """Return what the removal adds to its plan. A removal that declares no node dead needs no query."""
    conf = summary.summarize(removal.conf, removal.release)
    declared = await _declared_nodes(removal, conf, shells)
    if not declared:
        return Declaration()
    # A new node need not have `ping` or a route to the others yet.
    askers = [name for name in removal.snapshots if name in conf.node_names.values() or plan.node(name).was_in_ring]
    askers = askers or list(removal.snapshots)
    names = {**plan.node_names, **{node_id: name for name, node_id in declared.items() if node_id is not None}}
    expected = ring_from_conf(askers, names, removal.conf, removal.release)
    ring = await ring_query.query_ring(shells.for_nodes(askers), expected)
    remainder = Remainder(ring, stack_of(removal.snapshots), conf, plan.assumed)
    declaration = await check_declaration(declared, remainder, shells.for_nodes((*askers, *declared)), sources)
    refusals = [
        replace(refusal, next_step=_POWER_OFF) if refusal.code == NODE_ALIVE else refusal
        for refusal in declaration.refusals
    ]
    return replace(declaration, refusals=tuple(refusals))


async def _declared_nodes(removal: Removal, conf: ConfSummary, shells: Shells) -> dict[str, int | None]:
    stack = stack_of(removal.snapshots)
    answers = await on_nodes(shells.for_nodes(removal.dead), partial(take_snapshot, key_path=conf.key_path))
    declared = {}
    for name, node_id in {**removal.leaving, **removal.dead}.items():
        if unclean_among(stack, [node_id]):
            # Its resources may still run, even if corotui can log in and finds its daemons stopped.
            declared[name] = node_id
        elif name in removal.dead:
            # A clean node that was reinstalled or made standalone can neither run a resource nor vote.
            is_gone = name in answers.ok and has_left(answers.ok[name], conf, removal.release, ())
            if not is_gone:
                declared[name] = node_id
    return declared


def with_declaration(impact: Impact, declaration: Declaration) -> Impact:
    """Return the impact with the risks of a declaration. Pure."""
    return replace(impact, risks=(*impact.risks, *declaration.risks), data=(*impact.data, *declaration.data))
