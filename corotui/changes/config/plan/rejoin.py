"""Predicts the return of nodes that an interrupted change has taken down, with the rules of `start`."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.changes.config.plan.forecast import plan_context
from corotui.changes.config.plan.services import make_service_plan
from corotui.engine.predict.impact import Impact, QuorumEffect, QuorumImpact, Rollback
from corotui.engine.predict.prediction import Predictor
from corotui.engine.predict.resets import stack_of, with_resets
from corotui.engine.predict.settings import settings_predictor
from corotui.engine.predict.situation import Situation
from corotui.engine.predict.votes import is_quorate_now, is_quorate_with
from corotui.engine.requests import ServiceRequest
from corotui.resets.unknowns import unknown_impact
from corotui.ssh.fanout import Shells


async def predict_rejoin(
    situation: Situation, shells: Shells, names: Sequence[str], with_pacemaker: Collection[str]
) -> Impact:
    """Return the impact of starting what is stopped on these nodes. Unlike for `start`, they may be unreachable."""
    inputs = situation.inputs
    stack = stack_of(inputs.snapshots)
    started = tuple(name for name in names if name not in inputs.in_ring)
    pacemaker_starts = tuple(name for name in names if name in with_pacemaker and not stack.of(name).runs_pacemaker)
    if is_quorate_now(inputs):
        effect = QuorumEffect.KEPT
    elif is_quorate_with(inputs, (*inputs.in_ring, *started), forms_again=True):
        effect = QuorumEffect.REGAINED
    else:
        effect = QuorumEffect.ABSENT
    start = make_service_plan(situation, (), ServiceRequest("start"))
    context = replace(plan_context(start, inputs), pacemaker_starts=pacemaker_starts)
    impact = with_resets(Impact(QuorumImpact(effect), started=started), context)
    predictor = Predictor(impact, context, start.node_names)
    return predictor.impact_with(await predictor.predict(shells))


def unknown_rejoin(names: Sequence[str]) -> Impact:
    """Return the impact of starting what is stopped on nodes whose state could not be read."""
    risk = unknown_impact("the state of the nodes could not be read", "Run `corotui doctor` to find the reason.")
    return Impact(started=tuple(names), risks=(risk,))


def predict_remaining_restarts(
    situation: Situation, started: Sequence[str], restarted: Sequence[str], rollback: Rollback
) -> Impact:
    """Return the quorum and the resets of the rest of a rolling change. `predict_rejoin` covers the started nodes."""
    is_quorate = is_quorate_now(situation.inputs)
    quorum = QuorumImpact(QuorumEffect.KEPT if is_quorate else QuorumEffect.ABSENT)
    impact = Impact(quorum, tuple(started), tuple(restarted), rollback=rollback)
    if not restarted or not is_quorate or rollback is Rollback.NONE:
        return impact  # the run stops no node
    return with_resets(impact, settings_predictor(situation).context)
