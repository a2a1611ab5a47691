"""The Nodes step: the machines, their ssh settings and their connection state."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

from corotui.cluster.events import Connection
from corotui.cluster.finding import CLONED_NODE, NAME_OF_OTHER_NODE, NOT_ROOT, RUNNING_CLUSTER
from corotui.cluster.model import Node
from corotui.cluster.node_list import NodeList, without_link_addresses
from corotui.cluster.phrasing import conjugate, format_list
from corotui.console.changes import plan_join
from corotui.console.dialogs.node_form import EditNodeForm, NamesForm, NodeListForm
from corotui.console.gate import plan_and_confirm
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.render.findings import system_summary
from corotui.console.render.layout import BLANK_ROW, GLYPHS, WIDE, Cell, RenderContext, Row, StyledLine, item, mark
from corotui.console.wizard.head import Question
from corotui.console.wizard.page import WizardPage
from corotui.errors import HostKeyError, NodeUnreachableError, UsageError
from corotui.workflow.next_action import NextAction, NextActionKind, run_action
from corotui.workflow.state import NodeStatus, Step, WorkflowState
from corotui.workflow.step_status import open_step_before, step_status
lazy from corotui.conf.document import parse
lazy from corotui.setup.source.installation import baseline_store_of
lazy from corotui.workflow.draft_conf import is_draft, is_draft_outdated
lazy from corotui.workflow.draft_update import updated_draft
lazy from corotui.workflow.members import is_cluster_running, listed_node
lazy from corotui.workflow.new_nodes import exchanged_hosts, host_names, is_unnamed, suggested_names, with_ssh_changes

_CONNECTIONS = {
    Connection.CONNECTING: ("busy", "connecting"),
    Connection.CONNECTED: ("up", "connected"),
    Connection.FAILED: ("failed", "no access"),
    Connection.LOST: ("failed", "lost"),
    Connection.UNKNOWN: ("todo", "not connected"),
}
"""Maps each connection state to the symbol and label that are shown for it."""


def render_nodes(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return a selectable list item for each node."""
    nodes = state.cluster.nodes
    if not nodes:
        text = "A cluster needs at least two nodes, and three are recommended."
        return [*context.text("No nodes yet."), *context.note(text)]
    rows = _render_blockers(state, context)
    if state.without:
        skipped = format_list(state.without)
        text = f"Continuing without {skipped}, which will miss the change. Press w to include all nodes."
        rows += context.text(text, style="needs")
    is_wide = context.width >= WIDE
    heads = ["name", "ssh target", "connection", "checked", *(("system", "kernel", "addresses") if is_wide else ())]
    lines = []
    for node, status in zip(nodes, state.nodes, strict=True):
        cells: list[Cell] = [node.name, ssh_target(node), render_connection(status), render_age(status, context)]
        if is_wide and (facts := status.facts):
            addresses = " ".join(str(address.ip) for _, address in facts.routable_addresses())
            cells += [system_summary(facts), facts.os.kernel, addresses]
        lines.append([*cells, *[""] * (len(heads) - len(cells))])
    head, *table = context.table(heads, lines, right_aligned=[3])
    rows.append(head)
    advised = set()
    for row, status in zip(table, state.nodes, strict=True):
        below: list[Row] = []
        if status.error and status.connection.is_down:
            below += context.text(status.error, first="    ")
            advice = _advice(status)
            if advice not in advised:
                advised.add(advice)
                below += context.text(advice, first="    ", style="needs")
        if status.facts is not None and not is_wide:
            below += context.note(system_summary(status.facts), first="    ")
        rows += item(status.name, [row], below)
    return rows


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
        if changes := _mixed_up_hosts(state):
            pairs = format_list([f"{node.name} at {node.host}" for node in changes.values()], most=4)
            text = f"The hosts seem to be mixed up. Press Enter to use {pairs}."
        rows += context.text(text, style="accent", first="  ")
    return [*rows, BLANK_ROW] if rows else []


def _mixed_up_hosts(state: WorkflowState) -> Mapping[Node, Node]:
    """Return the corrections if the nodes of a new cluster have been given each other's hosts."""
    blockers = step_status(state, Step.NODES).blockers
    misnamed = {finding.node for finding in blockers if finding.code == NAME_OF_OTHER_NODE}
    if not misnamed or state.is_formed:
        return {}

    return exchanged_hosts([node for node in state.cluster.nodes if node.name in misnamed], state.facts)


def _advice(status: NodeStatus) -> str:
    """Return the next step for a node that is down. It ends with the keys."""
    failure = status.failure
    step = failure.next_step if failure else ""
    if isinstance(failure, NodeUnreachableError | HostKeyError):
        step = failure.form_step or step
    return f"{step} Press e to edit the ssh settings, or Enter to connect again.".lstrip()


def ssh_target(node: Node) -> str:
    """Return the ssh target from cluster.toml, such as "ec2-user@10.0.0.11 port 2222 through bastion"."""
    if node.local:
        return "this machine"
    user = f"{node.ssh.user}@" if node.ssh.user else ""
    port = f" port {node.ssh.port}" if node.ssh.port not in (None, 22) else ""
    jump = f" through {node.ssh.jump}" if node.ssh.jump else ""
    return f"{user}{node.host}{port}{jump}"


def render_connection(status: NodeStatus) -> StyledLine:
    """Return the glyph and label for a node's connection state."""
    state, words = _CONNECTIONS[status.connection]
    return StyledLine(mark(state), words)


def render_age(status: NodeStatus, context: RenderContext) -> StyledLine:
    """Return the age of a node's facts, marked as stale if they are from an earlier session."""
    if status.facts is None:
        return StyledLine(GLYPHS["none"])
    return StyledLine("" if status.live else mark("stale"), (context.ago(status.facts.taken_at), "context"))


class NodesPane(WizardPage):
    """Adds, changes and removes nodes. Enter connects to them."""

    step = Step.NODES
    question = Question(
        "Which machines will form the cluster?", "They need only sshd. Connecting changes nothing on them."
    )
    page_keys = ("a", "e", "x", "r")
    _failed: tuple[str, ...] = ()
    _typed: Mapping[str, str] | None = None
    """The form's values for the nodes that were last proposed."""

    def update_content(self) -> None:
        super().update_content()
        state = self.state
        if state.busy or (state.is_formed and not state.new_nodes) or not self.row_list.rows:
            return
        # The advice refers to `e` and `x`, which act on the selected node.
        blocked = {finding.node for finding in step_status(state, Step.NODES).blockers}
        failed = tuple(node.name for node in state.nodes if node.failure is not None or node.name in blocked)
        if failed and failed != self._failed:
            self.row_list.select(failed[0])
        self._failed = failed

    def render_rows(self, state: WorkflowState, context: RenderContext) -> list[Row]:
        return render_nodes(state, context)

    def key_bindings(self, state: WorkflowState) -> tuple[KeyBinding, ...]:
        reason = self.console.refusal()
        node = next((node for node in state.cluster.nodes if node.name == self.selected), None)
        no_node = ""
        if node is None:
            no_node = "Select a node first." if state.nodes else "There are no nodes yet."
        not_listed = "" if node and _is_listed(state, node) else "This node is not listed in corosync.conf."
        if _is_draft(state):
            not_listed = "The cluster has not formed yet. Press x to remove the node."

        def key(name: str, label: str, act: Callable[[Node], object], text: str, why: str = "") -> KeyBinding:
            return KeyBinding(name, label, partial(act, node) if node else do_nothing, text, reason or no_node or why)

        remove = "remove the selected node from the cluster; shows the plan first"
        dead = "remove a node that is permanently down; shows the plan first"
        without = "continue without the selected node, or include all nodes again"
        return (
            KeyBinding("a", "add nodes", self._add_node, disabled_reason=reason),
            self.discover_key("" if state.nodes else no_node),
            key("e", "edit", self._change_node, "edit the ssh settings of the selected node"),
            key("x", "remove", self._remove_node, remove),
            key("X", "remove dead", partial(self._propose_removal, dead=True), dead, not_listed),
            key("w", "include all" if state.without else "skip node", self._toggle_without, without),
            self.ignore_key(),
        )

    # Enter

    def enter_key(self) -> KeyBinding:
        if not self.state.nodes:
            return KeyBinding("enter", "add nodes", self._add_node, disabled_reason=self.console.refusal())
        if changes := _mixed_up_hosts(self.state):
            exchange = partial(self._exchange_hosts, changes)
            return KeyBinding("enter", "exchange hosts", exchange, disabled_reason=self.console.refusal())
        key = super().enter_key()
        if self.action().kind is NextActionKind.NEXT and not self.console.readonly and _is_draft_outdated(self.state):
            return replace(key, label="update corosync.conf")
        return key

    def run_main_action(self, action: NextAction) -> None:
        may_continue = action.kind in (NextActionKind.DISCOVER, NextActionKind.USE_SUDO, NextActionKind.NEXT)
        if may_continue and not self.console.refusal() and not self.state.is_formed:
            if action.kind is NextActionKind.USE_SUDO:
                self.workflow.edit.set_login(sudo=True)
            self.start(partial(self._continue, reconnects=action.kind is not NextActionKind.NEXT))
        else:
            super().run_main_action(action)

    async def _continue(self, *, reconnects: bool = False, asks_for_names: bool = True) -> None:
        """Connect if necessary. Go to the next step once all nodes have names and corosync.conf lists them."""
        if reconnects or self.action().kind is NextActionKind.DISCOVER:
            await self.workflow.nodes.discover(again=True)
        await self.workflow.evaluated()
        action = self.action()
        if self.state.step is not Step.NODES or action.kind is not NextActionKind.NEXT or action.reason:
            return
        if asks_for_names and (suggested := self._names_to_confirm()):
            hosts = {name: facts.hostname for name, facts in self.state.facts.items()}
            dialog = NamesForm(self._save_names, suggested, hosts)
            dialog.is_unexpected = True
            self.console.open_dialog(dialog)
        elif _is_draft_outdated(self.state):
            self._offer_draft_update()
        else:
            await run_action(self.workflow, action)

    def _names_to_confirm(self) -> Mapping[str, str]:
        """Return suggestions for the unnamed nodes, unless all of them get their host names automatically."""
        state = self.state
        unnamed = [node for node in state.cluster.nodes if is_unnamed(node) and not _is_listed(state, node)]
        # `build --remove` finds the record of a node's original packages by the node's name.
        unnamed = [node for node in unnamed if baseline_store_of(self.workflow.directory).load(node.name) is None]
        suggested = suggested_names(unnamed, state.facts, state.cluster)
        if state.conf is not None:
            return suggested if _is_draft(state) else {}
        return {} if suggested == host_names(unnamed, state.facts, state.node_names) else suggested

    def _save_names(self, names: Mapping[str, str]) -> None:
        renamed = {node: replace(node, name=names.get(node.name, node.name)) for node in self.state.cluster.nodes}
        self._replace_nodes({old: new for old, new in renamed.items() if old != new}, "the nodes were named")
        self.start(partial(self._continue, asks_for_names=False))

    def _offer_draft_update(self) -> None:
        edit = self.workflow.edit
        change: Callable[[], None]
        try:
            change = partial(edit.save_conf, updated_draft(self.state), [self.state.conf])
            title = "Update corosync.conf"
            text = f"The file will list {format_list(self.state.node_names, most=8)}, and keep your other settings."
        except UsageError as error:
            change = edit.discard_conf
            title = "Start corosync.conf again"
            text = (
                f"The nodes have changed, and corosync.conf cannot be updated. {error.what.rstrip('.')}.\n"
                "The file and your edits will be discarded, and the Network step will propose a new file."
            )

        def accept() -> None:
            change()
            self.push_conf_undo("corosync.conf was changed for the new node list")
            self.start(partial(self._continue, asks_for_names=False))

        self.console.confirm(title, accept, text=f"{text}\nNo node will be changed.")

    # Adding, editing and removing

    def _add_node(
        self, draft: Mapping[str, str] | None = None, failure: NodeUnreachableError | HostKeyError | None = None
    ) -> None:
        def save(listed: NodeList) -> None:
            self._save_new(listed, dialog.form.values)

        nodes = self.state.cluster.nodes
        dialog = NodeListForm(save, like=nodes[-1] if nodes else None, draft=draft)
        if failure is not None:
            dialog.show_failure(failure)
        self.console.open_dialog(dialog)

    def _save_new(self, listed: NodeList, typed: Mapping[str, str]) -> None:
        state = self.state
        if state.is_formed or (is_cluster_running(state.conf, state.facts) and not _is_draft(state)):
            self._typed = typed
            self.start(self._propose_additions, listed, typed)
            return
        nodes = without_link_addresses(listed.entries)
        edit = self.workflow.edit
        edit.add_node(*nodes)

        def undo() -> None:
            for node in nodes:
                edit.remove_node(node.name)

        names = format_list([node.name for node in nodes], most=4)
        self.console.push_undo(f"{names} {conjugate('was', nodes)} added", undo)
        self.row_list.select(nodes[-1].name)

    async def _propose_additions(self, listed: NodeList, typed: Mapping[str, str]) -> None:
        await self.workflow.until_idle()  # the console may have begun to refresh itself while the form was open
        try:
            await self.workflow.members.propose_additions(listed.entries)
        except (NodeUnreachableError, HostKeyError) as error:
            if not self.is_attached or not self.display:
                raise
            self.workflow.update(error="")  # the form shows it
            self._add_node(typed, error)
            return
        if self.state.is_proxmox and self.workflow.proxmox_join.is_needed:
            await plan_and_confirm(self.console, partial(plan_join, self.console, listed.entries))
        elif self.state.member_edit is not None:
            await self.workflow.nodes.check_new_nodes()
            stop = open_step_before(self.state, Step.ROLLOUT)
            self.console.go_to_step(Step.ROLLOUT if stop is None else stop.step)

    def _change_node(self, node: Node) -> None:
        if _is_proposed(self.state, node):  # it is not in cluster.toml, so it is proposed again
            self.workflow.members.drop_proposal()
            self._add_node(self._typed)
            return
        is_member = self.state.conf is not None and not _is_draft(self.state)
        self.console.open_dialog(EditNodeForm(partial(self._save_changed, node), node, is_member=is_member))

    def _replace_nodes(self, changes: Mapping[Node, Node], description: str) -> None:
        edit = self.workflow.edit
        edit.replace_nodes({old.name: new for old, new in changes.items()})
        undo = partial(edit.replace_nodes, {new.name: old for old, new in changes.items()})
        self.console.push_undo(description, undo)

    def _exchange_hosts(self, changes: Mapping[Node, Node]) -> None:
        self._replace_nodes(changes, "the hosts were exchanged")
        self.start(partial(self._continue, reconnects=True))

    def _save_changed(self, old: Node, new: Node, is_for_all: bool) -> None:
        workflow = self.workflow
        if new.name == old.name or not _is_member(self.state, old):
            changes = {old: new}
            if is_for_all:
                for other in self.state.cluster.nodes:
                    changes.setdefault(other, with_ssh_changes(other, old.ssh, new.ssh))
            self._replace_nodes(changes, "all nodes were changed" if is_for_all else f"{old.name} was changed")
        elif replace(new, name=old.name) != old:
            raise UsageError("Renaming a node requires a rollout. Change the other settings separately.", changed="")
        else:
            workflow.members.propose_rename(old.name, new.name)
            self.console.go_to_step(Step.ROLLOUT)

    def _remove_node(self, node: Node) -> None:
        if _is_proposed(self.state, node):
            self.workflow.members.drop_proposal()
            self.console.show_message("Discarded the proposed change. No file was written.")
            return
        if _is_member(self.state, node):
            self._propose_removal(node)
            return

        def remove() -> None:
            self.workflow.edit.remove_node(node.name)
            self.console.push_undo(f"{node.name} was removed", partial(self.workflow.edit.add_node, node))

        text = f"{node.name} will be removed from cluster.toml. The node itself will not be changed."
        self.console.confirm(f"Remove {node.name}", remove, text=text)

    def _propose_removal(self, node: Node, *, dead: bool = False) -> None:
        """Show the plan for removing a node in the Rollout step.

        Nothing is written until the operator approves the plan.
        """
        self.workflow.members.propose_removal(node.name, dead=dead)
        self.console.go_to_step(Step.ROLLOUT)

    def _toggle_without(self, node: Node) -> None:
        self.workflow.members.skip_nodes(() if self.state.without else (node.name,))


def _is_proposed(state: WorkflowState, node: Node) -> bool:
    return state.member_edit is not None and node.name in state.member_edit.added


def _is_draft(state: WorkflowState) -> bool:
    if state.conf is None:
        return False
    return is_draft(state)


def _is_draft_outdated(state: WorkflowState) -> bool:
    if state.conf is None:
        return False
    return is_draft_outdated(state)


def _is_member(state: WorkflowState, node: Node) -> bool:
    """True if only a rollout can rename or remove the node."""
    return _is_listed(state, node) and not _is_draft(state)


def _is_listed(state: WorkflowState, node: Node) -> bool:
    if state.conf is None:
        return False
    return listed_node(parse(state.conf), node) is not None
