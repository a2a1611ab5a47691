"""Hostile text in any field of the workflow state never reaches the screen, a log or the clipboard unescaped."""

from pathlib import Path

import pytest
from textual.widgets import Input

from corotui.cluster.events import CommandOutput, CommandStarted, Note
from corotui.conf.check import check
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.console.activity_log import ActivityLog, render_entry_text, render_log
from corotui.console.app import print_event
from corotui.console.background import BackgroundTasks
from corotui.console.editor.differences import render_differences
from corotui.console.panes import doctor
from corotui.console.panes import rollout_rows as rollout
from corotui.console.panes.rollout import nodes_by_conf
from corotui.console.style import StyleContext
from corotui.console.terminal.clipboard import Clipboard
from corotui.console.themes import DARK
from corotui.monitor.overview.model import make_overview
from corotui.monitor.ring_shape import ring_shape
from corotui.views import done, network, nodes, prerequisites, software
from corotui.views.configuration import render_problems
from corotui.views.details import render_node_details
from corotui.views.grid import render_grid
from corotui.views.header import render_header
from corotui.views.labelled import render_entries
from corotui.views.layout import Row
from corotui.views.link_graphs import render_link_graphs
from corotui.views.overview import render_nodes, render_stability
from corotui.views.picture.draw import draw_ring
from corotui.views.problem import present_entries
from corotui.views.ring import render_events, render_ring
from corotui.workflow.state import Step, WorkflowState
from tests.support import console_states
from tests.support.console_scenes import SCENES
from tests.support.hostile_text import HOSTILE, plant, raw_characters
from tests.support.open_console import console
from tests.support.recording_driver import RecordedConsole, run_recorded

KEPT = frozenset({"directory", "family"})  # a path that is opened, and a value that logic depends on
STYLE = StyleContext(DARK)
STATES = {scene.name: scene.state for scene in SCENES if scene.is_passive}


def rows_of(state: WorkflowState) -> list[Row]:
    """Return the rows of every pane for a state, regardless of its current step."""
    context = STYLE.render_context(120)
    rows = [
        *nodes.render_nodes(state, context),
        *prerequisites.render_checks(state, context),
        *prerequisites.render_reasons(state, None, context),
        *software.render_software(state, context),
        *(software.render_consequences(state, context) if state.nodes else ()),
        *network.render_evidence(state, None, context),
        *done.render_built(state, (), context),
        *network.render_network(state, context),
        *rollout.render_rollout(state, context),
        *(render_ring(state.ring, (), context) if state.ring else ()),
        *render_events(state.ring_events, context),
        *doctor.render_doctor(state, context),
        Row(render_header(state, context)),
    ]
    if state.ring is not None:
        overview = make_overview(state.ring)
        rows += render_entries(present_entries(state.ring, overview, context), context, 6)
        rows += render_link_graphs(state.ring, {}, "1 hour", context, 12)
        for height in (0, 24):
            rows += map(Row, draw_ring(ring_shape(state.ring), context.width, height).lines)
        rows += render_nodes(state.ring, overview.nodes, context)
        rows += render_stability(state.ring, context)
        for node in overview.nodes:
            rows += render_node_details(node, state.ring, overview, None, context)
        rows += render_grid(overview, context, lambda _: True)
    if state.conf is not None:
        conf = state.conf + b"\ntotem {\n    " + HOSTILE.encode("utf-8", "replace") + b": x\n}\n"
        found = check(parse(conf))
        rows += render_problems(found, found, None, context).rows
        rows += render_differences(nodes_by_conf(state), conf, DEFAULT_RELEASE, context)
    return rows


@pytest.mark.parametrize("name", STATES)
@pytest.mark.slow
def test_every_pane_draws_only_visible_text(name: str) -> None:
    planted = plant(STATES[name], keep=KEPT)
    rows = rows_of(planted)
    assert any(r"\x1b" in row.line.plain for row in rows)
    for row in rows:
        strip = STYLE.to_strip(row.line, 120)
        assert raw_characters("".join(segment.text for segment in strip), "") == [], row.line.plain


async def test_screen_contains_no_control_characters() -> None:
    async with console(console_states.fresh(), (160, 48)) as ui:
        ui.workflow.report_event(CommandStarted(node=f"node1{HOSTILE}", command=f"ls {HOSTILE}", run=1))
        ui.workflow.report_event(CommandOutput(node="node1", run=1, text=HOSTILE))
        ui.workflow.report_event(Note(text=HOSTILE))
        ui.session.show_message(HOSTILE)
        for step in Step:
            await ui.become(plant(console_states.at(step, console_states.planned()), keep=KEPT))
            assert r"\x1b" in ui.text
            assert raw_characters(ui.text) == [], step


async def test_pasted_control_characters_do_not_reach_the_terminal() -> None:
    async def drive(ui: RecordedConsole) -> None:
        await ui.press("colon")
        focused = ui.app.screen.focused
        assert isinstance(focused, Input)
        focused.value = "x\x1b[2J\u202e\U000e0041y"
        await ui.settle()
        assert ui.terminal.screen.lines[-1] == " :x[2Jy"
        assert "Nodes" in ui.terminal.screen.text

    await run_recorded(console_states.fresh(), (80, 24), drive)


def test_log_clipboard_and_files_contain_no_control_characters_or_secrets(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    log = ActivityLog()
    context = STYLE.render_context(100)
    sent: list[str] = []
    events = (
        CommandStarted(node=HOSTILE, command=f"sh {HOSTILE}", run=1, script=f"key: 5ecret\n{HOSTILE}"),
        CommandOutput(node=HOSTILE, run=1, text=HOSTILE),
        Note(text=HOSTILE, node=HOSTILE),
    )
    for event in events:
        log.add_event(event)
        print_event(event)
    rows = render_log(log.entries, context, 3)
    rows += [row for entry in log.entries for row in render_entry_text(entry, context)]
    clipboard = Clipboard(sent.append, tmp_path)
    clipboard.copy(f"{HOSTILE}\n  key: 5ecret", "all")
    clipboard.save_log(log.entries)
    BackgroundTasks(lambda text: None, tmp_path / "console.log").record_internal_error(ValueError(HOSTILE))
    written = [path.read_text("utf-8") for path in tmp_path.iterdir()]
    texts = [*(row.line.plain for row in rows), *written, "".join(capsys.readouterr())]
    assert len(written) == 3
    assert all(raw_characters(text) == [] for text in texts)
    assert "5ecret" not in "".join(texts)
