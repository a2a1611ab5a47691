"""What a simulated change of the primary depends on, beyond what Pacemaker's scheduler knows. Pure."""

from collections.abc import Iterable, Iterator, Sequence

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.overrides import SHUTDOWN_BLOCKED
from corotui.engine.approve.refusal import Refusal
from corotui.resets.consequences import StackRisk
from corotui.stack.pacemaker.addresses import ADDRESS_STAYS, broken_ties, describe_staying
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.simulation import Simulation

NEEDS_REPAIR = "needs-repair"
NEEDS_REGISTRATION = "needs-registration"
"""The code of the risk that a former primary stays out of the replication."""


def _takeovers(simulations: Sequence[Simulation]) -> dict[str, list[Resource]]:
    """Return the successive states of each resource whose primary changes. Each state has a new primary."""
    states = {resource.name: [resource] for resource in simulations[0].before.needed_resources if resource.promoted}
    for simulation in simulations:
        for resource in simulation.after.needed_resources:
            earlier = states.get(resource.name)
            if earlier and not set(resource.promoted) <= set(earlier[-1].promoted):
                earlier.append(resource)
    return {name: history for name, history in states.items() if len(history) > 1}


def has_election(simulations: Sequence[Simulation]) -> bool:
    """True if an agent, and not the scheduler, chooses a new primary."""
    return any(traits_of(history[0].agent).election for history in _takeovers(simulations).values())


def agent_warnings(simulations: Sequence[Simulation]) -> Iterator[str]:
    """Yield a warning for each takeover by an agent that corotui does not know."""
    for name, history in _takeovers(simulations).items():
        agent = history[0].agent
        if not traits_of(agent).is_known:
            yield (
                f"The takeover of {name} depends on its agent, {agent}. The plan assumes that the agent keeps its "
                "promotion scores, and that the former primary can rejoin as a standby."
            )


def takeover_risks(cib: Cib, simulations: Sequence[Simulation]) -> Iterator[StackRisk]:
    """Yield a risk for each takeover that leaves an address behind or ends the replication.

    The latter is an error if the plan needs a second takeover.
    """
    yield from _address_risks(cib, simulations)
    for name, history in _takeovers(simulations).items():
        traits = traits_of(history[0].agent)
        former = format_list(history[0].promoted)
        if traits.lock_file:
            yield _repair_risk(history, traits.lock_file)
        yield from _early_address_risks(cib, history[0])
        if not traits.needs_registration(cib.config(name).parameters):
            continue
        message = (
            f"After the takeover, {name} will have no replication until you register {former} as the secondary, "
            f"because {traits.registration} is not true."
        )
        if len(history) == 2:
            yield StackRisk(NEEDS_REGISTRATION, Severity.WARNING, message, "Register it, then clean up the resource.")
        else:
            message += " The second takeover of this plan is therefore impossible."
            advice = "Change one node at a time, and register the former primary in between."
            yield StackRisk(NEEDS_REGISTRATION, Severity.ERROR, message, advice)


def _address_risks(cib: Cib, simulations: Sequence[Simulation]) -> Iterator[StackRisk]:
    """Yield a risk for each address that a takeover leaves behind."""
    known = {tie.name for tie in broken_ties(simulations[0].before, cib)}
    for simulation in simulations:
        for tie in broken_ties(simulation.after, cib):
            if tie.name not in known:
                known.add(tie.name)
                what = describe_staying(tie, simulation.after, cib)
                yield StackRisk(ADDRESS_STAYS, Severity.ERROR, what, tie.advice(cib))


def locked_out(simulations: Sequence[Simulation]) -> frozenset[tuple[str, str]]:
    """Return the resource and node of each former primary that will fail until it is repaired."""
    first = [history[0] for history in _takeovers(simulations).values() if traits_of(history[0].agent).lock_file]
    return frozenset((resource.name, node) for resource in first for node in resource.promoted)


def _early_address_risks(cib: Cib, resource: Resource) -> Iterator[StackRisk]:
    """The standbys of pgsql connect to master_ip. Without it, the primary's shutdown waits for them in vain."""
    address = cib.config(resource.name).parameters.get("master_ip")
    orders = [order for order in cib.orders if order.first in resource.parents]
    if not address or any((order.first_action, order.then_action) == ("demote", "stop") for order in orders):
        return
    for name, config in cib.resources.items():
        if config.has_address(address):
            message = (
                f"{name} will stop before {resource.name} is demoted, which cuts the replication. The demotion then "
                "lasts until wal_sender_timeout (60 s by default), and an asynchronous standby misses the last writes."
            )
            advice = f'Add the order constraint "demote {resource.name}, then stop {name}", optional and asymmetrical.'
            yield StackRisk("replication-address-stops", Severity.WARNING, message, advice)


def _repair_risk(history: Sequence[Resource], lock_file: str) -> StackRisk:
    first = history[0]
    message = f"After the takeover, {first.name} cannot start on {format_list(first.promoted)} until you repair it."
    if len(first.working) <= 2:
        message += " There will be no standby until then."
    advice = f"Copy the new primary's data to that node, remove {lock_file}, and run `corotui cleanup`."
    if any(later.promoted == first.promoted for later in history[1:]):
        return StackRisk(NEEDS_REPAIR, Severity.ERROR, f"{message} The plan needs it as the primary again.", advice)
    return StackRisk(NEEDS_REPAIR, Severity.WARNING, message, advice)


def refuse_scale_out(resources: Iterable[Resource]) -> Iterator[Refusal]:
    """Refuse to move or reboot instances whose takeover only the agent can predict."""
    for resource in resources:
        if resource.is_scale_out:
            what = f"{resource.name} is SAP HANA with more than two instances. corotui cannot predict its takeover."
            next_step = "Follow SAPHanaSR_maintenance_examples(7), or your vendor's guide for HANA scale-out."
            yield Refusal("hana-scale-out", what, next_step=next_step)


def final_demotions(simulation: Simulation) -> tuple[tuple[str, str], ...]:
    """Return the resource and node of each demotion after which the resource has no primary."""
    promoted = {resource.name for resource in simulation.after.service_resources if resource.promoted}
    demotions = [action for action in simulation.actions if action.kind is ActionKind.DEMOTE]
    return tuple((action.resource, action.node) for action in demotions if action.resource not in promoted)


def late_block_risk(node: str, resources: Sequence[str], demoted: Sequence[str]) -> StackRisk:
    """Return the risk for a shutdown that is blocked if Pacemaker calculates a new transition after a demotion."""
    names = format_list(resources, most=6)
    primaries = format_list(demoted, most=6)
    return StackRisk(
        SHUTDOWN_BLOCKED,
        Severity.WARNING,
        f"Pacemaker may be unable to shut down on {node}. If anything changes while it demotes {primaries}, it cannot "
        f"stop {names} until a node is promoted again.",
        f'To prevent this, set kind=Optional on the order constraint "demote {primaries}, then stop {names}".',
    )
