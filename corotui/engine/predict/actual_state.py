"""Finds out what really runs before a maintenance mode ends. Pacemaker knows only its last results.

The planning runs the monitor action of each instance, and enters the results in a copy of the CIB. It does not let
Pacemaker probe, because that clears fail counts and can start a resource. `corotui/engine/probing.py` does so after the
approval.
"""

import asyncio
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.approve.overrides import OUTCOME_UNKNOWN
from corotui.engine.predict.assumptions import Instance
from corotui.engine.predict.lock_files import NOT_LOCKED, LockedInstances, without_locked_starts
from corotui.engine.predict.sample import Sample
from corotui.errors import CorotuiError
from corotui.resets.consequences import StackRisk
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.agent_checks import (
    AT_ONCE,
    FAILURES,
    PROMOTED,
    RUNNING,
    STATES,
    STOPPED,
    check_instance,
    check_settings,
)
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ExitCode
from corotui.stack.pacemaker.scenario import FoundInstance, Scenario, with_scenario
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.simulation import Simulation, simulate
from corotui.stack.pacemaker.values import is_true

_LIMIT = 20.0
"""Seconds for all checks. Pacemaker probes the remaining instances before the mode ends."""
_WORDS = {RUNNING: "running", STOPPED: "stopped", PROMOTED: "promoted"}


@dataclass(frozen=True, slots=True)
class ActualState:
    """What the nodes show beyond Pacemaker's last results. Nodes have their Pacemaker names."""

    found: tuple[FoundInstance, ...] = ()
    """The instances that differ, the active ones first."""
    unchecked: tuple[Instance, ...] = ()
    """The instances whose check gave no result, and which Pacemaker will probe."""
    unprobed: tuple[Instance, ...] = ()
    """The instances whose check gave no result, and which only their monitor will check afterwards."""
    unnoticed: tuple[Instance, ...] = ()
    """The instances that no longer run, and which neither a probe nor a monitor will report."""
    locked: LockedInstances = NOT_LOCKED

    @property
    def probes(self) -> tuple[Instance, ...]:
        """The instances that Pacemaker must probe before the mode ends, in this order."""
        return (*((item.resource, item.node) for item in self.found if item.is_probed), *self.unchecked)

    @property
    def failures(self) -> frozenset[Instance]:
        """The instances for which Pacemaker will record a failure."""
        failed = [item for item in self.found if not item.is_probed or item.exit_code in FAILURES]
        return self.locked.instances.union((item.resource, item.node) for item in failed)

    @property
    def warnings(self) -> tuple[str, ...]:
        sentences = []
        if self.found:
            states = [
                f"{item.resource} is {_WORDS.get(item.exit_code, 'failed')} on {item.node}" for item in self.found
            ]
            sentences.append(
                f"Resources have changed during the maintenance: {format_list(states, most=MAX_NAMES)}. The plan uses "
                "this state."
            )
        if self.unchecked:
            sentences.append(
                f"corotui could not check {_places(self.unchecked)}. Pacemaker will probe first, and maintenance mode "
                "will stay on if the result needs an action that this plan does not list."
            )
        if self.unprobed:
            sentences.append(
                f"corotui could not check {_places(self.unprobed)}, so the plan uses Pacemaker's last result. "
                "Pacemaker will recover a failure afterwards."
            )
        return (*sentences, *self.locked.warnings)

    @property
    def risks(self) -> Iterator[StackRisk]:
        for resource, node in self.unnoticed:
            message = f"{resource} no longer runs on {node}. Pacemaker will not notice that, because it has no monitor."
            line = command("crm_resource", "--refresh", "--resource", resource, "--node", node)
            yield StackRisk(OUTCOME_UNKNOWN, Severity.ERROR, message, f"Start it by hand, or run `{line}` afterwards.")

    def data_impacts(self, simulation: Simulation) -> Iterator[DataImpact]:
        """Yield a risk for each demotion that follows a promotion by hand, whose writes the scores do not reflect."""
        promoted = {item.resource: item.node for item in self.found if item.exit_code == PROMOTED}
        demoted = {action.resource for action in simulation.actions if action.kind is ActionKind.DEMOTE}
        for service in simulation.before.services:
            for resource in service.resources:
                if resource.name in promoted and resource.name in demoted and traits_of(resource.agent).has_data:
                    reason = f"{promoted[resource.name]} was promoted by hand, so the nodes may have different writes"
                    yield DataImpact(service.name, DataEffect.AT_RISK, reason)


AS_RECORDED = ActualState()


def _places(instances: Sequence[Instance]) -> str:
    return format_list([f"{resource} on {node}" for resource, node in instances], most=MAX_NAMES)


async def read_actual_state(scenario: Scenario, sample: Sample, shells: Shells) -> tuple[ActualState, Sample]:
    """Return what Pacemaker's records lack for a simulation of the scenario, and the sample with those facts.

    Raises WorkError if the results cannot be simulated, and the errors of `Shell.run`.
    """
    actual, sample = await _check_unmanaged(scenario, sample, shells)
    locked, cib = await without_locked_starts(sample.cib, shells, sample.pacemaker_names)
    return replace(actual, locked=locked), replace(sample, cib=cib)


async def _check_unmanaged(scenario: Scenario, sample: Sample, shells: Shells) -> tuple[ActualState, Sample]:
    instances = list(instances_to_check(scenario, sample))
    if not instances:
        return AS_RECORDED, sample
    actual = compare_results(instances, await _run_checks(instances, sample, shells), sample)
    if not actual.found:
        return actual, sample
    shell = shells.shell(sample.state.asked)
    cib = await fetch_cib(shell, live_only=True)  # agents update their promotion scores in the monitor action
    cib = await asyncio.to_thread(with_scenario, cib, Scenario(found=actual.found), time.time())
    state = replace(sample.state, resources=(await simulate(shell, cib, Scenario())).before.resources)
    return actual, replace(sample, state=state, cib=cib)


def instances_to_check(scenario: Scenario, sample: Sample) -> Iterator[tuple[Resource, str]]:
    """Yield each resource and node whose last result may be out of date. Pure."""
    state = sample.state
    if state.maintenance and not scenario.ends_maintenance:
        return
    if not state.maintenance and not scenario.ends_node_maintenance:
        return
    for service in state.services:
        for resource in service.resources:
            if not _can_check(resource, sample):
                continue
            # A resource of a node in maintenance may have been moved to any other node by hand.
            is_anywhere = state.maintenance or not set(resource.nodes).isdisjoint(scenario.ends_node_maintenance)
            for node in sorted(state.online_names):
                # Without a result, Pacemaker is about to probe, or resource-discovery forbids that.
                if (is_anywhere or node in scenario.ends_node_maintenance) and sample.has_result((resource.name, node)):
                    yield resource, node


def _can_check(resource: Resource, sample: Sample) -> bool:
    """A probe would end a block like a cleanup, and would drop the connection to a remote node."""
    if resource.blocked or resource.orphaned or resource.is_implicit or is_connection(resource):
        return False
    return not is_true(sample.cib.config.config(resource.name).meta_value("globally-unique"))


async def _run_checks(instances: Sequence[tuple[Resource, str]], sample: Sample, shells: Shells) -> dict[Instance, int]:
    """Return the exit code of each check that has ended in time. A remote node has no shell."""
    codes: dict[Instance, int] = {}

    async def work(name: str, node: str, queue: list[Resource]) -> None:
        with suppress(CorotuiError):
            while queue:
                resource = queue.pop(0)
                settings = check_settings(resource, sample.cib.config)
                code = await check_instance(shells.shell(name), resource.name, settings)
                if code is not None:
                    codes[resource.name, node] = code

    with suppress(TimeoutError):
        async with asyncio.timeout(_LIMIT), asyncio.TaskGroup() as group:
            for name, node in sample.pacemaker_names.items():
                own = [resource for resource, place in instances if place == node and name in shells.ok]
                queue = [item for item in own if node in item.nodes] + [item for item in own if node not in item.nodes]
                for _ in range(AT_ONCE):
                    group.create_task(work(name, node, queue))
    return codes


def compare_results(
    instances: Sequence[tuple[Resource, str]], codes: Mapping[Instance, int], sample: Sample
) -> ActualState:
    """Compare the exit codes of the checks with Pacemaker's last results. Pure."""
    config = sample.cib.config
    active = {resource for (resource, _), code in codes.items() if code in (RUNNING, PROMOTED)}
    promoted = {resource for (resource, _), code in codes.items() if code == PROMOTED}
    found = []
    unchecked = []
    unprobed = []
    unnoticed = []
    for resource, node in instances:
        instance = (resource.name, node)
        code = codes.get(instance)
        was_active = node in resource.nodes
        if code in _recorded_codes(resource, node):
            continue
        # If only a node is in maintenance, Pacemaker replaces an instance elsewhere as soon as a probe misses it.
        has_moved = resource.name in active and not resource.is_clone
        may_probe = sample.state.maintenance or not was_active or has_moved or code in (RUNNING, PROMOTED)
        # A failed monitor restarts a primary in place. After a probe, PAF would hold an election, which it would lose.
        is_lost_primary = node in resource.promoted and resource.name not in promoted
        if is_lost_primary and code in (STOPPED, *FAILURES) and resource.is_monitored:
            may_probe = False
        if code is None or code not in STATES:
            if not may_probe:
                unprobed.append(instance)
            elif was_active or not config.fail_counts.get(resource.name, {}).get(node):  # it would lift a ban
                unchecked.append(instance)
        elif may_probe or config.config(resource.name).is_monitored:
            found.append(FoundInstance(resource.name, node, code, is_probed=may_probe))
        else:
            unnoticed.append(instance)
    found.sort(key=lambda item: item.exit_code not in (RUNNING, PROMOTED))
    return ActualState(tuple(found), tuple(unchecked), tuple(unprobed), tuple(unnoticed))


def _recorded_codes(resource: Resource, node: str) -> tuple[int, ...]:
    """Return the exit codes that agree with Pacemaker's last result."""
    if node not in resource.nodes:
        return STOPPED, ExitCode.NOT_INSTALLED
    if node in resource.failed_on:
        return FAILURES
    return (PROMOTED,) if node in resource.promoted else (RUNNING,)
