"""Parse the output of the script that queries corosync on a node, and convert it to a NodeView."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic, has_read
from corotui.cluster.limits import MAX_LINES
from corotui.cluster.text import one_line, parse_int
from corotui.conf.constants import MAX_LINKS, MAX_NODES
from corotui.conf.document import running_nodes
from corotui.monitor import tools
from corotui.monitor.changes.record import SECTION, parse_node_changes
from corotui.monitor.expected import nodeid_from_ipv4
from corotui.monitor.model import DeviceView, ErrorReason, LinkView, NodeView
from corotui.past.ring.model import NodeLoad
from corotui.patterns import regex
from corotui.ssh.remote_script import MISSING_SECTION, OutputSection, describe_limits, text_seen
from corotui.ssh.shell import TIMEOUT_EXIT_CODE
from corotui.ssh.tool_reports import error_line
from corotui.stack.facts.pmxcfs import parse_pmxcfs

NO_PROVIDER = "NoProvider"
"""A flag added by corotui, not by corosync: no quorum provider is configured, so corosync does not compute quorum."""
_MAX_ERROR_LENGTH = 400  # characters of unparsable output that are kept in an error

_VERSION = regex(r"version '([^']{1,40})'")
_STAT = regex(r"^stats\.knet\.node(\d{1,10})\.link(\d{1,2})\.(\w+)$")
_RING_OPTION = regex(r"^totem\.interface\.\w+=", re.MULTILINE)
_MEMBER_ADDRESS = regex(r"^totem\.interface\.member\.memberaddr=(.+)$", re.MULTILINE)
_COUNTERS = ("stats.srp.", "runtime.totem.pg.mrp.srp.")
KnetCounters = Mapping[tuple[int, int], Mapping[str, int]]
"""knet's counters by name (such as "rx_ping_packets"), for each pair of peer node ID and link number."""

ERROR_TEXTS = {
    ErrorReason.NOT_RUNNING: "corosync is not running",
    ErrorReason.BUSY: "corosync is busy (CS_ERR_TRY_AGAIN)",
    ErrorReason.NO_ACCESS: "corosync gives this user no access (CS_ERR_ACCESS)",
    ErrorReason.NO_SPACE: "corosync cannot answer, /dev/shm is full (CS_ERR_NO_SPACE)",
}
_ERROR_CODES = {"CS_ERR_LIBRARY": 2, "CS_ERR_TRY_AGAIN": 6, "CS_ERR_ACCESS": 11, "CS_ERR_NO_SPACE": 15}
OWN_GAPS: Mapping[str, Topic | None] = dict.fromkeys(("cmap", "objects", "cfgtool", "quorumtool"))
"""The sections of corosync's tools. Only their output shows whether the daemon has failed, or the tool."""
_SKIPPED = 125
_TOOL_HANGS = 126  # see `ask` in ssh/functions/tools.sh
_TOOL_FAILURES = {0: FailureKind.SILENT, _TOOL_HANGS: FailureKind.TIMED_OUT, 127: FailureKind.MISSING}
_REASONS = {2: ErrorReason.NOT_RUNNING, 6: ErrorReason.BUSY, 11: ErrorReason.NO_ACCESS, 15: ErrorReason.NO_SPACE}
"""The meaning of corosync's error codes (cs_error_t)."""


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The parsed output of corosync's tools on one node. Nodes are identified by ID, not by name."""

    node: str
    """Name of the node that was queried."""
    taken_at: float
    """The time of the node's response, in Unix seconds by this machine's clock."""
    sections: Mapping[str, OutputSection]
    """The raw output of corosync's tools, by section name."""
    cmap: Mapping[str, str]
    """The contents of corosync's configuration map (cmap), or of the object database in corosync 1.4."""
    stats: Mapping[str, str]
    """The corosync statistics that corotui uses, by key."""
    status: tools.CfgtoolStatus | None
    """Output of `corosync-cfgtool -s`, or None. The command is skipped if the statistics include the link states."""
    quorum: tools.QuorumStatus | None
    """Output of `corosync-quorumtool -s`; None if it did not run."""
    left_out: tuple[str, ...] = ()
    """One message for each command whose output exceeded a size limit."""
    gaps: tuple[QueryGap, ...] = ()
    """What the tools could not read, although the daemon did not refuse it."""
    late_token: tuple[float, float] | None = None
    """The time and length of the last long token delay, as in `NodeView.late_token`."""
    clock_jump: tuple[float, float] | None = None
    """The time and size of the last jump of the node's clock, as in `NodeView.clock_jump`."""
    load: NodeLoad | None = None
    is_outdated: bool = False
    """Whether the node has signaled a change whose details have not been fetched yet."""
    is_routine: bool = False
    """Whether the report only repeats the previous one, with newer measurements."""

    @property
    def node_id(self) -> int | None:
        """The node ID that the node reports; None if it reports none."""
        reported = (
            self.quorum and self.quorum.node_id,
            tools.local_node_id(self.cmap),
            self.status and self.status.node_id,
        )
        return next((node_id for node_id in reported if isinstance(node_id, int)), None)

    @property
    def has_result(self) -> bool:
        """True if the daemon has answered at least one tool."""
        return bool(self.cmap) or self.quorum is not None or self.status is not None

    @property
    def is_rejected(self) -> bool:
        """True if the daemon runs and listens, although its tools report that they cannot connect."""
        if self.has_result or "listening" not in self.sections:
            return False
        has_own_reason = _explain_failure(self)[0] not in (ErrorReason.NOT_RUNNING, ErrorReason.OTHER)
        return _has_daemons_error(self) and not has_own_reason


def parse_report(node: str, sections: Mapping[str, OutputSection], taken_at: float) -> NodeReport:
    """Parse a node's script output into a report. Never raises; unparsable output is kept in `sections`."""
    text = partial(text_seen, sections)
    values = tools.parse_map(text("cmap")) if "cmap" in sections else tools.parse_objects(text("objects"))
    stats = tools.parse_map(text("stats"))
    # A part of this output looks valid, but has fewer members, votes or flags.
    is_cut_off = sections.get("quorumtool", MISSING_SECTION).is_cut_off
    quorum = None if is_cut_off else tools.parse_quorum(text("quorumtool"))
    counts = [
        ("corosync-quorumtool", "members", len(quorum.members) if quorum else 0, MAX_NODES),
        ("corosync-cmapctl", "members", len(tools.member_ids(values)), MAX_NODES),
        ("corosync-cmapctl -m stats", "links", len(knet_counters(stats)), MAX_NODES * MAX_LINKS),
        *((f"section {name}", "lines", _count_lines(section.text), MAX_LINES) for name, section in sections.items()),
    ]
    exceeded = [
        f"the output of {source} has {count:,} {unit}, which exceeds the limit of {limit:,}"
        for source, unit, count, limit in counts
        if count > limit
    ]
    report = NodeReport(
        node=node,
        taken_at=taken_at,
        sections=sections,
        cmap=values,
        stats=stats,
        status=tools.parse_links(text("cfgtool")),
        quorum=quorum,
        left_out=(*describe_limits(sections)[1], *exceeded),
    )
    return replace(report, gaps=tuple(_tool_gaps(report)))


def _tool_gaps(report: NodeReport) -> Iterator[QueryGap]:
    """Yield a gap for each tool that has neither printed a result nor passed on an error of the daemon."""
    sections = report.sections
    asked = [sections[name] for name in OWN_GAPS if name in sections]
    if all(section.exit_code == 127 and not section.failures for section in asked):
        return  # the package is not installed
    has_provider = not report.cmap or "quorum.provider" in report.cmap
    for name, tool, topic, has_result in (
        ("cmap", "corosync-cmapctl", Topic.SETTINGS, bool(report.cmap)),
        ("objects", "corosync-objctl", Topic.SETTINGS, bool(report.cmap)),
        ("cfgtool", "corosync-cfgtool", Topic.LINKS, report.status is not None),
        ("quorumtool", "corosync-quorumtool", Topic.QUORUM, report.quorum is not None or not has_provider),
    ):
        section = sections.get(name)
        if section is None or has_result or section.exit_code in (None, _SKIPPED, TIMEOUT_EXIT_CODE):
            continue
        if _is_daemons_error(section.text):
            continue
        kind = _TOOL_FAILURES.get(section.exit_code, FailureKind.FAILED)
        error = "" if kind is FailureKind.TIMED_OUT else error_line(section.text, tool)
        if error:
            kind = FailureKind.FAILED
        yield QueryGap(report.node, topic, ToolFailure(tool, kind, section.exit_code, error))


def _is_daemons_error(text: str) -> bool:
    return error_code(text) is not None or "initialize" in text or "initialise" in text


def _has_daemons_error(report: NodeReport) -> bool:
    return any(_is_daemons_error(section.text) for name, section in report.sections.items() if name in OWN_GAPS)


def _count_lines(text: str) -> int:
    return text.removesuffix("\n").count("\n") + 1


def knet_counters(stats: Mapping[str, str]) -> KnetCounters:
    """Return knet's link statistics; empty for other transports and older releases."""
    table: dict[tuple[int, int], dict[str, int]] = {}
    for key, value in stats.items():
        if match := _STAT.match(key):
            table.setdefault((int(match[1]), int(match[2])), {})[match[3]] = parse_int(value) or 0
    for counters in table.values():
        # knet counts a ping twice if it has to retry the send (1.25). That happens after a ping to a node without
        # corosync, because the kernel reports the refusal on the next send, even if that send is to another node.
        if retries := counters.pop("tx_ping_retries", 0):
            counters["tx_ping_packets"] = max(0, counters.get("tx_ping_packets", 0) - retries)
    return table


def make_view(report: NodeReport, names: Mapping[int, str]) -> NodeView:
    """Return the view of a node that responded. IDs that are not in `names` are looked up in the running nodelist."""
    queries = {name: section for name, section in report.sections.items() if _waits_for_daemon(name, section)}
    hung_tools = describe_limits(queries or report.sections)[0]  # empty if the script ended early
    responded = report.has_result
    running_names = {node.nodeid: node.label for node in running_nodes(report.cmap, ()) if node.nodeid is not None}
    addresses = tools.member_addresses(report.cmap) if "objects" in report.sections else {}
    known = {**running_names, **_with_running_ids(names, addresses)}
    if report.node_id is not None:
        known[report.node_id] = report.node  # the name of the queried node overrides the name in its file
    quorum = report.quorum or tools.QuorumStatus()
    ids = tuple(member.node_id for member in quorum.members) or tools.member_ids(report.cmap)
    flags, quorate = _quorate(report, quorum, ids, known)
    # Without the daemon, `ask` prints an error of its own for each tool.
    has_only_gaps = not has_read(report.gaps, Topic.QUORUM) and not _has_daemons_error(report)
    reason: ErrorReason | None
    if hung_tools:
        reason = ErrorReason.TIMEOUT
        error = "; ".join(hung_tools)
    elif cut_off := [name for name, section in report.sections.items() if section.is_cut_off]:
        reason = ErrorReason.OTHER
        error = f"the output of `{cut_off[0]}` was cut off"
    elif responded or has_only_gaps:
        error = _explain_missing_quorum(report, flags)
        reason = ErrorReason.OTHER if error else None
    elif report.is_rejected:
        reason = ErrorReason.OTHER
        error = _first_answer(report)
    else:
        reason, error = _explain_failure(report)
    # Only a running daemon returns these. The tools of 1.4 also say "try again" without one, but `ask` then skips them.
    refuses = report.is_rejected or reason in (ErrorReason.NO_ACCESS, ErrorReason.NO_SPACE, ErrorReason.BUSY)
    # Node IDs in 1.4 are not meaningful to users, so its members are shown by address.
    named = {**{member: addresses.get(member, [str(member)])[0] for member in ids}, **known}
    version = _VERSION.search(text_seen(report.sections, "version"))
    return NodeView(
        name=report.node,
        reachable=True,
        taken_at=report.taken_at,
        corosync_version=version[1] if version else "",
        running=responded or bool(hung_tools) or refuses or has_only_gaps,
        hung=bool(hung_tools) or reason is ErrorReason.BUSY or report.is_rejected,
        node_id=report.node_id,
        ring_id=quorum.ring_id,
        quorate=quorate,
        members=tuple(named[member] for member in ids),
        links=_links(report, named, ids) if responded else (),
        votes=quorum.votes,
        expected_votes=quorum.expected_votes,
        total_votes=quorum.total_votes,
        quorum=quorum.quorum,
        flags=flags,
        retransmits=counter(report, "mcast_retx"),
        token_losses=counter(report, "operational_token_lost"),
        left_out=report.left_out,
        error=error,
        error_reason=reason,
        rings_formed=counter(report, "operational_entered"),
        join_counts=tools.join_counts(report.cmap, ids),
        device=_device(report, quorum, named),
        pmxcfs=parse_pmxcfs(text_seen(report.sections, "pmxcfs")),
        settings=report.cmap if report.sections.get("cmap", MISSING_SECTION).is_complete else {},
        last_pause=tools.last_pause(report.stats),
        late_token=report.late_token,
        clock_jump=report.clock_jump,
        load=report.load,
        has_pacemaker="pacemaker" in report.sections,
        changes=parse_node_changes(report.node, text_seen(report.sections, SECTION)),
        is_outdated=report.is_outdated,
        gaps=report.gaps,
    )


def _waits_for_daemon(name: str, section: OutputSection) -> bool:
    """True if a timeout in this section would show that corosync does not respond."""
    return name in (*OWN_GAPS, "stats") and section.exit_code != _TOOL_HANGS and not section.failures


def _with_running_ids(names: Mapping[int, str], addresses: Mapping[int, Sequence[str]]) -> dict[int, str]:
    """Return `names` with the IDs that corosync 1.4 uses. `addresses` has the addresses of each running ID.

    The ID of a node that did not respond is derived from its SSH address, which may be on ring 1 instead of ring 0.
    """
    running_ids = {nodeid_from_ipv4(address): node_id for node_id, own in addresses.items() for address in own}
    return {running_ids.get(node_id, node_id): name for node_id, name in names.items()}


def _device(report: NodeReport, quorum: tools.QuorumStatus, names: Mapping[int, str]) -> DeviceView | None:
    """Return the quorum device's state, from the running configuration and from votequorum."""
    if "quorum.device.model" not in report.cmap and quorum.device_votes is None:
        return None
    own = next((member for member in quorum.members if member.local), None)
    states = own.device.split(",") if own is not None and "," in own.device else []
    peers = [member for member in quorum.members if not member.local and member.node_id in names]
    silent_peers = [peer for peer in peers if peer.device and "V" not in peer.device.split(",")]
    return DeviceView(
        host=report.cmap.get("quorum.device.net.host", ""),
        algorithm=report.cmap.get("quorum.device.net.algorithm", "ffsplit"),
        registered=bool(states),
        alive="A" in states,
        votes_here="V" in states,
        votes=quorum.device_votes,
        peers_without_vote=tuple(names[peer.node_id] for peer in silent_peers),
    )


def _quorate(
    report: NodeReport, quorum: tools.QuorumStatus, ids: tuple[int, ...], known: Mapping[int, str]
) -> tuple[tuple[str, ...], bool]:
    """Return the votequorum flags and whether the node has quorum.

    Without a quorum provider, the node counts as quorate if a majority of the nodes are members.
    """
    provider = report.cmap.get("quorum.provider", quorum.provider)
    if not provider and report.cmap and not quorum.flags:
        return (*quorum.flags, NO_PROVIDER), 2 * len(ids) > max(len(known), _member_blocks(report), 1)
    return quorum.flags, quorum.quorate is True


def _member_blocks(report: NodeReport) -> int:
    """Return the number of nodes in a corosync 1.4 cluster, which has no nodelist.

    Each ring lists every node, with another address. All member addresses have the same key in the object database,
    so they are counted in the raw output. corosync-objctl prints the options of a ring before its members.
    """
    rings = _RING_OPTION.split(text_seen(report.sections, "objects"))
    return max(len(set(_MEMBER_ADDRESS.findall(ring))) for ring in rings)


def _links(report: NodeReport, named: Mapping[int, str], ids: tuple[int, ...]) -> tuple[LinkView, ...]:
    """Return the links to all peers. For knet they come from its statistics.

    Other transports have no per-peer state, and cfgtool always prints "connected" for them (3.1.7). Their links count
    as connected if the peer is a member and the redundant ring (2.x) is not marked as faulty. No links are returned if
    the output exceeded a size limit, because working links would appear to be down.

    A link that is in the running nodelist but not in knet is returned as neither enabled nor connected.
    """
    if report.left_out or not (knet_counters(report.stats) or has_read(report.gaps, Topic.LINKS) or report.status):
        return ()
    own = report.node_id
    table = knet_counters(report.stats)
    if table or (report.status and (report.cmap.get("totem.transport") or report.status.transport) == "knet"):
        links = {
            (link, node.nodeid): LinkView(link, named.get(node.nodeid, node.label), connected=False, enabled=False)
            for node in running_nodes(report.cmap, ())
            for link in node.addresses
            if node.nodeid is not None
        }
        links |= {
            (link, peer): _knet_link(link, named.get(peer, str(peer)), counts) for (peer, link), counts in table.items()
        }
        for link, states in report.status.links.items() if report.status and not table else ():
            for peer, state in states.items():
                name = named.get(peer, str(peer))
                is_enabled = "not enabled" not in state
                links[link, peer] = LinkView(link, name, state.startswith("connected"), is_enabled)
        return tuple(links[ends] for ends in sorted(links) if ends[1] != own)
    faulty = report.status.faulty if report.status else {}
    peers = sorted(({*named, *ids}) - {own})
    return tuple(
        LinkView(link, named.get(peer, str(peer)), peer in ids and not faulty.get(link))
        for link in sorted(faulty) or [0]
        for peer in peers
    )


def _knet_link(link: int, peer: str, stats: Mapping[str, int]) -> LinkView:
    connected = bool(stats.get("connected"))
    return LinkView(
        link=link,
        peer=peer,
        connected=connected,
        enabled=bool(stats.get("enabled", 1)),
        latency=stats.get("latency_ave") if connected else None,  # a link that is down keeps the last value
        loss=stats.get("loss") if connected else None,
        mtu=stats.get("mtu"),
        down_count=_down_count(stats, connected),
    )


def _down_count(stats: Mapping[str, int], connected: bool) -> int | None:
    """Return how often the link went down after it had been up.

    knet also counts the state before the first connection (corosync 3.1.7, kronosnet 1.25: down_count 1, up_count 1 on
    a new link).
    """
    ups = stats.get("up_count")
    return stats.get("down_count") if ups is None else max(0, ups - connected)


def counter(report: NodeReport, name: str) -> int | None:
    """Return a totem counter, whose key depends on the release; None if the node does not report it."""
    values = (parse_int(source.get(prefix + name)) for prefix in _COUNTERS for source in (report.stats, report.cmap))
    return next((value for value in values if value is not None), None)


def error_code(text: str) -> int | None:
    """Return the cs_error_t code in a tool's output (2 library, 6 try again, 11 access, 15 space), or None."""
    if named := next((code for name, code in _ERROR_CODES.items() if name in text), None):
        return named
    match = re.search(r"(?:API error|library. Error) (\d{1,3})\b", text)
    return int(match[1]) if match else None


def _explain_failure(report: NodeReport) -> tuple[ErrorReason, str]:
    """Return the reason and the message for a report in which no corosync tool returned a result."""
    outputs = [report.sections.get(name, MISSING_SECTION) for name in ("cmap", "objects", "cfgtool", "quorumtool")]
    if all(section.exit_code in (127, None) and not section.text for section in outputs):
        if report.sections.get("version", MISSING_SECTION).exit_code == 127:
            return ErrorReason.NOT_INSTALLED, "corosync is not installed"
        return ErrorReason.NOT_INSTALLED, "corosync's tools are not installed"
    for section in outputs:
        code = error_code(section.text)
        if code is None:
            continue
        reason = _REASONS.get(code)
        if reason is None:
            return ErrorReason.OTHER, f"corosync's tools failed with error {code}"
        return reason, ERROR_TEXTS[reason]
    answer = _first_answer(report)
    if _is_daemons_error(answer):
        return ErrorReason.NOT_RUNNING, ERROR_TEXTS[ErrorReason.NOT_RUNNING]
    return ErrorReason.OTHER, answer or "corosync's tools printed nothing"


def _first_answer(report: NodeReport) -> str:
    """Return the output of the first tool that has printed anything, as one line."""
    for name in OWN_GAPS:
        if text := report.sections.get(name, MISSING_SECTION).text.strip():
            return one_line(text, limit=_MAX_ERROR_LENGTH)
    return ""


def _explain_missing_quorum(report: NodeReport, flags: tuple[str, ...]) -> str:
    section = report.sections.get("quorumtool", MISSING_SECTION)
    if report.quorum is not None or section.exit_code == 127 or NO_PROVIDER in flags:
        return ""
    if section.exit_code != 0 and not _is_daemons_error(section.text):  # that is a gap, and no state of the node
        return ""
    return one_line(section.text.strip(), limit=_MAX_ERROR_LENGTH)
