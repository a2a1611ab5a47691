"""Parses the settings files of SBD and DLM, and the properties of systemd units."""

from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line
from corotui.patterns import regex

_ASSIGNMENT = regex(r"\s*(?:export\s+)?(\w+)\s*=\s*(.*)")
_QUOTED = regex(r"""(["'])(.*?)\1""")


def parse_assignments(text: str) -> dict[str, str]:
    """Return the values of all NAME=VALUE lines, without quotes or comments. The last line for a name wins."""
    values = {}
    for line in lines_of(text):
        if match := _ASSIGNMENT.fullmatch(line):
            quoted = _QUOTED.match(match[2])
            value = quoted[2] if quoted else match[2].partition(" #")[0]
            values[match[1]] = one_line(value.strip(), limit=4 * MAX_NAME)
    return values


def is_unit_active(properties: dict[str, str]) -> bool:
    """True if the systemd unit with these properties is running or starting."""
    return properties.get("ActiveState") in ("active", "activating", "reloading")


def is_unit_enabled(properties: dict[str, str]) -> bool:
    """True if the systemd unit with these properties is enabled."""
    return properties.get("UnitFileState") in ("enabled", "enabled-runtime")
