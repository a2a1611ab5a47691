"""Judges the evidence of all nodes by the table of causes: returns findings, the most important first. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from corotui.cluster.finding import (
    ANSWER_UNUSABLE,
    PACKET_LOSS,
    SETTLING,
    TOOL_HUNG,
    UNEXPLAINED,
    Evidence,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list
from corotui.doctor.causes import daemon, files, general_checks, network, packets, quorum
from corotui.doctor.context import DiagnosisContext, addresses_of, concerned
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.traffic import had_trouble
from corotui.messages import start_reasons
from corotui.ring.links import LINK_DOWN, LINK_MISSING
from corotui.ring.membership import SEPARATE_RINGS, SPLIT_BRAIN

_MAX_EVIDENCE = 8
_ABOUT_PACKETS = frozenset({"silent-drop", LINK_DOWN, "path-mtu-small", PACKET_LOSS})
_WITHOUT_CAUSE = frozenset({SETTLING, UNEXPLAINED})
_GRAVE = (Severity.ERROR, Severity.WARNING)
_FRESH = 60.0
"""Seconds for which the result of a probe counts as the present state."""
_OVER = 600.0
"""Seconds after which the result of a probe is no evidence any more."""
_EVERYTHING = "*"
"""Stands for all codes in `KnownCause.explains`."""

ClusterCheck = Callable[[DiagnosisContext], Iterable[Finding]]
NodeCheck = Callable[[DiagnosisContext, NodeEvidence], Iterable[Finding]]


@dataclass(frozen=True, slots=True)
class KnownCause:
    """A row of the table of causes."""

    check: ClusterCheck
    """Yields a finding for each occurrence of the cause."""
    explains: Collection[str] = ()
    """Codes of the effects of this cause on the same nodes. An effect is no finding of its own beside its cause."""
    explains_everywhere: Collection[str] = ()
    """Codes of the effects of this cause on any node."""


def _per_node(check: NodeCheck, applies_to: Callable[[NodeEvidence], bool]) -> ClusterCheck:
    """Return a check that runs `check` on every node that `applies_to` selects, and sets the node of its findings."""

    def check_nodes(context: DiagnosisContext) -> Iterator[Finding]:
        for node in filter(applies_to, context.nodes):
            for finding in check(context, node):
                yield replace(finding, node=node.name)

    return check_nodes


def _refuses(*reasons: str) -> NodeCheck:
    return partial(daemon.refuses_to_start, reasons=reasons)


_CAUSES: tuple[KnownCause, ...] = (
    # What keeps corosync from its start.
    KnownCause(_per_node(daemon.service_unusable, lambda node: node.is_down)),
    KnownCause(_per_node(_refuses(start_reasons.NAME), lambda node: node.reachable)),
    # What `corotui check` knows, too.
    KnownCause(
        general_checks.on_links,
        explains=(LINK_DOWN, "route-wrong", "address-twice"),
        explains_everywhere=(LINK_MISSING,),
    ),
    KnownCause(
        general_checks.port_held,
        explains=(LINK_DOWN, "daemon-stopped", "restarts"),
        explains_everywhere=(LINK_MISSING,),
    ),
    KnownCause(general_checks.disk_full, explains=(start_reasons.STATE,)),
    KnownCause(general_checks.hangs_by_mtu, explains=("daemon-hung",)),
    KnownCause(partial(general_checks.beside_links, severity=Severity.ERROR)),
    KnownCause(
        network.answered_by_another, explains=(LINK_DOWN, "silent-drop"), explains_everywhere=(SETTLING, PACKET_LOSS)
    ),
    # The daemon of a node.
    KnownCause(_per_node(daemon.unreachable, lambda node: not node.reachable)),
    KnownCause(_per_node(daemon.not_installed, lambda node: node.is_down), explains=(_EVERYTHING,)),
    # While a machine boots, its network and its names may not be there yet, which is no fault.
    KnownCause(_per_node(daemon.service_changes, lambda node: node.is_waiting), explains=(_EVERYTHING,)),
    KnownCause(_per_node(daemon.service_changes, lambda node: node.is_changing)),
    KnownCause(
        _per_node(daemon.without_descriptors, lambda node: node.view.hung),
        explains=(TOOL_HUNG, daemon.SLOW_NODE, "daemon-hung"),
    ),
    KnownCause(_per_node(daemon.too_slow, lambda node: node.view.hung), explains=(TOOL_HUNG,)),
    KnownCause(_per_node(daemon.hung, lambda node: node.view.hung), explains=(TOOL_HUNG,)),
    KnownCause(_per_node(daemon.beside_service, lambda node: node.reachable)),
    KnownCause(
        files.encryption_enforced,
        explains=(LINK_DOWN, PACKET_LOSS, "silent-drop", start_reasons.CONF, start_reasons.AUTHKEY),
        explains_everywhere=("corosync-versions-differ",),
    ),
    KnownCause(_per_node(_refuses(*daemon.CONF_REASONS), lambda node: node.reachable), explains=("conf-differs",)),
    KnownCause(_per_node(_refuses(start_reasons.LIBRARY), lambda node: node.reachable), explains=("corosync-broken",)),
    KnownCause(_per_node(_refuses(start_reasons.STATE), lambda node: node.reachable), explains=("disk-read-only",)),
    KnownCause(_per_node(_refuses(start_reasons.AUTHKEY), lambda node: node.reachable), explains=("authkey-differs",)),
    KnownCause(_per_node(_refuses(start_reasons.LOG), lambda node: node.reachable)),
    # The network of a node.
    KnownCause(network.silent_ring, explains_everywhere=("daemon-hung",)),
    KnownCause(
        _per_node(network.address_gone, lambda node: bool(node.facts.interfaces)),
        explains=(LINK_DOWN,),
        explains_everywhere=("name-wrong",),
    ),
    KnownCause(_per_node(network.address_misplaced, lambda node: node.reachable), explains=(LINK_DOWN,)),
    KnownCause(_per_node(network.route_missing, lambda node: bool(node.routes)), explains=(LINK_DOWN,)),
    KnownCause(_per_node(network.way_wrong, lambda node: bool(node.ways)), explains=(LINK_DOWN,)),
    KnownCause(_per_node(network.translated, lambda node: bool(node.facts.firewalls)), explains=(LINK_DOWN,)),
    KnownCause(
        _per_node(network.queue_drops, lambda node: bool(node.queues)),
        explains=(LINK_DOWN, PACKET_LOSS, "silent-drop", SETTLING, "link-flaps", "daemon-hung"),
    ),
    KnownCause(network.firewall_closed, explains=(LINK_DOWN,)),
    KnownCause(network.firewall_rules, explains=(LINK_DOWN,)),
    # The files of a node, and what may only follow from them.
    KnownCause(_per_node(files.not_configured, lambda node: node.reachable)),
    KnownCause(files.authkey_wrong),
    KnownCause(_per_node(files.conf_missing, lambda node: node.has_whole_facts)),
    KnownCause(partial(files.conf_differs, splits_ring=True), explains=(LINK_DOWN, "qdevice-not-running")),
    KnownCause(partial(files.conf_differs, splits_ring=False)),
    KnownCause(files.conf_not_applied),
    KnownCause(_per_node(files.values_unread, lambda node: node.runs)),
    KnownCause(_per_node(daemon.directory_unusable, lambda node: node.facts.root), explains=("disk-read-only",)),
    KnownCause(_per_node(daemon.stopped, lambda node: node.is_down)),
    # What gets lost between the nodes, and the ring as a whole.
    KnownCause(
        _per_node(quorum.paused_meanwhile, lambda node: node.runs),
        explains=(PACKET_LOSS, LINK_DOWN),
        explains_everywhere=(SETTLING,),
    ),
    KnownCause(packets.link_missing),
    KnownCause(
        packets.packets_lost, explains=(LINK_DOWN, SETTLING, "retransmits"), explains_everywhere=(ANSWER_UNUSABLE,)
    ),
    KnownCause(packets.links_lost),
    KnownCause(_per_node(quorum.unexplained, lambda node: node.answers)),
    KnownCause(_per_node(quorum.answer_unusable, lambda node: node.answers)),
    KnownCause(quorum.rings_apart),
    KnownCause(quorum.surplus),
    KnownCause(quorum.device_silent),
    KnownCause(quorum.ring_not_whole),
    KnownCause(quorum.forms_anew),
    KnownCause(_per_node(quorum.scheduling_pause, lambda node: node.reachable)),
    # What runs above the ring.
    KnownCause(quorum.above_ring),
    # What harms nothing yet.
    KnownCause(_per_node(general_checks.unread, lambda node: node.reachable)),
    KnownCause(partial(general_checks.beside_links, severity=Severity.WARNING)),
    KnownCause(packets.path_mtu_small, explains=("retransmits",)),
    KnownCause(packets.messages_stuck),
    KnownCause(_per_node(daemon.not_enabled, lambda node: node.reachable)),
    KnownCause(_per_node(files.authkey_readable, lambda node: node.reachable)),
    KnownCause(_per_node(daemon.no_realtime, lambda node: node.runs)),
    KnownCause(files.pings_outdated),
    KnownCause(_per_node(daemon.log_not_read, lambda node: node.reachable)),
    KnownCause(quorum.comes_and_goes, explains=("daemon-stopped", LINK_DOWN)),
    KnownCause(quorum.lost_lately, explains=("restarts",)),
    KnownCause(packets.links_flap, explains=(LINK_DOWN, PACKET_LOSS, "interface-down", "no-carrier")),
)
"""The table of causes, the preferred ones first. Each check may see what the rows above have found."""
CAUSE_COUNT = len(_CAUSES)
"""Number of rows that a diagnosis checks."""


def diagnose(context: DiagnosisContext) -> tuple[Finding, ...]:
    """What is wrong: first a split of the ring, then errors, certain ones first, then what harms nothing yet.

    A cause that several nodes share is one finding, and its effects are no findings of their own. A node that is
    outside the ring without a known cause gets the finding `unknown` with the last lines of its log.
    """
    found: list[tuple[Finding, KnownCause]] = []
    context = replace(context, checked=tuple(general_checks.check(context)))
    for cause in _CAUSES:
        now = replace(context, found=tuple(each for each, _ in found))
        found += [(finding, cause) for finding in cause.check(now) if not _is_told(finding, now.found)]
    ranked = sorted(_without_effects(found), key=_rank)
    if ranked and ranked[0].code == SPLIT_BRAIN:
        ranked = [replace(finding, remedies=tuple(map(_hold_back, finding.remedies))) for finding in ranked]
    causes = group_by_cause(
        [
            replace(finding, evidence=finding.evidence[:_MAX_EVIDENCE], ruled_out=rule_out(context, finding))
            for finding in ranked
        ]
    )
    return tuple(quorum.with_majority(context, causes))


def _is_told(finding: Finding, found: Sequence[Finding]) -> bool:
    """Whether an earlier row of the table has found the same code on the node, with no lower severity."""
    return any(
        (each.code, each.node) == (finding.code, finding.node) and each.severity.rank <= finding.severity.rank
        for each in found
        if each.node
    )


def _rank(finding: Finding) -> tuple[object, ...]:
    """Sorts findings: False comes first."""
    return (
        finding.code not in (SPLIT_BRAIN, SEPARATE_RINGS),
        finding.severity is not Severity.ERROR,
        not finding.certain,
        finding.severity.rank,
        finding.code == files.NOT_APPLIED,
    )


def _without_effects(found: Sequence[tuple[Finding, KnownCause]]) -> list[Finding]:
    """The findings without the effects of others. A cause becomes an error if one of its effects is an error."""
    sources: dict[tuple[str, str], int] = {}
    for number, (finding, cause) in enumerate(found):
        keys = [(code, name) for code in cause.explains for name in concerned(finding)]
        for key in (*keys, *((code, "") for code in cause.explains_everywhere)):
            sources.setdefault(key, number)
    kept = dict(enumerate(finding for finding, _ in found))
    for number, (finding, cause) in enumerate(found):
        keys = [(finding.code, name) for name in ("", *concerned(finding))]
        keys.append((_EVERYTHING, finding.node or ""))
        source = next((sources[key] for key in keys if key in sources and found[sources[key]][1] is not cause), None)
        if source is not None:
            del kept[number]
            if finding.severity is Severity.ERROR and source in kept:
                kept[source] = replace(kept[source], severity=Severity.ERROR)
    return [*kept.values()]


def _hold_back(remedy: Remedy) -> Remedy:
    """Replaces an automatic remedy while the ring is split: it may join the sides, whose data have diverged."""
    manual = "Stop one side of the split ring first; this may join them. Then ask the doctor again."
    kept = Remedy(remedy.title, remedy.node, privileged=remedy.privileged, manual=manual)
    return kept if remedy.is_automatic else remedy


def needs_second_look(context: DiagnosisContext, findings: Sequence[Finding]) -> bool:
    """Whether a second look can decide more.

    It can if a finding is not certain, if a running node without a certain cause is outside the ring or has a link
    that is down, or if one logged trouble just now: packets may get lost while all links are up.
    """
    certain = {finding.node for finding in findings if finding.certain and finding.severity is Severity.ERROR}
    return not all(finding.certain for finding in findings) or any(
        had_trouble(node)
        or (
            node.name not in certain
            and (
                context.is_outside_ring(node.name)
                or any(not link.connected and link.peer not in certain for link in node.view.links)
            )
        )
        for node in context.nodes
        if node.runs
    )


def rule_out(context: DiagnosisContext, finding: Finding) -> tuple[str, ...]:
    """Causes that are excluded for a finding of one node, each with the reason."""
    node = context.node(finding.node) if finding.node else None
    if node is None or not node.facts.taken_at or finding.severity is not Severity.ERROR:
        return ()
    key = context.authkey(node)
    others = {each.sha256 for other in context.nodes if other is not node and (each := context.authkey(other))}
    own = context.own_ips(node.name).values()
    kept = [ip for ips in own for ip in ips if ip in addresses_of(node)]
    excluded = {
        "authkey": "key differs (same hash)" if key is not None and key.sha256 and others == {key.sha256} else "",
        "conf": "configuration differs (same file)" if node.conf and node.conf == context.reference_conf else "",
        "address": f"address gone ({kept[0]} is present)" if kept and len(kept) >= len(own) else "",
        "daemon": "daemon stopped (it answers)" if node.runs else "",
    }
    return tuple(text for family, text in excluded.items() if text and not finding.code.startswith(family))


def group_by_cause(findings: Sequence[Finding]) -> list[Finding]:
    """Merges findings that differ only in their node. The merged finding is where the first one was."""
    groups: dict[object, list[Finding]] = {}
    for finding in findings:
        groups.setdefault(_without_node(finding), []).append(finding)
    return [_merged(group) for group in groups.values()]


def _without_node(finding: Finding) -> object:
    if finding.node is None:
        return id(finding)
    name = re.compile(rf"(?<![\w.-]){re.escape(finding.node)}(?![\w-]|\.\w)")
    return (finding.code, finding.severity, finding.certain, name.sub("\0", finding.what))


def _merged(group: Sequence[Finding]) -> Finding:
    first, *others = group
    if not others:
        return first
    names = [finding.node or "" for finding in others]
    each = max(1, _MAX_EVIDENCE // len(group))
    return replace(
        first,
        node=None,
        what=f"{first.what.rstrip('.')}. The same holds for {format_list(names, most=MAX_LISTED)}.",
        place=first.place if all(finding.place == first.place for finding in others) else "",
        evidence=tuple(item for finding in group for item in finding.evidence[:each])[:_MAX_EVIDENCE],
        remedies=tuple(dict.fromkeys(remedy for finding in group for remedy in finding.remedies)),
        ruled_out=tuple(text for text in first.ruled_out if all(text in finding.ruled_out for finding in others)),
    )


def with_probe(findings: Sequence[Finding], probed: Sequence[Finding], age: float) -> tuple[Finding, ...]:
    """The findings with those of a probe between the nodes, which was taken `age` seconds ago.

    A finding of the probe is evidence for a finding about packets, and replaces a finding that names no cause. It is
    added as a finding of its own only while the probe is fresh, and if nothing else is wrong on its node.
    """
    seen = [each for each in probed if each.severity in _GRAVE] if age <= _OVER else []
    merged = [_confirmed(finding, seen, age) for finding in findings]
    if age <= _FRESH:
        grave = [finding for finding in merged if finding.severity in _GRAVE]
        merged += [each for each in seen if not any(_is_about(finding, each) for finding in grave)]
    return tuple(merged)


def _confirmed(finding: Finding, probed: Sequence[Finding], age: float) -> Finding:
    found = next((each for each in probed if _is_about(finding, each)), None)
    if found is None or finding.code not in _ABOUT_PACKETS | _WITHOUT_CAUSE:
        return finding
    if finding.code in _WITHOUT_CAUSE:
        return replace(found, evidence=(*found.evidence, *finding.evidence)[:_MAX_EVIDENCE])
    told = Evidence(found.what, found.node, f"corotui network --prove, {age:.0f} s ago")
    return replace(
        finding, evidence=(told, *finding.evidence)[:_MAX_EVIDENCE], certain=finding.certain or found.certain
    )


def _is_about(finding: Finding, probed: Finding) -> bool:
    """Whether both may be about the same node."""
    return finding.node is None or probed.node in (None, finding.node)
