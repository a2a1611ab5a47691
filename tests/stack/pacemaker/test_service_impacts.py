"""The outcome that a plan states for each service, with the real scheduler."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.cluster.finding import Severity
from corotui.conf.version import Version
from corotui.engine.approve.overrides import SHUTDOWN_BLOCKED, impact_refusals
from corotui.engine.predict import prediction
from corotui.engine.predict.impact import (
    BlockedShutdown,
    Impact,
    QuorumEffect,
    QuorumImpact,
    ServiceEffect,
    ServiceImpact,
)
from corotui.engine.predict.resets import ChangeContext
from corotui.engine.requests import StartOrder
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.offline import local_shell
from tests.support.cibs import (
    NODES,
    PAF,
    PAF_CONSTRAINTS,
    Tools,
    ban,
    cib,
    clone,
    edited,
    prefer,
    primitive,
    scores,
    with_result,
)
from tests.support.stacks import POWER, cluster

pytestmark = pytest.mark.root

STOP = Impact(QuorumImpact(QuorumEffect.KEPT), stopped=("node1",))
RESTART = Impact(QuorumImpact(QuorumEffect.KEPT), restarted=("node1",))


async def predicted(text: str, impact: Impact, order: StartOrder = StartOrder.ROLLING) -> Impact:
    """Return the impact of a change without maintenance mode on a cluster with this CIB."""
    context = ChangeContext(cluster(cib=POWER), NODES, Version(3, 1, 9), order=order, pacemaker_starts=impact.restarted)
    predictor = prediction.Predictor(impact, context, {})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(prediction, "fetch_cib", AsyncMock(return_value=CibCopy(text.encode())))
        return predictor.impact_with(await predictor.predict(Mock(shell=lambda _: local_shell())))


def effects(impact: Impact) -> dict[str, str]:
    return {service.service: service.effect for service in impact.services}


async def test_stop_states_the_outcome_of_each_kind_of_service(tools: Tools) -> None:
    resources = (
        PAF
        + primitive("elsewhere")
        + primitive("bound")
        + primitive("vm", allow_migrate="true")
        + clone("pings", primitive("ping"))
        + primitive("off", target_role="Stopped")
        + primitive("nowhere")
        + '<bundle id="box"><podman image="localhost/box"/></bundle>'
    )
    constraints = prefer("elsewhere", "node2") + ban("bound", "node2", "node3") + ban("nowhere", *NODES)
    constraints += prefer("vm", "node1") + prefer("box", "node1") + PAF_CONSTRAINTS
    impact = await predicted(tools.started(cib(resources, constraints, attributes=scores(1001, 1000, 990)), 2), STOP)
    assert effects(impact) == {
        "db": "switches-over",
        "box": "switches-over",
        "bound": "stays-down",
        "nowhere": "already-down",
        **dict.fromkeys(("elsewhere", "vm", "ping"), "keeps-running"),
    }
    # No database answers here, so the new primary may lack a synchronous standby.
    switchover = ServiceImpact("db", ServiceEffect.SWITCHES_OVER, ("node2",), writes_wait=True, is_wait_unknown=True)
    assert switchover in impact.services
    assert impact.lasting_outages == (ServiceImpact("bound", ServiceEffect.STAYS_DOWN, until=("node1",)),)
    assert (impact.down_services, impact.risks) == (("bound",), ())


async def test_only_possible_primary_is_down_until_its_node_returns(tools: Tools) -> None:
    text = tools.started(cib(PAF, PAF_CONSTRAINTS, attributes=scores(1001, -1000, -1000)), 2)
    outage = ServiceImpact("db", ServiceEffect.STAYS_DOWN, until=("node1",), lacks_primary=True)
    stop = await predicted(text, STOP)
    assert stop.services == (outage,)
    assert [refusal.flag for refusal in impact_refusals(stop)] == ["--allow-pacemaker"]
    assert [(risk.code, risk.severity) for risk in stop.risks] == [(SHUTDOWN_BLOCKED, Severity.WARNING)]
    optional = edited(text, ".//rsc_order[@first-action='demote']", kind="Optional")
    removal = await predicted(optional, Impact(removed=("node1",)))
    assert (removal.services, removal.risks) == ((replace(outage, until=()),), ())


async def test_restart_interrupts_the_services_that_no_other_node_can_run(tools: Tools) -> None:
    constraints = ban("bound", "node2", "node3") + prefer("web", "node1") + prefer("mail", "node2")
    text = tools.started(cib(primitive("bound") + primitive("web") + primitive("mail"), constraints))
    rolling = await predicted(text, RESTART)
    assert effects(rolling) == {"bound": "interrupted", "web": "switches-over", "mail": "keeps-running"}
    assert rolling.services[0].until == ("node1",)
    everything = Impact(QuorumImpact(QuorumEffect.INTERRUPTED), restarted=NODES)
    together = await predicted(text, everything, StartOrder.TOGETHER)
    assert (set(effects(together).values()), together.lasting_outages) == ({"interrupted"}, ())


async def test_resource_that_follows_a_moving_resource_restarts(tools: Tools) -> None:
    constraints = prefer("db", "node1") + prefer("app", "node3") + '<rsc_order id="order" first="db" then="app"/>'
    impact = await predicted(tools.started(cib(primitive("db") + primitive("app"), constraints)), STOP)
    assert effects(impact) == {"db": "switches-over", "app": "restarts"}


async def test_blocked_shutdown_is_refused_without_an_override(tools: Tools) -> None:
    blocks = '<operations><op id="stop" name="stop" interval="0" on-fail="block"/></operations>'
    text = tools.started(cib(primitive("db", inner=blocks), prefer("db", "node1")))
    impact = await predicted(with_result(text, "db", "node1", "stop", 1), STOP)
    assert impact.blocked_shutdowns == (BlockedShutdown("node1", ("db",)),)
    assert [(item.code, item.node, item.flag) for item in impact_refusals(impact)] == [(SHUTDOWN_BLOCKED, "node1", "")]
