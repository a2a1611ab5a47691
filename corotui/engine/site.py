"""Where a change runs."""

from corotui.classes import dataclass
from corotui.cluster.events import EventSink
from corotui.directory.directory import Directory
from corotui.ssh.fanout import Shells, StopRequest


@dataclass(frozen=True, slots=True)
class Site:
    """Where a change runs, and how it reports and stops."""

    directory: Directory
    shells: Shells
    report: EventSink
    stop: StopRequest
