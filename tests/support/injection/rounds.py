"""One round of fault injection: disrupt a rollout at a selected command, run `recover`, and check the nodes."""

import hashlib
import re
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

from corotui.directory.directory import Directory
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal, interrupted_rollout
from corotui.practice import PracticeCluster
from corotui.ssh.lock import LEASE
from tests.support.injection.forked import (
    KILLED,
    Facts,
    ForkResult,
    apply,
    apply_with_outage,
    forked,
    gather,
    kill_self,
    recover,
)
from tests.support.injection.triggers import Trigger
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside, wait_for_members

COMMIT = "sh -s commit"
RELOAD = "corosync-cfgtool -R"
RESTART = "systemctl restart corosync"

# Prints the state of a node, one item per line. Any additional lines are leftover files.
_NODE_STATE = """\
cd /etc/corosync
sha256sum <corosync.conf | cut -c1-64
stat -c '%a %u %g' authkey; sha256sum <authkey | cut -c1-64
sed -n 's/^[[:space:]]*config_version: //p;s/^[[:space:]]*token: //p' corosync.conf | sort -n | tr '\\n' ' '; echo
{ corosync-cmapctl -g totem.config_version; corosync-cmapctl -g totem.token; } | sed 's/.*= //' | sort -n | tr '\\n' ' '
echo
corosync-quorumtool -s | sed -n 's/^\\(Nodes\\|Quorate\\|Expected votes\\|Total votes\\): *//p' | tr '\\n' ' '; echo
ls -A | grep corotui | grep -v previous || true
"""


@dataclass(frozen=True)
class Point:
    """The point in a rollout at which a fault is injected."""

    name: str
    """The name in the report."""
    substring: str
    """Text that the command must contain."""
    number: int = 1
    """The number of the matching command, counted across all nodes."""
    delay: float | None = None
    """See `Trigger.delay`."""
    change: str = "reload"
    """How the change is applied: "reload", "rolling" or "stop"."""


BEFORE_COMMIT = (
    Point("staging", " sh stage ", 2),
    Point("test", " sh stage ", 1, 0.03),
    Point("tested", " sh stage ", 3),
    Point("before the first rename", COMMIT, 1, 0),
)
BETWEEN_RENAMES = tuple(
    Point(f"after rename {number} of 3", COMMIT, number, change=change)
    for change in ("reload", "rolling", "stop")
    for number in (1, 2)
)
AFTER_COMMIT = (Point("after the last rename", COMMIT, 3), Point("before the reload", RELOAD, 1, 0))
STARTING = (
    Point("reload", RELOAD, 1, 0.03),
    Point("reloaded", RELOAD, 1),
    Point("first restart", RESTART, 1, 0.4, "rolling"),
    Point("first node restarted", RESTART, 1, None, "rolling"),
    Point("second restart", RESTART, 2, 0.4, "rolling"),
    Point("last restart", RESTART, 3, 0.4, "rolling"),
)


@dataclass
class Round:
    """The result of one round."""

    point: Point
    applied: ForkResult
    """The result of `apply`."""
    recovered: ForkResult
    """The result of `recover`."""
    distinct_files: int = 0
    """The number of different corosync.conf files on the nodes immediately after `apply` ended."""
    failures: list[str] = field(default_factory=list)
    """Descriptions of the checks that failed."""
    seconds: float = 0.0


@dataclass
class RoundRunner:
    """Runs rounds against one practice cluster and its cluster directory."""

    practice: PracticeCluster
    path: Path
    """The cluster directory."""
    facts: Facts
    count: int = 0
    """The number of rounds that have run."""

    @classmethod
    def prepare(cls, practice: PracticeCluster, path: Path) -> RoundRunner:
        """Roll out an initial configuration. `path` is a directory from `cli_runner.configured`."""
        runner = cls(practice, path, gather(path))
        done = forked(path, runner.facts, apply)
        assert done.result == "done", done
        return runner

    def run(
        self, point: Point, inject: Callable[[], Awaitable[None]] = kill_self, remove: Callable[[], None] = lambda: None
    ) -> Round:
        """Run one round. `inject` is called at the point, and `remove` is called before `recover`."""
        began = time.monotonic()
        self.count += 1
        before = (self.path / "corosync.conf").read_text()
        (self.path / "corosync.conf").write_text(self._changed(before, point.change))
        work = apply_with_outage if point.change == "stop" else apply
        applied = forked(
            self.path, self.facts, work, lambda: Trigger(point.substring, point.number, inject, point.delay)
        )
        sums = on_all(self.practice, "sha256sum </etc/corosync/corosync.conf")
        remove()
        recovered = self._recover()
        result = Round(point, applied, recovered, len(set(sums.values())))
        result.failures = self._check(result, before, inject is kill_self)
        result.seconds = round(time.monotonic() - began, 1)
        # The next round starts from the file that the nodes have now.
        (self.path / "corosync.conf").write_text(
            inside(self.practice, "node1", "cat /etc/corosync/corosync.conf") + "\n"
        )
        return result

    def _recover(self) -> ForkResult:
        """Run `recover`, and retry after errors.

        A node releases the lock of a lost connection only when the lease expires, and may time out on a busy host.
        """
        deadline = time.monotonic() + 2 * LEASE
        while (ended := forked(self.path, self.facts, recover)).result in ("locked", "error"):
            if time.monotonic() > deadline:
                break
            time.sleep(0.5)
        return ended

    def _changed(self, text: str, change: str) -> str:
        """Change exactly one value, so that only that value determines how the change is applied."""
        match change:
            case "rolling":
                if "priority:" not in text:
                    return text.replace("quorum {", "system {\n\tpriority: 1\n}\n\nquorum {")
                return re.sub(r"priority: \d+", f"priority: {1 + self.count % 90}", text)
            case "stop":
                if "ip_version" not in text:
                    return text.replace("transport: knet", "transport: knet\n\tip_version: ipv4")
                other = "ipv4" if "ipv4-6" in text else "ipv4-6"
                return re.sub(r"ip_version: \S+", f"ip_version: {other}", text)
            case _:
                return re.sub(r"token: \d+", f"token: {1001 + self.count}", text)

    def _check(self, result: Round, before: str, killed: bool) -> list[str]:
        """Compare nodes, journal and generations with the reported result. Return the failed checks."""
        failures = []
        applied = result.applied
        recovered = result.recovered
        if killed and applied.code != KILLED:
            failures.append(f"apply was not killed: {applied}")
        if "exception" in (applied.result, recovered.result) or recovered.code != 0:
            failures.append(f"unexpected exception: {applied} {recovered}")
        directory = Directory.open(self.path)
        if open_run := interrupted_rollout(directory):
            failures.append(f"the rollout is still open: {open_run}")
        with Journal(directory) as journal:
            newest = GenerationStore(directory, journal).all()[-1].sha256
        states = on_all(self.practice, _NODE_STATE)
        if (applied.result, recovered.result) == ("error", "nothing"):
            # A node that was lost before the commit keeps its staged files until the next rollout.
            states = {name: re.sub(r"\s+\S+\.corotui-new-\w+", "", state) for name, state in states.items()}
        if len(set(states.values())) != 1:
            failures.append(f"the nodes differ: {states}")
        digest, mode, _, written, running, ring, *left = next(iter(states.values())).splitlines() + [""] * 6
        members = str(len(self.practice.nodes))
        checks = {
            "the files are not the newest generation": digest == newest,
            "the key has the wrong mode or owner": mode == "400 0 0",
            "cmap differs from the file": written == running,
            "the cluster is not complete and quorate": ring.split() == [members, "Yes", members, members],
            "temporary files remain": not any(left),
        }
        failures += [f"{what}: {states}" for what, passed in checks.items() if not passed]
        reported = recovered if recovered.result != "nothing" else applied
        is_new = digest == hashlib.sha256((self.path / "corosync.conf").read_bytes()).hexdigest()
        is_old = digest == hashlib.sha256(before.encode()).hexdigest()
        if reported.result in ("done", "failed") and not is_new:
            failures.append(f"the result was {reported}, but the nodes do not have the new file")
        if reported.result == "undone" and not is_old:
            failures.append(f"the result was {reported}, but the nodes do not have the previous file")
        return failures


def wait_for_all_members(practice: PracticeCluster) -> None:
    """Wait until every node sees all members."""
    wait_for_members(practice, {node.name: len(practice.nodes) for node in practice.nodes}, limit=90)
