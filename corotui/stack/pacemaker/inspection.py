"""Queries what only the details of a service or node need: scores, node attributes, operations and their errors."""

import asyncio
import time

from corotui.cluster.gaps import Topic
from corotui.cluster.limits import MAX_NAME, bounded_lines
from corotui.logs.errors.failure_logs import resource_errors
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.resource_config import AgentAction, ResourceConfig
from corotui.stack.pacemaker.scheduler import ask_scheduler
from corotui.stack.pacemaker.scheduler_output import Inspection, SchedulerOutput

_ERRORS = FramedScript('shift\nsection lines resource_log "$@"\n', name="action-errors", topic=Topic.LOGS)
_MAX_ERRORS = 3  # lines for each failed action


async def fetch_errors(shell: Shell, failure: AgentAction, config: ResourceConfig) -> tuple[str, ...] | None:
    """Return the logged lines that best explain a failed action on this node, or None if the log cannot be read.

    Raises the errors of `FramedScript.run`.
    """
    since, until = (f"{moment:.0f}" for moment in failure.log_period)
    sections = await _ERRORS.run(shell, since, until, failure.resource, *config.log_arguments)
    section = sections.get("lines", MISSING_SECTION)
    if not section.is_complete:
        return None
    quotes = resource_errors(bounded_lines(section.text), is_unit=bool(config.unit))
    return tuple(quote.text for quote in quotes if quote.text != failure.reason)[:_MAX_ERRORS]


async def inspect_pacemaker(shell: Shell) -> Inspection:
    """Run the scheduler on a copy of the node's CIB. Changes nothing. Raises the errors of `fetch_cib`."""
    taken_at = time.time()
    cib = await fetch_cib(shell, live_only=True)
    scheduler = await ask_scheduler(shell, cib)
    return await asyncio.to_thread(make_inspection, cib, scheduler, taken_at)


def make_inspection(cib: CibCopy, scheduler: SchedulerOutput, taken_at: float) -> Inspection:
    """Return the inspection of a CIB."""
    attributes = {node: dict(values) for node, values in cib.config.attributes.items()}
    for attribute in cib.history.attributes:
        if attribute.is_from_agent:
            attributes.setdefault(attribute.node, {})[attribute.name[:MAX_NAME]] = attribute.value[:MAX_NAME]
    return Inspection(taken_at, scheduler, cib.operations, attributes)
