"""The form that starts a rolling reboot."""

from collections.abc import Callable, MutableMapping
from typing import Final

from corotui.changes.reboot.model import RebootRequest
from corotui.cluster.option_values import parse_seconds, parse_ticket
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.run_form import PROBE_HINTS, REPORT_HINTS, RunForm
from corotui.engine.cycle.remote_nodes import describe_unpatched_remotes
from corotui.workflow.state import WorkflowState

ALL_NODES: Final = "all nodes"
"""The value that selects all nodes. No node can have this name."""
_HINTS = {
    "nodes": "node names, separated by commas",
    "command": "optional; runs as root on each node before its reboot",
    "check": "optional; must succeed on all nodes before each reboot",
    "if needed": "reboot a node only if its distribution requires that",
    "pause": "prompt between nodes",
    **REPORT_HINTS,
    **PROBE_HINTS,
}
_TEXT = "Tab or ↓: next field. Space: switch the nodes, or check a box."


class RebootForm(RunForm):
    """Prompts for the nodes and the options of a reboot."""

    def __init__(
        self,
        start: Callable[[RebootRequest], object],
        state: WorkflowState,
        draft: MutableMapping[str, str],
        *,
        nodes: str = "",
        selected: str = "",
    ) -> None:
        """`draft` keeps the options for the next form. `nodes` is the first value of that field, or "" for all nodes.

        The node `selected` is the first alternative that Space offers.
        """
        names = sorted(state.node_names, key=lambda name: name != selected)
        values = {**draft, "nodes": nodes or ALL_NODES}
        fields = FormFields(
            _HINTS,
            values,
            multiline=("command", "check", "probe command"),
            choices={"nodes": (ALL_NODES, *names)},
            checkboxes=("if needed", "pause"),
        )
        super().__init__("Patch and reboot nodes", _TEXT, "show the plan", fields, lambda _: start(self._parse()))
        self.state = state
        self.draft = draft

    def _parse(self) -> RebootRequest:
        return RebootRequest(
            self.parse_nodes(ALL_NODES, describe_unpatched_remotes),
            command=self.parse_command("command"),
            check=self.parse_command("check"),
            if_needed=self.is_yes("if needed"),
            pause=self.is_yes("pause"),
            report_path=self.parse_report_path(),
            ticket=self.parse_optional("ticket", parse_ticket) or "",
            recovery_target=self.parse_optional("target time", parse_seconds),
            probe=self.parse_probe(),
        )
