"""The document that `why --json` prints: the report, why one incident is explained, and the present state."""

from collections.abc import Sequence
from typing import Any

from corotui.diagnosis.incidents.model import Incident
from corotui.diagnosis.incidents.present import Present, incident_of
from corotui.diagnosis.incidents.selection import Selection
from corotui.views.incidents.json_form import report_document


def selection_document(selection: Selection) -> dict[str, Any]:  # Any: JSON
    incidents = selection.report.incidents
    present = selection.present
    return {
        **report_document(selection.report, incidents, selection.incident),
        "selected_by": None if selection.incident is None else selection.reason.value,
        "present": None if present is None else _present_document(present, incidents),
    }


def _present_document(present: Present, incidents: Sequence[Incident]) -> dict[str, object]:
    positions = {id(incident): position for position, incident in enumerate(incidents)}
    problems = [
        {"kind": problem.kind, "text": problem.text, "incident": positions.get(id(incident_of(problem, incidents)))}
        for problem in present.problems
    ]
    return {"at": present.at, "state": present.state, "text": present.summary, "problems": problems}
