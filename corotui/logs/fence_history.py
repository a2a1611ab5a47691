"""Read the output of `stonith_admin --history '*' --verbose --output-as=xml`.

The fence history survives as long as any node runs Pacemaker, even if the logs are gone. It does not record reasons.
"""

import html
import re
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Final

from corotui.cluster.redaction import redact
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.patterns import regex

HISTORY_PROGRAM: Final = "stonith_admin"
"""The program of events that come from the fence history and not from a log."""
_SOURCE = "fence history"
_ELEMENT = regex(r"<fence_event [^<>]{1,2000}>")
_ATTRIBUTE = regex(r'([\w-]+)="([^"]*)"')
_SAME_FENCING = 5.0  # seconds


def parse_fence_history(node: str, xml: str) -> Iterator[LogEvent]:
    """Yield a FENCE_RESULT for each completed fencing in the history that `node` reported."""
    for element in _ELEMENT.findall(xml):
        values = {name: html.unescape(value) for name, value in _ATTRIBUTE.findall(element)}
        if values.get("status") not in ("success", "failed") or values.get("action") == "on":
            continue
        try:
            at = datetime.fromisoformat(re.sub(r" (?=[+-]\d)", "", values["completed"])).timestamp()
        except KeyError, ValueError, OverflowError:
            continue
        yield LogEvent(
            LogKind.FENCE_RESULT,
            LogLine(at, node, HISTORY_PROGRAM, redact(element), source=_SOURCE, resolution=1.0),
            target=values.get("target", ""),
            actor=values.get("delegate", ""),
            origin=values.get("origin", ""),
            action=values.get("action", ""),
            client=values.get("client", "").partition(".")[0],
            ok=values["status"] == "success",
            detail=redact(values.get("exit-reason", "")),
        )


def missing_from(logged: Iterable[LogEvent], history: Iterable[LogEvent]) -> list[LogEvent]:
    """Return one copy of each history entry that no log shows."""
    known = [event for event in logged if event.kind is LogKind.FENCE_RESULT]
    missing = []
    for entry in history:
        if not any(_is_same_attempt(event, entry) for event in known):
            missing.append(entry)
            known.append(entry)
    return missing


def _is_same_attempt(event: LogEvent, other: LogEvent) -> bool:
    return (event.target, event.ok) == (other.target, other.ok) and abs(event.at - other.at) <= _SAME_FENCING
