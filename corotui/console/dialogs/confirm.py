"""Confirmation prompts: before a change, and before quitting while work is running."""

from __future__ import annotations

from collections.abc import Iterable

from corotui.cluster.phrasing import format_node_names
from corotui.cluster.text import lines_of
from corotui.console.dialogs.base import Sheet
from corotui.console.render.layout import (
    RenderContext,
    Row,
    StyledLine,
    sections,
)


def ask_to_confirm(title: str, text: str, commands: Iterable[tuple[str, str]], node_count: int, **more: str) -> Sheet:
    """Asks whether to do what the title says ("Install corosync on 3 nodes").

    `text`: what it means, a sentence per line. `commands`: (node, command line); each is shown once.
    `node_count`: nodes of the cluster. `more`: buttons between no and yes.
    """
    nodes: dict[str, list[str]] = {}
    for node, command in commands:
        nodes.setdefault(command, []).append(node)
    labels = {command: format_node_names(names, node_count) for command, names in nodes.items()}
    column = min(max(map(len, labels.values()), default=0), 24)

    def render(context: RenderContext) -> list[Row]:
        told = context.text(*filter(str.strip, lines_of(text)))
        run: list[Row] = []
        for command, label in labels.items():
            first = StyledLine(StyledLine(label).pad(column), ("  $ ", "context"))
            for line in lines_of(command) or [""]:
                run += context.text(line, first=first)
                first = StyledLine(" " * first.width)
        return sections(told, run)

    return Sheet(title, render, n="not now", **more, y="yes")


def ask_how_to_quit(work: str) -> Sheet:
    """Asks what happens to running work ("rolling out to 3 nodes"); returns n to stay, s to stop, r to let it run."""

    if_stopped = (
        "If you stop it, it ends at its next safe point: a rollout on all nodes or on none, a rolling restart after "
        "this node."
    )
    if_left = (
        "If you let it run, it goes on in this terminal without the screen, also when the terminal is lost. The next "
        "console shows it."
    )
    buttons = {"n": "stay here", "s": "stop it, then quit", "r": "quit, let it run"}
    running = f"Still running: {work}."
    return Sheet(
        "Work is running", lambda context: context.text(running) + context.note(if_stopped, if_left), **buttons
    )
