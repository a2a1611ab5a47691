"""The probes of the started services, on real sockets."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import aclosing
from dataclasses import replace

import pytest

from corotui.cluster.model import ServiceChecks
from corotui.monitor.health import HealthKind, HealthState, cluster_health
from corotui.monitor.service_probes import ProbeWatch, try_services, with_attempts
from corotui.monitor.symptoms import symptoms_of
from corotui.ssh.fanout import attempts
from tests.support import overviews

RING = overviews.database().ring


@pytest.fixture
def server(monkeypatch) -> Iterator[socket.socket]:
    """A socket that refuses connections until the test lets it listen."""
    monkeypatch.setattr("corotui.monitor.service_probes._PAUSE", 0)
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


def checks(server: socket.socket, name: str = "pgsql") -> list[ServiceChecks]:
    return [ServiceChecks(name, probe=f"127.0.0.1:{server.getsockname()[1]}")]


async def test_failing_probe_is_a_symptom_but_not_a_fault_for_status(server) -> None:
    ring = with_attempts(RING, await try_services(RING.pacemaker, checks(server)))
    health = cluster_health(ring)
    assert (health.state, health.has_fault) == (HealthState.UNKNOWN, False)
    assert [problem.kind for problem in symptoms_of(ring)] == [HealthKind.PROBE_FAILED]
    assert [finding.code for finding in ring.findings] == ["service-probe-failed"]
    server.listen()
    assert not symptoms_of(with_attempts(RING, await try_services(RING.pacemaker, checks(server))))


async def test_service_that_is_unknown_down_or_moving_is_not_tried(server) -> None:
    assert not await try_services(RING.pacemaker, checks(server, "other"))
    assert not await try_services(overviews.failed_group().ring.pacemaker, checks(server, "web"))
    assert not await try_services(replace(RING.pacemaker, pending_fencing=("node3",)), checks(server))


@pytest.mark.parametrize("runs_commands", [False, True])
async def test_probe_command_runs_only_on_request(tmp_path, runs_commands: bool) -> None:
    services = [ServiceChecks("pgsql", probe_command=f": > {tmp_path}/written")]
    await try_services(RING.pacemaker, services, runs_commands=runs_commands)
    assert (tmp_path / "written").exists() == runs_commands


async def test_monitor_drops_a_result_when_the_service_moves(server) -> None:
    async with aclosing(ProbeWatch(checks(server))) as watch:
        async for _ in attempts(30, 0.01):
            if watch.added_to(RING).clients:
                break
        assert watch.added_to(RING).clients
        assert not watch.added_to(overviews.failover().ring).clients
