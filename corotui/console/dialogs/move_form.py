"""The form that starts a move with a probe."""

from collections.abc import Callable, MutableMapping, Sequence

from corotui.changes.actions.requests import MoveRequest
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.run_form import PROBE_HINTS, RunForm

_ANY_NODE = "choose the best node"  # no node can have this name
_TEXT = "The probe measures the outage from this machine. Tab or ↓: next field. Space: switch the node."


class MoveForm(RunForm):
    """Prompts for the target and the probe of a move."""

    def __init__(
        self,
        start: Callable[[MoveRequest], object],
        service: str,
        targets: Sequence[str],
        draft: MutableMapping[str, str],
    ) -> None:
        fields = FormFields(
            {"node": "the node to move to", **PROBE_HINTS},
            {**draft, "node": _ANY_NODE},
            multiline=("probe command",),
            choices={"node": (_ANY_NODE, *targets)},
        )
        super().__init__(f"Move {service}", _TEXT, "show the plan", fields, lambda _: start(self._parse(service)))
        self.draft = draft

    def _parse(self, service: str) -> MoveRequest:
        target = self.form.values["node"]
        return MoveRequest(service, "" if target == _ANY_NODE else target, self.parse_probe())
