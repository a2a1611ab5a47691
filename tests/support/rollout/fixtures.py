"""Three machines and a cluster directory."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from corotui.changes.config.model import Plan
from corotui.cluster.events import Event, EventSink, StepChanged
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import Journal, RunRecord, interrupted_rollout
from corotui.monitor import query as ring_query
from corotui.monitor.model import Ring
from corotui.ssh.fanout import Shells
from tests.support.rollout.approved import apply, recover
from tests.support.rollout.machines import Machine, ring_of
from tests.support.rollout.plan_builder import CONF, NAMES, plan_for, ring_conf


class Machines(dict[str, Machine]):
    """The fake machines by name, with methods that roll out to them from their cluster directory."""

    directory: Directory

    async def plan(self, conf: bytes = CONF, **changes: Any) -> Plan:
        return replace(await plan_for(self, self.directory, conf), **changes)

    async def apply(self, what: Plan | bytes = CONF, *report: EventSink, **options: Any) -> Outcome:
        """Run a plan, or roll out a file."""
        plan = what if isinstance(what, Plan) else await self.plan(what)
        return await apply(plan, Shells(self), self.directory, *report, **options)

    async def recover(self, **options: Any) -> Outcome:
        return await recover(Shells(self), self.directory, **options)

    @property
    def interrupted(self) -> str:
        return interrupted_rollout(self.directory)

    @property
    def confs(self) -> set[bytes]:
        """The distinct corosync.conf contents on the machines."""
        return {machine.conf for machine in self.values()}

    def files(self) -> dict[str, dict[str, bytes]]:
        return {name: machine.files() for name, machine in self.items()}

    def clear_logs(self) -> None:
        for machine in self.values():
            machine.write("systemctl.log")

    def last_run(self) -> RunRecord:
        with Journal(self.directory) as journal:
            return journal.runs(1)[0]


def at(action: Callable[[], object], step: str, **fields: object) -> EventSink:
    """Return an event sink that calls `action` for each event of `step` that has the given field values."""

    def report(event: Event) -> None:
        if isinstance(event, StepChanged) and event == replace(event, step=step, **fields):
            action()

    return report


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory.create(tmp_path / "db", "db", [Node(name, f"10.0.0.{name[-1]}") for name in NAMES])


@pytest.fixture
def conf() -> bytes:
    return ring_conf()


@pytest.fixture
def machines(tmp_path: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Machines:
    """Three machines whose cluster is healthy as soon as all queried nodes are running."""
    made = Machines({name: Machine(name, tmp_path / name) for name in NAMES})
    with suppress(pytest.FixtureLookupError):  # tests of stored data provide their own directory
        made.directory = request.getfixturevalue("directory")

    async def query_ring(shells: Shells, *_: object, **__: object) -> Ring:
        return ring_of({name: made[name] for name in shells.by_node})

    monkeypatch.setattr(ring_query, "query_ring", query_ring)
    return made


@pytest.fixture
async def formed(machines: Machines, conf: bytes) -> Machines:
    """Machines that run the rolled-out configuration, with empty service manager logs."""
    await machines.apply(conf)
    machines.clear_logs()
    return machines
