"""Describes the health of a cluster in a few words, for `status` and the cluster list. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import FEW_NAMES, format_list
from corotui.pacemaker.services import ServiceState
from corotui.ring.model import Ring


def describe_health(ring: Ring) -> str:
    """Return "healthy", or else the reasons why the cluster is not healthy, outages first."""
    problems = describe_problems(ring)
    has_error = ring.pacemaker_severity is Severity.ERROR
    if not ring.is_operational or (has_error and not problems):
        return ", ".join(["not healthy", *problems])
    if problems:
        return ", ".join(problems)
    if not ring.is_fully_read or ring.services_in(ServiceState.UNKNOWN):
        return "not fully checked"
    return _are(ring.endangered_services, "degraded") if ring.endangered_services else "healthy"


def describe_problems(ring: Ring) -> list[str]:
    """Return a clause each for the services that are down, the members without Pacemaker, and an unfinished change."""
    problems = []
    if down := ring.services_in(ServiceState.DOWN):
        problems.append(_are(down, "down"))
    if nodes := ring.members_without_pacemaker:
        problems.append(f"Pacemaker is offline on {format_list(nodes, most=FEW_NAMES)}")
    if ring.change is not None:
        problems.append(ring.change.summary)
    return problems


def _are(names: Sequence[str], condition: str) -> str:
    return f"{format_list(names, most=FEW_NAMES)} {'is' if len(names) == 1 else 'are'} {condition}"
