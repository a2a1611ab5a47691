"""The Incidents pane: past fencings, reboots and failures."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from textual.widget import Widget

from corotui.cluster.phrasing import format_datetime
from corotui.console.controls import Panel
from corotui.console.dialogs.base import Sheet
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.forms import Form
from corotui.console.keys import KeyBinding
from corotui.console.looking import focus_of_row, looking_keys
from corotui.console.navigation import ExtraPane
from corotui.console.panes.query import QueryPane
from corotui.console.session import Session
from corotui.console.widgets import RowList, StatusLine
from corotui.diagnosis.incidents.model import Incident, IncidentReport, TimelineEntry
from corotui.diagnosis.incidents.present_state import present_of
from corotui.diagnosis.incidents.selection import Selection, nearest, select, with_recent
from corotui.diagnosis.incidents.text import incident as text
from corotui.diagnosis.incidents.text.presentation import silence_notes
from corotui.diagnosis.incidents.text.selection import console_lead_text
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.incidents import incident_focus
from corotui.errors import UsageError
from corotui.logs.model import LogEvent
from corotui.views.incidents.report_file import CONTENTS, write_report
from corotui.views.incidents.rows import (
    render_incident,
    render_incident_list,
    render_log_lines,
    render_without_incident,
    timeline_heading,
)
from corotui.views.layout import RenderContext, Row, StyledLine
from corotui.workflow.state import WorkflowState

_PERIODS = (7, 30)  # days
_SAME_MOMENT = 60.0  # seconds between a moment of the timeline and its incident
_LIST_WIDTH = 38
_MIN_PAGE = 80  # cells that the list must leave for the incident


class IncidentsPane(QueryPane):
    """Shows one incident at a time, at first that of the present problem, or else the latest."""

    heading = "Incidents"
    button_keys = ("enter", "less_than_sign", "greater_than_sign", "E", "o", "c")
    refreshes_itself = False  # a new incident would replace the one that the operator is reading

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._days = _PERIODS[0]
        self._chosen: tuple[float, tuple[str, ...]] | None = None  # start and nodes, which survive a refresh
        self._wanted: tuple[float, IncidentReport | None] | None = None  # a time, and the report that is too old for it
        self._opened_from: ExtraPane | None = None
        self._answer: tuple[IncidentReport, Selection] | None = None
        self._page: tuple[Incident, tuple[int, str, bool], list[Row]] | None = None
        # The first line repeats the node names once they have scrolled out of view.
        self._column_names = StatusLine()
        self.incident_list = RowList()
        """All incidents, beside the one that is shown."""
        self._list_panel = Panel(self.incident_list)
        self._list_panel.display = False
        self._list_panel.styles.width = _LIST_WIDTH
        self._listed: tuple[Selection, list[Row]] | None = None

    def parts_before_panel(self) -> Sequence[Widget]:
        return (self._list_panel,)

    def panel_parts(self) -> Sequence[Widget]:
        return self._column_names, self.row_list

    def on_mount(self) -> None:
        self.watch(self.row_list, "scroll_y", self._show_column_names)

    @property
    def side_width(self) -> int:
        has_room = self.last_size.width >= _LIST_WIDTH + _MIN_PAGE
        return _LIST_WIDTH if has_room and self.incident is not None and self._wanted is None else 0

    @property
    def toolbar_height(self) -> int:
        return 1  # the line for the names of the columns is mostly empty

    @property
    def focus_order(self) -> Sequence[Widget]:
        return (self.row_list, self.incident_list) if self.side_width else (self.row_list,)

    @property
    def filtered_list(self) -> RowList:
        return self.incident_list if self.incident_list.has_focus else self.row_list

    def on_row_list_moved(self) -> None:
        chosen = self.incident_list.selected
        if self.incident_list.has_focus and isinstance(chosen, Incident) and chosen is not self.incident:
            self._show(chosen)

    def _show_list(self) -> None:
        selection = self._selection
        self._list_panel.display = self.side_width > 0
        if selection is None or not self.side_width:
            if self.incident_list.has_focus:
                self.take_focus()
            return
        if self._listed is None or self._listed[0] is not selection:
            self._listed = (selection, render_incident_list(selection, self.context_for(_LIST_WIDTH)))
        shown = self.incident
        rows = [Row(row.line.styled("key"), shown) if row.about is shown else row for row in self._listed[1]]
        self.incident_list.set_rows(rows)
        self._list_panel.show_title(f"Last {self._days} days")
        if not self.incident_list.has_focus:
            self.incident_list.select(shown)

    @property
    def _incidents(self) -> tuple[Incident, ...]:
        return () if self.state.incidents is None else self.state.incidents.incidents

    @property
    def _selection(self) -> Selection | None:
        """The answer for the state at which the logs arrived. A later state would not fit them."""
        report = self.state.incidents
        if report is None:
            return None
        if self._answer is None or self._answer[0] is not report:
            present = present_of(self.state.ring, self.style_context.now())
            self._answer = (report, select(report, present=present))
        return self._answer[1]

    @property
    def incident(self) -> Incident | None:
        """The incident that is shown. It is None if there is none, or if none explains the present fault."""
        for incident in self._incidents:
            if (incident.start, incident.nodes) == self._chosen:
                return incident
        selection = self._selection
        return None if selection is None else selection.explained

    @property
    def _index(self) -> int:
        """Without a shown incident, it is the position after the last one."""
        shown = self.incident
        return next((index for index, item in enumerate(self._incidents) if item is shown), len(self._incidents))

    def summary(self, state: WorkflowState) -> str:
        return ""

    def result(self, state: WorkflowState) -> object:
        return state.incidents

    def title(self) -> str:
        if self.incident is None:
            return self.heading
        return f"Incident {self._index + 1} of {len(self._incidents)}: {text.headline(self.incident)}"

    def update_content(self) -> None:
        """Render the incident and the names of its columns."""
        super().update_content()
        if self._wanted is not None and self.state.incidents is not self._wanted[1]:
            self._choose_at(self._wanted[0])
        self._show_list()
        self._show_column_names()

    def activate(self) -> None:
        super().activate()
        at = self.console.incident_at
        self.console.incident_at = None
        self._chosen = None
        self._wanted = None if at is None else (at, self.state.incidents)
        self._opened_from = None if at is None else "ring"

    def _choose_at(self, at: float) -> None:
        self._wanted = None
        incident = nearest(self._incidents, at, at)
        if incident is None or not incident.start - _SAME_MOMENT <= at <= incident.end + _SAME_MOMENT:
            self.console.show_ring()
            self.console.show_message(f"The logs have no incident at {format_datetime(at)}.")
            return
        self._chosen = (incident.start, incident.nodes)
        super().update_content()

    def render_result(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        selection = self._selection
        incident = self.incident
        if selection is None or self._wanted is not None:
            return context.text("Waiting for the logs." if state.busy else "Press r to read the nodes' logs.")
        lead = ""
        if incident is selection.explained and not self.is_outdated:
            lead = console_lead_text(selection, context.now)
        if incident is None:
            sentences = [lead] if lead else []
            if not self._incidents:
                sentences.append(_nothing_found(selection.report))
            return render_without_incident(selection, sentences, context)
        has_list = not self.side_width
        key = (context.width, lead, has_list)
        if self._page is None or self._page[0] is not incident or self._page[1] != key:
            self._page = (incident, key, render_incident(selection, incident, context, lead, has_list=has_list))
        return self._page[2]

    def _show_column_names(self) -> None:
        rows = self.row_list.rows
        top = int(self.row_list.scroll_y)
        is_in_timeline = top < len(rows) and isinstance(rows[top].about, TimelineEntry)
        if self.incident is not None and is_in_timeline:
            self._column_names.show(StyledLine(" ", timeline_heading(self.incident, self.inner_size.width - 2)))
        else:
            self._column_names.show(StyledLine())

    def enter_key(self) -> KeyBinding:
        if isinstance(self.selected, Incident):
            return KeyBinding("enter", "explain", partial(self._show, self.selected), "show the selected incident")
        if self.incident is None and not isinstance(self.selected, text.Sentence):
            return replace(self._refresh_key(), key="enter")
        return KeyBinding("enter", "log lines", self._show_log_lines, "show the log lines behind the selected item")

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        no_earlier = "" if self._index > 0 else "There is no earlier incident in this period."
        no_later = "" if self._index < len(self._incidents) - 1 else "There is no later incident."
        no_incident = "" if self.incident else "There is no incident to report."
        other = _PERIODS[self._days == _PERIODS[0]]
        logs, shell = looking_keys(self.console, self._log_focus(state))
        return (
            KeyBinding("less_than_sign", "earlier", partial(self._move, -1), "show the previous incident", no_earlier),
            KeyBinding("greater_than_sign", "later", partial(self._move, 1), "show the next incident", no_later),
            logs,
            KeyBinding("E", "export", self._prompt_for_file, "write the incident as HTML or Markdown", no_incident),
            self._refresh_key(),
            KeyBinding(
                "c",
                f"{other} days",
                partial(self._change_period, other),
                f"search the last {other} days",
                self.console.refusal(changes=False),
            ),
            KeyBinding("escape", "back", partial(self.console.show_extra_pane, self._opened_from)),
            shell,
        )

    def _log_focus(self, state: WorkflowState) -> LogFocus | None:
        selected = self.selected
        incident = selected if isinstance(selected, Incident) else self.incident
        if incident is None:
            return focus_of_row(self.console, None)
        resources = state.ring.cib.resources if state.ring and state.ring.cib else {}
        return incident_focus(incident, self._incidents, resources)

    def _refresh_key(self) -> KeyBinding:
        reason = self.console.refusal(changes=False)
        return KeyBinding("r", "refresh", self.refresh_result, "read the nodes' logs again", reason)

    def query_nodes(self) -> None:
        since = self.style_context.now() - self._days * 86400
        if self._wanted is None:
            self.start(self.workflow.incidents.find, since)
            return
        at = self._wanted[0]
        self.start(
            self.workflow.incidents.find,
            since,
            lambda report, _: with_recent(nearest(report.incidents, at, at), report.incidents),
        )

    def _change_period(self, days: int) -> None:
        self._days = days
        self.refresh_result()

    def _move(self, offset: int) -> None:
        self._show(self._incidents[self._index + offset])

    def _show(self, incident: Incident) -> None:
        self._chosen = (incident.start, incident.nodes)
        self.update_content()
        self.incident_list.select(incident)
        self.row_list.select(text.summary(incident)[0][1][0])

    def _show_log_lines(self) -> None:
        events, notes = _lines_behind(self.selected, self.incident)
        self.console.open_dialog(Sheet("Log lines", partial(render_log_lines, events, notes)))

    def _prompt_for_file(self) -> None:
        report = self.state.incidents
        incident = self.incident
        assert report is not None
        assert incident is not None

        def write(values: Mapping[str, str]) -> None:
            path = Path(values["file"].strip()).expanduser().absolute()
            if path.exists() and path.name != name:
                raise UsageError(f"{path} already exists.", changed="", next_step="Choose another name.")
            write_report(path, report, [incident])
            self.console.show_message(f"Wrote {path}. {CONTENTS}")

        name = time.strftime("incident-%Y%m%d-%H%M%S.html", time.localtime(incident.start))
        note = "A name that ends in .html gives a page with a drawn timeline, and .md gives Markdown for a ticket."
        self.console.open_dialog(Form("Write a report", note, "write", FormFields({"file": ""}, {"file": name}), write))


def _nothing_found(report: IncidentReport) -> str:
    period = "" if report.since is None else f" since {format_datetime(report.since)}"
    is_complete = all(node.sources for node in report.nodes)
    return f"No incident was found{period}." + ("" if is_complete else " Some logs are missing, so there may be one.")


def _lines_behind(selected: object, incident: Incident | None) -> tuple[Sequence[LogEvent], Sequence[str]]:
    """Return the lines of the selected timeline entry or sentence with notes on them, or else the whole timeline."""
    if isinstance(selected, TimelineEntry):
        return selected.events, ()
    if isinstance(selected, text.Sentence) and selected.source.evidence:
        return selected.source.evidence, silence_notes(selected.source)
    timeline = incident.timeline if incident is not None else ()
    return [event for entry in timeline for event in entry.events], ()
