"""Writing successive frame differences produces the same screen as writing full frames."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from textual.geometry import Offset
from textual.strip import Strip

from corotui.console.terminal.frame_diff import FrameDiff, erases_in_color
from tests.support.screen_emulator import Screen

CONSOLE = Console(force_terminal=True, color_system="truecolor", legacy_windows=False)
WIDTH = 24
HEIGHT = 4
CORNER = Offset(0, 0)

_LOOKS = (
    Style(),
    Style(color="#dadada", bgcolor="#15181c"),
    Style(color="red", bgcolor="#15181c", bold=True),
    Style(bgcolor="#87afd7", italic=True),
    Style(underline=True),
    Style(bold=True, reverse=True, link="https://example.org", meta={"@click": "go"}),
)
_texts = st.text("ab 界─●", max_size=4) | st.sampled_from((" " * 14, "─" * 9, "x" * 12))
_segments = st.lists(st.tuples(_texts, st.sampled_from(_LOOKS)).map(lambda made: Segment(*made)), max_size=5)


def _strip(segments: list[Segment]) -> Strip:
    return Strip(segments).adjust_cell_length(WIDTH, _LOOKS[1])


def _lines(last: str, style: Style = _LOOKS[1]) -> list[Strip]:
    return [_strip([Segment("abc", style)])] * (HEIGHT - 1) + [_strip([Segment(last, style)])]


def write(diff: FrameDiff, lines: list[Strip]) -> str:
    return diff.changes(lines, CONSOLE, CORNER)


@pytest.mark.parametrize("color_erase", [True, False])
@given(
    frames=st.lists(st.lists(_segments.map(_strip), min_size=HEIGHT, max_size=HEIGHT), min_size=2, max_size=5),
)
def test_incremental_updates_produce_the_same_screen_as_full_redraws(
    frames: list[list[Strip]], color_erase: bool
) -> None:
    diff = FrameDiff(color_erase=color_erase)
    shown = Screen(WIDTH, HEIGHT)
    for frame in frames:
        shown.feed(write(diff, frame).encode())
        whole = Screen(WIDTH, HEIGHT)
        for y, strip in enumerate(frame):
            whole.feed(f"\x1b[{y + 1}H{strip.render(CONSOLE)}".encode())
        assert shown.cells == whole.cells


def test_only_changed_cells_are_written() -> None:
    diff = FrameDiff(color_erase=True)
    write(diff, _lines("abc"))
    assert write(diff, _lines("abc")) == ""
    assert write(diff, _lines("abd")) == "\x1b[4;3Hd\x1b[1;1H"
    assert write(diff, _lines("abd" + "x" * 12)) == f"\x1b[4;4H{'x' * 12}\x1b[1;1H"
    assert write(diff, _lines("abd")) == "\x1b[4;4H\x1b[K\x1b[1;1H"


def test_terminal_without_color_erase_gets_spaces() -> None:
    assert "\x1b[K" not in write(FrameDiff(color_erase=False), _lines("abc"))


@pytest.mark.parametrize(
    ("environ", "expected"),
    [
        ({"TERM": "xterm-256color"}, True),
        ({"TERM": "screen.xterm-256color"}, False),
        ({"TERM": "screen-256color", "TMUX": "/tmp/tmux-0/default,1,0"}, True),
        ({"TERM": "tmux-256color"}, True),
        ({}, True),
    ],
)
def test_color_erase_is_disabled_only_for_gnu_screen(environ: dict[str, str], expected: bool) -> None:
    assert erases_in_color(environ) is expected


def test_resize_or_reset_writes_the_full_frame() -> None:
    diff = FrameDiff(color_erase=True)
    whole = write(diff, _lines("abc"))
    diff.reset()
    assert write(diff, _lines("abc")) == whole
    assert "abc" in write(diff, _lines("abc")[1:])


def test_control_and_invisible_characters_never_reach_the_terminal() -> None:
    shown = Screen(WIDTH, HEIGHT)
    shown.feed(write(FrameDiff(color_erase=True), _lines("a\x1b[2J\u202e\U000e0041b\x07c")).encode())
    assert shown.lines == ["abc", "abc", "abc", "a[2Jbc"]
