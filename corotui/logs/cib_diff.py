"""Describe the lines in which Pacemaker logs a change of its configuration. Pure.

The CIB manager logs one line per element: "++" for a new one, "+" for new values and "--" for a deleted one
(lib/common/patchset_display.c). A parameter may be a password, so a value is kept only if its form rules that out.
"""

import re
from datetime import datetime
from typing import Final, NamedTuple

from corotui.cluster.password_syntax import is_secret_name
from corotui.patterns import regex

DIFF_LINE: Final = (
    r"(?P<action>\+\+|\+|--) +(?P<detail>(?:/cib/configuration|<nvpair |<primitive |<date_expression ).*)"
)
"""Matches a line of a diff. The children of a new element have no path."""
_STEP = regex(r"/([\w-]+)(?:\[@id='([^']*)'\])?")
_ELEMENT = regex(r"<([\w-]+)")
_ATTRIBUTE = regex(r'([\w-]+)="([^"]*)"')
_NEW_VALUE = regex(r"@([\w-]+)=(.*?)(?=, @|$)")
_ATTRIBUTE_NAME = regex(r"@([\w-]+)")
_RESOURCES = ("primitive", "group", "clone", "master", "bundle", "template")
_SETS = regex(r"\w+_attributes|utilization|operations|cluster_property_set|\w+_defaults")
_SHOWN_ATTRIBUTES = regex(r"with-rsc|node|score|role|first|then|type|name|timeout|interval|on-fail|devices")
_HARMLESS_VALUE = regex(
    r"(?i)[-+]?(?:\d{1,5}|10{5,6}|\d{1,7}(?:ms|s|m|min|h)|INFINITY)|\d{1,3}(?:\.\d{1,3}){3}|(?:/[\w.-]+){2,}/?"
    r"|(?:eth|en[a-z]|bond|br|vlan)[\w.]{0,8}\d|true|false|yes|no|on|off|started|stopped|(?:un)?promoted|master|slave"
    r"|stop|block|ignore|freeze|demote|fence|suicide|reboot|red|yellow|green|\(unset\)"
)
_BOOKKEEPING = regex(r"status-.*|.*(?:dc-version|last-lrm-refresh|cluster-infrastructure|have-watchdog)")


class DiffLine(NamedTuple):
    """What one line of a diff changes."""

    resource: str
    """The resource or constraint's resource that contains the element; empty if the line does not show one."""
    text: str
    """A phrase such as "set target-role=Stopped". Empty for an element that only contains others."""
    node_id: int | None = None
    """The node whose attribute changes."""
    is_child: bool = False
    """True if the element is inside that of the previous line."""
    ends_at: float | None = None
    """When a rule expires, if its date has a time zone."""
    constraint: str = ""
    """The ID of the location constraint that the line adds, changes or removes."""


def shown_value(name: str, value: str) -> str:
    """Return the value of a parameter or attribute, or an ellipsis if it could be a secret."""
    return value if _HARMLESS_VALUE.fullmatch(value) and not is_secret_name(name) else "…"


def shown_attributes(attributes: dict[str, str]) -> str:
    """Return the XML attributes that describe an element and cannot be secrets."""
    return " ".join(f"{name}={value}" for name, value in attributes.items() if _SHOWN_ATTRIBUTES.fullmatch(name))


def read_diff_line(sign: str, content: str) -> DiffLine | None:
    """Return what a line changes, or None if it changes no setting. The arguments are the groups of DIFF_LINE."""
    path, _, values = ("", "", content) if content.startswith("<") else content.partition(":  ")
    steps = _STEP.findall(path)
    if sign == "++":
        element = _ELEMENT.match(values)
        attributes = dict(_ATTRIBUTE.findall(values))
        steps.append((element[1] if element else "", attributes.get("id", "")))
    else:
        attributes = dict(_NEW_VALUE.findall(values))
    tag, element_id = steps[-1]
    # A replaced configuration lists every element that only moved, with all of its attributes.
    if _BOOKKEEPING.fullmatch(element_id) or (sign == "+" and "id" in attributes):
        return None
    resources = [name for step, name in steps if step in _RESOURCES]
    resource = attributes.get("rsc") or (resources[-1] if resources else "")
    node_id = next((int(name) for step, name in steps if step == "node" and re.fullmatch(r"[0-9]{1,10}", name)), None)
    if tag == "nvpair":
        name = attributes.get("name") or element_id.removeprefix(f"{steps[-2][1]}-" if steps[1:] else "")
        value = shown_value(name, attributes.get("value", ""))
        return DiffLine(resource, f"removed {name}" if sign == "--" else f"set {name}={value}", node_id, not path)
    if tag == "date_expression" and sign == "++":
        end = attributes.get("end", "")[:40]
        return DiffLine(resource, f"until {end}", node_id, not path, _seconds(end)) if end else None
    if sign == "++" and _SETS.fullmatch(tag):
        return DiffLine(resource, "", node_id)
    if sign == "--" and values.startswith("@"):  # only these attributes are removed, and the element stays
        names = ", ".join(_ATTRIBUTE_NAME.findall(values))
        return DiffLine(resource, f"removed {names} from {tag} {element_id}".rstrip(), node_id)
    verb = {"++": "added", "+": "changed", "--": "removed"}[sign]
    shown = shown_attributes(attributes)
    text = f"{verb} {'constraint' if tag.startswith('rsc_') and element_id else tag} {element_id}".rstrip()
    constraint = element_id if tag == "rsc_location" else ""
    return DiffLine(resource, f"{text} ({shown})" if shown else text, node_id, constraint=constraint)


def _seconds(date: str) -> float | None:
    try:
        moment = datetime.fromisoformat(re.sub(r" (?=[-+Z])", "", date))
    except ValueError:
        return None
    return moment.timestamp() if moment.tzinfo else None
