"""The menu of the actions for the selected item, the cluster and the screen."""

from collections.abc import Sequence

from textual import events

from corotui.console.dialogs.base import Dialog
from corotui.console.keys import LETTERS, NO_KEY, KeyBinding, KeyScope, display_key
from corotui.console.render.layout import RenderContext, Row, StyledLine, faint

_KEY_WIDTH = len("Space ")


class ActionMenu(Dialog[KeyBinding | None]):
    """Returns the action that the operator chooses with Enter, or with the action's own key."""

    AUTO_FOCUS = "RowList"

    def __init__(self, keys: Sequence[KeyBinding], selection: str, screen: str) -> None:
        """`selection` and `screen` are the headings of the actions for the selected item and for the screen."""
        super().__init__("Actions", {"esc": "back", "enter": "select"})
        self._headings = {KeyScope.SELECTION: selection, KeyScope.CLUSTER: "Cluster", KeyScope.SCREEN: screen}
        self.offered = self._listed(keys)
        self.rows.can_focus = True

    def _listed(self, keys: Sequence[KeyBinding]) -> list[KeyBinding]:
        return [key for key in keys if key.scope in self._headings and key.key not in ("enter", "escape")]

    def update_reasons(self, keys: Sequence[KeyBinding]) -> None:
        """Show why each action is disabled now. The entries stay the same, so that none changes under the cursor."""
        current = {(key.key, key.label): key for key in self._listed(keys)}
        self.offered = [current.get((key.key, key.label), key) for key in self.offered]
        self.update_content()

    def body(self, context: RenderContext) -> Sequence[Row]:
        rows = []
        for scope, heading in self._headings.items():
            keys = [key for key in self.offered if key.scope is scope]
            if keys:
                rows.append(Row(StyledLine((heading, "strong"))))
            rows += [Row(self._render_action(key).truncate(context.width), key.key) for key in keys]
        return rows or context.note("This screen has no actions now.")

    def _render_action(self, key: KeyBinding) -> StyledLine:
        shown = "" if key.shown_key == NO_KEY else display_key(key.shown_key, ascii=self.style_context.ascii)
        label_width = max(len(other.label) for other in self.offered) + 2
        line = StyledLine(" ", (f"{shown} ".ljust(_KEY_WIDTH), "key"), key.label.ljust(label_width))
        if key.disabled_reason:
            return StyledLine(line, key.disabled_reason).styled("context")
        return StyledLine(line, faint(key.help or LETTERS.get(key.key, "")))

    def on_key(self, event: events.Key) -> None:
        pressed = next((key for key in self.offered if key.shown_key == event.key), None)
        if event.key == "enter":
            self.choose("enter")
        elif pressed is not None:
            self.answer(pressed)
        else:
            return
        event.stop()
        event.prevent_default()

    def choose(self, key: str) -> None:
        selected = next((action for action in self.offered if action.key == self.rows.selected), None)
        self.answer(selected if key == "enter" else None)
