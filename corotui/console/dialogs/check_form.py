"""The dialog that tries a service's check, and then saves and approves it."""

from collections.abc import Sequence

from textual.widget import Widget

from corotui.cluster.phrasing import format_clock
from corotui.cluster.text import display_width
from corotui.console.dialogs.approval import render_command
from corotui.console.dialogs.base import Dialog
from corotui.console.dialogs.fields import FormFields
from corotui.errors import CorotuiError
from corotui.monitor.services.check_examples import CheckExample
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.check_run import TIME_LIMIT
from corotui.views.layout import BLANK_ROW, RenderContext, Row, mark
from corotui.workflow.service_checks import CheckSetup, require_readable

_FIELD = "check"
_LABEL = 20  # cells; more than the label and the margins of the field
_HOW = "It runs every 10 s, as root on the node that has the service, while corotui monitors the cluster."


class CheckForm(Dialog[str | None]):
    """Enter tries a new text, and saves a text that has been tried. The result is the saved text, or None."""

    AUTO_FOCUS = "Input"

    def __init__(self, setup: CheckSetup, service: str, example: CheckExample) -> None:
        super().__init__(f"Check of {service}", {"esc": "cancel", "enter": "try, then save"})
        self._setup = setup
        self._service = service
        self._example = example
        self._saved = setup.check_of(service)
        self.form = FormFields({_FIELD: "a URL or a command"}, {_FIELD: self._saved or example.check})
        self._tried = ""
        self.result: ServiceCheckResult | None = None
        """The result for `_tried`; None while it runs."""
        self.problem = ""

    @property
    def _check(self) -> str:
        return self.form.values[_FIELD]

    def fields(self) -> Sequence[Widget]:
        return [self.form]

    def body(self, context: RenderContext) -> Sequence[Row]:
        check = self._check
        note = f"{self._example.note} {_HOW}" if check == self._example.check else _HOW
        # The field shows only a part of a long text, and the operator must see all that is to run as root.
        shown = render_command(check, context) if display_width(check) > context.width - _LABEL else []
        return [*context.note(note), *shown, BLANK_ROW, *self._render_state(context)]

    def _render_state(self, context: RenderContext) -> list[Row]:
        result = self.result
        if self.problem:
            return context.text(self.problem, first=mark("needs"))
        if not self._check:
            return context.text("Press Enter to remove the check." if self._saved else "Enter a URL or a command.")
        if self._check != self._tried:
            return context.text("Press Enter to run it once.")
        if result is None:
            return context.text(f"Running the check. The timeout is {TIME_LIMIT} s.", first=mark("running"))
        where = f" on {result.node} at {format_clock(result.at)}" if result.at else ""
        if result.outcome is CheckOutcome.PASSED:
            return context.text(f"Passed{where}. Press Enter to save and approve it.", first=mark("done"))
        has_failed = result.outcome is CheckOutcome.FAILED
        text = f"{'Failed' if has_failed else 'Could not run'}{where}: {result.error}"
        rows = context.text(text, first=mark("failed" if has_failed else "needs"))
        return rows + context.text("Correct it, or press Enter to save and approve it anyway.", first="  ")

    def on_input_changed(self) -> None:
        self.problem = ""
        self.update_content()

    def choose(self, key: str) -> None:
        if key != "enter":
            self.answer(None)
            return
        try:
            self._continue(self._check)
        except CorotuiError as error:
            self.problem = str(error)
        self.update_content()

    def _continue(self, check: str) -> None:
        if self._tried and self.result is None:
            return  # one trial at a time
        if check and check != self._tried:
            require_readable(self._service, check)
            self._tried = check
            self.result = None
            self.run_worker(self._try(check))
        elif check or self._saved:
            self._setup.save(self._service, check)
            self.answer(check)

    async def _try(self, check: str) -> None:
        try:
            self.result = await self._setup.try_once(self._service, check)
        except CorotuiError as error:
            self.result = ServiceCheckResult(self._service, CheckOutcome.NOT_RUN, error=error.what)
        self.update_content()
