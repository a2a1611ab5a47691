"""The corosync.conf editor: diagnostics, completion, explanations, fixes, saving and drafts."""

from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.conf.check import check
from corotui.conf.completion import completions, option_at
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.version import Version
from corotui.console.editor.edited_conf import read_draft, to_text
from corotui.errors import RefusedError
from corotui.workflow.setup.findings import conf_findings
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states, states
from tests.support.console_states import CONF
from tests.support.editing import panel
from tests.support.open_console import Console, console

pytestmark = pytest.mark.slow

TWICE = CONF.replace(b"nodeid: 2", b"nodeid: 1")


def editing(data: bytes | None, directory: Path | None = None) -> AbstractAsyncContextManager[Console]:
    return console(_at(data, directory), (100, 30))


def _at(data: bytes | None, directory: Path | None = None) -> WorkflowState:
    state = replace(console_states.at(Step.CONFIGURATION), conf=data, chosen_links=(states.link(0).network,))
    return replace(state, directory=str(directory)) if directory else state


@pytest.mark.parametrize(
    "data",
    [b"", b"a\n", b"a", b"a\r\nb\r\n", b"\t# \xc3\xa4\n", CONF],
)
async def test_editor_preserves_bytes_of_supported_files(data: bytes) -> None:
    async with editing(data) as ui:
        pane = ui.pane
        assert pane.conf.data == data
        assert not pane.conf.modified


@pytest.mark.parametrize(
    "data", [b"\xff\n", b"a\r\nb\n", b"a\rb", b"a\0b\n", b"\xef\xbb\xbfa\n", "a\u2028b\n".encode()]
)
async def test_file_that_editor_would_alter_is_read_only(data: bytes) -> None:
    assert to_text(data) is None
    async with editing(data) as ui:
        assert ui.pane.editor.read_only
        assert "shown read-only" in panel(ui, "Problems")
        await ui.press("e", "x", "escape")
        assert ui.pane.conf.data == data


async def test_diagnostics_appear_in_list_and_gutter() -> None:
    async with editing(TWICE) as ui:
        rows = [i for i, line in enumerate(TWICE.decode().splitlines(), 1) if line.strip() == "nodeid: 1"]
        assert any(f"✗ {row}" in ui.words for row in rows)
        await ui.press("f8")
        assert any("✗" in line and "nodeid: 1" in line for line in ui.lines)


async def test_typing_updates_diagnostics_immediately() -> None:
    async with editing(CONF) as ui:
        assert not ui.pane.conf.diagnostics
        await ui.press("e", "ctrl+end", *"totem {", "enter")
        assert "✗" in ui.text
        await ui.press("ctrl+z")
        await ui.press("ctrl+z")
        assert ui.pane.editor.text == CONF.decode()


async def test_editor_handles_keys_in_typing_order() -> None:
    async with editing(CONF) as ui:
        await ui.press("e", "ctrl+home")
        first, second, *_ = CONF.decode().splitlines()
        await ui.press_at_once("a", "b", "backspace", "down", "end", "c", "d", "left", "delete")
        assert ui.pane.editor.text.splitlines()[:2] == [f"a{first}", f"{second}c"]


async def test_editor_captures_arrow_keys_until_escape() -> None:
    async with editing(CONF) as ui:
        await ui.press("e")
        assert "Esc Done" in ui.lines[-2]
        await ui.press("left")
        assert ui.step == "configuration"
        await ui.press("escape", "left")
        assert ui.step == "network"


async def test_tab_completes_option_names_and_values() -> None:
    async with editing(b"") as ui:
        await ui.press("e", *"tote", "tab")
        assert ui.pane.editor.text == "totem {"
        await ui.press("enter", *"crypto_ci", "tab", *"aes12", "tab")
        assert ui.pane.editor.text == "totem {\n    crypto_cipher: aes128"


async def test_new_line_keeps_indentation() -> None:
    async with editing(b"totem {\n    version: 2\n}\n") as ui:
        await ui.press("e", "ctrl+home", "down", "end", "enter", *"token: 5000")
        assert ui.pane.editor.text == "totem {\n    version: 2\n    token: 5000\n}\n"


def test_suggestion_skips_existing_options_and_comments() -> None:
    document = parse(b"totem {\n token: 1000\n tok\n}\n")
    assert completions(document, 3, " tok", DEFAULT_RELEASE)[0].text.startswith("token_")
    assert completions(document, 3, " zzz", DEFAULT_RELEASE) == []
    assert completions(document, 3, "# tok", DEFAULT_RELEASE) == []


def test_option_at_resolves_the_section_of_a_line() -> None:
    document = parse(CONF)
    rows = CONF.decode().splitlines()
    ring = next(i for i, line in enumerate(rows, 1) if "ring0_addr" in line)
    option = option_at(document, ring)
    assert option.section == "nodelist.node"
    assert option_at(document, 1) is None
    assert option_at(document, 10_000) is None


async def test_option_under_cursor_is_explained() -> None:
    async with console(_at(CONF), (120, 40)) as ui:
        await ui.press("e", "down", "down", "down", "down", "down")
        assert "a change needs a full cluster stop" in panel(ui, "transport")


async def test_fix_key_applies_the_suggested_fix() -> None:
    broken = CONF.replace(b"cluster_name:", b"cluster_nam:")
    found = check(parse(broken))
    assert any(one.fix for one in found)
    async with editing(broken) as ui:
        await ui.press("home")
        for _ in found:
            if "no automatic fix" in ui.text:
                await ui.press("down")
            await ui.press("f")
        assert ui.pane.editor.text == CONF.decode()


async def test_utf16_file_can_be_fixed_and_then_edited() -> None:
    async with editing(CONF.decode().encode("utf-16")) as ui:
        assert "UTF-16" in ui.text
        await ui.press("f", "e", "ctrl+end", *"# mine", "ctrl+s")
        assert ("save_conf", CONF + b"# mine") in ui.workflow.calls


async def test_save_passes_the_base_version_for_conflict_detection() -> None:
    """Another console can save during editing. After the conflict has been reported once, saving overwrites it."""
    async with editing(CONF) as ui:
        await ui.press("e", "ctrl+end", *"# mine")
        ui.workflow.update(conf=TWICE)
        ui.workflow.refuse = RefusedError("Somebody else has changed it")
        await ui.settle()
        await ui.press("ctrl+s")
        assert ui.workflow.begun_with == (CONF,)
        assert "Somebody else has changed it" in ui.words
        await ui.press("ctrl+s")
        assert ui.workflow.begun_with == (TWICE,)
        assert ui.pane.editor.text.endswith("# mine")


async def test_enter_fixes_an_error_and_does_not_advance_to_the_next_step() -> None:
    async with editing(CONF) as ui:
        await ui.press("e", "ctrl+end", *"totem {", "escape", "enter")
        assert not ui.pane.conf.errors
        assert "save_conf" not in ui.called
        assert ui.step == "configuration"


async def test_unsaved_text_is_restored_in_the_next_session(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    async with editing(CONF, tmp_path) as ui:
        await ui.press("e", "ctrl+end", *"# mine")
    async with console(replace(_at(CONF, tmp_path), step=Step.NODES)):
        pass
    assert read_draft(tmp_path / ".corotui/draft.conf") == CONF + b"# mine", (
        "a session that never opens the editor keeps the draft"
    )
    async with editing(CONF, tmp_path) as ui:
        assert ui.pane.editor.text.endswith("# mine")
        assert "unsaved text" in ui.words
        await ui.press("ctrl+s")
        assert ("save_conf", CONF + b"# mine") in ui.workflow.calls
        assert ui.step == "configuration"
    assert read_draft(tmp_path / ".corotui/draft.conf") is None


async def test_undo_discards_the_draft_after_confirmation(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    (tmp_path / ".corotui/draft.conf").write_bytes(CONF + b"# mine")
    async with editing(CONF, tmp_path) as ui:
        await ui.press("u", "enter")
        assert ui.pane.editor.text.endswith("# mine")
        await ui.press("u", "y")
        assert ui.pane.editor.text == CONF.decode()
        assert "undo_conf" not in ui.called
    assert read_draft(tmp_path / ".corotui/draft.conf") is None


async def test_undo_restores_the_editor_text_after_the_conf_is_regenerated() -> None:
    own = CONF.replace(b"config_version: 1", b"config_version: 1\n    token: 5000")
    async with editing(own) as ui:
        await ui.press("W", "y")
        assert ui.pane.editor.text == CONF.decode()
        await ui.press("u")
        assert ui.pane.editor.text == own.decode()
        assert "save_conf" not in ui.called


async def test_undo_discards_text_when_no_file_exists() -> None:
    async with editing(None) as ui:
        await ui.press("e", *"totem", "escape", "escape", "u", "y")
        assert ui.pane.editor.text == ""
        assert "There is no configuration yet." in panel(ui, "Problems")


async def test_draft_is_editable_even_if_the_file_is_read_only(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    (tmp_path / ".corotui/draft.conf").write_bytes(CONF)
    async with editing(b"\xff\n", tmp_path) as ui:
        assert ui.pane.editor.text == CONF.decode()
        assert "read-only" not in ui.words
        await ui.press("e", "ctrl+end", *"# mine", "ctrl+s")
        assert ("save_conf", CONF + b"# mine") in ui.workflow.calls


async def test_newly_proposed_configuration_does_not_overwrite_unsaved_text() -> None:
    async with editing(CONF) as ui:
        await ui.press("e", "ctrl+end", *"# mine", "escape")
        await ui.become(replace(ui.workflow.state, proposed_conf=TWICE))
        assert ui.pane.editor.text.endswith("# mine")
        await ui.press("W", "y")
        assert ui.pane.editor.text == CONF.decode()


async def test_editor_is_cleared_when_the_proposed_configuration_is_removed() -> None:
    async with console(console_states.configured()) as ui:
        assert "cluster_name: db" in ui.text
        await ui.become(replace(ui.workflow.state, proposed_conf=None))
        assert "There is no configuration yet." in panel(ui, "Problems")
        assert "cluster_name: db" not in ui.text
        await ui.press("e", *"totem", "escape", "escape", "ctrl+s")
        assert ui.workflow.calls[-1] == ("save_conf", b"totem")


async def test_diff_against_nodes_lists_changed_settings() -> None:
    there = CONF.replace(b"config_version: 1", b"config_version: 1\n    token: 5000").decode()
    nodes = tuple(replace(n, facts=states.facts(n.name, corosync="3.1.7", conf=there)) for n in _at(CONF).nodes)
    async with console(replace(_at(CONF), nodes=nodes), (100, 40)) as ui:
        await ui.press("D")
        assert "totem.token: 5000 → unset" in ui.words
        assert "requires a reload" in ui.words


async def test_editor_escapes_control_characters() -> None:
    async with editing(b"# \x1b[2Jowned \xe2\x80\xae\n") as ui:
        assert "owned" in ui.text
        assert not [ch for line in ui.lines for ch in line if not ch.isprintable()]


async def test_editor_diagnostics_and_conf_findings_use_the_same_corosync_release() -> None:
    state = _at(CONF)
    versions = dict(zip([node.name for node in state.nodes], ("3.1.7", "2.4.6", "3.1.7"), strict=True))
    nodes = tuple(replace(n, facts=states.facts(n.name, corosync=versions[n.name])) for n in state.nodes)
    state = replace(state, nodes=nodes)
    findings = conf_findings(CONF, state.facts, state.cluster.install)
    async with console(state, (100, 30)) as ui:
        conf = ui.pane.conf
        assert conf.release == Version(2, 4, 6)
        assert [found.code for found in findings] == ["conf-transport", "conf-multicast"]
        assert [found.code for found in conf.diagnostics] == ["transport"], "one fix resolves both"


async def test_diagnostics_update_when_node_facts_change() -> None:
    there = _at(CONF)
    bare = replace(there.facts["node2"], interfaces=there.facts["node1"].interfaces)
    nodes = tuple(replace(node, facts=bare) if node.name == "node2" else node for node in there.nodes)
    async with console(replace(there, nodes=nodes), (100, 30)) as ui:
        assert any("10.77.0.2" in diagnostic.message for diagnostic in ui.pane.conf.diagnostics)
        await ui.become(there)
        assert not ui.pane.conf.diagnostics
