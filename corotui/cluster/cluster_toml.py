"""The cluster.toml parser. Errors are raised as FileError with the file, line and key."""

import os.path
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path, PurePath
from typing import Any

lazy import tomlkit
lazy from tomlkit.items import Table

from corotui.cluster.check_text import check_fault
from corotui.cluster.commands import operator_command_fault
from corotui.cluster.model import (
    HOST_AND_PORT_FORM,
    Archive,
    Cluster,
    Install,
    InstallMethod,
    Node,
    ServiceChecks,
    Ssh,
    did_you_mean,
    host_fault,
    jump_fault,
    method_fault,
    name_fault,
    path_fault,
    port_fault,
    sha256_fault,
    split_host_and_port,
    user_fault,
    version_fault,
)
from corotui.cluster.redaction import password_spans
from corotui.cluster.text import one_line
from corotui.cluster.toml_input import parse_toml
from corotui.conf.constants import MAX_NODES
from corotui.errors import FileError
from corotui.patterns import regex

KeyPath = tuple[str | int, ...]
TomlTable = Mapping[str, Any]  # Any: what TOML can hold

_ACKNOWLEDGEMENT = regex(r"[a-z0-9-]{1,80}(:[\w.-]{1,255})?")
_MAX_LISTED_NODES = 2_000
"""The maximum number of nodes in cluster.toml. A file that lists more nodes is rejected.

This limit is higher than corosync's, so that corotui can still open and correct a file with too many nodes.
"""


def _unless_empty(fault: Callable[[str], str]) -> Callable[[str], str]:
    """Wrap a validator so that it accepts an empty string, which unsets an option."""
    return lambda value: fault(value) if value.strip() else ""


def _no_fault(value: object) -> str:
    return ""


def _acknowledgement_fault(entries: object) -> str:
    if isinstance(entries, list) and all(
        isinstance(entry, str) and _ACKNOWLEDGEMENT.fullmatch(entry) for entry in entries
    ):
        return ""
    return 'must list finding codes, such as ["single-link", "node-unfenceable:node3"]'


def _probe_fault(text: str) -> str:
    return "" if split_host_and_port(text) else HOST_AND_PORT_FORM


def _probe_health_fault(text: str) -> str:
    """The values "confirmed" and "always" are retired. A file that has one still opens, and gets the default."""
    return "" if text in ("never", "confirmed", "always") else 'must be "never"'


_SSH: Mapping[str, tuple[type, Callable[[Any], str]]] = {
    "user": (str, user_fault),
    "port": (int, port_fault),
    "sudo": (bool, _no_fault),
    "jump": (str, _unless_empty(jump_fault)),
    "key": (str, _unless_empty(path_fault)),
}
_KEYS: Mapping[str, Mapping[str, tuple[type, Callable[[Any], str]]]] = {
    "cluster.toml": dict.fromkeys(("cluster", "ssh", "install", "review"), (dict, _no_fault))
    | dict.fromkeys(("node", "service"), (list, _no_fault)),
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
    "review": {"acknowledge": (object, _acknowledgement_fault)},
    "service": {
        "name": (str, name_fault),
        "ready": (str, _no_fault),
        "probe": (str, _probe_fault),
        "probe_command": (str, _no_fault),
        "probe_health": (str, _probe_health_fault),
        "rebuild": (str, _no_fault),
        "check": (str, _no_fault),
    },
    "archive": {"url": (str, path_fault), "sha256": (str, sha256_fault)},
}
"""The type and validator of each setting in cluster.toml, by table name and setting name.

The type `object` leaves the check to the validator.
"""
_TYPE_NAMES: Mapping[type, str] = {
    str: "a quoted string",
    bool: "true or false",
    int: "an integer",
    float: "a number",
    list: "an array of tables",
    dict: "a table",
}
_TABLE_HEADERS: Mapping[type, str] = {list: "[[{}]]", dict: "[{}]"}


class _InvalidValue(Exception):
    """A value in cluster.toml is invalid. `where` is the path of TOML keys that leads to the value."""

    def __init__(self, where: KeyPath, what: str) -> None:
        super().__init__(what)
        self.where = where
        self.what = what


def parse_cluster(data: bytes, path: str) -> Cluster:
    """Parse the content of a cluster.toml. The cluster may have no nodes.

    `path` is used in messages, and a relative path in the `key` setting is resolved against the directory of `path`.
    Raises FileError.
    """
    root = parse_toml(data, path)
    nodes = root.get("node")
    if isinstance(nodes, list) and len(nodes) > _MAX_LISTED_NODES:
        raise FileError(path, f"lists {len(nodes):,} nodes, but corosync supports at most {MAX_NODES}", key="node")
    try:
        return _cluster(root, path)
    except _InvalidValue as error:
        key = one_line(".".join(part for part in error.where if isinstance(part, str)), limit=80)
        line = _line_of(error.where, data.decode("utf-8-sig"))
        raise FileError(path, error.what, line=line, key=key) from None


def _cluster(root: TomlTable, path: str) -> Cluster:
    _check((), root, "cluster.toml")
    for section in ("cluster", "ssh", "install", "review"):
        _check((section,), root.get(section, {}), section)
    name = _required(("cluster",), root.get("cluster", {}), "name")
    defaults = _ssh(root.get("ssh", {}), Ssh(), path)
    nodes = _nodes(root.get("node", []), defaults, path)
    install = _install(root.get("install", {}), [node.name for node in nodes])
    acknowledged = tuple(root.get("review", {}).get("acknowledge", ()))
    return Cluster(name, nodes, install, defaults, acknowledged, _services(root.get("service", [])))


def _services(tables: list[TomlTable]) -> tuple[ServiceChecks, ...]:
    services: dict[str, ServiceChecks] = {}
    for number, table in enumerate(tables):
        where = ("service", number)
        _check(where, table, "service")
        name = _required(where, table, "name")
        if name in services:
            raise _InvalidValue((*where, "name"), f"{name!r} is already the name of another service")
        if "probe" in table and "probe_command" in table:
            raise _InvalidValue((*where, "probe_command"), "cannot be combined with probe")
        for key in ("ready", "probe_command", "rebuild"):  # these errors must not quote the value
            if key in table and (fault := operator_command_fault(table[key])):
                raise _InvalidValue((*where, key), fault)
            if password_spans(table.get(key, "")):
                raise _InvalidValue((*where, key), "seems to contain a password; use a script or a password file")
        if "check" in table and (fault := check_fault(table["check"])):
            raise _InvalidValue((*where, "check"), fault)
        texts = {key: value for key, value in table.items() if key != "probe_health"}
        services[name] = ServiceChecks(**texts, is_probe_monitored=table.get("probe_health") != "never")
    return tuple(services.values())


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
            raise _InvalidValue((*where, "name"), f"{node.name!r} is already the name of another node")
        if other := by_address.get(address):
            raise _InvalidValue((*where, "host"), f"{node.host!r} is the host of node {other.name} and of {node.name}")
        by_name[node.name] = node
        by_address[address] = node
    return tuple(by_name.values())


def _check(where: KeyPath, table: object, section: str) -> None:
    """Raise _InvalidValue if a table in cluster.toml has an unknown setting or an invalid value."""
    if not isinstance(table, dict):
        raise _InvalidValue(where, "must be a table, not a single value")
    known = _KEYS[section]
    for key, value in table.items():
        key_path = (*where, key)
        if key not in known:
            hint = did_you_mean(key, known) or f"; valid keys are {', '.join(known)}"
            raise _InvalidValue(key_path, f"is not a valid key in {section}{hint}")
        kind, fault = known[key]
        if kind is not object and type(value) is not kind:
            name = ".".join(part for part in key_path if isinstance(part, str))
            actual = _TYPE_NAMES.get(type(value), "a date or time")
            hint = f"; use the header {_TABLE_HEADERS[kind].format(name)}" if kind in _TABLE_HEADERS else ""
            raise _InvalidValue(key_path, f"must be {_TYPE_NAMES[kind]}, not {actual}{hint}")
        if problem := fault(value):
            raise _InvalidValue(key_path, f"{one_line(repr(value), limit=80)} {problem}")


def _required(where: KeyPath, table: TomlTable, key: str) -> str:
    if not table.get(key):
        raise _InvalidValue((*where, key), "is missing")
    return str(table[key])


def _ssh(table: TomlTable, defaults: Ssh, path: str) -> Ssh:
    given = {key: table[key] for key in _SSH if key in table}
    if "jump" in given:
        given["jump"] = given["jump"].strip() or None
    if "key" in given:
        given["key"] = resolve_key(given["key"], path)
    return replace(defaults, **given)


def resolve_key(key: str, path: str) -> str | None:
    """Return the path of the ssh key that the `key` setting specifies, or None if the setting is empty.

    `path` is the path of cluster.toml.
    """
    if not key:
        return None
    return str(PurePath(path).parent / os.path.expanduser(key))  # noqa: PTH111 - Path raises for an unknown ~user


def _install(table: TomlTable, names: list[str]) -> Install:
    build_node = table.get("build_node", "")
    if build_node and build_node not in names:
        what = f"{one_line(build_node)!r} is not a node in this file{did_you_mean(build_node, names)}"
        raise _InvalidValue(("install", "build_node"), what)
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
    """Return the line number of a key or table in cluster.toml. If it is missing, use the line of its parent table.

    tomllib does not report line numbers. This function replaces the value with a marker (or appends the marker to the
    table header), serializes the document with tomlkit, and searches for the marker.
    """
    marker = "#here-it-is"
    items: list[tuple[Any, str | int, Any]] = []  # parent table, key and value for each part of `where`
    with suppress(ValueError, KeyError, IndexError, TypeError):
        document: Any = tomlkit.parse(text)
        parent = document
        for key in where:
            items.append((parent, key, parent[key]))
            parent = parent[key]
    for parent, key, item in reversed(items):
        if isinstance(item, Table):
            item.trivia.comment = marker
        else:
            parent[key] = marker
        before, found, _ = tomlkit.dumps(document).partition(marker)
        if found:
            return before.count("\n") + 1
    return 1


def with_absolute_key(node: Node) -> Node:
    """Return the node with its SSH key path resolved against the working directory, not the cluster directory."""
    key = resolve_key(node.ssh.key or "", str(Path("cluster.toml").absolute()))
    return replace(node, ssh=replace(node.ssh, key=key))
