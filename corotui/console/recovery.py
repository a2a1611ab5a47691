"""Stopping a long change, and the choices after an interruption: continue, undo or forget."""

from functools import partial

from corotui.console import changes
from corotui.console.dialogs.base import Sheet
from corotui.console.gate import plan_and_confirm
from corotui.console.session import Session
from corotui.views.layout import RenderContext, Row, sections
from corotui.workflow.state import WorkflowState
lazy from corotui.views.reboot import render_interruption

_OUTPUT_LINES = 8
_KEYS = {"c": "continue", "x": "undo", "F": "forget"}


def stop_gradually(console: Session, question: str, consequence: str) -> None:
    """Request a stop at the next safe point. A second request ends the current wait, and is confirmed first."""
    workflow = console.workflow
    if not workflow.stop_requested():
        workflow.interrupt()
        return
    sheet = Sheet(question, lambda context: context.text(consequence), n="keep waiting", y="stop now")
    console.open_dialog(sheet, lambda key: workflow.interrupt() if key == "y" else None)


def choose_recovery(console: Session) -> None:
    """Prompt for the kind of recovery. Each kind shows its own plan afterwards."""
    state = console.state
    reboot = state.interrupted_reboot
    change = None if state.ring is None else state.ring.change
    explanations = _explanations(state)
    choices = {
        "c": partial(changes.recover, console),
        "x": partial(changes.recover, console, undo=True),
        "F": partial(plan_and_confirm, console, partial(changes.plan_forget, console)),
    }

    def render(context: RenderContext) -> list[Row]:
        rows = [row for name, text in explanations.items() for row in context.text(text, first=name.ljust(10))]
        if change is not None and change.directory:
            return sections(context.text(change.details), rows)
        return sections([] if reboot is None else render_interruption(reboot, context, _OUTPUT_LINES), rows)

    def answered(key: str) -> None:
        if key in choices:
            console.background.start(choices[key])

    title = state.recoverable if reboot is None else reboot.title
    keys = {key: name for key, name in _KEYS.items() if name in explanations}
    sheet = Sheet(f"{title} was interrupted", render, n="cancel", **keys)
    console.open_dialog(sheet, answered)


def _explanations(state: WorkflowState) -> dict[str, str]:
    reboot = state.interrupted_reboot
    if state.is_test_interrupted:
        return {
            "continue": "Remove the fault and bring the nodes back. No further case runs.",
            "forget": "End the test without changing any node or writing a report. The fault ends automatically.",
        }
    if reboot is None:
        return {
            "continue": "Finish the change if that is possible. Otherwise roll it back.",
            "undo": "Roll the change back.",
            "forget": "Close the change without changing any node, for example if a node is lost.",
        }
    absent = next((node.name for node in reboot.nodes if node.is_out), "")
    return {
        "continue": "Run the remaining steps. A failed command runs again.",
        "undo": f"Bring {absent} back as it is, and end the reboot." if absent else "End the reboot here.",
        "forget": "End the reboot without changing any node, for example if a node is lost.",
    }
