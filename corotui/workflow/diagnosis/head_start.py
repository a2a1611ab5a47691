"""Sends the doctor's first queries before its checks are loaded. On a healthy cluster, both take about as long."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from corotui.conf.options import all_options
from corotui.diagnosis.doctor.collect.gather import early_evidence
from corotui.logs.messages.explain import explain_line
from corotui.workflow.workflow import Workflow


@asynccontextmanager
async def head_start(workflow: Workflow) -> AsyncIterator[None]:
    """Let the first diagnosis within this context use queries that are already under way."""
    state = workflow.state
    async with early_evidence(await workflow.shells.opening(), state.cluster, state.conf) as started:
        await workflow.import_part("diagnosis.doctor")
        await asyncio.to_thread(_load_tables)
        workflow.doctor.examiner.started = started
        yield


def _load_tables() -> None:
    all_options()
    explain_line("")
