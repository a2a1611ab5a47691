"""The manual in the console: its search and its pages."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from corotui.cluster.suggestions import NO_TARGET
from corotui.console.dialogs.base import Dialog
from corotui.console.dialogs.palette import PaletteDialog
from corotui.console.search import Entry
from corotui.manual import ManualSection, page_names, read_page, read_topic, search_manual
from corotui.views.layout import BLANK_ROW, Piece, RenderContext, Row, StyledLine
from corotui.views.manual import render_section


class ManualSearchDialog(PaletteDialog):
    """Lists the pages of the manual, or the sections that contain the typed words."""

    max_width = 100

    def __init__(self) -> None:
        super().__init__(self.find(""), "a page, or words such as: database is down", heading="Manual")

    def find(self, typed: str) -> list[Entry]:
        if typed:
            sections = read_topic(typed)[:1]
            sections += [match.section for match in search_manual(typed)]
        else:
            sections = [read_page(page)[0] for page in page_names()]
        return [Entry(section.title, section.page, partial(self._open, section)) for section in dict.fromkeys(sections)]

    def _open(self, section: ManualSection) -> None:
        self.console_app.open_dialog(ManualPageDialog(section))

    def run(self, entry: Entry) -> None:
        """Stay open behind the page, so that the operator can return to the matches."""
        entry.run()


class ManualPageDialog(Dialog[None]):
    """Shows a page of the manual, scrolled to one of its sections.

    Textual's `Markdown` mounts a widget for each paragraph and table cell, which takes up to 1.5 s for a page.
    """

    def __init__(self, section: ManualSection) -> None:
        super().__init__(f"Manual: {section.page}", {"q": "back"})
        self._section = section
        self._section_row = 0

    def body(self, context: RenderContext) -> Sequence[Row]:
        context = replace(context, target=NO_TARGET)  # the examples have their own cluster
        rows: list[Row] = []
        for section in read_page(self._section.page):
            if section == self._section:
                self._section_row = len(rows)
            rows.append(Row(context.rule(section.title)))
            rows.append(BLANK_ROW)
            text = context.text(*render_section(section, context.measure).splitlines(), indent=8)
            rows += _highlight_code(text)
            rows.append(BLANK_ROW)
        return rows

    def on_mount(self) -> None:
        self.call_after_refresh(lambda: self.rows.show_from(self._section_row))

    def choose(self, key: str) -> None:
        self.answer(None)


def _highlight_code(rows: Sequence[Row]) -> list[Row]:
    """Color the text between backticks, which may continue in the next row of its paragraph."""
    highlighted = []
    is_code = False
    for row in rows:
        pieces: list[Piece] = []
        for number, part in enumerate(row.line.plain.split("`")):
            if number:
                pieces.append(("`", "context"))
                is_code = not is_code
            pieces.append((part, "accent" if is_code else ""))
        if not row.line.width:
            is_code = False
        highlighted.append(Row(StyledLine(*pieces)))
    return highlighted


def manual_dialog(topic: str) -> Dialog[None]:
    """Return the page or section of that name, or else the search."""
    sections = read_topic(topic) if topic else []
    return ManualPageDialog(sections[0]) if sections else ManualSearchDialog()
