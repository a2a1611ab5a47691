"""The plans of everyday actions, with the real scheduler."""

import shlex
import time
from dataclasses import replace
from xml.etree import ElementTree as ET

import pytest

from corotui.changes.actions.model import ActionPlan
from corotui.changes.actions.requests import (
    CleanupRequest,
    MaintenanceRequest,
    MoveRequest,
    StandbyRequest,
)
from corotui.engine.approve.approval import required_flags
from corotui.errors import UsageError
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.moves import MOVE_LIFETIME, MoveConstraint
from tests.support.action_plans import STICKY, plan_for_cib, plan_of
from tests.support.cibs import (
    PAF,
    PAF_CONSTRAINTS,
    REMOTE,
    STATEFUL,
    Tools,
    ban,
    bundle,
    cib,
    clone,
    edited,
    element,
    prefer,
    primitive,
    scores,
    with_result,
)

pytestmark = pytest.mark.root

PACEMAKER = "--allow-pacemaker"
DB = primitive("db")


def outcomes(plan: ActionPlan) -> dict[str, tuple[str, ...]]:
    return {service.service: (service.effect, *service.nodes) for service in plan.impact.services}


def codes(plan: ActionPlan) -> list[str]:
    return [refusal.code for refusal in plan.refusals]


def on_node1(resources: str = DB, constraints: str = "", name: str = "db", **options: object) -> str:
    return cib(resources, prefer(name, "node1") + constraints, sections=STICKY, **options)


def paf(*values: object) -> str:
    return cib(PAF, PAF_CONSTRAINTS, attributes=scores(*values))


@pytest.mark.parametrize(
    ("request_", "node"),
    [(MoveRequest("db", "node3"), "node3"), (MoveRequest("db-clone"), "node2"), (MoveRequest("vip"), "node2")],
)
async def test_switchover_assumes_that_the_new_primary_gets_the_highest_score(
    tools: Tools, request_: MoveRequest, node: str
) -> None:
    plan = await plan_of(tools, paf(1001, 1000, 990), request_)
    flags = ("--allow-finding data-loss", PACEMAKER)  # no database answers for a CIB file
    assert (outcomes(plan), required_flags(plan)) == ({"db": ("switches-over", node)}, flags)
    (constraint,) = plan.steps[0].scenario.adds_constraints
    assert replace(constraint, fail_counts=()) == MoveConstraint("db-clone", node, for_promotion=True)
    assert plan.inverse == MoveRequest("db", "node1")


async def test_group_moves_as_a_whole_with_its_address(tools: Tools) -> None:
    resources = primitive("vip", "ocf:heartbeat:IPaddr2") + f'<group id="web">{primitive("fs")}{DB}</group>'
    together = element("rsc_colocation", rsc="vip", with_rsc="web", score="INFINITY")
    plan = await plan_of(tools, on_node1(resources, together, "web"), MoveRequest("fs", "node2"))
    assert (plan.moved_resource, outcomes(plan)) == ("web", {"web": ("switches-over", "node2")})
    assert {action.resource for action in plan.impact.actions} == {"vip", "fs", "db"}


async def test_bundle_moves_between_hosts(tools: Tools) -> None:
    plan = await plan_of(tools, on_node1(bundle("box", DB), name="box"), MoveRequest("db", "node3"), 3)
    assert (plan.moved_resource, plan.inverse, codes(plan)) == ("box", MoveRequest("db", "node1"), ["pacemaker"])


async def test_promotable_bundle_is_switched_over_or_refused(tools: Tools) -> None:
    attributes = scores(10, 5, -1)
    inner = primitive("db", STATEFUL, container_attribute_target="host")
    text = cib(bundle("box", inner, replicas=3, promoted_max=1), attributes=attributes)
    assert (await plan_of(tools, text, MoveRequest("box", "node1"), 3)).is_empty
    assert codes(await plan_of(tools, text, MoveRequest("box", "node3"), 3)) == ["target-not-promotable"]
    assert codes(await plan_of(tools, text, MoveRequest("box", "node2"), 3)) == ["pacemaker"]


@pytest.mark.parametrize(("score", "constraints"), [(100, 1), ("INFINITY", 2)])
async def test_service_that_would_move_back_needs_its_own_override(
    tools: Tools, score: object, constraints: int
) -> None:
    plan = await plan_of(tools, cib(DB, prefer("db", "node1", score)), MoveRequest("db", "node2"))
    assert required_flags(plan) == ("--allow-finding moves-back", PACEMAKER)
    assert [(action.node, action.target) for action in plan.impact.actions] == [("node1", "node2"), ("node2", "node1")]
    assert len(plan.steps[0].scenario.adds_constraints) == constraints


FAILED_ON_NODE2 = {"node2": {"fail-count-db#start_0": "INFINITY"}}
NEEDS_OTHER = element("rsc_colocation", rsc="db", with_rsc="other", score="INFINITY") + ban("other", "node2")
IMPOSSIBLE_MOVES = {
    "service-not-running": (cib(primitive("db", target_role="Stopped")), "node2"),
    "service-on-several-nodes": (cib(clone("db-clone", DB)), ""),
    "service-unmanaged": (on_node1(primitive("db", is_managed="true")), "node2"),
    "target-unavailable": (on_node1(standby="node2"), "node2"),
    "target-failed": (on_node1(attributes=FAILED_ON_NODE2), "node2"),
    "target-banned": (on_node1(DB, ban("db", "node2")), "node2"),
    "target-not-promotable": (paf(1001, -1000, 990), "node2"),
    "target-not-reached": (on_node1(DB + primitive("other"), NEEDS_OTHER), "node2"),
    "no-target": (paf(1001, -1000, -1000), ""),
}


@pytest.mark.parametrize("code", IMPOSSIBLE_MOVES)
async def test_impossible_move_is_refused_without_an_override(tools: Tools, code: str) -> None:
    text, target = IMPOSSIBLE_MOVES[code]
    if code == "service-unmanaged":
        text = edited(tools.started(text), ".//nvpair[@name='is-managed']", value="false")
    plan = await plan_of(tools, text, MoveRequest("db", target))
    assert (codes(plan), required_flags(plan), plan.steps) == ([code], (), ())


async def test_service_that_is_starting_is_not_moved(tools: Tools) -> None:
    start = ".//lrm_resource[@id='db']/*[@operation='start']"
    text = edited(tools.started(on_node1()), start, op_status=-1, rc_code=193, call_id=-1)
    plan = await plan_for_cib(tools, text, MoveRequest("db", "node2"))
    assert (codes(plan), required_flags(plan), plan.steps) == (["service-busy"], (), ())


async def test_standby_after_a_failure_is_not_ended_by_the_attribute(tools: Tools) -> None:
    monitor = f"<operations>{element('op', name='monitor', interval='10s', on_fail='standby')}</operations>"
    text = with_result(tools.started(on_node1(primitive("db", inner=monitor))), "db", "node1", "monitor", 7)
    plan = await plan_of(tools, text, StandbyRequest(("node1",), is_on=False))
    assert (codes(plan), required_flags(plan), plan.steps) == (["standby-after-failure"], (), ())


async def test_standby_of_the_only_possible_primary_is_a_lasting_outage(tools: Tools) -> None:
    plan = await plan_of(tools, paf(1001, -1000, -1000), StandbyRequest(("first",)))
    assert (plan.impact.down_services, required_flags(plan)) == (("db",), (PACEMAKER,))


async def test_end_of_standby_shows_what_moves_back(tools: Tools) -> None:
    text = cib(DB, prefer("db", "node1"), standby="node1")
    plan = await plan_of(tools, text, StandbyRequest(("node1", "node2"), is_on=False))
    assert (outcomes(plan), plan.inverse) == ({"db": ("switches-over", "node1")}, StandbyRequest(("node1",)))


async def test_transient_standby_is_ended_too(tools: Tools) -> None:
    text = cib(DB, attributes={"node1": {"standby": "on"}})
    plan = await plan_of(tools, text, StandbyRequest(("node1",), is_on=False))
    assert [shlex.split(line)[-2] for _, line in plan.commands] == ["--lifetime=forever", "--lifetime=reboot"]


async def test_remote_node_can_be_put_in_standby(tools: Tools) -> None:
    text = cib(primitive("far", REMOTE) + DB, prefer("db", "far"))
    plan = await plan_of(tools, text, StandbyRequest(("far",)), 2)
    assert [(action.resource, action.node) for action in plan.impact.actions] == [("db", "far")]


async def test_odd_node_name_is_one_word_in_each_command(tools: Tools) -> None:
    name = "-n $(id);x"
    text = on_node1().replace('"node2"', f'"{name}"')
    (standby,) = (await plan_of(tools, text, StandbyRequest((name,)))).commands
    assert shlex.split(standby[1])[1] == f"--node={name}"
    create, _ = (await plan_of(tools, text, MoveRequest("db", name))).commands
    assert f'value="{name}"' in shlex.split(create[1])[-1]


async def test_end_of_maintenance_shows_the_postponed_recovery(tools: Tools) -> None:
    text = with_result(tools.started(on_node1(options={"maintenance-mode": "false"})), "db", "node1", "monitor", 7)
    text = edited(text, ".//nvpair[@name='maintenance-mode']", value="true")
    plan = await plan_of(tools, text, MaintenanceRequest(is_on=False))
    assert ([action.kind for action in plan.impact.actions], required_flags(plan)) == (["restart"], (PACEMAKER,))


@pytest.mark.parametrize(
    ("request_", "moves"),
    [(CleanupRequest(), True), (CleanupRequest("db"), True), (CleanupRequest(node="node3"), False)],
)
async def test_cleanup_shows_the_return_to_the_selected_node(
    tools: Tools, request_: CleanupRequest, moves: bool
) -> None:
    failed = FAILED_ON_NODE2 | {"node3": {"fail-count-db#monitor_10000": 1}}
    plan = await plan_of(tools, cib(DB, prefer("db", "node2"), attributes=failed), request_)
    assert (len(plan.commands), bool(plan.impact.actions), bool(required_flags(plan))) == (1, moves, moves)


@pytest.mark.parametrize("is_fencing_on", [True, False])
async def test_cleanup_of_a_blocked_resource_warns_of_a_fencing_only_if_that_is_on(
    tools: Tools, is_fencing_on: bool
) -> None:
    stop = f"<operations>{element('op', name='stop', interval='0', on_fail='block')}</operations>"
    text = on_node1(primitive("db", inner=stop), options={"stonith-enabled": str(is_fencing_on).lower()})
    plan = await plan_of(tools, with_result(tools.started(text), "db", "node1", "stop", 1), CleanupRequest("db"))
    assert ["fenced" in warning for warning in plan.warnings] == [is_fencing_on]


async def test_cleanup_of_an_ignored_failure_shows_the_restart_of_what_depends_on_it(tools: Tools) -> None:
    monitor = f"<operations>{element('op', name='monitor', interval='10s', on_fail='ignore')}</operations>"
    order = element("rsc_order", first="db", then="web")
    text = tools.started(cib(primitive("db", inner=monitor) + primitive("web"), prefer("db", "node1") + order))
    plan = await plan_for_cib(tools, with_result(text, "db", "node1", "monitor", 7), CleanupRequest("db"))
    assert ("restart", "web") in [(action.kind, action.resource) for action in plan.impact.actions]
    assert required_flags(plan) == (PACEMAKER,)


async def test_cleanup_without_matching_failures_is_empty(tools: Tools) -> None:
    text = cib(DB + primitive("other"), attributes=FAILED_ON_NODE2)
    for request in (CleanupRequest("other"), CleanupRequest("power"), CleanupRequest("db", "node1")):
        assert (await plan_of(tools, text, request)).is_empty


async def test_unknown_name_is_a_usage_error(tools: Tools) -> None:
    requests = (
        StandbyRequest(("x",)),
        MoveRequest("x"),
        MoveRequest("power"),
        MoveRequest("db", "x"),
        CleanupRequest("x"),
    )
    for request in requests:
        with pytest.raises(UsageError):
            await plan_of(tools, cib(DB), request)


@pytest.mark.parametrize(("age", "node"), [(0, "node2"), (MOVE_LIFETIME + 5, "node1")])
async def test_constraint_loses_its_effect_after_its_lifetime(tools: Tools, age: int, node: str) -> None:
    preference = MoveConstraint("db", "node2")
    constraint = preference.to_xml("pacemaker-3.9", preference.expiry(time.time() - age, MOVE_LIFETIME))
    simulation = await tools.simulate(on_node1(DB, ET.tostring(constraint, encoding="unicode")))
    assert [action.node for action in simulation.actions] == [node]


@pytest.mark.parametrize(("schema", "role"), [("pacemaker-3.5", "Master"), ("pacemaker-3.10", "Promoted")])
def test_constraint_uses_a_role_that_the_schema_accepts(schema: str, role: str) -> None:
    assert MoveConstraint("db", "node2", for_promotion=True).to_xml(schema)[0].get("role") == role


@pytest.mark.parametrize(
    ("operation", "before", "after", "primary"),
    [
        ("db#promote_0", None, 1, "node1"),
        ("db#monitor_16000", None, 1, "node1"),
        ("vip#start_0", None, "INFINITY", "node1"),
        ("db#promote_0", 9, 10, "node1"),
        ("db#promote_0", 9, 9, "node3"),
        ("other#start_0", None, 1, "node3"),
    ],
)
async def test_constraint_loses_its_effect_after_a_new_failure_on_the_target(
    tools: Tools, operation: str, before: int | None, after: object, primary: str
) -> None:
    name = f"fail-count-{operation}"
    monitor = element("op", name="monitor", interval="16s")
    database = clone("db-clone", primitive("db", STATEFUL, inner=f"<operations>{monitor}</operations>"), promotable=1)
    attributes = scores(1001, 1000, 990)
    if before:
        attributes["node3"] = {**attributes["node3"], name: before}
    text = cib(database + primitive("vip", "ocf:heartbeat:IPaddr2"), PAF_CONSTRAINTS, attributes=attributes)
    plan = await plan_of(tools, text, MoveRequest("db", "node3"))
    simulation = await tools.simulate(
        tools.started(text),
        adds_constraints=plan.steps[0].scenario.adds_constraints,
        gains_attributes=(NodeAttribute("node3", name, str(after)),),
    )
    assert [service.main.promoted for service in simulation.after.services if service.is_working] == [(primary,)]


@pytest.mark.parametrize(("tools", "schema"), [("2.1", "pacemaker-3.5"), ("3.0", "pacemaker-4.0")], indirect=["tools"])
async def test_constraint_keeps_its_effect_if_an_earlier_fail_count_expires(tools: Tools, schema: str) -> None:
    constraint = MoveConstraint("db", "node2", fail_counts=(("fail-count-db#start_0", 2),))
    simulation = await tools.simulate(edited(on_node1(), ".", validate_with=schema), adds_constraints=(constraint,))
    assert [action.node for action in simulation.actions] == ["node2"]
