"""The immutable workflow state, from which the console and the command line render everything."""

from collections.abc import Mapping
from dataclasses import replace
from enum import StrEnum
from typing import Final, TypedDict

from corotui.classes import dataclass
from corotui.cluster.events import Connection, ProgressState, StepAdvanced, StepChanged, Waiting
from corotui.cluster.finding import COROSYNC_MISSING, RUNNING_CLUSTER, SAMPLE_RUNNING, Severity, by_severity
from corotui.cluster.model import InstallMethod
from corotui.engine.requests import DEFAULT_OPTIONS, PlanOptions
lazy from corotui.changes.actions.address_reach import Reach
lazy from corotui.changes.config.members import MemberRecord, PendingChange
lazy from corotui.changes.config.model import Plan
lazy from corotui.changes.failover_test.record import FailoverRecord
lazy from corotui.cluster.finding import Finding, FindingKey
lazy from corotui.cluster.model import Cluster, Install
lazy from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
lazy from corotui.diagnosis.doctor.guidance import Diagnosis
lazy from corotui.diagnosis.incidents.model import IncidentReport
lazy from corotui.diagnosis.review.model import Review
lazy from corotui.engine.cycle.model import ServiceMove
lazy from corotui.engine.outcome import Outcome
lazy from corotui.engine.record.journal import RunState
lazy from corotui.errors import CorotuiError
lazy from corotui.monitor.model import Ring, RingEvent
lazy from corotui.setup.network.model import LinkProposal
lazy from corotui.setup.network.probe_report import ProbeReport
lazy from corotui.setup.source.replacement import nodes_to_build_for
lazy from corotui.stack.facts.model import IpAddress, IpNetwork, NodeFacts
lazy from corotui.stack.power.matrix import PowerMatrix
lazy from corotui.workflow.changes.earlier_files import Files


class Step(StrEnum):
    """A step of the cluster setup. The steps are listed in order."""

    NODES = "nodes"
    PREREQUISITES = "prerequisites"
    SOFTWARE = "software"
    NETWORK = "network"
    CONFIGURATION = "configuration"
    ROLLOUT = "rollout"
    FENCING = "fencing"
    """Only a cluster with Pacemaker has this step."""
    RING = "ring"
    """The cluster is running. The console shows the overview."""


FAILOVER_VIEW: Final = "failover"
"""The screen that shows the progress of a failover test. It is not a step."""


class StepState(StrEnum):
    """The progress of a setup step."""

    TODO = "todo"
    BUSY = "busy"
    DONE = "done"
    NEEDS_ATTENTION = "needs"  # the operator must make a decision or a change
    FAILED = "failed"
    STALE = "stale"  # done according to the facts from an earlier session


@dataclass(frozen=True, slots=True)
class StepStatus:
    """The state of a step, with a short summary."""

    step: Step
    state: StepState
    summary: str = ""
    """A summary of the step in up to about 40 characters, such as "3 of 3 nodes connected"."""
    blockers: "tuple[Finding, ...]" = ()
    """The findings that must be fixed before the next step."""
    is_passable: bool = False
    """True if the setup may continue: the step is done, or what it lacks cannot be tested or is only a warning."""


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """The current status of a node."""

    name: str
    """Name of the node."""
    connection: Connection = Connection.UNKNOWN
    """State of the SSH connection."""
    error: str = ""
    """The message of the last failure on this node; empty if there was none."""
    facts: "NodeFacts | None" = None
    """The most recent facts; None until the node is queried. `facts.taken_at` shows their age."""
    live: bool = False
    """Whether `facts` were gathered in this session; False if they were loaded from state.db."""
    failure: "CorotuiError | None" = None
    """The error of the last connection attempt or query, or None if that attempt succeeded. Losing the connection later
    does not set this field."""


class ProgressKind(StrEnum):
    """The kind of work that a progress table shows."""

    ROLLOUT = "rollout"  # also used for a recovery and a restore
    FIX = "fix"
    INSTALL = "install"
    PROBE = "probe"


@dataclass(frozen=True, slots=True)
class ProgressCell:
    """A cell of the progress table, which shows one step on one node."""

    state: ProgressState = ProgressState.TODO
    """State of the step on this node."""
    detail: str = ""
    """What the step is waiting for, or why it failed."""
    since: float | None = None
    """When the step started, in Unix seconds; None until the step starts."""
    seconds: float | None = None
    """How long the step took, in seconds; None until the step ends."""
    amount: StepAdvanced | None = None
    """How much of the running step is done, if the step measures that."""

    def after(self, event: StepChanged) -> ProgressCell:
        """Return a copy of the progress cell, updated with the event."""
        if event.state is ProgressState.SKIPPED:
            return ProgressCell(event.state, event.detail)
        since = event.at if self.since is None or self.state in _ENDED else self.since
        seconds = max(0.0, event.at - since) if event.state in _ENDED else None
        return ProgressCell(event.state, event.detail, since, seconds)


_ENDED = (ProgressState.DONE, ProgressState.FAILED, ProgressState.SKIPPED)


@dataclass(frozen=True, slots=True)
class Progress:
    """The progress of running or finished work, as a table of steps and nodes."""

    kind: ProgressKind
    title: str
    """A title such as "Rollout to 3 nodes"."""
    steps: tuple[str, ...]
    """The step names in order, which are the rows of the table."""
    nodes: tuple[str, ...]
    """The node names, which are the columns of the table."""
    cells: Mapping[str, Mapping[str, ProgressCell]] = frozendict()
    """The cells by step and node. The node name "" represents the step as a whole."""
    limits: Mapping[str, float] = frozendict()
    """The timeout of each step, in seconds."""
    running: bool = False
    """Whether the work is in progress."""
    error: str = ""
    """Why the work failed; empty if it did not fail."""
    in_this_process: bool = True
    """Whether this process does the work. If False, this process follows the journal of another corotui process."""
    operator: str = ""
    """The user@host that runs the corotui process being followed; empty if this process does the work."""
    result: "RunState | None" = None
    """The final state that another corotui process recorded for its run. None if the run has not ended or belongs to
    this process."""
    waiting: Waiting | None = None
    """What the work is waiting for."""
    warnings: tuple[str, ...] = ()
    """What has gone wrong in the cluster during the work."""
    shown_in: str = Step.ROLLOUT
    """The step that shows the progress of a change, or FAILOVER_VIEW."""

    @property
    def ended_steps(self) -> int:
        """The number of steps that have ended on every node that has begun them."""
        return sum(all(cell.state in _ENDED for cell in row.values()) for row in self.cells.values() if row)

    @property
    def finished_share(self) -> float:
        """How much of the work is done, from 0 to 1. Steps count equally, and a running one by what it reports."""
        done = float(self.ended_steps)
        for row in self.cells.values():
            amounts = [cell.amount for cell in row.values() if cell.amount and cell.state not in _ENDED]
            done += min((min(1, amount.done / amount.total) for amount in amounts if amount.total), default=0)
        return done / max(1, len(self.steps))

    def after(self, event: StepChanged) -> Progress:
        """Return a copy of the progress with the event applied. A new step is appended to the table."""
        node = event.node or ""
        row = self.cells.get(event.step, {})
        cells = {**self.cells, event.step: {**row, node: row.get(node, ProgressCell()).after(event)}}
        limits = self.limits if event.limit is None else {**self.limits, event.step: event.limit}
        steps = self.steps if event.step in self.steps else (*self.steps, event.step)
        return replace(self, cells=cells, limits=limits, steps=steps)

    def advanced(self, event: StepAdvanced) -> Progress:
        """Return a copy of the progress in which a step has a new amount."""
        node = event.node or ""
        row = self.cells.get(event.step, {})
        cell = replace(row.get(node, ProgressCell()), amount=event)
        return replace(self, cells={**self.cells, event.step: {**row, node: cell}})

    def ended(self, error: str = "") -> Progress:
        """Return a copy of the progress table marked as ended. Steps that were running keep their state."""
        warnings = (error,) if self.warnings and error else ()  # the error has the final state of the services
        return replace(self, running=False, error=error, waiting=None, warnings=warnings)


@dataclass(frozen=True, slots=True)
class InstallFailure:
    """A download, build or installation that has failed."""

    error: "CorotuiError"
    install: "Install"
    """The settings with which the work ran."""
    at: float
    """When the work ended, in Unix seconds."""
    progress: Progress | None = None
    is_download: bool = False


@dataclass(frozen=True, slots=True)
class NodeRebootStatus:
    """How far a rolling reboot has come with one node."""

    name: str
    pacemaker_name: str = ""
    cells: Mapping[str, ProgressCell] = frozendict()
    """The steps that have begun, by name."""
    moves: "tuple[ServiceMove, ...]" = ()
    """The interruptions of services that the plan has announced for the node."""
    is_out: bool = False
    """True if the reboot has put the node in standby or stopped it."""
    is_finished: bool = False


@dataclass(frozen=True, slots=True)
class RebootStatus:
    """A rolling reboot that is running or was interrupted, as the journal shows it."""

    title: str
    began: float
    """When the reboot began, in Unix seconds."""
    steps: tuple[str, ...]
    """The steps of each node, in order."""
    nodes: tuple[NodeRebootStatus, ...]
    """The nodes in the order of their reboots."""
    node: str = ""
    """The node that is being worked on, or at which the reboot has stopped. Empty between two nodes."""
    step: str = ""
    """The latest step."""
    is_running: bool = False
    cause: str = ""
    """Why the reboot was interrupted; empty while it is running."""
    output: tuple[str, ...] = ()
    """The last lines of the operator's command, if it has failed."""
    held_nodes: tuple[str, ...] = ()
    """The nodes on which the interrupted reboot keeps corosync from starting."""

    @property
    def absent_node(self) -> NodeRebootStatus | None:
        """The node that the running reboot keeps out of service on purpose, or None."""
        if not self.is_running or self.step == self.steps[0]:  # the first step only checks
            return None
        return next((node for node in self.nodes if node.name == self.node), None)


@dataclass(frozen=True, slots=True)
class AddressMove:
    """The last move of a new cluster's first address."""

    address: "IpAddress"
    node: str
    """The node that should have the address now, by its name in cluster.toml."""
    at: float


@dataclass(frozen=True, slots=True)
class AddressCheck:
    """A test of whether other nodes reach the first address after a move."""

    move: AddressMove
    reach: "Reach | None" = None
    """The result, or None while the test is running."""


@dataclass(frozen=True, slots=True)
class FixFailure:
    """The result of a fix that has left a problem."""

    error: str
    finding: "FindingKey"
    """The problem that the error quotes."""


@dataclass(frozen=True, slots=True)
class PowerCheck:
    """The result of querying the fence devices."""

    matrix: "PowerMatrix"
    taken_at: float
    """When the queries ended, in Unix seconds."""
    members: tuple[str, ...] = ()
    """The members of the cluster when the queries began."""


@dataclass(frozen=True, slots=True)
class MemberEdit:
    """A proposed membership change, with the resulting cluster.toml and corosync.conf."""

    title: str
    """A human-readable title, such as "Removal of node3"."""
    cluster_toml: bytes
    """The new cluster.toml."""
    conf: bytes | None
    """The new corosync.conf; None if the directory has none."""
    before: "Files"
    """cluster.toml and corosync.conf as they were when the change was proposed."""
    notes: tuple[str, ...] = ()
    """Messages about other changes to corosync.conf that the membership change involves."""
    removed: "tuple[MemberRecord, ...]" = ()
    """The nodes to remove: members, on which corosync is stopped first, or permanently dead nodes."""
    added: tuple[str, ...] = ()
    """The names of the nodes to add."""
    moves_link: bool = False
    """True if a link gets new addresses, and should do so through a temporary link."""


@dataclass(frozen=True, slots=True)
class WorkflowState:
    """The state that the console renders. Instances are never mutated; each change creates a new instance."""

    cluster: "Cluster"
    """The cluster as cluster.toml describes it."""
    directory: str
    """Path of the cluster directory."""
    step: Step
    """The operator's current step."""
    steps: tuple[StepStatus, ...]
    """Status of the cluster's steps in the order of `Step`, derived from the other fields by `step_status`."""
    nodes: tuple[NodeStatus, ...]
    """The nodes, in the order of cluster.toml."""
    links: "tuple[LinkProposal, ...]" = ()
    """Subnets that could carry a link, derived from the facts of all nodes."""
    chosen_links: "tuple[IpNetwork, ...]" = ()
    """The networks of the links that the operator chose and that are not in corosync.conf yet.

    If empty, the links in corosync.conf are used, or the recommended links if there is no file.
    """
    conf_links: "Mapping[int, LinkProposal]" = frozendict()
    """The links in corosync.conf by link number, with the configured node addresses."""
    conf: bytes | None = None
    """The directory's corosync.conf; None if it does not exist yet."""
    proposed_conf: bytes | None = None
    """The corosync.conf that was generated from the selected links and is not saved yet."""
    plan: "Plan | None" = None
    """The rollout plan; None until a plan is made."""
    progress: Progress | None = None
    """The progress of the running work, or of the last work that ended."""
    ring: "Ring | None" = None
    """The last observed cluster state; None until the nodes are queried."""
    was_formed: bool = False
    """Keeps `is_formed` true after the nodes have stopped."""
    review: "Review | None" = None
    """The latest resilience review, or None if there has been none."""
    power: PowerCheck | None = None
    """The last result of querying the fence devices, or None if there has been none."""
    address_check: AddressCheck | None = None
    doctor: "tuple[Finding, ...] | None" = None
    """The doctor's findings, most likely cause first; None until the doctor has run."""
    diagnosis: "Diagnosis | None" = None
    """The latest diagnosis of the present, requested or not. None after its symptoms have ended."""
    fix_failure: FixFailure | None = None
    was_fix_preparation: bool = False
    """True if the last fix has started a node whose fencing its plan announced, so that the start must be repeated."""
    fix_switchovers: tuple[tuple[str, tuple[str, ...]], ...] = ()
    """Each service that the plan of the last fix switches over, with its new hosts."""
    evidence: "tuple[NodeEvidence, ...]" = ()
    """The evidence for the doctor's findings, by node."""
    incidents: "IncidentReport | None" = None
    """The past incidents in the nodes' logs; None until the logs have been read."""
    busy: str = ""
    """A description of the running operation, such as "connecting"; empty if idle."""
    busy_since: float | None = None
    """When the running operation began, in Unix seconds."""
    error: str = ""
    """The message of the last refusal or failure; empty if there was none."""
    findings_by_step: "Mapping[Step, tuple[Finding, ...]]" = frozendict()
    """The findings about nodes and files, grouped by the step that handles them."""
    probe: "ProbeReport | None" = None
    """The result of the last network probe; None if the links, ports or transport have changed since."""
    checking: frozenset[str] = frozenset()
    """The nodes whose facts are being gathered and evaluated."""
    checking_packages: bool = False
    """True while the package managers are asked for what the set-up would install."""
    new_nodes: tuple[str, ...] = ()
    """The nodes that the next rollout adds to the running cluster: proposed, replaced or reinstalled ones."""
    has_outdated_nodelist: bool = False
    """True if the corosync.conf of a new cluster lists other machines than cluster.toml."""
    ignored_codes: frozenset[str] = frozenset()
    """The codes of the blocking findings that the operator has chosen to pass. They still prevent a step's tick."""
    outcome: "Outcome | None" = None
    """The result of the last rollout, recovery or restore; None if none has run or the last one raised an error."""
    plan_options: PlanOptions = DEFAULT_OPTIONS
    """The operator's choices for the next plan."""
    ring_events: "tuple[RingEvent, ...]" = ()
    """The cluster events, oldest first."""
    interrupted: str = ""
    """The title of an interrupted rollout that needs recovery; empty if there is none."""
    is_test_interrupted: bool = False
    """True if `interrupted` names a failover test, which a recovery ends instead of finishing it."""
    failover: "FailoverRecord | None" = None
    """The failover test that is running in any process, or that was shown last."""
    reboot: RebootStatus | None = None
    """The rolling reboot that is running in any process or was interrupted; None if there is none."""
    lost_journal: str = ""
    """A warning if the journal was lost, so that an interrupted rollout cannot be detected; otherwise empty."""
    no_earlier_conf: str = ""
    """The reason why no earlier corosync.conf can be restored; empty if a restore is possible."""
    member_edit: MemberEdit | None = None
    """The proposed membership change, if any. `cluster` and `conf` then already include the change."""
    without: tuple[str, ...] = ()
    """The nodes in cluster.toml that the operator chose to skip. They are omitted from `cluster`."""
    ssh_optional: tuple[str, ...] = ()
    """The other nodes, if corotui runs on a node without a cluster directory. SSH between nodes is often not set up."""
    pending_changes: "tuple[PendingChange, ...]" = ()
    """The configuration changes that skipped nodes have not received, as of the last plan."""
    install_failure: InstallFailure | None = None
    """How the last installation failed. Unlike `error`, it outlasts other operations. See `failed_install`."""

    @property
    def facts(self) -> dict[str, NodeFacts]:
        """The gathered facts by node name. Nodes without facts are omitted."""
        return {node.name: node.facts for node in self.nodes if node.facts is not None}

    @property
    def runs_corosync(self) -> bool:
        """True if corosync is running on any node, according to the latest facts."""
        return any(facts.corosync.running for facts in self.facts.values())

    @property
    def is_setting_up(self) -> bool:
        """True while no node is known to run this cluster."""
        findings = (*self.findings_of(Step.NODES), *self.findings_of(Step.PREREQUISITES))
        elsewhere = {finding.node for finding in findings if finding.code in (RUNNING_CLUSTER, SAMPLE_RUNNING)}
        for name, facts in self.facts.items():
            if facts.corosync.running and not facts.corosync.sample and name not in elsewhere:
                return False
        return True

    @property
    def needs_setup(self) -> bool:
        """True if a rollout would start a node for the first time. Each setup step then requires those before it."""
        return bool(self.new_nodes) or self.is_setting_up

    @property
    def has_pacemaker(self) -> bool:
        """True if cluster.toml requests Pacemaker, or if a node has it."""
        if self.cluster.install.pacemaker or (self.ring is not None and self.ring.pacemaker is not None):
            return True
        return any("pacemakerd" in facts.commands for facts in self.facts.values())

    @property
    def is_proxmox(self) -> bool:
        """True if a node runs Proxmox VE, according to the facts or to the monitor."""
        return any(facts.pmxcfs for facts in self.facts.values()) or (self.ring is not None and self.ring.is_proxmox)

    @property
    def setup_steps(self) -> tuple[Step, ...]:
        """The steps before the running cluster. Without Pacemaker, Fencing is listed only while it is shown."""
        has_fencing = self.has_pacemaker or self.step is Step.FENCING
        return tuple(step for step in Step if step is not Step.RING and (has_fencing or step is not Step.FENCING))

    @property
    def current_diagnosis(self) -> Diagnosis | None:
        """The latest diagnosis, unless the monitor has seen the symptoms change since it began."""
        if self.diagnosis is None or self.ring is None or not self.diagnosis.is_about(self.ring):
            return None
        return self.diagnosis

    @property
    def diagnosed_findings(self) -> tuple[Finding, ...] | None:
        """The findings that count for the verdict; None without a complete diagnosis of the present state."""
        diagnosis = self.current_diagnosis
        return diagnosis.findings if diagnosis is not None and diagnosis.is_complete else None

    @property
    def has_planned_symptoms(self) -> bool:
        """True during a change, whose symptoms may be planned and pass quickly."""
        return self.reboot is not None or (self.progress is not None and self.progress.running)

    @property
    def is_formed(self) -> bool:
        """True if the nodes were seen to form a cluster. The package's default configuration forms none."""
        if self.ring is None or self.conf is None:
            return False
        if self.was_formed:
            return True
        if self.ring.expected_count == 1:
            return self.ring.healthy
        return any(len(view.members) > 1 for view in self.ring.nodes)

    @property
    def node_names(self) -> tuple[str, ...]:
        """Names of all nodes, in the order of cluster.toml."""
        return tuple(node.name for node in self.cluster.nodes)

    @property
    def findings(self) -> tuple[Finding, ...]:
        """The findings of all steps together, most severe first."""
        return by_severity([finding for found in self.findings_by_step.values() for finding in found])

    def findings_of(self, step: Step) -> tuple[Finding, ...]:
        """Return the findings that this step handles."""
        return self.findings_by_step.get(step, ())

    def errors_of(self, step: Step) -> list[Finding]:
        """Return the findings of this step that are errors."""
        return [finding for finding in self.findings_of(step) if finding.severity is Severity.ERROR]

    @property
    def nodes_without_corosync(self) -> tuple[str, ...]:
        """Names of the nodes on which corosync is not installed, according to the gathered facts."""
        return tuple(name for name, facts in self.facts.items() if not facts.corosync.version)

    @property
    def nodes_to_install(self) -> tuple[str, ...]:
        """Names of the nodes on which corosync will be installed or replaced."""
        if self.cluster.install.method is not InstallMethod.SOURCE or not self.facts:
            return self.nodes_without_corosync
        return nodes_to_build_for(self.facts, self.cluster.install)

    @property
    def nodes_to_stop(self) -> tuple[str, ...]:
        """Names of the nodes on which the package's default configuration is stopped before corosync is replaced."""
        if self.cluster.install.method is not InstallMethod.SOURCE:
            return ()
        return tuple(name for name in self.nodes_to_install if self.facts[name].corosync.running)

    @property
    def failed_install(self) -> InstallFailure | None:
        """The failure of the last installation, unless the settings have changed or nothing is left to install."""
        failure = self.install_failure
        if failure is None or failure.install != self.cluster.install:
            return None
        return failure if failure.is_download or self.packages_to_install else None

    @property
    def packages_to_install(self) -> dict[str, tuple[str, ...]]:
        """The nodes on which each package ("corosync", "Pacemaker") still has to be installed."""
        pacemaker = tuple(finding.node or "" for finding in self.packages_missing if finding.code != COROSYNC_MISSING)
        lacking = {"corosync": self.nodes_to_install, "Pacemaker": pacemaker}
        return {package: nodes for package, nodes in lacking.items() if nodes}

    @property
    def packages_missing(self) -> tuple[Finding, ...]:
        """The findings that an installation fixes: corosync is missing, or Pacemaker is requested but missing."""
        return tuple(
            finding
            for finding in self.findings_of(Step.SOFTWARE)
            if finding.code == COROSYNC_MISSING or (finding.code == "pacemaker-missing" and finding.chosen_remedies)
        )

    @property
    def known_links(self) -> tuple[LinkProposal, ...]:
        """All current and possible links: first the links in corosync.conf, then the proposed links."""
        written = {link.network: link for link in self.conf_links.values()}
        return (*written.values(), *(link for link in self.links if link.network not in written))

    @property
    def selected_links(self) -> Mapping[int, LinkProposal]:
        """The links that the configuration will use, by link number.

        A link that is in corosync.conf keeps its number. A new link takes the number of a removed link, or else the
        next free number.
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
        """The current progress table if it belongs to a rollout; otherwise None."""
        return self.progress if self.progress is not None and self.progress.kind is ProgressKind.ROLLOUT else None

    @property
    def other_installation(self) -> Progress | None:
        """The progress of an installation or a build that another process is running; otherwise None."""
        progress = self.progress
        if progress is None or progress.kind is not ProgressKind.INSTALL or progress.in_this_process:
            return None
        return progress if progress.running else None

    def progress_of(self, screen: str) -> Progress | None:
        """Return the progress table of a change if this screen shows it; otherwise None."""
        progress = self.rollout_progress
        return progress if progress is not None and progress.shown_in == screen else None

    @property
    def running_test(self) -> FailoverRecord | None:
        """The failover test if a process is working on it; otherwise None."""
        progress = self.progress_of(FAILOVER_VIEW)
        return self.failover if progress is not None and progress.running else None

    @property
    def running_reboot(self) -> RebootStatus | None:
        """The reboot if a process is working on it; otherwise None."""
        return self.reboot if self.reboot is not None and self.reboot.is_running else None

    @property
    def recoverable(self) -> str:
        """The title of the interrupted change of this directory or of another one; "" if there is none."""
        change = None if self.ring is None else self.ring.change
        if change is not None and change.directory and not change.is_running:
            return self.interrupted or change.title
        return self.interrupted

    @property
    def interrupted_reboot(self) -> RebootStatus | None:
        """The reboot if it needs a recovery; otherwise None."""
        return self.reboot if self.reboot is not None and not self.reboot.is_running else None


class JournalStatus(TypedDict):
    """The fields of WorkflowState that are read from the journal."""

    interrupted: str
    is_test_interrupted: bool
    reboot: RebootStatus | None
    lost_journal: str
    no_earlier_conf: str


class StateChanges(TypedDict, total=False):
    """The fields of WorkflowState that an update can replace: all except the derived `steps`."""

    cluster: "Cluster"
    directory: str
    step: Step
    nodes: tuple[NodeStatus, ...]
    links: "tuple[LinkProposal, ...]"
    chosen_links: "tuple[IpNetwork, ...]"
    conf_links: "Mapping[int, LinkProposal]"
    conf: bytes | None
    proposed_conf: bytes | None
    plan: "Plan | None"
    progress: Progress | None
    ring: "Ring | None"
    was_formed: bool
    review: "Review | None"
    power: PowerCheck | None
    address_check: AddressCheck | None
    doctor: "tuple[Finding, ...] | None"
    diagnosis: "Diagnosis | None"
    fix_failure: FixFailure | None
    was_fix_preparation: bool
    fix_switchovers: tuple[tuple[str, tuple[str, ...]], ...]
    evidence: "tuple[NodeEvidence, ...]"
    incidents: "IncidentReport | None"
    busy: str
    busy_since: float | None
    error: str
    findings_by_step: "Mapping[Step, tuple[Finding, ...]]"
    probe: "ProbeReport | None"
    checking: frozenset[str]
    checking_packages: bool
    new_nodes: tuple[str, ...]
    has_outdated_nodelist: bool
    ignored_codes: frozenset[str]
    outcome: "Outcome | None"
    plan_options: PlanOptions
    ring_events: "tuple[RingEvent, ...]"
    interrupted: str
    is_test_interrupted: bool
    failover: "FailoverRecord | None"
    reboot: RebootStatus | None
    lost_journal: str
    no_earlier_conf: str
    member_edit: MemberEdit | None
    without: tuple[str, ...]
    ssh_optional: tuple[str, ...]
    pending_changes: "tuple[PendingChange, ...]"
    install_failure: InstallFailure | None


class NodeChanges(TypedDict, total=False):
    """The fields of NodeStatus that an update can replace: all except `name`."""

    connection: Connection
    error: str
    facts: "NodeFacts | None"
    live: bool
    failure: "CorotuiError | None"
