"""The edited file: its bytes, its draft and its diagnostics."""

import contextlib
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from corotui.cluster.finding import Severity
from corotui.conf.completion import KnownValues, NodeAddress
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import Document, parse
from corotui.conf.generate import ClusterSpec, NodeSpec
from corotui.conf.lint.context import Environment
from corotui.conf.offers import check_with_offers
from corotui.conf.size import MAX_CONF_SIZE
from corotui.conf.version import Version
from corotui.console.editor.lines import changed_lines
from corotui.console.editor.text_area import Editor
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, replace_file
from corotui.errors import CorotuiError
from corotui.setup.prerequisites.corosync import conf_environment
from corotui.setup.source.oldest_release import release_for
from corotui.workflow.state import WorkflowState


def to_text(data: bytes) -> str | None:
    """Decode a file for the editor.

    Return None if the editor would not preserve its bytes, because the file is not UTF-8, mixes line endings or
    contains characters that the editor treats as line breaks.
    """
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return None
    crlf = text.count("\r\n")
    if "\r" in text and (crlf != text.count("\r") or crlf != text.count("\n")):
        return None
    altered = any(character in text for character in "\x0b\x0c\x1c\x1d\x1e\x85\u2028\u2029\0\ufeff")
    return None if altered else text


def read_draft(file: Path) -> bytes | None:
    """Return the unsaved text of an earlier session, or None if there is none."""
    try:
        return read_optional(file, limit=MAX_CONF_SIZE)
    except CorotuiError:
        return None


class EditedConf:
    """The text in the editor, with its diagnostics and the file that it was loaded from.

    Unsaved text is kept in draft.conf beside state.db. If the draft cannot be written, for example on a full disk, the
    editor works without it.
    """

    def __init__(self, editor: Editor, directory: Directory) -> None:
        self._editor = editor
        self._directory = directory
        self.original = b""
        """The bytes that were last loaded or saved."""
        self.round_trips = True
        """True if the editor preserves the loaded bytes. Otherwise the file is shown read-only."""
        self.document = parse(b"")
        """The parsed form of the text in the editor."""
        self.diagnostics: Sequence[Diagnostic] = ()
        """The problems in the text, the worst first."""
        self.release = DEFAULT_RELEASE
        """The corosync version that the text is checked against."""
        self.running: Document | None = None
        """The file of the nodes on which corosync runs, or None for a new cluster."""
        self.is_parsed = False
        """True if corosync can parse the text."""
        self.last_valid: Document | None = None
        """The last text that could be parsed, or None if there was none."""
        self.prepared: bytes | None = None
        """The text just after a search has added a line to it. That line is not yet the operator's own edit."""
        self._cluster_inputs: object = None
        self._spec = ClusterSpec("", ())
        self._environment = Environment()
        self._checked: object = None  # the inputs of the last check
        self._replaced: list[bytes] = []  # the result of each replacement that can be undone

    @property
    def data(self) -> bytes:
        """The bytes that are written to corosync.conf when the operator saves."""
        return self._editor.text.encode("utf-8", "replace") if self.round_trips else self.original

    @property
    def modified(self) -> bool:
        """True if the text in the editor has unsaved changes."""
        return self.data != self.original

    def load(self, data: bytes) -> None:
        """Replace the text in the editor with the contents of a file."""
        text = to_text(data)
        self.original = data
        self._replaced.clear()
        self.last_valid = None
        self.round_trips = text is not None
        self._editor.load_text(text if text is not None else data.decode("latin-1"))

    @property
    def _draft(self) -> Path:
        return self._directory.state_dir / "draft.conf"  # the path changes when an unsaved cluster is saved

    def restore_draft(self) -> bool:
        """Load the unsaved text of an earlier session. Return True if there was a draft that differs from the file."""
        draft = read_draft(self._draft)
        text = None if draft is None or draft == self.original else to_text(draft)
        if text is None:
            return False
        self.round_trips = True
        self._editor.load_text(text)
        return True

    def keep_draft(self) -> None:
        """Write unsaved text to the draft file, or remove the draft if everything is saved."""
        with contextlib.suppress(OSError, CorotuiError):
            if not self.modified:
                self._draft.unlink(missing_ok=True)
            elif self.data != self.prepared:
                replace_file(self._draft, self.data, mode=0o600, durable=False)

    def analyse(self, state: WorkflowState) -> None:
        """Update the diagnostics and the marks for the current text and node facts."""
        cluster_inputs = (state.nodes, state.cluster, state.links, state.chosen_links, state.conf)
        if cluster_inputs != self._cluster_inputs:
            self._cluster_inputs = cluster_inputs
            self._checked = None
            self._read_cluster(state)
        data = self.data
        if (data, self.original) == self._checked:
            return
        self._checked = (data, self.original)
        self.document = parse(data)
        original = parse(self.original)
        found = check_with_offers(self.document, self._spec, self._environment, original) if data else []
        self.diagnostics = sorted(found, key=lambda item: (item.severity.rank, item.line, item.column))
        self.is_parsed = _is_well_formed(self.document) and all(error.stage != "parser" for error in self.errors)
        if self.is_parsed:
            self.last_valid = self.document
        elif self.last_valid is None and original != self.document and _is_well_formed(original):
            self.last_valid = original  # a draft was restored
        before = (self.running or original).data.decode("utf-8", "replace")
        changes = changed_lines(before.splitlines(), self._editor.text.splitlines())
        self._editor.set_marks(self.diagnostics, changes)

    def _read_cluster(self, state: WorkflowState) -> None:
        """Derive all that does not depend on the text, so that a key does not have to."""
        self.release = release_for(state.facts, state.cluster.install)
        self.running = running_conf(state)
        self._spec = cluster_spec(state, self.release)
        self._environment = conf_environment(state.facts.values())
        self._editor.target_release = self.release
        self._editor.known_values = known_values(state)

    @property
    def errors(self) -> list[Diagnostic]:
        """The diagnostics that block the rollout."""
        return [diagnostic for diagnostic in self.diagnostics if diagnostic.severity is Severity.ERROR]

    def diagnostic_at_cursor(self, preferred: Diagnostic | None) -> Diagnostic | None:
        """Return the worst diagnostic on the cursor line, or else in the file. `preferred` wins on that line."""
        row = self._editor.cursor_location[0]
        on_line = [diagnostic for diagnostic in self.diagnostics if diagnostic.line == row + 1]
        if preferred in on_line:
            return preferred
        return next(iter(on_line or self.diagnostics), None)

    def next_diagnostic(self, current: Diagnostic | None) -> Diagnostic:
        """Return the diagnostic that is listed after `current` if that is on the cursor line, or else the first."""
        if current is None or current not in self.diagnostics or current.line != self._editor.cursor_location[0] + 1:
            return self.diagnostics[0]
        return self.diagnostics[(self.diagnostics.index(current) + 1) % len(self.diagnostics)]

    def replace(self, data: bytes) -> None:
        """Replace the whole text as a single undoable edit. Bytes that the editor cannot show are replaced."""
        text = data.decode("utf-8-sig", "replace").replace("\0", "")
        editor = self._editor
        if self.round_trips:
            editor.replace_text(text)
            self._replaced.append(self.data)
        else:  # an undo would not restore the original bytes
            self.round_trips = True
            editor.load_text(text)

    def undo_replacement(self) -> bool:
        """Undo the last `replace`. Return False if there was none, or if the text has been edited since."""
        if not self.modified or self._replaced[-1:] != [self.data]:
            return False
        self._replaced.pop()
        self._editor.undo()
        return True


def _is_well_formed(document: Document) -> bool:
    """True if the file has a totem section, every line is a statement, and every section is closed."""
    if not document.sections("totem") or any(line.problem for line in document.lines):
        return False
    kinds = Counter(line.kind for line in document.lines)
    return kinds["open"] == kinds["close"]


def running_conf(state: WorkflowState) -> Document | None:
    """Return the file that most running nodes have, or None. The package's default configuration does not count."""
    texts: Counter[str] = Counter()
    for facts in state.facts.values():
        corosync = facts.corosync
        if corosync.running and corosync.conf is not None and not corosync.sample:
            texts[corosync.conf] += 1
    if not texts:
        return None
    return parse(max(texts, key=texts.__getitem__).encode("latin-1"))


def known_values(state: WorkflowState) -> KnownValues:
    """Return the names, addresses and networks that completion offers."""
    addresses = []
    for name, facts in state.facts.items():
        # A secondary address is often a service's address, which can move to another node.
        for interface, address in sorted(facts.addresses(), key=lambda pair: pair[1].secondary):
            if not address.ip.is_link_local:
                label = f"{interface.name}, secondary" if address.secondary else interface.name
                addresses.append(NodeAddress(name, str(address.ip), label, str(address.network)))
    bind_addresses = {link.bindnetaddr: str(link.network) for link in state.known_links if link.bindnetaddr}
    return KnownValues(state.node_names, addresses, bind_addresses)


def cluster_spec(state: WorkflowState, release: Version) -> ClusterSpec:
    """Return the cluster's nodes on the selected links, or on the recommended links if those are not usable."""
    names = [node.name for node in state.cluster.nodes]
    complete = [link for link in state.known_links if link.usable and link.addresses().keys() >= set(names)]
    links = [link for link in state.selected_links.values() if link in complete]
    links = links or [link for link in complete if link.recommended]
    if not links:
        return ClusterSpec(state.cluster.name, (), release)
    addresses = [link.addresses() for link in links]
    nodes = (NodeSpec(name, number, tuple(ends[name] for ends in addresses)) for number, name in enumerate(names, 1))
    return ClusterSpec(state.cluster.name, tuple(nodes), release, networks=tuple(link.bindnetaddr for link in links))
