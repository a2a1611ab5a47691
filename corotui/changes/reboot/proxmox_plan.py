"""Plans the reboot of Proxmox VE nodes: which guests move, the order of the nodes, and the reasons to refuse."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.changes.config.proxmox.evacuation import HA, refuse_evacuation, refuse_unread_rules, rules_for
from corotui.changes.config.proxmox.guests import HaView, containers_of, list_guests, read_ha, read_running_guests
from corotui.changes.config.proxmox.ha_placement import GuestPlacement
from corotui.changes.config.proxmox.ha_rules import HaRules
from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.cycle.model import NodeCycle
from corotui.errors import WorkError
from corotui.resets.proxmox import ArmState
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.replication.ceph import CephAnswer, query_ceph

CEPH = "proxmox-ceph"
GUESTS = "proxmox-guests"
_SEE_STATUS = "Run `ha-manager status` on a node for details."


@dataclass(frozen=True, slots=True)
class NodeGuests:
    """The guests and the Ceph daemons of one node."""

    ha: HaView
    running: tuple[str, ...] = ()
    """The guests that run on the node. Empty for a node that is not rebooted."""
    ceph: CephAnswer | None = None
    """None for a node that is not rebooted."""


@dataclass(frozen=True, slots=True)
class GuestPlan:
    """The part of a reboot plan that concerns guests."""

    cycles: tuple[NodeCycle, ...]
    refusals: tuple[Refusal, ...] = ()
    warnings: tuple[str, ...] = ()


async def plan_guests(cycles: Sequence[NodeCycle], names: Sequence[str], shells: Shells) -> GuestPlan:
    """Return the cycles with their guests. `names` are all nodes with Proxmox VE. Raises the errors of `Shell.run`."""
    chosen = [cycle.node for cycle in cycles if cycle.is_proxmox]
    if not chosen:
        return GuestPlan(tuple(cycles))

    async def survey(name: str) -> NodeGuests | Refusal:
        shell = shells.shell(name)
        try:
            running = await read_running_guests(shell) if name in chosen else ()
            ha = await read_ha(shell)
        except WorkError as error:
            what = f"The guests of the node are unknown. {error.what.rstrip('.')}."
            return Refusal(GUESTS, what, name, "Check `qm list`, `pct list` and `ha-manager status` on the node.")
        return NodeGuests(ha, running, await query_ceph(shell) if name in chosen else None)

    results = await on_each(names, survey)
    results.raise_all()
    if unknown := tuple(result for result in results.ok.values() if isinstance(result, Refusal)):
        return GuestPlan(tuple(cycles), unknown)
    surveys = {name: found for name, found in results.ok.items() if isinstance(found, NodeGuests)}
    ha = surveys[chosen[0]].ha
    try:
        rules = await rules_for(ha, shells.shell(chosen[0]))
    except WorkError as error:
        return GuestPlan(tuple(cycles), (refuse_unread_rules(error, chosen[0]),))
    return with_guests(cycles, surveys, rules)


def with_guests(cycles: Sequence[NodeCycle], surveys: Mapping[str, NodeGuests], rules: HaRules) -> GuestPlan:
    """Return the cycles with their guests, in the order of their reboots. Pure."""
    planned = []
    refusals = list(_refuse_ha(surveys))
    for cycle in cycles:
        if cycle.node not in surveys:
            planned.append(cycle)
            continue
        ha = surveys[cycle.node].ha
        # A node without guests needs maintenance mode too, or HA could move guests there before its reboot.
        name = ha.node.name if ha.has_guests else ""
        planned.append(replace(cycle, ha_name=name, guests=ha.local, keeps_standby=bool(name) and is_set_aside(ha)))
        refusals += _refuse_node(planned[-1], surveys)
        if ceph := surveys[cycle.node].ceph:
            planned[-1] = replace(planned[-1], runs_ceph=ceph.has_daemons, ignored_ceph=tuple(ceph.obstacles))
            refusals += _refuse_ceph(cycle.node, ceph)

    def rank(cycle: NodeCycle) -> tuple[bool, bool]:
        is_master = bool(cycle.ha_name) and cycle.ha_name == surveys[cycle.node].ha.status.master
        return bool(cycle.guests), is_master

    planned.sort(key=rank)
    available = [survey.ha.node.name for survey in surveys.values() if not is_set_aside(survey.ha)]
    placement = GuestPlacement(next(iter(surveys.values())).ha, rules, available)
    for index, cycle in enumerate(planned):
        if not cycle.ha_name:
            continue
        evacuation = placement.evacuate(cycle.ha_name)
        planned[index] = replace(cycle, guests=evacuation.guests, staying_away=evacuation.staying_away)
        refusals += refuse_evacuation(evacuation, cycle.node)
    return GuestPlan(tuple(planned), tuple(refusals), tuple(_warnings(planned, rules)))


def is_set_aside(ha: HaView) -> bool:
    """True if the node is in maintenance mode, or is about to enter it."""
    return ha.node.is_in_maintenance or ha.node.is_maintenance_requested


def _refuse_ha(surveys: Mapping[str, NodeGuests]) -> Iterator[Refusal]:
    ha = next(iter(surveys.values())).ha
    if not ha.has_guests:
        return
    if ha.node.arm_state is not ArmState.ARMED:
        next_step = "Run `ha-manager crm-command arm-ha` on a node first."
        yield Refusal(HA, "Proxmox HA is disarmed, so it would not move its guests.", next_step=next_step)
    elif not ha.status.is_current:
        yield Refusal(HA, "Proxmox HA has no active master, so it would not move its guests.", next_step=_SEE_STATUS)
    elif failed := ha.describe_failed():
        yield Refusal(HA, f"The cluster is already degraded: {failed}.", next_step=_SEE_STATUS)
    elif unknown := ha.describe_unknown():
        yield Refusal(HA, f"corotui cannot tell what HA would do: {unknown}.", next_step=_SEE_STATUS)
    for name, survey in surveys.items():
        if not survey.ha.node.can_enter_maintenance:
            what = "The installed ha-manager has no `crm-command node-maintenance`."
            yield Refusal(HA, what, name, "Upgrade pve-ha-manager, or reboot the nodes by hand.")
        elif not survey.ha.node.is_lrm_running:
            what = "pve-ha-lrm is not working, so HA cannot move guests to or from the node."
            yield Refusal(HA, what, name, "Run `systemctl status pve-ha-lrm` on the node.")


def _refuse_node(cycle: NodeCycle, surveys: Mapping[str, NodeGuests]) -> Iterator[Refusal]:
    if cycle.runs_pacemaker:
        what = "The node runs both Proxmox VE and Pacemaker, and corotui cannot empty it for both."
        yield Refusal("proxmox", what, cycle.node, "Reboot the node by hand.")
    if others := [name for name in surveys[cycle.node].running if name not in cycle.guests]:
        what = f"The node runs {list_guests(others)}, which HA would not move to another node."
        next_step = "Migrate or shut down each of these guests, or let HA manage it with `ha-manager add`."
        yield Refusal(GUESTS, what, cycle.node, next_step)
    targets = [name for name, survey in surveys.items() if name != cycle.node and not is_set_aside(survey.ha)]
    if cycle.guests and not targets:
        what = f"No node can take over {list_guests(cycle.guests)}, because all others are in maintenance mode."
        yield Refusal(HA, what, cycle.node, "Run `ha-manager crm-command node-maintenance disable NODE` for one.")


def _refuse_ceph(node: str, ceph: CephAnswer) -> Iterator[Refusal]:
    if ceph.obstacles:
        what = f"Ceph may stop serving I/O without the node: {ceph.describe()}."
        next_step = f"Check `ceph status`. To reboot without waiting for these checks, use --allow-finding {CEPH}."
        yield Refusal(CEPH, what, node, next_step, Override.FINDING)


def _warnings(cycles: Sequence[NodeCycle], rules: HaRules) -> Iterator[str]:
    containers = dict.fromkeys(name for cycle in cycles for name in containers_of(cycle.guests))
    staying_away = {name for cycle in cycles for name in cycle.staying_away}
    if returning := [name for name in containers if name not in staying_away]:
        yield (
            f"Containers cannot migrate live. HA will restart {list_guests(returning)} on another node, and "
            "again on the original node after its reboot."
        )
    if wandering := [name for name in containers if name in staying_away]:
        yield (
            f"Containers cannot migrate live. HA will restart {list_guests(wandering)} on another node, and again "
            "whenever that node is rebooted."
        )
    if rules.unknown:
        yield (
            f"corotui cannot evaluate {format_list(rules.unknown, most=4)} of HA. If HA does not move a guest, the "
            "run stops before it reboots that node."
        )
