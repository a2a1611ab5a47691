"""Collects the state of a running cluster for plans that do not change corosync.conf."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.finding import CopyAuthkey
from corotui.cluster.model import Cluster
from corotui.conf import summary
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.snapshot import NodeSnapshot, take_snapshots
from corotui.engine.predict.inputs import (
    PlanInputs,
)
from corotui.engine.requests import DEFAULT_OPTIONS, PlanOptions, Repair
from corotui.errors import RefusedError, WorkError
from corotui.monitor import query as ring_query
from corotui.monitor.expected import expected_ring
from corotui.monitor.model import Ring
from corotui.setup.source.oldest_release import release_for
from corotui.ssh.batch import QueryBatch
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.file_scripts import sha256_of
from corotui.ssh.lock import unprivileged_error
from corotui.stack.facts.gather import gather_basics
from corotui.stack.facts.model import NodeFacts


@dataclass(frozen=True, slots=True)
class Situation:
    """The input for planning a service change, an upgrade or a key rotation."""

    inputs: PlanInputs
    """The state of the reachable nodes. `inputs.conf` is the configuration that the cluster is running."""
    current: Ring
    """The cluster state that the reachable nodes report."""


async def take_situation(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    needed: Sequence[str] = (),
    options: PlanOptions = DEFAULT_OPTIONS,
    repairs: Sequence[Repair] = (),
    *,
    gathers_basics: bool = False,
) -> Situation:
    """Query all connected nodes. Changes nothing.

    `conf` is the cluster directory's corosync.conf; the members' file takes precedence if they all have the same one.
    An unreachable node is skipped, unless it is a member or in `needed` (by default, all nodes). In that case its error
    is raised. The snapshots show the files that the nodes will have after `repairs`. With `gathers_basics`, a node
    without facts is queried for those that an everyday action needs.
    """
    reachable = shells.for_nodes(name for name in shells.ok if gathers_basics or name in facts)
    reached = replace(cluster, nodes=tuple(node for node in cluster.nodes if node.name in reachable.ok))
    _require(shells, reachable.ok, needed or [node.name for node in cluster.nodes])
    # The queries assume the directory's file. They are repeated below if the running file makes a difference.
    release = release_for(facts, cluster.install)
    key_path = summary.summarize(conf or b"", release).key_path
    assumed = expected_ring(cluster.nodes, conf, release)
    async with QueryBatch() as batch:
        without_facts = reachable.for_nodes(name for name in reachable.ok if name not in facts)
        basics_query = batch.start(on_nodes(without_facts, gather_basics))
        snapshot_query = batch.start(take_snapshots(reachable, key_path=key_path))
        membership_query = batch.start(ring_query.query_ring(reachable, assumed))
        basics = await basics_query
        basics.raise_all()
        facts = {**facts, **basics.ok}
        _require_root(facts, reachable.ok)
        snapshots = await snapshot_query
        current = await membership_query
    release = release_for(facts, cluster.install)
    snapshots = with_copies(snapshots, repairs, conf)
    base = conf
    if base is None:
        base = next((snapshot.conf for snapshot in snapshots.values() if snapshot.conf), None)
    if base is None:
        raise RefusedError("There is no corosync.conf on any node or in the cluster directory.")
    base = PlanInputs(reached, base, facts, snapshots).current_conf or base
    running_key_path = summary.summarize(base, release).key_path
    if running_key_path != key_path:
        snapshots = await take_snapshots(reachable, key_path=running_key_path)
        snapshots = with_copies(snapshots, repairs, conf)
    expected = expected_ring(cluster.nodes, base, release)
    if expected != assumed:
        current = await ring_query.query_ring(reachable, expected)
    inputs = PlanInputs(reached, base, facts, snapshots, options=options, ring=current)
    members = list(current.members)
    if not current.quorate:
        # A change can give such a partition quorum, and its unreachable members would then act.
        members = [name for view in current.nodes for name in view.members]
    _require(shells, facts, [name for name in members if name in shells.by_node])
    return Situation(inputs, current)


def with_copies(
    snapshots: Mapping[str, NodeSnapshot], repairs: Sequence[Repair], directory_conf: bytes | None
) -> dict[str, NodeSnapshot]:
    """Return the snapshots as they will be after the repairs have copied their files. Pure."""
    result = dict(snapshots)
    for repair in repairs:
        for copy in repair.copies:
            target = result[repair.node]
            if isinstance(copy, CopyAuthkey):
                source = snapshots[copy.source]
                sums = {**target.sums, AUTHKEY_PATH: source.sha256_of(AUTHKEY_PATH)}
                result[repair.node] = replace(target, sums=sums, key=source.key)
                continue
            conf = directory_conf if copy.source is None else snapshots[copy.source].conf
            if conf is not None:
                result[repair.node] = replace(target, sums={**target.sums, CONF_PATH: sha256_of(conf)}, conf=conf)
    return result


def _require_root(facts: Mapping[str, NodeFacts], names: Collection[str]) -> None:
    """Without root, a node reports neither quorum nor fencing, so the plan's impact would be wrong."""
    for name in names:
        if facts[name].uid and not facts[name].root:
            raise unprivileged_error(name, facts[name].user)


def _require(shells: Shells, with_facts: Collection[str], names: Sequence[str]) -> None:
    """Raise an error for the first given node that is not connected or whose facts could not be gathered.

    A connected node can lack facts, for example if sudo hangs.
    """
    for name in names:
        if shells.shell(name) and name not in with_facts:  # `shell` raises the error of a node without a connection
            raise WorkError("Could not gather facts.", node=name, next_step="Run `corotui facts` for details.")


def refuse_stopped(
    inputs: PlanInputs, names: Sequence[str], change: str, *, next_step: str = "Run `corotui start` first."
) -> Iterator[Refusal]:
    """Refuse a change if corosync is stopped on any given node, because the change cannot be verified on that node.

    `change` names the change in the message, such as "the new key".
    """
    if stopped := [name for name in names if not inputs.snapshots[name].running]:
        yield Refusal(
            "not-running",
            f"corosync is not running on {', '.join(stopped)}, so {change} cannot be verified.",
            next_step=next_step,
        )
