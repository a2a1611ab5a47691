"""Textual's progress bar, for the panels of long changes."""

from textual.renderables.bar import Bar
from textual.widgets import ProgressBar


class _AsciiBar(Bar):
    HALF_BAR_LEFT = BAR = HALF_BAR_RIGHT = "="


class TotalBar(ProgressBar):
    """The share of a change that is done. Its steps differ too much in length for an estimate of the time."""

    DEFAULT_CSS = """
    TotalBar { width: 1fr; padding: 0 1; }
    TotalBar Bar { width: 1fr; }
    TotalBar Bar > .bar--bar, TotalBar Bar > .bar--complete { background: $rule; }
    """

    def __init__(self, *, is_ascii: bool) -> None:
        super().__init__(total=1, show_eta=False)
        if is_ascii:
            self.BAR_RENDERABLE = _AsciiBar
