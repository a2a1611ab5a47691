"""The forms in which people pass on a log. Each function takes the lines of `journalctl -o short-iso-precise`."""

import csv
import html
import io
import json
import quopri
import re
import textwrap
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from random import Random
from typing import NamedTuple

Form = Callable[[Sequence[str], Random], str]
_LINE = re.compile(r"(\S+) (\S+) ([^\s\[]+?)(?:\[(\d+)\])?: (.*)")


class Entry(NamedTuple):
    raw: str
    time: str
    host: str
    program: str
    pid: str
    text: str

    @property
    def at(self) -> datetime:
        return datetime.fromisoformat(self.time)

    @property
    def nanoseconds(self) -> str:
        return f"{int(self.at.timestamp())}{self.at.microsecond:06}000"

    @property
    def without_time(self) -> str:
        return self.raw.partition(" ")[2]

    @property
    def traditional(self) -> str:
        return f"{self.at:%b %d %H:%M:%S.%f} {self.without_time}"


def entries(lines: Iterable[str]) -> list[Entry]:
    return [Entry(match[0], *match.groups("")) for match in map(_LINE.fullmatch, lines) if match]


def text(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def as_pacemaker_log(lines: Sequence[str]) -> list[str]:
    """Give Pacemaker's lines the header of pacemaker.log, which fills most of a line in a mail."""
    converted = []
    for line in lines:
        for entry in entries([line]):
            if entry.program.startswith("pacemaker"):
                line = f"{entry.time} {entry.host} {entry.program:19} [{entry.pid}] (log_action) \t{entry.text.strip()}"
        converted.append(line)
    return converted


def wrap(lines: Iterable[str], width: int, **options: object) -> list[str]:
    settings = {"break_long_words": False, "break_on_hyphens": False, **options}
    return [part for line in lines for part in textwrap.wrap(line, width, **settings)]


def fold(lines: Iterable[str], width: int) -> list[str]:
    return [line[start : start + width] for line in lines for start in range(0, len(line), width)]


def quote(lines: Iterable[str], mark: str = "> ") -> list[str]:
    return [mark + line for line in lines]


def _with_longer_lines(lines: Sequence[str], chance: Random) -> str:
    width = chance.randint(60, 80)
    return text(part for line in lines for part in ([line] if chance.random() < 0.1 else wrap([line], width)))


def _two_widths(lines: Sequence[str], chance: Random) -> str:
    half = len(lines) // 2
    return text([*wrap(lines[:half], chance.randint(60, 72)), *wrap(lines[half:], chance.randint(95, 110))])


def _table(names: Sequence[str], rows: Iterable[Sequence[str]], **dialect: object) -> str:
    output = io.StringIO()
    csv.writer(output, **dialect).writerows([names, *rows])
    return output.getvalue()


def _json_lines(records: Iterable[object]) -> str:
    return text(map(json.dumps, records))


def _loki(lines: Sequence[str], chance: Random) -> str:
    values = [[entry.nanoseconds, entry.traditional] for entry in reversed(entries(lines))]
    streams = [{"stream": {"job": "syslog"}, "values": values}]
    return json.dumps({"status": "success", "data": {"result": streams}}, indent=chance.choice([None, 2]))


def _loki_with_labels(lines: Sequence[str], _: Random) -> str:
    streams = [
        {"stream": {"host": e.host, "syslog_identifier": e.program, "pid": e.pid}, "values": [[e.nanoseconds, e.text]]}
        for e in entries(lines)
    ]
    return json.dumps({"data": {"result": streams}})


def _elastic(lines: Sequence[str], chance: Random) -> str:
    sources = [
        {
            "@timestamp": e.time,
            "host": {"name": e.host},
            "process": {"name": e.program, "pid": e.pid},
            "message": e.text,
        }
        for e in reversed(entries(lines))
    ]
    hits = [{"_index": "logs", "_source": source} for source in sources]
    return json.dumps({"took": 3, "hits": {"hits": hits}}, indent=chance.choice([None, 2]))


def _with_unit(lines: Sequence[str], _: Random) -> str:
    units = {"systemd": "init.scope", "sudo": "session-4.scope"}
    converted = []
    for entry in entries(lines):
        unit = units.get(entry.program, f"{entry.program}.service")
        unit = "pacemaker.service" if unit.startswith("pacemaker") else unit
        tag = f"{unit}[{entry.pid}]" if entry.pid else entry.program
        converted.append(f"{entry.at:%a %Y-%m-%d %H:%M:%S.%f} UTC {entry.host} {tag}: {entry.text}")
    return text(converted)


def _month(name: str) -> Form:
    return lambda lines, _: text(f"{name} {e.at:%d %Y %H:%M:%S.%f} {e.without_time}" for e in entries(lines))


TEXT_FORMS: dict[str, Form] = {
    "wrapped": lambda lines, chance: text(wrap(lines, chance.randint(45, 140))),
    "wrapped pacemaker.log": lambda lines, chance: text(wrap(as_pacemaker_log(lines), chance.randint(60, 100))),
    "wrapped at hyphens": lambda lines, chance: text(wrap(lines, chance.randint(60, 100), break_on_hyphens=True)),
    "wrapped with an indent": lambda lines, chance: text(wrap(lines, chance.randint(70, 90), subsequent_indent="    ")),
    "wrapped with longer lines": _with_longer_lines,
    "wrapped at two widths": _two_widths,
    "wrapped and quoted": lambda lines, chance: text(quote(wrap(lines, chance.randint(60, 80)), ">> ")),
    "quoted and wrapped": lambda lines, chance: text(wrap(quote(lines), chance.randint(60, 80))),
    "wrapped twice": lambda lines, _: text(quote(wrap(wrap(lines, 78), 70))),
    "folded": lambda lines, chance: text(fold(lines, chance.randint(60, 140))),
    "folded without trailing spaces": lambda lines, _: text(line.rstrip() for line in fold(lines, 80)),
    "folded pacemaker.log": lambda lines, chance: text(fold(as_pacemaker_log(lines), chance.randint(60, 120))),
    "quoted-printable": lambda lines, _: quopri.encodestring(text(lines).encode()).decode(),
    "wrapped quoted-printable": lambda lines, _: quopri.encodestring(text(quote(wrap(lines, 78))).encode()).decode(),
    "HTML entities": lambda lines, _: html.escape(text(quote(lines))),
    "web page": lambda lines, _: "<pre>" + "<br>".join(html.escape(line).replace(" ", "&nbsp;") for line in lines),
    "reversed": lambda lines, _: text(reversed(lines)),
    "reversed and wrapped": lambda lines, _: text(wrap(reversed(lines), 72)),
    "grep -H": lambda lines, _: text(quote(lines, "/var/log/syslog-20261226:")),
    "grep -n": lambda lines, _: text(f"{number}:{line}" for number, line in enumerate(lines, 1)),
    "grep -HnC": lambda lines, _: text(f"syslog{'-:'[n % 2]}{n}{'-:'[n % 2]}{line}" for n, line in enumerate(lines)),
}
"""Forms that keep every line, including the markers between boots."""

ENTRY_FORMS: dict[str, Form] = {
    "list of strings": lambda lines, _: text(f'    "{entry.raw}",' for entry in entries(lines)),
    "run together": lambda lines, _: text(
        " ".join(e.raw for e in entries(lines[n : n + 3])) for n in range(0, len(lines), 3)
    ),
    "escaped line ends": lambda lines, _: '"stdout": "' + "".join(f"{e.raw}\\n" for e in entries(lines)) + '",',
    "visible line ends": lambda lines, _: text(f"{entry.raw}^M" for entry in entries(lines)),
    "forwarded": lambda lines, _: text(f"{e.time} loghost fluentd[7]: {e.raw}" for e in entries(lines)),
    "with-unit": _with_unit,
    "Finnish": _month("joulu\u00a0"),
    "Turkish": _month("Ara"),
    "Splunk CSV": lambda lines, _: _table(
        ["_raw", "_time", "host", "source"],
        ([e.traditional, e.time, "indexer", "/var/log/messages"] for e in reversed(entries(lines))),
        quoting=csv.QUOTE_ALL,
    ),
    "Splunk JSON": lambda lines, _: _json_lines(
        {"preview": False, "result": {"_raw": e.raw, "_time": e.time}} for e in reversed(entries(lines))
    ),
    "Loki": _loki,
    "Loki with labels": _loki_with_labels,
    "logcli": lambda lines, _: _json_lines({"labels": {}, "line": e.raw, "timestamp": e.time} for e in entries(lines)),
    "Grafana text": lambda lines, _: text(f"{e.nanoseconds[:13]}\t{e.time}\t{e.raw}" for e in reversed(entries(lines))),
    "Grafana CSV": lambda lines, _: (
        "sep=;\n"
        + _table(
            ["Time", "Line", "tsNs"],
            ([f"{e.at:%F %T}", e.traditional, e.nanoseconds] for e in entries(lines)),
            delimiter=";",
        )
    ),
    "Elastic": _elastic,
    "Kibana CSV": lambda lines, _: _table(
        ["@timestamp", "host.name", "message", "process.name", "process.pid"],
        ([f"{e.at:%b %d, %Y @ %T.%f}", e.host, e.text, e.program, e.pid or "-"] for e in entries(lines)),
    ),
    "Graylog CSV": lambda lines, _: _table(
        ["timestamp", "source", "message"], ([e.time, e.host, e.without_time] for e in entries(lines))
    ),
    "Graylog JSON": lambda lines, _: json.dumps(
        {
            "messages": [
                {"message": {"timestamp": e.time, "source": e.host, "message": e.without_time.partition(" ")[2]}}
                for e in entries(lines)
            ]
        }
    ),
}
"""Forms that keep only the entries."""


def _ellipsized(line: str, width: int, mark: str) -> str:
    return line if len(line) <= width else line[: width - 6 - len(mark)] + mark + line[-6:]


CUTS: dict[str, Callable[[str, int], str]] = {
    "less": lambda line, width: line if len(line) <= width else f"{line[: width - 1]}>",
    "--no-full": lambda line, width: _ellipsized(line, width, "…"),
    "--no-full in ASCII": lambda line, width: _ellipsized(line, width, "..."),
    "no mark": lambda line, width: line[:width].rstrip(),
}
"""The ways in which a line is cut to a width."""
