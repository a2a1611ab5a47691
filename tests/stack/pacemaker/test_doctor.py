"""The services and the diagnosis of a CIB, with the real tools."""

import pytest

from corotui.cluster.finding import Severity
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.offline import local_shell
from corotui.stack.pacemaker.scheduler import ask_scheduler
from corotui.stack.pacemaker.services import ServiceState
from tests.support.cibs import (
    GUEST,
    IN_GUEST,
    NODES,
    REMOTE,
    STATEFUL,
    Tools,
    ban,
    bundle,
    cib,
    clone,
    edited,
    element,
    examine,
    pairs,
    prefer,
    primitive,
    promotable,
    scores,
    with_result,
    without,
)

pytestmark = pytest.mark.root

DB = primitive("db")
APP = primitive("app")
PAIR_FIRST = clone("db-clone", DB, clone_min=2) + APP
DB_THEN_APP = element("rsc_order", first="db-clone", then="app")
PROMOTE_ANYWHERE = (
    '<rsc_location id="anywhere" rsc="db-clone"><rule id="all" role="Promoted" score="50">'
    f"{element('expression', attribute='#uname', operation='defined')}</rule></rsc_location>"
)


async def test_scheduler_reports_scores_and_blocked_actions(tools: Tools) -> None:
    resources = promotable() + primitive("disk") + APP
    constraints = ban("disk", *NODES) + ban("app", "node1") + element("rsc_order", first="disk", then="app")
    text = tools.started(cib(resources, constraints, attributes=scores(30, 20, 10)))
    output = await ask_scheduler(local_shell(), CibCopy(text.encode()))
    assert (output.allowed_nodes["app"], "disk" in output.allowed_nodes) == (("node2", "node3"), False)
    assert output.promotion_scores["db"] == {"node1": 30, "node2": 20, "node3": 10}
    assert [(action.task, action.resource, action.is_blocked) for action in output.actions] == [("start", "app", True)]


async def test_clone_with_one_blocked_instance_is_degraded(tools: Tools) -> None:
    monitor = f"<operations>{element('op', name='monitor', interval='10s', on_fail='block')}</operations>"
    text = tools.started(cib(clone("webs", primitive("web", inner=monitor))))
    text = with_result(text, "web", "node3", "monitor", 1)
    (service,) = (await tools.load(text)).state.services
    assert (service.state, service.main.state) == (ServiceState.DEGRADED, "running")
    assert (sorted(service.main.working), service.main.blocked_on) == (["node1", "node2"], ("node3",))
    assert (await examine(tools, text)).findings == [(Severity.WARNING, "resource-failed", "web")]


async def test_dependency_of_the_promoted_role_does_not_hide_an_outage(tools: Tools) -> None:
    needs = element("rsc_order", first="app", then="db-clone", first_action="start", then_action="promote")
    text = cib(promotable() + primitive("app", target_role="Stopped"), needs + ban("db-clone", *NODES))
    diagnosis = await examine(tools, tools.started(text))
    assert sorted(diagnosis.services.values()) == [ServiceState.DISABLED, ServiceState.DOWN]
    assert diagnosis.causes["db"] == ("db", {ObstacleKind.CONSTRAINT})


async def test_removed_clone_is_not_active_twice(tools: Tools) -> None:
    text = without(tools.started(cib(clone("webs", primitive("web")) + DB)), ".//clone")
    assert (await examine(tools, text)).findings == [(Severity.WARNING, "resource-unmanaged", "web")]


async def test_clone_min_is_traced_to_the_node_in_standby(tools: Tools) -> None:
    text = tools.started(cib(PAIR_FIRST, DB_THEN_APP, nodes=2, standby="node2"))
    diagnosis = await examine(tools, text)
    assert diagnosis.causes["app"] == ("db", {ObstacleKind.STANDBY})
    assert diagnosis.findings == [(Severity.ERROR, "node-standby", "db")]


async def test_remote_node_cannot_host_another_connection(tools: Tools) -> None:
    resources = primitive("edge", REMOTE) + primitive("far", REMOTE) + DB
    text = cib(resources, ban("far", "node1", "node2") + prefer("db", "edge"), standby="node3")
    diagnosis = await examine(tools, tools.started(text, 2))
    assert diagnosis.causes == {"far": ("far", {ObstacleKind.CONSTRAINT, ObstacleKind.STANDBY})}
    assert diagnosis.findings[0] == (Severity.ERROR, "node-standby", "far")


async def test_resource_that_a_rule_in_the_defaults_unmanages_is_not_about_to_start(tools: Tools) -> None:
    dummies = element("rsc_expression", **{"class": "ocf", "provider": "pacemaker", "type": "Dummy"})
    rule = f'<rule id="dummies" score="INFINITY">{dummies}</rule>'
    defaults = f"<rsc_defaults>{pairs('meta_attributes', {'is-managed': 'false'}, rule)}</rsc_defaults>"
    diagnosis = await examine(tools, tools.started(cib(DB, sections=defaults)))
    assert diagnosis.causes == {"db": ("db", {ObstacleKind.UNMANAGED})}


async def test_bundle_with_a_node_in_standby_is_degraded(tools: Tools) -> None:
    diagnosis = await examine(tools, tools.started(cib(bundle("store", DB, replicas=3), standby="node3"), 2))
    assert (list(diagnosis.services.values()), diagnosis.causes) == ([ServiceState.DEGRADED], {})
    assert {severity for severity, _, _ in diagnosis.findings} == {Severity.WARNING}


async def test_promotable_bundle_without_scores_lacks_a_promotion_score(tools: Tools) -> None:
    text = cib(bundle("store", primitive("db", STATEFUL), replicas=2, promoted_max=1), nodes=2)
    diagnosis = await examine(tools, tools.started(text, 2))
    assert diagnosis.causes == {"db": ("db", {ObstacleKind.NO_PROMOTION_SCORE})}
    assert diagnosis.findings == [(Severity.ERROR, "resource-not-promoted", "db")]


async def test_working_bundle_is_not_blamed_for_another_dependency(tools: Tools) -> None:
    db = primitive("db", STATEFUL, container_attribute_target="host")
    resources = bundle("store", db, replicas=2, promoted_max=1) + primitive("disk") + APP
    constraints = element("rsc_order", first="store", first_action="promote", then="app", then_action="start")
    constraints += element("rsc_order", first="disk", then="app") + ban("disk", "node1", "node2")
    diagnosis = await examine(tools, tools.started(cib(resources, constraints, nodes=2, attributes=scores(10, 5)), 3))
    assert diagnosis.causes == dict.fromkeys(("disk", "app"), ("disk", {ObstacleKind.CONSTRAINT}))


async def test_resource_in_a_disabled_guest_is_traced_to_the_virtual_machine(tools: Tools) -> None:
    text = tools.started(cib(GUEST, IN_GUEST), 2)
    text = tools.started(edited(text, ".//primitive[@id='vm']//nvpair[@name='target-role']", value="Stopped"))
    text = with_result(text, "guest", "node2", "monitor", 1, call=1)  # a failure before the last stop
    diagnosis = await examine(tools, text)
    assert diagnosis.causes["db"] == ("vm", {ObstacleKind.DISABLED})
    assert "resource-failed" not in [code for _, code, _ in diagnosis.findings]


async def test_blocked_group_is_traced_to_the_member_that_is_active_twice(tools: Tools) -> None:
    meta = pairs("meta_attributes", {"multiple-active": "block"})
    text = tools.started(cib(f'<group id="stack">{meta}{DB}{APP}</group>', prefer("stack", "node1")))
    diagnosis = await examine(tools, with_result(text, "db", "node2", "start", 0))
    assert diagnosis.causes["app"][1] == {ObstacleKind.ACTIVE_TWICE}
    assert (Severity.ERROR, "resource-twice", "db") in diagnosis.findings


@pytest.mark.parametrize(
    ("attributes", "constraints", "codes"),
    [
        ({"node1": {"master-db:0": 5}, "node2": {"master-db:1": 10}}, "", []),
        (
            {"node2": {"master-db": 10}},
            PROMOTE_ANYWHERE,
            [],
        ),
        ({"node2": {"master-db": 10}}, "", ["resource-no-failover"]),
    ],
    ids=["instance-score", "score-from-rule", "no-score"],
)
async def test_missing_failover_is_reported_only_if_no_standby_can_be_promoted(
    tools: Tools, attributes: dict[str, dict[str, object]], constraints: str, codes: list[str]
) -> None:
    text = tools.started(cib(promotable(), constraints, nodes=2, attributes=attributes))
    for number in (0, 1):  # Pacemaker finds the score of an instance by the name in its history
        if f"master-db:{number}" in text:
            text = edited(text, f"status/node_state[@id='{number + 1}']//lrm_resource[@id='db']", id=f"db:{number}")
    assert [finding.code for finding in await tools.diagnose(text)] == codes
    assert bool((await tools.simulate(text, failing=("node2",))).outages) == bool(codes)


async def test_exclusive_discovery_is_the_reason_on_the_other_nodes(tools: Tools) -> None:
    only = element("rsc_location", rsc="db", node="node1", score="100", resource_discovery="exclusive")
    diagnosis = await examine(tools, tools.started(cib(DB, only, standby="node1")))
    assert diagnosis.causes == {"db": ("db", {ObstacleKind.NOT_DISCOVERED, ObstacleKind.STANDBY})}
