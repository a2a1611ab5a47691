"""Adds the cluster's directory or host to the commands that messages suggest, so that they work when pasted.

Planners and checks do not know how the operator has named the cluster. They put a command in backticks, without the
cluster, and the interface completes it. The console shows a key instead, if one of its screens does the same.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.patterns import regex

PROGRAM_VARIABLE = "COROTUI_PROGRAM"
"""The environment variable with the words that start corotui in the operator's shell."""
_PROGRAM = "corotui"
_QUOTED_COMMAND = regex(r"``.*?``+|(`corotui [^`]*`|(?<=\brun: )corotui .*)")
_PROGRAM_WORD = regex(r"(?:^|(?<=^`)|(?<=&& )|(?<=[;:] ))corotui(?= )")
_SUGGESTION = regex(
    r"``.*?``+|"  # see `verbatim`
    r"(`corotui (?:apply|build|check|cleanup|doctor|facts|failover-test|history|move|network|plan|pull|ready|reboot"
    r"|recover|report|restart|restore|review|serve-metrics|set-login|standby|start|status|stop|unstandby|upgrade|watch"
    r"|why|(?:fencing|key|link|maintenance|member|qdevice) [a-z]+))((?: [^`]*)?`)"
)
_SCREEN_COMMAND = regex(
    r"(?P<run>\b[Rr]un )?(?<!`)`corotui (?P<name>doctor|why|review|status|fencing status)"
    r"(?: --at '[^`']*')?`(?! on )(?P<again> again)?"
)
_PAGE_COMMAND = regex(r"(?<!`)`corotui man ([a-z/-]+)`")
_CLEANUP_COMMAND = regex(r"(?<!`)`corotui cleanup ([\w.:-]+)`")
_MOVE_COMMAND = regex(r"(?<!`)`corotui move ([\w.:-]+ [\w.:-]+)`")
_ACCEPTS_HOST = regex(r"`corotui (?:doctor|fencing status|report|review|status|watch|why)\b(?!.* --record)")
_OWN_CONF = "`corotui conf check corosync.conf"  # the cluster directory's file
_NAMES_ITS_INPUT = regex(
    r"`corotui (?:doctor|review|why) --from|`corotui doctor HOST|`corotui recover '?/| --(?:all|help)[ `]| DIR\b"
)


def with_program(line: str) -> str:
    """Return a line of shell commands in which each call of corotui works in the operator's shell."""
    program = os.environ.get(PROGRAM_VARIABLE) or _PROGRAM
    return _PROGRAM_WORD.sub(lambda _: program, line)


def verbatim(line: str) -> str:
    """Return an operator's own command for a message. Double backticks keep `Target.complete` from changing it."""
    return f"``{line}``" if "corotui " in line else f"`{line}`"


@dataclass(frozen=True, slots=True)
class Screen:
    """A screen of the console."""

    title: str
    key: str
    refresh_key: str = ""
    """Set while the screen is shown, if it has a key that queries the nodes again."""


@dataclass(frozen=True, slots=True)
class Target:
    """How the operator has named a cluster."""

    place: str = "."
    """A directory or a host."""
    login_options: tuple[str, ...] = ()
    new_directory: str = ""
    """For a host: the directory in which a suggested change first saves the cluster."""
    screens: Mapping[str, Screen] = field(default=frozendict(), compare=False)
    """In the console: the screen that takes the place of each command."""

    def complete(self, text: str) -> str:
        """Return the text with the working program in each suggested command, and this cluster if it takes one."""
        if "corotui " not in text:
            return text
        return _QUOTED_COMMAND.sub(_complete_program, self._add_cluster(text))

    def _add_cluster(self, text: str) -> str:
        if "`corotui " not in text:
            return text
        if self.screens:
            text = _SCREEN_COMMAND.sub(self._name_screen, text)
            text = _PAGE_COMMAND.sub(r"`:man \1`", text)
            text = _CLEANUP_COMMAND.sub(r"`:cleanup \1`", text)
            text = _MOVE_COMMAND.sub(r"`:move \1`", text)
        if self == NO_TARGET:
            return text
        text = text.replace(_OWN_CONF, f"`corotui conf check {command(f'{self.place}/corosync.conf')}")
        return _SUGGESTION.sub(self._complete_command, text)

    def _name_screen(self, suggestion: re.Match[str]) -> str:
        screen = self.screens.get(suggestion["name"])
        if screen is None:
            return suggestion[0]
        again = suggestion["again"] or ""
        if suggestion["run"] is None:
            return f"{screen.title} (key {screen.key}){again}"
        press = "Press" if suggestion["run"] == "Run " else "press"
        if screen.refresh_key:
            return f"{press} {screen.refresh_key}"
        return f"{press} {screen.key} ({screen.title}){again}"

    def _complete_command(self, suggestion: re.Match[str]) -> str:
        if suggestion[1] is None or _NAMES_ITS_INPUT.search(suggestion[0]):
            return suggestion[0]
        if self.new_directory and not _ACCEPTS_HOST.match(suggestion[0]):
            host = "localhost" if self.place == "." else self.place
            save = command("corotui", "adopt", self.new_directory, host, *self.login_options)
            return f"`{save} && {suggestion[1][1:]} {command(self.new_directory)}{suggestion[2]}"
        place = [] if self.place == "." else [self.place]
        words = command(*place, *self.login_options)
        return f"{suggestion[1]} {words}{suggestion[2]}" if words else suggestion[0]


def _complete_program(suggestion: re.Match[str]) -> str:
    return suggestion[0] if suggestion[1] is None else with_program(suggestion[1])


NO_TARGET = Target()
