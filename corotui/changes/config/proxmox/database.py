"""Protects the guests' configurations when a plan merges, joins or removes nodes. Pure.

corotui deletes no database and no copy of one. The copies stay on the nodes, because they contain the cluster's keys.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan, PlanStep
from corotui.changes.config.proxmox.refusals import pmxcfs_of
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.node_plan import STARTS
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.votes import is_quorate_now
from corotui.monitor.pmxcfs import DIVERGED
from corotui.stack.facts.pmxcfs import describe_overwrite, format_guests

BACKUPS = "/var/lib/pve-cluster/backup"
_DATABASE = "/var/lib/pve-cluster/config.db"
SAVE_DATABASE = (
    f"umask 077 && mkdir -p {BACKUPS} && copy={BACKUPS}/corotui-$(date +%Y%m%d-%H%M%S).db && "
    f"if [ -e {_DATABASE}-wal ]; then access=readonly_shm; else access=immutable; fi && "
    f"""sqlite3 -cmd '.timeout 10000' "file:{_DATABASE}?mode=ro&$access=1" ".backup $copy" && """
    """sqlite3 "$copy" 'pragma quick_check' | grep -qx ok"""
)
"""Copies the database while pmxcfs runs. `pmxcfs_contents` in ssh/functions/proxmox.sh explains the kind of access."""


def _joining(plan: Plan) -> list[str]:
    return [node.name for node in plan.nodes if node.service_action in STARTS and not node.was_in_ring]


def with_backups(plan: Plan, inputs: PlanInputs, *, removes_nodes: bool = False) -> Plan:
    """Return the plan with a copy of each database that could be replaced: one of the members, and those that join."""
    names = _joining(plan)
    if plan.proxmox is None or not (names or removes_nodes):
        return plan
    names += [node.name for node in plan.nodes if node.was_in_ring][:1]
    saved = tuple(name for name in names if (pmxcfs := pmxcfs_of(inputs, name)) and pmxcfs.writes is not None)
    return replace(plan, proxmox=replace(plan.proxmox, backups=saved))


def backup_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the step that saves the databases, if the plan has one."""
    if plan.proxmox is not None and plan.proxmox.backups:
        yield PlanStep(f"Save the database of /etc/pve in {BACKUPS}", plan.proxmox.backups, SAVE_DATABASE, "none", "")


def refuse_overwrite(plan: Plan, inputs: PlanInputs) -> Iterator[Refusal]:
    """Refuse to start a node whose /etc/pve would replace that of a quorate cluster."""
    if plan.proxmox is None or not is_quorate_now(inputs):
        return
    members = [pmxcfs_of(inputs, name) for name in sorted(inputs.main_ring)]
    for name in _joining(plan):
        if what := describe_overwrite(name, pmxcfs_of(inputs, name), members):
            next_step = (
                'To keep the files of the members, follow "A split /etc/pve" in `corotui man proxmox`. '
                f"To keep those of {name}, use --allow-finding {DIVERGED}."
            )
            yield Refusal(DIVERGED, what, next_step=next_step, override=Override.FINDING)


def stranded_guests(inputs: PlanInputs, removed: Collection[str]) -> Iterator[str]:
    """Yield a warning for each removed node that has guests, or whose guests are unknown."""
    states = [pmxcfs_of(inputs, name) for name in sorted(inputs.main_ring) or inputs.names]
    if not removed or not any(states):
        return
    guests = next((state.guests for state in states if state is not None and state.guests is not None), None)
    if guests is None:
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
