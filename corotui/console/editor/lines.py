"""Operations on lines of text: indentation, comments and differences. They need no terminal."""

from collections.abc import Sequence
from difflib import SequenceMatcher

_SPACES = "    "
_MAX_COMPARED = 400  # lines; difflib takes quadratic time on a file that repeats its lines


def indentation_of(line: str) -> str:
    return line[: len(line) - len(line.lstrip(" \t"))]


def _is_comment(line: str) -> bool:
    return line.lstrip().startswith("#")


def _opens_section(line: str) -> bool:
    return line.rstrip().endswith("{") and not _is_comment(line)


def indent_step(lines: Sequence[str]) -> str:
    """Return one level of indentation, as the file's first indented statement has it."""
    for line in lines:
        if line.strip() and not _is_comment(line) and (indentation := indentation_of(line)):
            return "\t" if indentation.startswith("\t") else indentation
    return _SPACES


def indentation_after(before_cursor: str, step: str) -> str:
    """Return the indentation of the line that Enter starts."""
    return indentation_of(before_cursor) + (step if _opens_section(before_cursor) else "")


def closing_indentation(lines_above: Sequence[str]) -> str:
    """Return the indentation of the section that a brace below these lines closes."""
    depth = 0
    for line in reversed(lines_above):
        if line.strip() == "}":
            depth += 1
        elif _opens_section(line):
            if depth == 0:
                return indentation_of(line)
            depth -= 1
    return ""


def indented(lines: Sequence[str], step: str) -> list[str]:
    return [step + line if line.strip() else line for line in lines]


def unindented(lines: Sequence[str], step: str) -> list[str]:
    """Remove one level of indentation, or as much of it as a line has."""
    result = []
    for line in lines:
        spaces = len(line) - len(line.lstrip(" "))
        removed = 1 if line.startswith("\t") else min(spaces, len(step.expandtabs(len(_SPACES))))
        result.append(line[removed:])
    return result


def with_comments_toggled(lines: Sequence[str]) -> list[str]:
    """Comment the lines out, or uncomment them if all are comments. Blank lines stay as they are."""
    written = [line for line in lines if line.strip()]
    if all(map(_is_comment, written)):
        return [_uncommented(line) for line in lines]
    column = min(len(indentation_of(line)) for line in written)
    return [f"{line[:column]}# {line[column:]}" if line.strip() else line for line in lines]


def _uncommented(line: str) -> str:
    indentation, _, text = line.partition("#")
    return indentation + text.removeprefix(" ")


def common_ends(old: Sequence[str], new: Sequence[str]) -> tuple[int, int]:
    """Return the numbers of equal lines at the start and at the end. The two ranges do not overlap."""
    most = min(len(old), len(new))
    head = next((index for index in range(most) if old[index] != new[index]), most)
    tail = next((index for index in range(most - head) if old[-1 - index] != new[-1 - index]), most - head)
    return head, tail


def changed_lines(old: Sequence[str], new: Sequence[str]) -> dict[int, str]:
    """Return a sign for each row of `new` that differs: "+" is added, "~" changed, and "-" follows removed lines."""
    head, tail = common_ends(old, new)
    before = old[head : len(old) - tail]
    after = new[head : len(new) - tail]
    if min(len(before), len(after)) > _MAX_COMPARED:
        known = set(before)
        return {row: "~" for row, line in enumerate(after, head) if line not in known}
    signs = {}
    for operation, _, _, start, end in SequenceMatcher(None, before, after, autojunk=False).get_opcodes():
        if operation == "delete":
            signs[min(head + start, len(new) - 1)] = "-"
        elif operation != "equal":
            signs |= dict.fromkeys(range(head + start, head + end), "+" if operation == "insert" else "~")
    return signs
