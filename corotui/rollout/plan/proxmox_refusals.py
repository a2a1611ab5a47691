"""Checks and advice for clusters that Proxmox VE manages. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from corotui.cluster.phrasing import format_list
from corotui.conf import summary
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import config_version, parse
from corotui.conf.version import Version
from corotui.facts.gather import PROXMOX
from corotui.facts.model import NodeFacts
from corotui.rollout.model import (
    NodePlan,
)
from corotui.rollout.overrides import Refusal
from corotui.rollout.plan.inputs import PlanInputs

PVE_CONF = "/etc/pve/corosync.conf"
"""The file that Proxmox VE replicates to all nodes and copies to /etc/corosync."""


_STALE_MEMBER_BUG_UNTIL = Version(3, 1, 10)
"""The last corosync release in which a node that joins and exits immediately can stay in process groups."""
_has_stale_member_fix = re.compile(r"3\.1\.10-pve(?:[3-9]|\d\d)").match
"""Matches the Proxmox corosync versions that fix stale process group members (corosync pull request 828)."""


def is_proxmox(facts: Mapping[str, NodeFacts], node: str) -> bool:
    """True if Proxmox VE manages the node's corosync.conf."""
    return PROXMOX in facts[node].managers


def choose_publisher(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> str:
    """Return the node on which to replace /etc/pve/corosync.conf, or "" if Proxmox VE has nothing to distribute."""
    if not any(node.gets_conf for node in nodes):
        return ""
    return next((node.name for node in nodes if node.was_in_ring and is_proxmox(inputs.facts, node.name)), "")


def find_proxmox_refusals(inputs: PlanInputs, nodes: Sequence[NodePlan]) -> Iterator[Refusal]:
    """Refuse changes that pmxcfs would not distribute to all nodes, or that have to be made with pvecm(1)."""
    managed = [node.name for node in nodes if is_proxmox(inputs.facts, node.name)]
    if not managed or all(node.is_noop for node in nodes):
        return
    written = any(node.gets_conf for node in nodes)
    for node in nodes:
        if node.name not in managed:
            yield _proxmox_refusal(
                f"Proxmox VE manages the cluster on {', '.join(managed)}, but is not installed on this node.",
                "Run `pvecm add` on the node, or remove the node from cluster.toml.",
                node.name,
            )
        elif written and not node.was_in_ring:
            yield _proxmox_refusal(
                "Proxmox VE distributes corosync.conf only to cluster members, and this node is not a member.",
                rejoin_advice(inputs, node.name),
                node.name,
            )
    if any(node.gets_key for node in nodes):
        yield _proxmox_refusal(
            "The nodes have different keys, and Proxmox VE distributes the key only when a node joins.",
            "Run `pvecm updatecerts` on the node that is outside the cluster, or rejoin it with `pvecm add --force`.",
        )
    if inputs.current_conf is not None and written:
        present = summary.summarize(inputs.current_conf, inputs.target_release).node_names
        if present != inputs.target_summary.node_names:
            yield _proxmox_refusal(
                "Nodes of a Proxmox VE cluster must be added and removed with pvecm, which also manages certificates "
                "and the node's directory in /etc/pve.",
                "Run `pvecm add` on the new node or `pvecm delnode NAME` on a remaining node, then run `corotui "
                "adopt`.",
            )


def rejoin_advice(inputs: PlanInputs, name: str) -> str:
    """Return instructions for rejoining a Proxmox VE node. If its corosync.conf differs, it has to be replaced first.

    pmxcfs does not update a node's file before the node has joined, and never replaces a newer file.
    """
    versions = {node: config_version(parse(snapshot.conf or b"")) or 0 for node, snapshot in inputs.snapshots.items()}
    others = inputs.in_ring or sorted(versions, key=versions.__getitem__)[-1:]
    if versions[name] in [versions[node] for node in others]:
        return f"Run `corotui start {name}` first."
    return (
        f"Do not start the node with its current corosync.conf, or /etc/pve may hang on all nodes. Copy {CONF_PATH} "
        f"from {others[0]} to {name}, then run `corotui start {name}`."
    )


def absent_warnings(inputs: PlanInputs, absent: Sequence[str]) -> Iterator[str]:
    """Warn that a skipped node can block pmxcfs if it starts with its old file.

    corosync on that node joins and exits immediately. The other nodes may keep it as a member of the pmxcfs process
    group, and pmxcfs then waits for it indefinitely. Without pmxcfs, the watchdog resets nodes with HA resources.
    """
    managed = any(
        is_proxmox(inputs.facts, name) and not _has_stale_member_fix(inputs.facts[name].packages.get("corosync", ""))
        for name in inputs.names
    )
    if absent and managed and inputs.target_release <= _STALE_MEMBER_BUG_UNTIL:
        yield (
            f"If {format_list(absent)} starts with the old corosync.conf, /etc/pve may hang on all nodes, and nodes "
            "with HA resources may be reset by the watchdog (corosync up to 3.1.10). Boot a skipped node without its "
            "network first, and copy corosync.conf to it from another node."
        )


def _proxmox_refusal(what: str, next_step: str, node: str | None = None) -> Refusal:
    return Refusal("proxmox", what, node=node, next_step=next_step)
