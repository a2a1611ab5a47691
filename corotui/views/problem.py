"""Renders the overview's card: the effect on clients, the cause and the next step, as labelled rows."""

from collections.abc import Iterator, Sequence

from corotui.cluster.finding import MEMBER_MISSING, Finding, Severity, worst_severity
from corotui.cluster.gaps import QueryGap, describe_gaps
from corotui.cluster.phrasing import format_clock
from corotui.logs.errors.last_errors import without_decoration
from corotui.logs.model import LogLine
from corotui.monitor.health import HealthKind, has_recurring_fault
from corotui.monitor.links import LINK_DOWN, without_links_of_absent_nodes
from corotui.monitor.model import Ring
from corotui.monitor.overview.failover import describe_failover
from corotui.monitor.overview.model import Overview, are_services_unread
from corotui.monitor.pacemaker_checks.codes import PACEMAKER_UNKNOWN, STANDBY_UNFIT, UNCLEAN
from corotui.monitor.services.age import stale_services_time
from corotui.monitor.stability.text import describe_counts, describe_last_departure
from corotui.stack.pacemaker.services import ServiceState
from corotui.views.grid import describe_leftovers
from corotui.views.labelled import LabelledText, as_sentence
from corotui.views.layout import STALE_AFTER, RenderContext, StyleName
lazy from corotui.diagnosis.doctor.guidance import Diagnosis

_IN_GRID = ("replication-unknown", STANDBY_UNFIT)
_IN_PICTURE = (LINK_DOWN, MEMBER_MISSING)
_STYLES: dict[Severity, StyleName] = {Severity.ERROR: "broken", Severity.WARNING: "needs"}
_CAUSE_ROWS = 4
_NOT_EXAMINED = LabelledText("Cause", "Not examined yet.", "context")


def present_entries(
    ring: Ring,
    overview: Overview,
    context: RenderContext,
    causes: Sequence[LabelledText] = (),
    *,
    is_busy: bool = False,
    is_preliminary: bool = False,
) -> list[LabelledText]:
    """Return what is wrong now. Diagnosed `causes` take the place of the monitor's findings.

    They include the effect on clients, unless the diagnosis `is_preliminary`.
    """
    entries = list(_age_entries(ring, context.now))
    is_stale = bool(entries)
    failover = describe_failover(ring, context.now)
    if failover and not (causes and _is_blocked(ring)):  # a diagnosis says itself what Pacemaker is waiting for
        entries.append(LabelledText("Now", failover, "strong"))
    # While the services are changing, only an outage is certain.
    is_settled = not is_stale and (overview.verdict.has_outage or not (failover or is_busy))
    findings = _finding_entries(ring, context.now)
    has_trouble = bool(findings) or any(trouble.kind is not HealthKind.UNSTABLE for trouble in overview.troubles)
    effect = overview.verdict.effect
    if is_settled and has_trouble and effect and (is_preliminary or not causes):
        entries.insert(0, LabelledText("Clients", effect, "broken" if overview.verdict.has_outage else ""))
    entries += causes or findings or _leftover_entries(overview, context)
    is_explained = any(finding.code == PACEMAKER_UNKNOWN and finding.severity in _STYLES for finding in ring.findings)
    if are_services_unread(ring) and ring.any_reachable and not is_explained:
        entries.append(LabelledText("Unknown", _why_unread(ring), "needs"))
    if not (causes or is_busy):
        entries += _advice(overview, context)
    return entries


def past_entries(ring: Ring, overview: Overview) -> list[LabelledText]:
    """Return the recent disturbances of a cluster without present trouble, which they would seem to explain."""
    stability = ring.stability
    if stability is None or any(trouble.kind is not HealthKind.UNSTABLE for trouble in overview.troubles):
        return []
    if stability.is_unstable:
        return [LabelledText("Recurs" if has_recurring_fault(ring) else "Earlier", describe_counts(stability), "needs")]
    departure = describe_last_departure(stability)
    return [LabelledText("Earlier", departure)] if departure else []


def gap_entries(gaps: Sequence[QueryGap]) -> list[LabelledText]:
    """Return what could not be read."""
    return [LabelledText("", sentence, "context", most=2) for sentence in describe_gaps(gaps)]


def _age_entries(ring: Ring, now: float) -> Iterator[LabelledText]:
    responded_at = max((node.taken_at for node in ring.nodes), default=0.0)
    if responded_at and now - responded_at >= STALE_AFTER:
        yield LabelledText("Old data", f"No node has responded since {format_clock(responded_at)}.", "needs")
    if (taken_at := stale_services_time(ring, now)) is not None:
        yield LabelledText("Old data", f"The services are shown as they were at {format_clock(taken_at)}.", "needs")


def _advice(overview: Overview, context: RenderContext) -> Iterator[LabelledText]:
    kinds = [trouble.kind for trouble in overview.troubles]
    if kinds[:1] == [HealthKind.CHECK_NOT_APPROVED]:
        yield LabelledText("Next", f"Select the service and press {context.key('H')} to read and approve its check.")
    if HealthKind.COROSYNC_STOPPED in kinds:
        yield LabelledText("Next", f"Press {context.key('t')} to start corosync, or 6 to set up the cluster.")


def _is_blocked(ring: Ring) -> bool:
    state = ring.pacemaker
    if state is None:
        return False
    unclean = [node.name for node in state.nodes if node.unclean]
    return not state.may_run_resources or any(failure.resource in unclean for failure in state.open_fence_failures)


def _finding_entries(ring: Ring, now: float) -> list[LabelledText]:
    """Return the findings that say more than the row about a failover and the notes of the services."""
    shown_elsewhere: tuple[str, ...] = _IN_GRID
    if describe_failover(ring, now):
        shown_elsewhere += (UNCLEAN, LINK_DOWN, MEMBER_MISSING)
    findings = [item for item in without_links_of_absent_nodes(ring.findings) if item.code not in shown_elsewhere]
    urgent = sorted((item for item in findings if item.severity in _STYLES), key=_urgency)
    if not urgent:
        return []
    drawn = [item for item in urgent if item.code in _IN_PICTURE]
    if len(drawn) > 1:  # one for each node or path, where the picture shows them all at once
        urgent = [item for item in urgent if item not in drawn]
    if not urgent:
        return [_NOT_EXAMINED]
    first, *others = urgent
    return [LabelledText("Seen", first.what, _STYLES[first.severity]), *_other_entries(others)]


def _leftover_entries(overview: Overview, context: RenderContext) -> list[LabelledText]:
    """A ban can stop an instance without any failure, and so without a finding."""
    names = []
    for row in overview.rows:
        if row.state not in (ServiceState.UP, ServiceState.DISABLED):
            names += [name for constraints in row.leftovers.values() for name in constraints]
    if not names:
        return []
    advice = f"If that is no longer wanted, select its line under Services and press {context.key('x')}."
    return [LabelledText("Seen", describe_leftovers(names), "needs"), LabelledText("Next", advice)]


def _urgency(finding: Finding) -> tuple[bool, bool]:
    """Among findings of one severity, those about services come first, because clients notice them."""
    return finding.severity is not Severity.ERROR, not finding.code.startswith("resource-")


def _other_entries(findings: Sequence[Finding]) -> list[LabelledText]:
    return [LabelledText("Also", item.headline, _STYLES[item.severity], most=1, is_optional=True) for item in findings]


def _why_unread(ring: Ring) -> str:
    if ring.pacemaker is not None and ring.pacemaker.cib_problem is not None:
        return "Promotion scores and fail counts are unknown."
    if ring.pacemaker is not None and ring.pacemaker.is_unread:
        return f"Pacemaker: {ring.pacemaker.summary}."
    if ring.ha is not None:
        return "The status of Proxmox HA is unreadable or out of date, so its guests are unknown."
    return "The services have not been read yet."


# Diagnoses


def diagnosis_entries(diagnosis: Diagnosis, *, is_busy: bool, new_line: LogLine | None = None) -> list[LabelledText]:
    """Return the effect on clients, the first cause, the next step and the other problems.

    `new_line` is the most telling new log line, if the cause is not known.
    """
    if not diagnosis.problems:
        return []
    first, *others = diagnosis.problems
    guidance = diagnosis.guidance
    entries = []
    impact = "" if diagnosis.has_loop else guidance.impact  # it changes with each attempt
    is_repeated = first.what.startswith(impact.removesuffix("."))
    if not is_repeated:
        entries.append(LabelledText("Clients", impact))
    entries.append(LabelledText("Cause", first.headline, "strong", _CAUSE_ROWS))
    effect = guidance.finding
    if effect is not None and effect.key != first.key and effect.what not in impact:
        entries.append(LabelledText("Effect", effect.headline))  # the next step is about it
    if new_line is not None:
        # The line can be minutes older than the problem, so it needs its time.
        quote = f"{format_clock(new_line.at)} {without_decoration(new_line.text)}"
        entries.append(LabelledText("New log", quote, most=1))
    if guidance.title and not is_busy:  # the step may be running
        entries.append(LabelledText("Next", as_sentence(guidance.title)))
    return entries + _other_entries(others)


def earlier_diagnosis_entries(diagnosis: Diagnosis, ring: Ring, now: float) -> list[LabelledText]:
    """Return the causes of a diagnosis whose symptoms have changed, with their time, beside the present findings."""
    causes = diagnosis.lasting_causes(ring)
    if not causes:
        return []
    first, *others = causes
    entries = [LabelledText("Cause", f"At {format_clock(diagnosis.at)}: {first.headline}", "strong")]
    entries += _other_entries(others)
    findings = [entry for entry in _finding_entries(ring, now) if entry != _NOT_EXAMINED]
    if worst_severity(ring.findings).rank < worst_severity(causes).rank:
        return [*findings, *entries]
    return [*entries, *findings]
