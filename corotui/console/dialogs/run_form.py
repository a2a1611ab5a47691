"""The fields that the forms of a reboot, a move and a failover test share."""

from collections.abc import Callable, MutableMapping, Sequence
from pathlib import Path

from corotui.cluster.commands import operator_command_fault
from corotui.cluster.model import ClientProbe
from corotui.cluster.short_names import full_name
from corotui.console.dialogs.forms import Form, typed_directory
from corotui.engine.record.report_file import check_report_path
from corotui.errors import UsageError
from corotui.monitor.services.client_probe import probe_of
from corotui.workflow.changes.reboots import chosen_nodes
from corotui.workflow.setup.fencing_stage import monitored_cib
from corotui.workflow.state import WorkflowState

PROBE_HINTS = {
    "probe": "optional; HOST:PORT of a service, to measure its outage",
    "probe command": "optional; a command on this machine that uses the service",
}
REPORT_HINTS = {
    "report": "optional; a file name that ends in .html, .md or .json",
    "ticket": "optional; shown in the report",
    "target time": "optional; the longest acceptable recovery, such as 30s",
}


class RunForm(Form):
    """A form for a change, which keeps its values in a draft."""

    state: WorkflowState
    draft: MutableMapping[str, str]

    def choose(self, key: str) -> None:
        self.draft.update(self.form.values)
        super().choose(key)

    def parse_nodes(self, default: str, describe_remotes: Callable[[Sequence[str]], str]) -> tuple[str, ...]:
        """Return the chosen nodes, or none if the field has the value `default`. Raises UsageError."""
        text = self.form.values["nodes"]
        if text == default:
            return ()
        words = text.replace(",", " ").split()
        if not words:
            raise self.refuse("nodes", f'Enter node names, or press Space for "{default}".')
        try:
            return chosen_nodes(self.state.cluster, words)
        except UsageError as error:
            remotes = self._remote_nodes(words)
            raise self.refuse("nodes", describe_remotes(remotes) if remotes else str(error)) from None

    def _remote_nodes(self, words: Sequence[str]) -> list[str]:
        cib = monitored_cib(self.state)
        remotes = set(cib.remote_machines if cib else ())
        return sorted(remotes.intersection(full_name(word, remotes) for word in words))

    def parse_command(self, field: str) -> str:
        """Return the shell command in a field, which may be empty. Raises UsageError."""
        text = self.form.values[field]
        if text and (fault := operator_command_fault(text)):
            raise self.refuse(field, f"The {field} field {fault}.")
        return text

    def parse_report_path(self) -> str:
        """Return the absolute path of the report, or "". Raises UsageError."""
        text = self.form.values["report"]
        if not text:
            return ""
        try:
            path = typed_directory(text, Path())
            check_report_path(path)
        except UsageError as error:
            raise self.refuse("report", str(error)) from None
        return str(path)

    def parse_probe(self) -> ClientProbe | None:
        address = self.form.values["probe"]
        command = self.parse_command("probe command")
        if address and command:
            raise self.refuse("probe command", "Enter either a probe or a probe command.")
        try:
            return probe_of(address or None, command)
        except UsageError as error:
            raise self.refuse("probe", str(error)) from None

    def parse_optional[T](self, field: str, parse: Callable[[str], T]) -> T | None:
        """Return the value of a field, or None if it is empty. Raises UsageError."""
        text = self.form.values[field]
        try:
            return parse(text) if text else None
        except ValueError as error:
            raise self.refuse(field, f"The {field} {error}.") from None
