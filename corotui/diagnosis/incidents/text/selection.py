"""The first sentences of an answer: the present state, and whether the explained incident is over."""

from corotui.cluster.phrasing import format_age, format_clock, format_date, format_datetime
from corotui.diagnosis.incidents.model import Incident, LinkFailures
from corotui.diagnosis.incidents.present import is_recurring, last_onset
from corotui.diagnosis.incidents.selection import SelectedBy, Selection, ended_at
from corotui.diagnosis.incidents.severity import severity_of
from corotui.diagnosis.incidents.text.presentation import link_sentence
from corotui.past.statements import DowntimeEnding

_NO_INCIDENT = "No incident was found for"
_UNRELATED = "The logs do not link it to the present state."
_SEE_DOCTOR = "Run `corotui doctor` for the next step."


def lead_paragraphs(selection: Selection) -> list[str]:
    """Return what precedes the incident: the present state if it is known, and a link that is the better answer."""
    present = selection.present
    incident = selection.explained
    link = leading_link(selection)
    standing = ""
    if present is not None and incident is not None:
        standing = _standing_text(selection, incident, present.at)
    is_set_apart = link is not None or selection.is_unrelated
    paragraphs = []
    if present is not None:
        sentences = [f"Now: {present.summary}."]
        if selection.unexplained is not None:
            sentences.append(f"{_NO_INCIDENT} that.")
        if standing and not is_set_apart:
            sentences.append(standing)
        if _needs_doctor(selection):
            sentences.append(_SEE_DOCTOR)
        paragraphs.append(" ".join(sentences))
    if link is not None:
        paragraphs.append(link_sentence(link).text)
    if is_set_apart and incident is not None:
        paragraphs.append("")
    if is_set_apart and standing:
        paragraphs.append(standing)
    return paragraphs


def console_lead_text(selection: Selection, now: float) -> str:
    """Return the sentences that precede the incident, below a header that shows the state."""
    if selection.unexplained is not None:
        return f"{_NO_INCIDENT} the present problem ({selection.unexplained.text}). {_SEE_DOCTOR}"
    if selection.present is None or selection.incident is None:
        return ""
    standing = _standing_text(selection, selection.incident, now)
    return f"{standing} {_SEE_DOCTOR}" if _needs_doctor(selection) else standing


def _needs_doctor(selection: Selection) -> bool:
    present = selection.present
    return present is not None and bool(present.problems or present.is_troubled or selection.lasting)


def saved_lead_text(selection: Selection) -> str:
    """Return the present state for a file, which is read later."""
    present = selection.present
    if present is None:
        return ""
    state = f"At {format_datetime(present.at)}, the cluster was {present.summary}."
    return state if selection.unexplained is None else f"{state} {_NO_INCIDENT} that."


def _standing_text(selection: Selection, incident: Incident, now: float) -> str:
    course = _course_text(selection, incident, now)
    return f"{course} {_UNRELATED}" if selection.is_unrelated else course


def _course_text(selection: Selection, incident: Incident, now: float) -> str:
    if is_recurring(incident, now):
        return f"This fault keeps recurring, last {format_age(now - last_onset(incident))} ago."
    if selection.is_lasting(incident):
        return "This incident has not ended."
    end = ended_at(incident)
    if end is not None:
        time = format_clock(end) if format_date(end) == format_date(now) else format_datetime(end)
        return f"The incident below ended at {time}, {format_age(now - end)} ago."
    age = format_age(now - incident.start)
    present = selection.present
    # A disabled resource is no problem, although it has not returned.
    has_open_outage = any(downtime.ending is DowntimeEnding.ONGOING for downtime in incident.downtimes)
    if present is not None and present.is_complete and not present.problems and not has_open_outage:
        return f"This incident began {age} ago, and is over."
    return f"This incident began {age} ago."


def leading_link(selection: Selection) -> LinkFailures | None:
    """Return the link that has failed last, if that is a better answer than the incident."""
    failed = [item for item in selection.report.link_failures if not item.is_test]
    latest = max(failed, key=lambda item: item.last, default=None)
    incident = selection.incident
    if latest is None or incident is None or selection.reason in (SelectedBy.REQUEST, SelectedBy.PRESENT):
        return None
    if selection.question.resources is not None:
        return None
    if selection.unexplained is not None:
        return latest if selection.unexplained.is_link else None
    present = selection.present
    if present is not None and present.is_troubled and not any(problem.is_link for problem in present.problems):
        return None  # directly below the present trouble, a repaired link would read as its cause
    if not any(severity_of(item).is_failure for item in selection.report.incidents):
        return latest
    return latest if selection.reason is SelectedBy.RECENCY and latest.last > incident.end else None
