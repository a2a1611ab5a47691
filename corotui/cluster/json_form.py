"""Derive the JSON form and the JSON Schema of a dataclass from its fields, so that the two cannot differ.

A field's name is its key and its docstring is its description. Field metadata (`json_key`, `TRANSIENT`,
`NOT_STORED`) renames or omits a field. The stored history uses the same form.
"""

import ast
import inspect
from collections.abc import Callable, Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import cache
from itertools import pairwise
from types import NoneType, UnionType
from typing import Any, Final, get_args, get_origin, get_type_hints

from corotui.cluster.dataclass_json import NOT_STORED, decode, encode

_KEY = "json_key"
_SCHEMA_TYPES = {str: "string", bool: "boolean", int: "integer", float: "number", NoneType: "null"}

TRANSIENT: Final = {_KEY: None}
"""Field metadata that excludes a dataclass field from JSON output and from the stored history."""


def json_key(key: str) -> Mapping[str, str]:
    """Return the metadata of a field whose JSON key differs from its name."""
    return {_KEY: key}


@cache
def _keys(kind: Any) -> Mapping[str, str]:  # Any: a dataclass
    """Map the field names of a dataclass to their JSON keys, omitting fields that are excluded from JSON."""
    keys = {field.name: field.metadata.get(_KEY, field.name) for field in fields(kind) if field.metadata != NOT_STORED}
    return {name: key for name, key in keys.items() if key is not None}


_hints = cache(get_type_hints)
_is_dataclass: Callable[[object], bool] = is_dataclass  # without narrowing: mypy takes the result for unhashable


def to_json_form(value: object) -> Any:  # Any: JSON
    """Return a dataclass, or the value of one of its fields, as JSON."""
    kind: Any = type(value)
    if kind in _SCHEMA_TYPES:
        return value
    if _is_dataclass(kind):
        return {key: to_json_form(getattr(value, name)) for name, key in _keys(kind).items()}
    if isinstance(value, tuple):
        return [to_json_form(item) for item in value]
    return encode(value)


def from_json_form[T](kind: type[T], document: object) -> T:
    """Rebuild a dataclass from the output of `to_json_form`. Missing fields get their defaults. Raises ValueError."""
    return decode(kind, _with_field_names(kind, document))


def _with_field_names(hint: Any, value: Any) -> Any:  # Any: a type, and JSON for it
    """Return a JSON value with its keys replaced by dataclass field names, including in nested values."""
    if not isinstance(value, dict | list):
        return value
    arguments = get_args(hint)
    if get_origin(hint) is UnionType:
        return _with_field_names(arguments[0], value)
    if isinstance(value, list) and arguments:
        return [_with_field_names(arguments[0], item) for item in value]
    if isinstance(value, dict) and _is_dataclass(hint):
        hints = _hints(hint)
        return {name: _with_field_names(hints[name], value[key]) for name, key in _keys(hint).items() if key in value}
    return value


def json_schema(hint: Any) -> dict[str, Any]:  # Any: a type; JSON
    """Return the JSON Schema of what `to_json_form` writes for a value of this type."""
    arguments = get_args(hint)
    if get_origin(hint) is UnionType:
        return {"anyOf": [json_schema(argument) for argument in arguments]}
    if get_origin(hint) is tuple:
        return {"type": "array", "items": json_schema(arguments[0])}
    if get_origin(hint) is Mapping:
        return {"type": "object", "additionalProperties": json_schema(arguments[1])}
    if is_dataclass(hint):
        return _object_schema(hint)
    if issubclass(hint, Enum):
        return {"enum": [member.value for member in hint]}
    return {"type": _SCHEMA_TYPES[hint]}


def _object_schema(kind: Any) -> dict[str, Any]:
    descriptions = _field_docstrings(kind)
    properties = {}
    for name, key in _keys(kind).items():
        properties[key] = json_schema(_hints(kind)[name])
        if name in descriptions:
            properties[key]["description"] = descriptions[name]
    summary = (kind.__doc__ or "").partition("\n")[0]
    return {"description": summary, "type": "object", "properties": properties, "required": list(properties)}


@cache
def _field_docstrings(kind: Any) -> Mapping[str, str]:
    """Return the docstring of each dataclass field.

    Python discards field docstrings, so they are read from the source file, if that is installed.
    """
    try:
        definition = ast.parse(inspect.getsource(kind)).body[0]
    except OSError:
        return {}
    assert isinstance(definition, ast.ClassDef)
    docstrings = {}
    for pair in pairwise(definition.body):
        match pair:
            case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                docstrings[name] = " ".join(text.split())
    return docstrings
