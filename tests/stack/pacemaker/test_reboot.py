"""The order, the interruptions and the health checks of a rolling reboot, with Pacemaker's real scheduler."""

from dataclasses import fields

import pytest

from corotui.changes.reboot import refusals
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.cycle.moves import move_warnings, refuse_unmanaged, simulate_cycles
from corotui.engine.cycle.scores import Probation, lasting_scores, unconfirmed_scores
from corotui.engine.predict.service_impacts import simulated_impacts
from corotui.engine.predict.stages import Stage
from corotui.monitor.health import HealthKind, HealthProblem, pacemaker_problems
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import Simulation
from tests.support.cibs import (
    PAF,
    PAF_CONSTRAINTS,
    STATEFUL,
    Tools,
    ban,
    cib,
    clone,
    element,
    pairs,
    prefer,
    primitive,
    promotable,
    scores,
    with_result,
)

pytestmark = pytest.mark.root

STICKY = f"<rsc_defaults>{pairs('meta_attributes', {'resource-stickiness': 1000})}</rsc_defaults>"
CYCLES = tuple(NodeCycle(name, pacemaker_name=name) for name in ("node1", "node2", "node3"))
newest_only = pytest.mark.parametrize("tools", ["3.0"], indirect=True)


def database(tools: Tools, *values: int) -> str:
    return tools.started(cib(PAF, PAF_CONSTRAINTS, attributes=scores(*values)), transitions=2)


async def planned(tools: Tools, text: str) -> tuple[NodeCycle, ...]:
    async def run_scheduler(copy: CibCopy, scenario: Scenario) -> Simulation:
        return await tools.simulate(copy, **{field.name: getattr(scenario, field.name) for field in fields(scenario)})

    now = await tools.simulate(text)
    return (await simulate_cycles(CYCLES, now.before, CibCopy(text.encode()), run_scheduler)).cycles


def moves(cycles: tuple[NodeCycle, ...]) -> list[tuple[str, ServiceMove]]:
    return [(cycle.node, move) for cycle in cycles for move in (*cycle.leaving, *cycle.returning)]


async def problems(tools: Tools, text: str) -> list[HealthProblem]:
    return pacemaker_problems((await tools.simulate(text)).before)


async def test_primary_comes_last_and_switches_over_once(tools: Tools) -> None:
    cycles = await planned(tools, database(tools, 1001, 1000, 990))
    assert [cycle.node for cycle in cycles] == ["node2", "node3", "node1"]
    assert moves(cycles) == [("node1", ServiceMove("db", ("node1",), ("node2",), is_switchover=True))]


@newest_only
async def test_empty_node_comes_first_and_each_service_moves_once(tools: Tools) -> None:
    text = cib(primitive("a") + primitive("b"), sections=STICKY)
    started = tools.started(text)
    hosts = {service.main.nodes[0] for service in (await tools.simulate(started)).before.services}
    cycles = await planned(tools, started)
    assert cycles[0].node not in hosts
    assert sorted(move.service for _, move in moves(cycles)) == ["a", "b"]


@newest_only
async def test_service_that_returns_to_its_preferred_node_is_announced_twice(tools: Tools) -> None:
    cycles = await planned(tools, tools.started(cib(primitive("web"), prefer("web", "node1"))))
    last = cycles[-1]
    assert (last.node, len(last.leaving), last.returning[0].targets) == ("node1", 1, ("node1",))


@newest_only
async def test_clone_does_not_count_as_an_interruption(tools: Tools) -> None:
    assert moves(await planned(tools, tools.started(cib(clone("ping-clone", primitive("ping")))))) == []


@newest_only
async def test_service_without_a_successor_is_refused(tools: Tools) -> None:
    cycles = await planned(tools, tools.started(cib(primitive("web"), ban("web", "node1", "node3"))))
    (refusal,) = refusals.refuse_missing_successors(cycles)
    assert (refusal.node, refusal.flag) == ("node2", "--allow-finding no-successor")


@newest_only
async def test_unmanaged_resource_is_refused_only_on_its_node(tools: Tools) -> None:
    text = tools.started(cib(primitive("web", is_managed="true"), prefer("web", "node2")))
    state = (await tools.simulate(text.replace('name="is-managed" value="true"', 'name="is-managed" value="0"'))).before
    assert [refusal.node for refusal in refuse_unmanaged(CYCLES, state)] == ["node2"]


async def test_standby_with_a_negative_score_makes_the_cluster_degraded(tools: Tools) -> None:
    assert await problems(tools, database(tools, 1001, 1000, 990)) == []
    found = await problems(tools, database(tools, 1001, 1000, -1000))
    assert found == [HealthProblem(HealthKind.STANDBY_UNFIT, "db", "node3")]
    assert [refusal.flag for refusal in refusals.refuse_problems(found)] == ["--allow-finding degraded"]


@newest_only
@pytest.mark.parametrize(
    ("status", "unfit"),
    [
        ("STREAMING|ASYNC", []),
        ("STREAMING|POTENTIAL", []),
        ("DISCONNECT", ["standby-unfit"]),
        ("CATCHUP|ASYNC", ["catching-up"]),
        ("", ["standby-unfit"]),
    ],
)
async def test_pgsql_standby_is_unfit_unless_it_streams(tools: Tools, status: str, unfit: list[str]) -> None:
    attributes = {
        "node1": {"master-db": 1000, "db-data-status": "LATEST"},
        "node2": {"master-db": 100, "db-data-status": "STREAMING|SYNC"},
        "node3": {"master-db": "-INFINITY", "db-data-status": status},
    }
    text = tools.started(cib(promotable("ocf:heartbeat:pgsql", {"rep_mode": "sync"}), attributes=attributes), 2)
    assert await problems(tools, text) == [HealthProblem(HealthKind(kind), "db", "node3") for kind in unfit]


@newest_only
@pytest.mark.parametrize("constraints", ["", prefer("db-clone", "node1")], ids=["plain", "preferred-node"])
async def test_standby_that_its_agent_has_not_scored_is_unfit(tools: Tools, constraints: str) -> None:
    text = tools.started(cib(promotable(STATEFUL), constraints, attributes=scores(10, 5)), 2)
    assert await problems(tools, text) == [HealthProblem(HealthKind.STANDBY_UNFIT, "db", "node3")]


@newest_only
async def test_standbys_of_an_agent_without_scores_are_fit(tools: Tools) -> None:
    location = element("rsc_location", rsc="db-clone", node="node1", role="Promoted", score=100)
    assert await problems(tools, tools.started(cib(promotable("ocf:local:db"), location), 2)) == []


def test_score_from_before_the_reboot_counts_only_after_a_monitor_or_a_change() -> None:
    monitor = '<operations><op id="monitor" name="monitor" interval="15s" role="Promoted"/></operations>'
    resources = clone("db-clone", primitive("db", "ocf:heartbeat:pgsqlms", inner=monitor), promotable="true")
    permanent = f'uname="node3">{pairs("instance_attributes", {"master-db": 990})}</node>'
    text = cib(resources, attributes=scores(1001, 1000)).replace('uname="node3"></node>', permanent)
    now = CibCopy(text.encode()).config
    assert lasting_scores(now, "node2") == {}
    old = lasting_scores(now, "node3")
    assert old == {"db": 990}
    assert unconfirmed_scores(old, now, "node3", 15.0) == ["db"]
    assert unconfirmed_scores(old, now, "node3", 20.0) == []
    assert unconfirmed_scores({"db": -1000}, now, "node3", 0.0) == []
    missed = CibCopy(text.replace('"990"', '"-1000"').encode()).config
    assert unconfirmed_scores(old, missed, "node3", 0.0) == ["db"]


def test_standby_whose_score_flaps_never_ends_its_probation() -> None:
    monitor = '<operations><op id="monitor" name="monitor" interval="15s" role="Promoted"/></operations>'
    resources = clone("db-clone", primitive("db", "ocf:heartbeat:pgsqlms", inner=monitor), promotable="true")
    config = CibCopy(cib(resources, attributes=scores(1001, 1000)).encode()).config
    probation = Probation("node2")
    assert probation.find_obstacle("", config, 0)
    assert probation.find_obstacle("unfit", config, 15) == "unfit"
    assert [probation.find_obstacle("", config, now) for now in (30, 61, 62)] == ["unfit", "unfit", ""]
    assert Probation("node3").find_obstacle("", config, 0) == ""


@newest_only
async def test_failed_and_missing_instances_are_problems(tools: Tools) -> None:
    text = tools.started(cib(clone("ping-clone", primitive("ping"))))
    failed = await problems(tools, with_result(text, "ping", "node2", "monitor", 1))
    assert HealthProblem(HealthKind.INSTANCE_FAILED, "ping", "node2") in failed
    stopped = await problems(tools, with_result(text, "ping", "node3", "stop", 0))
    assert stopped == [HealthProblem(HealthKind.INSTANCE_MISSING, "ping", "node3")]


@newest_only
async def test_node_that_an_operator_keeps_in_standby_is_not_refused(tools: Tools) -> None:
    found = await problems(tools, tools.started(cib(clone("ping-clone", primitive("ping")), standby="node3")))
    assert found == [HealthProblem(HealthKind.NODE_STANDBY, node="node3")]
    assert list(refusals.refuse_problems(found)) == []


@newest_only
async def test_maintenance_mode_is_refused_without_an_override(tools: Tools) -> None:
    found = await problems(tools, cib(primitive("web"), options={"maintenance-mode": "true"}))
    assert [(refusal.code, refusal.flag) for refusal in refusals.refuse_problems(found)] == [
        ("pacemaker-maintenance", "")
    ]


@newest_only
@pytest.mark.parametrize(("values", "count"), [((1001, 1000), 1), ((1001, 1000, 990), 0)])
async def test_plan_warns_if_a_primary_would_have_no_standby(tools: Tools, values: tuple[int, ...], count: int) -> None:
    text = tools.started(cib(PAF, PAF_CONSTRAINTS, nodes=len(values), attributes=scores(*values)), transitions=2)
    assert len(list(move_warnings(CYCLES[1:2], (await tools.simulate(text)).before))) == count


@newest_only
@pytest.mark.parametrize(("mode", "waiting"), [("sync", ["node2"]), ("async", [])])
async def test_writes_wait_after_the_loss_of_the_synchronous_standby(tools: Tools, mode: str, waiting: list) -> None:
    attributes = {
        "node1": {"master-db": 1000, "db-data-status": "LATEST"},
        "node2": {"master-db": 100, "db-data-status": f"STREAMING|{mode.upper()}"},
        "node3": {"master-db": "-INFINITY", "db-data-status": "STREAMING|ASYNC"},
    }
    text = tools.started(cib(promotable("ocf:heartbeat:pgsql", {"rep_mode": mode}), attributes=attributes), 2)
    assert [item.failure.subject for item in (await tools.review(text)).outcomes if item.waiting_writes] == waiting
    (impact,) = simulated_impacts([Stage()], [await tools.simulate(text, sets_standby=("node2",))])
    assert impact.writes_wait == bool(waiting)
