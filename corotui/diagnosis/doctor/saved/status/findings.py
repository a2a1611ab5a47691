"""Apply the checks of a running cluster to a saved status, and withhold what an excerpt cannot show. No I/O."""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace

from corotui.cluster.basis import REPORTED, inferred
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import conjugate, excerpt, format_list
from corotui.cluster.redaction import redact
from corotui.cluster.short_names import comparable_name
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.saved.error_findings import retry_remedy
from corotui.diagnosis.doctor.saved.status.reader import SavedStatus
from corotui.diagnosis.doctor.saved.subjects import SOME_NODE, STOPPED_RESOURCES
from corotui.logs.messages.clues import understand
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.pacemaker_checks.codes import INSTANCE_MISSING, STANDBY_UNFIT
from corotui.monitor.pacemaker_checks.failures import quotation
from corotui.monitor.pacemaker_checks.findings import PacemakerChecks
from corotui.monitor.pacemaker_checks.nodes import failure_evidence, failures_of
from corotui.stack.pacemaker.agent_results import usual_cause
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Failure, Pacemaker, PacemakerStatus
from corotui.stack.pacemaker.values import INFINITY, PROBE, PROMOTION_SCORE, format_score, parse_score

_NOTICE = "status-notice"
_MAX_NOTICES = 4
_MAX_QUOTE = 200
_READ_WHOLE_STATE = "Run `corotui doctor HOST`, which reads all instances and the constraints."
_FAILURE_CODES = ("resource-failed", "fence-device-down", "resource-failed-once")
_FROM_ABSENCE = ("resource-stopped", "resource-not-promoted", "resource-no-failover", INSTANCE_MISSING)
_CAUSAL_ORDER = (
    *("majority-lost", "node-unfenceable", "node-unclean", "resources-off", "resource-twice", "resource-failed"),
    *("fence-device-down", "node-unhealthy", STANDBY_UNFIT, "pacemaker-maintenance", "node-standby"),
    *("node-maintenance", "resource-not-promoted", "resource-unmanaged", "node-offline", "resource-stopped"),
)
_ATTRIBUTES = (
    (r"#health.*=red", "node-unhealthy", "has bad health"),
    (r"pingd?=0", "node-unhealthy", "reaches none of its ping targets"),
    (r"ethmonitor-.*=0", "node-unhealthy", "has an interface that is down"),
    (r"hana_\w+_roles=\d:N:.*", STANDBY_UNFIT, "has a standalone HANA, which is not registered for replication"),
    (r"hana_\w+_sync_state=SFAIL", STANDBY_UNFIT, "has a HANA secondary that is not in sync"),
    (r".*-data-status=DISCONNECT", STANDBY_UNFIT, "is not replicating, so it cannot be promoted"),
)
"""The values with which the health agents, ping, ethmonitor, SAPHana and pgsql record a fault of a node."""


def status_findings(status: SavedStatus) -> list[Finding]:
    """Return the findings, causes before their effects."""
    state = status.state
    if state.standing is PacemakerStatus.STARTING:
        return [_no_controller()]
    nodes = tuple(NodeView(node.name, False, 0.0, node_id=node.node_id or -1) for node in state.members)
    checked = PacemakerChecks(state).findings(Ring(False, state.quorate, len(nodes), (), nodes))
    findings = [_adapted(status, finding) for finding in checked if _is_shown(status, finding)]
    findings += (*_cluster(status), *_other_failures(state), *_attributes(status), *_rejected_standbys(status))
    findings = [_with_correction(status, finding) for finding in findings]
    findings += _absent_software(state, {finding.place for finding in findings})
    findings += (*_fail_counts(status), *_notices(status))
    return _with_one_stop(state, sorted(findings, key=_position))


def _position(finding: Finding) -> tuple[bool, int, bool]:
    rank = _CAUSAL_ORDER.index(finding.code) if finding.code in _CAUSAL_ORDER else len(_CAUSAL_ORDER)
    return finding.severity is Severity.INFO, rank, not finding.remedies


def _with_one_stop(state: Pacemaker, findings: list[Finding]) -> list[Finding]:
    """Join the findings for resources that are merely stopped."""
    stops = [finding for finding in findings if finding.code == "resource-stopped"]
    if len(stops) < 2:
        return findings
    names = [item.name for item in state.missing if not failures_of(state, item.name)]
    why = stops[0].why if len({finding.why for finding in stops}) == 1 else ""
    joined = replace(stops[0], what=f"{format_list(names, most=6)} are stopped.", why=why)
    return [joined if finding is stops[0] else finding for finding in findings if finding not in stops[1:]]


def _no_controller() -> Finding:
    manual = "If this lasts, run `corosync-quorumtool -s` and `journalctl -u pacemaker` on the node."
    return Finding(
        Severity.WARNING,
        "pacemaker-unknown",
        "Pacemaker has no designated controller (DC), so the states of nodes and resources are unknown.",
        why="This is normal only for about 20 s after Pacemaker starts.",
        remedies=(Remedy("check Pacemaker", manual=manual, is_general=True),),
        about=(Subject(Part.PACEMAKER, SOME_NODE),),
        basis=REPORTED,
    )


def _is_shown(status: SavedStatus, finding: Finding) -> bool:
    if finding.code == "fencing-off":
        return status.shows_options
    if status.unread and not status.instances.is_whole and _rests_on_absence(status.state, finding):
        return False
    return status.shows_nodes or finding.code not in ("resource-no-failover", INSTANCE_MISSING)


def _rests_on_absence(state: Pacemaker, finding: Finding) -> bool:
    """True if a further line could refute the finding. A resource that is not a clone has only one line."""
    if finding.code == "resource-stopped":
        return all(resource.is_clone for resource in state.missing)
    return finding.code in _FROM_ABSENCE


def _adapted(status: SavedStatus, finding: Finding) -> Finding:
    state = status.state
    if finding.code == "node-unclean":
        return _unclean(status, finding)
    has_failed_promotion = finding.code == "resource-not-promoted" and bool(failures_of(state, finding.place))
    if finding.code in _FAILURE_CODES or has_failed_promotion:
        finding = replace(finding, about=finding.about or (Subject(Part.RESOURCE, finding.place),))
    elif finding.code in ("resource-stopped", "resource-not-promoted"):
        finding = replace(finding, about=(STOPPED_RESOURCES,))
    if finding.code in ("resource-stopped", "resource-not-promoted") and not status.shows_quorum:
        finding = replace(finding, why="The output does not show whether the cluster has quorum.")
    elif finding.code == "resource-stopped" and state.quorate and not status.shows_options:
        has_node = not status.shows_nodes or any(node.state == "online" for node in state.nodes)
        finding = replace(finding, why="" if has_node else finding.why)  # the text shows no constraints
    if finding.code == INSTANCE_MISSING and not status.shows_options:
        why = "A constraint may keep it from that node. The output shows no constraints."
        finding = replace(finding, severity=Severity.INFO, why=why)
    if finding.certain and not _is_proven(status, finding.code):
        finding = replace(finding, basis=inferred(_READ_WHOLE_STATE))
    is_down = any(service.state is ServiceState.DOWN for service in state.services)
    if is_down and finding.code in ("resource-failed", "resource-stopped"):
        return replace(finding, severity=Severity.ERROR)
    return finding


def _with_correction(status: SavedStatus, finding: Finding) -> Finding:
    """Return the finding of a failure with what its reason shows, or else with what its result usually means."""
    state = status.state
    names = [subject.node for subject in finding.about if subject.part is Part.RESOURCE]
    failure = next((item for item in state.failures if item.resource in names), None)
    if failure is None or finding.code not in _FAILURE_CODES:
        return finding
    agent = next((item.agent for item in state.resources if item.name == failure.resource), "")
    if failure not in status.bare_failures:
        reading = understand("", failure.reason, failure.node)
        if reading.clue is not None:
            return _with_check(finding, failure, reading.check)
        show = command("crm_resource", "--query-xml", "-r", failure.resource)
        check = f"Correct what the agent reports. `{show}` on a node shows the settings of the resource."
        return _with_check(finding, failure, check, is_general=True)
    usual = usual_cause(agent, failure.task, failure.reason, fences=state.fences if status.shows_options else None)
    if usual is None:
        return finding
    sentence = f'The result "{failure.reason}" usually means that {usual.means}.'
    if usual.needs_fencing and not state.fence_devices:
        sentence += " The status lists no fence device."
    finding = replace(finding, why=f"{sentence} {finding.why}".strip())
    return _with_check(finding, failure, usual.check) if usual.check else finding


def _with_check(finding: Finding, failure: Failure, check: str, *, is_general: bool = False) -> Finding:
    """Replace the steps that only say where to look."""
    cleanup = command("crm_resource", "--cleanup", "-r", failure.resource)
    manual = f"{check} When the cause is corrected, run `{cleanup}`."
    remedy = Remedy(f"check {failure.resource} on {failure.node}", manual=manual, is_general=is_general)
    remedies = [remedy if other.is_general else other for other in finding.remedies]
    return replace(finding, remedies=tuple(remedies or [remedy]))


def _is_proven(status: SavedStatus, code: str) -> bool:
    """False if a missing line, a cut line or a dependency on a disabled resource would look the same."""
    if code == "resource-stopped" and status.has_disabled:
        return False
    return code not in _FROM_ABSENCE or (status.instances.is_whole and not status.unread)


def _unclean(status: SavedStatus, finding: Finding) -> Finding:
    state = status.state
    name = finding.node
    if any(node.name == name and node.online for node in state.nodes):
        stops = [failure for failure in state.failures if (failure.node, failure.task) == (name, "stop")]
        reason = f" The stop of {stops[0].resource} failed there ({quotation(stops[0].reason)})." if stops else ""
        finding = replace(finding, what=finding.what + reason)
    if state.fence_devices and len(state.failed_devices) == len(state.fence_devices):
        names = format_list([device.name for device in state.fence_devices], most=4)
        devices = "fence devices" if status.instances.is_whole else "listed fence devices"
        return replace(finding, what=f"{finding.what} All {devices} have failed: {names}.", why="")
    if not status.shows_quorum and not finding.evidence:
        return replace(finding, why="The output does not show whether the cluster has quorum, which fencing needs.")
    if state.quorate and not (state.fence_devices or finding.evidence or status.shows_options):
        return replace(finding, why="The output lists no fence device.")
    return finding


def _cluster(status: SavedStatus) -> Iterator[Finding]:
    state = status.state
    if not state.quorate:
        online = format_list([node.name for node in state.members if node.online], most=4)
        absent = format_list([node.name for node in state.members if not node.online], most=4)
        what = f"The partition of {online or state.asked} has no quorum" + (f" without {absent}." if absent else ".")
        manual = "Run `corosync-quorumtool -s` on each node. Start corosync, or repair the network between them."
        why = "By default, Pacemaker then runs no resources and fences no node."
        remedy = Remedy("restore the missing votes", manual=manual)
        breaks = () if state.may_run_resources else (STOPPED_RESOURCES,)
        yield Finding(Severity.ERROR, "majority-lost", what, why=why, remedies=(remedy,), breaks=breaks, basis=REPORTED)
    if status.lacks_fence_device:
        what = "Fencing is enabled, but no fence device is configured."
        why = "Pacemaker then starts no resource that requires fencing, as all do by default."
        remedy = Remedy("configure fencing", manual="Run `corotui fencing add`, or configure SBD.")
        yield Finding(
            Severity.ERROR,
            "node-unfenceable",
            what,
            why=why,
            remedies=(remedy,),
            breaks=(STOPPED_RESOURCES,),
            basis=REPORTED,
        )
    for word, code in (("offline", "node-offline"), ("joining", "pacemaker-not-joined")):
        if names := [node.name for node in state.members if node.state == word]:
            what = f"{format_list(names, most=4)} {conjugate('is', names)} {word} in Pacemaker."
            manual = f"Run `systemctl status corosync pacemaker` on {names[0]}."
            remedy = Remedy("check the node", manual=manual, is_general=True)
            about = subjects_on(map(comparable_name, names), Part.PACEMAKER)
            yield Finding(Severity.WARNING, code, what, remedies=(remedy,), about=about, basis=REPORTED)
    unclean = {node.name for node in state.nodes if node.unclean}
    if failures := [failure for failure in state.fence_failures if failure.resource not in unclean]:
        what = f"An attempt to fence {failures[0].resource} has failed."
        remedy = Remedy("test the fence devices", manual="Run `corotui fencing status`.")
        evidence = failure_evidence(failures)
        yield Finding(
            Severity.WARNING, "fence-attempt-failed", what, evidence=evidence, remedies=(remedy,), basis=REPORTED
        )


def _other_failures(state: Pacemaker) -> Iterator[Finding]:
    """Yield the failures that the checks do not cover: of unlisted resources, and of fence devices that work."""
    covered = {resource.name for resource in (*state.service_resources, *state.failed_devices)}
    devices = {device.name for device in state.fence_devices}
    names = list(dict.fromkeys(item.resource for item in state.failures if item.resource not in covered))
    for name in names[:MAX_LISTED]:
        failures = failures_of(state, name)
        first = failures[0]
        yield Finding(
            Severity.INFO if name in devices else Severity.WARNING,
            "resource-failed-once" if name in devices else "resource-failed",
            f"The {first.task} of {name} failed on {first.node} ({quotation(first.reason)}).",
            why="By default, it may not run there until the failure is cleared." if first.task == "start" else "",
            evidence=failure_evidence(failures[1:]),
            remedies=(retry_remedy(name),),
            about=(Subject(Part.RESOURCE, name),),
            basis=REPORTED,
        )


def _absent_software(state: Pacemaker, reported: Collection[str]) -> Iterator[Finding]:
    """Yield the working resources whose probes have found no software on other nodes. That can be intended."""
    for resource in state.service_resources:
        probes = [item for item in failures_of(state, resource.name) if item.task == PROBE]
        if not probes or resource.name in reported:
            continue
        nodes = sorted({probe.node for probe in probes})
        listed = format_list(nodes, most=4)
        has_spare_node = bool(state.online_names.difference(nodes, resource.nodes))
        cleanup = command("crm_resource", "--cleanup", "-r", resource.name)
        manual = (
            f"If it should run there, install {resource.agent} and the software that it needs. Then run `{cleanup}`."
        )
        yield Finding(
            Severity.INFO if has_spare_node else Severity.WARNING,
            "resource-failed-once" if has_spare_node else "resource-no-failover",
            f"The probe of {resource.name} failed on {listed} ({quotation(probes[0].reason)}).",
            place=resource.name,
            why="Pacemaker does not start it there.",
            remedies=(Remedy(f"let {resource.name} run on {listed}", manual=manual),),
            basis=REPORTED,
        )


def _attributes(status: SavedStatus) -> Iterator[Finding]:
    for (node, name), value in status.attributes.items():
        for pattern, code, meaning in _ATTRIBUTES:
            if re.fullmatch(pattern, f"{name}={value}"):
                # An attribute keeps its value after the agent that has set it has stopped.
                what = f"According to its attribute {name}={value}, {node} {meaning}."
                yield Finding(Severity.WARNING, code, what, node, basis=REPORTED)


def _rejected_standbys(status: SavedStatus) -> Iterator[Finding]:
    """One negative score is not enough, because the workers of a healthy HANA scale-out have one too."""
    for resource in status.state.service_resources:
        standbys = [node for node in resource.nodes if node not in resource.promoted]
        name = f"{PROMOTION_SCORE}{resource.name}"
        if (
            resource.promoted
            and standbys
            and all(parse_score(status.attributes.get((node, name), "0")) < 0 for node in standbys)
        ):
            what = f"{resource.name} has a negative promotion score ({name}) on {format_list(standbys, most=4)}."
            why = "Unless a constraint outweighs that score, none of these standbys can take over after a failure."
            yield Finding(Severity.WARNING, STANDBY_UNFIT, what, place=resource.name, why=why, basis=REPORTED)


def _fail_counts(status: SavedStatus) -> Iterator[Finding]:
    """A fail count outlives its failed action, and an output may omit those."""
    listed = {(failure.resource, failure.node) for failure in status.state.failures}
    for item in status.fail_counts[:MAX_LISTED]:
        if item.failures > 0 and (item.resource, item.node) not in listed:
            is_banned = item.failures >= (item.threshold or INFINITY)
            yield Finding(
                Severity.WARNING if is_banned else Severity.INFO,
                "resource-failed" if is_banned else "resource-failed-once",
                f"{item.resource} has the fail count {format_score(item.failures)} on {item.node}.",
                why="It may not run there until the failure is cleared." if is_banned else "",
                remedies=(retry_remedy(item.resource),),
                about=(Subject(Part.RESOURCE, item.resource),),
                basis=REPORTED,
            )


def _notices(status: SavedStatus) -> Iterator[Finding]:
    unclean = {node.name for node in status.state.nodes if node.unclean}
    if pending := [name for name in dict.fromkeys(status.state.pending_fencing) if name not in unclean]:
        yield Finding(
            Severity.WARNING, _NOTICE, f"The fencing of {format_list(pending, most=4)} is pending.", basis=REPORTED
        )
    for text in status.notices[:_MAX_NOTICES]:
        yield Finding(
            Severity.WARNING, _NOTICE, f'The status says: "{excerpt(redact(text), _MAX_QUOTE)}"', basis=REPORTED
        )
