"""Test doubles for the functions through which a workflow reaches the nodes."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.model import Cluster, Node
from corotui.diagnosis.doctor.case import Case
from corotui.diagnosis.doctor.collect.context import build_context
from corotui.diagnosis.doctor.examine import Examination
from corotui.errors import NodeUnreachableError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView
from corotui.setup.network.probing.observations import EndObservation, EndState, Observations, ProbePath
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.prompts import Prompter
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts
from tests.support.fake_shell import FakeShell, Reply


class FakeConnections:
    """Connections that open immediately, to `shells` or to shells with empty output. Also acts as its own factory."""

    def __init__(self, shells: Mapping[str, Shell] | None = None, *, down: Iterable[str] = ()) -> None:
        self.shells = shells
        self.down = frozenset(down)
        """Names of the unreachable nodes."""
        self.made = 0
        """The number of times that the factory was called."""
        self.known: set[str] = set()
        """Names of the nodes that the connections were created for."""
        self.report: EventSink = ignore_event
        """The event sink that the workflow passed in."""

    def __call__(
        self, cluster: Cluster, *, known_hosts: Path, prompter: Prompter, report: EventSink, former_hosts: object = None
    ) -> FakeConnections:
        self.made += 1
        self.known |= {node.name for node in cluster.nodes}
        self.report = report
        if self.shells is None:
            self.shells = {node.name: FakeShell(lambda request: Reply(), node.name) for node in cluster.nodes}
        return self

    async def shell(self, name: str) -> Shell:
        assert self.shells is not None
        assert name in self.known, f"the connections were not made for {name}"
        if name in self.down:
            raise NodeUnreachableError("no route", node=name, stage="connect")
        return self.shells[name]

    def current_shell(self, name: str) -> Shell | NodeUnreachableError:
        assert self.shells is not None
        return NodeUnreachableError("no route", node=name, stage="connect") if name in self.down else self.shells[name]

    async def use_nodes(self, nodes: Iterable[Node]) -> None:
        self.known |= {node.name for node in nodes}

    async def close(self) -> None:
        return None


def gatherer(facts_of: Callable[[str], NodeFacts]) -> Callable[..., Awaitable[NodeResults[NodeFacts]]]:
    """Return a replacement for `gather_all` that queries no nodes."""

    async def gather(shells: Shells, *, names: Sequence[str]) -> NodeResults[NodeFacts]:
        return NodeResults({**shells.errors, **{name: facts_of(name) for name in shells.ok}})

    return gather


async def probe_without_tools(shells: Shells, paths: Sequence[ProbePath], *_: object, **__: object) -> Observations:
    """Replace `observe` for fake nodes, which have neither Python nor Perl. Their links stay untested."""
    ends = [EndObservation(end.node, path.link, path.port, EndState.FAILED) for path in paths for end in path.ends]
    return Observations(tuple(paths), tuple(ends), ())


_TARGETS = {
    "connect": "corotui.workflow.node_shells.Connections",
    "gather_facts": "corotui.workflow.setup.nodes.gather_all",
    "probe": "corotui.workflow.setup.nodes.observe",
    "examine": "corotui.workflow.diagnosis.examiner.examine",
    "examine_briefly": "corotui.workflow.diagnosis.doctor.examine",
    "install_from_source": "corotui.workflow.setup.builds.install",
}
"""The import path of each dependency that can be replaced."""
_replaced = pytest.MonkeyPatch()


def use(**doubles: object) -> None:
    """Replace dependencies of every workflow with test doubles until the test ends."""
    for name, double in doubles.items():
        _replaced.setattr(_TARGETS[name], _with_case(double) if name == "examine" else double)
    if "examine" in doubles:  # the queries that are sent ahead are a part of the examination
        _replaced.setattr("corotui.workflow.diagnosis.head_start.early_evidence", lambda *_: nullcontext({}))


def _with_case(examine: Callable[..., Awaitable[Examination]]) -> Callable[..., Awaitable[Examination]]:
    """Let a double return only findings. They replace the results of the checks, on a healthy cluster."""

    async def examine_case(shells: Shells, **options: object) -> Examination:
        found = await examine(shells, **options)
        _replaced.setattr("corotui.diagnosis.doctor.diagnose.run_checks", lambda _: list(found.findings))
        names = tuple(node.name for node in options["cluster"].nodes)
        views = [NodeView(name, True, 0.0, running=True, quorate=True, members=names) for name in names]
        ring = merge_views(views, ExpectedRing(names))
        _replaced.setattr("corotui.diagnosis.doctor.diagnose.diagnosed_ring", lambda *_: ring)
        return replace(found, case=Case(build_context(options["cluster"], (), None)))

    return examine_case


def restore_dependencies() -> None:
    """Restore the real dependencies."""
    _replaced.undo()
