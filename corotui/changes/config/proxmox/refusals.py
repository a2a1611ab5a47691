"""Checks and advice for clusters that Proxmox VE manages. Pure."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.cluster.phrasing import format_list
from corotui.conf import summary
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import config_version, parse
from corotui.conf.semantic_diff import diff_documents
from corotui.conf.version import Version
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.impact import QuorumEffect
from corotui.engine.predict.inputs import PlanInputs, is_proxmox
from corotui.monitor.changes.outside import CHANGED_ON_NODES
from corotui.patterns import regex
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState

PVE_CONF = "/etc/pve/corosync.conf"
"""The file that Proxmox VE replicates to all nodes and copies to /etc/corosync."""
PVE_STAGED = f"{PVE_CONF}.corotui-new"
"""The new file before it is renamed. Proxmox's manual has administrators edit corosync.conf.new, so that is avoided."""

_STALE_MEMBER_BUG_UNTIL = Version(3, 1, 10)
"""The last corosync release in which a node that joins and exits immediately can stay in process groups."""
_STALE_MEMBER_FIX = regex(r"3\.1\.10-pve(?:[3-9]|\d\d)")
"""Matches the Proxmox corosync versions that fix stale process group members (corosync pull request 828)."""


def pmxcfs_of(inputs: PlanInputs, node: str) -> Pmxcfs | None:
    """Return the state of /etc/pve on a node, or None if it is unknown."""
    ha = inputs.snapshots[node].stack.proxmox
    return ha.pmxcfs if ha else None


def find_proxmox_refusals(inputs: PlanInputs, plan: Plan) -> Iterator[Refusal]:
    """Refuse changes that pmxcfs could not distribute, or that have to be made with pvecm(1)."""
    managed = [name for name in plan.names if is_proxmox(inputs.facts, name)]
    if not managed or plan.changes_nothing:
        return
    joining = [name for name in plan.names if name not in managed or _state_of(inputs, name) is PmxcfsState.STANDALONE]
    is_published = any((pmxcfs := pmxcfs_of(inputs, name)) and pmxcfs.conf_sha256 for name in managed)
    if len(joining) == len(plan.names) or (_running_conf(inputs) is None and not is_published):
        yield _proxmox_refusal(
            "The nodes run Proxmox VE, whose clusters must be created with pvecm.",
            f"Run `pvecm create {plan.cluster}` on one node and `pvecm add ADDRESS` on the others, then run `corotui "
            "pull`.",
        )
        return
    yield from _refuse_member_changes(inputs, joining)
    if plan.publisher:
        yield from _refuse_unusable_pmxcfs(inputs, plan)


def _state_of(inputs: PlanInputs, node: str) -> PmxcfsState | None:
    pmxcfs = pmxcfs_of(inputs, node)
    return pmxcfs.state if pmxcfs else None


def _running_conf(inputs: PlanInputs) -> bytes | None:
    """Return the newest corosync.conf of the members, or of all nodes if corosync is not running."""
    confs = [conf for name in sorted(inputs.main_ring) or inputs.names if (conf := inputs.ring_file(name))]
    return max(confs, key=_version_of, default=None)


def _version_of(conf: bytes) -> int:
    return config_version(parse(conf)) or 0


def _refuse_member_changes(inputs: PlanInputs, joining: Sequence[str]) -> Iterator[Refusal]:
    """Refuse all changes of the nodelist except the removal of nodes that are down.

    For such a node, `pvecm delnode` only edits corosync.conf (pve-cluster 9.1, ClusterConfig.pm), and it needs quorum.
    """
    running = _running_conf(inputs)
    before = summary.summarize(running, inputs.target_release).node_names if running else {}
    after = inputs.target_summary.node_names
    added = [name for number, name in after.items() if before and number not in before]
    for name in dict.fromkeys((*joining, *added)):
        step = f"Run `corotui member add HOST`, which checks {name} and then runs `pvecm add` there."
        if name in before.values():
            step = f"Run `corotui member remove {name} --dead` first. {step}"
        what = "A node must join a Proxmox VE cluster with pvecm, which also sets up its certificates and /etc/pve."
        yield _proxmox_refusal(what, step, name)
    for number, name in before.items():
        if number in after and after[number] != name:
            yield _proxmox_refusal(
                "Proxmox VE cannot rename a node of a cluster.",
                "Remove the node, install it again with the new name, and add it with `corotui member add HOST`.",
                name,
            )
        elif number not in after and (number in inputs.member_ids or name in inputs.names):
            yield _proxmox_refusal(
                "A node of a Proxmox VE cluster must be shut down before it is removed.",
                f"Migrate its guests and power it off. Then run `corotui member remove {name} --dead`, or run "
                f"`pvecm delnode {name}` on another node and then `corotui pull`. To keep the machine, see "
                '"Making a node standalone" in `corotui man proxmox`.',
                name,
            )


_UNUSABLE = {
    PmxcfsState.STOPPED: ("pve-cluster is not running", "Run `systemctl restart pve-cluster` on the node."),
    PmxcfsState.FROZEN: ("/etc/pve does not respond", "Run `systemctl restart pve-cluster` on the node."),
    PmxcfsState.FAILED: ("pmxcfs has left the cluster", "Run `systemctl restart pve-cluster` on the node."),
    PmxcfsState.LOCAL: ("pmxcfs is running in local mode", "End pmxcfs, then run `systemctl start pve-cluster`."),
    PmxcfsState.BLOCKED: ("writes to /etc/pve hang", "Run `corotui doctor` to find the node that blocks them."),
}


def _refuse_unusable_pmxcfs(inputs: PlanInputs, plan: Plan) -> Iterator[Refusal]:
    """Refuse a new corosync.conf that would not reach /etc/pve. The next edit there would silently revert it."""
    publishes_last = plan.proxmox is not None and plan.proxmox.publishes_last
    for node in plan.nodes:
        state = _state_of(inputs, node.name)
        if state in _UNUSABLE and (node.was_in_ring or publishes_last):
            reason, next_step = _UNUSABLE[state]
            yield _proxmox_refusal(
                f"Proxmox VE cannot distribute corosync.conf, because {reason}.", next_step, node.name
            )
    if publishes_last and plan.impact.quorum.effect is QuorumEffect.ABSENT:
        yield _proxmox_refusal(
            "/etc/pve is read-only without quorum, and this change would not restore quorum.",
            "Bring more nodes online. If they will not return, run `corotui member remove NODE --dead`.",
        )


def with_outdated_directory(plan: Plan, own: bytes | None, known_digests: Collection[str]) -> Plan:
    """Return the plan with a refusal if it would revert a change that was made with pvecm or in /etc/pve.

    `own` is the cluster directory's corosync.conf. Proxmox VE increases config_version with every change.
    """
    running = plan.current_conf
    if plan.proxmox is None or running is None or own is None or sha256_of(running) in known_digests:
        return plan
    changes = [
        change
        for change in diff_documents(parse(running), parse(plan.conf)).changes
        if change.what != "totem.config_version"
    ]
    if _version_of(running) <= _version_of(own) or not changes:
        return plan
    others = plan.failed_checks
    if any(refusal.code == CHANGED_ON_NODES for refusal in others):
        return replace(plan, failed_checks=tuple(refusal for refusal in others if refusal.code != "proxmox"))
    what = (
        f"corosync.conf was changed on the nodes (config_version {_version_of(running)}) after the cluster directory's "
        f"file ({_version_of(own)}), for example by pvecm. This plan would revert that change."
    )
    pull = "Run `corotui pull` to import the nodes' file, then repeat your change."
    if any(refusal.override is None for refusal in others):
        # The advice of the other refusals assumes that the operator asked for the difference.
        silenced = (replace(refusal, next_step="") for refusal in others)
        return replace(plan, failed_checks=(_proxmox_refusal(what, pull), *silenced))
    next_step = f"{pull} To overwrite the nodes' file, use --take-over."
    outdated = Refusal("proxmox", what, next_step=next_step, override=Override.RUNNING)
    return replace(plan, failed_checks=(outdated, *others))


def published_drift(inputs: PlanInputs) -> Iterator[str]:
    """Report members whose own corosync.conf differs from /etc/pve/corosync.conf."""
    states = {name: pmxcfs_of(inputs, name) for name in inputs.names if name in inputs.main_ring}
    differing = {name: pmxcfs for name, pmxcfs in states.items() if pmxcfs and pmxcfs.conf_differs}
    if differing:
        first = next(iter(differing.values()))
        yield (
            f"{PVE_CONF} (config_version {first.conf_version}) differs from {CONF_PATH} on "
            f"{format_list(list(differing))} (config_version {first.local_version})."
        )


def absent_warnings(inputs: PlanInputs, absent: Sequence[str]) -> Iterator[str]:
    """Warn that a skipped node can block pmxcfs if it starts with its old file.

    corosync on that node joins and exits immediately. The other nodes may keep it as a member of the pmxcfs process
    group, and pmxcfs then waits for it indefinitely. Without pmxcfs, the watchdog resets nodes with HA resources.
    """
    managed = any(
        is_proxmox(inputs.facts, name) and not _STALE_MEMBER_FIX.match(inputs.facts[name].packages.get("corosync", ""))
        for name in inputs.names
    )
    if absent and managed and inputs.target_release <= _STALE_MEMBER_BUG_UNTIL:
        yield (
            f"If {format_list(absent)} starts with the old corosync.conf, /etc/pve may hang on all nodes, and nodes "
            "with HA resources may be reset by the watchdog (corosync up to 3.1.10). Boot a skipped node without its "
            "network first, and copy corosync.conf to it from another node."
        )


def _proxmox_refusal(what: str, next_step: str, node: str | None = None) -> Refusal:
    return Refusal("proxmox", what, node=node, next_step=next_step)
