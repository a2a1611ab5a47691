"""Describe the public interface of corotui by inspecting the running code.

    python -m tests.support.interface > tests/released/VERSION/interface.json

Python modules are not part of the interface. If code moves, update only the imports in this file.
"""

import argparse
import asyncio
import json
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from corotui import errors
from corotui.cli.commands.metrics import ring_metrics
from corotui.cli.commands.schema import command_schema
from corotui.cli.definitions import COMMANDS, console_parser
from corotui.cli.parser import subcommands
from corotui.cluster.events import ignore_event
from corotui.conf.codes import CODES
from corotui.console.keymap.actions import key_table
from corotui.directory.directory import Directory
from corotui.logs.messages.glossary import load_finding_codes
from corotui.monitor.events.hooks import message, read_hooks
from corotui.monitor.model import DeviceView
from corotui.workflow.state import Step
from tests.support import changing_rings as rings
from tests.support.console_scenes import PANES
from tests.support.open_console import console
from tests.support.ring_outputs import node_view

CLUSTER_TOML = """
[cluster]
name = "db"
[ssh]
user = "admin"
port = 2222
sudo = true
jump = "root@gate"
key = "/keys/one"
[[node]]
name = "node1"
host = "10.0.0.1"
[[node]]
name = "node2"
host = "10.0.0.2"
user = "root"
port = 22
sudo = false
jump = ""
key = "/keys/two"
[[node]]
name = "node3"
host = "localhost"
local = true
[install]
method = "source"
version = "3.1.7"
build_node = "node2"
mirror = "/archives"
[[install.archive]]
url = "https://host/corosync-9.tar.gz"
sha256 = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
"""
HOOKS_TOML = """
[[hook]]
command = ["/bin/page", "db"]
[[hook]]
url = "https://host/hook"
events = ["* was lost*"]
severity = "warning"
wait = 1
interval = 2.5
"""


def interface() -> dict[str, object]:
    """Return the public interface as JSON."""
    return {
        "verbs": dict(_commands()),
        "exit codes of errors": dict(_errors(errors.CorotuiError)),
        "findings": sorted(load_finding_codes()),
        "findings of conf check": sorted(CODES),
        "metrics": dict(_metrics()),
        "keys": asyncio.run(_keys()),
        **_files(),
        **_documents(),
    }


def _commands() -> Iterator[tuple[str, dict[str, str]]]:
    """Yield each command with its arguments and the values that they take. Positional arguments are numbered."""
    parsers = [("", console_parser()), *((command, COMMANDS[command].parser()) for command in COMMANDS)]
    for words, parser in parsers:
        arguments = {}
        for place, action in enumerate([*parser.positionals, *parser.options], 1):
            more = subcommands(action)
            parsers += [(f"{words} {name}", item) for name, item in more.items()]
            for name in action.option_strings or [str(place)]:
                arguments[name] = _describe_arity(action)
                arguments |= {f"{name} {choice}": "" for choice in action.choices or () if not more}
        yield words, arguments


def _describe_arity(action: argparse.Action) -> str:
    counts = {None: "a value", 0: "", "?": "a value or none", "*": "any number", "+": "one or more", "A...": "a verb"}
    # The recording marks the remainder of a command line as required, although it may be empty.
    is_required = (action.required and action.nargs not in ("?", "*")) or action.nargs == argparse.REMAINDER
    default = "" if action.default in (None, False, "", argparse.SUPPRESS) else f", else {action.default}"
    return f"{counts.get(action.nargs, str(action.nargs))}{default}{', required' if is_required else ''}"


def _errors(kind: type[errors.CorotuiError]) -> Iterator[tuple[str, int]]:
    yield kind.__name__, kind.exit_code
    for item in kind.__subclasses__():
        yield from _errors(item)


def _metrics() -> Iterator[tuple[str, str]]:
    """Yield the name of each metric, with its type and labels."""
    device = DeviceView("qnetd", "ffsplit", registered=True, alive=True, votes_here=True, votes=1)
    views = [node_view(name, rings.REST, down=("node3",), down_count=1) for name in rings.REST]
    views = [
        replace(view, retransmits=1, device=device, links=[replace(link, mtu=1500) for link in view.links])
        for view in views
    ]
    for family in ring_metrics("db", rings.ring(*views, rings.GONE), now=0.0):
        labels = {label for sample in family.samples for label in sample.labels}
        yield family.name, " ".join([family.type, *sorted(labels)])


async def _keys() -> dict[str, dict[str, str]]:
    """Return the label of each default key in each table of keys.toml, across all states of the cluster."""
    found: dict[str, dict[str, str]] = {step.value: {} for step in Step}
    async with console(PANES[0].state) as driver:
        everywhere = {key.key: key.label for key in driver.session.screen.global_keys}
        for scene in PANES:
            if scene.is_passive:
                await driver.show(scene)
                for key in driver.pane.key_bindings(driver.workflow.state):
                    found[key_table(Step(driver.step))].setdefault(key.key, key.label)
    tables = {table: found[table] for table in map(key_table, Step)}
    tables["everywhere"] = everywhere
    return tables


def _files() -> dict[str, object]:
    """Return the parsed form of settings files that use every key, and the types in a hook's payload."""
    with tempfile.TemporaryDirectory() as folder:
        (hooks := Path(folder, "hooks.toml")).write_text(HOOKS_TOML)
        Path(folder, "cluster.toml").write_text(CLUSTER_TOML)
        (event,) = rings.between(rings.healthy_ring(), rings.without_node3(rings.GONE))
        return {
            "cluster.toml": json.loads(json.dumps(asdict(Directory(Path(folder)).read_cluster()))),
            "file of hooks": [
                json.loads(json.dumps(asdict(hook))) for hook in read_hooks(hooks, ["node1"], ignore_event)
            ],
            "a hook gets": _types(json.loads(message("db", (event,)))),
        }


def _types(value: Any) -> object:  # Any: JSON
    if isinstance(value, dict):
        return {key: _types(item) for key, item in value.items()}
    return [_types(item) for item in value] if isinstance(value, list) else type(value).__name__


def _documents() -> dict[str, object]:
    """Return the keys that each command prints with --json, with their possible types and enumerated values."""
    documents: dict[str, dict[str, Any]] = {}
    objects: dict[str, dict[str, str]] = {}
    for command in COMMANDS:
        schema: dict[str, Any] = command_schema(command)
        objects |= {name: dict(_flat(item)) for name, item in schema["$defs"].items()}
        for item in schema["anyOf"]:
            keys = dict(_flat(item))
            documents.setdefault(json.dumps(keys), {"of": [], "keys": keys})["of"].append(command)
    return {"documents": list(documents.values()), "objects in documents": dict(sorted(objects.items()))}


def _flat(schema: Mapping[str, Any], path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path of each nested key with its possible types, such as "null | string" or "'ok' | 'error'".

    An object or a list is omitted if its members are listed.
    """
    types: set[str] = set()
    parts: dict[str, str] = {}
    for item in schema.get("anyOf", [schema]):
        below = {f".{key}": value for key, value in item.get("properties", {}).items()}
        below = {key if key[1:] in item.get("required", ()) else f"{key}?": value for key, value in below.items()}
        below |= {"[]": item["items"]} if "items" in item else {}
        below |= {".*": item["additionalProperties"]} if item.get("additionalProperties") else {}
        if "anyOf" in item:
            below[""] = item
        elif "$ref" in item:
            types.add(item["$ref"].rpartition("/")[2])
        elif words := item.get("enum", [item["const"]] if "const" in item else []):
            types.update(f"'{word}'" for word in words)
        elif not below:
            kind = item.get("type", "any")
            types.update(kind if isinstance(kind, list) else [kind])
        for key, value in below.items():
            parts |= dict(_flat(value, path + key))
    types.update(parts.pop(path).split(" | ") if path in parts else ())
    yield from parts.items()
    if types:
        yield path, " | ".join(sorted(types))


if __name__ == "__main__":
    print(json.dumps(interface(), indent=1, ensure_ascii=False))
