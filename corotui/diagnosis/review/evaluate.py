"""Derives the review from the evidence and the simulations. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.commands import quote
from corotui.cluster.finding import Finding, Remedy, Severity, by_severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.review.checks.cluster import cluster_findings
from corotui.diagnosis.review.checks.pacemaker import pacemaker_findings
from corotui.diagnosis.review.checks.sbd import sbd_findings
from corotui.diagnosis.review.checks.workloads import workload_findings
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.fencing import is_all_unmanaged
from corotui.diagnosis.review.model import Caveat, Component, FailureOutcome, Fate, FencingMethod, Review, SingleFailure
from corotui.diagnosis.review.outcomes import evaluate_failure, with_decided_races
from corotui.diagnosis.review.text import describe_failure, describe_fate
from corotui.monitor.quorum import members_without_device
from corotui.setup.prerequisites.pacemaker import release_findings
from corotui.stack.pacemaker.simulation import Simulation

CHECK_CODES: Final = frozenset(
    {
        "bond-lacp-slow",
        "bond-mode",
        "conf-consensus-short",
        "conf-proxmox-two-node",
        "conf-proxmox-watchdog",
        "conf-token-cloud",
        "conf-token-short",
    }
)
"""The findings of `corotui check` that also concern resilience."""


def make_review(
    evidence: ReviewEvidence,
    simulations: Mapping[SingleFailure, Simulation | None],
    other_findings: Sequence[Finding] = (),
    acknowledged: Collection[str] = (),
) -> Review:
    """Return the review of the failures in `simulations`.

    `other_findings` come from `corotui check` and the fence devices; a code that the review reports itself is omitted.
    Each entry in `acknowledged` is a finding code, or CODE:NODE.
    """
    outcomes = tuple(evaluate_failure(evidence, failure, simulation) for failure, simulation in simulations.items())
    outcomes = tuple(with_decided_races(outcomes))
    own = (
        *(finding for outcome in outcomes for finding in _outcome_findings(evidence, outcome)),
        *_elected_takeovers(outcomes),
        *cluster_findings(evidence),
        *pacemaker_findings(evidence, outcomes),
        *release_findings(evidence.facts, is_new=False),
        *workload_findings(evidence),
        *sbd_findings(evidence),
    )
    codes = {finding.code for finding in own}
    findings = by_severity((*own, *(finding for finding in other_findings if finding.code not in codes)))

    def is_acknowledged(finding: Finding) -> bool:
        return finding.code in acknowledged or f"{finding.code}:{finding.node}" in acknowledged

    return Review(
        outcomes,
        findings=tuple(finding for finding in findings if not is_acknowledged(finding)),
        acknowledged=tuple(filter(is_acknowledged, findings)),
        unreachable=tuple(view.name for view in evidence.ring.nodes if not view.reachable),
        unchecked=evidence.ring.unchecked,
    )


def _link_remedy(evidence: ReviewEvidence, failure: SingleFailure) -> Remedy:
    for link in evidence.ring.links:
        if link.connected < link.paths and str(link.link) != failure.subject:
            return _manual(f"repair link {link.link}", "Run `corotui doctor` to find out why the link is down.")
    return _manual("add a link", "Run `corotui link add NETWORK` with a network on separate hardware.")


def _quorum_remedy(evidence: ReviewEvidence) -> Remedy:
    if silent := sorted(members_without_device(evidence.views)):
        advice = (
            f"Run `corotui doctor` to find out why the quorum device does not vote for {format_list(silent, most=8)}."
        )
        return _manual("restore the vote of the quorum device", advice)
    return _manual("add votes", "Start any stopped nodes, add a node, or run `corotui qdevice add HOST`.")


def _outcome_findings(evidence: ReviewEvidence, outcome: FailureOutcome) -> Iterator[Finding]:
    """Yield one finding for a failure that the cluster does not survive. Its code names the cause."""
    failure = outcome.failure
    node = failure.subject if failure.component is Component.NODE else None
    consequence = _consequence(outcome)
    unknown = outcome.unknown_services
    doubt = f"The effect on {format_list(unknown, most=4)} is unknown." if unknown else ""
    severity = Severity.ERROR if consequence or doubt else Severity.WARNING  # unknown is not safe
    if node is not None and any(fencing.method is FencingMethod.NO_DEVICE for fencing in outcome.fencing):
        yield Finding(
            Severity.ERROR,
            "node-unfenceable",
            f"No working fence device covers {node}.",
            node,
            why=consequence
            or f"If {node} fails, Pacemaker recovers nothing until an operator confirms that it is off.",
            remedies=(_manual("make the node fenceable", _FENCE_ADVICE.format(quote(evidence.pacemaker_name(node)))),),
            basis=SEEN,
        )
    elif failure.component is Component.LINK and (failure.lost or not failure.keeps_quorum):
        yield Finding(
            severity,
            "single-link",
            f"The cluster splits if link {failure.subject} fails, because no other link connects all nodes.",
            why=consequence or doubt,
            remedies=(_link_remedy(evidence, failure),),
            basis=SEEN,
        )
    elif not failure.keeps_quorum:
        yield Finding(
            severity,
            "failure-loses-quorum",
            f"The cluster loses quorum if {_subject(failure)} fails.",
            node,
            why=consequence or doubt,
            remedies=(_quorum_remedy(evidence),),
            basis=SEEN,
        )
    elif consequence and not is_all_unmanaged(evidence):  # maintenance mode has its own finding
        advice = "Check the constraints, fail counts and standby nodes with `crm_mon -1 -rfL`."
        yield Finding(
            Severity.ERROR,
            "failure-stops-service",
            consequence,
            node,
            remedies=(_manual("allow recovery", advice),),
            basis=REPORTED,
        )
    if evidence.resources and any(item.fate is Fate.UNKNOWN and item.caveat is None for item in outcome.services):
        what = f"Pacemaker's reaction to a failure of {_subject(failure)} is unknown, because `crm_simulate` failed."
        yield Finding(Severity.ERROR, "review-incomplete", what, node, basis=SEEN)


def _elected_takeovers(outcomes: Sequence[FailureOutcome]) -> Iterator[Finding]:
    services = (service for outcome in outcomes for service in outcome.services)
    unpredictable = (item for item in services if item.fate is Fate.UNKNOWN and item.caveat is Caveat.AGENT)
    if names := list(dict.fromkeys(item.service for item in unpredictable)):
        what = f"corotui cannot predict a takeover of {format_list(names, most=4)}."
        why = "In a scale-out system, the agent decides between a local recovery and a takeover by the other site."
        yield Finding(Severity.WARNING, "review-incomplete", what, why=why, basis=SEEN)


_FENCE_ADVICE = (
    "Run `corotui fencing add` with the node's address or plug, or repair its device. `stonith_admin --list {}` on a "
    "peer must then show the device."
)


def _consequence(outcome: FailureOutcome) -> str:
    """Return a sentence about the services and nodes that a failure takes down, or "" if there are none."""
    by_fate: dict[Fate, list[str]] = {}
    for service in outcome.outages:
        by_fate.setdefault(service.fate, []).append(service.service)
    effects = [describe_fate(names, fate) for fate, names in by_fate.items()]
    if outcome.resets:
        effects.insert(0, f"{format_list([reset.node for reset in outcome.resets], most=4)} will be reset")
    return f"If {_subject(outcome.failure)} fails, {', and '.join(effects)}." if effects else ""


def _subject(failure: SingleFailure) -> str:
    name = describe_failure(failure)
    return f"the {name}" if failure.component is Component.DEVICE else name


def _manual(title: str, instructions: str) -> Remedy:
    return Remedy(title, manual=instructions)
