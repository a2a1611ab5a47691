"""The JSON form of a cluster state with its verdict."""

from corotui.cluster.json_form import to_json_form
from corotui.monitor.model import Ring
from corotui.monitor.services.check_result import shown_state
from corotui.monitor.verdict.decide import cluster_verdict


def ring_document(ring: Ring) -> dict[str, object]:
    """Return the cluster state and its health as a JSON object."""
    verdict = cluster_verdict(ring)
    return {
        "healthy": verdict.healthy,
        "health": verdict.to_json(),
        "quorate": ring.quorate,
        "expected": ring.expected_count,
        "members": list(ring.members),
        "nodes": [node.to_json() for node in ring.nodes],
        "pacemaker": _pacemaker_document(ring),
        "checks": to_json_form(ring.checks),
        "stability": to_json_form(ring.stability),
        "change": ring.change.to_json() if ring.change else None,
        "findings": [finding.to_json() for finding in ring.findings],
    }


def _pacemaker_document(ring: Ring) -> dict[str, object] | None:
    """A service whose check or probe fails is down here too, as in the overview and the metrics."""
    if ring.pacemaker is None:
        return None
    document = ring.pacemaker.to_json()
    if failing := ring.failing_services:
        document["services"] = [item.to_json() | {"state": shown_state(item, failing).value} for item in ring.services]
    return document
