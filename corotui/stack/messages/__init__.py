"""A dictionary of log messages and codes from corosync, the layers above it, systemd and the kernel.

`explain` looks up a log line or a code. `start_reasons` uses the same entries to find out why corosync fails to start,
keep running, form a membership or apply a reload.
"""

from corotui.stack.messages.dictionary import ExplainedMessage, Message
from corotui.stack.messages.explain import (
    explain,
    explain_line,
    explain_with_codes,
    find_message,
    last_line,
    matches_entry,
)

__all__ = [
    "ExplainedMessage",
    "Message",
    "explain",
    "explain_line",
    "explain_with_codes",
    "find_message",
    "last_line",
    "matches_entry",
]
