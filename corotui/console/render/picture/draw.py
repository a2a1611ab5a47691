"""Chooses the most detailed picture of the ring that fits."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.console.render.picture.boxes import draw_boxes
from corotui.console.render.picture.columns import draw_columns
from corotui.console.render.picture.notes import render_notes, render_remote_nodes, render_votes
from corotui.console.render.picture.parts import NO_OVERLAY, Overlay, Picture, buses
from corotui.monitor.ring_shape import RingShape

_MAX_COLUMNS = 8  # nodes; more names in a row cannot be read at a glance


def draw_ring(shape: RingShape, width: int, height: int, overlay: Overlay = NO_OVERLAY) -> Picture:
    """Return a picture of at most `width` cells. It exceeds `height` only if its smallest form does."""
    if not shape.nodes:
        return Picture()
    candidates = []
    for picture in _forms(shape, width, overlay):
        notes = render_notes(shape, overlay, names_nodes=picture.names_nodes)
        lines = [*picture.lines, *render_votes(shape, width), *notes]
        remote = render_remote_nodes(shape, overlay, width, len(lines))
        lines += [*remote.lines, *([overlay.last_line] if overlay.last_line else [])]
        lines = [line.truncate(width) for line in lines]
        candidate = replace(picture, lines=lines, spots=[*picture.spots, *remote.spots])
        if len(lines) <= height:
            return candidate
        candidates.append(candidate)
    return min(candidates, key=lambda candidate: len(candidate.lines))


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
