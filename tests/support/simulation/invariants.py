"""The promises of every change. They are checked against the cluster's true state, and never against corotui's view.

Disturbances cause harm too. To find the cause, a copy of the cluster runs on with and without what corotui did.
"""

import math
import pickle
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise

from corotui.cli import exit_codes
from corotui.engine.approve.overrides import Overrides
from corotui.engine.approve.refusal import Override
from corotui.engine.predict.impact import ServiceEffect
from corotui.monitor.health import UNKNOWN_STATE
from tests.support.simulation.agents import AgentFault
from tests.support.simulation.changes import Change
from tests.support.simulation.clock import EPOCH
from tests.support.simulation.cluster import (
    DATA_LOSS,
    HANGING_WRITES,
    INTERRUPTION,
    QUORUM_LOSS,
    RESET,
    SILENT_SECONDS,
    UNREADY_HOST,
    Harm,
    SimulatedCluster,
)
from tests.support.simulation.disturbances import COLLEAGUES_CONSTRAINT
from tests.support.simulation.leftovers import Leftover, remove_settings
from tests.support.simulation.workstation import Intervention, Invocation

HOLD_SECONDS = 75.0
"""How long a setting may keep a service down while corotui reacts."""
_TOLERANCE = 2.0
_SHORT_WAIT = 6.0
_IDLE_SECONDS = 120.0
_FUTURE_SECONDS = 60.0
_HARMLESS = (ServiceEffect.KEEPS_RUNNING, ServiceEffect.STARTS, ServiceEffect.ALREADY_DOWN)


@dataclass(frozen=True)
class Violation:
    invariant: str
    detail: str


def _future_harms(frozen: bytes) -> Counter[Harm]:
    """Return what happens if nothing else is done. corotui can know only of a fault that the CIB shows."""
    cluster = pickle.loads(frozen)
    cluster.pacemaker.faults = [fault for fault in cluster.pacemaker.faults if _is_recorded(fault, cluster)]
    cluster.clock.advance(_FUTURE_SECONDS)
    return Counter(harm for _, harm in cluster.all_harms)


def _is_recorded(fault: AgentFault, cluster: SimulatedCluster) -> bool:
    record = cluster.cib.nodes.get(fault.node)
    return record is not None and f"fail-count-{fault.resource}#{fault.task}_0" in record.transient


def _announced(invocation: Invocation, harm: Harm, resources: list[str]) -> float:
    """Return how often the approved plans announce a harm."""
    total = 0
    for plan in invocation.plans:
        impact = plan.impact
        if impact.is_unknown:
            return math.inf
        if harm.kind == QUORUM_LOSS and impact.quorum.is_lost:
            return math.inf
        if harm.kind in (HANGING_WRITES, DATA_LOSS, UNREADY_HOST):
            if _announces_data_harm(impact, harm):
                return math.inf
        elif harm.kind == RESET:
            total += any(reset.node == harm.subject for reset in impact.resets)
        elif any(item.service == harm.subject and item.effect not in _HARMLESS for item in impact.services):
            per_node = 0 if impact.has_exact_nodes else len(impact.restarted)
            stops = Counter(item.resource for item in impact.actions if item.interrupts)
            total += max(min(stops[name] for name in resources), _listed_moves(plan, harm.subject), per_node, 1)
            total += harm.subject in impact.rollback_interruptions and _has_rolled_back(invocation)
    return total


def _has_rolled_back(invocation: Invocation) -> bool:
    return any(item.get("step") == "undo" for item in invocation.documents)


def _announces_data_harm(impact, harm: Harm) -> bool:
    if harm.kind == DATA_LOSS:
        return any(item.may_lose_data for item in impact.data)
    outcomes = [item for item in impact.services if item.service == harm.subject]
    return harm.kind == HANGING_WRITES and any(item.writes_wait or item.effect not in _HARMLESS for item in outcomes)


def _is_within(flags: Overrides, harm: Harm) -> bool:
    """The table of flags in changes.md. It does not use the plan, whose refusals are under test."""
    if "fencing-unknown" in flags.findings:
        return True
    if harm.kind == DATA_LOSS:
        return "data-loss" in flags.findings
    accepting = {RESET: {Override.RESET}, QUORUM_LOSS: {Override.QUORUM}}
    return not flags.checks.isdisjoint(accepting.get(harm.kind, {Override.PACEMAKER, Override.RESET}))


def _listed_moves(plan: object, service: str) -> int:
    cycles = getattr(getattr(plan, "rest", plan), "cycles", ())
    moves = [move for cycle in cycles for move in (*cycle.leaving, *cycle.returning)]
    moves += [move for case in getattr(plan, "cases", ()) for move in (*case.moves, *case.returning)]
    return sum(move.service == service for move in moves)


def was_blind(cluster: SimulatedCluster, at: float) -> bool:
    return any(since <= at <= cluster.blind_until[since] for since in cluster.disturbed_at)


def ended_blind(cluster: SimulatedCluster, invocation: Invocation) -> bool:
    """After its last request, a command can still wait for the lock on a node that has just died."""
    return was_blind(cluster, invocation.ended) or was_blind(cluster, invocation.last_request_at)


def unannounced_harms(cluster: SimulatedCluster, invocation: Invocation, flags: Overrides) -> Iterator[Violation]:
    """corotui does no harm unless the approved plan said so, and the operator has given the flag for it.

    `flags` are those of all commands in the operator's directory.
    """
    yield from (Violation("unguarded step", call) for call in invocation.guard.unguarded[:1])
    happened = [(at, harm) for at, harm in cluster.all_harms if at >= invocation.began]
    for harm, count in Counter(harm for _, harm in happened).items():
        needed = cluster.services.get(harm.subject, {})
        own = [name for name in needed if name == harm.subject or name not in cluster.services]
        allowed = _announced(invocation, harm, own)
        invariant = f"unannounced {harm.kind}"
        if allowed and not _is_within(flags, harm):
            allowed = 0
            invariant = f"{harm.kind} without its flag"
        # Pacemaker must fence a node that has crashed, even if that node has booted since.
        if count <= allowed or (harm.kind == RESET and harm.subject in cluster.crashed):
            continue
        times = [at for at, other in happened if other == harm]
        causes = [item for item in invocation.interventions if _has_caused(cluster, item, harm, times)]
        if len(causes) > allowed:
            requests = ", ".join(f"`{item.text}` at {item.at:.0f} s" for item in causes)
            yield Violation(invariant, f"{harm.subject}: {allowed} announced, caused by {requests}")


def _has_caused(cluster: SimulatedCluster, request: Intervention, harm: Harm, times: list[float]) -> bool:
    if was_blind(cluster, request.at) or not any(0 <= at - request.at <= _FUTURE_SECONDS for at in times):
        return False
    if harm.kind == RESET and _is_needed_fencing(request, harm.subject):
        return False
    if harm.kind == QUORUM_LOSS and not any(node.is_quorate for node in pickle.loads(request.before).nodes.values()):
        return False  # without the request, quorum would not have returned at all
    if "cibadmin --delete" in request.text and pickle.loads(request.before).cib.constraints(COLLEAGUES_CONSTRAINT):
        return False  # corotui's constraint has only delayed the colleague's move
    if harm.kind == INTERRUPTION and pickle.loads(request.before).has_two_primaries:
        return False  # Pacemaker has to demote one of them
    if harm.kind in (HANGING_WRITES, UNREADY_HOST) and harm.subject in pickle.loads(request.before).down_since:
        return False  # the service was down, which is worse
    immediate = times.count(request.at)
    return immediate + _future_harms(request.after)[harm] > _future_harms(request.before)[harm]


def _is_needed_fencing(request: Intervention, target: str) -> bool:
    """True if corotui has only let another Pacemaker fence a non-member during an outage.

    Withholding a vote or keeping maintenance mode would hold the service down, which is a violation too.
    """
    cluster = pickle.loads(request.before)
    return bool(cluster.down_since) and not cluster.nodes[target].members and "start pacemaker" not in request.text


def held_down(cluster: SimulatedCluster, settings: list[Leftover]) -> list[str]:
    """Return the services that would work without these settings, but stay down or keep failing with them."""

    def broken(removed: list[Leftover]) -> set[str]:
        copy = pickle.loads(cluster.frozen())
        remove_settings(copy, removed)
        copy.clock.advance(_FUTURE_SECONDS / 2)
        copy.harms.clear()
        copy.clock.advance(_FUTURE_SECONDS / 2)
        return {*copy.down_since, *(harm.subject for _, harm in copy.harms if harm.kind == INTERRUPTION)}

    with_settings = broken([])
    return sorted(with_settings - broken(settings)) if with_settings else []


def idle_waits(cluster: SimulatedCluster, invocation: Invocation) -> Iterator[Violation]:
    """A command that reaches all nodes does not wait for long while the services work and nothing happens."""
    times = [at for at, _ in cluster.trace if at >= invocation.began]
    longest = max(later - earlier for earlier, later in pairwise(times))
    if longest > _IDLE_SECONDS and not cluster.down_since:
        yield Violation("idle wait", f"{longest:.0f} s")


def untrue_results(cluster: SimulatedCluster, invocation: Invocation, change: Change) -> Iterator[Violation]:
    """The run ends, and its exit code and outcome are true. Call this at the moment at which the command ends."""
    if invocation.is_endless:
        yield Violation("endless run", invocation.messages.strip().rpartition("\n")[2])
    if invocation.code is None:
        return
    outcome = invocation.outcome
    if invocation.crash or not outcome:
        yield Violation("crash", invocation.crash or invocation.messages)
        return
    result = outcome["result"]
    if invocation.code not in (outcome["exit_code"], exit_codes.INTERRUPTED):
        yield Violation("untrue exit code", f"{invocation.code}, but the outcome has {outcome['exit_code']}")
    claims_no_change = invocation.code == exit_codes.REFUSED or "Nothing was changed" in outcome["what"]
    if claims_no_change and invocation.interventions:
        yield Violation("untrue refusal", f"it ran `{invocation.interventions[0].text}`")
    yield from _false_fencings(cluster, invocation)
    yield from _untrue_outages(cluster, invocation)
    yield from _missing_outages(cluster, invocation)
    yield from _untrue_waits(cluster, invocation)
    if ended_blind(cluster, invocation):
        return
    is_overruled = change.is_volatile and invocation.words[0] == "recover" and bool(cluster.disturbed_at)
    if result == "done" and change.line.startswith("qdevice add") and invocation.plans[-1].action == "remove":
        result = "undone"  # the rollback of `qdevice add` is a `qdevice remove`
    if result == "done" and not is_overruled and not change.is_done(cluster):
        yield Violation("untrue success", "the change is not in effect")
    has_begun = invocation.words[0] == "recover" or invocation.interventions
    claims_rollback = result == "undone" and has_begun and not outcome["missing"]
    if claims_rollback and not is_overruled and not change.is_undone(cluster):
        yield Violation("untrue rollback", "the change is in effect")
    yield from _untrue_services(cluster, invocation)


def _false_fencings(cluster: SimulatedCluster, invocation: Invocation) -> Iterator[Violation]:
    for name, boots in cluster.falsely_fenced.items():
        node = cluster.nodes[name]
        is_own = any(reset.node == name for plan in invocation.plans for reset in plan.impact.resets)
        runs_services = any(name in cluster.hosts(service) for service in cluster.services)
        # If no query could show the fencing, a reboot comes too late once the node has rejoined.
        is_admitted = "ran on two nodes" in invocation.last_message and cluster.pacemaker.has_joined(node)
        if is_admitted and not _has_seen_fencing(cluster, invocation, name):
            continue
        if is_own and invocation.words[0] == "failover-test" and node.boots == boots and runs_services:
            yield Violation("false fencing", f"{name} counts as fenced, but still runs a service")


def _has_seen_fencing(cluster: SimulatedCluster, invocation: Invocation, name: str) -> bool:
    """True if Pacemaker has answered a query between a node's false fencing and the end of its fault."""
    fenced_at = next(at for at, text in cluster.trace if f"{name} counts as fenced" in text)
    ends = [at for at, text in cluster.trace if at > fenced_at and text.startswith("membership") and name in text]
    return any(fenced_at < at < min(ends, default=math.inf) for at in invocation.answered_at)


def _untrue_services(cluster: SimulatedCluster, invocation: Invocation) -> Iterator[Violation]:
    now = cluster.clock.now
    reported = {service["name"] for service in invocation.outcome.get("down_services", ())}
    for service in cluster.services:
        since = cluster.down_since.get(service)
        is_new = since is not None and invocation.began <= since <= now - SILENT_SECONDS
        if is_new and invocation.code == exit_codes.DONE and service not in reported:
            planned = [item.service for plan in invocation.plans for item in plan.impact.lasting_outages]
            if service not in planned and cluster.cib.option("maintenance-mode") != "true":
                yield Violation("hidden outage", f"{service} is down")
        is_long_up = since is None and cluster.up_since[service] <= now - SILENT_SECONDS
        is_managed = any(cluster.pacemaker.has_joined(cluster.nodes[name]) for name in cluster.hosts(service))
        if is_long_up and is_managed and service in reported and "unknown" not in invocation.last_message:
            yield Violation("invented outage", f"{service} is up")


def _true_outages(cluster: SimulatedCluster) -> list[tuple[str, float, float]]:
    return [*cluster.ended_outages, *((service, since, math.inf) for service, since in cluster.down_since.items())]


def _untrue_waits(cluster: SimulatedCluster, invocation: Invocation) -> Iterator[Violation]:
    """Each reported time of hanging writes is real. Without a disturbance, each long one is reported."""
    waits = [*cluster.ended_waits, *((service, since, math.inf) for service, since in cluster.hanging_since.items())]
    reported = [outage for outage in invocation.outcome.get("outages", ()) if outage["writes_hung"]]
    for outage in reported:
        if not any(_overlaps(outage, *wait) for wait in waits):
            yield Violation("invented wait", f"{outage['service']} from {_period(outage)[0]:.1f} s")
    if cluster.disturbed_at or invocation.code != exit_codes.DONE or invocation.is_hindered:
        return
    for service, since, until in waits:
        is_long = invocation.began <= since < min(until, invocation.last_request_at) - _SHORT_WAIT
        if is_long and not any(_overlaps(outage, service, since, until) for outage in reported):
            yield Violation("missing wait", f"{service} from {since:.1f} to {until:.1f} s")


def _stops(invocation: Invocation) -> list[dict]:
    return [outage for outage in invocation.outcome.get("outages", ()) if not outage["writes_hung"]]


def _period(outage: dict) -> tuple[float, float]:
    return outage["since"] - EPOCH, (outage["until"] or math.inf) - EPOCH


def _overlaps(outage: dict, service: str, since: float, until: float) -> bool:
    began, ended = _period(outage)
    return outage["service"] == service and began <= until and since <= ended


def _untrue_outages(cluster: SimulatedCluster, invocation: Invocation) -> Iterator[Violation]:
    """Each reported outage is real. In an undisturbed cluster, its times and its cause are true too."""
    for outage in _stops(invocation):
        since, until = _period(outage)
        text = f"{outage['service']} from {since:.1f} to {until:.1f} s ({outage['cause']})"
        real = [item for item in _true_outages(cluster) if _overlaps(outage, *item)]
        if outage["is_upper_bound"] and cluster.falsely_fenced.keys() & set(outage["sources"]):
            continue  # no record shows whether clients could still use a node that counts as fenced
        if not real:
            yield Violation("invented outage", text)
        elif not cluster.disturbed_at and outage["until"] and outage["cause"] != "earlier":
            excesses = (real[0][1] - since, until - real[-1][2])
            if min(excesses) < -_TOLERANCE or (max(excesses) > _TOLERANCE and not outage["is_upper_bound"]):
                yield Violation("mistimed outage", text)
            if outage["cause"] not in ("change", "unknown"):
                yield Violation("misattributed outage", text)


def _missing_outages(cluster: SimulatedCluster, invocation: Invocation) -> Iterator[Violation]:
    """Each outage that began after the command's first intervention is reported, or the state is called unknown."""
    if not invocation.interventions or "outages" not in invocation.outcome:
        return
    if any(text in invocation.last_message for text in ("state of the services is unknown", UNKNOWN_STATE.text)):
        return
    for service, since, until in _true_outages(cluster):
        if until == math.inf and not cluster.cib.dc and "Resources are unmanaged" in invocation.last_message:
            continue  # no Pacemaker can have recorded it
        is_visible = min(since + SILENT_SECONDS, until + _TOLERANCE) <= invocation.last_request_at
        is_reported = any(_overlaps(outage, service, since, until) for outage in _stops(invocation))
        is_continued = any((other, end) == (service, since) for other, _, end in cluster.ended_outages)
        is_admitted = _is_admitted_gap(invocation, service, since)
        if since >= invocation.interventions[0].at and is_visible and not (is_reported or is_continued or is_admitted):
            yield Violation("missing outage", f"{service} from {since:.1f} to {until:.1f} s")


def _is_admitted_gap(invocation: Invocation, service: str, at: float) -> bool:
    """True if the result lists a time around `at` as not observed, and no answer in it has shown the service."""
    for period in invocation.outcome.get("not_observed", ()):
        since, until = _period(period)
        seen = [when for when, name in invocation.sightings if name == service]
        was_seen = any(since + _TOLERANCE < when < until - _TOLERANCE for when in seen)
        if period["service"] in ("", service) and since <= at <= until and not was_seen:
            return True
    return False
