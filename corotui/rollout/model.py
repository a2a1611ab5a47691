"""Data types for rollout requests, plans and outcomes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field, replace
from enum import StrEnum
from typing import TYPE_CHECKING, NamedTuple

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceCommand, ServiceManager
from corotui.cluster.dataclass_json import encode
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.semantic_diff import CRYPTO_OPTIONS
from corotui.conf.version import Version, version_or_none
from corotui.pacemaker.graph import Action
from corotui.ring.expected import ExpectedRing, ring_from_conf
from corotui.ring.health import ring_document
from corotui.rollout.approval import Fingerprint, gate_json, refusals_of
from corotui.rollout.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.rollout.deviations import Deviation
from corotui.rollout.expectation import Difference, Expectation
from corotui.rollout.impact import NO_IMPACT, Impact
from corotui.rollout.impact_text import describe_quorum, describe_rollback
from corotui.rollout.link_detour import LinkDetour, format_links
from corotui.rollout.members import NO_MEMBER_CHANGES, MemberChanges
from corotui.rollout.new_nodes import NO_ADDITIONS, Additions, ManualStep
from corotui.rollout.outages import MeasuredOutage
from corotui.rollout.proxmox.steps import ProxmoxSteps
from corotui.rollout.refusal import Refusal
from corotui.rollout.requests import (
    DEFAULT_OPTIONS,
    ConfRequest,
    PlanOptions,
    Request,
    StartOrder,
)
from corotui.rollout.status import RolloutStatus
from corotui.ssh.file_scripts import FileOwner

if TYPE_CHECKING:
    from corotui.ring.model import Ring
    from corotui.source.upgrade import PackageSwap


ABSENT = "-"
"""Placeholder for the sha256 of a file that does not exist."""


ROOT_READABLE = FileOwner(0o644, 0, 0)
"""The mode and owner of a newly created corosync.conf."""


class KeyAction(StrEnum):
    """The planned action for a node's authkey."""

    NONE = "none"
    """The configuration does not need an authkey."""
    KEEP = "keep"
    CREATE = "create"
    """corosync-keygen creates the authkey on this node."""
    COPY = "copy"
    """The authkey is copied from the node that already has one or generates a new one."""


class ConfAction(StrEnum):
    """The planned action for a node's corosync.conf."""

    KEEP = "keep"
    WRITE = "write"


class ServiceAction(StrEnum):
    """The planned action for a node's corosync daemon."""

    NONE = "none"
    """No action is needed, because corosync is already running with the planned configuration."""
    START = "start"
    RESTART = "restart"
    RELOAD = "reload"
    STOP = "stop"


STARTS = (ServiceAction.START, ServiceAction.RESTART)
"""The service actions that start corosync, which then reads its files and binds its addresses."""
STOPS = (ServiceAction.RESTART, ServiceAction.STOP)
"""The service actions that stop a running corosync."""


@dataclass(frozen=True, slots=True)
class NodePlan:
    """The planned changes for one node."""

    name: str
    version: str = ""
    """The installed corosync version, or "" if corosync is not installed."""
    program: str = "corosync"
    """Path of the corosync executable."""
    needs_install: bool = False
    """True if corosync has to be installed on the node before the rollout."""
    key_action: KeyAction = KeyAction.NONE
    conf_action: ConfAction = ConfAction.KEEP
    service_action: ServiceAction = ServiceAction.NONE
    enable: bool = False
    """True if the rollout enables the corosync service at boot."""
    is_rollback: bool = False
    """True if this plan reverts an earlier change: the service is disabled instead of enabled, and the previous
    packages are reinstalled."""
    conf_owner: FileOwner = ROOT_READABLE
    """The mode and owner for the new corosync.conf, copied from the current file unless its mode is too permissive."""
    conf_sha256_before: str = ABSENT
    """The sha256 of the current corosync.conf, or ABSENT."""
    key_sha256_before: str = ABSENT
    """The sha256 of the current authkey, or ABSENT."""
    unapplied_before: tuple[str, ...] = ()
    """The settings in which the running daemon already differed from the node's corosync.conf."""
    missing_directories: tuple[str, ...] = ()
    """Directories that corosync needs and that the rollout has to create."""
    diff: str = ""
    """A unified diff from the current to the new corosync.conf with secrets redacted, or "" if the file is kept."""
    service_manager: ServiceManager = ServiceManager.SYSTEMD
    was_running: bool = False
    """True if corosync was running when the plan was made."""
    was_in_ring: bool = False
    """True if corosync was running as a cluster member, rather than with the package's default configuration."""
    replaces_unmanaged: bool = False
    """True if a corosync process that was started outside the service manager has to be stopped first."""
    kills_corosync: bool = False
    """True if corosync is hung, and is killed before it starts again. Pacemaker cannot be stopped first."""
    pacemaker: bool = False
    """True if Pacemaker is stopped before corosync and started after it."""
    adds_pacemaker: bool = False
    """True if Pacemaker is started while corosync keeps running."""
    adds_device: bool = False
    """True if corosync-qdevice is started while corosync keeps running."""
    dlm: bool = False
    """True if dlm.service is started after corosync and before Pacemaker."""
    pacemaker_name: str = ""
    """The node's name in Pacemaker, or "" if Pacemaker was not running when the plan was made."""
    uses_dlm: bool = False
    """True if the node has to be checked for DLM lockspaces before corosync stops."""
    start_delay: int = 0
    """The seconds for which SBD delays each start of the cluster services."""
    packages: PackageSwap | None = None
    """The packages to replace while corosync is stopped, or None."""

    @property
    def release(self) -> Version | None:
        """The parsed corosync version, or None if corosync is not installed."""
        return version_or_none(self.version)

    @property
    def gets_key(self) -> bool:
        """True if the rollout writes the node's authkey."""
        return self.key_action in (KeyAction.CREATE, KeyAction.COPY)

    @property
    def gets_conf(self) -> bool:
        """True if the rollout writes the node's corosync.conf."""
        return self.conf_action is ConfAction.WRITE

    @property
    def rejoins(self) -> bool:
        """True if the node is a running member that will be restarted."""
        return self.was_in_ring and self.service_action is ServiceAction.RESTART

    @property
    def stops_separately(self) -> bool:
        """True if a restart needs a stop and a start, instead of one command of the service manager."""
        return self.packages is not None or self.replaces_unmanaged or self.kills_corosync

    @property
    def starts_daemons(self) -> bool:
        """True if corosync starts or restarts, or if only Pacemaker starts."""
        return self.service_action in STARTS or self.adds_pacemaker

    @property
    def changes_services(self) -> bool:
        """True if the plan starts, stops, reloads or enables a daemon on this node."""
        return self.service_action is not ServiceAction.NONE or self.enable or self.adds_pacemaker or self.adds_device

    @property
    def is_noop(self) -> bool:
        """True if the plan changes nothing on this node."""
        return not (self.needs_install or self.gets_key or self.gets_conf or self.changes_services)

    def to_json(self) -> dict[str, object]:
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
    """A change of link settings without downtime: one reload removes the links, and a second adds them again."""

    links: tuple[int, ...]
    conf: bytes = field(repr=False)
    """The intermediate corosync.conf, which omits the links whose settings are being changed."""

    @property
    def subject(self) -> str:
        """The links as a phrase, such as "link 1"."""
        return format_links(self.links)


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
    node_names: Mapping[int, str] = field(default_factory=dict)
    """Node names by node ID."""
    removed_ids: Mapping[str, int] = field(default_factory=dict)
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
    report: PlanReport = field(default_factory=PlanReport)
    warnings: tuple[str, ...] = ()
    failed_checks: tuple[Refusal, ...] = ()
    """The plan's refusals that are not derived from its impact, such as the refusal of an invalid configuration."""
    impact: Impact = NO_IMPACT
    request: Request = field(default_factory=ConfRequest)
    """The request that the plan was made for. The request and `options` are enough to make the plan again."""
    options: PlanOptions = DEFAULT_OPTIONS
    directory_files: Mapping[str, str] = field(default_factory=dict)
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
            "the Proxmox VE state": self.proxmox,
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
        return replace(ring, needs_device=False)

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
            "price": "" if self.changes_nothing else describe_quorum(self.impact.quorum),
            "way_back": "" if self.changes_nothing else describe_rollback(self.impact.rollback),
            **gate_json(self),
        }


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a rollout."""

    status: RolloutStatus
    what: str
    """The result of the rollout in one or two sentences."""
    ring: Ring | None = None
    """The final state of the cluster, or None if it was not queried."""
    problems: Mapping[str, str] = field(default_factory=dict)
    """The remaining problem on each unhealthy node."""
    recent_logs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The corosync log lines that explain the failure on each node, oldest first."""
    generation: int | None = None
    """The generation number of the corosync.conf that was rolled out."""
    next_step: str = ""
    """Advice on what the operator should do next, or "" if there is none."""
    overrun: str = ""
    """A sentence that reports how long quorum was lost, if the outage was longer than planned; otherwise ""."""
    revert: str = ""
    """A sentence with the command that reverts the completed change, or "" if there is none."""
    manual_steps: tuple[ManualStep, ...] = ()
    """The parts of the set-up of new nodes that the operator still has to do."""
    differences: tuple[Difference, ...] = ()
    """How Pacemaker's resources differ from the plan after a change that was otherwise successful."""
    prevented_actions: tuple[Action, ...] = ()
    """The unplanned actions that Pacemaker would take, and because of which maintenance mode is still on."""
    failed_pacemakers: tuple[str, ...] = ()
    """The nodes in `problems` on which corosync is running and only the start of Pacemaker failed."""
    deviations: tuple[Deviation, ...] = ()
    """What happened in the cluster during the change, although the plan did not announce it."""
    outages: tuple[MeasuredOutage, ...] = ()
    ran_all_steps: bool = False
    """True if the change itself is complete, although it has failed because of `differences` or `deviations`."""
    client_outage: float | None = None
    """The seconds for which the probe failed, or None unless a probe covered the whole change."""

    @property
    def is_applied(self) -> bool:
        """True if the change itself is complete, even if the cluster differs from the plan."""
        return self.status is RolloutStatus.DONE or self.ran_all_steps

    @property
    def has_failed(self) -> bool:
        """True if the change failed. A rollback counts, unless the operator requested it and it had no problem."""
        was_rolled_back = self.status is RolloutStatus.UNDONE and bool(self.problems or self.deviations)
        return self.status is RolloutStatus.FAILED or was_rolled_back

    @property
    def healthy(self) -> bool:
        """True if the change has verified corosync. `cluster_health` also covers the services."""
        return self.ring is not None and self.ring.healthy

    def to_json(self) -> dict[str, object]:
        down = [outage for outage in self.outages if outage.until is None and not outage.writes_hung]
        return {
            "result": self.status.value,
            "what": self.what,
            "missing": dict(self.problems),
            "said": {node: list(lines) for node, lines in self.recent_logs.items()},
            "generation": self.generation,
            "next": self.next_step,
            "price": self.overrun,
            "way_back": self.revert,
            "client_outage": self.client_outage,
            "manual_steps": encode(self.manual_steps),
            "differences": encode(self.differences),
            "prevented_actions": encode(self.prevented_actions),
            "deviations": encode(self.deviations),
            "down_services": [{"name": outage.service, "since": outage.known_since} for outage in down],
            "outages": encode(self.outages),
            "ring": ring_document(self.ring) if self.ring else None,
        }
