"""Renders the manual as plain text, for the console and for `corotui man`."""

import io
import re
import textwrap
from functools import lru_cache, partial
from typing import ClassVar

from rich.console import Console, ConsoleOptions, RenderResult
from rich.markdown import Markdown, MarkdownElement, TableElement
from rich.padding import Padding
from rich.text import Text

from corotui.manual import LINK, ManualSection, page_topic
from corotui.patterns import regex

_MIN_WIDTH = 20
_CODE_BLOCK = regex(r"(?ms)^ *```\w*\n(.*?)^ *```$")
_COMMENTED = regex(r"(?m)^( *)(\S.*?) {2,}(# .*)$")
_PAGE_LINK = regex(r"(?:(?:corotui/guide/|\.\./\.\./(?=CHANGELOG))?([\w-]+)\.md)?(?:#(.+))?")


class _Table(TableElement):
    """A table that becomes one paragraph for each row if it is too wide."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        assert self.header is not None
        assert self.header.row is not None
        assert self.body is not None
        heads = [cell.content.plain for cell in self.header.row.cells]
        rows = [[cell.content.plain for cell in row.cells] for row in self.body.rows]
        width = sum(max(map(len, column)) + 3 for column in zip(heads, *rows, strict=True))
        if width < options.max_width:
            yield from super().__rich_console__(console, options)
            return
        for row in rows:
            indent = 0
            for head, cell in zip(heads, row, strict=True):
                if cell:
                    yield Padding.indent(Text(f"{head}: {cell}" if head else cell), indent)
                    indent = 4
            if len(heads) > 3:  # long records would run together
                yield Text()


class _Prose(Markdown):
    """Markdown whose inline code keeps its backticks, because plain text has no other way to delimit a command."""

    elements: ClassVar[dict[str, type[MarkdownElement]]] = {**Markdown.elements, "table_open": _Table}

    def __init__(self, markup: str) -> None:
        super().__init__(markup)
        for block in self.parsed:
            for token in block.children or ():
                if token.type == "code_inline":
                    token.content = f"`{token.content}`"


@lru_cache(maxsize=64)  # a dialog renders its page several times while it opens
def render_section(section: ManualSection, width: int) -> str:
    """Return the text below a heading. Only code can be wider than `width`: a wrapped command could not be pasted."""
    width = max(width, _MIN_WIDTH)
    blocks = []
    for number, part in enumerate(_CODE_BLOCK.split(section.text)):
        if number % 2:
            blocks.append(_render_code(part, width))
        else:
            blocks.append(_render_prose(part, section.page, width))
    return re.sub(r"\n{3,}", "\n\n", "\n\n".join(blocks)).strip("\n")


def _render_code(code: str, width: int) -> str:
    """Indent a code block. If the block is too wide, each comment moves above its command."""
    code = textwrap.indent(textwrap.dedent(code), "    ")
    if any(len(line) > width for line in code.splitlines()):
        return _COMMENTED.sub(r"\1\3\n\1\2", code)
    return code


def _render_prose(markdown: str, page: str, width: int) -> str:
    console = Console(file=io.StringIO(), width=width, force_terminal=False)
    prose = _Prose(LINK.sub(partial(_link_text, page), markdown))
    text = "".join(segment.text for segment in console.render(prose))
    return "\n".join(line.rstrip() for line in text.replace("•", "-").splitlines())


def _link_text(page: str, link: re.Match[str]) -> str:
    """Return the text of a link, followed by its topic or address. A file of the repository has neither."""
    text, target = link.groups()
    if "://" in target:
        return f"{text} ({target})"
    place = _PAGE_LINK.fullmatch(target)
    if place is None:
        return text
    page = (place[1] or page).lower()
    topic = f"{page}/{place[2]}" if place[2] else page_topic(page)
    return f"{text} [→{topic}]"
