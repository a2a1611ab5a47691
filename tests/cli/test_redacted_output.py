"""No spelling of a password reaches the terminal, JSON, a report, the console, a hook or the history."""

import html
import time
from pathlib import Path

import pytest

from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.finding import Severity
from corotui.cluster.model import Node
from corotui.console.panes.ring import render_logs
from corotui.directory.directory import Directory
from corotui.logs.model import LogLine
from corotui.monitor.events.hooks import message
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.history.store import HistoryEntry, RingHistory, Watched
from corotui.monitor.model import RingEvent
from corotui.views.layout import RenderContext, plain_text
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.recorded_evidence import CLUSTER, conf_of, recorded_nodes
from tests.support.secrets.spellings import SPELLINGS

PASSWORD = "Zq7xWv9k"
CIB_PASSWORD = "Jx3vQz8w"
NVPAIR = f'<nvpair name="passwd" value="{CIB_PASSWORD}"/>'
TEXTS = [
    *(spelling.replace("§", PASSWORD) for spelling in SPELLINGS),
    f"the device refused {CIB_PASSWORD} twice",
    *(f"{'x' * length} refused {CIB_PASSWORD} twice" for length in range(100, 420, 37)),
]
FAILED_STOP = """\
{time}:10Z db1 pacemaker-controld[9]:  notice: Result of stop operation for r{number} on db1: Error occurred ({text})
{time}:11Z db1 pacemaker-schedulerd[8]:  warning: Cluster node db1 will be fenced: r{number} failed there
"""


def assert_clean(output: str) -> None:
    assert "left out" in html.unescape(output)
    for password in (PASSWORD, CIB_PASSWORD):
        assert password[:3] not in output
        assert password[-4:] not in output


@pytest.fixture
def _known_cib() -> None:
    remember_secrets(NVPAIR)


@pytest.mark.usefixtures("_known_cib")
@pytest.mark.parametrize("texts", [TEXTS[start::8] for start in range(8)])
def test_incident_output_has_no_password(
    run: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, texts: list[str]
) -> None:
    monkeypatch.setenv("COLUMNS", "60")
    log = tmp_path / "db1.log"
    log.write_text("".join(FAILED_STOP.format(time="2026-11-03T03:12", number=n, text=t) for n, t in enumerate(texts)))
    assert_clean(run("why", "--from", log, "--lines").out)
    assert_clean(run("why", "--from", log, "--json").out)
    for report in (tmp_path / "report.md", tmp_path / "report.html"):
        run("why", "--from", log, "-o", report)
        assert_clean(report.read_text())
    unknown = "".join(f"2026-11-03T03:13:00Z db1 sudo[7]: ann : COMMAND={text}\n" for text in texts)
    for options in ((), ("--json",)):
        assert_clean(run("explain", "--all", *options, log.read_text() + unknown).out)


def test_doctor_and_report_have_no_password(run: CommandLine, tmp_path: Path) -> None:
    nodes = recorded_nodes()
    directory = Directory.create(tmp_path / "ring", "ring")
    for node in CLUSTER.nodes:
        directory.add_node(Node(node.name, node.host))
    directory.corosync_conf.write_bytes(conf_of(nodes["node1"]))
    stamp = time.strftime("%Y-%m-%dT%H:%M:%S%z")
    errors = [f"[MAIN  ] parse error in config: {text}" for text in TEXTS]
    lines = "\n".join(f"{stamp} node3 corosync[7]:   {error}" for error in errors)
    nodes["node3"].stopped(active="failed", result="exit-code", status=8)
    nodes["node3"].doctor["test"] = (8, f"{errors[0]} {CIB_PASSWORD}")
    nodes["node3"].doctor |= {"journal": (0, lines), "stack-log": (0, lines), "cib-settings": (0, NVPAIR)}
    use(connect=FakeConnections(nodes))
    assert_clean(run("doctor", directory.path, code=1).out)
    report = tmp_path / "report.html"  # embeds the JSON report
    run("report", directory.path, "-o", report)
    assert_clean(report.read_text())
    assert_clean(run("doctor", "--from", report, "--json", code=1).out)


def fencings(at: float) -> tuple[RingEvent, ...]:
    fields = (EventFields(nodes=("db2",), action="reboot", reason=text, error=text) for text in TEXTS)
    return tuple(RingEvent(at, EventKind.FENCING_FAILED, Severity.ERROR, "db2", item) for item in fields)


@pytest.mark.usefixtures("_known_cib")
def test_hook_payload_has_no_password() -> None:
    assert_clean(message("db", fencings(time.time())).decode())


@pytest.mark.usefixtures("_known_cib")
def test_history_stores_and_prints_no_password(run: CommandLine, tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    at = time.time() - 60
    with RingHistory(directory) as history:
        history.write(HistoryEntry(Watched(at, at + 1, at + 1), events=fencings(at)))
    assert_clean("".join(file.read_text("latin-1") for file in directory.path.rglob("history.db*")))
    for options in ((), ("--json",), ("--csv",)):
        assert_clean(run("history", directory.path, *options).out)


@pytest.mark.usefixtures("_known_cib")
@pytest.mark.parametrize("width", [60, 200])
def test_console_log_has_no_password(width: int) -> None:
    lines = [LogLine(1000.0, "db1", "pacemaker-fenced", text) for text in TEXTS]
    assert_clean(plain_text(render_logs(lines, "", RenderContext(width, 1000.0))))
