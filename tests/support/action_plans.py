"""Plans everyday actions for CIB files."""

from functools import partial

from corotui.changes.actions.model import ActionPlan
from corotui.changes.actions.planner import forecast_action, with_impact
from corotui.changes.actions.requests import (
    ActionRequest,
)
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.engine.predict.impact import Impact
from corotui.engine.predict.prediction import Predictor
from corotui.engine.predict.resets import ChangeContext
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.offline import local_shell
from corotui.stack.pacemaker.simulation import simulate
from tests.support.cibs import (
    Tools,
    pairs,
)

STICKY = f"<rsc_defaults>{pairs('meta_attributes', {'resource-stickiness': 200})}</rsc_defaults>"


async def plan_of(tools: Tools, text: str, request: ActionRequest, transitions: int = 1) -> ActionPlan:
    return await plan_for_cib(tools, tools.started(text, transitions), request)


async def plan_for_cib(tools: Tools, text: str, request: ActionRequest) -> ActionPlan:
    """Return the plan for a CIB as it is, before Pacemaker's next transition."""
    cluster = await tools.load(text)
    sample = Sample(cluster.state, cluster.cib, {"first": "node1"})
    forecast = await forecast_action(request, sample, partial(simulate, local_shell()))
    if not forecast.plan.steps:
        return forecast.plan
    return with_impact(forecast, sample, Predictor(Impact(), ChangeContext({}, (), DEFAULT_RELEASE), {}))
