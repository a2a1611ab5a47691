"""Runs a scenario of the simulation on practice nodes."""

import asyncio
import json
import multiprocessing
import os
import shutil
import signal
import sys
import time
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any

from corotui.cli import gate
from corotui.cli import main as cli
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import ChangePlan, all_overrides, approve
from corotui.engine.approve.overrides import Overrides
from corotui.engine.record.journal import Journal, RunSubject
from corotui.ssh.commands import CommandShell
from corotui.ssh.remote import RemoteShell
from corotui.ssh.shell import CommandResult
from tests.support.nodes.layout_testbed import LayoutTestbed
from tests.support.nodes.ring_setup import CONF, inside
from tests.support.simulation.connection import words_of
from tests.support.simulation.disturbances import OF_NODES
from tests.support.simulation.layouts import LAYOUTS
from tests.support.simulation.scenarios import BETWEEN, RECOVERIES, Disturbance, Scenario
from tests.support.simulation.workstation import TIME_LIMIT, Invocation

_BLOCKING = ("stop-pacemaker", "start-pacemaker")
"""The requests whose effect begins long before their reply."""


def _accept(plan: ChangePlan, overrides: Overrides, *, prompted: bool) -> object:
    if not plan.impact.is_unknown:
        overrides |= all_overrides(plan)
    return approve(plan, overrides, prompted=prompted)


class PracticeRun:
    """The operator acts like that of `ScenarioRun`. Each command is a child process whose requests are tapped."""

    def __init__(self, testbed: LayoutTestbed, scenario: Scenario, folder: Path) -> None:
        self.invocations: list[Invocation] = []
        self._testbed = testbed
        self._scenario = scenario
        self._folder = folder
        self._directory = shutil.copytree(testbed.practice.directory, folder / "db")
        (self._directory / "corosync.conf").write_text(inside(testbed.practice, "node1", f"cat {CONF}") + "\n")
        self._points = folder / "points"
        self._points.touch()

    @property
    def struck(self) -> list[Disturbance]:
        points = self._points.read_text().splitlines()
        return [item for item in self._scenario.disturbances if str(item) in points]

    def run(self, line: str) -> None:
        scenario = self._scenario
        self._invoke(*line.split())
        if self._is_unfinished():
            for disturbance in scenario.disturbances:
                if disturbance.moment == BETWEEN:
                    self._disturb(disturbance)
                    time.sleep(30)
            self._invoke("recover", *RECOVERIES[scenario.recovery])
        if self._is_unfinished():
            self._testbed.repair({item.node for item in self.struck if item.kind in OF_NODES})
            time.sleep(30)
            for recovery in dict.fromkeys((scenario.recovery, *RECOVERIES)):
                if self._is_unfinished():
                    self._invoke("recover", *RECOVERIES[recovery])
        for at, _, _, task, _ in self._testbed.operations():
            if task in ("crash", "fence"):  # Pacemaker is idle until a monitor runs or the node returns
                time.sleep(max(0, float(at) + 30 - time.time()))
        self._testbed.settle()

    def _is_unfinished(self) -> bool:
        for subject in RunSubject:
            with Journal(Directory(self._directory), subject) as journal:
                if journal.unfinished_run() is not None:
                    return True
        return False

    def _invoke(self, *words: str) -> None:
        invocation = Invocation((*words, "--yes"), time.time())
        self.invocations.append(invocation)
        output = self._folder / f"{len(self.invocations)}.jsonl"
        child = multiprocessing.get_context("fork").Process(target=self._run_tapped, args=(invocation.words, output))
        child.start()
        child.join(TIME_LIMIT)
        child.kill()
        child.join()
        invocation.ended = time.time()
        if child.exitcode >= 0:
            invocation.code = child.exitcode
            invocation.documents = [json.loads(line) for line in output.read_text().splitlines()]
        if self._is_unfinished():
            time.sleep(self._scenario.pause)

    def _run_tapped(self, words: tuple[str, ...], output: Path) -> None:
        async def run(shell: RemoteShell, command: str, **options: Any) -> CommandResult:
            name = words_of(command, options.get("stdin"))[0]
            if "request-fails" in self._pass_point(name):
                command = "echo Cannot allocate memory >&2; false"
            reply = CommandShell.run(shell, command, **options)
            if name in _BLOCKING:
                asyncio.get_running_loop().call_later(1.0, self._pass_point, f"after-{name}")
                return await reply
            result = await reply
            if "ssh-lost" in self._pass_point(f"after-{name}"):
                await CommandShell.run(shell, "true")  # the reply is lost with its connection
            return result

        RemoteShell.run = run
        gate.approve = _accept
        os.chdir(self._directory)
        with output.open("w") as out, output.with_suffix(".log").open("w", buffering=1) as err:
            with redirect_stdout(out), redirect_stderr(err):
                code = cli.main([*words, "--json"])
            sys.exit(code)

    def _note(self, line: str) -> None:
        with self._points.open("a") as points:
            points.write(f"{line}\n")

    def _pass_point(self, name: str) -> list[str]:
        """Return the kinds of the disturbances that have struck at this point."""
        self._note(name)
        moment = f"{name}#{self._points.read_text().splitlines().count(name)}"
        due = [item for item in self._scenario.disturbances if item.moment == moment]
        for disturbance in due:
            self._disturb(disturbance)
        return [item.kind for item in due]

    def _disturb(self, disturbance: Disturbance) -> None:
        self._note(str(disturbance))
        if disturbance.kind == "killed":
            os.kill(os.getpid(), signal.SIGKILL)
        elif disturbance.kind != "request-fails":
            self._testbed.disturb(LAYOUTS[self._scenario.layout], disturbance.kind, disturbance.node)
