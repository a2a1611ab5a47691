"""What plans and the review conclude from the scores and attributes of each agent."""

from dataclasses import replace

import pytest

from corotui.changes.actions.requests import MoveRequest, StandbyRequest
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.moves import refuse_unmanaged
from corotui.engine.predict.data import data_impacts, with_replicas_of
from corotui.monitor.health import pacemaker_problems
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.replica import Replica, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from tests.support.action_plans import STICKY, plan_of
from tests.support.cibs import Tools, cib, prefer, primitive, promotable, with_result

pytestmark = pytest.mark.root

HANA = promotable("ocf:suse:SAPHanaController", {"SID": "TST", "AUTOMATED_REGISTER": "true"})
DRBD = promotable("ocf:linbit:drbd")
PGSQL = promotable("ocf:heartbeat:pgsql", {"rep_mode": "sync"})
MOVE = MoveRequest("db", "node2")


def cluster(resource: str, *scores: object, second: dict | None = None, **more: object) -> str:
    attributes = {f"node{number}": {"master-db": score} if score else {} for number, score in enumerate(scores, 1)}
    attributes["node2"] |= second or {}
    return cib(resource, nodes=len(scores), attributes=attributes, sections=STICKY, **more)


def hana(hook: str, poll: str) -> str:
    options = {"hana_tst_site_srHook_B": hook, "hana_tst_site_srPoll_B": poll}
    return cluster(HANA, 150, 100, second={"hana_tst_site": "B"}, options=options)


UNFIT = ["target-not-promotable"]
CASES = {
    "drbd": (cluster(DRBD, 10001, 10000), "in-sync", False, ["pacemaker"]),
    "drbd-disconnected": (cluster(DRBD, 10000, 1000), "disconnected", True, UNFIT),
    "drbd-no-score": (cluster(DRBD, 10000, None, constraints=prefer("db-clone", "node1", 50)), "unknown", True, UNFIT),
    "pgsql": (cluster(PGSQL, 1000, "-INFINITY", second={"db-data-status": "DISCONNECT"}), "disconnected", True, UNFIT),
    "witness": (cluster(promotable("ocf:mssql:ag"), 20, "-INFINITY", 10), "not-a-candidate", False, UNFIT),
    "other": (cluster(promotable("ocf:heartbeat:mysql"), 20, 10), "unknown", False, ["data-loss", "pacemaker"]),
    "hana-hook": (hana("SFAIL", "SOK"), "behind", True, UNFIT),
    "hana-poll": (hana("SWAIT", "SOK"), "in-sync", False, ["pacemaker"]),
    "hana-classic": (cluster(HANA, 150, 100, second={"hana_tst_sync_state": "SFAIL"}), "behind", True, UNFIT),
    "scale-out": (cluster(HANA, 150, 101, 100, -12200), "unknown", False, ["hana-scale-out"]),
}


@pytest.mark.parametrize(("text", "replica", "has_problem", "codes"), CASES.values(), ids=CASES)
async def test_health_and_move_agree_on_a_standby(tools: Tools, text, replica, has_problem, codes) -> None:
    state = (await tools.load(tools.started(text, 2))).state
    assert state.services[0].main.replicas["node2"].state == replica
    assert bool(pacemaker_problems(state)) == state.services[0].lacks_successor == has_problem
    assert [refusal.code for refusal in (await plan_of(tools, text, MOVE, 2)).refusals] == codes


async def test_stale_standby_that_pacemaker_would_promote_is_a_loss_of_data(tools: Tools) -> None:
    text = cluster(DRBD, 10000, 1000)
    assert data_losses(await plan_of(tools, text, StandbyRequest(("node1",)), 2)) == {"db"}
    assert (await plan_of(tools, text, StandbyRequest(("node2",)), 2)).impact.data == ()
    assert [item.effect for item in (await tools.review(tools.started(text, 2))).outcomes[0].data] == ["at-risk"]


async def test_switchover_of_hana_stops_the_former_primary_first(tools: Tools) -> None:
    actions = [(item.kind, item.node) for item in (await plan_of(tools, hana("SOK", "SOK"), MOVE, 2)).impact.actions]
    assert actions == [("demote", "node1"), ("stop", "node1"), ("promote", "node2"), ("start", "node1")]


async def test_loss_of_a_scale_out_worker_is_neither_planned_nor_called_harmless(tools: Tools) -> None:
    text = tools.started(CASES["scale-out"][0], 2)
    refusals = refuse_unmanaged([NodeCycle("node2", pacemaker_name="node2")], (await tools.load(text)).state)
    assert [refusal.code for refusal in refusals] == ["hana-scale-out"]
    assert [item.caveat for item in (await tools.review(text)).outcomes[1].services] == ["depends-on-agent"]


@pytest.mark.parametrize("action", [MOVE, StandbyRequest(("node1",))])
async def test_each_takeover_of_pgsql_announces_the_repair(tools: Tools, action) -> None:
    plan = await plan_of(tools, cluster(PGSQL, 1000, 100, second={"db-data-status": "STREAMING|SYNC"}), action, 2)
    assert ([risk.code for risk in plan.impact.risks], data_losses(plan)) == (["needs-repair"], set())
    assert plan.assumed.expected_failures == {("db", "node1")}
    assert plan.steps[-1].expectation.placements[0].nodes == ("node2",)


@pytest.mark.parametrize("is_ordered", [False, True])
async def test_address_of_the_replication_must_outlast_the_demotion(tools: Tools, is_ordered: bool) -> None:
    resources = promotable("ocf:heartbeat:pgsql", {"master_ip": "192.0.2.9"})
    resources += primitive("ip", "ocf:heartbeat:IPaddr2", {"ip": "192.0.2.9"})
    order = '<rsc_order id="o" first="db-clone" first-action="demote" then="ip" then-action="stop" kind="Optional"/>'
    plan = await plan_of(tools, cluster(resources, 1000, 100, constraints=order if is_ordered else ""), MOVE, 2)
    assert ("replication-address-stops" in [risk.code for risk in plan.impact.risks]) != is_ordered


async def test_galera_member_that_has_failed_or_is_stopped_is_no_safe_successor(tools: Tools) -> None:
    text = tools.started(cluster(promotable("ocf:heartbeat:galera", promoted_max=3), 100, None, 100), 2)
    for broken in (text, with_result(text, "db", "node2", "monitor", 1)):
        (impact,) = data_impacts([await tools.simulate(broken, sets_standby=("node3",))], {})
        assert impact.may_lose_data


async def test_switchover_of_redis_promises_no_more_than_its_agent(tools: Tools) -> None:
    text = tools.started(cluster(promotable("ocf:heartbeat:redis"), 1000, 1), 2)
    simulation = await tools.simulate(text, sets_standby=("node1",))
    replicas = {"node2": Replica(ReplicaState.IN_SYNC)}
    state = replace(simulation.before, resources=(Resource("db", replicas=replicas),))
    (impact,) = data_impacts(with_replicas_of(state, [simulation]), {})
    assert (impact.effect, impact.may_lose_data) == ("current", False)


@pytest.mark.parametrize(("age", "expected"), [(5, "catching-up"), (60, "disconnected")])
async def test_record_from_before_a_start_is_no_fault_until_the_next_query(tools: Tools, age, expected) -> None:
    loaded = await tools.load(tools.started(CASES["pgsql"][0], 2))
    state = replace(loaded.state, taken_at=loaded.state.services[0].main.changes["node2"] + age)
    assert with_redundancy(state, loaded.cib.config, {}).services[0].main.replicas["node2"].state == expected


def data_losses(plan) -> set[str]:
    return {item.service for item in plan.impact.data if item.may_lose_data}
