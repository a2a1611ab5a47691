"""The part of the cluster stack to which a program belongs. The entries are in components.toml."""

import re
import tomllib
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from corotui.classes import dataclass
from corotui.patterns import regex

_MARKS = (
    ("corosync", regex(r"(?:[a-z]+:? +)?\[(?:TOTEM|KNET|MAIN|QUORUM|VOTEQ|SERV|CFG|CPG|CMAP|QB|WD) *\]")),
    ("pmxcfs", regex(r"\[(?:main|dcdb|database|status|quorum|confdb|ipcs|libqb)\] (?:crit|notice): ")),
)


@dataclass(frozen=True, slots=True)
class StackComponent:
    """A part of the cluster stack."""

    key: str
    programs: str
    """A pattern for its syslog tags."""
    role: str
    """What it does, what it needs, and what needs it."""
    unit: str
    page: str
    """Its page in the manual."""
    title: str
    check: str
    """How to see its state. It has the placeholder {node}."""
    prefix: str = ""
    """A pattern for the beginning of its messages, if it shares its program with other parts."""
    names: str = "(?!)"
    """A pattern for words that show this part in a line without a tag, such as the output of a command."""


def component_of(program: str, text: str) -> StackComponent | None:
    """Return the part that has logged a message, or None if the program does not belong to the stack."""
    for component in load_components():
        if re.fullmatch(component.programs, program) and re.search(component.prefix, text):
            return component
    return None


def component_named_in(lines: Sequence[str]) -> StackComponent | None:
    """Return the first part that one of the lines names."""
    for line in lines:
        for component in load_components():
            if re.search(component.names, line):
                return component
    return None


def implied_program(text: str) -> str:
    """Return the program that begins its messages in this way, or "". People often paste a message without its tag."""
    return next((program for program, mark in _MARKS if mark.match(text)), "")


@cache
def load_components() -> tuple[StackComponent, ...]:
    """Return all parts, the most specific first."""
    table = tomllib.loads(Path(__file__).with_name("components.toml").read_text("utf-8"))
    return tuple(StackComponent(key, **entry) for key, entry in table.items())
