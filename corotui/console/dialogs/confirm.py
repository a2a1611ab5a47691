"""Confirmation prompts: before a change, and before quitting while work is running."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from textual.widget import Widget

from corotui.cluster.phrasing import format_node_names
from corotui.cluster.text import lines_of
from corotui.console.dialogs.base import Sheet
from corotui.console.render.impact import render_impact, render_outages
from corotui.console.render.layout import (
    RenderContext,
    Row,
    StyledLine,
    sections,
)
from corotui.console.widgets import FormFields
from corotui.rollout.approval import OUTAGE_WORD, accepts_outage
from corotui.rollout.impact import Impact


class OutageDialog(Sheet):
    """A confirmation whose result is "y" only after the operator has typed the word that accepts an outage."""

    AUTO_FOCUS = "Input"

    def __init__(self, heading: str, body: Callable[[RenderContext], Sequence[Row]]) -> None:
        super().__init__(heading, body, esc="cancel", enter="run")
        self._form = FormFields({"word": f'type "{OUTAGE_WORD}" to run this plan'}, {})

    def fields(self) -> Sequence[Widget]:
        return [self._form]

    def choose(self, key: str) -> None:
        if key != "enter":
            self.answer("n")
        elif accepts_outage(self._form.values["word"]):
            self.answer("y")
        else:
            self._notice.show(StyledLine(" ", (f'Type "{OUTAGE_WORD}" to accept the outage, or press Esc.', "needs")))


def confirmation_dialog(
    title: str,
    text: str,
    commands: Iterable[tuple[str, str]],
    node_count: int,
    *,
    impact: Impact | None = None,
    details: Sequence[str] = (),
    can_move: bool = False,
) -> Sheet:
    """Return a dialog that confirms the action in `title`, such as "Install corosync on 3 nodes".

    The dialog shows `text` (one sentence per line), the impact, the details and the commands. `commands` are
    (node, command line) pairs; equal commands are shown once. `can_move` adds a button that moves resources first.
    An impact with a lasting outage comes first, and needs a typed word.
    """
    nodes: dict[str, list[str]] = {}
    for node, command in commands:
        nodes.setdefault(command, []).append(node)
    labels = {command: format_node_names(names, node_count) for command, names in nodes.items()}
    column = min(max(map(len, labels.values()), default=0), 24)

    def render(context: RenderContext) -> list[Row]:
        description = context.text(*filter(str.strip, lines_of(text)))
        outages = [] if impact is None else render_outages(impact, context)
        impact_table = [] if impact is None else render_impact(impact, context)
        run: list[Row] = []
        for command, label in labels.items():
            first = StyledLine(StyledLine(label).pad(column), ("  $ ", "context"))
            for line in lines_of(command) or [""]:
                run += context.text(line, first=first)
                first = StyledLine(" " * first.width)
        return sections(outages, description, impact_table, context.text(*details), run)

    if impact is not None and impact.lasting_outages:
        return OutageDialog(title, render)
    move = {"m": "move resources first"} if can_move else {}
    return Sheet(title, render, n="cancel", **move, y="yes")


def quit_dialog(work: str) -> Sheet:
    """Return the dialog that confirms quitting while `work` is running.

    The dialog's result is "n" to stay in the console, "s" to stop the work, or "r" to keep the work running.
    """

    if_stopped = (
        "If you stop the operation, it ends at the next safe point. A rollout applies to all nodes or to none, and a "
        "rolling restart or reboot ends after the current node."
    )
    if_left = (
        "If you let it run, it continues in this terminal, even if the terminal is lost. Open the console again to "
        "see its progress."
    )
    buttons = {"n": "stay here", "s": "stop it, then quit", "r": "quit, let it run"}
    running = f"Still running: {work}."
    return Sheet(
        "Operation in progress", lambda context: context.text(running) + context.note(if_stopped, if_left), **buttons
    )
