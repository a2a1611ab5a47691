"""Lets a test run its own commands on a simulated cluster, and interfere with them in ways that no scenario has."""

import math
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

import pytest

from corotui.cli.output import Output
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal, RunState, interrupted_rollout
from corotui.stack.pacemaker.cib_xml import CibCopy
from tests.support.cibs import primitive
from tests.support.fake_shell import Reply
from tests.support.simulation.controller import Controller
from tests.support.simulation.disturbances import COLLEAGUES_CONSTRAINT, disturb
from tests.support.simulation.layouts import LAYOUTS, Layout, start_cluster
from tests.support.simulation.programs import Job, Step, run_on_member
from tests.support.simulation.queries import Queries
from tests.support.simulation.workstation import Invocation

KILLED = None
"""The exit code of a command that was killed."""
_MONITOR = '<operations><op id="db-monitor" name="monitor" interval="10s"/></operations>'
SINGLE = Layout(primitive("db", inner=_MONITOR), services={"db": {"db": "started"}}, movable="db")
_CIB_TOOLS = ("cibadmin", "crm_attribute", "crm_resource")


class Driver:
    def __init__(self, folder: Path, patch: pytest.MonkeyPatch, layout: Layout | str) -> None:
        self.layout = LAYOUTS[layout] if isinstance(layout, str) else layout
        self.workstation = start_cluster(self.layout, folder)
        self.cluster = self.workstation.cluster
        self.directory = Directory(self.workstation.directory)
        self.calls: list[tuple[str, str]] = []
        """The node and the words of each call that was meant to change a daemon."""
        self.cib_tool: Callable[..., Step] | None = None
        """Replaces the tools that change the CIB. It gets the real tool, followed by the arguments."""
        self._patch = patch
        self._hooks: list[tuple[dict, Callable[[], object]]] = []
        self.workstation.on_point = lambda node, name: self._fire({"request": name, "node": node})
        self._watch_calls()
        self._watch_documents()

    def _watch_calls(self) -> None:
        carry_out = Job._call

        def call(job: Job, program: str, *words: str) -> Step:
            self.calls.append((job._node.name, " ".join(map(str, (program, *words)))))
            if program in _CIB_TOOLS and self.cib_tool is not None:
                return self.cib_tool(partial(carry_out, job, program), *words)
            return carry_out(job, program, *words)

        self._patch.setattr(Job, "_call", call)

    def _watch_documents(self) -> None:
        write = Output.document

        def document(out: Output, value: Mapping[str, object]) -> None:
            write(out, value)
            self._fire(value)

        self._patch.setattr(Output, "document", document)

    def _fire(self, moment: Mapping[str, object]) -> None:
        for fields, action in list(self._hooks):
            if fields.items() <= moment.items():
                self._hooks.remove((fields, action))
                action()

    def at(self, action: Callable[[], object] | str, **fields: object) -> None:
        """Act once in the next command: at a `request` to a `node`, or at the first JSON event with these fields.

        A string names a disturbance.
        """
        self._hooks.append((fields, partial(self.disturb, action) if isinstance(action, str) else action))

    def disturb(self, name: str) -> None:
        """Cause a disturbance such as "killed" or "node-dies:node2"."""
        disturb(self.workstation, self.layout, *name.split(":"))

    def break_query(self, name: str) -> None:
        self._patch.setattr(Queries, name, lambda *_: Reply(exit_code=1))

    def break_all_queries(self) -> None:
        self.workstation.queries_fail_until = math.inf

    def stall_operations(self) -> None:
        """From now on, Pacemaker schedules operations such as probes, but runs none."""
        self._patch.setattr(Controller, "_begin_operation", lambda *_: None)

    def as_colleague(self, *words: str) -> None:
        """Run one of Pacemaker's tools without recording the call."""
        run_on_member(self.cluster, *words)
        self.calls.pop()

    def place_service(self, node: str) -> None:
        """Move the first service without leaving a constraint or a recorded call."""
        self.disturb(f"colleague-moves:{node}")
        self.calls.pop()
        self.settle()
        self.cluster.cib.remove_constraints(COLLEAGUES_CONSTRAINT)

    def settle(self) -> None:
        self.cluster.clock.advance(30)

    def run(self, *words: str, code: int | None = 0, accepts: bool = False) -> dict:
        """Run a command, and return its outcome. Fails after another exit code, or if a hook was not reached."""
        result = self.workstation.run(*words, accepts=accepts)
        trace = "\n".join(f"{at:7.1f}  {text}" for at, text in self.cluster.trace[-60:])
        assert not result.crash, result.crash
        assert (result.code, result.is_endless, self._hooks) == (code, False, []), trace
        return result.outcome

    def accept(self, line: str, code: int | None = 0) -> dict:
        """Run a command with --yes and the flags that its plan needs."""
        return self.run(*line.split(), "--yes", code=code, accepts=True)

    def plan(self, *words: str, code: int = 0) -> dict:
        self.run(*words, "--dry-run", code=code)
        return next(document for document in self.last.documents if "refusals" in document)

    def refusal_codes(self, *words: str) -> list[str]:
        return [refusal["code"] for refusal in self.plan(*words, code=4)["refusals"]]

    @property
    def last(self) -> Invocation:
        return self.workstation.invocations[-1]

    def events(self, kind: str) -> list[dict]:
        return [document for document in self.last.documents if document.get("event") == kind]

    def steps(self, state: str) -> list[str]:
        """Return the steps of the last command that have reached this state."""
        return [event["step"] for event in self.events("step-changed") if event["state"] == state]

    def nodes_that_ran(self, line: str) -> list[str]:
        return [node for node, called in self.calls if called == line]

    @property
    def cib_changes(self) -> list[str]:
        return [line for _, line in self.calls if line.startswith(_CIB_TOOLS)]

    @property
    def cib(self) -> CibCopy:
        return CibCopy(self.cluster.cib.xml().encode())

    @property
    def is_in_maintenance(self) -> bool:
        return self.cluster.cib.option("maintenance-mode") == "true"

    @property
    def standbys(self) -> list[str]:
        nodes = self.cluster.cib.nodes
        return [name for name, node in nodes.items() if (node.permanent | node.transient).get("standby") == "on"]

    @property
    def boots(self) -> list[int]:
        return [self.cluster.nodes[name].boots for name in self.layout.names]

    @property
    def is_interrupted(self) -> bool:
        return bool(interrupted_rollout(self.directory))

    @property
    def last_state(self) -> RunState:
        with Journal(self.directory) as journal:
            return journal.runs(1)[0].state


Start = Callable[[Layout | str], Driver]
