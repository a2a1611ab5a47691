"""Parses cluster.toml. A mistake in the file is a FileError with file, line and key."""

from __future__ import annotations

import os.path
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import PurePath
from typing import Any

import tomlkit
from tomlkit.items import Table

from corotui.cluster.model import (
    Archive,
    Cluster,
    Install,
    InstallMethod,
    Node,
    Ssh,
    did_you_mean,
    host_fault,
    jump_fault,
    method_fault,
    name_fault,
    path_fault,
    port_fault,
    sha256_fault,
    user_fault,
    version_fault,
)
from corotui.cluster.text import one_line
from corotui.cluster.toml_input import parse_toml
from corotui.conf.constants import MAX_NODES
from corotui.errors import FileError

KeyPath = tuple[str | int, ...]
TomlTable = Mapping[str, Any]  # Any: what TOML can hold

_MAX_LISTED_NODES = 2_000
"""A file with more nodes is refused. One that exceeds corosync's own limit by less still opens, so that it can be
corrected with corotui."""


def _unless_empty(fault: Callable[[str], str]) -> Callable[[str], str]:
    """Accepts empty text, which removes a default of [ssh]."""
    return lambda value: fault(value) if value.strip() else ""


def _no_fault(value: object) -> str:
    return ""


_SSH: Mapping[str, tuple[type, Callable[[Any], str]]] = {
    "user": (str, user_fault),
    "port": (int, port_fault),
    "sudo": (bool, _no_fault),
    "jump": (str, _unless_empty(jump_fault)),
    "key": (str, _unless_empty(path_fault)),
}
_KEYS: Mapping[str, Mapping[str, tuple[type, Callable[[Any], str]]]] = {
    "cluster.toml": dict.fromkeys(("cluster", "ssh", "install"), (dict, _no_fault)) | {"node": (list, _no_fault)},
    "cluster": {"name": (str, name_fault)},
    "ssh": _SSH,
    "node": {"name": (str, name_fault), "host": (str, host_fault), "local": (bool, _no_fault), **_SSH},
    "install": {
        "method": (str, method_fault),
        "version": (str, _unless_empty(version_fault)),
        "build_node": (str, _no_fault),
        "mirror": (str, path_fault),
        "pacemaker": (bool, _no_fault),
        "archive": (list, _no_fault),
    },
    "archive": {"url": (str, path_fault), "sha256": (str, sha256_fault)},
}
"""Table -> key -> type of its value, and the function that says why a value is not possible."""
_TYPE_NAMES: Mapping[type, str] = {
    str: "text in quotes",
    bool: "true or false",
    int: "a whole number",
    float: "a number",
    list: "a list of tables: write [[{}]] above each",
    dict: "a table: write [{}] above it",
}


class _Mistake(Exception):
    """A mistake in the value at `where`."""

    def __init__(self, where: KeyPath, what: str) -> None:
        super().__init__(what)
        self.where = where
        self.what = what


def parse_cluster(data: bytes, path: str) -> Cluster:
    """Returns the cluster that the content of a cluster.toml describes; it may have no node.

    `path` is the path of the file, for messages, and a relative `key` is resolved against its folder. Raises FileError.
    """
    root = parse_toml(data, path)
    nodes = root.get("node")
    if isinstance(nodes, list) and len(nodes) > _MAX_LISTED_NODES:
        raise FileError(path, f"lists {len(nodes):,} nodes, but corosync supports at most {MAX_NODES}", key="node")
    try:
        return _cluster(root, path)
    except _Mistake as mistake:
        key = one_line(".".join(part for part in mistake.where if isinstance(part, str)), limit=80)
        line = _line_of(mistake.where, data.decode("utf-8-sig"))
        raise FileError(path, mistake.what, line=line, key=key) from None


def _cluster(root: TomlTable, path: str) -> Cluster:
    _check((), root, "cluster.toml")
    for section in ("cluster", "ssh", "install"):
        _check((section,), root.get(section, {}), section)
    name = _required(("cluster",), root.get("cluster", {}), "name")
    defaults = _ssh(root.get("ssh", {}), Ssh(), path)
    nodes = _nodes(root.get("node", []), defaults, path)
    install = _install(root.get("install", {}), [node.name for node in nodes])
    return Cluster(name, nodes, install, defaults)


def _nodes(tables: list[TomlTable], defaults: Ssh, path: str) -> tuple[Node, ...]:
    by_name: dict[str, Node] = {}
    by_address: dict[tuple[str, int | None], Node] = {}
    for number, table in enumerate(tables):
        where = ("node", number)
        _check(where, table, "node")
        local = table.get("local", False)
        host = table.get("host", "localhost") if local else _required(where, table, "host")
        node = Node(_required(where, table, "name"), host, _ssh(table, defaults, path), local)
        address = (node.host.lower(), node.ssh.port)
        if node.name in by_name:
            raise _Mistake((*where, "name"), f"{node.name!r} is already the name of another node")
        if other := by_address.get(address):
            raise _Mistake((*where, "host"), f"{node.host!r} is already the host of node {other.name}")
        by_name[node.name] = node
        by_address[address] = node
    return tuple(by_name.values())


def _check(where: KeyPath, table: object, section: str) -> None:
    """Raises _Mistake for a key that is not known, and for a value that cannot be."""
    if not isinstance(table, dict):
        raise _Mistake(where, "must be a table, not one value")
    known = _KEYS[section]
    for key, value in table.items():
        key_path = (*where, key)
        if key not in known:
            hint = did_you_mean(key, known) or f"; known are {', '.join(known)}"
            raise _Mistake(key_path, f"is not a key of {section}{hint}")
        kind, fault = known[key]
        if type(value) is not kind:
            name = ".".join(each for each in key_path if isinstance(each, str))
            actual = _TYPE_NAMES.get(type(value), "a date or time").partition(":")[0]
            raise _Mistake(key_path, f"must be {_TYPE_NAMES[kind].format(name)}, not {actual}")
        if problem := fault(value):
            raise _Mistake(key_path, f"{one_line(repr(value), limit=80)} {problem}")


def _required(where: KeyPath, table: TomlTable, key: str) -> str:
    if not table.get(key):
        raise _Mistake((*where, key), "is missing")
    return str(table[key])


def _ssh(table: TomlTable, defaults: Ssh, path: str) -> Ssh:
    given = {key: table[key] for key in _SSH if key in table}
    if "jump" in given:
        given["jump"] = given["jump"].strip() or None
    if "key" in given:
        given["key"] = resolve_key(given["key"], path)
    return replace(defaults, **given)


def resolve_key(key: str, path: str) -> str | None:
    """Returns the path that a `key` in the cluster.toml at `path` means, None for an empty one."""
    if not key:
        return None
    return str(PurePath(path).parent / os.path.expanduser(key))  # noqa: PTH111 - Path raises for ~nobody


def _install(table: TomlTable, names: list[str]) -> Install:
    build_node = table.get("build_node", "")
    if build_node and build_node not in names:
        what = f"names {one_line(build_node)!r}, which is not a node of this file{did_you_mean(build_node, names)}"
        raise _Mistake(("install", "build_node"), what)
    archives = []
    for number, archive in enumerate(table.get("archive", [])):
        where = ("install", "archive", number)
        _check(where, archive, "archive")
        archives.append(Archive(_required(where, archive, "url"), _required(where, archive, "sha256").lower()))
    method = InstallMethod(table.get("method", InstallMethod.PACKAGE))
    return Install(
        method,
        table.get("version", ""),
        build_node,
        table.get("mirror", ""),
        tuple(archives),
        table.get("pacemaker", False),
    )


def _line_of(where: KeyPath, text: str) -> int:
    """Returns the line of a key or table; if it is missing, the line of the table that should hold it.

    tomllib reports no lines. So a marker takes the place of the value, or follows the header of the table, and is
    looked for in the text that tomlkit then writes.
    """
    marker = "#here-it-is"
    items: list[tuple[Any, str | int, Any]] = []  # for each key of `where`: the table that holds it, the key, its value
    with suppress(ValueError, KeyError, IndexError, TypeError):
        document: Any = tomlkit.parse(text)
        holder = document
        for key in where:
            items.append((holder, key, holder[key]))
            holder = holder[key]
    for holder, key, item in reversed(items):
        if isinstance(item, Table):
            item.trivia.comment = marker
        else:
            holder[key] = marker
        before, found, _ = tomlkit.dumps(document).partition(marker)
        if found:
            return before.count("\n") + 1
    return 1
