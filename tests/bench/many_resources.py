"""Measure `status` and `review` on three nodes with many resources, using Pacemaker's real tools on a CIB.

The review runs its simulations one after another, so that its time can be compared with the time of its `crm_simulate`
calls in the same run.
"""

import argparse
import asyncio
import json
import os
import shlex
import shutil
import time
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from corotui.diagnosis.review.from_file import review_file
from corotui.stack.pacemaker.offline import local_shell
from tests.support.cibs import NODES, Tools, cib, primitive
from tests.support.pacemaker_tools import RELEASES, path_with_tools
from tests.support.recorders import resource_states

_TIMER = """#!/bin/sh
start=$(date +%s%N)
{tool} "$@"
code=$?
echo $(($(date +%s%N) - start)) >>{log}
exit $code
"""


async def measure_status(count: int, tools: Tools) -> dict[str, object]:
    names = [f"service{number}" for number in range(count)]
    history = {f"{name} {NODES[number % len(NODES)]}": "start" for number, name in enumerate(names)}
    cluster = await tools.load(resource_states.cib("".join(map(resource_states.primitive, names)), history))
    return {"resources": count, "services": Counter(service.state.value for service in cluster.state.services)}


async def measure_review(count: int, tools: Tools) -> dict[str, object]:
    resources = "".join(primitive(f"service{number}", resource_stickiness=100) for number in range(count))
    cluster = await tools.load(tools.started(cib(resources)))
    log = tools.folder / "nanoseconds"
    timer = tools.folder / "crm_simulate"
    timer.write_text(_TIMER.format(tool=shlex.quote(shutil.which(timer.name)), log=shlex.quote(str(log))))
    timer.chmod(0o755)
    os.environ["PATH"] = f"{tools.folder}:{os.environ['PATH']}"
    notes = []
    start = time.monotonic()
    with patch("os.cpu_count", return_value=1):
        review = await review_file(local_shell(), cluster, notes.append)
    seconds = time.monotonic() - start
    calls = [int(line) / 1e9 for line in log.read_text().split()]
    return {
        "resources": count,
        "findings": Counter(finding.code for finding in review.findings),
        "progress notes": len(notes),
        "seconds": round(seconds, 1),
        "crm_simulate calls": len(calls),
        "crm_simulate seconds": round(sum(calls), 1),
        "ratio": round(seconds / sum(calls), 2),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pacemaker", choices=RELEASES, default="2.1")
    parser.add_argument("--status", type=int, default=2000, metavar="COUNT", help="resources for the status")
    parser.add_argument("--review", type=int, default=500, metavar="COUNT", help="resources for the review")
    args = parser.parse_args()
    os.environ["PATH"] = path_with_tools(args.pacemaker)
    with TemporaryDirectory() as folder:
        tools = Tools(args.pacemaker, Path(folder))
        status = asyncio.run(measure_status(args.status, tools))
        review = asyncio.run(measure_review(args.review, tools))
    print(json.dumps({"status": status, "review": review}, indent=1))


if __name__ == "__main__":
    main()
