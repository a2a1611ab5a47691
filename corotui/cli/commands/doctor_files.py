"""`corotui doctor --from`: diagnose a cluster from files."""

import argparse
import time

from corotui.cli.diagnosis import print_diagnosis
from corotui.cli.doctor_options import check_options
from corotui.cli.output import Output
from corotui.cli.prose import Prose
from corotui.diagnosis.doctor.from_files import diagnose_files
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE
from corotui.monitor.verdict.decide import saved_verdict


async def doctor(args: argparse.Namespace, out: Output) -> int:
    """Diagnose from any files, and return the exit code."""
    check_options(args)
    began = time.monotonic()
    diagnosis = await diagnose_files(args.files)
    guidance = diagnosis.guidance
    limits = diagnosis.limits
    if limits.title:
        out.data(limits.title)
    print_diagnosis(
        diagnosis.findings,
        time.monotonic() - began,
        out,
        source=limits.source,
        limits=limits.sentences,
        shows_state=limits.is_complete,
        guidance=guidance if out.json else NO_GUIDANCE,  # its text offers `--fix`, which needs nodes
        new_lines=diagnosis.new_lines,
        unread=limits.unread,
    )
    for sentence in limits.sentences:
        out.info(sentence)
    if guidance.remedy is not None:
        out.data(Prose(f"Next step: {guidance.title}, as shown above."))
    return saved_verdict(diagnosis.findings).exit_code
