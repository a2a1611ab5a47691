"""Values that both an option and a field of the console take. Each error is a clause such as "must be …"."""

import re

from corotui.cluster.redaction import redact

_MAX_TICKET = 200  # characters


def parse_seconds(text: str) -> float:
    """Parse a duration such as "90", "20m" or "2h", and return seconds. Raises ValueError."""
    match = re.fullmatch(r"(\d{1,6})([smh]?)", text, re.ASCII)
    if match is None or not int(match[1]):
        raise ValueError("must be a positive time such as 90, 20m or 2h")
    return int(match[1]) * {"m": 60.0, "h": 3600.0}.get(match[2], 1.0)


def parse_ticket(text: str) -> str:
    """Return the number, title or URL of a ticket, without passwords. Raises ValueError."""
    if not text.strip() or len(text) > _MAX_TICKET or not text.isprintable():
        raise ValueError(f"must be one line of 1 to {_MAX_TICKET} printable characters")
    return redact(text.strip())
