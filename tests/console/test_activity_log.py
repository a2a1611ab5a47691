"""The activity log: merging of commands, size limit, and escaping of hostile text."""

import subprocess

from corotui.cluster.events import CommandEnded, CommandOutput, CommandStarted, Connection, NodeState, Note
from corotui.console.activity_log import CAPACITY, SCRIPT_CAPACITY, ActivityLog, render_log, summarize_command
from corotui.console.style import StyleContext
from corotui.logs.messages.explain import explain_with_codes
from corotui.views.layout import RenderContext
from corotui.workflow.state import Step
from tests.support import console_states, states
from tests.support.open_console import console
from tests.support.states import NOW

HOSTILE = "\x1b[2J\x1b]0;owned\x07[bold red]not markup[/] \u202egnp.exe\r\x9b31m"


def _run(feed: ActivityLog, command: str = "ip -json addr", codes: tuple[int | None, ...] = (0, 0, 0)) -> None:
    for number in range(len(codes)):
        feed.add_event(CommandStarted(node=f"node{number + 1}", command=command, run=7, at=NOW + number / 10))
    for number, code in enumerate(codes):
        feed.add_event(
            CommandEnded(node=f"node{number + 1}", command=command, run=7, exit_code=code, seconds=number + 1.0, at=NOW)
        )


def test_same_command_run_on_all_nodes_gives_one_activity_log_entry() -> None:
    feed = ActivityLog()
    _run(feed)
    assert [entry.nodes for entry in feed.entries] == [("node1", "node2", "node3")]
    assert feed.entries[0].seconds == 3.0
    assert not feed.entries[0].running


def test_commands_with_the_same_merge_key_share_one_activity_log_entry() -> None:
    feed = ActivityLog()
    for node, word in (("node1", "corotui-0123456789abcdef"), ("node2", "corotui-fedcba9876543210")):
        feed.add_event(CommandStarted(node=node, command=f"sh -s {word} x", run=1, merge_key="same", at=NOW))
    feed.add_event(CommandStarted(node="node3", command="sh -s x", run=1, merge_key="other", at=NOW))
    assert [entry.nodes for entry in feed.entries] == [("node1", "node2"), ("node3",)]


def test_logged_script_can_be_run_in_a_shell() -> None:
    script = "x=1\ncat <<END\n$1 $x\nEND\n"
    feed = ActivityLog()
    for number in (1, 2):
        marked = f"{script}# {number:032x}\n"
        node = f"node{number}"
        command = "sh -s -- word"
        event = CommandStarted(node=node, command=command, run=number, at=NOW, script=marked, merge_key="same")
        feed.add_event(event)
    (entry,) = feed.entries
    assert entry.nodes == ("node1", "node2")
    assert entry.text == "$ sh -s -- word  (+5 lines)"
    done = subprocess.run(["sh", "-c", entry.full_command], capture_output=True, text=True, check=True)
    assert done.stdout == "word 1\n"


async def test_enter_on_log_line_shows_its_explanation() -> None:
    async with console(console_states.lacking()) as ui:
        text = "start failed: corosync did not start: [MAIN  ] No valid name found for local host"
        ui.session.activity_log.add_event(Note(text=text, node="node1", at=NOW))
        await ui.press("shift+tab", "enter")
        (explanation,) = explain_with_codes(text)
        assert explanation.message.describe()[0].split()[:6] == ui.words.partition("local host ")[2].split()[:6]
        assert "`uname -n`" in ui.words


async def test_pane_keys_are_inactive_while_log_has_focus() -> None:
    async with console(console_states.at(Step.NODES, console_states.planned())) as ui:
        ui.session.activity_log.add_event(Note(text="a line", node="node1", at=NOW))
        await ui.press("tab", "x")
        assert ui.workflow.state.step is Step.NODES
        assert "Remove node1" not in ui.text
        await ui.press("tab", "x")
        assert "Remove node1" in ui.text


async def test_enter_on_log_entry_shows_its_script() -> None:
    async with console(console_states.lacking()) as ui:
        for number, script in enumerate(("echo one\n\techo two\n", "exit 3\n")):
            event = CommandStarted(node="node1", command="sh -s", run=number, at=NOW + number, script=script)
            ui.session.activity_log.add_event(event)
        await ui.press("shift+tab", "up", "enter")
        assert "    echo two" in ui.text
        assert "exit 3" not in ui.text
        await ui.press("escape")
        assert "echo two" not in ui.text


def test_repeated_command_gets_a_new_activity_log_entry() -> None:
    feed = ActivityLog()
    feed.add_event(CommandStarted(node="node1", command="true", run=1, at=NOW))
    feed.add_event(CommandStarted(node="node1", command="true", run=2, at=NOW + 0.1))
    feed.add_event(CommandStarted(node="node2", command="true", run=1, at=NOW + 5))
    assert len(feed.entries) == 3


def test_failure_text_includes_the_failed_node() -> None:
    feed = ActivityLog()
    _run(feed, codes=(0, 2, 0))
    assert feed.entries[0].failed == "node2 returned 2"


def test_failure_text_lists_nodes_only_if_results_differ() -> None:
    feed = ActivityLog()
    _run(feed, codes=(1, 1, 1))
    _run(feed, "corosync -t", codes=(1, None, 1))
    assert [entry.failed for entry in feed.entries] == ["returned 1", "node1 and node3 returned 1; node2 interrupted"]


def test_full_log_drops_oldest_output_first() -> None:
    feed = ActivityLog()
    _run(feed)
    for number in range(5000):
        feed.add_event(CommandOutput(node="node1", run=7, text=f"line {number}"))
    assert len(feed.entries) <= CAPACITY
    assert feed.entries[0].kind == "command"
    assert feed.entries[-1].text == "line 4999"


def test_simultaneous_connections_share_one_activity_log_entry() -> None:
    feed = ActivityLog()
    for name in states.NAMES:
        feed.add_event(NodeState(node=name, state=Connection.CONNECTED, at=NOW))
    assert [(entry.text, len(entry.nodes)) for entry in feed.entries] == [("connected", 3)]


def test_long_command_is_shortened_to_one_line_in_the_activity_log() -> None:
    assert summarize_command("set -e\n\n cat x\nrm y\n") == "set -e  (+2 lines)"
    assert summarize_command(" ") == ""


def test_log_row_fits_width_and_is_printable() -> None:
    feed = ActivityLog()
    feed.add_event(CommandStarted(node="node1", command=HOSTILE, run=1, at=NOW))
    feed.add_event(CommandOutput(node="node1", run=1, text=HOSTILE, at=NOW))
    feed.add_event(Note(text=HOSTILE, at=NOW))
    for width in (1, 10, 62):
        for row in render_log(feed.entries, RenderContext(width, NOW), 3):
            strip = StyleContext().to_strip(row.line, width)
            assert strip.cell_length == width
            assert strip.text.isprintable()


async def test_flood_of_command_output_does_not_block_keyboard_input() -> None:
    async with console(console_states.fresh()) as ui:
        ui.workflow.report_event(CommandStarted(node="node1", command="make", run=1, at=NOW))
        for number in range(20_000):
            ui.workflow.report_event(CommandOutput(node="node1", run=1, text=f"cc {number}", at=NOW))
        ui.workflow.report_event(CommandOutput(node="node1", run=1, text=HOSTILE, at=NOW))
        await ui.press("right")
        assert ui.step == "prerequisites"
        assert "[bold red]not markup[/]" in ui.text
        assert len(ui.session.activity_log.entries) <= 2000


def test_old_commands_stay_in_the_log_without_their_scripts() -> None:
    feed = ActivityLog()
    script = "true\n" * (SCRIPT_CAPACITY // 50)
    for run in range(30):
        feed.add_event(CommandStarted(node="node1", command="sh -s x", run=run, at=NOW, script=script, merge_key="x"))
    assert [bool(entry.full_command) for entry in feed.entries] == [False] * 20 + [True] * 10
