"""Chooses the most detailed picture of the ring that fits."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import zip_longest

from corotui.monitor.ring_shape import RingShape
from corotui.views.layout import EMPTY_LINE, StyledLine
from corotui.views.picture.boxes import draw_boxes
from corotui.views.picture.columns import draw_columns
from corotui.views.picture.notes import render_notes, render_remote_nodes, render_votes
from corotui.views.picture.parts import LABEL, NO_OVERLAY, Overlay, Picture, buses

_MAX_COLUMNS = 8  # nodes; more names in a row cannot be read at a glance
_GAP = 3  # cells between the picture and the notes beside it


def draw_ring(shape: RingShape, width: int, height: int, overlay: Overlay = NO_OVERLAY) -> Picture:
    """Return a picture of at most `width` cells. It exceeds `height` only if its smallest form does."""
    if not shape.nodes:
        return Picture()
    candidates = []
    for picture in _forms(shape, width, overlay):
        notes = render_notes(shape, overlay, names_nodes=picture.names_nodes)
        votes = render_votes(shape, width)
        for lines in _arrangements(picture, votes, notes, width):
            candidate = _completed(replace(picture, lines=lines), shape, overlay, width)
            if len(candidate.lines) <= height:
                return candidate
            candidates.append(candidate)
    return min(candidates, key=lambda candidate: len(candidate.lines))


def _arrangements(
    picture: Picture, votes: Sequence[StyledLine], notes: Sequence[StyledLine], width: int
) -> Iterator[list[StyledLine]]:
    """Yield the lines with the notes below the picture, and then with the notes beside it if they fit there."""
    yield [*picture.lines, *votes, *(StyledLine(" " * LABEL, note) for note in notes)]
    left = picture.width + _GAP
    if notes and len(notes) <= len(picture.lines) and left + max(note.width for note in notes) <= width:
        pairs = zip_longest(picture.lines, notes, fillvalue=EMPTY_LINE)
        yield [*(StyledLine(line.pad(left), note) for line, note in pairs), *votes]


def _completed(picture: Picture, shape: RingShape, overlay: Overlay, width: int) -> Picture:
    remote = render_remote_nodes(shape, overlay, width, len(picture.lines))
    lines = [*picture.lines, *remote.lines]
    if overlay.last_line:
        lines.append(overlay.last_line)
    return replace(picture, lines=[line.truncate(width) for line in lines], spots=[*picture.spots, *remote.spots])


def _forms(shape: RingShape, width: int, overlay: Overlay) -> Iterator[Picture]:
    """Yield the forms that are narrow enough, the most detailed first."""
    choices = [buses(shape.links, is_folded=False)]
    if len(shape.links) > 2:
        choices.append(buses(shape.links, is_folded=True))
    has_columns = False
    for has_cards in (True, False) if len(shape.nodes) <= _MAX_COLUMNS else ():
        for lines in choices:
            picture = draw_columns(shape, lines, overlay, has_cards=has_cards)
            if picture.width <= width:
                has_columns = True
                yield picture
    if not has_columns:
        for lines in choices:
            yield draw_boxes(shape, lines, overlay, width)
