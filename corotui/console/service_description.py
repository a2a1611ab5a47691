"""Keeps the description of the service on the Details screen current."""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial

from corotui.cluster.phrasing import format_clock
from corotui.cluster.reading import Unread
from corotui.console.session import Session
from corotui.errors import CorotuiError
from corotui.monitor.overview.details import resources_of
from corotui.stack.pacemaker.resource import Resource
from corotui.views.details import NOT_DESCRIBED, DescribedParts
from corotui.views.grid import GridItem
from corotui.views.layout import RenderContext, mark
lazy from corotui.diagnosis.description.query import Description
lazy from corotui.views.description import render_definition, render_differences, render_values

_DESCRIPTION = "description"
_VALUES = "replication-values"
_SHORTEST_PAUSE = 15.0  # seconds between two descriptions, each of which lists the packages of all nodes
_VALUES_EVERY = 5.0  # seconds


class ServiceDescription:
    """Queries the nodes only while `update` is called, which is while the screen is shown."""

    def __init__(self, console: Session) -> None:
        self._console = console
        self._description: Description | None = None
        self._values: Mapping[str, Mapping[str, str] | Unread] = {}
        self._errors: dict[str, str] = {}
        self._described: object = None
        """The configuration's version and the resources' nodes when the last description began."""

    def reset(self) -> None:
        """Forget the results, so that the next `update` queries the nodes."""
        self._console.background.cancel_watch(_DESCRIPTION)
        self._console.background.cancel_watch(_VALUES)
        self._description = None
        self._values = {}
        self._errors = {}
        self._described = None

    def update(self) -> None:
        """Start the queries that are due. Each ends with a pause, during which it cannot start again."""
        ring = self._console.state.ring
        subject = self._console.subject
        if not isinstance(subject, GridItem) or ring is None or ring.pacemaker is None or ring.cib is None:
            return
        resources = sorted(
            resources_of(subject.service, ring.pacemaker), key=lambda item: item.name != subject.resource
        )
        if not resources:
            return
        state = (ring.cib.version[:2], [(item.working, item.failed_on) for item in resources])
        if state != self._described:
            self._console.background.start_watch(_DESCRIPTION, partial(self._describe, resources, state))
        replicated = [item for item in resources if item.needs_promotion]
        if replicated:
            self._console.background.start_watch(_VALUES, partial(self._read_values, replicated[0]))

    async def _describe(self, resources: Sequence[Resource], state: object) -> None:
        try:
            self._description = await self._console.workflow.descriptions.describe(resources)
            self._described = state
            self._errors.pop(_DESCRIPTION, None)
        except CorotuiError as error:
            self._errors[_DESCRIPTION] = f"The parameters and files could not be read. {error}"
        await self._pause(_SHORTEST_PAUSE)

    async def _read_values(self, resource: Resource) -> None:
        try:
            self._values = await self._console.workflow.descriptions.replication_values(resource)
            self._errors.pop(_VALUES, None)
        except CorotuiError as error:
            self._values = {}
            self._errors[_VALUES] = f"The replication could not be read. {error}"
        await self._pause(_VALUES_EVERY)

    async def _pause(self, seconds: float) -> None:
        self._console.request_frame()
        await asyncio.sleep(seconds)
        self._console.request_frame()

    def render(self, context: RenderContext) -> DescribedParts:
        if self._description is None and not self._values and not self._errors:
            return NOT_DESCRIBED
        errors = context.text(*self._errors.values(), style="needs", first=mark("needs"))
        values = render_values(self._values, context)
        description = self._description
        if description is None:
            return DescribedParts(errors, values)
        definitions = {item.name: render_definition(item, context) for item in description.definitions}
        title = f"What differs between the nodes, as of {format_clock(description.taken_at)}"
        return DescribedParts(errors, values, title, render_differences(description, context), definitions)
