"""Three healthy nodes, recorded from real ones (corosync 3.1.7, Debian 12), and the output that a fault changes."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from corotui.cluster.finding import Finding, Risk
from corotui.cluster.model import Cluster, Node
from corotui.doctor import examine
from corotui.doctor.remedies import WAIT_FOR_RING
from corotui.errors import CommandTimeoutError, CorotuiError
from corotui.ssh.fanout import Shells
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of

FOLDER = Path(__file__).parents[1] / "fixtures" / "doctor"
NAMES = ("node1", "node2", "node3")
CLUSTER = Cluster("ring", tuple(Node(name, f"10.77.3.{number}") for number, name in enumerate(NAMES, 1)))

DOWN = (1, "Failed to initialize the cmap API. Error CS_ERR_LIBRARY")


Sections = dict[str, tuple[int, str]]
"""Section of a script's output -> exit code and text."""


class RecordedNode(FakeShell):
    """Answers the three scripts with recorded sections; a test changes the sections. `error` is raised instead.

    From its second answer on, the ring script says `ring_later` if that is set, and the statistics `later`."""

    def __init__(self, node: str, *, facts: dict[str, str], ring: Sections, doctor: Sections, later: str) -> None:
        super().__init__(self._answer, node)
        self.facts = facts
        self.ring = ring
        self.doctor = doctor
        self.later = later
        self.ring_later: Sections | None = None
        self.error: CorotuiError | None = None
        self.pacemaker: Sections = {}
        """The answer about Pacemaker, where the ring script has the section `pacemaker`."""
        self.hung_tool = ""
        """A tool whose answer the facts' script did not wait for."""
        self.seconds_ahead = 0.0
        """Of its clock."""
        self.full_size = ""
        """What it says of packets of full size that it was told to send."""
        self.routes = ""
        """What `ip` says of its neighbours, and of the way to each address of the ring; None: it hangs."""
        self.scripts: list[str] = []

    def _answer(self, request: Request) -> Reply:
        if self.error is not None:
            raise self.error
        assert request.stdin is not None
        if "full-size" in request.command:
            return Reply(self.full_size.encode())
        if request.command.startswith("sh -s routes"):
            if self.routes is None:
                raise CommandTimeoutError(node=self.node, command=request.command, seconds=5)
            return Reply(self.routes.encode())
        which, mark = self._which(request.command, request.stdin.decode())
        self.scripts.append(which)
        if which == "facts":
            now = f"{time.time() + self.seconds_ahead:.9f}"  # else a slow test sees the clocks drift apart
            self.facts |= {"begin": now, "end": now}
            text = "".join(f"{mark} begin {name}\n{body}\n{mark} end {name}\n" for name, body in self.facts.items())
            if self.hung_tool:
                text += f"{mark} begin slow\n{mark} hung {self.hung_tool} 5\n{mark} end slow\n"
        else:
            sections: Sections = getattr(self, which)
            if which == "ring" and self.scripts.count("ring") > 1:
                sections = dict(self.ring_later or self.ring)
                if "stats" in sections and sections["stats"][0] == 0:
                    sections["stats"] = (0, f"{sections['stats'][1]}\n{self.later}")
            text = "".join(
                f"{mark} begin {name}\n{body}\n{mark} end {name} {code}\n" for name, (code, body) in sections.items()
            )
        return Reply(text.encode("latin-1", "replace"))

    @staticmethod
    def _which(command: str, script: str) -> tuple[str, str]:
        mark = mark_of(script.encode())
        if command.startswith("sh -s facts"):
            return "facts", mark
        if "section tools tools" in script:
            return "pacemaker", mark
        return ("doctor" if "section directories" in script else "ring"), mark

    def change(self, script: str, section: str, old: str, new: str) -> None:
        """Replaces text that must be there in a section of a script's answer."""
        held: dict[str, Any] = getattr(self, script)
        code, text = (None, held[section]) if script == "facts" else held[section]
        assert old in text, f"{section} does not hold {old!r}"
        text = text.replace(old, new)
        held[section] = text if script == "facts" else (code, text)

    def conf(self, old: str, new: str) -> None:
        """Changes corosync.conf on the node."""
        self.change("facts", "conf", old, new)

    def stopped(self, *, active: str = "inactive", result: str = "success", status: int = 0, test: int = 0) -> None:
        """No corosync runs; `corosync -t` then says `test`."""
        version = self.ring["version"]
        self.ring = dict.fromkeys(("cmap", "stats", "cfgtool", "quorumtool"), DOWN)
        self.ring["version"] = version
        self.facts["processes"] = ""
        self.facts["ports"] = "ss\n"
        self.doctor["test"] = (test, "")
        self.facts["service"] = (
            f"Manager=systemd\nMainPID=0\nResult={result}\nExecMainStatus={status}\nLoadState=loaded\n"
            f"ActiveState={active}\nSubState=dead\nUnitFileState=enabled\n"
        )

    def alone(self, *, quorate: bool = False) -> None:
        """Its corosync runs, hears nobody and forms a ring of its own."""
        own = self.node[-1]
        others = [number for number in "123" if number != own]
        lines = [
            line
            for line in self.ring["quorumtool"][1].splitlines()
            if not re.match(rf"\s+[{''.join(others)}]\s+1 ", line)
        ]
        text = re.sub(r"Ring ID:.*", f"Ring ID:          {own}.99", "\n".join(lines))
        text = text.replace("Total votes:      3", "Total votes:      1")
        if not quorate:
            text = text.replace("Quorate:          Yes", "Quorate:          No")
            text = re.sub(r"Quorum:           \d+ *", "Quorum:           2 Activity blocked", text)
        self.ring["quorumtool"] = (0 if quorate else 2, text)
        self.disconnect(*others)

    def left_by(self, gone: str) -> None:
        """Another node is no member any more, and its links are down here."""
        text = "\n".join(
            line for line in self.ring["quorumtool"][1].splitlines() if not re.match(rf"\s+{gone[-1]}\s+1 ", line)
        )
        text = text.replace("Total votes:      3", "Total votes:      2")
        self.ring["quorumtool"] = (0, re.sub(r"Ring ID:.*", "Ring ID:          1.98", text))
        self.disconnect(gone[-1])

    def disconnect(self, *ids: str) -> None:
        for number in ids:
            self.change(
                "ring",
                "stats",
                f"stats.knet.node{number}.link0.connected (u8) = 1",
                f"stats.knet.node{number}.link0.connected (u8) = 0",
            )

    def hears(self, **heard: bool) -> None:
        """Makes the second look show, four seconds later, which nodes' pings came in."""
        self.answered(**{peer: 4 if is_heard else 0 for peer, is_heard in heard.items()})

    def answered(self, **pings: int) -> None:
        """Makes the second look show how many of four pings each peer answered; as many of its own came in."""
        lines = []
        for line in self.ring["stats"][1].splitlines():
            match = re.match(r"(stats\.knet\.node(\d)\.link0\.([rt]x)_p[io]ng_packets \(u64\) = )(\d+)", line)
            if match is not None and f"node{match[2]}" != self.node:
                more = 4 if match[3] == "tx" else pings[f"node{match[2]}"]
                lines.append(f"{match[1]}{int(match[4]) + more}")
        self.later = "\n".join(lines)


def recorded_nodes() -> dict[str, RecordedNode]:
    """Three healthy nodes."""
    found: dict[str, RecordedNode] = {}
    for name in NAMES:
        held = json.loads((FOLDER / f"healthy-{name}.json").read_text())
        ring, doctor = (
            {section: (code, text) for section, (code, text) in held[script].items()} for script in ("ring", "doctor")
        )
        first, later = (
            "\n".join(line for line in held[script]["counters"][1].splitlines() if "_packets" in line)
            for script in ("doctor", "sample")
        )
        ring["stats"] = (0, f"{ring['stats'][1]}\n{first}")
        found[name] = RecordedNode(name, facts=dict(held["facts"]), ring=ring, doctor=doctor, later=later)
    return found


def cut_off(nodes: Mapping[str, RecordedNode], name: str = "node3") -> None:
    """A node's daemon runs outside the ring of the others."""
    nodes[name].alone()
    remove_from_ring(nodes, name)


def remove_from_ring(nodes: Mapping[str, RecordedNode], name: str = "node3") -> None:
    """The others have a ring without the node."""
    for other, node in nodes.items():
        if other != name:
            node.left_by(name)


def with_two_links(nodes: Mapping[str, RecordedNode]) -> None:
    """Gives each node a second link, over which it has the same state as over the first."""
    for name, node in nodes.items():
        for other in nodes.values():
            address = f"10.77.3.{name[-1]}"
            other.conf(f"ring0_addr: {address}\n", f"ring0_addr: {address}\n        ring1_addr: 10.78.3.{name[-1]}\n")
        code, text = node.ring["stats"]
        second = [line.replace("link0", "link1") for line in text.splitlines() if line.startswith("stats.knet.node")]
        node.ring["stats"] = (code, "\n".join([text, *second]))
        own = f"2: eth0    inet 10.77.3.{name[-1]}/24 "
        node.change("facts", "addresses", own, f"{own.replace('10.77', '10.78')}scope global eth0\n{own}")


def conf_of(node: RecordedNode) -> bytes:
    return node.facts["conf"].encode("latin-1")


async def findings(nodes: Mapping[str, RecordedNode], *, conf: bytes | None = None) -> tuple[Finding, ...]:
    """What the doctor says of these nodes."""
    conf = conf_of(recorded_nodes()["node1"]) if conf is None else conf
    found = (await examine(Shells(nodes), cluster=CLUSTER, conf=conf, sleep=no_sleep)).findings
    for remedy in (remedy for finding in found for remedy in finding.remedies if remedy.commands):
        restarts = any("restart corosync" in line or "start corosync" in line for line in remedy.commands)
        if restarts and remedy.risk is not Risk.NONE:
            assert WAIT_FOR_RING in remedy.verify, f"the next node is restarted before {remedy.node} is back"
    return found


async def no_sleep(seconds: float) -> None:
    """Does not wait: the recorded second sample is there at once."""
