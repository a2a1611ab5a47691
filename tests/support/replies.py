"""Replies that databases gave on practice nodes, without their unrelated counters."""

import json
import re
from pathlib import Path

from corotui.stack.replication.client import Reply

_FOLDER = Path(__file__).parent.parent / "fixtures" / "replication"


def recorded_replies(software: str, case: str, **changes: dict[str, object]) -> dict[str, Reply]:
    """Return the reply of each node. `changes` has new values for some fields, by node."""
    replies = {}
    for node, (exit_code, lines) in json.loads((_FOLDER / f"{software}.json").read_text())[case].items():
        text = "\n".join(lines)
        for name, value in changes.get(node, {}).items():
            text, count = re.subn(rf"\b({name}[:=\t])[^,\s]*", rf"\g<1>{value}", text)
            assert count, name
        replies[node] = Reply(tuple(text.split("\n")), exit_code)
    return replies
