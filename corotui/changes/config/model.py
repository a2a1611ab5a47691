"""The plan of a rollout."""

from collections.abc import Mapping
from dataclasses import field, replace
from typing import NamedTuple

from corotui.changes.config.link_detour import LinkDetour, format_links
from corotui.changes.config.members import NO_MEMBER_CHANGES, MemberChanges
from corotui.changes.config.proxmox.steps import ProxmoxSteps
from corotui.classes import dataclass
from corotui.cluster.commands import ServiceCommand
from corotui.cluster.dataclass_json import encode
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.semantic_diff import CRYPTO_OPTIONS
from corotui.engine.approve.approval import Fingerprint, gate_json, refusals_of
from corotui.engine.approve.conflicts import ANY_CHANGE, Intent
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.new_nodes import NO_ADDITIONS, Additions
from corotui.engine.nodes.node_plan import (
    ABSENT,
    STOPS,
    KeyAction,
    NodePlan,
    ServiceAction,
)
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.expectation import Expectation
from corotui.engine.predict.impact import NO_IMPACT, Impact
from corotui.engine.requests import (
    DEFAULT_OPTIONS,
    ConfRequest,
    PlanOptions,
    Request,
    StartOrder,
)
from corotui.monitor.expected import ExpectedRing, ring_from_conf


class PlannedFile(NamedTuple):
    """The checksums of a file on a node before and after a rollout."""

    path: str
    before: str
    """The file's sha256 when the plan was made, or ABSENT if the file did not exist."""
    after: str
    """The file's sha256 after the rollout has committed its changes."""
    is_changed: bool
    """True if the rollout writes the file."""


@dataclass(frozen=True, slots=True)
class ServiceChange:
    """A start, stop or restart that writes no files, and the expected state of the cluster afterwards."""

    title: str
    """The title for display and for the journal, such as "Restart of node1, node2"."""
    verb: ServiceCommand
    nodes: tuple[str, ...]
    """The affected nodes, in the order in which they are changed."""
    present: tuple[str, ...]
    """The nodes that will be cluster members after the start, stop or restart."""
    quorate: bool
    """True if the cluster will have quorum after the start, stop or restart."""
    announces: tuple[tuple[str, str], ...] = ()
    """Each node with an address resource that it announces after the stop of another partition."""


@dataclass(frozen=True, slots=True)
class VersionRaise:
    """An increase of config_version in the cluster directory's corosync.conf."""

    old: int
    """The config_version in the cluster directory's corosync.conf, or 0 if it is not set."""
    new: int
    """The config_version that is rolled out."""
    why: str
    """A clause that explains the increase by stating the highest config_version in use and where it was found."""

    @property
    def sentence(self) -> str:
        """A sentence for the plan that states the config_version increase and the reason for it."""
        old = f" from {self.old}" if self.old else ""
        return f"Increase config_version{old} to {self.new} in the local corosync.conf, because {self.why}."


@dataclass(frozen=True, slots=True)
class LinkMove:
    """A change without downtime: one reload removes links or absent nodes, and a second adds them again."""

    links: tuple[int, ...]
    conf: bytes = field(repr=False)
    """The intermediate corosync.conf, which omits the links or nodes that are being changed."""
    nodes: tuple[str, ...] = ()

    @property
    def subject(self) -> str:
        """The links or nodes as a phrase, such as "link 1"."""
        return format_list(self.nodes) if self.nodes else format_links(self.links)


@dataclass(frozen=True, slots=True)
class PlanStep:
    """One step of a plan."""

    what: str
    """A short description of the step, in the imperative mood."""
    nodes: tuple[str, ...]
    command: str
    """The command that runs on the nodes, or a description of the operation."""
    risk: str
    """The possible effect on the cluster during the step."""
    undo: str
    """How the step is rolled back, or "" if it needs no rollback."""


@dataclass(frozen=True, slots=True)
class PlanReport:
    """The details of a plan that are shown to the operator."""

    found: tuple[str, ...] = ()
    """Sentences that describe drift on the nodes, such as manual edits or a partitioned cluster."""
    settings: tuple[str, ...] = ()
    """One sentence per changed setting, stating whether it needs a reload, a rolling restart or a full restart."""
    steps: tuple[PlanStep, ...] = ()
    revert: str = ""
    """A sentence with the command that reverts the completed change, or "" if there is none."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The planned changes for the whole cluster."""

    cluster: str
    """The cluster name from the cluster directory."""
    conf: bytes = field(repr=False)
    """The corosync.conf that is rolled out."""
    conf_sha256: str
    """SHA-256 of the new configuration in hex digits."""
    nodes: tuple[NodePlan, ...]
    """The plan for each node, in the order of cluster.toml."""
    members: MemberChanges = NO_MEMBER_CHANGES
    """The nodes that are removed or skipped."""
    additions: Additions = NO_ADDITIONS
    """The set-up of new nodes besides corosync, and the steps that are left to the operator."""
    order: StartOrder = StartOrder.TOGETHER
    keeps_quorum: bool = False
    """True if the plan predicts that quorum is kept while nodes stop. A stop that would lose quorum is then refused."""
    may_lose_quorum: bool = False
    """True if the plan warns that quorum will be lost. If False, stopping a node must not cause a loss of quorum, even
    if the cluster regained quorum only after the plan was made."""
    lacked_device_vote: bool = False
    """True if the cluster was running, but no member counted a vote of a quorum device."""
    title: str = ""
    """The title for display and for the journal, or "" for a configuration rollout."""
    service_change: ServiceChange | None = None
    """The start, stop or restart that this plan performs, or None for a plan that writes files."""
    key_source: str = ""
    """The node that provides or creates the authkey, or "" if no key is needed."""
    key_path: str = AUTHKEY_PATH
    """The path of the authkey on every node."""
    key_sha256_after: str = ABSENT
    """The sha256 of the authkey that is distributed, or ABSENT while the checksum is not known yet."""
    logfiles: tuple[str, ...] = ()
    """The log files that the configuration specifies."""
    ring_limit: float = 60.0
    """The timeout for the cluster to form, in seconds."""
    node_names: Mapping[int, str] = frozendict()
    """Node names by node ID."""
    removed_ids: Mapping[str, int] = frozendict()
    """The node IDs of the removed nodes, by name. Pacemaker may know a node by another name."""
    summary: tuple[str, ...] = ()
    """One sentence per planned action, in order."""
    changes: tuple[Mapping[str, object], ...] = ()
    """The settings that change in the running cluster, each a `SettingChange` as JSON."""
    current_conf: bytes | None = field(default=None, repr=False)
    """The members' current corosync.conf, or None if their files differ or the cluster is not running."""
    version_raise: VersionRaise | None = None
    """The config_version increase that `conf` includes, or None. The increase is saved in the cluster directory before
    the rollout changes any node."""
    publisher: str = ""
    """The node on which /etc/pve/corosync.conf is replaced so that Proxmox VE distributes it, or "" if corotui writes
    the file on each node."""
    proxmox: ProxmoxSteps | None = None
    """The steps for pmxcfs and HA, or None if the cluster does not run Proxmox VE."""
    link_detour: LinkDetour | None = None
    """The links that move to new addresses through temporary links, or None."""
    kept_resources: tuple[str, ...] = ()
    """Resources that keep running in Pacemaker's maintenance mode while corosync restarts."""
    expectation: Expectation | None = None
    """The predicted state of Pacemaker's resources after the change, or None if there is nothing to verify."""
    assumed: Assumptions = field(default=NO_ASSUMPTIONS, compare=False, repr=False)
    """The state that the cluster is compared with while the plan runs."""
    link_move: LinkMove | None = None
    """The links that are removed and added again to change their settings, or None. This takes two rollouts, and the
    field is also set in the first rollout, which only removes the links."""
    links_back: tuple[int, ...] = ()
    """The links that the previous rollout removed and that this rollout adds again."""
    nodes_out: tuple[str, ...] = ()
    """In both rollouts of a change of absent nodes: the nodes that are not in the nodelist between the two."""
    broken_links: tuple[int, ...] = ()
    """The links that are down already, and that this rollout does not wait for."""
    report: PlanReport = field(default_factory=PlanReport)
    warnings: tuple[str, ...] = ()
    failed_checks: tuple[Refusal, ...] = ()
    """The plan's refusals that are not derived from its impact, such as the refusal of an invalid configuration."""
    impact: Impact = NO_IMPACT
    request: Request = field(default_factory=ConfRequest)
    """The request that the plan was made for. The request and `options` are enough to make the plan again."""
    options: PlanOptions = DEFAULT_OPTIONS
    directory_files: Mapping[str, str] = frozendict()
    """The sha256 of cluster.toml and corosync.conf in the cluster directory when the plan was made, by file name."""

    @property
    def reloads_encryption(self) -> bool:
        """True if running daemons switch to other encryption settings with a reload."""
        is_reload = any(node.service_action is ServiceAction.RELOAD for node in self.nodes)
        return is_reload and any(
            change["what"] in CRYPTO_OPTIONS and change["needs"] == "reload" for change in self.changes
        )

    @property
    def refusals(self) -> tuple[Refusal, ...]:
        """All reasons not to run the plan."""
        return refusals_of(self)

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        nodes = {f"the state of {node.name}": node for node in self.nodes}
        return {
            **self.member_fingerprint,
            **nodes,
            "the set-up of new nodes": self.additions,
            "the Proxmox VE state": self.proxmox,
            "the impact": self.impact,
        }

    @property
    def member_fingerprint(self) -> Fingerprint:
        """The part of the plan's fingerprint that must stay the same while non-member nodes are installed or fixed.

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
            "the Proxmox VE state": self.proxmox and replace(self.proxmox, backups=()),  # a fix may let a node in
            "the temporary links": self.link_detour,
            "the impact": replace(self.impact, quorum=replace(self.impact.quorum, votes=None)),
        }

    @property
    def rolling_nodes(self) -> tuple[NodePlan, ...]:
        """The nodes of a rolling restart, in order. Empty unless `order` is ROLLING."""
        return tuple(node for node in self.nodes if node.rejoins and self.order is StartOrder.ROLLING)

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(node.name for node in self.nodes)

    @property
    def expected_ring(self) -> ExpectedRing:
        """The expected state of the cluster once all nodes run this configuration."""
        releases = [node.release for node in self.nodes if node.release is not None]
        release = max(releases, default=DEFAULT_RELEASE)
        order = [*self.node_names.values()]  # the nodelist order, which may differ from the restart order
        names = sorted(self.names, key=lambda name: order.index(name) if name in order else -1)
        ring = ring_from_conf(names, self.node_names, self.conf, release, absent=self.members.absent)
        return replace(ring, needs_device=False, broken_links=self.broken_links)

    @property
    def is_empty(self) -> bool:
        """True if the plan has neither changes nor refusals."""
        return self.changes_nothing and not self.refusals

    @property
    def changes_nothing(self) -> bool:
        """True if there is nothing to change on any node."""
        changes_proxmox = self.publisher or (self.proxmox and self.proxmox.ha_pause)
        return all(node.is_noop for node in self.nodes) and not self.members.leaving and not changes_proxmox

    def node(self, name: str) -> NodePlan:
        """Return the plan for one node. Raises KeyError for an unknown name."""
        return {node.name: node for node in self.nodes}[name]

    def files(self, node: NodePlan) -> tuple[PlannedFile, ...]:
        """Return the files on a node that no other process may modify during the rollout.

        The authkey comes first, so that a node never has a new configuration without the matching authkey.
        """
        key_after = self.key_sha256_after if node.gets_key else node.key_sha256_before
        conf_after = self.conf_sha256 if node.gets_conf else node.conf_sha256_before
        conf = PlannedFile(CONF_PATH, node.conf_sha256_before, conf_after, node.gets_conf)
        if node.key_action is KeyAction.NONE:
            return (conf,)
        return PlannedFile(self.key_path, node.key_sha256_before, key_after, node.gets_key), conf

    def changed_files(self, node: NodePlan) -> tuple[PlannedFile, ...]:
        """Return the files of a node that the rollout writes."""
        return tuple(file for file in self.files(node) if file.is_changed)

    @property
    def changed_members(self) -> list[NodePlan]:
        """The members on which the rollout or its rollback may stop the daemons."""
        actions = (*STOPS, ServiceAction.RELOAD)
        return [node for node in self.nodes if node.was_in_ring and node.service_action in actions]

    def rollback_plan(self, node: NodePlan) -> NodePlan:
        """Return the node plan that restores corosync to the state it was in before the rollout."""
        # A member that was started manually is restored through the service manager, the only way to start it.
        was_active = node.was_in_ring or (node.was_running and not node.replaces_unmanaged)
        if node.service_action is ServiceAction.NONE:
            action = ServiceAction.START if node.was_in_ring else ServiceAction.NONE  # it may have exited meanwhile
        elif not was_active:
            action = ServiceAction.STOP
        elif self.service_change is not None and node.packages is None:
            action = ServiceAction.START  # nothing was replaced, so a running daemon does not need a restart
        else:
            action = ServiceAction.RESTART
        setup = self.additions.setup_of(node.name)
        if setup.starts_pacemaker or setup.starts_dlm:
            node = replace(node, pacemaker=setup.pacemaker_was_running, dlm=False)
        node = replace(node, replaces_unmanaged=False, kills_corosync=False, adds_pacemaker=False, adds_device=False)
        return replace(node, service_action=action, is_rollback=True)

    def created_paths(self, node: NodePlan) -> tuple[str, ...]:
        """Return the log files and directories that the rollout creates on a node, in removal order."""
        directories = node.missing_directories
        logfiles = [path for path in self.logfiles if path.rpartition("/")[0] in directories]
        return (*logfiles, *reversed(directories))

    def to_json(self) -> dict[str, object]:
        """Return the plan as a JSON object, without the file contents."""
        move = self.link_move or self.link_detour
        return {
            "cluster": self.cluster,
            "empty": self.is_empty,
            "words": list(self.summary),
            "changes": [dict(change) for change in self.changes],
            "warnings": list(self.warnings),
            "nodes": [node.to_json() for node in self.nodes],
            "members": self.members.to_json(),
            "new_nodes": [setup.to_json() for setup in self.additions.setups],
            "manual_steps": encode(self.additions.manual_steps),
            "order": self.order.value,
            "keeps_quorum": self.keeps_quorum,
            "service_change": encode(self.service_change),
            "key_from": self.key_source,
            "ring_limit": self.ring_limit,
            "conf_sha256": self.conf_sha256,
            "config_version": encode(self.version_raise),
            "moved_links": list(move.links) if move else [],
            "found": list(self.report.found),
            "settings": list(self.report.settings),
            "steps": encode(self.report.steps),
            **gate_json(self),
        }


def intent_of(plan: Plan) -> Intent:
    """Return the intent of a rollout."""
    change = plan.service_change
    if change is None or change.verb != "start":
        return ANY_CHANGE
    return Intent(is_repair=True, starts=change.nodes)
