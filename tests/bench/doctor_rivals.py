"""Record the output of other tools and of the doctor for ten faults. The output is not scored.

python -m tests.bench.doctor_rivals [--only FAULT…]

Requires root. Uses a three-node practice cluster with two links, and Pacemaker, pcs and crmsh from Debian. Each fault
is injected into node3, and the tools run on node1, because an operator would not know which node is faulty. Prints a
JSON document with the output and duration of each tool for each fault.
"""

import argparse
import asyncio
import json
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from corotui import practice as practice_clusters
from corotui.errors import CorotuiError
from corotui.practice import PracticeCluster, Shape, execute
from corotui.practice.model import PracticeNode
from tests.bench.doctor_table import VICTIM, Doctor
from tests.support.nodes.ring_setup import conf_text, form_ring, inside

FAULTS = (
    *("host-firewall", "link-down", "packet-loss-heavy", "mtu-differs", "authkey-differs"),
    *("conf-refused", "daemon-hung", "unit-masked", "state-disk-full", "expected-votes"),
)
_REPORT = """\
rm -rf /tmp/report /tmp/report.tar*
crm report -d -f "$(date -d '-2 minutes' '+%F %T')" /tmp/report >/dev/null 2>&1
cat /tmp/report/analysis.txt"""
TOOLS = {
    "corosync-cfgtool -s": "corosync-cfgtool -s",
    "pcs status": "pcs status",
    "crm cluster health": "crm cluster health",
    "crm report (analysis.txt)": _REPORT,
}
"""The shell command for each tool, by name."""
_TOOL_TIMEOUT = 90  # seconds
_ELECTION = 30.0  # seconds until Pacemaker has elected a DC
_LINES = 25
"""Number of output lines recorded per tool."""


def install_tools(practice: PracticeCluster) -> None:
    """Install the other tools on all nodes, allow root logins from node1 for crmsh, and start Pacemaker."""
    keygen = "mkdir -p /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; cat /root/.ssh/*.pub"
    key = inside(practice, "node1", keygen)
    script = f"""
mkdir -p /root/.ssh && echo '{key}' >>/root/.ssh/authorized_keys
sed -i 's/^PermitRootLogin.*/PermitRootLogin prohibit-password/' /etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf
systemctl reload ssh
export DEBIAN_FRONTEND=noninteractive
apt-get install -qqy --no-install-recommends pacemaker pcs crmsh >/tmp/installed 2>&1 || tail /tmp/installed
systemctl start --no-block pacemaker"""

    def prepare(node: PracticeNode) -> None:
        done = execute(practice.name, node.name, ["sh", "-c", script], timeout=900)
        assert (done.returncode, done.stdout) == (0, b"")

    with ThreadPoolExecutor(len(practice.nodes)) as pool:
        list(pool.map(prepare, practice.nodes))
    inside(practice, "node1", "for n in node2 node3; do ssh -o StrictHostKeyChecking=accept-new $n true; done")
    time.sleep(_ELECTION)
    inside(practice, "node1", "crm_attribute --name stonith-enabled --update false")


def run_tool(practice: PracticeCluster, line: str) -> dict[str, object]:
    """Run a tool on node1 and return its exit code, duration and output."""
    began = time.monotonic()
    done = execute(
        practice.name, "node1", ["timeout", str(_TOOL_TIMEOUT), "sh", "-c", f"{{ {line}\n}} 2>&1"], timeout=120
    )
    lines = done.stdout.decode(errors="replace").strip().splitlines()
    return {"exit": done.returncode, "seconds": round(time.monotonic() - began, 1), "said": lines[:_LINES]}


async def compare(practice: PracticeCluster, names: list[str]) -> list[dict[str, object]]:
    """Return a result row for each fault."""
    doctor = Doctor(practice, conf_text(practice), None)
    rows = []
    for name in names:
        await asyncio.to_thread(practice_clusters.inject, name, VICTIM, name=practice.name)
        await asyncio.sleep(8.0)
        result = await doctor.run(name)
        first = result.findings[0].what if result.findings else "No problems found."
        row: dict[str, object] = {
            "fault": name,
            "corotui doctor": {"seconds": round(result.seconds, 1), "said": [first]},
        }
        for tool, line in TOOLS.items():
            row[tool] = await asyncio.to_thread(run_tool, practice, line)
        rows.append(row)
        print(json.dumps(row), file=sys.stderr, flush=True)
        try:
            await asyncio.to_thread(practice_clusters.heal, name=practice.name)
        except CorotuiError as error:  # Pacemaker stops when corosync drops out of the cluster
            print(error, file=sys.stderr)
            await asyncio.to_thread(form_ring, practice)
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", default=list(FAULTS), metavar="FAULT", help="only these faults")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is taken down
    practice = practice_clusters.up(f"rivals{os.getpid()}", Shape(nodes=3, links=2, installed=True))
    try:
        form_ring(practice)
        install_tools(practice)
        print(json.dumps(asyncio.run(compare(practice, args.only)), indent=1))
    finally:
        practice_clusters.down(practice.name)


if __name__ == "__main__":
    main()
