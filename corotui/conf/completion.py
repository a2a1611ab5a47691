"""The option at a position of corosync.conf, and the words that can be typed there."""

from typing import NamedTuple

from corotui.conf import options
from corotui.conf.document import Document, Section
from corotui.conf.options import Option
from corotui.conf.version import Version
from corotui.patterns import regex

_KEY = regex(r"\s*([A-Za-z0-9_]*)")
_VALUE = regex(r"\s*([A-Za-z0-9_.]+):\s*(\S*)")


def section_at(document: Document, line: int) -> Section:
    """Return the innermost section that contains a line. Lines are numbered from 1."""
    innermost = document.root
    for section in document.root.walk():
        last = len(document.lines) if section.end is None else section.end.number - 1
        if section is not document.root and section.head.number < line <= last:
            innermost = section
    return innermost


def option_at(document: Document, line: int) -> Option | None:
    """Return the known option that a line sets, or None. Lines are numbered from 1."""
    if not 1 <= line <= len(document.lines):
        return None
    item = document.lines[line - 1]
    if item.kind != "item":
        return None
    path = section_at(document, line).path
    return options.find(f"{path}.{item.key}" if path else item.key)


class Completion(NamedTuple):
    """An option name, section name or value that starts with the typed text."""

    word: str
    rest: str
    """The text to insert at the cursor."""
    option: Option | None = None


def completions(document: Document, line: int, before_cursor: str, release: Version) -> list[Completion]:
    """Return the completions for a line with the cursor at its end. Options that the section has are omitted."""
    section = section_at(document, line)
    prefix = f"{section.path}." if section.path else ""
    if match := _VALUE.fullmatch(before_cursor):
        option = options.find(f"{prefix}{match[1]}")
        values = option.values_in(release) if option and option.kind == "choice" else ()
        if match[2] in values:
            return []
        gap = " " if before_cursor.endswith(":") else ""
        return [
            Completion(word, gap + word.removeprefix(match[2]), option) for word in values if word.startswith(match[2])
        ]
    match = _KEY.fullmatch(before_cursor)
    if match is None:
        return []
    typed = match[1]
    present = {option.key for option in section.options if option.number != line}
    found = []
    for option in options.options_in_section(section.path, release):
        name = option.name.replace("X", str(sum(key.endswith("_addr") for key in present)))
        if name not in present and name.islower():  # the operator chooses the last part of exec_NAME
            found.append(Completion(name, f"{name.removeprefix(typed)}: ", option))
    for path in options.all_sections():
        parent, _, name = path.rpartition(".")
        if parent == section.path and options.is_section_known(path, release):
            found.append(Completion(name, f"{name.removeprefix(typed)} {{"))
    return sorted((item for item in found if item.word.startswith(typed)), key=lambda item: item.word)
