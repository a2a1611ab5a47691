"""The interfaces of the app's two pages: an open cluster, and the cluster list."""

from typing import Any, Protocol

from textual.screen import Screen

from corotui.console.background import BackgroundTasks
from corotui.workflow.workflow import Workflow


class Page(Protocol):
    """A top-level screen of the console, together with the background tasks that the screen has started."""

    @property
    def screen(self) -> Screen[Any]:  # Any: as in Textual
        """The Textual screen to display."""

    @property
    def background(self) -> BackgroundTasks:
        """The work that this page has started."""

    def show_message(self, text: str) -> None:
        """Show a message to the operator on this page."""

    def show_error(self, text: str) -> None:
        """Show a message that does not disappear before the next key press."""

    def request_frame(self) -> None:
        """Schedule a redraw of the screen."""

    def update_ages(self) -> None:
        """Show the passing of time. Called once a second."""

    def request_quit(self) -> None:
        """Close the page. If work is running, prompt for confirmation first."""

    def detach(self) -> None:
        """Stop updating the screen and prompting the operator."""


class OpenCluster(Page, Protocol):
    """The console page that shows one open cluster."""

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
