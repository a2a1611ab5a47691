"""The rolling reboot in the console: its key, its form and its stop."""

from collections.abc import Sequence
from functools import partial

from corotui.console import changes
from corotui.console.gate import plan_and_confirm
from corotui.console.keys import KeyBinding, KeyScope
from corotui.console.session import Session
lazy from corotui.changes.reboot.model import RebootRequest
lazy from corotui.console.dialogs.reboot_form import RebootForm
lazy from corotui.console.recovery import choose_recovery, stop_gradually


def reboot_key(console: Session, selected: str) -> KeyBinding:
    """Return the key that starts a reboot, or recovers an interrupted change. `selected` is a node name, or ""."""
    action = partial(open_reboot, console, selected=selected)
    if console.state.recoverable:
        return KeyBinding("O", "recover", action, "continue, undo or forget the interrupted change", _refusal(console))
    about = "patch and reboot nodes, one at a time"
    return KeyBinding("O", "reboot", action, about, _refusal(console), scope=KeyScope.CLUSTER)


def _refusal(console: Session) -> str:
    reboot = console.state.reboot
    if reason := console.refusal():
        return reason
    if reboot is not None and reboot.is_running:
        return "Another corotui is rebooting the nodes. Wait for it to finish."
    return "" if console.state.nodes else "Add a node first."


def open_reboot(console: Session, nodes: Sequence[str] = (), *, selected: str = "") -> None:
    """Open the form for a reboot of `nodes` (default: all), or the choices for an interrupted change."""
    if reason := _refusal(console):
        console.refuse(reason, partial(open_reboot, console, nodes, selected=selected))
        return
    if console.state.recoverable:
        choose_recovery(console)
        return

    def start(request: RebootRequest) -> None:
        console.background.start(partial(plan_and_confirm, console, partial(changes.plan_reboot, console, request)))

    state = console.state
    console.open_dialog(RebootForm(start, state, console.reboot_draft, nodes=",".join(nodes), selected=selected))


def stop_reboot(console: Session) -> None:
    """Stop after the current node. A second request ends the wait for that node."""
    text = (
        "The reboot already stops after the current node. If you stop now, that node may stay out of service until you "
        "recover the reboot. A command or a boot that has begun continues on the node."
    )
    stop_gradually(console, "Stop without finishing the node?", text)
