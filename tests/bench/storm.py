"""Measure the time until a console that is short of CPU shows a storm of failures in its header.

    python -m tests.bench.storm [--cluster NAME] [--rounds N]

Requires root. It uses a practice cluster of three nodes with Pacemaker. Each round empties the journals, opens a new
console, and limits it to a tenth of a core with a cgroup. It writes 24,000 lines of Pacemaker's controller into each
journal, and lets one resource fail, so that the console begins to analyze the logs. Ten seconds later, it removes the
state files of 30 resources. The time runs from then until the header counts all 30 as down. It includes up to 10 s in
which Pacemaker's monitors notice the failures.
"""

import argparse
import os
import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.cli_runner import corotui, on_all
from tests.support.nodes.console_driver import LONG
from tests.support.nodes.ring_setup import inside
from tests.support.terminal import Terminal, terminal

_FAILURES = 30
_DIRECTORY = "/run/storm"
_LINES = 24_000
_CGROUPS = Path("/sys/fs/cgroup")
_LIMIT = 120.0  # seconds
_FLOOD = f"""
mkdir -p /run/systemd/journald.conf.d
printf '[Journal]\\nRateLimitBurst=0\\n' >/run/systemd/journald.conf.d/storm.conf
systemctl restart systemd-journald
for round in $(seq {_LINES // 300}); do seq 300; done |
    sed "s/.*/ notice: Result of start operation for flood& on $(uname -n): ok/" |
    systemd-cat -t pacemaker-controld
"""
_EMPTY_LOGS = """
find /var/log/journal /run/log/journal -name '*.journal*' -delete 2>/dev/null || true
systemctl restart systemd-journald
truncate -s 0 /var/log/pacemaker/pacemaker.log
"""
_AWAIT_RESOURCES = "until crm_mon -1 2>/dev/null | grep -q Started; do sleep 1; done"
_DOWN = re.compile(r"(\d+) more are down|(\d+) services are down")
_FALSE_ALARMS = ("unreachable", "no SSH", "no node is responding")


def configure(practice: PracticeCluster) -> None:
    """Start the resources. Without the directory of their state files, they fail and stay stopped."""
    on_all(practice, f"mkdir -p {_DIRECTORY}")
    primitives = "".join(
        f'<primitive id="storm{number}" class="ocf" provider="pacemaker" type="Dummy">'
        f'<instance_attributes id="storm{number}-set">'
        f'<nvpair id="storm{number}-state" name="state" value="{_DIRECTORY}/storm{number}.state"/>'
        "</instance_attributes>"
        f'<operations><op id="storm{number}-monitor" name="monitor" interval="10s" on-fail="stop"/>'
        "</operations></primitive>"
        for number in range(_FAILURES)
    )
    # Pacemaker would run one action at a time on a busy machine.
    inside(practice, "node1", "crm_attribute --name load-threshold --update 5000%")
    inside(practice, "node1", f"cibadmin --modify --scope resources --xml-text '<resources>{primitives}</resources>'")


def cpu_seconds(ui: Terminal) -> float:
    """Return the user and system time of the console, including that of its threads that have ended."""
    fields = Path(f"/proc/{ui.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def own_cgroup(ui: Terminal) -> Iterator[Callable[[], object]]:
    """Yield a function that limits the console to 10 ms in each 100 ms. Other load cannot take those from it."""
    parent, weight, quota = _CGROUPS, ("cpu.weight", "1000"), ("cpu.max", "10000 100000")
    if not (_CGROUPS / "cgroup.controllers").exists():  # version 1
        parent, weight, quota = _CGROUPS / "cpu", ("cpu.shares", "10240"), ("cpu.cfs_quota_us", "10000")
    group = parent / f"storm{os.getpid()}"
    group.mkdir()
    try:
        (group / weight[0]).write_text(weight[1])
        (group / "cgroup.procs").write_text(str(ui.process.pid))
        yield partial((group / quota[0]).write_text, quota[1])
    finally:
        (parent / "cgroup.procs").write_text(str(ui.process.pid))
        group.rmdir()


def wait_until_started(ui: Terminal) -> None:
    """Wait until the console has imported its code and read the past, so that it uses little CPU time."""
    for _ in range(12):
        before = cpu_seconds(ui)
        ui.read(lambda: False, 5.0)
        if cpu_seconds(ui) - before < 0.5:
            return
    raise TimeoutError("the console did not become idle")


def services_down(ui: Terminal) -> int:
    found = _DOWN.search(ui.screen.text.splitlines()[0])
    if found is None:
        return 0
    return int(found[1]) + 2 if found[1] else int(found[2])


def measure(practice: PracticeCluster) -> str:
    configure(practice)
    inside(practice, "node1", "crm_resource --cleanup && crm_resource --wait")
    on_all(practice, _EMPTY_LOGS)
    for path in practice.directory.glob(".corotui/history.db*"):  # the console would show the events of earlier rounds
        path.unlink()
    alarms = set()

    def has_all_failures() -> bool:
        alarms.update(words for words in _FALSE_ALARMS if words in ui.screen.words)
        return services_down(ui) >= _FAILURES

    with terminal(str(practice.directory), size=(120, 36)) as ui, own_cgroup(ui) as throttle:
        ui.wait_for("quorate, 3 of 3 members", LONG)
        wait_until_started(ui)
        throttle()
        on_all(practice, _FLOOD)
        inside(practice, "node1", "crm_resource --fail --resource storm0 --node $(crm_resource -Q -W -r storm0)")
        ui.read(has_all_failures, 10.0)
        cpu = cpu_seconds(ui)
        began = time.time()
        on_all(practice, f"rm -r {_DIRECTORY}")
        is_shown = ui.read(has_all_failures, _LIMIT)
        seconds = time.time() - began
        share = (cpu_seconds(ui) - cpu) / seconds
        header = ui.screen.text.splitlines()[0].strip()
    result = f"{seconds:.0f} s" if is_shown else f"not within {_LIMIT:.0f} s ({header})"
    return f"{result}, with {share:.0%} of a core; false alarms: {', '.join(sorted(alarms)) or 'none'}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cluster", metavar="NAME", help="use or start this practice cluster, and leave it running")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    keep_compiled_code()
    name = args.cluster or f"bench{os.getpid()}"
    try:
        practice = practice_clusters.up(name, Shape(pacemaker=True))
        done = corotui("apply", practice.directory, "--yes")
        assert done.returncode == 0, done.stderr
        inside(practice, "node1", _AWAIT_RESOURCES)
        for _ in range(args.rounds):
            print(measure(practice), flush=True)
    finally:
        if not args.cluster:
            practice_clusters.down(name)


if __name__ == "__main__":
    main()
