"""Untrusted text is limited in size, and escaped before it reaches a terminal."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.text import (
    bounded_text,
    display_width,
    lines_of,
    one_line,
    same_length,
    truncate_to_width,
    visible_bytes,
    visible_json,
    visible_line,
    visible_text,
)
from tests.support.hostile_text import ESCAPES, HOSTILE, INVISIBLE, hostile_text, raw_characters


@pytest.mark.parametrize("raw", [*ESCAPES, *INVISIBLE])
def test_control_characters_are_preserved_on_input(raw: str) -> None:
    kept = "".join("\ufffd" if char == "\0" or 0xD800 <= ord(char) < 0xE000 else char for char in raw)
    assert bounded_text(raw) == one_line(raw) == kept
    assert bounded_text(kept.encode()) == kept


@pytest.mark.parametrize(
    ("raw", "text"),
    [
        (b"\xff\xfe", "\ufffd\ufffd"),
        (b"1%\r2%\r\ndone", "1%\n2%\ndone"),
        ("日本 ✓".encode(), "日本 ✓"),
        (b"\0", "\ufffd"),
    ],
)
def test_bytes_are_decoded_and_newlines_normalized(raw: bytes, text: str) -> None:
    assert bounded_text(raw) == text


@given(st.binary() | hostile_text)
def test_bounded_text_is_always_valid_utf8_without_nul(raw: bytes | str) -> None:
    text = bounded_text(raw)
    assert "\0" not in text
    assert json.loads(json.dumps(text)) == text.encode().decode()
    assert bounded_text(text) == text


@given(hostile_text, st.integers(1, 40))
def test_text_and_lines_respect_the_limit(text: str, limit: int) -> None:
    assert len(bounded_text(text, limit=limit)) <= limit + len(f"\n[truncated at {limit} characters]")
    line = one_line(text, limit=limit)
    assert len(line) <= limit
    assert not set(line) & {"\n", "\t", "\r"}


def test_truncated_text_contains_a_truncation_marker() -> None:
    assert (
        bounded_text("x" * 50, limit=10)
        == bounded_text(b"x" * 50, limit=10)
        == "x" * 10 + "\n[truncated at 10 characters]"
    )
    assert bounded_text("日" * 10, limit=10) == bounded_text("日".encode() * 10, limit=10) == "日" * 10
    assert one_line("x" * 50, limit=10) == "x" * 9 + "…"


@given(hostile_text)
def test_lines_are_split_only_at_newlines(text: str) -> None:
    assert len(lines_of(text)) == text.count("\n") + (text != "" and not text.endswith("\n"))
    assert "\n".join(lines_of(text)) == text.removesuffix("\n")
    assert lines_of(HOSTILE) == [HOSTILE]


@pytest.mark.parametrize(
    ("raw", "shown"),
    [
        ("plain", "plain"),
        ("\x1b[31mred\x1b[0m", r"\x1b[31mred\x1b[0m"),
        ("\x9b31mred", r"\x9b31mred"),
        ("\x1b]52;c;cm0=\x07", r"\x1b]52;c;cm0=\x07"),
        ("a\x08\x7f\x00b", r"a\x08\x7f\x00b"),
        ("user\u202egnp.exe", "user<U+202E>gnp.exe"),
        ("a\u200bb\ufeff", "a<U+200B>b<U+FEFF>"),
        ("\U000e0041", "<U+E0041>"),
        ("e\u0301", "e<U+0301>"),
        ("a\u00a0b", "a<U+00A0>b"),
        ("\u3164", "<U+3164>"),
        ("\ud800", "<U+D800>"),
        ("\udcff", r"\xff"),
        ("\ue000", "<U+E000>"),
        ("naïve 日本 ✓ ● … — 250 µs", "naïve 日本 ✓ ● … — 250 µs"),
        ("\ufffd", "\ufffd"),
        ("a\r\nb\nc\td", "a b c d"),
        ("100%\r200%", r"100%\r200%"),
    ],
)
def test_visible_line_escapes_unsafe_characters(raw: str, shown: str) -> None:
    assert visible_line(raw) == shown


def test_visible_text_preserves_newlines_and_tabs() -> None:
    assert visible_text("a\tb\r\n\x1b[2J\n") == "a\tb\\r\n\\x1b[2J\n"
    assert visible_bytes(b"\xff\x1b\n") == "\ufffd\\x1b\n"


@pytest.mark.parametrize("raw", [*ESCAPES, *INVISIBLE])
def test_every_hostile_sample_is_detected_and_escaped(raw: str) -> None:
    assert raw_characters(raw) or raw.strip("\u00a0\u2003\u3000\u3164\u2800") != raw
    assert raw_characters(visible_text(raw)) == []
    assert visible_text(raw).isascii()


@given(hostile_text)
def test_escaped_text_contains_no_unsafe_characters(text: str) -> None:
    assert raw_characters(visible_line(text), "") == []
    assert raw_characters(visible_text(text), "\n\t") == []
    assert raw_characters(same_length(text), "\t") == []


@given(hostile_text)
def test_escaping_is_idempotent(text: str) -> None:
    assert visible_line(visible_line(text)) == visible_line(text)
    assert visible_text(visible_text(text)) == visible_text(text)


@given(hostile_text)
def test_escaping_never_drops_characters(text: str) -> None:
    marks = sum(not char.isascii() or not char.isprintable() for char in text if char not in "\n\t")
    assert len(visible_text(text)) >= len(text) if marks else visible_text(text) == text


@given(hostile_text)
def test_same_length_escaping_preserves_the_number_of_characters(text: str) -> None:
    assert len(same_length(text)) == len(text)


@given(st.recursive(hostile_text | st.none() | st.integers(), lambda inner: st.dictionaries(hostile_text, inner)))
def test_escaped_json_has_the_same_value(value: object) -> None:
    document = json.dumps(value, ensure_ascii=False)
    shown = visible_json(document)
    assert raw_characters(shown, "") == []
    assert json.loads(shown) == json.loads(json.dumps(value))  # the parser joins surrogate pairs


def test_json_escape_above_u_ffff_is_a_surrogate_pair() -> None:
    assert visible_json('"\U000e0041\u202e"') == '"\\udb40\\udc41\\u202e"'


@given(hostile_text, st.integers(0, 40))
def test_cut_to_width_returns_the_longest_prefix_that_fits(text: str, width: int) -> None:
    line = visible_line(text)
    cut = truncate_to_width(line, width)
    assert display_width(cut) <= width
    assert line.startswith(cut)
    assert cut == line or display_width(line[: len(cut) + 1]) > width
