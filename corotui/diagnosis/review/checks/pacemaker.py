"""Checks Pacemaker's fencing settings, and the leftovers that restrict its resources."""

from collections.abc import Iterator, Sequence
from math import ceil

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.fencing import is_all_unmanaged
from corotui.diagnosis.review.model import Component, FailureOutcome, FencingMethod
from corotui.monitor.pacemaker_checks.two_node import race_finding
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fencing import agent_delay, failing_devices
from corotui.stack.pacemaker.moves import move_constraints

_DEFAULT_FENCING_TIMEOUT = 60
"""Pacemaker's default stonith-timeout in seconds, which crmsh also uses as the minimum (sbd.py)."""


def pacemaker_findings(evidence: ReviewEvidence, outcomes: Sequence[FailureOutcome]) -> Iterator[Finding]:
    """Yield the findings about Pacemaker. A Pacemaker without resources has none."""
    cib = evidence.cib
    if cib is None or not cib.agents:
        return
    if cib.is_fencing_enabled:
        yield from _devices(evidence)
        yield from _race(evidence, outcomes)
        yield from {finding.what: finding for finding in _timeouts(evidence, cib)}.values()
        yield from _fencing_monitors(cib)
    else:
        option = cib.option_name("enabled")
        yield Finding(
            Severity.ERROR,
            "fencing-off",
            f"Fencing is disabled ({option}=false).",
            why="Pacemaker starts a lost node's resources elsewhere while that node may still be running them.",
            remedies=(
                Remedy("enable fencing", manual=f"Run `corotui fencing add`, or configure SBD and set {option}=true."),
            ),
            basis=SEEN,
        )
    if is_all_unmanaged(evidence):
        yield Finding(
            Severity.ERROR,
            "failover-suspended",
            "Pacemaker manages no resource, so it neither fences a failed node nor recovers its services.",
            why="Maintenance mode is on, or all resources are unmanaged.",
            remedies=(Remedy("end maintenance mode", manual="Run `corotui doctor`, which shows the impact first."),),
            basis=SEEN,
        )
    if cib.no_quorum_policy == "ignore" and len(evidence.settings.node_ids) > 2:
        what = "no-quorum-policy is ignore, so a partition without quorum can fence the majority."
        yield Finding(Severity.WARNING, "quorum-policy", what, basis=SEEN)
    yield from _leftovers(cib)


def _devices(evidence: ReviewEvidence) -> Iterator[Finding]:
    for name in sorted(failing_devices(evidence.stack.status)):
        advice = (
            f"Read the agent's error in the journal, correct it, and run `{command('crm_resource', '-C', '-r', name)}`."
        )
        what = f"The fence device {name} has failed and is not running on any node."
        yield Finding(
            Severity.ERROR,
            "fence-device-down",
            what,
            remedies=(Remedy("fix the device", manual=advice),),
            basis=REPORTED,
        )


def _race(evidence: ReviewEvidence, outcomes: Sequence[FailureOutcome]) -> Iterator[Finding]:
    """A delay decides the race only if it is random, or if it differs between the two nodes."""
    times = []
    for outcome in outcomes:
        if outcome.failure.component is Component.NODE and outcome.failure.subject in evidence.ring.members:
            times += [(item.earliest, item.latest) for item in outcome.fencing if item.method is FencingMethod.DEVICE]
    if not evidence.settings.two_node or len(times) != 2 or len({*times[0], *times[1]}) > 1:
        return
    yield race_finding(Severity.WARNING, evidence.cib)


def _timeouts(evidence: ReviewEvidence, cib: Cib) -> Iterator[Finding]:
    platform = evidence.platform
    for device in cib.devices:
        if device.is_disabled or device.is_watchdog or device.is_kdump:
            continue
        timeout = cib.device_timeout(device)
        delay = agent_delay(device)
        severity = Severity.WARNING
        if delay >= timeout:
            severity = Severity.ERROR
            wanted = ceil(delay) + _DEFAULT_FENCING_TIMEOUT
            why = f"Fencing always times out, because the agent first waits for {delay:g} s."
        elif platform is not None and platform.fencing_timeout and not device.is_sbd:
            wanted = platform.fencing_timeout
            why = f"Fencing fails if the device needs longer. For {platform.name}, {platform.source} gives {wanted} s."
        else:
            wanted = _DEFAULT_FENCING_TIMEOUT
            why = f"Fencing fails if the device needs longer. Pacemaker's default is {wanted} s."
        if timeout >= wanted:
            continue
        option = cib.timeout_option
        if option in device.options:
            what = f"{option} of {device.name} is only {timeout:g} s."
            line = command("crm_resource", "-r", device.name, "-p", option, "-v", f"{wanted}s")
            remedy = Remedy(f"set the timeout to {wanted} s", manual=f"Run `{line}` on one node.")
        else:
            what = f"{cib.option_name('timeout')} is only {timeout:g} s."
            remedy = set_property(cib.option_name("timeout"), wanted)
        yield Finding(severity, "fencing-timeout-short", what, why=why, remedies=(remedy,), basis=SEEN)


def _fencing_monitors(cib: Cib) -> Iterator[Finding]:
    """This is only a note, because DLM and shared file systems need the setting."""
    names = []
    for name in cib.agents:
        config = cib.config(name)
        if config.is_monitored and config.on_fail.get("monitor", "").lower() == "fence":
            names.append(name)
    if names:
        advice = "Keep the setting for DLM and shared file systems. Otherwise consider on-fail=restart, the default."
        yield Finding(
            Severity.INFO,
            "monitor-fences",
            f"One failed monitor of {format_list(names, most=6)} gets the node fenced (on-fail=fence).",
            why="A timeout also counts as a failure. The fencing interrupts all resources on the node.",
            remedies=(Remedy("check that this is intended", manual=advice),),
            basis=SEEN,
        )


def set_property(name: str, seconds: int) -> Remedy:
    """Return the instructions for setting one of Pacemaker's timeouts."""
    return Remedy(f"set {name} to {seconds} s", manual=f"Run `crm_attribute -n {name} -v {seconds}s` on one node.")


def _leftovers_of_move(resource: str, names: Sequence[str]) -> Iterator[Finding]:
    """`crm_resource --clear` does not know these constraints. A node with an older CIB can bring them back."""
    if not names:
        return
    lines = [command("cibadmin", "--delete", "--xml-text", f'<rsc_location id="{name}"/>') for name in names]
    manual = f"Unless that move is still running or needs `corotui recover`, run `{'; '.join(lines)}` on one node."
    yield Finding(
        Severity.WARNING,
        "constraint-left-over",
        f"A move by corotui has left constraints for {resource}: {format_list(names)}.",
        why="These constraints override the preferences of the resource until an hour after the move.",
        remedies=(Remedy("remove the constraints", manual=f"{manual} The resource may then move."),),
        basis=SEEN,
    )


def _leftovers(cib: Cib) -> Iterator[Finding]:
    constraints: dict[str, list[str]] = {}
    for location in cib.locations:
        if location.is_from_command:
            constraints.setdefault(location.resource, []).append(location.name)
    for resource, names in constraints.items():
        clear = command("crm_resource", "--clear", "--resource", resource)
        yield Finding(
            Severity.WARNING,
            "constraint-left-over",
            f"A move or ban command has left constraints for {resource}: {format_list(names, most=6)}.",
            why="Without a lifetime, they apply until they are cleared. A ban also applies in a failover.",
            remedies=(Remedy("clear the constraints", manual=f"Run `{clear}`. The resource may then move."),),
            basis=SEEN,
        )
    for resource in dict.fromkeys(location.resource for location in cib.locations):
        yield from _leftovers_of_move(resource, move_constraints(cib, resource))
    for resource, nodes in cib.fail_counts.items():
        cleanup = command("crm_resource", "--cleanup", "--resource", resource)
        yield Finding(
            Severity.WARNING,
            "fail-count-left-over",
            f"{resource} has a fail count on {format_list(list(nodes), most=6)}.",
            why="A failed start, or reaching migration-threshold, keeps the resource off that node.",
            remedies=(
                Remedy("clear the failures", manual=f"Fix the cause, then run `{cleanup}`. The resource may move."),
            ),
            basis=SEEN,
        )
