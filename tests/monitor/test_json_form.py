"""The JSON, schema and history forms of a node view all follow from its dataclass."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from itertools import count
from pathlib import Path
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

import pytest

from corotui.classes import dataclass
from corotui.cli.commands.schema import command_schema
from corotui.cluster.json_form import TRANSIENT, json_schema
from corotui.directory.directory import Directory
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history import store
from corotui.monitor.history.store import HistoryEntry, RingHistory, Watched, make_sample, views_of
from corotui.monitor.model import ErrorReason, NodeView, Ring

_numbers = count(1)


@dataclass(frozen=True, slots=True)
class ExtendedView(NodeView):
    """A view with one more field."""

    config_version: int | None = None
    """The running totem.config_version."""


def example(hint: Any) -> Any:
    """Return a value of the type in which no stored field has its default, and no two numbers are equal."""
    if get_origin(hint) is UnionType:
        return example(get_args(hint)[0])
    if get_origin(hint) is tuple:
        return (example(get_args(hint)[0]), example(get_args(hint)[0]))
    if get_origin(hint) is Mapping:
        return {example(get_args(hint)[0]): example(get_args(hint)[1])}
    if is_dataclass(hint):
        hints = get_type_hints(hint)
        values = {}
        for field in fields(hint):
            if field.metadata != TRANSIENT:
                is_flag = isinstance(field.default, bool)
                values[field.name] = not field.default if is_flag else example(hints[field.name])
        return hint(**values)
    return list(hint)[-1] if issubclass(hint, Enum) else hint(next(_numbers))


def through_history(view: NodeView, tmp_path: Path) -> NodeView:
    at = view.taken_at + 2
    sample = make_sample(Ring(False, False, 1, (), (view,)), ExpectedRing((view.name,)), at)
    with RingHistory(Directory.create(tmp_path / "db", "db")) as history:
        history.write(HistoryEntry(Watched(at, at), (sample,)))
        stored = history.sample_at(at)
    assert stored is not None
    return views_of(stored)[0]


def test_every_node_view_field_round_trips_through_history(tmp_path: Path) -> None:
    view = example(NodeView)
    assert through_history(view, tmp_path) == view


def test_new_node_view_field_appears_in_json_schema_and_history(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "NodeView", ExtendedView)
    view = replace(example(ExtendedView), config_version=7)
    assert view.to_json()["config_version"] == 7
    assert through_history(view, tmp_path) == view
    assert json_schema(ExtendedView)["properties"]["config_version"] == {
        "anyOf": [{"type": "integer"}, {"type": "null"}],
        "description": "The running totem.config_version.",
    }


def test_status_schema_describes_exactly_the_printed_keys() -> None:
    described = command_schema("status")["$defs"]["NodeView"]["properties"]
    printed = example(NodeView).to_json()
    assert list(described) == list(printed)
    assert list(described["links"]["items"]["properties"]) == list(printed["links"][0])
    assert all(key["description"] for key in described.values())


def test_error_reason_is_derived_for_sample_stored_by_earlier_release() -> None:
    view = NodeView("node1", True, 5.0, error="corosync is not installed")
    sample = make_sample(Ring(False, False, 1, (), (view,)), ExpectedRing(("node1",)), 5.0)
    del sample.state["nodes"][0]["error_reason"]
    assert views_of(sample)[0].error_reason is ErrorReason.NOT_INSTALLED
    assert "not-installed" in [finding.code for finding in store.ring_of(sample).findings]
