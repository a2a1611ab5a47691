"""Validate the `--json` output of commands against the schemas from `corotui schema`."""

import json
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Any

import pytest

from corotui.cli import main
from corotui.cli.commands.schema import command_schema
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
    """Yield the violations of a schema. Only the JSON Schema keywords that corotui uses are supported."""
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
        yield f"{at}: {value!r} is not of type {kind}"
    elif kind == "array":
        for number, item in enumerate(value):
            yield from mismatches(item, schema["items"], root, f"{at}[{number}]")
    elif isinstance(value, dict):
        yield from (f"{at}: {key} is missing" for key in schema.get("required", ()) if key not in value)
        for key, item in value.items():
            part = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
            if part is not None:
                yield from mismatches(item, part, root, f"{at}.{key}")
            elif "properties" in schema:
                yield f"{at}.{key} is not described"


def assert_described(command: str, document: object) -> None:
    """Assert that a document matches the schema of the command."""
    schema = _schema(command)
    violations = list(mismatches(document, schema, schema))
    assert not violations, f"`corotui schema {command}` does not match: {violations[:5]}"


@pytest.fixture(autouse=True)
def _described_documents(monkeypatch: pytest.MonkeyPatch) -> None:
    """Validate every document that `main` prints during a test."""
    commands: list[str] = []
    run = main._run_command
    write = Output.document

    def run_command(arguments: Sequence[str], out: Output) -> int:
        commands.append(arguments[0])
        return run(arguments, out)

    def document(self: Output, value: Mapping[str, object]) -> None:
        write(self, value)
        if commands:
            assert_described(commands[-1], json.loads(encode({"schema": 1, **value})))

    monkeypatch.setattr(main, "_run_command", run_command)
    monkeypatch.setattr(Output, "document", document)
