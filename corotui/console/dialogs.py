"""The dialogs at the lower end of the screen: questions, forms, the help, and the palette of Ctrl+P."""

from __future__ import annotations

import asyncio
import contextvars
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Any, ClassVar, TypeVar

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Vertical
from textual.screen import ModalScreen
from textual.timer import Timer
from textual.widget import Widget
from textual.widgets import Input

import corotui
from corotui.cluster.model import (
    Node,
    Ssh,
    host_fault,
    jump_fault,
    name_fault,
    name_from_host,
    path_fault,
    split_destination,
    user_fault,
)
from corotui.cluster.phrasing import format_list, format_node_names
from corotui.cluster.text import lines_of
from corotui.console.command_line import Entry, search
from corotui.console.keys import LETTERS, KeyBinding, display_key
from corotui.console.render.layout import (
    BLANK_ROW,
    GLYPHS,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    faint,
    mark,
    sections,
    spread,
)
from corotui.console.terminal.app import ConsolePart
from corotui.console.widgets import ButtonRow, Buttons, FormFields, RowList, StatusLine
from corotui.errors import CorotuiError, UsageError
from corotui.messages.glossary import load_glossary
from corotui.ssh.openssh import key_command
from corotui.ssh.prompts import Secret, SudoAnswer

T = TypeVar("T")

PAUSE = 0.5  # seconds without a key after which the next one is meant for a question that came unexpectedly
LINE_PAUSE = 3.0  # the same pause after half a line: else the rest of a password would be sent as the whole password
_NOT_TAKEN = "What you typed was not taken: this question had just come up."
_FRAME_HEIGHT = 5  # lines that the body must leave for heading, gaps, buttons, and a look at the screen behind


class Dialog(ConsolePart, ModalScreen[T]):
    """A question with a body, fields and buttons. Subclasses define them, and turn the chosen button into a result."""

    DEFAULT_CSS = """
    Dialog { align: left bottom; background: transparent; }
    Dialog > Vertical { height: auto; max-height: 100%; padding: 0 0 1 0; background: $background; }
    Dialog RowList { height: auto; }
    """
    AUTO_FOCUS = "ButtonRow"
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("escape,ctrl+c,ctrl+q", "decline", show=False, priority=True),
        Binding("up,k", "scroll_body(-1)", show=False),
        Binding("down,j", "scroll_body(1)", show=False),
        Binding("pageup", "scroll_body(-10)", show=False),
        Binding("pagedown", "scroll_body(10)", show=False),
    ]

    def __init__(self, heading: str, buttons: Buttons) -> None:
        """`heading`: the question, in a few words."""
        super().__init__()
        self.heading = heading
        self.buttons = buttons
        self._harmless = next(iter(buttons))
        self.is_unexpected = False
        """Whether work opened the dialog, not a key. Keys typed at that moment are meant for something else: the dialog
        takes none before it is drawn and the operator has paused."""
        self._pause: Timer | None = None
        self._is_amid_line = False  # whether the last key that was dropped leaves a line without its Enter
        self._sheet = Vertical()
        self._heading_line = StatusLine()
        self._notice = StatusLine()
        self.rows = RowList(focusable=False)
        """What the operator needs to know to answer."""

    def answer(self, result: T) -> None:
        """Closes the dialog with a result. A second call, from a key pressed twice, does nothing."""
        if self.is_current:
            self.dismiss(result)

    @property
    def takes_keys(self) -> bool:
        """Whether keys and clicks reach the dialog. Only then a button is marked or a field has the cursor."""
        return self._sheet.is_attached and not self._sheet.disabled

    def body(self, context: RenderContext) -> Sequence[Row]:
        """Returns what the operator needs to know to answer."""
        return ()

    def fields(self) -> Sequence[Widget]:
        """Returns widgets between body and buttons. Each has the class "field"."""
        return ()

    def choose(self, key: str) -> None:
        """Called with the key of the chosen button; answers, unless something is wrong."""
        raise NotImplementedError

    def action_decline(self) -> None:
        """Esc: chooses the harmless button."""
        if self.takes_keys:
            self.choose(self._harmless)
        else:
            self._drop("escape")

    def compose(self) -> ComposeResult:
        self._sheet.disabled = self.is_unexpected
        with self._sheet:
            yield self._heading_line
            yield self.rows
            yield from self.fields()
            yield self._notice
            yield ButtonRow(self.buttons, self.choose)

    def on_mount(self) -> None:
        self.update_content()
        if self.is_unexpected:
            self.call_after_refresh(self._wait_for_pause)

    def on_key(self, event: events.Key) -> None:
        if not self.takes_keys:
            event.stop()
            event.prevent_default()
            self._drop(event.key)
        elif event.key == "question_mark":
            left, right = (display_key(key, ascii=self.style_context.ascii) for key in ("left", "right"))
            text = f"{left} and {right} choose, Enter takes what is marked. Esc: {self.buttons[self._harmless]}."
            self._notice.show(StyledLine(" ", (text, "context")))

    def on_paste(self, event: events.Paste) -> None:
        if not self.takes_keys:
            self._drop("paste")

    def _drop(self, key: str) -> None:
        """Says that a key was not taken, and waits for the end of what is being typed."""
        self._notice.show(StyledLine(" ", (_NOT_TAKEN, "needs")))
        self._is_amid_line = key not in ("enter", "escape") and bool(self.query(".field"))
        self._wait_for_pause()

    def _wait_for_pause(self) -> None:
        """Takes keys after a moment without one."""
        if self._pause is not None:
            self._pause.stop()
        self._pause = self.set_timer(LINE_PAUSE if self._is_amid_line else PAUSE, self._take_keys)

    def _take_keys(self) -> None:
        if self._sheet.disabled:
            self._sheet.disabled = False
            self.focus_next(self.AUTO_FOCUS or "*")

    def on_resize(self) -> None:
        self.update_content()

    def update_content(self) -> None:
        """Renders heading and body for the size of the screen."""
        width, height = self.app.size
        self._heading_line.show(self.style_context.render_context(width).rule(self.heading))
        rows = self.body(self.style_context.render_context(max(8, width - 3)))
        fields_height = sum(max(1, widget.size.height) for widget in self.query(".field"))
        self.rows.styles.height = max(0, min(len(rows), height - fields_height - _FRAME_HEIGHT))
        self.rows.set_rows(rows)

    def action_scroll_body(self, lines: int) -> None:
        """Scrolls the body. The buttons keep the focus."""
        self.rows.scroll_relative(y=lines, animate=False)

    def on_input_submitted(self) -> None:
        """Enter in a field: chooses the button of that key."""
        self.choose("enter")


# Questions


_ONLY_KEY = "ctrl+o"  # printable keys go into the field


class Sheet(Dialog[str]):
    """Shows rows, and returns the key of the button that is chosen. Without buttons it is only read."""

    def __init__(self, heading: str, body: Callable[[RenderContext], Sequence[Row]], **buttons: str) -> None:
        """`body` makes the rows for the width of the screen."""
        super().__init__(heading, buttons or {"q": "back"})
        self._body = body

    def body(self, context: RenderContext) -> Sequence[Row]:
        return self._body(context)

    def choose(self, key: str) -> None:
        self.answer(key)


def ask_to_confirm(title: str, text: str, commands: Iterable[tuple[str, str]], node_count: int, **more: str) -> Sheet:
    """Asks whether to do what the title says ("Install corosync on 3 nodes").

    `text`: what it means, a sentence per line. `commands`: (node, command line); each is shown once.
    `node_count`: nodes of the cluster. `more`: buttons between no and yes.
    """
    nodes: dict[str, list[str]] = {}
    for node, command in commands:
        nodes.setdefault(command, []).append(node)
    labels = {command: format_node_names(names, node_count) for command, names in nodes.items()}
    column = min(max(map(len, labels.values()), default=0), 24)

    def render(context: RenderContext) -> list[Row]:
        told = context.text(*filter(str.strip, lines_of(text)))
        run: list[Row] = []
        for command, label in labels.items():
            first = StyledLine(StyledLine(label).pad(column), ("  $ ", "context"))
            for line in lines_of(command) or [""]:
                run += context.text(line, first=first)
                first = StyledLine(" " * first.width)
        return sections(told, run)

    return Sheet(title, render, n="not now", **more, y="yes")


def ask_how_to_quit(work: str) -> Sheet:
    """Asks what happens to running work ("rolling out to 3 nodes"); returns n to stay, s to stop, r to let it run."""

    if_stopped = (
        "If you stop it, it ends at its next safe point: a rollout on all nodes or on none, a rolling restart after "
        "this node."
    )
    if_left = (
        "If you let it run, it goes on in this terminal without the screen, also when the terminal is lost. The next "
        "console shows it."
    )
    buttons = {"n": "stay here", "s": "stop it, then quit", "r": "quit, let it run"}
    running = f"Still running: {work}."
    return Sheet(
        "Work is running", lambda context: context.text(running) + context.note(if_stopped, if_left), **buttons
    )


def ask_about_host_key(node: str, host: str, port: int, key_type: str, fingerprint: str) -> Sheet:
    """Asks whether the host key of a new node is the right one."""
    address = host if port == 22 else f"{host} port {port}"

    def render(context: RenderContext) -> list[Row]:
        return sections(
            context.text(f"{address} has a host key that was never seen before:"),
            context.text(fingerprint, style="strong", first=faint(f"  {key_type}  "), indent=2),
            [
                *context.note("To compare it, run this on the node's own console:"),
                *context.note(key_command(key_type), first="  "),
                *context.note("If you accept it, it is kept in the cluster directory, and any other key is refused."),
            ],
        )

    return Sheet(f"First contact with {node}", render, n="refuse", y="it is the same, accept")


class SecretDialog(Dialog[SudoAnswer | None]):
    """Asks for a password or a passphrase, which is kept in memory only. The result has it, and the nodes on which sudo
    may get it; it is None if the operator declined."""

    DEFAULT_CSS = """
    SecretDialog Input { border: none; height: 1; margin: 1 0 0 1; padding: 0; background: $panel; }
    """
    AUTO_FOCUS = "Input"
    BINDINGS: ClassVar[list[BindingType]] = [Binding(_ONLY_KEY, "only_first", show=False)]

    def __init__(self, heading: str, text: str, sudo_nodes: Sequence[str] = ()) -> None:
        """`text`: what the secret is for, a sentence per line. `sudo_nodes`: those that a password of sudo may be given
        to; the first one asks for it."""
        buttons = {"esc": "go on without", "enter": "use it"}
        if len(sudo_nodes) > 1:
            buttons = {
                "esc": "go on without",
                _ONLY_KEY: f"only {sudo_nodes[0]}",
                "enter": f"use it on all {len(sudo_nodes)}",
            }
        super().__init__(heading, buttons)
        self._text = text
        self._sudo_nodes = tuple(sudo_nodes)

    def body(self, context: RenderContext) -> Sequence[Row]:
        return context.text(*lines_of(self._text))

    def fields(self) -> Sequence[Widget]:
        field = Input(password=True, classes="field", select_on_focus=False)
        field.cursor_blink = False
        return (field,)

    def action_only_first(self) -> None:
        """Uses the password on no other node."""
        if self._sudo_nodes:
            self.choose(_ONLY_KEY)

    def choose(self, key: str) -> None:
        field = self.query_one(Input)
        secret = Secret.from_text(field.value)
        field.value = ""  # the strings of the field cannot be overwritten, see Secret
        nodes = self._sudo_nodes[:1] if key == _ONLY_KEY else self._sudo_nodes
        self.answer(SudoAnswer(secret, nodes) if secret and key != "esc" else None)


class ConsolePrompter:
    """A `Prompter` of ssh. While there is no screen, every question is declined."""

    def __init__(self) -> None:
        self._open_dialog: Callable[..., object] | None = None
        self._lock = asyncio.Lock()
        self._pending_answer: asyncio.Future[Any] | None = None

    def attach(self, open_dialog: Callable[..., object]) -> None:
        """Questions appear on a screen from now on; see `ConsoleApp.open_dialog`."""
        self._open_dialog = partial(contextvars.copy_context().run, open_dialog)  # a task that asks may lack the app's

    def detach(self) -> None:
        """The screen is gone: an open question and all others are declined."""
        self._open_dialog = None
        _settle(self._pending_answer, None)

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        return await self._ask(ask_about_host_key, node, host, port, key_type, fingerprint) == "y"

    async def password(self, node: str, prompt: str) -> Secret | None:
        return await self._ask_secret(f"{node} asks", prompt.strip() or "Password:")

    async def passphrase(self, path: str) -> Secret | None:
        return await self._ask_secret("Passphrase of a key", f"{path} is protected by a passphrase.")

    async def sudo_password(self, node: str, user: str, others: Sequence[str]) -> SudoAnswer | None:
        where = (
            f"{format_list(others)} can be given it too: you choose below." if others else f"It is used on {node} only."
        )
        text = f"sudo on {node} asks for {user}'s password. It is kept in memory.\n{where}"
        return await self._ask(SecretDialog, f"sudo on {node}", text, (node, *others))

    async def _ask_secret(self, heading: str, text: str) -> Secret | None:
        answer = await self._ask(SecretDialog, heading, text)
        return answer.password if answer else None

    async def _ask(self, make_dialog: Callable[..., Dialog[T]], *arguments: object) -> T | None:
        """Shows a dialog and waits for its result; None if there is no screen, or none any more."""
        async with self._lock:
            if self._open_dialog is None:
                return None
            answer: asyncio.Future[T | None] = asyncio.get_running_loop().create_future()
            self._pending_answer = answer
            dialog = make_dialog(*arguments)
            dialog.is_unexpected = True
            self._open_dialog(dialog, partial(_settle, answer))
            try:
                return await answer
            except asyncio.CancelledError:
                dialog.call_later(dialog.answer, None)
                raise


def _settle(answer: asyncio.Future[Any] | None, result: object) -> None:
    """Gives a question its answer, unless it has one or is no longer asked."""
    if answer is not None and not answer.done():
        answer.set_result(result)


# Forms


class Form(Dialog[None]):
    """Fields to fill in. If what they hold is not accepted, the form says why and stays."""

    AUTO_FOCUS = "Input"

    def __init__(
        self, heading: str, text: str, button: str, form: FormFields, accept: Callable[[Mapping[str, str]], object]
    ) -> None:
        """`button`: what Enter does. `accept` does that with the values of the fields, or raises a CorotuiError."""
        super().__init__(heading, {"esc": "cancel", "enter": button})
        self.text = text
        """What is said while nothing is wrong."""
        self.problem = ""
        """What is wrong."""
        self.form = form
        self._accept = accept

    def body(self, context: RenderContext) -> Sequence[Row]:
        return context.text(self.problem, first=mark("needs")) if self.problem else context.note(self.text)

    def fields(self) -> Sequence[Widget]:
        return [self.form]

    def choose(self, key: str) -> None:
        try:
            if key == "enter":
                self._accept(self.form.values)
            self.answer(None)
        except CorotuiError as error:
            self.problem = str(error)
            self.update_content()


class NodeForm(Form):
    """Adds a node, or changes how ssh reaches it."""

    HINTS: ClassVar = {
        "host": "name or address that ssh connects to; user@host works too",
        "name": "its name; empty: the same as the host",
        "user": "empty: from ~/.ssh/config",
        "sudo": "yes or no: whether the user becomes root with sudo",
        "port": "empty: 22, or from ~/.ssh/config",
        "key": "private key file; empty: the default keys and the agent",
        "through": "jump host; empty: none",
    }

    def __init__(
        self,
        save: Callable[[Node], object],
        *,
        changed: Node | None = None,
        like: Node | None = None,
        title: str = "Add a node",
    ) -> None:
        """`save` may refuse the node by a CorotuiError. `changed`: the node that is changed; None for a new one, which
        starts with the ssh settings of `like`."""
        node = changed or like
        ssh = node.ssh if node is not None else Ssh()
        values = {
            "host": changed.host if changed else "",
            "name": changed.name if changed else "",
            "user": ssh.user or "",
            "sudo": "yes" if ssh.sudo else "no",
            "port": str(ssh.port or ""),
            "key": ssh.key or "",
            "through": ssh.jump or "",
        }
        title = f"How ssh reaches {changed.name}" if changed else title
        text = "Tab or ↓ goes to the next line, Enter saves, Esc cancels."
        super().__init__(title, text, "save", FormFields(self.HINTS, values), lambda values: save(self._parse(values)))
        self._changed = changed

    def _refuse(self, field: str, problem: str) -> UsageError:
        self.form.edit(field)
        return UsageError(problem, changed="")

    def _parse(self, values: Mapping[str, str]) -> Node:
        user, host, port = split_destination(values["host"])
        user = user or values["user"] or None
        port = port or values["port"] or None
        if not host:
            raise self._refuse("host", "The node needs a host.")
        name = values["name"] or name_from_host(host)
        checks = (
            ("host", host, host_fault),
            ("name", name, name_fault),
            ("user", user, user_fault),
            ("key", values["key"], path_fault),
            ("through", values["through"], jump_fault),
        )
        for field, value, fault in checks:
            if value and (problem := fault(value)):
                raise self._refuse(field, f"{value!r} {problem}.")
        if port is not None and not (port.isascii() and port.isdigit() and 0 < int(port[:6]) < 65536):
            raise self._refuse("port", f"{port!r} is not a port. Ports are 1 to 65535.")
        sudo = values["sudo"].lower()
        if sudo not in ("yes", "no", "y", "n", ""):
            raise self._refuse("sudo", "sudo must be yes or no.")
        ssh = Ssh(
            user=user,
            port=int(port) if port else None,
            sudo=sudo in ("yes", "y"),
            jump=values["through"] or None,
            key=values["key"] or None,
        )
        old = self._changed
        return Node(name, host, ssh, local=old is not None and old.local and old.host == host)


# The help of a screen


_COLUMN = 7  # cells of a key, or of the word before a text
_MEANINGS = {
    "done": "done",
    "running": "current",
    "todo": "to do",
    "needs": "needs you",
    "failed": "failed",
    "stale": "stale",
    "up": "up",
    "down": "down",
    "partly": "partly, or in progress",
}
"""State -> what its glyph says."""


@dataclass(frozen=True, slots=True)
class HelpTopic:
    """What `?` says about a screen."""

    title: str
    """Its name."""
    what: str
    """What it shows, and what can be done there."""
    why: str
    """Why that is needed, or why it is safe."""
    shell: str
    """How to do the same in a shell, with a verb of corotui."""
    node: str
    """What one types on a node to see it, or do it, by hand."""


@cache
def help_topic(title: str) -> HelpTopic:
    """Reads what the guide says of a screen in `guide/screens.md`: four paragraphs beside its pictures."""
    page = Path(corotui.__file__).with_name("guide") / "screens.md"
    section = page.read_text("utf-8").replace("`", "").partition(f"\n## {title}\n")[2].partition("\n## ")[0]
    texts = [text for text in section.strip().split("\n\n") if not re.search(r"^!|:$", text)]
    what, why, shell, node = texts
    return HelpTopic(title, what, why, shell.partition(": ")[2], node.partition(": ")[2])


class HelpDialog(Dialog[None]):
    """The help of a screen: its text, its keys, the keys that work everywhere, and what the glyphs mean. Or the
    glossary."""

    def __init__(self, topic: HelpTopic, own_keys: Sequence[KeyBinding], global_keys: Sequence[KeyBinding]) -> None:
        super().__init__(topic.title, {"q": "back", "w": "words"})
        self._topic = topic
        self._own_keys = own_keys
        self._global_keys = global_keys
        self._shows_glossary = False

    def body(self, context: RenderContext) -> Sequence[Row]:
        if self._shows_glossary:
            return _render_texts(load_glossary(), context, style="strong")
        topic = self._topic
        glyphs = "   ".join(f"{GLYPHS[state][0]} {means}" for state, means in _MEANINGS.items())
        return sections(
            _render_texts({"what": topic.what, "why": topic.why, "shell": topic.shell, "node": topic.node}, context),
            self._render_keys(self._own_keys, context),
            self._render_keys(self._global_keys, context),
            context.note(glyphs) + context.note("In most terminals, dragging with Shift held selects text."),
        )

    def _render_keys(self, keys: Sequence[KeyBinding], context: RenderContext) -> list[Row]:
        texts = {}
        for key in keys:
            reason = f" (not now: {key.disabled_reason})" if key.disabled_reason else ""
            texts[display_key(key.shown_key, ascii=self.style_context.ascii)] = (
                f"{key.help or LETTERS.get(key.key, key.label)}{reason}"
            )
        return _render_texts(texts, context, style="key")

    def choose(self, key: str) -> None:
        if key == "w":
            self._shows_glossary = not self._shows_glossary
            self.heading = "Glossary" if self._shows_glossary else self._topic.title
            self.update_content()
            self.rows.show_from(0)
        else:
            self.answer(None)


def _render_texts(texts: Mapping[str, str], context: RenderContext, style: StyleName = "context") -> list[Row]:
    """Returns each text with what it is about before it."""
    column = max([_COLUMN, *(len(word) + 2 for word in texts)])
    return [
        row
        for word, text in texts.items()
        for row in context.text(text, first=StyledLine((f"{word:<{column}}", style)))
    ]


# The palette of Ctrl+P


_ROWS = 8  # matches that are seen at once; the dialog keeps its height whatever is typed


class PaletteDialog(Dialog[None]):
    """Arrows choose a match, Enter closes the dialog and does it."""

    AUTO_FOCUS = "Input"

    def __init__(
        self, entries: Sequence[Entry], hint: str = "a step, a command, a node, a finding, an option or a word"
    ) -> None:
        """`hint`: what can be found."""
        super().__init__("Go to, do or explain", {"esc": "back", "enter": "take it"})
        self._hint = hint
        self._entries = entries
        self._found: Sequence[Entry] = entries
        self._index = 0

    def body(self, context: RenderContext) -> Sequence[Row]:
        first = max(0, self._index - _ROWS + 1)
        rows = []
        for number, entry in enumerate(self._found[first : first + _ROWS], first):
            text = StyledLine(mark("running"), (entry.text, "strong")) if number == self._index else f"  {entry.text}"
            rows.append(Row(spread(text, faint(entry.kind), context.width)))
        rows = rows or context.note("Nothing is called so.")
        return [*rows, *[BLANK_ROW] * (_ROWS - len(rows))]

    def fields(self) -> Sequence[Widget]:
        return [FormFields({"find": self._hint}, {})]

    def on_input_changed(self, event: Input.Changed) -> None:
        self._found, self._index = search(self._entries, event.value), 0
        self.update_content()

    def action_scroll_body(self, lines: int) -> None:
        """Arrows and page keys: choose another match."""
        self._index = max(0, min(self._index + lines, len(self._found) - 1))
        self.update_content()

    def choose(self, key: str) -> None:
        if key == "esc":
            self.answer(None)
        elif self._found:
            self.answer(None)
            self._found[self._index].run()
