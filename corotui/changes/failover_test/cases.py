"""Chooses the cases of a failover test, and predicts each one from the review. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import ceil

from corotui.changes.failover_test.inputs import FailoverInputs, FailureKey
from corotui.changes.failover_test.model import (
    BlockedPorts,
    CaseChoice,
    CasePlan,
    FailoverCase,
    FailoverRequest,
    SkippedCase,
)
from corotui.diagnosis.review.fencing import detection_seconds
from corotui.diagnosis.review.model import Caveat, Component, FailureOutcome, Fate, PredictedFencing
from corotui.diagnosis.review.outcomes import first_fenced
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.cycle.moves import rank_node
from corotui.monitor.quorum import predict_quorum, running_rules
from corotui.stack.pacemaker.placement import hosts_of, leading_resource
from corotui.stack.pacemaker.status import Pacemaker

_STANDBY_LIFETIME = 120
_HARMLESS_LIFETIME = 90
"""Seconds, besides two detection times. A quorum device is given up after about two heartbeats of 8 s."""
_FENCING_MARGIN = 45
"""Seconds by which a fault outlasts the fencing timeout, so that the partition does not heal during the fencing."""


def choose_cases(request: FailoverRequest, inputs: FailoverInputs) -> tuple[list[CaseChoice], list[SkippedCase]]:
    """Return the failures to cause in their order, and the selected cases that do not apply to the cluster."""
    choices: list[CaseChoice] = []
    skipped = []
    for case in FailoverCase:
        if request.cases and case not in request.cases:
            continue
        if reason := _why_not_applicable(case, inputs):
            skipped.append(SkippedCase(case, reason))
        else:
            choices += _choices(case, request.nodes, inputs)
    return choices, skipped


def _why_not_applicable(case: FailoverCase, inputs: FailoverInputs) -> str:
    evidence = inputs.evidence
    if len(inputs.expected.nodes) < 2:
        return "the cluster has only one node"
    if case is FailoverCase.QUORUM_DEVICE:
        return "" if inputs.expected.device_votes else "the cluster has no quorum device"
    if case is FailoverCase.LINK:
        if len(inputs.ports) < 2:
            return "the cluster has only one link, whose loss the case isolate covers"
        has_shared_port = len(set(inputs.ports.values())) < len(inputs.ports)
        return "the links use the same port, so corotui cannot block only one of them" if has_shared_port else ""
    if inputs.expected.is_proxmox:
        return "corotui does not test Proxmox HA"
    if inputs.sample is None:
        return "Pacemaker does not manage the cluster"
    if case is FailoverCase.SWITCHOVER:
        rank = rank_node(evidence.pacemaker_name(busiest_node(inputs)), inputs.sample.state)
        return "" if rank.primaries or rank.services else "no service runs on a single node"
    if any(device.unfences for device in inputs.sample.cib.config.devices):
        return "a fence device only cuts off storage, so no new boot ID would prove the fencing"
    return ""


def _choices(case: FailoverCase, nodes: Sequence[str], inputs: FailoverInputs) -> Iterator[CaseChoice]:
    if case is FailoverCase.FENCE:
        nodes = by_load(nodes or inputs.pacemaker_nodes, inputs)
    for node in nodes or ("",):
        if case is FailoverCase.LINK:
            yield from (CaseChoice(case, node, link) for link in inputs.ports)
        else:
            yield CaseChoice(case, node)


def next_choice(remaining: Sequence[CaseChoice], inputs: FailoverInputs) -> CaseChoice:
    """Return the case to run now. Earlier cases move services, so the order of the fencings is decided again."""
    if remaining[0].case is not FailoverCase.FENCE:
        return remaining[0]
    nodes = [choice.node for choice in remaining if choice.case is FailoverCase.FENCE]
    return CaseChoice(FailoverCase.FENCE, by_load(nodes, inputs)[0])


def by_load(nodes: Sequence[str], inputs: FailoverInputs) -> list[str]:
    """Return the nodes with the fewest services first, and those with a primary last."""
    if inputs.sample is None:
        return list(nodes)
    state = inputs.sample.state
    return sorted(nodes, key=lambda node: rank_node(inputs.evidence.pacemaker_name(node), state))


def busiest_node(inputs: FailoverInputs) -> str:
    return by_load(inputs.pacemaker_nodes, inputs)[-1]


def stays_active_alone(node: str, inputs: FailoverInputs) -> bool:
    """True if the node would still run services and fence its peers after it has lost all connections."""
    evidence = inputs.evidence
    if evidence.cib is not None and evidence.cib.no_quorum_policy == "ignore":
        return True
    rules = running_rules(evidence.views, len(evidence.settings.node_ids))
    return predict_quorum(rules, (node,), reaches_device=False).is_quorate


def race_loser(inputs: FailoverInputs) -> str:
    """Return the node that is fenced first if two nodes fence each other, or "" if no delay decides that."""
    nodes = inputs.expected.nodes
    if len(nodes) != 2:
        return ""
    return first_fenced([fencing for node in nodes if (fencing := _fencing_of(node, inputs)) is not None])


def _fencing_of(node: str, inputs: FailoverInputs) -> PredictedFencing | None:
    outcome = inputs.outcomes.get((Component.NODE, node))
    return next((fencing for fencing in outcome.fencing if fencing.node == node), None) if outcome else None


def target_of(choice: CaseChoice, inputs: FailoverInputs) -> str:
    """Return the node that loses its services in a case, or "" if the case is harmless."""
    if choice.case.is_harmless:
        return ""
    if choice.node:
        return choice.node
    node = busiest_node(inputs)
    if choice.case is FailoverCase.ISOLATE and stays_active_alone(node, inputs):
        return race_loser(inputs) or node
    return node


def failure_key(case: CasePlan, inputs: FailoverInputs) -> FailureKey | None:
    """Return the row of the review that a case tests, or None for a switchover."""
    if case.case.resets_node:
        return Component.NODE, case.target
    if case.case is FailoverCase.LINK:
        return Component.LINK, str(case.choice.link)
    if case.case is FailoverCase.QUORUM_DEVICE:
        return next((key for key in inputs.outcomes if key[0] is Component.DEVICE), (Component.DEVICE, ""))
    return None


def predict_case(choice: CaseChoice, inputs: FailoverInputs, standby: NodeCycle | None) -> CasePlan:
    """Return the plan of one case. `standby` has the simulated standby of its target, if it has a target."""
    detection = detection_seconds(inputs.evidence)
    all_ports = tuple(dict.fromkeys(inputs.ports.values()))
    device = (inputs.device_port,) if inputs.expected.device_votes else ()
    if standby is None:
        ports = BlockedPorts(device=device) if choice.link is None else BlockedPorts((inputs.ports[choice.link],))
        nodes = (choice.node,) if choice.node else inputs.expected.nodes
        return CasePlan(choice, nodes, ports=ports, lifetime=_HARMLESS_LIFETIME + 2 * detection, detection=detection)
    plan = CasePlan(choice, (standby.node,), standby.pacemaker_name, detection=detection, returning=standby.returning)
    outcome = inputs.outcomes.get((Component.NODE, standby.node))
    if outcome is not None:
        plan = replace(plan, has_exact_nodes=all(item.caveat is not Caveat.ELECTION for item in outcome.services))
        plan = replace(plan, waiting_writes=outcome.waiting_writes)
    if choice.case is FailoverCase.SWITCHOVER:
        return replace(plan, moves=standby.leaving, lifetime=_STANDBY_LIFETIME)
    fencing = _fencing_of(standby.node, inputs)
    if outcome is None or fencing is None or inputs.sample is None:
        return plan
    cib = inputs.sample.cib.config
    own_timeouts = [cib.device_timeout(device) for device in cib.devices if device.name in fencing.devices]
    timeout = ceil(max([cib.fencing_timeout, *own_timeouts]))
    lifetime = fencing.latest + timeout * max(1, len(fencing.devices)) + _FENCING_MARGIN
    if choice.case is FailoverCase.FENCE:
        # Only the recovery needs the detection: Pacemaker learns the result once corosync has dropped the node.
        fencing = replace(
            fencing, earliest=max(0, fencing.earliest - detection), latest=max(0, fencing.latest - detection)
        )
    return replace(
        plan,
        ports=BlockedPorts(all_ports, device) if choice.case is FailoverCase.ISOLATE else BlockedPorts(),
        lifetime=lifetime,
        fencing_timeout=timeout,
        fencing_action=cib.fencing_action,
        fencing=fencing,
        moves=tuple(_moves(outcome, inputs.sample.state)),
        recovery=outcome.recovery_seconds,
    )


def _moves(outcome: FailureOutcome, state: Pacemaker) -> Iterator[ServiceMove]:
    """Yield one move for each service that the failure interrupts."""
    containers = state.container_hosts
    for service in state.services:
        affected = [item for item in outcome.services if item.part_of == service.name]
        leading = leading_resource(service)
        sources = hosts_of(service, state)
        if not affected or (leading.is_clone and not leading.needs_promotion and len(sources) > 1):
            continue
        own = next((item for item in affected if item.service == leading.name), None)
        targets = sources if own is None else tuple(filter(None, [containers.get(own.node) or own.node]))
        yield ServiceMove(service.name, sources, targets, own is not None and own.fate is Fate.PROMOTED)
