"""The panels beside the editor, its buttons, and the search for a setting."""

from dataclasses import replace
from pathlib import Path

import pytest
from textual import events

from corotui.conf import options
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.semantic_diff import diff_documents
from corotui.console.editor import settings
from corotui.console.editor.edited_conf import read_draft
from corotui.console.editor.lines import changed_lines
from corotui.console.session import Session
from corotui.workflow.state import Step
from tests.support.console_states import CONF
from tests.support.editing import cluster, cursor_line, editing, go_to, panel
from tests.support.mouse import click
from tests.support.open_console import console

pytestmark = pytest.mark.slow

TYPO = CONF.replace(b"to_syslog", b"to_syslg")
TWO_PROBLEMS = TYPO.replace(b"nodeid: 2", b"nodeid: 1")
WITH_TOKEN = CONF.replace(b"sha256\n", b"sha256\n    token: 5000\n")


@pytest.mark.parametrize("size", [(80, 24), (120, 36), (160, 48), (60, 20), (40, 10), (20, 6)])
async def test_text_keeps_its_place_and_size_whatever_is_typed(size: tuple[int, int]) -> None:
    async with editing(TYPO, size, running=CONF, ascii_only=True) as ui:
        region = ui.pane.editor.region
        for key in ("e", "f7", "end", "enter", "t", "down", "tab", "{", "enter", "ctrl+z", "f8", "ctrl+s"):
            await ui.press(key)
            assert ui.pane.editor.region == region, key
            assert ui.text.isascii()
            assert "?" not in "".join(ui.lines[region.y - 1 : region.bottom + 1]).replace("syslog?", "")


async def test_click_and_f8_go_to_the_line_of_each_problem() -> None:
    async with editing(TWO_PROBLEMS) as ui:
        assert "1 will not work" in panel(ui, "Problems")
        await click(ui, "Unknown option")
        assert "to_syslg" in cursor_line(ui)
        await ui.press("f8")
        assert "nodeid: 1" in cursor_line(ui)
        await click(ui, "Unknown option")
        assert "to_syslg" in cursor_line(ui)
        assert ui.pane.is_typing


async def test_mouse_alone_fixes_undoes_comments_and_continues() -> None:
    async with editing(TYPO) as ui:
        await click(ui, "f Rename to to_syslog")
        assert ui.pane.conf.data == CONF
        await click(ui, "e Edit")
        await click(ui, "^z Undo")
        assert ui.pane.conf.data == TYPO
        await click(ui, "F7 Rename to to_syslog")
        await click(ui, "^t comment")
        await click(ui, "^g Save and continue")
        assert ("save_conf", CONF.replace(b"to_syslog", b"# to_syslog")) in ui.workflow.calls


async def test_main_key_while_typing_refuses_errors_and_otherwise_saves() -> None:
    async with editing() as ui:
        await ui.press("e", "ctrl+end", "}", "ctrl+g")
        assert "Fix 1 error before you continue." in ui.words
        assert "save_conf" not in ui.called
        await ui.press("backspace", "#", "ctrl+g")
        assert ("save_conf", CONF + b"#") in ui.workflow.calls


async def test_hint_is_listed_apart_and_is_no_problem() -> None:
    async with editing(CONF.replace(b"    config_version: 1\n", b"")) as ui:
        assert "No problems found. Could be better · 2" in panel(ui, "Problems")
        assert "will not work" not in ui.text


async def test_effect_compares_with_the_running_file_even_after_saving() -> None:
    async with editing(WITH_TOKEN, (120, 36), running=CONF) as ui:
        effect = panel(ui, "Effect")
        assert "running new real token 3650 ms 5650 ms dead node 8.0 s 12.4 s" in effect
        assert "token: unset → 5000" in effect
        assert "needs a reload" in effect
        assert "10 +    token: 5000" in ui.text
        await go_to(ui, "10.77.0.3")
        await ui.press("backspace", "9")
        assert "needs a full cluster stop" in panel(ui, "Effect")
        assert "~        ring0_addr: 10.77.0.9" in ui.text


async def test_new_cluster_shows_all_figures_and_no_running_column() -> None:
    async with editing() as ui:
        assert panel(ui, "Effect") == (
            "Effect real token 3650 ms dead node 8.0 s may fail 1 node quorum 2 of 3 transport knet encrypted yes "
            "link down 2.7 s ring forms ~2 s"
        )


async def test_unparsable_text_dims_the_last_valid_values() -> None:
    async with editing(WITH_TOKEN, (120, 36)) as ui:
        await go_to(ui, "}")
        await ui.press("backspace")
        assert "last valid values real token 5650 ms" in panel(ui, "Effect")
        assert "quorum 2 of 3" in panel(ui, "Effect")
        dim = ui.app.style_context.palette.styles["context"].color
        styles = [segment.style for line in ui.app.frame() for segment in line if "5650 ms" in segment.text]
        assert [style.color for style in styles] == [dim]
        await ui.press("}")
        assert "last valid" not in ui.text


async def test_file_on_one_line_never_shows_default_values() -> None:
    one_line = "totem { version: 2 transport: udpu token: 10000 secauth: off }"
    async with editing(one_line.encode()) as ui:
        assert panel(ui, "Effect") == "Effect Unknown until the text can be parsed."
    async with editing() as ui:
        ui.app.post_message(events.Paste(one_line))
        await ui.settle()
        assert "last valid values real token 3650 ms" in panel(ui, "Effect")


async def test_squeezed_panels_can_be_read_in_full() -> None:
    async with editing(TWO_PROBLEMS) as ui:
        assert "ring forms" not in ui.text
        await click(ui, "dead node")
        assert "encrypted yes" in panel(ui, "Effect")
    async with editing(TWO_PROBLEMS, (60, 40)) as ui:
        await ui.press("f8", "f1")
        for text in ("The unique ID", "Rejected at start.", "corosync ignores this option.", "ring forms"):
            assert text in ui.words


async def test_empty_help_gives_way_to_a_long_problem() -> None:
    async with editing(CONF.replace(b"knet", b"udpu")) as ui:
        assert "To avoid that, use transport: knet. Rejected at start. f Adjust to udpu" in panel(ui, "Problems")


async def test_text_is_drawn_again_after_a_change_of_the_theme_or_of_a_mark() -> None:
    def backgrounds() -> set[object]:
        return {segment.style.bgcolor for line in ui.app.frame() for segment in line if segment.text == "nodelist"}

    async with editing(CONF.replace(b"nodeid: 1", b"nodeid: 2"), (80, 40)) as ui:
        assert "15✗" in ui.text
        await go_to(ui, "nodeid")
        await ui.press("backspace", "1", "escape")
        assert "15✗" not in ui.text
        dark = backgrounds()
        await ui.press("colon", *"theme light", "enter")
        assert backgrounds().isdisjoint(dark)
        assert dark


async def test_arrow_keys_browse_a_readonly_file_with_its_help() -> None:
    async with editing(readonly=True) as ui:
        await ui.press(*["down"] * 5)
        assert "accepts knet, udp" in panel(ui, "transport")


@pytest.mark.parametrize(
    ("new", "signs"), [("abc", {}), ("aXbc", {1: "+"}), ("aXc", {1: "~"}), ("ac", {1: "-"}), ("Xbcd", {0: "~", 3: "+"})]
)
def test_changed_lines_have_a_sign(new: str, signs: dict[int, str]) -> None:
    assert changed_lines(list("abc"), list(new)) == signs


@pytest.mark.parametrize("opener", ["ctrl+p", "colon"])
async def test_search_for_a_setting_selects_its_value_from_another_page(opener: str) -> None:
    async with console(replace(cluster(WITH_TOKEN), step=Step.NETWORK)) as ui:
        await ui.press(opener, *"token", "enter")
        assert ui.pane.editor.selected_text == "5000"
        await ui.press(*"7000")
        assert "token: 7000" in ui.text
        await ui.press("ctrl+p", *"to_logfile", "enter")
        assert "to_logfile: no" in ui.text
        assert ui.pane.editor.selected_text == "no"


async def test_missing_setting_gets_a_line_that_escape_withdraws(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    async with console(replace(cluster(), directory=str(tmp_path))) as ui:
        await ui.press("colon", *"token", "enter")
        assert "token: 3000" in ui.text
        assert "applies 3000 ms" in panel(ui, "token")
        assert read_draft(tmp_path / ".corotui/draft.conf") is None
        await ui.press("escape")
        assert ui.pane.conf.data == CONF
        await ui.press("colon", *"token", "enter")
        page = ui.pane
        await click(ui, "Network")
        assert page.conf.data == CONF
        await ui.press("colon", *"token", "enter", *"5000", "escape")
        assert ui.pane.conf.data == WITH_TOKEN


async def test_readonly_console_shows_the_section_and_the_value_that_applies() -> None:
    async with editing(readonly=True) as ui:
        await ui.press("colon", *"consensus", "enter")
        assert "totem.consensus is not set, so 4380 ms applies." in ui.words
        assert "applies 4380 ms" in panel(ui, "consensus")
        assert (cursor_line(ui), ui.pane.conf.modified, ui.pane.is_typing) == ("totem {", False, False)


async def test_unsaved_cluster_gets_the_line_once_it_is_saved(monkeypatch: pytest.MonkeyPatch) -> None:
    async with editing() as ui:
        with monkeypatch.context() as unsaved:
            unsaved.setattr(Session, "is_saved", False)
            await ui.press("colon", *"token", "enter")
            assert "so 3000 ms applies. Press e to save the cluster and add the line." in ui.words
            assert not ui.pane.conf.modified
        await ui.press("e")
        assert ui.pane.editor.selected_text == "3000"


@pytest.mark.parametrize(
    ("data", "name", "reason"),
    [
        (CONF, "rrp_mode", "ignores this option."),
        (None, "token", "There is no configuration yet."),
        (CONF[:-3], "token", "Fix the syntax of the file first."),
    ],
)
async def test_setting_that_cannot_be_added_is_explained(data: bytes | None, name: str, reason: str) -> None:
    async with editing(data) as ui:
        await ui.press("colon", *name, "enter")
        assert reason in ui.session.screen.message_bar.message
        assert not ui.pane.conf.modified


def test_every_option_can_be_prepared_and_a_prepared_value_changes_nothing() -> None:
    document = parse(CONF)
    for option in options.all_options():
        if option.is_known(DEFAULT_RELEASE) and settings.line_of(document, option) is None:
            prepared = settings.with_prepared_line(document, option, DEFAULT_RELEASE)
            line = settings.line_of(prepared, option)
            assert line is not None, option.key
            assert not line.value or not diff_documents(document, prepared).changes, option.key


async def test_low_page_shows_the_effect_in_the_lines_that_no_problem_needs() -> None:
    async with editing(WITH_TOKEN, (80, 19), running=CONF) as ui:
        await go_to(ui, "token")
        assert "real token 3650 ms 5650 ms" in panel(ui, "Effect")
        await ui.press("x")
        assert "will not work" in panel(ui, "Problems")
        assert "Effect" not in ui.text
