"""The commands that change Pacemaker's settings, for the doctor's fixes and for the everyday actions. No I/O."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from xml.etree import ElementTree as ET

from corotui.cluster.commands import command
from corotui.cluster.finding import PacemakerChange, Remedy
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_standby import standby_entry
from corotui.stack.pacemaker.floating_address import address_primitive
from corotui.stack.pacemaker.holds import DevicePause, RepairHold
from corotui.stack.pacemaker.moves import Expiry, lifetime_of
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import Location, systemd_unit
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.status import MAINTENANCE_OFF, MAINTENANCE_ON, Pacemaker
from corotui.stack.pacemaker.switches import MAINTENANCE, STANDBY, transient_value

_COMMANDS: Mapping[PacemakerChange, Mapping[str, str]] = {
    PacemakerChange.END_MAINTENANCE: {
        "pcs": "pcs property set maintenance-mode=false",
        "crm": "crm maintenance off",
        "": MAINTENANCE_OFF,
    },
    PacemakerChange.END_NODE_MAINTENANCE: {
        "pcs": "pcs node unmaintenance",
        "crm": "crm node ready",
        "": "crm_attribute -n maintenance -D -N",
    },
    PacemakerChange.END_STANDBY: {"pcs": "pcs node unstandby", "crm": "crm node online", "": "crm_standby -D -N"},
    PacemakerChange.CLEAN_UP: {"pcs": "pcs resource cleanup", "crm": "crm resource cleanup", "": "crm_resource -C -r"},
    PacemakerChange.CLEAR_BANS: {"pcs": "pcs resource clear", "crm": "crm resource clear", "": "crm_resource -U -r"},
    PacemakerChange.ENABLE_RESOURCES: {
        "pcs": "pcs property set stop-all-resources=false",
        "crm": "crm configure property stop-all-resources=false",
        "": "crm_attribute -n stop-all-resources -D",
    },
}
"""The command for each change, by management tool: pcs, crm, or "" for Pacemaker's own tools."""


def command_remedy(title: str, change: PacemakerChange, state: Pacemaker, subject: str = "") -> Remedy:
    """Return a remedy that runs the cluster's own management tool on the queried node."""
    line = _COMMANDS[change][state.tool]
    if subject:
        line = f"{line} {command(subject)}"
    return Remedy(title, state.asked, (line,), pacemaker_change=change, pacemaker_subject=subject)


def cleanup_remedy(
    state: Pacemaker, resource: Resource, *, may_fail_again: bool, correction: str = "", recorded_on: Sequence[str] = ()
) -> Remedy:
    """Return a remedy that clears a resource's failures, or manual steps if their cause must be fixed first.

    A simulation assumes that every action succeeds, so it cannot show the harm of a retry that fails again.
    `correction` says what to correct. Without it, the steps say where to find the error.
    """
    if not may_fail_again and not resource.blocked:
        return command_remedy(f"clear the failures of {resource.name}", PacemakerChange.CLEAN_UP, state, resource.name)
    manual = f"{correction or where_to_look(state, resource, recorded_on)} {retry_step(resource)}"
    title = f"remove the cause, then let Pacemaker retry {resource.name}"
    is_general = not correction and not resource.is_fence_device
    return Remedy(title, manual=manual, pacemaker_subject=resource.name, is_general=is_general, needs_search=True)


def where_to_look(state: Pacemaker, resource: Resource, recorded_on: Sequence[str] = ()) -> str:
    """Return how to find the error. `recorded_on` has the nodes with a failure in the CIB; crm_mon omits some."""
    failed_on = [failure.node for failure in state.failures if failure.resource == resource.name]
    node = (*recorded_on, *failed_on, *resource.failed_on, *resource.nodes, state.asked)[0]
    if unit := systemd_unit(resource.agent):
        line = command("journalctl", "--no-pager", "-n", "50", "-u", unit)
    elif resource.is_fence_device:  # a fence agent logs under its own name, without that of the device
        agent = resource.agent.rpartition(":")[2]
        line = f"journalctl -b | {command('grep', '-F', '-e', resource.name, '-e', agent)} | tail -n 50"
    else:
        line = f"journalctl -b | {command('grep', '-F', resource.name)} | tail -n 50"
    if resource.is_fence_device:
        return f"Check that {node} can reach the device, and check its login. `{line}` on {node} shows the error."
    return f"Run `{line}` on {node}, and correct the error that it shows."


def retry_step(resource: Resource) -> str:
    """Return the sentences that follow the correction of a failure's cause."""
    manual = f"Then run `{command('corotui', 'cleanup', resource.name)}`."
    if resource.blocked:
        manual += " A cleanup alone only hides the failure, which will happen again."
    elif resource.nodes and not resource.failed and not resource.is_fence_device:
        manual += " After a cleanup alone, Pacemaker may stop the running service to try a node that is still broken."
    return manual


def hold_remedy(state: Pacemaker, resource: Resource, node: str) -> Remedy:
    """Return a remedy that keeps a resource off a node, even if the node boots and starts Pacemaker."""
    hold = RepairHold(resource.parents[-1] if resource.parents else resource.name, node)
    return Remedy(
        f"keep {resource.name} off {node} until it is repaired",
        state.asked,
        (_constraint_command("--create", hold.to_xml()),),
        consequence=f"Pacemaker will neither run nor check {resource.name} on {node}",
        pacemaker_change=PacemakerChange.HOLD,
        pacemaker_subject=hold.resource,
        pacemaker_nodes=(node,),
    )


def removal_remedy(title: str, state: Pacemaker, constraint: Location) -> Remedy:
    """Return a remedy that removes a location constraint."""
    return Remedy(
        title,
        state.asked,
        (removal_command(constraint.name),),
        pacemaker_change=PacemakerChange.REMOVE_CONSTRAINT,
        pacemaker_subject=constraint.name,
        pacemaker_nodes=(constraint.node,) if constraint.node else (),
    )


def node_cleanup_command(resource: str, node: str) -> str:
    """Return the command that clears the failures of a resource on one node."""
    return command("crm_resource", "--cleanup", f"--resource={resource}", f"--node={node}")


def pause_command(device: str) -> str:
    """Return the command that keeps Pacemaker from starting a fence device."""
    return _cib_command("--modify", "resources", DevicePause(device).to_xml())


def fence_standby_command(name: str, node_id: int) -> str:
    """Return the command that keeps a new node in standby until it can be fenced."""
    return _cib_command("--modify", "nodes", standby_entry(name, node_id))


def resumption_remedy(state: Pacemaker, device: str) -> Remedy:
    """Return a remedy that ends the pause of a fence device, and clears its failures."""
    cleanup = command_remedy(f"let Pacemaker manage {device} again", PacemakerChange.CLEAN_UP, state, device)
    removal = _cib_command("--delete", "resources", DevicePause(device).empty_set())
    # A cleanup unregisters the device, which makes a start that has already begun fail.
    return replace(cleanup, commands=(*cleanup.commands, removal))


def maintenance_command(*, is_on: bool) -> str:
    """Return the command that switches the cluster's maintenance mode.

    It also logs the new mode for `corotui why`, because Pacemaker does not write it to the journal.
    """
    switch = MAINTENANCE_ON if is_on else MAINTENANCE_OFF
    note = command("logger", "-t", "corotui", f"corotui set maintenance-mode={str(is_on).lower()}")
    return f"{switch} && {{ {note} || true; }}"


def scenario_commands(scenario: Scenario, cib: CibCopy, now: float) -> Iterator[str]:
    """Yield the commands that make the changes of an everyday action. `now` is the node's time in Unix seconds.

    They use Pacemaker's own tools, which every node has.
    """
    if scenario.sets_maintenance or scenario.ends_maintenance:
        yield maintenance_command(is_on=scenario.sets_maintenance)
    for node in scenario.sets_node_maintenance:
        yield from _switch_commands(cib, node, MAINTENANCE, "--update=on")
    for node in scenario.ends_node_maintenance:
        yield from _switch_commands(cib, node, MAINTENANCE, "--delete")
    for node in scenario.sets_standby:
        yield from _switch_commands(cib, node, STANDBY, "--update=on")
    for node in scenario.ends_standby:
        yield from _switch_commands(cib, node, STANDBY, "--delete")
    for name in scenario.removes_constraints:
        yield removal_command(name)
    yield from _cleanup_commands(scenario)
    if scenario.adds_constraints:
        section = ET.Element("constraints")
        schema = cib.root.get("validate-with", "")
        for constraint in scenario.adds_constraints:
            section.append(constraint.to_xml(schema, constraint.expiry(now, lifetime_of(cib, constraint.resource))))
        yield _constraint_command("--create", section)
    if scenario.edits_fencing.enables is False:
        yield disable_fencing(cib.config)
    if scenario.adds_address:
        yield _cib_command("--create", "resources", address_primitive(scenario.adds_address))


def _switch_commands(cib: CibCopy, node: str, switch: str, change: str) -> Iterator[str]:
    attribute = ("crm_attribute", f"--node={node}", f"--name={switch}")
    yield command(*attribute, "--lifetime=forever", change)
    if transient_value(cib, node, switch):  # it would override the permanent value
        yield command(*attribute, "--lifetime=reboot", "--delete")


def _cleanup_commands(scenario: Scenario) -> Iterator[str]:
    cleanup = ["crm_resource", "--cleanup"]
    if scenario.cleanup_node:
        cleanup.append(f"--node={scenario.cleanup_node}")
    if scenario.cleans_up_all:
        yield command(*cleanup)
        return
    for resource in scenario.cleans_up:
        yield command(*cleanup, f"--resource={resource}")


def removal_command(constraint: str) -> str:
    """Return the command that removes the location constraint with this ID."""
    return _constraint_command("--delete", ET.Element("rsc_location", id=constraint))


def renewal_command(expiry: Expiry) -> str:
    """Return the command that changes an expiry. It fails if the constraint has been removed."""
    return _constraint_command("--modify", expiry.to_xml())


def _constraint_command(operation: str, element: ET.Element) -> str:
    return _cib_command(operation, "constraints", element)


def _cib_command(operation: str, scope: str, element: ET.Element) -> str:
    return command("cibadmin", operation, f"--scope={scope}", "--xml-text", ET.tostring(element, encoding="unicode"))


def disable_fencing(cib: Cib) -> str:
    """Return the command that lets a trial cluster start services without a fence device."""
    return command("crm_attribute", "--name", cib.option_name("enabled"), "--update", "false")
