"""The commands and other entries that the `:` command line and the Ctrl+P palette offer."""

import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Protocol

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_list
from corotui.console.changes import plan_request
from corotui.console.failover import open_failover
from corotui.console.gate import plan_and_confirm
from corotui.console.navigation import OVERVIEW
from corotui.console.panes.base import StepPane, why_not_interrupted
from corotui.console.reboot import open_reboot
from corotui.console.search import Entry, search
from corotui.console.session import Session
from corotui.console.themes import THEME_NAMES
from corotui.engine.requests import ServiceRequest
from corotui.workflow.state import Step
lazy from corotui.conf import options
lazy from corotui.conf.options import Option
lazy from corotui.console import actions
lazy from corotui.console.actions import action_entries
lazy from corotui.console.dialogs.manual import manual_dialog
lazy from corotui.console.panes.configuration import ConfigurationPane
lazy from corotui.console.panes.ring import RingPane
lazy from corotui.logs.messages.glossary import load_glossary
lazy from corotui.logs.past_times import parse_past
lazy from corotui.views.grid import GridItem


class CommandScreen(Protocol):
    """The parts of the main screen that commands use."""

    @property
    def console(self) -> Session:
        """The session of the cluster that is open in the console."""

    def in_pane(self, name: str, act: Callable[[StepPane], object]) -> None:
        """Show a screen, then call `act` with its pane."""

    def show_help(self) -> None:
        """Open the help of the current pane."""

    def cycle_log_size(self) -> None:
        """Switch the activity log to the next size."""

    def use_theme(self, name: str) -> None:
        """Switch to another theme."""

    def choose_theme(self) -> None:
        """Open the list of themes."""


def all_entries(screen: CommandScreen) -> list[Entry]:
    """Return the palette entries in order: commands, nodes, services, findings, options and glossary terms."""
    console = screen.console
    entries = [Entry(name, "command", run) for name, run in commands(screen).items()]
    show_node = console.show_details if console.state.is_formed else partial(_select, screen, Step.NODES)
    entries += [Entry(name, "node", partial(show_node, name)) for name in console.state.node_names]
    rows = console.overview.rows if console.overview else ()
    for row in rows:
        show = console.show_details if row.is_working_device else partial(_select, screen, OVERVIEW)  # may be folded
        entries.append(Entry(row.name, "service", partial(show, GridItem(row.name))))
    for step, findings in console.state.findings_by_step.items():
        entries += [
            Entry(finding.what, "finding", partial(_select, screen, step, finding.key))
            for finding in findings
            if finding.severity is not Severity.OK
        ]
    # Of the options with the same name, the outermost is the common one: logging.debug, not that of a subsystem.
    for option in sorted(options.all_options(), key=lambda option: option.key.count(".")):
        entries.append(Entry(option.key, "option", partial(_go_to_setting, screen, option), option.name))
    words = load_glossary().items()
    return entries + [Entry(word, "term", partial(console.show_message, f"{word}: {means}")) for word, means in words]


def _select(screen: CommandScreen, name: str, about: object) -> None:
    screen.in_pane(name, lambda pane: pane.select(about))


def _go_to_setting(screen: CommandScreen, option: Option) -> None:
    def show(pane: StepPane) -> None:
        if isinstance(pane, ConfigurationPane):
            screen.console.attempt(partial(pane.go_to_setting, option))

    screen.in_pane(Step.CONFIGURATION, show)


def run_command(screen: CommandScreen, text: str) -> None:
    """Run the command that best matches the typed text, or report that no command matches."""
    if text.lower().startswith("at "):
        screen.console.attempt(partial(_show_past, screen, text[3:]))
        return
    command, _, argument = text.strip().partition(" ")
    if command.lower() == "stop":
        _stop_node(screen.console, argument.strip())
        return
    if command.lower() == "reboot":
        open_reboot(screen.console, argument.split())
        return
    if command.lower() == "man":
        _open_manual(screen.console, argument.strip())
        return
    if _run_action(screen.console, command.lower(), argument.split()):
        return
    found = search(all_entries(screen), text) if text.strip() else []
    if found:
        found[0].run()
    else:
        screen.console.show_message(
            f"Unknown command {text!r}. Press ^p to search for a command, or ? to list the keys."
        )


def _open_manual(console: Session, topic: str) -> None:
    console.open_dialog(manual_dialog(topic))


def _run_action(console: Session, command: str, words: Sequence[str]) -> bool:
    """Run a command such as `:standby NODE`, or return False if there is none of that name. Names are not guessed."""
    if command in actions.USAGES:
        console.attempt(lambda: actions.start_action(console, actions.parse_action(command, words)))
    return command in actions.USAGES


def palette_entries(screen: CommandScreen) -> list[Entry]:
    """Return `all_entries` and the everyday actions, which the command line does not match by abbreviation."""
    return [*action_entries(screen.console), *all_entries(screen)]


def _show_past(screen: CommandScreen, time_text: str) -> None:
    """Show the cluster state at a past time, for a command such as `:at 03:12`.

    Raises UsageError if the time is invalid.
    """
    at = parse_past(time_text, time.time())

    def show(pane: StepPane) -> None:
        if isinstance(pane, RingPane):
            pane.show_at(at)

    screen.in_pane("ring", show)


def _stop_node(console: Session, name: str) -> None:
    """Run `:stop NODE`. The name must match exactly, because a fuzzy match could select the wrong node."""
    names = console.state.node_names
    if name not in names:
        console.show_message(f"Use :stop NODE with a node of this cluster: {format_list(names, most=8) or 'none yet'}.")
    elif reason := console.refusal():
        console.refuse(reason, partial(_stop_node, console, name))
    else:
        prepare = partial(plan_request, console, ServiceRequest("stop", (name,)))
        console.background.start(partial(plan_and_confirm, console, prepare))


def _press_recovery_key(screen: CommandScreen, key: str) -> None:
    """Run the Rollout step's recovery action for the given key, or report that no rollout was interrupted."""
    if reason := why_not_interrupted(screen.console.state):
        screen.console.show_message(reason)
    elif screen.console.state.interrupted_reboot is not None and key == "enter":
        open_reboot(screen.console)
    else:
        screen.in_pane(Step.ROLLOUT, lambda pane: pane.press(key))


def _plan(console: Session) -> None:
    console.go_to_step(Step.ROLLOUT)
    console.background.start(console.workflow.rollout.plan)


def _allow_changes(console: Session) -> None:
    """Leave read-only mode after a confirmation."""
    if console.readonly:
        text = "The console will leave read-only mode. Each change to a node still shows its impact and prompts first."
        console.confirm("Allow changes", partial(console.set_readonly, False), text=text)
    else:
        console.show_message("Changes are already allowed. Use :readonly to prevent them.")


def _use_sudo(console: Session) -> None:
    """Turn on sudo for all nodes in cluster.toml, and connect again."""
    if reason := console.refusal():
        console.refuse(reason, partial(_use_sudo, console))
    elif console.attempt(partial(console.workflow.edit.set_login, sudo=True)):
        console.show_message("Set sudo = true for all nodes in cluster.toml.")
        console.discover()


EXAMPLE_COMMANDS = ("doctor", "theme light", "save log")
"""The commands that the help shows as examples."""


def commands(screen: CommandScreen) -> Mapping[str, Callable[[], object]]:
    """Return the commands by name, in the order in which they are suggested."""
    console = screen.console
    return {
        **{step.value: partial(console.go_to_step, step) for step in Step if step is not Step.FENCING},
        "ring": console.show_ring,
        "overview": partial(console.go_to_step, Step.RING),
        "setup": partial(console.go_to_step, Step.NODES),
        "allow changes": partial(_allow_changes, console),
        "doctor": partial(console.show_extra_pane, "doctor"),
        "help": screen.show_help,
        "incidents": partial(console.show_extra_pane, "incidents"),
        "log": screen.cycle_log_size,
        "plan": partial(_plan, console),
        "quit": console.request_quit,
        "readonly": partial(console.set_readonly, True),
        "recover": partial(_press_recovery_key, screen, "enter"),
        "forget": partial(_press_recovery_key, screen, "F"),
        "restore": partial(screen.in_pane, Step.ROLLOUT, lambda pane: pane.press("b")),
        "save log": console.save_log,
        **({} if console.is_saved else {"save cluster": console.offer_to_save}),
        "theme": screen.choose_theme,
        **{f"theme {name}": partial(screen.use_theme, name) for name in THEME_NAMES},
        "refresh": console.discover,
        "review": partial(console.show_extra_pane, "review"),
        "reboot": partial(open_reboot, console),  # late, so that `:re` does not complete to a reboot
        "undo": console.undo,
        "use sudo": partial(_use_sudo, console),
        "why": partial(console.show_extra_pane, "incidents"),  # as on the command line
        "fencing": partial(console.go_to_step, Step.FENCING),
        "failover-test": partial(open_failover, console),
    }
