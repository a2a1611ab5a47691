"""An operator who knows nothing, and only does what the doctor's next step says."""

import json
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from corotui.cli import exit_codes
from corotui.practice import PracticeCluster, execute

_FLAGS = {"pacemaker": ("--allow-pacemaker",), "reset": ("--allow-reset",), "quorum": ("--allow-quorum-loss",)}
_FINDINGS = ("data-loss", "declared-dead", "outcome-unknown")
_STEP_LIMIT = 600


@dataclass
class Step:
    """What the operator has done, and the risks that were announced for it."""

    at: float
    code: str
    title: str
    node: str | None
    risks: list[str] = field(default_factory=list)
    error: str = ""


@dataclass
class Operator:
    """`do_physical_work` gets a manual step. It returns False if that step is impossible."""

    practice: PracticeCluster
    do_physical_work: Callable[[dict], bool]
    before_step: Callable[[], None] = lambda: None
    transcript: Path | None = None
    steps: list[Step] = field(default_factory=list)
    report: dict = field(default_factory=dict)

    def follow(self, limit: float) -> bool:
        """Take the next step until there is none. Return True if the cluster is healthy within `limit` seconds."""
        deadline = time.monotonic() + limit
        while time.monotonic() < deadline:
            self.report = json.loads(self._corotui("doctor", "--json").stdout.splitlines()[-1])
            step = self.report["next_step"]
            self._note(f"{self.report['outage']} -> {step and (step.get('wait_for') or step['remedies'][0]['title'])}")
            self._note("".join(f"\n    {item['code']}: {item['what']}" for item in self.report["findings"]))
            if step is None and self.report["health"]["state"] == "healthy":
                return True
            if step is None or "wait_for" in step:
                time.sleep(3)
            else:
                self.before_step()
                self._take(step)
        return False

    def _take(self, offered: dict) -> None:
        remedy = offered["remedies"][0]
        step = Step(time.time(), offered["code"], remedy["title"], offered["node"])
        self.steps.append(step)
        if offered["automatic"]:
            self._fix("next", step)
        elif offered["has_alternative"] and remedy["kind"] == "decision" and not remedy["manual"]:
            self._fix(offered["code"], step)
        elif remedy["commands"]:
            for line in remedy["commands"]:
                done = execute(self.practice.name, remedy["node"], ["bash", "-c", line], timeout=_STEP_LIMIT)
                self._note(f"# {line}\n{done.stdout.decode()}{done.stderr.decode()}")
                step.error += done.stderr.decode()[-300:] if done.returncode else ""
        elif self.do_physical_work(offered):
            step.risks += ["reset"] * (remedy["risk"] != "none")
        elif remedy["pacemaker_subject"] and not offered["has_alternative"]:  # its cause is gone by now
            done = self._corotui("cleanup", remedy["pacemaker_subject"], "--yes", "--allow-harmless")
            self._note(f"cleanup: {done.stdout}{done.stderr}")
            step.error = done.stderr[-300:] if done.returncode else ""
        elif offered["has_alternative"]:
            step.title = offered["remedies"][-1]["title"]
            self._fix(offered["code"], step)
        else:
            step.error = "the operator cannot take this step"
            time.sleep(3)

    def _fix(self, code: str, step: Step) -> None:
        """Read each refusal, and accept the risks that it names."""
        flags: list[str] = []
        while True:
            done = self._corotui("doctor", "--fix", code, "--yes", "--json", *flags)
            self._note(f"--fix {code} {flags}: {done.returncode}\n{done.stderr}")
            documents = list(map(json.loads, done.stdout.splitlines()))
            refusals = [name for document in documents for name in document.get("codes", ())]
            new = [name for name in refusals if name not in step.risks and name in (*_FLAGS, *_FINDINGS)]
            if done.returncode != exit_codes.REFUSED or not new:
                step.error = " ".join(document["what"] for document in documents if "exit_code" in document)
                return
            step.risks += new
            flags += [word for name in new for word in _FLAGS.get(name, ("--allow-finding", name))]

    def _corotui(self, command: str, *words: str) -> subprocess.CompletedProcess[str]:
        line = [sys.executable, "-m", "corotui", command, str(self.practice.directory), *words]
        return subprocess.run(line, capture_output=True, text=True, check=False, timeout=_STEP_LIMIT)

    def _note(self, text: str) -> None:
        if self.transcript is not None:
            with self.transcript.open("a") as file:
                print(time.strftime("%H:%M:%S"), text, file=file)
