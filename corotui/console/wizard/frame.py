"""What the main screen shows around a page of the wizard."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

from textual.widget import Widget

from corotui.console.keys import KeyBinding
from corotui.console.session import UNSAVED_REASON, Session
from corotui.console.wizard.buttons import WizardButtons
from corotui.console.wizard.head import WizardHead
from corotui.console.wizard.page import WizardPage
from corotui.workflow.state import Step, StepState, WorkflowState


def step_states(state: WorkflowState) -> dict[Step, StepState]:
    """Return the state of each step for the line of steps. The last one is done when all others are."""
    states = {status.step: status.state for status in state.steps if status.step in state.setup_steps}
    is_done = state.is_formed and all(status.is_passable for status in state.steps if status.step in states)
    return {**states, Step.RING: StepState.DONE if is_done else StepState.TODO}


class WizardFrame:
    """The line of steps and the question above the page, and the buttons in its last line."""

    def __init__(self, console: Session, press: Callable[[str], object]) -> None:
        """`press` is called with the default key of a button that was clicked."""
        self._console = console
        self._head = WizardHead()
        self._buttons = WizardButtons(press)
        self._page: WizardPage | None = None
        self._shown: Collection[str] = ()

    async def mount_in(self, column: Widget) -> None:
        """Add the widgets when they are first needed, so that they do not delay the overview's first frame."""
        if not self._head.is_attached:
            await column.mount(self._head, before=0)
            await column.mount(self._buttons)

    def fit(self, *, is_shown: bool, is_below_tabs: bool) -> None:
        if self._head.is_attached:
            self._head.fit(is_shown=is_shown, is_below_tabs=is_below_tabs)
            self._buttons.display = is_shown

    def show(self, page: WizardPage, keys: Sequence[KeyBinding], back: KeyBinding | None) -> Collection[str]:
        """Show the frame of a page, and return the default keys that have got a button.

        `keys` are the page's keys. Its own binding of Esc replaces `back`.
        """
        if not self._buttons.is_mounted:
            return ()
        state = self._console.state
        width = page.last_size.width
        self._head.show(step_states(state), state.step, page.ask(state), width)
        (main,) = page.with_own_keys([_as_button(page.main_key())])
        bound = {key.key: _as_button(key) for key in keys}
        # A button that only waits for a query keeps its place, so that the row does not move under the mouse.
        is_waiting = page is self._page and bool(state.busy) and not self._console.stoppable
        others = []
        for name in page.page_keys:
            key = bound.get(name)
            if key is None or key.label == main.label:
                continue
            if not key.disabled_reason or (is_waiting and name in self._shown):
                others.append(key)
        has_main = bool(main.label) and not self._console.stoppable
        back = bound.get("escape", back)
        if back is not None and has_main and back.label == main.label:
            back = None
        shown = self._buttons.show_page(main if has_main else None, back, others, width - 1)
        self._page = page
        self._shown = {key.key for key in shown}
        return self._shown


def _as_button(key: KeyBinding) -> KeyBinding:
    """A key that needs a cluster directory can be pressed, because it offers to save the cluster."""
    return replace(key, disabled_reason="") if key.disabled_reason == UNSAVED_REASON else key
