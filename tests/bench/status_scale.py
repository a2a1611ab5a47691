"""Measure the CPU time and memory of `corotui status` on 3 and on 16 nodes, without its child processes.

    python -m tests.bench.status_scale [--rounds 7] [--against CHECKOUT]... [--instance NAME]

Needs root. `--instance` names the cluster of 16 nodes. Prints one JSON document with medians.
"""

import argparse
import json
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

from tests.bench.apply_speed import CHECKOUT, NO_REALTIME, add_comparison_options, practice_cluster
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.cli_runner import directory
from tests.support.nodes.ring_setup import conf_text, form_ring

# ru_maxrss would include the memory of the parent process.
STATUS = """
import sys, time
from corotui.__main__ import main

code = main()
print(time.process_time() * 1000, open("/proc/self/status").read().partition("VmHWM:")[2].split()[0])
sys.exit(code)
"""


def measure(checkout: Path, cluster: Path, rounds: int) -> dict[str, int]:
    samples = []
    for _ in range(rounds + 1):
        output = subprocess.check_output([sys.executable, "-c", STATUS, "status", cluster], cwd=checkout, text=True)
        samples.append([float(word) for word in output.split()[-2:]])
    cpu_ms, memory_kib = map(median, zip(*samples[1:], strict=True))
    return {"cpu_ms": round(cpu_ms), "memory_mib": round(memory_kib / 1024)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_comparison_options(parser)
    args = parser.parse_args()
    keep_compiled_code()
    report = {}
    for nodes, instance in ((3, None), (16, args.instance)):
        with practice_cluster(instance, nodes) as practice, tempfile.TemporaryDirectory() as folder:
            conf = conf_text(practice) + NO_REALTIME
            form_ring(practice, conf)
            cluster = directory(practice, Path(folder, "db"))
            (cluster / "corosync.conf").write_text(conf)
            report[nodes] = {str(path): measure(path, cluster, args.rounds) for path in (CHECKOUT, *args.against)}
    print(json.dumps(report, indent=1))


if __name__ == "__main__":
    main()
