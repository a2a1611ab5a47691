"""The list of clusters: what it shows before and after the nodes answered, and what its keys choose."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from corotui.cluster.phrasing import format_clock
from corotui.console.clusters import cluster_rows, summary_line
from corotui.console.keymap.actions import CLUSTER_LIST
from corotui.console.keys import Keymap
from corotui.console.render.layout import RenderContext
from corotui.errors import WorkError
from corotui.workflow.clusters import ClusterOverview
from tests.support.open_console import cluster_list
from tests.support.states import NOW


async def test_states_and_keys(here: Path) -> None:
    async with cluster_list(here, (100, 14)) as it:
        await it.until(lambda: "asking" not in it.text)
        assert "2 clusters" in it.text
        assert "1 of them needs you" in it.text
        assert "node1: its disk is full." in it.text
        assert "db   no nodes yet" in it.text
        assert "clusters/web" in it.text  # the end of the path, in the room that the state leaves
        await it.press("down", "enter")
        assert it.opened == here / "web"


@pytest.mark.parametrize("size", [(1, 1), (30, 1), (30, 2), (30, 3), (80, 4), (200, 60)], ids=str)
async def test_the_list_fits_every_size(here: Path, size: tuple[int, int]) -> None:
    async with cluster_list(here, size) as it:
        for key in ("down", "question_mark", "escape", "n", "escape"):
            await it.press(key)
            assert [len(line) for line in it.lines] == [size[0]] * size[1], key


async def test_the_help_says_what_each_key_does_and_a_key_can_be_another_one(here: Path) -> None:
    keymap = Keymap({CLUSTER_LIST: {"question_mark": "f1"}})
    async with cluster_list(here, (80, 24), keymap=keymap) as it:
        await it.press("question_mark")
        assert "[q back]" not in it.text
        assert "F1 help" in it.text
        await it.press("f1")
        assert "a cluster that runs already" in it.text
        await it.press("pagedown")
        assert "corotui status --all" in it.text
        await it.press("escape")
        assert "2 clusters" in it.text


@pytest.mark.parametrize("key", ["colon", "ctrl+p"])
async def test_clusters_and_commands_are_found_by_a_few_letters(here: Path, key: str) -> None:
    async with cluster_list(here) as it:
        await it.press(key, *"web", "enter")
        assert it.opened == here / "web"
        await it.press("q", key, *"filt", "enter")
        await it.press(*"db", "enter")
        assert "web" not in it.text
        await it.press(key, *"quit", "enter")
    assert (it.app.session, it.app.return_value) == (None, 0)


@pytest.mark.parametrize("key", ["n", "a", "p", "t"])
async def test_a_read_only_list_makes_no_cluster_and_says_why(here: Path, key: str) -> None:
    async with cluster_list(here, (80, 24), readonly=True) as it:
        await it.press(key)
        assert "This console is read-only." in it.text
        assert len(it.app.screen_stack) == 1
        assert not it.app.home.practice


def test_a_long_state_leaves_room_for_its_time() -> None:
    error = WorkError("its disk is full, and so is that of all others in the rack", node="node1", changed="")
    (row,) = cluster_rows(
        [Path("db")], {Path("db"): ClusterOverview(Path("db"), "db", NOW, error=error)}, RenderContext(77, NOW)
    )
    assert row.line.plain.endswith(f"…  at {format_clock(NOW)}")


def test_an_answer_from_before_another_cluster_was_open_is_shown_as_old() -> None:
    names = (Path("new"), Path("old"))
    seen = {name: ClusterOverview(name, str(name), NOW - age) for name, age in zip(names, (30, 2 * 3600), strict=True)}
    context = RenderContext(80, NOW)
    new, old = (row.line.plain for row in cluster_rows(names, seen, context))
    assert new.startswith("· new  no nodes yet")
    assert old.startswith("~ old  2 h ago: no nodes yet")
    assert "asking 1" in summary_line(names, seen, context).plain


async def test_the_cursor_is_on_the_cluster_that_was_left_and_a_filter_hides_the_others(here: Path) -> None:
    async with cluster_list(here, (60, 12), selected="web") as it:
        await it.press("slash", "d", "b", "enter")
        assert "web" not in it.text
        await it.press("slash", "escape")
        assert "web" in it.text
        await it.press("slash", "z", "enter")
        assert "Esc shows everything." in it.text
        await it.press("escape")
        assert "web" in it.text
        await it.press("q")
    assert (it.app.session, it.app.return_value) == (None, 0)
    async with cluster_list(here, (60, 12), selected="web") as it:
        await it.press("enter")
        assert it.opened == here / "web"


async def test_another_cluster_shows_nothing_of_the_one_before(here: Path) -> None:
    async with cluster_list(here, (80, 24)) as it:
        await it.press("enter")
        db = it.app.session
        await it.press("l", "d", "question_mark")  # a larger log, the doctor, and the help
        await it.press("escape")
        db.say("A message of db.")
        await it.press("q")
        assert "2 clusters" in it.text
        await it.press("down", "enter")
        assert it.opened == here / "web"
        db.say("Too late.")
        await it.settle()
        assert "web" in it.text
        assert "message of db" not in it.text
        assert "Too late" not in it.text
        assert "Doctor" not in it.text
        await it.press("question_mark")
        assert "── Nodes ─" in it.text
        await it.press("escape", "q", "enter")
        assert it.opened == here / "web"  # the cursor is where it was


async def test_a_cluster_that_is_at_work_ends_the_list_and_works_on(here: Path) -> None:
    done = asyncio.Event()
    async with cluster_list(here, (80, 24)) as it:
        await it.press("enter")
        it.app.session.background.start(done.wait)
        await it.press("q")
        assert it.app.is_running
        assert "let it run" in it.text
        await it.press("r")
    assert it.app.session.background.running
    assert it.app.return_value == 0
    done.set()
    await it.app.session.background.join()


async def test_a_directory_that_cannot_be_read_is_a_sentence_in_the_list(here: Path) -> None:
    (here / "db/cluster.toml").write_text("[cluster]\nname = 7\n")
    async with cluster_list(here, (100, 14)) as it:
        await it.press("enter")
        assert "cluster.toml:2: " in it.text
        await it.press("down", "enter")
        assert it.opened == here / "web"


async def test_without_a_cluster_it_says_what_to_do_and_makes_one(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))  # else it lists, and asks, those of other tests
    async with cluster_list(tmp_path, (80, 16)) as it:
        await it.settle()
        assert "No cluster yet" in it.text
        await it.press("n", "enter")
        assert "needs a name" in it.text
        await it.press(*"~nobody-here/db", "enter")
        assert "~nobody-here is no home directory" in it.text
        await it.press(*["backspace"] * 20)
        await it.press("d", "b", "enter")
        assert it.opened == tmp_path / "db"
    assert (tmp_path / "db/cluster.toml").exists()
