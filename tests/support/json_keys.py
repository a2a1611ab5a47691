"""List the keys of JSON documents at every depth. Imports nothing of corotui, so that recorders can use it too."""

from collections import defaultdict
from collections.abc import Iterable, Iterator

_TYPES = {dict: "object", list: "list", str: "string", bool: "boolean", int: "number", float: "number"}


def key_types(documents: Iterable[object]) -> dict[str, str]:
    """Return each path, such as "/options[]/defaults/main", with the types of its values, such as "null string"."""
    found = defaultdict(set)
    for document in documents:
        for path, kind in _walk(document, ""):
            found[path].add(kind)
    return {path: " ".join(sorted(kinds)) for path, kinds in sorted(found.items())}


def _walk(value: object, path: str) -> Iterator[tuple[str, str]]:
    yield path, _TYPES.get(type(value), "null")
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _walk(item, f"{path}/{key}")
    elif isinstance(value, list):
        for item in value:
            yield from _walk(item, f"{path}[]")
