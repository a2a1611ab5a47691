"""Traces the programs that each command runs, breaks each in turn, and collects the violations."""

import gc
import multiprocessing
import random
import socket
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import groupby

from corotui.practice import PracticeCluster
from tests.support.nodes.failover import bmc_arguments
from tests.support.sweep.invariants import Violation, violations
from tests.support.sweep.nodes import Breakage, Mode, swept_node
from tests.support.sweep.programs import NOT_SWEPT
from tests.support.sweep.runs import Run, Site, run_command


@dataclass(frozen=True)
class Trial:
    line: str
    breakage: Breakage
    nodes: tuple[str, ...]

    def __str__(self) -> str:
        where = self.nodes[0] if len(self.nodes) == 1 else "all"
        command = self.line.replace(" DIR", "").replace(" --json", "")
        return f"{command}: {self.breakage.program} {self.breakage.mode} on {where}"


Outcome = tuple[Trial, list[Violation]]


def _accepts_logins(host: str) -> bool:
    try:
        socket.create_connection((host, 22), timeout=2).close()
    except OSError:
        return False
    return True


def _words(practice: PracticeCluster) -> dict[str, Sequence[str]]:
    last = practice.nodes[-1]
    words: dict[str, Sequence[str]] = {"LAST_NODE": [f"{last.name}={last.host}"]}
    if practice.qnetd is not None:
        words["QNETD"] = [f"root@{practice.qnetd.host}"]
    if practice.shape.bmc:
        words["BMCS"] = [word for word in bmc_arguments(practice) if word != "--yes"]
    return words


@contextmanager
def open_site(practice: PracticeCluster) -> Iterator[Site]:
    began = time.time()
    nodes = {}
    with ExitStack() as stack:
        for machine in filter(None, (*practice.nodes, practice.qnetd)):
            if _accepts_logins(machine.host):
                nodes[machine.name] = nodes[machine.host] = stack.enter_context(
                    swept_node(practice, machine.name, began)
                )
        yield Site(nodes, practice.directory, began, _words(practice))


def undisturbed_runs(site: Site, lines: Sequence[str]) -> dict[str, Run]:
    """Run each command, and plan each fix that the doctor offers."""
    runs: dict[str, Run] = {}
    waiting = list(lines)
    for line in waiting:
        run = runs[line] = run_command(site, line, {})
        assert not run.crash, run.crash
        assert run.documents, f"{line}: {run.messages}"
        if line == "doctor DIR --json":
            fixable = [finding for finding in run.documents[-1]["findings"] if _has_fix(finding)]
            waiting += dict.fromkeys(f"doctor DIR --fix {finding['code']} --json" for finding in fixable)
    return runs


def _has_fix(finding: dict) -> bool:
    return any(remedy["commands"] or remedy["action"] for remedy in finding["remedies"] if not remedy["manual"])


def trials_of(runs: Mapping[str, Run], one_node: str) -> list[Trial]:
    """Return every way to break a program that a command has run, ordered by program."""
    trials = []
    for line, run in runs.items():
        for program in set().union(*run.programs.values()) - NOT_SWEPT:
            users = [node for node, programs in run.programs.items() if program in programs]
            scopes = [(one_node if one_node in users else users[0],), tuple(sorted(run.programs))]
            for nodes in dict.fromkeys(scopes):
                trials += [Trial(line, Breakage(program, mode), nodes) for mode in Mode]
    return sorted(trials, key=lambda trial: trial.breakage.program)


def sample_of(trials: Sequence[Trial], count: int, seed: int) -> list[Trial]:
    chosen = set(random.Random(seed).sample(trials, min(count, len(trials))))
    return [trial for trial in trials if trial in chosen]


def run_trial(site: Site, trial: Trial) -> Run:
    return run_command(site, trial.line, dict.fromkeys(trial.nodes, trial.breakage))


_inherited: tuple[Site, Mapping[str, Run]]


def _judge(trials: Sequence[Trial]) -> list[Outcome]:
    site, runs = _inherited
    outcomes = []
    for trial in trials:
        found = violations(runs[trial.line], run_trial(site, trial), trial.breakage, trial.nodes)
        outcomes.append((trial, list(found)))
    return outcomes


def run_trials(site: Site, runs: Mapping[str, Run], trials: Sequence[Trial], jobs: int) -> Iterator[Outcome]:
    """The trials of one program share a process, because they share most of their replies."""
    global _inherited
    _inherited = (site, runs)
    groups = [list(group) for _, group in groupby(trials, key=lambda trial: trial.breakage.program)]
    with multiprocessing.get_context("fork").Pool(jobs, initializer=gc.freeze) as pool:
        for outcomes in pool.imap_unordered(_judge, groups):
            yield from outcomes
