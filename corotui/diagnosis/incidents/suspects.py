"""Select the changes before a symptom, and decide which of them caused it. Pure.

A change is a cause only if it changed the resource, unit, file or address that the symptom is about. It is not enough
that it is recent, or mentions a name.
"""

import re
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import replace
from math import inf

from corotui.classes import dataclass
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind
from corotui.logs.references import COMMON_PATHS, references
from corotui.past.index import TIME
from corotui.patterns import regex
from corotui.stack.pacemaker.values import HOLD_PREFIX

_RECENT = 600.0  # seconds before a symptom in which a change is listed
_JUST_BEFORE = 120.0
_MAX_LISTED = 5
MAX_FILE_AGE = 86400.0  # a daemon reads a broken file only at its next start
_WORD = regex(r"[\w./@:+-]+")
_ADDRESS = regex(r"\d{1,3}(?:\.\d{1,3}){3}")
_SUFFIX = regex(r"\.(?:service|mount|socket)(?:\.d)?$|(?<=\d)/\d{1,3}$|\.conf$")
_CLUSTER_TOOL = regex(r"(?:^|/)(?:pcs|crm|crm_\w+|cibadmin|ha-manager) ")
_PROMOTION_SCORE = regex(r"(?:set|removed) master-\S+")
_NETWORK_TOOLS = (
    *("nft", "nftables", "iptables", "netfilter-persistent", "ufw", "firewalld", "firewall-cmd", "ip", "tc", "ethtool"),
    *("ifdown", "ifreload", "networking", "networkctl", "systemd-networkd", "netplan", "nmcli", "NetworkManager"),
)
_CONFIGURATION_PATHS = ("/etc/", "/usr/lib/ocf/", "/usr/lib/systemd/", "/lib/systemd/", "/run/systemd/")
_FOREIGN_PATHS = ("/etc/logrotate.d/", "/etc/cron", "/etc/logcheck/")  # named after a program that does not read them
_LOCAL_KINDS = (LoggedChangeKind.COMMAND, LoggedChangeKind.PACKAGE, LoggedChangeKind.FILE, LoggedChangeKind.UNIT)
_PREFERENCE = (
    LoggedChangeKind.COMMAND,
    LoggedChangeKind.PACKAGE,
    LoggedChangeKind.CONFIGURATION,
    LoggedChangeKind.FILE,
    LoggedChangeKind.UNIT,
)


@dataclass(frozen=True, slots=True)
class ObservedSymptom:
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
    configuration_period: float = inf
    """A shorter period for changes of Pacemaker's configuration."""
    depends_on_files: bool = True
    """False if a running program has ended. Only a file that its error names can explain that."""
    uses_network: bool = False
    """True if a link or an address was lost, which any tool for the firewall or the interfaces can cause."""
    is_running: bool = False
    """True if something that was running has ended, which the stop of a unit can explain."""
    is_refuted_by_start: bool = False
    """True if a successful start after a change clears that change, although the symptom is not a failed action."""


def changes_before(changes: Sequence[LoggedChange], symptom: ObservedSymptom) -> tuple[LoggedChange, ...]:
    """Return the causes of a symptom and the other recent changes, oldest first. `changes` are in time order."""
    first = bisect_left(changes, symptom.at - MAX_FILE_AGE, key=TIME)
    earlier = changes[first : bisect_right(changes, symptom.at, key=TIME)]
    recent = [change for change in earlier if change.at >= symptom.at - _RECENT]
    causes = _causes(earlier, symptom)
    others = [change for change in recent if not any(_is_part_of(change, cause) for cause in causes)]
    others = [change for change in others if _is_worth_listing(change, symptom)]
    listed = [replace(cause, is_cause=True) for cause in causes]
    listed += _most_telling(others, symptom.nodes)[: _MAX_LISTED - len(causes)]
    return tuple(sorted(listed, key=TIME))


def _is_worth_listing(change: LoggedChange, symptom: ObservedSymptom) -> bool:
    """Files and units change all the time. They are listed only if they are close to the symptom in time and place."""
    if change.during_corotui and _is_installation(change):
        return False  # corotui installs dozens of packages, and its change is listed
    if change.kind is LoggedChangeKind.CONFIGURATION and _PROMOTION_SCORE.fullmatch(change.detail):
        return False  # agents adjust it all the time
    if change.kind in (LoggedChangeKind.PACKAGE, LoggedChangeKind.FILE) and _has_started_since(change, symptom):
        return False
    if change.kind not in (LoggedChangeKind.FILE, LoggedChangeKind.UNIT):
        return True
    is_near = change.at >= symptom.at - _JUST_BEFORE
    return is_near and not change.subject.endswith("/") and not _is_elsewhere(change, symptom.nodes)


def _causes(changes: Sequence[LoggedChange], symptom: ObservedSymptom) -> list[LoggedChange]:
    """Return the latest change that names the symptom, and the command or package that made that change."""
    quoted = references(symptom.errors)
    names = {*symptom.names, *quoted} - {""}
    candidates = []
    for change in changes:
        is_possible = not change.during_corotui and change.at >= symptom.worked_at
        if is_possible and _may_be_cause(change, symptom, names, quoted) and not _has_started_since(change, symptom):
            candidates.append(change)
    if not candidates:
        return []
    # An error that names a file or an option points to one change. The name of the resource fits many.
    specific = [change for change in candidates if _is_named(change, quoted, symptom.nodes)]
    latest = (specific or candidates)[-1]
    causes = _with_its_parts(latest, candidates)
    # Moving a resource to a node only exposes what was changed on that node.
    local = [change for change in candidates if _alters_node(change) and not _is_part_of(change, latest)]
    if local and not specific and not _alters_node(latest) and latest.kind is not LoggedChangeKind.UNIT:
        causes = [*_with_its_parts(local[-1], candidates)[:1], *causes]
    return causes


def _has_started_since(change: LoggedChange, symptom: ObservedSymptom) -> bool:
    """True if the resource or daemon started successfully between a change and its failure."""
    has_failed = symptom.is_running or (symptom.depends_on_files and bool(symptom.errors))
    if not has_failed and not symptom.is_refuted_by_start:
        return False  # a resource can start, and still be on the wrong node because of the change
    nodes = symptom.nodes or {node for _, node in change.next_starts}
    if change.kind in _LOCAL_KINDS and change.node in nodes and not _is_for_cluster(change):
        nodes = (change.node,)
    # The time of a symptom is rounded up, so a start in its last second may be the recovery.
    failed_at = symptom.at - 1
    return any(change.next_starts.get((name, node), inf) < failed_at for name in symptom.names for node in nodes)


def _may_be_cause(
    change: LoggedChange, symptom: ObservedSymptom, names: Collection[str], quoted: Collection[str]
) -> bool:
    is_file = change.kind is LoggedChangeKind.FILE
    if is_file and change.subject in quoted:
        return change.node in symptom.nodes
    if change.at < symptom.at - symptom.period:
        return False
    if change.kind is LoggedChangeKind.CONFIGURATION:
        if change.at < symptom.at - symptom.configuration_period:
            return False
        if HOLD_PREFIX in change.detail:
            return False  # the doctor adds this constraint because of a failure
        if change.subject:
            is_creation = any(event.detail.startswith("added primitive") for event in change.evidence)
            return change.subject in symptom.names and (symptom.depends_on_files or not is_creation)
    if _is_installation(change) and not symptom.depends_on_files:
        return False
    names = set(names) - set(symptom.nodes)
    if symptom.uses_network and _is_named(change, _NETWORK_TOOLS, symptom.nodes) and not is_file:
        return change.kind is not LoggedChangeKind.CONFIGURATION
    if change.kind is LoggedChangeKind.UNIT and not (symptom.is_running and change.detail == "stopped"):
        return False
    return (symptom.depends_on_files or not is_file) and _is_named(change, names, symptom.nodes)


def _alters_node(change: LoggedChange) -> bool:
    """True for a change of what is installed on a node, other than the first installation."""
    is_local = change.kind in _LOCAL_KINDS and change.kind is not LoggedChangeKind.UNIT
    return is_local and not _is_installation(change) and not _is_for_cluster(change)


def _is_installation(change: LoggedChange) -> bool:
    return change.kind is LoggedChangeKind.PACKAGE and change.detail.startswith("install")


def _is_for_cluster(change: LoggedChange) -> bool:
    return change.kind is LoggedChangeKind.COMMAND and _CLUSTER_TOOL.search(change.detail) is not None


def _with_its_parts(change: LoggedChange, candidates: Sequence[LoggedChange]) -> list[LoggedChange]:
    """Return a change, or the command that made it. If the command's values are left out, its effect follows."""
    together = [other for other in candidates if _is_part_of(other, change)]
    first = min(reversed(together), key=lambda other: _PREFERENCE.index(other.kind))
    updates = [other for other in together if other.kind is LoggedChangeKind.CONFIGURATION and other is not first]
    return [first, *updates[-1:]] if "…" in first.detail else [first]


def _is_part_of(change: LoggedChange, other: LoggedChange) -> bool:
    """True for the same change, and for a command and its immediate effect."""
    is_pair = {change.kind, other.kind} & {
        LoggedChangeKind.COMMAND,
        LoggedChangeKind.PACKAGE,
    } and change.kind is not other.kind
    is_close = change.node == other.node and abs(change.at - other.at) <= 2
    return change is other or bool(is_pair and is_close and LoggedChangeKind.LOGIN not in (change.kind, other.kind))


def _is_named(change: LoggedChange, names: Collection[str], nodes: Collection[str]) -> bool:
    if change.kind not in _PREFERENCE:
        return False
    words = _WORD.findall(f"{change.subject} {change.detail}")
    if _is_elsewhere(change, nodes):
        names = [name for name in names if _ADDRESS.fullmatch(name)]  # another node can take an address
    if change.kind is LoggedChangeKind.COMMAND:
        words.append(change.detail.partition(" ")[0].rpartition("/")[2])
    elif change.subject.endswith("/"):  # the time of a directory changes with any of its entries
        names = [name for name in names if not name.startswith(change.subject)]
    is_package = change.kind is LoggedChangeKind.PACKAGE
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
        is_above = name.startswith(f"{word}/") and word.count("/") > 1 and word not in COMMON_PATHS
        return is_above or word.startswith(f"{name}/")
    if word.startswith(_FOREIGN_PATHS):
        return False
    return word.startswith(_CONFIGURATION_PATHS) and name in map(_bare, word.split("/"))


def _bare(word: str) -> str:
    """Return a word without the suffix of a unit, a configuration file, a directory or a network."""
    return _SUFFIX.sub("", word.rstrip("/"))


def _most_telling(changes: Sequence[LoggedChange], nodes: Collection[str]) -> list[LoggedChange]:
    """Return the changes, the latest and those on the nodes first. A long series does not displace other kinds."""
    counts: Counter[LoggedChangeKind] = Counter()
    ranked: dict[tuple[object, ...], tuple[int, LoggedChange]] = {}  # the same change on several nodes is listed once
    for change in sorted(changes, key=lambda change: (_is_elsewhere(change, nodes), -change.at)):
        key = (change.kind, change.subject, change.detail or change.subject or change.node)
        counts[change.kind] += key not in ranked
        is_minor = change.kind in (LoggedChangeKind.UNIT, LoggedChangeKind.FILE) and _is_elsewhere(change, nodes)
        ranked.setdefault(key, (max(counts[change.kind], 2) + is_minor, change))
    return [change for _, change in sorted(ranked.values(), key=lambda pair: pair[0])]


def _is_elsewhere(change: LoggedChange, nodes: Collection[str]) -> bool:
    """True if a change affects only a node that has no symptom."""
    return change.kind in _LOCAL_KINDS and change.node not in nodes and not _is_for_cluster(change)
