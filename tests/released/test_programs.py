"""Tests that programs written for 0.6.0 keep working: only the listed parts of its interface are removed or changed."""

import copy
import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

from tests.support.interface import interface
from tests.support.released_recordings import INTERFACE, RECORDINGS, document

PRINTED = sorted((RECORDINGS / INTERFACE).glob("printed/*.json"))
KINDS = {
    dict: "object",
    list: "list",
    str: "string",
    bool: "boolean",
    int: "integer",
    float: "number",
    type(None): "null",
}
Shape = Mapping[str, set[str]]
WORDED = ("keys", "events of the ring")
"""Parts of a recording that contain human-readable text. tests/monitor/test_hook_patterns.py checks the events."""
REMOVED_PLAN_KEYS = (".price", ".way_back")
PLAN_COMMANDS = ("apply", "key", "link", "member", "plan", "ready", "restart", "restore", "start", "stop", "upgrade")
OLD_LAYOUT = {
    "nodes": "d o",
    "software": "b m",
    "network": "m t",
    "configuration": "d w",
    "rollout": "a f k",
    "ring": "g n",
    "prerequisites": "B I P b c e escape f m o r space v",
    "install": "B I P b c e escape f m o r space v",
    "review": "F I K a b c escape f g k r v x",
}
"""The keys that the tables of keys.toml accepted for a former layout. The last three tables are gone."""
OLD_HOOK = {"command": [], "url": "https://host/hook", "events": ["* vanished*"], "kinds": []}
REMOVED = {
    *(f"{command} --json: {key} is gone" for command in PLAN_COMMANDS for key in REMOVED_PLAN_KEYS),
    *(f"keys: {table}: {key} is gone" for table, keys in OLD_LAYOUT.items() for key in keys.split()),
    "keys: ring: R or r has another action",
    "keys: software: c or v has another action",
    f"file of hooks: {OLD_HOOK | {'severity': 'warning', 'wait': 1, 'interval': 2.5}} is gone",
}
"""The deliberate removals. Each has an upgrade step in the changelog."""

today = cache(interface)


def lost(old: Any, new: Any, at: str = "") -> Iterator[str]:
    """Yield a description of each value that was removed or changed. Additions are ignored."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            yield from lost(value, new[key], f"{at}{key}: ") if key in new else [f"{at}{key} is gone"]
    elif isinstance(old, list) and isinstance(new, list):
        yield from (f"{at}{item} is gone" for item in old if all(any(lost(item, kept)) for kept in new))
    elif old != new:
        yield f"{at}{old!r} is now {new!r}"


def lost_calls(old: dict[str, Any], new: dict[str, Any]) -> Iterator[str]:
    """Yield each command that has gained a required argument."""
    for command in old["verbs"].keys() & new["verbs"].keys():
        for name in new["verbs"][command].keys() - old["verbs"][command].keys():
            if "required" in new["verbs"][command][name]:
                yield f"{command} requires {name}"


def shapes(recorded: dict[str, Any], command: str) -> list[Shape]:
    """Return the JSON documents of a command, each as a mapping from key to possible types and enumerated values."""
    objects = recorded["objects in documents"]

    def expanded(keys: Mapping[str, str], at: str = "") -> Iterator[tuple[str, str]]:
        for path, types in keys.items():
            for item in types.split(" | "):
                yield from expanded(objects[item], at + path) if item in objects else [(at + path, item)]

    def shape(keys: Mapping[str, str]) -> Shape:
        found = defaultdict(set)
        for path, kind in expanded(keys):
            place = re.findall(r"\[\]|\.[^.\[]+", path)
            for end, part in enumerate([*place, kind]):
                key = "".join(place[:end]).replace("?", "")
                found[key].add(kind if end == len(place) else "list" if part == "[]" else "object")
                if "?" in "".join(place[:end][-1:]):
                    found[key].add("nothing")
        return found

    return [shape(item["keys"]) for item in recorded["documents"] if command in item["of"]]


def lost_keys(old: Shape, new: Shape) -> Iterator[str]:
    """Yield each key of the old document that is missing or has an incompatible type in the new one."""
    for key, kinds in old.items():
        now = new.get(key, set())
        words = {kind for kind in kinds if kind[0] == "'"}
        more = {kind for kind in now if kind[0] != "'"} - kinds - ({"integer"} if "number" in kinds else set())
        if not now:
            yield f"{key} is gone"
        elif more or words - now:
            yield f"{key} was {' | '.join(sorted(kinds))}, and is {' | '.join(sorted(now))}"


def lost_documents(old: dict[str, Any], new: dict[str, Any]) -> Iterator[str]:
    """Yield the incompatibilities between each old document and the most similar current document."""
    for command in old["verbs"]:
        candidates = shapes(new, command)
        for shape in shapes(old, command):
            losses = min((list(lost_keys(shape, item)) for item in candidates), key=len, default=["all is gone"])
            yield from (f"{command} --json: {loss}" for loss in losses)


def lost_bindings(old: dict[str, Any], new: dict[str, Any]) -> Iterator[str]:
    """Yield each key of keys.toml that is gone, and each pair of keys that began or ceased to share an action."""
    for table, labels in old["keys"].items():
        now = new["keys"].get(table, {})
        yield from (f"keys: {table}: {key} is gone" for key in labels if key not in now)
        actions = {key: label for key, label in labels.items() if key in now}
        for first, second in combinations(actions, 2):
            if (actions[first] == actions[second]) != (now[first] == now[second]):
                yield f"keys: {table}: {first} or {second} has another action"


def losses(old: dict[str, Any], new: dict[str, Any]) -> list[str]:
    """Return all backward-incompatible differences between two interfaces."""
    values = {name: value for name, value in old.items() if "documents" not in name and name not in WORDED}
    return [*lost(values, new), *lost_calls(old, new), *lost_bindings(old, new), *lost_documents(old, new)]


@pytest.mark.slow
def test_released_interface_is_preserved_except_for_the_listed_removals() -> None:
    assert set(losses(document(INTERFACE, "interface.json"), today())) == REMOVED


@cache
def current_shapes(command: str) -> list[Shape]:
    return shapes(today(), command)


def unknown(value: Any, shape: Shape, at: str = "") -> Iterator[str]:
    """Yield the keys of a recorded document that the current schema lacks or gives another type."""
    kinds = shape.get(at, set())
    if not kinds & {KINDS[type(value)], f"'{value}'", "any"} and not (type(value) is int and "number" in kinds):
        yield at
    is_described = any(key.startswith(f"{at}.") for key in shape)
    if isinstance(value, dict) and is_described:
        for key, item in value.items():
            yield from unknown(item, shape, f"{at}.{key}" if f"{at}.{key}" in shape else f"{at}.*")
    elif isinstance(value, list):
        for item in value:
            yield from unknown(item, shape, f"{at}[]")


@pytest.mark.parametrize("file", PRINTED, ids=lambda path: path.stem)
def test_released_json_output_matches_current_schema(file: Path) -> None:
    command = file.stem.partition("-")[0]
    for line in file.read_text().splitlines():
        printed = json.loads(line)
        if "steps" in printed:  # a plan
            printed = {key: value for key, value in printed.items() if f".{key}" not in REMOVED_PLAN_KEYS}
        assert min((list(unknown(printed, shape)) for shape in current_shapes(command)), key=len) == []


@pytest.mark.parametrize(
    ("change", "loss"),
    [
        (lambda new: new["verbs"]["apply"].pop("--yes"), "verbs: apply: --yes is gone"),
        (lambda new: new["verbs"]["doctor"].update({"--at": ""}), "verbs: doctor: --at: 'a value' is now ''"),
        (lambda new: new["verbs"]["plan"].update({"--why": "a value, required"}), "plan requires --why"),
        (lambda new: new["keys"]["nodes"].pop("X"), "keys: nodes: X is gone"),
        (
            lambda new: new["keys"]["nodes"].update(X=new["keys"]["nodes"]["x"]),
            "keys: nodes: x or X has another action",
        ),
        (lambda new: new["findings"].remove("host-firewall"), "findings: host-firewall is gone"),
        (lambda new: new["objects in documents"]["Finding"].pop(".code"), "check --json: .findings[].code is gone"),
        (
            lambda new: new["objects in documents"]["Ring"].update({".expected": "string"}),
            "apply --json: .ring.expected was integer, and is string",
        ),
    ],
)
def test_incompatible_change_is_detected(change: Callable[[dict[str, Any]], object], loss: str) -> None:
    new = copy.deepcopy(today())
    change(new)
    commands = {name: today()["verbs"][name] for name in ("apply", "check", "doctor", "plan")}
    assert loss in losses(today() | {"verbs": commands}, new)
