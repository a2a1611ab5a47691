"""Selects the findings that must be fixed, and the packages that must be installed, before a rollout. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from corotui.cluster.finding import COROSYNC_MISSING, Finding, Severity
from corotui.errors import NOTHING_CHANGED, RefusedError
from corotui.workflow.state import Step, WorkflowState

_INSTALLED_CODES = frozenset(
    {
        COROSYNC_MISSING,
        "corosync-broken",
        "corosync-too-old",
        "corosync-service-missing",
        "corosync-series-differ",
        "corosync-versions-differ",
    }
)
"""Codes of findings about the corosync installation, which are fixed by installing or replacing packages."""


def prerequisite_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Return the errors that prevent nodes from joining the cluster, except errors in the corosync installation.

    Warnings are left to the operator, who can fix them one at a time.
    """
    return tuple(finding for finding in state.errors_of(Step.SOFTWARE) if finding.code not in _INSTALLED_CODES)


def fixable_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Return the prerequisite errors that corotui can fix with commands."""
    return tuple(finding for finding in prerequisite_errors(state) if remedy_commands([finding]))


def remedy_commands(findings: Iterable[Finding]) -> tuple[tuple[str, str], ...]:
    """Return the (node, command) pairs that fix these findings, in order and without duplicates."""
    remedies = (remedy for finding in findings for remedy in finding.chosen_remedies)
    return tuple(dict.fromkeys((remedy.node or "", command) for remedy in remedies for command in remedy.commands))


def other_installations(state: WorkflowState) -> Iterator[str]:
    """Yield a sentence for each additional installation: replacing an existing corosync, or installing Pacemaker."""
    if replaced := [name for name in state.nodes_to_install if name not in state.nodes_without_corosync]:
        yield f"Replace corosync with the same build on {', '.join(replaced)}, where it is not running."
    if nodes := state.packages_to_install.get("Pacemaker"):
        yield f"Install Pacemaker on {', '.join(nodes)}."


def raise_unfixable_errors(state: WorkflowState, *, changed: str = NOTHING_CHANGED) -> None:
    """Raise RefusedError if corotui cannot fix a prerequisite error or cannot install a missing corosync."""
    errors = [
        finding
        for finding in (*prerequisite_errors(state), *state.packages_missing)
        if finding.severity is Severity.ERROR and not remedy_commands([finding])
    ]
    if not errors:
        return
    first = errors[0]
    manual = next((remedy.manual for remedy in first.remedies if remedy.manual), "Run `corotui check` for details.")
    what = " ".join(dict.fromkeys(finding.what for finding in errors))
    codes = tuple(finding.code for finding in errors)
    raise RefusedError(what, node=first.node, changed=changed, next_step=manual, codes=codes)
