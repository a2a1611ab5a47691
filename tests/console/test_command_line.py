"""The command line and palette: search ranking, key names, and clipboard sequences."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from corotui.console.command_line import EXAMPLE_COMMANDS, all_entries, commands, search
from corotui.console.dialogs.help import HelpDialog
from corotui.console.keys import parse_key
from corotui.console.terminal.clipboard import osc52_sequence
from corotui.engine.requests import ServiceRequest
from corotui.workflow.state import Step
from tests.support import console_states
from tests.support.open_console import console

ENTRIES = all_entries(Mock(console=Mock(state=console_states.lacking(), overview=None)))


@pytest.mark.parametrize(
    ("typed", "text", "kind"),
    [
        ("net", "network", "command"),
        ("light", "theme light", "command"),
        ("thl", "theme light", "command"),
        ("q", "quit", "command"),
        ("Node2", "node2", "node"),
        ("127.0", console_states.LOOPBACK.what, "finding"),
        ("totem.token", "totem.token", "option"),
        ("token", "totem.token", "option"),
        ("tok", "totem.token", "option"),
        ("debug", "logging.debug", "option"),
        ("two_node", "quorum.two_node", "option"),
        ("conf", "configuration", "command"),
        ("quorum", "quorum", "term"),
    ],
)
def test_search_ranks_the_expected_entry_first(typed: str, text: str, kind: str) -> None:
    found = search(ENTRIES, typed)[0]
    assert (found.text, found.kind) == (text, kind)


def test_search_returns_nothing_for_unknown_text_and_everything_for_blank() -> None:
    assert search(ENTRIES, "frobnicate") == []
    assert search(ENTRIES, " ") == ENTRIES


async def test_commands_mentioned_in_help_exist() -> None:
    async with console(console_states.fresh()) as ui:
        text = next(key.help for key in ui.session.screen.global_keys if key.key == "colon")
        existing = commands(ui.session.screen)
    assert [name for name in EXAMPLE_COMMANDS if name in text and name in existing] == list(EXAMPLE_COMMANDS)


async def test_tab_completes_a_command_and_escape_cancels_it() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("colon", *"theme l", "tab", "escape")
        assert "? help" in ui.lines[-1]
        await ui.press("colon", *"theme l", "tab", "enter")
        assert ui.app.style_context.palette.theme.name == "light"


async def test_command_palette_selects_a_finding_and_the_n_key_cycles_through_filter_matches() -> None:
    distinct = [replace(finding, place=finding.node) for finding in console_states.lacking().findings]
    async with console(replace(console_states.lacking(), findings_by_step={Step.PREREQUISITES: distinct})) as ui:
        await ui.press("ctrl+p", *"127.0", "enter")
        assert "f fix on node2" in ui.text
        await ui.press("n")
        assert "No filter" in ui.text
        await ui.press("slash", *"firewall", "enter")
        seen = []
        for key in ("n", "n", "n", "N"):
            await ui.press(key)
            seen.append(ui.text.split("f fix on ")[1][:5])
        assert len(set(seen[:3])) == 3
        assert seen[3] == seen[1]
        await ui.press("ctrl+p", "escape")
        assert ui.step == "prerequisites"


async def test_switch_to_another_workflow_step_does_not_interrupt_typing_a_command() -> None:
    async with console(console_states.rolling()) as ui:
        await ui.press("colon", *"he")
        ui.workflow.go_to(Step.RING)
        await ui.press(*"lp", "enter")
        assert isinstance(ui.app.screen, HelpDialog)
        assert ui.app.screen.heading == "Overview"


@pytest.mark.parametrize(("name", "is_planned"), [("node2", True), ("node", False), ("node22", False), ("", False)])
async def test_stop_command_creates_a_plan_only_if_the_node_name_matches_exactly(name: str, is_planned: bool) -> None:
    async with console(console_states.ring()) as ui:
        await ui.press("colon", *f"stop {name}", "enter")
        requests = [call[1] for call in ui.workflow.calls if call[0] == "plan_request"]
        assert requests == ([ServiceRequest("stop", (name,))] if is_planned else [])
        assert "execute" not in ui.called


async def test_stop_command_is_refused_in_readonly_mode() -> None:
    async with console(console_states.ring(), readonly=True) as ui:
        await ui.press("colon", *"stop node2", "enter")
        assert "plan_request" not in ui.called


@pytest.mark.parametrize(
    ("text", "key"),
    [("?", "question_mark"), ("^s", "ctrl+s"), ("Ctrl+S", "ctrl+s"), ("F8", "f8"), ("D", "D"), ("/", "slash")],
)
def test_parse_key_accepts_common_spellings(text: str, key: str) -> None:
    assert parse_key(text) == key


def test_clipboard_sequence_for_tmux_is_sent_plain_and_wrapped() -> None:
    plain = osc52_sequence("x", {"TERM": "xterm"})
    for environ in ({"TERM": "screen", "TMUX": "1"}, {"TERM": "tmux-256color"}):  # local tmux, and tmux across ssh
        assert osc52_sequence("x", environ) == f"{plain}\x1bPtmux;\x1b{plain}\x1b\\"


def test_clipboard_sequence_for_gnu_screen_is_split_into_chunks() -> None:
    plain = osc52_sequence("x" * 1000, {"TERM": "xterm"})
    for environ in ({"TERM": "screen.xterm-256color"}, {"TERM": "xterm", "STY": "4711.pts-0.host"}):
        pieces = osc52_sequence("x" * 1000, environ).removeprefix("\x1bP").removesuffix("\x1b\\").split("\x1b\\\x1bP")
        assert "".join(pieces) == plain
        assert max(map(len, pieces)) <= 256
