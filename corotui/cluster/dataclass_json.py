"""Conversion between dataclasses and JSON, driven by the field types. The caller must redact the JSON before showing
it.

Field names become keys, addresses become strings and tuples become lists. Mapping keys become strings; a key that is a
tuple of numbers or names is joined with spaces.
"""

import json
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from enum import StrEnum
from functools import cache
from ipaddress import IPv4Address, ip_address, ip_network
from types import NoneType, UnionType
from typing import Any, Literal, get_args, get_origin, get_type_hints

_MAX_FLOAT = 1e11  # as a Unix time, still before the year 9999
_MAX_INTEGER = 1 << 62

NOT_STORED = {"is_stored": False}
"""The metadata of a field that `encode` leaves out, and that `decode` never takes from a document."""


def encode(value: object) -> Any:  # Any: JSON
    """Convert a dataclass, or the value of one of its fields, to a JSON value."""
    if value is None or isinstance(value, (bool, int, float)):
        return value
    if is_dataclass(value):
        return {name: encode(getattr(value, name)) for name in _stored_names(value)}
    if isinstance(value, tuple):
        return [encode(item) for item in value]
    if isinstance(value, Mapping):
        return {" ".join(map(str, key)) if isinstance(key, tuple) else str(key): encode(value[key]) for key in value}
    return str(value)


def decode[T](kind: type[T], document: object) -> T:
    """Rebuild a dataclass from the output of `encode`.

    Missing fields get their defaults, and unknown keys are ignored. Raises ValueError if the document does not match
    the dataclass.
    """
    try:
        decoded: T = _decode(kind, document)
    except (TypeError, KeyError, AttributeError, OverflowError) as error:
        raise ValueError(str(error)) from error
    return decoded


def _stored_names(kind: Any) -> list[str]:  # Any: a dataclass or an instance of one
    return [field.name for field in fields(kind) if field.metadata.get("is_stored", True)]


@cache
def _types_of_fields(kind: type) -> dict[str, Any]:  # Any: a type hint
    hints = get_type_hints(kind)
    return {name: hints[name] for name in _stored_names(kind)}


def load_untrusted(text: str) -> Any:  # Any: JSON
    """Parse JSON that another machine has written. Raises ValueError."""
    try:
        document = json.loads(text)
        raise_if_unbounded(document)
    except RecursionError:
        raise ValueError("the document is nested too deeply") from None
    return document


def raise_if_unbounded(document: object) -> None:
    """Raise ValueError if a JSON value has a number or a text that could not be stored or shown."""
    match document:
        case dict():
            raise_if_unbounded([*document, *document.values()])
        case list():
            for item in document:
                raise_if_unbounded(item)
        case str():
            document.encode()  # fails for a lone surrogate
        case float() | int():
            limit = _MAX_FLOAT if isinstance(document, float) else _MAX_INTEGER
            if not abs(document) < limit:  # NaN is not less than any number
                raise ValueError("a number is out of range")


def _decode(hint: Any, value: Any) -> Any:  # Any: a type hint and its JSON value
    kind = get_origin(hint)
    arguments = get_args(hint)
    if kind is UnionType:
        if value is None and NoneType in arguments:
            return None
        kinds = [argument for argument in arguments if argument is not NoneType]
        if len(kinds) == 1:
            return _decode(kinds[0], value)
        return ip_address(value) if IPv4Address in kinds else ip_network(value)
    if kind is Literal:
        if value not in arguments:
            raise TypeError(f"expected one of {arguments}")
        return value
    if kind is tuple:
        if not isinstance(value, list):
            raise TypeError(f"expected a list, got {type(value).__name__}")
        hints = _item_hints(hint, len(value))
        return tuple(_decode(item_hint, item) for item_hint, item in zip(hints, value, strict=True))
    if kind is Mapping:
        return {_decode_key(arguments[0], key): _decode(arguments[1], item) for key, item in value.items()}
    if isinstance(value, dict):
        types = _types_of_fields(hint)
        return hint(**{name: _decode(types[name], item) for name, item in value.items() if name in types})
    if hint is float or issubclass(hint, StrEnum):
        return hint(value)
    if not isinstance(value, hint):
        raise TypeError(f"expected {hint.__name__}, got {type(value).__name__}")
    return value


def _decode_key(hint: Any, key: str) -> object:
    if get_origin(hint) is not tuple:
        return hint(key)
    words = key.split()
    return tuple(kind(word) for kind, word in zip(_item_hints(hint, len(words)), words, strict=True))


def _item_hints(hint: Any, length: int) -> tuple[Any, ...]:
    """Return the type of each item of a tuple."""
    arguments = get_args(hint)
    return arguments[:1] * length if arguments[-1] is Ellipsis else arguments
