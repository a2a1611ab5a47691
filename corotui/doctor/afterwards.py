"""Judges what is known without the nodes as they are now: an archive of `sos report` or `crm report`, or a past moment.

Such evidence is incomplete: it has no second sample and no firewall, and often only one node of several. So nothing is
concluded from what is missing. Layouts: sos/report/plugins/corosync.py (4.x), crmsh/report/collect.py (5.x).
"""

from __future__ import annotations

import lzma
import re
import tarfile
import zlib
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import IO, BinaryIO

from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.limits import bounded_conf
from corotui.cluster.phrasing import format_clock, format_list
from corotui.cluster.text import one_line
from corotui.conf.document import parse
from corotui.conf.version import Version, version_or_none
from corotui.doctor.context import choose_reference, differences, logged_at
from corotui.doctor.diagnose import group_by_cause
from corotui.errors import FileError
from corotui.messages import explain_line
from corotui.messages.explain import LoggedMessage, summarise_log
from corotui.prerequisites.corosync import conf_diagnostics
from corotui.ring.event_kinds import EventKind, EventSource
from corotui.ring.expected import ExpectedRing, names_from_conf
from corotui.ring.history.replay import replay
from corotui.ring.links import LINK_DOWN
from corotui.ring.membership import merge_views
from corotui.ring.model import LoggedLine, NodeView, RingEvent
from corotui.ring.node_report import parse_report
from corotui.ring.query import named_views
from corotui.ring.tools import parse_int
from corotui.ssh.remote_script import OutputSection

_MAX_FILE = 4 << 20
"""How many bytes are read of a file that is no log: `corosync-cmapctl -m stats` of 384 nodes has as many."""
_MAX_LINES = 20_000
"""How many lines of a log are kept, the last ones."""
_MAX_LINE = 600
"""How many characters of such a line are kept."""
_CONF = "conf"
_LOG = "log"
_JOURNAL = "journal"
_NAME = "name"
_PACKAGES = "packages"
SOS_FILES = {
    "etc/corosync/corosync.conf": _CONF,
    "var/log/cluster/corosync.log": _LOG,
    "var/log/corosync/corosync.log": _LOG,
    "sos_commands/logs/journalctl_--no-pager": _JOURNAL,
    "sos_commands/logs/journalctl_--no-pager_--boot": _JOURNAL,
    "sos_commands/logs/journalctl_--no-pager_--catalog_--boot": _JOURNAL,
    "var/log/messages": _JOURNAL,
    "var/log/syslog": _JOURNAL,
    "sos_commands/host/hostname": _NAME,
    "installed-rpms": _PACKAGES,
    "sos_commands/corosync/corosync-quorumtool_-s": "quorumtool",
    "sos_commands/corosync/corosync-cfgtool_-s": "cfgtool",
    "sos_commands/corosync/corosync-cmapctl": "cmap",
    "sos_commands/corosync/corosync-cmapctl_-m_stats": "stats",
    "sos_commands/corosync/corosync-objctl_-a": "objects",
}
"""Path below the top folder of an sos archive -> kind of the file: _CONF …, or a section of the ring script."""
_CRM_FILES = {
    "corosync.conf": _CONF,
    "journal_corosync.log": _LOG,
    "corosync.log": _LOG,
    "ha-log.txt": _JOURNAL,
    "sysinfo.txt": _PACKAGES,
    "corosync_status.txt": "cmap",
}
"""Path below the folder of a node in an archive of crm -> kind of the file, as in SOS_FILES."""
_PACKAGE = re.compile(r"^[^\w\n]{0,16}(?:corosync[-_ ]+|ii +corosync +)(\d{1,3}\.\d{1,3}\.\d{1,3})", re.MULTILINE)


@dataclass(slots=True)
class ArchivedNode:
    """A node in an archive."""

    name: str
    """Its name."""
    conf: bytes | None = None
    """Its corosync.conf."""
    log: tuple[str, ...] = ()
    """Lines of the log that has most about corosync, oldest first. Other logs have the same messages."""
    version: str = ""
    """Version of its package of corosync, "" where the archive does not say."""
    answers: Mapping[str, OutputSection] = field(default_factory=dict)
    """What corosync's tools said, by section of the ring script."""


def is_archive(data: bytes) -> bool:
    """Whether a file is a tar archive, compressed or not."""
    return data.startswith((b"\x1f\x8b", b"BZh", b"\xfd7zXZ\0")) or data[257:262] == b"ustar"


def read_archive(file: BinaryIO, path: str) -> tuple[ArchivedNode, ...]:
    """The nodes in an archive. `path` names it in errors.

    Raises FileError if the archive cannot be read, or has nothing about corosync.
    """
    nodes: dict[str, ArchivedNode] = {}
    try:
        with tarfile.open(fileobj=file, mode="r|*") as archive:
            for member in archive:
                folder, kind = _recognise(member.name)
                content = archive.extractfile(member) if kind and member.isreg() and member.size else None
                if content is not None:
                    node = nodes.setdefault(folder, ArchivedNode(folder.rpartition("/")[2]))
                    if kind in (_LOG, _JOURNAL):
                        node.log = max(node.log, _read_log(content, "" if kind == _LOG else "corosync"), key=len)
                    else:
                        _add(node, kind, content.read(_MAX_FILE))
    except (tarfile.TarError, EOFError, OSError, zlib.error, lzma.LZMAError) as error:
        raise FileError(path, f"the archive cannot be read ({error})") from error
    found = tuple(node for node in nodes.values() if node.conf is not None or node.log or node.answers)
    if not found:
        raise FileError(path, "it holds nothing about corosync; `sos report` and `crm report` write what is understood")
    return found


def _read_log(log: IO[bytes], wanted: str) -> tuple[str, ...]:
    """The last lines of a log that hold the word `wanted`."""
    word = wanted.encode()
    lines = deque((line for line in log if word in line and line.strip()), maxlen=_MAX_LINES)
    return tuple(one_line(line, limit=_MAX_LINE).strip() for line in lines)


def _recognise(name: str) -> tuple[str, str]:
    """The folder of the node to which a path belongs, and the kind of the file; "" for a file that is not needed."""
    top, _, rest = name.removeprefix("./").partition("/")
    if rest in SOS_FILES:
        return top, SOS_FILES[rest]
    node, _, file = rest.partition("/")
    return f"{top}/{node}", _CRM_FILES.get(file, "")


def _add(node: ArchivedNode, kind: str, data: bytes) -> None:
    if kind == _CONF:
        node.conf = bounded_conf(data)[0]
        return
    text = data.decode("utf-8", "replace")
    if kind == _NAME:
        node.name = one_line(text.strip(), limit=64).partition(".")[0] or node.name
    elif kind == _PACKAGES:
        match = _PACKAGE.search(text)
        node.version = match[1] if match else ""
    else:
        node.answers = {**node.answers, kind: OutputSection(text, 0)}


_OF_RING = ("daemon-stopped", "majority-lost", LINK_DOWN)
"""Codes of findings about the ring that are certain even if the archive lacks some nodes."""
_MOST = 20
"""How many messages of a node's log become findings, the last ones."""


def judge_archive(nodes: Sequence[ArchivedNode]) -> tuple[Finding, ...]:
    """What is wrong with these nodes, errors first."""
    findings = _ring(nodes)
    for node in nodes:
        findings += _conf(node)
    findings += _conf_differences(nodes)
    for node in nodes:
        findings += [logged_finding(node.name, message) for message in summarise_log(node.log).trouble[-_MOST:]]
    return tuple(group_by_cause(sorted(findings, key=lambda finding: finding.severity.rank)))


def _release(node: ArchivedNode) -> Version | None:
    """The release of a node's package of corosync, else the release that its log names at the last start."""
    if node.version:
        return version_or_none(node.version)
    for line in reversed(node.log):
        found = explain_line(line, lambda message: message.key == "starting-up")
        if found is not None and (version := version_or_none(found.values.get("version", "").strip("(')"))):
            return version
    return None


def _ring(nodes: Sequence[ArchivedNode]) -> list[Finding]:
    """What is wrong with the ring, by the output of corosync's tools on these nodes. Other nodes are not judged."""
    names = {number: name for node in nodes for number, name in names_from_conf(node.conf).items()}
    asked = [parse_report(node.name, node.answers, 0.0) for node in nodes if "quorumtool" in node.answers]
    ring = merge_views(named_views(asked, names), ExpectedRing(tuple(names.values())))
    return [finding for finding in ring.findings if finding.code in _OF_RING] if asked else []


def _conf(node: ArchivedNode) -> Iterator[Finding]:
    """What `corotui conf check` says of a node's file, if the release of its corosync is known."""
    release = _release(node)
    if node.conf is None or release is None:
        return
    for finding in conf_diagnostics(parse(node.conf), release, {}):
        if finding.severity in (Severity.ERROR, Severity.WARNING):
            yield replace(finding, node=node.name)


def _conf_differences(nodes: Sequence[ArchivedNode]) -> Iterator[Finding]:
    files: Mapping[str, bytes] = {node.name: node.conf for node in nodes if node.conf is not None}
    release = next((found for node in nodes if (found := _release(node)) is not None), None)
    if len(files) < 2 or release is None:
        return
    reference, holders = choose_reference(None, files, (), release)
    for name, conf in files.items():
        changes = differences(conf, reference, release) if reference is not None else ()
        if changes:
            yield Finding(
                Severity.WARNING,
                "conf-differs",
                f"{name} has another corosync.conf than {format_list(holders, most=3)}.",
                node=name,
                evidence=tuple(Evidence(change.phrase, name, "corosync.conf") for change in changes[:4]),
            )


def logged_finding(node: str, logged: LoggedMessage) -> Finding:
    """The finding for a message of a node's log. The trouble may be over, so it is never an error."""
    message = logged.explanation.message
    times = f", {logged.count:,} times" if logged.count > 1 else ""
    often = f"Often: {'; '.join(message.causes)}." if message.causes else ""
    look = f"Next: {'; '.join(message.next_steps)}." if message.next_steps else ""
    return Finding(
        Severity.WARNING,
        message.key,
        message.means,
        node=node,
        why=" ".join(filter(None, (often, look))),
        evidence=(Evidence(logged.line, node, f"log{times}"),),
        certain=False,
    )


BEFORE = 300.0
"""Seconds before a past moment that are examined."""
AFTER = 120.0
"""Seconds after it that are examined."""
_MOST_PAST = 6
"""How many messages of each node become findings, those that name a cause first."""
_ENDS = frozenset({"shut-down-by-sysadmin", "shut-down-by-signal"})
"""Messages of an orderly end. They are no failure, but they explain why a node left."""
_FOLLOWS = frozenset(
    {"quorum-lost", "link-down", "token-late", "processor-failed", "leave-unheard", "no-active-links", "link-not-taken"}
)
"""Messages that tell of a loss, and not of its cause."""


def judge_past(
    at: float, events: Sequence[RingEvent], logs: Mapping[str, Sequence[str]], names: Mapping[int, str] | None = None
) -> tuple[Finding, ...]:
    """Returns the change for the worse that is nearest to `at`, then messages in the nodes' logs that may explain it.

    `events`: the changes of the ring from BEFORE to AFTER that moment, oldest first. If none of them is a loss, losses
    are taken from the logs. `logs`: node -> its lines of that time. `names`: node id -> name.
    """
    bad = [*filter(_is_loss, events)] or [*filter(_is_loss, _replayed(logs, names or {}))]
    findings: list[Finding] = []
    if bad:
        nearest = min(bad, key=lambda event: abs(event.at - at))
        around = sorted(bad, key=lambda event: (event.node != nearest.node, abs(event.at - nearest.at)))[:8]
        findings.append(
            Finding(
                Severity.INFO if nearest.severity is Severity.INFO else Severity.WARNING,
                "ring-changed",
                f"{nearest.text}, {format_clock(nearest.at)}.",
                node=nearest.node,
                why=f"{nearest.detail[0].upper()}{nearest.detail[1:]}." if nearest.detail else "",
                evidence=tuple(
                    Evidence(f"{format_clock(event.at)} {event.text}", event.node, _source(event))
                    for event in sorted(around, key=lambda event: event.at)
                ),
            )
        )
    said = [
        (logged, _finding(node, logged))
        for node, lines in logs.items()
        for logged in sorted([*summarise_log(lines).trouble, *_end(node, lines, names or {})], key=_rank)[:_MOST_PAST]
    ]
    return (*findings, *group_by_cause([finding for _, finding in sorted(said, key=lambda pair: _rank(pair[0]))]))


def _is_loss(event: RingEvent) -> bool:
    return event.severity in (Severity.ERROR, Severity.WARNING) or event.kind is EventKind.NODE_LEFT


def _source(event: RingEvent) -> str:
    return "journal" if event.source is EventSource.JOURNAL else "history"


def _replayed(logs: Mapping[str, Sequence[str]], names: Mapping[int, str]) -> Sequence[RingEvent]:
    """How the ring changed by the nodes' logs, in the words of the history. The ring is assumed to begin whole."""
    members = tuple(names.values())
    views = [
        NodeView(name, True, 0.0, running=True, node_id=number, quorate=True, members=members, token_losses=0)
        for number, name in names.items()
    ]
    expected = ExpectedRing(members, names)
    lines = {node: [LoggedLine(logged_at(line), node, line) for line in each] for node, each in logs.items()}
    return replay(merge_views(views, expected), lines, expected, float("inf"))[0]


def _end(node: str, lines: Sequence[str], names: Mapping[int, str]) -> list[LoggedMessage]:
    """The last message that the node's own daemon was told to end. All nodes log such a message of one node."""
    for line in reversed(lines):
        found = explain_line(line, lambda message: message.key in _ENDS)
        if found is not None and node == names.get(parse_int(found.values.get("node")) or 0, node):
            return [LoggedMessage(found, line.strip(), 1)]
    return []


def _finding(node: str, logged: LoggedMessage) -> Finding:
    found = logged_finding(node, logged)
    return replace(found, severity=Severity.INFO) if logged.explanation.message.key in _ENDS else found


def _rank(logged: LoggedMessage) -> tuple[bool, bool, bool, bool]:
    """Sorts messages: those that name a cause first, those that only follow from other messages last."""
    message = logged.explanation.message
    return message.key in _FOLLOWS, not message.is_telling, not message.findings, message.severity != "error"
