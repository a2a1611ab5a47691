"""When a wait for Pacemaker ends."""

from collections.abc import Callable
from dataclasses import replace
from types import SimpleNamespace

import pytest

from corotui.cluster.events import Waiting
from corotui.engine.observe import deadline
from corotui.engine.observe.action_watch import ActionWatch
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.settling import IDLE_LIMIT, observations_until_idle
from corotui.engine.observe.waits import Waits
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS
from corotui.engine.predict.sample import Sample
from corotui.engine.step_effect import Outlook
from corotui.ssh.fanout import Shells, StopRequest
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus
from tests.support.cibs import cib, element, pairs, primitive

STATE = Pacemaker(PacemakerStatus.KNOWN)
DEFAULTS = f"<op_defaults>{pairs('meta_attributes', {'timeout': '5min'})}</op_defaults>"
RULE = '<rule id="r" score="0"><op_expression id="e" name="stop"/></rule>'
RULED_DEFAULTS = f"<op_defaults>{pairs('meta_attributes', {'timeout': 400}, RULE)}</op_defaults>"


class Clock:
    """Runs waits in which each query after the first takes 10 s."""

    def __init__(self) -> None:
        self.now = 0
        self.events: list[Waiting] = []
        self.waits = Waits(self.events.append, StopRequest())

    async def duration(self, answer: Callable[[int], Outlook | None]) -> int:
        async def query() -> Outlook | None:
            assert self.now < 10_000
            return answer(self.now)

        async def work() -> None:
            async for _ in observations_until_idle(query, self.waits, 0):
                self.now += 10

        await self.waits.wait("Pacemaker", IDLE_LIMIT, work())
        return self.now


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(deadline, "time", SimpleNamespace(monotonic=lambda: clock.now))
    return clock


def busy(task: str, sections: str = "", state: Pacemaker = STATE) -> Outlook:
    """Return a cluster in which this operation of db is running on node1. A start may take an hour."""
    start = element("op", name="start", interval=0, timeout="1h")
    text = cib(primitive("db", inner=f"<operations>{start}</operations>"), sections=sections)
    if task:
        entry = element("lrm_rsc_op", operation=task, op_status=-1, call_id=-1)
        text = text.replace("</node_state>", f'<lrm_resource id="db">{entry}</lrm_resource></node_state>', 1)
    copy = CibCopy(text.encode())
    return Outlook(copy, Simulation((), state, state, copy), ())


@pytest.mark.parametrize(
    ("task", "sections", "timeout"),
    [("start", DEFAULTS, 3600), ("stop", DEFAULTS, 300), ("stop", RULED_DEFAULTS, 400), ("stop", "", 20)],
    ids=["op", "op_defaults", "rule", "default"],
)
async def test_hung_operation_gets_its_timeout_once(clock: Clock, task: str, sections: str, timeout: int) -> None:
    now = busy(task, sections)
    assert await clock.duration(lambda _: now) == timeout + IDLE_LIMIT
    assert len({event.limit for event in clock.events if event.detail}) == 1
    for text in (clock.events[-2].detail, clock.waits.timed_out):
        assert all(word in text for word in (task, "db", "node1"))


async def test_loop_of_the_same_operations_is_no_progress(clock: Clock) -> None:
    loop = [busy("promote"), busy("demote"), busy("")]
    assert await clock.duration(lambda at: loop[at // 10 % 3]) <= 30 + IDLE_LIMIT
    assert "node1" in clock.waits.timed_out


async def test_finished_operation_no_longer_extends_the_wait(clock: Clock) -> None:
    assert await clock.duration(lambda at: busy("start" if at < 200 else "")) == 200 + IDLE_LIMIT
    assert not clock.waits.timed_out


async def test_failed_queries_do_not_extend_the_wait(clock: Clock) -> None:
    assert await clock.duration(lambda at: None if at else busy("stop")) == 20 + IDLE_LIMIT


async def test_fencing_gets_its_timeout(clock: Clock) -> None:
    now = busy("", state=replace(STATE, fences=True, nodes=(PacemakerNode("node3", unclean=True),)))
    assert await clock.duration(lambda _: now) == 80 + IDLE_LIMIT
    assert "node3" in clock.waits.timed_out


async def test_shutdown_is_blocked_by_an_operation_that_outlasts_its_timeout(clock: Clock) -> None:
    watch = ActionWatch(NO_ASSUMPTIONS, Shells({}), clock.events.append, clock.waits)
    state = replace(STATE, nodes=(PacemakerNode("node1", online=True, shutting_down=True),))
    sample = Sample(state, busy("stop", DEFAULTS).cib)
    found = []
    for at in (0, 380, 400):
        clock.now = at
        found.append(await watch.blocked_shutdowns(sample, {"node1"}))
    assert found == [[], [], [Deviation(DeviationKind.SHUTDOWN_BLOCKED, "db", ("node1",))]]
