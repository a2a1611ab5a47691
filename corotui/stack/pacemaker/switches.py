"""Reads the node attributes with which an operator withdraws a node: standby and maintenance. Pure."""

import time

from corotui.stack.pacemaker.cib_sets import PairSets
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.values import is_true

STANDBY = "standby"
MAINTENANCE = "maintenance"


def is_switched_on(cib: CibCopy, node: str, switch: str, *, permanently: bool = False) -> bool:
    """True if the node has this attribute. `crm_mon` also shows both states for other reasons.

    A transient value overrides the permanent one. With `permanently`, the attribute must also survive a reboot.
    """
    permanent = _permanent_value(cib, node, switch)
    if permanently and not is_true(permanent):
        return False
    return is_true(transient_value(cib, node, switch) or permanent)


def transient_value(cib: CibCopy, node: str, switch: str) -> str:
    """Return the value that the attribute has until Pacemaker stops on the node, or "" if it has none."""
    for state in cib.root.iterfind("status/node_state"):
        if state.get("uname") == node:
            sets = state.iterfind("transient_attributes/instance_attributes")
            return PairSets(cib.root, time.time()).values(sets).get(switch, "")
    return ""


def _permanent_value(cib: CibCopy, node: str, switch: str) -> str:
    for element in cib.root.iterfind("configuration/nodes/node"):
        if element.get("uname") == node:
            return PairSets(cib.root, time.time()).values(element.findall("instance_attributes")).get(switch, "")
    return ""
