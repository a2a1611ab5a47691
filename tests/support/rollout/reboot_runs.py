"""A reboot in progress without a journal or locks, for tests of single steps."""

from unittest.mock import AsyncMock, Mock

from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.record import NodeProgress, RebootRecord
from corotui.changes.reboot.run import RebootRun
from corotui.engine.approve.harms import Accepted, Harm
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.run import CycleContext, NodeAccess
from corotui.engine.guard import Guard
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.record.steps import JournaledRun
from corotui.monitor.expected import ExpectedRing
from corotui.ssh.fanout import Shells, StopRequest
from tests.support.fake_shell import FakeShell, always
from tests.support.rollout.plan_builder import NAMES

EXPECTED = ExpectedRing(NAMES, dict(enumerate(NAMES, 1)))


def guard_with(*harms: Harm, **ready_commands: str) -> Guard:
    return Guard(Accepted(harms), ready_commands, lambda: None)


def cycle_context(shells: Shells | None = None) -> CycleContext:
    """Return the context of three nodes, which by default answer every command with their boot state."""
    if shells is None:
        shells = Shells({name: FakeShell(always(f"Boot=new\nMachine={name}\n".encode()), name) for name in NAMES})
    access = NodeAccess(shells, AsyncMock(), AsyncMock())
    return CycleContext(JournaledRun(shells, Mock()), access, Mock(ensure=AsyncMock()), StopRequest(), guard_with())


def record_of(cycle: NodeCycle, *progress: NodeProgress) -> RebootRecord:
    """Return the record of a reboot of one node, which does not wait for a healthy cluster."""
    return RebootRecord(RebootRequest(check_timeout=0), "job", "db", "", 0, (cycle,), nodes=progress)


def reboot_run(
    cycle: NodeCycle, *progress: NodeProgress, assumed: Assumptions = NO_ASSUMPTIONS, shells: Shells | None = None
) -> RebootRun:
    record = record_of(cycle, *progress)
    return RebootRun(RebootPlan(record.request, assumed=assumed, expected_ring=EXPECTED), record, cycle_context(shells))
