"""The dialog that shows the commands of cluster.toml that a plan needs, and prompts for their approval."""

from collections.abc import Sequence

from corotui.cluster.operator_commands import OperatorCommand
from corotui.console.dialogs.base import Dialog
from corotui.views.layout import RenderContext, Row, StyledLine, sections

_WHY = "This directory has commands that you have not approved. An approval lasts until the text changes."
_READ_ON = "There is more text. Read it to its end, and press y again."


def render_command(text: str, context: RenderContext) -> list[Row]:
    """Return the whole text of a command. `context.text` would rewrite a command of corotui in it."""
    rows: list[Row] = []
    for line in text.strip("\n").expandtabs(4).split("\n"):
        rows += map(Row, StyledLine("  ").wrap(line, context.width, style="strong", indent=4))
    return rows


class ApprovalDialog(Dialog[bool]):
    """The result is True if the operator approves all commands. The plan follows in a dialog of its own."""

    def __init__(self, commands: Sequence[OperatorCommand]) -> None:
        super().__init__("Approve the commands of this plan", {"n": "cancel", "y": "approve, then show the plan"})
        self._commands = commands

    def body(self, context: RenderContext) -> Sequence[Row]:
        parts = [context.text(item.introduction) + render_command(item.text, context) for item in self._commands]
        return sections(context.note(_WHY), *parts)

    def choose(self, key: str) -> None:
        if key == "y" and self.rows.scroll_y < self.rows.max_scroll_y:
            self.action_scroll_body(max(1, self.max_body_height - 1))
            self._notice.show(StyledLine(" ", (_READ_ON, "needs")))
        else:
            self.answer(key == "y")
