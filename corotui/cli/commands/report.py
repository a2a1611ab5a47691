"""`corotui report`: write the diagnosis with all its evidence to a file."""

import argparse
import time
from dataclasses import replace
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.host import open_cluster
from corotui.cli.output import Output
from corotui.cluster.phrasing import format_count
from corotui.diagnosis.doctor.report import render_page, write_document
from corotui.diagnosis.incidents.selection import DEFAULT_PERIOD
from corotui.diagnosis.log_context.text import for_report
from corotui.directory.directory import Directory
from corotui.directory.files import write_private
from corotui.errors import CorotuiError, UsageError, is_known_error, known_errors
from corotui.workflow.diagnosis.bundle import make_bundle
from corotui.workflow.workflow import Workflow

_CONTENTS = (
    "It contains the names of nodes, resources and administrators, addresses, the configuration, firewall rules, "
    "and log lines without their values."
)


async def report(args: argparse.Namespace, out: Output) -> int:
    """Query the nodes and write a report file."""
    path = Path(args.output)
    async with open_cluster(args, out) as workflow:
        if _is_own_file(path, workflow.directory):
            raise UsageError(
                f"The report would replace {path}, which belongs to the cluster directory.",
                next_step="Choose another name.",
            )
        await workflow.nodes.connect()
        await workflow.doctor.diagnose_with_incidents(DEFAULT_PERIOD)
        new_lines = await workflow.logs.new_lines_of_diagnosis()
        await _review_for_report(workflow, out)
        state = workflow.state
        findings = state.doctor or ()

    logs = workflow.doctor.examiner.logs
    bundle = make_bundle(state, workflow.directory, time.time(), logs.incidents, logs.changes)
    bundle = replace(bundle, new_lines=for_report(new_lines))
    text = write_document(bundle, findings) + "\n" if path.suffix == ".json" else render_page(bundle, findings)
    data = text.encode("utf-8", "replace")
    write_private(path, data)
    missing = [node.name for node in state.evidence if not node.reachable]
    out.document({"file": str(path), "bytes": len(data), "findings": len(findings), "missing": missing})
    included = format_count(len(state.evidence) - len(missing), "node")
    size = f"{len(data) / 1024:,.0f} KiB"
    out.info(f"Wrote {path} ({included}, {format_count(len(findings), 'finding')}, {size}). {_CONTENTS}")
    if missing:
        out.info(f"The report omits these unreachable nodes: {', '.join(missing)}.")
    return exit_codes.UNREACHABLE if missing else exit_codes.DONE


async def _review_for_report(workflow: Workflow, out: Output) -> None:
    """Run the resilience review. A report is most needed for a broken cluster, so a failure is only printed."""
    try:
        await workflow.resilience.review()
    except (CorotuiError, ExceptionGroup) as failure:
        if not is_known_error(failure):
            raise
        out.info(f"The report omits the resilience review. {known_errors(failure)[0].what}")


def _is_own_file(path: Path, directory: Directory) -> bool:
    """True for any file of the cluster directory, such as an SSH key, except an earlier report."""
    target = path.resolve()
    if target.is_relative_to(directory.state_dir.resolve()):
        return True
    return (
        target.is_relative_to(directory.path.resolve()) and target.exists() and target.suffix not in (".html", ".json")
    )
