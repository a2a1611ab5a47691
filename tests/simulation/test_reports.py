"""The probe and the report of a reboot, a move and a failover test."""

import json
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.engine.nodes import service
from corotui.engine.observe.probe import Prober
from corotui.errors import WorkError
from tests.support.described_documents import _described_documents
from tests.support.fake_shell import Reply
from tests.support.simulation.driver import KILLED, Driver, Start
from tests.support.simulation.queries import Queries

__all__ = ["_described_documents"]

pytestmark = pytest.mark.root

PROBE = "--probe-command true"


@pytest.fixture
def driver(start: Start, monkeypatch: pytest.MonkeyPatch) -> Driver:
    driver = start("promotable")

    async def use_service(_: str) -> str:
        return "" if driver.cluster.hosts("db") else "down"

    monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", use_service)
    return driver


@pytest.fixture
def report(tmp_path: Path) -> Path:
    return tmp_path / "report.json"


@pytest.mark.parametrize("line", ["reboot node1", "failover-test --case switchover"])
def test_reports_have_the_same_fields_and_warning(driver: Driver, report: Path, line: str) -> None:
    report.touch()
    driver.accept(f"{line} {PROBE} -o {report} --ticket CHG-1 --recovery-target 5m")
    assert any(str(report) in warning for warning in driver.events("plan")[0]["warnings"])
    found = json.loads(report.read_text())
    assert (found["ticket"], found["probe"], found["target_result"]) == ("CHG-1", "true", "met")
    assert found["fence_devices"]


@pytest.mark.parametrize("line", ["reboot node1", "move db node2"])
def test_probe_measures_the_outage(driver: Driver, line: str) -> None:
    assert driver.accept(f"{line} {PROBE}")["client_outage"] > 0


@pytest.mark.parametrize("line", ["reboot", "move db node2"])
def test_probe_must_succeed_first(driver: Driver, monkeypatch: pytest.MonkeyPatch, line: str) -> None:
    monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", AsyncMock(return_value="refused"))
    driver.accept(f"{line} {PROBE}", code=4)
    assert (driver.calls, driver.is_interrupted) == ([], False)


@pytest.mark.parametrize("line", ["reboot", "move db node2"])
def test_change_fails_if_the_client_does_not_recover(
    driver: Driver, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    driver.at(
        lambda: monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", AsyncMock(return_value="no")),
        event="step-changed",
    )
    driver.accept(f"{line} {PROBE}", code=1)
    assert sum(driver.boots) == 0


def test_recovery_runs_no_probe(driver: Driver, monkeypatch: pytest.MonkeyPatch, report: Path) -> None:
    driver.at("killed", request="after-stop")
    driver.accept(f"reboot node1 {PROBE} -o {report} --recovery-target 5m", code=KILLED)
    attempt = AsyncMock()
    monkeypatch.setattr(Prober, "_attempt", attempt)
    assert driver.run("recover", "--yes")["client_outage"] is None
    found = json.loads(report.read_text())
    assert (attempt.called, found["target_result"]) == (False, "not-verified")
    assert found["probed"]["until"] < found["ended"]


@pytest.mark.parametrize(("flag", "codes"), [("", [100, 0]), ("--undo", [100])])
def test_attempt_that_fails_while_corotui_is_dead_is_shown_and_reported(
    start: Start, monkeypatch: pytest.MonkeyPatch, report: Path, flag: str, codes: list[int]
) -> None:
    driver = start("corosync")
    node = driver.cluster.nodes["node1"]
    driver.at("killed", event="command-started")
    driver.accept(f"reboot node1 --run update -o {report}", code=KILLED)
    first = node.command_ends_at

    def command_state(*_: object) -> Reply:
        return Reply(b"ended 12 100\ndpkg: error\n" if node.command_ends_at == first else b"ended 15 0\nok\n")

    monkeypatch.setattr(Queries, "command_state", command_state)
    driver.run("recover", "--yes", *flag.split())
    assert "  dpkg: error" in driver.last.plans[0].sentences
    attempts = json.loads(report.read_text())["nodes"][0]["attempts"]
    assert ([attempt["exit_code"] for attempt in attempts], attempts[0]["output"]) == (codes, ["dpkg: error"])


@pytest.mark.parametrize(("space", "code"), [(b"4096 16 0 9 9", 4), (b"4096 900 900 9 0", 4), (b"4096 0 0 0 0", 0)])
def test_full_log_disk_is_refused_before_the_drain(
    start: Start, monkeypatch: pytest.MonkeyPatch, space: bytes, code: int
) -> None:
    driver = start("corosync")
    monkeypatch.setattr(Queries, "log_space", lambda _: Reply(space))
    driver.accept("reboot node1 --run update", code=code)
    assert bool(driver.calls) == (code == 0)


def test_failed_start_of_corosync_quotes_its_log(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    driver = start("corosync")
    line = "corosync: error while loading shared libraries: libknet.so.1: cannot open shared object file"
    monkeypatch.setattr(service, "recent_log", AsyncMock(return_value=(line,)))
    failure = AsyncMock(side_effect=WorkError("corosync did not start"))
    driver.at(lambda: monkeypatch.setattr(service, "change_corosync", failure), step="rejoin")
    assert line in driver.accept("reboot node1", code=1)["what"]
