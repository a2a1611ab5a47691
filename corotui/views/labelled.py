"""Renders sentences as rows with a label in front, for the overview's card and for plans."""

from collections.abc import Sequence
from typing import NamedTuple

from corotui.views.layout import RenderContext, Row, StyledLine, StyleName, cut_rows, faint, mark

UNLIMITED = 1_000_000  # rows
_MAX_OPTIONAL = 2
_LABEL = len("Old data ")


class LabelledText(NamedTuple):
    """A sentence with its label."""

    label: str
    text: str
    style: StyleName = ""
    most: int = 3
    """The rows after which the text is cut."""
    is_optional: bool = False
    """True if the entry is only counted where there is no room for it."""
    glyph: str = ""
    """The name of a mark in front of the text."""


def as_sentence(phrase: str) -> str:
    return f"{phrase[:1].upper()}{phrase[1:]}."


def render_entries(entries: Sequence[LabelledText], context: RenderContext, height: int = UNLIMITED) -> list[Row]:
    """Return at most `height` rows. Optional entries give way first, and then the longest texts are cut."""
    texts = []
    for index, entry in enumerate(entries):
        is_repeated = index > 0 and entries[index - 1].label == entry.label
        label = faint("" if is_repeated else entry.label).pad(_LABEL)
        if entry.glyph:
            label = StyledLine(label, mark(entry.glyph))
        if entry.most == 1:
            texts.append([Row(StyledLine(label, (entry.text, entry.style)).truncate(context.width))])
        else:
            texts.append(context.text(entry.text, style=entry.style, first=label))
    counts = [min(len(rows), entry.most) for rows, entry in zip(texts, entries, strict=True)]
    omitted = 0
    for index in reversed(range(len(entries))):
        is_surplus = sum(entry.is_optional for entry in entries[:index]) >= _MAX_OPTIONAL
        if entries[index].is_optional and (is_surplus or sum(counts) > height):
            counts[index] = 0
            omitted += 1
    while sum(counts) > height and max(counts, default=0) > 1:
        counts[counts.index(max(counts))] -= 1
    rows = [row for text, count in zip(texts, counts, strict=True) if count for row in cut_rows(text, count, context)]
    rows = rows[: max(1, height)]
    return _with_count(rows, omitted, context) if omitted and rows else rows


def _with_count(rows: list[Row], omitted: int, context: RenderContext) -> list[Row]:
    """Add the count to the last row that has room for it. It never cuts a text, which may be the next step."""
    more = faint(f"  +{omitted} more")
    for index in reversed(range(len(rows))):
        if rows[index].line.width + more.width <= context.width:
            return [*rows[:index], Row(StyledLine(rows[index].line, more)), *rows[index + 1 :]]
    return rows
