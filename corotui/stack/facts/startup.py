"""What a start of corosync would really use on a node: the program, its options, the unit's settings and the files.

The parser never raises. Unrecognized lines are ignored.
"""

import re

from corotui.classes import dataclass
from corotui.cluster.text import lines_of, one_line, parse_int
from corotui.patterns import regex

CONSOLE_SESSIONS = 4
"""The SSH sessions that the console needs on a node: two for a change, one for the reports, and one for the log."""
_MAX_LINES = 100
_NEXT_SETTING = regex(r" (?=[A-Z][A-Za-z]*(?:[= ]|$))")


@dataclass(frozen=True, slots=True)
class StartSetting:
    """A setting that the node's administrator has made for the corosync service."""

    source: str
    """The file that contains the setting."""
    name: str
    value: str = ""
    """Empty for the settings whose values could be secret."""


@dataclass(frozen=True, slots=True)
class ShadowedProgram:
    """A program of corosync that is installed twice."""

    in_path: str
    """The copy that a command finds, and that corotui would query."""
    of_service: str
    """The copy that belongs to the daemon which the service starts."""


@dataclass(frozen=True, slots=True)
class Startup:
    """How the corosync service differs from a new installation. For a running cluster, only `unit_settings` is read."""

    unit_settings: tuple[StartSetting, ...] = ()
    """The settings in local unit files and drop-ins."""
    variables: tuple[StartSetting, ...] = ()
    """The variables in /etc/default/corosync or /etc/sysconfig/corosync that corosync or its unit reads."""
    arguments: str = ""
    """The arguments in the unit's ExecStart, with unexpanded variables."""
    missing_program: str = ""
    """The program in the unit's ExecStart, if it cannot be run."""
    shadowed: tuple[ShadowedProgram, ...] = ()
    local_libraries: tuple[str, ...] = ()
    """The libraries of corosync that the loader would take from outside the distribution's directories."""
    wrong_types: tuple[str, ...] = ()
    """The directories of corosync that are not directories, and its files that are not regular files."""
    locked_files: tuple[str, ...] = ()
    """The files of corosync that not even root can replace."""
    is_pacemaker_masked: bool = False
    is_remote_node: bool = False
    """True if Pacemaker Remote is running or enabled."""
    ssh_sessions: int | None = None
    """How many sessions sshd allows on one connection, or None if unknown."""

    @property
    def lacks_ssh_sessions(self) -> bool:
        return self.ssh_sessions is not None and self.ssh_sessions < CONSOLE_SESSIONS


def parse_startup(drop_ins: str, startup: str) -> Startup:
    """Parse the section `drop-ins` of the facts script, and the lines of its sections about a new node."""
    values: dict[str, list[str]] = {}
    for line in _lines(startup):
        key, _, value = line.partition(" ")
        values.setdefault(key, []).append(value)
    shadowed = []
    for value in values.get("shadowed", ()):
        in_path, _, of_service = value.partition(" ")
        shadowed.append(ShadowedProgram(in_path, of_service))
    return Startup(
        unit_settings=_unit_settings(drop_ins),
        variables=tuple(map(_variable, values.get("variable", ()))),
        arguments=" ".join(values.get("arguments", ())),
        missing_program=" ".join(values.get("missing", ())),
        shadowed=tuple(shadowed),
        local_libraries=_local_libraries(values.get("library", [])),
        wrong_types=tuple(values.get("wrong-type", ())),
        locked_files=tuple(values.get("locked", ())),
        is_pacemaker_masked="pacemaker-masked" in values,
        is_remote_node="pacemaker-remote" in values,
        ssh_sessions=parse_int("".join(values.get("maxsessions", ())[:1])),
    )


def _lines(text: str) -> list[str]:
    return [one_line(line, limit=2000).strip() for line in lines_of(text)[:_MAX_LINES]]


def _local_libraries(entries: list[str]) -> tuple[str, ...]:
    loaded: dict[str, str] = {}
    for entry in entries:
        name, _, path = entry.partition(" ")
        loaded.setdefault(name, path)  # the loader takes the first entry of its cache
    return tuple(path for path in loaded.values() if not path.startswith(("/lib", "/usr/lib")))


def _unit_settings(text: str) -> tuple[StartSetting, ...]:
    settings = []
    for line in _lines(text):
        source, _, listed = line.partition(": ")
        for setting in filter(None, _NEXT_SETTING.split(listed)):
            name, _, value = setting.partition("=")
            settings.append(StartSetting(source, name, value))
    return tuple(settings)


def _variable(text: str) -> StartSetting:
    source, _, assignment = text.partition(" ")
    name, _, value = assignment.partition("=")
    return StartSetting(source, name, re.sub("[\"']", "", value))
