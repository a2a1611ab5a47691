"""POSIX sh scripts that a node reads through the stdin of `sh -s`, and the sections in which they answer.

A framed script asks a node several things in one round trip. Each answer is between the lines `SENTINEL begin NAME` and
`SENTINEL end NAME CODE`. The sentinel is random, so that no output can pass for a frame. It reaches the node in the
script, thus through stdin: every user of a node can read arguments, and environments of the own processes.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from itertools import zip_longest

from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import bounded_text, one_line
from corotui.errors import CommandStoppedError, CommandTimeoutError, WorkError
from corotui.ssh.shell import CommandResult, Shell

TIMEOUT_EXIT_CODE = 124
"""The exit code of `limit` if it had to end the tool."""
CHECK_SH = "Run `sh -s` on the node: a login shell that prints something or replaces sh is the usual cause."
"""What to do where a script's output is not there."""
CONF_SECTION = "conf"
"""The section whose text is a file byte for byte, as latin-1. Any other is text, with U+FFFD for what is not UTF-8."""

_COMMENT = re.compile(r"^ *#.*\n", re.MULTILINE)
_FUNCTION = re.compile(r"^(\w+)\(\) \{(?: [^\n]*\}|\n.*?^\})\n", re.MULTILINE | re.DOTALL)
_WORD = re.compile(r"\w+")
_HUNG_TOOL = re.compile(r"^ hung (\S{1,200}) (\d{1,4})$", re.MULTILINE)
_SENTINEL = re.compile(r"\bcorotui-[0-9a-f]{16}\b")
_EDGE = rb"^%b (begin|hung|end) (\S{1,200})(?: (\d{1,4}))?\n"


def read_script(package: str, name: str) -> str:
    """Returns a script of a package as a node gets it: without the lines that are comments, a fifth of it."""
    return _COMMENT.sub("", files(package).joinpath(name).read_text("utf-8"))


@cache
def _functions() -> Mapping[str, str]:
    """The functions of functions.sh by name."""
    return {match[1]: match[0] for match in _FUNCTION.finditer(read_script("corotui.ssh", "functions.sh"))}


@cache
def with_functions(script: str) -> str:
    """Returns the script, preceded by the functions of functions.sh that it needs."""
    needed: dict[str, str] = {}
    texts = [script]  # grows while it is read: a function may need others
    for text in texts:
        for name in _functions().keys() & set(_WORD.findall(text)) - needed.keys():
            needed[name] = _functions()[name]
            texts.append(needed[name])
    return "".join(["PROC=/proc\n", *sorted(needed.values()), script]) if needed else script


# `read` takes no byte more than it needs, so that what follows is there for what the script starts.
_READ_SCRIPT = """\
while IFS= read -r line && [ "$line" != "#end" ]; do
  script="$script$line
"
done
eval "$script"
"""


def reading_command(label: str) -> str:
    """Returns the command of a shell that reads its script from its stdin, up to "#end", and leaves it the rest.

    `label` stands for it in a process list.
    """
    return command("sh", "-c", _READ_SCRIPT, label)


@dataclass(frozen=True, slots=True)
class RemoteScript:
    """A script that runs as root on a node. It goes through stdin: a process list shows `sh -s` and the arguments."""

    body: str
    """The script, for a POSIX sh. It may use the functions of functions.sh."""
    timeout: float = 30.0
    """Seconds for the whole script."""
    limit: int = 1 << 20
    """Bytes of stdout and of stderr that are kept."""
    name: str = ""
    """The first argument, which labels the script in a process list; the script has to `shift` it away. "" for none."""
    reuse_shell: bool = False
    """See `Shell.run`. Set it only if the script starts no daemon and waits for all its processes."""

    @property
    def text(self) -> str:
        """What the node reads."""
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
        """Runs it with `args` as its positional parameters. Any exit code is a result.

        `timeout`: seconds that replace the script's own. `data`: what the script reads from its stdin. The script is an
        argument then, and no log has it or the data. `head`: lines before the script.
        Raises what `Shell.run` raises, and CommandTimeoutError for a tool that the script had to end.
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
            tool, stdout = one_line(hung[1], limit=60), b"" if result.secret else result.stdout
            raise CommandTimeoutError(node=result.node, command=tool, seconds=int(hung[2]), stdout=stdout)
        return result


WHILE_RUNNING = RemoteScript(
    'shift\nwhile_running sh -c "$1"\n', limit=64 << 10, name="while-running", reuse_shell=True
)
"""`while-running LINE`: runs a line that asks corosync's tools, and returns its exit code.

It fails, too, unless the same daemon runs before and after it: without one any user of the node could answer."""

RECENT_LOG = RemoteScript('shift\nrecent_log "$@" | tail -n 1000\n', timeout=15.0, name="journal")
"""`journal MS FORM [UNTIL]`: prints what corosync and systemd logged about it, as `recent_log` has it."""


@dataclass(frozen=True, slots=True)
class OutputSection:
    """What one command of a framed script printed."""

    text: str
    """Its output without the last newline."""
    exit_code: int | None = None
    """None if the end is missing, because the output was cut off or the connection was lost."""
    hung_tools: tuple[str, ...] = ()
    """Tools in it that did not end in time."""
    limit: int | None = None
    """Bytes after which it was cut, None if it is whole."""

    @property
    def timed_out(self) -> bool:
        """Whether a command in it did not end in time."""
        return self.exit_code == TIMEOUT_EXIT_CODE or bool(self.hung_tools)

    @property
    def is_whole(self) -> bool:
        """Whether nothing of the answer is missing."""
        return self.exit_code is not None and not self.timed_out and self.limit is None


MISSING_SECTION = OutputSection("", None)
"""Stands for a section that is not in the output."""


def text_of(sections: Mapping[str, OutputSection], name: str) -> str:
    """Returns what a section holds, "" if it is not in the output."""
    return sections.get(name, MISSING_SECTION).text


@dataclass(frozen=True, slots=True)
class FramedScript:
    """A script whose commands run through `section`, so that their output is returned for each of them."""

    body: str
    """The script. `name` is `$1`; the arguments come after it. `corosync_pids` holds the processes of the daemon."""
    name: str
    """Labels the script in a process list."""
    seconds: float = 15.0
    """Seconds after which it is ended from this side. Each tool has its own limit."""
    limit: int = 2 << 20
    """Bytes of output that are kept. A script that prints much more is ended."""
    reuse_shell: bool = False
    """See RemoteScript."""

    @property
    def script(self) -> RemoteScript:
        """What the node runs, after a line with the sentinel."""
        begin = "exec 3>&1\nframes=3 silent=\ncorosync_pids=$(daemon_pids corosync)\n"
        return RemoteScript(f"{begin}{self.body}", self.seconds, self.limit, self.name, self.reuse_shell)

    async def run(self, shell: Shell, *args: str, purpose: Purpose = Purpose.WORK) -> Mapping[str, OutputSection]:
        """Runs it on the node and returns the sections that it printed, by name.

        A script that was ended because a tool hangs or floods yields the sections before. Raises what `Shell.run`
        raises, and WorkError if the output holds no section.
        """
        sentinel = new_sentinel()
        begun = f"{sentinel} begin ".encode()
        try:
            result = await self.script.run(shell, *args, purpose=purpose, head=sentinel_line(sentinel))
        except CommandStoppedError as error:
            if begun not in error.stdout:
                raise
            stdout, is_late = error.stdout, isinstance(error, CommandTimeoutError)
            is_cut = not is_late
        else:
            if begun not in result.stdout:
                raise script_failed(result, "its sh did not run the script")
            stdout, is_late, is_cut = result.stdout, False, result.truncated
        return split_sections(stdout, sentinel, is_late=is_late, is_cut=is_cut)


def new_sentinel() -> str:
    """Returns a random word that no node can guess, so that no output passes for a frame."""
    return f"corotui-{secrets.token_hex(8)}"


def sentinel_line(sentinel: str) -> str:
    """Returns the first line of a framed script. The variable is never exported, so that no environment has it."""
    return f"unset mark; mark={sentinel}\n"


def without_sentinels(text: str) -> str:
    """Returns a command or script without its sentinels, to compare it with the same one on another node."""
    return _SENTINEL.sub("", text)


def split_sections(
    stdout: bytes, sentinel: str, *, is_late: bool = False, is_cut: bool = False
) -> dict[str, OutputSection]:
    """Returns the sections in an output by name. Never raises.

    Text outside of sections is dropped. A section without its end goes on to the next one or to the end of the output.
    `is_late`, `is_cut`: the script was ended in its last section, because it took too long or printed too much.
    """
    sections: dict[str, OutputSection] = {}
    name, data, hung = "", b"", list[str]()

    def keep(code: int | None = None, limit: int | None = None) -> None:
        if name:
            text = data.decode("latin-1") if name == CONF_SECTION else bounded_text(data).removesuffix("\n")
            sections[name] = OutputSection(text, code, tuple(hung), limit)

    edges = list(re.finditer(_EDGE % re.escape(sentinel.encode()), stdout, re.MULTILINE))
    for edge, following in zip_longest(edges, edges[1:]):
        word, rest = one_line(edge[2], limit=60), stdout[edge.end() : following.start() if following else None]
        match edge[1]:
            case b"begin":
                keep()
                name, data, hung = word, rest, []
            case b"hung":
                data, hung = data.removesuffix(b"\n") + rest, [*hung, word]
            case _:
                data = data.removesuffix(b"\n")
                keep(int(edge[3] or 0))
                name = ""
    if is_late and not hung:
        hung = [f"`{name}`"]
    keep(limit=len(data) if is_cut else None)
    return sections


def describe_limits(sections: Mapping[str, OutputSection]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Returns sentences about what is missing from the answers: of tools that hung, and of answers that were cut."""
    hung = dict.fromkeys(
        tool for name, section in sections.items() if section.timed_out for tool in section.hung_tools or (f"`{name}`",)
    )
    cut = [(name, section.limit) for name, section in sections.items() if section.limit is not None]
    return (
        (f"{format_list(list(hung))} did not end within {'their' if len(hung) > 1 else 'its'} time",) if hung else (),
        tuple(f"the answer to `{name}` was cut after {limit / 1024:,.0f} KiB" for name, limit in cut),
    )


def script_failed(result: CommandResult, what: str) -> WorkError:
    """Returns the error for a script that did not print what it should. `what` starts its sentence."""
    output = one_line((result.error_text or result.text).strip(), limit=300)
    return WorkError(f"{what}{': ' + output if output else ''}.", node=result.node, next_step=CHECK_SH)
