"""Fake machines whose cluster counts one vote for each running node."""

from dataclasses import replace

import pytest

from corotui.directory.directory import Directory
from corotui.monitor import query as ring_query
from corotui.monitor.model import Ring
from tests.support.rollout.machines import Machine, ring_of


class KilledError(BaseException):
    """Simulates corotui being killed during a rollout."""


def kill() -> None:
    raise KilledError


def commands(machine: Machine) -> list[str]:
    """Return the corosync commands that the machine's service manager received."""
    lines = machine.log.splitlines()
    return [line for line in lines if line.endswith(" corosync") and not line.startswith(("-q", "is-", "reset-failed"))]


@pytest.fixture
async def running(
    formed: dict[str, Machine], directory: Directory, conf: bytes, monkeypatch: pytest.MonkeyPatch
) -> dict[str, Machine]:
    """Machines that run the rolled-out configuration, with one vote for each running node."""
    directory.write_conf(conf)

    async def query_ring(*_: object, **__: object) -> Ring:
        seen = ring_of(formed)
        count = len(seen.members)
        quorate = count >= 2
        views = tuple(
            replace(
                view,
                quorate=quorate and view.running,
                votes=1 if view.running else None,
                total_votes=count if view.running else None,
                quorum=2 if view.running else None,
            )
            for view in seen.nodes
        )
        return replace(seen, quorate=quorate, members=seen.members if quorate else (), nodes=views)

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    return formed
