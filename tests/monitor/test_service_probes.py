"""The probes of the started services, on real sockets."""

import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import aclosing
from dataclasses import replace
from importlib.resources import files
from typing import NoReturn
from unittest.mock import AsyncMock

import pytest

from corotui.cluster.finding import Severity
from corotui.cluster.model import ServiceChecks
from corotui.cluster.reading import Unread
from corotui.errors import NodeUnreachableError
from corotui.monitor.bug_log import BugLog
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.health import HealthKind, HealthState
from corotui.monitor.services import client_probe, port_check
from corotui.monitor.services.probes import ProbeWatch, try_services, with_attempts
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.ssh.fanout import attempts
from tests.support import overviews

RING = overviews.database().ring


@pytest.fixture
def server(monkeypatch) -> Iterator[socket.socket]:
    """A socket that refuses connections until the test lets it listen."""
    monkeypatch.setattr("corotui.monitor.services.probes._PAUSE", 0)
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


def checks(server: socket.socket, name: str = "pgsql") -> list[ServiceChecks]:
    return [ServiceChecks(name, probe=f"127.0.0.1:{server.getsockname()[1]}")]


async def no_shell(node: str) -> NoReturn:
    raise NodeUnreachableError("not connected", node=node, stage="connect")


async def test_failing_probe_that_the_nodes_confirm_is_an_outage(server, monkeypatch) -> None:
    monkeypatch.setattr("corotui.monitor.services.probes._doubt", AsyncMock(return_value=""))  # the nodes confirm it
    ring = with_attempts(RING, await try_services(RING, checks(server), no_shell))
    verdict = cluster_verdict(ring)
    assert (verdict.state, verdict.healthy, verdict.exit_code) == (HealthState.CRITICAL, False, 1)
    assert {problem.kind for problem in symptoms_of(ring)} == {HealthKind.PROBE_FAILED, HealthKind.SERVICE_DOWN}
    assert ring_document(ring)["pacemaker"]["services"][0]["state"] == "down"
    assert [finding.code for finding in ring.findings] == ["service-probe-failed"]
    server.listen()
    assert not symptoms_of(with_attempts(RING, await try_services(RING, checks(server), no_shell)))


async def test_service_that_is_unknown_down_or_moving_is_not_tried(server) -> None:
    assert not await try_services(RING, checks(server, "other"), no_shell)
    assert not await try_services(overviews.failed_group().ring, checks(server, "web"), no_shell)
    fencing = replace(RING, pacemaker=replace(RING.pacemaker, pending_fencing=("node3",)))
    assert not await try_services(fencing, checks(server), no_shell)


@pytest.mark.parametrize("runs_commands", [False, True])
async def test_probe_command_runs_only_on_request(tmp_path, runs_commands: bool) -> None:
    services = [ServiceChecks("pgsql", probe_command=f": > {tmp_path}/written")]
    await try_services(RING, services, no_shell, runs_commands_of=["pgsql" if runs_commands else "other"])
    assert (tmp_path / "written").exists() == runs_commands


async def test_monitor_drops_a_result_when_the_service_moves(server) -> None:
    async with aclosing(ProbeWatch(checks(server), no_shell, BugLog())) as watch:
        async for _ in attempts(30, 0.01):
            if watch.added_to(RING).clients:
                break
        assert watch.added_to(RING).clients
        assert not watch.added_to(overviews.failover().ring).clients


@pytest.fixture
def refused(monkeypatch) -> AsyncMock:
    """Let each attempt of this machine fail, without a connection."""
    attempt = AsyncMock(return_value="Connection refused")
    monkeypatch.setattr("corotui.monitor.services.probes._PAUSE", 0)
    monkeypatch.setattr(client_probe, "use_service", attempt)
    return attempt


@pytest.mark.parametrize(
    ("answers", "counts"),
    [([False, False], True), ([True, False], False), ([False, True], False), ([False, Unread("no perl")], False)],
)
async def test_failure_counts_only_if_the_nodes_confirm_it(refused, monkeypatch, answers, counts: bool) -> None:
    monkeypatch.setattr(port_check, "is_open_for_node", AsyncMock(side_effect=answers))
    ring = with_attempts(RING, await try_services(RING, [ServiceChecks("pgsql", probe="192.0.2.1:5432")], no_shell))
    assert (cluster_verdict(ring) != cluster_verdict(RING)) == counts
    assert bool(symptoms_of(ring)) == counts
    (finding,) = ring.findings
    assert (finding.code, finding.severity) == ("service-probe-failed", Severity.WARNING if counts else Severity.INFO)


async def test_nodes_cannot_confirm_the_failure_of_a_local_tunnel(refused, monkeypatch) -> None:
    monkeypatch.setattr(port_check, "is_open_for_node", AsyncMock(return_value=False))
    found = await try_services(RING, [ServiceChecks("pgsql", probe="127.0.0.1:5432")], no_shell)
    assert not found["pgsql"].is_outage


async def test_probe_health_never_makes_no_attempt(refused) -> None:
    services = [ServiceChecks("pgsql", probe="192.0.2.1:5432", is_probe_monitored=False)]
    assert not await try_services(RING, services, no_shell, runs_commands_of=["pgsql"])
    assert not refused.called


@pytest.mark.parametrize(("port", "is_tried"), [(3306, False), (5432, True)])
async def test_mysql_is_not_tried_where_it_would_notice(refused, monkeypatch, port: int, is_tried: bool) -> None:
    monkeypatch.setattr(port_check, "_QUICKACK", None)
    await try_services(RING, [ServiceChecks("pgsql", probe=f"192.0.2.1:{port}")], no_shell)
    assert refused.called == is_tried


def assert_no_connection(server: socket.socket) -> None:
    server.setblocking(False)
    with pytest.raises(BlockingIOError):
        server.accept()


async def test_server_gets_no_connection_from_a_probe(server) -> None:
    server.listen()
    assert not (await try_services(RING, checks(server), no_shell))["pgsql"].error
    assert_no_connection(server)


@pytest.mark.parametrize("program", ["python3", "perl"])
def test_check_on_a_node_reports_the_port_and_makes_no_connection(server, tmp_path, program: str) -> None:
    (tmp_path / program).symlink_to(shutil.which(program, path="/usr/bin"))
    script = files("corotui.monitor.services").joinpath("port_check.sh").read_text()

    def check() -> str:
        words = ["/bin/sh", "-s", "port-check", "127.0.0.1", str(server.getsockname()[1])]
        return subprocess.check_output(words, input=script, text=True, env={"PATH": str(tmp_path)})

    assert check() == "closed\n"
    server.listen()
    assert check() == "open\n"
    assert_no_connection(server)
