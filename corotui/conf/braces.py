"""Find the place at which a brace is missing or surplus.

corosync notices unbalanced braces only later, often at the end of the file. The real place is near the first line that
does not fit its section, by name or by indentation. Each possible repair near such a line is tried on an outline of the
file. The best repair leaves the fewest lines in a wrong section, and then the fewest lines with a wrong indentation.
"""

from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from corotui.conf import options
from corotui.conf.codes import CODE_INFO
from corotui.conf.diagnostic import Diagnostic, Fix, Place, remove_line
from corotui.conf.document import Document
from corotui.conf.syntax import ConfLine, LineKind, TextEdit, child_path, to_display

_MAX_SUSPECTS = 3  # lines of each kind near which repairs are tried


class _Entry(NamedTuple):
    """A statement in the outline of the file."""

    kind: LineKind
    name: str
    indent: str
    line: ConfLine


class _Fit(NamedTuple):
    """The indexes of the entries that do not fit the structure of an outline."""

    unmatched: list[int]
    """Closing braces without a section. The length of the outline stands for a section that is never closed."""
    misplaced: list[int]
    misindented: list[int]
    """Entries that are not indented deeper than their section, and closing braces that are not aligned with it."""
    uneven: list[int]
    """Entries whose indentation differs from that of the previous entry in their section."""

    @property
    def cost(self) -> tuple[int, ...]:
        return tuple(map(len, self))


class _Repair(NamedTuple):
    """A change of the outline at one position. It inserts an entry, removes an entry, or does both."""

    position: int
    new: _Entry | None
    removes: bool


def find_brace_error(document: Document) -> Diagnostic | None:
    """Return the diagnostic for one missing or surplus brace, with its fix. Return None if the braces are balanced."""
    outline = list(_outline(document))
    fit = _fit(outline)
    if not fit.unmatched:
        return None
    suspects = {index for indexes in fit for index in indexes[:_MAX_SUSPECTS]}
    best = None
    best_cost = fit.cost
    for index in sorted(suspects):
        for repair in _repairs(outline, index):
            inserted = [repair.new] if repair.new else []
            cost = _fit([*outline[: repair.position], *inserted, *outline[repair.position + repair.removes :]]).cost
            if cost[0] < len(fit.unmatched) and cost < best_cost:
                best = repair
                best_cost = cost
    return None if best is None else _diagnostic(document, outline, best)


def _outline(document: Document) -> Iterator[_Entry]:
    for line in document.lines:
        if line.kind in ("blank", "comment"):
            continue
        text = document.text[line.start : line.end]
        indent = text[: len(text) - len(text.lstrip(" \t"))]
        if line.kind == "open" and line.problem and line.value.endswith("}"):
            continue  # a section on one line is balanced
        yield _Entry(line.kind, text.strip() if line.kind == "bad" else line.key, indent, line)


@lru_cache(maxsize=4096)
def _belongs(path: str, kind: LineKind, name: str) -> bool:
    """True if some release has this option or section in the section `path`."""
    if kind == "open":
        return child_path(path, name) in options.all_sections()
    return kind == "item" and options.find(child_path(path, name)) is not None


@lru_cache(maxsize=4096)
def _has_a_place(name: str) -> bool:
    """False for unknown names and stray text, which fit no section and so say nothing about the braces."""
    word = name.rstrip(" \t([")
    return word in ("", ")", "]") or bool(options.find_by_name(word))


def _fit(outline: Sequence[_Entry]) -> _Fit:
    fit = _Fit([], [], [], [])
    stack: list[tuple[str, int, set[str]]] = []  # the path, the indentation and the options of each outer section
    path = ""
    width = -1
    seen: set[str] = set()
    sibling: int | None = None  # the indentation of the previous entry in this section
    is_indented = any(entry.indent for entry in outline)
    for index, (kind, name, indent, _) in enumerate(outline):
        column = len(indent.expandtabs())
        if kind == "close":
            if not stack:
                fit.unmatched.append(index)
                continue
            if column != width:
                fit.misindented.append(index)
            sibling = width
            path, width, seen = stack.pop()
            continue
        if name in seen or (not _belongs(path, kind, name) and _has_a_place(name)):
            fit.misplaced.append(index)
        if is_indented and (column <= width or (indent and not stack)):
            fit.misindented.append(index)
        if sibling not in (None, column):
            fit.uneven.append(index)
        sibling = column
        if kind == "open":
            sibling = None
            stack.append((path, width, seen))
            path, width, seen = child_path(path, name), column, set()
        else:
            seen.add(name)
    fit.unmatched.extend([len(outline)] * len(stack))
    return fit


def _open_sections(outline: Sequence[_Entry]) -> list[_Entry]:
    """Return the opening lines of the sections that are open at the end of an outline."""
    stack = []
    for entry in outline:
        if entry.kind == "open":
            stack.append(entry)
        elif entry.kind == "close" and stack:
            stack.pop()
    return stack


def _repairs(outline: Sequence[_Entry], index: int) -> Iterator[_Repair]:
    """Yield the repairs that could explain a misfit at `index`. Of equally good repairs, the first is chosen."""
    stack = _open_sections(outline[:index])
    path = ".".join(entry.name for entry in stack)
    previous = outline[index - 1] if index else None
    entry = outline[index] if index < len(outline) else None
    if entry is not None:
        word = entry.name.rstrip(" \t([")
        # `node`, `node (` and `node:` stand for `node {`.
        if entry.kind != "open" and not entry.line.value and word and _belongs(path, "open", word):
            yield _Repair(index, entry._replace(kind="open", name=word), removes=True)
        is_mistyped_brace = entry.name in (")", "]") or (entry.kind == "open" and not entry.name + entry.line.value)
        if is_mistyped_brace:
            yield _Repair(index, entry._replace(kind="close"), removes=True)
        is_doubled = previous is not None and previous.kind == entry.kind == "open" and previous.name == entry.name
        if is_doubled or entry.kind == "close":
            yield _Repair(index, None, removes=True)
    if previous is not None and previous.kind == "close":
        yield _Repair(index - 1, None, removes=True)
    if previous is not None and stack:
        yield _Repair(index, _Entry("close", "", stack[-1].indent, previous.line), removes=False)
    if entry is not None and entry.kind in ("item", "open"):
        yield from _missing_section(outline, index, path)


def _missing_section(outline: Sequence[_Entry], index: int, path: str) -> Iterator[_Repair]:
    """Yield a repair for each section whose opening line may be missing above `index`."""
    entry = outline[index]
    indent = ""
    depth = 0
    for later in outline[index:]:  # the new line gets the indentation of its closing brace
        depth += (later.kind == "open") - (later.kind == "close")
        if depth < 0:
            indent = later.indent
            break
    for section in sorted(options.all_sections()):
        outer, _, name = section.rpartition(".")
        if outer == path and _belongs(section, entry.kind, entry.name):
            yield _Repair(index, _Entry("open", name, indent, entry.line), removes=False)


def _diagnostic(document: Document, outline: Sequence[_Entry], repair: _Repair) -> Diagnostic:
    new = repair.new
    ending = "\r\n" if "\r\n" in document.text else "\n"
    if new is None:
        old = outline[repair.position]
        place = Place(document, old.line)
        if old.kind == "open":
            message = "This line repeats the line above, so one section is not closed."
            return place.error("brace-missing", message, stage="parser", fix=remove_line(old.line))
        message = CODE_INFO["brace-extra"]["message"]
        return place.error("brace-extra", message, stage="parser", fix=remove_line(old.line))
    line = new.line
    if new.kind == "open":
        end = line.next_start if repair.removes else line.start
        fix = Fix(f"write {new.name} {{", (TextEdit(line.start, end, f"{new.indent}{new.name} {{{ending}"),))
        message = f"The {new.name} section lacks its opening line, {new.name} {{."
        return Place(document, line).error("brace-unopened", message, stage="parser", fix=fix)
    if repair.removes:
        edit = TextEdit(line.start, line.next_start, f"{new.indent}}}{ending}")
    else:
        line, edit = _closing_edit(document, line, new.indent, ending)
    head = _open_sections(outline[: repair.position])[-1]
    message = f"The closing brace of the {to_display(head.name)[:60]} section is missing here."
    fix = Fix("add the closing brace", (edit,))
    return Place(document, line).error("brace-missing", message, stage="parser", fix=fix)


def _closing_edit(document: Document, last: ConfLine, indent: str, ending: str) -> tuple[ConfLine, TextEdit]:
    """Return the line to mark, and the edit that closes a section whose last statement is `last`."""
    brace = f"{indent}}}{ending}"
    if last.kind == "item" and last.value.endswith("}") and not last.key.startswith("exec_"):
        end = last.value_start + len(last.value.removesuffix("}").rstrip())
        return last, TextEdit(end, last.next_start, ending + brace)
    for line in document.lines[last.number :]:
        text = document.text[line.start : line.end].removesuffix("\r")
        if line.kind == "comment" and len(text) - len(text.lstrip()) > len(indent):
            continue  # the comment is part of the section
        is_leftover = line.kind == "blank" and text and not text.strip()  # the indentation of the deleted brace
        return line, TextEdit(line.start, line.next_start if is_leftover else line.start, brace)
    gap = "" if document.text.endswith("\n") else ending
    return document.lines[-1], TextEdit(len(document.text), len(document.text), gap + brace)
