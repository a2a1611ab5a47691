"""The list of clusters, each with its state once its nodes have answered. A cluster that is opened lies over it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from textual import events
from textual.app import ComposeResult
from textual.screen import Screen

from corotui.cluster.finding import Severity
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_clock, format_count
from corotui.console.app import load_workflow, show_to_the_end
from corotui.console.background import BackgroundTasks
from corotui.console.dialogs.forms import Form, NodeForm
from corotui.console.dialogs.help import HelpDialog, help_topic
from corotui.console.dialogs.palette import PaletteDialog
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.keymap.actions import CLUSTER_LIST
from corotui.console.keys import KeyBinding, default_key, with_own_keys
from corotui.console.main_screen import MainScreen
from corotui.console.render.layout import RenderContext, Row, StyledLine, faint, mark, sections, spread
from corotui.console.search import Entry
from corotui.console.session import Session
from corotui.console.style import terminal_style
from corotui.console.terminal.app import ConsoleApp, ConsolePart
from corotui.console.terminal.pages import OpenCluster
from corotui.console.widgets import CommandInput, FormFields, HorizontalRule, KeyHints, MessageBar, RowList, StatusLine
from corotui.directory import Directory
from corotui.directory.known_clusters import known_clusters, remember_cluster, user_state_folder
from corotui.errors import CorotuiError, UsageError

if TYPE_CHECKING:
    from corotui.workflow.clusters import ClusterOverview

_MAX_NAME = 24  # cells
_MIN_PATH_WIDTH = 76  # cells of the list below which no directory is shown
_MIN_PATH = 12  # cells that a directory needs to tell anything
_MAX_PATH = 40  # characters of it in the palette
_GAP = 2  # cells between the state and the directory
_OLD_AFTER = 60.0  # seconds after which an answer is shown with its age; a round of many clusters takes half of that
_PAUSE = 15.0  # seconds between the last answer and the next question
_SURVEY = "survey"  # the watch that asks the nodes
_FIRST_STEPS = {
    "t": "the tour: five minutes on a practice cluster, from bare nodes to a ring that is broken and mended",
    "p": "a practice cluster on this machine: three real nodes to try everything on",
    "n": "a new cluster directory, for machines that you reach by ssh",
    "a": "a cluster that runs already: corosync.conf and nodes are read from one of its nodes",
}
_NEW = "It holds how to reach the nodes, and their corosync.conf. No node is touched."
_READONLY = "This console is read-only. Start it without --readonly to make a cluster."


def cluster_rows(
    directories: Sequence[Path], seen: Mapping[Path, ClusterOverview], context: RenderContext
) -> list[Row]:
    """A row for each directory, in its order; without any, what to do first."""
    if not directories:
        text = "No cluster yet. A cluster is a directory with its cluster.toml; the nodes need only sshd."
        steps = (context.text(what, first=StyledLine("  ", (key, "key"), "  ")) for key, what in _FIRST_STEPS.items())
        return sections(context.note(text), [row for step in steps for row in step])
    names = cluster_names(directories, seen)
    width = min(_MAX_NAME, max(map(len, names.values())))
    return [Row(_render_cluster(path, names[path], width, seen.get(path), context), path) for path in directories]


def cluster_names(directories: Sequence[Path], seen: Mapping[Path, ClusterOverview]) -> dict[Path, str]:
    """The name of each cluster: that of its directory until its nodes were asked."""
    return {path: seen[path].name if path in seen else path.name for path in directories}


def summary_line(
    directories: Sequence[Path], seen: Mapping[Path, ClusterOverview], context: RenderContext
) -> StyledLine:
    """The header: how many clusters there are, and how many need somebody."""
    # `seen` may know clusters that are gone.
    answered = [seen[path] for path in directories if path in seen and not _is_old(seen[path], context)]
    waiting = len(directories) - len(answered)
    bad = sum(each.severity in (Severity.ERROR, Severity.WARNING) for each in answered)
    left = StyledLine(" ", ("corotui", "strong"), f"  {format_count(len(directories), 'cluster')}")
    if waiting:
        return spread(left, faint(f"asking {waiting} "), context.width)
    if not directories:
        return left
    needs = StyledLine((f"{bad} of them {'needs' if bad == 1 else 'need'} you ", "broken"))
    return spread(left, needs if bad else faint("all in order "), context.width)


def _render_cluster(
    path: Path, name: str, width: int, overview: ClusterOverview | None, context: RenderContext
) -> StyledLine:
    named = StyledLine(StyledLine(name).pad(width), "  ")
    if overview is None:
        line = StyledLine(mark("busy"), named, ("asking", "context"))
    elif _is_old(overview, context):
        line = StyledLine(mark("old"), named, f"{context.ago(overview.at)}: {overview.summary}")
    else:
        # A clock, as an age would change each second: the nodes are asked again after half a minute.
        asked = f"  at {format_clock(overview.at)}" if overview.ring or overview.error else ""
        line = StyledLine(mark(overview.severity), named, overview.summary)
        line = StyledLine(line.truncate(context.width - len(asked)), (asked, "context"))
    available = context.width - line.width - _GAP
    if context.width < _MIN_PATH_WIDTH or available < _MIN_PATH:
        return line
    return spread(line, faint(short_path(path, available)), context.width)


def _is_old(overview: ClusterOverview, context: RenderContext) -> bool:
    """Whether the answer is from before another cluster was open, or from before this machine slept."""
    return context.now - overview.at >= _OLD_AFTER


def short_path(path: Path, width: int) -> str:
    """The path as the operator's shell writes it. Of a long one the end, at most `width` characters."""
    home = Path.home()
    text = f"~/{path.relative_to(home)}" if path != home and path.is_relative_to(home) else str(path)
    return text if len(text) <= width else f"…{text[1 - width :]}"


class ClusterListScreen(ConsolePart, Screen[None]):
    """Header, list and keys."""

    DEFAULT_CSS = "ClusterListScreen { background: $background; overflow: hidden; }"
    AUTO_FOCUS = "RowList"

    def __init__(
        self, app: ConsoleApp, here: Path, selected: Path, *, readonly: bool = False, slow: bool = False
    ) -> None:
        """`here`: the folder in which clusters are looked for. `selected`: where the cursor is first. `readonly` and
        `slow` are those of each `Session`."""
        super().__init__()
        self.directories = known_clusters(here)
        """The clusters of the list."""
        self.practice: Sequence[str] = ()
        """The command line of the practice cluster that is wanted; empty for none."""
        self._here = here
        self.seen: dict[Path, ClusterOverview] = {}
        """Cluster directory -> the last answer of its nodes."""
        self._selected = selected
        self._readonly = readonly
        self._slow = slow
        self._prompter = ConsolePrompter()  # for a cluster that is adopted; the others have their own
        # Its failures are said in the list: in an open cluster they would seem to be about the nodes of that one.
        self.background = BackgroundTasks(self.say, user_state_folder() / "console.log")
        """Asks the nodes, and adopts clusters."""
        # Kept: an answer may come while the screen is being removed.
        self._header = StatusLine()
        self._rows = RowList()
        self._message_bar = MessageBar()
        self._key_hints = KeyHints()
        self._command = CommandInput()
        reason = _READONLY if readonly else ""
        about_new = "make a cluster directory, for machines that you reach by ssh"
        new = partial(self._ask_folder, self.create_cluster, _NEW)
        filter_list = partial(self._command.open, "/", self._rows)
        about_adopt = "make one from a cluster that runs already; nothing changes there"
        keys = (
            KeyBinding(
                "enter", "open", lambda: self._open(self._rows.selected), "open the selected cluster; q comes back here"
            ),
            KeyBinding("n", "new", new, about_new, reason),
            KeyBinding("a", "adopt", self._adopt, about_adopt, reason),
            KeyBinding("p", "practice", self._practise, "a practice cluster on this machine", reason),
            KeyBinding("t", "tour", partial(self._practise, "tour"), "the same with a guide: five minutes", reason),
            KeyBinding("r", "ask again", self._ask_nodes, "ask the nodes of all clusters again"),
            KeyBinding("slash", "filter", filter_list, "show only clusters with this text; !text: without it"),
            KeyBinding("colon", "commands", self._search, "find a cluster or a command by a few letters"),
            KeyBinding("ctrl+p", "search", self._search, "the same"),
            KeyBinding("ctrl+l", "redraw", app.redraw, "repaint the screen if the terminal shows garbage"),
        )
        always = (
            KeyBinding("question_mark", "help", self._show_help),
            KeyBinding("q", "quit", self.request_quit),
        )
        self._chosen_keys = app.style_context.keymap.screen_keys.get(CLUSTER_LIST, {})
        self._keys = with_own_keys(keys, self._chosen_keys)
        self._always = with_own_keys(always, self._chosen_keys)

    def compose(self) -> ComposeResult:
        yield self._header
        yield HorizontalRule()
        yield self._rows
        yield self._message_bar
        yield HorizontalRule()
        yield self._key_hints
        yield self._command

    def on_mount(self) -> None:
        self._select(self._selected)
        self.say(self.style_context.keymap.start_message)
        self.call_after_refresh(self._ask_nodes)

    def on_resize(self) -> None:
        self.call_after_refresh(self.request_frame)

    def request_frame(self) -> None:
        """Shows what is known now."""
        if self.is_attached:
            width = self.app.size.width
            self._header.show(summary_line(self.directories, self.seen, self.style_context.render_context(width)))
            context = self.style_context.render_context(width - 3)
            self._rows.set_rows(cluster_rows(self.directories, self.seen, context))
            self._key_hints.set_keys(self._keys if self.directories else self._keys[1:], self._always)

    def say(self, text: str) -> None:
        """A sentence above the keys."""
        self._message_bar.failure = text

    def _select(self, directory: Path) -> None:
        self.request_frame()
        self._rows.select(directory.absolute())

    # The clusters

    def _ask_nodes(self) -> None:
        """Asks the nodes of all clusters again and again, as long as the list is shown."""
        self._prompter.attach(self.console_app.open_dialog)
        self.background.cancel_watch(_SURVEY)
        self.background.start_watch(_SURVEY, self._survey)

    async def _survey(self) -> None:
        from corotui.ssh.prompts import NonInteractive
        from corotui.workflow.clusters import survey

        while True:
            async with aclosing(survey(self.directories, NonInteractive())) as answers:
                async for overview in answers:
                    self.seen[overview.directory] = overview
                    self.request_frame()
            await asyncio.sleep(_PAUSE)
            self.directories = known_clusters(self._here)

    async def open_cluster(self, directory: Path) -> None:
        """Shows a cluster over the list. Nodes that are being asked for the list do not hold that up."""
        app = self.console_app
        if not self.is_active:  # Enter was pressed twice, or a question came up
            return
        try:
            workflow, prompter = load_workflow(str(directory))
        except CorotuiError as error:
            self.say(str(error))
            return
        self.say("")
        remember_cluster(directory)
        self.background.cancel_watch(_SURVEY)
        self._prompter.detach()  # a password could be taken for one of this cluster
        app.session = Session(app, workflow, prompter, MainScreen, readonly=self._readonly, slow=self._slow)
        await app.push_screen(app.session.screen)

    def take_back(self, session: OpenCluster) -> None:
        """Shows the list again, in place of a cluster."""
        session.detach()
        self.console_app.session = None
        for _ in self.app.screen_stack[1:]:
            self.app.pop_screen()
        self.background.start(session.close)
        self._select(Path(session.workflow.state.directory))
        self._ask_nodes()

    def detach(self) -> None:
        """Stops asking the operator."""
        self._prompter.detach()

    def create_cluster(self, path: Path) -> None:
        """Makes a cluster directory and opens it."""
        Directory.create(path, path.name)
        self.directories = known_clusters(self._here)
        self._open(path)  # when the form has closed

    def _typed_path(self, folder: str) -> Path:
        """The path that was typed. Raises UsageError for none, and for a home directory that there is not."""
        if not folder:
            raise UsageError("The folder needs a name.", changed="")
        try:
            return (self._here / Path(folder).expanduser()).absolute()
        except RuntimeError:
            raise UsageError(f"{folder.partition('/')[0]} is no home directory that this machine knows.") from None

    def adopt_cluster(self, node: Node, path: Path) -> None:
        """Begins to read a running cluster through one of its nodes into a new directory.

        It goes on while another cluster is open, and ends with the app.
        """
        from corotui.workflow.clusters import new_directory_path

        new_directory_path(path)  # the form shows a refusal
        name = f"adopt {path}"
        self.background.cancel_watch(name)  # the operator may have named a node that does not answer
        self.background.start_watch(name, partial(self._read_cluster, node, path))
        self.say(f"Reading the cluster through {node.name}.")

    async def _read_cluster(self, node: Node, path: Path) -> None:
        from corotui.workflow.clusters import adopt

        adopted = await adopt(path, node, self._prompter)
        self.directories = known_clusters(self._here)
        if self.is_active and not self._command.display:  # else the next key is meant for something else
            self._open(path)
            return
        self._select(path)
        self.say(f"The cluster {adopted.name} was adopted. It is in {path}.")
        if self.console_app.session is None:  # else its nodes are asked when the list is back
            self._ask_nodes()

    # Keys

    def on_key(self, event: events.Key) -> None:
        if self._command.display:
            return
        if event.key == "escape" and self._rows.filter_text:
            event.stop()
            self._rows.set_filter("")
        elif event.key in ("ctrl+c", "escape"):
            event.stop()
            self.request_quit()
        self.action_click_key(default_key(event.key, self._chosen_keys))

    def action_click_key(self, key: str) -> None:
        """Does what a key does."""
        for binding in (*self._keys, *self._always):
            if binding.key == key and binding.disabled_reason:
                self.say(binding.disabled_reason)
            elif binding.key == key:
                binding.action()

    def request_quit(self) -> None:
        """Ends the console."""
        self.console_app.end(0)

    def _practise(self, *arguments: str) -> None:
        """Ends the list; `corotui practice` is run with these arguments."""
        self.practice = ("practice", *arguments)
        self.request_quit()

    def _open(self, directory: object) -> None:
        if isinstance(directory, Path):  # a filter may leave none under the cursor
            self.app.call_later(self.open_cluster, directory)

    def _search(self) -> None:
        """Opens the palette with the clusters, and with what the keys do."""
        entries = [
            Entry(f"{name}  {short_path(path, _MAX_PATH)}", "cluster", partial(self._open, path))
            for path, name in cluster_names(self.directories, self.seen).items()
        ]
        entries += [
            Entry(key.label, "command", partial(self.action_click_key, key.key))
            for key in (*self._keys[1:], *self._always)
            if key.action != self._search
        ]
        self.console_app.open_dialog(PaletteDialog(entries, "a cluster or a command"))

    def _ask_folder(self, create: Callable[[Path], None], text: str) -> None:
        """Asks for the folder of a new cluster, which `create` makes. `text`: what comes into it."""
        form = FormFields({"folder": "a new folder, such as db; its name is the cluster's"}, {})
        dialog = Form("A new cluster", text, "create", form, lambda values: create(self._typed_path(values["folder"])))
        self.console_app.open_dialog(dialog)

    def _adopt(self) -> None:
        """Asks for a node, then for the folder."""

        def ask_folder(node: Node) -> None:
            text = f"It gets corosync.conf and the nodes as {node.name} knows them. No node is changed."
            self._ask_folder(partial(self.adopt_cluster, node), text)

        self.console_app.open_dialog(NodeForm(ask_folder, title="Adopt a cluster that runs: any of its nodes"))

    def _show_help(self) -> None:
        self.console_app.open_dialog(HelpDialog(help_topic("Clusters"), CLUSTER_LIST, self._keys, self._always))


def run_list(here: Path, *, readonly: bool, ascii: bool, slow: bool, mouse: bool) -> tuple[int, Sequence[str]]:
    """Runs the list until the operator leaves it. A cluster whose work went on without it leads back to it.

    Returns the exit code, and the command line of the practice cluster that is wanted; empty for none.
    """
    selected = here
    while True:
        app = ConsoleApp(terminal_style(ascii=ascii))
        clusters = ClusterListScreen(app, here, selected, readonly=readonly, slow=slow)
        app.home = clusters
        code = asyncio.run(show_to_the_end(app, mouse=mouse))
        if app.session is None or code:
            return code, clusters.practice
        selected = Path(app.session.workflow.state.directory)
