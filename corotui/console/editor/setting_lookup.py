"""Leads the cursor to a setting that the operator has searched for by its name."""

from textual.widgets.text_area import Selection

from corotui.conf.document import parse
from corotui.conf.options import Option
from corotui.conf.syntax import ConfLine
from corotui.console.editor import settings
from corotui.console.editor.edited_conf import EditedConf
from corotui.console.editor.text_area import Editor


class SettingLookup:
    """Selects the value of a setting, so that typing replaces it. A missing setting first gets a line."""

    def __init__(self, editor: Editor, conf: EditedConf) -> None:
        self._editor = editor
        self._conf = conf
        self._missing: Option | None = None
        self._missing_at = (0, 0)

    @property
    def missing_option(self) -> Option | None:
        """The setting for which no line could be added, while the cursor stays at its section."""
        return self._missing if self._editor.cursor_location == self._missing_at else None

    @property
    def is_prepared(self) -> bool:
        """True if a line was added, and the operator has not edited the text since."""
        return self._conf.data == self._conf.prepared

    def go_to(self, option: Option, read_only_reason: str) -> str:
        """Go to an option. If it has no line and cannot get one, go to its section, and return the explanation."""
        conf = self._conf
        self._missing = None
        document = conf.document
        if settings.line_of(document, option) is None:
            if reason := self._obstacle(option) or read_only_reason:
                return self._go_to_section(option, reason)
            conf.replace(settings.with_prepared_line(document, option, conf.release).data)
            conf.prepared = conf.data
            document = parse(conf.data)
        if line := settings.line_of(document, option):
            self._select_value(line)
        return ""

    def withdraw_prepared_line(self) -> None:
        """Looking up a setting must not leave a change behind."""
        if self.is_prepared:
            self._conf.undo_replacement()
        self._conf.prepared = None

    def _obstacle(self, option: Option) -> str:
        conf = self._conf
        if not option.is_known(conf.release):
            return f"corosync {conf.release} ignores this option."
        if not conf.data:
            return "There is no configuration yet."
        return "" if conf.is_parsed else "Fix the syntax of the file first."

    def _go_to_section(self, option: Option, reason: str) -> str:
        conf = self._conf
        self._show_row(settings.nearest_section_line(conf.document, option) - 1)
        self._missing = option
        self._missing_at = self._editor.cursor_location
        is_known = conf.is_parsed and option.is_known(conf.release)
        value = settings.applied_value(conf.document, option, conf.release) if is_known else ""
        applies = f", so {value} applies" if value else ""
        return f"{option.key} is not set{applies}. {reason}"

    def _select_value(self, line: ConfLine) -> None:
        row = self._show_row(line.number - 1)
        text = self._editor.document[row]
        value = text.partition(":")[2].lstrip()
        self._editor.selection = Selection((row, len(text) - len(value)), (row, len(text)))

    def _show_row(self, row: int) -> int:
        editor = self._editor
        editor.move_cursor(editor.clamp_visitable((row, 0)), center=True)
        editor.call_after_refresh(editor.scroll_cursor_visible, center=True)  # a new page has no size yet
        return editor.cursor_location[0]
