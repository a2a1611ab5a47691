"""Renders the table of machines on the Nodes page."""

from collections.abc import Mapping

from corotui.cluster.events import Connection
from corotui.cluster.finding import CLONED_NODE, NAME_OF_OTHER_NODE, NOT_ROOT, RUNNING_CLUSTER
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_list
from corotui.errors import HostKeyError, NodeUnreachableError
from corotui.views.layout import BLANK_ROW, Cell, RenderContext, Row, StyledLine, faint, item, mark
from corotui.workflow.setup.step_status import step_status
from corotui.workflow.state import NodeStatus, Step, WorkflowState
lazy from corotui.workflow.setup.new_nodes import exchanged_hosts, is_unnamed

_CONNECTIONS = {
    Connection.CONNECTING: ("busy", "connecting"),
    Connection.CONNECTED: ("up", "connected"),
    Connection.FAILED: ("failed", "no access"),
    Connection.LOST: ("failed", "lost"),
    Connection.UNKNOWN: ("todo", "not connected"),
}
"""Maps each connection state to the symbol and label that are shown for it."""
_HEADS = ("name", "ssh target", "connection", "system", "corosync")


def render_nodes(state: WorkflowState, context: RenderContext, *, has_form: bool = False) -> list[Row]:
    """Return a selectable list item for each node. Its row fills in when the machine answers."""
    nodes = state.cluster.nodes
    if not nodes:
        text = "A cluster needs at least two nodes, and three are recommended."
        return [*context.text("No nodes yet."), *context.note(text)]
    rows = _render_blockers(state, context)
    if state.without:
        skipped = format_list(state.without)
        text = f"Continuing without {skipped}, which will miss the change. Press w to include all nodes."
        rows += context.text(text, style="needs")
    lines = [_render_cells(node, status, state) for node, status in zip(nodes, state.nodes, strict=True)]
    head, *table = context.table(_HEADS, lines)
    rows.append(head)
    advised = set()
    for row, status in zip(table, state.nodes, strict=True):
        below: list[Row] = []
        if status.error and status.connection.is_down:
            below += context.text(status.error, first="    ")
            advice = _advice(status, has_form=has_form)
            if advice not in advised:
                advised.add(advice)
                below += context.text(advice, first="    ", style="needs")
        if status.facts is not None and not status.live:
            age = f"The system and the version were read {context.ago(status.facts.taken_at)}."
            below += context.note(age, first="    ")
        rows += item(status.name, [row], below)
    return rows


def _render_cells(node: Node, status: NodeStatus, state: WorkflowState) -> list[Cell]:
    glyph, word = _CONNECTIONS[status.connection]
    connection = StyledLine(mark(glyph), word)
    facts = status.facts
    if facts is None:
        return [node.name, ssh_target(node), connection, "", ""]
    # A machine that was given by its address will be named after its host name.
    name = facts.hostname.partition(".")[0] if state.conf is None and is_unnamed(node) else node.name
    corosync = facts.corosync.version or "none"
    if facts.corosync.running:
        corosync += " running"
    known = [facts.os.short_name or "unknown", corosync]
    return [name, ssh_target(node), connection, *(known if status.live else map(faint, known))]


def _render_blockers(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the errors that need another login, name or node, each with the keys that resolve it."""
    blockers = step_status(state, Step.NODES).blockers
    rows: list[Row] = []
    if lacking_root := [finding.node or "" for finding in blockers if finding.code == NOT_ROOT]:
        rows += context.text(f"The login on {format_list(lacking_root, most=4)} is not root.", first=mark("error"))
        rows += context.text("Press Enter to use sudo, or e to change a login.", style="accent", first="  ")
    if members := [finding for finding in blockers if finding.code == RUNNING_CLUSTER]:
        rows += context.text(*(finding.what for finding in members), first=mark("error"))
        text = (
            "Select the node and press x to leave it out. To manage that cluster instead, press a in the cluster "
            "list. Press I only to take the node away from that cluster."
        )
        rows += context.text(text, style="accent", first="  ")
    if clones := [finding for finding in blockers if finding.code == CLONED_NODE]:
        for finding in clones:
            rows += context.text(f"{finding.what} {finding.why}", first=mark("error"))
            rows += context.text(finding.remedies[0].manual, style="accent", first="  ")
    elif mistaken := [finding for finding in blockers if finding.code not in (NOT_ROOT, RUNNING_CLUSTER)]:
        for finding in mistaken:
            rows += context.text(finding.what, first=mark("error"))
        rows += context.note(mistaken[0].why, first="  ")
        text = "Select the node, and press e to correct its name or host, or x to leave it out."
        if mistaken[0].code == NAME_OF_OTHER_NODE:
            text += " If the machine has the wrong host name, change it there with `hostnamectl set-hostname`."
        if changes := mixed_up_hosts(state):
            pairs = format_list([f"{node.name} at {node.host}" for node in changes.values()], most=4)
            text = f"The hosts seem to be mixed up. Press Enter to use {pairs}."
        rows += context.text(text, style="accent", first="  ")
    return [*rows, BLANK_ROW] if rows else []


def mixed_up_hosts(state: WorkflowState) -> Mapping[Node, Node]:
    """Return the corrections if the nodes of a new cluster have been given each other's hosts."""
    blockers = step_status(state, Step.NODES).blockers
    misnamed = {finding.node for finding in blockers if finding.code == NAME_OF_OTHER_NODE}
    if not misnamed or state.is_formed:
        return {}

    return exchanged_hosts([node for node in state.cluster.nodes if node.name in misnamed], state.facts)


def _advice(status: NodeStatus, *, has_form: bool) -> str:
    """Return the next step for a node that is down. It ends with the keys."""
    failure = status.failure
    step = failure.next_step if failure else ""
    if isinstance(failure, NodeUnreachableError | HostKeyError):
        step = failure.form_step or step
    edit = "correct the form above" if has_form else "edit the ssh settings"
    return f"{step} Press e to {edit}, or Enter to connect again.".lstrip()


def ssh_target(node: Node) -> str:
    """Return the ssh target from cluster.toml, such as "ec2-user@10.0.0.11 port 2222 through bastion"."""
    if node.local:
        return "this machine"
    user = f"{node.ssh.user}@" if node.ssh.user else ""
    port = f" port {node.ssh.port}" if node.ssh.port not in (None, 22) else ""
    jump = f" through {node.ssh.jump}" if node.ssh.jump else ""
    return f"{user}{node.host}{port}{jump}"
