"""Reports what has kept failing in the last hour. It counts nothing itself, so `status` shows the same figures."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import PACKET_LOSS, Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_clock
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.checks.shared.remedies import measure_loss
from corotui.diagnosis.doctor.checks.shared.traffic import are_disconnected
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.monitor.stability.flapping import MANY_FAILURES
from corotui.monitor.stability.model import Disturbance, DisturbanceCause, DisturbanceKind, FlappingLink, Stability
from corotui.monitor.stability.text import describe_disturbance, describe_links

RECENTLY_LOST = "lost-lately"
"""Finding code reported when a node failed recently and has rejoined."""
LINK_FLAPS = "link-flaps"
_INTERFACES = {"interface-down", "no-carrier"}
_MIN_CARRIER_CHANGES = 2 * MANY_FAILURES
"""The minimum number of carrier changes for an interface to count as flapping. Each flap is two changes."""
_MAX_EVIDENCE = 4


def recently_lost(context: DiagnosisContext) -> Iterator[Finding]:
    """`lost-lately`: the cluster is healthy now, but a member recently failed and rejoined, or cost the token."""
    stability = context.ring.stability
    if stability is None or not context.ring.quorate or context.has_error:
        return
    for node in context.nodes:
        absences = [item for item in stability.unplanned(DisturbanceKind.ABSENCE) if item.node == node.name]
        losses = [item for item in stability.losses if item.node == node.name and not _has_led_to(item, absences)]
        if absences or losses:
            yield _lost_node(node.name, absences, losses)
    for series in stability.unplanned(DisturbanceKind.REFORMING)[-1:]:
        yield Finding(
            Severity.WARNING,
            RECENTLY_LOST,
            f"From {format_clock(series.at)}, {describe_disturbance(series).text}.",
            why="Usually, a node keeps joining and leaving, for example because it has an outdated corosync.conf.",
            remedies=(_investigation(series.at),),
            basis=REPORTED,
        )


def departure_times(stability: Stability, node: str) -> list[float]:
    """Return when a node left. A daemon that crashes and is back within the timeout costs only the token."""
    own = [item for item in stability.disturbances if item.node == node]
    absences = [item for item in own if item.kind is DisturbanceKind.ABSENCE]
    crashes = [item for item in own if item.cause is DisturbanceCause.NO_RESPONSE and item in stability.losses]
    return sorted(item.at for item in (*absences, *crashes) if item in absences or not _has_led_to(item, absences))


def _has_led_to(loss: Disturbance, absences: Sequence[Disturbance]) -> bool:
    return any(0 <= absence.at - loss.at <= (loss.seconds or 0.0) for absence in absences)


def _lost_node(name: str, absences: Sequence[Disturbance], losses: Sequence[Disturbance]) -> Finding:
    sentences = []
    if absences:
        sentences.append(f"{name} dropped out of the cluster {_when(absences)} and has rejoined.")
    if losses:
        sentences.append(f"The token was lost {_when(losses)} while {name} was unreachable, but no node left.")
    failures = sorted((*absences, *losses), key=lambda item: item.at)
    return Finding(
        Severity.WARNING if len(failures) >= MANY_FAILURES else Severity.INFO,
        RECENTLY_LOST,
        " ".join(sentences),
        node=name,
        why="This happens if a node's network, machine or corosync does not respond within the token timeout.",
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
    clock = format_clock(at)
    manual = f"Run `corotui doctor --at {clock[:5]}` to diagnose the cluster at that time."
    return Remedy(f"investigate the failure at {clock}", manual=manual)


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


def _has_flapping_interface(node: NodeEvidence) -> bool:
    """True if one interface of the node had many more carrier changes than another."""
    changes = [interface.carrier_changes for interface in node.facts.interfaces if interface.carrier_changes]
    return bool(changes) and max(changes) - min(changes) >= _MIN_CARRIER_CHANGES


def _flapping_link(context: DiagnosisContext, link: FlappingLink) -> Finding:
    place = describe_links(link)
    names = [node.name for node in context.nodes]
    running = [node.name for node in context.nodes if not node.is_down]  # a stopped daemon has no links that could fail
    pairs = [(one, other) for one in running for other in running if one < other and set(link.nodes) <= {one, other}]
    severity = Severity.INFO
    if link.is_ongoing:
        is_apart = any(are_disconnected(context, *pair) for pair in pairs)
        severity = Severity.ERROR if is_apart else Severity.WARNING
    ends = link.nodes or tuple(names)
    down_now = [finding.node or "" for finding in context.found if finding.code in _INTERFACES and finding.node in ends]
    state = "keeps failing" if link.is_ongoing else "has failed repeatedly"
    return Finding(
        severity,
        LINK_FLAPS,
        f"The connection over {place} {state}: {_when(link.failures).removesuffix(',')}.",
        node=link.nodes[0] if len(link.nodes) == 1 else None,
        place=place,
        why="knet logs these failures without their cause. Any interruption of its pings counts, whether in the "
        "network or on a node.",
        evidence=_evidence(link.failures),
        remedies=(measure_loss(),),
        about=subjects_on(ends, Part.LINK_STABILITY),
        breaks=subjects_on(down_now, Part.INTERFACE) if link.is_ongoing else (),
        links=() if link.link is None else (link.link,),
        basis=REPORTED,
    )
