"""Finds the objects that a message names."""

from collections.abc import Iterable

from corotui.patterns import regex

_REFERENCE = regex(r"(?<![\w.])(?:/[\w.@+-]+){2,}|\b\d{1,3}(?:\.\d{1,3}){3}\b|\b[a-z]+(?:-[a-z]+)+\b")
COMMON_PATHS = frozenset({"/etc/passwd", "/etc/group", "/dev/null", "/usr/bin", "/var/lib", "/var/log", "/var/run"})


def references(texts: Iterable[str]) -> set[str]:
    """Return the paths, addresses and option names in messages."""
    found = {match.rstrip(".") for text in texts for match in _REFERENCE.findall(text)}
    return found - COMMON_PATHS
