"""The state of a workflow: immutable, and all that console and command line show."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import TYPE_CHECKING, TypedDict

from corotui.cluster.events import Connection, ProgressState, StepChanged
from corotui.cluster.finding import COROSYNC_MISSING, Severity, by_severity
from corotui.cluster.model import InstallMethod
from corotui.rollout.model import DEFAULT_OPTIONS, PlanOptions

if TYPE_CHECKING:  # the console opens sooner without all that works on these
    from corotui.cluster.finding import Finding
    from corotui.cluster.model import Cluster
    from corotui.doctor.evidence import NodeEvidence
    from corotui.errors import CorotuiError
    from corotui.facts.model import IpNetwork, NodeFacts
    from corotui.network.model import LinkProposal
    from corotui.network.probe_report import ProbeReport
    from corotui.ring.model import Ring, RingEvent
    from corotui.rollout.history.journal import RunState
    from corotui.rollout.members import Debt, MemberRecord
    from corotui.rollout.model import Outcome, Plan
    from corotui.workflow.earlier_files import Files


class Step(StrEnum):
    """A step on the way to a ring. Their order here is the order in which they are taken."""

    NODES = "nodes"
    SOFTWARE = "software"
    NETWORK = "network"
    CONFIGURATION = "configuration"
    ROLLOUT = "rollout"
    RING = "ring"


STEP_NAMES: Mapping[str, Step] = {
    **{step.value: step for step in Step},
    "prerequisites": Step.SOFTWARE,
    "install": Step.SOFTWARE,
    "review": Step.ROLLOUT,
}
"""Each present and former name of a step: commands, directories and keys.toml may use the former names."""


class StepState(StrEnum):
    """How far a step is."""

    TODO = "todo"
    BUSY = "busy"
    DONE = "done"
    NEEDS_ATTENTION = "needs"  # the operator has to decide or to change something
    FAILED = "failed"
    STALE = "stale"  # done, judging by the facts of an earlier session


@dataclass(frozen=True, slots=True)
class StepStatus:
    """How far one step is, and why."""

    step: Step
    """The step."""
    state: StepState
    """How far it is."""
    summary: str = ""
    """A phrase of at most about 40 characters: "3 of 3 nodes answer"."""


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """A node of the cluster as the workflow knows it now."""

    name: str
    """Name of the node."""
    connection: Connection = Connection.UNKNOWN
    """State of the connection to it."""
    error: str = ""
    """Sentence of the last failure on this node, "" for none."""
    facts: NodeFacts | None = None
    """The last facts, None before the node was asked. They may be old: see `facts.taken_at`."""
    live: bool = False
    """Whether `facts` were gathered in this session; False where they were read from state.db."""
    failure: CorotuiError | None = None
    """Why it could not be connected or asked, with the way out; None if it could, even if it was lost since."""


class ProgressKind(StrEnum):
    """Which work a progress shows."""

    ROLLOUT = "rollout"  # also a recovery and a restore
    FIX = "fix"
    INSTALL = "install"
    PROBE = "probe"


@dataclass(frozen=True, slots=True)
class ProgressCell:
    """One step of the work on one node."""

    state: ProgressState = ProgressState.TODO
    """State of the step on this node."""
    detail: str = ""
    """What it waits for, or why it failed."""
    since: float | None = None
    """When it began, in Unix seconds; None before."""
    seconds: float | None = None
    """How long it took, in seconds; None until it ends."""

    def after(self, event: StepChanged) -> ProgressCell:
        """The cell as an event changes it."""
        if event.state is ProgressState.SKIPPED:
            return ProgressCell(event.state, event.detail)
        since = event.at if self.since is None or self.state in _ENDED else self.since
        seconds = max(0.0, event.at - since) if event.state in _ENDED else None
        return ProgressCell(event.state, event.detail, since, seconds)


_ENDED = (ProgressState.DONE, ProgressState.FAILED, ProgressState.SKIPPED)


@dataclass(frozen=True, slots=True)
class Progress:
    """Work on the nodes, under way or ended: a table of its steps by node."""

    kind: ProgressKind
    """What kind of work it is."""
    title: str
    """What the work is: "Rollout to 3 nodes"."""
    steps: tuple[str, ...]
    """Names of the steps in their order: the rows of the table."""
    nodes: tuple[str, ...]
    """Names of the nodes: the columns of the table."""
    cells: Mapping[str, Mapping[str, ProgressCell]] = field(default_factory=dict)
    """Step -> node -> cell. The node "" stands for the step as a whole."""
    limits: Mapping[str, float] = field(default_factory=dict)
    """Step -> how long it may take, in seconds."""
    running: bool = False
    """Whether the work is under way."""
    error: str = ""
    """Why the work failed, "" where it did not."""
    in_this_process: bool = True
    """Whether this process does the work. False: another corotui does it and this one follows its journal."""
    operator: str = ""
    """Who runs the other corotui, as user@host; "" for work of this process."""
    result: RunState | None = None
    """The journal's state of the other corotui's work once that process has left it; otherwise None."""

    def after(self, event: StepChanged) -> Progress:
        """The progress as an event changes it. A step that the table does not have yet is appended."""
        node, row = event.node or "", self.cells.get(event.step, {})
        cells = {**self.cells, event.step: {**row, node: row.get(node, ProgressCell()).after(event)}}
        limits = self.limits if event.limit is None else {**self.limits, event.step: event.limit}
        steps = self.steps if event.step in self.steps else (*self.steps, event.step)
        return replace(self, cells=cells, limits=limits, steps=steps)

    def ended(self, error: str = "") -> Progress:
        """The progress once the work has ended. Steps that were under way keep their state."""
        return replace(self, running=False, error=error)


@dataclass(frozen=True, slots=True)
class MemberEdit:
    """A proposed change of the members: what cluster.toml and corosync.conf become."""

    title: str
    """What it does, for people: "Removal of node3"."""
    cluster_toml: bytes
    """The new cluster.toml."""
    conf: bytes | None
    """The new corosync.conf, None where there is none."""
    before: Files
    """cluster.toml and corosync.conf as they were when the change was proposed."""
    notes: tuple[str, ...] = ()
    """What else changes in corosync.conf, as sentences."""
    removed: tuple[MemberRecord, ...] = ()
    """Nodes that are taken out: members, whose corosync is stopped first, or nodes that are dead for ever."""
    next_step: str = ""
    """What is left to do once it is rolled out, a sentence; "" for nothing."""


@dataclass(frozen=True, slots=True)
class WorkflowState:
    """All that the console renders. Each change makes a new one; nothing in it is ever mutated."""

    cluster: Cluster
    """The cluster as cluster.toml describes it."""
    directory: str
    """Path of the cluster directory."""
    step: Step
    """The step that the operator is at."""
    steps: tuple[StepStatus, ...]
    """Status of all steps in the order of `Step`, derived from the other fields by `step_status`."""
    nodes: tuple[NodeStatus, ...]
    """The nodes, in the order of cluster.toml."""
    links: tuple[LinkProposal, ...] = ()
    """Subnets that could carry a link, derived from the facts of all nodes."""
    chosen_links: tuple[IpNetwork, ...] = ()
    """Networks of the links that the operator chose and corosync.conf does not have yet. If empty, the links of
    corosync.conf are used, and without a file the recommended ones."""
    conf_links: Mapping[int, LinkProposal] = field(default_factory=dict)
    """The links of corosync.conf by their number, with the addresses that it gives the nodes."""
    conf: bytes | None = None
    """The directory's corosync.conf, None where there is none yet."""
    proposed_conf: bytes | None = None
    """The corosync.conf that is made from the selected links and not written yet."""
    plan: Plan | None = None
    """What a rollout would change, None before it is made."""
    progress: Progress | None = None
    """The work on the nodes that is under way, or the last work that ended."""
    ring: Ring | None = None
    """The ring as it was seen last, None before."""
    doctor: tuple[Finding, ...] | None = None
    """What the doctor found, most likely cause first; None before it was asked."""
    evidence: tuple[NodeEvidence, ...] = ()
    """The evidence from which the doctor concluded that, node by node."""
    busy: str = ""
    """What is under way: "connecting". "" while nothing is."""
    busy_since: float | None = None
    """When the work in `busy` began, in Unix seconds."""
    error: str = ""
    """The last refusal or failure as a sentence, "" for none."""
    findings_by_step: Mapping[Step, tuple[Finding, ...]] = field(default_factory=dict)
    """What is wrong on nodes and in files, by the step that deals with it."""
    probe: ProbeReport | None = None
    """What the last probe between the nodes found; None before a probe, and once other links are chosen."""
    outcome: Outcome | None = None
    """The result of the last rollout, recovery or restore. None before, and if it raised an error instead."""
    plan_options: PlanOptions = DEFAULT_OPTIONS
    """The operator's choices for the next plan."""
    ring_events: tuple[RingEvent, ...] = ()
    """Changes of the ring, oldest first."""
    interrupted: str = ""
    """Title of an interrupted rollout that waits for recovery, "" for none."""
    lost_journal: str = ""
    """Why it is not known whether a rollout was interrupted, "" if it is known."""
    no_earlier_conf: str = ""
    """Why no earlier corosync.conf can be rolled out again, "" if one can."""
    member_edit: MemberEdit | None = None
    """A proposed change of the members, None for none. `cluster` and `conf` are then as this change makes them."""
    without: tuple[str, ...] = ()
    """Nodes of cluster.toml that the operator goes on without: `cluster` leaves them out."""
    debts: tuple[Debt, ...] = ()
    """The changes that nodes have missed, as of the last plan."""

    @property
    def facts(self) -> dict[str, NodeFacts]:
        """The facts of the nodes that have any, by name."""
        return {node.name: node.facts for node in self.nodes if node.facts is not None}

    @property
    def runs_corosync(self) -> bool:
        """Whether corosync runs on any node, by its last facts."""
        return any(facts.corosync.running for facts in self.facts.values())

    @property
    def node_names(self) -> tuple[str, ...]:
        """Names of all nodes, in the order of cluster.toml."""
        return tuple(node.name for node in self.cluster.nodes)

    @property
    def findings(self) -> tuple[Finding, ...]:
        """The findings of all steps together, most severe first."""
        return by_severity([finding for found in self.findings_by_step.values() for finding in found])

    def findings_of(self, step: Step) -> tuple[Finding, ...]:
        """Returns the findings that this step deals with."""
        return self.findings_by_step.get(step, ())

    def errors_of(self, step: Step) -> list[Finding]:
        """Returns those of its findings that are errors."""
        return [finding for finding in self.findings_of(step) if finding.severity is Severity.ERROR]

    @property
    def nodes_without_corosync(self) -> tuple[str, ...]:
        """Names of the nodes whose facts show no corosync."""
        return tuple(name for name, facts in self.facts.items() if not facts.corosync.version)

    @property
    def nodes_to_install(self) -> tuple[str, ...]:
        """Names of the nodes whose packages change when corosync is installed on `nodes_without_corosync`.

        A build from source is for all nodes: it also replaces a corosync that is installed and does not run.
        """
        missing = self.nodes_without_corosync
        if not missing or self.cluster.install.method is not InstallMethod.SOURCE:
            return missing
        return tuple(name for name, facts in self.facts.items() if not facts.corosync.running)

    @property
    def awaited(self) -> dict[str, tuple[str, ...]]:
        """ "corosync" and "Pacemaker", if they are still to be installed -> the names of the nodes that lack it."""
        pacemaker = tuple(each.node or "" for each in self.packages_missing if each.code != COROSYNC_MISSING)
        lacking = {"corosync": self.nodes_without_corosync, "Pacemaker": pacemaker}
        return {package: nodes for package, nodes in lacking.items() if nodes}

    @property
    def packages_missing(self) -> tuple[Finding, ...]:
        """The findings that an installation ends: of nodes without corosync, or without a Pacemaker that is planned."""
        return tuple(
            each
            for each in self.findings_of(Step.SOFTWARE)
            if each.code == COROSYNC_MISSING or (each.code == "pacemaker-missing" and each.chosen_remedies)
        )

    @property
    def known_links(self) -> tuple[LinkProposal, ...]:
        """Every subnet that is or could be a link: first the links of corosync.conf, then the other proposals."""
        written = {link.network: link for link in self.conf_links.values()}
        return (*written.values(), *(link for link in self.links if link.network not in written))

    @property
    def selected_links(self) -> Mapping[int, LinkProposal]:
        """The links that the configuration will use, by their number.

        A link that corosync.conf has keeps its number. A new link takes the number of a removed link, else the next
        one.
        """
        known = {link.network: link for link in self.known_links}
        chosen = {network: known[network] for network in self.chosen_links if network in known}
        if self.conf is None and not chosen:
            return dict(enumerate(link for link in self.links if link.recommended))
        if not chosen:
            return self.conf_links
        selected = {number: link for number, link in self.conf_links.items() if link.network in chosen}
        written = {link.network for link in selected.values()}
        new = [link for network, link in chosen.items() if network not in written]
        numbers = dict.fromkeys((*self.conf_links, *range(len(self.conf_links) + len(new))))
        selected.update(zip((number for number in numbers if number not in selected), new, strict=False))
        return dict(sorted(selected.items()))

    @property
    def rollout_progress(self) -> Progress | None:
        """`progress` if it is that of a rollout, else None."""
        return self.progress if self.progress is not None and self.progress.kind is ProgressKind.ROLLOUT else None


class JournalStatus(TypedDict):
    """The fields of WorkflowState that are read from the journal."""

    interrupted: str
    lost_journal: str
    no_earlier_conf: str


class StateChanges(TypedDict, total=False):
    """The fields of WorkflowState that an update can replace: all except `directory` and the derived `steps`."""

    cluster: Cluster
    step: Step
    nodes: tuple[NodeStatus, ...]
    links: tuple[LinkProposal, ...]
    chosen_links: tuple[IpNetwork, ...]
    conf_links: Mapping[int, LinkProposal]
    conf: bytes | None
    proposed_conf: bytes | None
    plan: Plan | None
    progress: Progress | None
    ring: Ring | None
    doctor: tuple[Finding, ...] | None
    evidence: tuple[NodeEvidence, ...]
    busy: str
    busy_since: float | None
    error: str
    findings_by_step: Mapping[Step, tuple[Finding, ...]]
    probe: ProbeReport | None
    outcome: Outcome | None
    plan_options: PlanOptions
    ring_events: tuple[RingEvent, ...]
    interrupted: str
    lost_journal: str
    no_earlier_conf: str
    member_edit: MemberEdit | None
    without: tuple[str, ...]
    debts: tuple[Debt, ...]


class NodeChanges(TypedDict, total=False):
    """The fields of NodeStatus that an update can replace: all except `name`."""

    connection: Connection
    error: str
    facts: NodeFacts | None
    live: bool
    failure: CorotuiError | None
