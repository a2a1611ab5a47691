"""Types for the cluster state that the nodes report, and for changes of that state."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import field
from enum import StrEnum
from typing import Any

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.gaps import QueryGap, Topic, has_read
from corotui.cluster.json_form import TRANSIENT, json_key, json_schema, to_json_form
from corotui.cluster.phrasing import format_list
from corotui.monitor.changes.record import KnownChanges
from corotui.monitor.changes.unfinished import UnfinishedChange
from corotui.monitor.events.kinds import EventFields, EventKind, EventSource, Wording
from corotui.monitor.events.text import current_wording
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.past.ring.model import LinkEnds, NodeLoad, Stability
from corotui.stack.facts.pmxcfs import Pmxcfs
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
lazy from corotui.monitor.expected import ExpectedRing
lazy from corotui.monitor.proxmox.ha import HaStatus
lazy from corotui.stack.pacemaker.cib import Cib
lazy from corotui.stack.pacemaker.scheduler_output import SchedulerOutput


@dataclass(frozen=True, slots=True)
class LinkView:
    """A link to one peer as a node sees it."""

    link: int
    """Number of the link, from 0."""
    peer: str
    """Name of the peer."""
    connected: bool
    """Whether the peer is reachable over this link."""
    enabled: bool = True
    """Whether the daemon uses the link. False if the link is in the nodelist but knet rejected it."""
    latency: int | None = field(default=None, metadata=json_key("latency_us"))
    """Average round-trip time in microseconds; None if this corosync version does not report it."""
    mtu: int | None = None
    """The MTU of the link, in bytes."""
    down_count: int | None = None
    """Number of times the link went down since corosync started; None if corosync does not count link failures."""
    loss: int | None = field(default=None, metadata=json_key("loss_percent"))
    """Percentage of recent pings without a reply; None if pings were not counted."""


@dataclass(frozen=True, slots=True)
class DeviceView:
    """The quorum device as a node sees it."""

    host: str = ""
    """The corosync-qnetd host from corosync.conf; empty if not set."""
    algorithm: str = ""
    """The voting algorithm: ffsplit or lms."""
    registered: bool = False
    """Whether corosync-qdevice is registered with corosync on this node."""
    alive: bool = False
    """Whether corosync-qdevice responds to corosync in time."""
    votes_here: bool = False
    """Whether the device votes for this node's partition."""
    votes: int | None = None
    """The quorum device's votes as counted by this node; None if no member has a device registered."""
    peers_without_vote: tuple[str, ...] = field(default=(), metadata=TRANSIENT)
    """The other members that, according to this node's votequorum, do not get the device's vote."""


class ErrorReason(StrEnum):
    """Why a node's view is missing or incomplete."""

    UNREACHABLE = "unreachable"
    TIMEOUT = "timeout"
    NOT_INSTALLED = "not-installed"
    NOT_RUNNING = "not-running"
    BUSY = "busy"
    NO_ACCESS = "no-access"
    NO_SPACE = "no-space"
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class NodeView:
    """The cluster as one node sees it.

    Every field that is not TRANSIENT appears in `--json`, in the schema and in the history; see json_form.py.
    """

    name: str
    """Name of the node."""
    reachable: bool
    """Whether the node was reachable over SSH."""
    taken_at: float
    """Time of the node's last response, in Unix seconds by this machine's clock."""
    corosync_version: str = field(default="", metadata=json_key("corosync"))
    """The installed corosync version; empty if corosync is not installed."""
    running: bool = False
    """Whether corosync is running: it responded, or a query to it timed out."""
    hung: bool = False
    """Whether corosync is running but did not respond to at least one query within 5 s."""
    node_id: int | None = None
    """The node ID; None if unknown."""
    ring_id: str = ""
    """The ring ID as corosync-quorumtool prints it, such as "1.e"."""
    quorate: bool = False
    """Whether the node reports quorum."""
    members: tuple[str, ...] = ()
    """Member names from corosync.conf. A member without a name is listed by its node ID."""
    links: tuple[LinkView, ...] = ()
    """The node's links to the other nodes."""
    votes: int | None = None
    """Votes of this node."""
    expected_votes: int | None = None
    """The number of votes that the node expects the cluster to have; None if unknown."""
    total_votes: int | None = None
    """Votes of all members."""
    quorum: int | None = None
    """Votes needed for quorum."""
    flags: tuple[str, ...] = ()
    """The votequorum flags, such as Quorate and WaitForAll."""
    retransmits: int | None = None
    """Retransmitted messages since corosync started."""
    error: str = ""
    """Why the node did not respond, or which part of its output could not be parsed."""
    error_reason: ErrorReason | None = None
    """The category of the failure in `error`; None if there is no error."""
    token_losses: int | None = None
    """Number of times the token was lost since corosync started."""
    rings_formed: int | None = None
    """Number of memberships that the node has entered since corosync started; None if unknown."""
    join_counts: tuple[int, ...] = ()
    """How often each of `members` has joined since corosync started on this node; empty if unknown."""
    left_out: tuple[str, ...] = ()
    """One message for each command whose output exceeded a size limit."""
    device: DeviceView | None = None
    """The quorum device; None if the node has none."""
    pmxcfs: Pmxcfs | None = None
    """The state of /etc/pve; None if the node does not run Proxmox VE."""
    login_failed: bool = field(default=False, metadata=TRANSIENT)
    """Whether sshd responded, but rejected the login or did not complete it."""
    sudo_advice: str = field(default="", metadata=TRANSIENT)
    """What to do if the login worked, but sudo refused. The node then does not count as reachable."""
    needs_password: bool = field(default=False, metadata=TRANSIENT)
    """Whether SSH or sudo prompted for a password or passphrase, and got none."""
    is_connecting: bool = field(default=False, metadata=TRANSIENT)
    """Whether the first login has neither succeeded nor failed, for example during a prompt."""
    settings: Mapping[str, str] = field(default=frozendict(), compare=False, repr=False, metadata=TRANSIENT)
    """The running configuration, by cmap key; empty if unknown."""
    last_pause: tuple[int, float] | None = field(default=None, metadata=TRANSIENT)
    """The last scheduling pause of corosync: its time (Unix milliseconds, node's clock) and length in seconds."""
    late_token: tuple[float, float] | None = field(default=None, metadata=TRANSIENT)
    """The last long token delay: its time (Unix seconds, this machine's clock) and length in seconds."""
    clock_jump: tuple[float, float] | None = field(default=None, metadata=TRANSIENT)
    """The last jump of the node's clock: its time (Unix seconds, this machine's clock) and size in seconds."""
    load: NodeLoad | None = field(default=None, compare=False, metadata=TRANSIENT)
    """What the node sent with its last heartbeat; None unless it is monitored."""
    has_pacemaker: bool = field(default=False, metadata=TRANSIENT)
    """Whether Pacemaker is installed."""
    changes: KnownChanges | None = field(default=None, repr=False, metadata=TRANSIENT)
    """What the node knows about unfinished changes of corotui."""
    is_outdated: bool = field(default=False, metadata=TRANSIENT)
    """Whether the node has signaled a change whose details have not been fetched yet."""
    gaps: tuple[QueryGap, ...] = field(default=(), metadata=TRANSIENT)
    """What was not read. The fields of those topics have their defaults, which say nothing about the node."""

    @property
    def is_quorum_known(self) -> bool:
        """False if the node's tool has failed, and no other member has reported the quorum of its partition."""
        return has_read(self.gaps, Topic.QUORUM) or bool(self.ring_id)

    @property
    def is_responding(self) -> bool:
        """True if corosync responded to the last query."""
        return self.reachable and self.running and not self.hung

    @property
    def drops_connections(self) -> bool:
        """True if corosync gives no answer because its tools cannot connect. It may work as a member nevertheless."""
        return self.hung and self.error_reason is ErrorReason.OTHER

    @property
    def runs_default_conf(self) -> bool:
        """True if corosync runs alone on loopback, as it does after the installation of Debian's package."""
        address = self.settings.get("nodelist.node.0.ring0_addr")
        return address == "127.0.0.1" and "nodelist.node.1.ring0_addr" not in self.settings

    @property
    def rejects_clients(self) -> bool:
        """True if corosync is running but rejects connections from its tools. `error` has the reason."""
        return self.running and not self.hung and not self.members and bool(self.error)

    @property
    def configured_peers(self) -> frozenset[str]:
        """The peers to which the node has knet links, up or down.

        Empty for other transports, which list only members.
        """
        return frozenset(link.peer for link in self.links if link.down_count is not None)

    def ends(self, link: LinkView) -> LinkEnds:
        """Return the link number and the two sorted node names, which identify a link in the same way on both nodes."""
        return (link.link, min(self.name, link.peer), max(self.name, link.peer))

    def peers_without_link(self, kept: Callable[[int], bool]) -> list[str]:
        """Return the sorted names of the peers that have no connected link, counting only links that `kept` accepts."""
        peers = {link.peer for link in self.links}
        return sorted(peers - {link.peer for link in self.links if link.connected and kept(link.link)})

    def to_json(self) -> dict[str, object]:
        """Return the view as a JSON object."""
        return dict(to_json_form(self))


@dataclass(frozen=True, slots=True)
class LinkSummary:
    """The state of one link number, combined from all running nodes."""

    link: int
    """Number of the link, from 0."""
    paths: int
    """Number of connection endpoints: two for each pair of nodes that both report the link."""
    connected: int
    """Number of endpoints that are connected to their peer."""
    latency: int | None
    """Mean round-trip time of the connected endpoints in microseconds; None if no endpoint reports it."""
    down_count: int | None
    """Total number of times the endpoints went down since corosync started; None if no endpoint counts them."""


@dataclass(frozen=True, slots=True)
class RunningOperation:
    """An operation or a fencing that Pacemaker is waiting for."""

    task: str
    node: str
    resource: str
    timeout: float
    since: float | None = None
    """When monitoring saw it begin, in Unix seconds by this machine's clock."""


@dataclass(frozen=True, slots=True)
class ClientAttempt:
    """The result of a service's probe, from the operator's machine. Reports store the fields by name."""

    probe: str
    """Its description, without secrets."""
    error: str = ""
    doubt: str = ""
    """A sentence that says why the error may concern only this machine."""
    is_command: bool = False

    @property
    def is_outage(self) -> bool:
        """True if the probe has failed, and that counts for the health."""
        return bool(self.error) and not self.doubt


@dataclass(frozen=True, slots=True)
class Ring:
    """The cluster state, merged from the views of all nodes."""

    healthy: bool
    """Whether corosync is fully operational. For the whole cluster, see `cluster_verdict`.

    All nodes except `unchecked` respond, have quorum, and report the same ring ID and exactly the expected members and
    votes (including those of a quorum device). Every link is connected at both ends.
    """
    quorate: bool
    """Whether the cluster has quorum."""
    expected_count: int
    """The number of nodes that the cluster should have."""
    members: tuple[str, ...]
    """Names of the members of the largest quorate partition."""
    nodes: tuple[NodeView, ...]
    """The view of each node."""
    findings: tuple[Finding, ...] = ()
    """Problems of the cluster as a whole."""
    unheard: tuple[str, ...] = ()
    """Unreachable nodes that together may have quorum; empty if the quorum state is certain."""
    pacemaker: Pacemaker | None = None
    """The Pacemaker state; None if Pacemaker was not queried or is not installed."""
    pacemaker_severity: Severity = Severity.OK
    """The highest severity among the findings for Pacemaker and its resources, ignoring INFO."""
    pmxcfs_severity: Severity = Severity.OK
    """The highest severity among the findings for Proxmox VE's /etc/pve, ignoring INFO."""
    change: UnfinishedChange | None = None
    """The change that is running or was interrupted."""
    cib: "Cib | None" = field(default=None, repr=False)
    """Pacemaker's configuration, with promotion scores and fail counts; None if it was not read."""
    scheduler: "SchedulerOutput | None" = field(default=None, repr=False)
    """Pacemaker's next transition. It is queried only while an action may be blocked."""
    ha: "HaStatus | None" = None
    """The guests of Proxmox VE's HA manager; None if they were not queried."""
    unchecked: tuple[str, ...] = ()
    """The members that are unreachable over SSH without that being a fault. See `ExpectedRing.ssh_optional`."""
    expected: "ExpectedRing | None" = field(default=None, compare=False, repr=False)
    """What the views were compared with."""
    stability: Stability | None = field(default=None, repr=False)
    """What has disturbed the ring lately; None if the logs were not read."""
    operations: tuple[RunningOperation, ...] = field(default=(), compare=False)
    clients: Mapping[str, ClientAttempt] = frozendict()
    """The results of the probes of the started services, by service."""
    checks: tuple[ServiceCheckResult, ...] = ()
    """The results of the operator's checks. A service that is not started has none."""

    @property
    def has_voted_quorum(self) -> bool:
        """True if the cluster is quorate by its votes. Without a provider, corosync calls every partition quorate."""
        return self.quorate and any(view.total_votes is not None for view in self.nodes)

    @property
    def failing_services(self) -> frozenset[str]:
        """The services that every view shows as down, although Pacemaker has started them."""
        checked = {result.service for result in self.checks if result.outcome is CheckOutcome.FAILED}
        probed = {service for service, attempt in self.clients.items() if attempt.is_outage}
        return frozenset(checked | probed)

    @property
    def is_left_in_maintenance(self) -> bool:
        """True if an interrupted change has set maintenance mode, and the mode is still on."""
        if self.change is None or self.change.is_running or not self.change.holds_maintenance:
            return False
        return self.pacemaker is not None and self.pacemaker.maintenance

    @property
    def unreachable(self) -> tuple[str, ...]:
        """The nodes that are unreachable over SSH, except `unchecked`."""
        return tuple(view.name for view in self.nodes if not view.reachable and view.name not in self.unchecked)

    @property
    def is_proxmox(self) -> bool:
        """True if a node runs Proxmox VE."""
        return any(view.pmxcfs is not None for view in self.nodes)

    def links_of(self, view: NodeView) -> Sequence[LinkView]:
        """Return a node's links to the other members. If the node is not a member, return all of its links."""
        if view.name not in self.members:
            return view.links
        members = frozenset(self.members)
        return [link for link in view.links if link.peer in members]

    @property
    def is_operational(self) -> bool:
        """True if corosync is healthy and /etc/pve, if there is one, has no problem."""
        return self.healthy and self.pmxcfs_severity is Severity.OK

    @property
    def services(self) -> tuple[PacemakerService, ...]:
        """Pacemaker's services; empty if they are not known."""
        return self.pacemaker.services if self.pacemaker else ()

    def may_be_member(self, name: str) -> bool:
        """True unless a response shows that the node is outside the quorate partition."""
        if self.quorate:
            return name in self.members
        for view in self.nodes:
            if view.name == name:
                return not view.reachable or view.hung or view.rejects_clients or not view.is_quorum_known
        return True

    @property
    def members_without_pacemaker(self) -> list[str]:
        """The members on which Pacemaker is installed but not online; empty if Pacemaker is unused or unknown."""
        state = self.pacemaker
        if state is None or state.standing not in (PacemakerStatus.KNOWN, PacemakerStatus.STOPPED):
            return []
        online = [node for node in state.members if node.online]
        offline = []
        for view in self.nodes:
            needs_pacemaker = view.has_pacemaker and view.is_responding
            if view.name in self.unchecked:
                needs_pacemaker = state.standing is PacemakerStatus.KNOWN  # a stopped Pacemaker knows no other node
            is_online = any(
                node.name == view.name or (node.node_id and node.node_id == view.node_id) for node in online
            )
            if needs_pacemaker and view.name in self.members and not is_online:
                offline.append(view.name)
        return offline

    @property
    def links(self) -> tuple[LinkSummary, ...]:
        """One summary per link number."""
        return tuple(_summarise_links(self.nodes))

    @property
    def any_reachable(self) -> bool:
        """True if any node is reachable. If none is, `quorate` is False although the real quorum state is unknown."""
        return any(node.reachable for node in self.nodes)

    @property
    def is_quorum_known(self) -> bool:
        """False if nodes that cannot be queried may have quorum."""
        return self.quorate or not self.unheard

    @property
    def is_quorum_unread(self) -> bool:
        """True if nodes may have quorum although they answer, because their tool has failed."""
        return any(view.reachable and view.name in self.unheard and not view.is_quorum_known for view in self.nodes)

    @property
    def assumed_members(self) -> tuple[str, ...]:
        """The nodes that a change must treat as members of a quorate partition, also if quorum was not read."""
        if not self.is_quorum_unread:
            return self.members
        return tuple(view.name for view in self.nodes if view.reachable and view.name in self.unheard)

    @property
    def quorum_text(self) -> str:
        """The cluster's quorum state as text for display."""
        if self.quorate:
            return "quorate"
        return "no quorum" if self.is_quorum_known else "quorum unknown"

    @property
    def silence_text(self) -> str:
        """Why nothing is known if no node is reachable."""
        if refusing := [view.name for view in self.nodes if view.sudo_advice]:
            return f"membership unknown, sudo refuses on {format_list(refusing, most=2)}"
        return "no node is responding"

    @property
    def is_membership_known(self) -> bool:
        """False if no node has reported its members, although corosync may be running."""
        return self.is_quorum_known or any(view.members for view in self.nodes if view.is_responding)

    @property
    def member_count(self) -> str:
        """The size of the quorate or else the largest partition, such as "2 of 3". Includes a member being added."""
        if not self.is_membership_known:
            return f"? of {self.expected_count}"
        count = len(self.members) or max((len(view.members) for view in self.nodes if view.is_responding), default=0)
        return f"{count} of {max(self.expected_count, count)}"


@dataclass(frozen=True, slots=True)
class RingEvent:
    """A change in the cluster. Code uses the event's kind and fields, from which the description is also generated."""

    at: float
    """The time of the event, in Unix seconds by this machine's clock."""
    kind: EventKind
    """The kind of the event."""
    severity: Severity = Severity.INFO
    """The severity of the event."""
    node: str | None = None
    """The affected node; None if the event affects several nodes or none."""
    fields: EventFields = field(default_factory=EventFields)
    """The structured data of the event. Which fields are set depends on `kind`."""
    source: EventSource = EventSource.LIVE
    """How corotui detected the event."""
    stored_wording: Wording | None = None
    """The text of an event stored by an earlier release, which lacks the fields needed to generate the text."""

    @property
    def kinds(self) -> frozenset[EventKind]:
        """The event's kind, followed by the kind of the accompanying quorum change, if any."""
        if self.fields.quorum is None:
            return frozenset({self.kind})
        return frozenset({self.kind, self.fields.quorum.kind})

    @property
    def wording(self) -> Wording:
        """The human-readable description of the event."""
        return self.stored_wording or current_wording(self.kind, self.node, self.fields, self.source)

    @property
    def text(self) -> str:
        """The human-readable summary, such as "node3 joined"."""
        return self.wording.text

    @property
    def detail(self) -> str:
        """The human-readable detail, such as "3 members, quorate"."""
        return self.wording.detail

    def fields_json(self) -> dict[str, object]:
        """Return the fields that are set, as a JSON object."""
        values = {key: getattr(self.fields, key) for key in EventFields.__dataclass_fields__}
        return {key: to_json_form(value) for key, value in values.items() if value not in (None, ())}

    def to_json(self) -> dict[str, object]:
        """Return the event as a JSON object; `event_schema` describes it."""
        wording = self.wording
        return {
            "at": self.at,
            "text": wording.text,
            "severity": self.severity,
            "node": self.node,
            "detail": wording.detail,
            "kind": self.kind,
            "fields": self.fields_json(),
            "source": self.source,
            "message": wording.text,
            "message_detail": wording.detail,
        }


def event_schema() -> dict[str, Any]:  # Any: JSON
    """Return the JSON Schema of `RingEvent.to_json`."""
    properties = json_schema(RingEvent)["properties"]
    del properties["stored_wording"]
    properties["fields"]["required"] = []
    sentences = {
        "text": "A human-readable description of the event. The wording may change.",
        "detail": "The human-readable detail. The wording may change.",
        "message": "The same as `text`.",
        "message_detail": "The same as `detail`.",
    }
    properties |= {key: {"type": "string", "description": text} for key, text in sentences.items()}
    return {
        "description": "A change in the cluster.",
        "type": "object",
        "properties": properties,
        "required": list(properties),
    }


def _summarise_links(nodes: Iterable[NodeView]) -> Iterator[LinkSummary]:
    """Yield a summary for each link number, from the views of the running nodes."""
    by_number: dict[int, list[LinkView]] = {}
    for node in nodes:
        if node.running:
            for link in node.links:
                by_number.setdefault(link.link, []).append(link)
    for number, views in sorted(by_number.items()):
        connected = [view for view in views if view.connected]
        latencies = [view.latency for view in connected if view.latency is not None]
        downs = [view.down_count for view in views if view.down_count is not None]
        yield LinkSummary(
            number,
            paths=len(views),
            connected=len(connected),
            latency=sum(latencies) // len(latencies) if latencies else None,
            down_count=sum(downs) if downs else None,
        )


def runs_only_default_conf(views: tuple[NodeView, ...]) -> bool:
    """True if corosync runs on some of several nodes, but only with the package's default configuration."""
    running = [view for view in views if view.running]
    return len(views) > 1 and bool(running) and all(view.runs_default_conf for view in running)


def responding_views(views: Sequence[NodeView]) -> tuple[NodeView, ...]:
    """Return the views of the nodes whose corosync reported its members in the last query."""
    return tuple(view for view in views if view.is_responding and view.members and view.is_quorum_known)
