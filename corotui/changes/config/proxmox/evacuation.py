"""Refuses a change for which Proxmox HA would have to move a guest against its affinity rules. Changes nothing."""

from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.changes.config.proxmox.guests import HaView, read_ha
from corotui.changes.config.proxmox.ha_placement import Evacuation, GuestPlacement
from corotui.changes.config.proxmox.ha_rules import HaRules, read_rules
from corotui.changes.config.proxmox.steps import PauseMethod
from corotui.engine.approve.refusal import Refusal
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells, gather_or_raise
from corotui.ssh.shell import Shell

HA = "proxmox-ha"
_CHANGE_RULE = "Change the rule, or stop each of these guests with `ha-manager set GUEST --state stopped`."


async def rules_for(ha: HaView, shell: Shell) -> HaRules:
    """Return the rules that apply to HA's guests. Raises WorkError if unknown, and the errors of `Shell.run`."""
    return await read_rules(shell, ha.node.known_nodes) if ha.has_guests else HaRules()


def refuse_unread_rules(error: WorkError, node: str) -> Refusal:
    what = f"The affinity rules of HA are unknown. {error.what.rstrip('.')}."
    return Refusal(HA, what, node, "Check the files in /etc/pve/ha on the node.")


def refuse_evacuation(evacuation: Evacuation, node: str) -> tuple[Refusal, ...]:
    """Return the refusal if the rules keep a guest on the node."""
    return (Refusal(HA, f"{evacuation.obstacle}.", node, _CHANGE_RULE),) if evacuation.obstacle else ()


async def with_evacuation_checks(plan: Plan, shells: Shells) -> Plan:
    """Return the plan with a refusal for each stopping node that HA's maintenance mode could not empty."""
    pause = plan.proxmox.ha_pause if plan.proxmox else None
    if pause is None or pause.method is not PauseMethod.MAINTENANCE or not pause.begins:
        return plan
    first = pause.nodes[0]
    try:
        views = await gather_or_raise([read_ha(shells.shell(name)) for name in plan.impact.stopped])
        rules = await rules_for(views[0], shells.shell(first))
    except WorkError as error:
        return replace(plan, failed_checks=(*plan.failed_checks, refuse_unread_rules(error, error.node or first)))
    stopping = {name: view.node.name for name, view in zip(plan.impact.stopped, views, strict=True)}
    available = set(views[0].node.online_nodes).difference(stopping.values())
    placement = GuestPlacement(views[0], rules, available)
    refusals: list[Refusal] = []
    for name, ha_name in stopping.items():
        refusals += refuse_evacuation(placement.evacuate(ha_name), name)
    return replace(plan, failed_checks=(*plan.failed_checks, *refusals))
