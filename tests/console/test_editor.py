"""The editor of corosync.conf: marks, list, completion, explanation, fixes, saving, and that no typed text is lost."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.conf.check import check
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.version import Version
from corotui.console.editor import option_at, read_draft, suggestion, to_text
from corotui.errors import RefusedError
from corotui.workflow.findings import conf_findings
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states, states
from tests.support.console_states import CONF
from tests.support.open_console import Console, console

TWICE = CONF.replace(b"nodeid: 2", b"nodeid: 1")


def editing(data: bytes | None, directory: Path | None = None) -> AbstractAsyncContextManager[Console]:
    return console(_at(data, directory), (100, 30))


def _at(data: bytes | None, directory: Path | None = None) -> WorkflowState:
    picture = replace(console_states.at(Step.CONFIGURATION), conf=data, chosen_links=(states.link(0).network,))
    return replace(picture, directory=str(directory)) if directory else picture


@pytest.mark.parametrize(
    "data",
    [b"", b"a\n", b"a", b"a\r\nb\r\n", b"\t# \xc3\xa4\n", CONF],
)
async def test_what_the_editor_keeps_it_gives_back_byte_for_byte(data: bytes) -> None:
    async with editing(data) as it:
        pane = it.pane
        assert pane.conf.data == data
        assert not pane.conf.modified


@pytest.mark.parametrize(
    "data", [b"\xff\n", b"a\r\nb\n", b"a\rb", b"a\0b\n", b"\xef\xbb\xbfa\n", "a\u2028b\n".encode()]
)
async def test_what_it_would_change_is_only_shown(data: bytes) -> None:
    assert to_text(data) is None
    async with editing(data) as it:
        assert it.pane.editor.read_only
        assert "an editor would change" in it.words
        await it.press("e", "x", "escape")
        assert it.pane.conf.data == data


async def test_diagnostics_stand_in_the_list_and_at_the_line() -> None:
    async with editing(TWICE) as it:
        rows = [i for i, line in enumerate(TWICE.decode().splitlines(), 1) if line.strip() == "nodeid: 1"]
        assert any(f"✗ {row}" in it.words for row in rows)
        await it.press("f8")
        assert any("✗" in line and "nodeid: 1" in line for line in it.lines)


async def test_typing_changes_the_diagnostics_at_once() -> None:
    async with editing(CONF) as it:
        assert "Nothing is wrong with this text." in it.text
        await it.press("e", "ctrl+end", *"totem {", "enter")
        assert "Nothing is wrong with this text." not in it.text
        await it.press("ctrl+z")
        await it.press("ctrl+z")
        assert it.pane.editor.text == CONF.decode()


async def test_keys_act_in_the_order_in_which_they_were_typed() -> None:
    async with editing(CONF) as it:
        await it.press("e", "ctrl+home")
        first, second, *_ = CONF.decode().splitlines()
        await it.press_at_once("a", "b", "backspace", "down", "end", "c", "d", "left", "delete")
        assert it.pane.editor.text.splitlines()[:2] == [f"a{first}", f"{second}c"]


async def test_the_key_line_of_the_editor_says_how_to_get_out() -> None:
    async with editing(CONF) as it:
        await it.press("e")
        assert "Esc done" in it.lines[-1]
        await it.press("left")
        assert it.step == "configuration"
        await it.press("escape", "left")
        assert it.step == "network"


async def test_keys_and_values_are_completed() -> None:
    async with editing(b"") as it:
        await it.press("e", *"tote", "tab")
        assert it.pane.editor.text == "totem {"
        await it.press("enter", *"crypto_ci", "tab", *"aes12", "tab")
        assert it.pane.editor.text == "totem {\ncrypto_cipher: aes128"


async def test_a_new_line_begins_below_the_one_before() -> None:
    async with editing(b"totem {\n    version: 2\n}\n") as it:
        await it.press("e", "ctrl+home", "down", "end", "enter", *"token: 5000")
        assert it.pane.editor.text == "totem {\n    version: 2\n    token: 5000\n}\n"


def test_suggestions_know_the_section_and_what_is_there_already() -> None:
    document = parse(b"totem {\n token: 1000\n tok\n}\n")
    assert suggestion(document, 3, " tok", DEFAULT_RELEASE).startswith("en_")
    assert suggestion(document, 3, " zzz", DEFAULT_RELEASE) == ""
    assert suggestion(document, 3, "# tok", DEFAULT_RELEASE) == ""


def test_the_option_of_a_line_is_found_by_its_section() -> None:
    document = parse(CONF)
    rows = CONF.decode().splitlines()
    ring = next(i for i, line in enumerate(rows, 1) if "ring0_addr" in line)
    option = option_at(document, ring)
    assert option.section == "nodelist.node"
    assert option_at(document, 1) is None
    assert option_at(document, 10_000) is None


async def test_the_option_under_the_cursor_is_explained() -> None:
    async with console(_at(CONF), (120, 40)) as it:
        await it.press("e", "down", "down", "down", "down", "down")
        assert "a change needs" in it.words


async def test_a_certain_fix_is_done_by_one_key() -> None:
    broken = CONF.replace(b"cluster_name:", b"cluster_nam:")
    found = check(parse(broken))
    assert any(one.fix for one in found)
    async with editing(broken) as it:
        await it.press("home")
        for _ in found:
            if "There is no certain fix" in it.text:
                await it.press("down")
            await it.press("f")
        assert it.pane.editor.text == CONF.decode()


async def test_a_file_that_windows_saved_is_mended_by_one_key_and_can_be_edited_then() -> None:
    async with editing(CONF.decode().encode("utf-16")) as it:
        assert "UTF-16" in it.text
        await it.press("f", "e", "ctrl+end", *"# mine", "ctrl+s")
        assert ("save_conf", CONF + b"# mine") in it.workflow.calls


async def test_saving_says_which_file_the_text_began_with() -> None:
    """Another console may save while somebody types here. It counts as seen once saving was refused for it."""
    async with editing(CONF) as it:
        await it.press("e", "ctrl+end", *"# mine")
        it.workflow.update(conf=TWICE)
        it.workflow.refuse = RefusedError("Somebody else has changed it")
        await it.settle()
        await it.press("ctrl+s")
        assert it.workflow.begun_with == (CONF,)
        assert "Somebody else has changed it" in it.words
        await it.press("ctrl+s")
        assert it.workflow.begun_with == (TWICE,)
        assert it.pane.editor.text.endswith("# mine")


async def test_enter_saves_and_stays_where_there_are_errors() -> None:
    async with editing(CONF) as it:
        await it.press("e", "ctrl+end", *"totem {", "escape", "enter")
        assert "save_conf" in it.did
        assert it.step == "configuration"


async def test_text_that_was_not_saved_is_there_again(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    async with editing(CONF, tmp_path) as it:
        await it.press("e", "ctrl+end", *"# mine")
    async with console(replace(_at(CONF, tmp_path), step=Step.NODES)):
        pass
    assert read_draft(tmp_path / ".corotui/draft.conf") == CONF + b"# mine", (
        "whoever has not seen it does not give it up"
    )
    async with editing(CONF, tmp_path) as it:
        assert it.pane.editor.text.endswith("# mine")
        assert "This is the unsaved text of your last session." in it.words
        await it.press("ctrl+s")
        assert ("save_conf", CONF + b"# mine") in it.workflow.calls
        assert it.step == "configuration"
    assert read_draft(tmp_path / ".corotui/draft.conf") is None


async def test_undo_throws_the_text_of_the_last_session_away_after_asking(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    (tmp_path / ".corotui/draft.conf").write_bytes(CONF + b"# mine")
    async with editing(CONF, tmp_path) as it:
        await it.press("u", "enter")
        assert it.pane.editor.text.endswith("# mine")
        await it.press("u", "y")
        assert it.pane.editor.text == CONF.decode()
        assert "undo_conf" not in it.did
    assert read_draft(tmp_path / ".corotui/draft.conf") is None


async def test_undo_brings_the_file_back_that_a_proposal_replaced() -> None:
    own = CONF.replace(b"config_version: 1", b"config_version: 1\n    token: 5000")
    async with editing(own) as it:
        await it.press("W", "y")
        assert it.pane.editor.text == CONF.decode()
        await it.press("u")
        assert it.pane.editor.text == own.decode()
        assert "save_conf" not in it.did


async def test_text_that_was_typed_without_a_file_can_be_thrown_away() -> None:
    async with editing(None) as it:
        await it.press("e", *"totem", "escape", "u", "y")
        assert it.pane.editor.text == ""
        assert "There is no configuration yet." in it.words


async def test_text_that_was_not_saved_is_kept_where_the_file_is_only_shown(tmp_path: Path) -> None:
    (tmp_path / ".corotui").mkdir()
    (tmp_path / ".corotui/draft.conf").write_bytes(CONF)
    async with editing(b"\xff\n", tmp_path) as it:
        assert it.pane.editor.text == CONF.decode()
        assert "an editor would change" not in it.words
        await it.press("e", "ctrl+end", *"# mine", "ctrl+s")
        assert ("save_conf", CONF + b"# mine") in it.workflow.calls


async def test_another_proposal_does_not_take_what_was_typed() -> None:
    async with editing(CONF) as it:
        await it.press("e", "ctrl+end", *"# mine", "escape")
        await it.become(replace(it.workflow.state, proposed_conf=TWICE))
        assert it.pane.editor.text.endswith("# mine")
        await it.press("W", "y")
        assert it.pane.editor.text == CONF.decode()


async def test_a_proposal_that_was_dropped_is_shown_no_more() -> None:
    async with console(console_states.configured()) as it:
        assert "cluster_name: db" in it.text
        await it.become(replace(it.workflow.state, proposed_conf=None))
        assert "There is no configuration yet." in it.words
        assert "cluster_name: db" not in it.text
        await it.press("e", *"totem", "escape", "ctrl+s")
        assert it.workflow.calls[-1] == ("save_conf", b"totem")


async def test_the_difference_to_the_nodes_is_shown_by_settings() -> None:
    there = CONF.replace(b"config_version: 1", b"config_version: 1\n    token: 5000").decode()
    nodes = tuple(replace(n, facts=states.facts(n.name, corosync="3.1.7", conf=there)) for n in _at(CONF).nodes)
    async with console(replace(_at(CONF), nodes=nodes), (100, 40)) as it:
        await it.press("D")
        assert "totem.token: 5000 → nothing" in it.words
        assert "Where corosync runs, that needs a reload." in it.words


async def test_hostile_bytes_in_a_configuration_are_made_visible() -> None:
    async with editing(b"# \x1b[2Jowned \xe2\x80\xae\n") as it:
        assert "owned" in it.text
        assert not [ch for line in it.lines for ch in line if not ch.isprintable()]


async def test_the_editor_checks_for_the_same_corosync_as_the_findings_do() -> None:
    state = _at(CONF)
    versions = dict(zip([node.name for node in state.nodes], ("3.1.7", "2.4.6", "3.1.7"), strict=True))
    nodes = tuple(replace(n, facts=states.facts(n.name, corosync=versions[n.name])) for n in state.nodes)
    state = replace(state, nodes=nodes)
    findings = conf_findings(CONF, state.facts, state.cluster.install)
    async with console(state, (100, 30)) as it:
        conf = it.pane.conf
        assert conf.release == Version(2, 4, 6)
        assert [f"conf-{found.code}" for found in conf.diagnostics] == [found.code for found in findings]


async def test_an_address_that_a_node_has_got_since_is_no_error_once_it_was_asked() -> None:
    there = _at(CONF)
    bare = replace(there.facts["node2"], interfaces=there.facts["node1"].interfaces)
    nodes = tuple(replace(node, facts=bare) if node.name == "node2" else node for node in there.nodes)
    async with console(replace(there, nodes=nodes), (100, 30)) as it:
        assert "node2 has no address 10.77.0.2." in it.text
        await it.become(there)
        assert "Nothing is wrong with this text." in it.text
