"""The JSON form of an incident report, and its schema. Both are derived from the dataclasses."""

from collections.abc import Sequence
from typing import Any

from corotui.cluster.json_form import json_schema, to_json_form
from corotui.diagnosis.incidents.model import Incident, IncidentReport, LinkFailures
from corotui.diagnosis.incidents.text.changes import dated_change_text
from corotui.diagnosis.incidents.text.decisions import decision_text
from corotui.diagnosis.incidents.text.incident import entry_text, headline, side_text, summary
from corotui.diagnosis.incidents.text.presentation import link_sentences
from corotui.logs.model import LogEvent, LogGap, NodeLogs
from corotui.past.statements import ClockOffset

_SECTION_KEYS = {
    "Cause": "trigger",
    "Repeated": "loop",
    "Error": "errors",
    "Machine": "activity",
    "Fencing": "fencings",
    "Twice": "overlaps",
    "Outage": "downtimes",
    "Promoted": "promotions",
    "Prevent": "prevention",
    "Unknown": "unknowns",
}


def report_document(report: IncidentReport, incidents: Sequence[Incident], selected: Incident | None) -> dict[str, Any]:
    """Return the document that `why --json` prints."""
    return {
        "since": report.since,
        "selected": next((number for number, incident in enumerate(incidents) if incident is selected), None),
        "incidents": [_incident_document(incident, report) for incident in incidents],
        "logs": to_json_form(report.nodes),
        "gaps": to_json_form(report.gaps),
        "unread": to_json_form(report.unread),
        "node_names": to_json_form(report.node_names),
        "clock_offsets": {offset.node: offset.seconds for offset in report.clock_offsets},
        "clocks": to_json_form(report.clock_offsets),
        "link_failures": [
            {**to_json_form(sentence.source), "text": sentence.text} for sentence in link_sentences(report)
        ],
    }


def _incident_document(incident: Incident, report: IncidentReport) -> dict[str, Any]:
    document: dict[str, Any] = to_json_form(incident)
    for entry, item in zip(incident.timeline, document["timeline"], strict=True):
        item["text"] = entry_text(entry, report.node_names)
    for change, item in zip(incident.changes, document["changes"], strict=True):
        item["text"] = f"{dated_change_text(change)}."
    for decision, item in zip(incident.decisions, document["decisions"], strict=True):
        item["text"] = decision_text(decision)
    for side, item in zip(incident.sides, document["sides"], strict=True):
        item["text"] = side_text(side)
    sections = {}
    for label, sentences in summary(incident, verbose=True):
        sections[label.lower()] = [sentence.text for sentence in sentences]
        if label not in _SECTION_KEYS:
            continue
        items = document[_SECTION_KEYS[label]]
        for sentence, item in zip(sentences, items if isinstance(items, list) else [items], strict=True):
            item["text"] = sentence.text
    return {"headline": headline(incident), "planned": incident.planned, "summary": sections, **document}


def schema_definitions() -> dict[str, Any]:
    """Return the JSON Schemas of the objects in the document, by name."""
    event = json_schema(LogEvent)
    incident = _with_references(json_schema(Incident), event)
    sentences = {"type": "array", "items": {"type": "string"}}
    _add(incident, headline={"type": "string"}, planned={"type": "boolean"})
    _add(incident, summary={"type": "object", "additionalProperties": sentences})
    for key in ("timeline", "changes", "decisions", "sides", *_SECTION_KEYS.values()):
        schema = incident["properties"][key]
        schema = schema.get("anyOf", [schema])[0]
        _add(schema.get("items", schema), text={"type": "string"})
    link_failures = _with_references(json_schema(LinkFailures), event)
    _add(link_failures, text={"type": "string"})
    return {
        "Incident": incident,
        "ClockOffset": _with_references(json_schema(ClockOffset), event),
        "LinkFailures": link_failures,
        "LogEvent": event,
        "NodeLogs": json_schema(NodeLogs),
        "LogGap": json_schema(LogGap),
    }


def _add(schema: dict[str, Any], **properties: object) -> None:
    schema["properties"].update(properties)
    schema["required"] += properties


def _with_references(schema: Any, event: dict[str, Any]) -> Any:  # Any: JSON
    if schema == event:
        return {"$ref": "#/$defs/LogEvent"}
    if isinstance(schema, dict):
        return {key: _with_references(value, event) for key, value in schema.items()}
    return schema
