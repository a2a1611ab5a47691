"""Reasons and actions in states that last only briefly or need an unusual configuration, with the real tools."""

import re
import time

import pytest

from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.graph import ActionKind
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
    edited,
    element,
    examine,
    prefer,
    primitive,
    promotable,
    scores,
    with_result,
)

pytestmark = pytest.mark.root

DB = primitive("db")


async def test_resource_is_stopped_because_its_nodes_shut_down(tools: Tools) -> None:
    text = cib(DB, ban("db", "node3"), attributes=scores(1790000000, 1790000000, name="shutdown"))
    diagnosis = await examine(tools, tools.started(text))
    assert diagnosis.causes == {"db": ("db", {ObstacleKind.SHUTTING_DOWN, ObstacleKind.CONSTRAINT})}


async def test_ticket_for_the_promoted_role_stops_all_instances_with_loss_policy_stop(tools: Tools) -> None:
    ticket = element("rsc_ticket", rsc="db-clone", rsc_role="Promoted", ticket="site", loss_policy="stop")
    diagnosis = await examine(tools, tools.started(cib(promotable(), ticket, attributes=scores(10, 10, 10))))
    assert [code for _, code, _ in diagnosis.findings] == ["ticket-not-granted"]


async def test_failures_of_a_guest_node_count_for_its_virtual_machine(tools: Tools) -> None:
    text = cib(GUEST, IN_GUEST, attributes=scores("INFINITY", "INFINITY", "INFINITY", name="fail-count-guest#start_0"))
    diagnosis = await examine(tools, tools.started(text))
    assert diagnosis.causes["vm"] == ("vm", {ObstacleKind.FAILURE})


async def test_failed_connection_waits_for_its_reconnect_interval(tools: Tools) -> None:
    now = int(time.time())
    failed = {"node1": {"fail-count-edge#monitor_10000": 1, "last-failure-edge#monitor_10000": now}}
    edge = primitive("edge", REMOTE, {"reconnect_interval": "1h"})
    text = with_result(
        tools.started(cib(edge, prefer("edge", "node1"), attributes=failed), 2), "edge", "node1", "monitor", 1
    )
    text = edited(text, ".//lrm_rsc_op[@id='edge_last_failure_0']", last_rc_change=now)
    diagnosis = await examine(tools, tools.started(text))
    assert diagnosis.causes == {"edge": ("edge", {ObstacleKind.FAILURE})}


async def test_failure_without_its_own_history_entry_is_found(tools: Tools) -> None:
    text = tools.started(cib(DB, prefer("db", "node1"), options={"stonith-enabled": "false"}))
    text = edited(with_result(text, "db", "node1", "stop", 1), ".//*[@id='db_last_failure_0']", id="db_stop_0")
    assert (await examine(tools, text)).causes == {"db": ("db", {ObstacleKind.FAILURE})}


@pytest.mark.parametrize("setting", ["target-role", "maintenance-mode"])
async def test_failed_stop_is_the_reason_for_a_block_despite_a_setting(tools: Tools, setting: str) -> None:
    resource = primitive("db", target_role="Started")
    options = {"stonith-enabled": "false", "maintenance-mode": "false"}
    text = with_result(tools.started(cib(resource, prefer("db", "node1"), options=options)), "db", "node1", "stop", 1)
    text = edited(text, f".//nvpair[@name='{setting}']", value="Stopped" if setting == "target-role" else "true")
    assert (await examine(tools, text)).causes == {"db": ("db", {ObstacleKind.FAILURE})}


async def test_known_obstacles_are_kept_if_another_node_is_excluded_for_an_unknown_reason(tools: Tools) -> None:
    only = element("rsc_location", rsc="db", node="node1", score=0, resource_discovery="exclusive")
    findings = await tools.diagnose(tools.started(cib(DB, only, standby="node1")))
    assert [(finding.code, finding.certain) for finding in findings] == [("node-standby", True)]


async def test_scores_on_the_hosts_do_not_promote_a_bundle_that_keeps_its_own(tools: Tools) -> None:
    store = bundle("store", primitive("db", STATEFUL), replicas=2, promoted_max=1)
    diagnosis = await examine(tools, tools.started(cib(store, nodes=2, attributes=scores(10, 5)), 3))
    assert diagnosis.causes == {"db": ("db", {ObstacleKind.NO_PROMOTION_SCORE})}


async def test_start_in_progress_is_not_a_restart(tools: Tools) -> None:
    text = tools.started(cib(DB, prefer("db", "node1")))
    text = edited(text, ".//lrm_resource[@id='db']/*[@operation='start']", op_status=-1, rc_code=193, call_id=-1)
    assert [action.kind for action in (await tools.simulate(text)).actions] == [ActionKind.START]


async def test_cleanup_after_a_migration_interrupts_nothing(tools: Tools) -> None:
    text = tools.started(cib(primitive("db", allow_migrate="true"), prefer("db", "node1")))
    nodes = {"migrate_source": "node1", "migrate_target": "node2"}
    text = with_result(text, "db", "node1", "migrate_to", 0, **nodes)
    text = with_result(text, "db", "node2", "migrate_from", 0, **nodes)
    text = edited(text, ".//rsc_location[@rsc='db']", node="node2")
    assert (await tools.simulate(text)).actions == ()


async def test_cib_of_a_newer_pacemaker_is_reviewed_with_a_limit(tools: Tools) -> None:
    text = tools.started(cib(DB))
    usual = await tools.review(text)
    newer_text = re.sub(r'(<cib [^>]*crm_feature_set=")[\d.]+', r"\g<1>3.99.0", text)
    newer_text = re.sub(r'(in_ccm|crmd)="(true|online)"', r'\1="1798623301"', newer_text)
    assert all(node.online for node in (await tools.load(newer_text)).state.nodes)
    newer = await tools.review(newer_text)
    assert [finding.code for finding in newer.findings] == [finding.code for finding in usual.findings]
    assert len((await tools.load(newer_text)).limits) == 1
    assert len(newer.outcomes) == len(NODES)


async def test_failure_that_will_expire_needs_no_cleanup(tools: Tools) -> None:
    now = int(time.time())
    failed = {"node1": {"fail-count-db#start_0": "INFINITY", "last-failure-db#start_0": now}}
    text = tools.started(cib(primitive("db", failure_timeout="1h"), nodes=1, attributes=failed))
    text = with_result(text, "db", "node1", "start", 1)
    text = edited(text, ".//lrm_rsc_op[@id='db_last_failure_0']", last_rc_change=now)
    diagnosis = await examine(tools, tools.started(text))
    assert any("failure-timeout=1h" in text for text in diagnosis.explanations), diagnosis


async def test_failure_has_the_fail_count_of_its_own_action(tools: Tools) -> None:
    counts = {"fail-count-db#monitor_10000": 2, "fail-count-db#monitor_20000": 1, "fail-count-db#start_0": 4}
    text = with_result(tools.started(cib(DB, nodes=1, attributes={"node1": counts})), "db", "node1", "monitor", 1)
    assert [failure.count for failure in parse_cib(text).config.failures] == [3]
