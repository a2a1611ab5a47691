"""Tries, saves and approves the checks of the services."""

from corotui.classes import dataclass
from corotui.cluster.check_text import check_fault
from corotui.cluster.operator_commands import CommandKind, OperatorCommand
from corotui.directory import approvals
from corotui.directory.directory import Directory
from corotui.errors import UsageError
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.check_run import run_check
from corotui.monitor.services.checks import place_check
from corotui.workflow.changes.command_approvals import require_shown_whole
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations


def require_readable(service: str, check: str) -> None:
    """Raise UsageError unless a check is valid, and is shown exactly as it runs. A hidden part cannot be approved."""
    if fault := check_fault(check):
        raise UsageError(f"The check of {service} {fault}.", changed="")
    require_shown_whole(OperatorCommand(service, CommandKind.CHECK, check))


@dataclass
class CheckSetup(Operations):
    """What the console's dialog does. It blocks no operation."""

    directory: Directory
    shells: NodeShells
    local: LocalState

    def check_of(self, service: str) -> str:
        """Return the service's check in cluster.toml, or ""."""
        return next((item.check for item in self.state.cluster.services if item.name == service), "")

    async def try_once(self, service: str, check: str) -> ServiceCheckResult:
        """Run a check that the operator has entered, where the monitor would run it. Raises UsageError."""
        require_readable(service, check)
        place = None if self.state.ring is None else place_check(self.state.ring, service)
        if isinstance(place, str):
            return await run_check(service, check, place, (await self.shells.connections()).shell)
        if place is not None and place.outcome is CheckOutcome.NOT_RUN:
            return place
        return ServiceCheckResult(service, CheckOutcome.NOT_RUN, error="Pacemaker does not report it as started")

    def save(self, service: str, check: str) -> None:
        """Write a check to cluster.toml and approve it. An empty text removes the check. Raises CorotuiError."""
        if check:
            require_readable(service, check)
            approvals.approve(self.directory.path, service, check)
        self.directory.write_check(service, check)
        self.local.refresh()
