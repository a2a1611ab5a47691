"""Collects the contents of a diagnostic report."""

from collections.abc import Iterator, Sequence

from corotui import __version__
from corotui.cluster.events import ProgressState
from corotui.diagnosis.doctor.report import Bundle, PastChange
from corotui.diagnosis.incidents.model import Incident, LoggedChange
from corotui.directory.directory import Directory
from corotui.engine.record.generations import GenerationStore, describe_changes
from corotui.engine.record.journal import Journal
from corotui.monitor.events.masking import masked_events
from corotui.monitor.history.store import latest_events
from corotui.workflow.state import WorkflowState

_MAX_CHANGES = 50
"""The maximum number of rollouts in a diagnostic report. The same limit applies to configurations."""
_MAX_INCIDENTS = 30
"""The maximum number of incidents in a report."""
_MAX_EVENTS = 500
"""The maximum number of cluster events in a report."""
_EVENT_PERIOD = 7 * 86400
"""The maximum age of the cluster events in a report, in seconds."""


def make_bundle(
    state: WorkflowState,
    directory: Directory,
    now: float,
    incidents: Sequence[Incident] = (),
    changes: Sequence[LoggedChange] = (),
) -> Bundle:
    """Return the diagnostic report built from the findings and evidence in `state`. `now` is in Unix seconds."""
    return Bundle(
        cluster=state.cluster,
        nodes=state.evidence,
        conf=state.conf,
        made_at=now,
        made_by=__version__,
        history=tuple(sorted(_past_changes(state, directory, now), key=lambda change: -change.at)),
        incidents=tuple(incidents[-_MAX_INCIDENTS:]),
        changes=tuple(changes[-_MAX_EVENTS:]),
        review=state.review,
    )


def _past_changes(state: WorkflowState, directory: Directory, now: float) -> Iterator[PastChange]:
    """Yield recent cluster events, rollouts with their failed steps, and the changes in each corosync.conf."""
    events = latest_events(directory, now - _EVENT_PERIOD)[-_MAX_EVENTS:]
    for event in masked_events(events, state.evidence):  # earlier releases have stored them with their values
        yield PastChange(event.at, event.text, (event.detail,) if event.detail else ())
    with Journal(directory) as journal:
        for run in journal.runs(_MAX_CHANGES):
            failed = (entry for entry in journal.entries(run.id) if entry.state is ProgressState.FAILED)
            details = tuple(f"{entry.step} failed on {entry.node or 'all nodes'}: {entry.detail}" for entry in failed)
            yield PastChange(run.began, f"{run.title}: {run.state.value}", details)
        store = GenerationStore(directory, journal)
        generations = store.all()[-_MAX_CHANGES:]
        changes = describe_changes([store.read_conf(generation.number) for generation in generations])
    for generation, change in zip(generations, changes, strict=True):
        yield PastChange(generation.at, f"corosync.conf, generation {generation.number}: {change}")
