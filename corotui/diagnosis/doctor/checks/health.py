"""Explains what would block a reboot or a failover test, if no other check has done so."""

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.monitor.health import HealthKind, describe_problems, pacemaker_problems
from corotui.monitor.membership import DEVICE_NOT_VOTING
from corotui.monitor.pacemaker_checks.unwatched import can_check, is_unwatched
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.monitor.verdict.decide import cluster_verdict


def missing_votes(context: DiagnosisContext) -> Iterator[Finding]:
    """`qdevice-no-vote`: the vote counts are complete, but the quorum device does not vote for a node."""
    if not context.ring.healthy or any(item.code.startswith(("qdevice-", "qnetd-")) for item in context.found):
        return
    if problems := [item for item in cluster_verdict(context.ring).problems if item.kind is HealthKind.VOTES]:
        yield Finding(
            Severity.WARNING,
            DEVICE_NOT_VOTING,
            f"A vote is missing because {describe_problems(problems)}.",
            basis=REPORTED,
        )


def unsettled_findings(view: PacemakerView, found: Sequence[Finding]) -> Iterator[Finding]:
    """Yield the nodes that are not available and the services in an unknown state, unless `found` has them."""
    yield from _unavailable_nodes(view, found)
    places = {finding.place for finding in found if finding.severity is not Severity.INFO}
    subjects = [problem.subject for problem in pacemaker_problems(view.state) if problem.kind is HealthKind.UNKNOWN]
    if unknown := [name for name in subjects if name not in places]:
        what = f"The state of {format_list(unknown, most=4)} is unknown."
        why = "Pacemaker may not have probed the resources yet, or last saw them on a node that is offline."
        yield Finding(Severity.INFO, "resource-unknown", what, why=why, basis=REPORTED)


def _unavailable_nodes(view: PacemakerView, found: Sequence[Finding]) -> Iterator[Finding]:
    reported = {finding.node or finding.place for finding in found}
    for node in view.state.nodes:
        if node.name in reported or node.host_resource:
            continue
        if node.shutting_down:
            what = f"Pacemaker is shutting down on {node.name}."
        elif node.pending:
            what = f"Pacemaker is still joining the cluster on {node.name}."
        elif node.is_remote and not node.online:
            what = f"The remote node {node.name} is offline."
        else:
            continue
        yield Finding(
            Severity.WARNING,
            "node-offline",
            what,
            node.name,
            why="Resources cannot start on this node.",
            basis=REPORTED,
        )


def unchecked_findings(view: PacemakerView) -> Iterator[Finding]:
    """Yield a note about the resources that neither Pacemaker nor the doctor has checked."""
    checked = {name for host in view.hosts.values() for name in host.checked}
    resources = view.state.service_resources
    unchecked = [item for item in resources if item.name not in checked and is_unwatched(item, view.state)]
    if not unchecked:
        return
    remedies = []
    if names := [item.name for item in unchecked if can_check(item)]:
        remedies.append(Remedy(f"check {format_list(names, most=4)}", manual="Run `corotui doctor --run-agents`."))
    if names := [item.name for item in unchecked if not can_check(item)]:
        manual = "Use the service's own tools. The doctor does not run these agents, even with --run-agents."
        remedies.append(Remedy(f"check {format_list(names, most=4)}", manual=manual))
    yield Finding(
        Severity.INFO,
        "resource-not-checked",
        f"Pacemaker does not monitor {format_list([item.name for item in unchecked], most=4)}, and the doctor has not "
        f"checked whether {'it is' if len(unchecked) == 1 else 'they are'} still running.",
        why="The check runs the monitor action of the resource agent. Some agents change the node or the promotion "
        "scores in that action.",
        remedies=tuple(remedies),
        basis=SEEN,
    )
