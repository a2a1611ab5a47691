"""Adds Pacemaker's own prediction to a plan, by simulating the stages of the change on a node.

A change that does not stop or start Pacemaker and does not affect its quorum needs no query.
"""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import one_line
from corotui.engine.predict.assumed import assumptions_of
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.data import data_impacts, misnamed_services, with_replicas_of
from corotui.engine.predict.expectation import Expectation, placements_of
from corotui.engine.predict.impact import (
    BlockedShutdown,
    Impact,
    QuorumEffect,
    QuorumImpact,
    Rollback,
    ServiceEffect,
    ServiceImpact,
    worst_impacts,
)
from corotui.engine.predict.impact_text import describe_actions
from corotui.engine.predict.later_switchovers import later_warnings, simulate_later_switchovers
from corotui.engine.predict.lock_files import without_locked_starts
from corotui.engine.predict.resets import ChangeContext, covers_all_nodes, stack_of, unclean_among
from corotui.engine.predict.service_impacts import simulated_impacts, untouched_impacts
from corotui.engine.predict.stages import Stage, stages_of
from corotui.engine.predict.takeovers import (
    agent_warnings,
    final_demotions,
    has_election,
    late_block_risk,
    takeover_risks,
)
from corotui.engine.predict.unknowns import unblocked_shutdowns
from corotui.errors import WorkError
from corotui.resets.consequences import Layer, Reset, ResetReason, StackRisk
from corotui.resets.model import Stack
from corotui.resets.risks import assumed_coverage
from corotui.resets.unknowns import unknown_impact
from corotui.ssh.fanout import Shells
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.data_loss import DataImpact
from corotui.stack.pacemaker.fencing import CoverageGap, fence_coverage
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.releases import describe_untested
from corotui.stack.pacemaker.scenario import UNFENCED, Scenario
from corotui.stack.pacemaker.simulation import Simulation, simulate
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import PROMOTION_SCORE
from corotui.stack.replication.query import with_replication


@dataclass(frozen=True, slots=True)
class Prediction:
    """What Pacemaker will do during a change."""

    actions: tuple[Action, ...] = ()
    expectation: Expectation | None = None
    """The state to verify afterwards, or None if it cannot be predicted."""
    warnings: tuple[str, ...] = ()
    risks: tuple[StackRisk, ...] = ()
    services: tuple[ServiceImpact, ...] | None = None
    """The outcome for each service, or None if nothing was simulated."""
    blocked_shutdowns: tuple[BlockedShutdown, ...] = ()
    data: tuple[DataImpact, ...] = ()


@dataclass(frozen=True)  # no slots: cached properties
class Predictor:
    """Simulates one change."""

    impact: Impact
    context: ChangeContext
    node_names: Mapping[int, str]
    """corotui's node names by node ID."""

    @cached_property
    def stages(self) -> list[Stage]:
        """The stages of the change. Empty if the change does not concern Pacemaker."""
        context = self.context
        is_quorate_after = context.is_quorate_after
        if is_quorate_after is None:
            is_quorate_after = self.impact.quorum.effect not in (QuorumEffect.LOST, QuorumEffect.ABSENT)
        starts = context.pacemaker_starts
        stages = stages_of(self.impact, context.order, self._running, starts, is_quorate_after=is_quorate_after)
        if forgotten := unclean_among(stack_of(context.snapshots), context.forgotten_ids):
            stages.append(Stage(forgotten=forgotten))
        return stages

    @cached_property
    def _running(self) -> list[str]:
        """The members that run Pacemaker. The Pacemaker of a new node belongs to another cluster."""
        snapshots = self.context.snapshots
        return [name for name in self.context.members if name in snapshots and snapshots[name].pacemaker.running]

    @cached_property
    def source(self) -> str | None:
        """The node whose CIB Pacemaker uses or will use, or None if no node has a CIB with resources."""

        def rank(name: str) -> tuple[bool, bool, tuple[int, ...]]:
            stack = self.context.snapshots[name].stack
            return (
                stack.runs_pacemaker,
                bool(stack.status and stack.status.quorate),
                stack.cib.version if stack.cib else (),
            )

        candidates = self._running or self.context.pacemaker_starts
        if stack_of(self.context.snapshots).remaining_partition(self.impact.stopped):  # it would not notice the stop
            candidates = [name for name in candidates if name in self.impact.stopped] or candidates
        stacks = {name: self.context.snapshots[name].stack for name in candidates if name in self.context.snapshots}
        configured = [
            name
            for name, stack in stacks.items()
            if (stack.cib and (stack.cib.agents or stack.cib.devices)) or (stack.status and stack.status.resources)
        ]
        return max(configured, key=rank, default=None)

    @cached_property
    def pacemaker_names(self) -> dict[str, str]:
        """Pacemaker's name for each node that it knows. The names differ if the nodelist has only addresses."""
        stack = stack_of(self.context.snapshots)
        cib = stack.of(self.source or "").cib
        known = cib.node_names if cib else {}
        names = {name: known[node_id] for node_id, name in self.node_names.items() if node_id in known}
        return names | {name: own for name in self._running if (own := stack.of(name).pacemaker_name)}

    def _named(self, nodes: Sequence[str]) -> tuple[str, ...]:
        return tuple(self.pacemaker_names.get(name, name) for name in nodes)

    async def predict(self, shells: Shells) -> Prediction:
        """Return the prediction. If the simulation fails, the prediction has only the risk of an unknown impact."""
        if not self.stages or self.source is None:
            return Prediction()
        shell = shells.shell(self.source)
        status = self.context.snapshots[self.source].stack.status
        try:
            _, cib = await without_locked_starts(await fetch_cib(shell), shells, self.pacemaker_names)
            if self.context.uses_maintenance:
                return await self._end_of_maintenance(shell, cib, shells)
            if status is not None and status.maintenance:
                return Prediction(warnings=await self._warn_of_lost_state(shell, cib, (), _CHECK_FIRST))
            return await self._managed_stages(shell, cib, shells)
        except WorkError as error:
            return Prediction(risks=(failed_simulation(self.source, error),))

    async def predict_held_maintenance(self, shells: Shells) -> Prediction:
        """Predict the end of the maintenance mode that an unfinished change has left on.

        Nothing is predicted while daemons still have to be changed or resources to be probed, because Pacemaker's
        state is incomplete. Maintenance mode then ends only if that causes no action.
        """
        status = stack_of(self.context.snapshots).status
        if self.stages or self.source is None or status is None or not status.has_all_members:
            return Prediction()
        shell = shells.shell(self.source)
        with suppress(WorkError):
            _, cib = await without_locked_starts(await fetch_cib(shell, live_only=True), shells, self.pacemaker_names)
            simulation = await simulate(shell, cib, Scenario(ends_maintenance=True))
            if not simulation.probed and not cib.history.has_pending_operations:
                prediction = Prediction(simulation.actions, Expectation(placements_of(simulation.after)))
                return await self.with_services(prediction, [simulation], cib, shells)
        return Prediction()

    def _erased(self, attributes: Sequence[NodeAttribute]) -> tuple[NodeAttribute, ...]:
        """Return the attributes of the nodes on which Pacemaker restarts."""
        restarted = self._named([name for name in self.context.pacemaker_starts if name in self._running])
        return tuple(attribute for attribute in attributes if attribute.node in restarted)

    async def _end_of_maintenance(self, shell: Shell, cib: CibCopy, shells: Shells) -> Prediction:
        """Predict the end of maintenance mode, assuming that resource agents set their attributes again."""
        scenario = Scenario(
            starting=self._named([name for name in self.context.pacemaker_starts if name not in self._running]),
            sets_standby=self._named(self.context.join_in_standby),
            ends_maintenance=True,
            loses_attributes=tuple(lost for lost in self._erased(cib.history.attributes) if not lost.is_from_agent),
        )
        simulation = await simulate(shell, cib, scenario)
        # Pacemaker unfences a node as soon as it joins. In maintenance mode, that restarts no resource.
        joining = self._named(self.context.pacemaker_starts)
        unfencing = [item for item in simulation.actions if item.kind is ActionKind.UNFENCE and item.node in joining]
        if unfencing:
            unfenced = tuple(NodeAttribute(action.node, UNFENCED, "1") for action in unfencing)
            simulation = await simulate(shell, cib, replace(scenario, gains_attributes=unfenced))
        actions = (*unfencing, *simulation.actions)
        awaited = tuple(lost for lost in self._erased(cib.decisive_attributes) if lost.is_from_agent)
        expectation = Expectation(placements_of(simulation.after), outages=simulation.outages, attributes=awaited)
        warnings = await self._warn_of_lost_state(shell, cib, simulation.actions, _WILL_WAIT)
        return await self.with_services(Prediction(actions, expectation, warnings), [simulation], cib, shells)

    async def _warn_of_lost_state(
        self, shell: Shell, cib: CibCopy, announced: Sequence[Action], advice: str
    ) -> tuple[str, ...]:
        """Return a warning if resources depend on attributes or tickets that a restart in maintenance mode erases."""
        attributes = self._erased(cib.decisive_attributes)
        restarts_all = any(stage.is_cold_start for stage in self.stages)
        tickets = granted_tickets(stack_of(self.context.snapshots)) if restarts_all else ()
        if not attributes and not tickets:
            return ()
        scenario = Scenario(ends_maintenance=True, loses_attributes=attributes, loses_tickets=bool(tickets))
        actions = (await simulate(shell, cib, scenario)).actions
        harmful = [action for action in actions if action.interrupts and action not in announced]
        if not harmful:
            return ()
        lost = [*dict.fromkeys(attribute.name for attribute in attributes), *(f"ticket {name}" for name in tickets)]
        warning = (
            f"The restart erases {format_list(lost, most=6)} from Pacemaker's state. If maintenance mode ended too "
            f"early, Pacemaker would {describe_actions(harmful)}. {advice}"
        )
        return (warning,)

    async def _managed_stages(self, shell: Shell, original: CibCopy, shells: Shells) -> Prediction:
        """Simulate each stage on the result of the previous one."""
        attributes = [attribute for attribute in self._erased(original.history.attributes) if attribute.is_from_agent]
        simulations: list[Simulation] = []
        risks: list[StackRisk] = []
        cib = original
        for stage in self.stages:
            starting = self._named(stage.starting)
            # A former primary does not get its high promotion score back if another node has taken over.
            returning = [
                attribute
                for attribute in attributes
                if attribute.node in starting
                and (stage.is_cold_start or not attribute.name.startswith(PROMOTION_SCORE))
            ]
            scenario = Scenario(
                stopping=self._named(stage.stopping),
                starting=starting,
                sets_standby=self._named([name for name in stage.starting if name in self.context.join_in_standby]),
                fenced=stage.forgotten,
                unseen=self._unseen(cib) if stage.is_cold_start else (),
                quorum=stage.quorum,
                loses_tickets=stage.is_cold_start,
                gains_attributes=tuple(returning),
            )
            simulations.append(await simulate(shell, cib, scenario))
            risks += await _late_block_risks(shell, cib, scenario, simulations[-1])
            cib = simulations[-1].cib
        simulations = await self._with_replicas(simulations, original, shells)
        awaited = [lost for lost in self._erased(original.decisive_attributes) if lost.is_from_agent]
        joining = self._named([name for name in self.context.pacemaker_starts if name not in self._running])
        awaited += [NodeAttribute(node, name) for node in joining for name in original.config.rule_attributes]
        prediction = evaluate_stages(self.stages, simulations, awaited)
        later = await simulate_later_switchovers(simulations, partial(simulate, shell))
        warnings = (
            *leftover_fencing(original.config, self._named(self.impact.removed)),
            *agent_warnings(simulations),
        )
        risks += takeover_risks(original.config, simulations)
        stopped = () if self.impact.removed else self.impact.stopped
        services = simulated_impacts([*self.stages, *[Stage()] * len(later)], [*simulations, *later], stopped)
        if prediction.expectation is not None and not prediction.expectation.is_exact:
            services = tuple(service.repeated(len(self.impact.restarted)) for service in services)
        prediction = replace(
            prediction,
            warnings=warnings,
            risks=tuple(dict.fromkeys(risks)),
            services=services,
            blocked_shutdowns=self._blocked_shutdowns(simulations),
            data=data_impacts(simulations, self.context.ready_commands),
        )
        return with_later_actions(prediction, later)

    async def with_services(
        self,
        prediction: Prediction,
        simulations: list[Simulation],
        cib: CibCopy,
        shells: Shells,
        later: Sequence[Simulation] = (),
    ) -> Prediction:
        """Add what successive edits of the CIB do to the services and their data. `later` switchovers lose no data."""
        if not simulations:
            return prediction
        simulations = await self._with_replicas(simulations, cib, shells)
        announced = (*simulations, *later)
        services = (*(prediction.services or ()), *simulated_impacts([Stage()] * len(announced), announced))
        data = (*prediction.data, *data_impacts(simulations, self.context.ready_commands))
        return with_later_actions(replace(prediction, services=services, data=data), later)

    async def _with_replicas(self, simulations: list[Simulation], cib: CibCopy, shells: Shells) -> list[Simulation]:
        """Return the simulations with the state of the replication, which is queried only if a service may move."""
        if not any(action.interrupts for simulation in simulations for action in simulation.actions):
            return simulations
        state = await with_replication(simulations[0].before, cib, shells, self.pacemaker_names)
        return list(with_replicas_of(state, simulations))

    def _blocked_shutdowns(self, simulations: Sequence[Simulation]) -> tuple[BlockedShutdown, ...]:
        """Return the shutdowns that the change waits for in vain. Pacemaker exits if its corosync is killed."""
        blocked = []
        for stage, simulation in zip(self.stages, simulations, strict=True):
            for name, pacemaker_name in zip(stage.stopping, self._named(stage.stopping), strict=True):
                resources = simulation.blocked_shutdowns.get(pacemaker_name)
                if resources and name not in self.context.killed:
                    blocked.append(BlockedShutdown(name, resources))
        return tuple(blocked)

    def _unseen(self, cib: CibCopy) -> tuple[str, ...]:
        """Return the nodes in Pacemaker's configuration that will not be corosync members."""
        impact = self.impact
        members = [name for name in self.context.members if name not in (*impact.stopped, *impact.removed)]
        present = self._named([*members, *impact.started])
        return tuple(name for name in cib.config.node_names.values() if name not in present)

    def impact_with(self, prediction: Prediction) -> Impact:
        """Return the impact with Pacemaker's actions. Fenced nodes are added to its resets."""
        actions = tuple(action for action in prediction.actions if not self._cannot_fence(action))
        own_names = {pacemaker: own for own, pacemaker in self.pacemaker_names.items()}
        known = {reset.node for reset in self.impact.resets}
        fenced = (own_names.get(action.node, action.node) for action in actions if action.kind is ActionKind.FENCE)
        added = [Reset(name, ResetReason.SCHEDULED) for name in dict.fromkeys(fenced) if name not in known]
        resets = (*self.impact.resets, *added)
        involved = {*self.context.members, *self.impact.started}
        status = stack_of(self.context.snapshots).status
        interrupts = any(action.interrupts for action in actions)
        misnamed = misnamed_services(self.context.ready_commands, status) if status and interrupts else ()
        assumed = assumed_coverage(stack_of(self.context.snapshots), self._named([reset.node for reset in added]))
        risks = (*self.impact.risks, *prediction.risks, *assumed, *misnamed, *release_risks(status))
        impact = replace(
            self.impact,
            data=prediction.data,
            actions=actions,
            blocked_shutdowns=prediction.blocked_shutdowns,
            risks=tuple(dict.fromkeys(risks)),
            resets=resets,
            resets_all=self.impact.resets_all or covers_all_nodes(resets, involved),
            is_simulated=prediction.expectation is not None,
            has_exact_nodes=prediction.expectation is None or prediction.expectation.is_exact,
        )
        impact = replace(impact, risks=(*impact.risks, *unblocked_shutdowns(status, self.context.ring, impact)))
        impact = replace(impact, services=self._services(impact, prediction.services))
        return replace(impact, down_services=tuple(outage.service for outage in impact.lasting_outages))

    def assumptions(self, impact: Impact) -> Assumptions:
        """Return the assumptions of the change, whose `impact` includes the prediction."""
        assumed = assumptions_of(impact, self.context)
        stopped = {own: name for own, name in self.pacemaker_names.items() if own not in assumed.pacemaker_names}
        return replace(assumed, stopped_names=stopped)

    def _services(self, impact: Impact, simulated: Sequence[ServiceImpact] | None) -> tuple[ServiceImpact, ...]:
        """Return the outcome for each service. Only a lasting outage is still certain if the simulation lacks facts."""
        stack = stack_of(self.context.snapshots)
        status = stack.status
        services = list(simulated or ())
        if simulated is None and status is not None:
            services += untouched_impacts(status, ends_maintenance=self.context.uses_maintenance)
        is_unsimulated = simulated is None and bool(self.stages) and not (status and status.maintenance)
        # The scheduler does not know that a watchdog will reset a node, or that DLM will have it fenced.
        fenced = {action.node for action in impact.actions if action.kind is ActionKind.FENCE}
        has_other_resets = not fenced.issuperset(self._named([reset.node for reset in impact.resets]))
        if impact.is_unknown or is_unsimulated or has_other_resets:
            names = [service.service for service in services]
            if simulated is None and status is None and stack.cib is not None:
                names = list(stack.cib.agents)
            services += [ServiceImpact(name, ServiceEffect.UNKNOWN) for name in names]
        return worst_impacts(services)

    def _cannot_fence(self, action: Action) -> bool:
        """The scheduler requests a fencing even if no device can do it, which the plan reports as a risk."""
        stack = stack_of(self.context.snapshots)
        if action.kind is not ActionKind.FENCE or stack.cib is None:
            return False
        # The scheduler requests none without any device, so that gap would only show that the CIB has changed since.
        return fence_coverage(stack.cib, action.node, stack.status).gap not in (None, CoverageGap.NO_DEVICE)


def with_later_actions(prediction: Prediction, later: Sequence[Simulation]) -> Prediction:
    """Add the actions of later switchovers, and the warnings about them. Pure."""
    if not later:
        return prediction
    expectation = prediction.expectation
    if expectation is not None:  # a switchover can begin before the last query
        expectation = replace(expectation, is_exact=False)
    actions = (*prediction.actions, *(action for simulation in later for action in simulation.actions))
    warnings = (*prediction.warnings, *later_warnings(later))
    return replace(prediction, actions=actions, expectation=expectation, warnings=warnings)


async def _late_block_risks(shell: Shell, cib: CibCopy, scenario: Scenario, simulation: Simulation) -> list[StackRisk]:
    """Return the shutdowns of a stage that are blocked if Pacemaker interrupts its transition after a demotion.

    With the order "demote, then stop the address" and symmetrical=false, the scheduler of Pacemaker 2.1 and 3.0 stops
    the address only in a transition that begins with a primary.
    """
    demoted = final_demotions(simulation)
    if not scenario.stopping or not demoted or simulation.blocked_shutdowns:
        return []
    resumed = await simulate(shell, cib, replace(scenario, demoted=demoted))
    risks = []
    for node, resources in resumed.blocked_shutdowns.items():
        primaries = [resource for resource, _ in demoted]
        risks.append(late_block_risk(node, resources, list(dict.fromkeys(primaries))))
    return risks


def failed_simulation(node: str, error: WorkError) -> StackRisk:
    """Return the risk for a change whose simulation failed on `node`."""
    advice = error.next_step or "Run `crm_simulate --live-check --run` on the node to see the reason."
    return unknown_impact(f"Pacemaker's reaction could not be simulated on {node}", advice)


_WILL_WAIT = "corotui will wait until it is safe, and will otherwise leave maintenance mode on."
_CHECK_FIRST = "Check with `crm_mon --one-shot --show-node-attributes --tickets` before you end maintenance mode."


def leftover_fencing(cib: Cib, removed: Sequence[str]) -> list[str]:
    """Return a warning for each fence device that lists a removed node. Pure."""
    warnings = []
    for device in cib.devices:
        listed = [node for node in removed if device.hosts is not None and device.lists(node)]
        if not listed:
            continue
        names = format_list(listed, most=MAX_LISTED)
        if len(listed) == len(device.hosts or ()):
            advice = f"Run `corotui fencing remove {device.name}` afterwards."
        else:
            advice = f"Remove {names} from its host list or map afterwards."
        warnings.append(one_line(f"The fence device {device.name} can still switch off {names}. {advice}"))
    return warnings


def evaluate_stages(
    stages: Sequence[Stage], simulations: Sequence[Simulation], attributes: Sequence[NodeAttribute]
) -> Prediction:
    """Return the prediction for a change during which Pacemaker manages its resources. Pure."""
    before = simulations[0].before
    # Pacemaker is already trying to fence these nodes, whether or not the change is made.
    is_running = not stages[0].is_cold_start
    unclean = {node.name for node in before.nodes if node.unclean and before.quorate and is_running}
    unmanaged = {resource.name for resource in before.service_resources if not resource.managed}
    actions = tuple(
        action
        for simulation in simulations
        for action in simulation.actions
        if action.node not in unclean and action.resource not in unmanaged
    )
    # Resource agents change their promotion scores after a failover, which the simulation cannot know.
    is_promoted_early = any(
        action.kind is ActionKind.PROMOTE for simulation in simulations[:-2] for action in simulation.actions
    )
    is_fenced = any(action.kind is ActionKind.FENCE for action in actions)
    is_cold_start = any(stage.is_cold_start for stage in stages)
    # An instance gets its promotion score only after it has started. Other resources then follow the primary.
    started = {action.resource for action in actions if action.kind is ActionKind.START}
    undecided = []
    for service in simulations[-1].after.services:
        if service.main.name in started and service.main.needs_promotion and not service.main.promoted:
            undecided += [resource.name for resource in service.resources]
    outages = [name for simulation in simulations for name in simulation.outages]
    expectation = Expectation(
        placements_of(simulations[-1].after),
        is_exact=not (is_promoted_early or has_election(simulations) or is_fenced or is_cold_start or undecided),
        outages=tuple(dict.fromkeys((*outages, *undecided))),
        attributes=tuple(attributes),
    )
    return Prediction(actions, None if unclean else expectation)


def release_risks(status: Pacemaker | None) -> tuple[StackRisk, ...]:
    """Return a warning if corotui's predictions are not tested with the running Pacemaker."""
    message = describe_untested(status.version) if status else ""
    return (StackRisk("pacemaker-untested", Severity.WARNING, message, ""),) if message else ()


def fault_impact(layers: tuple[Layer, ...], simulations: Iterable[Simulation], resets: Iterable[Reset]) -> Impact:
    """Return the impact of deliberate faults that keep quorum, from the simulation of each."""
    actions: list[Action] = []
    for simulation in simulations:
        devices = {device.name for device in simulation.before.fence_devices}
        interrupting = [action for action in simulation.actions if action.resource and action.interrupts]
        actions += [action for action in interrupting if action.resource not in devices]
    return Impact(
        QuorumImpact(QuorumEffect.KEPT),
        layers=layers,
        resets=tuple(resets),
        actions=tuple(dict.fromkeys(actions)),
        is_simulated=True,
        rollback=Rollback.FAULT,
    )


def granted_tickets(stack: Stack) -> tuple[str, ...]:
    """Return the tickets that this site holds. They exist only in the memory of the running Pacemaker daemons."""
    names = [rule.ticket for rule in stack.cib.tickets if rule.is_granted] if stack.cib else []
    names += [ticket.name for ticket in stack.status.tickets if ticket.granted] if stack.status else []
    return tuple(dict.fromkeys(names))
