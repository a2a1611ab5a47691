"""Refuses a rollout if the doctor has an error that concerns one of its steps. Changes nothing.

The checks run on what the plan has read. Only the start of a stopped Pacemaker that can fence needs more: Pacemaker
stores no failure on disk, so only the logs show why its last run has ended.
"""

import time
from collections.abc import Collection
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.cluster.commands import command
from corotui.cluster.finding import SPLIT_BRAIN, Finding
from corotui.conf.version import Version
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.node_plan import STARTS, ConfAction, ServiceAction
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.resets import stack_of, stopped_pacemakers
from corotui.errors import CorotuiError, known_errors
from corotui.monitor.model import NodeView
from corotui.ssh.fanout import Shells
lazy from corotui.diagnosis.doctor.advise.planned_steps import PlannedSteps, errors_against
lazy from corotui.diagnosis.doctor.assess.incidents import RECENT
lazy from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
lazy from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
lazy from corotui.diagnosis.incidents.live.collect import find_incidents
lazy from corotui.diagnosis.incidents.model import IncidentReport
lazy from corotui.engine.predict.second_instances import check_running

_LOG_TIMEOUT = 20.0  # seconds, as for the doctor


def needs_ring(inputs: PlanInputs) -> bool:
    """True if the snapshots show a split or a link that is down, which only the daemons' views can describe."""
    is_split = len(inputs.main_ring) < len(inputs.in_ring)
    return is_split or any(inputs.snapshots[name].lacks_link for name in inputs.main_ring)


async def with_diagnosis(plan: Plan, shells: Shells, inputs: PlanInputs, repaired: Collection[str] = ()) -> Plan:
    """Return the plan with a refusal for each such error. The change first repairs the nodes in `repaired`."""
    plan = await _with_second_instances(plan, shells, inputs)
    moves = (*STARTS, ServiceAction.RELOAD)
    is_split = inputs.ring is not None and any(finding.code == SPLIT_BRAIN for finding in inputs.ring.findings)
    can_merge = is_split and any(node.service_action in moves for node in plan.nodes)
    restarts = tuple(name for name in plan.impact.restarted if name not in repaired)
    starts = _fenceable_starts(plan, inputs)
    if not (can_merge or restarts or starts):
        return plan
    now = time.time()
    logs = IncidentReport((), ())
    if starts:
        try:
            logs = await find_incidents(
                shells.for_nodes(inputs.names), now - RECENT, plan.node_names, timeout=_LOG_TIMEOUT
            )
        except* CorotuiError as failure:
            plan = replace(plan, warnings=(*plan.warnings, _unread_logs(failure)))
    steps = PlannedSteps(can_merge, restarts, starts, _kept_confs(plan, inputs, restarts))
    errors = errors_against(steps, _context(inputs), logs, stack_of(inputs.snapshots).cib, now)
    refusals = [_refusal(error) for error in errors if not _is_reinstalled(plan, error)]
    return replace(plan, failed_checks=(*refusals, *plan.failed_checks))


async def _with_second_instances(plan: Plan, shells: Shells, inputs: PlanInputs) -> Plan:
    state = plan.assumed.pacemaker
    cib = stack_of(inputs.snapshots).cib
    names = {name: plan.assumed.all_names.get(name, name) for name in stopped_pacemakers(plan.nodes, inputs.snapshots)}
    # The end of maintenance mode checks all nodes itself.
    if not names or state is None or cib is None or state.maintenance:
        return plan
    found = await check_running(state, cib, shells, names)
    warnings = (*plan.warnings, *found.warnings)
    return replace(plan, failed_checks=(*found.refusals, *plan.failed_checks), warnings=warnings)


def _kept_confs(plan: Plan, inputs: PlanInputs, restarts: Collection[str]) -> dict[str, tuple[bytes, Version]]:
    kept = {}
    for node in plan.nodes:
        if node.name not in restarts or node.conf_action is not ConfAction.KEEP:
            continue
        conf = inputs.snapshots[node.name].conf
        if conf is not None and node.release is not None:
            kept[node.name] = (conf, node.release)
    return kept


def _fenceable_starts(plan: Plan, inputs: PlanInputs) -> tuple[str, ...]:
    """Return the Pacemaker names of the former members on which Pacemaker starts, if a failure would fence them."""
    cib = stack_of(inputs.snapshots).cib
    if cib is None or not cib.agents or not cib.is_fencing_enabled:
        return ()
    names = [plan.assumed.all_names.get(name, name) for name in stopped_pacemakers(plan.nodes, inputs.snapshots)]
    return tuple(name for name in names if name in cib.node_names.values())


def _unread_logs(failure: BaseException) -> str:
    # The start may be what ends an outage, and the logs nearly always show nothing against it.
    reason = next((error.what for error in known_errors(failure)), "")
    return f"Not checked: whether a failed resource will get a starting node fenced again. {reason}".rstrip()


def _context(inputs: PlanInputs) -> DiagnosisContext:
    stack = stack_of(inputs.snapshots)
    views = {view.name: view for view in inputs.ring.nodes} if inputs.ring else {}
    nodes = []
    for name in inputs.names:
        snapshot = inputs.snapshots[name]
        facts = replace(inputs.facts[name], pacemaker_running=snapshot.pacemaker.running)  # a console keeps its facts
        view = views.get(name) or NodeView(name, reachable=True, taken_at=0.0)
        node = NodeEvidence(name, view, facts=facts, unit=snapshot.service)
        nodes.append(replace(node, pacemaker=stack.status, scheduler_input=stack.cib))
    context = build_context(inputs.cluster, nodes, inputs.current_conf)
    return replace(context, ring=inputs.ring or context.ring)


def _is_reinstalled(plan: Plan, error: Finding) -> bool:
    """An upgrade replaces the program before it starts it."""
    return error.code == "corosync-broken" and plan.node(error.node or "").packages is not None


def _refusal(error: Finding) -> Refusal:
    what = f"{error.what} {error.why}".rstrip()
    next_step = f"{_first_step(error)} To proceed anyway, use --allow-finding {error.code}."
    return Refusal(error.code, what, next_step=next_step, override=Override.FINDING, is_diagnosed=True)


def _first_step(error: Finding) -> str:
    """Return the doctor's step."""
    if not error.remedies:
        return "Run `corotui doctor`."
    remedy = error.remedies[0]
    if remedy.manual:
        return f"First {remedy.title}. {remedy.manual}"
    if remedy.pacemaker_change is not None:
        return f"First {remedy.title}, with `{command('corotui', 'doctor', '--fix', error.code)}`."
    return f"First run `{'; '.join(remedy.commands)}` on {remedy.node or error.node}."
