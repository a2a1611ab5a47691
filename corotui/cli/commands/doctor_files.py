"""`corotui doctor --from`: diagnose a cluster from files."""

from __future__ import annotations

import argparse
import time

from corotui.cli.diagnosis import check_options, diagnosis_exit_code, print_diagnosis
from corotui.cli.output import Output
from corotui.diagnosis.doctor.from_files import diagnose_files


async def doctor(args: argparse.Namespace, out: Output) -> int:
    """Diagnose from any files, and return the exit code."""
    check_options(args)
    began = time.monotonic()
    diagnosis = await diagnose_files(args.files)
    if diagnosis.title:
        out.data(diagnosis.title)
    print_diagnosis(
        diagnosis.findings,
        time.monotonic() - began,
        out,
        source=diagnosis.source,
        limits=diagnosis.limits,
        shows_state=diagnosis.is_complete,
    )
    for sentence in diagnosis.limits:
        out.info(sentence)
    return diagnosis_exit_code(diagnosis.findings)
