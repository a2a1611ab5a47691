"""Edits to cluster.toml that preserve its comments and layout."""

from collections.abc import Mapping, MutableMapping, Sequence
from dataclasses import asdict
from typing import Any

import tomlkit
from tomlkit.items import AoT, Array
from tomlkit.toml_document import TOMLDocument

from corotui.cluster.model import Archive, Cluster, Install, Node, Ssh

TomlTable = MutableMapping[str, Any]  # tomlkit has no more precise type for its items

_TEMPLATE = """\
[cluster]
name = {name}

# Default ssh settings for all nodes. A [[node]] can override each of them. ~/.ssh/config also applies.
[ssh]
# user = "ec2-user"
# sudo = true
# port = 22
# jump = "bastion"
# key = "~/.ssh/id_ed25519"

[install]
method = "package"         # package | source | present
# pacemaker = true         # also install Pacemaker and start it with the cluster
"""


def new_cluster_toml(name: str, ssh: Ssh | None = None) -> bytes:
    """Return the text of a cluster.toml without nodes. The settings of `ssh` replace the examples in [ssh]."""
    lines = _TEMPLATE.format(name=tomlkit.string(name).as_string()).split("\n")
    for key, value in _ssh_keys(ssh or Ssh()).items():
        example = next(index for index, line in enumerate(lines) if line.startswith(f"# {key} = "))
        lines[example] = tomlkit.dumps({key: value}).rstrip("\n")
    return "\n".join(lines).encode()


def describe(data: bytes, before: Cluster, now: Cluster) -> bytes:
    """Return the cluster.toml text in `data`, updated with the nodes, [ssh] and [install] of the cluster `now`.

    `before` is the cluster that `data` currently describes. A node that replaces another node reuses its table.
    Unchanged settings keep their formatting.
    """
    document = tomlkit.parse(data.decode("utf-8-sig"))
    _apply(document, "ssh", _ssh_keys(before.ssh), _ssh_keys(now.ssh))
    _apply(document, "install", _install_keys(before.install), _install_keys(now.install))
    if before.install.archives != now.install.archives:
        document = tomlkit.parse(tomlkit.dumps(document))  # tomlkit formats new and parsed tables differently
        _set_archives(document, before.install.archives, now.install.archives)
    tables = document.get("node", [])
    kept = list(before.nodes)
    if len(kept) > len(now.nodes):
        names = {node.name for node in now.nodes}
        for number in reversed(range(len(kept))):
            if kept[number].name not in names:
                del tables[number]
                del kept[number]
        if not kept:
            del document["node"]
    changed_defaults = [key for key, value in asdict(now.ssh).items() if value != getattr(before.ssh, key)]
    for number, (old, new) in enumerate(zip(kept, now.nodes, strict=False)):
        # A node may repeat the old value of a default that changes.
        repeated = {key: tables[number][key] for key in changed_defaults if key in tables[number]}
        _apply(tables, number, _node_keys(old, before.ssh) | repeated, _node_keys(new, now.ssh))
    for node in now.nodes[len(kept) :]:
        is_first = "node" not in document
        _add_table(document, "node", _node_keys(node, now.ssh))
        if is_first:
            document = tomlkit.parse(tomlkit.dumps(document))  # tomlkit formats new and parsed arrays differently
    return tomlkit.dumps(document).encode()


def with_check(data: bytes, cluster: Cluster, service: str, check: str) -> bytes:
    """Return the cluster.toml text of `cluster` with a service's check. An empty check is removed."""
    document = tomlkit.parse(data.decode("utf-8-sig"))
    for number, before in enumerate(cluster.services):
        if before.name == service:
            _apply(document["service"], number, {"check": before.check or None}, {"check": check or None})
            return tomlkit.dumps(document).encode()
    if check:
        _add_table(document, "service", {"name": service, "check": check})
    return tomlkit.dumps(document).encode()


def _ssh_keys(ssh: Ssh) -> dict[str, object]:
    return {key: value for key, value in asdict(ssh).items() if value}


def _install_keys(install: Install) -> dict[str, object]:
    keys = {
        "method": install.method.value,
        "version": install.version,
        "build_node": install.build_node,
        "mirror": install.mirror,
        "pacemaker": install.pacemaker,
    }
    return {key: value for key, value in keys.items() if value}


def _set_archives(document: TOMLDocument, before: Sequence[Archive], now: Sequence[Archive]) -> None:
    """Replace the archives in [install]. Existing entries are reused, so that their comments stay."""
    if not before:
        _apply(document, "install", {}, {"archive": tomlkit.array()})
    install: Any = document["install"]
    entries = install["archive"]
    for number, (old, new) in enumerate(zip(before, now, strict=False)):
        if old != new:
            entries[number].update(asdict(new))
    for number in reversed(range(len(now), len(before))):
        del entries[number]
    for archive in now[len(before) :]:
        entry = tomlkit.inline_table() if isinstance(entries, Array) else tomlkit.table()
        entry.update(asdict(archive))
        entries.append(entry)
    if not now:
        del install["archive"]


def _node_keys(node: Node, defaults: Ssh) -> dict[str, object]:
    """Return the keys of a [[node]] table, omitting ssh settings that equal the [ssh] defaults.

    An empty string cancels the default `jump` or `key`. The default `user` and `port` cannot be cancelled.
    """
    keys: dict[str, object] = {"name": node.name, "host": node.host} | ({"local": True} if node.local else {})
    for key, value in asdict(node.ssh).items():
        if value != getattr(defaults, key) and (value is not None or key in ("jump", "key")):
            keys[key] = "" if value is None else value
    return keys


def _apply(parent: Any, name: str | int, before: Mapping[str, object], now: Mapping[str, object]) -> None:
    """Update the settings in a TOML table that differ between `before` and `now`. A missing table is created."""
    changed = {key: now.get(key) for key in (*before, *now) if before.get(key) != now.get(key)}
    if not changed:
        return
    if isinstance(name, str) and name not in parent:
        _blank_line_at_end(parent)
        parent[name] = tomlkit.table()
    table = parent[name]
    # Trailing comments usually belong to the next table, so insert new keys before them.
    body = table.value.body
    trailing = []
    while body and body[-1][0] is None:
        trailing.append(body.pop())
    for key, value in changed.items():
        if value is None:
            table.pop(key, None)
        else:
            table[key] = value
    body.extend(reversed(trailing))


def _add_table(document: TOMLDocument, name: str, keys: Mapping[str, object]) -> None:
    """Append a table to an array such as [[node]], in the form that the file uses."""
    tables = document.get(name)
    if isinstance(tables, Array):
        inline = tomlkit.inline_table()
        inline.update(keys)
        tables.append(inline)
        return
    table = tomlkit.table()
    table.update(keys)
    if isinstance(tables, AoT):
        if not tomlkit.dumps(tables[-1]).endswith("\n\n"):
            tables[-1].add(tomlkit.nl())
        tables.append(table)
    else:
        _blank_line_at_end(document)
        document[name] = tomlkit.aot()
        document[name].append(table)


def _blank_line_at_end(document: TOMLDocument) -> None:
    text = tomlkit.dumps(document)
    if text and not text.endswith("\n\n"):
        document.add(tomlkit.nl())
