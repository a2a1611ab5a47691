"""Reads what a configuration intends, from the parts of the CIB that `Cib` does not keep. Pure."""

import time
from collections.abc import Collection, Iterator
from pathlib import PurePosixPath
from xml.etree import ElementTree as ET

from corotui.stack.pacemaker.cib_constraints import read_aliases
from corotui.stack.pacemaker.cib_resources import read_primitives, split_names
from corotui.stack.pacemaker.cib_sets import PairSets
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource_config import DependencyKind
from corotui.stack.pacemaker.scheduler_output import LooseColocation
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import PROMOTED_ROLES, UNPROMOTED_ROLES, parse_score, version_numbers

_PROMOTED_SCHEMA = (3, 7)  # older schemas accept only the role Master


def writable_directories(cib: CibCopy) -> dict[str, str]:
    """Return the mount point of each Filesystem resource that is meant to be writable.

    The mount options can contain a password, so only this conclusion leaves the copy of the CIB.
    """
    if not any(config.program == "Filesystem" for config in cib.config.resources.values()):
        return {}
    primitives = read_primitives(cib.root, PairSets(cib.root, time.time()))
    mounts = [item for item in primitives if item.config.program == "Filesystem" and item.parameters.get("directory")]
    writable = []
    read_only = []
    for mount in mounts:
        modes = [option for option in split_names(mount.parameters.get("options", "")) if option in ("ro", "rw")]
        # The last option wins (mount(8)). A rule may ask for a read-only mount on some nodes.
        if modes[-1:] == ["ro"] or mount.is_undecided:
            read_only.append(mount.parameters["directory"])
        else:
            writable.append(mount)
    directories = {}
    for mount in writable:
        source = PurePosixPath(mount.parameters.get("device", ""))
        if not any(map(source.is_relative_to, read_only)):  # a bind mount inherits the mode of its source
            directories[mount.name] = mount.parameters["directory"].rstrip("/")
    return directories


def loose_colocations(state: Pacemaker, cib: CibCopy) -> Iterator[LooseColocation]:
    """Yield the colocations with any instance of a clone, whose resource starts after the promotion of that clone."""
    config = cib.config
    families = {name: {item.name, *item.parents} for item in state.resources for name in (item.name, *item.parents)}
    schema = version_numbers(cib.root.get("validate-with", "").removeprefix("pacemaker-"))
    role = "Promoted" if schema >= _PROMOTED_SCHEMA else "Master"
    for order in config.orders:
        if (order.first_action, order.then_action) != ("promote", "start") or order.kind == "Serialize":
            continue
        family = families.get(order.then, set())
        for relation in (*config.dependencies, *config.preferences):
            if relation.kind is not DependencyKind.COLOCATION or relation.needed != order.first:
                continue
            dependents = families.get(relation.dependent, set())
            if family & dependents and not _is_placed_on_purpose(cib.root, family | dependents):
                sets = cib.root.iterfind("configuration/constraints/rsc_colocation[resource_set]")
                has_sets = any(element.get("id") == relation.name for element in sets)
                yield LooseColocation(relation.name, order.name, relation.dependent, order.first, role, has_sets)


def _is_placed_on_purpose(root: ET.Element, names: Collection[str]) -> bool:
    """True if a colocation of one of the resources names a role or is negative, as that of a readers' address does."""
    aliases = read_aliases(root)
    for constraint in root.iterfind("configuration/constraints/rsc_colocation"):
        ids = [constraint.get("rsc", ""), constraint.get("with-rsc", "")]
        ids += [reference.get("id", "") for reference in constraint.iter("resource_ref")]
        if not any(member in names for name in ids for member in aliases.get(name, [name])):
            continue
        roles = [
            part.get(key, "").lower() for part in constraint.iter() for key in ("role", "rsc-role", "with-rsc-role")
        ]
        if parse_score(constraint.get("score", "")) < 0 or set(roles) & {*PROMOTED_ROLES, *UNPROMOTED_ROLES}:
            return True
    return False
