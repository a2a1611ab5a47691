"""The terminal emulator that other tests use to read screens."""

from tests.support.screen_emulator import Screen


def test_emulator_moves_cursor_and_ignores_styles_in_text() -> None:
    screen = Screen(10, 3)
    screen.feed(b"\x1b[2;3H\x1b[1;31mab\x1b[0m\x1b[1;1Hx\x1b]52;c;AAAA\x07y")
    assert screen.lines == ["xy", "  ab", ""]


def test_emulator_joins_sequences_split_across_reads() -> None:
    whole = "\x1b[2;1H─● 界\x1b[?25l\x1b[3;2Hz".encode()
    for cut in range(len(whole)):
        screen = Screen(10, 3)
        screen.feed(whole[:cut])
        screen.feed(whole[cut:])
        assert screen.lines == ["", "─● 界", " z"], cut
