"""Everything that can be asked for by typing: after `:`, where the best match runs, and in the palette of Ctrl+P."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import parse_past
from corotui.console.panes.base import StepPane, why_not_interrupted
from corotui.console.render.findings import identity
from corotui.console.style import PALETTES
from corotui.workflow.state import STEP_NAMES, Step

if TYPE_CHECKING:
    from corotui.conf.options import Option
    from corotui.console.session import Session


_MAX_ABBREVIATED = 40  # characters of a text that is also found by some of its letters


@dataclass(frozen=True, slots=True)
class Entry:
    """Something that can be done or looked at."""

    text: str
    """What is searched and shown: a command, a node, an option, what a finding says."""
    kind: str
    """ "command", "node", "finding", "option" or "word"; "cluster" in the list of clusters."""
    run: Callable[[], object]
    """Does it."""


def all_entries(console: Session) -> list[Entry]:
    """Returns all entries: commands first, then nodes, findings, options of corosync.conf, and words."""
    from corotui.conf import options
    from corotui.messages.glossary import load_glossary

    entries = [Entry(name, "command", run) for name, run in commands(console).items()]
    entries += [
        Entry(node.name, "node", partial(_select, console, Step.NODES, node.name))
        for node in console.state.cluster.nodes
    ]
    for step, findings in console.state.findings_by_step.items():
        entries += [
            Entry(each.what, "finding", partial(_select, console, step, identity(each)))
            for each in findings
            if each.severity is not Severity.OK
        ]
    entries += [
        Entry(option.key, "option", partial(console.say, f"{option.key}: {describe_option(option)}."))
        for option in options.ALL
    ]
    words = load_glossary().items()
    return entries + [Entry(word, "word", partial(console.say, f"{word}: {means}")) for word, means in words]


def _select(console: Session, step: Step, about: object) -> None:
    console.in_pane(step, lambda pane: pane.row_list.select(about))


def search(entries: Sequence[Entry], typed: str) -> list[Entry]:
    """Returns the entries that match, the best first: same text, its beginning, a word's, any part, some letters."""
    wanted = " ".join(typed.split()).casefold()
    ranked = [(rank, number) for number, entry in enumerate(entries) if (rank := _rank(entry.text, wanted)) is not None]
    return [entries[number] for _, number in sorted(ranked)]


def _rank(text: str, wanted: str) -> int | None:
    text = text.casefold()
    if text == wanted:
        return 0
    place = text.find(wanted)
    if place >= 0:
        return 1 if place == 0 else 2 if not text[place - 1].isalnum() else 3
    letters = iter(text)
    return 4 if len(text) <= _MAX_ABBREVIATED and all(letter in letters for letter in wanted) else None


def run_command(console: Session, text: str) -> None:
    """Runs the best match of what was typed, or says that there is none."""
    if text.lower().startswith("at "):
        console.attempt(partial(_look_back, console, text[3:]))
        return
    found = search(all_entries(console), text) if text.strip() else []
    if found:
        found[0].run()
    else:
        console.say(f"There is no command {text!r}. → completes; ^p searches; ? lists the keys.")


def describe_option(option: Option) -> str:
    """Returns what an option of corosync.conf is, and which values it takes."""
    return f"{option.doc.rstrip('.')}; takes {option.describe_values()}{f' {option.unit}' if option.unit else ''}"


def _look_back(console: Session, time_text: str) -> None:
    """`:at 03:12`. Raises UsageError for what is no time."""
    from corotui.console.panes.ring import RingPane  # the first frame comes without it

    at = parse_past(time_text, time.time())

    def show(pane: StepPane) -> None:
        if isinstance(pane, RingPane):
            pane.show_at(at)

    console.in_pane(Step.RING, show)


def _settle(console: Session, key: str) -> None:
    """Presses a key for an interrupted rollout, or says that there is none."""
    if reason := why_not_interrupted(console.state):
        console.say(reason)
    else:
        console.in_pane(Step.ROLLOUT, lambda pane: pane.press(key))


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


def commands(console: Session) -> Mapping[str, Callable[[], object]]:
    """Returns all commands by their names, in the order in which they are suggested."""
    return {
        **{name: partial(console.go_to_step, step) for name, step in STEP_NAMES.items()},
        "allow changes": partial(_allow_changes, console),
        "doctor": console.screen.show_doctor,
        "help": console.screen.show_help,
        "log": console.screen.cycle_log_size,
        "look": console.discover,
        "plan": partial(_plan, console),
        "quit": console.request_quit,
        "readonly": partial(console.set_readonly, True),
        "recover": partial(_settle, console, "enter"),
        "forget": partial(_settle, console, "F"),
        "restore": partial(console.in_pane, Step.ROLLOUT, lambda pane: pane.press("b")),
        "save log": console.save_log,
        **{f"theme {name}": partial(console.app.use_theme, name) for name in PALETTES},
        "undo": console.undo,
    }
