"""The new lines of saved logs and of reports."""

import gzip
import json
import time
from pathlib import Path

import pytest

from corotui.cluster.extent import lasting
from corotui.cluster.model import Cluster
from corotui.diagnosis.doctor.report import Bundle, read_document, render_page, write_document
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.novelty import NewLine
from corotui.diagnosis.log_context.result import LogExcerpt, OmissionKind
from corotui.diagnosis.log_context.text import for_report
from corotui.errors import FileError
from corotui.logs.model import LogLine
from tests.support.command_line import CommandLine
from tests.support.incident_logs import START

ISO = "%Y-%m-%dT%H:%M:%S+0000"
SYSLOG = "%b %e %H:%M:%S"
DECISIVE = "replaced /etc/shop.pem with password=(left out)"
FAULT = [
    (-40, "sudo", "anna : COMMAND=/usr/bin/tool k9Z"),
    (-35, "su", "(to postgres) root on none"),
    (-30, "rotate", "replaced /etc/shop.pem with password=k9Zk9Z"),
    (0, "pacemaker-controld", "notice: Result of monitor operation for shop on a: not running"),
    (1, "pacemaker-controld", "notice: Result of stop operation for shop on a: ok"),
    (2, "pacemaker-controld", "notice: Result of start operation for shop on a: ok"),
]


def log(node: str, rows, form: str = ISO, since: int = -7200, step: float = 5) -> str:
    noise = [(since + n * step, "web", f"GET /item/{n} took {n % 90} ms") for n in range(int((600 - since) / step))]
    lines = []
    for seconds, program, text in sorted((*noise, *rows)):
        lines.append(f"{time.strftime(form, time.gmtime(START + seconds))} {node} {program}[7]: {text}\n")
    return "".join(lines)


def new_lines(run: CommandLine, command: str, *paths: Path):
    document = json.loads(run(command, "--from", *map(str, paths), "--json").out)
    return document.get("new_lines")


def texts(found) -> list[tuple[list[str], str, int]]:
    return [(line["nodes"], line["text"], line["count"]) for line in found["lines"]]


@pytest.mark.parametrize("command", ["why", "doctor"])
@pytest.mark.parametrize("form", [ISO, SYSLOG])
def test_long_log_has_the_new_line_and_neither_noise_nor_logins(run, tmp_path, command, form):
    (tmp_path / "a.log").write_text(log("a", FAULT, form))
    assert texts(new_lines(run, command, tmp_path / "a.log")) == [(["a"], DECISIVE, 1)]


def test_copies_count_once_and_a_line_of_a_healthy_node_is_usual(run, tmp_path):
    job = [(5, "backup", "has begun")]
    (tmp_path / "messages").write_text(log("a", [*FAULT, *job]))
    (tmp_path / "journal.log.gz").write_bytes(gzip.compress((log("b", job) + log("a", [*FAULT, *job])).encode()))
    assert texts(new_lines(run, "why", tmp_path)) == [(["a"], DECISIVE, 1)]


def test_own_log_of_a_service_is_read_too(run, tmp_path):
    (tmp_path / "a.log").write_text(log("a", FAULT))
    stamp = time.strftime("%Y/%m/%d %H:%M:%S", time.gmtime(START - 3))
    (tmp_path / "shop.log").write_text(f"{stamp} [emerg] 7#7: cannot load the certificate\n")
    lines = new_lines(run, "why", tmp_path / "a.log", tmp_path / "shop.log")["lines"]
    assert [line["source"] for line in lines] == ["rotate", "/shop.log"]


def test_log_that_begins_just_before_the_failure_has_no_new_lines(run, tmp_path):
    (tmp_path / "a.log").write_text(log("a", FAULT, since=-300, step=0.5))
    assert new_lines(run, "why", tmp_path / "a.log") is None


@pytest.mark.slow
def test_busy_log_keeps_the_lines_at_the_moment_and_says_that_others_are_missing(run, tmp_path):
    (tmp_path / "a.log").write_text(log("a", FAULT, since=-1000, step=0.005))
    found = new_lines(run, "why", tmp_path / "a.log")
    assert texts(found) == [(["a"], DECISIVE, 1)]
    assert [item["kind"] for item in found["left_out"]] == ["too-many-lines"]


@pytest.mark.parametrize("name", ["report.md", "report.html"])
def test_report_of_an_incident_has_the_new_lines(run, tmp_path, name):
    (tmp_path / "a.log").write_text(log("a", FAULT))
    run("why", "--from", str(tmp_path / "a.log"), "--output", str(tmp_path / name))
    assert DECISIVE in (tmp_path / name).read_text()


def excerpt_of(count: int) -> LogExcerpt:
    lines = [NewLine(LogLine(START + n, "a", f"job{n}", f"<b>line</b> {n}"), 2, ("b",)) for n in range(count)]
    return LogExcerpt(LogFocus("shop", at=START), lasting(START - 120, START + 60), tuple(lines), 500)


def test_report_stores_only_the_lines_that_it_shows():
    kept = for_report(excerpt_of(25))
    page = render_page(Bundle(Cluster("db", ()), (), new_lines=kept), ())
    stored = read_document(page.encode(), "report.html").new_lines
    assert stored.to_json() == kept.to_json()
    assert (len(stored.lines), {item.kind for item in stored.omissions}) == (20, {OmissionKind.TOO_MANY_KINDS})
    assert page.partition("<script")[0].count("&lt;b&gt;line") == 20


@pytest.mark.parametrize(
    "damage", [7, {"since": "now"}, {"lines": [{"at": 1, "nodes": [], "source": "", "text": "", "count": 1}]}]
)
def test_damaged_lines_of_a_report_are_a_file_error(damage):
    document = json.loads(write_document(Bundle(Cluster("db", ()), (), new_lines=excerpt_of(1)), ()))
    document["new_lines"] = document["new_lines"] | damage if isinstance(damage, dict) else damage
    with pytest.raises(FileError):
        read_document(json.dumps(document).encode(), "report.json")
