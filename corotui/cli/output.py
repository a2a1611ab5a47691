"""Output of the command line: data on stdout, messages on stderr; with --json one document, or a line per event.

A verb gives its result both as a document and as text. This module writes the one that the operator asked for.

Nothing else below cli/ writes, prints or asks. Texts come here as a node, a mirror or a file gave them: secrets are
left out, and control characters are made visible (`corotui.cluster.text`).
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import select
import shutil
import sys
import termios
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from typing import TextIO

from corotui.cluster import events
from corotui.cluster.events import Event
from corotui.cluster.finding import CopyAuthkey, CopyConf, Finding, Remedy, RemedyAction, RollOut
from corotui.cluster.text import outgoing_json, outgoing_line, outgoing_text, visible_bytes
from corotui.console.render.layout import GLYPHS, RenderContext, StyledLine, to_ascii
from corotui.errors import CorotuiError
from corotui.ssh.prompts import Secret, overwrite

VERSION = 1
"""The number that each JSON document has as "schema". It is raised when a document loses a key."""


class OutputError(OSError):
    """The result could not be written to stdout, as on a full disk. A reader that went away is a BrokenPipeError."""


class Output:
    """Where a verb writes and asks. `json`: stdout has only JSON. `quiet`: stderr has only errors and questions."""

    def __init__(self, *, json: bool, quiet: bool = False) -> None:
        self.json = json
        self.quiet = quiet
        self._status = ""
        self._question = ""  # the open question, which stays the last line of the terminal
        self.prompts_cancelled = False
        """Whether the open question and all later ones end as if the input had, because the work was asked to stop. An
        undo has the passwords that were given before; if it needs another one, `corotui recover` asks for it."""
        self.ignore_write_errors = False
        """Whether a lost terminal or pipe ends only the output. Work on nodes must not end half way."""

    def context(self, now: float = 0.0) -> RenderContext:
        """How the rows of the console are drawn on stdout. `now`: Unix seconds, for ages."""
        return RenderContext(shutil.get_terminal_size().columns, now)

    def document(self, value: Mapping[str, object]) -> None:
        """One JSON document on one line of stdout, flushed. Control and invisible characters are escaped in it.

        The document names the number of its schema; see `corotui schema`. Objects in it have a `to_json`. Without
        --json nothing is written.
        """
        if not self.json:
            return
        text = outgoing_json(json.loads(encode({"schema": VERSION, **value})))
        if not can_encode(text, sys.stdout.encoding):
            text = json.dumps(json.loads(text))
        self._write_data(text)
        self.flush()

    def data(self, line: str = "") -> None:
        """A line of the result, on stdout. With --json nothing is written."""
        if not self.json:
            self._write_data(outgoing_line(line))

    def lines(self, *groups: Sequence[str]) -> None:
        """Lines of the result, with an empty line between groups."""
        for number, group in enumerate(filter(None, groups)):
            if number:
                self.data()
            for line in group:
                self.data(line)

    def block(self, text: str) -> None:
        """Several lines of the result in one text, on stdout: a diff, a file."""
        self._write_data(outgoing_text(text))

    def file(self, data: bytes) -> None:
        """A file as the result: byte for byte into a pipe or a file, made visible on a terminal. Not with --json."""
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
        """Hands what was written to stdout to its reader."""
        with self._to_stdout():
            sys.stdout.flush()

    def discard_data(self) -> None:
        """Drops what is still to be written to stdout, once writing there has failed."""
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())

    def info(self, line: str) -> None:
        """A message on stderr, on one line."""
        if not self.quiet:
            self.important(line)

    def important(self, line: str) -> None:
        """A message on stderr that --quiet does not hide: what a question is about, or why something failed."""
        self._write_message(outgoing_line(line))

    def info_block(self, text: str) -> None:
        """A message of several lines on stderr."""
        if not self.quiet:
            self._write_message(outgoing_text(text))

    async def prompt(self, question: str) -> str | None:
        """Asks on the terminal. Returns the line that is typed, None where the input has ended."""
        answer = await self._ask(question, is_hidden=False)
        return None if answer is None else answer.text()

    async def prompt_secret(self, prompt: str) -> Secret | None:
        """Asks on the terminal without showing what is typed."""
        return await self._ask(prompt, is_hidden=True)

    async def _ask(self, question: str, *, is_hidden: bool) -> Secret | None:
        """Asks without blocking the event loop. Messages that come before the answer are written above the question."""
        if self.prompts_cancelled:
            return None
        self.show_status("")
        self._question, answer = outgoing_line(question), None
        with hidden_typing() if is_hidden else nullcontext():
            try:
                sys.stderr.write(self._question)
                sys.stderr.flush()
                answer = await read_line(lambda: self.prompts_cancelled)
            finally:
                self._question = ""
                if answer is None or is_hidden:  # no Enter was shown
                    with suppress(OSError):
                        sys.stderr.write("\n")
                        sys.stderr.flush()
        return answer

    def prompt_blocking(self, question: str) -> str:
        """For work without an event loop: asks on stderr and returns the line that is typed, "" at its end."""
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
        with suppress(OSError):  # the terminal may be lost while the work goes on to its safe point
            self._write_lines(text, sys.stderr)
            sys.stderr.flush()

    def _write_lines(self, text: str, stream: TextIO) -> None:
        """Writes lines in place of the status line, and on a terminal above an open question."""
        self.show_status("")
        text = text if can_encode(text, stream.encoding) else to_ascii(text)
        lines = colour_marks(text, stream) + "\n"
        if self._question and stream.isatty():
            lines = f"\r{' ' * _last_column()}\r{lines}{self._question}"
            with suppress(termios.error):  # of a terminal that is lost
                is_answered = bool(select.select([_TERMINAL], [], [], 0)[0])
                if not is_answered:  # the new lines hide what was typed so far, so it must not count either
                    termios.tcflush(_TERMINAL, termios.TCIFLUSH)
        stream.write(lines)

    def error(self, error: CorotuiError) -> None:
        """An error as a sentence on stderr; with --json also as a document on stdout."""
        self.document(error.to_json())
        self.important(str(error))

    def event(self, event: Event) -> None:
        """One event as a JSON line on stdout."""
        self.document(events.to_json(event))

    def show_status(self, text: str) -> None:
        """Shows what is going on in the last line of the terminal. The next output replaces it; "" clears it.

        Nothing without a terminal on stderr, with --json and with --quiet, and while a question is open.
        """
        if text == self._status or self.json or self.quiet or self._question or not sys.stderr.isatty():
            return
        with suppress(OSError):
            sys.stderr.write(f"\r{StyledLine(text).pad(_last_column()).plain}\r")
            sys.stderr.flush()
        self._status = text

    def findings(self, findings: Sequence[Finding], *, certainty: bool = False, title: str | None = None) -> None:
        """Findings on stdout: what is wrong, why, the evidence, and the exact commands that fix it.

        An empty line separates findings of several lines. `title`: a line before the findings, after an empty line.
        """
        if findings and title is not None:
            self.lines(["", title] if title else [""])
        previous = 0  # lines of the finding before
        for finding in findings:
            lines = list(finding_lines(finding, self.mark(finding.severity), certainty=certainty))
            if previous and max(previous, len(lines)) > 1:
                self.data()
            self.lines(lines)
            previous = len(lines)

    def mark(self, severity: str) -> str:
        """The character that stands for a severity."""
        return GLYPHS[severity][0]


def encode(value: object) -> str:
    """A value as JSON, with the objects in it as their `to_json` says."""
    return json.dumps(value, default=lambda each: each.to_json())


def _last_column() -> int:
    """The number of characters to write on a line. Some terminals begin a new line once the last column is filled."""
    return shutil.get_terminal_size().columns - 1


def has_terminal() -> bool:
    """Whether an operator can be asked: stdin and stderr are a terminal."""
    return sys.stdin.isatty() and sys.stderr.isatty()


_TERMINAL = 0  # the standard input: without a terminal there nothing is asked
_LONGEST = 4096  # bytes; Linux cuts a line of a terminal there (N_TTY_BUF_SIZE)
_PAUSE = 0.05  # seconds between two looks; the event loop's own notice fails for /dev/tty on macOS


async def read_line(is_declined: Callable[[], bool]) -> Secret | None:
    """Returns the line that is typed, without its end; None where the input has ended or the question is declined."""
    buffer = bytearray(_LONGEST)
    try:
        end = 0
        with memoryview(buffer) as view:
            while end < _LONGEST:
                while not select.select([_TERMINAL], [], [], 0)[0]:
                    if is_declined():
                        return None
                    await asyncio.sleep(_PAUSE)
                try:
                    count = os.readv(_TERMINAL, [view[end:]])
                except OSError:  # the terminal is lost
                    return None
                if not count:
                    break
                end += count
                if buffer[end - 1] == ord("\n"):
                    return Secret(buffer[: end - 1])
            return Secret(buffer[:end]) if end else None
    finally:
        overwrite(buffer)


@contextmanager
def hidden_typing() -> Iterator[None]:
    """While this is open, the terminal does not show what is typed.

    getpass would leave copies in the buffers of its streams, in a string and in its encoded form.
    """
    before = termios.tcgetattr(_TERMINAL)
    silent = termios.tcgetattr(_TERMINAL)
    silent[3] &= ~termios.ECHO
    try:
        termios.tcsetattr(_TERMINAL, termios.TCSAFLUSH, silent)
        yield
    finally:
        with suppress(termios.error):  # of a terminal that is lost
            termios.tcsetattr(_TERMINAL, termios.TCSAFLUSH, before)


def can_encode(text: str, encoding: str | None) -> bool:
    """Whether the encoding has every character of the text; an unknown encoding has those of ASCII."""
    try:
        text.encode(encoding or "ascii")
    except (UnicodeEncodeError, LookupError):
        return False
    return True


def finding_lines(finding: Finding, mark: str, *, certainty: bool = False) -> Iterator[str]:
    """What is wrong, the reason, the evidence, what it is not, and the exact commands that fix it.

    Commands are not shortened, unlike in the console: operators copy them from here. `certainty` adds whether the
    diagnosis is certain or likely.
    """
    node = finding.node if finding.node and finding.node not in finding.what else ""
    location = " ".join(part for part in (node, finding.place) if part)
    label = f"{finding.code}, {'certain' if finding.certain else 'likely'}" if certainty else finding.code
    yield f"{mark} {location + ': ' if location else ''}{finding.what}  [{label}]"
    if finding.why:
        yield f"    {finding.why}"
    for item in finding.evidence:
        source = ", ".join(part for part in (item.node, item.source) if part)
        yield f"    - {item.text}{f'  ({source})' if source else ''}"
    for cause in finding.ruled_out:
        yield f"    not: {cause}"
    for remedy in finding.remedies:
        yield from _remedy_lines(remedy)


def _remedy_lines(remedy: Remedy) -> Iterator[str]:
    """The remedy, its risk and its commands: those that run as root after a "#", the others after a "$"."""
    node = f" on {remedy.node}" if remedy.node and remedy.node not in remedy.title else ""
    yield f"    fix: {remedy.title}{node}"
    if remedy.consequence:
        yield f"      {remedy.consequence.removesuffix('.')}."
    if remedy.manual:
        yield f"      {remedy.manual}"
    prompt = f"{remedy.node or 'all'} {'#' if remedy.privileged else '$'}"
    if remedy.action is not None:
        yield f"      {remedy.node or 'all'}: {action_text(remedy.action)}"
    for command in remedy.commands:
        yield f"      {prompt} {command}"


def action_text(action: RemedyAction) -> str:
    """What a remedy's action does, as a verb phrase."""
    match action:
        case CopyAuthkey(source):
            return f"takes the authkey of {source}"
        case CopyConf(source):
            return f"takes the corosync.conf of {source or 'the cluster directory'}"
        case RollOut():
            return "rolls out the directory's corosync.conf, as `corotui apply` does"


_COLOURS = {"✗": "31", "!": "33", "✓": "32"}  # red, yellow, green: the terminal's own
_MARK = f"(?m)^([{''.join(_COLOURS)}])(?= )"


def colour_marks(text: str, stream: TextIO) -> str:
    """The text with coloured marks, where the stream is a terminal and NO_COLOR is not set (no-color.org)."""
    if not stream.isatty() or os.environ.get("NO_COLOR") or os.environ.get("TERM", "dumb") == "dumb":
        return text
    return re.sub(_MARK, lambda mark: f"\x1b[{_COLOURS[mark[1]]}m{mark[1]}\x1b[0m", text)
