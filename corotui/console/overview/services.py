"""The overview's panel of services."""

from dataclasses import replace
from functools import partial

from corotui.console.controls import Panel
from corotui.console.widgets import RowList
from corotui.monitor.model import Ring
from corotui.monitor.overview.grid import GridRow
from corotui.monitor.services.age import stale_services_time
from corotui.monitor.services.coverage import describe_untested_clients
from corotui.stack.pacemaker.services import ServiceState
from corotui.views.layout import LazyRow, RenderContext, Row, StyledLine, faint
lazy from corotui.monitor.overview.model import Overview
lazy from corotui.views.grid import FENCE_DEVICES, GridItem, render_folded_grid
lazy from corotui.views.ring import as_planned

_MAX_UNFOLDED_ROWS = 12  # with more services and resources, only the services that need attention start unfolded


class ServicesPanel(Panel):
    """Lists the services, those with trouble first."""

    def __init__(self, rows: RowList) -> None:
        super().__init__(rows)
        self.rows = rows
        self._toggled: set[object] = set()
        """The services, and the group of fence devices, whose folding the operator has changed."""
        self._inputs: object = None
        self._down: set[str] = set()

    def read(
        self, ring: Ring, overview: Overview, context: RenderContext, *, explained: str | None, is_planned: bool
    ) -> None:
        """Show the services. The failed actions of the resource `explained` are left to the card."""
        filter_text = self.rows.filter_text
        is_stale = stale_services_time(ring, context.now) is not None
        inputs = (overview, context.width, frozenset(self._toggled), bool(filter_text), is_stale, explained, is_planned)
        if inputs != self._inputs:
            self._inputs = inputs
            rows = self._render_grid(_without_failures(overview, explained), context)
            if is_stale or is_planned:
                rows = [LazyRow(partial(_restyled, row, is_stale=is_stale), row.about) for row in rows]
            self.rows.set_rows(rows)
        down = {row.name for row in overview.rows if row.state is ServiceState.DOWN and row.needs_attention}
        if not down <= self._down:
            self.rows.show_from(0)  # the grid begins with what is down
        self._down = down
        title = StyledLine(("Services", "strong"), faint(f"  filter: {filter_text}" if filter_text else ""))
        self.show_title(title, _render_coverage(ring, context))

    def _render_grid(self, overview: Overview, context: RenderContext) -> list[Row]:
        is_small = sum(1 + len(row.parts) for row in overview.rows) <= _MAX_UNFOLDED_ROWS
        is_open = partial(self._is_open, is_small=is_small)
        lists_devices = FENCE_DEVICES in self._toggled or bool(self.rows.filter_text)
        return render_folded_grid(overview, context, is_open, lists_devices=lists_devices)

    def _is_open(self, row: GridRow, *, is_small: bool) -> bool:
        if self.rows.filter_text:
            return True
        return (is_small or row.needs_attention) != (row.name in self._toggled)

    def toggle(self, subject: object) -> None:
        """Fold or unfold a service by its name, or the fence devices."""
        if isinstance(subject, str):
            self.rows.select(GridItem(subject))
        self._toggled ^= {subject}


def _render_coverage(ring: Ring, context: RenderContext) -> StyledLine:
    """Only a check shows that a started service serves, so the panel says where there is none."""
    untested = describe_untested_clients(ring)
    key = f" {context.key('H')} adds a check." if untested and ring.services else ""
    return faint(f"{untested}{key}").truncate(context.width - 2)


def _without_failures(overview: Overview, resource: str | None) -> Overview:
    if resource is None:
        return overview
    rows = []
    for row in overview.rows:
        others = tuple(failure for failure in row.failures if failure.resource != resource)
        rows.append(replace(row, failures=others))
    return replace(overview, rows=tuple(rows))


def _restyled(row: Row, *, is_stale: bool) -> StyledLine:
    return row.line.styled("context") if is_stale else as_planned(row.line)
