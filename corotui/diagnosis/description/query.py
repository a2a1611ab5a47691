"""Queries the nodes for the description of a service. Nothing is changed, and nothing is stored."""

import asyncio
import time
from collections.abc import Mapping, Sequence

from corotui.classes import dataclass
from corotui.diagnosis.description.comparison import ComparedNodes, NodeComparison, compare_nodes
from corotui.diagnosis.description.definition import Definition, read_definitions
from corotui.diagnosis.doctor.collect.failed_objects import FindingSubject, mounted_directories
from corotui.diagnosis.doctor.collect.survey import read_profiles
from corotui.monitor.model import Ring
from corotui.monitor.overview.nodes import overview_nodes
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource

MAX_RESOURCES = 8
_MAX_NODES = 8


@dataclass(frozen=True, slots=True)
class Description:
    """The parts of a service that change only if somebody changes them."""

    taken_at: float
    definitions: tuple[Definition, ...]
    comparisons: tuple[NodeComparison, ...]
    uncompared: tuple[str, ...]
    """The nodes whose files and packages were not read."""


def own_names(ring: Ring) -> Mapping[str, str]:
    """Return the name in cluster.toml for each Pacemaker name."""
    return {node.pacemaker_name: node.name for node in overview_nodes(ring)}


def placement_of(ring: Ring, resources: Sequence[Resource]) -> ComparedNodes:
    """Return the nodes on which all of the resources work, and those on which one has failed."""
    names = own_names(ring)
    failures = sorted(ring.cib.failures if ring.cib else (), key=lambda failure: -failure.at)
    failed = []
    for resource in resources:
        failed += [
            item.node for item in failures if item.resource == resource.name and item.node not in resource.working
        ]
    working = [node for resource in resources for node in (*resource.promoted, *resource.working) if node not in failed]
    return ComparedNodes(
        tuple(dict.fromkeys(names.get(node, node) for node in working)),
        tuple(dict.fromkeys(names.get(node, node) for node in failed)),
    )


async def describe(
    shells: Shells, cib: CibCopy, resources: Sequence[Resource], placement: ComparedNodes
) -> Description:
    """Return the description of the first resources. A node that fails is named in the result."""
    taken_at = time.time()
    ordered = dict.fromkeys((*placement.failed[: _MAX_NODES - 1], *placement.working, *shells.by_node))
    nodes = [node for node in ordered if node in shells.by_node][:_MAX_NODES]
    node = next((node for node in nodes if node in shells.ok), nodes[0])
    shells = shells.for_nodes(sorted(nodes))
    names = [resource.name for resource in resources[:MAX_RESOURCES]]
    configs = [cib.config.config(name) for name in names]
    definitions, profiles = await asyncio.gather(
        read_definitions(shells, cib, names, node),
        read_profiles(shells, [FindingSubject((), (), config=config) for config in configs]),
    )
    used = {name for config in configs for name in config.names}
    comparisons = compare_nodes(profiles, placement, used, mounted_directories(cib.config))
    uncompared = tuple(node for node in shells.by_node if node not in profiles)
    return Description(taken_at, tuple(definitions), tuple(comparisons), uncompared)
