"""How long Pacemaker allows an operation or a fencing to take. Pure, except that date rules use the current time."""

import time

from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_resources import DEFAULT_TIMEOUT
from corotui.stack.pacemaker.cib_sets import PairSets
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.values import PROBE, parse_seconds

_FENCING_MARGIN = 1.2  # TIMEOUT_MULTIPLY_FACTOR in fenced_remote.c


def operation_timeout(cib: CibCopy, resource: str, task: str) -> float:
    """Return the timeout of an operation in seconds. If several definitions may apply, the longest one counts."""
    name = "monitor" if task == PROBE else task
    operations = [item for item in cib.configured_operations.get(resource, ()) if item.get("name") == name]
    timeouts = [parse_seconds(operation.get("timeout")) or _default_timeout(cib) for operation in operations]
    return max(timeouts) if timeouts else _default_timeout(cib)


def _default_timeout(cib: CibCopy) -> float:
    sets = PairSets(cib.root, time.time())
    defaults = cib.root.findall("configuration/op_defaults/meta_attributes")
    timeout = parse_seconds(sets.values(defaults).get("timeout")) or DEFAULT_TIMEOUT
    if "timeout" in sets.undecided(defaults):  # a rule selects agents or operations
        for pair in cib.root.iterfind("configuration/op_defaults//nvpair[@name='timeout']"):
            timeout = max(timeout, parse_seconds(pair.get("value")) or 0.0)
    return timeout


def total_fencing_timeout(cib: Cib, node: str) -> float:
    """Return the seconds that the fencing of a node can take if the fencer has to try all of its devices."""
    seconds = 0.0
    for device in cib.devices:
        if device.lists(node) and not device.is_disabled:
            seconds += cib.device_timeout(device)
            seconds += parse_seconds(device.options.get("pcmk_delay_max") or device.options.get("pcmk_delay_base")) or 0
    seconds = max(seconds, cib.fencing_timeout, cib.watchdog_timeout)
    return _FENCING_MARGIN * seconds + cib.priority_fencing_delay
