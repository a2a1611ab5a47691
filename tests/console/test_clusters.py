"""The cluster list: its contents before and after polling, and its keys."""

import asyncio
from pathlib import Path

import pytest

from corotui.cluster.phrasing import format_clock
from corotui.console.keymap.actions import CLUSTER_LIST
from corotui.console.keys import Keymap
from corotui.console.session import Session
from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.views.clusters import cluster_rows, summary_line
from corotui.views.layout import RenderContext
from corotui.workflow.clusters import ClusterOverview
from tests.support.console_states import ring
from tests.support.open_console import cluster_list
from tests.support.states import NOW

pytestmark = pytest.mark.slow


async def test_cluster_list_shows_status_and_enter_opens_the_cluster(here: Path) -> None:
    async with cluster_list(here, (100, 14)) as ui:
        await ui.until(lambda: "checking" not in ui.text)
        assert "2 clusters" in ui.text
        assert "1 needs attention" in ui.text
        assert "node1: its disk is full." in ui.text
        assert f"▌· db       {ui.app.home.seen[here / 'db'].summary}" in ui.text
        assert "clusters/web" in ui.text  # the path is truncated to the space beside the status
        await ui.press("down", "enter")
        assert ui.opened == here / "web"


@pytest.mark.parametrize("size", [(1, 1), (30, 1), (30, 2), (30, 3), (80, 4), (200, 60)], ids=str)
async def test_cluster_list_fits_every_terminal_size(here: Path, size: tuple[int, int]) -> None:
    async with cluster_list(here, size) as ui:
        for key in ("down", "question_mark", "escape", "n", "escape"):
            await ui.press(key)
            assert [len(line) for line in ui.lines] == [size[0]] * size[1], key


async def test_help_of_the_cluster_list_opens_with_a_remapped_key(here: Path) -> None:
    keymap = Keymap({CLUSTER_LIST: {"question_mark": "f1"}})
    async with cluster_list(here, (80, 24), keymap=keymap) as ui:
        await ui.press("question_mark")
        assert "[q Back]" not in ui.text
        assert "F1 help" in ui.text
        await ui.press("f1")
        assert "adopt a running cluster" in ui.text
        await ui.press("pagedown")
        assert "corotui status --all" in ui.text
        await ui.press("escape")
        assert "2 clusters" in ui.text


@pytest.mark.parametrize("key", ["colon", "ctrl+p"])
async def test_palette_finds_clusters_and_commands(here: Path, key: str) -> None:
    async with cluster_list(here) as ui:
        await ui.press(key, *"web", "enter")
        assert ui.opened == here / "web"
        await ui.press("q", key, *"filt", "enter")
        await ui.press(*"db", "enter")
        assert "web" not in ui.text
        await ui.press(key, *"quit", "enter")
    assert (ui.app.session, ui.app.return_value) == (None, 0)


@pytest.mark.parametrize("key", ["n", "a", "p", "t"])
async def test_readonly_list_refuses_to_create_clusters(here: Path, key: str) -> None:
    async with cluster_list(here, (80, 24), readonly=True) as ui:
        await ui.press(key)
        assert "This console is read-only." in ui.text
        assert len(ui.app.screen_stack) == 1
        assert not ui.app.home.practice


def test_long_status_is_truncated_but_keeps_its_timestamp() -> None:
    error = WorkError("its disk is full, and so is that of all others in the rack", node="node1", changed="")
    seen = {Path("db"): ClusterOverview(Path("db"), "db", NOW, error=error)}
    _, row = cluster_rows(list(seen), seen, RenderContext(77, NOW))
    assert row.line.plain.endswith(f"…  {format_clock(NOW)}")


def test_old_status_is_shown_with_its_age() -> None:
    names = (Path("new"), Path("old"))
    seen = {name: ClusterOverview(name, str(name), NOW - age) for name, age in zip(names, (30, 2 * 3600), strict=True)}
    context = RenderContext(80, NOW)
    _, new, old = (row.line.plain for row in cluster_rows(names, seen, context))
    assert new.startswith(f"· new      {seen[names[0]].summary}")
    assert old.startswith(f"~ old      2 h ago: {seen[names[1]].summary}")
    assert "checking 1" in summary_line(names, seen, context).plain


async def test_cluster_list_can_be_filtered_and_opens_with_the_given_cluster_selected(here: Path) -> None:
    async with cluster_list(here, (60, 12), selected="web") as ui:
        await ui.press("slash", "d", "b", "enter")
        assert "web" not in ui.text
        await ui.press("slash", "escape")
        assert "web" in ui.text
        await ui.press("slash", "z", "enter")
        assert "No item matches" in ui.text
        await ui.press("escape")
        assert "web" in ui.text
        await ui.press("q")
    assert (ui.app.session, ui.app.return_value) == (None, 0)
    async with cluster_list(here, (60, 12), selected="web") as ui:
        await ui.press("enter")
        assert ui.opened == here / "web"


async def test_opened_cluster_shows_no_state_of_the_previous_one(here: Path) -> None:
    async with cluster_list(here, (80, 24)) as ui:
        await ui.press("enter")
        db = ui.app.session
        await ui.press("l", "d", "question_mark")  # a larger log, the doctor, and the help
        await ui.press("escape")
        await ui.until(lambda: not db.state.busy)
        db.show_message("A message of db.")
        await ui.press("q")
        assert "2 clusters" in ui.text
        await ui.press("down", "enter")
        assert ui.opened == here / "web"
        db.show_message("Too late.")
        await ui.settle()
        assert "web" in ui.text
        assert "message of db" not in ui.text
        assert "Too late" not in ui.text
        assert ui.pane.heading != "Doctor"
        await ui.press("question_mark")
        assert "╭─ Nodes ─" in ui.text
        await ui.press("escape", "q", "enter")
        assert ui.opened == here / "web"  # the cursor has not moved


async def test_user_can_quit_and_leave_a_background_task_running(here: Path) -> None:
    done = asyncio.Event()
    async with cluster_list(here, (80, 24)) as ui:
        await ui.press("enter")
        ui.app.session.background.start(done.wait)
        await ui.press("q")
        assert ui.app.is_running
        assert "let it run" in ui.text
        await ui.press("r")
    assert ui.app.session.background.running
    assert ui.app.return_value == 0
    done.set()
    await ui.app.session.background.join()


async def test_invalid_cluster_toml_is_reported_in_the_list(here: Path) -> None:
    (here / "db/cluster.toml").write_text("[cluster]\nname = 7\n")
    async with cluster_list(here, (100, 14)) as ui:
        await ui.press("enter")
        assert "cluster.toml:2: " in ui.text
        await ui.press("down", "enter")
        assert ui.opened == here / "web"


async def test_empty_cluster_list_rejects_invalid_paths_and_creates_a_cluster_at_a_valid_one(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))  # hide the clusters of other tests
    connected = []
    monkeypatch.setattr(Session, "discover", lambda session: connected.append(session))
    async with cluster_list(tmp_path, (80, 16)) as ui:
        await ui.settle()
        assert "No clusters yet" in ui.text
        await ui.press("n", "enter")
        assert ui.app.screen.problem
        await ui.press(*"~nobody-here/db", "enter")
        assert "~nobody-here" in ui.app.screen.problem
        await ui.press(*["backspace"] * 20)
        await ui.press("d", "b", "enter")
        assert ui.app.screen.form.fields.focused_label == "machines"
        assert not (tmp_path / "db").exists()
        await ui.press(*"n[1-2]", "tab", *"admin", "enter")
        await ui.until(lambda: connected)
        assert ui.opened == tmp_path / "db"
        assert ui.pane.form.fields.values["machines"] == "n[1-2]"
    nodes = Directory.open(tmp_path / "db").read_cluster().nodes
    assert [(node.host, node.ssh.user, node.ssh.sudo) for node in nodes] == [
        ("n1", "admin", True),
        ("n2", "admin", True),
    ]


@pytest.mark.parametrize("has_mouse", [False, True])
async def test_first_screen_says_what_corotui_is_for_and_leads_to_a_running_cluster(tmp_path, monkeypatch, has_mouse):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    async with cluster_list(tmp_path, (80, 24)) as ui:
        await ui.settle()
        assert "Take the tour" in ui.text
        if has_mouse:
            await ui.click("Corosync cluster")
            assert len(ui.app.screen_stack) == 1
            await ui.click("Adopt a running cluster")
        else:
            await ui.press("down", "enter")
        assert "through any of its nodes" in ui.text


@pytest.mark.parametrize("size", [(80, 24), (160, 16)], ids=["below", "beside"])
async def test_details_show_the_ring_of_the_selected_cluster(here: Path, size: tuple[int, int]) -> None:
    async with cluster_list(here, size) as ui:
        await ui.until(lambda: "checking" not in ui.text)
        ui.app.home.seen[here / "web"] = ClusterOverview(here / "web", "[b]web", NOW, ring(healthy=False).ring)
        assert "votes" not in ui.text
        await ui.press("down")
        assert "▌✗ [b]web" in ui.text
        assert "╭─ [b]web ─" in ui.text
        assert "2 of 3, 2 needed" in ui.text


async def test_cluster_is_selected_and_opened_with_the_mouse(here: Path) -> None:
    async with cluster_list(here, (80, 24)) as ui:
        await ui.until(lambda: "checking" not in ui.text)
        await ui.click("its disk is full")
        assert ui.opened is None
        await ui.click("Open")
        await ui.until(lambda: ui.opened == here / "web")
        await ui.press("q")
        await ui.pilot.double_click(offset=(5, 3))
        await ui.until(lambda: ui.opened == here / "db")


async def test_long_list_keeps_its_cursor_in_view_when_a_status_arrives(here: Path) -> None:
    for number in range(40):
        Directory.create(here / f"x{number:02}", f"x{number:02}")
    async with cluster_list(here, (80, 24), selected="x30") as ui:
        await ui.until(lambda: "checking" not in ui.text)
        await ui.until(lambda: "▌· x30" in ui.text)
        before = ui.lines[1:10]
        ui.app.home.seen[here / "db"] = ClusterOverview(here / "db", "bd", NOW)
        ui.app.home.request_frame()
        await ui.settle()
        assert ui.lines[1:10] == before
        await ui.press("end")
        assert "▌· x39" in ui.text
