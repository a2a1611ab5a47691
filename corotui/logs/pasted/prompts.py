"""Find the shell prompts in a pasted text. They show on which host each command ran. Pure."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from corotui.patterns import regex

_PROMPT = regex(
    r"[> ]{0,8}(?:\[?\w[\w.-]{0,40}@(?P<host>[\w.-]{1,100})[: ]|(?P<bare_host>[\w.-]{1,100}):(?=[~/]))"
    r"[^#$]{0,80}[#$](?: +|$)(?P<command>.*)"
)
_WORD = regex(r"[a-z/][\w./-]{0,60}")
_HAVE_SUBJECT = ("cat", "crm", "ha-manager", "ip", "pcs", "pvecm", "systemctl")
"""The programs whose first argument is a command or a file, and never a password."""


class Prompt(NamedTuple):
    """A line on which someone has typed a command."""

    host: str
    command: str
    """The program, with its subcommand or file. Empty if nothing was typed."""


def read_prompt(line: str) -> Prompt | None:
    """Return the prompt of Debian, RHEL or SUSE that a line has."""
    match = _PROMPT.match(line)
    if match is None:
        return None
    words = [word for word in match["command"].split()[:8] if word != "sudo"]
    program = words[0] if words and _WORD.fullmatch(words[0]) else ""
    subjects = list(filter(_WORD.fullmatch, words[1:])) if program in _HAVE_SUBJECT else []
    host = match["host"] or match["bare_host"]
    return Prompt("" if host == "localhost" else host, " ".join((program, *subjects[:1])))


def command_outputs(lines: Sequence[str]) -> Iterator[tuple[str, range]]:
    """Yield each command, and the indexes of the lines up to the next prompt."""
    prompts = {index: prompt for index, line in enumerate(lines) if (prompt := read_prompt(line))}
    for start, end in pairwise([*prompts, len(lines)]):
        if prompts[start].command:
            yield prompts[start].command, range(start + 1, end)
