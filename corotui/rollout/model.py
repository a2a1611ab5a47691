"""What an operator asks of a rollout, what it would do, and what came of it."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import TYPE_CHECKING, NamedTuple

from corotui.cluster.commands import ServiceManager, ServiceVerb
from corotui.cluster.dataclass_json import encode
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.version import Version, version_or_none
from corotui.ring.expected import ExpectedRing, ring_from_conf
from corotui.rollout.approval import Fingerprint, gate_json, refusals_of
from corotui.rollout.impact import NO_IMPACT, Impact
from corotui.rollout.impact_text import describe_quorum, describe_rollback, impact_lines
from corotui.rollout.members import NO_MEMBER_CHANGES, MemberChanges
from corotui.rollout.overrides import Refusal
from corotui.ssh.file_scripts import FileOwner

if TYPE_CHECKING:
    from corotui.ring.model import Ring
    from corotui.source.upgrade import PackageSwap


@dataclass(frozen=True, slots=True)
class KeyChoice:
    """What the operator said about the key."""

    source: str = ""
    """The node whose key all others get, "" to let the plan choose and ask."""
    accepted_path: str = ""
    """Path of a file that is the key although it does not look like one, "" for none."""


@dataclass(frozen=True, slots=True)
class PlanOptions:
    """The operator's choices that affect how a change is planned."""

    key: KeyChoice = KeyChoice()
    move_resources: bool = False
    """Move Pacemaker resources off a node before it restarts, instead of using maintenance mode."""
    keep_failed: bool = False
    """Leave a failed change in place instead of rolling it back."""


DEFAULT_OPTIONS = PlanOptions()


@dataclass(frozen=True, slots=True)
class ConfRequest:
    """A request to roll out a corosync.conf."""

    conf: bytes | None = field(default=None, repr=False)
    """The file to roll out, or None for the file in the cluster directory."""
    title: str = ""
    """The title of the progress display, or "" for a plain rollout."""


@dataclass(frozen=True, slots=True)
class ServiceRequest:
    """What the operator wants done to daemons."""

    verb: ServiceVerb
    """Whether the daemons are started, stopped or restarted."""
    nodes: tuple[str, ...] = ()
    """The nodes, in the order of the restart; empty for all."""
    order: StartOrder | None = None
    """Together or one by one; None lets the plan choose: one by one where the ring keeps quorum meanwhile."""


@dataclass(frozen=True, slots=True)
class UpgradeRequest:
    """Other packages of corosync on all nodes."""

    to: str = ""
    """The version, as the package manager or as corosync writes it; "" for the newest that all nodes can get, or
    for the one that cluster.toml has built."""


@dataclass(frozen=True, slots=True)
class KeyRotationRequest:
    """A new authkey on all nodes."""


Request = ConfRequest | ServiceRequest | UpgradeRequest | KeyRotationRequest


ABSENT = "-"
"""Stands in place of the sha256 of a file that does not exist."""


ROOT_READABLE = FileOwner(0o644, 0, 0)
"""Mode and owner that corosync.conf gets on a node that had none."""


class KeyAction(StrEnum):
    """What happens to the authkey of a node."""

    NONE = "none"
    """The configuration needs no key."""
    KEEP = "keep"
    CREATE = "create"
    """corosync-keygen creates it on this node."""
    COPY = "copy"
    """The key is copied from the node that has or creates it."""


class ConfAction(StrEnum):
    """What happens to the corosync.conf of a node."""

    KEEP = "keep"
    WRITE = "write"


class ServiceAction(StrEnum):
    """What happens to the daemon of a node."""

    NONE = "none"
    """The daemon runs with this configuration already."""
    START = "start"
    RESTART = "restart"
    RELOAD = "reload"
    STOP = "stop"


STARTS = (ServiceAction.START, ServiceAction.RESTART)
"""The actions after which a daemon has read its files and bound its addresses anew."""
STOPS = (ServiceAction.RESTART, ServiceAction.STOP)
"""The actions that end a running daemon."""


class StartOrder(StrEnum):
    """In which order the daemons start."""

    TOGETHER = "together"
    ROLLING = "rolling"
    """One node after another; each one must be back in the ring before the next one stops."""


@dataclass(frozen=True, slots=True)
class NodePlan:
    """What happens on one node."""

    name: str
    """Name of the node."""
    version: str = ""
    """The corosync there as the node reports it, "" if none is installed."""
    program: str = "corosync"
    """Path of the daemon."""
    needs_install: bool = False
    """Whether corosync is not installed there."""
    key_action: KeyAction = KeyAction.NONE
    """What happens to its authkey."""
    conf_action: ConfAction = ConfAction.KEEP
    """What happens to its corosync.conf."""
    service_action: ServiceAction = ServiceAction.NONE
    """What happens to its daemon."""
    enable: bool = False
    """Whether the service is enabled at boot by this rollout."""
    goes_back: bool = False
    """Whether this undoes an earlier change of the node: its service is disabled instead of enabled, and it gets its
    earlier packages again."""
    conf_owner: FileOwner = ROOT_READABLE
    """Mode and owner with which its corosync.conf is written: those of the present file, unless they are too wide."""
    conf_sha256_before: str = ABSENT
    """sha256 of the present corosync.conf, ABSENT if there is none."""
    key_sha256_before: str = ABSENT
    """sha256 of the present authkey, ABSENT if there is none."""
    missing_directories: tuple[str, ...] = ()
    """Directories that the daemon needs and the node lacks; the rollout creates them."""
    diff: str = ""
    """Unified diff of the node's corosync.conf and the new one, without secrets; "" if it is not written."""
    service_manager: ServiceManager = ServiceManager.SYSTEMD
    """What manages its services."""
    was_running: bool = False
    """Whether corosync runs there now."""
    was_in_ring: bool = False
    """Whether it runs as part of a ring, not on the distribution's sample, so that a restart is noticed."""
    replaces_unmanaged: bool = False
    """Whether a corosync that its service does not know has to be stopped first."""
    pacemaker: bool = False
    """Whether Pacemaker is stopped before its corosync, and started after it."""
    packages: PackageSwap | None = None
    """The packages that are replaced while its corosync is stopped, None for none."""

    @property
    def release(self) -> Version | None:
        """The node's corosync as numbers; None if it has none."""
        return version_or_none(self.version)

    @property
    def gets_key(self) -> bool:
        """Whether it has another key afterwards."""
        return self.key_action in (KeyAction.CREATE, KeyAction.COPY)

    @property
    def gets_conf(self) -> bool:
        """Whether its corosync.conf is written."""
        return self.conf_action is ConfAction.WRITE

    @property
    def rejoins(self) -> bool:
        """Whether it leaves a running ring for a restart."""
        return self.was_in_ring and self.service_action is ServiceAction.RESTART

    @property
    def is_noop(self) -> bool:
        """Whether nothing happens on this node."""
        changes = self.needs_install or self.gets_key or self.gets_conf or self.enable
        return not changes and self.service_action is ServiceAction.NONE

    def to_json(self) -> dict[str, object]:
        """Returns the node's plan as one JSON object."""
        return {
            "name": self.name,
            "corosync": self.version,
            "install": self.needs_install,
            "key": self.key_action.value,
            "conf": self.conf_action.value,
            "start": self.service_action.value,
            "enable": self.enable,
            "directories": list(self.missing_directories),
            "diff": self.diff,
        }


class PlannedFile(NamedTuple):
    """A file of a node during a rollout."""

    path: str
    """Where it is."""
    before: str
    """Its sha256 when the plan is made, ABSENT for none."""
    after: str
    """Its sha256 after the commit."""
    is_changed: bool
    """Whether the rollout writes it."""


@dataclass(frozen=True, slots=True)
class ServiceChange:
    """What a plan that writes no files does to daemons, and what the ring must be afterwards."""

    title: str
    """What is done, for people and for the journal: "Restart of node1, node2"."""
    verb: ServiceVerb
    """What happens to the daemons."""
    nodes: tuple[str, ...]
    """The nodes whose daemons change, in the order of the change."""
    present: tuple[str, ...]
    """The nodes that are in the ring afterwards."""
    quorate: bool
    """Whether that ring has quorum."""


@dataclass(frozen=True, slots=True)
class VersionRaise:
    """How the directory's corosync.conf gets a config_version above all others."""

    old: int
    """The number in the directory's file, 0 if it has none."""
    new: int
    """The number that is rolled out."""
    why: str
    """What holds the highest number so far, without a full stop."""

    @property
    def sentence(self) -> str:
        """What happens to the directory's file, and why."""
        before = f" in place of {self.old}" if self.old else ""
        return f"corosync.conf of this directory gets config_version {self.new}{before}: {self.why}."


def name_links(links: Collection[int]) -> str:
    """Returns links by their numbers: "link 1", "links 1, 2"."""
    return f"link{'s' if len(links) > 1 else ''} {', '.join(map(str, sorted(links)))}"


@dataclass(frozen=True, slots=True)
class LinkMove:
    """How links get new values without a stop: one reload takes them out, another adds them again."""

    links: tuple[int, ...]
    """Numbers of the links."""
    conf: bytes = field(repr=False)
    """The configuration between the two reloads, without these links."""

    @property
    def subject(self) -> str:
        """The links in a sentence."""
        return name_links(self.links)


@dataclass(frozen=True, slots=True)
class PlanStep:
    """One step of a plan, in the order in which the steps are done."""

    what: str
    """What is done, in a few words."""
    nodes: tuple[str, ...]
    """The nodes on which it is done."""
    command: str
    """The command that runs there, or what corotui does itself."""
    risk: str
    """What may happen to the ring meanwhile."""
    undo: str
    """What takes it back, "" where there is nothing to take back."""


@dataclass(frozen=True, slots=True)
class PlanReport:
    """What a plan found on the nodes, how it goes on, and what it costs."""

    found: tuple[str, ...] = ()
    """What differs on the nodes from what was rolled out, as sentences: hand edits, a divided ring, unnamed nodes."""
    settings: tuple[str, ...] = ()
    """What each changed setting takes, as sentences: a reload, a restart of one node after the other, a stop."""
    steps: tuple[PlanStep, ...] = ()
    """The steps in their order."""
    revert: str = ""
    """A sentence with the command that reverts the completed change, or "" if there is none."""


@dataclass(frozen=True, slots=True)
class Plan:
    """What a rollout changes on all nodes."""

    cluster: str
    """Name of the cluster directory's cluster."""
    conf: bytes = field(repr=False)
    """The corosync.conf that is rolled out."""
    conf_sha256: str
    """SHA-256 of the new configuration in hex digits."""
    nodes: tuple[NodePlan, ...]
    """Every node of the cluster that is changed, in the order of cluster.toml."""
    members: MemberChanges = NO_MEMBER_CHANGES
    """The nodes that leave, and the nodes that the rollout goes on without."""
    order: StartOrder = StartOrder.TOGETHER
    """In which order daemons are started."""
    keeps_quorum: bool = False
    """Whether the plan promises that the ring keeps quorum while nodes stop. No stop may break that promise."""
    may_lose_quorum: bool = False
    """Whether the operator was told that quorum is lost. If not, no stop may end the quorum of the ring, not even one
    that came back after the plan was made."""
    title: str = ""
    """What is done, for people and for the journal; "" for a rollout of the configuration."""
    service_change: ServiceChange | None = None
    """What is done to daemons if the plan changes no file; None for a rollout."""
    key_source: str = ""
    """The node whose key the others get, or which creates it; "" if no key is needed."""
    key_path: str = AUTHKEY_PATH
    """Where the key is on every node."""
    key_sha256_after: str = ABSENT
    """sha256 of the key that the nodes get; ABSENT until it is known."""
    logfiles: tuple[str, ...] = ()
    """The files that the configuration logs to."""
    ring_limit: float = 60.0
    """How long the ring may take to form, seconds."""
    node_names: Mapping[int, str] = field(default_factory=dict)
    """Node id -> name."""
    summary: tuple[str, ...] = ()
    """What happens, one sentence each, in the order in which it happens."""
    changes: tuple[Mapping[str, object], ...] = ()
    """The settings that change for a running ring: conf.SettingChange as JSON."""
    current_conf: bytes | None = field(default=None, repr=False)
    """The configuration on which the ring runs, None if its nodes have different ones or there is no ring."""
    version_raise: VersionRaise | None = None
    """How `conf` differs from the directory's file, None if it does not. The rollout writes it there first."""
    publisher: str = ""
    """The node on which /etc/pve/corosync.conf is replaced, for Proxmox VE to bring it to all; "" where each node's own
    file is written."""
    kept_resources: tuple[str, ...] = ()
    """Resources that run on in Pacemaker's maintenance mode while daemons restart."""
    link_move: LinkMove | None = None
    """The links that are taken out and added again on the way to `conf`, None if none are. The rollout that only takes
    them out has it as well."""
    links_back: tuple[int, ...] = ()
    """The links that the rollout before this one took out, and that this one adds again."""
    report: PlanReport = field(default_factory=PlanReport)
    """What was found, the steps, their price and the way back."""
    warnings: tuple[str, ...] = ()
    """What the operator should know, as sentences."""
    failed_checks: tuple[Refusal, ...] = ()
    """Refusals that do not follow from the impact."""
    impact: Impact = NO_IMPACT
    request: Request = ConfRequest()
    """What was requested. Together with `options`, this is enough to make the plan again."""
    options: PlanOptions = DEFAULT_OPTIONS
    directory_files: Mapping[str, str] = field(default_factory=dict)
    """The sha256 of cluster.toml and corosync.conf in the cluster directory when the plan was made, by file name."""

    @property
    def refusals(self) -> tuple[Refusal, ...]:
        """All reasons not to run the plan."""
        return refusals_of(self)

    @property
    def fingerprint(self) -> Fingerprint:
        """Everything that the plan depends on and does."""
        nodes = {f"the state of {node.name}": node for node in self.nodes}
        return {**self.member_fingerprint, **nodes, "the impact": self.impact}

    @property
    def member_fingerprint(self) -> Fingerprint:
        """The part of the fingerprint that installing or repairing other nodes must not change.

        It leaves out the state of nodes outside the running cluster, and the exact vote count.
        """
        key = next((node.key_sha256_before for node in self.nodes if node.name == self.key_source), ABSENT)
        steps = (self.names, self.order, self.members.leaving, self.members.dead, self.members.absent)
        return {
            **self.directory_files,
            **{f"the state of {node.name}": node for node in self.nodes if node.was_in_ring},
            "the new configuration": self.conf_sha256,
            "the authkey": (self.key_source, self.key_path, key),
            "the steps": (*steps, self.service_change, self.link_move, self.publisher, self.kept_resources),
            "the impact": replace(self.impact, quorum=replace(self.impact.quorum, votes=None)),
        }

    @property
    def conclusion(self) -> tuple[str, ...]:
        """The last lines of a printed plan: its impact, and how to revert it. Empty if the plan changes nothing."""
        if self.changes_nothing:
            return ()
        revert = (self.report.revert,) if self.report.revert else ()
        return (*impact_lines(self.impact), *revert)

    @property
    def guards_quorum(self) -> bool:
        """Whether a node must not be stopped if the ring would lose quorum by that: the operator was not told so."""
        return self.keeps_quorum or not self.may_lose_quorum

    @property
    def rolling_nodes(self) -> tuple[NodePlan, ...]:
        """The nodes that are restarted one after another, in that order; empty unless `order` is ROLLING."""
        return tuple(node for node in self.nodes if node.rejoins and self.order is StartOrder.ROLLING)

    @property
    def names(self) -> tuple[str, ...]:
        """Names of `nodes`."""
        return tuple(node.name for node in self.nodes)

    @property
    def expected_ring(self) -> ExpectedRing:
        """What the ring must be once this configuration runs on all nodes."""
        releases = [node.release for node in self.nodes if node.release is not None]
        release = max(releases, default=DEFAULT_RELEASE)
        order = [*self.node_names.values()]  # that of the file, whichever nodes are changed first
        names = sorted(self.names, key=lambda name: order.index(name) if name in order else -1)
        ring = ring_from_conf(names, self.node_names, self.conf, release, absent=self.members.absent)
        return replace(ring, needs_device=False)

    @property
    def is_empty(self) -> bool:
        """Whether there is nothing to change on any node, and nothing is refused."""
        return self.changes_nothing and not self.refusals

    @property
    def changes_nothing(self) -> bool:
        """Whether there is nothing to change on any node."""
        return all(node.is_noop for node in self.nodes) and not self.members.leaving

    def node(self, name: str) -> NodePlan:
        """Returns the plan of a node. Raises KeyError for an unknown name."""
        return {node.name: node for node in self.nodes}[name]

    def files(self, node: NodePlan) -> tuple[PlannedFile, ...]:
        """Returns the files of a node that nobody else may change meanwhile.

        The key comes first, so that a node never has a new configuration without its key.
        """
        key_after = self.key_sha256_after if node.gets_key else node.key_sha256_before
        conf_after = self.conf_sha256 if node.gets_conf else node.conf_sha256_before
        conf = PlannedFile(CONF_PATH, node.conf_sha256_before, conf_after, node.gets_conf)
        if node.key_action is KeyAction.NONE:
            return (conf,)
        return PlannedFile(self.key_path, node.key_sha256_before, key_after, node.gets_key), conf

    def changed_files(self, node: NodePlan) -> tuple[PlannedFile, ...]:
        """Returns the files of a node that the rollout writes."""
        return tuple(file for file in self.files(node) if file.is_changed)

    def undoing(self, node: NodePlan) -> NodePlan:
        """Returns what brings the daemon of a node back to how it ran before this plan."""
        # A member that somebody started by hand is started by its service from now on: nothing else can start it.
        ran = node.was_in_ring or (node.was_running and not node.replaces_unmanaged)
        action = ServiceAction.RESTART if ran else ServiceAction.STOP
        if ran and self.service_change is not None and node.packages is None:
            action = ServiceAction.START  # no daemon that runs is stopped
        if node.service_action is ServiceAction.NONE:
            action = node.service_action
        return replace(node, service_action=action, goes_back=True, replaces_unmanaged=False)

    def made_paths(self, node: NodePlan) -> tuple[str, ...]:
        """Returns the logs and directories that the rollout makes on a node, in the order in which to remove them."""
        made = node.missing_directories
        return (*(path for path in self.logfiles if path.rpartition("/")[0] in made), *reversed(made))

    def to_json(self) -> dict[str, object]:
        """Returns the plan, without the files as one JSON object."""
        return {
            "cluster": self.cluster,
            "empty": self.is_empty,
            "words": list(self.summary),
            "changes": [dict(change) for change in self.changes],
            "warnings": list(self.warnings),
            "nodes": [node.to_json() for node in self.nodes],
            "members": self.members.to_json(),
            "order": self.order.value,
            "keeps_quorum": self.keeps_quorum,
            "service_change": encode(self.service_change),
            "key_from": self.key_source,
            "ring_limit": self.ring_limit,
            "conf_sha256": self.conf_sha256,
            "config_version": encode(self.version_raise),
            "moved_links": list(self.link_move.links) if self.link_move else [],
            "found": list(self.report.found),
            "settings": list(self.report.settings),
            "steps": encode(self.report.steps),
            "price": "" if self.changes_nothing else describe_quorum(self.impact.quorum),
            "way_back": "" if self.changes_nothing else describe_rollback(self.impact.rollback),
            **gate_json(self),
        }


class RolloutStatus(StrEnum):
    """How a rollout ended."""

    NOTHING = "nothing"
    """There was nothing to change."""
    DONE = "done"
    FAILED = "failed"
    """The files are in place, and the ring is not as it should be."""
    UNDONE = "undone"
    """It failed, and all nodes are as before."""
    FORGOTTEN = "forgotten"
    """It was closed without being finished or undone; nodes stay as they are."""
    INTERRUPTED = "interrupted"
    """It was stopped at a safe point."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a rollout that changed something, or had nothing to change."""

    status: RolloutStatus
    """How it ended."""
    what: str
    """What happened, one or two sentences."""
    ring: Ring | None = None
    """The ring at the end, None if it was not asked."""
    problems: Mapping[str, str] = field(default_factory=dict)
    """Node -> what it lacks of a healthy ring."""
    recent_logs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Node -> the lines of corosync's log that say why it failed, oldest first."""
    generation: int | None = None
    """The number under which the configuration is kept."""
    next_step: str = ""
    """What the operator can do now, or ""."""
    overrun: str = ""
    """A sentence with the real length of a quorum outage that was longer than planned, otherwise ""."""
    revert: str = ""
    """A sentence with the command that reverts the completed change, or "" if there is none."""

    @property
    def healthy(self) -> bool:
        """Whether the ring was asked and is healthy."""
        return self.ring is not None and self.ring.healthy

    def to_json(self) -> dict[str, object]:
        """Returns the outcome as one JSON object."""
        return {
            "result": self.status.value,
            "what": self.what,
            "healthy": self.healthy,
            "missing": dict(self.problems),
            "said": {node: list(lines) for node, lines in self.recent_logs.items()},
            "generation": self.generation,
            "next": self.next_step,
            "price": self.overrun,
            "way_back": self.revert,
            "ring": self.ring.to_json() if self.ring else None,
        }
