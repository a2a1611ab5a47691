"""Parses the booleans, durations, scores and XML documents that Pacemaker uses. Pure."""

import re
from collections.abc import Iterable
from xml.etree import ElementTree as ET
from xml.parsers.expat import ErrorString

from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import one_line, parse_int
from corotui.patterns import regex

INFINITY = 1_000_000
"""The score that Pacemaker treats as infinite."""
HOLD_PREFIX = "corotui-hold-"
"""The beginning of the ID of a constraint that keeps a resource off a node for a repair."""
PROBE = "probe"
"""The task of a one-time monitor action, which finds out whether a resource is running on a node."""
PROMOTION_SCORE = "master-"
"""The prefix of the node attributes that hold promotion scores, in all releases."""
PROMOTED_ROLES = ("promoted", "master")  # the second name of each role was used before Pacemaker 2.1
UNPROMOTED_ROLES = ("unpromoted", "slave")

# A real CIB of 64 MiB stays below each of these limits. Small elements need 20 times their size in memory.
_MAX_ELEMENTS = 1_000_000
_MAX_ATTRIBUTES = 4_000_000
_MAX_DEPTH = 100
_PLAIN = regex(r"[!-~]*")
_AMOUNT = regex(r"(-?\d{1,9}(?:\.\d{1,9})?)\s*([a-z]*)", re.ASCII)
_UNITS = {"": 1.0, "s": 1.0, "sec": 1.0, "ms": 0.001, "msec": 0.001, "us": 1e-6, "usec": 1e-6}
_UNITS |= {"m": 60.0, "min": 60.0, "h": 3600.0, "hr": 3600.0}
_TRUE = frozenset({"true", "on", "yes", "y", "1"})
_FALSE = frozenset({"false", "off", "no", "n", "0"})


def is_true(value: str) -> bool:
    """True if Pacemaker reads the value as true."""
    return value.lower() in _TRUE


def parse_boolean(text: str | None, *, default: bool) -> bool:
    """Parse a boolean as Pacemaker and SBD do. Any other text gives the default."""
    word = (text or "").strip().lower()
    return word in _TRUE or (default and word not in _FALSE)


def parse_seconds(text: str | None) -> float | None:
    """Parse a duration such as "30", "30s", "500ms" or "1min 30s". Return None for any other text."""
    text = (text or "").strip().lower()
    amounts = _AMOUNT.findall(text)
    if not amounts or _AMOUNT.sub("", text).strip() or any(unit not in _UNITS for _, unit in amounts):
        return None
    return sum(float(number) * _UNITS[unit] for number, unit in amounts)


def listed_devices(lines: Iterable[str]) -> tuple[str, ...]:
    """Return the devices in the output of `stonith_admin --list`, which prints one per line and then their number."""
    return tuple(line.strip() for line in lines if len(line.split()) == 1)


def parse_score(text: str) -> int:
    """Parse a Pacemaker score. Any other text counts as 0."""
    magnitude = text.lstrip("+-")
    value = INFINITY if magnitude.upper() == "INFINITY" else min(parse_int(magnitude) or 0, INFINITY)
    return -value if text.startswith("-") else value


def format_score(score: int) -> str:
    """Return a score as Pacemaker prints it."""
    return {INFINITY: "INFINITY", -INFINITY: "-INFINITY"}.get(score, str(score))


class XmlError(ValueError):
    """A document is damaged or exceeds a limit. The reason is a clause, and quotes nothing from the document."""

    def __init__(self, reason: str, line: int | None = None) -> None:
        super().__init__(reason)
        self.reason = reason
        self.line = line


def read_xml(document: bytes) -> ET.Element:
    """Return the root element of a document. Raises XmlError."""
    # No release prints a DTD, and entities could expand without limit. A NUL means UTF-16, which would hide the DTD.
    if b"<!DOCTYPE" in document or b"\0" in document:
        raise XmlError("it has a document type or a NUL character")
    if document.count(b"<") - document.count(b"</") > _MAX_ELEMENTS:
        raise XmlError(f"it exceeds the limit of {_MAX_ELEMENTS:,} elements")
    if document.count(b"=") > _MAX_ATTRIBUTES:
        raise XmlError(f"it exceeds the limit of {_MAX_ATTRIBUTES:,} attributes")
    try:
        root = ET.fromstring(document)  # noqa: S314 - bounded, and without a document type
    except ET.ParseError as error:
        raise XmlError(f"its XML has an error: {ErrorString(error.code)}", error.position[0]) from None
    except ValueError, LookupError:
        raise XmlError("its encoding is not supported") from None
    parents = [root]
    for _ in range(_MAX_DEPTH - 1):
        parents = [child for parent in parents for child in parent if len(child)]
        if not parents:
            return root
    raise XmlError(f"it exceeds the limit of {_MAX_DEPTH} nested elements")


def parse_xml(data: bytes | str) -> ET.Element | None:
    """Return the root element of a Pacemaker tool's output, or None if `read_xml` rejects it."""
    try:
        return read_xml(data.encode(errors="replace") if isinstance(data, str) else data)
    except XmlError:
        return None


def attribute_of(element: ET.Element, name: str) -> str:
    """Return an attribute as one line of bounded length; empty if it is missing."""
    value = element.get(name, "")
    # Nearly every value is a plain ID, and a large CIB has several hundred thousand of them.
    if len(value) <= MAX_NAME and _PLAIN.fullmatch(value):
        return value
    return one_line(value, limit=MAX_NAME)


def flag_of(element: ET.Element, name: str) -> bool:
    """Return a boolean attribute; False if it is missing."""
    return is_true(element.get(name, ""))


def resource_id(instance: str) -> str:
    """Return the resource ID of an instance. The instances of a clone are named "ID:NUMBER"."""
    return instance.partition(":")[0]


def version_numbers(version: str) -> tuple[int, ...]:
    """Return the first three numbers of a release or a feature set, for comparisons."""
    return tuple(parse_int(part) or 0 for part in re.split(r"[.+-]", version)[:3])
