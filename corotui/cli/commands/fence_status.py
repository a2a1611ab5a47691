"""`corotui fencing status`: show the power state that each node reads from each fence device."""

import argparse

from corotui.cli import exit_codes
from corotui.cli.host import open_cluster
from corotui.cli.output import Output
from corotui.cluster.dataclass_json import encode
from corotui.stack.power.findings import power_findings
from corotui.stack.power.table import matrix_lines


async def show_power(args: argparse.Namespace, out: Output) -> int:
    """Print the power matrix. The exit code is 3 if a node is unreachable, and otherwise 1 unless the matrix passes."""
    async with open_cluster(args, out, evaluate=False) as workflow:
        matrix = await workflow.power.matrix()
    findings = power_findings(matrix)
    out.document(
        {
            "passed": matrix.passed,
            "fencing_enabled": matrix.is_fencing_enabled,
            "nodes": list(matrix.nodes),
            "targets": list(matrix.targets),
            "cells": encode(matrix.cells),
            "findings": findings,
            "unreachable": list(matrix.unreachable),
        }
    )
    out.lines(matrix_lines(matrix, out.context().width))
    out.findings(findings, title="")
    out.refer_to_manual(findings)
    if not matrix.is_fencing_enabled:
        out.important("Fencing is disabled, so Pacemaker uses no device.")
    if any(map(matrix.is_confirmed, matrix.targets)):
        out.info("Only a real fencing shows that each address and plug belongs to the right node.")
    if matrix.unreachable:
        return exit_codes.UNREACHABLE
    return exit_codes.DONE if matrix.passed else exit_codes.FAILED
