"""Verification of the quorum device's vote at the end of a rollout."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace

import pytest

from corotui.changes.config.execute import device_vote as vote
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import DeviceView, NodeView, Ring
from corotui.monitor.quorum_device.qdevice import QdeviceReport
from corotui.ssh.fanout import Shells
from tests.support.fake_shell import FakeShell
from tests.support.qdevice_outputs import NAMES, qdevice_reports


def ring_with(device_votes: int) -> Ring:
    """Return a cluster in which node1 counts this many votes of the device, and the other nodes count 2."""
    votes = dict.fromkeys(NAMES, 2) | {"node1": device_votes}
    views = tuple(NodeView(name, True, 1.0, running=True, device=DeviceView(votes=votes[name])) for name in NAMES)
    return Ring(True, True, 3, tuple(NAMES), views)


def missing(monkeypatch: pytest.MonkeyPatch, samples: Sequence[int], timeout: int = 10_000) -> list[str]:
    rings = iter(map(ring_with, samples))

    async def attempts(*_: float) -> AsyncIterator[int]:
        for sample in samples:
            yield sample

    async def query_ring(*_: object, **__: object) -> Ring:
        return next(rings)

    async def query_device(_: Shells) -> list[QdeviceReport]:
        return [replace(report, timeout=timeout) for report in qdevice_reports("healthy")]

    for function in (attempts, query_ring, query_device):
        monkeypatch.setattr(vote, function.__name__, function)
    monkeypatch.setattr(vote, "_STEADY_SECONDS", 0.0)
    shells = Shells({name: FakeShell(lambda _: pytest.fail("no command is expected"), name) for name in NAMES})
    return list(asyncio.run(vote.missing_votes(shells, ExpectedRing(tuple(NAMES)), "qdev", 1.0)))


def test_vote_that_arrives_late_and_stays_is_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    assert missing(monkeypatch, [0, 0, 2, 2, 2, 2]) == []


def test_flapping_vote_is_reported_although_the_last_sample_has_it(monkeypatch: pytest.MonkeyPatch) -> None:
    assert missing(monkeypatch, [2, 2, 0, 2, 2, 0, 2]) == ["node1"]


def test_vote_that_must_expire_between_polls_is_reported_although_all_samples_have_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert missing(monkeypatch, [2, 2, 2, 2], timeout=4000) == list(NAMES)


def test_missing_vote_makes_a_completed_rollout_unhealthy() -> None:
    done = Outcome(RolloutStatus.DONE, "Done.", ring=ring_with(0))
    assert vote.with_device_problems(done, {}).healthy
    assert not vote.with_device_problems(done, {"node1": "no vote"}).healthy
