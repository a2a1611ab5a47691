"""Lets Pacemaker's scheduler simulate each failure. Changes nothing."""

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from xml.etree import ElementTree as ET

from corotui.cluster.events import EventSink, Note
from corotui.cluster.phrasing import format_count, format_duration
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.model import Component, SingleFailure
from corotui.diagnosis.review.outcomes import scenario_of
from corotui.errors import CorotuiError
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import Simulation, simulate

PROGRESS_INTERVAL = 5.0
"""Seconds between two progress messages. A small cluster is simulated before the first one."""


def remote_node_failures(evidence: ReviewEvidence) -> tuple[SingleFailure, ...]:
    """Return the failure of each remote node. These nodes have no votes. Pure."""
    if not evidence.ring.quorate:
        return ()
    members = evidence.ring.members
    return tuple(SingleFailure(Component.NODE, name, (name,), members) for name in evidence.remote_nodes)


async def simulate_failures(
    workers: Sequence[Shell],
    evidence: ReviewEvidence,
    failures: Sequence[SingleFailure],
    cib: CibCopy | None,
    report: EventSink,
) -> dict[SingleFailure, Simulation | None]:
    """Return Pacemaker's reaction to each failure, or None if it was not simulated. Each worker runs one at a time."""
    scenarios = {failure: scenario_of(evidence, failure) for failure in failures}
    waiting = [scenario for scenario in dict.fromkeys(scenarios.values()) if scenario is not None]
    total = len(waiting)
    results: dict[Scenario | None, Simulation] = {}

    async def work(shell: Shell, copy: CibCopy) -> None:
        while waiting:
            scenario = waiting.pop(0)
            with suppress(CorotuiError):  # the review reports a missing simulation as unknown
                results[scenario] = await simulate(shell, _with_surviving_dc(copy, scenario), scenario)

    async def show_progress() -> None:
        began = time.monotonic()
        resources = format_count(len(evidence.resources), "resource")
        while True:
            await asyncio.sleep(PROGRESS_INTERVAL)
            elapsed = format_duration(round(time.monotonic() - began))
            report(Note(text=f"Simulated {len(results)} of {total} failures with {resources} ({elapsed} elapsed)."))

    if cib is not None:
        async with asyncio.TaskGroup() as group:
            progress = group.create_task(show_progress())
            await asyncio.gather(*(work(shell, cib) for shell in workers))
            progress.cancel()
    return {failure: results.get(scenario) for failure, scenario in scenarios.items()}


def _with_surviving_dc(cib: CibCopy, scenario: Scenario) -> CibCopy:
    """Return the CIB after the survivors have elected a DC, if a rule depends on that."""
    if b"#is_dc" not in cib.xml:
        return cib
    root = cib.new_tree()
    survivors = set(cib.history.online) - set(scenario.failing)
    ids = [state.get("id", "") for state in root.iterfind("status/node_state") if state.get("uname") in survivors]
    if ids and root.get("dc-uuid") not in ids:
        root.set("dc-uuid", ids[0])
    return CibCopy(ET.tostring(root))
