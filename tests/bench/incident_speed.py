"""Measure `corotui why` on three nodes against a plain journalctl of the same week over SSH.

python -m tests.bench.incident_speed [--name NAME] [--lines N] [--rounds N]

Requires root. First writes N routine lines to the journal of each node. The plain journalctl runs on all nodes in
parallel, through OpenSSH and sudo. --name uses a running practice cluster.
"""

import argparse
import json
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence

from tests.bench.incident_cases import NODES, Lab
from tests.bench.incident_table import running_lab

_FILL = """
mkdir -p /run/systemd/journald.conf.d
printf '[Journal]\\nRateLimitBurst=0\\nForwardToSyslog=no\\n' >/run/systemd/journald.conf.d/zz-bench.conf
systemctl restart systemd-journald
seq -f 'LOG:  duration: %.0f ms  statement: SELECT id, total FROM orders WHERE customer = 17' {lines} |
    systemd-cat -t postgres
journalctl --sync"""


def seconds(commands: Sequence[Sequence[str]]) -> float:
    began = time.monotonic()
    processes = [
        subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for command in commands
    ]
    assert not any(process.wait() for process in processes)
    return time.monotonic() - began


def measure(lab: Lab, rounds: int) -> dict[str, object]:
    practice = lab.practice
    known_hosts = f"UserKnownHostsFile={practice.directory}/.corotui/known_hosts"
    ssh = ["ssh", "-F", "/dev/null", "-i", str(practice.key), "-o", known_hosts, "-o", "BatchMode=yes"]
    plain = [[*ssh, f"{node.user}@{node.host}", "sudo journalctl --since -7d"] for node in practice.nodes]
    why = [[sys.executable, "-m", "corotui", "why", str(practice.directory)]]
    pairs = [(seconds(why), seconds(plain)) for _ in range(rounds)]
    return {
        "journal_lines": [int(lab.run(node, "journalctl -q --since -7d | wc -l")) for node in NODES],
        "seconds": [{"why": round(own, 2), "journalctl": round(other, 2)} for own, other in pairs],
        "median_ratio": round(statistics.median(own / other for own, other in pairs), 2),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--name")
    parser.add_argument("--lines", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    with running_lab(args.name) as lab:
        for node in NODES if args.lines else ():
            lab.run(node, _FILL.format(lines=args.lines))
        print(json.dumps(measure(lab, args.rounds), indent=1))


if __name__ == "__main__":
    main()
