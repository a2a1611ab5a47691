"""Situations in which the evidence of a finding about a resource holds, and a bolder sentence would be false."""

import pytest

from corotui.cluster.finding import Severity
from corotui.monitor.health import HealthKind, pacemaker_problems
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.stack.pacemaker.services import DownDoubt, ServiceState
from tests.support.cibs import DUMMY, NODES, Tools, ban, cib, element, examine, pairs, prefer, primitive, with_result

pytestmark = pytest.mark.root

FILE_SYSTEM = "ocf:heartbeat:Filesystem"
BLOCKING_STOP = f"<operations>{element('op', name='stop', interval='0', on_fail='block')}</operations>"
ALL_DAY = f'<date_expression id="hours" operation="date_spec">{element("date_spec", hours="0-23")}</date_expression>'
WINDOW = element("date_expression", operation="in_range", start="2020-01-01", end="2090-01-01")
FOR_GOOD = element("date_expression", operation="gt", start="2020-01-01")
NO_NETWORK = element("expression", attribute="pingd", operation="not_defined")


def banned_if(*conditions: str) -> str:
    rule = f'<rule id="when" score="-INFINITY" boolean-op="or">{"".join(conditions)}</rule>'
    return f'<rsc_location id="timetable" rsc="job">{rule}</rsc_location>'


async def test_failed_stops_on_all_nodes_are_no_running_instances(tools: Tools) -> None:
    text = tools.started(cib(primitive("db", inner=BLOCKING_STOP)))
    for node in NODES:
        text = with_result(text, "db", node, "stop", 6, **{"exit-reason": "no socket directory"})
    state = (await tools.load(text)).state
    assert HealthKind.ACTIVE_TWICE not in {problem.kind for problem in pacemaker_problems(state)}
    (finding,) = await tools.diagnose(text)
    assert finding.code == "resource-failed"
    assert "no socket directory" in finding.what
    assert finding.remedies


@pytest.mark.parametrize(("node", "is_corrected_first"), [("node1", False), ("node2", True)], ids=["monitor", "probe"])
async def test_failed_probe_is_corrected_before_the_resource_is_managed(tools: Tools, node, is_corrected_first) -> None:
    text = tools.started(cib(primitive("db", is_managed="true"), prefer("db", "node1")))
    text = text.replace('name="is-managed" value="true"', 'name="is-managed" value="false"')
    probe = {"interval": "0", "operation_key": "db_monitor_0"} if is_corrected_first else {}
    (finding,) = await tools.diagnose(with_result(text, "db", node, "monitor", 1, **probe))
    assert finding.remedies[0].needs_search is is_corrected_first


async def test_two_successful_results_are_two_instances(tools: Tools) -> None:
    text = tools.started(cib(primitive("db", multiple_active="block")))
    for node in NODES[:2]:
        text = with_result(text, "db", node, "start", 0)
    (finding,) = await tools.diagnose(text)
    assert (finding.code, finding.certain, bool(finding.remedies)) == ("resource-twice", True, True)


async def test_exit_code_is_quoted_and_not_turned_into_a_cause(tools: Tools) -> None:
    text = tools.started(cib(primitive("db"), ban("db", *NODES[1:])))
    text = with_result(with_result(text, "db", "node1", "start", 6), "db", "node1", "stop", 0, call=1001)
    (finding,) = await tools.diagnose(text)
    assert ('"not configured"' in finding.what, "parameter" in finding.what) == (True, False)


async def test_step_names_the_parameter_whose_value_is_in_the_exit_reason(tools: Tools) -> None:
    dns = primitive("dns", parameters={"named": "no_such", "named_user": "bind", "password": "no_such"})
    text = tools.started(cib(dns, ban("dns", *NODES[1:])))
    text = with_result(text, "dns", "node1", "start", 5, **{"exit-reason": "couldn't find command: no_such"})
    (finding,) = await tools.diagnose(with_result(text, "dns", "node1", "stop", 0, call=1001))
    assert "--set-parameter named -v" in finding.remedies[0].manual
    assert "password" not in finding.remedies[0].manual


@pytest.mark.parametrize("condition", [ALL_DAY, WINDOW], ids=["recurring", "window"])
async def test_resource_outside_its_schedule_is_no_fault(tools: Tools, condition: str) -> None:
    constraints = banned_if(condition) + element("rsc_order", first="job", then="report")
    text = tools.started(cib(primitive("job") + primitive("report") + primitive("db"), constraints))
    diagnosis = await examine(tools, text)
    assert diagnosis.services == {"job": ServiceState.DISABLED, "report": ServiceState.DISABLED, "db": ServiceState.UP}
    assert diagnosis.causes["report"] == ("job", {ObstacleKind.TIME_RULE})
    assert [severity for severity, _, _ in diagnosis.findings] == [Severity.INFO]


@pytest.mark.parametrize("conditions", [(FOR_GOOD,), (ALL_DAY, NO_NETWORK)], ids=["no-end", "with-attribute"])
async def test_rule_that_is_no_schedule_leaves_the_service_down(tools: Tools, conditions: tuple[str, ...]) -> None:
    diagnosis = await examine(tools, tools.started(cib(primitive("job"), banned_if(*conditions))))
    assert diagnosis.services == {"job": ServiceState.DOWN}


async def test_schedule_of_one_node_does_not_hide_an_outage_on_the_others(tools: Tools) -> None:
    on_node1 = element("expression", attribute="#uname", operation="eq", value="node1")
    rule = banned_if(ALL_DAY, on_node1).replace('boolean-op="or"', 'boolean-op="and"')
    diagnosis = await examine(tools, tools.started(cib(primitive("job"), rule + ban("job", "node3"), standby="node2")))
    assert diagnosis.services == {"job": ServiceState.DOWN}


async def test_blocked_service_is_stuck_and_not_called_down(tools: Tools) -> None:
    text = tools.started(cib(primitive("db", inner=BLOCKING_STOP), ban("db", *NODES[1:])))
    (service,) = (await tools.load(with_result(text, "db", "node1", "stop", 5))).state.services
    assert (service.state, service.doubt) == (ServiceState.DOWN, DownDoubt.STUCK)


@pytest.mark.parametrize(("agent", "severity"), [("ocf:heartbeat:IPaddr2", Severity.INFO), (DUMMY, Severity.ERROR)])
async def test_disabled_service_is_an_error_only_if_another_service_needs_it(
    tools: Tools, agent: str, severity: Severity
) -> None:
    resources = primitive("db", target_role="Stopped") + primitive("front", agent)
    together = element("rsc_colocation", rsc="front", with_rsc="db", score="INFINITY")
    diagnosis = await examine(tools, tools.started(cib(resources, together)))
    assert diagnosis.findings == [(severity, "resource-disabled", "db")]


async def test_ban_is_not_the_cause_on_a_node_that_is_too_small_anyway(tools: Tools) -> None:
    large = primitive("db", inner=pairs("utilization", {"memory": 4096}))
    leftover = '<rsc_location id="cli-ban-db-on-node3" rsc="db" node="node3" score="-INFINITY"/>'
    text = cib(large, leftover, option_sets=pairs("cluster_property_set", {"placement-strategy": "utilization"}))
    assert (await examine(tools, tools.started(text))).causes == {"db": ("db", {ObstacleKind.CAPACITY})}


@pytest.mark.parametrize(("first", "doubt"), [("ocf:heartbeat:nginx", DownDoubt.PARTIAL), (FILE_SYSTEM, None)])
async def test_group_is_only_partly_down_while_a_program_of_it_runs(
    tools: Tools, first: str, doubt: DownDoubt | None
) -> None:
    group = f'<group id="www">{primitive("first", first)}{primitive("last")}</group>'
    (service,) = (await tools.load(tools.started(cib(group, ban("last", *NODES))))).state.services
    assert (service.state, service.doubt) == (ServiceState.DOWN, doubt)
