"""Findings that quote the errors in log files. They are warnings, because a logged problem may be over. No I/O."""

from collections.abc import Sequence
from typing import Final

from corotui.cluster.basis import REPORTED, second_hand
from corotui.cluster.commands import command
from corotui.cluster.finding import PROBLEMS_ENDED, Evidence, Finding, Remedy, Severity
from corotui.logs.errors.error_rating import Author
from corotui.logs.errors.related_errors import LoggedError
from corotui.logs.messages.clues import MessageReading
from corotui.logs.messages.dictionary import Message

LOGGED_ERROR: Final = "logged-error"
"""Finding code for an error that is quoted without an explanation."""
STILL_APPLIES: Final = "Run `corotui doctor HOST` to see whether this still applies."
"""The test of a finding that rests on a line in a saved log."""
ADVISING_CLEANUP: Final = ("operation-failed", "failure-recorded", "fail-count-raised", "failure-threshold")
"""The keys of Pacemaker's messages whose step is a cleanup of their resource."""
_MAX_FURTHER = 4


def error_finding(error: LoggedError, further: Sequence[LoggedError] = (), recovery: str = "") -> Finding:
    """Return the finding for an error. `further` are the next best errors of the same failure.

    `recovery` is a sentence about the later start or the deletion of its resource, which then needs no cleanup.
    """
    entry = error.message.entry
    failure = error.failure
    resource = error.resource
    sentences = [_occurrence(error)]
    if entry is not None and error.has_ended:
        sentences.append(f"This has ended. At the time: {entry.means}")
        return Finding(Severity.INFO, PROBLEMS_ENDED, error.sentence, why=" ".join(sentences).strip(), basis=REPORTED)
    if entry is not None:
        sentences.insert(0, entry.means)
        remedies = () if recovery and entry.key in ADVISING_CLEANUP else entry_remedies(entry)
    else:
        reading = error.reading
        sentences.insert(0, reading.meaning)
        remedies = _unknown_remedies(error, reading, "" if recovery else resource)
    if failure is not None and error.gives_reason and failure.resource:
        sentences.append(f"The {failure.action or 'operation'} of {failure.resource} then failed.")
    sentences.append(recovery)
    evidence = [Evidence(other.quote, other.host or None, other.speaker) for other in further[:_MAX_FURTHER]]
    for text in error.lines_before if entry is None else ():
        if not any(item.text in text for item in evidence) and error.quote not in text:
            evidence.append(Evidence(text, error.host or None, "logged just before"))
    return Finding(
        Severity.WARNING,
        entry.key if entry is not None and " " not in entry.key else LOGGED_ERROR,
        error.sentence,
        node=error.host or None,
        why=" ".join(filter(None, sentences)),
        evidence=tuple(evidence),
        remedies=remedies,
        basis=second_hand(STILL_APPLIES),
    )


def _unknown_remedies(error: LoggedError, reading: MessageReading, failed: str) -> tuple[Remedy, ...]:
    """`failed` is the resource that needs a cleanup, or ""."""
    then = ""
    if failed:
        then = f"Then run `{command('crm_resource', '--cleanup', '-r', failed)}` on a node."
    elif error.message.author is Author.AGENT and not error.resource:
        then = "If its resource has failed, then run `crm_resource --cleanup -r NAME` on a node."
    if (not failed or reading.clue is not None) and (remedy := reading.remedy(then)):
        return (remedy,)
    if failed:
        return (retry_remedy(failed),)
    if not error.gives_reason:
        return ()
    return (Remedy("remove the cause", manual="Correct what the message reports.", is_general=True),)


def _occurrence(error: LoggedError) -> str:
    if error.count > 1 and error.message.milliseconds:
        when = f" around {error.time_text}" if error.time_text else ""
        return f"Logged {error.count:,} times. This is the longest delay{when}."
    if error.count > 1:
        return f"Logged {error.count:,} times" + (f", such as on {error.time_text}." if error.time_text else ".")
    return f"Logged on {error.time_text}." if error.time_text else ""


def entry_remedies(entry: Message) -> tuple[Remedy, ...]:
    """Return the advice of the message dictionary as a manual fix."""
    causes = f"Common causes: {'; '.join(entry.causes)}." if entry.causes else ""
    if not entry.next_steps and not causes:
        return ()
    return (Remedy("; ".join(entry.next_steps) or "remove the cause", manual=causes),)


def retry_remedy(resource: str) -> Remedy:
    """Return the steps after a failure of a resource whose configuration is not known."""
    cleanup = command("crm_resource", "--cleanup", "-r", resource)
    title = f"remove the cause, then let Pacemaker retry {resource}"
    return Remedy(title, manual=f"When the cause is corrected, run `{cleanup}` on a node.", is_general=True)
