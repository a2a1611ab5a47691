"""The form that starts a failover test."""

from __future__ import annotations

from collections.abc import Callable, MutableMapping

from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import format_list
from corotui.console.dialogs.run_form import RunForm
from corotui.console.widgets import FormFields
from corotui.errors import UsageError
from corotui.failover.model import ClientProbe, FailoverCase, FailoverRequest
from corotui.failover.probe import parse_address
from corotui.failover.report_file import check_failover_report_path

_ALL_CASES = "all cases"
_DEFAULT_NODES = "default nodes"  # no node can have this name
_HINTS = {
    "cases": "cases, separated by commas",
    "nodes": "node names, separated by commas",
    "probe": "optional; HOST:PORT of a service, to measure its outage",
    "probe command": "optional; a command on this machine that uses the service",
    "report": "optional; a file name that ends in .html or .md",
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
        cluster: Cluster,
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
            "nodes": (_DEFAULT_NODES, *(node.name for node in cluster.nodes)),
        }
        fields = FormFields(_HINTS, values, multiline=("probe command",), choices=choices)
        super().__init__("Failover test", _TEXT, "show the plan", fields, lambda _: start(self._parse()))
        self.cluster = cluster
        self.draft = draft

    def _parse(self) -> FailoverRequest:
        return FailoverRequest(
            self._parse_cases(),
            self.parse_nodes(_DEFAULT_NODES),
            self._parse_probe(),
            report_path=self.parse_report_path(check_failover_report_path),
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

    def _parse_probe(self) -> ClientProbe | None:
        address = self.form.values["probe"]
        command = self.parse_command("probe command")
        if address and command:
            raise self.refuse("probe command", "Enter either a probe or a probe command.")
        if not address:
            return ClientProbe(command=command) if command else None
        try:
            return parse_address(address)
        except UsageError as error:
            raise self.refuse("probe", str(error)) from None
