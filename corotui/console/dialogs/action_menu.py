"""The menu of the actions for the selected item, the screen and the cluster."""

from collections.abc import Collection, Sequence

from textual import events

from corotui.console.dialogs.picking import PickDialog
from corotui.console.keys import LETTERS, NO_KEY, KeyBinding, KeyScope, display_key
from corotui.views.layout import RenderContext, Row, StyledLine, faint, mark


class ActionMenu(PickDialog[KeyBinding | None]):
    """Returns the action that the operator chooses with Enter, a click, or the action's own key."""

    max_width = 90

    def __init__(
        self,
        keys: Sequence[KeyBinding],
        selection: str,
        screen: str,
        *,
        refusal: str,
        passing: Collection[str],
        tools: Sequence[KeyBinding],
    ) -> None:
        """`selection` and `screen` are the headings of the actions for the selected item and for the screen.

        `refusal` is why no change can start. A disabled action is listed only if its reason is one of `passing`.
        `tools` are keys of the console itself, which become buttons.
        """
        self._tools = {key.shown_key: key for key in tools if key.shown_key != NO_KEY}
        super().__init__("Actions", others={shown: key.label for shown, key in self._tools.items()})
        self._headings = {KeyScope.SELECTION: selection, KeyScope.SCREEN: screen, KeyScope.CLUSTER: "Cluster"}
        self._refusal = refusal
        self._keys = [key for key in keys if key.scope in self._headings and key.key not in ("enter", "escape")]
        self.offered = [key for key in self._keys if key.disabled_reason in ("", *passing)]

    def update_reasons(self, keys: Sequence[KeyBinding], refusal: str) -> None:
        """Show why each action is disabled now. The entries stay the same, so that none changes under the cursor."""
        current = {(key.key, key.label): key for key in keys}
        self.offered = [current.get((key.key, key.label), key) for key in self.offered]
        self._refusal = refusal
        self.update_content()

    def body(self, context: RenderContext) -> Sequence[Row]:
        return context.text(self._refusal, first=mark("needs")) if self._refusal else ()

    def entries(self, context: RenderContext) -> Sequence[Row]:
        rows = []
        for scope, heading in self._headings.items():
            keys = [key for key in self.offered if key.scope is scope]
            if keys:
                rows.append(Row(context.rule(heading)))
            rows += [Row(self._render_action(key).truncate(context.width), key.key) for key in keys]
        return rows or context.note("This screen has no actions now.")

    def _display_key(self, key: KeyBinding) -> str:
        return "" if key.shown_key == NO_KEY else display_key(key.shown_key, ascii=self.style_context.ascii)

    def _render_action(self, key: KeyBinding) -> StyledLine:
        key_width = max(len(self._display_key(other)) for other in self.offered) + 2
        label_width = max(StyledLine(other.label).width for other in self.offered) + 2
        shown_key = StyledLine((self._display_key(key), "key")).pad(key_width)
        about = key.help or LETTERS.get(key.key, "")
        if key.disabled_reason not in ("", self._refusal):
            about = key.disabled_reason
        line = StyledLine(" ", shown_key, StyledLine(key.label).pad(label_width), faint(about))
        return line.styled("context") if key.disabled_reason else line

    def on_key(self, event: events.Key) -> None:
        """The key of an omitted action closes the menu too, so that the screen shows why it does not apply."""
        pressed = next((key for key in self._keys if key.shown_key == event.key), self._tools.get(event.key))
        if pressed is not None:
            event.stop()
            event.prevent_default()
            self.answer(pressed)

    def choose(self, key: str) -> None:
        selected = next((action for action in self.offered if action.key == self.pick_list.selected), None)
        self.answer(selected if key == "enter" else self._tools.get(key))
