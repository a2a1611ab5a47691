"""The checks of the services, with real processes and sockets on this machine."""

import asyncio
import os
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import aclosing
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from corotui.cli.exporter.series import ring_metrics
from corotui.cluster.model import Node, ServiceChecks
from corotui.errors import NodeUnreachableError
from corotui.manual import GUIDE
from corotui.monitor.bug_log import BugLog
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.hooks import Hook
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.health import HealthState
from corotui.monitor.model import Ring
from corotui.monitor.overview.model import make_overview
from corotui.monitor.services import check_run, checks
from corotui.monitor.services.check_examples import POSTGRESQL, example_for
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.check_run import run_check
from corotui.monitor.services.checks import CheckTracker, CheckWatch, check_services, place_check, with_checks
from corotui.monitor.services.coverage import untested_services
from corotui.monitor.stability.readings import ReadingLog
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.monitor.verdict.model import CheckState
from corotui.ssh.fanout import attempts
from corotui.ssh.local import LocalShell
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.services import ServiceState
from tests.support import overviews
from tests.support.nodes.served_workloads import CHECKS, MARIADB_SETUP
from tests.support.overviews import DB, VIP

RING = overviews.database().ring
MOVED = overviews.with_services(replace(DB, promoted=("node1",)), replace(VIP, nodes=("node1",))).ring


@pytest.fixture(autouse=True)
def _quick(monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(check_run, "_PAUSE", 0)
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path))


async def shell(node: str) -> LocalShell:
    return LocalShell(Node(node, "localhost", local=True), uses_sudo=False)


def approved(service: str, check: str) -> bool:
    return True


def having(outcome: CheckOutcome, error: str = "ERROR 1290") -> Ring:
    return with_checks(RING, [ServiceCheckResult("pgsql", outcome, "node2", error)])


@pytest.mark.parametrize(
    ("check", "outcome", "error"),
    [
        ('[ "$COROTUI_SERVICE $COROTUI_NODE $PWD" = "db node1 /" ]', CheckOutcome.PASSED, ""),
        ("cat; echo exit 1 >&2", CheckOutcome.PASSED, ""),
        ("printf 'the query\\n\\nERROR: read-only\\n' >&2; exit 1", CheckOutcome.FAILED, "ERROR: read-only"),
        ("echo exit 0; exit 124", CheckOutcome.FAILED, "exit 0"),
        ("seq 2000000; echo the end; false", CheckOutcome.FAILED, "the end"),
        ("kill -9 $$", CheckOutcome.FAILED, "137"),
        ("no-such-client", CheckOutcome.NOT_RUN, "not found"),
        ("/etc/passwd", CheckOutcome.NOT_RUN, "denied"),
    ],
)
async def test_exit_code_decides_and_the_end_of_the_output_is_quoted(check, outcome, error) -> None:
    result = await run_check("db", check, "node1", shell)
    assert result.outcome is outcome
    assert error in result.error
    assert len(result.error) <= 200


async def test_secrets_are_in_neither_the_error_nor_the_request() -> None:
    result = await run_check("db", "echo cannot use postgresql://app:s3cr$((1))t@db/x; false Hunter2", "node1", shell)
    assert "cannot use" in result.error
    assert "s3cr" not in repr(result)
    assert "Hunter2" not in repr(result)


async def test_single_failure_does_not_count(tmp_path) -> None:
    result = await run_check("db", f"! mkdir {tmp_path}/tried", "node1", shell)
    assert result.outcome is CheckOutcome.PASSED


def is_running(pid_file: Path) -> bool:
    stat = Path(f"/proc/{pid_file.read_text().strip()}/stat")
    return stat.exists() and stat.read_text().rpartition(") ")[2][0] != "Z"


@pytest.mark.slow
async def test_timeout_interrupts_and_then_kills_even_a_child_in_another_session(monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(check_run, "TIME_LIMIT", 2)
    stubborn = f"setsid -w sh -c 'trap \"\" INT TERM; echo $$ >{tmp_path}/pid; exec sleep 60'"
    result = await run_check("db", f"trap ': >{tmp_path}/interrupted' INT; {stubborn} & wait", "node1", shell)
    assert result.outcome is CheckOutcome.FAILED
    assert (tmp_path / "interrupted").exists()
    assert not is_running(tmp_path / "pid")


async def test_background_process_neither_delays_nor_outlives_the_check(tmp_path) -> None:
    result = await run_check("db", f"sleep 60 & echo $! >{tmp_path}/pid", "node1", shell)
    assert result.outcome is CheckOutcome.PASSED
    assert not is_running(tmp_path / "pid")


async def test_record_of_a_process_that_no_longer_hangs_is_removed(tmp_path) -> None:
    record = tmp_path / "corotui-check.db"
    record.write_text(f"{os.getppid()}\n")
    assert (await run_check("db", "true", "node1", shell)).outcome is CheckOutcome.PASSED
    assert not record.exists()


async def test_lost_connection_is_not_a_failure() -> None:
    async def lost(node: str) -> LocalShell:
        raise NodeUnreachableError("the connection was lost", node=node, stage="run")

    assert (await run_check("db", "true", "node1", lost)).outcome is CheckOutcome.NOT_RUN


class StatusFromPath(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(int(self.path[1:4]))
        self.send_header("Location", "/500")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def url() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), StatusFromPath) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def install_only(client: str, folder: Path, monkeypatch) -> None:
    programs = {name: shutil.which(name) for name in ("sh", "env", "cat", "timeout", "tail", "sleep", "curl")}
    programs["python3"] = os.path.realpath(sys.executable)
    if client and programs[client] is None:
        pytest.skip(f"{client} is not installed")
    for name, path in programs.items():
        if name == client or name not in ("curl", "python3"):
            (folder / name).symlink_to(path)
    monkeypatch.setenv("PATH", str(folder))


@pytest.mark.parametrize("client", [pytest.param("curl", marks=pytest.mark.slow), "python3"])
async def test_url_passes_below_status_400_with_either_client(client, url, tmp_path, monkeypatch) -> None:
    install_only(client, tmp_path, monkeypatch)
    monkeypatch.setenv("http_proxy", f"{url}/500")
    results = [await run_check("web", f"{url}/{path}", "node1", shell) for path in ("200?a=[1]&b='", "302", "503")]
    assert [result.outcome for result in results] == [CheckOutcome.PASSED, CheckOutcome.PASSED, CheckOutcome.FAILED]
    assert "503" in results[2].error
    assert "a=" not in results[0].request


@pytest.mark.parametrize(("client", "outcome"), [("python3", CheckOutcome.PASSED), ("", CheckOutcome.NOT_RUN)])
async def test_broken_client_does_not_fail_a_working_url(client, outcome, url, tmp_path, monkeypatch) -> None:
    install_only(client, tmp_path, monkeypatch)
    for name in {"curl", "python3"} - {client}:
        (tmp_path / name).symlink_to("/bin/false")
    assert (await run_check("web", f"{url}/200", "node1", shell)).outcome is outcome


async def test_url_is_not_checked_without_a_client(url, tmp_path, monkeypatch) -> None:
    install_only("", tmp_path, monkeypatch)
    assert (await run_check("web", f"{url}/200", "node1", shell)).outcome is CheckOutcome.NOT_RUN


def test_check_runs_on_the_primary_unless_pacemaker_is_changing_it() -> None:
    def place(*resources: Resource) -> object:
        found = place_check(overviews.with_services(*resources).ring, "pgsql")
        return found.outcome if isinstance(found, ServiceCheckResult) else found

    other = Resource("job", "ocf:heartbeat:Dummy", ("node2",), transitions={"node2": PendingAction.STARTING})
    assert place(DB, VIP) == "node2"
    assert place(DB, VIP, other) == "node2"
    assert place(replace(DB, transitions={"node3": PendingAction.STARTING}), VIP) == "node2"
    assert place(replace(DB, transitions={"node2": PendingAction.DEMOTING}), VIP) in (None, CheckOutcome.PENDING)
    assert place(replace(DB, promoted=()), VIP) is None
    assert place(other) is CheckOutcome.NOT_RUN, "a mistyped name is reported"


def test_check_does_not_run_on_another_node_if_its_own_is_unreachable() -> None:
    ring = replace(RING, nodes=tuple(replace(view, reachable=view.name != "node2") for view in RING.nodes))
    assert place_check(ring, "pgsql").outcome is CheckOutcome.NOT_RUN


async def test_unapproved_check_is_reported_and_does_not_run(tmp_path) -> None:
    services = [ServiceChecks("pgsql", check=f": >{tmp_path}/ran")]
    (result,) = await check_services(RING, services, lambda *_: False, shell)
    async with aclosing(CheckWatch(services, lambda *_: False, shell, BugLog())) as watch:
        assert watch.added_to(RING).checks == (result,)
        await asyncio.sleep(0.1)
    assert result.outcome is CheckOutcome.NOT_APPROVED
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("outcome", "health", "plugin", "exit_code", "row", "codes"),
    [
        (CheckOutcome.PASSED, HealthState.HEALTHY, CheckState.OK, 0, "up", []),
        (CheckOutcome.FAILED, HealthState.CRITICAL, CheckState.CRITICAL, 1, "down", [checks.CHECK_FAILED]),
        (CheckOutcome.NOT_RUN, HealthState.UNKNOWN, CheckState.WARNING, 0, "up", [checks.CHECK_NOT_RUN]),
        (CheckOutcome.NOT_APPROVED, HealthState.UNKNOWN, CheckState.WARNING, 0, "up", [checks.CHECK_NOT_APPROVED]),
        (CheckOutcome.PENDING, HealthState.UNKNOWN, CheckState.WARNING, 0, "up", []),
    ],
)
def test_all_views_agree_on_an_outcome(outcome, health, plugin, exit_code, row, codes) -> None:
    ring = having(outcome)
    assert (cluster_verdict(ring).state, cluster_verdict(ring).check_state, cluster_verdict(ring).exit_code) == (
        health,
        plugin,
        exit_code,
    )
    assert [finding.code for finding in ring.findings] == codes
    assert bool(symptoms_of(ring)) == bool(exit_code)
    assert make_overview(ring).rows[0].state == row
    document = ring_document(ring)
    assert (document["pacemaker"]["services"][0]["state"], document["checks"][0]["outcome"]) == (row, outcome)
    samples = {metric.name: metric.samples for metric in ring_metrics("db", ring, now=0)}
    assert [item.labels["state"] for item in samples["ha_cluster_pacemaker_service_state"] if item.value] == [row]
    assert [item.labels["outcome"] for item in samples["ha_cluster_pacemaker_service_check"] if item.value] == [outcome]


def test_only_a_check_tests_a_service() -> None:
    assert untested_services(RING) == ["pgsql"]
    assert untested_services(having(CheckOutcome.PASSED)) == []


def test_another_error_outdates_the_diagnosis_but_another_number_does_not() -> None:
    first, same, other = (having(CheckOutcome.FAILED, error) for error in ("lock of 12", "lock of 345", "read-only"))
    assert symptoms_of(first) == symptoms_of(same) != symptoms_of(other)


def test_timeline_shows_a_failing_service_as_down() -> None:
    log = ReadingLog()
    for now, failing in enumerate(((), ("pgsql",), ())):
        log.failing = frozenset(failing)
        log.observe(RING, now)
    assert [change.state for change in log.services] == [ServiceState.UP, ServiceState.DOWN, ServiceState.UP]


def test_failure_is_one_event_until_the_check_passes() -> None:
    tracker = CheckTracker()
    outcomes = ("passed", "failed", "pending", "not-run", "failed", "passed", "passed")
    events = [event for at, name in enumerate(outcomes) for event in tracker.update(having(CheckOutcome(name)), at)]
    assert [(event.kind, event.at) for event in events] == [(EventKind.CHECK_FAILED, 1), (EventKind.CHECK_RESTORED, 5)]
    assert (events[0].fields.error, events[1].fields.seconds) == ("ERROR 1290", 4)
    assert all(map(Hook(("true",), events=("the check of *",)).matches, events))


async def first_result(watch: CheckWatch, ring: Ring) -> ServiceCheckResult:
    async for _ in attempts(30, 0.01):
        (result,) = watch.added_to(ring).checks
        if result.outcome is not CheckOutcome.PENDING:
            break
    return result


async def test_monitor_drops_a_result_after_a_move_a_restart_or_a_suspension(monkeypatch) -> None:
    async with aclosing(CheckWatch([ServiceChecks("pgsql", check="true")], approved, shell, BugLog())) as watch:
        assert (await first_result(watch, RING)).node == "node2"
        assert watch.added_to(MOVED).checks[0].outcome is CheckOutcome.PENDING
        assert (await first_result(watch, MOVED)).node == "node1"
        assert not watch.added_to(overviews.failover().ring).checks
        assert watch.added_to(MOVED).checks[0].outcome is CheckOutcome.PENDING
        assert (await first_result(watch, MOVED)).outcome is CheckOutcome.PASSED
        later = time.time() + 3600
        monkeypatch.setattr(time, "time", lambda: later)
        assert watch.added_to(MOVED).checks[0].outcome is CheckOutcome.PENDING


async def test_monitor_starts_no_second_check_while_one_hangs(monkeypatch) -> None:
    started = []

    async def hang(*arguments: object) -> None:
        started.append(arguments)
        await asyncio.Event().wait()

    monkeypatch.setattr(checks, "run_check", hang)
    async with aclosing(CheckWatch([ServiceChecks("pgsql", check="true")], approved, shell, BugLog())) as watch:
        for ring in (RING, RING, MOVED, RING):
            watch.added_to(ring)
            await asyncio.sleep(0)
    assert len(started) == 1


def test_example_fits_the_workload() -> None:
    assert example_for(RING.services[0], RING.cib) == POSTGRESQL
    web = overviews.failed_group().ring
    assert example_for(next(item for item in web.services if item.name == "web"), web.cib).check.startswith("http://")


def test_manual_has_the_examples_that_are_tested_on_nodes() -> None:
    page = (GUIDE / "checks.md").read_text()
    assert MARIADB_SETUP in page
    for check in CHECKS.values():
        assert f'check = "{check}"' in page
