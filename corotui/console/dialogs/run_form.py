"""The fields that the forms of a reboot and of a failover test share."""

from __future__ import annotations

from collections.abc import Callable, MutableMapping
from pathlib import Path

from corotui.cluster.commands import operator_command_fault
from corotui.cluster.model import Cluster
from corotui.console.dialogs.forms import Form, typed_directory
from corotui.errors import UsageError
from corotui.workflow.reboots import chosen_nodes


class RunForm(Form):
    """A form with the fields "nodes" and "report", which keeps its values in a draft."""

    cluster: Cluster
    draft: MutableMapping[str, str]

    def choose(self, key: str) -> None:
        self.draft.update(self.form.values)
        super().choose(key)

    def parse_nodes(self, default: str) -> tuple[str, ...]:
        """Return the chosen nodes, or none if the field has the value `default`. Raises UsageError."""
        text = self.form.values["nodes"]
        if text == default:
            return ()
        words = text.replace(",", " ").split()
        if not words:
            raise self.refuse("nodes", f'Enter node names, or press Space for "{default}".')
        try:
            return chosen_nodes(self.cluster, words)
        except UsageError as error:
            raise self.refuse("nodes", str(error)) from None

    def parse_command(self, field: str) -> str:
        """Return the shell command in a field, which may be empty. Raises UsageError."""
        text = self.form.values[field]
        if text and (fault := operator_command_fault(text)):
            raise self.refuse(field, f"The {field} field {fault}.")
        return text

    def parse_report_path(self, check: Callable[[Path], None]) -> str:
        """Return the absolute path of the report, or "". Raises UsageError, as `check` does."""
        text = self.form.values["report"]
        if not text:
            return ""
        try:
            path = typed_directory(text, Path())
            check(path)
        except UsageError as error:
            raise self.refuse("report", str(error)) from None
        return str(path)
