"""The reasons not to run a failover test, and the warnings of its plan. Pure."""

from collections.abc import Iterator, Sequence

from corotui.changes.failover_test.cases import failure_key, race_loser, stays_active_alone
from corotui.changes.failover_test.inputs import FailoverInputs
from corotui.changes.failover_test.model import CasePlan, FailoverCase, FailoverPlan, SkippedCase
from corotui.cluster.commands import ServiceManager
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.diagnosis.review.model import FailureOutcome, Fate, FencingMethod
from corotui.diagnosis.review.text import describe_fate
from corotui.engine.approve.approval import refusals_of
from corotui.engine.approve.overrides import Overrides
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.access import refuse_access_paths
from corotui.engine.predict.impact import ServiceEffect
from corotui.monitor.health import DEGRADED, UNKNOWN_STATE, describe_problems, pacemaker_problems, ring_problems

PREDICTED_TO_FAIL = "predicted-to-fail"
NOT_APPLICABLE = "not-applicable"
_SELECT = "Select other cases or nodes (--case, --node)."
_FENCING_PROBLEMS = {
    FencingMethod.NO_DEVICE: "no working fence device covers the node",
    FencingMethod.DISABLED: "fencing is disabled",
    FencingMethod.POSTPONED: "Pacemaker manages no resource, and so fences no node",
    FencingMethod.NOT_USED: "Pacemaker has no resources on the node, and so would not fence it",
    FencingMethod.UNKNOWN: "the fencing configuration could not be read",
}


def refuse_cluster(inputs: FailoverInputs) -> Iterator[Refusal]:
    """Refuse a cluster that is not healthy. No flag overrides this, because a test needs all of its redundancy."""
    problems = ring_problems(inputs.evidence.ring, inputs.expected)
    if inputs.sample is not None:
        problems += pacemaker_problems(inputs.sample.state)
    elif inputs.pacemaker_nodes or inputs.evidence.has_unread_resources:
        problems.append(UNKNOWN_STATE)
    if problems:
        what = f"The cluster is not healthy: {describe_problems(problems)}."
        yield Refusal(DEGRADED, what, next_step="Run `corotui doctor` to find the reason.")
    for name, facts in inputs.evidence.facts.items():
        if facts.service_manager is not ServiceManager.SYSTEMD:
            yield Refusal("no-systemd", "A failover test needs systemd, whose timers end the faults.", name)
    yield from _refuse_moving_addresses(inputs)


def _refuse_moving_addresses(inputs: FailoverInputs) -> Iterator[Refusal]:
    resources = inputs.sample.cib.config.resources if inputs.sample else {}
    for name, path in inputs.paths.items():
        for resource, config in resources.items():
            if config.parameters.get("ip", "") == path.destination[0] != "":
                what = f"corotui reaches the node at the address of {resource}, which moves in a failover."
                yield Refusal("moving-address", what, name, "Use the node's own address in cluster.toml.")


def refuse_skipped(skipped: Sequence[SkippedCase]) -> Iterator[Refusal]:
    """Refuse cases that the operator has named, but that do not apply."""
    for reason in dict.fromkeys(item.reason for item in skipped):
        names = format_list([item.case.value for item in skipped if item.reason == reason])
        yield Refusal(NOT_APPLICABLE, f"Cannot test {names}, because {reason}.")


def refuse_cases(cases: Sequence[CasePlan], inputs: FailoverInputs) -> Iterator[Refusal]:
    """Refuse the cases that are predicted to fail, or that corotui could not watch."""
    failing: dict[str, list[str]] = {}
    for case in cases:
        if reason := _why_failing(case, inputs):
            failing.setdefault(reason, []).append(case.title)
    for reason, titles in failing.items():
        what = f"{format_list(titles, most=MAX_NAMES)} would fail, because {reason}."
        yield Refusal(PREDICTED_TO_FAIL, f"The case {what}", None, f"{_advice(reason, inputs)} {_SELECT}")
    filtered = dict.fromkeys(node for case in cases if case.ports.cluster or case.ports.device for node in case.nodes)
    if missing := [node for node in filtered if node in inputs.without_nft]:
        what = f"`nft` does not work on {format_list(missing, most=MAX_NAMES)}, so corotui cannot block traffic there."
        yield Refusal("no-nftables", what, next_step=f"Install the package nftables; do not enable it. {_SELECT}")
    targets = list(dict.fromkeys(case.target for case in cases if case.case.resets_node))
    for refusal in refuse_access_paths(targets, inputs.paths, inputs.evidence.facts):
        what = "corotui runs on this node or connects through it, so it could not watch the fencing."
        yield Refusal(refusal.code, what, refusal.node, f"Run corotui from outside the cluster. {_SELECT}")


def has_failed_device(inputs: FailoverInputs) -> bool:
    """True if Pacemaker has recorded a failure of a fence device."""
    if inputs.sample is None:
        return False
    devices = {device.name for device in inputs.sample.state.fence_devices}
    return any(failure.resource in devices for failure in inputs.sample.state.failures)


def _advice(reason: str, inputs: FailoverInputs) -> str:
    if reason == _FENCING_PROBLEMS[FencingMethod.NO_DEVICE] and has_failed_device(inputs):
        return "A fence device has failed. Once `corotui fencing status` passes, run `corotui cleanup`."
    if reason in _FENCING_PROBLEMS.values():
        return "Set up fencing with `corotui fencing add`."
    return "Run `corotui review`."


def _why_failing(case: CasePlan, inputs: FailoverInputs) -> str:
    key = failure_key(case, inputs)
    if key is None:
        if not case.moves:
            return "the node has no service that would move"
        stopped = [move.service for move in case.moves if not move.targets]
        return f"no other node can take over {format_list(stopped, most=MAX_NAMES)}" if stopped else ""
    outcome = inputs.outcomes.get(key)
    if outcome is None:
        return "its outcome cannot be predicted"
    if reason := _why_harmful(outcome):
        return reason
    if case.case.is_harmless:
        return "the cluster would split" if outcome.failure.lost else ""
    if case.fencing is not None and case.fencing.method in _FENCING_PROBLEMS:
        return _FENCING_PROBLEMS[case.fencing.method]
    if case.case is FailoverCase.ISOLATE and stays_active_alone(case.target, inputs):
        loser = race_loser(inputs)
        if not loser:
            return "both sides would fence each other, and no fixed delay decides that race"
        if loser != case.target:
            return f"the node would win the fencing race, and {loser} would be fenced"
    return ""


def _why_harmful(outcome: FailureOutcome) -> str:
    if not outcome.failure.keeps_quorum:
        return "the cluster would lose quorum"
    if outcome.resets:
        return f"{format_list([reset.node for reset in outcome.resets], most=MAX_NAMES)} would be reset too"
    if any(fencing.method in _FENCING_PROBLEMS for fencing in outcome.fencing):
        return ""  # that is the reason for the fate of the services
    for fate in Fate:
        names = [item.service for item in outcome.services if item.fate is fate]
        if names and (fate.is_outage or fate is Fate.UNKNOWN):
            return describe_fate(names, fate)
    return ""


def find_excess(plan: FailoverPlan, approved: FailoverPlan, overrides: Overrides) -> str:
    """Return how the new plan of one case goes beyond the approved plan, as a sentence, or "" if it does not."""
    for refusal in refusals_of(plan):
        if not overrides.covers(refusal):
            return refusal.sentence
    announced = {reset.node for reset in approved.impact.resets}
    for reset in plan.impact.resets:
        if reset.node not in announced:
            return f"It would now reset {reset.node}, which the plan did not announce."
    spared = {item.service for item in approved.impact.services if item.effect is ServiceEffect.KEEPS_RUNNING}
    for item in plan.impact.services:
        if item.service in spared and item.effect is not ServiceEffect.KEEPS_RUNNING:
            return f"It would now interrupt {item.service}, which the plan did not announce."
    if plan.configuration != approved.configuration:
        return "The cluster's configuration has changed since the plan was approved."
    return ""


def return_warnings(cases: Sequence[CasePlan], inputs: FailoverInputs) -> Iterator[str]:
    """Yield what may keep a fenced node from returning."""
    evidence = inputs.evidence
    targets = list(dict.fromkeys(case.target for case in cases if case.case.resets_node))
    if not targets or inputs.sample is None:
        return
    used = [name for case in cases if case.fencing for name in case.fencing.devices]
    if inputs.sample.cib.config.leaves_off(used):
        yield "The fence action is off. corotui will wait until you have powered each fenced node on again."
    switches_power = any(device.switches_power for device in inputs.sample.cib.config.devices)
    if len(inputs.pacemaker_nodes) == 2 and switches_power:
        yield "If the addresses of the fence devices are swapped, both nodes can stay off until you switch them on."
    if manual := [name for name in targets if name in evidence.fencing and evidence.fencing[name].disabled_units]:
        names = format_list(manual, most=MAX_NAMES)
        yield f"The stack is not fully enabled at boot on {names}. corotui will start it after the fencing."
    if any(sbd.disks and sbd.settings.get("SBD_STARTMODE") == "clean" for sbd in evidence.stack.sbd.values()):
        yield "With SBD_STARTMODE=clean, a fenced node starts only after you have run `sbd message NODE clear`."
