"""Findings: the results of checks on a node or the cluster, with their evidence and proposed fixes."""

from collections.abc import Iterable, Sequence
from dataclasses import field, replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.basis import Basis
from corotui.cluster.dataclass_json import NOT_STORED, encode
from corotui.cluster.subject import Part, Role, Subject
from corotui.conf.severity import Severity as Severity
from corotui.strings import with_period


@dataclass(frozen=True, slots=True)
class CopyAuthkey:
    """Copy the authkey from another node to the remedy's node. The authkey is transferred in memory only."""

    source: str
    """Name of the node that has the correct authkey."""

    def to_json(self) -> str:
        """Return the action as it appears in JSON output."""
        return f"copy-authkey:{self.source}"


@dataclass(frozen=True, slots=True)
class CopyConf:
    """Copy a corosync.conf to the remedy's node."""

    source: str | None
    """Name of the node that has the correct corosync.conf, or None to use the file in the cluster directory."""

    def to_json(self) -> str:
        """Return the action as it appears in JSON output."""
        return f"copy-conf:{self.source or ''}"


@dataclass(frozen=True, slots=True)
class NewAddress:
    """The address that a node has on a link, in place of the one in corosync.conf."""

    node: str
    """The node's name in corosync.conf."""
    link: int
    address: str


@dataclass(frozen=True, slots=True)
class RollOut:
    """Roll out the cluster directory's corosync.conf to all nodes."""

    addresses: tuple[NewAddress, ...] = ()
    """The addresses that are changed in that file first."""

    def to_json(self) -> str:
        """Return the action as it appears in JSON output."""
        return "accept-addresses" if self.addresses else "apply"


RemedyAction = CopyAuthkey | CopyConf | RollOut
"""A step of a remedy that cannot be expressed as a command on one node. It runs before the remedy's commands."""

NODE_UNREACHABLE = "node-unreachable"
"""Finding code reported when a node is unreachable. `corotui doctor` exits with status 3 for this finding."""
PEERS_NOT_CHECKED = "peers-not-checked"
"""Code of the note that corotui runs on a node, and knows some members only from the view of that node."""
MEMBER_MISSING = "member-missing"
"""Finding code for a node that is not in the membership."""
COROSYNC_MISSING = "corosync-missing"
"""Finding code reported when corosync is not installed on a node."""
SERVICE_MISSING = "corosync-service-missing"
"""Finding code for a node that has corosync, but no service that starts it."""
HOST_FIREWALL = "host-firewall"
"""Finding code for a node whose own firewall drops the cluster's packets."""
NOT_ROOT = "not-root"
"""Finding code reported when corotui has no root access on a node."""
OLD_RESOURCES = "pacemaker-old-resources"
"""Finding code for a node of a new cluster that still has the resources of an earlier one."""
RELEASES_DIFFER = "pacemaker-releases-differ"
"""Finding code for nodes whose releases of Pacemaker have different feature sets."""
PACKAGE_DIFFERS = "corosync-package-differs"
"""Finding code for a node whose package of corosync could not communicate with that of the other nodes."""
SERVICE_ALTERED = "corosync-service-altered"
"""Finding code for a new node whose corosync service has local settings with an unknown effect."""
CLONED_NODE = "cloned-node"
"""Finding code for a machine that runs the cluster's corosync.conf without being listed in it."""
PACKAGE_REMOVED = "package-removed"
"""Finding code for a node on which an installation would remove another package."""
LIBRARY_SHADOWED = "library-shadowed"
"""Finding code for a new node on which corosync would load a library that is not from its packages."""
NAME_OF_OTHER_NODE = "name-of-other-node"
"""Finding code for a node that would take the entry of another node in the nodelist."""
MACHINE_TWICE = "machine-twice"
"""Finding code for a node that is the same machine as another node."""
SETUP_OBSTACLES = frozenset(
    {
        OLD_RESOURCES,
        RELEASES_DIFFER,
        PACKAGE_DIFFERS,
        PACKAGE_REMOVED,
        SERVICE_ALTERED,
        LIBRARY_SHADOWED,
        NAME_OF_OTHER_NODE,
    }
)
"""These errors stop a set-up before it installs anything, unless the operator allows them."""
RESTARTS = "restarts"
"""Finding code for a corosync that keeps restarting."""
PACEMAKER_RESTARTS = "pacemaker-restarts"
RUNNING_CLUSTER = "running-cluster"
"""Code of the finding, and of the refusal, that a node is a member of another cluster."""
SAMPLE_RUNNING = "corosync-sample-running"
"""Finding code for a node that runs the default configuration of its package."""
RESPONSE_PENDING = "not-answered-yet"
"""Code of the finding, in a preliminary diagnosis, that a node or a network probe has not responded yet."""
CHANGED = "recent change"
"""The source of evidence that need not be related to its finding. It is shown only with -v and in JSON."""
COMPARED = "comparison of the nodes"
"""The same for a difference between the nodes."""
_BRIEF_EVIDENCE = 3
UNEXPLAINED = "unknown"
"""Code of the finding for a fault that matches no known cause."""
SETTLING = "settling"
"""Finding code reported when the cluster membership is still forming."""
PACKET_LOSS = "packet-loss"
"""Finding code reported when some, but not all, packets between two nodes are lost."""
OUTPUT_TOO_LARGE = "answer-too-large"
"""Finding code reported when a node returned more data than corosync can legitimately produce."""
TOOL_HUNG = "tool-hung"
"""Finding code reported when a command on a node timed out, so its output is missing."""
NAMES_ALIKE = "names-alike"
"""Finding code reported when two names look so similar that they are easily confused."""
SIMILAR_NAMES_EXPLANATION = "An operator could confuse the two names and change the wrong node or cluster."
"""The explanation shared by all `names-alike` findings."""
OUTPUT_UNUSABLE = "answer-unusable"
"""Finding code reported when the corosync tools on one member contradict all other members."""
VIEWS_DISAGREE = "views-disagree"
"""Finding code reported when nodes report different ring IDs, which is normal during a membership change."""
PROBLEMS_ENDED = "problems-ended"
"""Finding code for problems in a log or a saved status that are over."""
SPLIT_BRAIN = "split-brain"
"""Finding code for several partitions of one cluster that have quorum simultaneously."""
SEPARATE_RINGS = "separate-rings"
"""Finding code for nodes that form several independent clusters, each with quorum."""
SECOND_INSTANCES = ("resource-twice", "address-twice")
"""Codes of findings about something that is active on two nodes."""
DECLARED_DEAD = "declared-dead"
"""The code of the risk that a node that the operator declares dead is still running."""
_PAST_CODES = ("incident", "lost-lately")
TRANSIENT_CODES = frozenset({UNEXPLAINED, SETTLING, OUTPUT_UNUSABLE, VIEWS_DISAGREE})
"""Codes of findings that often clear within seconds, so the check is worth repeating."""


class Risk(StrEnum):
    """Levels of risk for a remedy, in ascending order. `Remedy.consequence` describes the risk to the user."""

    NONE = "none"  # read-only, or does not affect anything that is in use
    NODE = "node"  # the node may leave the cluster temporarily
    RING = "ring"  # the cluster may lose quorum


class PacemakerChange(StrEnum):
    """What a remedy changes in Pacemaker. corotui simulates the change before it runs the remedy."""

    START = "start"
    END_MAINTENANCE = "end-maintenance"
    END_NODE_MAINTENANCE = "end-node-maintenance"
    END_STANDBY = "end-standby"
    CLEAN_UP = "clean-up"
    CLEAR_BANS = "clear-bans"
    ENABLE_RESOURCES = "enable-resources"
    HOLD = "hold"
    REMOVE_CONSTRAINT = "remove-constraint"
    CONFIRM_DEAD = "confirm-dead"
    """Confirm the fencing of missing nodes, and restore quorum without them."""


class RemedyKind(StrEnum):
    """Whether a remedy may be taken as the next step. The values appear in JSON."""

    REPAIR = "repair"
    """It restores what is meant to be."""
    DECISION = "decision"
    """It ends a state that someone may have chosen, or gives up a guarantee. It runs only if the operator names it."""


_DECISIONS = frozenset(
    {
        PacemakerChange.END_MAINTENANCE,
        PacemakerChange.END_NODE_MAINTENANCE,
        PacemakerChange.END_STANDBY,
        PacemakerChange.CLEAR_BANS,
        PacemakerChange.ENABLE_RESOURCES,
        PacemakerChange.CONFIRM_DEAD,
    }
)


@dataclass(frozen=True, slots=True)
class Remedy:
    """A fix for a finding: either an action and commands that corotui runs, or instructions for the operator."""

    title: str
    """The title of the remedy as an imperative phrase, such as "open UDP 5405 on node3"."""
    node: str | None = None
    """Name of the node that the remedy changes. None if the remedy can run on any node or affects all nodes."""
    commands: tuple[str, ...] = ()
    """Complete sh command lines, which run on `node` in this order."""
    privileged: bool = True
    """True if the commands run as root."""
    risk: Risk = Risk.NONE
    """The worst effect that running the remedy can have."""
    consequence: str = ""
    """A description of the remedy's impact on the cluster. Empty if there is no impact."""
    manual: str = ""
    """Instructions for a fix that corotui cannot apply, such as editing a security group. `commands` is then empty."""
    verify: str = ""
    """A command that exits with status 0 once the fault is fixed. Empty if the fix cannot be verified.

    It is not run for a remedy that starts a daemon, because the rollout verifies the start.
    """
    action: RemedyAction | None = None
    """A step that runs before `commands`, such as copying a file between nodes."""
    starts_corosync: bool = False
    """True if a rollout starts corosync after `commands`, or restarts it if it is running."""
    kills_corosync: bool = False
    """True if corosync is hung, so that the restart kills it without stopping Pacemaker and SBD first."""
    reloads: bool = False
    """True if the commands make all members read their corosync.conf again."""
    pacemaker_change: PacemakerChange | None = None
    pacemaker_subject: str = ""
    """The node or resource that `pacemaker_change` applies to, by its name in Pacemaker."""
    pacemaker_nodes: tuple[str, ...] = ()
    """The nodes of a hold, of a constraint that is removed, or that are declared dead. Also by Pacemaker's names."""
    cleans_up: str = ""
    """The resource whose failures on `pacemaker_nodes` are cleared together with another change."""
    rebuilds: str = ""
    """The resource whose data on `node` the operator's own command replaces."""
    rebuild_text: str = field(default="", metadata=NOT_STORED)
    """That command, as cluster.toml has it."""
    suspends: str = field(default="", metadata=NOT_STORED)
    """The resource whose commits the remedy lets continue without a standby."""
    decides: bool = field(default=False, metadata=NOT_STORED)
    """True for a decision that no other field shows; see `kind`."""
    starts_device: bool = False
    """True if a rollout starts corosync-qdevice after `commands`."""
    manual_commands: tuple[str, ...] = ()
    """Commands that corotui only shows: how to start the daemons without a rollout, or the steps of a manual fix."""
    undo: str = ""
    """A sentence with the commands that revert the remedy. It is shown only together with `commands`."""
    is_general: bool = field(default=False, compare=False, metadata=NOT_STORED)
    """True if it only says where to look, or to remove whatever a message reports."""
    needs_search: bool = field(default=False, compare=False, metadata=NOT_STORED)
    """True if its title names no cause, so that the operator has to find one first."""
    enables: bool = field(default=False, compare=False, metadata=NOT_STORED)
    """True if it enables a resource that an operator has disabled."""
    backup_advice: str = field(default="", metadata=NOT_STORED)
    """Only for a remedy that saves what the other remedies could destroy: what to do if it fails."""
    withheld: Remedy | None = field(default=None, compare=False, metadata=NOT_STORED)
    """The automatic remedy that this advice replaces. Its plan is refused, unless the operator overrides that."""

    @property
    def kind(self) -> RemedyKind:
        if self.decides or self.enables or self.suspends or self.pacemaker_change in _DECISIONS:
            return RemedyKind.DECISION
        return RemedyKind.REPAIR

    @property
    def is_decision(self) -> bool:
        return self.kind is RemedyKind.DECISION

    @property
    def is_backup(self) -> bool:
        """True if the remedy must have succeeded before any other remedy starts, on any node."""
        return bool(self.backup_advice)

    @property
    def starts_daemon(self) -> bool:
        """True if the remedy ends with a rollout that starts corosync, Pacemaker or corosync-qdevice."""
        return self.starts_corosync or self.starts_device or self.pacemaker_change is PacemakerChange.START

    @property
    def rolls_out(self) -> bool:
        """True if the remedy is a rollout of corosync.conf, which changes all nodes."""
        return isinstance(self.action, RollOut)

    @property
    def changes_node(self) -> bool:
        """True if the remedy has an action or commands of its own."""
        return bool(self.commands) or self.action is not None

    @property
    def is_automatic(self) -> bool:
        """True if corotui can apply the remedy."""
        return self.changes_node or self.starts_daemon

    @property
    def has_own_checks(self) -> bool:
        """True if the plan first checks that a node is dead or what state the data has, and states the risks itself."""
        return self.pacemaker_change is PacemakerChange.CONFIRM_DEAD or bool(self.rebuilds or self.suspends)

    @property
    def is_guarded(self) -> bool:
        """True if corotui predicts or checks the remedy before it runs it. Pasted commands would skip that."""
        changes_cluster = self.starts_daemon or self.reloads or self.pacemaker_change is not None
        return self.is_automatic and (changes_cluster or self.has_own_checks)

    @property
    def shown_commands(self) -> tuple[str, ...]:
        """The commands with which an operator could apply the remedy by hand."""
        if self.suspends:  # a pasted line would skip the override for the loss of data
            return ()
        return (*self.commands, *self.manual_commands)

    @property
    def prompt(self) -> str:
        """The shell prompt before `shown_commands`, such as "node2 #". "#" means root, and "$" any user."""
        return f"{self.node or 'all'} {'#' if self.privileged else '$'}"

    @property
    def full_consequence(self) -> str:
        """The consequence, and how to revert the remedy."""
        return f"{with_period(self.consequence)} {self.undo}".strip() if self.undo else self.consequence

    def to_json(self) -> dict[str, object]:
        """Return the remedy as a JSON object. Its `commands` are complete, because programs may run them."""
        document: dict[str, object] = encode(self)
        for name in ("starts_device", "manual_commands", "undo", "pacemaker_nodes", "cleans_up", "rebuilds"):
            del document[name]
        document["kind"] = self.kind.value
        document["consequence"] = self.full_consequence
        document["commands"] = list(self.shown_commands)
        document["action"] = "" if self.action is None else self.action.to_json()
        return document


@dataclass(frozen=True, slots=True)
class Evidence:
    """An observation that supports a finding."""

    text: str
    """A description of the observation, or a quoted line of output."""
    node: str | None = None
    """Name of the node on which the observation was made, or None if it concerns the whole cluster."""
    source: str = ""
    """The command, or the file and line ("corosync.conf:12"), that the observation comes from."""


@dataclass(frozen=True, slots=True)
class FindingKey:
    """Identifies a finding, even if its text changes."""

    code: str
    node: str | None
    place: str


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem or note about a node or the cluster, with its evidence and proposed fixes."""

    severity: Severity
    """How serious the finding is."""
    code: str
    """Stable kebab-case identifier of the kind of finding, such as "host-firewall"."""
    what: str
    """A short summary of the finding, without the finding code and without an "Error:" prefix."""
    node: str | None = None
    """Name of the affected node, or None for the whole cluster."""
    place: str = ""
    """The location of the problem on the node or in a file, such as "eth0" or "corosync.conf:12"."""
    why: str = ""
    """An explanation of the problem's cause or consequences."""
    evidence: tuple[Evidence, ...] = ()
    """The observations that support the finding."""
    remedies: tuple[Remedy, ...] = ()
    """Possible fixes, best first. Applying one fix per node is sufficient, unless the titles state otherwise."""
    basis: Basis = field(kw_only=True, metadata=NOT_STORED)
    """What `what` rests on. It has no default, because each check must decide that."""
    ruled_out: tuple[str, ...] = ()
    """Other causes that were checked and excluded, with the reason for each."""
    about: tuple[Subject, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """One part, on each affected node. Empty if the code and the nodes of the finding say that."""
    breaks: tuple[Subject, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """What the check has seen fail because of this, besides the parts that always depend on it."""
    links: tuple[int, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """The only links that it concerns. Empty if it concerns all of them, or if that is unknown."""
    is_dormant: bool = field(default=False, compare=False, metadata=NOT_STORED)
    """True if the check knows that this has no effect now."""
    may_be_over: bool = field(default=False, compare=False, metadata=NOT_STORED)
    """True if the part works at the moment, and only the past suggests that it will fail again."""
    at: float | None = field(default=None, compare=False, metadata=NOT_STORED)
    """When it last happened, if it is about an event, and its subject works at the moment."""
    disturbs: tuple[str, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """Only for a loop: the nodes, resources and services whose symptoms come and go with each attempt."""
    alike: tuple[str, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """The other resources that it reports, because they have failed like the one in `place`."""
    preceded_by: tuple[str, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """The changes that `why` names as its likely cause, each with its time."""
    overdue_in: float | None = field(default=None, compare=False, metadata=NOT_STORED)
    """Only for the loop of a daemon: the seconds from the query until it has ended, unless another round follows."""
    role: Role | None = field(default=None, compare=False, metadata=NOT_STORED)
    """None outside the doctor's assessment."""
    cause: FindingKey | None = field(default=None, compare=False, metadata=NOT_STORED)
    effects: tuple[str, ...] = field(default=(), compare=False, metadata=NOT_STORED)
    """The headlines of its effects, if `with_effects_folded` shows them here."""

    @property
    def key(self) -> FindingKey:
        return FindingKey(self.code, self.node, self.place)

    @property
    def certain(self) -> bool:
        return self.basis.is_certain

    @property
    def headline(self) -> str:
        """`what`, marked if it is not certain."""
        return self.what if self.certain else f"{self.what} (likely)"

    @property
    def is_past(self) -> bool:
        """True if the finding is about an event, and not about the present state."""
        return self.code in _PAST_CODES

    @property
    def chosen_remedies(self) -> tuple[Remedy, ...]:
        """The remedies that corotui applies: the first automatic remedy for each affected node.

        The remedy for a rollout has no node, because a rollout changes all nodes. A repair brings no decision along.
        """
        chosen: dict[str | None, Remedy] = {}
        automatic = [remedy for remedy in self.remedies if remedy.is_automatic]
        for remedy in automatic:
            if remedy.is_decision and not automatic[0].is_decision:
                continue
            target = None if remedy.rolls_out else remedy.node or self.node
            covers_finding = None in chosen or bool(self.node and chosen)
            if not covers_finding:
                chosen.setdefault(target, replace(remedy, node=target))
        return tuple(chosen.values())

    @property
    def decision(self) -> Remedy | None:
        """The decision that `--fix CODE` would make, or None if it would run a repair or nothing."""
        first = next((remedy for remedy in self.remedies if remedy.is_automatic), None)
        return first if first is not None and first.is_decision else None

    @property
    def has_specific_fix(self) -> bool:
        return any(not remedy.is_general for remedy in self.remedies)

    def may_hide(self, effect: Finding) -> bool:
        """False if the operator would lose a specific fix by seeing only this finding. The past has none."""
        if any(subject.part in (Part.NODE, Part.OPERATION) for subject in self.about):
            return True  # during a boot or a test, the right step is to wait, and not to fix the effects
        return self.has_specific_fix or effect.is_past or not effect.has_specific_fix

    def to_json(self) -> dict[str, object]:
        """Return the finding as a JSON object."""
        document = {**encode(self), "remedies": [remedy.to_json() for remedy in self.remedies]}
        document |= {"certain": self.certain, "basis": self.basis.kind.value, "confirm": self.basis.test}
        if self.role is not None:
            document |= {"role": self.role.value, "caused_by": encode(self.cause)}
        return document


def with_effects_folded(findings: Sequence[Finding], kept: Finding | None) -> tuple[Finding, ...]:
    """Return a diagnosis in which each effect is a line under its cause, unless it is `kept` or has another step."""
    effects: dict[FindingKey, list[str]] = {}
    listed = []
    known_steps = set(kept.remedies if kept else ())
    for finding in findings:
        has_step = finding.severity is Severity.ERROR and not known_steps.issuperset(finding.remedies)
        if finding.cause is None or has_step or finding == kept or has_better_fix(finding, findings):
            listed.append(finding)
        else:
            effects.setdefault(finding.cause, []).append(finding.headline)
    folded = []
    for finding in listed:
        own = effects.pop(finding.key, ())
        folded.append(replace(finding, effects=tuple(own)))
    return tuple(folded)


def has_better_fix(effect: Finding, findings: Sequence[Finding]) -> bool:
    """True if an effect has a specific fix, and its cause among the findings has none."""
    causes = [finding for finding in findings if finding.key == effect.cause]
    return bool(causes) and not causes[0].may_hide(effect)


def in_brief(findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """Return a diagnosis without what only -v shows. Beside a problem, notes, risks and the past are headlines."""
    has_error = worst_severity(findings) is Severity.ERROR
    problems = [finding for finding in findings if finding.role is Role.PROBLEM]
    aside = []
    if problems:
        aside.append(Role.PAST)
    if not all(problem.may_be_over for problem in problems):  # otherwise a note may be all that is wrong now
        aside.append(Role.RISK)
    brief = []
    advised: set[Remedy] = set()
    for finding in findings:
        is_aside = finding.role in aside and finding.severity is not Severity.ERROR
        if is_aside or (has_error and finding.severity is Severity.INFO):
            brief.append(headline_of(finding))
        elif finding.code == UNEXPLAINED:
            brief.append(finding)  # the operator must find the cause in the evidence
        else:
            remedies = tuple(remedy for remedy in finding.remedies if remedy.is_automatic or remedy not in advised)
            advised.update(remedies)
            brief.append(replace(finding, evidence=_deciding_evidence(finding), remedies=remedies, ruled_out=()))
    return tuple(brief)


def headline_of(finding: Finding) -> Finding:
    """Return a finding with only its first sentence."""
    basis = finding.basis.without_test()
    return replace(finding, why="", effects=(), evidence=(), remedies=(), ruled_out=(), basis=basis)


def without_own_commands(remedy: Remedy) -> Remedy:
    """Return a remedy without what corotui runs itself."""
    if not remedy.is_automatic:
        return remedy
    return replace(remedy, commands=(), manual_commands=(), action=None, undo="")


def referring_to_doctor(finding: Finding) -> Finding:
    """Return a finding of a command that cannot run a fix, with the doctor in place of the guarded commands."""
    remedies = []
    for remedy in finding.remedies:
        if remedy.is_guarded or remedy.has_own_checks:
            manual = "Run `corotui doctor`, which checks this fix before it applies it."
            remedies.append(Remedy(remedy.title, manual=manual, decides=remedy.is_decision))
        else:
            remedies.append(remedy)
    return replace(finding, remedies=tuple(remedies))


def _deciding_evidence(finding: Finding) -> tuple[Evidence, ...]:
    nodes: dict[tuple[str, str], list[str]] = {}
    for item in finding.evidence:
        if item.source not in (CHANGED, COMPARED) and item.text.rstrip(". ") not in finding.what:
            nodes.setdefault((item.text, item.source), []).append(item.node or "")
    merged = [
        Evidence(text, ", ".join(dict.fromkeys(names)) or None, source) for (text, source), names in nodes.items()
    ]
    is_settled = finding.certain and bool(finding.remedies) and finding.remedies[0].is_automatic
    return tuple(merged[: 1 if is_settled else _BRIEF_EVIDENCE])  # otherwise the operator has to decide


def by_severity(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort findings by severity (errors first), then by node, code and place, so that the order is stable."""
    return tuple(sorted(findings, key=lambda f: (f.severity.rank, f.node or "", f.code, f.place)))


def worst_severity(findings: Iterable[Finding]) -> Severity:
    """Return the highest severity among the findings, or OK if there are no findings."""
    return min((f.severity for f in findings), key=lambda severity: severity.rank, default=Severity.OK)
