"""The rolling reboot in the console: its key, its form, its stop, and the choices after an interruption."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from corotui.console import changes
from corotui.console.dialogs.base import Sheet
from corotui.console.gate import plan_and_confirm
from corotui.console.keys import KeyBinding
from corotui.console.render.layout import RenderContext, Row, sections
from corotui.console.render.reboot import render_interruption
from corotui.console.session import Session
from corotui.workflow.state import RebootStatus

if TYPE_CHECKING:
    from corotui.rollout.reboot.model import RebootRequest

_OUTPUT_LINES = 8


def reboot_key(console: Session, selected: str) -> KeyBinding:
    """Return the key that starts a reboot, or recovers an interrupted one. `selected` is a node name, or ""."""
    action = partial(open_reboot, console, selected=selected)
    if console.state.interrupted_reboot is not None:
        return KeyBinding("O", "recover", action, "continue, undo or forget the interrupted reboot", _refusal(console))
    about = "patch and reboot nodes, one at a time; shows the impact first"
    return KeyBinding("O", "reboot", action, about, _refusal(console))


def _refusal(console: Session) -> str:
    reboot = console.state.reboot
    if reason := console.refusal():
        return reason
    if reboot is not None and reboot.is_running:
        return "Another corotui is rebooting the nodes. Wait for it to finish."
    return "" if console.state.nodes else "Add a node first."


def open_reboot(console: Session, nodes: Sequence[str] = (), *, selected: str = "") -> None:
    """Open the form for a reboot of `nodes` (default: all), or the choices for an interrupted reboot."""
    from corotui.console.dialogs.reboot_form import RebootForm  # imported late, because it loads the planner

    if reason := _refusal(console):
        console.refuse(reason, partial(open_reboot, console, nodes, selected=selected))
        return
    interrupted = console.state.interrupted_reboot
    if interrupted is not None:
        _choose_recovery(console, interrupted)
        return

    def start(request: RebootRequest) -> None:
        console.background.start(partial(plan_and_confirm, console, partial(changes.plan_reboot, console, request)))

    cluster = console.state.cluster
    console.open_dialog(RebootForm(start, cluster, console.reboot_draft, nodes=",".join(nodes), selected=selected))


def _choose_recovery(console: Session, reboot: RebootStatus) -> None:
    """Prompt for the kind of recovery. Each kind shows its own plan afterwards."""
    absent = next((node.name for node in reboot.nodes if node.is_out), "")
    explanations = {
        "continue": "Run the remaining steps. A failed command runs again.",
        "undo": f"Bring {absent} back as it is, and end the reboot." if absent else "End the reboot here.",
        "forget": "End the reboot without changing any node, for example if a node is lost.",
    }
    choices = {
        "c": partial(changes.recover, console),
        "x": partial(changes.recover, console, undo=True),
        "F": partial(plan_and_confirm, console, partial(changes.plan_forget, console)),
    }

    def render(context: RenderContext) -> list[Row]:
        rows = [row for name, text in explanations.items() for row in context.text(text, first=name.ljust(10))]
        return sections(render_interruption(reboot, context, _OUTPUT_LINES), rows)

    def answered(key: str) -> None:
        if key in choices:
            console.background.start(choices[key])

    sheet = Sheet(f"{reboot.title} was interrupted", render, n="cancel", c="continue", x="undo", F="forget")
    console.open_dialog(sheet, answered)


def stop_reboot(console: Session) -> None:
    """Stop after the current node. A second request ends the wait for that node, and is confirmed first."""
    workflow = console.workflow
    if not workflow.stop_requested():
        workflow.interrupt()
        return
    text = (
        "The reboot already stops after the current node. If you stop now, that node may stay out of service until you "
        "recover the reboot. A command or a boot that has begun continues on the node."
    )
    sheet = Sheet(
        "Stop without finishing the node?", lambda context: context.text(text), n="keep waiting", y="stop now"
    )
    console.open_dialog(sheet, lambda key: workflow.interrupt() if key == "y" else None)
