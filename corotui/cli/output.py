"""Command-line output: results on stdout, messages and prompts on stderr.

A command passes its result both as a JSON document and as text, and this module writes the format that was requested.

No other module in cli/ prints. Text arrives here unmodified from nodes, mirrors and files, so this module
redacts secrets and escapes control characters (`corotui.cluster.text`).
"""

import json
import math
import os
import re
import select
import shutil
import sys
import termios
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TextIO

from corotui.cli.prose import Prose, wrap_prose
from corotui.cluster import events
from corotui.cluster.events import Event, Note
from corotui.cluster.finding import CopyAuthkey, CopyConf, Finding, Remedy, RemedyAction, RollOut, Severity
from corotui.cluster.finding_codes import manual_hint
from corotui.cluster.gap_log import GapLog
from corotui.cluster.gaps import describe_gaps
from corotui.cluster.suggestions import NO_TARGET
from corotui.cluster.text import display_width, outgoing_json, outgoing_line, outgoing_text, visible_bytes
from corotui.errors import CorotuiError
from corotui.terminal import STDIN
from corotui.views.layout import GLYPHS, RenderContext, StyledLine, to_ascii

VERSION = 1
"""The "schema" value of every JSON document. It increases when a JSON key is removed."""
ANSWER_EVENTS = (None, "plan", "ring")
"""The `event` of the documents that answer a question, unlike those that report progress."""


class OutputError(OSError):
    """Writing to stdout failed, for example because the disk is full. A closed pipe raises BrokenPipeError instead."""


class Output:
    """The output streams and prompts of a command.

    With `json`, stdout contains only JSON. With `quiet`, stderr omits informational messages.
    """

    def __init__(self, *, json: bool, quiet: bool = False) -> None:
        self.json = json
        self.quiet = quiet
        self.verbose = False
        self.target = NO_TARGET
        """The cluster that suggested commands refer to."""
        self.unseen_warnings: Sequence[str] | None = None
        """The first lines of the last plan, if they are not on the terminal. None if no plan was printed."""
        self.gap_log = GapLog()
        """What the command's queries could not read."""
        self.has_named_gaps = False
        self._status = ""
        self._question = ""  # the active prompt, which is kept on the last line of the terminal
        self.prompts_cancelled = False
        """True after a stop request: the active prompt and all later prompts end as if the input were closed.

        A rollback uses the passwords that were already entered. `corotui recover` prompts for any other password.
        """
        self.ignore_write_errors = False
        """True if write errors from a lost terminal or closed pipe are ignored, so that they cannot abort a change."""

    @property
    def is_prompting(self) -> bool:
        """True while a prompt is waiting for its answer."""
        return bool(self._question)

    def context(self, now: float = 0.0) -> RenderContext:
        """Return the context for rendering console rows on stdout. `now` is the Unix time for computing ages."""
        return RenderContext(shutil.get_terminal_size().columns, now)

    def document(self, value: Mapping[str, object]) -> None:
        """With --json, write one JSON document on one line of stdout and flush it.

        The schema version is added (see `corotui schema`), and control and invisible characters are escaped. Objects in
        `value` must have a `to_json` method. An answer or a plan gets the key `not_checked` if a query has left a gap.
        """
        if not self.json:
            return
        gaps = self.gap_log.gaps
        if gaps and value.get("event") in ANSWER_EVENTS:
            value = {**value, "not_checked": gaps}
            self.has_named_gaps = True
        text = outgoing_json(json.loads(encode({"schema": VERSION, **value})))
        if not can_encode(text, sys.stdout.encoding):
            text = json.dumps(json.loads(text))
        self._write_data(text)
        self.flush()

    def data(self, line: str = "") -> None:
        """Write one line of the result to stdout, unless --json is set."""
        if not self.json:
            self._write_data(self._prepare(line, sys.stdout))

    def gap_lines(self) -> list[str]:
        """Return the lines that name what was not checked. The caller must print them."""
        self.has_named_gaps = True
        return [Prose(line) for line in describe_gaps(self.gap_log.gaps, with_errors=self.verbose)]

    def lines(self, *groups: Sequence[str]) -> None:
        """Write groups of result lines, separated by empty lines."""
        for number, group in enumerate(filter(None, groups)):
            if number:
                self.data()
            for line in group:
                self.data(line)

    def block(self, text: str) -> None:
        """Write multi-line text, such as a diff or a file, to stdout."""
        self._write_data(outgoing_text(text))

    def file(self, data: bytes) -> None:
        """Write a file to stdout, unless --json is set. The bytes are unchanged in a pipe and escaped on a terminal."""
        if self.json:
            return
        if sys.stdout.isatty():
            self._write_data(visible_bytes(data).removesuffix("\n"))
            return
        with self._to_stdout():
            sys.stdout.flush()
            sys.stdout.buffer.write(data)
            sys.stdout.buffer.flush()

    def flush(self) -> None:
        with self._to_stdout():
            sys.stdout.flush()

    def discard_data(self) -> None:
        """Discard all pending and future output to stdout. Call this after a write has failed."""
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

    def info(self, line: str) -> None:
        """Write a one-line message to stderr, unless --quiet is set."""
        if not self.quiet:
            self.important(line)

    def important(self, line: str) -> None:
        """Write a one-line message to stderr, even with --quiet.

        Use this for errors and for text that explains a prompt.
        """
        self._write_message(self._prepare(line, sys.stderr))

    def important_block(self, text: str) -> None:
        """Write multi-line text to stderr, even with --quiet. A command of corotui in it is not completed."""
        self._write_message(outgoing_text(text))

    def _prepare(self, line: str, stream: TextIO) -> str:
        text = outgoing_line(self.target.complete(line))
        if isinstance(line, Prose) and stream.isatty():
            return "\n".join(wrap_prose(text, shutil.get_terminal_size().columns))
        return text

    def rows_needed(self, line: str) -> int:
        """Return the number of terminal rows that a line of the result takes."""
        columns = shutil.get_terminal_size().columns
        parts = self._prepare(line, sys.stdout).split("\n")
        return sum(max(1, math.ceil(display_width(part) / columns)) for part in parts)

    def info_block(self, text: str) -> None:
        """Write a multi-line message to stderr, unless --quiet is set."""
        if not self.quiet:
            self._write_message(outgoing_text(text))

    @contextmanager
    def prompting(self, question: str) -> Iterator[None]:
        """Show a question on stderr. Messages that arrive within this context appear above the question."""
        self.show_status("")
        self._question = outgoing_line(question)
        try:
            sys.stderr.write(self._question)
            sys.stderr.flush()
            yield
        finally:
            self._question = ""

    def end_prompt_line(self) -> None:
        """Start a new line after a prompt whose answer the terminal did not echo."""
        with suppress(OSError):
            sys.stderr.write("\n")
            sys.stderr.flush()

    def prompt_blocking(self, question: str) -> str:
        """Prompt on stderr without an event loop. Return the answer, or "" at the end of input."""
        self.show_status("")
        sys.stderr.write(outgoing_line(question))
        sys.stderr.flush()
        return sys.stdin.readline()

    def _write_data(self, text: str) -> None:
        with self._to_stdout():
            self._write_lines(text, sys.stdout)

    @contextmanager
    def _to_stdout(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if self.ignore_write_errors:
                self.discard_data()
            elif isinstance(error, BrokenPipeError):
                raise
            else:
                raise OutputError(error.errno, error.strerror) from error

    def _write_message(self, text: str) -> None:
        with suppress(OSError):  # the terminal may be gone while the change continues to a safe point
            self._write_lines(text, sys.stderr)
            sys.stderr.flush()

    def _write_lines(self, text: str, stream: TextIO) -> None:
        """Clear the status line and write the text. On a terminal, the text appears above an active prompt."""
        self.show_status("")
        text = text if can_encode(text, stream.encoding) else to_ascii(text)
        lines = colour_marks(text, stream) + "\n"
        if self._question and stream.isatty():
            lines = f"\r{' ' * _line_width()}\r{lines}{self._question}"
            with suppress(termios.error):  # the terminal is gone
                is_answered = bool(select.select([STDIN], [], [], 0)[0])
                if not is_answered:  # the new lines hide the partial answer, so discard it
                    termios.tcflush(STDIN, termios.TCIFLUSH)
        stream.write(lines)

    def error(self, error: CorotuiError) -> None:
        """Write an error to stderr and, with --json, also to stdout as a document."""
        self.document(error.to_json())
        self.important(Prose(error))

    def event(self, event: Event) -> None:
        """With --json, write an event to stdout as one line."""
        self.document(events.to_json(event))

    def show_status(self, text: str) -> None:
        """Show progress on the last line of the terminal until the next output replaces it. "" clears the line.

        Does nothing with --json or --quiet, during a prompt, or if stderr is not a terminal.
        """
        if text == self._status or self.json or self.quiet or self._question or not sys.stderr.isatty():
            return
        with suppress(OSError):
            sys.stderr.write(f"\r{StyledLine(text).pad(_line_width()).plain}\r")
            sys.stderr.flush()
        self._status = text

    def findings(self, findings: Sequence[Finding], *, certainty: bool = False, title: str | None = None) -> None:
        """Write findings to stdout, with an empty line around each multi-line finding.

        If there are findings and `title` is not None, an empty line and the title come first.
        """
        if findings and title is not None:
            self.lines(["", title] if title else [""])
        previous = 0  # number of lines of the previous finding
        for finding in findings:
            lines = list(finding_lines(finding, self.mark(finding.severity), certainty=certainty))
            if previous and max(previous, len(lines)) > 1:
                self.data()
            self.lines(lines)
            previous = len(lines)

    def refer_to_manual(self, findings: Sequence[Finding], *, after: str = "") -> None:
        """Write one line with the manual's pages for the most severe findings. Notes have no page."""
        problems = [finding for finding in findings if finding.severity in (Severity.ERROR, Severity.WARNING)]
        problems.sort(key=lambda finding: finding.severity.rank)
        if problems and not self.quiet:
            self.data(Prose(f"{after} {manual_hint(finding.code for finding in problems)}".lstrip()))

    def mark(self, severity: str) -> str:
        """Return the symbol for a severity."""
        return GLYPHS[severity][0]


def encode(value: object) -> str:
    """Serialize a value as JSON, using the `to_json` method of any object in it."""
    return json.dumps(value, default=lambda item: item.to_json())


def _line_width() -> int:
    """Return the usable line width. Some terminals wrap as soon as the last column is filled."""
    return shutil.get_terminal_size().columns - 1


def has_terminal() -> bool:
    """True if both stdin and stderr are terminals, so that a prompt is possible."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def can_encode(text: str, encoding: str | None) -> bool:
    """True if the encoding can represent the text. If `encoding` is None, ASCII is assumed."""
    try:
        text.encode(encoding or "ascii")
    except UnicodeEncodeError, LookupError:
        return False
    return True


def finding_lines(finding: Finding, mark: str, *, certainty: bool = False) -> Iterator[str]:
    """Yield the lines of a finding: the problem, its explanation, the evidence, ruled-out causes and the fixes.

    Unlike in the console, commands are not shortened, because operators copy them. A finding that is not
    certain always says so, and with `certainty` a certain one does too.
    """
    node = finding.node if finding.node and finding.node not in finding.what else ""
    has_place = re.search(rf"(?<![\w.-]){re.escape(finding.place)}(?![\w-])", finding.what, re.IGNORECASE)
    place = "" if has_place else finding.place
    location = " ".join(part for part in (node, place) if part)
    prefix = f"{location}: " if location else ""
    label = finding.code
    if not finding.certain:
        label += ", likely"
    elif certainty:
        label += ", certain"
    yield Prose(f"{mark} {prefix}{finding.what}  [{label}]")
    if finding.why:
        yield Prose(f"    {finding.why}")
    for effect in finding.effects:
        yield Prose(f"    effect: {effect}")
    for item in finding.evidence:
        source = ", ".join(part for part in (item.node, item.source) if part)
        yield Prose(f"    - {item.text}  ({source})" if source else f"    - {item.text}")
    for cause in finding.ruled_out:
        yield Prose(f"    ruled out: {cause}")
    if finding.basis.test:
        yield Prose(f"    to confirm: {finding.basis.test}")
    yield from remedies_lines(finding.remedies)


def remedies_lines(remedies: Sequence[Remedy]) -> Iterator[str]:
    """Yield each distinct remedy with its details."""
    for lines in dict.fromkeys(tuple(_remedy_lines(remedy)) for remedy in remedies):
        yield from lines


def _remedy_lines(remedy: Remedy) -> Iterator[str]:
    """Yield the title, impact and commands of a remedy."""
    node = (
        f" on {remedy.node}" if remedy.node and remedy.node not in remedy.title and not remedy.pacemaker_change else ""
    )
    label = "decision" if remedy.is_decision else "fix"
    yield Prose(f"    {label}: {remedy.title}{node}")
    yield from remedy_details(remedy, " " * 6)


def remedy_details(remedy: Remedy, indent: str) -> Iterator[str]:
    """Yield the impact, the instructions and the commands of a remedy."""
    if consequence := remedy.full_consequence.removesuffix("."):
        yield Prose(f"{indent}{consequence}.")
    if remedy.manual:
        yield Prose(f"{indent}{remedy.manual}")
    if remedy.action is not None:
        yield f"{indent}{remedy.node or 'all'}: {action_text(remedy.action)}"
    for command in remedy.shown_commands:
        yield f"{indent}{remedy.prompt} {command}"


def action_text(action: RemedyAction) -> str:
    """Describe the action of a remedy in the imperative."""
    match action:
        case CopyAuthkey(source):
            return f"copy the authkey from {source}"
        case CopyConf(source):
            return f"copy corosync.conf from {source or 'the cluster directory'}"
        case RollOut(addresses) if addresses:
            return "change the cluster directory's corosync.conf, and roll it out"
        case RollOut():
            return "roll out the cluster directory's corosync.conf, as `corotui apply` does"


_COLOURS = {"✗": "31", "!": "33", "✓": "32"}  # red, yellow and green from the terminal's palette
_MARK = f"(?m)^([{''.join(_COLOURS)}])(?= )"


def colour_marks(text: str, stream: TextIO) -> str:
    """Colour the severity symbols if the stream is a terminal and NO_COLOR is not set (no-color.org)."""
    if not stream.isatty() or os.environ.get("NO_COLOR") or os.environ.get("TERM", "dumb") == "dumb":
        return text
    return re.sub(_MARK, lambda mark: f"\x1b[{_COLOURS[mark[1]]}m{mark[1]}\x1b[0m", text)


def print_note(out: Output, event: Event) -> None:
    """Print the message of a Note event. Other events are ignored."""
    if isinstance(event, Note):
        text = f"{event.node}: {event.text}" if event.node else event.text
        if event.is_warning:
            out.important(Prose(f"{out.mark('error')} {text}"))
        else:
            out.info(Prose(text))
