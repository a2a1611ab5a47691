"""What can be typed: found by a few letters, the best match first; keys that the operator has chosen."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from corotui.console.command_line import all_entries, commands, search
from corotui.console.keys import parse_key
from corotui.console.terminal.clipboard import osc52_sequence
from corotui.workflow.state import Step
from tests.support import console_states
from tests.support.open_console import console

ENTRIES = all_entries(Mock(console=Mock(state=console_states.lacking())))


@pytest.mark.parametrize(
    ("typed", "text", "kind"),
    [
        ("net", "network", "command"),
        ("light", "theme light", "command"),
        ("thl", "theme light", "command"),
        ("q", "quit", "command"),
        ("Node2", "node2", "node"),
        ("127.0", "node2's name means 127.0.1.1 there.", "finding"),
        ("totem.token", "totem.token", "option"),
        ("quorum", "quorum", "word"),
    ],
)
def test_a_few_letters_find_it(typed: str, text: str, kind: str) -> None:
    found = search(ENTRIES, typed)[0]
    assert (found.text, found.kind) == (text, kind)


def test_what_nothing_is_called_finds_nothing() -> None:
    assert search(ENTRIES, "frobnicate") == []
    assert search(ENTRIES, " ") == ENTRIES


async def test_the_help_names_commands_that_there_are() -> None:
    """`:save` saved the log, not the text in the editor."""
    async with console(console_states.fresh()) as it:
        text = next(key.help for key in it.session.screen.global_keys if key.key == "colon")
    names = text.removeprefix("type a command: a step's name, ").removesuffix(" …").split(", ")
    assert set(names) <= set(commands(it.session.screen))


async def test_tab_completes_a_command_and_escape_leaves_it() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("colon", *"theme l", "tab", "escape")
        assert ": commands" in it.lines[-1]
        await it.press("colon", *"theme l", "tab", "enter")
        assert it.app.style_context.palette.theme.name == "light"


async def test_the_palette_goes_to_a_finding_and_a_filter_to_the_next_match() -> None:
    async with console(console_states.lacking()) as it:
        await it.press("ctrl+p", *"127.0", "enter")
        assert "f fix on node2" in it.text
        await it.press("n")
        assert "/ comes first" in it.text
        await it.press("slash", *"firewall", "enter")
        seen = []
        for key in ("n", "n", "n", "N"):
            await it.press(key)
            seen.append(it.text.split("f fix on ")[1][:5])
        assert len(set(seen[:3])) == 3
        assert seen[3] == seen[1]
        await it.press("ctrl+p", "escape")
        assert it.step == "software"


async def test_what_is_typed_stays_a_command_when_work_ends_and_leads_to_the_next_step() -> None:
    async with console(console_states.rolling()) as it:
        await it.press("colon", *"he")
        it.workflow.go_to(Step.RING)
        await it.press(*"lp", "enter")
        assert "Which nodes see each other" in it.words


@pytest.mark.parametrize(
    ("text", "key"),
    [("?", "question_mark"), ("^s", "ctrl+s"), ("Ctrl+S", "ctrl+s"), ("F8", "f8"), ("D", "D"), ("/", "slash")],
)
def test_keys_are_written_as_people_do(text: str, key: str) -> None:
    assert parse_key(text) == key


def test_tmux_gets_a_copy_for_itself_and_one_to_pass_on() -> None:
    plain = osc52_sequence("x", {"TERM": "xterm"})
    for environ in ({"TERM": "screen", "TMUX": "1"}, {"TERM": "tmux-256color"}):  # here, and at the other end of ssh
        assert osc52_sequence("x", environ) == f"{plain}\x1bPtmux;\x1b{plain}\x1b\\"


def test_gnu_screen_gets_a_long_copy_in_pieces() -> None:
    plain = osc52_sequence("x" * 1000, {"TERM": "xterm"})
    for environ in ({"TERM": "screen.xterm-256color"}, {"TERM": "xterm", "STY": "4711.pts-0.host"}):
        pieces = osc52_sequence("x" * 1000, environ).removeprefix("\x1bP").removesuffix("\x1b\\").split("\x1b\\\x1bP")
        assert "".join(pieces) == plain
        assert max(map(len, pieces)) <= 256
