"""The sentences about outages, and about link failures that cost no membership."""

from collections.abc import Sequence

from corotui.cluster.phrasing import format_clock, format_count, format_datetime, format_link, format_list
from corotui.diagnosis.incidents.model import LinkFailures
from corotui.diagnosis.incidents.text.times import format_seconds, format_tenths
from corotui.logs.kinds import LogKind
from corotui.past.resources import reports_not_running
from corotui.past.statements import Downtime, DowntimeEnding, DowntimeKind, Overlap

_ROUNDING = 1.0  # seconds that a lower bound loses if the timestamps have no fractions


def downtime_text(downtime: Downtime) -> str:
    """Describe a downtime with its bounds, and with what the logs show about its end."""
    if downtime.kept_running:
        return _of_isolated_node(downtime)
    sentences = [_period(downtime)]
    if _begins_with_agent_error(downtime):
        sentences.append("That counts from an error of its monitor. If only the agent failed, it was down for less.")
    if downtime.was_unmanaged:
        sentences.append("Pacemaker could not recover it while it was unmanaged or in maintenance mode.")
    if downtime.may_be_clone:
        sentences.append("Without the scheduler's messages, corotui cannot tell whether it also ran on other nodes.")
    return " ".join(sentences)


def _of_isolated_node(downtime: Downtime) -> str:
    assert downtime.end is not None
    what = f"a promoted {downtime.resource}" if downtime.kind is DowntimeKind.PROMOTED_ROLE else downtime.resource
    clients = f"Clients that could not reach {downtime.nodes[-1]}"
    return f"{clients} were without {what} for {_bounds(downtime)}, until {format_tenths(downtime.end)}."


def overlap_text(overlap: Overlap) -> str:
    """Describe where and for how long a resource ran twice."""
    place = f"both {format_list(overlap.nodes)}"
    period = f"for at least {format_seconds(overlap.at_least)}, from {format_tenths(overlap.start)}"
    if overlap.is_promoted:
        return f"{overlap.resource} was promoted on {place} {period}. Both may have accepted writes."
    return f"{overlap.resource} was active on {place} {period}."


def overlaps_in_brief(overlaps: Sequence[Overlap]) -> list[str]:
    """Describe the first overlap, and name the resources of the others."""
    if not overlaps:
        return []
    first = overlaps[0]
    others = list(dict.fromkeys(overlap.resource for overlap in overlaps if overlap.resource != first.resource))
    if not others:
        return [overlap_text(first)]
    return [overlap_text(first), f"{format_list(others, most=6)} also ran on both sides."]


def _begins_with_agent_error(downtime: Downtime) -> bool:
    """True if a monitor has failed without finding the resource stopped, so that it may have kept serving."""
    for event in downtime.evidence[:1]:
        is_check = event.action in ("monitor", "probe") and not event.ok
        if is_check and not reports_not_running(event):
            return True
    return False


def _ending_event(downtime: Downtime) -> str:
    """Return what the logs were searched for to find the end of a downtime."""
    if downtime.kind is DowntimeKind.QUORUM:
        return "return of quorum"
    return "later promotion" if downtime.kind is DowntimeKind.PROMOTED_ROLE else "later start"


def _period(downtime: Downtime) -> str:
    state = _state(downtime)
    start = format_tenths(downtime.start)
    if downtime.ending is DowntimeEnding.ONGOING:
        until = _time_after(downtime.start, max(silence.end for silence in downtime.silences))
        return f"{state} from {start}. That had not ended by {until}."
    if downtime.end is None:
        return f"{state} from {start}. corotui found no {_ending_event(downtime)} in the logs."
    end = format_tenths(downtime.end)
    if downtime.ending is DowntimeEnding.REMOVED:
        return f"{state} from {start}, and had been deleted by {_time_after(downtime.start, downtime.end)}."
    if downtime.ending is DowntimeEnding.NODE_DOWN:
        return f"{state} from {start} until corosync or the machine stopped, at {end} or earlier."
    if downtime.ending is DowntimeEnding.RECOVERED_BY:
        back = f"It was back on {downtime.recovered_on} at {_time_after(downtime.start, downtime.end)}"
        return f"{state} from about {start}. {back}; the logs do not show whether it had returned earlier."
    if downtime.ending is DowntimeEnding.STARTING:
        return f"{state} from about {start}. {_beginning(downtime)} at {end}; the logs do not show the result."
    if downtime.at_most is None and downtime.end - downtime.start > downtime.at_least + _ROUNDING:
        certain = (
            f" It was certainly down for the last {format_seconds(downtime.at_least)}." if downtime.at_least else ""
        )
        return f"{state} from about {start} to {end}{_new_place(downtime)}.{certain}"
    period = f"between {start} and {end}" if downtime.at_most is not None else f"from {start} or earlier to {end}"
    return f"{state} for {_bounds(downtime)}, {period}{_new_place(downtime)}."


def _state(downtime: Downtime) -> str:
    nodes = format_list(downtime.nodes, most=4)
    if downtime.kind is DowntimeKind.QUORUM:
        return f"{nodes} had no quorum"
    if downtime.kind is DowntimeKind.PROMOTED_ROLE:
        return f"{downtime.resource} had no promoted instance"
    return f"{downtime.resource} was down on {nodes}" if downtime.may_be_clone else f"{downtime.resource} was down"


def _bounds(downtime: Downtime) -> str:
    least = format_seconds(downtime.at_least)
    if downtime.at_most is None:
        return f"at least {least}" if downtime.at_least else "an unknown time"
    most = format_seconds(downtime.at_most)
    if most == least:
        return least
    return f"at most {most}" if downtime.at_least < 0.05 else f"{least} to {most}"


def _beginning(downtime: Downtime) -> str:
    if any(event.kind is LogKind.PVE_SERVICE_RECOVERED for event in downtime.evidence):
        return f"Proxmox HA recovered it to {downtime.recovered_on}"
    action = "promotion" if downtime.kind is DowntimeKind.PROMOTED_ROLE else "start"
    return f"Its {action} began on {downtime.recovered_on}"


def _new_place(downtime: Downtime) -> str:
    if downtime.kind is not DowntimeKind.RESOURCE:
        return ""
    if downtime.recovered_on in downtime.nodes:
        return f", and restarted on {downtime.recovered_on}"
    has_moved = bool(downtime.nodes) and not downtime.may_be_clone
    return f", and {'moved to' if has_moved else 'started on'} {downtime.recovered_on}"


def _time_after(start: float, at: float) -> str:
    """Format a time, with its date if that differs from the date of `start`."""
    is_same_day = format_datetime(start)[:10] == format_datetime(at)[:10]
    return format_clock(at) if is_same_day else format_datetime(at)


def link_failures_text(failures: LinkFailures) -> str:
    """Describe the failures of one link, such as "Link 1 to node2 failed 6 times in 38 min 0 s"."""
    link = "Link" + format_link(failures.link, failures.ends).removeprefix("link")
    when = f"at {format_datetime(failures.first)}"
    if failures.count > 1:
        period = format_seconds(failures.last - failures.first)
        when = f"{format_count(failures.count, 'time')} in {period}, last at {format_datetime(failures.last)}"
    failed = "was cut by a failover test" if failures.is_test else "failed"
    if failures.longest is None:
        return f"{link} {failed} {when}."
    longest = format_seconds(failures.longest)
    duration = f"at most {longest} each" if failures.count > 1 else longest
    return f"{link} {failed} {when}, for {duration}."
