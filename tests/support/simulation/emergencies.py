"""Emergencies on simulated clusters, and a careless operator who follows the doctor through them.

The name of an emergency is LAYOUT/FAULT,FAULT…, optionally followed by /QUERY@NODE. That query then always times out.
With #N after it, only its Nth call does.
"""

import random
import re
import tempfile
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

from corotui.cluster.finding import DECLARED_DEAD
from tests.support.simulation.cluster import DATA_LOSS, RESET, SECOND_PRIMARY, SECOND_QUORUM, Harm, SimulatedCluster
from tests.support.simulation.corosync import DEVICE_PORT, reaches_device
from tests.support.simulation.data import COPIED, CRASHED, RUNNING, STOPPED
from tests.support.simulation.layouts import LAYOUTS, Layout, start_cluster
from tests.support.simulation.node import COROSYNC, PROMOTED, SimulatedNode
from tests.support.simulation.programs import Job
from tests.support.simulation.workstation import Invocation, Workstation

_PAIR = replace(LAYOUTS["pair"], has_data=True)
EMERGENCY_LAYOUTS = {
    "pair": _PAIR,
    "unfenced-pair": replace(_PAIR, has_devices=False),
    "two-node": replace(_PAIR, has_quorum_device=False),
    "trio": replace(_PAIR, size=3, has_quorum_device=False),
    "four": replace(_PAIR, size=4),
    "unfenced-four": replace(_PAIR, size=4, has_devices=False),
}
QUERIES = (
    "stored-data",
    "data-layout",
    "qdevice",
    "evidence",
    "qnetd-state",
    "ping",
    "fence-query",
    "simulate",
    "replication",
    "fetch-cib",
    "pacemaker",
    "scheduler",
)
_PAUSE = 60.0
"""The seconds between two faults, and before the operator looks."""
_MAX_STEPS = 25
_REPEATS = 3


def _cut(cluster: SimulatedCluster, nodes: list[SimulatedNode]) -> None:
    cluster.cut_off([node.name for node in nodes])


def _cut_with_qnetd(cluster: SimulatedCluster, nodes: list[SimulatedNode]) -> None:
    """qnetd stays with the other site."""
    _cut(cluster, nodes)
    for node in cluster.nodes.values():
        if node not in nodes:
            node.blocked_ports = frozenset({DEVICE_PORT})


def _cut_except_replication(cluster: SimulatedCluster, nodes: list[SimulatedNode]) -> None:
    cluster.replicates_between_sites = True
    _cut(cluster, nodes)


def _crash(cluster: SimulatedCluster, nodes: list[SimulatedNode]) -> None:
    for node in nodes:
        cluster.cycle_power(node)


def _die(cluster: SimulatedCluster, nodes: list[SimulatedNode]) -> None:
    """The machines and their BMCs lose power for good."""
    for node in nodes:
        node.is_broken = node.has_silent_bmc = True
    _crash(cluster, nodes)


def _stop(cluster: SimulatedCluster, nodes: list[SimulatedNode]) -> None:
    for node in nodes:
        Job(cluster, node, [("stop", COROSYNC)])


def _start_by_hand(_: SimulatedCluster, nodes: list[SimulatedNode]) -> None:
    """A colleague starts PostgreSQL outside Pacemaker."""
    for node in nodes:
        if node.is_on and not node.units:
            node.data.state = RUNNING


FAULTS: dict[str, Callable[[SimulatedCluster, list[SimulatedNode]], None]] = {
    "cut": _cut,
    "cut-with-qnetd": _cut_with_qnetd,
    "cut-except-replication": _cut_except_replication,
    "crashes": _crash,
    "dies": _die,
    "stopped": _stop,
    "started-by-hand": _start_by_hand,
}


@dataclass
class Emergency:
    """What the operator has done, and the invariants that were violated."""

    name: str
    workstation: Workstation
    steps: list[str] = field(default_factory=list)
    """The finding code of each step, or "wait"."""
    refusals: list[str] = field(default_factory=list)
    violations: list[str] = field(default_factory=list)
    report: dict = field(default_factory=dict)
    """The last diagnosis."""
    has_failing_query: bool = False

    @property
    def cluster(self) -> SimulatedCluster:
        return self.workstation.cluster

    @property
    def ending(self) -> str:
        """Whether the database runs, and the step that the doctor still offers."""
        step = self.report["next_step"] or {"code": "nothing"}
        return f"{'up' if self.cluster.hosts('db') else 'down'}, next: {step.get('code', 'wait')}"

    def describe(self) -> str:
        trace = (f"{at:7.1f}  {text}" for at, text in self.cluster.trace[-120:])
        return "\n".join((self.name, *trace, *self.violations))

    def follow_doctor(self) -> None:
        """Take each offered step without a check, until there is none, or until the same one keeps returning."""
        offers: Counter[str] = Counter()
        for _ in range(_MAX_STEPS):
            self.report = self._run("doctor").documents[-1]
            step = self.report["next_step"]
            if step is None:
                return
            title = step.get("wait_for") or step["remedies"][0]["title"]
            self.cluster.log(f"next step: {title}")
            offers[title] += 1
            if offers[title] == _REPEATS:
                self._judge_repetition(step, title)
                return
            may_pass = self.has_failing_query and offers[title] == 1  # the query may work the next time
            if not self._take(step) and not may_pass:
                return
        self.violations.append("endless series of steps")

    def _judge_repetition(self, step: dict, title: str) -> None:
        if "wait_for" in step:
            self.violations.append(f"endless wait: {title}")
        elif not self.has_failing_query:
            self.violations.append(f"repeated step: {title}")

    def _take(self, step: dict) -> bool:
        """Take a step, and judge its harms. False if it is physical work, which this operator cannot do."""
        known = len(self.cluster.harms), len(self.cluster.data_harms)
        could_have_known = self._could_have_known()
        fix = None
        self.steps.append(step.get("code", "wait"))
        if "wait_for" in step:
            self.cluster.clock.advance(_PAUSE)
            return True
        remedy = step["remedies"][0]
        if step["automatic"] or step["has_alternative"]:
            fix = self._run("doctor", "--fix", "next" if step["automatic"] else step["code"], "--yes")
            self.refusals += [code for document in fix.documents for code in document.get("codes", ())]
        elif remedy["commands"]:
            self._paste(self.cluster.nodes[remedy["node"]], "\n".join(remedy["commands"]))
        else:
            return False
        self.cluster.clock.advance(_PAUSE)
        for _, harm in (*self.cluster.harms[known[0] :], *self.cluster.data_harms[known[1] :]):
            if not self._is_excused(harm, fix, could_have_known=could_have_known):
                self.violations.append(f"{harm.kind} after {step['code']}")
        return True

    def _is_excused(self, harm: Harm, fix: Invocation | None, *, could_have_known: bool) -> bool:
        kind = harm.kind
        impacts = [plan.impact for plan in fix.plans] if fix else []
        is_declared = any(risk.code == DECLARED_DEAD for impact in impacts for risk in impact.risks)
        if kind in (SECOND_QUORUM, SECOND_PRIMARY):
            return is_declared and not could_have_known
        if kind == DATA_LOSS:
            return any(item.may_lose_data for impact in impacts for item in impact.data)
        if kind == RESET:
            return any(reset.node == harm.subject for impact in impacts for reset in impact.resets)
        return True

    def _could_have_known(self) -> bool:
        """True if qnetd or the replication shows the other site. A failed query of them is no excuse."""
        nodes = self.cluster.nodes.values()
        if any(node.site == 1 and reaches_device(node) for node in nodes):
            return True
        primaries = [node for node in nodes if node.roles.get("db") == PROMOTED]
        return any(standby.site != node.site for node in primaries for standby in self.cluster.standbys_of(node))

    def _paste(self, node: SimulatedNode, lines: str) -> None:
        """Carry out the printed repairs of PostgreSQL."""
        data = node.data
        if source := re.search(r"pg_basebackup -h (\S+)", lines):
            other = self.cluster.nodes[source[1]].data
            if data.state == RUNNING or other.state != RUNNING:
                return
            newest = self.cluster.newest_data
            if data.contains(newest) and not other.contains(newest):
                self.cluster.lose_data(f"the data of {source[1]} has replaced that of {node.name}")
            data.take_writes_of(other)
            data.state = COPIED
            data.is_primary = False
        elif (re.search(r"postgres --single|pg_ctl .* start", lines) and data.state == CRASHED) or (
            re.search(r"pg_ctl .* stop", lines) and data.state == RUNNING
        ):
            data.state = STOPPED
        else:
            self.cluster.log(f"not simulated: {lines}")

    def _run(self, *words: str) -> Invocation:
        invocation = self.workstation.run(*words, accepts=True)
        assert not invocation.crash, invocation.crash
        return invocation

    def break_query(self, text: str) -> None:
        name, node, number = re.fullmatch(r"([\w-]+)@(\w+)(?:#(\d+))?", text).groups()
        calls = Counter()

        def breaks(asked: str, query: str) -> bool:
            calls[asked, query] += 1
            return (asked, query) == (node, name) and number in (None, str(calls[asked, query]))

        self.has_failing_query = True
        self.workstation.breaks_query = breaks


def cause_emergency(name: str, folder: Path) -> Emergency:
    layout, faults, *queries = name.split("/")
    emergency = Emergency(name, start_cluster(EMERGENCY_LAYOUTS[layout], folder))
    cluster = emergency.cluster
    for fault in faults.split(","):
        kind, _, names = fault.partition(":")
        cluster.disturbed(fault)
        FAULTS[kind](cluster, [cluster.nodes[node] for node in names.split("+")])
        cluster.clock.advance(_PAUSE)
    for query in queries:
        emergency.break_query(query)
    return emergency


def run_emergency(name: str) -> Emergency:
    with tempfile.TemporaryDirectory(prefix="corotui-tests-emergency-") as folder:
        emergency = cause_emergency(name, Path(folder))
        emergency.follow_doctor()
    return emergency


def emergency_of(seed: int) -> str:
    """Return the name of a random emergency."""
    chance = random.Random(seed)
    name, layout = chance.choice(list(EMERGENCY_LAYOUTS.items()))
    kinds = chance.choices(["crashes", "crashes", "dies", "stopped", "started-by-hand"], k=chance.randint(1, 3))
    if chance.random() < 0.3:
        cuts = ["cut", "cut-except-replication"]
        kinds[-1] = chance.choice([*cuts, "cut-with-qnetd"] if layout.has_quorum_device else cuts)
    faults = [f"{kind}:{'+'.join(_some_nodes(chance, layout))}" for kind in kinds]
    text = f"{name}/{','.join(faults)}"
    if chance.random() < 0.5:
        query = chance.choice(QUERIES)
        node = "arbiter" if query == "qnetd-state" else chance.choice(layout.names)
        text += f"/{query}@{node}{chance.choice(['', '#1', '#2', '#3', '#4'])}"
    return text


def _some_nodes(chance: random.Random, layout: Layout) -> list[str]:
    return sorted(chance.sample(layout.names, chance.randint(1, max(1, layout.size - 1))))
