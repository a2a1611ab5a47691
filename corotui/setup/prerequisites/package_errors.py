"""Summarizes the output of a package manager that failed."""

from __future__ import annotations

from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import lines_of

_REASONS = ("E:", "Error", "error:", "Problem", "dpkg: error", "No space", "Failed to")
"""Prefixes of the lines in which a package manager reports why it failed."""

_UNMET = (
    "Depends:",
    "Breaks",
    "Conflicts",
    "nothing provides",
    "o space left",
    "is not signed",
    "No match for",
    "No provider of",
)
"""Substrings that mark package manager output about a missing dependency or a rejected package.

Matching lines are listed first in an error summary.
"""

_MAX_SENTENCES = 4
_MAX_CHARACTERS = 600


def error_summary(text: str) -> str:
    """Return the package manager's error lines, or else its last three lines, in at most 600 characters."""
    lines = [line.strip() for line in lines_of(text) if line.strip()]
    reasons = [line for line in lines if line.startswith(_REASONS)]
    unmet = [line for line in lines if any(phrase in line for phrase in _UNMET)]
    sentences = list(dict.fromkeys([*unmet, *reasons]))[:_MAX_SENTENCES] or lines[-3:]
    return excerpt(" ".join(sentences), _MAX_CHARACTERS) or "the package manager printed no reason."
