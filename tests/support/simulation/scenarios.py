"""A scenario: one change on one cluster, its disturbances and its recovery. Its name reproduces it."""

import json
import tempfile
from dataclasses import dataclass
from pathlib import Path

from corotui.cli import exit_codes
from corotui.directory.directory import Directory
from corotui.engine.approve.overrides import NO_OVERRIDES, Overrides
from corotui.engine.record.journal import Journal, RunSubject
from tests.support.simulation import invariants
from tests.support.simulation.changes import changes_of
from tests.support.simulation.cluster import RESET
from tests.support.simulation.disturbances import OF_COROTUI, OF_NODES, disturb, repair
from tests.support.simulation.invariants import Violation
from tests.support.simulation.layouts import LAYOUTS, start_cluster
from tests.support.simulation.leftovers import PACEMAKER_SETTINGS, Leftover, find_leftovers
from tests.support.simulation.workstation import COLLEAGUE, Invocation

BETWEEN = "between"
RECOVERIES = {"recover": (), "undo": ("--undo",), "forget": ("--forget",)}
OPERATORS = ("all", "first", "harmless", "pacemaker")
"""The flags that the operator gives: all that a plan needs, all but none for a recovery, or always the one flag."""
_MAX_TRACE = 70


@dataclass(frozen=True)
class Disturbance:
    kind: str
    node: str
    moment: str
    """The number of a request, BETWEEN the change and its recovery, or the nth request of a name, as in "ring#2"."""

    def __str__(self) -> str:
        return f"{self.kind}{self.node and ':'}{self.node}@{self.moment}"


@dataclass(frozen=True)
class Scenario:
    layout: str
    change: str
    disturbances: tuple[Disturbance, ...] = ()
    recovery: str = "recover"
    pause: int = 30
    """The seconds before the recovery."""
    by_colleague: bool = False
    """True if the recovery is first tried from another directory."""
    operator: str = "all"

    def __str__(self) -> str:
        name = f"{self.layout}/{self.change}/{','.join(map(str, self.disturbances))}/{self.recovery}+{self.pause}"
        if self.by_colleague:
            name += "/colleague"
        return name if self.operator == "all" else f"{name}/{self.operator}"

    @classmethod
    def parse(cls, name: str) -> Scenario:
        """Parse a name such as "pair/move/node-dies:node2@20,killed@25/undo+30". The last parts are optional."""
        layout, change, listed, ending, *who = [*name.split("/"), "", "", ""]
        disturbances = []
        for text in filter(None, listed.split(",")):
            what, _, moment = text.partition("@")
            kind, _, node = what.partition(":")
            disturbances.append(Disturbance(kind, node, moment))
        recovery, _, pause = ending.partition("+")
        operator = next((word for word in who if word in OPERATORS), "all")
        return cls(
            layout, change, tuple(disturbances), recovery or "recover", int(pause or 30), "colleague" in who, operator
        )


class ScenarioRun:
    """The operator recovers an unfinished change. If that fails, the operator repairs the cluster and tries again."""

    def __init__(self, scenario: Scenario, folder: Path) -> None:
        self.scenario = scenario
        self.layout = LAYOUTS[scenario.layout]
        self.workstation = start_cluster(self.layout, folder)
        self.cluster = self.workstation.cluster
        self.change = changes_of(self.layout, self.cluster)[scenario.change]
        self.violations: list[Violation] = []
        self.struck: list[Disturbance] = []
        self.point_times: list[float] = []
        self._operator = scenario.operator
        self._flags: dict[Path, Overrides] = {}  # by directory
        self._held_since: float | None = None
        self._checked_at = 0.0

    def run(self) -> None:
        self.change.prepare(self.workstation)
        self.cluster.disturbed_at.clear()
        self.workstation.on_point = self._pass_point
        self._invoke(*self.change.line.split())
        if self._is_unfinished():
            for disturbance in self.scenario.disturbances:
                if disturbance.moment == BETWEEN:
                    self._disturb(disturbance)
                    self.cluster.clock.advance(30)
            if self.scenario.by_colleague:
                self._hand_over()
        if self._is_unfinished():
            self._recover(self.scenario.recovery)
        if self._is_unfinished():
            self.workstation.on_point = lambda node, name: None
            repair(self.workstation, self.layout, self._victims())
            self._operator = "all"
            for recovery in dict.fromkeys((self.scenario.recovery, *RECOVERIES)):
                if self._is_unfinished():
                    self._recover(recovery)
        if self._is_unfinished():
            self.violations.append(Violation("endless change", "no recovery has closed it"))
        elif self.recorded_changes() and not self._victims():
            self._check_record()

    def _check_record(self) -> None:
        """If corotui could not tell the nodes that a change has ended, `recover` does."""
        if any(item.kind in OF_COROTUI for item in self.struck):
            self._recover_again()
        if self.recorded_changes():
            self.violations.append(Violation("leftover record", "the nodes show a change that is closed"))

    def recorded_changes(self) -> list[dict]:
        """Return the unfinished changes in the newest record on any node."""
        records = [json.loads(node.records["record"]) for node in self.cluster.nodes.values() if node.records]
        return max(records, key=lambda record: record["revision"])["changes"] if records else []

    def _hand_over(self) -> None:
        """Let a colleague recover the change. If that closes it, the first directory must not run it again."""
        workstation = self.workstation
        if not self.recorded_changes():
            if workstation.invocations[-1].interventions:
                self.violations.append(Violation("invisible change", "no node has a record of it"))
            return
        with workstation.colleague():
            self._recover(self.scenario.recovery)
        if not self.recorded_changes():
            self._recover_again()

    def _recover_again(self) -> None:
        workstation = self.workstation
        workstation.on_point = lambda node, name: None
        workstation.cut_off_until.clear()
        again = workstation.run("recover", "--yes", accepts=True)
        if again.interventions or again.crash:
            self.violations.append(Violation("repeated change", again.crash or again.interventions[0].text))

    def _recover(self, recovery: str) -> None:
        self._invoke("recover", *RECOVERIES[recovery])

    def _invoke(self, *words: str) -> None:
        self._held_since = None
        accepts = self._operator == "all" or (self._operator == "first" and words[0] != "recover")
        flags = [f"--allow-{self._operator}"] if self._operator in ("harmless", "pacemaker") else []
        invocation = self.workstation.run(*words, "--yes", *flags, accepts=accepts)
        invocation.is_hindered = bool(self.struck)
        directory = self.workstation.directory
        self._flags[directory] = self._flags.get(directory, NO_OVERRIDES) | invocation.flags
        self.violations += invariants.untrue_results(self.cluster, invocation, self.change)
        if not self._victims() and not any(item.kind in OF_COROTUI for item in self.struck):
            self.violations += invariants.idle_waits(self.cluster, invocation)
        self._check_final_hold(invocation)
        is_closed = not self._is_unfinished()
        if is_closed:
            self._check_leftovers(invocation)
        self.cluster.clock.advance(30 if is_closed else self.scenario.pause)
        self.violations += invariants.unannounced_harms(self.cluster, invocation, self._flags[directory])

    def _is_unfinished(self) -> bool:
        if self.workstation.directory.name == COLLEAGUE:
            return bool(self.recorded_changes())
        for subject in RunSubject:
            with Journal(Directory(self.workstation.directory), subject) as journal:
                if journal.unfinished_run() is not None:
                    return True
        return False

    def _disturb(self, disturbance: Disturbance) -> None:
        self.struck.append(disturbance)
        if disturbance.moment != BETWEEN:
            names = [name for _, name in self.workstation.points]
            self.cluster.log(f"at {names[-1]}#{names.count(names[-1])} of {self.workstation.points[-1][0]}:")
        disturb(self.workstation, self.layout, disturbance.kind, disturbance.node)

    def _pass_point(self, _node: str, name: str) -> None:
        points = self.workstation.points
        self.point_times.append(self.cluster.clock.now)
        for disturbance in self.scenario.disturbances:
            wanted, _, number = disturbance.moment.rpartition("#")
            if wanted in ("", name) and disturbance not in self.struck:
                count = sum(other == name for _, other in points) if wanted else len(points)
                if number == str(count):
                    self._disturb(disturbance)
        self._check_hold()

    def _victims(self) -> set[str]:
        """Return the nodes that have gone down although corotui did not plan it."""
        reset = {harm.subject for _, harm in self.cluster.harms if harm.kind == RESET}
        for plan in self.workstation.invocations[0].plans:
            reset -= {item.node for item in plan.impact.resets}
        return reset | {item.node for item in self.struck if item.kind in OF_NODES} | set(self.cluster.falsely_fenced)

    def leftovers(self) -> list[Leftover]:
        expected = {*self.change.lasting, *(f"stopped {name}" for name in self._victims())}
        found = find_leftovers(self.cluster, self.layout)
        return [item for item in found if expected.isdisjoint((item.kind, str(item)))]

    def _check_leftovers(self, invocation: Invocation) -> None:
        """Once a change is closed, nothing of it is left, or the last message lists what is."""
        message = invocation.messages if "--forget" in invocation.words else invocation.last_message
        if invocation.code is None:  # a killed command has no result, but has printed its warnings
            message = " ".join(line for line in invocation.messages.splitlines() if "may be left" in line)
        for leftover in self.leftovers():
            if not leftover.is_listed_in(message):
                self.violations.append(Violation(f"leftover {leftover.kind}", str(leftover)))

    def _find_hold(self) -> Violation | None:
        """Return a service that a temporary setting keeps down, although corotui could remove the setting."""
        cluster = self.cluster
        workstation = self.workstation
        now = cluster.clock.now
        is_hindered = now < max(workstation.queries_fail_until, *workstation.cut_off_until.values(), 0)
        if is_hindered or not cluster.down_since or not cluster.disturbed_at:
            return None
        settings = [item for item in self.leftovers() if item.kind in PACEMAKER_SETTINGS]
        if self.scenario.change == "upgrade" and any(not cluster.nodes[name].is_on for name in cluster.died_unseen):
            # A limit in supervision.md: the end of the mode would fence a node that may still run its services.
            settings = [item for item in settings if item.kind != "maintenance"]
        services = invariants.held_down(cluster, settings) if settings else []
        return Violation("service held down", f"{services[0]}, by {settings[0]}, at {now:.0f} s") if services else None

    def _check_hold(self) -> None:
        now = self.cluster.clock.now
        if not self.cluster.down_since or now < self._checked_at + 15 or self.violations:
            return
        self._checked_at = now
        hold = self._find_hold()
        if hold is None:
            self._held_since = None
        elif self._held_since is None:
            self._held_since = now
        elif now - self._held_since >= invariants.HOLD_SECONDS:
            self.violations.append(hold)

    def _check_final_hold(self, invocation: Invocation) -> None:
        """A command that the operator has not stopped does not leave a service held down."""
        has_acted = invocation.plans and invocation.code not in (None, exit_codes.INTERRUPTED)
        is_excused = "--forget" in invocation.words or invariants.ended_blind(self.cluster, invocation)
        if has_acted and not is_excused and (hold := self._find_hold()):
            self.violations.append(hold)

    def describe(self, most: int = _MAX_TRACE) -> str:
        lines = [f"{at:7.1f}  {text}" for at, text in self.cluster.trace if " of fence-" not in text[:20]]
        if len(lines) > most:
            lines[most // 2 : -most // 2] = ["    ..."]
        found = [f"{item.invariant}: {item.detail}" for item in self.violations]
        return "\n".join((f"python -m tests.bench.exploration --replay {self.scenario}", *found, *lines))


def run_scenario(scenario: Scenario | str) -> ScenarioRun:
    with tempfile.TemporaryDirectory(prefix="corotui-tests-", dir="/dev/shm") as folder:
        run = ScenarioRun(Scenario.parse(scenario) if isinstance(scenario, str) else scenario, Path(folder))
        run.run()
    return run


def run_safely(scenario: Scenario | str) -> ScenarioRun:
    """Run a scenario for a test. Fails with its trace after a violation, or if a disturbance has not struck."""
    run = run_scenario(scenario)
    assert not run.violations, run.describe()
    assert set(run.struck) == set(run.scenario.disturbances), run.describe()
    return run
