"""Cause disasters, do only what the doctor's next step says, and judge the result by a writing client. Needs root.

Starts its own PostgreSQL practice cluster without the automatic repair, and with fsync. Prints one JSON document for
each disaster. A run fails if the cluster does not end healthy, or if a step causes a fencing or loses an acknowledged
write without having said so. The cluster is created again after such a run.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from corotui import practice
from corotui.practice import Shape
from tests.support.nodes.disasters import DISASTERS, Site, recover
from tests.support.nodes.failover import add_bmcs
from tests.support.nodes.ring_setup import inside

_SETTINGS = "/etc/postgresql/practice.conf"


@contextmanager
def _small_volumes(site: Site) -> Iterator[None]:
    """Give each database a file system of its own, which survives a power cut and is a mount point."""
    site.switch(site.nodes, "power", "0")
    with ExitStack() as mounts:
        for node in site.nodes:
            data = site.volume(node)
            original = subprocess.run(
                ["tar", "--numeric-owner", "-cC", data, "."], check=True, capture_output=True
            ).stdout
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=250m", "tmpfs", data], check=True)
            mounts.callback(subprocess.run, ["umount", "--lazy", data], check=True)
            subprocess.run(["tar", "--numeric-owner", "-xC", data], check=True, input=original)
        site.power_on(site.nodes)
        yield


@contextmanager
def _site(args: argparse.Namespace) -> Iterator[Site]:
    shape = Shape(args.nodes, postgresql=True, bmc=True, no_repair=True, release=args.release)
    with ExitStack() as stack:
        stack.callback(practice.down, args.name)
        site = Site(practice.up(args.name, shape))
        stack.callback(site.revive)
        stack.enter_context(_small_volumes(site))
        names = "''" if args.asynchronous else "'ANY 1 (*)'"
        for node in site.nodes:
            inside(
                site.practice, node, f"cat >>{_SETTINGS}", stdin=f"fsync = on\nsynchronous_standby_names = {names}\n"
            )
        line = [sys.executable, "-m", "corotui", "apply", str(site.practice.directory), "--yes"]
        subprocess.run(line, check=True, capture_output=True)
        site.database.wait_until_ready()
        add_bmcs(site.practice)
        for node in site.nodes if args.manual_start else ():
            inside(site.practice, node, "systemctl disable corosync pacemaker")
        yield site


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=2, choices=(2, 3))
    parser.add_argument("--asynchronous", action="store_true", help="commits do not wait for a standby")
    parser.add_argument("--manual-start", action="store_true", help="corosync and Pacemaker do not start at boot")
    parser.add_argument("--release", default="bookworm")
    parser.add_argument("--only", nargs="+", choices=DISASTERS, default=list(DISASTERS), metavar="DISASTER")
    parser.add_argument("--limit", type=float, default=600, help="the seconds for one recovery")
    parser.add_argument("--name", default="recovery", help="the name of the practice cluster")
    parser.add_argument("--transcript", type=Path, help="append all that the operator reads to this file")
    args = parser.parse_args()
    remaining = list(args.only)
    failures = 0
    while remaining:
        with _site(args) as site:
            while remaining:
                result = recover(site, remaining.pop(0), limit=args.limit, transcript=args.transcript)
                print(json.dumps(result), flush=True)
                if not result["healthy"] or result["unannounced_losses"] or result["unannounced_fencings"]:
                    failures += 1
                    break
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
