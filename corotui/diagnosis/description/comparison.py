"""What differs between the nodes of a service, whether or not the doctor has a finding about it. Pure."""

from collections.abc import Collection, Mapping, Sequence

from corotui.classes import dataclass
from corotui.diagnosis.doctor.assess.differences import ProfileDifference, compare_profiles, is_expected

_MAX_UNRELATED = 3
_OF_PLACEMENT = ("route", "votes", "unit")  # these kinds come with other resources, or have no part in a service


@dataclass(frozen=True, slots=True)
class NodeComparison:
    """One node beside those on which a service works, or else on which it has not failed, or else all others."""

    node: str
    peers: tuple[str, ...]
    differences: tuple[ProfileDifference, ...]


@dataclass(frozen=True, slots=True)
class ComparedNodes:
    """The nodes of a service, by their names in cluster.toml."""

    working: tuple[str, ...] = ()
    failed: tuple[str, ...] = ()
    """Where it has failed, and has not worked since."""


def compare_nodes(
    profiles: Mapping[str, Mapping[str, str]], placement: ComparedNodes, names: Collection[str], moving: Sequence[str]
) -> list[NodeComparison]:
    """Return a comparison for each node that has a peer, those with a failure first.

    `names` are the service's programs and files, and `moving` the directories that Pacemaker mounts.
    """
    references = [node for node in profiles if node in placement.working]
    if not references:
        references = [node for node in profiles if node not in placement.failed] or list(profiles)
    comparisons: list[NodeComparison] = []
    for node in sorted(profiles, key=lambda node: node not in placement.failed):
        peers = tuple(peer for peer in references if peer != node)
        is_mirrored = any((other.node,) == peers and other.peers == (node,) for other in comparisons)
        if not peers or is_mirrored:
            continue
        found = compare_profiles(profiles[node], [profiles[peer] for peer in peers])
        found = [item for item in found if not is_expected(item, moving)]
        shown = [item for item in found if item.concerns(names)]
        if node in placement.failed:
            shown += [item for item in found if item not in shown and item.kind not in _OF_PLACEMENT][:_MAX_UNRELATED]
        comparisons.append(NodeComparison(node, peers, tuple(shown)))
    return comparisons
