"""Protects the files of /etc/pve when a plan merges, joins or removes nodes. Pure.

The copies of the database contain the cluster's keys. They therefore stay on the nodes, and the daily
systemd-tmpfiles-clean.timer deletes them there.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan, PlanStep
from corotui.changes.config.proxmox.refusals import pmxcfs_of
from corotui.cluster.finding import Remedy
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Unread
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.node_plan import STARTS, ServiceAction
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.impact import Impact
from corotui.engine.predict.inputs import PlanInputs, is_proxmox
from corotui.monitor.proxmox.pmxcfs import DIVERGED
from corotui.stack.facts.pmxcfs import COPY_DAYS, PmxcfsState, format_guests
from corotui.stack.facts.pmxcfs_merge import Merge, MergingNode, predict_merge

BACKUPS = "/var/lib/pve-cluster/backup/corotui"
"""Proxmox VE keeps its own copies in the parent directory, and these must not expire."""
_RULES = "/etc/tmpfiles.d"
_DATABASE = "/var/lib/pve-cluster/config.db"
_SQLITE = "timeout -s KILL 25 sqlite3 -init /dev/null"
_CHECK = "select (select * from pragma_quick_check), count(*) from tree where inode = 0"
_SAVE_STEPS = (
    "umask 077",
    f"mkdir -p {BACKUPS} {_RULES}",
    # Without "m:", each read of a copy would extend its life (tmpfiles.d(5)).
    f"echo 'e {BACKUPS} - - - m:{COPY_DAYS}d' >{_RULES}/corotui-pmxcfs.conf",
    "now=$(date +%Y%m%d-%H%M%S)",
    '[ -n "$now" ]',
    f"copy={BACKUPS}/corotui-$now.db",
    '{ [ ! -e "$copy" ] || copy=${copy%.db}-$$.db; }',
    '[ ! -e "$copy" ]',
    f"if [ -e {_DATABASE}-wal ]; then access=readonly_shm; else access=immutable; fi",
    f"""{_SQLITE} -cmd '.timeout 10000' "file:{_DATABASE}?mode=ro&$access=1" ".backup $copy.part" </dev/null""",
    '[ -s "$copy.part" ]',
    f"""[ "$({_SQLITE} "$copy.part" '{_CHECK}' </dev/null)" = 'ok|1' ]""",
    'mv "$copy.part" "$copy"',
    '[ -s "$copy" ]',
)
_SAVE_FAILED = 'echo "No verified copy was made." >&2; [ -z "$copy" ] || rm -f "$copy".part*; exit 1'
SAVE_DATABASE = f"(copy=; {' && '.join(_SAVE_STEPS)} || {{ {_SAVE_FAILED}; }})"
"""Copies the database while pmxcfs runs. `pmxcfs_contents` in ssh/functions/proxmox.sh explains the kind of access.

The shell itself checks the result of each program, so one that does nothing cannot pass. An empty database is intact
too, so the check also looks for the root inode. Only a verified copy gets its final name.
"""
SAVED_COPY = f"the database of /etc/pve for {COPY_DAYS} days in {BACKUPS}"
SAVE_TITLE = f"save {SAVED_COPY}"
SAVE_ADVICE = "Check on that node that `sqlite3 --version` answers and that /var/lib has free space, then try again."


def backup_remedy(node: str) -> Remedy:
    """Return the step of a fix that saves a node's database."""
    return Remedy(SAVE_TITLE, node, (SAVE_DATABASE,), backup_advice=SAVE_ADVICE)


def merge_of(snapshots: Mapping[str, NodeSnapshot], starting: Collection[str]) -> Merge:
    """Return the merge of the nodes that are starting with those on which corosync and pmxcfs run."""
    nodes = []
    for name, snapshot in snapshots.items():
        pmxcfs = snapshot.stack.proxmox.pmxcfs if snapshot.stack.proxmox else None
        is_stopped = pmxcfs is not None and pmxcfs.state is PmxcfsState.STOPPED
        if name in starting or (snapshot.running and not is_stopped):
            nodes.append(MergingNode(name, pmxcfs, is_stopped=not snapshot.running))
    return predict_merge(nodes)


def _nodes_merge(plan: Plan, inputs: PlanInputs) -> Merge:
    snapshots = {name: node for name, node in inputs.snapshots.items() if is_proxmox(inputs.facts, name)}
    return merge_of(snapshots, [node.name for node in plan.nodes if node.service_action in STARTS])


def _may_merge(plan: Plan) -> bool:
    """A restart or a reload of any node can end what has kept a running node out."""
    actions = {node.service_action for node in plan.nodes}
    return plan.proxmox is not None and not actions <= {ServiceAction.NONE, ServiceAction.STOP}


def _planned_merge(plan: Plan, inputs: PlanInputs) -> Merge:
    if not _may_merge(plan):
        return Merge()
    merge = _nodes_merge(plan, inputs)
    return merge if merge.is_split else Merge()


def recovery_merge(plan: Plan, snapshots: Mapping[str, NodeSnapshot], impact: Impact) -> Merge:
    """Return the merge that the rest of an interrupted rollout may cause. The databases may have changed since."""
    if plan.proxmox is None:
        return Merge()
    own = {name: snapshot for name, snapshot in snapshots.items() if name in plan.names}
    merge = merge_of(own, (*impact.started, *impact.restarted))
    only_stops = plan.service_change is not None and not (impact.started or impact.restarted)
    return merge if merge.is_split and not only_stops else Merge()


def with_backups(plan: Plan, inputs: PlanInputs, *, removes_nodes: bool = False) -> Plan:
    """Return the plan with a copy of each database that could be replaced, whether or not it could be read."""
    if plan.proxmox is None:
        return plan
    merge = _nodes_merge(plan, inputs) if removes_nodes else _planned_merge(plan, inputs)
    return replace(plan, proxmox=replace(plan.proxmox, backups=merge.backups))


def backup_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the step that saves the databases, if the plan has one."""
    if plan.proxmox is not None and plan.proxmox.backups:
        yield PlanStep(f"Save {SAVED_COPY}", plan.proxmox.backups, SAVE_DATABASE, "none", "")


def refuse_overwrite(plan: Plan, inputs: PlanInputs) -> Iterator[Refusal]:
    """Refuse a plan whose merge of /etc/pve could lose guests or files."""
    return refuse_merge(_planned_merge(plan, inputs))


def dropped_guests(plan: Plan, inputs: PlanInputs) -> Iterator[str]:
    """Yield a warning for each node that loses guests or files that only it has, or that could not be compared."""
    yield from warn_of_merge(_planned_merge(plan, inputs))
    if not _may_merge(plan):
        return
    unseen = []
    for number, name in inputs.target_summary.node_names.items():
        if name not in inputs.snapshots and number not in inputs.member_ids:
            unseen.append(name)
    if unseen:
        yield describe_unseen(unseen)


def describe_unseen(nodes: Sequence[str]) -> str:
    """Return the warning about nodes that cannot be reached. They are usually off, so they refuse no change."""
    return (
        f"The /etc/pve of {format_list(nodes, most=4)} cannot be read or saved. A node that has had quorum on "
        "its own can overwrite the members' files when it joins."
    )


def refuse_merge(merge: Merge) -> Iterator[Refusal]:
    """Refuse a merge that overwrites the wrong side, or whose result is unknown. Both have the same worst case."""
    if merge.loss:
        advice = 'To choose the side that is kept, follow "A split /etc/pve" in `corotui man proxmox`.'
    elif merge.gap:
        advice = "Check that `sqlite3 --version` answers there within 3 s, then try again."
    else:
        return
    what = f"{merge.loss} {merge.gap}".strip()
    next_step = f"{advice} To save each side's database and merge anyway, use --allow-finding {DIVERGED}."
    yield Refusal(DIVERGED, what, next_step=next_step, override=Override.FINDING)


def warn_of_merge(merge: Merge) -> Iterator[str]:
    """Yield the warnings of a merge that is not refused."""
    for sentence in merge.dropped:
        yield f"{sentence} A copy stays in {BACKUPS} on that node for {COPY_DAYS} days."


def stranded_guests(inputs: PlanInputs, removed: Collection[str]) -> Iterator[str]:
    """Yield a warning for each removed node that has guests, or whose guests are unknown."""
    states = [pmxcfs_of(inputs, name) for name in sorted(inputs.main_ring) or inputs.names]
    if not removed or not any(is_proxmox(inputs.facts, name) for name in inputs.names):
        return
    lists = [state.guest_list for state in states if state is not None]
    guests = next((listed for listed in lists if isinstance(listed, Mapping)), Unread())
    if isinstance(guests, Unread):
        yield f"The guests of {format_list(list(removed))} could not be listed. Look for them in /etc/pve/nodes."
        return
    for name in removed:
        if own := [number for number, node in guests.items() if node == name]:
            yield _describe_stranded(name, own)


def _describe_stranded(node: str, guests: Sequence[str]) -> str:
    return (
        f"{node} has {format_guests(guests)}, which will belong to no node. The configurations stay in "
        f"/etc/pve/nodes/{node}. A new node with that name gets them back, or you can move them to another node's "
        "directory if it has their disks."
    )
