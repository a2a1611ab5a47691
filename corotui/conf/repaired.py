"""Move the diagnostics of a repaired corosync.conf to their places in the original file."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from corotui.conf.diagnostic import Diagnostic, Fix, Place
from corotui.conf.document import Document
from corotui.conf.syntax import TextEdit


def in_original(original: Document, repaired: Document, found: Iterable[Diagnostic]) -> Iterator[Diagnostic]:
    """Yield each diagnostic of `repaired` at its line in `original`. A fix is kept if it touches no repaired line."""
    origins = _origins(original, repaired)
    for item in found:
        number = origins[item.line - 1] if origins else 1
        fix = _moved_fix(original, repaired, origins, item.fix) if item.fix else None
        if original.line_text(number) == repaired.line_text(item.line):
            yield replace(item, line=number, fix=fix)
        else:
            place = Place(original, number)
            yield place.diagnostic(item.severity, item.code, item.message, item.why, stage=item.stage, fix=fix)


def _origins(original: Document, repaired: Document) -> list[int]:
    """Return the number of the original line for each repaired line."""
    old = [original.text[line.start : line.end] for line in original.lines]
    new = [repaired.text[line.start : line.end] for line in repaired.lines]
    if len(old) == len(new):
        return list(range(1, len(new) + 1))
    shorter = min(len(old), len(new))
    head = 0
    while head < shorter and old[head] == new[head]:
        head += 1
    tail = 0
    while tail < shorter - head and old[-1 - tail] == new[-1 - tail]:
        tail += 1
    origins = list(range(1, head + 1))
    # Repairs keep the order of the lines, so each line comes from the same original line as the one above, or from
    # one of the next lines.
    last = head - 1
    for text in new[head : len(new) - tail]:
        nearby = range(last + 1, min(last + 6, len(old) - tail))
        last = next((index for index in nearby if text.strip() in old[index]), last)
        origins.append(max(last, 0) + 1)
    return origins + list(range(len(old) - tail + 1, len(old) + 1))


def _moved_fix(original: Document, repaired: Document, origins: Sequence[int], fix: Fix) -> Fix | None:
    edits: list[TextEdit] = []
    for edit in fix.edits:
        index = repaired.text.count("\n", 0, edit.start)
        if index >= len(origins) or not original.lines:
            return None
        line = repaired.lines[index]
        shift = original.lines[origins[index] - 1].start - line.start
        end = max(edit.end, line.next_start)
        if original.text[line.start + shift : end + shift] != repaired.text[line.start : end]:
            return None
        if edits and edit.start + shift < edits[-1].end:
            return None
        edits.append(TextEdit(edit.start + shift, edit.end + shift, edit.text))
    return replace(fix, edits=tuple(edits))
