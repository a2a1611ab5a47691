"""The parts of Pacemaker's CIB that explain resource states and that `crm_mon` does not print. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from xml.etree import ElementTree as ET

from corotui.cluster.text import parse_int

INFINITY = 1_000_000
"""The score that Pacemaker treats as infinite."""
_WATCHDOG_TIMEOUTS = ("stonith-watchdog-timeout", "fencing-watchdog-timeout")  # renamed after 3.0.1
_PROPERTIES = ("have-watchdog", "enable-startup-probes", *_WATCHDOG_TIMEOUTS)
_AMOUNT = re.compile(r"(-?\d{1,9}(?:\.\d{1,9})?)\s*([a-z]*)", re.ASCII)
_UNITS = {"": 1.0, "s": 1.0, "sec": 1.0, "ms": 0.001, "msec": 0.001, "us": 1e-6, "usec": 1e-6}
_UNITS |= {"m": 60.0, "min": 60.0, "h": 3600.0, "hr": 3600.0}
_TRUE = frozenset({"true", "on", "yes", "y", "1"})
_FALSE = frozenset({"false", "off", "no", "n", "0"})

XPATH = " | ".join(
    (
        "/cib",
        *(f'//crm_config//nvpair[@name="{name}"]' for name in _PROPERTIES),
        '//resources//nvpair[@name="promoted-max" or @name="master-max"][@value="0"]/../..',
        "//resources/bundle",
        "//constraints/*[not(self::rsc_location) or @resource-discovery]",
        "//constraints/*[not(self::rsc_location)]/resource_set/descendant-or-self::*",
        "//status/node_state",
        '//lrm_resource[lrm_rsc_op[@op-status!="-1"]]',
    )
)
"""Selects the elements for `cibadmin --no-children`. It excludes resource parameters, which can hold passwords."""


@dataclass(slots=True)
class CibExcerpt:
    """The values of the elements that `XPATH` selects."""

    watchdog_fencing: bool = False
    """Whether Pacemaker relies on a lost node's watchdog to reset it."""
    probes_everywhere: bool = True
    """False if the configuration disables any probes, so that a missing probe may never run."""
    probed: dict[str, set[str]] = field(default_factory=dict)
    """The resources that have a completed operation, by node."""
    never_promoted: set[str] = field(default_factory=set)
    """The clones that are configured to have no promoted instance."""
    bundles: set[str] = field(default_factory=set)
    """The IDs of the bundles."""
    tickets: dict[str, set[str]] = field(default_factory=dict)
    """The resources that depend directly on each ticket."""
    dependents: dict[str, set[str]] = field(default_factory=dict)
    """For each resource, the resources that need it because of a mandatory order or colocation constraint."""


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


def parse_xml(text: str) -> ET.Element | None:
    """Return the root element of a Pacemaker tool's output; None if the output is not valid XML."""
    if "<!DOCTYPE" in text:  # no release prints a DTD, and entities could expand without limit
        return None
    try:
        return ET.fromstring(text)  # noqa: S314 - bounded, and without a document type
    except ET.ParseError:
        return None


def parse_excerpt(text: str) -> CibExcerpt | None:
    """Parse the output of the `XPATH` query, which lists elements in document order without their nesting."""
    root = parse_xml(text)
    if root is None or next(root.iter("cib"), None) is None:
        return None
    properties = {element.get("name", ""): element.get("value", "") for element in root.iter("nvpair")}
    limits_discovery = any(element.get("resource-discovery") != "always" for element in root.iter("rsc_location"))
    excerpt = CibExcerpt(
        watchdog_fencing=_has_watchdog_fencing(properties),
        probes_everywhere=is_true(properties.get("enable-startup-probes", "true")) and not limits_discovery,
        never_promoted={element.get("id", "") for element in root.iter() if element.tag in ("clone", "master")},
        bundles={element.get("id", "") for element in root.iter("bundle")},
    )
    probed: set[str] = set()
    for element in root.iter():
        if element.tag == "node_state":
            probed = excerpt.probed.setdefault(element.get("uname", ""), set())
        elif element.tag == "lrm_resource":
            probed.add(element.get("id", "").partition(":")[0])
    _read_constraints(root, excerpt)
    return excerpt


def _has_watchdog_fencing(properties: Mapping[str, str]) -> bool:
    """A timeout of 0 disables watchdog fencing. A negative timeout is derived from SBD's own timeout."""
    has_timeout = any(re.search("[1-9]", properties.get(name, "")) for name in _WATCHDOG_TIMEOUTS)
    return has_timeout and is_true(properties.get("have-watchdog", ""))


def _read_constraints(root: ET.Element, excerpt: CibExcerpt) -> None:
    """Add the ticket dependencies and the mandatory dependencies between resources to the excerpt."""
    constraint = root
    is_sequential = False
    previous = ""
    for element in root.iter():
        if element.tag.startswith("rsc_"):
            constraint = element
            needed = element.get("first") or element.get("with-rsc", "")
            _add_dependency(excerpt, constraint, needed, element.get("then") or element.get("rsc", ""))
        elif element.tag == "resource_set":
            is_sequential = is_true(element.get("sequential", "true"))
            previous = ""
        elif element.tag == "resource_ref":
            _add_dependency(excerpt, constraint, previous, element.get("id", ""))
            previous = element.get("id", "") if is_sequential else ""


def _add_dependency(excerpt: CibExcerpt, constraint: ET.Element, needed: str, dependent: str) -> None:
    if constraint.tag == "rsc_ticket":
        excerpt.tickets.setdefault(constraint.get("ticket", ""), set()).add(dependent)
    elif needed and _is_mandatory(constraint):
        excerpt.dependents.setdefault(needed, set()).add(dependent)


def _is_mandatory(constraint: ET.Element) -> bool:
    score = constraint.get("score", "").upper().removeprefix("+")
    if constraint.tag == "rsc_colocation":
        return score in ("INFINITY", "1000000")
    follows_start = constraint.get("first-action", "start") in ("start", "promote")
    return follows_start and constraint.get("kind", "Mandatory") == "Mandatory" and score != "0"
