"""The editor's layout, search, completion list, conversions and external editor."""

from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from pathlib import Path

import pytest
from textual import events

from corotui.conf.document import conf_nodes, option_value
from corotui.workflow.state import Step
from tests.support import console_states, states
from tests.support.console_states import CONF
from tests.support.editing import panel
from tests.support.open_console import Console, console

UDPU = CONF.replace(b"knet", b"udpu")
TWICE = CONF.replace(b"nodeid: 2", b"nodeid: 1")
OLD = "totem {\r version: 2\r interface {\r  ringnumber: 0\r  bindnetaddr: 10.9.9.0\r  mcastaddr: 239.1.1.1\r }\r}\r"


def editing(data: bytes) -> AbstractAsyncContextManager[Console]:
    return console(replace(console_states.at(Step.CONFIGURATION), conf=data, chosen_links=(states.link(0).network,)))


async def test_small_screen_shows_the_selected_problem_with_its_reason() -> None:
    async with editing(TWICE.replace(b"knet", b"knet\n    tokn: 5\n    hld: 100")) as ui:
        assert len(ui.pane.conf.diagnostics) > 2
        for diagnostic in ui.pane.conf.diagnostics:
            assert ui.pane.selected == diagnostic
            assert f"{diagnostic.message} {diagnostic.why}" in panel(ui, "Problems")
            await ui.press("down")


async def test_search_moves_between_matches_without_editing() -> None:
    rows = [row for row, line in enumerate(CONF.splitlines()) if b"nodeid" in line]
    async with editing(CONF) as ui:
        editor = ui.pane.editor
        await ui.press_at_once("slash", *"EID", "enter", "N")
        assert editor.cursor_location[0] == rows[-1]
        await ui.press("n", "e", "f3")
        assert editor.cursor_location[0] == rows[1]
        await ui.press("ctrl+f", "t", "(", "escape")
        assert (editor.cursor_location[0], editor.has_focus, ui.pane.conf.modified) == (rows[1], True, False)


async def test_select_all_and_completion_list() -> None:
    async with editing(CONF) as ui:
        await ui.press("e", "ctrl+a", "t", "tab", "enter", *"tr", "tab")
        assert "udpu" in ui.words
        await ui.press("down", "enter")
        assert ui.pane.editor.text == "totem {\n    transport: udpu"
        assert "unsaved changes" in ui.words


async def test_enter_prompts_before_a_fix_removes_encryption() -> None:
    async with editing(UDPU) as ui:
        await ui.press("enter", "enter")
        assert ui.pane.conf.data == UDPU
        await ui.press("enter", "y")
        assert option_value(ui.pane.conf.document, "totem.transport") == "udpu"
        assert not ui.pane.conf.errors


async def test_enter_opens_the_editor_at_an_error_without_a_fix() -> None:
    async with editing(CONF.replace(b"transport: knet", b"token: soon")) as ui:
        await ui.press("enter")
        assert ui.pane.editor.has_focus
        assert ui.pane.editor.cursor_location[0] + 1 == ui.pane.conf.errors[0].line


async def test_pasted_file_is_converted_with_one_key_and_undone() -> None:
    async with editing(CONF) as ui:
        ui.app.post_message(events.Paste(OLD))
        await ui.settle()
        await ui.press("f")
        assert [node.name for node in conf_nodes(ui.pane.conf.document)] == ["node1", "node2", "node3"]
        await ui.press("u")
        assert ui.pane.editor.text == OLD.replace("\r", "\n")
        await ui.press("u")
        assert ui.pane.conf.data == CONF


async def test_external_editor_never_gets_the_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    data = CONF.replace(b"knet", b"knet\n    key: hush-one\n    # key:hush-two")
    script = f"cp $0 {tmp_path}/seen; printf %s $0 >{tmp_path}/path; sed -i s/aes256/aes128/ $0"
    monkeypatch.setenv("VISUAL", f"sh -c '{script}'")
    monkeypatch.setenv("EDITOR", "false")
    async with editing(data) as ui:
        await ui.press("ctrl+o")
        await ui.until(lambda: ui.pane.conf.modified)
        assert ui.pane.conf.data == data.replace(b"aes256", b"aes128")
    assert b"hush" not in (tmp_path / "seen").read_bytes()
    assert not Path((tmp_path / "path").read_text()).parent.exists()


async def test_failing_external_editor_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    async with editing(CONF) as ui:
        for command in ("no-such-editor", "'", "sh -c 'echo x >$0; exit 1'", "rm", "truncate -s 1G"):
            monkeypatch.setenv("VISUAL", command)
            await ui.press("ctrl+o")
            await ui.until(lambda: ui.session.screen.message_bar.message)
            assert ui.pane.conf.data == CONF
