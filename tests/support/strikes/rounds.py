"""One round: a rollout is struck at a chosen command, `recover` follows, and the nodes themselves are asked."""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

from corotui.directory import Directory
from corotui.practice import PracticeCluster
from corotui.rollout.history.generations import GenerationStore
from corotui.rollout.history.journal import Journal, interrupted_rollout
from corotui.ssh.lock import LEASE
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside, wait_for_members
from tests.support.strikes.aimed_shell import Aim
from tests.support.strikes.forked import KILLED, Ended, Facts, apply, die, forked, gather, recover

COMMIT = "sh -s commit"
RELOAD = "corosync-cfgtool -R"
RESTART = "systemctl restart corosync"

# What a node says of itself, a line each; the last ones are what should not be there.
_LOOK = """\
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
    """Where a rollout is struck."""

    name: str
    """What lies there, for the report."""
    word: str
    """What the command line holds."""
    number: int = 1
    """Which of those commands, over all nodes."""
    delay: float | None = None
    """As in `Aim`."""
    change: str = "reload"
    """What the change requires: "reload", "rolling" or "stop"."""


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
AFTER_COMMIT = (Point("after the last rename", COMMIT, 3), Point("reload is not sent", RELOAD, 1, 0))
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
    """What came of a round."""

    point: Point
    """Where it was struck."""
    applied: Ended
    """How `apply` ended."""
    recovered: Ended
    """How `recover` ended."""
    between: int = 0
    """How many different corosync.conf the nodes had just after `apply` ended."""
    wrong: list[str] = field(default_factory=list)
    """What is not as it should be, or not as it was said."""
    seconds: float = 0.0
    """How long the round took."""


@dataclass
class Ground:
    """A practice cluster with a ring, and a cluster directory whose rollouts are struck."""

    practice: PracticeCluster
    """The nodes."""
    path: Path
    """The cluster directory."""
    facts: Facts
    """Facts of the nodes."""
    count: int = 0
    """Rounds so far."""

    @classmethod
    def prepare(cls, practice: PracticeCluster, path: Path) -> Ground:
        """Rolls a first configuration out. `path`: a directory as `cli_runner.configured` makes it."""
        ground = cls(practice, path, gather(path))
        done = forked(path, ground.facts, apply)
        assert done.result == "done", done
        return ground

    def play(
        self, point: Point, strike: Callable[[], Awaitable[None]] = die, mend: Callable[[], None] = lambda: None
    ) -> Round:
        """Plays a round. `strike`: what happens at the point; `mend`: what ends it before `recover`."""
        began = time.monotonic()
        self.count += 1
        before = (self.path / "corosync.conf").read_text()
        (self.path / "corosync.conf").write_text(self._changed(before, point.change))
        applied = forked(self.path, self.facts, apply, lambda: Aim(point.word, point.number, strike, point.delay))
        sums = on_all(self.practice, "sha256sum </etc/corosync/corosync.conf")
        mend()
        recovered = self._recover()
        played = Round(point, applied, recovered, len(set(sums.values())))
        played.wrong = self._judge(played, before, strike is die)
        played.seconds = round(time.monotonic() - began, 1)
        # The next round changes what is there now.
        (self.path / "corosync.conf").write_text(
            inside(self.practice, "node1", "cat /etc/corosync/corosync.conf") + "\n"
        )
        return played

    def _recover(self) -> Ended:
        """Runs `recover`, again where it says so: a node frees the lock of a lost connection only after its lease, and
        one on a busy machine may not answer in time."""
        deadline = time.monotonic() + 2 * LEASE
        while (ended := forked(self.path, self.facts, recover)).result in ("locked", "error"):
            if time.monotonic() > deadline:
                break
            time.sleep(0.5)
        return ended

    def _changed(self, text: str, change: str) -> str:
        """Changes one value of the configuration that runs, so that nothing else asks for a restart."""
        match change:
            case "rolling":
                if "priority:" not in text:
                    return text.replace("quorum {", "system {\n\tpriority: 1\n}\n\nquorum {")
                return re.sub(r"priority: \d+", f"priority: {1 + self.count % 90}", text)
            case "stop":
                if "ip_version" not in text:
                    return text.replace("transport: knet", "transport: knet\n\tip_version: ipv4")
                return re.sub(r"ip_version: \S+", f"ip_version: {('ipv4', 'ipv4-6')['ipv4-6' not in text]}", text)
            case _:
                return re.sub(r"token: \d+", f"token: {1001 + self.count}", text)

    def _judge(self, played: Round, before: str, killed: bool) -> list[str]:
        """Asks the nodes, the journal and the generations, and compares them with what was said."""
        wrong = []
        applied, recovered = played.applied, played.recovered
        if killed and applied.code != KILLED:
            wrong.append(f"it was not killed there: {applied}")
        if "exception" in (applied.result, recovered.result) or recovered.code != 0:
            wrong.append(f"an exception: {applied} {recovered}")
        directory = Directory.open(self.path)
        if open_run := interrupted_rollout(directory):
            wrong.append(f"still open: {open_run}")
        with Journal(directory) as journal:
            newest = GenerationStore(directory, journal).all()[-1].sha256
        looks = on_all(self.practice, _LOOK)
        if (applied.result, recovered.result) == ("error", "nothing"):
            # A node that was lost before the commit keeps what was staged there, until the next rollout.
            looks = {name: re.sub(r"\s+\S+\.corotui-new-\w+", "", look) for name, look in looks.items()}
        if len(set(looks.values())) != 1:
            wrong.append(f"the nodes differ: {looks}")
        digest, mode, _, written, running, ring, *left = next(iter(looks.values())).splitlines() + [""] * 6
        members = len(self.practice.nodes)
        checks = {
            "the files are not the newest generation": digest == newest,
            "mode or owner of the key": mode == "400 0 0",
            "cmap differs from the file": written == running,
            "the ring": ring.split() == [str(members), "Yes", str(members), str(members)],
            "left behind": not any(left),
        }
        wrong += [f"{what}: {looks}" for what, holds in checks.items() if not holds]
        said = recovered if recovered.result != "nothing" else applied
        is_new = digest == hashlib.sha256((self.path / "corosync.conf").read_bytes()).hexdigest()
        is_old = digest == hashlib.sha256(before.encode()).hexdigest()
        if said.result in ("done", "failed") and not is_new:
            wrong.append(f"said {said}, and the earlier file is there")
        if said.result == "undone" and not is_old:
            wrong.append(f"said {said}, and the new file is there")
        return wrong


def back_in_ring(practice: PracticeCluster) -> None:
    """Waits until every node counts all members."""
    wait_for_members(practice, {node.name: len(practice.nodes) for node in practice.nodes}, limit=90)
