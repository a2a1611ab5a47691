"""A failover test in progress: its record, which each step updates."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from corotui.changes.failover_test.record import FailoverRecord
from corotui.classes import dataclass
from corotui.cluster.events import Note
from corotui.engine.cycle.run import CycleContext


@dataclass
class FailoverRun:
    """The state that the cases of one test share."""

    record: FailoverRecord
    context: CycleContext
    on_record: Callable[[FailoverRecord], None]

    def update(self, **changes: Any) -> None:  # Any: the fields of FailoverRecord
        """Change the record, and write it to the journal."""
        self.record = replace(self.record, **changes)
        steps = self.context.steps
        steps.journal.update_plan(steps.run_id, self.record.to_json())
        self.on_record(self.record)

    def update_result(self, **changes: Any) -> None:  # Any: the fields of CaseResult
        """Change the result of the last case."""
        *earlier, last = self.record.results
        self.update(results=(*earlier, replace(last, **changes)))

    def note(self, text: str, *, is_warning: bool = False) -> None:
        self.context.steps.report(Note(text=text, is_warning=is_warning))
