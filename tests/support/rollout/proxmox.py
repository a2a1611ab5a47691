"""Snapshots and plan inputs of a Proxmox VE cluster."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from corotui.conf.document import config_version, parse
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.resets.model import NodeStack
from corotui.resets.proxmox import ProxmoxHa
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.gather import PROXMOX
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from tests.support.rollout.plan_builder import NAMES, facts

PROXMOX_FACTS = {name: replace(facts(name), managers=(PROXMOX,)) for name in NAMES}


def on_proxmox(
    node: NodeSnapshot, published: bytes | None = None, state: PmxcfsState = PmxcfsState.OK, **ha: Any
) -> NodeSnapshot:
    """Return the snapshot with pmxcfs and HA. /etc/pve has the file `published`, or else the node's own file."""
    own = node.conf or b""
    shared = published or own
    pmxcfs = Pmxcfs(
        state,
        conf_sha256=sha256_of(shared),
        conf_version=config_version(parse(shared)),
        local_sha256=sha256_of(own),
        local_version=config_version(parse(own)),
        writes=100,
        guests={},
    )
    current = {"can_disarm": True, "can_enter_maintenance": True, **ha}
    return replace(node, stack=NodeStack(proxmox=ProxmoxHa(pmxcfs=pmxcfs, **current)))


def all_on_proxmox(nodes: Mapping[str, NodeSnapshot], *arguments: Any, **ha: Any) -> dict[str, NodeSnapshot]:
    """Apply `on_proxmox` to all snapshots."""
    return {name: on_proxmox(node, *arguments, **ha) for name, node in nodes.items()}
