"""Measure how long an operator waits for an answer, as multiples of `ssh NODE crm_mon -1`.

    python -m tests.bench.answer_speed [--rounds 7] [--against CHECKOUT]... [--instance NAME] [--peers] [--only WORD]

Needs root for three Pacemaker nodes. Measures without a delay, and with round trips of 100 ms. Each round runs every
program once; the first is not counted. Prints one JSON document with medians and their ratios to the reference.
"floor" is a minimal program that runs `crm_mon` on all nodes through asyncssh. "overview" is the time until the console
shows a running service.
"""

import argparse
import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from unittest.mock import patch

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.bench.apply_speed import add_comparison_options
from tests.bench.start_speed import (
    MINIMAL_APP,
    Program,
    compare,
    of_all_checkouts,
    time_first_paint,
    time_process,
    time_program,
)
from tests.support.code_structure import CHECKOUT
from tests.support.compiled_code import keep_compiled_code
from tests.support.inherited.clusters import INSTALL, run_long
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.relay import delayed_ssh

FLOOR = """
import asyncio, sys, asyncssh

async def query(host):
    async with asyncssh.connect(host, config=sys.argv[1], known_hosts=None) as connection:
        await connection.run("sudo crm_mon -1", check=True)

async def main():
    await asyncio.gather(*map(query, sys.argv[2:]))

asyncio.run(main())
"""


@contextmanager
def routed(practice: PracticeCluster, folder: Path, round_trip: float) -> Iterator[None]:
    """Put an `ssh` on the PATH whose configuration leads to the nodes. corotui reads that with `ssh -G`."""
    lines = [
        f"User {practice.shape.user}",
        f"IdentityFile {practice.key}",
        f"UserKnownHostsFile {practice.directory}/.corotui/known_hosts",
    ]
    with ExitStack() as stack:
        for node in practice.nodes:
            lines += [f"Host {node.name} {node.host}", f"HostKeyAlias {node.host}"]
            if round_trip:
                lines += ["HostName 127.0.0.1", f"Port {stack.enter_context(delayed_ssh(node.host, round_trip))}"]
            else:
                lines.append(f"HostName {node.host}")
        (folder / "config").write_text("\n".join(lines))
        (folder / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {folder}/config "$@"\n')
        (folder / "ssh").chmod(0o755)
        stack.enter_context(patch.dict(os.environ, PATH=f"{folder}:{os.environ['PATH']}"))
        yield


def commands(checkout: Path, directory: Path) -> dict[str, Program]:
    run = partial(time_process, checkout, "-m", "corotui")
    programs = {}
    for name in ("status", "doctor", "why"):
        programs[name] = partial(run, name, str(directory))
        programs[f"{name} HOST"] = partial(run, name, "node1")
    programs["standby --dry-run"] = partial(run, "standby", str(directory), "node1", "--dry-run", "--allow-pacemaker")
    programs["overview"] = partial(time_first_paint, checkout, b"started", "-m", "corotui", str(directory))
    return programs


def measure(practice: PracticeCluster, folder: Path, args: argparse.Namespace) -> dict[str, object]:
    names = [node.name for node in practice.nodes]
    over_ssh = partial(time_program, CHECKOUT, "ssh", "node1", "sudo")
    programs = of_all_checkouts(commands, args.against, practice.directory)
    programs["floor"] = partial(time_process, CHECKOUT, "-c", FLOOR, str(folder / "config"), *names)
    programs["minimal app"] = partial(time_first_paint, CHECKOUT, b"painted", "-c", MINIMAL_APP)
    if args.peers:
        run_long(practice, ["node1"], f"{INSTALL} pcs crmsh; systemctl -q disable --now pcsd pcsd-ruby")
        programs |= {line: partial(over_ssh, line) for line in ("pcs status", "crm status")}
    programs = {name: program for name, program in programs.items() if args.only in name}
    report = {}
    for label, round_trip in (("nearby", 0.0), ("100 ms", 0.1)):
        with routed(practice, folder, round_trip):
            report[label] = compare(partial(over_ssh, "crm_mon -1"), programs, args.rounds)
    return report


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_comparison_options(parser)
    parser.add_argument("--peers", action="store_true", help="also install and measure pcs and crmsh")
    parser.add_argument("--only", default="", metavar="WORD", help="measure only the programs with this word")
    args = parser.parse_args()
    keep_compiled_code()
    name = args.instance or f"t{os.getpid()}-answers"
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        os.environ["XDG_STATE_HOME"] = str(folder / "state")
        if args.instance is None:
            stack.callback(practice_clusters.down, name)
        practice = practice_clusters.up(name, Shape(pacemaker=True))
        corotui("apply", practice.directory, "--yes").check_returncode()
        running_resources(practice, "node1", [node.name for node in practice.nodes])
        print(json.dumps(measure(practice, folder, args), indent=1))


if __name__ == "__main__":
    main()
