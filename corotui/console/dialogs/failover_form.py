"""The form that starts a failover test."""

from collections.abc import Callable, MutableMapping

from corotui.changes.failover_test.model import FailoverCase, FailoverRequest
from corotui.cluster.option_values import parse_seconds, parse_ticket
from corotui.cluster.phrasing import format_list
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.run_form import PROBE_HINTS, REPORT_HINTS, RunForm
from corotui.engine.cycle.remote_nodes import describe_untested_remotes
from corotui.workflow.state import WorkflowState

_ALL_CASES = "all cases"
_DEFAULT_NODES = "default nodes"  # no node can have this name
_HINTS = {
    "cases": "cases, separated by commas",
    "nodes": "node names, separated by commas",
    **PROBE_HINTS,
    **REPORT_HINTS,
}
_TEXT = (
    'The test causes real failures. By default, "fence" resets each node in turn, and the other cases hit the node '
    "with the services. Tab or ↓: next field. Space: switch cases or nodes."
)


class FailoverForm(RunForm):
    """Prompts for the cases, the nodes and the options of a failover test."""

    def __init__(
        self,
        start: Callable[[FailoverRequest], object],
        state: WorkflowState,
        draft: MutableMapping[str, str],
        proposal: FailoverRequest,
    ) -> None:
        """`draft` keeps the options for the next form. `proposal` has the first cases and nodes."""
        values = {
            **draft,
            "cases": ",".join(proposal.cases) or _ALL_CASES,
            "nodes": ",".join(proposal.nodes) or _DEFAULT_NODES,
        }
        choices = {
            "cases": (_ALL_CASES, *(case.value for case in FailoverCase)),
            "nodes": (_DEFAULT_NODES, *state.node_names),
        }
        fields = FormFields(_HINTS, values, multiline=("probe command",), choices=choices)
        super().__init__("Failover test", _TEXT, "show the plan", fields, lambda _: start(self._parse()))
        self.state = state
        self.draft = draft

    def _parse(self) -> FailoverRequest:
        return FailoverRequest(
            self._parse_cases(),
            self.parse_nodes(_DEFAULT_NODES, describe_untested_remotes),
            self.parse_probe(),
            report_path=self.parse_report_path(),
            ticket=self.parse_optional("ticket", parse_ticket) or "",
            recovery_target=self.parse_optional("target time", parse_seconds),
        )

    def _parse_cases(self) -> tuple[FailoverCase, ...]:
        text = self.form.values["cases"]
        if text == _ALL_CASES:
            return ()
        words = text.replace(",", " ").split()
        known = [case.value for case in FailoverCase]
        if not words or any(word not in known for word in words):
            raise self.refuse("cases", f'The cases are {format_list(known)}. Press Space for "{_ALL_CASES}".')
        return tuple(dict.fromkeys(map(FailoverCase, words)))
