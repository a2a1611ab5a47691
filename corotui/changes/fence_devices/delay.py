"""Gives a two-node cluster the delay that decides which node survives a network split. Pure."""

from collections.abc import Sequence

from corotui.changes.fence_devices.layout import with_parameters
from corotui.engine.cycle.moves import rank_node
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import DeviceDefinition
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import version_numbers

DELAY_SECONDS = 10
"""Long enough for the surviving node to switch the other one off, even with a slow BMC."""
_DELAY = f"{DELAY_SECONDS}s"
_DELAYS = ("pcmk_delay_base", "pcmk_delay_max", "delay")
_DELAY_BY_NODE = (2, 1, 2)  # the release since which pcmk_delay_base takes a value for each node


def default_survivor(
    devices: Sequence[DeviceDefinition], nodes: Sequence[str], state: Pacemaker, *, has_quorum_device: bool
) -> str:
    """Return the node that a new delay should favor, or "" if a majority or an existing delay decides the race."""
    if len(nodes) != 2 or has_quorum_device:
        return ""
    for device in devices:
        fences_member = len(devices) == 1 or device.banned_from in nodes
        if fences_member and any(name in device.parameters for name in _DELAYS):
            return ""
    return max(nodes, key=lambda node: rank_node(node, state))


def with_delay(
    devices: Sequence[DeviceDefinition], survivor: str, other: str, cib: CibCopy
) -> tuple[list[DeviceDefinition], str]:
    """Return the devices with a delay before the fencing of `survivor`, and a sentence for the plan."""
    sentence = f"Delay the fencing of {survivor} by {DELAY_SECONDS} s, so that {survivor} survives a network split."
    if len(devices) > 1:
        delays = {survivor: _DELAY, other: ""}
        changed = []
        for device in devices:
            if device.banned_from in delays:
                device = with_parameters(device, {"pcmk_delay_base": delays[device.banned_from]})
            changed.append(device)
        return changed, sentence
    release = cib.root.find("configuration/crm_config//nvpair[@name='dc-version']")
    if release is not None and version_numbers(release.get("value", "")) >= _DELAY_BY_NODE:
        entries = [f"{survivor}:{_DELAY}", f"{other}:0s"]
        # Before 3.0.2, the first name with which the target begins applies (fenced_commands.c, get_action_delay_base).
        if other.lower().startswith(survivor.lower()):
            entries.reverse()
        return [with_parameters(devices[0], {"pcmk_delay_base": ";".join(entries)})], sentence
    sentence = "Delay each fencing by a random time of up to 30 s, so that the nodes do not fence each other."
    return [with_parameters(devices[0], {"pcmk_delay_max": "30s"})], sentence
