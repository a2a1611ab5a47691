"""Decides which nodes have yet to pass the set-up, and which are members already. No I/O."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import CLONED_NODE, Finding, Remedy, Severity
from corotui.cluster.gaps import Topic
from corotui.conf.document import conf_nodes, parse
from corotui.setup.prerequisites.corosync import has_cluster_conf
from corotui.workflow.setup.draft_conf import listed_machines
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
            document = parse(facts.corosync.conf_bytes)
            listed = listed_machines(state, document)
            # An entry that matches no machine may be this node, with the address that it had before.
            return bool(listed) and None not in listed and name not in listed
    return False


def clone_findings(state: WorkflowState, foreign: Collection[str]) -> Iterator[Finding]:
    """Yield an error for each node that runs this cluster's corosync.conf, although the file does not list it."""
    added = () if state.member_edit is None else state.member_edit.added
    for name, facts in state.facts.items():
        if name in foreign or not (facts.corosync.running and has_cluster_conf(facts)):
            continue
        document = parse(facts.corosync.conf_bytes)
        listed = listed_machines(state, document)
        if not listed or name in listed or not facts.has_read(Topic.ADDRESSES):
            continue
        # Another node may have this node's address too, so look for its entry without the others.
        alone = replace(state, nodes=tuple(node for node in state.nodes if node.name == name))
        if name in listed_machines(alone, document):
            continue
        # A member may have lost its address. Its entry then has its name, or matches no machine.
        may_be_member = None in listed or any(entry.name == name for entry in conf_nodes(document))
        if may_be_member and name not in added:
            continue
        manual = (
            f"On {name}, run `systemctl disable --now pacemaker; systemctl disable --now corosync`. If it has the host "
            "name of a member, change that too."
        )
        yield Finding(
            Severity.ERROR,
            CLONED_NODE,
            f"{name} runs corosync with a copy of this cluster's corosync.conf, which does not list it.",
            node=name,
            why="It is probably a clone of a member, and uses that member's node ID.",
            remedies=(Remedy(f"stop corosync on {name}", manual=manual),),
            basis=SEEN,
        )


def new_nodes(state: WorkflowState, unconfigured: Collection[str]) -> tuple[str, ...]:
    """Return the nodes in `unconfigured` if any other node is running the cluster."""
    is_running = any(facts.corosync.running for name, facts in state.facts.items() if name not in unconfigured)
    return tuple(unconfigured) if is_running else ()
