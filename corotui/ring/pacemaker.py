"""Pacemaker, which runs above the ring: its nodes and resources, as `crm_mon` on one node tells them.

One `crm_mon` costs 21 ms of CPU. Without a coordinator (DC) it shows every node as offline and every resource as
stopped, even if they run. So such an answer says nothing of nodes and resources.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from enum import StrEnum
from xml.etree import ElementTree as ET

from corotui.cluster.events import Purpose
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.phrasing import format_count, format_list
from corotui.cluster.text import lines_of, one_line
from corotui.ring.tools import parse_int
from corotui.ssh.remote_script import FramedScript, OutputSection, text_of
from corotui.ssh.shell import Shell

MAINTENANCE_ON = "crm_attribute -n maintenance-mode -v true"
MAINTENANCE_OFF = "crm_attribute -n maintenance-mode -D"
"""Commands that put all of Pacemaker into maintenance mode, and end it."""

STATUS = "pacemaker_status() { limit 10 crm_mon --output-as=xml || limit 10 crm_mon -X -r; }\n"
"""A shell function that prints the state as XML. Releases before 2.0.3 need the option -X for that."""

# Pacemaker's tools are asked only while its daemon runs as root: otherwise any user of the node could answer them. A
# node keeps Pacemaker's last 100 configurations, and each says when and by whom it was written.
SCRIPT = FramedScript(
    STATUS
    + r"""
tools() {
    for tool in crm_mon pcs crm; do ! command -v "$tool" >/dev/null 2>&1 || echo "$tool"; done
    ! grep -qs '<primitive ' /var/lib/pacemaker/cib/cib.xml || echo resources
}
earlier() {
    cd /var/lib/pacemaker/cib || return
    set -- cib.xml $(ls -t | grep '^cib-[0-9]*\.raw$' | head -n 100)
    stat -c '%n:%Y' "$@"
    grep -HE '<(cib|node) |<nvpair .*name="(standby|maintenance|maintenance-mode)"' "$@"
}
section tools tools
if [ -n "$(daemon_pids pacemakerd)" ]; then
    status=$(pacemaker_status 2>/dev/null)
    section status printf '%s\n' "$status"
    case $status in *standby=\"true\"* | *maintenance*=\"true\"*) section earlier earlier ;; esac
fi
""",
    name="pacemaker",
)

_MAX_RESOURCES = 2_000
_RUNNING = frozenset({"Started", "Promoted", "Unpromoted", "Master", "Slave"})
_EARLIER_LINE = re.compile(r"(cib\.xml|cib-\d+\.raw):(.*)")
_ATTRIBUTE = re.compile(r'([\w-]+)="([^"]*)"')
_ON = frozenset({"true", "on", "yes", "y", "1"})


class Standing(StrEnum):
    """What is known of Pacemaker as a whole."""

    KNOWN = "known"  # it has a coordinator, which knows the state of nodes and resources
    STARTING = "starting"  # no coordinator: nothing is known of nodes and resources
    STOPPED = "stopped"  # it has resources, and does not run on the node that was asked
    UNUSED = "unused"  # it is installed and has no resource


@dataclass(frozen=True, slots=True)
class Origin:
    """Who set something, and when."""

    since: float
    """Unix seconds by the node's clock. The node may not remember further back."""
    by: str
    """User, tool and node: "root with crm_standby on node1"; "" where the node does not know."""


@dataclass(frozen=True, slots=True)
class PacemakerNode:
    """A node as Pacemaker sees it."""

    name: str
    """Its name in Pacemaker."""
    node_id: int | None = None
    """Its nodeid. corosync.conf may have another name for the same nodeid."""
    online: bool = False
    """Whether it is in Pacemaker's membership, and ready."""
    pending: bool = False
    """Whether it has still to join."""
    unclean: bool = False
    """Whether it was lost without a stop, and has to be fenced before its resources move."""
    standby: bool = False
    """Whether it may run no resource."""
    maintenance: bool = False
    """Whether its resources are left alone."""
    is_remote: bool = False
    """Whether it is in Pacemaker alone, and not in the ring."""

    @property
    def state(self) -> str:
        """The most important thing about the node, in one word."""
        if self.unclean:
            return "unclean"
        if not self.online:
            return "joining" if self.pending else "offline"
        if self.standby:
            return "standby"
        return "maintenance" if self.maintenance else "online"


@dataclass(frozen=True, slots=True)
class Resource:
    """A resource. All instances of a clone together are one resource."""

    name: str
    """Its id."""
    agent: str = ""
    """Its agent: "systemd:postgresql"."""
    nodes: tuple[str, ...] = ()
    """Where it runs."""
    promoted: tuple[str, ...] = ()
    """Where it runs in the promoted role, such as the primary of a database."""
    is_off: bool = False
    """Whether somebody switched it off."""
    failed: bool = False
    """Whether it has failed and has not recovered."""
    blocked: bool = False
    """Whether Pacemaker leaves it alone until somebody cleans up."""
    managed: bool = True
    """Whether Pacemaker starts, stops and watches it."""
    orphaned: bool = False
    """Whether it runs though nobody has configured it any more."""
    is_clone: bool = False
    """Whether it may run on several nodes."""
    changes: Mapping[str, float] = field(default_factory=dict, compare=False)
    """When it was started or stopped last, by node: Unix seconds by this machine's clock."""
    seconds: float = field(default=0.0, compare=False)
    """How long its last stop and start took together, as far as Pacemaker knows."""

    @property
    def is_fence_device(self) -> bool:
        """Whether it switches nodes off."""
        return self.agent.startswith("stonith:")

    @property
    def state(self) -> str:
        """The most important thing about the resource, in one word."""
        if self.blocked:
            return "blocked"
        if self.failed:
            return "failed"
        if self.nodes:
            return "running"
        return "off" if self.is_off else "stopped"

    @property
    def is_missing(self) -> bool:
        """Whether it should run, and does so nowhere."""
        return not self.nodes and not self.is_off and not self.orphaned


@dataclass(frozen=True, slots=True)
class Failure:
    """An action that failed on a node. It stays until somebody cleans up, also after a recovery."""

    resource: str
    """The resource; the node that should be fenced for a fence action."""
    node: str
    """Where the action ran."""
    task: str
    """The action: start, monitor, reboot …"""
    reason: str
    """Why it failed, as the agent said."""


@dataclass(frozen=True, slots=True)
class Pacemaker:
    """Pacemaker as one node tells it."""

    standing: Standing
    """What is known."""
    asked: str = ""
    """Name of the node that was asked."""
    taken_at: float = 0.0
    """When the node was asked: Unix seconds by this machine's clock."""
    tool: str = ""
    """Which tool manages resources there: pcs, crm, or "" for Pacemaker's own."""
    quorate: bool = False
    """Whether the coordinator's partition has quorum."""
    maintenance: bool = False
    """Whether the whole cluster is in maintenance mode: resources run on, and nobody watches them."""
    stops_all: bool = False
    """Whether all resources are switched off together."""
    no_quorum_policy: str = "stop"
    """What Pacemaker does with resources when there is no quorum: stop, ignore, freeze …"""
    fences: bool = False
    """Whether lost nodes are to be fenced."""
    nodes: tuple[PacemakerNode, ...] = ()
    """Its nodes, remote ones among them."""
    resources: tuple[Resource, ...] = ()
    """Its resources, fence devices among them."""
    failures: tuple[Failure, ...] = ()
    """Actions of resources that failed."""
    fence_failures: tuple[Failure, ...] = ()
    """Attempts to fence a node that failed."""
    bans: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Nodes on which a resource may not run, by resource."""
    origins: Mapping[str, Origin] = field(default_factory=dict)
    """Who set "maintenance-mode", "standby NODE" and "maintenance NODE"."""

    @property
    def services(self) -> tuple[Resource, ...]:
        """The resources without fence devices."""
        return tuple(each for each in self.resources if not each.is_fence_device)

    @property
    def members(self) -> tuple[PacemakerNode, ...]:
        """The nodes that belong to the ring, too."""
        return tuple(node for node in self.nodes if not node.is_remote)

    @property
    def is_whole(self) -> bool:
        """Whether its state is known, it has quorum, and every node is ready."""
        return self.standing is Standing.KNOWN and self.quorate and all(node.online for node in self.members)

    @property
    def can_detach(self) -> bool:
        """Whether its resources can run on unwatched, in maintenance mode, while corosync restarts.

        Pacemaker's manual rules that out with remote nodes. DLM (the agent controld) has its node fenced when it loses
        corosync.
        """
        has_remote_nodes = any(node.is_remote for node in self.nodes)
        has_dlm = any("controld" in each.agent for each in self.services)
        return self.is_whole and not self.maintenance and not has_remote_nodes and not has_dlm

    @property
    def missing(self) -> tuple[Resource, ...]:
        """The resources that should run, and do so nowhere."""
        return () if self.stops_all else tuple(each for each in self.services if each.is_missing)

    @property
    def summary(self) -> str:
        """The state in a few words: "3 of 3 online, 2 resources run"."""
        match self.standing:
            case Standing.UNUSED:
                return "installed, without resources"
            case Standing.STOPPED:
                return "stopped"
            case Standing.STARTING:
                return "no coordinator yet, so nothing is known of resources"
        online = sum(node.online for node in self.members)
        words = [f"{online} of {len(self.members)} online"]
        if self.maintenance:
            words.insert(0, "maintenance mode")
        words += [f"{node.name} in {node.state}" for node in self.members if node.state in ("standby", "maintenance")]
        words += [f"{node.name} unclean" for node in self.members if node.unclean]
        ready = {node.name for node in self.nodes if node.online}
        running = [each.name for each in self.services if ready & set(each.nodes)]
        if running:
            few = format_list(running) if len(running) < 3 else format_count(len(running), "resource")
            words.append(f"{few} {'runs' if len(running) == 1 else 'run'}")
        if self.missing:
            words.append(f"{format_list([each.name for each in self.missing], most=3)} stopped")
        return ", ".join(words)

    def to_json(self) -> dict[str, object]:
        """The state as a JSON object."""
        return {
            "standing": self.standing.value,
            "summary": self.summary,
            "asked": self.asked,
            "taken_at": self.taken_at,
            "quorate": self.quorate,
            "maintenance": self.maintenance,
            "nodes": [{"name": node.name, "state": node.state, "remote": node.is_remote} for node in self.nodes],
            "resources": [
                {
                    "name": each.name,
                    "agent": each.agent,
                    "state": each.state,
                    "nodes": list(each.nodes),
                    "promoted": list(each.promoted),
                    "managed": each.managed,
                }
                for each in self.resources
            ],
        }


async def ask_pacemaker(shell: Shell, purpose: Purpose = Purpose.WORK) -> Pacemaker | None:
    """Returns Pacemaker as this node tells it, None where it is not installed.

    Raises what `FramedScript.run` raises.
    """
    found = parse_pacemaker(await SCRIPT.run(shell, purpose=purpose), time.time())
    return found and replace(found, asked=shell.node)


def parse_pacemaker(sections: Mapping[str, OutputSection], now: float) -> Pacemaker | None:
    """Parses the answer of a node. Never raises: if the answer is not understood, Pacemaker counts as stopped."""
    tools = lines_of(text_of(sections, "tools"))
    if "crm_mon" not in tools:
        return None
    tool = next((name for name in ("pcs", "crm") if name in tools), "")
    status = parse_status(text_of(sections, "status"), now)
    if status is None:
        return Pacemaker(Standing.STOPPED if "resources" in tools else Standing.UNUSED, taken_at=now, tool=tool)
    origins = dict(_origins(text_of(sections, "earlier")))
    return replace(status, tool=tool, origins=origins)


def parse_status(text: str, now: float) -> Pacemaker | None:
    """Parses what `crm_mon` printed in XML at `now`; None where it reached no daemon, or printed something else."""
    try:
        if "<!DOCTYPE" in text:  # no release writes one; entities could make it endless
            return None
        root = ET.fromstring(text)  # noqa: S314 - bounded, and without a document type
    except ET.ParseError:
        return None
    coordinator = root.find("summary/current_dc")
    options = root.find("summary/cluster_options")
    if coordinator is None or root.find("nodes") is None:
        return None
    if not _is(coordinator, "present"):
        return Pacemaker(Standing.STARTING, taken_at=now)
    options = ET.Element("none") if options is None else options
    bans: dict[str, tuple[str, ...]] = {}
    for ban in root.iterfind("bans/ban"):
        bans[_text(ban, "resource")] = (*bans.get(_text(ban, "resource"), ()), _text(ban, "node"))
    return Pacemaker(
        Standing.KNOWN,
        taken_at=now,
        quorate=_is(coordinator, "with_quorum"),
        maintenance=_is(options, "maintenance-mode"),
        stops_all=_is(options, "stop-all-resources"),
        no_quorum_policy=_text(options, "no-quorum-policy") or "stop",
        fences=_is(options, "stonith-enabled") or _is(options, "fencing-enabled"),
        nodes=tuple(_node(each) for each in root.iterfind("nodes/node")),
        resources=tuple(_resources(root, now)),
        failures=tuple(
            Failure(
                re.sub(r"_[a-z-]+_\d+$", "", _text(each, "op_key")),
                _text(each, "node"),
                _text(each, "task"),
                _text(each, "exitreason") or _text(each, "exitstatus"),
            )
            for each in root.iterfind("failures/failure")
        ),
        fence_failures=tuple(
            Failure(_text(each, "target"), _text(each, "origin"), _text(each, "action"), _text(each, "exit-reason"))
            for each in root.iterfind("fence_history/fence_event")
            if each.get("status") == "failed"
        ),
        bans=bans,
    )


def _text(element: ET.Element, name: str) -> str:
    return one_line(element.get(name, ""), limit=MAX_NAME)


def _is(element: ET.Element, name: str) -> bool:
    return element.get(name) == "true"


def _node(element: ET.Element) -> PacemakerNode:
    # Where fencing is on, a node without Pacemaker is "online", "pending" and in "standby" while its corosync runs.
    waits = _is(element, "pending")
    return PacemakerNode(
        _text(element, "name"),
        parse_int(element.get("id")),
        online=_is(element, "online") and not waits,
        pending=waits and _is(element, "expected_up"),
        unclean=_is(element, "unclean"),
        standby=not waits and (_is(element, "standby") or _is(element, "standby_onfail")),
        maintenance=_is(element, "maintenance"),
        is_remote=element.get("type", "member") != "member",
    )


def _time(text: str) -> float | None:
    """A time by the node's clock: "Tue Dec 22 01:21:26 2026", or "2026-12-22 01:21:26Z" since 3.0."""
    for form in ("%a %b %d %H:%M:%S %Y", "%Y-%m-%d %H:%M:%SZ"):
        with suppress(ValueError, OverflowError):
            return time.mktime(time.strptime(text, form))
    return None


def _changes(root: ET.Element, now: float) -> dict[str, dict[str, float]]:
    """When each resource was started or stopped last, by resource and node."""
    asked_at = root.find("summary/last_update")
    changes: dict[str, dict[str, float]] = {}
    answered = None if asked_at is None else _time(asked_at.get("time", ""))
    for node in root.iterfind("node_history/node"):
        for resource in node.iterfind("resource_history"):
            for operation in resource.iterfind("operation_history"):
                at = _time(operation.get("last-rc-change", ""))
                if answered and at and operation.get("task") in ("start", "stop"):
                    found = changes.setdefault(_text(resource, "id").partition(":")[0], {})
                    name = _text(node, "name")
                    found[name] = max(found.get(name, 0.0), now - (answered - at))
    return changes


def _seconds(root: ET.Element) -> dict[str, float]:
    """How long the last stop and the last start of each resource took together; the slowest node counts."""
    longest: dict[str, dict[str, float]] = {}
    for resource in root.iterfind("node_history/node/resource_history"):
        for operation in resource.iterfind("operation_history"):
            task = operation.get("task")
            took = re.fullmatch(r"(\d{1,9})ms", operation.get("exec-time", ""), re.ASCII)
            if task in ("start", "stop") and took:
                own = longest.setdefault(_text(resource, "id").partition(":")[0], {})
                own[task] = max(own.get(task, 0.0), int(took[1]) / 1000)
    return {name: sum(own.values()) for name, own in longest.items()}


def _resources(root: ET.Element, now: float) -> Iterator[Resource]:
    """Yields each resource once. The instances of a clone have one id, or "ID:NUMBER" if they are told apart."""
    changes = _changes(root, now)
    seconds = _seconds(root)
    instances: dict[str, list[ET.Element]] = {}
    clones = {*root.iterfind(".//clone//resource"), *root.iterfind(".//bundle//resource")}
    for element in root.iterfind("resources//resource"):
        instances.setdefault(_text(element, "id").partition(":")[0], []).append(element)
    for name, elements in list(instances.items())[:_MAX_RESOURCES]:
        some = {key for each in elements for key, value in each.items() if value == "true"}
        yield Resource(
            name,
            _text(elements[0], "resource_agent"),
            _places(elements, _RUNNING),
            _places(elements, ("Promoted", "Master")),
            is_off=elements[0].get("target_role") == "Stopped",
            failed=any(_is(each, "failed") and not _is(each, "failure_ignored") for each in elements),
            blocked="blocked" in some,
            managed="managed" in some,
            orphaned="orphaned" in some or "removed" in some,
            is_clone=elements[0] in clones,
            changes=changes.get(name, {}),
            seconds=seconds.get(name, 0.0),
        )


def _places(instances: Sequence[ET.Element], roles: Collection[str]) -> tuple[str, ...]:
    """The nodes on which a resource has one of these roles."""
    nodes = (node for each in instances if each.get("role") in roles for node in each.iter("node"))
    return tuple(dict.fromkeys(_text(node, "name") for node in nodes))


def _origins(text: str) -> Iterator[tuple[str, Origin]]:
    """Yields who made each setting of the current configuration, and when.

    That is the author of the oldest configuration from which on every later one has the setting.
    """
    times: dict[str, float] = {}
    authors: dict[str, str] = {}
    settings: dict[str, set[str]] = {}
    node = ""
    for line in lines_of(text):
        if not (match := _EARLIER_LINE.fullmatch(line)):
            continue
        name, rest = match.groups()
        if re.fullmatch(r"\d{1,12}", rest, re.ASCII):
            times[name] = float(rest)
            settings[name] = set()
            continue
        values = dict(_ATTRIBUTE.findall(rest))
        if "<cib " in rest:
            user = values.get("update-user", "")
            tool = values.get("update-client", "")
            origin = values.get("update-origin", "")
            tool = f"with {tool}" if tool not in ("", user) else ""  # 3.0 names the user there
            authors[name] = " ".join(filter(None, (user, tool, origin and f"on {origin}")))
        elif "<node " in rest:
            node = values.get("uname", "")
        elif name in settings and values.get("value", "").lower() in _ON:
            setting = values["name"]
            settings[name].add(setting if setting == "maintenance-mode" else f"{setting} {node}")
    for setting in settings.get("cib.xml", ()):
        oldest = "cib.xml"
        for name in times:  # the newest first
            if setting not in settings[name]:
                break
            oldest = name
        yield setting, Origin(times[oldest], one_line(authors.get(oldest, ""), limit=MAX_NAME))
