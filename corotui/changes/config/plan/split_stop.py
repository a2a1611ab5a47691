"""Corrects the plan that stops one partition of a split cluster, while another one runs the same services. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.engine.predict.impact import ServiceEffect, ServiceImpact
from corotui.resets.model import Stack
from corotui.stack.pacemaker.status import Pacemaker


def with_remaining_partition(plan: Plan, stack: Stack) -> Plan:
    """Return the plan with the services that continue elsewhere, and the addresses to announce there."""
    change = plan.service_change
    stopped = plan.impact.stopped
    remaining = stack.remaining_partition(stopped)
    if change is None or remaining is None:
        return plan
    services = tuple(_with_takeover(impact, remaining) for impact in plan.impact.services)
    impact = replace(plan.impact, services=services)
    impact = replace(impact, down_services=tuple(outage.service for outage in impact.lasting_outages))
    announces = tuple(_duplicate_addresses(plan, stack, remaining))
    sentences = [f"Announce {name} from {node} again, so that clients turn to that node." for node, name in announces]
    # The simulated state is that of the partition that ends, so nothing can be compared with it.
    return replace(
        plan,
        impact=impact,
        expectation=None,
        service_change=replace(change, announces=announces),
        summary=(*plan.summary, *sentences),
    )


def _with_takeover(impact: ServiceImpact, remaining: Pacemaker) -> ServiceImpact:
    online = remaining.online_names
    for service in remaining.services:
        hosts = tuple(node for node in service.main.serving if node in online)
        if service.name != impact.service or not service.is_working or not hosts:
            continue
        if impact.effect is ServiceEffect.STAYS_DOWN:
            return replace(impact, effect=ServiceEffect.SWITCHES_OVER, nodes=hosts, until=(), lacks_primary=False)
        if impact.effect is ServiceEffect.ALREADY_DOWN:
            return replace(impact, effect=ServiceEffect.KEEPS_RUNNING)
    return impact


def _duplicate_addresses(plan: Plan, stack: Stack, remaining: Pacemaker) -> Iterator[tuple[str, str]]:
    """Yield each remaining node with an address that a stopped node has too. Clients may know only that node's MAC."""
    ending: set[str] = set()
    for name in plan.impact.stopped:
        node = stack.of(name)
        if node.status is not None:
            ending.update(item.name for item in node.status.resources if node.pacemaker_name in item.nodes)
    cib = stack.cib
    for resource in remaining.service_resources:
        if cib is None or resource.name not in ending or resource.is_clone:
            continue
        config = cib.config(resource.name)
        if config.program != "IPaddr2" or ":" in config.parameters.get("ip", ""):  # the agent refreshes only ARP
            continue
        for name, node in stack.nodes.items():
            if name not in plan.impact.stopped and node.pacemaker_name in resource.working:
                yield name, resource.name
