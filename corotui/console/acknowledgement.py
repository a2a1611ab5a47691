"""The key that acknowledges the faults that are over."""

from functools import partial

from corotui.console.keys import KeyBinding, KeyScope, do_nothing
from corotui.console.session import Session
lazy from corotui.workflow.acknowledgements import ACKNOWLEDGED

_ABOUT = "stop showing the faults that are over, until they happen again"


def acknowledge_key(console: Session) -> KeyBinding:
    """Return the key. The footer shows it only while there is something to acknowledge."""
    if console.state.ring is None or not console.workflow.acknowledgements.is_possible:
        reason = "There is nothing to acknowledge. Only a fault that is over can be acknowledged."
        return KeyBinding("z", "acknowledge", do_nothing, _ABOUT, reason, scope=KeyScope.OTHER_SELECTION)
    return KeyBinding("z", "acknowledge", partial(_acknowledge, console), _ABOUT, console.refusal())


def _acknowledge(console: Session) -> None:
    if console.attempt(console.workflow.acknowledgements.acknowledge):
        console.show_message(ACKNOWLEDGED)
