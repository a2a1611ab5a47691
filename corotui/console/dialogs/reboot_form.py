"""The form that starts a rolling reboot."""

from __future__ import annotations

from collections.abc import Callable, Mapping, MutableMapping
from pathlib import Path
from typing import Final

from corotui.cluster.commands import operator_command_fault
from corotui.cluster.model import Cluster
from corotui.console.dialogs.forms import Form, typed_directory
from corotui.console.widgets import YES_OR_NO, FormFields
from corotui.errors import UsageError
from corotui.rollout.reboot.model import RebootRequest
from corotui.rollout.reboot.report import check_reboot_report_path
from corotui.workflow.reboots import chosen_nodes

ALL_NODES: Final = "all nodes"
"""The value that selects all nodes. No node can have this name."""
_HINTS = {
    "nodes": "node names, separated by commas",
    "command": "optional; runs as root on each node before its reboot",
    "check": "optional; must succeed on all nodes before each reboot",
    "if needed": "yes to reboot only the nodes that require it",
    "pause": "yes to prompt between nodes",
    "report": "optional; a file name that ends in .md or .json",
}
_TEXT = (
    'With "if needed", a node reboots only if its distribution requires that. "pause" prompts between nodes. '
    "Tab or ↓: next field. Space: switch nodes, yes or no."
)


class RebootForm(Form):
    """Prompts for the nodes and the options of a reboot."""

    def __init__(
        self,
        start: Callable[[RebootRequest], object],
        cluster: Cluster,
        draft: MutableMapping[str, str],
        *,
        nodes: str = "",
        selected: str = "",
    ) -> None:
        """`draft` keeps the options for the next form. `nodes` is the first value of that field, or "" for all nodes.

        The node `selected` is the first alternative that Space offers.
        """
        names = sorted((node.name for node in cluster.nodes), key=lambda name: name != selected)
        values = {"if needed": "no", "pause": "no", **draft, "nodes": nodes or ALL_NODES}
        choices = {"nodes": (ALL_NODES, *names), "if needed": YES_OR_NO, "pause": YES_OR_NO}
        fields = FormFields(_HINTS, values, multiline=("command", "check"), choices=choices)
        super().__init__("Patch and reboot nodes", _TEXT, "show the plan", fields, lambda got: start(self._parse(got)))
        self._cluster = cluster
        self._draft = draft

    def choose(self, key: str) -> None:
        self._draft.update(self.form.values)
        super().choose(key)

    def _parse(self, values: Mapping[str, str]) -> RebootRequest:
        return RebootRequest(
            self._parse_nodes(values["nodes"]),
            command=self._command("command"),
            check=self._command("check"),
            if_needed=self.is_yes("if needed"),
            pause=self.is_yes("pause"),
            report_path=self._report_path(values["report"]),
        )

    def _parse_nodes(self, text: str) -> tuple[str, ...]:
        if text == ALL_NODES:
            return ()
        words = text.replace(",", " ").split()
        if not words:
            raise self.refuse("nodes", f'Enter node names, or press Space for "{ALL_NODES}".')
        try:
            return chosen_nodes(self._cluster, words)
        except UsageError as error:
            raise self.refuse("nodes", str(error)) from None

    def _command(self, field: str) -> str:
        text = self.form.values[field]
        if text and (fault := operator_command_fault(text)):
            raise self.refuse(field, f"The {field} field {fault}.")
        return text

    def _report_path(self, text: str) -> str:
        if not text:
            return ""
        try:
            path = typed_directory(text, Path())
            check_reboot_report_path(path)
        except UsageError as error:
            raise self.refuse("report", str(error)) from None
        return str(path)
