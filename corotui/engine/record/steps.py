"""Journals and reports the steps of a change."""

from collections.abc import Awaitable, Callable, Collection, Sequence

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, ProgressState, StepChanged, ignore_event
from corotui.engine.record.journal import (
    Journal,
)
from corotui.errors import CorotuiError
from corotui.ssh.fanout import NodeResults, Shells, on_each


@dataclass
class JournaledRun:
    """Runs steps on nodes, and journals and reports their progress."""

    shells: Shells
    journal: Journal
    run_id: int = 0
    """The ID of the run in the journal."""
    report: EventSink = ignore_event

    def report_step(
        self,
        step: str,
        state: ProgressState,
        nodes: Sequence[str] = (),
        detail: str = "",
        limit: float | None = None,
    ) -> None:
        """Journal and report a step's new state, for the given nodes or for the step as a whole."""
        self._on_step(step, state)
        self.journal.add_entries(self.run_id, step, state, nodes or ("",), detail)
        for name in nodes or (None,):
            self.report(StepChanged(step=step, state=state, node=name, detail=detail, limit=limit))

    def _on_step(self, step: str, state: ProgressState) -> None:
        """Hook that is called before a step is written to the journal."""

    async def on_nodes(
        self, step: str, nodes: Collection[str], operation: Callable[[str], Awaitable[str]], limit: float | None = None
    ) -> NodeResults[str]:
        """Run part of a step on these nodes in parallel. The operation returns a detail to display, or ""."""
        if nodes:
            self.report_step(step, ProgressState.RUNNING, tuple(nodes), limit=limit)

        async def reported(name: str) -> str:
            try:
                detail = await operation(name)
            except CorotuiError as error:
                self.report_step(step, ProgressState.FAILED, [name], error.what)
                raise
            self.report_step(step, ProgressState.DONE, [name], detail)
            return detail

        return await on_each(nodes, reported)
