"""The buttons at the bottom of a page of the wizard."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.console.controls import KeyButtons
from corotui.console.keys import NO_KEY, KeyBinding
from corotui.views.layout import StyledLine

_BESIDE_MAIN = 24  # cells that a long label of the main button leaves for its key and for Back


class WizardButtons(KeyButtons):
    """Back is on the left, and the main button in the right corner.

    A button that cannot be pressed now is dimmed and shows no key. A click on it shows the reason.
    """

    def show_page(
        self, main: KeyBinding | None, back: KeyBinding | None, others: Sequence[KeyBinding], width: int
    ) -> Sequence[KeyBinding]:
        """Show the buttons that fit, and return them. The last of `others` is the first to give way."""
        if main is not None:
            main = replace(main, label=StyledLine(main.label).truncate(max(8, width - _BESIDE_MAIN)).plain)
        wanted = [key for key in (main, back, *others) if key is not None]
        fitting = self.fitting(wanted, width)
        ordered = sorted(fitting, key=lambda key: key is main)
        shown = [replace(key, own_key=NO_KEY) if key.disabled_reason else key for key in ordered]
        for button, key in zip(self.show_buttons(shown), ordered, strict=False):
            button.set_class(key is main and not key.disabled_reason, "main")
            button.set_class(key is back, "back")
            button.set_class(bool(key.disabled_reason), "unavailable")
        return fitting
