"""Compares two inputs of Pacemaker's scheduler, and reverts their differences in a copy. Pure.

A successful operation is not a difference: it only carries out an earlier decision.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import field, replace
from datetime import datetime, timedelta
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.text import parse_int
from corotui.logs.cib_diff import shown_attributes, shown_value
from corotui.patterns import regex
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.input_changes import InputChange
from corotui.stack.pacemaker.input_changes import InputChangeKind as Kind
from corotui.stack.pacemaker.values import attribute_of, parse_seconds, resource_id

DATE = "execution-date"
"""The attribute with the time at which `crm_simulate` evaluates an input."""
_RESOURCES = ("primitive", "group", "clone", "master", "bundle", "template")
_SETS = regex(r"\w+_attributes|utilization|operations|cluster_property_set|\w+_defaults")
_FAILURE_ATTRIBUTE = regex(r"(?:fail-count|last-failure)-([^#]+)")
_OFFLINE = {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
_MAX_DEPTH = 12
_NOT_CONFIGURED = "6"  # the OCF exit code

_Path = tuple[tuple[str, str], ...]
"""The tag and the ID of each element below the root."""
_Elements = dict[_Path, ET.Element]


@dataclass(frozen=True, slots=True)
class Reversal:
    """A difference, and the edits that revert it. The edits can hold passwords."""

    change: InputChange
    elements: dict[_Path, ET.Element | None] = field(default_factory=dict, repr=False)
    """The new element at each path, or None to remove it."""
    root_attributes: dict[str, str] = field(default_factory=dict)


def date_of(root: ET.Element) -> int:
    return parse_int(root.get(DATE)) or 0


def find_reversals(old: ET.Element, new: ET.Element, config: Cib) -> list[Reversal]:
    """Return the differences between two inputs. `config` is the configuration in `new`."""
    elapsed = date_of(new) - date_of(old)
    found = [*_nodes(old, new, config), *_tickets(old, new), *_dates(new, elapsed)]
    for path, section in _descendants(new, "configuration").items():
        found += _configuration(path, old.find("configuration"), section, InputChange(Kind.CONFIGURATION))
    if old.get("have-quorum") != new.get("have-quorum"):
        change = InputChange(Kind.QUORUM, detail="gained" if _is_set(new.get("have-quorum", "")) else "lost")
        found.append(Reversal(change, root_attributes={"have-quorum": old.get("have-quorum", "0")}))
    elif new.get("have-quorum") == "0" and any(item.change.kind is Kind.NODE_JOINED for item in found):
        # A node that joins a partition without quorum must stop what it runs.
        found.append(Reversal(InputChange(Kind.QUORUM, detail="lost"), root_attributes={"have-quorum": "1"}))
    if new.find(".//date_spec") is not None:
        found.append(Reversal(InputChange(Kind.TIME), root_attributes={DATE: str(date_of(old))}))
    return sorted(_merged(found), key=lambda reversal: list(Kind).index(reversal.change.kind))


def find_obstacles(root: ET.Element, resource: str) -> Iterator[Reversal]:
    """Yield what may keep a resource from running, each with the edit that removes it."""
    places = [path for path in _descendants(root, "primitive") if path[-1][1] == resource]
    owners = {name for path in places for _, name in path}
    for tag in ("rsc_location", "rsc_colocation"):
        for path, constraint in _descendants(root, tag).items():
            if constraint.get("rsc") in owners and constraint.get("score", "-").startswith("-"):
                yield Reversal(InputChange(Kind.CONSTRAINT, attribute_of(constraint, "id")), {path: None})
    for path, pair in _descendants(root, "nvpair").items():
        if pair.get("name") == "placement-strategy":
            yield Reversal(InputChange(Kind.CAPACITY), {path: None})
    for path, state in _descendants(root, "node_state").items():
        nodes = (attribute_of(state, "uname"),)
        records = _records(state, path).get(resource, {})
        if counts := [place for place, record in records.items() if record.tag == "nvpair"]:
            yield Reversal(InputChange(Kind.FAIL_COUNT, resource, nodes), dict.fromkeys(counts))
        if fatal := [place for place, record in records.items() if record.get("rc-code") == _NOT_CONFIGURED]:
            change = InputChange(Kind.FATAL_ERROR, resource, nodes)
            yield Reversal(change, {place: _edited(records[place], {"rc-code": "1"}) for place in fatal})


def reverted(root: ET.Element, reversals: Iterable[Reversal]) -> bytes:
    """Return an input without these differences, as one line."""
    root = deepcopy(root)
    for reversal in reversals:
        root.attrib.update(reversal.root_attributes)
        for path, element in reversal.elements.items():
            _put(root, path, deepcopy(element))
    text: bytes = ET.tostring(root)
    return text.replace(b"\n", b" ") + b"\n"


def _put(parent: ET.Element, path: _Path, element: ET.Element | None) -> None:
    for tag, name in path[:-1]:
        if (tag, name) not in _children(parent):
            ET.SubElement(parent, tag, {"id": name} if name else {})
        parent = _children(parent)[tag, name]
    current = _children(parent).get(path[-1])
    position = len(parent) if current is None else list(parent).index(current)
    parent[position : position + 1] = [] if element is None else [element]


def _children(parent: ET.Element | None) -> dict[tuple[str, str], ET.Element]:
    return {} if parent is None else {(child.tag, child.get("id", "")): child for child in parent}


def _descendants(parent: ET.Element | None, tag: str, path: _Path = ()) -> _Elements:
    found = {}
    for step, child in _children(parent).items():
        if child.tag == tag:
            found[*path, step] = child
        elif len(path) < _MAX_DEPTH:
            found |= _descendants(child, tag, (*path, step))
    return found


def _content(element: ET.Element | None) -> list[tuple[str, dict[str, str]]]:
    return [] if element is None else [(item.tag, item.attrib) for item in element.iter()]


def _edited(element: ET.Element, attributes: dict[str, str]) -> ET.Element:
    copy = deepcopy(element)
    copy.attrib.update(attributes)
    return copy


def _merged(reversals: Iterable[Reversal]) -> Iterable[Reversal]:
    """Join the same change of an attribute on several nodes."""
    merged: dict[object, Reversal] = {}
    for number, reversal in enumerate(reversals):
        change = reversal.change
        key = (change.subject, change.detail) if change.kind is Kind.ATTRIBUTE else number
        first = merged.setdefault(key, reversal)
        if first is not reversal:
            change = replace(change, nodes=tuple(sorted((*first.change.nodes, *change.nodes))))
            merged[key] = Reversal(change, first.elements | reversal.elements)
    return merged.values()


def _configuration(
    path: _Path, old: ET.Element | None, new: ET.Element | None, owner: InputChange
) -> Iterator[Reversal]:
    """Yield the smallest elements that differ. `owner` describes the resource or node that contains them."""
    element = old if new is None else new
    if element is None or _content(old) == _content(new):
        return
    is_constraint = path[1:-1] == (("constraints", ""),)
    if element.tag == "node":
        owner = replace(owner, nodes=(attribute_of(element, "uname"),))
    elif element.tag in _RESOURCES or is_constraint or len(path) == 2:
        owner = replace(owner, subject=attribute_of(element, "id") or element.tag)
    if element.tag == "nvpair":
        yield Reversal(_setting(owner, attribute_of(element, "name"), old, new), {path: old})
    elif not is_constraint and len(path) < _MAX_DEPTH and (_SETS.fullmatch(element.tag) or _is_same_frame(old, new)):
        before = _children(old)
        after = _children(new)
        for step in before | after:
            yield from _configuration((*path, step), before.get(step), after.get(step), owner)
    else:
        yield Reversal(replace(owner, detail=_element_text(element, old, new)), {path: old})


def _is_same_frame(old: ET.Element | None, new: ET.Element | None) -> bool:
    """True if only children differ. The order of a group's members is a property of the group."""
    if old is None or new is None or old.attrib != new.attrib:
        return False
    return old.tag != "group" or list(_descendants(old, "primitive")) == list(_descendants(new, "primitive"))


def _element_text(element: ET.Element, old: ET.Element | None, new: ET.Element | None) -> str:
    verb = "changed"
    if old is None:
        verb = "added"
    elif new is None:
        verb = "removed"
    elif members := _changed_members(old, new):
        return f"{members} the {element.tag} {attribute_of(element, 'id')}"
    noun = "constraint" if element.tag.startswith("rsc_") else element.tag
    text = f"the {noun} {attribute_of(element, 'id')} was {verb}"
    shown = shown_attributes({name: attribute_of(element, name) for name in element.attrib})
    return f"{text} ({shown})" if shown else text


def _changed_members(old: ET.Element, new: ET.Element) -> str:
    """Return a phrase such as "web was added to", or "" unless exactly one member differs."""
    before = {attribute_of(member, "id") for member in old.iterfind("primitive")}
    after = {attribute_of(member, "id") for member in new.iterfind("primitive")}
    if len(before ^ after) != 1:
        return ""
    (name,) = before ^ after
    return f"{name} was added to" if name in after else f"{name} was removed from"


def _setting(owner: InputChange, name: str, old: ET.Element | None, new: ET.Element | None) -> InputChange:
    values = [shown_value(name, attribute_of(pair, "value")) for pair in (old, new) if pair is not None]
    if new is None:
        text = "was removed"
    elif "…" in values:
        text = "changed"
    elif old is None:
        text = f"was set to {values[0]}"
    else:
        text = f"changed from {values[0]} to {values[1]}"
    if owner.nodes:
        return InputChange(Kind.ATTRIBUTE, name, owner.nodes, text, name)
    subject = "the cluster" if owner.subject == "crm_config" else owner.subject
    return replace(owner, detail=f"the setting {name} of {subject} {text}", setting=name)


def _tickets(old: ET.Element, new: ET.Element) -> Iterator[Reversal]:
    before = _descendants(old, "ticket_state")
    after = _descendants(new, "ticket_state")
    for path, ticket in (before | after).items():
        if _content(before.get(path)) != _content(after.get(path)):
            is_granted = path in after and ticket.get("granted") == "true"
            state = "put in standby" if ticket.get("standby") == "true" else "granted"
            change = InputChange(Kind.TICKET, attribute_of(ticket, "id"), detail=state if is_granted else "revoked")
            yield Reversal(change, {path: before.get(path)})


def _dates(root: ET.Element, elapsed: int) -> Iterator[Reversal]:
    """Postpone the dates of each rule, so that only this rule is evaluated as at the earlier time."""
    for path, expression in _descendants(root, "date_expression").items():
        later = {}
        for name in ("start", "end"):
            with suppress(ValueError, OverflowError):
                date = datetime.fromisoformat(re.sub(r" (?=[-+Z])", "", expression.get(name, "")))
                later[name] = (date + timedelta(seconds=elapsed)).isoformat(" ")
        if later:
            owner = next((name for _, name in path if name), "")
            yield Reversal(InputChange(Kind.RULE_EXPIRED, owner), {path: _edited(expression, later)})


def _is_set(value: str) -> bool:
    """Since 2.1.7, the fields of a node's state are timestamps."""
    return value not in ("", "0", "false", "offline")


def _is_available(state: ET.Element | None) -> bool:
    if state is None or any(_is_set(pair.get("value", "")) for pair in state.iterfind(".//nvpair[@name='shutdown']")):
        return False
    is_online = _is_set(state.get("in_ccm", "")) and _is_set(state.get("crmd", "online"))
    return is_online and state.get("join", "member") == "member"


def _nodes(old: ET.Element, new: ET.Element, config: Cib) -> Iterator[Reversal]:
    earlier = _descendants(old, "node_state")
    for path, state in _descendants(new, "node_state").items():
        nodes = (attribute_of(state, "uname"),)
        previous = earlier.get(path)
        if not _is_available(state):
            if _is_available(previous):
                yield Reversal(InputChange(Kind.NODE_LEFT, nodes=nodes), {path: previous})
            continue
        before = _records(previous, path)
        after = _records(state, path)
        if _is_available(previous):
            yield from _attributes(nodes, before.get("", {}), after.get("", {}))
        else:
            offline = ET.Element(state.tag, state.attrib | _OFFLINE)
            yield Reversal(InputChange(Kind.NODE_JOINED, nodes=nodes), {path: offline})
        for resource in filter(None, before | after):
            history = _ResourceHistory(resource, nodes, before.get(resource, {}), after.get(resource, {}))
            if reversal := history.new_failure() or history.ended_failure(config, date_of(old), date_of(new)):
                yield reversal


def _records(state: ET.Element | None, path: _Path) -> dict[str, _Elements]:
    """Return a node's operations and fail counts by resource. Its other attributes have the key ""."""
    records: dict[str, _Elements] = {}
    for place, pair in _descendants(state, "nvpair", path).items():
        match = _FAILURE_ATTRIBUTE.match(pair.get("name", ""))
        records.setdefault(resource_id(match[1]) if match else "", {})[place] = pair
    for place, operation in _descendants(state, "lrm_rsc_op", path).items():
        records.setdefault(resource_id(place[-2][1]), {})[place] = operation
    return records


def _attributes(nodes: tuple[str, ...], before: _Elements, after: _Elements) -> Iterator[Reversal]:
    owner = InputChange(Kind.ATTRIBUTE, nodes=nodes)
    for path in before | after:
        yield from _configuration(path, before.get(path), after.get(path), owner)


def _expected_code(operation: ET.Element) -> str:
    """A transition key has the form ACTION:TRANSITION:EXPECTED:UUID."""
    return "".join(operation.get("transition-key", "").split(":")[2:3])


def _is_unexpected(record: ET.Element) -> bool:
    is_pending = record.get("op-status") == "-1"
    return not is_pending and _expected_code(record) not in ("", record.get("rc-code"))


@dataclass(frozen=True, slots=True)
class _ResourceHistory:
    """The operations and fail counts of one resource on one node, in both inputs."""

    resource: str
    nodes: tuple[str, ...]
    before: _Elements
    after: _Elements

    def new_failure(self) -> Reversal | None:
        change = InputChange(Kind.FAILURE, self.resource, self.nodes)
        edits: dict[_Path, ET.Element | None] = {}
        for path, record in self.after.items():
            old = self.before.get(path)
            if old is not None and all(old.get(name) == record.get(name) for name in ("value", "transition-magic")):
                continue
            if record.tag == "nvpair":
                edits[path] = old
            elif _is_unexpected(record):
                edits[path] = _edited(record, {"rc-code": _expected_code(record), "op-status": "0"})
                change = replace(change, detail=attribute_of(record, "operation"))
                if _expected_code(record) == "7" and record.get("rc-code") in ("0", "8"):
                    change = InputChange(Kind.FOUND_ACTIVE, self.resource, self.nodes)
        return Reversal(change, edits) if edits else None

    def ended_failure(self, config: Cib, then: int, now: int) -> Reversal | None:
        """Restore an earlier failure, with the age that it had then."""
        edits: dict[_Path, ET.Element | None] = {}
        failed_at = 0
        for path, record in self.before.items():
            if record.get("name", "").startswith("last-failure-"):
                failed_at = max(failed_at, parse_int(record.get("value")) or 0)
                edits[path] = _edited(record, {"value": str(failed_at + now - then)})
            elif record.tag == "nvpair":
                edits[path] = record
        timeout = parse_seconds(config.config(self.resource).meta_value("failure-timeout"))
        if timeout and then <= failed_at + timeout <= now:
            return Reversal(InputChange(Kind.FAILURE_EXPIRED, self.resource, self.nodes), edits)
        if edits.keys() - self.after.keys():
            return Reversal(InputChange(Kind.FAILURE_CLEARED, self.resource, self.nodes), edits)
        return None
