"""The commands that a rollout sends to a node. Each one costs a round trip, an SSH session and a sudo."""

import re
from dataclasses import replace

import pytest

from corotui.cluster.events import Event, Note
from corotui.engine.status import RolloutStatus
from corotui.monitor import query as ring_query
from corotui.monitor.model import Ring
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.machines import ring_of
from tests.support.rollout.plan_builder import RELOADED


async def test_reload_runs_each_script_once_and_queries_ring_once(
    formed: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers: list[Ring] = []

    async def query_ring(*_: object, **__: object) -> Ring:
        answers.append(ring_of(formed))
        return answers[-1]

    plan = await formed.plan(RELOADED)
    formed["node2"].requests.clear()
    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    outcome = await formed.apply(plan)
    scripts = [re.search(r"(?:^sh -s|\n' sh) (\S+)", line)[1] for line in formed["node2"].commands]
    assert outcome.status is RolloutStatus.DONE
    assert scripts == ["stage", "sums", "commit", "map", "recent-log"]
    assert len(answers) == 1


async def test_rollout_without_authkey_change_removes_and_reports_leftover_files(formed: Machines) -> None:
    etc = formed["node2"].etc
    leftovers = [etc / "authkey.corotui-new-0123", etc / "corosync.conf.corotui-test-0123"]
    for path in leftovers:
        path.write_text("from an interrupted rollout")
    events: list[Event] = []
    outcome = await formed.apply(RELOADED, events.append)
    notes = [event for event in events if isinstance(event, Note)]
    assert outcome.status is RolloutStatus.DONE
    assert not any(path.exists() for path in leftovers)
    assert [note.node for note in notes if all(path.name in note.text for path in leftovers)] == ["node2"]


async def test_rollout_without_authkey_change_creates_directories_and_keeps_conf_permissions(formed: Machines) -> None:
    node = formed["node2"]
    (node.etc / "corosync.conf").chmod(0o640)
    plan = await formed.plan(RELOADED)
    nodes = tuple(replace(planned, missing_directories=("/var/lib/corosync/new",)) for planned in plan.nodes)
    await formed.apply(replace(plan, nodes=nodes))
    assert (node.root / "var/lib/corosync/new").stat().st_mode & 0o777 == 0o755
    assert (node.etc / "corosync.conf").stat().st_mode & 0o777 == 0o640
