"""Compares the profile of a failing node with those of its healthy peers. Pure.

A profile maps "KIND NAME" to a value; see collect/survey.sh. An entry counts only if all healthy peers agree on it.
"""

from collections.abc import Collection, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.assess.named_objects import VOLATILE
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.incidents.suspects import refers_to
from corotui.stack.pacemaker.resource_config import ResourceConfig

_NETWORK_KINDS = ("route", "rule", "sysctl", "votes")
_KIND_ORDER = ("setting", "package", "mode", "content", "unit", "votes", "sysctl", "route", "rule")
_MISSING = "missing"


@dataclass(frozen=True, slots=True)
class ProfileDifference:
    """An entry in which a node differs from all of its healthy peers. A value is None where the entry is absent."""

    kind: str
    name: str
    own: str | None
    others: str | None

    @property
    def path(self) -> str:
        """The file, unit or package that the entry is about."""
        return self.name.partition(" ")[0] if self.kind == "setting" else self.name

    @property
    def is_missing(self) -> bool:
        """True for a user or a program that is needed and does not exist, whatever the peers have."""
        return self.own == _MISSING

    @property
    def is_network(self) -> bool:
        return self.kind in _NETWORK_KINDS

    def concerns(self, names: Collection[str]) -> bool:
        """True if the entry is about one of the units, programs or files."""
        return any(refers_to(self.path, name, is_package=self.kind == "package") for name in names)


def find_differences(node: NodeEvidence, peers: Sequence[NodeEvidence]) -> list[ProfileDifference]:
    """Return the differences of a node that has a profile from the peers that have one."""
    profiles = [_profile(peer) for peer in peers if peer.profile]
    return compare_profiles(_profile(node), profiles) if node.profile and profiles else []


def compare_profiles(own: Mapping[str, str], profiles: Sequence[Mapping[str, str]]) -> list[ProfileDifference]:
    """Return the differences, the most specific first. Each file appears once."""
    found = []
    for key in sorted({*own, *profiles[0]}):
        values = {profile.get(key) for profile in profiles}
        kind, _, name = key.partition(" ")
        if len(values) == 1 and own.get(key) not in values and kind in _KIND_ORDER:
            found.append(ProfileDifference(kind, name, own.get(key), *values))
    # A missing package explains its missing files, and a missing file its missing settings.
    found.sort(key=lambda item: (item.kind != "package" or item.own is not None, _KIND_ORDER.index(item.kind)))
    lacking = {item.path for item in found if item.kind == "mode" and item.own is None}
    found = [item for item in found if item.kind != "setting" or item.path not in lacking]
    settings = {item.path for item in found if item.kind == "setting"}
    absent = {item.path for item in found if item.kind == "mode" and None in (item.own, item.others)}
    implied = {("content", path) for path in settings | absent} | {("mode", path) for path in settings & absent}
    return [item for item in found if (item.kind, item.path) not in implied]


def is_expected(difference: ProfileDifference, moving_paths: Sequence[str]) -> bool:
    """True for what differs because a resource runs on only one of the nodes."""
    is_moving = any(f"{difference.path}/".startswith(f"{path.rstrip('/')}/") for path in moving_paths)
    is_mode = difference.kind == "mode" and None not in (difference.own, difference.others)
    return is_moving or (VOLATILE.search(difference.path) is not None and not is_mode)


def _profile(node: NodeEvidence) -> Mapping[str, str]:
    votes = node.view.expected_votes
    return node.profile if votes is None else {**node.profile, "votes expected": str(votes)}


def missing_requirements(
    node: NodeEvidence, config: ResourceConfig, required_unit: str = ""
) -> list[ProfileDifference]:
    """Return the users and programs that a resource, its unit or the required unit needs and the node lacks."""
    found = []
    for key, value in node.profile.items():
        kind, name, unit, *_ = (*key.split(" "), "", "")
        if value == _MISSING and (unit in (config.unit, required_unit) if unit else name in config.users):
            found.append(ProfileDifference(kind, name, _MISSING, None))
    return found


def difference_text(difference: ProfileDifference, node: str, peers: Sequence[str]) -> str:
    """Return a clause such as "the package corosync is 3.1.7 on node3, but 3.1.9 on node1 and node2"."""
    others = format_list(peers, most=3)
    kind = difference.kind
    name = difference.name
    if difference.is_missing:
        return f"the {kind} {name} does not exist on {node}"
    if kind == "content" and None not in (difference.own, difference.others):
        return f"the content of {name} on {node} differs from that on {others}"
    if kind == "setting":
        path, _, variable = name.partition(" ")
        own, other = (value or "not set" for value in (difference.own, difference.others))
        return f"{variable} in {path} is {own} on {node}, but {other} on {others}"
    subject = name if kind in ("mode", "content", "sysctl") else f"the {kind} {name}"
    if difference.others is None:
        return f"{subject} exists on {node}, but not on {others}"
    if difference.own is None:
        return f"{subject} is missing on {node}, but exists on {others}"
    subject = "the number of expected votes" if kind == "votes" else subject
    return f"{subject} is {difference.own} on {node}, but {difference.others} on {others}"
