"""What `corotui doctor` does for both nodes and files: check the options, and print the diagnosis."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.prose import Prose
from corotui.cluster.finding import NODE_UNREACHABLE, PEERS_NOT_CHECKED, Finding, Severity, in_brief
from corotui.cluster.phrasing import format_count
from corotui.diagnosis.doctor.causes.services import DISABLED
from corotui.diagnosis.doctor.diagnose import CAUSE_COUNT
from corotui.errors import UsageError
from corotui.monitor.health import Health, HealthState, describe_problems
from corotui.monitor.unfinished import CHANGE_INTERRUPTED


def print_diagnosis(
    findings: Sequence[Finding],
    seconds: float,
    out: Output,
    *,
    source: str = "",
    limits: Sequence[str] = (),
    shows_state: bool = True,
    health: Health | None = None,
) -> None:
    """Print the findings, errors first. `source` describes the files that were examined, or is "" for live nodes."""
    shown = tuple(findings) if out.verbose else in_brief(findings)
    errors = [finding for finding in shown if finding.severity is Severity.ERROR]
    urgent = [finding for finding in shown if finding in errors or finding.code == CHANGE_INTERRUPTED]
    less_urgent = [finding for finding in shown if finding not in urgent]
    counts = {"looked_at": CAUSE_COUNT, "seconds": round(seconds, 1)}
    is_complete = not any(finding.code == "pacemaker-unknown" for finding in findings)
    is_healthy = shows_state and is_complete and not errors and (health is None or health.is_working)
    out.document({"healthy": is_healthy, "health": health, **counts, "findings": findings, "limits": list(limits)})
    summary = f"Checked {source or format_count(CAUSE_COUNT, 'possible cause')} in {seconds:.1f} s."
    has_only_notes = all(finding.severity is Severity.INFO for finding in findings)
    if has_only_notes and health is not None and health.state is not HealthState.HEALTHY:
        out.data(Prose(f"{out.mark('warning')} The cluster is not healthy: {describe_problems(health.problems)}."))
    elif has_only_notes and all(finding.code in (DISABLED, PEERS_NOT_CHECKED) for finding in findings):
        result = "No problems found." if shows_state else "The input shows no failure of the cluster."
        out.data(f"{out.mark('ok')} {result} {summary}")
        out.findings(findings, title="")
        return
    out.findings(urgent, certainty=True)
    out.findings(less_urgent, certainty=True, title="Less urgent:" if urgent else None)
    out.refer_to_manual([*urgent, *less_urgent])
    fixable = not source and any(remedy.is_automatic for finding in findings for remedy in finding.remedies)
    if shown != tuple(findings):
        summary += " Use -v for all evidence."
    out.info(Prose(f"{summary} Use `--fix CODE` to review and apply a fix." if fixable else summary))


def diagnosis_exit_code(findings: Sequence[Finding]) -> int:
    if any(finding.code == NODE_UNREACHABLE for finding in findings):
        return exit_codes.UNREACHABLE
    failed = any(finding.severity is Severity.ERROR for finding in findings)
    return exit_codes.FAILED if failed else exit_codes.DONE


def check_options(args: argparse.Namespace) -> None:
    """Raise UsageError for options that cannot be combined."""
    if args.node is not None and args.fix is None:
        raise UsageError("--node requires --fix. A diagnosis always examines all nodes.", changed="")
    options = {"--from": args.files, "--at": args.at, "--fix": args.fix, "--prove": args.prove}
    options["--run-agents"] = args.run_agents
    options["--fence-devices"] = args.fence_devices
    given = [option for option, value in options.items() if value]
    if given[1:] and given[0] in ("--from", "--at"):
        raise UsageError(f"{given[1]} cannot be combined with {given[0]}.", changed="")
