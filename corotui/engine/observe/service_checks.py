"""Holds a change to the services' own checks and probes. Pacemaker's "started" does not show that a service serves.

1. Before the first step, each approved check and probe runs once. One that fails then cannot halt the change, because
   the change may be the repair.
2. The checks are repeated in the background, which times their outages.
3. After each step, `confirm` waits until all others pass. One that does not is a deviation, so the change halts.

Nothing runs for a service that Pacemaker has stopped. The supervisor compares such an outage with the plan.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.phrasing import FEW_NAMES, format_list
from corotui.engine.observe.check_log import CheckHistory, CheckLog
from corotui.engine.observe.deviation_text import describe_deviation
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.outages import Witness
from corotui.engine.observe.probe import CLIENT_LIMIT, Prober
from corotui.engine.observe.service_tests import ServiceTest, run_test
from corotui.engine.observe.waits import Waits
from corotui.engine.outcome import Outcome
from corotui.monitor.services.checks import settled_hosts
from corotui.ssh.fanout import Shells, gather_or_raise
from corotui.stack.pacemaker.services import PacemakerService, ServiceState
from corotui.stack.pacemaker.status import Pacemaker

_PAUSE = 2.0  # seconds between two runs in the background
_RETRY_PAUSE = 1.0
_PROBER_LIMIT = 4.0  # seconds; more than one attempt can take
_MOVE_LIMIT = 900.0
"""Seconds for which a wait continues while Pacemaker is still starting a service."""


@dataclass(frozen=True, slots=True)
class ServiceScene:
    """Where the services are."""

    state: Pacemaker | None
    shells: Shells
    own_names: Mapping[str, str]
    """corotui's name for each cluster node, by Pacemaker's name."""
    runs_pacemaker: bool
    """False if no Pacemaker is expected to report a state."""
    before: Pacemaker | None = None
    """The state when the plan was made."""
    has_absent_node: bool = False
    """True while the change keeps a node out of service."""


Look = Callable[[], Awaitable[ServiceScene]]


@dataclass(frozen=True, slots=True)
class _Place:
    """Whether a test is due, and the nodes of its service."""

    nodes: tuple[str, ...] = ()
    is_due: bool = False
    is_awaited: bool = False
    """True if it will be due once Pacemaker has finished, or has reported its state."""


@dataclass(frozen=True, slots=True)
class _Miss:
    """A test that has not passed."""

    deviation: Deviation
    halts: bool = True
    """False if it is only waited for, because it was already failing before the change."""
    is_pending: bool = False
    """True if Pacemaker is still working."""


class ClientChecks:
    """The checks and probes of one change. The engine creates it, and a `Supervisor` runs it."""

    def __init__(
        self,
        tests: Sequence[ServiceTest] = (),
        log: CheckLog = CheckLog(),  # noqa: B008 - it is immutable
        save: Callable[[CheckLog], None] = lambda _: None,
        *,
        excuses_failures: bool = True,
    ) -> None:
        """Without `excuses_failures`, a check that fails at first counts too, because an earlier step has run."""
        self._tests = tuple(tests)
        self._waiting_writes = log.waiting_writes
        self._histories = {(item.service, item.witness): item.resumed() for item in log.histories}
        self._save = save
        self._excuses_failures = excuses_failures
        self._has_begun = False
        self._prober: Prober | None = None
        self._scene: ServiceScene | None = None
        self._turn = asyncio.Lock()  # two runs of a check that writes could block each other

    @property
    def is_empty(self) -> bool:
        return not self._tests and self._prober is None

    @property
    def log(self) -> CheckLog:
        return CheckLog(tuple(self._histories.values()), self._waiting_writes)

    @property
    def awaited(self) -> str:
        """The words that follow "waiting for"."""
        names = list(dict.fromkeys(test.service for test in self._tests))
        if not names:
            return "the probe to succeed"
        witnesses = dict.fromkeys(test.witness.value for test in self._tests)
        return f"the {format_list(list(witnesses))} of {format_list(names, most=FEW_NAMES)}"

    def include(self, prober: Prober | None) -> None:
        """Also wait for the probe that measures this change, which has already succeeded."""
        self._prober = prober

    async def begin(self, scene: ServiceScene) -> list[str]:
        """Run everything once per change. Return a sentence for each failure."""
        if self._has_begun:
            return []
        self._has_begun = True
        self._scene = scene
        async with self._turn:
            found = await gather_or_raise([self._run_first(test, scene) for test in self._tests])
        self._save(self.log)
        failures = [deviation for deviations in found for deviation in deviations]
        return [f"{describe_deviation(item)} That was before the change, so it cannot halt it." for item in failures]

    async def _run_first(self, test: ServiceTest, scene: ServiceScene) -> list[Deviation]:
        place = self._place(test, scene)
        if not place.is_due or (test.service, test.witness) in self._histories:
            return []
        began = time.time()
        passed, failed = await run_test(test, place.nodes, scene.shells, stops_early=False)
        history = self._history(test)
        if passed is not None:
            history = history.after_pass(time.time(), passed)
        if not self._excuses_failures and test.probe is None:
            failed = [item for item in failed if item.kind is DeviationKind.CHECK_NOT_RUN]
        # A probe that has never passed may have no route from this machine, which says nothing about the service.
        if passed is None and any(item.kind is DeviationKind.CHECK_FAILED for item in failed):
            history = history.after_failure(began, place.nodes, is_earlier=True)
        excused = tuple(node for node in place.nodes if node not in (passed or ())) if failed else ()
        self._histories[test.service, test.witness] = replace(history, excused_on=excused)
        return failed

    async def follow(self, latest: Callable[[], ServiceScene], look: Look) -> None:
        """Repeat the checks until cancelled. `latest` returns the last known scene, and `look` queries a new one."""
        checks = [test for test in self._tests if test.probe is None]
        while checks:
            await asyncio.sleep(_PAUSE)
            async with self._turn:
                scene = latest()
                await gather_or_raise([self._run(test, scene, look, stops_early=True) for test in checks])

    async def refresh(self, look: Look) -> None:
        """Run everything once, so that a result does not call a failing service up."""
        await self._run_all(look)

    async def confirm(self, look: Look, waits: Waits, gives_up: Callable[[], bool]) -> list[Deviation]:
        """Wait until everything passes that has to, or until `gives_up`. Return what does not pass."""
        began = time.monotonic()
        deadline = began + CLIENT_LIMIT
        while misses := await self._run_all(look):
            now = time.monotonic()
            if any(miss.is_pending for miss in misses) and now < began + _MOVE_LIMIT:
                deadline = now + CLIENT_LIMIT
                waits.set_remaining(CLIENT_LIMIT)
            if gives_up():
                misses = [miss for miss in misses if not miss.is_pending]
                break
            if now >= deadline:
                break
            waits.explain(describe_deviation(misses[0].deviation).rstrip("."), self.awaited)
            await asyncio.sleep(_RETRY_PAUSE)
        for miss in misses:
            if not miss.halts:
                self._excuse(miss.deviation)
        return [miss.deviation for miss in misses if miss.halts]

    def _excuse(self, failure: Deviation) -> None:
        history = self._histories[failure.subject, Witness.CHECK]
        self._keep(replace(history, excused_on=(*history.excused_on, *failure.nodes)))

    async def _run_all(self, look: Look) -> list[_Miss]:
        async with self._turn:
            scene = await look()
            self._scene = scene
            found = await gather_or_raise([self._run(test, scene, look, stops_early=False) for test in self._tests])
        misses = [miss for own in found for miss in own]
        # The probe of one change belongs to no service, so any outage that Pacemaker knows of may explain its failure.
        if self._prober is None or any(miss.halts for miss in misses) or self._expects_outage(scene):
            return misses
        if obstacle := await self._prober.wait_for_success(_PROBER_LIMIT):
            misses.append(_Miss(Deviation(DeviationKind.PROBE_FAILED, detail=obstacle)))
        return misses

    def _expects_outage(self, scene: ServiceScene) -> bool:
        if scene.state is None:
            return scene.has_absent_node
        for service in scene.state.services:
            is_down = service.state is ServiceState.DOWN and scene.has_absent_node
            if is_down or self._may_hang(service, scene):
                return True
        return False

    async def _run(self, test: ServiceTest, scene: ServiceScene, look: Look, *, stops_early: bool) -> list[_Miss]:
        history = self._history(test)
        if test.probe is not None and history.passed_at is None:
            return []
        place = self._place(test, scene)
        if not place.is_due:
            return _unanswered(history, scene) if place.is_awaited else []
        began = time.time()
        passed, failed = await run_test(test, place.nodes, scene.shells, stops_early=stops_early)
        has_failed = any(item.kind is not DeviationKind.CHECK_NOT_RUN for item in failed)
        if passed is not None:
            history = _after_pass(history, passed, place, scene)
        elif has_failed and history.ongoing is None:
            # Pacemaker may have begun to stop the service since its state was read.
            latest = await look()
            now = self._place(test, latest)
            if now != place:
                return _unanswered(history, latest) if now.is_due or now.is_awaited else []
            history = history.after_failure(began, place.nodes, is_earlier=False)
        self._keep(history)
        return list(_misses(history, failed))

    def _history(self, test: ServiceTest) -> CheckHistory:
        return self._histories.get((test.service, test.witness)) or CheckHistory(test.service, test.witness)

    def _keep(self, history: CheckHistory) -> None:
        key = (history.service, history.witness)
        earlier = self._histories.get(key)
        self._histories[key] = history
        if earlier is None or replace(earlier, passed_at=history.passed_at) != history:
            self._save(self.log)

    def _place(self, test: ServiceTest, scene: ServiceScene) -> _Place:
        state = scene.state
        service = _service_named(test.service, state)
        if service is None and test.probe is not None and self._is_outside_pacemaker(test, scene):
            return _Place(is_due=True)
        if state is None or service is None:
            return _Place(is_awaited=state is None and scene.runs_pacemaker)
        if self._may_hang(service, scene):
            return _Place()
        if not service.is_working and not service.main.managed:
            # A restarted Pacemaker does not know an unmanaged service, which keeps running where it was.
            nodes = self._history(test).passed_on
            return _Place(nodes, is_due=bool(nodes))
        if not service.is_working:
            return _Place(is_awaited=state.in_transition or service.state is ServiceState.UNKNOWN)
        hosts = [state.container_hosts.get(host, host) for host in settled_hosts(service)]
        if not hosts:
            return _Place(is_awaited=True)
        nodes = tuple(sorted({scene.own_names[host] for host in hosts if host in scene.own_names}))
        # A check never runs on a remote or guest node.
        return _Place(nodes, is_due=bool(nodes) or test.probe is not None)

    def _is_outside_pacemaker(self, test: ServiceTest, scene: ServiceScene) -> bool:
        """True for a service that Pacemaker does not run, such as a guest of Proxmox VE. Only a probe can test it."""
        if self._history(test).passed_on:
            return False
        if scene.before is None:
            return not scene.runs_pacemaker
        return _service_named(test.service, scene.before) is None

    def _may_hang(self, service: PacemakerService, scene: ServiceScene) -> bool:
        """True if the plan has announced that writes wait for a standby, and a standby is missing now."""
        if service.name not in self._waiting_writes:
            return False
        before = _service_named(service.name, scene.before)
        return scene.has_absent_node or (before is not None and len(service.main.working) < len(before.main.working))

    def with_way_back(self, outcome: Outcome) -> Outcome:
        """Return the outcome with the commands that end the outages of its checks, as its first next step."""
        return replace(outcome, next_step=" ".join((*self.describe_way_back(), outcome.next_step)).strip())

    def describe_way_back(self) -> list[str]:
        """Return how to move each service whose test is failing to the node on which the test last passed."""
        scene = self._scene
        if scene is None or scene.state is None:
            return []
        sentences = {}
        for test in self._tests:
            history = self._history(test)
            place = self._place(test, scene)
            has_moved = len(history.passed_on) == len(place.nodes) == 1 and history.passed_on != place.nodes
            if (
                has_moved
                and history.ongoing is not None
                and (lines := _move_commands(test.service, history.passed_on[0], scene))
            ):
                steps = ", then ".join(f"`{line}`" for line in lines)
                sentences[test.service] = f"To move {test.service} back to {history.passed_on[0]}, run {steps}."
        return list(sentences.values())


def _service_named(name: str, state: Pacemaker | None) -> PacemakerService | None:
    services = () if state is None else state.services
    return next((service for service in services if service.name == name), None)


def _move_commands(service: str, target: str, scene: ServiceScene) -> list[str]:
    """Return the commands that move a service to a node. There are none if the node has left the cluster."""
    assert scene.state is not None
    lines = []
    for node in scene.state.members:
        if scene.own_names.get(node.name) != target:
            continue
        if not node.online and not node.pending:
            lines.append(command("corotui", "start", target))
        if node.standby:
            lines.append(command("corotui", "unstandby", target))
        lines.append(command("corotui", "move", service, target))
    return lines


def _after_pass(history: CheckHistory, passed: tuple[str, ...], place: _Place, scene: ServiceScene) -> CheckHistory:
    if history.ongoing is not None:  # the service works again, so a return to a node where it failed is a new failure
        history = replace(history, excused_on=tuple(node for node in history.excused_on if node in place.nodes))
    history = history.after_pass(time.time(), passed)
    if scene.state is None:
        return history
    # The service may have left the node since this state, and some checks still pass there.
    return replace(history, passed_at=scene.state.taken_at)


def _unanswered(history: CheckHistory, scene: ServiceScene) -> list[_Miss]:
    """Return the miss of a test that has passed before, and that cannot run yet."""
    if history.passed_at is None:
        return []
    is_busy = scene.state is not None and scene.state.in_transition
    reason = "Pacemaker is still working" if is_busy else "Pacemaker does not report where it runs"
    return [_Miss(Deviation(DeviationKind.CHECK_NOT_RUN, history.service, detail=reason), is_pending=is_busy)]


def _misses(history: CheckHistory, failed: Collection[Deviation]) -> Iterator[_Miss]:
    for failure in failed:
        if not set(history.excused_on).isdisjoint(failure.nodes):
            continue
        if failure.kind is DeviationKind.CHECK_NOT_RUN and history.passed_at is None:
            continue
        yield _Miss(failure, halts=not history.is_failing_from_before)
