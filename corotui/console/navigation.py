"""The screens of an open cluster: their order, their keys, and the line that lists them."""

from collections.abc import Mapping
from typing import Literal, NamedTuple

from corotui.cluster.suggestions import Screen
from corotui.console.keys import NO_KEY, display_key
from corotui.views.layout import StyledLine
from corotui.workflow.state import FAILOVER_VIEW, Step, WorkflowState

ExtraPane = Literal["ring", "doctor", "incidents", "review", "details", "failover", "logs", "done"]
"""The panes that are shown in place of the workflow's current step."""
OVERVIEW = "overview"
"""The pane of the workflow's last step, in which the cluster is running."""
SETUP = "setup"
DONE = "done"
"""The last page of the set-up."""
SETUP_STEPS = tuple(step for step in Step if step is not Step.RING)


class Tab(NamedTuple):
    """An entry of the navigation line."""

    name: str
    key: str
    """The default key that opens the screen."""


TABS = (
    Tab(OVERVIEW, "1"),
    Tab("ring", "2"),
    Tab("doctor", "3"),
    Tab("incidents", "4"),
    Tab("review", "5"),
    Tab(SETUP, "6"),
    Tab(Step.FENCING, "7"),
)
_COMMANDS = {
    "status": OVERVIEW,
    "doctor": "doctor",
    "why": "incidents",
    "review": "review",
    "fencing status": Step.FENCING,
}
_REFRESHED = ("doctor", "incidents", "review")


def screens_by_command(pane: str, chosen: Mapping[str, str], refresh_key: str) -> dict[str, Screen]:
    """Return the screen that answers the same question as each command. `chosen` has the operator's keys."""
    screens = {}
    for command, name in _COMMANDS.items():
        default = next(tab.key for tab in TABS if tab.name == name)
        key = chosen.get(default, default)
        if key != NO_KEY:
            refresh = display_key(refresh_key, ascii=True) if name == pane and name in _REFRESHED else ""
            screens[command] = Screen(name.capitalize(), display_key(key, ascii=True), refresh)
    return screens


def screen_order(state: WorkflowState) -> tuple[str, ...]:
    """Return the screens in the order in which the left and right keys move through them."""
    tabs = [tab.name for tab in TABS if tab.name not in (SETUP, Step.FENCING)]
    return (*tabs, *(step.value for step in state.setup_steps), DONE)


def screen_of(pane: str) -> str:
    """Return the entry of `screen_order` to which a pane belongs."""
    return {"details": OVERVIEW, FAILOVER_VIEW: "review"}.get(pane, pane)


def render_tabs(
    pane: str, chosen: Mapping[str, str], width: int, *, ascii: bool, has_fencing: bool
) -> list[tuple[str, StyledLine]]:
    """Return the parts of the navigation line, each with the default key that a click presses.

    `chosen` has the operator's keys. A narrow line shows no keys.
    """
    current = SETUP if pane in (*SETUP_STEPS, DONE) and pane != Step.FENCING else screen_of(pane)
    parts: list[tuple[str, StyledLine]] = []
    tabs = [tab for tab in TABS if has_fencing or tab.name != Step.FENCING]
    for has_keys in (True, False):
        parts = []
        for tab in tabs:
            key = chosen.get(tab.key, tab.key)
            shown_key = f"{display_key(key, ascii=ascii)} " if has_keys and key != NO_KEY else ""
            title = tab.name.capitalize()
            if tab.name == current:
                label = StyledLine(("[", "edge"), (f"{shown_key}{title}", "selected"), ("]", "edge"))
            else:
                label = StyledLine(" ", (shown_key, "key"), (title, "context"), " ")
            parts.append((tab.key, label))
        if sum(line.width for _, line in parts) <= width:
            break
    return parts
