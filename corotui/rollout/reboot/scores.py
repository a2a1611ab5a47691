"""Decides when the promotion scores of a returning node can be trusted. Pure.

PAF keeps its scores in permanent attributes, and only the primary's monitor updates them (PAF 2.3, `_check_locations`).
A node that is back before that monitor has missed it still has its old score, whether it replicates or not.
"""

from __future__ import annotations

from collections.abc import Mapping

from corotui.pacemaker.cib import Cib
from corotui.pacemaker.values import PROMOTION_SCORE

_MONITOR_DURATION = 2.0
"""Seconds that are allowed for the monitor itself, because an interval begins when the previous monitor has ended."""
_LONGEST_WAIT = 120.0


def lasting_scores(cib: Cib, node: str) -> dict[str, int]:
    """Return the promotion scores that outlast a reboot of the node, by resource."""
    scores = {}
    for resource in cib.resources:
        score = cib.promotion_score(resource, node)
        if score is not None and f"{PROMOTION_SCORE}{resource}" in cib.permanent_attributes.get(node, ()):
            scores[resource] = score
    return scores


def unconfirmed_scores(old: Mapping[str, int], cib: Cib, node: str, seconds: float) -> list[str]:
    """Return the resources whose monitor may not have seen the node's instance, which started `seconds` ago."""
    unconfirmed = []
    for resource, score in lasting_scores(cib, node).items():
        interval = cib.config(resource).monitor_interval
        is_monitor_due = interval > 0 and seconds < min(interval + _MONITOR_DURATION, _LONGEST_WAIT)
        is_renewed = score >= 0 and score != old.get(resource)
        if is_monitor_due and not is_renewed:
            unconfirmed.append(resource)
    return unconfirmed
