"""Decides when the promotion scores of a returning node can be trusted. Pure.

PAF keeps its scores in permanent attributes, and only the primary's monitor updates them (PAF 2.3, `_check_locations`).
A node that is back before that monitor has missed it still has its old score, whether it replicates or not.
"""

from collections.abc import Mapping

from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.values import PROMOTION_SCORE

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


class Probation:
    """Requires the cluster to stay healthy for two monitors of each standby on a node that was interrupted.

    A former primary whose data has diverged connects to its successor again and again. A single monitor can see it
    connected, and give it a good score.
    """

    def __init__(self, node: str) -> None:
        """`node` is Pacemaker's name of the node, or "" if no node was interrupted."""
        self._node = node
        self._healthy_since: float | None = None
        self._relapse = ""

    def find_obstacle(self, problem: str, cib: Cib, now: float) -> str:
        """Return why the cluster does not count as healthy yet. `problem` is its present problem, or ""."""
        if problem:
            if self._healthy_since is not None:
                self._relapse = problem
            self._healthy_since = None
            return problem
        if self._healthy_since is None:
            self._healthy_since = now
        seconds = 0.0
        for resource in cib.resources:
            interval = cib.config(resource).monitor_interval
            if interval > 0 and cib.promotion_score(resource, self._node) is not None:
                seconds = max(seconds, min(2 * interval + _MONITOR_DURATION, _LONGEST_WAIT))
        if now - self._healthy_since >= seconds:
            return ""
        return self._relapse or f"the standbys on {self._node} must stay healthy for {seconds:.0f} s"
