"""How to force quorum while nodes are missing, and how to detect that it was forced. No I/O.

Each daemon is compared with the configuration that it has loaded. The cluster directory is ahead of the daemons during
a change of members.
"""

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import REPORTED
from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_count, format_list
from corotui.cluster.text import parse_int
from corotui.conf.document import nodes_in_map
from corotui.monitor.model import NodeView

QUORUM_FORCED = "quorum-forced"
"""Finding code for votes that were changed by hand while nodes are missing."""


def forced_quorum_findings(members: Sequence[NodeView], missing: Sequence[str]) -> list[Finding]:
    """Return a finding if the votes of a quorate partition were changed by hand. `missing` are the other nodes."""
    if not missing:
        return []
    changes = [Evidence(text, view.name, "corosync-quorumtool -s") for view in members for text in _changes(view)]
    if not changes:
        return []
    names = format_list(missing, most=6)
    manual = (
        f"Repair the network first, then start {names}, one node at a time. "
        "To remove a node permanently, run `corotui member remove NODE --dead`."
    )
    finding = Finding(
        Severity.ERROR,
        QUORUM_FORCED,
        f"The votes were changed while nodes are missing: {changes[0].text}.",
        why="That is how quorum is forced. If the missing nodes have enough votes, they can form a second partition "
        "with quorum. A restart of corosync reverts the change.",
        evidence=tuple(changes),
        remedies=(Remedy("bring the missing nodes back", manual=manual),),
        basis=REPORTED,
    )
    return [finding]


def quorum_commands(view: NodeView, *, is_proxmox: bool = False) -> Iterator[str]:
    """Yield the commands that give this node's partition quorum, until corosync restarts."""
    lacking = (view.quorum or 0) - (view.total_votes or 0)
    if lacking > 0 and view.device is not None:
        # corosync keeps expecting the votes of a quorum device, whatever `corosync-quorumtool -e` sets.
        yield command("corosync-quorumtool", "-v", str((view.votes or 0) + lacking))
    elif lacking > 0 and is_proxmox:
        yield command("pvecm", "expected", str(view.total_votes))
    elif lacking > 0:  # corosync rejects a number below the present votes
        yield command("corosync-quorumtool", "-e", str(view.total_votes))
    if "WaitForAll" in view.flags:
        yield command("corosync-cmapctl", "-s", "quorum.cancel_wait_for_all", "u8", "1")


def _changes(view: NodeView) -> Iterator[str]:
    """Yield a clause for each vote count that gives the node quorum more easily than its configuration does."""
    nodes = nodes_in_map(view.settings)
    for node in nodes:
        if node.nodeid == view.node_id and view.votes is not None and view.votes > node.votes:
            yield f"{view.name} has {format_count(view.votes, 'vote')} instead of {node.votes}"
    if view.expected_votes is None or _number(view, "quorum.last_man_standing"):
        return
    configured = _number(view, "quorum.expected_votes") or sum(node.votes for node in nodes)
    # A reload can lower the votes between the two queries. ev_barrier is read together with the nodelist.
    running = max(view.expected_votes, _number(view, "runtime.votequorum.ev_barrier"))
    if running < configured:
        yield f"the cluster expects {format_count(running, 'vote')} instead of {configured}"


def _number(view: NodeView, key: str) -> int:
    return parse_int(view.settings.get(key, "")) or 0
