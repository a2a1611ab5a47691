"""keys.toml: action names, default keys, and invalid files."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from textual.keys import Keys

from corotui.console.dialogs.help import HelpDialog
from corotui.console.keymap.actions import ACTIONS, CLUSTER_LIST, SCREENS, key_table
from corotui.console.keymap.reader import MAX_ENTRIES, TABLES, read_keymap
from corotui.console.keys import Keymap, NoticeKind, default_key, display_key, parse_key
from corotui.console.wizard.head import DONE_KEY
from corotui.workflow.state import Step
from tests.support import console_states
from tests.support.code_structure import CHECKOUT
from tests.support.console_scenes import PANES
from tests.support.open_console import cluster_list, console

EDITOR_GUIDE = CHECKOUT / "corotui/guide/editor.md"
KEY_TABLE_ROW = re.compile(r"^\| `(\S+)` \| [^|]+ \| `([a-z-]+)` \|$", re.MULTILINE)


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "keys.toml"


def load(file: Path, text: str) -> Keymap:
    file.write_text(text, encoding="utf-8")
    return read_keymap(file)


def entry(table: str, left: str) -> str:
    heading = f"[{table}]\n" if table else ""
    return f'{heading}"{left}" = "F9"\n'


def runs(keymap: Keymap, screen: str, pressed: str) -> str | None:
    """Return the name of the action that a key runs. As in the console, the screen's own keys come first."""
    own = default_key(pressed, keymap.screen_keys.get(screen, {}))
    shared = default_key(pressed, keymap.global_keys.get(screen, {}))
    names = [action.name for action in ACTIONS.values() if screen in action.screens and action.key == own]
    if screen != CLUSTER_LIST:
        names += [action.name for action in ACTIONS.values() if action.is_global and action.key == shared]
    return next(iter(names), None)


def kinds(keymap: Keymap) -> list[NoticeKind]:
    return [notice.kind for notice in keymap.notices]


@pytest.mark.parametrize("screen", SCREENS)
def test_every_default_key_identifies_its_action(file: Path, screen: str) -> None:
    for action in ACTIONS.values():
        if action.exists_on(screen):
            keymap = load(file, entry(screen, action.key))
            chosen = keymap.screen_keys if screen in action.screens else keymap.global_keys
            assert chosen[screen][action.key] == "f9", action.name
            assert kinds(keymap) == []


@pytest.mark.parametrize(
    ("table", "key", "kind"),
    [("ring", "g", NoticeKind.IGNORED), ("", "8", NoticeKind.IGNORED), ("install", "m", NoticeKind.INVALID_FILE)],
)
def test_entry_of_the_old_layout_is_reported(file: Path, table: str, key: str, kind: NoticeKind) -> None:
    keymap = load(file, entry(table, key))
    assert kinds(keymap) == [kind]
    assert [screen for screen in SCREENS if runs(keymap, screen, "f9")] == []


def test_every_action_name_binds_the_action_on_all_screens_that_offer_it(file: Path) -> None:
    for name, action in ACTIONS.items():
        keymap = load(file, entry("", name))
        assert kinds(keymap) == []
        for screen in SCREENS:
            assert runs(keymap, screen, "f9") == (name if action.exists_on(screen) else None)
            assert runs(keymap, screen, action.key) != name


def test_action_names_differ_from_key_names_and_table_names() -> None:
    assert not ACTIONS.keys() & {*TABLES, *(key.value for key in Keys), *(action.key for action in ACTIONS.values())}


def test_entry_in_a_screen_table_overrides_a_top_level_entry(file: Path) -> None:
    keymap = load(file, 'r = "F5"\n[ring]\nrefresh = "F6"\n')
    assert [runs(keymap, "nodes", "f5"), runs(keymap, "ring", "f5")] == ["refresh", None]
    assert runs(keymap, "ring", "f6") == "refresh"
    assert kinds(keymap) == []


@pytest.mark.parametrize("left", ["help", '"?"'])
def test_user_binding_takes_precedence_over_the_default_key_of_a_disruptive_action(file: Path, left: str) -> None:
    keymap = load(file, f'{left} = "X"')
    assert runs(keymap, "nodes", "X") == "help"
    assert kinds(keymap) == [NoticeKind.CONFLICT]
    assert kinds(load(file, f'{left} = "X"\nremove-dead-node = "none"')) == []


@pytest.mark.parametrize("left", ["l", "resize-log"])
def test_top_level_entry_takes_the_key_of_a_screen_and_reports_it(file: Path, left: str) -> None:
    keymap = load(file, f'{left} = "e"')
    assert [runs(keymap, "nodes", "e"), runs(keymap, "ring", "e")] == ["resize-log", "resize-log"]
    assert set(kinds(keymap)) == {NoticeKind.CONFLICT}


def test_editor_key_does_not_conflict_with_a_global_key(file: Path) -> None:
    keymap = load(file, 'q = "^q"')
    assert keymap.global_keys["configuration"] == {"q": "ctrl+q"}
    assert kinds(keymap) == []


def test_byte_order_mark_and_symbolic_link_are_accepted(file: Path) -> None:
    load(file, '\ufeffhelp = "F1"\r\n')
    link = file.with_name("link.toml")
    link.symlink_to(file)
    assert runs(read_keymap(link), "nodes", "f1") == "help"


@pytest.mark.parametrize("text", ['help\xa0= "F1"', 'help = "F1\xa0"', '"help\xa0" = "F1"'])
def test_no_break_space_in_the_keymap_is_reported(file: Path, text: str) -> None:
    keymap = load(file, text)
    assert "no-break space" in keymap.start_message
    assert runs(keymap, "nodes", "question_mark") == "help"


def test_unknown_action_name_is_reported_and_other_entries_still_apply(file: Path) -> None:
    keymap = load(file, 'docter = "F2"\nhelp = "F1"')
    assert kinds(keymap) == [NoticeKind.IGNORED]
    assert runs(keymap, "nodes", "f1") == "help"


INVALID = {
    "syntax": "x = ",
    "number": "x = 1",
    "unknown table": '[moon]\nx = "D"',
    "nested table": '[nodes.x]\ny = "D"',
    "repeated key": 'a = "D"\nb = "D"',
    "deep": "x = " + "[" * 5000 + "]" * 5000,
    "large": "#" * (2 << 20),
    "many entries": "".join(f'a{number} = "b{number}"\n' for number in range(MAX_ENTRIES + 1)),
}


@pytest.mark.parametrize("name", INVALID)
def test_invalid_keymap_file_is_reported_and_changes_no_binding(file: Path, name: str) -> None:
    keymap = load(file, INVALID[name])
    assert keymap == Keymap(notices=keymap.notices)
    assert kinds(keymap) == [NoticeKind.INVALID_FILE]
    assert str(file) in keymap.start_message


def test_guide_lists_every_action_with_its_key_and_its_example_loads_without_notices(file: Path) -> None:
    guide = (CHECKOUT / "corotui/guide/screens.md").read_text(encoding="utf-8")
    rows = re.findall(KEY_TABLE_ROW, guide + EDITOR_GUIDE.read_text(encoding="utf-8"))
    assert {(name, parse_key(key)) for key, name in rows} == {(name, action.key) for name, action in ACTIONS.items()}
    example = guide.partition("```toml\n")[2].partition("```")[0]
    keymap = load(file, example)
    assert runs(keymap, "nodes", "f1") == "help"
    assert kinds(keymap) == []


@pytest.mark.parametrize("screen", SCREENS)
def test_guide_section_of_each_screen_lists_its_keys(screen: str) -> None:
    guide = (CHECKOUT / "corotui/guide/screens.md").read_text(encoding="utf-8")
    shared = {"ring": ("Overview", "Ring", "Doctor", "Incidents"), "software": ("Prerequisites", "Software")}
    titles = shared.get(screen, (screen.capitalize(),))
    sections = [guide.partition(f"\n## {title}\n")[2].partition("\n## ")[0] for title in titles]
    if screen == "configuration":
        sections.append(EDITOR_GUIDE.read_text(encoding="utf-8"))
    listed = {name for section in sections for _, name in KEY_TABLE_ROW.findall(section)}
    assert {name for name, action in ACTIONS.items() if screen in action.screens and not action.is_global} <= listed


@pytest.mark.slow
async def test_every_key_of_every_pane_has_an_action_name() -> None:
    async with console(PANES[0].state) as ui:
        for scene in PANES:
            if scene.is_passive:
                await ui.show(scene)
                table = key_table(ui.pane.step)
                named = {action.key for action in ACTIONS.values() if table in action.screens} | {"escape"}
                assert {key.key for key in ui.pane.key_bindings(ui.workflow.state)} <= named, scene.name
        assert ui.session.screen.global_actions.keys() - {DONE_KEY} == {
            action.key for action in ACTIONS.values() if action.is_global
        }


async def test_remapping_d_and_r_moves_the_doctor_and_refresh_actions_to_the_new_keys(file: Path) -> None:
    keymap = load(file, '[nodes]\nd = "F3"\no = "F6"\n[ring]\nr = "F4"\n')
    async with console(replace(console_states.ring(), step=Step.NODES), keymap=keymap) as ui:
        await ui.become(replace(ui.workflow.state, busy="connecting"))
        await ui.become(replace(ui.workflow.state, busy=""))
        assert keymap.start_message in ui.words
        await ui.press("question_mark")
        assert 'o = "F6" is ignored' in ui.words
        await ui.press("escape", "d")
        assert "keys.toml" not in ui.text
        assert ui.pane.heading != "Doctor"
        await ui.press("f3")
        assert ui.pane.heading == "Doctor"
        await ui.press("2")
        before = len(ui.called)
        await ui.press("f4")
        await ui.session.background.join()
        assert ui.called[before] == "discover"
        assert len(ui.app.screen_stack) == 1


async def test_cluster_list_shows_keymap_notices_at_startup(file: Path, here: Path) -> None:
    keymap = load(file, '[nodes]\no = "F3"\n')
    assert keymap.start_message
    async with cluster_list(here, keymap=keymap) as ui:
        assert keymap.start_message in ui.words


@pytest.mark.parametrize("step", Step)
@pytest.mark.slow
async def test_help_shows_all_keys_without_scrolling_at_80x24(step: Step) -> None:
    async with console(replace(console_states.ring(), step=step)) as ui:
        await ui.press("question_mark")
        assert isinstance(ui.app.screen, HelpDialog)
        for key in (*ui.pane.key_bindings(ui.workflow.state), *ui.session.screen.global_keys):
            shown = re.escape(display_key(key.key, ascii=False))
            assert re.search(rf"(^│ |  ){shown} ", ui.text, re.MULTILINE), key.label
