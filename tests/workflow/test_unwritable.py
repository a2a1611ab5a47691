"""The workflow in a cluster directory that cannot be written."""

import pytest

from corotui.cluster.events import Event, StepChanged
from corotui.directory.directory import Directory
from corotui.engine.record.journal import COMMIT
from corotui.errors import CorotuiError, known_errors
from corotui.workflow.workflow import Workflow
from tests.support.open_workflow import opened, planned_setup, recovered, rolled_out
from tests.support.rollout.machines import Machine
from tests.support.unwritable import set_writable


async def test_rollout_is_recoverable_if_directory_becomes_unwritable_during_commit(
    workflow: Workflow, directory: Directory, machines: dict[str, Machine]
) -> None:
    def forbid_writing(event: Event) -> None:
        if isinstance(event, StepChanged) and event.step == COMMIT:
            set_writable(directory.path, writable=False)

    workflow.subscribe(lambda state: None, forbid_writing)
    try:
        with pytest.raises((CorotuiError, ExceptionGroup)) as raised:
            await rolled_out(workflow)
        assert all("`corotui recover`" in error.next_step for error in known_errors(raised.value))
        await workflow.close()
        reader = opened(directory, machines)
        await planned_setup(reader)
        await reader.status.query()
        assert reader.state.interrupted
        await reader.close()
    finally:
        set_writable(directory.path, writable=True)
    later = opened(directory, machines)
    await recovered(later)
    assert later.state.outcome.healthy
