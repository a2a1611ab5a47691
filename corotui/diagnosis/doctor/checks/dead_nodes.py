"""The steps for a silent node: power it on, accept that it has moved or is gone, or declare it dead. Pure."""

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command, quote
from corotui.cluster.finding import NODE_UNREACHABLE, Finding, PacemakerChange, Remedy, Risk, Severity
from corotui.cluster.phrasing import conjugate, format_list
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.data import lost_primaries
from corotui.diagnosis.doctor.checks.interfaces import is_lost_with_interface
from corotui.diagnosis.doctor.checks.lost_members import uncompared_members
from corotui.diagnosis.doctor.checks.readdressed import ADDRESS_GONE
from corotui.diagnosis.doctor.checks.shared.remedies import WAIT_FOR_QUORUM
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, addresses_of, pacemaker_view
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.monitor.data_at_stake import data_at_stake
from corotui.monitor.forced_quorum import quorum_commands
from corotui.monitor.liveness import POWER_NOT_QUERIED, LifeProbes, LifeState, Liveness, Survivors, liveness_of
from corotui.monitor.membership import MAJORITY_LOST, QUORUM_UNKNOWN
from corotui.monitor.pacemaker_checks.codes import UNCLEAN
from corotui.monitor.pacemaker_checks.fencing import fencing_obstacle
from corotui.monitor.pacemaker_checks.nodes import STILL_RUNNING_RISK
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.commands import pause_command, resumption_remedy
from corotui.stack.pacemaker.data_loss import describe_data
from corotui.stack.pacemaker.holds import PAUSED
from corotui.stack.pacemaker.status import PacemakerStatus
from corotui.stack.replication.stored import DataState

WAITS_FOR_ALL = "waits-for-all"
DEVICE_PAUSED = "fence-device-paused"
_MAX_MOVES = 8
_CARRIERS = (WAITS_FOR_ALL, QUORUM_UNKNOWN, MAJORITY_LOST, UNCLEAN)
"""The findings that can carry the fix, best first. Each of them ends with it."""


def offer_declaration(context: DiagnosisContext, findings: Sequence[Finding], finding: Finding) -> tuple[Remedy, ...]:
    """Give one finding the fix, or the objection to it, if the cluster waits for nodes that may be dead."""
    carriers = [other.key for code in _CARRIERS for other in findings if other.code == code]
    dead = awaited_nodes(context) if carriers[:1] == [finding.key] else []
    if not dead or _is_renumbered(context):
        return finding.remedies
    if objections := objections_to_declaring(context):
        return (_instead_of_declaring(context, objections),)
    remedy = _dead_node_remedy(context, pacemaker_view(context), [_liveness(context, name) for name in dead])
    if context.ring.quorate:
        return (*finding.remedies[:1], remedy)
    return (_power_on(context, dead), remedy)


def objections_to_declaring(context: DiagnosisContext) -> list[Liveness]:
    """Return the nodes that the cluster waits for, and that cannot be declared dead."""
    lives = [_liveness(context, name) for name in awaited_nodes(context)]
    return [life for life in lives if not life.may_be_declared_dead]


def _liveness(context: DiagnosisContext, name: str) -> Liveness:
    node = context.node(name)
    probes = node.life_probes if node is not None else None
    survivors = Survivors(
        context.ring.nodes,
        len(context.node_ids),
        [node.qdevice for node in context.nodes if node.qdevice is not None],
        next((node.qnetd for node in context.nodes if node.qnetd is not None), None),
    )
    return liveness_of(name, context.node_ids.get(name), probes or LifeProbes(), survivors)


def _instead_of_declaring(context: DiagnosisContext, objections: Sequence[Liveness]) -> Remedy:
    alive = [life for life in objections if life.state is LifeState.ALIVE]
    if not alive:
        names = format_list([life.node for life in objections], most=4)
        if any(node.life_probes and POWER_NOT_QUERIED in node.life_probes.unread for node in context.nodes):
            manual = "Run `corotui doctor`. Its step depends on what the fence devices report."
            return Remedy(f"run the doctor, which also checks the power of {names}", privileged=False, manual=manual)
        manual = f"{objections[0].objection} Correct that, or bring {names} back."
        return Remedy(f"find out whether {names} can be reached", privileged=False, manual=manual)
    names = format_list([life.node for life in alive], most=4)
    manual = f"{alive[0].objection} The services may be running there, with newer data. Check that on its console."
    return Remedy(f"restore the connection to {names}", privileged=False, manual=manual)


def paused_devices(context: DiagnosisContext) -> Iterator[Finding]:
    """`fence-device-paused`: list each paused fence device until the pause is undone."""
    view = pacemaker_view(context)
    if view is None:
        return
    offline = {node.name for node in view.state.members if not node.online}
    for device in view.cib.devices:
        if PAUSED not in view.cib.config(device.name).meta:
            continue
        is_needed = bool(offline.intersection(device.hosts or ()))
        yield Finding(
            Severity.WARNING,
            DEVICE_PAUSED,
            f"Pacemaker does not start the fence device {device.name}, because its node was declared dead.",
            place=device.name,
            why="The setting stays until its node is back. It does not prevent a fencing with that device.",
            remedies=() if is_needed else (resumption_remedy(view.state, device.name),),
            basis=SEEN,
        )


def _devices_to_pause(view: PacemakerView, dead: Sequence[str]) -> Iterator[str]:
    """Yield the fence devices that serve only dead nodes, and so have probably lost their power too."""
    for device in view.cib.devices:
        is_own = bool(device.hosts) and set(device.hosts or ()) <= set(dead)
        if is_own and device.switches_power and "maintenance" not in view.cib.config(device.name).meta:
            yield device.name


def offer_power(context: DiagnosisContext, _: Sequence[Finding], finding: Finding) -> tuple[Remedy, ...]:
    """A node that has also left a running cluster needs more than a working sshd."""
    names = sorted(affected_nodes(finding).intersection(context.ring.unreachable))
    members = {name for node in context.nodes for name in node.view.members}
    has_answered = any(node.has_answered for node in context.nodes if node.name in names)
    if finding.code != NODE_UNREACHABLE or not names or not members or members.intersection(names) or has_answered:
        return finding.remedies
    if any(_liveness(context, name).state is LifeState.ALIVE for name in names):
        return finding.remedies
    if any(node.life_probes and node.life_probes.is_ping_unread for node in context.nodes if node.name in names):
        return (*finding.remedies, _power_on(context, names))  # a ping might have been answered
    return (_power_on(context, names), *finding.remedies)


def _power_on(context: DiagnosisContext, names: Sequence[str]) -> Remedy:
    manual = "Use the BMC or the console. If the machine is on, check its network. A boot can take some minutes."
    if len(names) > 1 and context.ring.quorate:
        manual += " Start one node at a time, because nodes that reach only each other can form a second cluster."
    starts_at_boot = any(node.facts.pacemaker_enabled == "enabled" for node in context.nodes)
    exposed = [data for data in context.stored if data.database.is_paf and not data.is_primary]
    risk = Risk.NONE
    # The doctor prepares a lost primary only once another one runs.
    has_primary = any(data.is_primary and data.state is DataState.RUNNING for data in context.stored)
    view = pacemaker_view(context)
    if view is not None and any(node in names for _, node, _ in uncompared_members(context, view)):
        manual = "Do not do this until it is the next step. Its data may differ, so it must be held first."
        risk = Risk.NODE
    elif starts_at_boot and exposed and not (context.ring.quorate and has_primary):
        manual += " If Pacemaker finds a crashed database there, it may fence that node."
        risk = Risk.NODE
    elif starts_at_boot and _is_unheld_primary(context, names):
        manual = "Do not do this until it is the next step. It was the primary, so it must be prepared first."
        risk = Risk.NODE
    elif starts_at_boot and _is_pacemaker_unread(context):
        manual += " If it ran a database's primary, it must be prepared first. That is unknown until Pacemaker answers."
        risk = Risk.NODE
    title = f"power on {format_list(names, most=4)}"
    # The return of a node that was declared dead is not a repair that hanging writes could wait for.
    is_declared = _are_declared(context, names)
    if is_declared:
        title = f"remove {format_list(names, most=4)} from the cluster, or power on after a repair"
        manual = f"You have declared {format_list(names, most=4)} dead. {_removal_advice(names)} To power on: {manual}"
    return Remedy(title, privileged=False, risk=risk, manual=manual, decides=is_declared)


def _is_pacemaker_unread(context: DiagnosisContext) -> bool:
    state = next((node.pacemaker for node in context.nodes if node.pacemaker), None)
    return state is not None and state.standing is PacemakerStatus.UNKNOWN


def _are_declared(context: DiagnosisContext, names: Sequence[str]) -> bool:
    known_as = pacemaker_names(context)
    return context.ring.quorate and all(known_as[name] in context.declared for name in names)


def _removal_advice(names: Sequence[str]) -> str:
    line = command("corotui", "member", "remove", *names, "--dead")
    return f"If {format_list(names, most=4)} will never return, run `{line}`."


def offer_acceptance(context: DiagnosisContext, _: Sequence[Finding], finding: Finding) -> tuple[Remedy, ...]:
    """A silent node may have moved or be gone for good. Only the operator can know that."""
    silent = [node.name for node in context.nodes if _may_have_moved(context, node)]
    if finding.code == ADDRESS_GONE and silent and _is_renumbered(context):
        title = f"give corotui the new addresses of {format_list(silent, most=4)}"
        return (Remedy(title, privileged=False, manual=_move_advice(silent)), *finding.remedies)
    if finding.code != NODE_UNREACHABLE or not finding.remedies:
        return finding.remedies
    names = [name for name in silent if name in affected_nodes(finding)]
    if not names or _are_declared(context, names):
        return finding.remedies
    manual = _move_advice(names if context.ring.quorate else silent)
    title = f"accept that {format_list(names, most=4)} {conjugate('has', names)} moved"
    if _may_be_removed(context, names):
        manual += f" {_removal_advice(names if context.ring.quorate else silent)}"
        title += f" or {conjugate('is', names)} gone"
    return (finding.remedies[0], Remedy(title, privileged=False, manual=manual), *finding.remedies[1:])


def _move_advice(names: Sequence[str]) -> str:
    moves = " --moved ".join(f"{quote(name)}=ADDRESS" for name in names[:_MAX_MOVES])
    condition = f"{names[0]} has a new address" if len(names) == 1 else "the nodes have new addresses"
    return f"If {condition}, run `corotui set-login --moved {moves}`."


def _is_renumbered(context: DiagnosisContext) -> bool:
    """True if no reachable node has any of its configured addresses. That explains the silence of the others."""
    reachable = [node for node in context.nodes if node.facts.interfaces and context.own_addresses(node.name)]
    for node in reachable:
        # A name that does not resolve proves nothing, because the name server may have died with the others.
        configured = [parse_address(text) for text in context.own_addresses(node.name).values()]
        if None in configured or not addresses_of(node).keys().isdisjoint(configured):
            return False
        if any(is_lost_with_interface(context, node, link) for link in context.own_addresses(node.name)):
            return False  # a node that dies takes the carrier of a direct cable with it
    return bool(reachable)


def _may_have_moved(context: DiagnosisContext, node: NodeEvidence) -> bool:
    if node.reachable or node.has_answered or node.is_pending or node.view.sudo_advice:
        return False
    links = [link for other in context.nodes for link in other.view.links if link.peer == node.name]
    return not links or not all(link.connected for link in links)


def _may_be_removed(context: DiagnosisContext, names: Sequence[str]) -> bool:
    """A removal ends the wait for a fencing or for quorum too, but without the checks of a declaration."""
    if any(_liveness(context, name).state is LifeState.ALIVE for name in names):
        return False
    if context.is_proxmox:  # its doctor has no declaration
        return any(node.is_running for node in context.nodes)
    view = pacemaker_view(context)
    if view is None and any(node.facts.pacemaker_running for node in context.nodes):
        return False
    return context.ring.quorate and not (view and any(node.unclean for node in view.state.members))


def _is_unheld_primary(context: DiagnosisContext, names: Sequence[str]) -> bool:
    view = pacemaker_view(context)
    if view is None:
        return False
    nodes = {_pacemaker_name(context, view, name) for name in names}
    return any(nodes.intersection(lost_primaries(view, data.database)) for data in context.stored)


def awaited_nodes(context: DiagnosisContext) -> list[str]:
    """Return the unreachable nodes without which the services cannot continue. Proxmox VE has its own procedure."""
    partitions = {frozenset(node.view.members) for node in context.nodes if node.is_running}
    if context.is_proxmox or len(partitions) != 1:
        return []
    (members,) = partitions
    missing = [node for node in context.nodes if node.name not in members]
    if any(node.is_pending for node in missing):
        return []
    if not context.ring.quorate:
        # A node that responds can be started, which is safer and may be enough.
        return [] if any(node.reachable for node in missing) else [node.name for node in missing]
    view = pacemaker_view(context)
    if view is None:
        return []
    unclean = [node.name for node in view.state.members if node.unclean]
    dead = []
    for node in missing:
        name = _pacemaker_name(context, view, node.name)
        if not node.reachable and name in unclean and fencing_obstacle(view, name):
            dead.append(node.name)
    return dead


def pacemaker_names(context: DiagnosisContext) -> dict[str, str]:
    """Return Pacemaker's name for each node."""
    view = pacemaker_view(context)
    return {node.name: _pacemaker_name(context, view, node.name) for node in context.nodes}


def _pacemaker_name(context: DiagnosisContext, view: PacemakerView | None, name: str) -> str:
    return name if view is None else view.cib.node_names.get(context.node_ids.get(name, 0), name)


def _dead_node_remedy(context: DiagnosisContext, view: PacemakerView | None, lives: Sequence[Liveness]) -> Remedy:
    """Return the fix, or why it must wait. Until Pacemaker has a DC, it would later fence the nodes after all."""
    state = next((node.pacemaker for node in context.nodes if node.pacemaker), None)
    uses_pacemaker = state is not None and state.standing is not PacemakerStatus.UNUSED
    if state is not None and uses_pacemaker and (view is None or view.state.standing is not PacemakerStatus.KNOWN):
        manual = (
            f"The doctor offers that when Pacemaker runs on {state.asked}, has elected a DC, and answers "
            "`crm_mon --one-shot` and `cibadmin --query` there."
        )
        return Remedy("continue without the missing nodes", privileged=False, manual=manual)
    survivor = next(node for node in context.nodes if node.is_running and (not state or node.name == state.asked))
    dead = [life.node for life in lives]
    names = tuple(_pacemaker_name(context, view, name) for name in dead)
    commands: list[str] = []
    risks = [STILL_RUNNING_RISK]
    if view is not None:
        unclean = [node.name for node in view.state.members if node.unclean]
        commands += map(pause_command, _devices_to_pause(view, names))
        commands += [command("stonith_admin", "--confirm", name) for name in names if name in unclean]
        impacts = data_at_stake(view.state, view.cib, context.stored, context.history)
        risks += [f"{describe_data(impact)}." for impact in impacts]
    if not context.ring.quorate:
        commands += quorum_commands(survivor.view)
    them = "it" if len(dead) == 1 else "them"
    title = f"power off {format_list(dead, most=4)} yourself, then declare {them} dead and continue without {them}"
    if all(life.state is LifeState.OFF for life in lives):
        title = f"declare {format_list(dead, most=4)} dead, and continue without {them}"
    return Remedy(
        title,
        survivor.name,
        tuple(commands),
        risk=Risk.RING,
        consequence=" ".join(risks),
        verify=WAIT_FOR_QUORUM,
        pacemaker_change=PacemakerChange.CONFIRM_DEAD,
        pacemaker_nodes=names,
    )
