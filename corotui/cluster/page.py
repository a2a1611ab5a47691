"""The blocks of a report, and the one writer of HTML and Markdown pages. No text in a block can become markup."""

from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum
from html import escape

from corotui.classes import dataclass
from corotui.cluster import markdown
from corotui.cluster.html_page import html_element, html_text, page_start
from corotui.cluster.text import outgoing_text


class Tone(StrEnum):
    """How a text stands out. The values are classes of the style sheet."""

    PLAIN = ""
    CONTEXT = "context"
    WARNING = "warning"
    BAD = "bad"


@dataclass(frozen=True, slots=True)
class ReportHeading:
    text: str
    level: int = 2
    tone: Tone = Tone.PLAIN
    anchor: str = ""


@dataclass(frozen=True, slots=True)
class ReportParagraph:
    text: str
    tone: Tone = Tone.PLAIN


@dataclass(frozen=True, slots=True)
class ReportList:
    items: Sequence[str]


@dataclass(frozen=True, slots=True)
class ReportLink:
    """A cell that leads to a heading of the same page."""

    text: str
    anchor: str


@dataclass(frozen=True, slots=True)
class ReportTable:
    head: Sequence[str]
    """Empty for a list of labels and values."""
    rows: Sequence[Sequence[str | ReportLink]]


@dataclass(frozen=True, slots=True)
class ReportLog:
    """Lines of a log or a command. Each stays one line, whatever it contains."""

    lines: Sequence[str]


@dataclass(frozen=True, slots=True)
class ReportFile:
    """The text of a file or an output, with its own lines."""

    text: str


@dataclass(frozen=True, slots=True)
class ReportDetails:
    """Blocks that a browser shows only on request."""

    title: str
    blocks: "Sequence[ReportBlock]"


@dataclass(frozen=True, slots=True)
class ReportFigure:
    """Something that only a browser can show, such as a drawing, with the blocks that stand for it in Markdown."""

    html: str
    """Markup whose texts have passed `html_text`."""
    plain: "Sequence[ReportBlock]"


type ReportBlock = (
    ReportHeading | ReportParagraph | ReportList | ReportTable | ReportLog | ReportFile | ReportDetails | ReportFigure
)


def html_page(heading: str, blocks: Iterable[ReportBlock], *, title: str = "", style: str = "") -> str:
    """Return a page. `title` is that of the browser's tab, if it differs, and `style` adds to the style sheet."""
    parts = [page_start(title or heading, style), html_element("h1", heading), *map(_html, blocks)]
    return "\n".join([*filter(None, parts), "</body></html>\n"])


def markdown_page(heading: str, blocks: Iterable[ReportBlock]) -> str:
    parts = [f"# {markdown.escaped(heading)}", *_markdown(blocks)]
    return "\n\n".join(filter(None, parts)) + "\n"


def _html(block: ReportBlock) -> str:
    match block:
        case ReportHeading(text, level, tone, anchor):
            return html_element(f"h{level}", text, tone, anchor)
        case ReportParagraph(text, tone):
            return html_element("p", text, tone)
        case ReportList(items):
            return f"<ul>{''.join(html_element('li', item) for item in items)}</ul>" if items else ""
        case ReportTable(head, rows):
            return "\n".join(["<table>", _html_row("th", head), *(_html_row("td", row) for row in rows), "</table>"])
        case ReportLog(lines):
            return "\n".join(html_element("pre", line, "line") for line in lines)
        case ReportFile(text):
            return f'<pre class="file">{escape(outgoing_text(text))}</pre>'
        case ReportDetails(title, blocks):
            return f"<details>{html_element('summary', title)}{''.join(map(_html, blocks))}</details>"
        case ReportFigure(html):
            return html


def _html_row(tag: str, cells: Sequence[str | ReportLink]) -> str:
    parts = []
    for cell in cells:
        if isinstance(cell, ReportLink):
            parts.append(f'<{tag}><a href="#{escape(cell.anchor)}">{html_text(cell.text)}</a></{tag}>')
        else:
            parts.append(html_element(tag, cell))
    return f"<tr>{''.join(parts)}</tr>" if parts else ""


def _markdown(blocks: Iterable[ReportBlock]) -> Iterator[str]:
    for block in blocks:
        match block:
            case ReportHeading(text, level):
                yield f"{'#' * level} {markdown.escaped(text)}"
            case ReportParagraph(text, Tone.BAD):
                yield f"**{markdown.escaped(text)}**"
            case ReportParagraph(text):
                yield markdown.escaped(text)
            case ReportList(items):
                yield markdown.bullets(items)
            case ReportTable((), rows):
                yield markdown.bullets(": ".join(_texts(row)) for row in rows)
            case ReportTable(head, rows):
                yield markdown.table(head, map(_texts, rows))
            case ReportLog(lines):
                yield markdown.code_block(lines)
            case ReportFile(text):
                yield markdown.code_block(outgoing_text(text).split("\n"))
            case ReportDetails(title, inner):
                yield from _markdown((ReportHeading(title, 4), *inner))
            case ReportFigure(_, plain):
                yield from _markdown(plain)


def _texts(cells: Sequence[str | ReportLink]) -> list[str]:
    return [cell.text if isinstance(cell, ReportLink) else cell for cell in cells]
