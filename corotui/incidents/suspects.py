"""Select the changes before a symptom, and decide which of them caused it. Pure.

A change is a cause only if it names the resource, unit, file or address that the symptom is about. Being recent is not
enough.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from math import inf

from corotui.incidents.index import TIME
from corotui.incidents.model import Change, ChangeKind

_RECENT = 600.0  # seconds before a symptom in which a change is listed
_MAX_LISTED = 5
_MAX_FILE_AGE = 86400.0  # a daemon reads a broken file only at its next start
_WORD = re.compile(r"[\w./@:+-]+")
_REFERENCE = re.compile(r"(?<![\w.])(?:/[\w.@+-]+){2,}|\b\d{1,3}(?:\.\d{1,3}){3}\b|\b[a-z]+(?:-[a-z]+)+\b")
_ADDRESS = re.compile(r"\d{1,3}(?:\.\d{1,3}){3}")
_SUFFIX = re.compile(r"\.(?:service|mount|socket)(?:\.d)?$|(?<=\d)/\d{1,3}$|\.conf$")
_CLUSTER_TOOL = re.compile(r"(?:^|/)(?:pcs|crm|crm_\w+|cibadmin|ha-manager) ")
_COMMON_PATHS = frozenset({"/etc/passwd", "/etc/group", "/dev/null", "/usr/bin", "/var/lib", "/var/log", "/var/run"})
_CONFIGURATION_PATHS = ("/etc/", "/usr/lib/ocf/", "/usr/lib/systemd/", "/lib/systemd/", "/run/systemd/")
_LOCAL_KINDS = (ChangeKind.COMMAND, ChangeKind.PACKAGE, ChangeKind.FILE, ChangeKind.UNIT)
_PREFERENCE = (ChangeKind.COMMAND, ChangeKind.PACKAGE, ChangeKind.CONFIGURATION, ChangeKind.FILE, ChangeKind.UNIT)


@dataclass(frozen=True, slots=True)
class Symptom:
    """A failure, and what it is about."""

    at: float
    nodes: Collection[str] = ()
    """The nodes on which it occurred."""
    names: Collection[str] = ()
    """The resources, units, programs, files and addresses that it concerns."""
    errors: Sequence[str] = ()
    """Its error messages, whose files, addresses and options it also concerns."""
    worked_at: float = -inf
    """The last time at which it is known to have worked. An earlier change is not the cause."""
    period: float = _RECENT
    """The seconds before it in which a change that names it is the cause."""
    is_running: bool = False
    """True if something that was running has ended, which the stop of a unit can explain."""


def references(texts: Iterable[str]) -> set[str]:
    """Return the paths, addresses and option names in messages."""
    found = {match.rstrip(".") for text in texts for match in _REFERENCE.findall(text)}
    return found - _COMMON_PATHS


def changes_before(changes: Sequence[Change], symptom: Symptom) -> tuple[Change, ...]:
    """Return the causes of a symptom and the other recent changes, oldest first. `changes` are in time order."""
    first = bisect_left(changes, symptom.at - _MAX_FILE_AGE, key=TIME)
    earlier = changes[first : bisect_right(changes, symptom.at, key=TIME)]
    recent = [change for change in earlier if change.at >= symptom.at - _RECENT]
    causes = _causes(earlier, symptom)
    others = [change for change in recent if not any(_is_part_of(change, cause) for cause in causes)]
    listed = [replace(cause, is_cause=True) for cause in causes]
    listed += _most_telling(others, symptom.nodes)[: _MAX_LISTED - len(causes)]
    return tuple(sorted(listed, key=TIME))


def _causes(changes: Sequence[Change], symptom: Symptom) -> list[Change]:
    """Return the latest change that names the symptom, and the command or package that made that change."""
    quoted = references(symptom.errors)
    names = {*symptom.names, *quoted} - {""}
    candidates = []
    for change in changes:
        if change.during_corotui or change.at < symptom.worked_at:
            continue
        if change.kind is ChangeKind.UNIT and not (symptom.is_running and change.detail == "stopped"):
            continue
        if change.at >= symptom.at - symptom.period:
            is_named = _is_named(change, names, symptom.nodes)
        else:
            is_named = change.kind is ChangeKind.FILE and change.subject in quoted and change.node in symptom.nodes
        if is_named:
            candidates.append(change)
    if not candidates:
        return []
    # An error that names a file or an option points to one change. The name of the resource fits many.
    specific = [change for change in candidates if _is_named(change, quoted, symptom.nodes)]
    latest = (specific or candidates)[-1]
    causes = _with_its_parts(latest, candidates)
    # Moving a resource to a node only exposes what was changed on that node.
    local = [change for change in candidates if _alters_node(change) and not _is_part_of(change, latest)]
    if local and not specific and not _alters_node(latest) and latest.kind is not ChangeKind.UNIT:
        causes = [*_with_its_parts(local[-1], candidates)[:1], *causes]
    return causes


def _alters_node(change: Change) -> bool:
    """True for a change of what is installed on a node, other than the first installation."""
    is_installation = change.kind is ChangeKind.PACKAGE and change.detail.startswith("install")
    is_local = change.kind in _LOCAL_KINDS and change.kind is not ChangeKind.UNIT
    return is_local and not is_installation and not _is_for_cluster(change)


def _is_for_cluster(change: Change) -> bool:
    return change.kind is ChangeKind.COMMAND and _CLUSTER_TOOL.search(change.detail) is not None


def _with_its_parts(change: Change, candidates: Sequence[Change]) -> list[Change]:
    """Return a change, or the command that made it. If the command's values are left out, its effect follows."""
    together = [other for other in candidates if _is_part_of(other, change)]
    first = min(reversed(together), key=lambda other: _PREFERENCE.index(other.kind))
    updates = [other for other in together if other.kind is ChangeKind.CONFIGURATION and other is not first]
    return [first, *updates[-1:]] if "…" in first.detail else [first]


def _is_part_of(change: Change, other: Change) -> bool:
    """True for the same change, and for a command and its immediate effect."""
    is_pair = {change.kind, other.kind} & {ChangeKind.COMMAND, ChangeKind.PACKAGE} and change.kind is not other.kind
    is_close = change.node == other.node and abs(change.at - other.at) <= 2
    return change is other or bool(is_pair and is_close and ChangeKind.LOGIN not in (change.kind, other.kind))


def _is_named(change: Change, names: Collection[str], nodes: Collection[str]) -> bool:
    if change.kind not in _PREFERENCE:
        return False
    words = _WORD.findall(f"{change.subject} {change.detail}")
    if _is_elsewhere(change, nodes):
        names = [name for name in names if _ADDRESS.fullmatch(name)]  # another node can take an address
    is_package = change.kind is ChangeKind.PACKAGE
    return any(refers_to(word, name, is_package=is_package) for name in names for word in words)


def refers_to(word: str, name: str, *, is_package: bool = False) -> bool:
    """True if a word is a name, a path in or above a named directory, or a file or package that belongs to the name."""
    word = _bare(word)
    name = _bare(name)
    if word == name:
        return bool(name)
    if is_package:
        return re.match(rf"(?:lib)?{re.escape(name)}(?![a-z])", word) is not None
    if name.startswith("/"):
        is_above = name.startswith(f"{word}/") and word.count("/") > 1 and word not in _COMMON_PATHS
        return is_above or word.startswith(f"{name}/")
    return word.startswith(_CONFIGURATION_PATHS) and name in map(_bare, word.split("/"))


def _bare(word: str) -> str:
    """Return a word without the suffix of a unit, a configuration file, a directory or a network."""
    return _SUFFIX.sub("", word.rstrip("/"))


def _most_telling(changes: Sequence[Change], nodes: Collection[str]) -> list[Change]:
    """Return the changes, the latest and those on the nodes first. A long series does not displace other kinds."""
    counts: Counter[ChangeKind] = Counter()
    ranked = []
    for change in sorted(changes, key=lambda change: (_is_elsewhere(change, nodes), -change.at)):
        counts[change.kind] += 1
        is_minor = change.kind in (ChangeKind.UNIT, ChangeKind.FILE) and _is_elsewhere(change, nodes)
        ranked.append((max(counts[change.kind], 2) + is_minor, change))
    return [change for _, change in sorted(ranked, key=lambda pair: pair[0])]


def _is_elsewhere(change: Change, nodes: Collection[str]) -> bool:
    """True if a change affects only a node that has no symptom."""
    return change.kind in _LOCAL_KINDS and change.node not in nodes and not _is_for_cluster(change)
