"""Tests for splitting log lines of each format, and for the search for key phrases."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.logs.formats import parse_line
from corotui.logs.phrase_search import PhraseSearch
from corotui.logs.timestamps import parse_zone

AT = datetime(2025, 3, 7, 9, 8, 7, tzinfo=UTC).timestamp()
TAIL = "db1 corosync[42]:   [TOTEM ] hello"


@pytest.mark.parametrize(
    ("prefix", "year", "offset"),
    [
        ("Mar 07 09:08:07", None, None),
        ("Mar  7 09:08:07", None, None),
        ("Mar 7 09:08:07.000000", None, None),
        ("Mär 07 09:08:07", None, None),
        ("mars 07 09:08:07", None, None),
        ("мар 07 09:08:07", None, None),
        (" 3月 07 09:08:07", None, None),
        ("Mar  7 2025 09:08:07", 2025, None),
        ("2025-03-07 09:08:07", 2025, None),
        ("2025-03-07T09:08:07Z", 2025, 0),
        ("2025-03-07T09:08:07+0800", 2025, 28800),
        ("2025-03-07T09:08:07.000000-03:30", 2025, -12600),
        ("Fri 2025-03-07 09:08:07 CET", 2025, 3600),
        ("Fri 2025-03-07 09:08:07 CST", 2025, None),
        ("Fri 2025-03-07 09:08:07 +04", 2025, 14400),
        (f"{AT:.6f}", 2025, 0),
        ("<30>Mar  7 09:08:07", None, None),
        ("> > Mar  7 09:08:07", None, None),
        ("/var/log/messages:Mar  7 09:08:07", None, None),
        ("/var/log/messages:1207:2025-03-07T09:08:07Z", 2025, 0),
        ("syslog:2025-03-07T09:08:07Z", 2025, 0),
        ("12:2025-03-07T09:08:07Z", 2025, 0),
        ("syslog-12-Mar  7 09:08:07", None, None),
        ("(standard input):Mar  7 09:08:07", None, None),
        ("maalis 07 09:08:07", None, None),
        ("07.03.2025 09:08:07", 2025, None),
        ("db1: Mar  7 09:08:07", None, None),
        ("   17\tMar  7 09:08:07", None, None),
    ],
)
def test_timestamp_forms(prefix: str, year: int | None, offset: int | None) -> None:
    line = parse_line(f"{prefix} {TAIL}")
    assert (line.stamp.wall(2025), line.stamp.year, line.stamp.offset) == (AT, year, offset)
    assert (line.host, line.program, line.pid, line.text) == ("db1", "corosync", 42, "[TOTEM ] hello")


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        (
            "Mar 07 09:08:07.120 db1 pacemaker-fenced    [42] (log_it) \tnotice: x | y",
            "db1,pacemaker-fenced,42,notice: x | y",
        ),
        (
            "Mar 07 09:08:07 db1 pacemaker-schedulerd[42] (stage6@a.c:7) \twarning: x",
            "db1,pacemaker-schedulerd,42,warning: x",
        ),
        (
            "Mar 07 09:08:07 [42] db1.example.org stonith-ng:   notice: log_it:\tx",
            "db1.example.org,stonith-ng,42,notice: x",
        ),
        ("Mar 07 09:08:07.120 [42] db1 corosync notice  [MAIN  ] x", "db1,corosync,42,[MAIN  ] x"),
        ("Mar 07 09:08:07 [42] db1 corosyncwarning [TOTEM ] x", "db1,corosync,42,[TOTEM ] x"),
        ("Mar 07 09:08:07 corosync [TOTEM ] x: y", ",corosync,None,[TOTEM ] x: y"),
        ("Mar 07 09:08:07 notice  [QUORUM] Members[1]: 2", ",corosync,None,[QUORUM] Members[1]: 2"),
        ("Mar 07 09:08:07  pgsql(db)[42]:    ERROR: x", ",pgsql(db),42,ERROR: x"),
        ("pgsql(db)[42]:\t2025/03/07_09:08:07 ERROR: x", ",pgsql(db),42,ERROR: x"),
        ("Mar 07 09:08:07 kernel: eth0: Link is Down", ",kernel,None,eth0: Link is Down"),
        ("Mar 07 09:08:07 db1 kernel: [  12.345678] x", "db1,kernel,None,x"),
        ("Mar 07 09:08:07 db1 sbd[42]: message repeated 3 times: [ x]", "db1,sbd,42,x"),
        ("Mar  7 09:08:07 db1 crmd: [42]: WARN: log_it: x", "db1,crmd,42,warning: log_it: x"),
        ("crmd[42]: 2025/03/07_09:08:07 ERROR: x", ",crmd,42,error: x"),
        ("Mar  7 09:08:07 <daemon.notice> db1 /usr/sbin/sbd[42]: x", "db1,sbd,42,x"),
        ("Fri 2025-03-07 09:08:07 UTC db1 init.scope[1]: x", "db1,systemd,1,x"),
        ('"Mar  7 09:08:07 db1 sbd[42]: x","db1","syslog"', "db1,sbd,42,x"),
        ("| Mar  7 09:08:07 db1 sbd[42]: x |", "db1,sbd,42,x"),
        ("[Fri Mar  7 09:08:07 2025] x", ",kernel,None,x"),
        ('<29>1 2025-03-07T09:08:07Z db1 sbd 42 - [a b="c"] x', "db1,sbd,42,x"),
    ],
)
def test_header_forms(text: str, parts: str) -> None:
    line = parse_line(text)
    assert f"{line.host},{line.program},{line.pid},{line.text}" == parts


@pytest.mark.parametrize("agent", ["IPaddr2(vip)", "pgsqlms(pgsqld:0)", "SAPInstance(rsc_sap_HA1-ERS.10)"])
@pytest.mark.parametrize(
    "form",
    [
        "Mar 07 09:08:07 db1 {}[42]: ERROR: x",
        "Mar 07 09:08:07 db1 {}: ERROR: x",
        "Mar 07 09:08:07 db1 {}: [42]: ERROR: x",
        "Mar 07 09:08:07  {}[42]:  ERROR: x",
        "{}[42]:\t2025/03/07_09:08:07 ERROR: x",
        "> {}[42]: Mar 07 09:08:07  ERROR: x",
        "pacemaker.log:7:{}[42]: Mar 07 09:08:07  ERROR: x",
        "<27>1 2025-03-07T09:08:07Z db1 {} 42 - - ERROR: x",
    ],
)
def test_resource_agent_is_the_program(form: str, agent: str) -> None:
    line = parse_line(form.format(agent))
    assert (line.program, line.text) == (agent, "ERROR: x")


@pytest.mark.parametrize(
    "text", ["", "hello", f"[   12.345678] {TAIL}", f"2025-13-07T09:08:07Z {TAIL}", f"Foo 07 09:08:07 {TAIL}"]
)
def test_line_without_a_date_is_not_parsed(text: str) -> None:
    assert parse_line(text) is None


@pytest.mark.parametrize(("name", "hours"), [("utc", 0), ("+05:30", 5.5), ("-0300", -3), ("UTC+8", 8), ("CEST", 2)])
def test_zone_is_parsed(name: str, hours: float) -> None:
    assert parse_zone(name).utcoffset(None).total_seconds() == hours * 3600


@pytest.mark.parametrize("name", ["", "Mars/Olympus", "../../etc/passwd", "+99", "Europe"])
def test_unknown_zone_is_none(name: str) -> None:
    assert parse_zone(name) is None


WORDS = st.text("a1gX (.", min_size=1, max_size=8)


@given(st.lists(WORDS, max_size=6), st.lists(WORDS, max_size=10))
def test_phrase_search_finds_the_same_lines_as_a_plain_search(phrases: list[str], lines: list[str]) -> None:
    data = "".join(f"{line}\n" for line in lines).encode()
    found = [data[:start].count(b"\n") for start in PhraseSearch(phrases).line_starts(data)]
    assert found == [number for number, line in enumerate(lines) if any(phrase in line for phrase in phrases)]
    encoded = [line.encode() for line in lines]
    for padding in ([], [b"\0" * (1 << 17)]):  # a large input is searched with a compiled pattern
        assert PhraseSearch(phrases).select(encoded + padding) - set(padding) == {encoded[number] for number in found}
