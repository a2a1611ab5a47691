"""The line in which a fix notes its cause on the nodes. Released notes must stay readable, so never reword it."""

from collections.abc import Iterable, Iterator

from corotui.diagnosis.incidents.model import KeptCause
from corotui.logs.model import LogEvent
from corotui.patterns import regex

_NOTE = regex(r"(Certain|Likely) cause on ([^:]{1,200}): (.+?) \| Evidence: (.*?) ?\| Fix: (.+)")


def note_text(cause: KeptCause) -> str:
    certainty = "Certain" if cause.is_certain else "Likely"
    nodes = " ".join(cause.nodes[:4]) or "-"
    return f"{certainty} cause on {nodes}: {cause.title} | Evidence: {cause.proof} | Fix: {cause.fix}"


def plain_note_text(cause: KeptCause) -> str:
    """Return the note of a fix for something that has caused no incident."""
    return f"Fix: {cause.fix}"


def noted_fix(note: LogEvent) -> str:
    """Return the title of the fix in any note."""
    return note.detail.rpartition("Fix: ")[2]


def fix_time(note: LogEvent) -> float:
    return note.at - (note.seconds or 0.0)


def noted_causes(notes: Iterable[LogEvent]) -> Iterator[KeptCause]:
    """Yield the cause in each note. Every node has its own copy."""
    for note in notes:
        if match := _NOTE.fullmatch(note.detail):
            certainty, nodes, title, proof, fix = match.groups()
            names = tuple(name for name in nodes.split() if name != "-")
            began = fix_time(note)
            yield KeptCause(note.action, title, names, began, certainty == "Certain", proof, fix, note.user, began)
