"""The cluster list, which shows the status of each known cluster. An opened cluster is displayed on top of it."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from functools import partial
from pathlib import Path

from textual import events
from textual.app import ComposeResult
from textual.containers import Horizontal
from textual.geometry import Size
from textual.screen import Screen

from corotui.cluster.model import Node
from corotui.console.app import load_workflow, run_to_completion
from corotui.console.background import BackgroundTasks
from corotui.console.controls import BORDERS, DetailsPanel, KeyButtons, Panel
from corotui.console.dialogs.fields import FormFields
from corotui.console.dialogs.forms import Form, typed_directory
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.help_topics import help_topic
from corotui.console.keymap.actions import CLUSTER_LIST
from corotui.console.keys import KeyBinding, changed_keys, default_key, with_own_keys
from corotui.console.main_screen import MainScreen
from corotui.console.search import Entry
from corotui.console.session import Session
from corotui.console.style import terminal_style
from corotui.console.terminal.app import ConsoleApp, ConsolePart
from corotui.console.terminal.pages import OpenCluster
from corotui.console.widgets import CommandInput, HeaderBar, KeyHints, MessageBar, RowList
from corotui.directory.known_clusters import known_clusters, remember_cluster, user_state_folder
from corotui.errors import CorotuiError, HostKeyError, NodeUnreachableError
from corotui.views.clusters import (
    cluster_names,
    cluster_rows,
    render_cluster_details,
    short_path,
    summary_line,
)
lazy from corotui.console.dialogs.help import HelpDialog
lazy from corotui.console.dialogs.node_form import NodeForm
lazy from corotui.console.dialogs.palette import PaletteDialog
lazy from corotui.console.wizard.new_cluster import CreatedCluster, NewClusterScreen
lazy from corotui.ssh.prompts import NonInteractive
lazy from corotui.workflow.clusters import ClusterOverview, adopt, survey
lazy from corotui.workflow.new_directory import new_directory_path

_MAX_PATH = 40  # maximum length of a path in the palette
_BESIDE_WIDTH = 150  # cells from which the details are beside a long table
_DETAILS_WIDTH = 70  # cells
_WELCOME_WIDTH = 78  # cells
_BELOW_HEIGHT = 20  # lines from which the details are below the table
_MIN_DETAILS = 11  # lines
_TABLE_FRAME = BORDERS + 3  # lines of the border, the headings, a gap and the buttons
_MARGINS = BORDERS + 2  # cells of a panel beside its rows
_BUTTON_KEYS = ("enter", "n", "a", "r")
_PAUSE = 15.0  # seconds between two polling rounds
_SURVEY = "survey"  # name of the watch that polls the nodes
_READONLY = "This console is read-only. Start it without --readonly to create a cluster."


class ClusterListScreen(ConsolePart, Screen[None]):
    """The screen that lists all known clusters.

    Textual's `DataTable` would delay the first frame by about 35 ms.
    """

    AUTO_FOCUS = "RowList"
    DEFAULT_CSS = """
    ClusterListScreen > Horizontal { height: 1fr; }
    ClusterListScreen > Horizontal.stacked { layout: vertical; }
    ClusterListScreen > Horizontal.welcome { align: center middle; }
    """

    def __init__(
        self,
        app: ConsoleApp,
        here: Path,
        selected: Path,
        *,
        readonly: bool = False,
        slow: bool = False,
        diagnoses: bool = True,
    ) -> None:
        """`here` is the directory that is searched for clusters, and `selected` is the initial cursor position.

        `readonly`, `slow` and `diagnoses` are passed to each `Session`.
        """
        super().__init__()
        self.directories = known_clusters(here)
        """The directories of the listed clusters."""
        self.practice: Sequence[str] = ()
        """The `corotui practice` command to run after the list closes. Empty if none was requested."""
        self._here = here
        self.seen: dict[Path, ClusterOverview] = {}
        """The latest status of each cluster, by cluster directory."""
        self._selected = selected
        self._readonly = readonly
        self._slow = slow
        self._diagnoses = diagnoses
        self._adoption_draft: dict[str, str] = {}  # the fields of both forms, for another attempt
        self._prompter = ConsolePrompter()  # used only for adoption; an open cluster has its own
        # Report failures in the list. In an open cluster, they would seem to concern that cluster's nodes.
        self.background = BackgroundTasks(self.show_message, user_state_folder() / "console.log")
        """The background tasks that poll and import clusters."""
        # Keep references to the widgets, because a status can arrive while the screen is being removed.
        self._header = HeaderBar()
        self._table = RowList()
        self._buttons = KeyButtons(self.action_click_key)
        self._panel = Panel(self._table, self._buttons)
        self._details = DetailsPanel()
        self._panels = Horizontal(self._panel, self._details)
        self._is_drawn = False
        self._message_bar = MessageBar()
        self._key_hints = KeyHints()
        self._command = CommandInput()
        reason = _READONLY if readonly else ""
        about_new = "set up a cluster on machines that you can reach over ssh"
        filter_list = partial(self._command.open, "/", self._table)
        about_adopt = "adopt a running cluster without changing it"
        keys = (
            KeyBinding(
                "enter",
                "open",
                self._open_selected,
                "open the selected cluster; q returns to this list",
            ),
            KeyBinding("n", "new", self._new, about_new, reason),
            KeyBinding("a", "adopt", self._adopt, about_adopt, reason),
            KeyBinding("p", "practice", self._practice, "start a practice cluster on this machine", reason),
            KeyBinding("t", "tour", partial(self._practice, "tour"), "take the tour on a practice cluster", reason),
            KeyBinding("r", "refresh", self._start_polling, "check all clusters again"),
            KeyBinding("slash", "filter", filter_list, "show only matching clusters; !text hides matches"),
            KeyBinding("colon", "commands", self._search, "search for a cluster or command"),
            KeyBinding("ctrl+p", "search", self._search, "search for a cluster or command"),
            KeyBinding("ctrl+l", "redraw", app.redraw, "redraw the screen"),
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
        yield self._panels
        yield self._message_bar
        yield self._key_hints
        yield self._command

    def on_mount(self) -> None:
        self._select(self._selected)
        self.show_message(self.style_context.keymap.start_message)
        self.call_after_refresh(self._complete)

    def _complete(self) -> None:
        """Add the details and the buttons, whose widgets would delay the first frame."""
        self._is_drawn = True
        self.request_frame()
        self._start_polling()

    def on_resize(self) -> None:
        self.call_after_refresh(self.request_frame)

    def update_ages(self) -> None:
        self.request_frame()

    def request_frame(self) -> None:
        """Redraw the cluster list with the latest status of each cluster."""
        if not self.is_attached:
            return
        context = self.style_context.render_context(self.app.size.width)
        self._header.show(summary_line(self.directories, self.seen, context))
        self._key_hints.set_keys(self._keys if self.directories else self._keys[1:], self._always)
        details = self._lay_out()
        width = context.width - (details.width if details.width < context.width else 0)
        self._render_table(width if self.directories else min(width, _WELCOME_WIDTH))
        if self._is_drawn:
            self._render_details(details)

    def _lay_out(self) -> Size:
        """Put the details beside or below the table. Return their size, which is empty if there is no room."""
        width = self.app.size.width
        height = self.app.size.height - 2  # the header and the footer
        details = Size(0, 0)
        below = height - len(self.directories) - _TABLE_FRAME
        if self.directories and width >= _BESIDE_WIDTH and below < _MIN_DETAILS:
            details = Size(_DETAILS_WIDTH, height)
        elif self.directories and height >= _BELOW_HEIGHT:
            details = Size(width, max(_MIN_DETAILS, below))
        is_stacked = details.width == width
        self._panels.set_class(is_stacked, "stacked")
        self._panel.styles.height = height - details.height if is_stacked else "1fr"
        self._details.styles.width = details.width
        self._details.display = bool(details)
        return details

    def _render_table(self, width: int) -> None:
        context = self.style_context.render_context(width - _MARGINS)
        context = replace(context, changed_keys=changed_keys(self._chosen_keys))
        self._table.set_rows(cluster_rows(self.directories, self.seen, context))
        self._panel.show_title("Clusters" if self.directories else "No clusters yet")
        self._panels.set_class(not self.directories, "welcome")
        self._panel.styles.width = "1fr" if self.directories else width
        self._table.clicks_to_open = 2 if self.directories else 1  # a way to begin is like a button
        if not self.directories:
            self._panel.styles.height = min(self.app.size.height - 2, len(self._table.rows) + BORDERS + 1)
        buttons = [key for key in self._keys if key.key in _BUTTON_KEYS and not key.disabled_reason]
        self._buttons.show_keys(buttons if self.directories and self._is_drawn else (), context.width)

    def _render_details(self, size: Size) -> None:
        path = self._table.selected
        if not isinstance(path, Path) or not size:
            self._details.show("Details", ())
            return
        context = self.style_context.render_context(size.width - _MARGINS)
        rows = render_cluster_details(path, self.seen.get(path), context, size.height - BORDERS)
        self._details.show(cluster_names([path], self.seen)[path], rows)

    def show_message(self, text: str) -> None:
        """Show a message above the footer."""
        self._message_bar.failure = text

    def show_error(self, text: str) -> None:
        self.show_message(text)

    def on_row_list_moved(self) -> None:
        self.request_frame()

    def on_row_list_filtered(self) -> None:
        self.request_frame()

    def _select(self, directory: Path) -> None:
        self.request_frame()
        self._table.select(directory.absolute())

    # Clusters

    def _start_polling(self) -> None:
        """Poll the nodes of all clusters for as long as the list is shown."""
        self._prompter.attach(self.console_app.open_dialog)
        self.background.cancel_watch(_SURVEY)
        self.background.start_watch(_SURVEY, self._survey)

    async def _survey(self) -> None:
        while True:
            async with aclosing(survey(self.directories, NonInteractive())) as answers:
                async for overview in answers:
                    self.seen[overview.directory] = overview
                    self.request_frame()
            await asyncio.sleep(_PAUSE)
            self.directories = known_clusters(self._here)

    async def open_cluster(self, directory: Path, login: Mapping[str, str] | None = None) -> None:
        """Open a cluster on top of the list, without waiting for the current polling round.

        `login` has the values with which a new cluster was just created.
        """
        app = self.console_app
        if not self.is_active:  # Enter was pressed twice, or a dialog opened
            return
        try:
            workflow, prompter = load_workflow(str(directory))
        except CorotuiError as error:
            self.show_message(str(error))
            return
        self.show_message("")
        remember_cluster(directory)
        self.background.cancel_watch(_SURVEY)
        self._prompter.detach()  # a password prompt for another cluster could be mistaken for this cluster's
        session = Session(
            app, workflow, prompter, MainScreen, readonly=self._readonly, slow=self._slow, diagnoses=self._diagnoses
        )
        session.new_login = login
        app.session = session
        await app.push_screen(session.screen)

    def close_cluster(self, session: OpenCluster) -> None:
        """Close a cluster and show the list again."""
        session.detach()
        self.console_app.session = None
        for _ in self.app.screen_stack[1:]:
            self.app.pop_screen()
        self.background.start(session.close)
        self._select(Path(session.workflow.state.directory))
        self._start_polling()

    def detach(self) -> None:
        """Stop prompting the operator."""
        self._prompter.detach()

    def _new(self) -> None:
        self.console_app.open_dialog(NewClusterScreen(self._here), self._open_created)

    def _open_created(self, created: CreatedCluster | None) -> None:
        if created is not None:
            self.directories = known_clusters(self._here)
            self.app.call_later(self.open_cluster, *created)  # runs after the form has closed

    def adopt_cluster(self, node: Node, path: Path) -> None:
        """Start importing a running cluster into a new directory, through one of its nodes.

        The import continues while another cluster is open, and is canceled when the app exits.
        """
        new_directory_path(path)  # raises an error that the form shows
        name = f"adopt {path}"
        self.background.cancel_watch(name)  # an earlier attempt may still be waiting for an unreachable node
        self.background.start_watch(name, partial(self._read_cluster, node, path))
        self.show_message(f"Reading the cluster configuration from {node.name}.")

    async def _read_cluster(self, node: Node, path: Path) -> None:
        try:
            adopted = await adopt(path, node, self._prompter)
        except (NodeUnreachableError, HostKeyError) as error:
            if not self.is_active or self._command.display:
                raise
            self.show_message("")
            self._adoption_draft["folder"] = str(path)
            self.call_later(self._adopt, error)
            return
        self.directories = known_clusters(self._here)
        if self.is_active and not self._command.display:  # otherwise the operator is typing elsewhere
            self._open(path)
            return
        self._select(path)
        self.show_message(f"Adopted cluster {adopted.name} into {path}.")
        if self.console_app.session is None:  # otherwise polling resumes when the list is shown again
            self._start_polling()

    # Keys

    def on_key(self, event: events.Key) -> None:
        if self._command.display:
            return
        if event.key == "escape" and self._table.filter_text:
            event.stop()
            self._table.set_filter("")
        elif event.key in ("ctrl+c", "escape"):
            event.stop()
            self.request_quit()
        self.action_click_key(default_key(event.key, self._chosen_keys))

    def action_click_key(self, key: str) -> None:
        """Run the action of a key that was clicked in the footer."""
        for binding in (*self._keys, *self._always):
            if binding.key == key and binding.disabled_reason:
                self.show_message(binding.disabled_reason)
            elif binding.key == key:
                binding.action()

    def request_quit(self) -> None:
        """Exit the console."""
        self.console_app.end(0)

    def _practice(self, *arguments: str) -> None:
        """Close the cluster list so that `corotui practice` runs with these arguments."""
        self.practice = ("practice", *arguments)
        self.request_quit()

    def _open_selected(self) -> None:
        selected = self._table.selected
        if isinstance(selected, str):  # without clusters, the list has the ways to begin
            self.action_click_key(selected)
        else:
            self._open(selected)

    def _open(self, directory: object) -> None:
        if isinstance(directory, Path):  # a filter can leave the list empty
            self.app.call_later(self.open_cluster, directory)

    def _search(self) -> None:
        """Open the palette with the clusters and the actions of this screen."""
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

    def _adopt(self, failure: NodeUnreachableError | HostKeyError | None = None) -> None:
        """Prompt for a node of the running cluster to import, and then for the new cluster directory."""
        draft = self._adoption_draft if failure else {}

        def prompt_for_folder(node: Node) -> None:
            text = f"corosync.conf and the node list will be read from {node.name}. No node will be changed."
            self._adoption_draft = dict(dialog.form.values)
            fields = FormFields({"folder": "new directory, such as db"}, {"folder": draft.get("folder", "")})
            self.console_app.open_dialog(Form("New cluster", text, "create", fields, partial(accept, node)))

        def accept(node: Node, values: Mapping[str, str]) -> None:
            self.adopt_cluster(node, typed_directory(values["folder"], self._here))

        dialog = NodeForm(prompt_for_folder, title="Adopt a running cluster through any of its nodes", draft=draft)
        if failure is not None:
            dialog.show_failure(failure)
        self.console_app.open_dialog(dialog)

    def _show_help(self) -> None:
        self.console_app.open_dialog(HelpDialog(help_topic("Clusters"), CLUSTER_LIST, self._keys, self._always))


def run_list(
    here: Path, *, readonly: bool, ascii: bool, slow: bool, mouse: bool, diagnoses: bool
) -> tuple[int, Sequence[str]]:
    """Show the cluster list until the operator quits. The list opens again after work that was left running has ended.

    Return the exit code and the requested `corotui practice` command, which is empty if there is none.
    """
    selected = here
    while True:
        app = ConsoleApp(terminal_style(ascii=ascii))
        clusters = ClusterListScreen(app, here, selected, readonly=readonly, slow=slow, diagnoses=diagnoses)
        app.home = clusters
        code = asyncio.run(run_to_completion(app, mouse=mouse))
        if app.session is None or code:
            return code, clusters.practice
        selected = Path(app.session.workflow.state.directory)
