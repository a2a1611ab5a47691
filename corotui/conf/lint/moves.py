"""The fixes that move an option or a section to the section in which corosync reads it."""

from corotui.conf import options
from corotui.conf.diagnostic import Fix, remove_line
from corotui.conf.document import Document, Section
from corotui.conf.syntax import ConfLine, TextEdit, to_utf8


def move_option(document: Document, line: ConfLine, path: str) -> Fix | None:
    """Return the fix that moves an option to the section `path`, or None if the place or the value is in doubt."""
    targets = document.sections(path)
    if len(targets) > 1:  # only a node that lacks the option is a safe choice
        targets = [section for section in targets if section.option(line.key) is None]
        if len(targets) != 1 or path != "nodelist.node":
            return None
    title = f"move to the {path} section"
    option = to_utf8(f"{line.key}: {line.value}")
    if not targets:
        if "." in path or not path or not document.text.endswith("\n"):
            return None
        end = len(document.text)
        return _moved(title, line.without(), TextEdit(end, end, f"\n{path} {{\n    {option}\n}}\n"))
    (target,) = targets
    if present := target.option(line.key):
        return remove_line(line) if present.value == line.value else None
    if target.end is None or target.end is target.head:
        return None
    last = target.options[-1] if target.options else target.head
    indent = _indent(document, last) + ("" if target.options else "    ")
    return _moved(title, line.without(), TextEdit(last.next_start, last.next_start, f"{indent}{option}\n"))


def home_of(section: Section) -> str | None:
    """Return the path of the only section that may contain a section of this name. "" is the top level."""
    homes = [path.rpartition(".")[0] for path in options.all_sections() if path.rpartition(".")[2] == section.name]
    return homes[0] if len(homes) == 1 else None


def move_section(document: Document, section: Section, home: str) -> Fix | None:
    """Return the fix that moves a section into the section `home`, or None if the place is in doubt."""
    targets = document.sections(home)
    if section.end is None or section.end is section.head or len(targets) != 1:
        return None
    (target,) = targets
    start = section.head.start
    # The order of the nodes is kept, because corosync numbers them by their position.
    siblings = [other for other in target.sections if other.head.start < start and other.end]
    if target is document.root and siblings and siblings[-1].end:
        offset = siblings[-1].end.next_start
    elif target.end is not None and target.end is not target.head:
        offset = target.end.start if target.head.start < start else target.head.next_start
        offset = next((other.head.start for other in target.sections if other.head.start > start), offset)
    else:
        return None
    if start < offset < section.end.next_start or document.text[offset - 1] != "\n":
        return None
    old = _indent(document, section.head)
    new = _indent(document, target.head) + "    " if home else ""
    lines = document.lines[section.head.number - 1 : section.end.number]
    text = "".join(f"{new}{to_utf8(document.text[line.start : line.end]).removeprefix(old)}\n" for line in lines)
    title = f"move into the {home} section" if home else "move to the top level"
    return _moved(title, TextEdit(start, section.end.next_start, ""), TextEdit(offset, offset, text))


def _indent(document: Document, line: ConfLine) -> str:
    return document.text[line.start : line.key_start]


def _moved(title: str, removal: TextEdit, insertion: TextEdit) -> Fix:
    # A setting that corosync has ignored so far takes effect, so the operator decides.
    return Fix(title, tuple(sorted((removal, insertion))), is_choice=True)
