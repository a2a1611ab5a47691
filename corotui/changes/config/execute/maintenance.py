"""Sets Pacemaker's maintenance mode during corosync restarts, so that resources keep running unmanaged.

Without maintenance mode, a restart moves each resource and interrupts it for about 2.3 s, or 33 s if all nodes restart
together (three nodes, Pacemaker 2.1.5). A restart erases the node's resource history and transient attributes. The mode
therefore ends only when every node has rejoined and a simulation shows that nothing unplanned would happen, except
for the recovery of what has failed meanwhile. Until then, the journal keeps the run open for `recover`.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.changes.config.execute.halting import bring_back
from corotui.changes.config.execute.phases import halt_unless
from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.execute.waiting import observations, pacemaker_nodes
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.events import ProgressState, Purpose
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_list
from corotui.engine.guard import Direction, GuardedStep
from corotui.engine.observe import settling
from corotui.engine.observe.deviation_text import describe_deviations, describe_downtime
from corotui.engine.observe.deviations import DeviationKind, unrelated_actions
from corotui.engine.observe.settling import AttributeWait
from corotui.engine.observe.waits import HaltedError
from corotui.engine.predict.expectation import Expectation, unannounced_actions
from corotui.engine.predict.impact import ServiceEffect
from corotui.engine.predict.impact_text import describe_actions
from corotui.engine.predict.sample import Sample
from corotui.engine.record.journal import RESOURCES
from corotui.engine.step_effect import LiveCluster, Outlook
from corotui.errors import CorotuiError, NodeUnreachableError, WorkError
from corotui.ssh.fanout import NodeResults, attempts, on_each
from corotui.stack.pacemaker.agent_checks import STOPPED, check_outside, check_settings
from corotui.stack.pacemaker.commands import maintenance_command
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.query import fetch_pacemaker
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.status import MAINTENANCE_OFF, Pacemaker, PacemakerStatus

BACK_LIMIT = 150.0
"""The timeout for all nodes to rejoin Pacemaker, in seconds. Three nodes that restart together need 34 s."""
_SETTLE_LIMIT = 30.0
_PAUSE = 1.0
_MAX_COMMANDS = 4


@dataclass(frozen=True, slots=True)
class Hold:
    """The reason why maintenance mode stays on."""

    reason: str
    """A clause that follows "because"."""
    next_step: str
    actions: tuple[Action, ...] = ()
    """The actions that Pacemaker would take, but that the plan did not announce."""

    @property
    def sentence(self) -> str:
        """The state of the cluster and its reason."""
        return f"Pacemaker is still in maintenance mode, because {self.reason}. Resources are unmanaged until it ends."


async def start_maintenance(run: RolloutRun) -> NodeResults[str]:
    """Set maintenance mode if the plan requires it. Return an error if Pacemaker is busy or does not respond."""
    if not run.plan.kept_resources or run.is_detached:
        return NodeResults()
    return await set_maintenance(run)


async def set_maintenance(run: RolloutRun) -> NodeResults[str]:
    """Set maintenance mode, and begin to check the resources in Pacemaker's place. Returns errors as above."""
    supervisor = run.supervisor
    state = await _poll_until(run, "Pacemaker to be idle", lambda now: now.can_detach or bool(supervisor.deviations))
    halted = await halt_unless(supervisor.check_latest, run.plan.names)
    if halted.failed:
        return halted
    if state is None or not state.can_detach:
        problem = "is not responding" if state is None else f"is not in a stable state ({state.summary})"
        what = f"Cannot set maintenance mode, because Pacemaker {problem}"
        return NodeResults({run.plan.names[0]: WorkError(what, changed="")})
    shell = run.shells.shell(state.asked)
    run.guard.admit(await run.guard.check(GuardedStep(Scenario(sets_maintenance=True)), LiveCluster.of(supervisor)))
    run.report_step(RESOURCES, ProgressState.RUNNING, detail="unmanaged (maintenance mode)")
    await run.recorder.save()
    await supervisor.expect_maintenance(None)
    (await shell.run(maintenance_command(is_on=True), privileged=True, timeout=60)).expect()
    state = await _poll_until(run, "maintenance mode to take effect", _is_unmanaged)
    if state is None or not _is_unmanaged(state):
        what = f"Maintenance mode did not take effect within {_SETTLE_LIMIT:g} s, so resources could move or stop"
        next_step = "Check for a second `maintenance-mode` option or a rule with `cibadmin --query -o crm_config`."
        return NodeResults({shell.node: WorkError(what, changed="No daemon was restarted.", next_step=next_step)})
    await supervisor.expect_maintenance(True)
    return NodeResults()


def _is_unmanaged(state: Pacemaker) -> bool:
    is_known = state.standing is PacemakerStatus.KNOWN
    return is_known and not any(resource.managed for resource in state.service_resources)


async def end_maintenance(run: RolloutRun) -> Hold | None:
    """End the maintenance mode that this run has set, as soon as that is safe. Return the reason if it stays on."""
    if not run.is_detached:
        return None
    run.supervisor.prepare_end_of_maintenance()
    try:
        hold = await _find_hold(run)
        if hold is not None and hold.actions and await _is_accepted(run, hold):
            hold = await _find_hold(run, accepted=hold.actions)
    except HaltedError:
        hold = Hold("corotui stopped waiting", "Run `corotui recover` to end maintenance mode when that is safe.")
    if hold is None:
        await run.supervisor.expect_maintenance(None)
        hold = await _switch_off(run)
    if hold is not None:
        run.report_step(RESOURCES, ProgressState.FAILED, detail=hold.reason)
        return hold
    await run.supervisor.expect_maintenance(False)
    run.report_step(RESOURCES, ProgressState.DONE, detail="managed again")
    if run.ends_as is not None:
        run.end(run.ends_as)
    return None


async def _find_hold(run: RolloutRun, accepted: Collection[Action] = ()) -> Hold | None:
    """Wait until maintenance mode can end, and return the reason if it cannot. `accepted` are further actions."""
    waits = run.supervisor.waits
    limit = BACK_LIMIT + max(node.start_delay for node in run.plan.nodes)
    hold = await waits.wait("all nodes to rejoin Pacemaker", limit, _wait_for_nodes(run, limit))
    if hold is not None:
        return hold
    state = await _poll_until(run, "Pacemaker to elect a DC", lambda now: now.standing is PacemakerStatus.KNOWN)
    if state is not None and state.standing is PacemakerStatus.KNOWN and not state.maintenance:
        await run.supervisor.check_services()
        return None  # the operator has ended the mode, or the run was interrupted before it was set
    run.report_step(RESOURCES, ProgressState.RUNNING, detail="waiting for probes and node attributes")
    return await waits.wait("probes and node attributes", settling.IDLE_LIMIT, _wait_until_safe(run, accepted))


async def _is_accepted(run: RolloutRun, hold: Hold) -> bool:
    """Prompt whether maintenance mode should end although that causes unplanned actions. Only after a deviation."""
    supervisor = run.supervisor
    if run.callbacks.confirm is None or not supervisor.is_disturbed or run.stop.requested:
        return False
    sentences = [
        *describe_downtime(supervisor.downtime.ongoing),
        *describe_deviations(supervisor.deviations),
        f"Pacemaker recovers nothing in maintenance mode. Ending the mode would {describe_actions(hold.actions)}.",
    ]
    return await run.callbacks.confirm("End maintenance mode now?", " ".join(sentences))


async def _switch_off(run: RolloutRun) -> Hold | None:
    """End maintenance mode through the first node that responds."""
    if run.supervisor.has(DeviationKind.MAINTENANCE_ENDED):
        return None  # keep the value that another operator has set
    avoided = run.supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE)
    for name in sorted(pacemaker_nodes(run), key=lambda name: name in avoided):
        with suppress(CorotuiError):
            shell = run.shells.shell(name)
            (await shell.run(maintenance_command(is_on=False), privileged=True, timeout=60)).expect()
            return None
    return Hold(f"`{MAINTENANCE_OFF}` failed on all nodes", "Run `corotui recover` to try again.")


async def _wait_for_nodes(run: RolloutRun, limit: float) -> Hold | None:
    """Wait until all nodes have rejoined Pacemaker. The end of maintenance mode would get a missing node fenced."""
    supervisor = run.supervisor
    has_reacted = bool(supervisor.deviations)
    async for _ in attempts(limit, _PAUSE):
        if supervisor.has(DeviationKind.MAINTENANCE_ENDED):
            return None
        missing, unread = await _missing_nodes(run)
        if not missing:
            return None
        if supervisor.downtime.ongoing and not has_reacted:
            # Pacemaker recovers nothing during this wait, and only this change restarts the nodes that are away.
            has_reacted = True
            await bring_back(run, undoes_stop=False)
        if supervisor.away.issuperset(missing) and supervisor.nodes_with(DeviationKind.NODE_UNREACHABLE).issuperset(
            missing
        ):
            break  # nothing will start Pacemaker on them
    next_step = "Run `corotui recover` to end maintenance mode after all nodes have rejoined."
    if supervisor.deviations:
        next_step += (
            f" To let Pacemaker recover now, which may fence {joined(missing)}, run `{MAINTENANCE_OFF}` on a member."
        )
    absent = [name for name in missing if name not in unread]
    reasons = [f"{joined(absent)} did not rejoin"] if absent else []
    if unread:
        reasons.append(f"Pacemaker's state cannot be read on {joined(unread)}")
        next_step = f"Run `crm_mon --one-shot` on {unread[0]}, and correct its error. {next_step}"
    return Hold(", and ".join(reasons), next_step)


async def _missing_nodes(run: RolloutRun) -> tuple[list[str], list[str]]:
    """Return the nodes that are not known to have rejoined Pacemaker, and those of them on which crm_mon fails.

    Nodes that were lost are not waited for. Every node is queried, because the others report a lost node as online
    until they detect the failure.
    """
    supervisor = run.supervisor
    names = [name for name in pacemaker_nodes(run) if name not in supervisor.nodes_with(DeviationKind.NODE_LOST)]
    answers = await on_each(names, lambda name: fetch_pacemaker(run.shells.shell(name), Purpose.POLL))
    known = {name: state for name, state in answers.ok.items() if state and state.quorate}
    # The other members can vouch for a node whose connection has failed.
    vouched = [name for name, error in answers.errors.items() if isinstance(error, NodeUnreachableError) and known]
    missing = [name for name in names if name not in known and name not in vouched]
    for state in known.values():
        missing += [supervisor.assumed.own_name(node.name) for node in state.members if not node.online]
    lost = supervisor.nodes_with(DeviationKind.NODE_LOST)
    unread = [name for name, state in answers.ok.items() if state and state.standing is PacemakerStatus.UNKNOWN]
    return list(dict.fromkeys(name for name in missing if name not in lost)), unread


async def _wait_until_safe(run: RolloutRun, accepted: Collection[Action]) -> Hold | None:
    """Wait until the probes are complete, and the end of maintenance mode would only follow the plan or recover."""
    supervisor = run.supervisor
    expectation = run.plan.expectation or Expectation()
    attributes = AttributeWait()
    outlook = None
    unplanned: tuple[Action, ...] = ()
    async for outlook in observations(run, Scenario(ends_maintenance=True)):
        if supervisor.has(DeviationKind.MAINTENANCE_ENDED):
            return None
        if outlook is None or outlook.is_busy:
            continue
        is_settled = attributes.is_over(outlook)
        if not is_settled and not supervisor.downtime.unplanned:
            continue
        unannounced = unannounced_actions(outlook.simulation, run.plan.impact, expectation)
        unplanned = await _beyond_recovery(run, [action for action in unannounced if action not in accepted], outlook)
        if not unplanned or (is_settled and _only_starts_unknown_services(run, unplanned)):
            return await _ask_guard(run, outlook)
        if not outlook.missing and not any(action.interrupts for action in unplanned):
            break  # a resource is down, and waiting would only prolong its downtime
        if is_settled and supervisor.is_disturbed:
            break  # the operator has to decide
    hold = describe_hold(outlook, unplanned)
    if supervisor.last is not None and (detached := sorted(supervisor.detached_nodes(supervisor.last))):
        next_step = f"Run `systemctl start pacemaker` on {format_list(detached)}, then run `corotui recover`."
        return replace(hold, next_step=f"{next_step} To accept the actions instead, run `{MAINTENANCE_OFF}`.")
    if supervisor.is_disturbed:
        return replace(
            hold,
            next_step=f"To let Pacemaker recover now, run `{MAINTENANCE_OFF}` on a member. Otherwise: {hold.next_step}",
        )
    return hold


async def _ask_guard(run: RolloutRun, outlook: Outlook) -> Hold | None:
    """Return the guard's reason to keep maintenance mode. After a failure, Pacemaker must be free to recover."""
    direction = Direction.RETURN
    if run.supervisor.is_disturbed:
        direction = Direction.RECOVERY
    elif run.is_rolling_back:
        direction = Direction.ROLLBACK
    step = GuardedStep(Scenario(ends_maintenance=True), direction)
    if obstacle := await run.guard.ask(step, LiveCluster.of(run.supervisor, outlook)):
        return Hold(obstacle.reason, "Fix that, then run `corotui recover`, which shows what Pacemaker will do.")
    return None


def _only_starts_unknown_services(run: RolloutRun, actions: Sequence[Action]) -> bool:
    """True if the actions only bring up services, which a recovery could not predict while Pacemaker was stopped."""
    supervisor = run.supervisor
    if supervisor.nodes_with(DeviationKind.NODE_LOST):
        return False  # the resources may still run there
    services = run.plan.impact.services
    was_unknown = not services or any(service.effect is ServiceEffect.UNKNOWN for service in services)
    down = {outage.service for outage in supervisor.downtime.ongoing}
    if down and not run.plan.impact.is_simulated:
        was_unknown = True  # the plan could not tell how Pacemaker would recover them
    harmless = (ActionKind.START, ActionKind.PROMOTE)
    return was_unknown and all(action.kind in harmless or action.resource in down for action in actions)


async def _beyond_recovery(run: RolloutRun, actions: Sequence[Action], outlook: Outlook) -> tuple[Action, ...]:
    """Return those of these actions that do more than recover what has failed during the change."""
    supervisor = run.supervisor
    sample = await supervisor.check_services() if actions else None
    if actions and supervisor.assumed.pacemaker is None:
        sample = outlook.sample  # the recovery began while Pacemaker was stopped, so the supervisor has no sample
    if sample is None:
        return tuple(actions)
    if detached := supervisor.detached_nodes(sample):
        if not sample.state.fences:
            return tuple(actions)  # Pacemaker would start the node's resources a second time
        if not supervisor.downtime.unplanned and not await _has_lost_service(run, detached, sample):
            return tuple(actions)  # Pacemaker would reset a working node although no service needs that
    return unrelated_actions(actions, supervisor.assumed, sample, supervisor.deviations)


async def _has_lost_service(run: RolloutRun, detached: Collection[str], sample: Sample) -> bool:
    """True if a service has stopped on one of these nodes, which no Pacemaker can report because they have left."""
    assumed = run.supervisor.assumed
    for resource in assumed.pacemaker.needed_resources if assumed.pacemaker else ():
        hosts = [assumed.own_name(node) for node in resource.serving]
        if len(hosts) != 1 or hosts[0] not in detached:
            continue
        settings = check_settings(resource, sample.cib.config)
        with suppress(CorotuiError):
            if await check_outside(run.shells.shell(hosts[0]), resource.name, settings) == STOPPED:
                return True
    return False


def describe_hold(outlook: Outlook | None, unplanned: tuple[Action, ...]) -> Hold:
    """Return why maintenance mode cannot end, given the last outlook. Pure."""
    if outlook is None:
        next_step = f"Check the resources with `crm_mon -1`. Then run `{MAINTENANCE_OFF}` and `corotui recover`."
        return Hold("`crm_simulate` could not predict what ending it would do", next_step)
    if outlook.is_busy or not unplanned:
        nodes = format_list(outlook.simulation.probed) or "all nodes"
        return Hold(f"the resources have not been probed on {nodes} yet", "Run `corotui recover` to wait again.")
    reason = f"ending it would {describe_actions(unplanned)}, which the plan did not announce"
    repair = "Find the cause with `crm_mon -1 -A -r` and fix it"
    if missing := outlook.missing:
        names = [f"{attribute.name} on {attribute.node}" for attribute in missing]
        reason += f". These node attributes have not returned since the restart: {format_list(names, most=8)}"
        commands = [
            f"`{command('crm_attribute', '-l', 'reboot', '-N', lost.node, '-n', lost.name, '-v', lost.value)}`"
            for lost in missing[:_MAX_COMMANDS]
        ]
        repair = f"If their previous values are still correct, restore them with {format_list(commands)}"
    next_step = (
        f"{repair}. Then run `corotui recover`, which shows what Pacemaker will do and ends maintenance mode. To "
        "accept these actions instead, run `corotui recover --allow-pacemaker`."
    )
    return Hold(reason, next_step, unplanned)


async def _poll_until(run: RolloutRun, what: str, is_done: Callable[[Pacemaker], bool]) -> Pacemaker | None:
    """Poll Pacemaker until `is_done` or a timeout. Return the last state, or None if no node responded."""
    return await run.supervisor.waits.wait(what, _SETTLE_LIMIT, _poll(run, is_done))


async def _poll(run: RolloutRun, is_done: Callable[[Pacemaker], bool]) -> Pacemaker | None:
    last = None
    async for _ in attempts(_SETTLE_LIMIT, _PAUSE):
        for name in pacemaker_nodes(run):
            with suppress(CorotuiError):
                last = await fetch_pacemaker(run.shells.shell(name)) or last
                if last is not None and last.standing is PacemakerStatus.KNOWN:
                    break
        if last is not None and is_done(last):
            break
    return last
