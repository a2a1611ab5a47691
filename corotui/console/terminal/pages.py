"""The interfaces of the app's two pages: an open cluster, and the cluster list."""

from __future__ import annotations

from typing import Any, Protocol

from textual.screen import Screen

from corotui.console.background import BackgroundTasks
from corotui.workflow.workflow import Workflow


class Page(Protocol):
    """A screen with its background work."""

    @property
    def screen(self) -> Screen[Any]:  # Any: as in Textual
        """The Textual screen to display."""

    @property
    def background(self) -> BackgroundTasks:
        """The work that this page has started."""

    def show_message(self, text: str) -> None:
        """Show a message."""

    def request_frame(self) -> None:
        """Update the screen soon."""

    def request_quit(self) -> None:
        """Leave the page, after a prompt if work is running."""

    def detach(self) -> None:
        """Stop updating the screen and prompting the operator."""


class OpenCluster(Page, Protocol):
    """The page of one cluster."""

    @property
    def workflow(self) -> Workflow:
        """The workflow that runs operations on the cluster."""

    @property
    def is_working(self) -> bool:
        """True if work is running that continues after the screen closes."""

    async def close(self) -> None:
        """Stop the background monitoring and close the connections to the nodes."""


class ClusterList(Page, Protocol):
    """The page that lists all clusters."""

    def close_cluster(self, session: OpenCluster) -> None:
        """Close a cluster and show the list again."""
