"""The Rollout step: the plan, its progress and its result."""

from collections.abc import Sequence
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from itertools import pairwise

from corotui.changes.config.model import Plan
from corotui.cluster.phrasing import format_list
from corotui.console import changes
from corotui.console.dialogs.base import Sheet
from corotui.console.keys import KeyBinding
from corotui.console.panes.base import why_not_interrupted
from corotui.console.panes.rollout_rows import has_succeeded, render_live_log, render_ring_picture, render_rollout
from corotui.console.wizard.head import PageQuestion
from corotui.console.wizard.page import WizardPage
from corotui.engine.nodes.node_plan import ABSENT, KeyAction
from corotui.monitor.model import Ring
from corotui.views.layout import RenderContext, Row, sections
from corotui.views.progress import render_steps
from corotui.workflow.setup.fencing_stage import nodes_to_admit
from corotui.workflow.setup.next_action import NextAction, NextActionKind
from corotui.workflow.state import Progress, Step, WorkflowState
lazy from corotui.workflow.pull import UNSAVED_EDIT, DifferentFilesError, PullPlan

_DETAIL_LINES = 2  # lines below the table of a running change
_FORMING = "forming"  # name of a watch


def nodes_by_conf(state: WorkflowState) -> dict[str, list[str]]:
    """Return each distinct corosync.conf on the nodes (decoded as Latin-1) with the nodes that have it."""
    names: dict[str, list[str]] = {}
    for name, facts in state.facts.items():
        if facts.corosync.conf is not None:
            names.setdefault(facts.corosync.conf, []).append(name)
    return names


def _key_holders(plan: Plan | None) -> dict[str, str]:
    """Map the digest of each distinct authkey to the first node that has it. Empty if the plan needs no authkey."""
    holders: dict[str, str] = {}
    for node in plan.nodes if plan is not None else ():
        if node.key_action is not KeyAction.NONE and node.key_sha256_before != ABSENT:
            holders.setdefault(node.key_sha256_before, node.name)
    return holders


def _needs_fencing(state: WorkflowState) -> bool:
    """True if Pacemaker is not known to have a fence device, or if a new node waits for one."""
    status = None if state.ring is None else state.ring.pacemaker
    return status is None or not status.fence_devices or bool(nodes_to_admit(state))


class RolloutPane(WizardPage):
    """Shows the plan. Enter runs it after a confirmation, and Esc stops it at the next safe point."""

    step = Step.ROLLOUT
    question = PageQuestion("Roll out this plan?", "Nothing changes until you have confirmed it.")
    page_keys = ("v", "r")

    _was_set_up = False
    """True if the last rollout from this page has brought new nodes or Pacemaker."""

    _seen_outcome: object = None
    _forming: Ring | None = None
    """The latest state of a new cluster during its first rollout."""

    def activate(self) -> None:
        if self._seen_outcome is not None and self.state.outcome is self._seen_outcome:
            self.workflow.rollout.dismiss_result()  # it would read as the result of the next change
        self.console.plan_if_needed()

    def ask(self, state: WorkflowState) -> PageQuestion:
        progress = state.progress_of(Step.ROLLOUT)
        if (progress is not None and progress.running) or self._ending_change is not None:
            return PageQuestion("The rollout is running.")
        if self._is_preparing:
            return PageQuestion("corotui is working on the nodes.")
        if state.recoverable:
            return PageQuestion("A change was interrupted. How do you want to continue?")
        if has_succeeded(state):
            return PageQuestion("The rollout has succeeded.")
        if progress is not None and progress.error:
            return PageQuestion("The rollout has failed. How do you want to continue?")
        if state.plan is not None and state.plan.is_empty:
            return PageQuestion("There is nothing to roll out.")
        return self.question

    @property
    def _is_preparing(self) -> bool:
        """True between an approval and the rollout's first step. Earlier steps lose their results meanwhile."""
        state = self.state
        return self.console.background.is_changing and state.rollout_progress is None and state.reboot is None

    @property
    def _running_change(self) -> Progress | None:
        progress = self.state.progress_of(Step.ROLLOUT)
        return progress if progress is not None and progress.running and self.state.reboot is None else None

    @property
    def _ending_change(self) -> Progress | None:
        """The finished steps while the nodes are read again. Until then, the state has the plan that has just run."""
        state = self.state
        progress = state.progress_of(Step.ROLLOUT)
        if progress is None or progress.running or progress.error or state.reboot is not None:
            return None
        return progress if self.console.background.is_changing and not has_succeeded(state) else None

    @property
    def wanted_lines(self) -> int:
        """The details of a running change come and go. They get a fixed room, so that the ring stays in place."""
        progress = self._running_change
        if progress is None:
            return super().wanted_lines
        table = render_steps(progress, self.context_for(self.last_size.width))
        return 1 + max(super().wanted_lines, len(table) + _DETAIL_LINES)  # 1: the bar

    def update_content(self) -> None:
        if self.display and has_succeeded(self.state):
            self._seen_outcome = self.state.outcome
            self.console.watch_ring()
        if self.display and self._running_change is not None and not self.state.is_formed:
            self.console.background.start_watch(_FORMING, self._follow_forming)
        self.panel.show_progress(None if self._running_change is None else self._running_change.finished_share)
        super().update_content()

    async def _follow_forming(self) -> None:
        async with aclosing(self.workflow.ring.snapshots()) as snapshots:
            async for ring in snapshots:
                is_over = self._running_change is None
                self._forming = None if is_over else ring
                if is_over:
                    return
                self.console.request_frame()

    def evidence_title(self) -> str:
        return "Ring"

    def render_evidence(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        """Return the ring while it changes and afterwards. Spare lines go to the log."""
        progress = self._running_change
        if progress is None and self._ending_change is None and not has_succeeded(state):
            return ()
        ring = state.ring if state.is_formed else self._forming
        rows = render_ring_picture(ring, progress, context, self.evidence_height)
        if progress is None:
            return rows
        room = self.evidence_height - len(rows) - 2  # a gap and the log's title
        return sections(rows, render_live_log(progress, self.console.activity_log.entries, room, context))

    def action(self) -> NextAction:
        if self._is_preparing or self._ending_change is not None:
            return NextAction("", NextActionKind.NONE, reason="Wait until the work on the nodes has ended.")
        if has_succeeded(self.state):
            return NextAction("Continue" if self._was_set_up else "Overview", NextActionKind.NEXT)
        return super().action()

    def run_main_action(self, action: NextAction) -> None:
        state = self.state
        has_pacemaker = any(facts.pacemaker_running for facts in state.facts.values())
        if not has_succeeded(state):
            self._was_set_up = state.needs_setup or (state.cluster.install.pacemaker and not has_pacemaker)
            super().run_main_action(action)
        elif not self._was_set_up:
            self.console.go_to_step(Step.RING)
        elif has_pacemaker and _needs_fencing(state):
            self.console.go_to_step(Step.FENCING)
        else:
            self.console.show_done()

    def data_time(self, state: WorkflowState) -> float:
        return self.first_shown_at(state.plan)

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        if self._is_preparing and state.needs_setup and not state.packages_to_install:
            return context.text("Checking the nodes and the links once more, before anything is changed.")
        if progress := self._ending_change:
            return sections(context.text("Reading the nodes again."), render_steps(progress, context))
        return render_rollout(state, context)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        progress = state.rollout_progress
        if progress is not None and progress.running:
            stop = KeyBinding("escape", "stop", self.console.stop, "stop at the next safe point")
            return (stop,) if self.console.stoppable and not state.running_reboot else ()
        reason = self.console.refusal()
        no_conf = "" if state.conf is not None else "There is no corosync.conf yet."
        no_file = "" if nodes_by_conf(state) else "No node has a corosync.conf."
        same_key = "" if len(_key_holders(state.plan)) > 1 else "The nodes do not have different authkeys."
        busy = self.console.refusal(changes=False)
        not_interrupted = reason or why_not_interrupted(state)
        about_restore = "roll back to the previous configuration"
        about_undo = "roll back an interrupted rollout on all nodes"
        about_forget = "close an interrupted rollout that cannot be completed or rolled back"
        about_pull = "import the nodes' corosync.conf, for example after a change with pcs"
        about_keep = "choose whether a failed change is kept or rolled back"
        about_key = "use another node's authkey if the nodes have different keys"
        keep = "revert on failure" if state.plan_options.keep_failed else "keep on failure"
        plan = KeyBinding("r", "plan again", self._plan_again, "compare the nodes again", busy or no_conf)
        go_back = partial(self.confirm_change, partial(changes.plan_restore, self.console))
        restore = KeyBinding("b", "roll back", go_back, about_restore, reason or state.no_earlier_conf)
        roll_back = partial(self.start, partial(changes.recover, self.console, undo=True))
        undo = KeyBinding(
            "x", "undo reboot" if state.reboot else "undo rollout", roll_back, about_undo, not_interrupted
        )
        if state.recoverable:
            close = partial(self.confirm_change, partial(changes.plan_forget, self.console))
            forget = KeyBinding("F", "forget", close, about_forget, reason)
            return (undo, forget, restore, plan)
        if state.member_edit is not None:
            undo = KeyBinding("x", "discard", self._drop_proposal, "discard the proposed membership change")
        return (
            plan,
            self.commands_key(),
            restore,
            KeyBinding("g", "pull config", self._pull, about_pull, reason or no_file),
            KeyBinding("K", keep, self._toggle_keep, about_keep, reason),
            KeyBinding("c", "other authkey", self._choose_next_key, about_key, reason or same_key),
            undo,
            self.ignore_key(),
        )

    # The plan

    def _plan(self) -> None:
        self.start(self.workflow.rollout.plan)

    def _plan_again(self) -> None:
        self.workflow.rollout.dismiss_result()  # on a small screen, it would hide the new plan
        self._plan()

    def _drop_proposal(self) -> None:
        self.workflow.members.drop_proposal()
        self.console.show_message("Discarded the proposed change. No file was written.")
        self._plan()

    def _choose_next_key(self) -> None:
        plan = self.state.plan
        holders = _key_holders(self.state.plan)
        assert plan is not None
        following = dict(pairwise([*holders, *holders]))[plan.node(plan.key_source).key_sha256_before]
        options = self.state.plan_options
        self.workflow.edit.set_plan_options(replace(options, key=replace(options.key, source=holders[following])))
        self._plan()

    def _toggle_keep(self) -> None:
        options = self.state.plan_options
        self.workflow.edit.set_plan_options(replace(options, keep_failed=not options.keep_failed))
        self.console.show_message(
            f"A failed change will be {'rolled back' if options.keep_failed else 'left in place'}."
        )
        self.console.plan_if_needed()

    def _pull(self) -> None:
        """Import the nodes' corosync.conf. Prompts for the source node if the files differ."""
        self.start(self._pull_from, "")

    def _choose_source(self, holders: Sequence[Sequence[str]]) -> None:
        groups = {str(number): names for number, names in enumerate(holders, 1)}
        text = "The nodes have different files. To compare them, press D in the Configuration step."
        lines = [f"{key}  {format_list(names)}" for key, names in groups.items()]
        buttons = {"n": "cancel"} | {key: names[0] for key, names in groups.items()}
        dialog = Sheet("Import from which node?", lambda context: context.text(text) + context.note(*lines), **buttons)
        self.console.open_dialog(dialog, lambda key: self.start(self._pull_from, buttons[key]) if key != "n" else None)

    async def _pull_from(self, source: str) -> None:
        try:
            pulled = await self.workflow.pull.plan(source)
        except DifferentFilesError as error:
            self._choose_source(error.holders)
            return
        if not pulled.discards_edit:
            await self._import(pulled)
            return
        dialog = Sheet("Replace the local file?", lambda context: context.text(UNSAVED_EDIT), n="cancel", y="replace")
        self.console.open_dialog(dialog, lambda key: self.start(self._import, pulled) if key == "y" else None)

    async def _import(self, pulled: PullPlan) -> None:
        console = self.console
        written = self.workflow.pull.execute(pulled)
        if written == pulled.before:
            console.show_message("The cluster directory already has this corosync.conf.")
        else:
            undo = partial(self.workflow.pull.undo, pulled, written)
            console.push_undo("the nodes' corosync.conf was imported", undo)
            console.show_message(
                " ".join(("Imported the nodes' corosync.conf.", *pulled.sentences, "Press u to undo."))
            )
        await self.workflow.rollout.plan()
