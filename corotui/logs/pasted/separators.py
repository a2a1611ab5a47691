"""Recognize the lines in a pasted log that hold no message of their own."""

from corotui.patterns import regex

_SEPARATOR = regex(
    r"\s*$|--(?: |$)|[-=~*`_#]{3}|#(?: |==)|lines [0-9]+-[0-9]+|[^\s@]{0,40}@\S{1,200}(?: \S{1,200})?[#$](?: |$)"
    r"|.{0,300}(?:last message repeated|-- MARK --|-- Boot |-- Reboot --)"
)
_FILLER = regex(r"\s{16}|\W?(?:\.\.\.|…|snip)\W?$")


def is_separator(text: str) -> bool:
    """True for an empty line, a rule, a shell prompt, a pager's status line, or a marker of journalctl or syslog."""
    return _SEPARATOR.match(text) is not None


def is_filler(text: str) -> bool:
    """True for the mark of an omission, and for a further line of a message, which journalctl indents."""
    return _FILLER.match(text) is not None
