"""Compares an interrupted change to fencing with the cluster. Changes nothing."""

from contextlib import suppress

from corotui.changes.fence_devices.record import FencingRecord
from corotui.cluster.phrasing import conjugate, format_list
from corotui.engine.nodes.fence_secrets import SECRET_DIRECTORY, read_secret_scripts, used_secret_paths
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells, on_nodes
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import FenceEdit, read_device
from corotui.stack.pacemaker.query import fetch_cib


def differing_devices(edit: FenceEdit, cib: CibCopy) -> list[str]:
    """Return the devices of an edit that are not as the edit leaves them."""
    names = [device.name for device in cib.config.devices if device.name in edit.removes]
    for device in edit.writes:
        present = read_device(cib, device.name)
        if present is None or (present.agent, present.parameters) != (device.agent, device.parameters):
            names.append(device.name)
    return names


def describe_configuration(record: FencingRecord, cib: CibCopy) -> str:
    """Return clauses that give the state of fencing and of each device of the change."""
    present = {device.name for device in cib.config.devices}
    by_state: dict[str, list[str]] = {}
    for edit in record.edits:
        differing = differing_devices(edit, cib)
        for name in edit.device_names:
            if name not in present:
                state = "not configured"
            elif name in edit.removes:
                state = "still configured"
            elif name in differing:
                state = "configured with other values than planned"
            else:
                state = "configured as planned"
            by_state.setdefault(state, []).append(name)
    clauses = ["fencing is enabled" if cib.config.is_fencing_enabled else "fencing is disabled"]
    for state, names in by_state.items():
        clauses.append(f"{format_list(names)} {conjugate('is', names)} {state}")
    return "; ".join(clauses)


async def read_fencing_leftovers(record: FencingRecord, shells: Shells) -> tuple[tuple[str, str], ...]:
    """Return the state of Pacemaker, and of each node with unused passwords, if the change is abandoned."""
    cib = await _first_live_cib(shells)
    if cib is None:
        state = (
            "no node returned the CIB, so the fence devices are unknown, fencing may be disabled, and unused password "
            f"scripts may be left in {SECRET_DIRECTORY}"
        )
        return (("Pacemaker", state),)
    left = [("Pacemaker", describe_configuration(record, cib))]
    used = used_secret_paths(cib)
    for node, scripts in (await on_nodes(shells, read_secret_scripts)).by_node.items():
        if isinstance(scripts, CorotuiError):
            left.append((node, f"the query failed, so unused password scripts may be left in {SECRET_DIRECTORY}"))
        elif unused := sorted(scripts.keys() - used):
            left.append((node, f"a password that no device uses is left in {format_list(unused)}"))
    return tuple(left)


async def _first_live_cib(shells: Shells) -> CibCopy | None:
    for shell in shells.ok.values():
        with suppress(CorotuiError):
            return await fetch_cib(shell, live_only=True)
    return None
