"""Styled lines: width, truncation, wrapping and escaping."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.cells import cell_len

from corotui.console.style import StyleContext
from corotui.views.layout import GLYPHS, SPARKS, StyledLine, fit_widths, spread, table_row

_BIDI_CONTROLS = "\u2028\u2029\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069"


@given(st.text(), st.integers(0, 60))
def test_truncated_line_never_exceeds_its_width(text: str, width: int) -> None:
    assert StyledLine(text).truncate(width).width <= width


@given(st.text(max_size=300), st.integers(8, 80), st.integers(0, 20))
def test_wrapped_lines_fit_and_keep_every_word(text: str, width: int, hang: int) -> None:
    lines = StyledLine("! ").wrap(text, width, indent=hang)
    assert lines
    assert all(line.width <= width for line in lines)
    kept = "".join(line.plain for line in lines).replace(" ", "")
    assert kept == ("! " + StyledLine(text.replace("\n", " ")).plain).replace(" ", "")


def test_wrapping_preserves_leading_spaces() -> None:
    assert [line.plain for line in StyledLine("$ ").wrap("    token: 4100", 40)] == ["$     token: 4100"]


@given(st.text())
def test_styled_line_never_contains_control_characters(text: str) -> None:
    plain = StyledLine(text, ("\x1b[31m" + text, "broken")).plain
    assert not [ch for ch in plain if ch < " " or "\x7f" <= ch <= "\x9f" or ch in _BIDI_CONTROLS]


def test_escape_sequences_and_bidi_controls_are_shown_as_code_points() -> None:
    assert StyledLine("a\x1b]52;c;ZXZpbA==\x07b\u202ec\x9b2Jd").plain == r"a\x1b]52;c;ZXZpbA==\x07b<U+202E>c\x9b2Jd"


@pytest.mark.parametrize("width", [0, 1, 5, 20, 80])
def test_justified_lines_and_table_rows_fit_the_requested_width(width: int) -> None:
    assert spread("left side", "right side", width).width <= max(width, 0)
    widths = fit_widths([10, 20, 30], width)
    assert table_row(["a" * 50, "b" * 50, "c" * 50], widths).width == sum(widths) + 4


def test_table_row_right_aligns_selected_columns() -> None:
    assert table_row(["node", "7", "x"], [6, 4, 3], right_aligned=[1]).plain == "node       7  x  "


def test_every_glyph_is_one_cell_wide() -> None:
    for sign in (*(sign for sign, _ in GLYPHS.values()), *SPARKS):
        assert cell_len(sign) == 1, sign
        assert sign == "?" or StyleContext(ascii=True).transliterate(sign) not in ("?", "")


@given(st.text(max_size=50))
def test_conversion_to_ascii_preserves_length_and_yields_only_ascii(text: str) -> None:
    fitted = StyleContext(ascii=True).transliterate(text)
    assert fitted.isascii()
    assert len(fitted) == len(text)
    assert StyleContext().transliterate(text) == text
