"""The state of Pacemaker's nodes and resources, as reported by `crm_mon` on one node.

One `crm_mon` call costs 21 ms of CPU. Without a designated controller (DC), it shows every node as offline and every
resource as stopped, even if they are running. The node and resource states in such output are therefore ignored.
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
"""Commands that enable and disable cluster-wide maintenance mode."""

STATUS = "pacemaker_status() { limit 10 crm_mon --output-as=xml || limit 10 crm_mon -X -r; }\n"
"""A shell function that prints the state as XML. Releases before 2.0.3 need the option -X for that."""

# Pacemaker's tools are run only while its daemon is running as root. Otherwise any local user could impersonate the
# daemon. A node keeps Pacemaker's last 100 configurations, each with its time and author.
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


class PacemakerStatus(StrEnum):
    """The overall state of Pacemaker."""

    KNOWN = "known"  # a DC has been elected, so node and resource states are known
    STARTING = "starting"  # there is no DC, so node and resource states are unknown
    STOPPED = "stopped"  # resources are configured, but Pacemaker is not running on the queried node
    UNUSED = "unused"  # Pacemaker is installed but has no resources


@dataclass(frozen=True, slots=True)
class Origin:
    """Who changed a Pacemaker setting, and when."""

    since: float
    """When the setting was made, in Unix seconds by the node's clock.

    The setting may be older if the node's configuration history does not go back far enough.
    """
    by: str
    """The user, tool and node that made the setting, such as "root with crm_standby on node1"; empty if unknown."""


@dataclass(frozen=True, slots=True)
class PacemakerNode:
    """A node as Pacemaker sees it."""

    name: str
    """The node name in Pacemaker."""
    node_id: int | None = None
    """The node ID. corosync.conf may use a different name for the same ID."""
    online: bool = False
    """Whether the node is in Pacemaker's membership and ready."""
    pending: bool = False
    """Whether the node is still joining."""
    unclean: bool = False
    """Whether the node was lost without a clean shutdown and must be fenced before its resources move."""
    standby: bool = False
    """Whether the node is barred from running resources."""
    maintenance: bool = False
    """Whether the node's resources are unmanaged."""
    is_remote: bool = False
    """Whether this is a Pacemaker Remote node, which is not a corosync member."""

    @property
    def state(self) -> str:
        """The node's most significant state, as one word."""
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
    """The resource ID."""
    agent: str = ""
    """The resource agent, such as "systemd:postgresql"."""
    nodes: tuple[str, ...] = ()
    """The nodes on which the resource is running."""
    promoted: tuple[str, ...] = ()
    """The nodes on which the resource is promoted, such as the primary of a database."""
    is_off: bool = False
    """Whether the resource is disabled."""
    failed: bool = False
    """Whether the resource has failed and has not recovered."""
    blocked: bool = False
    """Whether Pacemaker takes no action on the resource until it is cleaned up."""
    managed: bool = True
    """Whether Pacemaker starts, stops and monitors the resource."""
    orphaned: bool = False
    """Whether the resource is still running although it was removed from the configuration."""
    is_clone: bool = False
    """Whether the resource can run on several nodes."""
    changes: Mapping[str, float] = field(default_factory=dict, compare=False)
    """The time of the last start or stop on each node, in Unix seconds by this machine's clock."""
    seconds: float = field(default=0.0, compare=False)
    """The combined duration in seconds of the resource's last stop and start, as recorded by Pacemaker."""

    @property
    def is_fence_device(self) -> bool:
        """True if the resource is a fence device."""
        return self.agent.startswith("stonith:")

    @property
    def state(self) -> str:
        """The resource's most significant state, as one word."""
        if self.blocked:
            return "blocked"
        if self.failed:
            return "failed"
        if self.nodes:
            return "running"
        return "off" if self.is_off else "stopped"

    @property
    def is_missing(self) -> bool:
        """True if the resource is enabled but stopped."""
        return not self.nodes and not self.is_off and not self.orphaned


@dataclass(frozen=True, slots=True)
class Failure:
    """A failed Pacemaker action. Pacemaker lists the failure until it is cleaned up, even after recovery."""

    resource: str
    """The resource ID, or the target node of a fence action."""
    node: str
    """The node on which the action ran."""
    task: str
    """The name of the failed action, such as start, monitor or reboot."""
    reason: str
    """The failure reason that the agent reported."""


@dataclass(frozen=True, slots=True)
class Pacemaker:
    """The Pacemaker state as reported by one node."""

    standing: PacemakerStatus
    """The overall state of Pacemaker."""
    asked: str = ""
    """Name of the queried node."""
    taken_at: float = 0.0
    """The time of the query, in Unix seconds by this machine's clock."""
    tool: str = ""
    """The management tool on the queried node: "pcs", "crm", or "" for Pacemaker's own tools."""
    quorate: bool = False
    """Whether the partition of Pacemaker's designated controller (DC) has quorum."""
    maintenance: bool = False
    """Whether the whole cluster is in maintenance mode, in which resources keep running unmanaged."""
    stops_all: bool = False
    """Whether `stop-all-resources` is set."""
    no_quorum_policy: str = "stop"
    """What Pacemaker does with resources when there is no quorum: stop, ignore, freeze …"""
    fences: bool = False
    """Whether fencing is enabled."""
    nodes: tuple[PacemakerNode, ...] = ()
    """All nodes, including remote nodes."""
    resources: tuple[Resource, ...] = ()
    """All resources, including fence devices."""
    failures: tuple[Failure, ...] = ()
    """Failed resource actions."""
    fence_failures: tuple[Failure, ...] = ()
    """Failed fence actions."""
    bans: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Nodes on which a resource may not run, by resource."""
    origins: Mapping[str, Origin] = field(default_factory=dict)
    """Who enabled each maintenance or standby setting, and when.

    The keys are "maintenance-mode", "standby NODE" and "maintenance NODE".
    """

    @property
    def services(self) -> tuple[Resource, ...]:
        """All resources except fence devices."""
        return tuple(resource for resource in self.resources if not resource.is_fence_device)

    @property
    def members(self) -> tuple[PacemakerNode, ...]:
        """The Pacemaker nodes that are also corosync members, which excludes remote nodes."""
        return tuple(node for node in self.nodes if not node.is_remote)

    @property
    def is_healthy(self) -> bool:
        """True if Pacemaker's state is known, the cluster has quorum and every member is online."""
        return self.standing is PacemakerStatus.KNOWN and self.quorate and all(node.online for node in self.members)

    @property
    def can_detach(self) -> bool:
        """True if the resources can keep running unmanaged, in maintenance mode, while corosync restarts.

        The Pacemaker manual rules this out with remote nodes. DLM (the controld agent) has its node fenced when it
        loses its connection to corosync.
        """
        has_remote_nodes = any(node.is_remote for node in self.nodes)
        has_dlm = any("controld" in resource.agent for resource in self.services)
        return self.is_healthy and not self.maintenance and not has_remote_nodes and not has_dlm

    @property
    def missing(self) -> tuple[Resource, ...]:
        """The resources that are enabled but stopped."""
        return () if self.stops_all else tuple(resource for resource in self.services if resource.is_missing)

    @property
    def summary(self) -> str:
        """A short summary, such as "3 of 3 online, 3 resources running"."""
        match self.standing:
            case PacemakerStatus.UNUSED:
                return "installed, no resources"
            case PacemakerStatus.STOPPED:
                return "stopped"
            case PacemakerStatus.STARTING:
                return "no DC elected yet, resource states unknown"
        online = sum(node.online for node in self.members)
        words = [f"{online} of {len(self.members)} online"]
        if self.maintenance:
            words.insert(0, "maintenance mode")
        words += [f"{node.name} in {node.state}" for node in self.members if node.state in ("standby", "maintenance")]
        words += [f"{node.name} unclean" for node in self.members if node.unclean]
        ready = {node.name for node in self.nodes if node.online}
        running = [resource.name for resource in self.services if ready & set(resource.nodes)]
        if running:
            few = format_list(running) if len(running) < 3 else format_count(len(running), "resource")
            words.append(f"{few} running")
        if self.missing:
            words.append(f"{format_list([resource.name for resource in self.missing], most=3)} stopped")
        return ", ".join(words)

    def to_json(self) -> dict[str, object]:
        """Return the state as a JSON object."""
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
                    "name": resource.name,
                    "agent": resource.agent,
                    "state": resource.state,
                    "nodes": list(resource.nodes),
                    "promoted": list(resource.promoted),
                    "managed": resource.managed,
                }
                for resource in self.resources
            ],
        }


async def fetch_pacemaker(shell: Shell, purpose: Purpose = Purpose.WORK) -> Pacemaker | None:
    """Return the Pacemaker state from this node; None if Pacemaker is not installed.

    Raises the errors of `FramedScript.run`.
    """
    found = parse_pacemaker(await SCRIPT.run(shell, purpose=purpose), time.time())
    return found and replace(found, asked=shell.node)


def parse_pacemaker(sections: Mapping[str, OutputSection], now: float) -> Pacemaker | None:
    """Parse the output of the Pacemaker query. Never raises; if parsing fails, Pacemaker counts as stopped."""
    tools = lines_of(text_of(sections, "tools"))
    if "crm_mon" not in tools:
        return None
    tool = next((name for name in ("pcs", "crm") if name in tools), "")
    status = parse_status(text_of(sections, "status"), now)
    if status is None:
        return Pacemaker(
            PacemakerStatus.STOPPED if "resources" in tools else PacemakerStatus.UNUSED, taken_at=now, tool=tool
        )
    origins = dict(_origins(text_of(sections, "earlier")))
    return replace(status, tool=tool, origins=origins)


def parse_status(text: str, now: float) -> Pacemaker | None:
    """Parse the XML that `crm_mon` printed at `now`.

    Return None if `crm_mon` failed to connect or the XML is invalid.
    """
    try:
        if "<!DOCTYPE" in text:  # no release prints a DTD, and entities could expand without limit
            return None
        root = ET.fromstring(text)  # noqa: S314 - bounded, and without a document type
    except ET.ParseError:
        return None
    coordinator = root.find("summary/current_dc")
    options = root.find("summary/cluster_options")
    if coordinator is None or root.find("nodes") is None:
        return None
    if not _is(coordinator, "present"):
        return Pacemaker(PacemakerStatus.STARTING, taken_at=now)
    options = ET.Element("none") if options is None else options
    bans: dict[str, tuple[str, ...]] = {}
    for ban in root.iterfind("bans/ban"):
        bans[_text(ban, "resource")] = (*bans.get(_text(ban, "resource"), ()), _text(ban, "node"))
    return Pacemaker(
        PacemakerStatus.KNOWN,
        taken_at=now,
        quorate=_is(coordinator, "with_quorum"),
        maintenance=_is(options, "maintenance-mode"),
        stops_all=_is(options, "stop-all-resources"),
        no_quorum_policy=_text(options, "no-quorum-policy") or "stop",
        fences=_is(options, "stonith-enabled") or _is(options, "fencing-enabled"),
        nodes=tuple(_node(element) for element in root.iterfind("nodes/node")),
        resources=tuple(_resources(root, now)),
        failures=tuple(
            Failure(
                re.sub(r"_[a-z-]+_\d+$", "", _text(element, "op_key")),
                _text(element, "node"),
                _text(element, "task"),
                _text(element, "exitreason") or _text(element, "exitstatus"),
            )
            for element in root.iterfind("failures/failure")
        ),
        fence_failures=tuple(
            Failure(
                _text(element, "target"),
                _text(element, "origin"),
                _text(element, "action"),
                _text(element, "exit-reason"),
            )
            for element in root.iterfind("fence_history/fence_event")
            if element.get("status") == "failed"
        ),
        bans=bans,
    )


def _text(element: ET.Element, name: str) -> str:
    return one_line(element.get(name, ""), limit=MAX_NAME)


def _is(element: ET.Element, name: str) -> bool:
    return element.get(name) == "true"


def _node(element: ET.Element) -> PacemakerNode:
    # With fencing enabled, a node that runs corosync but not Pacemaker is shown as "online", "pending" and "standby".
    is_pending = _is(element, "pending")
    return PacemakerNode(
        _text(element, "name"),
        parse_int(element.get("id")),
        online=_is(element, "online") and not is_pending,
        pending=is_pending and _is(element, "expected_up"),
        unclean=_is(element, "unclean"),
        standby=not is_pending and (_is(element, "standby") or _is(element, "standby_onfail")),
        maintenance=_is(element, "maintenance"),
        is_remote=element.get("type", "member") != "member",
    )


def _time(text: str) -> float | None:
    """Parse a Pacemaker timestamp from a node: "Tue Dec 22 01:21:26 2026", or "2026-12-22 01:21:26Z" since 3.0."""
    for form in ("%a %b %d %H:%M:%S %Y", "%Y-%m-%d %H:%M:%SZ"):
        with suppress(ValueError, OverflowError):
            return time.mktime(time.strptime(text, form))
    return None


def _changes(root: ET.Element, now: float) -> dict[str, dict[str, float]]:
    """Return the time of the last start or stop, by resource and node."""
    last_update = root.find("summary/last_update")
    changes: dict[str, dict[str, float]] = {}
    node_time = None if last_update is None else _time(last_update.get("time", ""))
    for node in root.iterfind("node_history/node"):
        for resource in node.iterfind("resource_history"):
            for operation in resource.iterfind("operation_history"):
                at = _time(operation.get("last-rc-change", ""))
                if node_time and at and operation.get("task") in ("start", "stop"):
                    found = changes.setdefault(_text(resource, "id").partition(":")[0], {})
                    name = _text(node, "name")
                    found[name] = max(found.get(name, 0.0), now - (node_time - at))
    return changes


def _seconds(root: ET.Element) -> dict[str, float]:
    """Return the combined duration of each resource's last stop and start, each measured on the slowest node."""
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
    """Yield each resource once. The instances of a clone share one ID, or have "ID:NUMBER" if globally unique."""
    changes = _changes(root, now)
    seconds = _seconds(root)
    instances: dict[str, list[ET.Element]] = {}
    clones = {*root.iterfind(".//clone//resource"), *root.iterfind(".//bundle//resource")}
    for element in root.iterfind("resources//resource"):
        instances.setdefault(_text(element, "id").partition(":")[0], []).append(element)
    for name, elements in list(instances.items())[:_MAX_RESOURCES]:
        true_attributes = {key for instance in elements for key, value in instance.items() if value == "true"}
        yield Resource(
            name,
            _text(elements[0], "resource_agent"),
            _nodes_with_role(elements, _RUNNING),
            _nodes_with_role(elements, ("Promoted", "Master")),
            is_off=elements[0].get("target_role") == "Stopped",
            failed=any(_is(instance, "failed") and not _is(instance, "failure_ignored") for instance in elements),
            blocked="blocked" in true_attributes,
            managed="managed" in true_attributes,
            orphaned="orphaned" in true_attributes or "removed" in true_attributes,
            is_clone=elements[0] in clones,
            changes=changes.get(name, {}),
            seconds=seconds.get(name, 0.0),
        )


def _nodes_with_role(instances: Sequence[ET.Element], roles: Collection[str]) -> tuple[str, ...]:
    """Return the nodes on which a resource has one of these roles."""
    nodes = (node for instance in instances if instance.get("role") in roles for node in instance.iter("node"))
    return tuple(dict.fromkeys(_text(node, "name") for node in nodes))


def _origins(text: str) -> Iterator[tuple[str, Origin]]:
    """Yield the origin (author and time) of each setting in the current Pacemaker configuration.

    The origin is the oldest configuration in the unbroken series of configurations that have the setting.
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
            tool = f"with {tool}" if tool not in ("", user) else ""  # 3.0 records the user as the client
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
