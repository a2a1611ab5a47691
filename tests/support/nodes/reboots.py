"""Run `corotui reboot` on practice nodes, and observe the nodes without corotui."""

import json
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from corotui.practice import PracticeCluster
from corotui.practice.lifecycle import load_running
from corotui.practice.processes import cgroup_pids
from tests.support.described_documents import assert_described
from tests.support.nodes.cli_runner import on_all

ALLOWED = ("--yes", "--allow-pacemaker")
COUNT_RUN = "echo >>/var/tmp/runs"
"""A command for --run that `counts` counts."""

_PREPARE = """\
cat >/etc/systemd/system/count-boots.service <<'UNIT'
[Unit]
DefaultDependencies=no
After=local-fs.target
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'echo >>/var/tmp/boots; sleep {delay}'
[Install]
WantedBy=sysinit.target
UNIT
systemctl -q enable count-boots
: >/var/tmp/boots
: >/var/tmp/runs
"""

Event = dict[str, Any]


@dataclass(frozen=True)
class RebootResult:
    exit_code: int
    events: list[Event]

    @property
    def last(self) -> Event:
        return self.events[-1]

    @property
    def order(self) -> list[str]:
        """The nodes in the order of the plan."""
        plan = next(event for event in self.events if event.get("event") == "plan")
        return [node["name"] for node in plan["nodes"]]


def start_counting(practice: PracticeCluster, boot_delay: int = 0) -> None:
    """Count the boots and the runs of COUNT_RUN from now on, and make each boot take `boot_delay` seconds longer."""
    on_all(practice, _PREPARE.format(delay=boot_delay))


def counts(practice: PracticeCluster, what: str) -> dict[str, int]:
    """Return the number of "boots" or "runs" by node."""
    return {node: int(text) for node, text in on_all(practice, f"wc -l </var/tmp/{what}").items()}


def boot_ids(practice: PracticeCluster) -> dict[str, str]:
    return on_all(practice, "cat /proc/sys/kernel/random/boot_id")


def second_directory(first: Path, path: Path) -> Path:
    """Create a colleague's directory for the same nodes. It has no journal."""
    return Path(shutil.copytree(first, path, ignore=shutil.ignore_patterns("*.db*", "generations", "lock")))


def run_until(
    *words: str | Path,
    when: Callable[[Event], bool] = lambda event: False,
    then: Callable[[subprocess.Popen[str], Event], object] = lambda process, event: process.kill(),
    checkout: Path | None = None,
) -> RebootResult:
    """Run a command with --json, and call `then` at the first event that satisfies `when`.

    `checkout` is the source of another version of corotui, which then runs the command.
    """
    line = [sys.executable, "-m", "corotui", *map(str, words), "--json"]
    events = []
    is_pending = True
    with subprocess.Popen(
        line, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, stdin=subprocess.DEVNULL, text=True, cwd=checkout
    ) as process:
        assert process.stdout is not None
        for text in process.stdout:
            if not text.endswith("\n"):
                break  # the process was killed in the middle of a line
            events.append(json.loads(text))
            if is_pending and when(events[-1]):
                is_pending = False
                then(process, events[-1])
    for event in events:
        if event.get("event") in ("plan", "done", "waiting", "step-changed"):
            assert_described(str(words[0]), event)
    return RebootResult(process.returncode, events)


@contextmanager
def watching_corosync(practice: PracticeCluster) -> Iterator[set[frozenset[str]]]:
    """Yield a set that collects each combination of nodes without a corosync process, as the host sees them."""
    record = load_running(practice.name)
    seen: set[frozenset[str]] = set()
    ended = threading.Event()

    def runs_corosync(node: str) -> bool:
        for pid in cgroup_pids(record.resources_of(node).cgroups):
            with suppress(OSError):
                if Path(f"/proc/{pid}/comm").read_text() == "corosync\n":
                    return True
        return False

    def watch() -> None:
        while not ended.wait(0.25):
            seen.add(frozenset(node.name for node in practice.nodes if not runs_corosync(node.name)))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield seen
    finally:
        ended.set()
        thread.join()
