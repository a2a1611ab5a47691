"""Runs the doctor on a practice cluster, and records what Pacemaker and the logs replied.

Usage: `python -m tests.support.recorders.pacemaker_faults DIRECTORY NAME`. tests/diagnosis/doctor/test_services.py
replays the recordings. They contain the complete CIB, so record only practice clusters.
"""

import gzip
import json
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from unittest.mock import patch

from corotui.cli.main import main
from corotui.diagnosis.doctor.collect import pacemaker as gather
from corotui.ssh.remote_script import FramedScript, OutputSection
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker import scheduler

FOLDER = Path(__file__).parents[2] / "fixtures" / "doctor" / "pacemaker"


def record(directory: str, name: str) -> None:
    """Print the doctor's findings, and write the recording."""
    recording: dict[str, Any] = {"status": {}, "cib": "", "details": {}, "survey": {}, "scheduler": ""}
    run = FramedScript.run

    async def run_and_record(
        script: FramedScript, shell: Shell, *args: str, **more: Any
    ) -> Mapping[str, OutputSection]:
        sections = await run(script, shell, *args, **more)
        replies = {key: (section.exit_code, section.text) for key, section in sections.items()}
        if script.name == "pacemaker":
            recording["cib"] = replies.pop("cib", (0, ""))[1]
            recording["status"][shell.node] = replies
        elif script is gather.SCRIPT:
            requests = [" ".join(args[start : start + 2]) for start in range(0, len(args), 6)]
            recording["details"][shell.node] = {requests[int(key)]: reply for key, reply in replies.items()}
        elif script.name == "survey":
            recording["survey"][shell.node] = replies
        return sections

    def parse_and_record(report: str, verification: str) -> scheduler.SchedulerOutput:
        recording["scheduler"] = f"{report}\0{verification}"
        return parse(report, verification)

    parse = scheduler.parse_scheduler
    with (
        patch.object(FramedScript, "run", run_and_record),
        patch.object(scheduler, "parse_scheduler", parse_and_record),
    ):
        main(["doctor", directory])
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / f"{name}.json.gz").write_bytes(gzip.compress(json.dumps(recording).encode(), mtime=0))


if __name__ == "__main__":
    record(*sys.argv[1:])
