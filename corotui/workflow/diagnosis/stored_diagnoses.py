"""Adds what the monitor has diagnosed at the time to the incidents from the logs."""

import asyncio
from collections.abc import Sequence

from corotui.diagnosis.doctor.assess.stored.for_incidents import with_kept_causes
from corotui.diagnosis.incidents.model import CLOCK_ERROR, IncidentReport
from corotui.directory.directory import Directory
from corotui.monitor.history.store import latest_events
from corotui.monitor.model import RingEvent


async def with_diagnoses(report: IncidentReport, directory: Directory, shown: Sequence[RingEvent]) -> IncidentReport:
    """Return the report with what was diagnosed during its incidents. `shown` are the running monitor's events."""
    starts = [*(item.start for item in report.incidents), *(item.first for item in report.link_failures)]
    if not starts:
        return report
    stored = await asyncio.to_thread(latest_events, directory, min(starts) - CLOCK_ERROR)
    return with_kept_causes(report, (*stored, *shown))
