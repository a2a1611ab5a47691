"""Measure the first `corotui apply --yes` against `pcs host auth` and `pcs cluster setup --start`.

    python -m tests.bench.setup_speed [--nodes 3] [--rounds 7] [--against CHECKOUT]... [--instance NAME]

Needs root for the practice cluster. Both tools begin with installed packages and no configuration, and end when
corosync-quorumtool reports a quorum of all nodes. pcs runs on the first node, and pcsd is already running. pcs also
starts Pacemaker, but does not wait for it. The first round fills the caches and is not counted. Prints one JSON
document with the medians and their ratios to pcs.
"""

import argparse
import json
import secrets
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from corotui.practice import PracticeCluster
from tests.bench.apply_speed import CHECKOUT, add_comparison_options, practice_cluster
from tests.support.compiled_code import keep_compiled_code
from tests.support.inherited.clusters import INSTALL, run_long
from tests.support.nodes.cli_runner import directory, on_all
from tests.support.nodes.ring_setup import inside

PASSWORD = secrets.token_hex(8)
PREPARE = f"""
command -v pcs || {{ apt-get -q update; {INSTALL} pcs pacemaker; }}
echo hacluster:{PASSWORD} | chpasswd
chage -E -1 hacluster
systemctl restart pcsd
"""
# Pacemaker would wait for the election of a DC before it stops.
RESET = """
systemctl --no-block stop pacemaker; systemctl kill -s KILL pacemaker || true
systemctl stop pacemaker corosync; systemctl reset-failed
rm -rf /etc/corosync/corosync.conf /etc/corosync/authkey /var/lib/corosync/* /var/lib/pacemaker/cib/* \
    /var/lib/pcsd/known-hosts /var/lib/corotui
systemctl -q disable pacemaker
"""


def wait_for_quorum(practice: PracticeCluster) -> None:
    has_all = f"corosync-quorumtool -s | grep -qx 'Total votes: *{len(practice.nodes)}'"
    inside(practice, "node1", f"until {has_all}; do sleep 0.05; done")


def time_pcs(practice: PracticeCluster) -> float:
    members = " ".join(f"{node.name} addr={node.host}" for node in practice.nodes)
    script = f"pcs host auth {members} -u hacluster -p {PASSWORD}; pcs cluster setup db {members} --start"
    on_all(practice, RESET)
    began = time.monotonic()
    run_long(practice, ["node1"], script)
    wait_for_quorum(practice)
    return time.monotonic() - began


def time_apply(practice: PracticeCluster, checkout: Path) -> float:
    on_all(practice, RESET)
    with tempfile.TemporaryDirectory() as folder:
        path = directory(practice, Path(folder) / "db")
        line = [sys.executable, "-m", "corotui", "apply", str(path), "--yes"]
        began = time.monotonic()
        done = subprocess.run(line, cwd=checkout, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise SystemExit(f"apply in {checkout} exited with {done.returncode}: {done.stderr}")
        wait_for_quorum(practice)
        return time.monotonic() - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=3)
    add_comparison_options(parser)
    args = parser.parse_args()
    keep_compiled_code()
    checkouts = {"apply": CHECKOUT, **{str(path): path.resolve() for path in args.against}}
    samples: dict[str, list[float]] = {name: [] for name in ("pcs", *checkouts)}
    with practice_cluster(args.instance, args.nodes) as practice:
        run_long(practice, [node.name for node in practice.nodes], PREPARE)
        for _ in range(args.rounds + 1):
            samples["pcs"].append(time_pcs(practice))
            for name, checkout in checkouts.items():
                samples[name].append(time_apply(practice, checkout))
    seconds = {name: round(median(values[1:]), 2) for name, values in samples.items()}
    ratios = {name: round(seconds[name] / seconds["pcs"], 2) for name in checkouts}
    print(json.dumps({"nodes": args.nodes, "rounds": args.rounds, "seconds": seconds, "times_pcs": ratios}, indent=1))


if __name__ == "__main__":
    main()
