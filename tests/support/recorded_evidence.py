"""Output recorded from three healthy nodes (corosync 3.1.7, Debian 12), with methods that simulate faults."""

import json
import re
import shlex
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from corotui.changes.fix.impact import scenario_of
from corotui.cluster.finding import Finding, Remedy, Risk
from corotui.cluster.model import Cluster, Node
from corotui.diagnosis.doctor.case import Case
from corotui.diagnosis.doctor.checks.shared.remedies import WAIT_FOR_QUORUM
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.diagnose import diagnose
from corotui.diagnosis.doctor.examine import Agents, examine
from corotui.errors import CommandTimeoutError, CorotuiError
from corotui.monitor.changes.outside import Baseline
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.scenario import Scenario
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of
from tests.support.pings import ping_output
from tests.support.stored_data import PLAIN_LAYOUT

FOLDER = Path(__file__).parents[1] / "fixtures" / "doctor"
NAMES = ("node1", "node2", "node3")
CLUSTER = Cluster("ring", tuple(Node(name, f"10.77.3.{number}") for number, name in enumerate(NAMES, 1)))

DANGEROUS_COMMANDS = re.compile(
    r"stonith_admin\W+(-[BCF]|--(confirm|fence|reboot))\b|cancel_wait_for_all|corosync-quorumtool\W+-[ev]\b"
    r"|pvecm expected|pg_ctl promote|--force-promote"
)
DOWN = (1, "Failed to initialize the cmap API. Error CS_ERR_LIBRARY")


Sections = dict[str, tuple[int, str]]
"""The exit code and the text of each section of a script's output."""


class RecordedNode(FakeShell):
    """Replays recorded sections for the facts, ring and doctor scripts. Tests edit the sections to simulate faults.

    If `error` is set, it is raised instead. From the second call on, the ring script returns `ring_later` if that is
    set, and `later` is appended to the statistics.
    """

    def __init__(self, node: str, *, facts: dict[str, str], ring: Sections, doctor: Sections, later: str) -> None:
        super().__init__(self._answer, node)
        self.facts = facts
        self.ring = ring
        self.doctor = doctor
        self.later = later
        self.ring_later: Sections | None = None
        self.error: CorotuiError | None = None
        self.pacemaker: Sections = {}
        """The output of the Pacemaker script, which runs if the ring output has a `pacemaker` section."""
        self.pacemaker_details: Callable[[Request], Reply] = lambda _: Reply(b"")
        """Answers the queries for the CIB and for the logs of resources."""
        self.survey: Sections = {}
        """The output of the script that runs if something is wrong."""
        self.stored = ""
        self.layout = PLAIN_LAYOUT
        self.pinged = ""
        """The addresses that answer its pings."""
        """What the files of each database show."""
        self.hung_tool = ""
        """A tool that timed out in the facts script."""
        self.hung_sections = ("packages",)
        """The sections in which `hung_tool` timed out."""
        self.seconds_ahead = 0.0
        """The offset of the node's clock."""
        self.full_size = ""
        """The output of the test with full-size packets."""
        self.routes = ""
        """The output of `ip` for neighbors and for the route to each cluster address. None simulates a timeout."""
        self.scripts: list[str] = []
        self._failed: dict[str, str] = {}

    def fail(self, section: str, tool: str) -> None:
        """Let a tool fail in a section of the facts script."""
        self.facts[section] = ""
        self._failed[section] = tool

    def _answer(self, request: Request) -> Reply:
        if self.error is not None:
            raise self.error
        assert request.stdin is not None
        if "full-size" in request.command:
            return Reply(self.full_size.encode())
        if (
            request.command.startswith(("sh -s fetch-cib", "sh -s pacemaker-details"))
            or "crm_simulate" in request.command
        ):
            return self.pacemaker_details(request)
        if request.command.startswith("sh -s stored-data"):
            mark = mark_of(request.stdin)
            name = f"data-{request.command.split()[3]}"
            return Reply(f"{mark} begin {name}\n{self.stored}\n{mark} end {name} {int(not self.stored)}\n".encode())
        if request.command.startswith("sh -s data-layout"):
            mark = mark_of(request.stdin)
            return Reply(f"{mark} begin layout\n{self.layout}\n{mark} end layout 0\n".encode())
        if request.command.startswith("sh -s ping"):
            return Reply(ping_output(shlex.split(request.command)[3:], self.pinged.split()))
        if request.command.startswith(("sh -s fence-", "sh -s logs", "sh -s ring-log", "sh -s activity")):
            return Reply(b"")
        if request.command.startswith("sh -s routes"):
            if self.routes is None:
                raise CommandTimeoutError(node=self.node, command=request.command, seconds=5)
            return Reply(self.routes.encode())
        which, mark = self._which(request.command, request.stdin.decode())
        self.scripts.append(which)
        if which == "facts":
            now = f"{time.time() + self.seconds_ahead:.9f}"  # prevents clock skew in slow tests
            self.facts |= {"begin": now, "end": now}
            text = "".join(f"{mark} begin {name}\n{body}\n{mark} end {name}\n" for name, body in self.facts.items())
            for name in self.hung_sections if self.hung_tool else ():
                text += f"{mark} begin {name}\n{mark} hung {self.hung_tool} 5\n{mark} end {name}\n"
        else:
            sections: Sections = getattr(self, which)
            if which == "ring" and self.scripts.count("ring") > 1:
                sections = dict(self.ring_later or self.ring)
                if "stats" in sections and sections["stats"][0] == 0:
                    sections["stats"] = (0, f"{sections['stats'][1]}\n{self.later}")
            text = "".join(
                f"{mark} begin {name}\n{body}\n{mark} end {name} {code}\n" for name, (code, body) in sections.items()
            )
        failed = self._failed if which == "facts" else {}
        reports = "".join(f"\n{mark} failed {tool} 1 {section}\n" for section, tool in failed.items())
        return Reply(text.encode("latin-1", "replace"), stderr=reports.encode())

    @staticmethod
    def _which(command: str, script: str) -> tuple[str, str]:
        mark = mark_of(script.encode())
        if command.startswith("sh -s facts"):
            return "facts", mark
        if command.startswith("sh -s survey"):
            return "survey", mark
        if "section tools tools" in script:
            return "pacemaker", mark
        return ("doctor" if "section directories" in script else "ring"), mark

    def change(self, script: str, section: str, old: str, new: str) -> None:
        """Replace text in a section of a script's output. The text must be present."""
        held: dict[str, Any] = getattr(self, script)
        code, text = (None, held[section]) if script == "facts" else held[section]
        assert old in text, f"{section} does not contain {old!r}"
        text = text.replace(old, new)
        held[section] = text if script == "facts" else (code, text)

    def conf(self, old: str, new: str) -> None:
        """Replace text in the node's corosync.conf."""
        self.change("facts", "conf", old, new)

    def stopped(self, *, active: str = "inactive", result: str = "success", status: int = 0, test: int = 0) -> None:
        """Simulate a stopped corosync. `test` is the exit code of `corosync -t`."""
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
        """Simulate a corosync that reaches no other node and forms its own partition."""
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
        """Simulate that the node `gone` has left the membership and that the links to it are down."""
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
        """Set which peers' pings have arrived by the second sample, four seconds after the first."""
        self.answered(**{peer: 4 if any_reachable else 0 for peer, any_reachable in heard.items()})

    def answered(self, **pings: int) -> None:
        """Set how many of four pings each peer answered by the second sample. Equally many of its pings arrive."""
        lines = []
        for line in self.ring["stats"][1].splitlines():
            match = re.match(r"(stats\.knet\.node(\d)\.link0\.([rt]x)_p[io]ng_packets \(u64\) = )(\d+)", line)
            if match is not None and f"node{match[2]}" != self.node:
                more = 4 if match[3] == "tx" else pings[f"node{match[2]}"]
                lines.append(f"{match[1]}{int(match[4]) + more}")
        self.later = "\n".join(lines)


def recorded_nodes() -> dict[str, RecordedNode]:
    """Return three healthy nodes."""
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
    """Put a node in its own partition."""
    nodes[name].alone()
    remove_from_ring(nodes, name)


def remove_from_ring(nodes: Mapping[str, RecordedNode], name: str = "node3") -> None:
    """Remove a node from the membership that the other nodes report."""
    for other, node in nodes.items():
        if other != name:
            node.left_by(name)


def with_two_links(nodes: Mapping[str, RecordedNode]) -> None:
    """Give each node a second link in the same state as the first."""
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


async def findings(
    nodes: Mapping[str, RecordedNode], *, conf: bytes | None = None, runs_agents: bool = False
) -> tuple[Finding, ...]:
    """Return the doctor's findings for these nodes."""
    conf = conf_of(recorded_nodes()["node1"]) if conf is None else conf
    agents = Agents.ALL if runs_agents else Agents.FENCE
    found = (await examine(Shells(nodes), cluster=CLUSTER, conf=conf, agents=agents, sleep=no_sleep)).findings
    for remedy in (remedy for finding in found for remedy in finding.remedies):
        starts = [line for line in remedy.commands if re.search(r"(start|stop) (corosync|pacemaker)", line)]
        assert not starts, "only a rollout may start or stop a daemon"
        assert_held_to_the_rules(remedy)
        if remedy.starts_corosync:
            assert WAIT_FOR_QUORUM in remedy.verify, "a program that runs the commands must be able to wait"
    return found


def assert_held_to_the_rules(remedy: Remedy) -> None:
    """A command that can promote, fence or force quorum is part of a simulated fix, or is printed with its risk."""
    if not DANGEROUS_COMMANDS.search(" ".join((*remedy.shown_commands, remedy.manual))):
        return
    assert remedy.risk is Risk.RING, remedy
    assert not remedy.is_automatic or scenario_of([remedy]) != Scenario(), remedy


async def no_sleep(seconds: float) -> None:
    """Return immediately, because the second sample is already recorded."""


def findings_for(context: DiagnosisContext, baseline: Baseline | None = None) -> tuple[Finding, ...]:
    return diagnose(Case(context, baseline=baseline)).findings
