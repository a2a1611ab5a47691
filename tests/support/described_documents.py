"""Compares what verbs print with `--json` with what `corotui schema` says of them."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Any

import pytest

from corotui.cli import main
from corotui.cli.commands.reference import command_schema
from corotui.cli.output import Output, encode

_TYPES: Mapping[str, tuple[type, ...]] = {
    "string": (str,),
    "integer": (int,),
    "number": (int, float),
    "boolean": (bool,),
    "null": (type(None),),
    "array": (list, tuple),
    "object": (dict,),
}
_schema = cache(command_schema)


def mismatches(value: Any, schema: Mapping[str, Any], root: Mapping[str, Any], at: str = "") -> Iterator[str]:
    """Where a JSON value is not as a schema says. It knows what `corotui schema` uses of JSON Schema."""
    if reference := schema.get("$ref"):
        yield from mismatches(value, root["$defs"][reference.rpartition("/")[2]], root, at)
    if choices := schema.get("anyOf"):
        tried = [list(mismatches(value, choice, root, at)) for choice in choices]
        if all(tried):
            yield from min(tried, key=len)
    if ("const" in schema and value != schema["const"]) or ("enum" in schema and value not in schema["enum"]):
        yield f"{at}: {value!r}"
    kind = schema.get("type")
    if kind and (not isinstance(value, _TYPES[kind]) or (isinstance(value, bool) and kind != "boolean")):
        yield f"{at}: {value!r} is no {kind}"
    elif kind == "array":
        for number, item in enumerate(value):
            yield from mismatches(item, schema["items"], root, f"{at}[{number}]")
    elif isinstance(value, dict):
        yield from (f"{at}: no {key}" for key in schema.get("required", ()) if key not in value)
        for key, item in value.items():
            part = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
            if part is not None:
                yield from mismatches(item, part, root, f"{at}.{key}")
            elif "properties" in schema:
                yield f"{at}.{key} is not described"


def assert_described(verb: str, document: object) -> None:
    """Raises AssertionError for a document that `corotui schema` does not describe."""
    schema = _schema(verb)
    wrong = list(mismatches(document, schema, schema))
    assert not wrong, f"`corotui schema {verb}` says otherwise: {wrong[:5]}"


@pytest.fixture(autouse=True)
def _described_documents(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each document that `main` prints in a test is as its schema says."""
    verbs: list[str] = []
    run, write = main._run_command, Output.document

    def run_verb(arguments: Sequence[str], out: Output) -> int:
        verbs.append(arguments[0])
        return run(arguments, out)

    def document(self: Output, value: Mapping[str, object]) -> None:
        write(self, value)
        if verbs:
            assert_described(verbs[-1], json.loads(encode({"schema": 1, **value})))

    monkeypatch.setattr(main, "_run_command", run_verb)
    monkeypatch.setattr(Output, "document", document)
