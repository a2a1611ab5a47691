"""Compares an interrupted change to fencing with the cluster. Changes nothing."""

from __future__ import annotations

from corotui.cluster.phrasing import format_list
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.fence_edit import FenceEdit, read_device
from corotui.rollout.fencing.record import FencingRecord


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
        verb = "is" if len(names) == 1 else "are"
        clauses.append(f"{format_list(names)} {verb} {state}")
    return "; ".join(clauses)
