"""Decides which nodes have yet to pass the set-up, and which are members already. No I/O."""

from __future__ import annotations

from collections.abc import Collection

from corotui.cluster.gaps import Topic
from corotui.conf.document import parse
from corotui.setup.prerequisites.corosync import has_cluster_conf
from corotui.workflow.draft_conf import listed_machines
from corotui.workflow.state import WorkflowState


def unconfigured_nodes(state: WorkflowState, foreign: Collection[str]) -> tuple[str, ...]:
    """Return the nodes that do not belong to the cluster yet. `foreign` have the corosync.conf of another cluster."""
    added = () if state.member_edit is None else state.member_edit.added
    found = []
    for name, facts in state.facts.items():
        is_bare = not has_cluster_conf(facts) and facts.has_read(Topic.CONF)
        if is_bare and facts.corosync.running and facts.corosync.conf is None:
            continue  # a member whose file was deleted
        if is_bare or name in foreign or name in added or _is_left_out(state, name, foreign):
            found.append(name)
    return tuple(found)


def _is_left_out(state: WorkflowState, name: str, foreign: Collection[str]) -> bool:
    """True if a stopped node has a file of this cluster, but the members do not list it, as after its removal."""
    if state.facts[name].corosync.running:
        return False
    for member, facts in state.facts.items():
        if facts.corosync.running and has_cluster_conf(facts) and member not in foreign:
            document = parse((facts.corosync.conf or "").encode("latin-1", "replace"))
            listed = listed_machines(state, document)
            # An entry that matches no machine may be this node, with the address that it had before.
            return bool(listed) and None not in listed and name not in listed
    return False


def new_nodes(state: WorkflowState, unconfigured: Collection[str]) -> tuple[str, ...]:
    """Return the nodes in `unconfigured` if any other node is running the cluster."""
    is_running = any(facts.corosync.running for name, facts in state.facts.items() if name not in unconfigured)
    return tuple(unconfigured) if is_running else ()
