"""Causes and repairs the faults of a sequence on one practice cluster, while a console is open. Needs root."""

import multiprocessing
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.errors import CorotuiError
from corotui.practice import PracticeCluster
from tests.support.cases.faults import Reach
from tests.support.cases.replies import Conversation, record
from tests.support.cases.scenarios import Course, Scenario, Stack
from tests.support.cases.staging import staged_cluster
from tests.support.cases.truth import observe, settled
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.ring_setup import inside
from tests.support.past.console import OpenConsole
from tests.support.past.observer import read_observers, start_observers
from tests.support.past.staging import START_STACK, directory_files
from tests.support.sequences.faults import END_LOOPS
from tests.support.sequences.recordings import COMMANDS, RecordedSequence, RecordedStep, Snapshot
from tests.support.sequences.scenarios import Sequence, Step

_SIZE = (160, 48)
_OPENING = 5.0  # seconds until a console has read the logs
_LOSING = 12.0  # seconds until corosync has lost a node, and Pacemaker has begun to fence it
_CALM = 6.0  # seconds without a change before the commands run; the console makes its diagnosis in that time
_ATTEMPTS = 3


def record_sequence(sequence: Sequence, report: Callable[[str], None]) -> RecordedSequence:
    """`report` gets one line for each step."""
    steps = []
    with _watched_cluster(sequence.cluster) as stage:
        for number, step in enumerate(sequence.steps, 1):
            recorded = stage.console.during(partial(stage.run, step))
            if not any(following.overlaps for following in sequence.steps[number : number + 1]):
                stage.console.during(partial(repair, stage.practice, sequence.cluster.stack))
                recorded = replace(recorded, repaired=stage.console.during(partial(stage.snapshot, "why")))
            steps.append(recorded)
            header = " ".join(recorded.during.headers[-1].split())
            report(f"{number:2} {step.describe()}, {time.time() - recorded.began:.0f} s: {header}")
        return RecordedSequence(sequence.cluster, tuple(steps), read_observers(stage.practice))


def record_alone(cluster: Scenario, step: Step) -> RecordedSequence:
    """Record one fault on a new cluster. It is not repaired."""
    with _watched_cluster(cluster) as stage:
        return RecordedSequence(cluster, (stage.console.during(partial(stage.run, step)),), {})


def cause(practice: PracticeCluster, step: Step) -> None:
    script = step.fault.case.script
    if script:
        _on_running_nodes(practice, f"NODE={step.node}\n{script}")
    else:
        practice_clusters.inject(step.name, step.node, name=practice.name)


def repair(practice: PracticeCluster, stack: Stack) -> None:
    """End all faults, and return as soon as the cluster is complete. A fencing can interrupt an attempt."""
    names = [node.name for node in practice.nodes]
    for attempts_left in reversed(range(_ATTEMPTS)):
        try:
            _on_running_nodes(practice, END_LOOPS)
            practice_clusters.heal(name=practice.name)
            _on_running_nodes(practice, START_STACK)
            _wait_for_ring(practice)
            if stack is not Stack.PLAIN:
                running_resources(practice, names[0], names)
                inside(practice, names[0], "crm_resource --cleanup; crm_resource --wait")
        except CorotuiError, AssertionError, SyntaxError:  # the last is for the XML of a crm_mon that has failed
            if not attempts_left:
                raise
        else:
            return


def _on_running_nodes(practice: PracticeCluster, script: str) -> None:
    for node in practice.nodes:
        with suppress(CorotuiError):  # the node is off
            inside(practice, node.name, script)


def _wait_for_ring(practice: PracticeCluster) -> None:
    deadline = time.monotonic() + 60
    while not (truth := observe(practice)).is_ring_complete:
        assert time.monotonic() < deadline, truth
        time.sleep(0.5)


def _converse(command: str, directory: Path) -> Conversation:
    return record(command, directory, "--json")[1]


@dataclass(frozen=True)
class _Stage:
    practice: PracticeCluster
    console: OpenConsole
    operators: Executor
    """Runs each command in its own process."""

    def run(self, step: Step) -> RecordedStep:
        """Cause a fault, and record the commands once the cluster has reacted to it."""
        time.sleep(step.gap)
        began = time.time()
        cause(self.practice, step)
        case = step.fault.case
        time.sleep(max(case.seconds, _LOSING if case.reach is Reach.NODE else 0.0))
        if step.fault.course is not Course.INTERMITTENT:
            settled(self.practice, "", calm=_CALM, limit=4 * _CALM)
        return RecordedStep(step, began, self.snapshot(*COMMANDS))

    def snapshot(self, *commands: str) -> Snapshot:
        before = observe(self.practice)
        files = directory_files(self.practice)
        at = time.time()
        screen = self.console.text
        first_header = len(self.console.headers) - 1
        replies = self.operators.map(partial(_converse, directory=self.practice.directory), commands)
        conversations = dict(zip(commands, replies, strict=True))
        headers = tuple(self.console.headers[first_header:])
        return Snapshot(at, before, observe(self.practice), headers, screen, files, conversations)


@contextmanager
def _watched_cluster(cluster: Scenario) -> Iterator[_Stage]:
    context = multiprocessing.get_context("spawn")  # the console's reader makes a fork unsafe
    with (
        ProcessPoolExecutor(len(COMMANDS), context) as operators,
        staged_cluster(cluster) as (practice, _),
        closing(OpenConsole(str(practice.directory), _SIZE)) as console,
    ):
        assert corotui("facts", practice.directory).returncode == 0  # the console of a new directory waits for a key
        start_observers(practice)
        console.open(_OPENING)
        console.press("2")  # the header names the cause on the Ring screen, but not above the overview
        yield _Stage(practice, console, operators)
