"""Convert the text of crm_mon, `pcs status` and `crm status` to crm_mon's XML, so that one reader serves both. No I/O.

The wordings are those of lib/pengine/pe_output.c in Pacemaker 2.0 to 3.0, and of tools/crm_mon.c in 1.1.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from itertools import islice
from xml.etree import ElementTree as ET

from corotui.patterns import regex

_MAX_LINE = 2000
_MAX_LINES = 20_000
_DC = regex(r"Current DC: (\S+)")
_NODE = regex(r"(Remote|Guest)?Node:? (?!Attributes:|List:)([^\s:]+)(?: \([\w-]+\))?:(.*)")
_NODE_LIST = regex(r"(Remote|Guest)?(Online|OFFLINE|Standby|Maintenance)[\w ()]*: \[(.*)\]")
_RESOURCE = regex(r"(\S+)\s+\((\w+:[\w:.@/-]+)\):\s*(.+)")
_COLLECTION = regex(r"(Clone Set|Master/Slave Set|Resource Group|[\w ]*[Cc]ontainer[\w ]*): (\S+)(?: \[(\S+)\])?(.*)")
_ROLES = r"Started|Master|Promoted|Slave|Unpromoted|Stopped|Starting|Stopping|Migrating|Promoting|Demoting"
_INSTANCES = regex(rf"({_ROLES})s?( \([\w ,]+\))?: \[(.*)\]")
_STATE_WORD = regex(rf"\([^)]*\)|(?<![\w-])(?:{_ROLES}|FAILED|ORPHANED|REMOVED)(?![\w-])|[\[\]]|: .*")
_ATTRIBUTE = regex(r"(\S+)\s*: (\S+)")
_KEY = r"(?P<resource>\S+?)_(?P<task>migrate_to|migrate_from|[a-z-]+)_(?P<interval>\d+)"
_FAILURES = (
    re.compile(rf"{_KEY} on (?P<node>\S+) '(?P<result>[^']*)'"),
    re.compile(rf"{_KEY} \(node=(?P<node>[^\s,]+),.*\): (?P<result>.*)"),
    re.compile(
        r"(?P<resource>\S+) (?:(?P<interval>\d+)\S*-interval )?(?P<task>[\w-]+) on (?P<node>\S+) "
        r"(?:returned '(?P<result>[^']*)'|could not be executed)"
    ),
)
_EXIT_REASON = regex(
    r"exit-?reason='(.*?)(?:',? *(?:last-rc|$)|$)|returned '[^']*' \((.*)\)(?: at |$)|because '(.*)'"
    r"|executed \([\w ]+: (.*)\)(?: at |$)"
)
_EXECUTION = regex(r"status='?([\w ]+)|could not be executed \(([\w ]+)")
_FENCING = regex(r"(reboot|off|on|turning o\w+|unfencing) of (\S+) (failed|pending)(?: \((.*?)\))?")
_MAX_CONTINUATION = 3
_MAIL_WIDTH = 78  # a mail program wraps shorter lines, and only between words


def status_as_xml(output: Iterable[str]) -> ET.Element:
    """Return what the lines say. An attribute or section that they do not show is absent."""
    converter = _Converter()
    lines = [line[:_MAX_LINE].expandtabs().rstrip() for line in islice(output, _MAX_LINES)]
    for number, line in enumerate(lines):
        text = line.strip().lstrip("*+- ")
        if failure := _failure_of(text):
            converter.add_failure(failure, _continued(text, lines[number + 1 : number + 1 + _MAX_CONTINUATION]))
        elif text:
            converter.add_line(text, len(line) - len(text))
    return converter.root


def section_of(parent: ET.Element, tag: str) -> ET.Element:
    """Return a child, which is created if it is absent."""
    found = parent.find(tag)
    return ET.SubElement(parent, tag) if found is None else found


def _failure_of(text: str) -> re.Match[str] | None:
    return next(filter(None, (pattern.match(text) for pattern in _FAILURES)), None)


def _continued(text: str, following: Iterable[str]) -> str:
    previous = text
    for indented in following:
        line = indented.strip()
        if not line or line.startswith("*") or line.endswith(":") or _failure_of(line):
            break
        is_cut_by_terminal = line == indented and len(previous) > _MAIL_WIDTH and not previous.endswith(",")
        text += line if is_cut_by_terminal else f" {line}"
        previous = line
    return text


def _flags(**flags: bool) -> dict[str, str]:
    return {name: str(value).lower() for name, value in flags.items()}


class _Converter:
    def __init__(self) -> None:
        self.root = ET.Element("crm_mon")
        self._summary = section_of(self.root, "summary")
        self._options = section_of(self._summary, "cluster_options")
        self._heading = ""
        self._node = ""
        self._open: list[tuple[int, ET.Element]] = []
        """The groups and clones around the current line, with their indentation."""

    def add_line(self, text: str, indent: int) -> None:
        self._add_summary(text)
        if match := _NODE_LIST.match(text):
            for name in match[3].split():
                self._add_node(name, match[2], is_remote=bool(match[1]))
        elif match := _NODE.match(text):
            self._node = match[2]
            if match[3].strip():
                self._add_node(match[2], match[3], is_remote=bool(match[1]))
        elif match := _COLLECTION.match(text):
            self._add_collection(match, indent)
        elif (match := _INSTANCES.match(text)) and self._open:
            clone = self._open[0][1]
            for node in match[3].split():
                self._add_resource(clone, clone.attrib["child"], "", f"{match[1]} {node}{match[2] or ''}")
        elif match := _RESOURCE.match(text):
            self._add_resource(self._parent(indent, match[1]), match[1], match[2], match[3])
        elif match := _FENCING.match(text):
            self._add_fencing(match)
        elif text.endswith(":") and ": " not in text:
            self._heading = text
        elif self._heading == "Node Attributes:" and (match := _ATTRIBUTE.match(text)):
            holder = ET.SubElement(section_of(self.root, "node_attributes"), "node", name=self._node)
            ET.SubElement(holder, "attribute", name=match[1], value=match[2])

    def add_failure(self, match: re.Match[str], text: str) -> None:
        reason = _EXIT_REASON.search(text)
        execution = _EXECUTION.search(text)
        ET.SubElement(
            section_of(self.root, "failures"),
            "failure",
            op_key=f"{match['resource']}_{match['task']}_{match['interval'] or 0}",
            node=match["node"],
            task=match["task"],
            exitstatus=match["result"] or "",
            exitreason="".join(reason.groups("")) if reason else "",
            status="".join(execution.groups("")) if execution else "",
        )

    def _add_summary(self, text: str) -> None:
        if match := _DC.match(text):
            section_of(self._summary, "current_dc").attrib.update(_flags(present=match[1] != "NONE"), name=match[1])
        if match := re.search(r"\b(with|WITHOUT) quorum", text):
            section_of(self._summary, "current_dc").attrib.update(_flags(with_quorum=match[1] == "with"))
        if "stonith devices and stonith-enabled is not false" in text:
            self._options.attrib.update({"stonith-enabled": "true", "has-devices": "false"})
        if "Resource management is DISABLED" in text:
            self._options.set("maintenance-mode", "true")
        if "keep all resources stopped" in text:  # follows the same heading
            self._options.attrib.update({"maintenance-mode": "false", "stop-all-resources": "true"})

    def _add_node(self, name: str, state: str, *, is_remote: bool) -> None:
        words = state.lower()
        flags = _flags(
            online="offline" not in words,
            unclean="unclean" in words,
            pending="pending" in words,
            expected_up="pending" in words,
            standby="standby" in words,
            maintenance="maintenance" in words,
        )
        if is_remote:
            name = name.partition("@")[0]  # GUEST@HOST
        kind = "remote" if is_remote else "member"
        ET.SubElement(section_of(self.root, "nodes"), "node", flags, name=name, type=kind)

    def _parent(self, indent: int, name: str) -> ET.Element:
        """A paste may have lost its indentation. An instance then still has the name that its clone states."""
        while self._open and self._open[-1][0] >= indent and self._open[-1][1].get("child") != name.partition(":")[0]:
            self._open.pop()
        return self._open[-1][1] if self._open else section_of(self.root, "resources")

    def _add_collection(self, match: re.Match[str], indent: int) -> None:
        kind, name, child, notes = match.groups("")
        name = name.rstrip(":")
        is_bundle = "ontainer" in kind
        flags = _flags(
            multi_state=kind.startswith("Master") or "promotable" in notes,
            disabled="disabled" in notes,
            managed="unmanaged" not in notes and "maintenance" not in notes,
            bundle=is_bundle,
        )
        tag = "group" if kind == "Resource Group" else "clone"
        child = name if is_bundle else child or name
        del self._open[1:]  # Pacemaker nests at most a group in a clone
        element = ET.SubElement(self._parent(indent, name), tag, flags, id=name, child=child)
        self._open.append((indent, element))

    def _add_resource(self, parent: ET.Element, name: str, agent: str, state: str) -> None:
        notes = " ".join(re.findall(r"\([^)]*\)", state))
        words = _STATE_WORD.findall(state)
        role = next((word for word in words if re.fullmatch(_ROLES, word)), "Started")
        is_managed = parent.get("managed") != "false" and "unmanaged" not in notes and "maintenance" not in notes
        flags = _flags(
            failed="FAILED" in words,
            failure_ignored="failure ignored" in notes,
            blocked="blocked" in notes,
            managed=is_managed,
            orphaned="ORPHANED" in words or "REMOVED" in words,
        )
        if parent.get("bundle") == "true":
            name = parent.attrib["child"]
        resource = ET.SubElement(parent, "resource", flags, id=name, resource_agent=agent, role=role)
        if "disabled" in notes or "target-role:Stopped" in notes:
            resource.set("target_role", "Stopped")
        if role == "Stopped":
            return
        nodes = _STATE_WORD.sub(" ", state).split() or [self._node]  # `crm_mon -n` lists resources below their node
        for node in filter(None, nodes if "[" in state else nodes[:1]):
            ET.SubElement(resource, "node", name=node)

    def _add_fencing(self, match: re.Match[str]) -> None:
        origin = re.search(r"origin=([^\s,]+)", match.string)
        if "a later attempt succeeded" not in match.string:
            fields = {"exit-reason": match[4] or "", "origin": origin[1] if origin else ""}
            history = section_of(self.root, "fence_history")
            ET.SubElement(history, "fence_event", fields, action=match[1], target=match[2], status=match[3])
