"""The JSON Schemas of `--json` output: those written in schemas.json, and those derived from dataclasses."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from corotui.cli.output import VERSION
from corotui.facts.pmxcfs import Pmxcfs
from corotui.fencing.matrix import PowerCell
from corotui.incidents.json_form import schema_definitions
from corotui.ring.json_form import json_schema
from corotui.ring.model import DeviceView, NodeView, event_schema


def load_schemas() -> dict[str, Any]:  # Any: JSON
    """Return the JSON Schemas of all --json output.

    "verbs" lists the JSON documents that each command prints, "documents" holds the schema of each document, and
    "$defs" holds the shared definitions.
    """
    known: dict[str, Any] = json.loads(Path(__file__).with_name("schemas.json").read_text(encoding="utf-8"))
    known["$defs"]["NodeView"] = json_schema(NodeView)
    known["$defs"]["DeviceView"] = json_schema(DeviceView)
    known["$defs"]["Pmxcfs"] = json_schema(Pmxcfs)
    known["$defs"]["PowerCell"] = json_schema(PowerCell)
    known["$defs"]["RingEvent"] = event_schema()
    known["$defs"].update(schema_definitions())
    known["documents"]["change"] = _change_document()
    return known


def _change_document() -> dict[str, Any]:
    """Return the schema of the line that `watch --json` prints for an event."""
    event = event_schema()
    properties = {"schema": {"const": VERSION}, "event": {"const": "change"}, **event["properties"]}
    return {**event, "properties": properties, "required": list(properties)}
