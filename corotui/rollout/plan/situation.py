"""Collects the state of a running cluster for plans that do not change corosync.conf."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from corotui.cluster.model import Cluster
from corotui.conf import summary
from corotui.errors import RefusedError, WorkError
from corotui.facts.model import NodeFacts
from corotui.ring import query as ring_query
from corotui.ring.expected import expected_ring
from corotui.ring.model import Ring
from corotui.rollout.model import (
    DEFAULT_OPTIONS,
    PlanOptions,
)
from corotui.rollout.node.snapshot import take_snapshots
from corotui.rollout.overrides import Refusal
from corotui.rollout.plan.inputs import (
    PlanInputs,
)
from corotui.source.releases import release_for
from corotui.ssh.fanout import Shells


@dataclass(frozen=True, slots=True)
class Situation:
    """What a plan for daemons, packages or the key is made from."""

    inputs: PlanInputs
    """The nodes that answer, their files and daemons. `inputs.conf` is the file that the ring runs on."""
    current: Ring
    """The ring as these nodes see it."""


async def take_situation(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    needed: Sequence[str] = (),
    options: PlanOptions = DEFAULT_OPTIONS,
) -> Situation:
    """Asks all nodes with a connection. Changes nothing.

    `conf`: the directory's corosync.conf; the ring's own counts where its nodes agree on one. A node without a
    connection is left out, unless it is in the ring or `needed`, as all nodes are by default: then its error is raised.
    """
    answering = shells.for_nodes(name for name in shells.ok if name in facts)
    _require(shells, facts, needed or [node.name for node in cluster.nodes])
    reached = replace(cluster, nodes=tuple(node for node in cluster.nodes if node.name in answering.ok))
    release = release_for(facts, cluster.install)
    key_path = summary.summarise(conf or b"", release).key_path
    snapshots = await take_snapshots(answering, key_path=key_path)
    base = conf if conf is not None else next((each.conf for each in snapshots.values() if each.conf), None)
    if base is None:
        raise RefusedError("No node has a corosync.conf, and there is none in the directory.")
    base = PlanInputs(reached, base, facts, snapshots).current_conf or base
    if (running := summary.summarise(base, release).key_path) != key_path:
        snapshots = await take_snapshots(answering, key_path=running)
    current = await ring_query.query_ring(answering, expected_ring(cluster.nodes, base, release))
    inputs = PlanInputs(reached, base, facts, snapshots, options=options, ring=current)
    _require(shells, facts, [name for name in current.members if name in shells.by_node])
    return Situation(inputs, current)


def _require(shells: Shells, facts: Mapping[str, NodeFacts], names: Sequence[str]) -> None:
    """Raises the error of the first of these nodes that has no connection or no facts.

    A node may have a connection and no facts: its sudo hangs.
    """
    for name in names:
        if shells.shell(name) and name not in facts:  # `shell` raises the error of a node without a connection
            raise WorkError("its facts could not be gathered.", node=name, next_step="`corotui facts` says why.")


def refuse_stopped(
    inputs: PlanInputs, names: Sequence[str], change: str, *, otherwise: str = " first"
) -> Iterator[Refusal]:
    """Refuses a change that only a running ring can prove, if corosync does not run on some of these nodes.

    `change` names the change, `otherwise` ends the advice to start corosync.
    """
    if stopped := [name for name in names if not inputs.snapshots[name].running]:
        yield Refusal(
            "not-running",
            f"corosync does not run on {', '.join(stopped)}, so {change} could not be proved by the ring.",
            next_step=f"Start it (`corotui start`){otherwise}.",
        )
