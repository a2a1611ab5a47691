"""Reports what has kept failing in the last hour. It counts nothing itself, so `status` shows the same figures."""

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import PACKET_LOSS, Evidence, Finding, Remedy, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.phrasing import format_clock, format_list, format_minute
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.checks.shared.traffic import are_disconnected
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, interfaces_of_links
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.monitor.health import flapping_now
from corotui.monitor.stability.text import describe_disturbance, describe_links
from corotui.past.ring.model import (
    MANY_FAILURES,
    Disturbance,
    DisturbanceKind,
    FlappingLink,
    KnownCause,
)

RECENTLY_LOST = "lost-lately"
"""Finding code reported when a node failed recently and has rejoined."""
LINK_FLAPS = "link-flaps"
_INTERFACES = {"interface-down", "no-carrier"}
_MIN_CARRIER_CHANGES = 2 * MANY_FAILURES
"""The minimum number of carrier changes for an interface to count as flapping. Each flap is two changes."""
_MAX_EVIDENCE = 4


def recently_lost(context: DiagnosisContext) -> Iterator[Finding]:
    """`lost-lately`: the cluster is healthy now, but a member recently failed and rejoined, or cost the token.

    A fencing that came first is not a failure of the ring, and its incident has the reason.
    """
    stability = context.ring.stability
    if stability is None or not context.ring.quorate or context.has_error:
        return
    for node in context.nodes:
        absences = [item for item in stability.unexplained(DisturbanceKind.ABSENCE) if item.node == node.name]
        losses = [item for item in stability.losses if item.node == node.name and not _has_led_to(item, absences)]
        crashes = [item for item in stability.departures(KnownCause.CRASH) if item.node == node.name]
        if absences or losses or crashes:
            yield _lost_node(node.name, absences, losses, crashes)
    for series in stability.unplanned(DisturbanceKind.REFORMING)[-1:]:
        yield Finding(
            Severity.WARNING,
            RECENTLY_LOST,
            f"From {format_clock(series.at)}, {describe_disturbance(series).text}.",
            why="Usually, a node keeps joining and leaving, for example because it has an outdated corosync.conf.",
            remedies=(_investigation(series.at),),
            basis=REPORTED,
        )


def _has_led_to(loss: Disturbance, absences: Sequence[Disturbance]) -> bool:
    return any(map(loss.has_led_to, absences))


def _lost_node(
    name: str, absences: Sequence[Disturbance], losses: Sequence[Disturbance], crashes: Sequence[Disturbance]
) -> Finding:
    sentences = []
    why = "systemd has logged that the process was killed, or has exited with an error."
    if absences or losses:
        why = "A node drops out if its network, machine or corosync does not respond within the token timeout."
    if crashes:
        sentences.append(f"{name} was lost {_when(crashes)} after a crash of corosync, and has rejoined.")
    if absences:
        sentences.append(f"{name} dropped out of the cluster {_when(absences)} and has rejoined.")
    if losses:
        sentences.append(f"The token was lost {_when(losses)} while {name} was unreachable, but it stayed a member.")
    failures = sorted((*absences, *losses, *crashes), key=lambda item: item.at)
    return Finding(
        Severity.WARNING if len(failures) >= MANY_FAILURES else Severity.INFO,
        RECENTLY_LOST,
        " ".join(sentences),
        node=name,
        why=why,
        evidence=_evidence(failures),
        remedies=(_investigation(failures[-1].at),),
        breaks=(Subject(Part.RESTARTS, name),),
        at=failures[-1].at,
        basis=REPORTED,
    )


def _when(failures: Sequence[Disturbance]) -> str:
    last = f"at {format_clock(failures[-1].at)}"
    return f"{len(failures)} times in the last hour, most recently {last}," if failures[1:] else last


def _evidence(failures: Sequence[Disturbance]) -> tuple[Evidence, ...]:
    found = []
    for item in reversed(failures[-_MAX_EVIDENCE:]):
        wording = describe_disturbance(item)
        found.append(Evidence(f"{format_clock(item.at)} {wording.text} ({wording.detail})", source="journal"))
    return tuple(found)


def _investigation(at: float) -> Remedy:
    manual = f"Run `corotui doctor --at {format_minute(at)}` to diagnose the cluster at that time."
    return Remedy(f"investigate the failure at {format_clock(at)}", manual=manual)


def links_flap(context: DiagnosisContext) -> Iterator[Finding]:
    """`link-flaps`: a link has failed repeatedly in the last hour. It is only a note once that has stopped.

    The check is skipped if packet loss was found and no interface is flapping, because the loss explains the failures.
    """
    stability = context.ring.stability
    codes = {finding.code for finding in context.found}
    if PACKET_LOSS in codes and codes.isdisjoint(_INTERFACES) and not any(map(_has_flapping_interface, context.nodes)):
        return
    for link in stability.flapping if stability else ():
        yield _flapping_link(context, link)


def has_flapping_carrier(context: DiagnosisContext, link: int) -> bool:
    """True if a link keeps failing, and an interface keeps losing its carrier."""
    return link in flapping_now(context.ring) and any(map(_has_flapping_interface, context.nodes))


def _has_flapping_interface(node: NodeEvidence) -> bool:
    """True if one interface of the node had many more carrier changes than another."""
    changes = [interface.carrier_changes for interface in node.facts.interfaces if interface.carrier_changes]
    return bool(changes) and max(changes) - min(changes) >= _MIN_CARRIER_CHANGES


def _flapping_link(context: DiagnosisContext, link: FlappingLink) -> Finding:
    place = describe_links(link)
    names = [node.name for node in context.nodes]
    # A stopped daemon has no links that could fail, and neither has a node that another fault has cut off.
    cut_off = {node for finding in context.found if _is_other_error(finding) for node in affected_nodes(finding)}
    running = [node.name for node in context.nodes if not node.is_down and node.name not in cut_off]
    pairs = [(one, other) for one in running for other in running if one < other and set(link.nodes) <= {one, other}]
    severity = Severity.INFO
    if link.is_ongoing:
        apart = [pair for pair in pairs if are_disconnected(context, *pair)]
        # If the link's own node still reaches a peer, another fault has cut off the node that it does not reach.
        is_cause = bool(apart) and (len(link.nodes) != 1 or apart == pairs or link.failures[-1].seconds is None)
        severity = Severity.ERROR if is_cause else Severity.WARNING
    ends = link.nodes or tuple(names)
    down_now = [finding for finding in context.found if link.is_ongoing and _is_interface_of(finding, link, ends)]
    first, last = (format_clock(link.failures[position].at) for position in (0, -1))
    state = "keeps failing" if link.is_ongoing else "has failed repeatedly"
    return Finding(
        severity,
        LINK_FLAPS,
        f"The connection over {place} {state}: {link.count} times since {first}, most recently at {last}.",
        node=link.nodes[0] if len(link.nodes) == 1 else None,
        place=place,
        why="knet logs these failures without their cause. Any interruption of its pings counts, whether in the "
        "network or on a node.",
        evidence=(
            *(Evidence(finding.what, finding.node, "ip link") for finding in down_now),
            *_evidence(link.failures),
        ),
        remedies=(_repair(context, link),),
        about=subjects_on(ends, Part.LINK_STABILITY),
        breaks=subjects_on([finding.node or "" for finding in down_now], Part.INTERFACE),
        links=() if link.link is None else (link.link,),
        may_be_over=severity is not Severity.ERROR,
        at=None if link.failures[-1].seconds is None or severity is Severity.ERROR else link.failures[-1].at,
        basis=REPORTED,
    )


def _is_other_error(finding: Finding) -> bool:
    """True for an error that is not the present failure of a flapping link."""
    is_of_link = finding.code in _INTERFACES or part_of(finding.code) in (Part.PATH, Part.DELIVERY, Part.AGREEMENT)
    return finding.severity is Severity.ERROR and not is_of_link


def _is_interface_of(finding: Finding, link: FlappingLink, ends: Sequence[str]) -> bool:
    is_same_link = link.link is None or not finding.links or link.link in finding.links
    return finding.code in _INTERFACES and finding.node in ends and is_same_link


def _repair(context: DiagnosisContext, link: FlappingLink) -> Remedy:
    """A fix for the present failure would last only until the next one."""
    ports = []
    for node in context.nodes:
        place = None if link.link is None else interfaces_of_links(context, node).get(link.link)
        if node.name in link.nodes:
            ports.append(f"{place[0]} on {node.name}" if place else node.name)
    suspects = "the switch and its uplinks"
    if ports:
        suspects = f"the cable, the switch port and the network card of {format_list(ports)}"
    return Remedy(
        f"repair {describe_links(link)}",
        privileged=False,
        manual=f"Check {suspects}, and stop any job that changes the network. "
        "`corotui network --prove` tests each direction and packet size.",
    )
