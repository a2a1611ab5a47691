"""Reads the state that a change to fencing is planned for, and simulates the change's steps. Changes nothing."""

from collections.abc import Mapping
from dataclasses import field, replace
from functools import cached_property

from corotui.changes.fence_devices.model import FencingPlan, FencingStep, fencing_basis
from corotui.classes import dataclass
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.fence_secrets import read_secret_scripts, used_secret_paths
from corotui.engine.predict.expectation import Expectation, placements_of
from corotui.engine.predict.impact import Rollback
from corotui.engine.predict.pacemaker_state import read_sample
from corotui.engine.predict.prediction import Prediction, Predictor, failed_simulation
from corotui.engine.predict.settings import settings_predictor
from corotui.engine.predict.situation import Situation
from corotui.engine.predict.takeovers import has_election
from corotui.errors import WorkError
from corotui.monitor.expected import expected_ring
from corotui.ssh.fanout import Shells, on_nodes
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import with_fence_edit
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import Simulation, simulate
from corotui.stack.pacemaker.status import Pacemaker

_PATIENCE = 45.0
"""Seconds for which the planning waits for a DC and for running operations. A new cluster elects its DC after 20 s."""


@dataclass(frozen=True)  # no slots: cached properties
class FencingInputs:
    """The cluster before a change to fencing."""

    situation: Situation
    shells: Shells
    """The connections to the reachable nodes."""
    state: Pacemaker
    cib: CibCopy
    scripts: Mapping[str, Mapping[str, bytes]] = field(repr=False)
    """The password scripts by node and path."""

    @cached_property
    def nodes(self) -> dict[str, str]:
        """Pacemaker's name for each node in cluster.toml, including those that are unreachable."""
        known = settings_predictor(self.situation).pacemaker_names
        return {view.name: known.get(view.name, view.name) for view in self.situation.current.nodes}

    @cached_property
    def targets(self) -> dict[str, str]:
        """Like `nodes`, with the remote nodes. Only the cluster nodes run a fence agent."""
        return self.nodes | {name: name for name in self.cib.config.remote_machines if name not in self.nodes}

    @property
    def absent(self) -> list[str]:
        """The nodes that corotui cannot reach."""
        return [node for node in self.nodes if node not in self.shells.ok]

    def unused_scripts(self, after: CibCopy) -> tuple[str, ...]:
        """Return the scripts on the nodes that a configuration does not use."""
        present = {path for scripts in self.scripts.values() for path in scripts}
        return tuple(sorted(present - used_secret_paths(after)))


async def read_inputs(situation: Situation, shells: Shells) -> FencingInputs | Refusal:
    """Return the inputs, or a refusal if Pacemaker's configuration cannot be changed now."""
    sample = await read_sample(situation, settings_predictor(situation), shells, _PATIENCE)
    if isinstance(sample, Refusal):
        return sample
    if not sample.state.quorate:
        what = "The cluster has no quorum, so corotui cannot predict which nodes Pacemaker would fence."
        return Refusal("fencing-no-quorum", what, next_step="Run `corotui start` to start more nodes.")
    reachable = shells.for_nodes(shells.ok)
    scripts = await on_nodes(reachable, read_secret_scripts)
    scripts.raise_all()
    return FencingInputs(situation, reachable, sample.state, sample.cib, scripts.ok)


async def with_simulation(plan: FencingPlan, inputs: FencingInputs) -> FencingPlan:
    """Return the plan with its impact. If the simulation fails, the impact is unknown."""
    steps = []
    cib = inputs.cib
    for step in plan.steps:
        steps.append(replace(step, basis=fencing_basis(cib)))
        cib = with_fence_edit(cib, step.edit)
    predictor = _predictor(inputs.situation, cib.config)
    try:
        simulations = await _simulate(steps, inputs)
    except WorkError as error:
        prediction = Prediction(risks=(failed_simulation(inputs.state.asked, error),))
    else:
        is_exact = not any(item.fenced or has_election([item]) for item in simulations)
        steps = [_with_result(step, item, is_exact) for step, item in zip(steps, simulations, strict=True)]
        actions = tuple(dict.fromkeys(action for simulation in simulations for action in simulation.actions))
        prediction = Prediction(actions, steps[-1].expectation if steps else None)
        prediction = await predictor.with_services(prediction, simulations, inputs.cib, inputs.shells)
    impact = predictor.impact_with(prediction)
    if plan.inverse is not None:
        impact = replace(impact, rollback=Rollback.AUTOMATIC)
    current = inputs.situation.inputs
    return replace(
        plan,
        steps=tuple(steps),
        unused_scripts=inputs.unused_scripts(cib),
        nodes=inputs.targets,
        impact=impact,
        assumed=predictor.assumptions(impact),
        expected_ring=expected_ring(current.cluster.nodes, current.conf, current.target_release),
    )


async def _simulate(steps: list[FencingStep], inputs: FencingInputs) -> list[Simulation]:
    simulations: list[Simulation] = []
    cib = inputs.cib
    for step in steps:
        simulations.append(
            await simulate(inputs.shells.shell(inputs.state.asked), cib, Scenario(edits_fencing=step.edit))
        )
        cib = simulations[-1].cib
    return simulations


def _with_result(step: FencingStep, simulation: Simulation, is_exact: bool) -> FencingStep:
    running = {device.name for device in simulation.after.fence_devices if device.nodes}
    return replace(
        step,
        expectation=Expectation(placements_of(simulation.after), is_exact, simulation.outages),
        actions=simulation.actions,
        running=tuple(device.name for device in step.edit.writes if device.name in running),
    )


def _predictor(situation: Situation, after: Cib) -> Predictor:
    """Return a predictor that knows the new devices. Otherwise it would drop a fencing that only they make possible."""
    snapshots = {}
    for name, snapshot in situation.inputs.snapshots.items():
        stack = snapshot.stack if snapshot.stack.cib is None else replace(snapshot.stack, cib=after)
        snapshots[name] = replace(snapshot, stack=stack)
    return settings_predictor(replace(situation, inputs=replace(situation.inputs, snapshots=snapshots)))
