"""Everything that can be asked for by typing: after `:`, where the best match runs, and in the palette of Ctrl+P."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Protocol

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import parse_past
from corotui.console.panes.base import StepPane, why_not_interrupted
from corotui.console.render.findings import identity
from corotui.console.search import Entry, search
from corotui.console.session import Session
from corotui.console.style import PALETTES
from corotui.workflow.state import STEP_NAMES, Step

if TYPE_CHECKING:
    from corotui.conf.options import Option


class CommandScreen(Protocol):
    """The parts of the main screen that commands use."""

    @property
    def console(self) -> Session:
        """The open cluster."""

    def in_pane(self, step: Step, act: Callable[[StepPane], object]) -> None:
        """Show the pane of a step, then call `act` with that pane."""

    def show_help(self) -> None:
        """Open the help of the current pane."""

    def cycle_log_size(self) -> None:
        """Switch the log to its next size."""

    def use_theme(self, name: str) -> None:
        """Switch to another theme."""


def all_entries(screen: CommandScreen) -> list[Entry]:
    """Returns all entries: commands first, then nodes, findings, options of corosync.conf, and words."""
    from corotui.conf import options
    from corotui.messages.glossary import load_glossary

    console = screen.console
    entries = [Entry(name, "command", run) for name, run in commands(screen).items()]
    entries += [
        Entry(node.name, "node", partial(_select, screen, Step.NODES, node.name))
        for node in console.state.cluster.nodes
    ]
    for step, findings in console.state.findings_by_step.items():
        entries += [
            Entry(each.what, "finding", partial(_select, screen, step, identity(each)))
            for each in findings
            if each.severity is not Severity.OK
        ]
    entries += [
        Entry(option.key, "option", partial(console.say, f"{option.key}: {describe_option(option)}."))
        for option in options.ALL
    ]
    words = load_glossary().items()
    return entries + [Entry(word, "word", partial(console.say, f"{word}: {means}")) for word, means in words]


def _select(screen: CommandScreen, step: Step, about: object) -> None:
    screen.in_pane(step, lambda pane: pane.row_list.select(about))


def run_command(screen: CommandScreen, text: str) -> None:
    """Runs the best match of what was typed, or says that there is none."""
    if text.lower().startswith("at "):
        screen.console.attempt(partial(_look_back, screen, text[3:]))
        return
    found = search(all_entries(screen), text) if text.strip() else []
    if found:
        found[0].run()
    else:
        screen.console.say(f"There is no command {text!r}. → completes; ^p searches; ? lists the keys.")


def describe_option(option: Option) -> str:
    """Returns what an option of corosync.conf is, and which values it takes."""
    unit = f" {option.unit}" if option.unit else ""
    return f"{option.doc.rstrip('.')}; takes {option.describe_values()}{unit}"


def _look_back(screen: CommandScreen, time_text: str) -> None:
    """`:at 03:12`. Raises UsageError for what is no time."""
    from corotui.console.panes.ring import RingPane  # the first frame comes without it

    at = parse_past(time_text, time.time())

    def show(pane: StepPane) -> None:
        if isinstance(pane, RingPane):
            pane.show_at(at)

    screen.in_pane(Step.RING, show)


def _settle(screen: CommandScreen, key: str) -> None:
    """Presses a key for an interrupted rollout, or says that there is none."""
    if reason := why_not_interrupted(screen.console.state):
        screen.console.say(reason)
    else:
        screen.in_pane(Step.ROLLOUT, lambda pane: pane.press(key))


def _plan(console: Session) -> None:
    console.go_to_step(Step.ROLLOUT)
    console.background.start(console.workflow.rollout.plan)


def _allow_changes(console: Session) -> None:
    """Lifts --readonly, after asking."""
    if console.readonly:
        text = "Keys can then change this cluster. What changes a node still asks first, and says what it costs."
        console.confirm("Allow changes", partial(console.set_readonly, False), text=text)
    else:
        console.say("Changes are allowed. :readonly forbids them.")


def commands(screen: CommandScreen) -> Mapping[str, Callable[[], object]]:
    """Returns all commands by their names, in the order in which they are suggested."""
    console = screen.console
    return {
        **{name: partial(console.go_to_step, step) for name, step in STEP_NAMES.items()},
        "allow changes": partial(_allow_changes, console),
        "doctor": console.show_doctor,
        "help": screen.show_help,
        "log": screen.cycle_log_size,
        "look": console.discover,
        "plan": partial(_plan, console),
        "quit": console.request_quit,
        "readonly": partial(console.set_readonly, True),
        "recover": partial(_settle, screen, "enter"),
        "forget": partial(_settle, screen, "F"),
        "restore": partial(screen.in_pane, Step.ROLLOUT, lambda pane: pane.press("b")),
        "save log": console.save_log,
        **{f"theme {name}": partial(screen.use_theme, name) for name in PALETTES},
        "undo": console.undo,
    }
