"""Read the sections of collect.sh about packages, files and logins. Pure."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, tzinfo

from corotui.cluster.text import lines_of, one_line
from corotui.logs.kinds import LogKind
from corotui.logs.model import JOURNAL, LogEvent, LogLine
from corotui.patterns import regex

_DPKG = regex(r"(\S{10} \S{8}) (install|upgrade|remove|purge) ([^\s:]{1,100})\S* (\S{1,100}) (\S{1,100})")
_RPM = regex(r"(\d{1,11}) (\S{1,100}) (\S{1,100})")
_FILE = regex(r"(\d{1,11}(?:\.\d+)?) (\w) (/.{1,300})")
_SSH_LOGIN = regex(r"(\S+) \S+ \S+ Accepted \S+ for (\S{1,64}) from (\S{1,64}) .*")
_TERMINAL_LOGIN = regex(r"(\S{1,64}) +(pts/\d+|tty\w+) +(?:(\S{1,255}) +)??(\d{4}-\S+) .*")


def package_events(node: str, text: str, zone: tzinfo | None) -> Iterator[LogEvent]:
    """Yield the operations in dpkg's log, which has local times, or the installations in rpm's database."""
    for raw in lines_of(text):
        if match := _DPKG.fullmatch(raw):
            versions = " to ".join(dict.fromkeys(word for word in match.group(4, 5) if word != "<none>"))
            with suppress(ValueError):
                at = datetime.fromisoformat(match[1]).replace(tzinfo=zone).timestamp()
                line = LogLine(at, node, "dpkg", raw[20:], source="/var/log/dpkg.log", resolution=1.0)
                yield LogEvent(LogKind.PACKAGE_CHANGED, line, action=match[2], unit=match[3], detail=versions)
        elif match := _RPM.fullmatch(raw):
            line = LogLine(float(match[1]), node, "rpm", f"{match[2]} {match[3]}", source="rpm", resolution=1.0)
            yield LogEvent(LogKind.PACKAGE_CHANGED, line, action="install", unit=match[2], detail=match[3])


def file_events(node: str, text: str) -> Iterator[LogEvent]:
    """Yield the last change of each file. The path of a directory ends with a slash."""
    for match in filter(None, map(_FILE.fullmatch, lines_of(text))):
        path = one_line(match[3]) + "/" * (match[2] == "d")
        line = LogLine(float(match[1]), node, "stat", f"{path} changed", source="file times")
        yield LogEvent(LogKind.FILE_CHANGED, line, detail=path)


def login_events(node: str, text: str) -> Iterator[LogEvent]:
    """Yield the logins that sshd has logged, and those on a terminal."""
    for raw in lines_of(text):
        if match := _SSH_LOGIN.fullmatch(raw):
            time, user, origin = match.groups()
            source = JOURNAL
        elif match := _TERMINAL_LOGIN.fullmatch(raw):
            user, time = match.group(1, 4)
            origin = match[3] or match[2]
            source = "wtmp"
        else:
            continue
        with suppress(ValueError):
            at = datetime.fromisoformat(time).timestamp()
            line = LogLine(at, node, "login", f"{user} from {origin}", source=source, resolution=1.0)
            yield LogEvent(LogKind.LOGIN, line, user=user, detail=origin)
