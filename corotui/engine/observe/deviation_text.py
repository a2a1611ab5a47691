"""Sentences about the deviations of a change and the outages of services."""

import math
from collections.abc import Collection, Iterable, Sequence

from corotui.cluster.phrasing import MAX_NAMES, format_clock, format_list
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.outages import MeasuredOutage, OutageCause, UnobservedPeriod, Witness
from corotui.stack.pacemaker.status import Pacemaker

_MAX_SENTENCES = 6
_CAUSES = {OutageCause.SOMEONE_ELSE: " because of someone else's change", OutageCause.FAILURE: " because of a failure"}


def describe_deviation(deviation: Deviation) -> str:
    """Return one sentence about what happened."""
    nodes = format_list(deviation.nodes, most=MAX_NAMES)
    place = f" on {nodes}" if nodes else ""
    error = f" ({deviation.detail})" if deviation.detail else ""
    probe = f"The probe of {deviation.subject}" if deviation.subject else "The probe"
    sentences = {
        DeviationKind.SERVICE_DOWN: f"{deviation.subject} is down.",
        DeviationKind.CHECK_FAILED: f"The check of {deviation.subject} failed{place}{error}.",
        DeviationKind.PROBE_FAILED: f"{probe} failed from this machine{error}.",
        DeviationKind.CHECK_NOT_RUN: f"The check of {deviation.subject} could not run{place}{error}.",
        DeviationKind.RESOURCE_FAILED: f"{deviation.subject} has failed on {nodes}.",
        DeviationKind.RESOURCE_STOPPED: f"{deviation.subject} stopped or was demoted on {nodes}.",
        DeviationKind.NODE_LOST: f"{nodes} left the cluster unexpectedly.",
        DeviationKind.FENCING: f"Pacemaker decided to fence {nodes}.",
        DeviationKind.QUORUM_LOST: "The cluster lost quorum.",
        DeviationKind.SHUTDOWN_BLOCKED: f"{deviation.subject} blocks the shutdown of Pacemaker on {nodes}.",
        DeviationKind.MAINTENANCE_ENDED: "Maintenance mode was ended outside this change.",
        DeviationKind.MAINTENANCE_SET: "Maintenance mode was set outside this change.",
        DeviationKind.PACEMAKER_STOPPED: f"Pacemaker was stopped or restarted on {nodes} outside this change.",
        DeviationKind.NODE_WITHDRAWN: f"{nodes} was put in standby or maintenance outside this change.",
        DeviationKind.NODE_UNREACHABLE: f"{nodes} stopped responding over SSH.",
        DeviationKind.UNKNOWN: "Pacemaker did not report the state of its resources in time.",
    }
    return sentences[deviation.kind]


def describe_deviations(deviations: Iterable[Deviation]) -> list[str]:
    """Return the causes, most important first. `describe_downtime` reports the services that are down."""
    order = list(DeviationKind)
    causes = [deviation for deviation in deviations if deviation.kind is not DeviationKind.SERVICE_DOWN]
    lost = {deviation.nodes for deviation in causes if deviation.kind is DeviationKind.NODE_LOST}
    implied = [Deviation(DeviationKind.NODE_UNREACHABLE, nodes=nodes) for nodes in lost]
    causes = [deviation for deviation in causes if deviation not in implied]
    # A resource that stops is mostly a consequence of another deviation.
    causes = [deviation for deviation in causes if deviation.kind is not DeviationKind.RESOURCE_STOPPED] or causes
    causes.sort(key=lambda deviation: (order.index(deviation.kind), deviation.subject, deviation.nodes))
    sentences = [describe_deviation(deviation) for deviation in causes[:_MAX_SENTENCES]]
    if len(causes) > _MAX_SENTENCES:
        sentences.append(f"`--json` lists all {len(causes)} deviations.")
    return sentences


def describe_downtime(outages: Collection[MeasuredOutage], state: Pacemaker | None = None) -> list[str]:
    """Return sentences about every service that is down, about those that have recovered, and about hanging writes."""
    stops = [outage for outage in outages if not outage.writes_hung]
    waits = [outage for outage in outages if outage.writes_hung]
    return [*_describe_stops(stops, state), *describe_waits(waits)]


def describe_unverified(nodes: Sequence[str]) -> list[str]:
    """Return the sentence about the services of nodes that have failed during a change, if there are such nodes."""
    return [f"The state of the services is unknown on {format_list(nodes, most=_MAX_SENTENCES)}."] if nodes else []


def describe_unobserved(periods: Sequence[UnobservedPeriod]) -> list[str]:
    """Return a sentence for each time in which corotui could not tell whether a service was down."""
    sentences = []
    for period in periods[:_MAX_SENTENCES]:
        times = f"from {format_clock(period.since)} until {format_clock(period.until)}"
        if period.service:
            sentences.append(f"{period.service} was not observed {times}, so it may have been down.")
        else:
            sentences.append(f"The services were not observed {times}, so they may have been down.")
        if period.unfenced:
            nodes = format_list(period.unfenced, most=MAX_NAMES)
            sentences.append(f"It has started elsewhere, and may also still run on {nodes}, which was not fenced.")
    if len(periods) > _MAX_SENTENCES:
        sentences.append(f"`--json` lists all {len(periods)} times that were not observed.")
    return sentences


def describe_waits(waits: Sequence[MeasuredOutage]) -> list[str]:
    """Return sentences about the writes that have waited for a synchronous standby."""
    sentences = []
    for name in list(dict.fromkeys(wait.service for wait in waits))[:_MAX_SENTENCES]:
        own = [wait for wait in waits if wait.service == name]
        if periods := _describe_periods(own):
            sentences.append(f"Writes to {name} hung {periods}.")
        for wait in own:
            if wait.until is None:
                since = format_clock(wait.since)
                sentences.append(f"Writes to {name} have hung since {since}, because it lacks a synchronous standby.")
    return sentences


def _describe_stops(outages: Collection[MeasuredOutage], state: Pacemaker | None) -> list[str]:
    by_time: dict[str, list[str]] = {}
    for outage in outages:
        if outage.until is None:
            since = f"{format_clock(outage.since)} or earlier{_CAUSES.get(outage.cause, '')}"
            if outage.cause is OutageCause.EARLIER:
                since = "before this change"
            by_time.setdefault(since + _according_to(outage), []).append(outage.service)
    sentences = []
    for since, names in by_time.items():
        sentences.append(f"{format_list(names)} {'has' if len(names) == 1 else 'have'} been down since {since}.")
    ended: dict[str, list[MeasuredOutage]] = {}
    for outage in outages:
        if outage.until is not None:
            ended.setdefault(outage.service, []).append(outage)
    down = {outage.service for outage in outages if outage.until is None}
    for name in list(ended)[:_MAX_SENTENCES]:
        periods = _describe_periods(ended[name])
        if name not in down:
            sentences.append(_describe_ended(name, periods, state))
        elif periods:
            sentences.append(f"{name} was also down {periods}.")
    if len(ended) > _MAX_SENTENCES:
        sentences.append(f"In total, {len(ended.keys() - down)} services were down and are up again.")
    return sentences


def _describe_periods(outages: Sequence[MeasuredOutage]) -> str:
    periods = []
    for outage in outages:
        if outage.cause is OutageCause.EARLIER or outage.until is None:
            continue
        seconds = outage.until - outage.since
        length = f"at most {math.ceil(seconds)} s" if outage.is_upper_bound else f"about {max(1, round(seconds))} s"
        period = f"from {format_clock(outage.since)} until {format_clock(outage.until)} ({length})"
        if format_clock(outage.since) == format_clock(outage.until):
            period = f"at {format_clock(outage.since)} (less than 1 s)"
        if outage.cause is OutageCause.FAILURE:
            period = f"from {format_clock(outage.since)} or earlier until {format_clock(outage.until)}"
        periods.append(period + _CAUSES.get(outage.cause, "") + _according_to(outage))
    return ", and ".join(periods)


def _according_to(outage: MeasuredOutage) -> str:
    return "" if outage.seen_by is Witness.PACEMAKER else f", according to the {outage.seen_by}"


def _describe_ended(name: str, periods: str, state: Pacemaker | None) -> str:
    where = "is up again"
    for service in () if state is None else state.services:
        if service.name == name and service.main.serving:
            verb = "promoted" if service.main.needs_promotion else "running"
            where = f"is now {verb} on {format_list(service.main.serving, most=MAX_NAMES)}"
    if not periods:
        return f"{name} {where}."
    return f"{name} was down {periods}, and {where}."
