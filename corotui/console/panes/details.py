"""The read-only details of the service or node that was selected on the Overview screen."""

import asyncio
from collections.abc import Sequence
from functools import partial

from corotui.console.actions import action_keys
from corotui.console.keys import KeyBinding, do_nothing
from corotui.console.looking import focus_of_row, looking_keys
from corotui.console.panes.cluster import ClusterPane
from corotui.console.service_description import ServiceDescription
from corotui.console.session import Session
from corotui.errors import CorotuiError
from corotui.monitor.overview.model import EMPTY_OVERVIEW
from corotui.monitor.stability.text import recent_events
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.scheduler_output import Inspection
from corotui.views.details import (
    NOT_DESCRIBED,
    DescribedParts,
    NodeBackground,
    render_node_details,
    render_service,
)
from corotui.views.grid import GridItem
from corotui.views.layout import RenderContext, Row, mark, sections
from corotui.workflow.state import WorkflowState
lazy from corotui.monitor.history.store import LinkMetrics

_PAUSE = 2.0  # seconds between two queries, because each one runs Pacemaker's scheduler
_RETRY_DELAY = 10.0  # seconds after a failed query; the CIB may not change again for hours


def render_subject(
    console: Session,
    subject: object,
    inspection: Inspection | None,
    context: RenderContext,
    figures: LinkMetrics | None = None,
    *,
    is_preview: bool = False,
    described: DescribedParts = NOT_DESCRIBED,
) -> list[Row]:
    """Return the details of a node name or a `GridItem`, or no rows if the cluster has no such subject.

    A preview leaves out the raw counters, and the problems and events that its screen shows already.
    """
    ring = console.state.ring
    overview = console.overview
    if ring is None or overview is None:
        return []
    for node in overview.nodes:
        if node.name == subject:
            events = [] if is_preview else recent_events(console.state.ring_events, ring.stability)
            background = NodeBackground(console.state.facts.get(node.name), events, figures, is_preview=is_preview)
            return render_node_details(node, ring, overview, inspection, context, background)
    for row in overview.rows:
        if isinstance(subject, GridItem) and row.name == subject.service:
            return render_service(
                row, ring, overview, inspection, context, has_notes=not is_preview, described=described
            )
    return []


class DetailsPane(ClusterPane):
    """Shows `Session.subject`. The scores and operations are queried again whenever the CIB has changed."""

    heading = "Details"
    button_keys = ("o", "exclamation_mark", "m", "S", "C")

    def __init__(self, console: Session) -> None:
        super().__init__(console)
        self._inspection: Inspection | None = None
        self._version: tuple[int, ...] | None = None
        """The version of the CIB when the last query began, or None if a query is due."""
        self._is_outdated = False
        self._error = ""
        self._description = ServiceDescription(console)

    def activate(self) -> None:
        super().activate()
        self._inspection = None
        self._version = None
        self._error = ""
        self._description.reset()
        self.row_list.show_from(0)

    @property
    def selection_name(self) -> str:
        return str(self.console.subject)

    def summary(self, state: WorkflowState) -> str:
        if self._inspection is None:
            return "reading scores and operations" if self._cib_version and not self._error else ""
        return "scores and operations are outdated" if self._is_outdated else ""

    def data_time(self, state: WorkflowState) -> float:
        return self._inspection.taken_at if self._inspection is not None and self._is_outdated else 0.0

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        described = self._description.render(context)
        rows = render_subject(self.console, self.console.subject, self._inspection, context, {}, described=described)
        error = context.text(self._error, style="needs", first=mark("needs")) if self._error else []
        return sections(error, rows or context.text("Its state is unknown now. Press Esc for the overview."))

    @property
    def _cib_version(self) -> tuple[int, ...] | None:
        ring = self.state.ring
        return ring.cib.version if ring is not None and ring.cib is not None else None

    def update_content(self) -> None:
        """Render the details, and start a query if the CIB has changed since the last one."""
        version = self._cib_version
        if version != self._version:
            self._is_outdated = True
            if version is not None and self.display:
                self.console.background.start_watch("inspection", self._inspect)
        if self.display:
            self._description.update()
        super().update_content()

    async def _inspect(self) -> None:
        version = self._cib_version
        subject = self.console.subject
        try:
            self._inspection = await self.workflow.ring.inspect(self._is_relevant)
            self._error = ""
            self._is_outdated = False
        except CorotuiError as error:
            self._error = f"The scores and operations could not be read. {error}"
        finally:
            self._version = version if subject == self.console.subject else None
        self.console.request_frame()
        await asyncio.sleep(_PAUSE)
        if self._error:
            asyncio.get_running_loop().call_later(_RETRY_DELAY, self._query_again)

    def _is_relevant(self, action: AgentAction) -> bool:
        subject = self.console.subject
        overview = self.console.overview or EMPTY_OVERVIEW
        if not isinstance(subject, GridItem):
            return any(node.name == subject and node.pacemaker_name == action.node for node in overview.nodes)
        rows = [part for row in overview.rows if row.name == subject.service for part in (row, *row.parts)]
        return any(row.resource == action.resource for row in rows)

    def _query_again(self) -> None:
        self._version = None

    def _refresh(self) -> None:
        self._query_again()
        self._description.reset()

    def enter_key(self) -> KeyBinding:
        return KeyBinding("enter", "", do_nothing, disabled_reason="This screen updates automatically.")

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        return (
            KeyBinding("escape", "back", partial(self.console.show_extra_pane, None)),
            *looking_keys(self.console, focus_of_row(self.console, self.console.subject)),
            *action_keys(self.console, self.console.subject),
            KeyBinding("r", "refresh", self._refresh, "read the files, scores and operations again"),
        )
