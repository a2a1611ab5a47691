"""Break the replication of a real database while a client writes, then switch over and reboot with healthy replication.

    python -m tests.bench.replication_series {redis,galera,pgsql,paf} [--only ROUND ...] [--name CLUSTER]

Needs root, and starts its own practice cluster unless --name is given. Prints one JSON document for each round.
One `corotui watch --json` runs throughout. `warnings` are its replication warnings, which only a break should cause.
"""

import argparse
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from itertools import count

from corotui import practice
from corotui.monitor.pacemaker_checks.codes import STANDBY_UNFIT
from corotui.practice.lifecycle import load_running
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.postgresql import output_of, wait_until
from tests.support.nodes.reboots import ALLOWED, Event, RebootResult, run_until
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.workloads import WORKLOADS, Break, Galera, Pgsql, Workload

NAME = "replication"
_NODES = ("node1", "node2", "node3")
_WARNINGS = (STANDBY_UNFIT, "replication-unknown")
_QUIET_SECONDS = 25  # more than two of Redis's pings


class Series:
    def __init__(self, workload: Workload) -> None:
        self.workload = workload
        self.cluster = workload.practice
        self.states: list[Event] = []
        self.acknowledged: list[int] = []
        self._numbers = count(time.time_ns() // 100_000 % 10**9 + 10**6)  # unlike those of any other client

    @contextmanager
    def watching(self) -> Iterator[None]:
        def read() -> None:
            for event in map(json.loads, process.stdout or ()):
                if event.get("pacemaker"):
                    self.states.append(event)

        line = [sys.executable, "-m", "corotui", "watch", str(self.cluster.directory), "--json"]
        with subprocess.Popen(line, stdout=subprocess.PIPE, stdin=subprocess.DEVNULL) as process:
            reader = threading.Thread(target=read)
            reader.start()
            try:
                wait_until(lambda: self.states, "the first state")
                yield
            finally:
                process.terminate()
                reader.join()

    def writing(self) -> AbstractContextManager[None]:
        return self.workload.writing(self._numbers, self.acknowledged, [])

    def run(self, command: str, *words: str) -> RebootResult:
        return run_until(command, self.cluster.directory, *words)

    def replicas(self, state: Event) -> Event:
        services = state["pacemaker"]["services"] if state.get("pacemaker") else ()
        return next((item["replicas"] for item in services if self.workload.resource in item["resources"]), {})

    def primary(self) -> str:
        """Return the node that has the virtual IP."""
        script = f"ip address show to {self.workload.address}"
        return next((node for node in _NODES if output_of(self.cluster, node, script)), "")

    def standby(self) -> str:
        """Return a node that could take over."""
        primary = self.primary()
        replicas = self.replicas(self.states[-1])
        return max(node for node, replica in replicas.items() if node != primary and replica["rating"] == "accepted")

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            replicas = self.replicas(self.states[-1])
            good = [item for item in replicas.values() if item["state"] == "in-sync" and item["rating"] != "rejected"]
            has_successor = any(item["rating"] == "accepted" for item in good)
            expected = 3 if isinstance(self.workload, Galera) else 2
            return len(good) == expected and has_successor and bool(self.primary())

        wait_until(is_healthy, "healthy replication")

    def doctor(self) -> list[Event]:
        line = [sys.executable, "-m", "corotui", "doctor", str(self.cluster.directory), "--json"]
        report = json.loads(subprocess.run(line, capture_output=True, check=False).stdout)
        return [
            {
                "code": item["code"],
                "what": item["what"],
                "evidence": [evidence["text"] for evidence in item["evidence"]],
                "remedies": [remedy["manual"] or remedy["commands"] for remedy in item["remedies"]],
            }
            for item in report["findings"]
            if item["place"] == self.workload.resource
        ]

    def switch_over(self, target: str) -> Event:
        if isinstance(self.workload, Galera):
            return _outcome(self.run("standby", self.primary(), *ALLOWED))
        return _outcome(self.run("move", self.workload.resource, target, *ALLOWED))

    def quiet(self) -> Event:
        time.sleep(_QUIET_SECONDS)
        return {}

    def broken(self, fault: Break) -> Event:
        node = self.standby()

        def is_shown() -> bool:
            return any(item["code"] == STANDBY_UNFIT and item["node"] == node for item in self.states[-1]["findings"])

        inside(self.cluster, node, fault.cause)
        began = time.monotonic()
        try:
            with suppress(AssertionError):
                wait_until(is_shown, "the warning", limit=30, pause=0.1)
            seconds = round(time.monotonic() - began, 1) if is_shown() else None
            return {"node": node, "shown_after": seconds, "switchover": self.switch_over(node), "doctor": self.doctor()}
        finally:
            output_of(self.cluster, node, fault.repair)
            if "<failure " in output_of(self.cluster, node, "crm_mon --output-as=xml"):
                inside(self.cluster, node, "crm_resource --cleanup")

    def move(self) -> Event:
        former = self.primary()
        result = self.switch_over(self.standby())
        if isinstance(self.workload, Galera):
            inside(self.cluster, former, "crm_standby --delete")
        if isinstance(self.workload, Pgsql):
            result["doctor"] = self.doctor()
        if self.primary() != former:
            self.workload.repair_former_primary(former)
        return result

    def reboot(self) -> Event:
        """Reboot the primary. With pgsql, which would need a repair then, reboot the synchronous standby."""
        node = self.standby() if isinstance(self.workload, Pgsql) else self.primary()
        return _outcome(self.run("reboot", node, "--run", self.workload.forget_data, *ALLOWED))

    def lost_writes(self) -> int:
        stored = inside(self.cluster, self.primary(), self.workload.read_numbers)
        return len(set(self.acknowledged).difference(map(int, stored.split())))


def _outcome(result: RebootResult) -> Event:
    return {"exit_code": result.exit_code, "what": result.last.get("what")}


def run_rounds(series: Series, only: list[str]) -> Iterator[Event]:
    breaks = {fault.name: partial(series.broken, fault) for fault in series.workload.breaks}
    rounds = {"steady": series.quiet, "idle": series.quiet, **breaks, "move": series.move, "reboot": series.reboot}
    series.wait_until_healthy()
    for name in only or rounds:
        del series.states[:-1]
        series.acknowledged.clear()
        with ExitStack() as stack:
            if name != "idle":
                stack.enter_context(series.writing())
            result = rounds[name]()
            series.wait_until_healthy()
        findings = [finding for state in series.states for finding in state["findings"]]
        yield {
            "round": name,
            **result,
            "warnings": sorted({item["what"] for item in findings if item["code"] in _WARNINGS}),
            "caught_up": sorted({item["node"] for item in findings if item["code"] == "replica-catching-up"}),
            "writes": len(series.acknowledged),
            "lost_writes": series.lost_writes(),
            "load": round(os.getloadavg()[0], 1),
        }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workload", choices=WORKLOADS)
    parser.add_argument("--only", nargs="+", default=[], metavar="ROUND", help="run only these rounds")
    parser.add_argument("--name", default="", help="use this practice cluster, which already runs the workload")
    parser.add_argument("--pause", type=float, help="seconds between two writes")
    arguments = parser.parse_args()
    kind = WORKLOADS[arguments.workload]
    with ExitStack() as stack:
        if arguments.name:
            workload = kind(load_running(arguments.name).to_practice())
        else:
            workload = kind(practice.up(NAME, kind.shape))
            stack.callback(practice.down, NAME)
            assert run_until("apply", workload.practice.directory, "--yes").exit_code == 0
            running_resources(workload.practice, _NODES[0], _NODES)
            workload.set_up()
        if arguments.pause is not None:
            workload.pause = arguments.pause
        series = Series(workload)
        stack.enter_context(series.watching())
        for result in run_rounds(series, arguments.only):
            print(json.dumps(result), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
