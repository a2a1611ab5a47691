"""Finds the constraints and fail counts that earlier commands and failures left in the CIB. Pure."""

from __future__ import annotations

from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import one_line
from corotui.pacemaker.scenario import CibCopy
from corotui.review.evidence import Leftovers

_COMMAND_CONSTRAINTS = ("cli-ban-", "cli-prefer-", "cli-standby-")
_FAIL_COUNT = "fail-count-"


def find_leftovers(cib: CibCopy) -> Leftovers:
    """Return the constraints of `crm_resource --move` and `--ban`, and the fail counts."""
    constraints = {
        _clean(location.get("id", "")): _clean(location.get("rsc", ""))
        for location in cib.root().iterfind("configuration/constraints/rsc_location")
        if location.get("id", "").startswith(_COMMAND_CONSTRAINTS)
    }
    failed_on: dict[str, dict[str, None]] = {}
    for attribute in cib.attributes:
        if attribute.name.startswith(_FAIL_COUNT) and attribute.value not in ("", "0"):
            resource = attribute.name.removeprefix(_FAIL_COUNT).partition("#")[0].partition(":")[0]
            failed_on.setdefault(_clean(resource), {})[_clean(attribute.node)] = None
    return Leftovers(constraints, {resource: tuple(nodes) for resource, nodes in failed_on.items()})


def _clean(text: str) -> str:
    return one_line(text, limit=MAX_NAME)
