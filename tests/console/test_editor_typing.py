"""Typing in the editor: indentation, comments, replacing, completion, and the keys of keys.toml."""

from pathlib import Path

import pytest

from corotui.conf.document import conf_nodes, parse
from corotui.console.keymap.reader import read_keymap
from tests.support.console_states import CONF
from tests.support.editing import cursor_line, editing, go_to, panel, two_link_conf
from tests.support.mouse import click

pytestmark = pytest.mark.slow

SHORT = "totem {\n    version: 2\n\n    token: 5000\n}\n"


async def test_braces_indent_and_unindent() -> None:
    async with editing(b"") as ui:
        await ui.press_at_once("e", *"a {", "enter", *"b {", "enter", *"c: 1", "enter", "}", "enter", "enter", "}")
        assert ui.pane.editor.text == "a {\n    b {\n        c: 1\n    }\n\n}"
        await ui.press("ctrl+z")
        assert cursor_line(ui) == "    "


@pytest.mark.parametrize(("step", "end"), [("\t", "\n"), ("  ", "\r\n")])
async def test_indentation_and_line_ends_follow_the_file(step: str, end: str) -> None:
    async with editing(f"a {{{end}{step}b {{{end}".encode()) as ui:
        await ui.press_at_once("e", "ctrl+home", "down", "end", "enter", *"c: 1", "enter", "}", "shift+up", "ctrl+t")
        assert ui.pane.conf.data.decode().split(end) == ["a {", f"{step}b {{", f"{step}# {step}c: 1", f"{step}# }}", ""]


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        ("tab", "totem {\n        version: 2\n\n        token: 5000\n}\n"),
        ("shift+tab", "totem {\nversion: 2\n\ntoken: 5000\n}\n"),
        ("ctrl+t", "totem {\n    # version: 2\n\n    # token: 5000\n}\n"),
    ],
)
async def test_key_changes_the_selected_lines_in_one_step(key: str, expected: str) -> None:
    async with editing(SHORT.encode()) as ui:
        await ui.press_at_once("e", "ctrl+home", "down", "shift+down", "shift+down", "shift+down", key)
        assert ui.pane.editor.text == expected
        assert ui.pane.editor.selection == ((1, 0), (4, 0))
        await ui.press("ctrl+z")
        assert ui.pane.editor.text == SHORT
        await ui.press("ctrl+y")
        assert ui.pane.editor.text == expected


async def test_comment_key_toggles_the_cursor_line() -> None:
    async with editing() as ui:
        await go_to(ui, "transport")
        await ui.press("ctrl+t")
        assert "# transport: knet" in ui.text
        await ui.press("ctrl+t")
        assert not ui.pane.conf.modified


async def test_replace_changes_one_match_or_all_and_is_undone_in_one_step() -> None:
    async with editing() as ui:
        await ui.press_at_once("ctrl+r", *"10.77.", "enter", *"10.78.", "f3", "enter")
        once = CONF.replace(b"10.77.0.2", b"10.78.0.2")
        assert ui.pane.conf.data == once
        assert "match 2 of 2" in ui.text
        assert "  quorum {" in ui.text, "the view is not moved sideways"
        await click(ui, "Replace all")
        assert ui.pane.conf.data == CONF.replace(b"10.77.", b"10.78.")
        assert "Replaced 2 occurrences." in ui.text
        await ui.press("ctrl+z")
        assert ui.pane.conf.data == once
        await ui.press("ctrl+z")
        assert ui.pane.conf.data == CONF


async def test_replacement_is_plain_text_and_may_contain_the_match() -> None:
    async with editing() as ui:
        await ui.press_at_once("ctrl+r", *"NODE1", "tab", *r"[b]node1\1", "f4")
        assert r"name: [b]node1\1" in ui.pane.editor.text


async def test_readonly_console_refuses_each_edit() -> None:
    async with editing(readonly=True) as ui:
        await ui.press("ctrl+r")
        assert "Replace" not in ui.text
        await click(ui, "cluster_name")
        await ui.press("ctrl+t", "tab", "shift+tab", "}", "enter", "ctrl+n", "ctrl+f", "d", "ctrl+r", "x", "f4")
        assert not ui.pane.conf.modified


async def test_list_opens_below_the_word_and_escape_closes_only_the_list() -> None:
    async with editing() as ui:
        await go_to(ui, "version: 2")
        await ui.press("enter", *"con")
        row = ui.pane.editor.cursor_screen_offset.y
        assert ui.lines[row + 2].index("consensus") == ui.lines[row].index("con ")
        assert "accepts" in panel(ui, "consensus")
        await ui.press("escape")
        assert "consensus" not in ui.text
        assert ui.pane.is_typing


async def test_list_opens_above_the_last_line_and_a_click_inserts_its_entry() -> None:
    async with editing() as ui:
        await go_to(ui, "to_logfile")
        await ui.press("enter", *"syslog_")
        row = ui.pane.editor.cursor_screen_offset.y
        assert "syslog_priority" in ui.lines[row - 2]
        await click(ui, "syslog_priority")
        await click(ui, "emerg   ")
        assert cursor_line(ui) == "    syslog_priority: emerg"
        assert ui.pane.is_typing


async def test_address_list_has_the_unused_addresses_of_the_section_s_node() -> None:
    async with editing() as ui:
        await go_to(ui, "10.77.0.2")
        await ui.press("enter", "r", "tab")
        assert "10.78.0.2  eth1" in ui.text
        assert len(ui.pane.editor.completions) == 1
        await ui.press("tab")
        assert cursor_line(ui) == "        ring1_addr: 10.78.0.2"


async def test_requested_list_replaces_a_wrong_address_with_one_on_the_link_s_network() -> None:
    async with editing(two_link_conf(3).replace(b"10.78.0.2", b"10.9.9.9")) as ui:
        await go_to(ui, "10.9.9.9")
        await ui.press("left", "ctrl+n", "enter")
        assert ui.pane.conf.data == two_link_conf(3)


async def test_new_node_is_completed_with_its_name_id_and_address() -> None:
    async with editing(two_link_conf(2)) as ui:
        await go_to(ui, "10.78.0.2")
        await ui.press_at_once("down", "enter", *"node {", "enter", *"ring1_addr: ")
        assert "10.78.0.3  node3 eth1" in ui.text
        await ui.press("tab", "enter", *"na", "tab")
        assert "node3  has this address" in ui.text
        await ui.press("tab", "enter", *"no", "tab")
        assert "3  next free" in ui.text
        await ui.press("tab", "enter", "r", "tab", "tab", "enter", "}")
        assert cursor_line(ui) == "    }"
        assert conf_nodes(ui.pane.conf.document) == conf_nodes(parse(two_link_conf(3)))


async def test_bindnetaddr_is_completed_with_the_networks() -> None:
    async with editing(b"totem {\n  interface {") as ui:
        await ui.press("e", "ctrl+end", "enter", *"bindn", "tab")
        assert "10.78.0.0  10.78.0.0/24" in ui.text
        await ui.press("tab")
        assert cursor_line(ui) == "    bindnetaddr: 10.77.0.0"


async def test_keys_toml_moves_the_editing_keys(tmp_path: Path) -> None:
    file = tmp_path / "keys.toml"
    file.write_text('editor-comment = "F2"\neditor-indent = "F5"\neditor-continue = "F9"\n', encoding="utf-8")
    async with editing(SHORT.encode(), keymap=read_keymap(file)) as ui:
        await ui.press("e", "ctrl+home", "ctrl+t", "shift+down", "f5", "f2")
        assert ui.pane.editor.text.startswith("    # totem {\n")
    async with editing(keymap=read_keymap(file)) as ui:
        await ui.press("e", "#")
        assert "F9 Save and continue" in ui.text


async def test_moving_the_global_tab_key_leaves_the_editor_s_tab(tmp_path: Path) -> None:
    file = tmp_path / "keys.toml"
    file.write_text('tab = "w"\n', encoding="utf-8")
    async with editing(b"", keymap=read_keymap(file)) as ui:
        await ui.press("e", *"tot", "tab")
        assert ui.pane.editor.text == "totem {"
