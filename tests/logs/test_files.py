"""Tests for reading logs from files, directories, archives and standard input."""

import bz2
import gzip
import io
import json
import lzma
import os
import sys
import tarfile
import textwrap
import tracemalloc
import zipfile
from collections.abc import Callable, Mapping
from compression import zstd
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path, PurePath
from zoneinfo import ZoneInfo

import pytest

from corotui.errors import FileError
from corotui.logs import limits, text_input
from corotui.logs.files.log_files import read_logs
from corotui.logs.kinds import LogKind
from corotui.logs.model import GapKind, LogSet
from tests.support.archives import archive

T0 = datetime(2021, 12, 31, 23, 59, 50, tzinfo=UTC).timestamp()
OLD_BOOT = "a" * 32
NEW_BOOT = "b" * 32
TOKEN = (
    "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms for consensus."
)
ENTRIES = (
    (0, "cron", 7, "an irrelevant first line"),
    (2, "corosync", 8, TOKEN),
    (6, "corosync", 8, "[TOTEM ] A new membership (1.2a) was formed. Members left: 2"),
    (12, "pacemaker-schedulerd", 9, "warning: Cluster node db2 will be fenced: peer is no longer part of the cluster"),
    (20, "cron", 7, "an irrelevant last line"),
)
EXPECTED = [(LogKind.TOKEN_LOST, 2), (LogKind.MEMBERSHIP, 6), (LogKind.FENCE_DECIDED, 12)]
CONF = (
    "nodelist {\n" + "".join(f"node {{\nname: db{n}\nnodeid: {n}\nring0_addr: 10.0.0.{n}\n}}\n" for n in (1, 2)) + "}\n"
)
ISO = "%Y-%m-%dT%H:%M:%S.%f%z"
BARE = "%b %d %H:%M:%S"
KEY = b"Dec 31 23:59:59 db1 corosync[8]: [TOTEM ] A new membership (SECRET) was formed.\n"


def log(form: str = ISO, hours: float = 0, host: str = "db1", entries=ENTRIES, start: float = T0) -> str:
    zone = timezone(timedelta(hours=hours))
    return "".join(
        f"{datetime.fromtimestamp(start + second, zone):{form}} {host} {program}[{pid}]: {text}\n"
        for second, program, pid, text in entries
    )


def write(folder: Path, files: Mapping[str, str | bytes]) -> list[str]:
    for name, content in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
    return [str(folder / name) for name in files]


def events(logs: LogSet, node: str = "db1") -> list[tuple[LogKind, float]]:
    own = sorted((event for event in logs.events if event.node == node), key=lambda event: event.at)
    return [(event.kind, round(event.at - T0, 3)) for event in own]


def gaps(logs: LogSet) -> set[GapKind]:
    return {gap.kind for holder in (logs, *logs.nodes) for gap in holder.gaps}


def zipped(data: bytes) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as file:
        file.writestr("logs/first node.txt", data)
    return buffer.getvalue()


def each_line(change: Callable[[str], str]) -> Callable[[str], bytes]:
    return lambda text: "".join(f"{change(line)}\n" for line in text.splitlines()).encode()


SAVED: dict[str, Callable[[str], bytes]] = {
    "plain": str.encode,
    "gzip": lambda text: gzip.compress(text.encode()),
    "bzip2": lambda text: bz2.compress(text.encode()),
    "xz in two streams": lambda text: lzma.compress(text[:99].encode()) + lzma.compress(text[99:].encode()),
    "zstd in two frames": lambda text: zstd.compress(text[:99].encode()) + zstd.compress(text[99:].encode()),
    "pzstd": lambda text: b"\x50\x2a\x4d\x18\4\0\0\0size" + zstd.compress(text.encode()),
    "tar with zstd": lambda text: archive({"logs/messages": text}, "w:zst"),
    "Windows-1252": lambda text: text.replace(" ", "\u00a0").encode("cp1252"),
    "one NUL byte first": lambda text: b"\0" + text.encode(),
    "NUL bytes from copytruncate": lambda text: bytes(4097) + text.encode(),
    "zip": lambda text: zipped(text.encode()),
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "UTF-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "UTF-16 without mark": lambda text: text.encode("utf-16-be"),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "no final line end": lambda text: text.rstrip().encode(),
    "prompt": lambda text: f"root@db1:~# journalctl\n{text}root@db1:~# ".encode(),
    "mail quoting": each_line(lambda line: f"> > {line}"),
    "mail wrapping": each_line(lambda line: textwrap.fill(line, 72, initial_indent="> ", subsequent_indent="> ")),
    "terminal wrapping": each_line(lambda line: "\n".join(line[n : n + 80] for n in range(0, len(line), 80))),
    "colors": each_line(lambda line: f"\x1b[0;1;31m{line[:70]}\x1b[K{line[70:]}\x1b[0m"),
    "web page": each_line(lambda line: line.replace(" ", "\u00a0")),
    "newest first": lambda text: "".join(reversed(text.splitlines(keepends=True))).encode(),
    "NUL bytes from a reset": lambda text: text.replace("\n", "\n" + "\0" * 500, 1).encode(),
    "twice": lambda text: text.encode() * 2,
}


@pytest.mark.parametrize("form", SAVED)
def test_saved_form_does_not_change_the_events(tmp_path: Path, form: str) -> None:
    logs = read_logs(write(tmp_path, {"x": SAVED[form](log())}))
    assert events(logs) == EXPECTED
    assert [event.detail for event in logs.events][-1] == "peer is no longer part of the cluster"
    (source,) = logs.nodes[0].sources
    assert (source.first, source.last, gaps(logs)) == (T0, T0 + 20, set())


@pytest.mark.parametrize("size", [7, 64, 150])
def test_line_numbers_do_not_depend_on_block_size(tmp_path: Path, monkeypatch, size: int) -> None:
    monkeypatch.setattr(text_input, "BLOCK_SIZE", size)
    logs = read_logs(write(tmp_path, {"x": log().replace("\n", "\r\n")}))
    assert [event.line.number for event in logs.events] == [2, 3, 4]


def test_standard_input_may_be_an_archive(monkeypatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(archive({"r/db1/journal.log": log()}))))
    logs = read_logs(["-"])
    assert events(logs) == EXPECTED
    assert logs.nodes[0].sources[0].name == "stdin:r/db1/journal.log"


RECORDS = [
    {
        "__CURSOR": "s=1",
        "__REALTIME_TIMESTAMP": f"{T0 + second:.0f}000000",
        "_BOOT_ID": NEW_BOOT if second > 15 else OLD_BOOT,
        "MESSAGE": text,
        "_HOSTNAME": "db1",
        "SYSLOG_IDENTIFIER": program,
        "_PID": str(pid),
    }
    for second, program, pid, text in ENTRIES
]
JOURNALS = {
    "json": "".join(f"{json.dumps(record)}\n" for record in RECORDS),
    "json with bytes": "".join(f"{json.dumps(r | {'MESSAGE': list(r['MESSAGE'].encode())})}\n" for r in RECORDS),
    "json with a damaged entry": "".join(f'{json.dumps(record)}\n{{"MESSAGE": "cut\n' for record in RECORDS),
    "json-pretty": "".join(f"{json.dumps(record, indent=1)}\n" for record in RECORDS),
    "json-seq": "".join(f"\x1e{json.dumps(record)}\n" for record in RECORDS),
    "array": json.dumps(RECORDS),
    "export": "\n".join("".join(f"{name}={value}\n" for name, value in record.items()) for record in RECORDS),
}


@pytest.mark.parametrize("form", JOURNALS)
def test_structured_journal_gives_events_and_boots(tmp_path: Path, form: str) -> None:
    logs = read_logs(write(tmp_path, {"x": JOURNALS[form]}))
    assert events(logs) == [*EXPECTED, (LogKind.BOOT, 20)]
    assert [(boot.first - T0, boot.last - T0) for boot in logs.nodes[0].boots] == [(0, 12), (20, 20)]


def test_year_comes_from_the_archive_and_changes_at_new_year(tmp_path: Path) -> None:
    files = {"r/db1/journal.log": log(BARE), "r/.env": f"LOG_START=1\nLOG_END={T0 + 90:.0f}\n"}
    logs = read_logs(write(tmp_path, {"r.tar.bz2": archive(files, "w:bz2")}), UTC)
    assert (events(logs), gaps(logs)) == (EXPECTED, set())


def test_year_and_zone_without_evidence_are_reported_as_assumed(tmp_path: Path) -> None:
    (path,) = write(tmp_path, {"x": log(BARE)})
    os.utime(path, (T0 + 5e6, T0 + 5e6))
    assert gaps(read_logs([path])) == {GapKind.YEAR_ASSUMED, GapKind.ZONE_ASSUMED}
    assert events(read_logs([path], UTC)) == EXPECTED


@pytest.mark.parametrize("hours", [-8, 0, 5.75, 13])
def test_year_and_zone_come_from_the_same_message_in_another_log(tmp_path: Path, hours: float) -> None:
    logs = read_logs(write(tmp_path, {"a": log(BARE, hours), "b": log(ISO, 1, entries=ENTRIES[1:2])}))
    assert (events(logs), gaps(logs)) == (EXPECTED, set())


def test_nodes_in_different_zones_are_aligned_on_a_membership_and_keep_their_skew(tmp_path: Path) -> None:
    logs = read_logs(write(tmp_path, {"a": log(BARE, 9, "db3", start=T0 + 40), "b": log()}))
    assert events(logs, "db3") == [(kind, second + 40) for kind, second in EXPECTED]


def test_year_and_zone_come_from_a_failure_time_in_the_log(tmp_path: Path) -> None:
    clue = (1, "pacemaker-attrd", 5, f"notice: Setting last-failure-db#monitor_10[db1]: (unset) -> {T0 + 1:.0f}")
    logs = read_logs(write(tmp_path, {"a": log(BARE, -5, entries=(ENTRIES[0], clue, *ENTRIES[1:]))}))
    assert (events(logs), gaps(logs)) == (EXPECTED, set())


def test_repeated_hour_at_the_end_of_daylight_saving_time_stays_in_order(tmp_path: Path) -> None:
    lines = [f"2021-10-31 {time} db1 corosync[8]: {TOKEN}\n" for time in ("01:00:00", "02:50:00", "02:10:00")]
    logs = read_logs(write(tmp_path, {"a": "".join(lines)}), ZoneInfo("Europe/Berlin"))
    assert [event.at - logs.events[0].at for event in logs.events] == [0, 6600, 7800]


def test_copies_are_merged_and_repetitions_are_kept(tmp_path: Path) -> None:
    text = ENTRIES[3][3]
    repeated = [(12.25, *ENTRIES[3][1:]), (12.75, *ENTRIES[3][1:])]
    detail = f"Jan 01 00:00:02 db1.example.org pacemaker-schedulerd[9] (pe_fence_node) \t{text} | id=2\n"
    files = {"journal": log(entries=repeated), "syslog": log(entries=repeated, start=T0 + 1.7), "pcmk": detail * 2}
    logs = read_logs(write(tmp_path, files))
    assert events(logs, "db1.example.org") == [(LogKind.FENCE_DECIDED, 12.25), (LogKind.FENCE_DECIDED, 12.75)]
    assert len(logs.nodes[0].sources) == 3


def test_line_without_host_belongs_to_the_node_of_its_directory(tmp_path: Path) -> None:
    write(tmp_path, {"db1/corosync.log": f"2021-12-31T23:59:52Z corosync {TOKEN}\n"})
    assert events(read_logs([str(tmp_path)])) == EXPECTED[:1]


@pytest.mark.parametrize(
    ("name", "node"),
    [("mail/1.txt", "unnamed-node"), ("db1.1.txt", "db1"), ("10.0.0.1.log", "10.0.0.1"), ("db1/corosync.1.log", "db1")],
)
def test_node_of_a_line_without_host_is_never_a_file_extension(tmp_path: Path, name: str, node: str) -> None:
    logs = read_logs(write(tmp_path, {name: f"2021-12-31T23:59:52Z corosync {TOKEN}\n"}))
    assert [found.node for found in logs.nodes] == [node]


NOISE = log(entries=[(1, "cron", 7, "noise")])
STRANGE = f"31/Dec/21 23h59 db1 corosync[8]: {TOKEN}\n"


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"x": log() + "an unknown format\n" * 3}, {GapKind.NOT_UNDERSTOOD}),
        ({"x": log() + NOISE * 50 + STRANGE}, {GapKind.NOT_UNDERSTOOD}),
        ({"x": log() + NOISE * 50 + log(entries=[(1, "forwarder", 7, TOKEN)])}, {GapKind.NOT_UNDERSTOOD}),
        ({"x": log() + NOISE * 20_000 + "an unknown format\n" * 100_000}, {GapKind.NOT_UNDERSTOOD}),
        ({"x": JOURNALS["json with a damaged entry"]}, {GapKind.NOT_UNDERSTOOD}),
        ({"x": JOURNALS["export"]}, set()),
        ({"x": f'_raw,host\n{log()}"{log()}'}, {GapKind.NOT_UNDERSTOOD}),
        ({"x": log() + log(entries=[(1, "app", 2, "x" * 150 + "...done")])}, set()),
        ({"x": log(), "y": STRANGE}, {GapKind.UNREADABLE}),
        ({"x": log(), "messages": "an unknown format\n"}, {GapKind.UNREADABLE}),
        ({"x": log(), "notes": "an unknown format\n"}, set()),
        ({"x": log() + f"{' ' * 40}the next line of a message\n" * 9 + "\n[...]\n" * 9}, set()),
        ({"x": log() + log(entries=[(1, "crmd", 7, "notice: " + "x" * 120 + " was <null>")])}, set()),
        ({"x": log() + log(entries=[(1, "systemd", 1, "Working…"), (1, "app", 2, "a…b")])}, set()),
    ],
)
def test_lines_that_are_not_understood_are_reported(tmp_path: Path, files: dict, expected: set[GapKind]) -> None:
    write(tmp_path, files)
    assert gaps(read_logs([str(tmp_path)])) == expected


@pytest.mark.parametrize("width", [72, 200])
@pytest.mark.parametrize("comment", ["On the other node:", "Any idea why?", "<-- here"])
def test_comment_does_not_become_part_of_a_message(tmp_path: Path, width: int, comment: str) -> None:
    lines = [textwrap.fill(line, width) for line in log().splitlines()]
    logs = read_logs(write(tmp_path, {"x": "\n".join([*lines[:4], comment, lines[4]])}))
    assert logs.events[-1].detail == "peer is no longer part of the cluster"


def test_wrapped_line_has_the_number_of_its_first_part(tmp_path: Path) -> None:
    text = SAVED["mail wrapping"](log())
    starts = [number for number, line in enumerate(text.splitlines(), 1) if b" db1 " in line]
    assert [event.line.number for event in read_logs(write(tmp_path, {"x": text})).events] == starts[1:4]


def test_boot_in_journal_and_syslog_is_one_boot(tmp_path: Path) -> None:
    kernel = ("kernel", 0, "Linux version 6.1.0")
    journal = log() + f"-- Boot {NEW_BOOT} --\n" + log(entries=[(100, *kernel), (130, "cron", 3, "x")])
    syslog = log() + log(entries=[(111, "rsyslogd", 2, "start"), (112, *kernel), (130, "cron", 3, "x")])
    (both,) = read_logs(write(tmp_path, {"journal": journal, "syslog": syslog})).nodes
    assert [(boot.first - T0, boot.last - T0) for boot in both.boots] == [(0, 20), (100, 130)]
    (alone,) = read_logs([str(tmp_path / "syslog")]).nodes
    assert [(boot.first - T0, boot.last - T0) for boot in alone.boots] == [(0, 20), (111, 130)]


def test_mixed_file_is_split_by_host(tmp_path: Path) -> None:
    logs = read_logs(write(tmp_path, {"x": log() + log(host="db3")}))
    assert events(logs) == events(logs, "db3") == EXPECTED
    assert [node.sources[0].last for node in logs.nodes] == [T0 + 20] * 2


def test_other_machines_in_a_central_syslog_are_left_out(tmp_path: Path) -> None:
    booted = [(3, "kernel", 0, "Linux version 6.1.0")]
    files = {"central": log() + log(host="web1", entries=booted), "own": log(host="db3", entries=booted)}
    assert [node.node for node in read_logs(write(tmp_path, files)).nodes] == ["db1", "db3"]


SOS = "sosreport-db1-2022-01-01-abcdefg"
SOS_FILES = {
    f"{SOS}/etc/corosync/authkey": KEY,
    f"{SOS}/etc/corosync/corosync.conf": CONF,
    f"{SOS}/sos_commands/logs/journalctl_--no-pager": log(BARE, 8, entries=ENTRIES[2:]),
    f"{SOS}/var/log/messages-20211231.gz": gzip.compress(log(BARE, 8, entries=ENTRIES[:2]).encode()),
    f"{SOS}/sos_commands/pacemaker/crm_report/db1/syslog.extract.txt": log(BARE, 8, entries=ENTRIES[2:4]),
    f"{SOS}/sos_commands/date/date": "Sat Jan  1 09:00:00 AM CST 2022\n",
    f"{SOS}/sos_commands/date/date_--utc": "Sat Jan  1 01:00:01 AM UTC 2022\n",
}
SECTION = "#==[ Log File ]=====================================#\n# {}\n{}\n"
REPORTS = {
    "sos": SOS_FILES,
    "sos collect": {f"sos-collector-x/{SOS}.tar.xz": archive(SOS_FILES)},
    "crm report": {
        "r/corosync.conf": CONF,
        "r/db1/journal.log": log(),
        "r/db1/journal_corosync.log": log(entries=ENTRIES[1:3]),
        "r/events.txt": log(host="other"),
    },
    "hb_report": {
        "r/corosync.conf": CONF,
        "r/ha-log.txt": log(),
        "r/db1/messages": log(),
        "r/db1/journal.log": log(BARE),
    },
    "supportconfig": {
        "scc_db1_220101/basic-environment.txt": "#==[ Command ]==#\n# /bin/date\nSat Jan  1 02:00:00 CET 2022\n",
        "scc_db1_220101/ha.txt": SECTION.format("/etc/corosync/corosync.conf", CONF) + SECTION.format("x", ""),
        "scc_db1_220101/messages.txt": SECTION.format("/var/log/warn", log(BARE, 1, entries=ENTRIES[3:4]))
        + SECTION.format("/var/log/messages", log(BARE, 1)),
    },
}


@pytest.mark.parametrize("layout", REPORTS)
@pytest.mark.parametrize("is_packed", [True, False])
def test_report_layouts(tmp_path: Path, layout: str, *, is_packed: bool) -> None:
    paths = write(tmp_path, {"r.txz": archive(REPORTS[layout])} if is_packed else REPORTS[layout])
    logs = read_logs(paths if is_packed else [str(tmp_path)])
    assert events(logs) == EXPECTED
    assert logs.node_names == {1: "db1", 2: "db2"}
    assert [(node.node, bool(node.sources)) for node in logs.nodes] == [("db1", True), ("db2", False)]
    assert gaps(logs) == {GapKind.NO_LOG}
    assert "SECRET" not in repr(logs)


def test_zone_comes_from_the_localtime_link(tmp_path: Path) -> None:
    files = {
        f"{SOS}/etc/localtime": PurePath("../usr/share/zoneinfo/Asia/Kolkata"),
        f"{SOS}/sos_commands/date/date": "Sat Jan  1 09:00:00 IST 2022\n",
        f"{SOS}/var/log/messages": log(BARE, 5.5),
    }
    assert events(read_logs(write(tmp_path, {"r": archive(files)}))) == EXPECTED


def test_corotui_report_is_read_with_a_note_on_what_it_lacks(tmp_path: Path) -> None:
    report = {"corotui_report": 1, "conf": CONF, "nodes": [{"name": "db1", "journal": log().splitlines(), "log": []}]}
    logs = read_logs(write(tmp_path, {"r.json": json.dumps(report)}))
    assert events(logs) == EXPECTED
    assert logs.gaps


def test_links_are_not_followed(tmp_path: Path) -> None:
    (outside,) = write(tmp_path, {"outside/messages": log(host="outside")})
    write(tmp_path, {"r/db1/journal.log": log()})
    (tmp_path / "r/db1/messages").symlink_to(outside)
    (tmp_path / "r/db2").symlink_to(tmp_path / "outside")
    os.mkfifo(tmp_path / "r/db1/syslog")
    packed = write(tmp_path, {"r.tar": archive({"r/db1/messages": PurePath(outside), "r/db1/journal.log": log()}, "w")})
    for paths in ([str(tmp_path / "r")], packed):
        logs = read_logs(paths)
        assert ([node.node for node in logs.nodes], gaps(logs)) == (["db1"], {GapKind.UNREADABLE})


@pytest.mark.parametrize(
    "files",
    [
        {"empty": ""},
        {"notes.txt": "hello\n"},
        {"app.log": "2022-01-01 10:00:00 INFO root: Started up\n"},
        {"authkey": KEY},
        {"corosync.conf": CONF},
        {"r.tar.xz": archive({"r/corosync.conf": CONF, "r/db1/journal.log": "-- No entries --\n"})},
        {"pve.txt": f"==== general system info ====\n\n# systemctl status corosync\n{log()}"},
        {"system.journal": b"LPKSHHRH" + log().encode()},
        {"x.gz": b"\x1f\x8b" + bytes(100)},
        {"x.zip": b"PK\3\4" + bytes(100)},
        {"random": bytes(range(256)) * 50},
    ],
    ids=lambda files: next(iter(files)),
)
def test_input_without_a_log_is_an_error(tmp_path: Path, files: dict[str, str | bytes]) -> None:
    with pytest.raises(FileError):
        read_logs(write(tmp_path, files))


def test_missing_file_is_an_error_even_beside_a_log(tmp_path: Path) -> None:
    with pytest.raises(FileError) as raised:
        read_logs([*write(tmp_path, {"a": log()}), str(tmp_path / "b")])
    assert raised.value.path == str(tmp_path / "b")


def test_incomplete_download_is_read_up_to_the_damage(tmp_path: Path) -> None:
    data = archive({"r/db1/journal.log": log(), "r/db2/journal.log": os.urandom(50_000).hex()}, "w:gz")
    logs = read_logs(write(tmp_path, {"r.tar.gz": data[:-20_000]}))
    assert (events(logs), gaps(logs)) == (EXPECTED, {GapKind.UNREADABLE})


@pytest.mark.parametrize("damage", ["flipped", "zeroed", "cut inside", "cut before"])
def test_damaged_header_in_a_plain_tar_is_reported(tmp_path: Path, damage: str) -> None:
    data = archive({"r/db1/journal.log": log(), "r/db2/journal.log": log(host="db2")}, "w")
    second = data.index(b"r/db2/journal.log")
    damaged = {
        "flipped": data[:second] + b"s" + data[second + 1 :],
        "zeroed": data[:second] + bytes(512) + data[second + 512 :],
        "cut inside": data[: second + 100],
        "cut before": data[:second],
    }
    logs = read_logs(write(tmp_path, {"r.tar": damaged[damage]}))
    assert (events(logs), gaps(logs)) == (EXPECTED, {GapKind.UNREADABLE})


def test_any_damaged_byte_in_a_zip_gives_the_events_or_a_message(tmp_path: Path) -> None:
    data = zipped(log().encode())
    for position in range(4, len(data)):
        paths = write(tmp_path, {"r.zip": data[:position] + bytes([data[position] ^ 0xE0]) + data[position + 1 :]})
        try:
            logs = read_logs(paths)
        except FileError:
            continue
        assert events(logs) == EXPECTED or GapKind.UNREADABLE in gaps(logs)


@pytest.mark.parametrize(
    "values",
    [
        {"MAX_MEMBERS": 1},
        {"MAX_UNPACKED": 2000},
        {"MAX_NESTING": 2},
        {"MAX_LOGS": 1},
        {"MAX_CPU_SECONDS": -1},
        {"RATIO_ALLOWANCE": 0, "MAX_RATIO": 2},
    ],
    ids=str,
)
def test_input_over_a_limit_is_refused(tmp_path: Path, monkeypatch, values: dict[str, int]) -> None:
    paths = write(tmp_path, {"r": archive({"r/messages": log(), "r/messages.1.gz": gzip.compress(log().encode())})})
    assert read_logs(paths).events
    for name, value in values.items():
        monkeypatch.setattr(limits, name, value)
    with pytest.raises(FileError) as raised:
        read_logs(paths)
    assert isinstance(raised.value.__cause__, limits.InputLimitError)


def test_too_many_relevant_lines_keep_the_newest_and_report_it(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(limits, "MAX_KEPT_LINES", 3)
    logs = read_logs(write(tmp_path, {"a": log()}))
    assert (events(logs), gaps(logs)) == (EXPECTED[1:], {GapKind.TRUNCATED})


@pytest.mark.slow
def test_large_log_with_a_huge_line_is_read_in_bounded_memory(tmp_path: Path) -> None:
    noise = log(entries=ENTRIES[:1]).encode() * 300_000
    with tarfile.open(tmp_path / "r.tgz", "w:gz", compresslevel=1) as file:
        file.add(write(tmp_path, {"messages": noise + b"x" * (20 << 20) + b"\n" + log().encode()})[0], "r/messages")
    tracemalloc.start()
    try:
        logs = read_logs([str(tmp_path / "r.tgz")])
        assert tracemalloc.get_traced_memory()[1] < 12 << 20
    finally:
        tracemalloc.stop()
    assert events(logs) == EXPECTED


def test_errors_of_an_application_do_not_displace_the_lines_of_the_cluster(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr("corotui.logs.limits.MAX_KEPT_LINES", 20)
    lines = ["corosync[5]: [TOTEM ] A processor failed", "pgsqlms(pg)[6]: ERROR: crashed"]
    lines += ["postgres[7]: ERROR:  duplicate key"] * 100
    (tmp_path / "log").write_text("".join(f"2026-12-26T10:00:00Z a {line}\n" for line in lines))
    assert [event.kind for event in read_logs([str(tmp_path / "log")]).events] == ["token-lost", "agent-error"]
