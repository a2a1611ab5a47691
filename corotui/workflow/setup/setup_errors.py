"""Selects the findings that must be fixed, and the packages that must be installed, before a rollout. No I/O."""

from collections.abc import Iterable, Iterator

from corotui.cluster.finding import (
    COROSYNC_MISSING,
    HOST_FIREWALL,
    NAME_OF_OTHER_NODE,
    RUNNING_CLUSTER,
    SERVICE_MISSING,
    SETUP_OBSTACLES,
    Finding,
    Severity,
)
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.refusal import Override, Refusal
from corotui.setup.prerequisites.package_checks import PACKAGE_UNAVAILABLE, describe_enabling
from corotui.workflow.setup.step_status import step_status, untested_prerequisites
from corotui.workflow.state import Step, WorkflowState

_INSTALLED_CODES = frozenset(
    {
        COROSYNC_MISSING,
        "corosync-broken",
        "corosync-too-old",
        "corosync-series-differ",
        "corosync-versions-differ",
    }
)
"""Codes of findings about the corosync installation, which are fixed by installing or replacing packages."""
_REPLACED_CODES = frozenset({SERVICE_MISSING, "corosync-shadowed"})
"""Codes of findings that a source build can end, if it replaces the node's corosync."""
_PLANNED_CODES = frozenset({RUNNING_CLUSTER, NAME_OF_OTHER_NODE, "address-gone"})
"""Codes of findings that the rollout's planner refuses, each with a flag of its own."""


def prerequisite_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Return the errors that prevent nodes from joining the cluster, except errors in the corosync installation.

    Warnings are left to the operator, who can fix them one at a time.
    """
    errors: list[Finding] = []
    for step in (Step.NODES, Step.PREREQUISITES, Step.SOFTWARE):
        errors += [finding for finding in step_status(state, step).blockers if not _is_replaced(finding, state)]
    return tuple(finding for finding in errors if finding.code not in _INSTALLED_CODES | _PLANNED_CODES)


def _is_replaced(finding: Finding, state: WorkflowState) -> bool:
    return finding.code in _REPLACED_CODES and finding.node in state.nodes_to_install


def _probe_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Return what blocks the Network step according to the probe and the firewalls. A rollout's plan has the rest."""
    probed = () if state.probe is None else state.probe.findings
    blockers = step_status(state, Step.NETWORK).blockers
    tested = [finding for finding in blockers if finding in probed or finding.code == HOST_FIREWALL]
    return tuple(finding for finding in tested if finding.code not in _PLANNED_CODES)


def fixable_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Return the errors that `apply` fixes with commands before its rollout."""
    errors = (*prerequisite_errors(state), *_probe_errors(state))
    return tuple(finding for finding in errors if remedy_commands([finding]))


def describe_fix(finding: Finding) -> str:
    """Return the sentences with which a setup plan announces the fix of an error.

    Only a firewall can be an uncertain cause here. The probe has seen the loss, and the cluster needs the open ports
    anyway, so the setup tries that fix instead of stopping.
    """
    title = finding.chosen_remedies[0].title
    if finding.certain:
        return f"{finding.what} Fix: {title}."
    return f"{finding.what} To test this cause: {title}, then test the links again."


def remedy_commands(findings: Iterable[Finding]) -> tuple[tuple[str, str], ...]:
    """Return the (node, command) pairs that fix these findings, in order and without duplicates."""
    remedies = (remedy for finding in findings for remedy in finding.chosen_remedies)
    return tuple(dict.fromkeys((remedy.node or "", command) for remedy in remedies for command in remedy.commands))


def other_installations(state: WorkflowState) -> Iterator[str]:
    """Yield a sentence for each additional installation: replacing an existing corosync, or installing Pacemaker."""
    yield from describe_enabling(list(state.facts.values()))
    if replaced := [name for name in state.nodes_to_install if name not in state.nodes_without_corosync]:
        versions = ", ".join(sorted({state.facts[name].corosync.version for name in replaced}))
        yield f"Replace corosync {versions} on {', '.join(replaced)} with a build from source."
    if running := state.nodes_to_stop:
        yield f"Stop corosync on {', '.join(running)}, where it runs only the package's default configuration."
    if nodes := state.packages_to_install.get("Pacemaker"):
        yield f"Install Pacemaker on {', '.join(nodes)}."


def setup_refusals(state: WorkflowState) -> tuple[Refusal, ...]:
    """Return a refusal for each error that blocks a setup step, and that `apply` can neither fix nor install."""
    refusals = [
        _refusal(finding)
        for finding in dict.fromkeys((*prerequisite_errors(state), *state.packages_missing))
        if finding.severity is Severity.ERROR and not remedy_commands([finding])
    ]
    for finding in _probe_errors(state):
        if not remedy_commands([finding]):
            next_step = f"{_manual_fix(finding)} Use --allow-finding {finding.code} to proceed anyway."
            refusals.append(Refusal(finding.code, f"{finding.what} {finding.why}", None, next_step, Override.FINDING))
    return tuple(refusals)


def _refusal(finding: Finding) -> Refusal:
    if finding.code == PACKAGE_UNAVAILABLE:  # only the package manager's error says what is missing
        return Refusal(finding.code, f"{finding.what} {finding.evidence[0].text}", None, _manual_fix(finding))
    if finding.code in SETUP_OBSTACLES:
        next_step = f"{_manual_fix(finding)} Use --allow-finding {finding.code} to proceed anyway."
        return Refusal(finding.code, f"{finding.what} {finding.why}", None, next_step, Override.FINDING)
    return Refusal(finding.code, finding.what, finding.node, _manual_fix(finding))


def _manual_fix(finding: Finding) -> str:
    return next((remedy.manual for remedy in finding.remedies if remedy.manual), "Run `corotui check` for details.")


def setup_notes(state: WorkflowState) -> tuple[str, ...]:
    """Return the sentences with which a plan lists what the set-up has not verified, and the warnings about that."""
    if not state.needs_setup:
        return ()
    notes = []
    for step in (Step.NODES, Step.PREREQUISITES, Step.SOFTWARE, Step.NETWORK):
        for finding in state.findings_of(step):
            if finding.code in state.ignored_codes:
                notes.append(f"Ignored in the {step.title()} step: {finding.what}")
            elif finding.severity is Severity.WARNING and step is Step.PREREQUISITES:
                notes.append(finding.what)
    if untested := untested_prerequisites(state):
        notes.append(f"These prerequisites were not tested: {format_list(untested)}.")
    if state.probe is None:
        return (*notes, "The links are not tested yet.")
    for finding in state.probe.findings:
        is_reported = finding in state.probe.blockers or finding.code in state.ignored_codes
        if finding.severity is not Severity.OK and not is_reported:
            notes.append(finding.what)
    return tuple(notes)
