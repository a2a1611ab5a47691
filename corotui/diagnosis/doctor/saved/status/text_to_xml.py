"""Convert the text of crm_mon, `pcs status` and `crm status` to crm_mon's XML, so that one reader serves both. No I/O.

The wordings are those of lib/pengine/pe_output.c in Pacemaker 2.0 to 3.0, and of tools/crm_mon.c in 1.1.
"""

import re
from collections import defaultdict
from collections.abc import Iterable
from itertools import islice
from typing import Final
from xml.etree import ElementTree as ET

from corotui.patterns import regex
from corotui.stack.pacemaker.values import PROMOTED_ROLES, UNPROMOTED_ROLES, resource_id

_MAX_LINE = 2000
_MAX_LINES = 20_000
_DC = regex(r"Current DC: (\S+)")
_NODE = regex(r"(Remote|Guest)?Node:? (?!Attributes:|List:)([^\s:]+)(?: \([\w-]+\))?:(.*)")
_NODE_LIST = regex(r"(Remote|Guest)?(Online|OFFLINE|Standby|Maintenance)[\w ()]*: \[(.*)\]")
_NODE_STATE = regex(r"\s*(?:UNCLEAN|pending|standby|maintenance|online|OFFLINE)\b")
_RESOURCE = regex(r"(\S+)\s+(?:\([\da-f.:]+\)\s+)?\((\w+:[\w:.@/-]+)\):\s*(.+)")
_COLLECTION = regex(r"(Clone Set|Master/Slave Set|Resource Group|[\w ]*[Cc]ontainer[\w ]*): (\S+)(?: \[(\S+)\])?(.*)")
_ROLES = r"Started|Master|Promoted|Slave|Unpromoted|Stopped|Starting|Stopping|Migrating|Promoting|Demoting"
_PROMOTABLE_ROLES = (*PROMOTED_ROLES, *UNPROMOTED_ROLES)
_INSTANCES = regex(rf"({_ROLES})s?( \([\w ,]+\))?: \[(.*)\]")
_STATE_WORD = regex(rf"\([^)]*\)|(?<![\w-])(?:{_ROLES}|FAILED|ORPHANED|REMOVED)(?![\w-])|[\[\]]|: .*")
_LIST_AFTER_ROLE = regex(rf"(?:{_ROLES}|FAILED|\))\s*\[")
_SEVERAL_NODES = regex(rf"{_LIST_AFTER_ROLE.pattern} ([^\[\]]+) \]")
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
_FAIL_COUNT = regex(r"(\S+): migration-threshold=(\w+) fail-count=(\w+)")
_UPDATED = regex(r"Last updated: (\w{3} \w{3} +\d+ [\d:]{8} \d{4}|[\d-]{10} [\d:]{8})")
_TOTALS = (
    ("nodes_configured", "number", regex(r"(?i)(\d+) nodes? (?:configured|and)")),
    ("resources_configured", "number", regex(r"(?i)(\d+) resource(?: instance)?s? configured")),
    ("resources_configured", "disabled", regex(r"(\d+) (?:resources? )?DISABLED")),
)
_LIST_HEADING = regex(r"(?i)Node List:|(?:Full list of |Active |Inactive )?resources:")
_NO_CONTENT = regex(r"(?i)no (?:(?:in)?active )?resources$|Replica\[\d+\]$")
_CLUSTER_NAME = regex(r"Cluster name: (\S+)")
_NOTICE = regex(
    r"(?:corosync|pacemaker|sbd): (?!active/)\w+/\w+$|WARNING: (?!no stonith)|Stack: \S+ \((?!Pacemaker is running)"
)
NOTICE: Final = "notice"
"""The tag for a line with which pcs or crm_mon reports something abnormal beside the nodes and resources."""
UNREAD: Final = "unread"
"""The tag for a line in the lists of nodes and resources that was not understood."""


def status_as_xml(output: Iterable[str]) -> ET.Element:
    """Return what the lines say. An attribute or section that they do not show is absent."""
    converter = _Converter()
    for line in (line[:_MAX_LINE].expandtabs().rstrip() for line in islice(output, _MAX_LINES)):
        text = line.strip().lstrip("*+- ")
        if failure := _failure_of(text):
            converter.add_failure(failure, text)
        elif text:
            converter.add_line(text, len(line) - len(text))
    _gather_instances(converter.root)
    return converter.root


def section_of(parent: ET.Element, tag: str) -> ET.Element:
    """Return a child, which is created if it is absent."""
    found = parent.find(tag)
    return ET.SubElement(parent, tag) if found is None else found


def _failure_of(text: str) -> re.Match[str] | None:
    return next(filter(None, (pattern.match(text) for pattern in _FAILURES)), None)


def _gather_instances(root: ET.Element) -> None:
    """Put instances that are listed singly into their clone. `crm_mon -n` marks no clone.

    A resource that runs twice has both nodes in one line. In `crm_mon -n`, it looks like a clone.
    """
    listing = root.find("resources")
    if listing is None:
        return
    parent_of = {child: parent for parent in listing.iter() for child in parent}
    cloned = {element for clone in listing.iter("clone") for element in clone.iter("resource")}
    by_name = defaultdict(list)
    for element in listing.iter("resource"):
        by_name[resource_id(element.attrib["id"])].append(element)
    for name, elements in by_name.items():
        # The inactive resources include the running members of a partly running group or clone.
        repeated = {_places(element) for element in elements if parent_of[element] is not listing}
        loose = [element for element in elements if element not in cloned]
        for element in [element for element in loose if parent_of[element] is listing and _places(element) in repeated]:
            listing.remove(element)
            loose.remove(element)
        is_clone = len(set(map(_places, elements))) > 1 or elements[0].attrib["role"].lower() in _PROMOTABLE_ROLES
        if loose and is_clone and all(len(element) < 2 for element in elements):
            known = next((parent_of[element] for element in elements if element in cloned), None)
            flags = _flags(assumed=elements[0].attrib["role"].lower() not in _PROMOTABLE_ROLES)
            clone = ET.SubElement(listing, "clone", flags, id=name) if known is None else known
            for element in loose:
                parent_of[element].remove(element)
                clone.append(element)


def _places(resource: ET.Element) -> tuple[str, ...]:
    return tuple(node.attrib["name"] for node in resource)


def _flags(**flags: bool) -> dict[str, str]:
    return {name: str(value).lower() for name, value in flags.items()}


class _Converter:
    def __init__(self) -> None:
        self.root = ET.Element("crm_mon")
        self._summary = section_of(self.root, "summary")
        self._options = section_of(self._summary, "cluster_options")
        self._heading = ""
        self._is_in_lists = False
        self._node = ""
        self._names: set[str] = set()
        self._open: list[tuple[int, ET.Element]] = []
        """The groups and clones around the current line, with their indentation."""

    def add_line(self, text: str, indent: int) -> None:
        is_summary = self._add_summary(text)
        if _NOTICE.match(text) or (self._heading == "WARNINGS:" and "stonith devices" not in text):
            ET.SubElement(self.root, NOTICE, text=text)
        if self._heading == "WARNINGS:":
            self._heading = ""
        if match := _NODE_LIST.match(text):
            for name in re.sub(r"\(\w+\)", "", match[3]).split():
                self._add_node(name, match[2], is_remote=bool(match[1]))
        elif (match := _NODE.match(text)) and (_NODE_STATE.match(match[3]) or not self._is_in_lists):
            self._node = match[2]
            if _NODE_STATE.match(match[3]):
                self._add_node(match[2], match[3], is_remote=bool(match[1]))
        elif match := _COLLECTION.match(text):
            self._add_collection(match, indent)
        elif (match := _INSTANCES.match(text)) and self._open:
            self._add_instances(self._open[0][1], match)
        elif match := _RESOURCE.match(text):
            self._add_resource(self._parent(indent, match[1]), match[1], match[2], match[3], text)
        elif match := _FENCING.match(text):
            self._add_fencing(match)
        elif match := _FAIL_COUNT.match(text):
            holder = ET.SubElement(section_of(self.root, "node_history"), "node", name=self._node)
            counts = {"migration-threshold": match[2], "fail-count": match[3]}
            ET.SubElement(holder, "resource_history", counts, id=match[1])
        elif text.endswith(":") and ": " not in text and "(" not in text and not _NODE.match(text):
            self._heading = text
            self._is_in_lists = _LIST_HEADING.fullmatch(text) is not None
            self._node = self._node if text == "Resources:" else ""
        elif self._heading == "Node Attributes:" and (match := _ATTRIBUTE.match(text)):
            holder = ET.SubElement(section_of(self.root, "node_attributes"), "node", name=self._node)
            ET.SubElement(holder, "attribute", name=match[1], value=match[2])
        elif self._is_in_lists and not is_summary and not _NO_CONTENT.match(text):
            self._add_unread(text)

    def _add_instances(self, clone: ET.Element, match: re.Match[str]) -> None:
        """If the line of a clone is missing, its instances follow a group, or repeat the nodes of another clone."""
        nodes = match[3].split()
        if clone.tag != "clone" or any(node.get("name") in nodes for node in clone.iter("node")):
            self._add_unread(match.string)
            return
        for node in nodes:
            self._add_resource(clone, clone.attrib["child"], "", f"{match[1]} {node}{match[2] or ''}", match.string)

    def _add_unread(self, text: str) -> None:
        ET.SubElement(self.root, UNREAD, text=text)

    def add_failure(self, match: re.Match[str], text: str) -> None:
        self._is_in_lists = False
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

    def _add_summary(self, text: str) -> bool:
        """Return True if the line has a total, which old releases print among the nodes."""
        totals = [(tag, name, match[1]) for tag, name, pattern in _TOTALS if (match := pattern.search(text))]
        for tag, name, number in totals:
            section_of(self._summary, tag).set(name, number)
        if match := _CLUSTER_NAME.match(text):
            self._summary.set("cluster", match[1])
        if match := _UPDATED.match(text):
            section_of(self._summary, "last_update").set("time", match[1] + "Z" * match[1][0].isdigit())
        if match := _DC.match(text):
            section_of(self._summary, "current_dc").attrib.update(_flags(present=match[1] != "NONE"), name=match[1])
        if match := re.search(r"\b(with) quorum|WITHOUT quorum|partition WITHO", text):
            section_of(self._summary, "current_dc").attrib.update(_flags(with_quorum=bool(match[1])))
        if "stonith devices and stonith-enabled is not false" in text:
            self._options.attrib.update({"stonith-enabled": "true", "has-devices": "false"})
        if "Resource management is DISABLED" in text:
            self._options.set("maintenance-mode", "true")
        if "keep all resources stopped" in text:  # follows the same heading
            self._options.attrib.update({"maintenance-mode": "false", "stop-all-resources": "true"})
        return bool(totals)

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
        self._is_in_lists = True
        self._names.add(name)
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

    def _add_resource(self, parent: ET.Element, name: str, agent: str, state: str, line: str) -> None:
        self._is_in_lists = True
        notes = " ".join(re.findall(r"\([^)]*\)", state))
        words = _STATE_WORD.findall(state)
        role = next((word for word in words if re.fullmatch(_ROLES, word)), "Started" if "FAILED" in words else "")
        several = _SEVERAL_NODES.search(state)
        nodes = several[1].split() if several else _STATE_WORD.sub(" ", state).split()[:1]
        if role == "Stopped":
            nodes = []
        elif not nodes and self._node:  # `crm_mon -n` lists resources below their node
            nodes = [self._node]
        is_cut = state.count("(") != state.count(")") or state.count("[") != state.count("]")
        is_cut = is_cut or (several is None and _LIST_AFTER_ROLE.search(state) is not None)
        is_known = bool(role) and not is_cut and (role == "Stopped" or bool(nodes))
        if not is_known or (self._names and not self._names.issuperset(nodes)):
            self._add_unread(line)
        if not is_known and "FAILED" not in words:
            return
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
        for node in nodes:
            ET.SubElement(resource, "node", name=node)

    def _add_fencing(self, match: re.Match[str]) -> None:
        origin = re.search(r"origin=([^\s,]+)", match.string)
        if "a later attempt succeeded" not in match.string:
            fields = {"exit-reason": match[4] or "", "origin": origin[1] if origin else ""}
            history = section_of(self.root, "fence_history")
            ET.SubElement(history, "fence_event", fields, action=match[1], target=match[2], status=match[3])
