"""The ring as the nodes see it, and its changes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from corotui.cluster.finding import Finding, Severity
from corotui.ring.event_kinds import EventFields, EventKind, EventSource, Wording
from corotui.ring.event_text import current_wording
from corotui.ring.json_form import TRANSIENT, json_key, json_schema, to_json_form
from corotui.ring.pacemaker import Pacemaker
from corotui.ring.released_text import released_wording

LinkEnds = tuple[int, str, str]
"""Number of a link and the names of its two nodes, in alphabetical order."""


@dataclass(frozen=True, slots=True)
class LinkView:
    """A link to one peer as a node sees it."""

    link: int
    """Number of the link, from 0."""
    peer: str
    """Name of the peer."""
    connected: bool
    """Whether the peer answers on this link."""
    enabled: bool = True
    """Whether the daemon uses the link. False: the nodelist has it, and knet refused it."""
    latency: int | None = field(default=None, metadata=json_key("latency_us"))
    """Average round trip in microseconds, None where this version of corosync does not report it."""
    mtu: int | None = None
    """Bytes."""
    down_count: int | None = None
    """How often the link went down since corosync started, None where it does not count."""
    loss: int | None = field(default=None, metadata=json_key("loss_percent"))
    """Percentage of recent pings without a reply, None if they were not counted."""


@dataclass(frozen=True, slots=True)
class DeviceView:
    """The quorum device as a node sees it."""

    host: str = ""
    """Host of corosync-qnetd as corosync.conf names it, "" if it does not."""
    algorithm: str = ""
    """How votes are given: ffsplit or lms."""
    registered: bool = False
    """Whether corosync-qdevice is registered with corosync on this node."""
    alive: bool = False
    """Whether it answers corosync in time."""
    votes_here: bool = False
    """Whether it casts its vote for the partition of this node."""
    votes: int | None = None
    """Votes of the device that this node counts, None if no member has a device registered."""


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
    """Whether ssh answered."""
    taken_at: float
    """When the node answered last: Unix seconds by this machine's clock."""
    corosync_version: str = field(default="", metadata=json_key("corosync"))
    """Installed version, "" where there is none."""
    running: bool = False
    """Whether corosync runs: it answered, or a query to it timed out."""
    hung: bool = False
    """Whether corosync runs but left at least one query unanswered for 5 s."""
    node_id: int | None = None
    """Its nodeid; None if unknown."""
    ring_id: str = ""
    """As corosync-quorumtool prints it: "1.e"."""
    quorate: bool = False
    """Whether it reports quorum."""
    members: tuple[str, ...] = ()
    """Names from corosync.conf; the node id as text where a node has no name."""
    links: tuple[LinkView, ...] = ()
    """Its links to the other nodes."""
    votes: int | None = None
    """Votes of this node."""
    expected_votes: int | None = None
    """Expected votes; None if unknown."""
    total_votes: int | None = None
    """Votes of all members."""
    quorum: int | None = None
    """Votes needed for quorum."""
    flags: tuple[str, ...] = ()
    """Flags of votequorum: Quorate, WaitForAll ..."""
    retransmits: int | None = None
    """Retransmitted messages since corosync started."""
    error: str = ""
    """Why the node did not answer, or which part of its answer was not understood."""
    error_reason: ErrorReason | None = None
    """The kind of `error`, None if there is no error."""
    token_losses: int | None = None
    """Lost tokens since corosync started."""
    rings_formed: int | None = None
    """Memberships that the node has entered since corosync started, None if unknown."""
    join_counts: tuple[int, ...] = ()
    """How often each of `members` has joined since corosync started on this node; empty if unknown."""
    left_out: tuple[str, ...] = ()
    """Answers that were longer than a node's can be, a sentence for each."""
    device: DeviceView | None = None
    """The quorum device, None if the node knows of none."""
    settings: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False, metadata=TRANSIENT)
    """What corosync runs with, by cmap key; empty where it is not known."""
    last_pause: tuple[int, float] | None = field(default=None, metadata=TRANSIENT)
    """When corosync was last not scheduled in time (Unix milliseconds of the node), and for how many seconds."""
    late_token: tuple[float, float] | None = field(default=None, metadata=TRANSIENT)
    """When the node last missed the token for long (Unix seconds of this machine), and for how many seconds."""
    clock_jump: tuple[float, float] | None = field(default=None, metadata=TRANSIENT)
    """When the node's clock was last set (Unix seconds of this machine), and by how many seconds."""
    has_pacemaker: bool = field(default=False, metadata=TRANSIENT)
    """Whether Pacemaker is installed."""
    is_outdated: bool = field(default=False, metadata=TRANSIENT)
    """Whether the node said that something changed, and has not yet said what."""

    @property
    def answers(self) -> bool:
        """Whether its corosync answered when the node was asked last."""
        return self.reachable and self.running and not self.hung

    @property
    def refuses(self) -> bool:
        """Whether corosync runs there and turns its tools away; `error` says why."""
        return self.running and not self.hung and not self.members and bool(self.error)

    @property
    def configured_peers(self) -> frozenset[str]:
        """The peers to which knet keeps links, up or down. Empty with other transports, which know only members."""
        return frozenset(link.peer for link in self.links if link.down_count is not None)

    def ends(self, link: LinkView) -> LinkEnds:
        """The ends of one of the node's links, which are the same whichever end reports the link."""
        return (link.link, min(self.name, link.peer), max(self.name, link.peer))

    def peers_without_link(self, kept: Callable[[int], bool]) -> list[str]:
        """Returns the peers that are not connected by any of the links whose numbers `kept` accepts, sorted."""
        peers = {link.peer for link in self.links}
        return sorted(peers - {link.peer for link in self.links if link.connected and kept(link.link)})

    def to_json(self) -> dict[str, object]:
        """The view as a JSON object."""
        return dict(to_json_form(self))


@dataclass(frozen=True, slots=True)
class LinkSummary:
    """A link of the ring, as all running nodes together report it."""

    link: int
    """Number of the link, from 0."""
    paths: int
    """Ends of connections on it: two for each pair of nodes that both report it."""
    connected: int
    """How many of these ends have a peer that answers."""
    latency: int | None
    """Mean round trip of the connected ends in microseconds, None if none reports it."""
    down_count: int | None
    """How often the ends went down since each corosync started, None if none counts that."""


@dataclass(frozen=True, slots=True)
class Ring:
    """The ring, merged from the views of all nodes."""

    healthy: bool
    """Whether every node answers, all report the same ring id and exactly the expected members and votes (those of a
    quorum device included), with quorum, and every link is connected from both ends."""
    quorate: bool
    """Whether the ring has quorum."""
    expected_count: int
    """Number of nodes of the cluster."""
    members: tuple[str, ...]
    """Names of the members of the largest quorate partition."""
    nodes: tuple[NodeView, ...]
    """The view of each node."""
    findings: tuple[Finding, ...] = ()
    """What is wrong with the ring as a whole."""
    unheard: tuple[str, ...] = ()
    """Names of the nodes that were not heard and may have quorum; empty if the ring has it, or certainly none."""
    pacemaker: Pacemaker | None = None
    """What runs above the ring, None where nobody asked or there is no Pacemaker."""
    above: Severity = Severity.OK
    """The gravest severity of what is wrong with Pacemaker and its resources; INFO does not count."""

    @property
    def links(self) -> tuple[LinkSummary, ...]:
        """Each link once."""
        return tuple(_summarise_links(self.nodes))

    @property
    def is_heard(self) -> bool:
        """Whether any node answers now. If none does, `quorate` is False, and nothing is known of quorum."""
        return any(node.reachable for node in self.nodes)

    @property
    def quorum_words(self) -> str:
        """Whether the ring has quorum, as far as that is known."""
        if self.quorate:
            return "quorate"
        return "quorum unknown" if self.unheard else "no quorum"

    @property
    def member_count(self) -> str:
        """How many nodes are in the ring, and how many should be: "2 of 3". A member that is being added counts."""
        return f"{len(self.members)} of {max(self.expected_count, len(self.members))}"

    def to_json(self) -> dict[str, object]:
        """The ring as a JSON object."""
        return {
            "healthy": self.healthy,
            "quorate": self.quorate,
            "expected": self.expected_count,
            "members": list(self.members),
            "nodes": [node.to_json() for node in self.nodes],
            "pacemaker": self.pacemaker.to_json() if self.pacemaker else None,
            "findings": [finding.to_json() for finding in self.findings],
        }


@dataclass(frozen=True, slots=True)
class RingEvent:
    """A change in the cluster. Code uses its kind and fields; its sentences are rendered from them."""

    at: float
    """Unix seconds by this machine's clock."""
    kind: EventKind
    """What happened."""
    severity: Severity = Severity.INFO
    """How severe it is."""
    node: str | None = None
    """The affected node, None if there are several or none."""
    fields: EventFields = field(default_factory=EventFields)
    """The values that belong to the kind."""
    source: EventSource = EventSource.LIVE
    """How corotui learned of it."""
    stored_wording: Wording | None = None
    """The wording of an event that an earlier release stored. Its fields are too incomplete to render it again."""

    @property
    def kinds(self) -> frozenset[EventKind]:
        """The kind, and also the kind of the quorum change if the event includes one."""
        if self.fields.quorum is None:
            return frozenset({self.kind})
        return frozenset({self.kind, self.fields.quorum.kind})

    @property
    def wording(self) -> Wording:
        """The event in words, for people."""
        return self.stored_wording or current_wording(self.kind, self.node, self.fields, self.source)

    @property
    def released(self) -> Wording:
        """The event in the frozen words that hook patterns and scripts match."""
        return self.stored_wording or released_wording(self.kind, self.node, self.fields, self.source) or self.wording

    @property
    def text(self) -> str:
        """The sentence for people: "node3 joined"."""
        return self.wording.text

    @property
    def detail(self) -> str:
        """The detail for people: "3 members, quorate"."""
        return self.wording.detail

    def fields_json(self) -> dict[str, object]:
        """Return the fields that are set, as a JSON object."""
        values = {key: getattr(self.fields, key) for key in EventFields.__dataclass_fields__}
        return {key: to_json_form(value) for key, value in values.items() if value not in (None, ())}

    def to_json(self) -> dict[str, object]:
        """Return the event as a JSON object; `event_schema` describes it."""
        released = self.released
        wording = self.wording
        return {
            "at": self.at,
            "text": released.text,
            "severity": self.severity,
            "node": self.node,
            "detail": released.detail,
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
        "text": "The event in the frozen wording that hook patterns and scripts can match.",
        "detail": "The detail in that frozen wording.",
        "message": "The event in words for people. The wording may change.",
        "message_detail": "The detail in words for people. The wording may change.",
    }
    properties |= {key: {"type": "string", "description": text} for key, text in sentences.items()}
    return {
        "description": "A change in the cluster.",
        "type": "object",
        "properties": properties,
        "required": list(properties),
    }


@dataclass(frozen=True, slots=True)
class LoggedLine:
    """A line of a node's journal."""

    at: float
    """Unix seconds by this machine's clock."""
    node: str
    """Name of the node."""
    text: str
    """The message."""


def _summarise_links(nodes: Iterable[NodeView]) -> Iterator[LinkSummary]:
    """Counts the paths of running nodes, by link."""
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


def answering_views(views: Sequence[NodeView]) -> tuple[NodeView, ...]:
    """The views of nodes whose corosync reported its members in its last answer."""
    return tuple(view for view in views if view.answers and view.members)
