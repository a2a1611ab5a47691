"""The Nodes step: the machines, their ssh settings and their connection state."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from textual.widget import Widget

from corotui.cluster.model import Node
from corotui.cluster.node_list import NodeList, without_link_addresses
from corotui.cluster.phrasing import conjugate, format_list
from corotui.console.changes import plan_join
from corotui.console.dialogs.fields import FieldError
from corotui.console.dialogs.node_form import EditNodeForm, NamesForm, describe_login_failure
from corotui.console.gate import plan_and_confirm
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.login import ssh_values
from corotui.console.session import Session
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.login_form import MACHINES, QUESTION, LoginForm
from corotui.console.wizard.page import WizardPage
from corotui.errors import HostKeyError, NodeUnreachableError, UsageError
from corotui.views.layout import (
    RenderContext,
    Row,
    mark,
    sections,
)
from corotui.views.nodes import mixed_up_hosts, render_nodes
from corotui.workflow.setup.next_action import NextAction, NextActionKind, run_action
from corotui.workflow.setup.step_status import step_status
from corotui.workflow.state import Step, WorkflowState
lazy from corotui.conf.document import parse
lazy from corotui.setup.source.installation import baseline_store_of
lazy from corotui.workflow.changes.members import is_cluster_running, listed_node
lazy from corotui.workflow.setup.draft_conf import is_draft, is_draft_outdated
lazy from corotui.workflow.setup.draft_update import updated_draft
lazy from corotui.workflow.setup.new_nodes import host_names, is_unnamed, suggested_names, with_ssh_changes


class NodesPane(WizardPage):
    """Adds, changes and removes nodes. The form for new machines stays above their table until the page is left."""

    step = Step.NODES
    question = QUESTION
    page_keys = ("a", "e", "x", "r")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self.form = LoginForm()
        self.form.display = False
        self._submitted: Mapping[str, str] | None = None  # the form's values that the table has already
        self._added: Sequence[str] = ()  # the nodes that these values gave
        self._login_error = ""
        self._failed: tuple[str, ...] = ()

    def parts_before_panel(self) -> Sequence[Widget]:
        return (self.form,)

    def activate(self) -> None:
        login = self.console.new_login
        self.console.new_login = None
        if login is not None:
            self.form.fill(login)
            self.form.display = True
            self._submitted = self.form.fields.values
            self._added = self.state.node_names
            self.console.discover()
        elif self._submitted is not None:
            self._close_form()
        self.console.render_now()

    def title(self) -> str:
        return "Machines"

    def ask(self, state: WorkflowState) -> PageQuestion:
        if not state.is_formed:
            return self.question
        if self.form.display or state.new_nodes:
            return PageQuestion(
                "Which machines will join the cluster?", "No member changes until you approve the rollout."
            )
        return PageQuestion(
            "Do you want to add, change or remove a node?", "→ leads to the other steps, such as Config."
        )

    @property
    def is_typing(self) -> bool:
        return self.form.has_focus_within

    @property
    def _has_new_values(self) -> bool:
        """True if the form has something that the table lacks."""
        return self.form.display and self.form.fields.values != self._submitted

    def on_input_changed(self) -> None:
        self._login_error = ""
        self.console.request_frame()

    def on_checkbox_changed(self) -> None:
        self.console.request_frame()

    def on_form_fields_submitted(self) -> None:
        self.press("enter")

    def update_content(self) -> None:
        self.form.fit_into(self.last_size.height)
        super().update_content()
        state = self.state
        if state.busy or (state.is_formed and not state.new_nodes) or not self.row_list.rows:
            return
        # The advice refers to `e` and `x`, which act on the selected node.
        blocked = {finding.node for finding in step_status(state, Step.NODES).blockers}
        failed = tuple(node.name for node in state.nodes if node.failure is not None or node.name in blocked)
        if failed and failed != self._failed:
            self.row_list.select(failed[0])
            if blocked and not self.is_typing and not self._has_new_values:
                self._close_form()  # the login works, and the error above the table needs the lines
                self.call_after_refresh(self.row_list.show_from, 0)
        self._failed = failed

    def render_rows(self, state: WorkflowState, context: RenderContext) -> list[Row]:
        if not self._has_new_values or state.busy:
            return render_nodes(state, context, has_form=set(self._added) == set(state.node_names))
        if state.nodes and not self.form.fields.values[MACHINES] and not self._login_error:
            return render_nodes(state, context)
        new = context.text(self._login_error, first=mark("needs")) if self._login_error else []
        has_others = not set(state.node_names) <= set(self._added)
        return sections(new or self.form.render_preview(context), render_nodes(state, context) if has_others else [])

    def key_bindings(self, state: WorkflowState) -> tuple[KeyBinding, ...]:
        if self.is_typing:
            next_field = partial(self.form.fields.action_move, 1)
            return (
                KeyBinding("escape", "close the form", self._close_form),
                KeyBinding("tab", "next field, or complete a path", next_field),
            )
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
            KeyBinding("a", "add nodes", self._open_form, disabled_reason=reason),
            self.discover_key("" if state.nodes else no_node),
            key("e", "edit", self._change_node, "edit the ssh settings of the selected node"),
            key("x", "remove", self._remove_node, remove),
            key("X", "remove dead", partial(self._propose_removal, dead=True), dead, not_listed),
            key("w", "include all" if state.without else "skip node", self._toggle_without, without),
            self.ignore_key(),
        )

    # Enter

    def enter_key(self) -> KeyBinding:
        if self._has_new_values:
            return KeyBinding("enter", "connect", self._submit, disabled_reason=self.console.refusal())
        if not self.state.nodes:
            return KeyBinding("enter", "add nodes", self._open_form, disabled_reason=self.console.refusal())
        if changes := mixed_up_hosts(self.state):
            exchange = partial(self._exchange_hosts, changes)
            return KeyBinding("enter", "exchange hosts", exchange, disabled_reason=self.console.refusal())
        key = super().enter_key()
        if self.action().kind is NextActionKind.NEXT and not self.console.readonly and _is_draft_outdated(self.state):
            return replace(key, label="update corosync.conf")
        return key

    def run_main_action(self, action: NextAction) -> None:
        self.take_focus()
        if action.kind is NextActionKind.NEXT and not self.console.refusal() and not self.state.is_formed:
            self.start(self._continue)
        else:
            super().run_main_action(action)

    async def _continue(self, *, asks_for_names: bool = True) -> None:
        """Go to the next step once all nodes have names and corosync.conf lists them."""
        if self.action().kind is NextActionKind.DISCOVER:  # a renamed node has no facts yet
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

    def _open_form(self) -> None:
        """Show the form, with the last node's login. Values that were not submitted are still there."""
        nodes = self.state.cluster.nodes
        is_used = self._submitted is not None or not self.form.fields.values[MACHINES]
        if nodes and is_used:
            self.form.fill({MACHINES: "", **ssh_values(nodes[-1].ssh)})
        self._submitted = None
        self._added = ()
        self._edit_form()

    def _edit_form(self) -> None:
        self.form.display = True
        self.form.fields.edit(MACHINES)

    def _close_form(self) -> None:
        if self.is_typing:
            self.take_focus()
        self.form.display = False
        self._added = ()

    def _submit(self) -> None:
        """Connect to the form's machines. They replace those that the form has added before."""
        try:
            listed = self.form.read()
        except FieldError as error:
            self._login_error = error.what
            return
        state = self.state
        if state.is_formed or (is_cluster_running(state.conf, state.facts) and not _is_draft(state)):
            self.start(self._propose_additions, listed, self.form.fields.values)
            return
        self._save_new(without_link_addresses(listed.entries))
        self._submitted = self.form.fields.values
        self.take_focus()
        self.console.discover()

    def _save_new(self, nodes: Sequence[Node]) -> None:
        edit = self.workflow.edit

        def remove(names: Sequence[str]) -> None:
            for name in names:
                if name in self.state.node_names:
                    edit.remove_node(name)

        def undo() -> None:
            remove(added)
            self._close_form()

        remove(self._added)
        self._submitted = None
        edit.add_node(*nodes)
        self._added = added = [node.name for node in nodes]
        self.console.push_undo(f"{format_list(added, most=4)} {conjugate('was', nodes)} added", undo)

    async def _propose_additions(self, listed: NodeList, typed: Mapping[str, str]) -> None:
        await self.workflow.until_idle()  # the console may have begun to refresh itself while the form was open
        if self._added and self.state.member_edit is not None:
            self.workflow.members.drop_proposal()
        self._submitted = None
        try:
            await self.workflow.members.propose_additions(listed.entries)
        except (NodeUnreachableError, HostKeyError) as error:
            if not self.is_attached or not self.display:
                raise
            self._login_error = describe_login_failure(error)
            self.workflow.update(error="")  # the page shows it
            return
        self._submitted = typed
        self._added = self.state.member_edit.added if self.state.member_edit else ()
        if self.is_typing:
            self.take_focus()
        if self.state.is_proxmox and self.workflow.proxmox_join.is_needed:
            self._close_form()
            await plan_and_confirm(self.console, partial(plan_join, self.console, listed.entries))
        elif self.state.member_edit is not None:
            await self.workflow.nodes.check_new_nodes()

    def _change_node(self, node: Node) -> None:
        if _is_proposed(self.state, node):  # it is not in cluster.toml, so it is proposed again
            self._added = (node.name,)
        if node.name in self._added:
            self._edit_form()
            return
        is_member = self.state.conf is not None and not _is_draft(self.state)
        self.console.open_dialog(EditNodeForm(partial(self._save_changed, node), node, is_member=is_member))

    def _replace_nodes(self, changes: Mapping[Node, Node], description: str) -> None:
        self._close_form()  # it no longer describes the nodes
        edit = self.workflow.edit
        edit.replace_nodes({old.name: new for old, new in changes.items()})
        undo = partial(edit.replace_nodes, {new.name: old for old, new in changes.items()})
        self.console.push_undo(description, undo)

    def _exchange_hosts(self, changes: Mapping[Node, Node]) -> None:
        self._replace_nodes(changes, "the hosts were exchanged")
        self.console.discover()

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
            self._close_form()
            self.workflow.members.drop_proposal()
            self.console.show_message("Discarded the proposed change. No file was written.")
            return
        if _is_member(self.state, node):
            self._propose_removal(node)
            return

        def remove() -> None:
            self._close_form()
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
