"""POSIX sh scripts that a node reads from stdin with `sh -s`, and the parser for their output sections.

A framed script runs several queries in one round trip. The output of each query is enclosed in the lines `SENTINEL
begin NAME` and `SENTINEL end NAME CODE`. The sentinel is random, so output cannot forge these lines. It is sent through
stdin as part of the script, because every user on a node can read process arguments, and the environment of their own
processes.

A query is a `FramedScript`, or a `RemoteScript` that is run with `query`. Its tools report their failures (see
tool_reports.py). A section with a failure is `Unread`, and the gap is noted for the command's answer.
"""

import re
import secrets
from collections.abc import Callable, Iterator, Mapping
from dataclasses import field, replace
from functools import cache
from importlib.resources import files
from itertools import zip_longest

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.cluster.gap_log import note_gaps
from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Absent, Unread
from corotui.cluster.text import bounded_text, one_line
from corotui.errors import CommandStoppedError, CommandTimeoutError, CorotuiError, WorkError
from corotui.patterns import regex
from corotui.ssh.shell import TIMEOUT_EXIT_CODE, CommandResult, Shell
from corotui.ssh.tool_reports import OPEN_REPORTS, basics_check, parse_failures, without_reports

CHECK_SH = (
    "Test `timeout 5 sh -c 'echo ok'` as root on the node. The usual cause is a login shell that prints output or "
    "replaces sh."
)
"""The advice shown when a script on a node does not produce the expected output."""
CONF_SECTION = "conf"
"""The name of the output section that is decoded as latin-1, which preserves a file byte for byte.

Other sections are decoded as UTF-8.
"""

FUNCTION_FOLDERS = ("ssh/functions", "logs/functions")
"""The folders of the shell functions that every script may call."""

_SECTION_LIMIT = 1 << 20
_BETWEEN_SECTIONS = "script"  # stands for the code outside the sections
_KILLED = range(129, 160)  # the exit codes with which sh and sudo report a signal
_COMMENT = regex(r"^ *#.*\n", re.MULTILINE)
_FUNCTION = regex(r"^(\w+)\(\) \{(?: [^\n]*\}|\n.*?^\})\n", re.MULTILINE | re.DOTALL)
_WORD = regex(r"\w+")
_HUNG_TOOL = regex(r"^ hung (\S{1,200}) (\d{1,4})$", re.MULTILINE)
_SENTINEL = regex(r"\bcorotui-[0-9a-f]{16}\b")
_MARKER = rb"^%b (begin|hung|end) (\S{1,200})(?: (\d{1,4}))?\n"


def read_script(package: str, name: str) -> str:
    """Read a script from a package and remove its comment lines, which are about a fifth of a typical script."""
    return _COMMENT.sub("", files(package).joinpath(name).read_text("utf-8"))


@cache
def _functions() -> Mapping[str, str]:
    """Return the shared shell functions by name."""
    functions = {}
    for folder in FUNCTION_FOLDERS:
        for path in files("corotui").joinpath(folder).iterdir():
            if path.name.endswith(".sh"):
                for match in _FUNCTION.finditer(read_script("corotui", f"{folder}/{path.name}")):
                    functions[match[1]] = match[0]
    return functions


@cache
def with_functions(script: str) -> str:
    """Prepend the shared shell functions that a script needs."""
    needed: dict[str, str] = {}
    texts = [script]  # grows during the loop, because a function may need other functions
    for text in texts:
        for name in _functions().keys() & set(_WORD.findall(text)) - needed.keys():
            needed[name] = _functions()[name]
            texts.append(needed[name])
    return "".join(["PROC=/proc\n", *sorted(needed.values()), script]) if needed else script


# `read` does not read ahead, so the rest of stdin remains available to the commands that the script starts.
_READ_SCRIPT = """\
while IFS= read -r line && [ "$line" != "#end" ]; do
  script="$script$line
"
done
eval "$script"
"""


def reading_command(label: str) -> str:
    """Return a command that reads a script from stdin up to "#end" and runs the script.

    The script can read the remaining input. `label` identifies the command in process lists.
    """
    return command("sh", "-c", _READ_SCRIPT, label)


@dataclass(frozen=True, slots=True)
class RemoteScript:
    """A script that runs as root on a node. It is sent through stdin, so `ps` shows only `sh -s` and the arguments."""

    body: str
    """The POSIX sh source. It may use the functions in `FUNCTION_FOLDERS`."""
    timeout: float = 30.0
    """Seconds allowed for the entire script."""
    limit: int = 1 << 20
    """Maximum bytes kept from each of stdout and stderr."""
    name: str = ""
    """An optional first argument that labels the script in process lists. The script must `shift` it."""
    reuse_shell: bool = False
    """True if the script may run in the root shell of an earlier command (see `Shell.run`).

    Set it only if the script starts no daemon and waits for all its processes.
    """

    @property
    def text(self) -> str:
        """The script as it is sent to the node, including the shell functions that it needs."""
        return with_functions(self.body)

    async def run(
        self,
        shell: Shell,
        *args: str,
        timeout: float | None = None,
        purpose: Purpose = Purpose.WORK,
        data: bytes | None = None,
        head: str = "",
    ) -> CommandResult:
        """Run the script with `args` as its positional parameters. A nonzero exit code does not raise an error.

        `timeout` overrides the script's timeout. If `data` is given, it becomes stdin and the script is passed as an
        argument; neither is logged. `head` is prepended to the script. Raises the errors of `Shell.run`, and
        CommandTimeoutError if a tool in the script timed out.
        """
        words = ((self.name,) if self.name else ()) + args
        text = f"{head}{self.text}"
        line = command("sh", "-s", *words) if data is None else command("sh", "-c", text, "sh", *words)
        result = await shell.run(
            line,
            stdin=text.encode() if data is None else data,
            privileged=True,
            timeout=self.timeout if timeout is None else timeout,
            limit=self.limit,
            purpose=purpose,
            reuse_shell=self.reuse_shell,
        )
        hung = _HUNG_TOOL.search(result.error_text) if result.exit_code == TIMEOUT_EXIT_CODE else None
        if hung is not None:
            tool = one_line(hung[1], limit=60)
            stdout = b"" if result.secret else result.stdout
            raise CommandTimeoutError(node=result.node, command=tool, seconds=int(hung[2]), stdout=stdout)
        return result

    async def query(
        self,
        shell: Shell,
        topic: Topic,
        *args: str,
        timeout: float | None = None,
        purpose: Purpose = Purpose.WORK,
        data: bytes | None = None,
    ) -> QueryResult:
        """Like `run`, for a script that only reads. Its failed tools and its timeout are noted as gaps in `topic`."""
        sentinel = new_sentinel()
        reporting = replace(self, body=f"{OPEN_REPORTS}{self.body}")
        head = sentinel_line(sentinel)
        try:
            result = await reporting.run(shell, *args, timeout=timeout, purpose=purpose, data=data, head=head)
        except CommandStoppedError as error:
            note_gaps(shell.node, self.name, [gap_from(error, shell.node, topic)])
            raise
        failures = parse_failures(result.stderr, sentinel, is_secret=result.secret).get("", ())
        gaps = tuple(QueryGap(shell.node, topic, failure) for failure in failures)
        note_gaps(shell.node, self.name, gaps)
        return QueryResult(replace(result, stderr=without_reports(result.stderr, sentinel)), gaps)


@dataclass(frozen=True, slots=True)
class QueryResult:
    """The output of a query without sections, and what is missing from it."""

    output: CommandResult
    gaps: tuple[QueryGap, ...]

    def required(self) -> CommandResult:
        """Return the output of a query without which no change is safe. Raises WorkError if a tool has failed."""
        if self.gaps:
            raise _unread_error(self.gaps[0].failure.full_clause, self.output.node)
        return self.output


def _unread_error(reason: str, node: str) -> WorkError:
    return WorkError(
        f"Cannot read the node's state, because {reason}.",
        node=node,
        changed="",
        next_step="Log in to the node and repair that program. Then try again.",
    )


def gap_from(error: CorotuiError, node: str, topic: Topic) -> QueryGap:
    """Return the gap that a query leaves if it fails as a whole."""
    kind = FailureKind.TIMED_OUT if isinstance(error, CommandTimeoutError) else FailureKind.FAILED
    return QueryGap(node, topic, ToolFailure("", kind))


@cache
def with_basics_check(script: str) -> str:
    """Prepend the test of the basic tools, such as grep and sed, that a query and its functions call."""
    return f"{basics_check(with_functions(script))}{script}"


WHILE_RUNNING = RemoteScript(
    'shift\nwhile_running sh -c "$1"\n', limit=64 << 10, name="while-running", reuse_shell=True
)
"""A script that runs a command line that uses corosync's query tools, and exits with its exit code.

Usage: `while-running LINE`.

The script also fails unless the same corosync daemon is running before and after the command. Without the daemon, any
user on the node could forge the response.
"""


RECENT_LOG = RemoteScript('shift\nrecent_log "$@" | tail -n 1000\n', timeout=15.0, name="journal")
"""A script that prints recent log messages from and about corosync. Usage: `journal MS FORM [UNTIL]`.

See `recent_log` in logs/functions/journal.sh.
"""


@dataclass(frozen=True, slots=True)
class OutputSection:
    """The output of one command in a framed script."""

    text: str
    """The output of the command, without the final newline."""
    exit_code: int | None = None
    """The exit code of the section's command, or None if the section's end marker is missing.

    The marker is missing if the output was truncated or the connection was lost.
    """
    hung_tools: tuple[str, ...] = ()
    """The tools in this section that timed out."""
    limit: int | None = None
    """The size in bytes at which the output was truncated, or None if it was not truncated."""
    failures: tuple[ToolFailure, ...] = ()
    """The tools in this section that have reported a failure."""

    @property
    def problems(self) -> tuple[ToolFailure, ...]:
        """Why the output is not the whole answer. Empty if it is."""
        if self.failures:
            return self.failures
        if self.timed_out:
            # At the timeout of the whole script, the section's label stands in place of a tool.
            tools = [tool for tool in self.hung_tools if not tool.startswith("`")] or [""]
            return tuple(ToolFailure(tool, FailureKind.TIMED_OUT) for tool in dict.fromkeys(tools))
        if self.exit_code is None or self.limit is not None or self.exit_code in _KILLED:
            return (ToolFailure("", FailureKind.CUT_OFF),)
        return ()

    @property
    def timed_out(self) -> bool:
        """True if a command in this section timed out."""
        return self.exit_code == TIMEOUT_EXIT_CODE or bool(self.hung_tools)

    @property
    def is_cut_off(self) -> bool:
        """True if the output ends inside the section, although it reached no limit of size or time."""
        return self.exit_code is None and not self.timed_out and self.limit is None

    @property
    def is_complete(self) -> bool:
        """True if the section's output is complete."""
        return not self.problems


MISSING_SECTION = OutputSection("", None)
"""The placeholder for a section that is not in the output."""


def read_text(sections: Mapping[str, OutputSection], name: str) -> str | Unread:
    """Return the whole output of a section, whatever its exit code. It is "" if the script had no reason to run it."""
    section = sections.get(name)
    if section is None:
        section = next((other for other in sections.values() if other.exit_code is None), OutputSection("", 0))
        return Unread("the query was cut off") if section.problems else ""
    if section.problems:
        return Unread(section.problems[0].full_clause)
    return section.text


def required_text(sections: Mapping[str, OutputSection], name: str, node: str) -> str:
    """Like `read_text`, for a fact without which no change is safe. Raises WorkError if it was not read."""
    text = read_text(sections, name)
    if isinstance(text, Unread):
        raise _unread_error(text.reason, node)
    return text


def text_seen(sections: Mapping[str, OutputSection], name: str) -> str:
    """Return what has arrived of a section, such as a part of a log. A line that it lacks proves nothing."""
    return sections.get(name, MISSING_SECTION).text


def read_section[T](
    sections: Mapping[str, OutputSection], name: str, parse: Callable[[str], T | None]
) -> T | Absent | Unread:
    """Return the value of a section whose command fails if its subject does not exist.

    `parse` returns None for unexpected output.
    """
    section = sections.get(name, MISSING_SECTION)
    if section.problems:
        return Unread(section.problems[0].full_clause)
    if section.exit_code != 0:
        return Absent()
    value = parse(section.text)
    if value is None:
        return Unread("the query printed unexpected output")
    return value


@dataclass(frozen=True, slots=True)
class FramedScript:
    """A script whose output has one named section for each command run with the shell function `section`."""

    body: str
    """The script's source code.

    In the script, `$1` is `name` and the caller's arguments follow. The variable `corosync_pids` contains the daemon's
    process IDs.
    """
    name: str
    """The label that identifies the script in a process list."""
    topic: Topic = Topic.SYSTEM
    """What is not checked if a section fails."""
    topics: Mapping[str, Topic | None] = field(default=frozendict(), hash=False)
    """The sections with another topic. With None, the parser finds and notes the gaps itself."""
    optional_topics: Mapping[str, Topic] = field(default=frozendict(), hash=False)
    """The same for sections that most nodes do not have. If the script ends before them, they are not named."""
    checks_basics: bool = True
    """Whether the basic tools are tested first, which takes a process for each. A frequent query avoids such tools."""
    seconds: float = 15.0
    """The timeout in seconds for the entire script. Each tool that the script runs also has its own timeout."""
    limit: int = 2 << 20
    """The maximum number of output bytes that are kept. A script that prints much more is terminated."""
    reuse_shell: bool = False
    """True if the script may run in the root shell of an earlier command. See `RemoteScript.reuse_shell`."""
    section_limit: int = _SECTION_LIMIT
    """The maximum number of bytes that are kept of one section. A longer section is marked as truncated."""

    @property
    def script(self) -> RemoteScript:
        """The text of the script.

        When it is sent to a node, a line that sets the random section marker is prepended.
        """
        body = f"corosync_pids=$(daemon_pids corosync)\n{self.body}"
        if self.checks_basics:
            body = with_basics_check(body)
        begin = f"exec 3>&1\nframes=3 silent=\n{OPEN_REPORTS}"
        return RemoteScript(f"{begin}{body}", self.seconds, self.limit, self.name, self.reuse_shell)

    def gaps(self, node: str, sections: Mapping[str, OutputSection]) -> tuple[QueryGap, ...]:
        """Return what the script has not read."""
        return tuple(dict.fromkeys(self._gaps(node, sections)))

    def _gaps(self, node: str, sections: Mapping[str, OutputSection]) -> Iterator[QueryGap]:
        for name, section in sections.items():
            topic = self.topics.get(name, self.optional_topics.get(name, self.topic))
            if topic is not None:
                yield from (QueryGap(node, topic, problem) for problem in section.problems)
        last = next((section for section in sections.values() if section.exit_code is None), None)
        if last is None:
            return
        kind = FailureKind.TIMED_OUT if last.timed_out else FailureKind.CUT_OFF
        for name, topic in self.topics.items():
            if name not in sections and topic is not None:
                yield QueryGap(node, topic, ToolFailure("", kind))

    async def run(self, shell: Shell, *args: str, purpose: Purpose = Purpose.WORK) -> Mapping[str, OutputSection]:
        """Run the script on a node and return its output sections by name.

        If the script is terminated because of a timeout or too much output, the sections received so far are returned.
        Raises the errors of `Shell.run`, and WorkError if the output contains no section or the script was killed.
        """
        sentinel = new_sentinel()
        begun = f"{sentinel} begin ".encode()
        try:
            result = await self.script.run(shell, *args, purpose=purpose, head=sentinel_line(sentinel))
        except CommandStoppedError as error:
            if begun not in error.stdout:
                raise
            stdout = error.stdout
            stderr = error.stderr
            is_late = isinstance(error, CommandTimeoutError)
            is_cut = not is_late
        else:
            if begun not in result.stdout:
                printed = replace(result, stderr=without_reports(result.stderr, sentinel))
                raise script_failed(printed, "the node's sh did not run the script")
            if result.exit_code is None or result.exit_code in _KILLED:  # between two sections, nothing else shows that
                what = f"The query `{self.name}` was killed by a signal."
                raise WorkError(what, node=shell.node, next_step="Check whether the node is out of memory.")
            stdout = result.stdout
            stderr = result.stderr
            is_late = False
            is_cut = result.truncated
        sections = split_sections(stdout, sentinel, is_late=is_late, is_cut=is_cut, section_limit=self.section_limit)
        for name, failures in parse_failures(stderr, sentinel, is_secret=purpose is Purpose.SECRET).items():
            label = name if name in sections else _BETWEEN_SECTIONS
            sections[label] = replace(sections.get(label, OutputSection("", 0)), failures=failures)
        note_gaps(shell.node, self.name, self.gaps(shell.node, sections))
        return sections


def new_sentinel() -> str:
    """Return an unguessable random word, so that output cannot forge a section marker."""
    return f"corotui-{secrets.token_hex(8)}"


def sentinel_line(sentinel: str) -> str:
    """Return the first line of a FramedScript, which assigns the random section marker to a shell variable.

    The variable is not exported, so it does not appear in the environment of any process.
    """
    return f"unset mark; mark={sentinel}\n"


def without_sentinels(text: str) -> str:
    """Remove the random markers from a command or script, so that copies on different nodes compare equal."""
    return _SENTINEL.sub("", text)


def split_sections(
    stdout: bytes, sentinel: str, *, is_late: bool = False, is_cut: bool = False, section_limit: int = _SECTION_LIMIT
) -> dict[str, OutputSection]:
    """Split the output of a FramedScript into sections by name. Never raises.

    Text outside sections is dropped. A section without an end marker extends to the next section or the end of the
    output. `is_late` and `is_cut` mean that the script was terminated in its last section, because of a timeout or too
    much output, respectively.
    """
    sections: dict[str, OutputSection] = {}
    name = ""
    data = b""
    hung: list[str] = []

    def keep(code: int | None = None, limit: int | None = None) -> None:
        if name == CONF_SECTION:
            sections[name] = OutputSection(data.decode("latin-1"), code, tuple(hung), limit)
        elif name:
            text = bounded_text(data, limit=section_limit).removesuffix("\n")
            if limit is None and len(data) > section_limit:
                limit = section_limit
            sections[name] = OutputSection(text, code, tuple(hung), limit)

    markers = list(re.finditer(_MARKER % re.escape(sentinel.encode()), stdout, re.MULTILINE))
    for marker, following in zip_longest(markers, markers[1:]):
        word = one_line(marker[2], limit=60)
        rest = stdout[marker.end() : following.start() if following else None]
        match marker[1]:
            case b"begin":
                keep()
                name = word
                data = rest
                hung = []
            case b"hung":
                data = data.removesuffix(b"\n") + rest
                hung.append(word)
            case _:
                data = data.removesuffix(b"\n")
                keep(int(marker[3] or 0))
                name = ""
    if (is_late or is_cut) and not name and sections:  # the later sections are missing, as if they were not needed
        name = _BETWEEN_SECTIONS
        data = b""
        hung = []
    if is_late and not hung:
        hung = [f"`{name}`"]
    keep(limit=len(data) if is_cut else None)
    return sections


def describe_limits(sections: Mapping[str, OutputSection]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return two tuples of messages about incomplete output: one for timeouts, and one for truncation."""
    hung = dict.fromkeys(
        tool for name, section in sections.items() if section.timed_out for tool in section.hung_tools or (f"`{name}`",)
    )
    # If a tool has used up the script's time, the section that was running at the end is not to blame.
    labels = {f"`{name}`" for name in sections}
    hung = dict.fromkeys(tool for tool in hung if tool not in labels) or hung
    truncated = [(name, section.limit) for name, section in sections.items() if section.limit is not None]
    return (
        (f"{format_list(list(hung))} timed out",) if hung else (),
        tuple(f"the output of `{name}` was truncated after {limit / 1024:,.0f} KiB" for name, limit in truncated),
    )


def script_failed(result: CommandResult, what: str) -> WorkError:
    """Return the error for a script that did not print the expected output. `what` starts the message."""
    output = one_line((result.error_text or result.text).strip(), limit=300)
    return WorkError(f"{what}{': ' + output if output else ''}.", node=result.node, next_step=CHECK_SH)
