"""Which states of a replicated database deviate from a plan, and which actions only recover it. With the real tools."""

from dataclasses import replace

import pytest

from corotui.engine.observe.deviations import (
    Deviation,
    DeviationKind,
    down_services,
    pacemaker_deviations,
    unrelated_actions,
)
from corotui.engine.observe.outages import Circumstances, ServiceObserver
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.cib_xml import CibCopy
from tests.support.cibs import (
    NODES,
    PAF_CONSTRAINTS,
    Tools,
    cib,
    edited,
    prefer,
    primitive,
    promotable,
    scores,
    with_result,
    without,
)

pytestmark = pytest.mark.root

RESOURCES = promotable() + primitive("vip", "ocf:heartbeat:IPaddr2") + primitive("web")
MODE = ".//nvpair[@name='maintenance-mode']"
FAILED_PRIMARY = 9
NOT_RUNNING = 7


async def sample_of(tools: Tools, text: str) -> Sample:
    return Sample((await tools.load(text)).state, CibCopy(text.encode()))


async def before_restart(tools: Tools) -> tuple[Assumptions, str]:
    """Return the assumptions and the CIB in maintenance mode. node1 has the primary, and node2 has web."""
    constraints = PAF_CONSTRAINTS + prefer("web", "node2")
    options = {"maintenance-mode": "false"}
    text = tools.started(cib(RESOURCES, constraints, options=options, attributes=scores(1001, 1000, 990)), 2)
    state = (await sample_of(tools, text)).state
    assumed = Assumptions(NODES, True, state, {name: name for name in NODES})
    return assumed, edited(text, MODE, value="true")


def lost(text: str, node: str) -> str:
    text = text.replace(f'uname="{node}" in_ccm="true"', f'uname="{node}" in_ccm="false"')
    return edited(text, f".//node_state[@uname='{node}']", crmd="offline", join="down")


async def deviations(tools: Tools, assumed: Assumptions, text: str, *away: str) -> set[Deviation]:
    return pacemaker_deviations(assumed, await sample_of(tools, text), away, True)


async def test_restart_of_the_primarys_node_is_no_deviation(tools: Tools) -> None:
    assumed, text = await before_restart(tools)
    detached = edited(lost(text, "node1"), ".//node_state[@uname='node1']", expected="down")
    unprobed = without(text, ".//node_state[@uname='node1']/lrm/lrm_resources/lrm_resource")
    assert not await deviations(tools, assumed, text)
    assert not await deviations(tools, assumed, detached, "node1")
    assert not await deviations(tools, assumed, unprobed)


async def test_switch_of_maintenance_mode_is_a_deviation(tools: Tools) -> None:
    assumed, text = await before_restart(tools)
    assert await deviations(tools, assumed, edited(text, MODE, value="false")) == {
        Deviation(DeviationKind.MAINTENANCE_ENDED)
    }
    assert pacemaker_deviations(assumed, await sample_of(tools, text), (), False) == {
        Deviation(DeviationKind.MAINTENANCE_SET)
    }


@pytest.mark.parametrize(
    ("resource", "node", "code", "down"),
    [
        ("db", "node1", FAILED_PRIMARY, ["db"]),
        ("db", "node1", NOT_RUNNING, ["db"]),
        ("db", "node3", NOT_RUNNING, []),
        ("vip", "node1", NOT_RUNNING, ["db"]),
        ("web", "node2", 1, ["web"]),
    ],
)
async def test_end_of_maintenance_mode_only_recovers_a_failure(
    tools: Tools, resource: str, node: str, code: int, down: list[str]
) -> None:
    assumed, text = await before_restart(tools)
    text = with_result(text, resource, node, "monitor", code)
    sample = await sample_of(tools, text)
    found = await deviations(tools, assumed, text)
    # Pacemaker records no failure for an unmanaged resource that has stopped cleanly.
    kind = DeviationKind.RESOURCE_STOPPED if code == NOT_RUNNING else DeviationKind.RESOURCE_FAILED
    assert Deviation(kind, resource, (node,)) in found
    assert [deviation.subject for deviation in found if deviation.kind is DeviationKind.SERVICE_DOWN] == down
    assert down_services(assumed, sample) == down
    actions = (await tools.simulate(text, ends_maintenance=True)).actions
    assert actions
    assert not unrelated_actions(actions, assumed, sample, found)


@pytest.mark.parametrize(("node", "down"), [("node1", ["db"]), ("node2", ["web"]), ("node3", [])])
async def test_end_of_maintenance_mode_only_recovers_a_lost_node(tools: Tools, node: str, down: list[str]) -> None:
    assumed, text = await before_restart(tools)
    text = lost(text, node)
    sample = await sample_of(tools, text)
    found = await deviations(tools, assumed, text)
    assert Deviation(DeviationKind.NODE_LOST, nodes=(node,)) in found
    assert down_services(assumed, sample, [node]) == down
    actions = (await tools.simulate(text, ends_maintenance=True)).actions
    assert actions
    assert not unrelated_actions(actions, assumed, sample, found)


async def test_move_of_a_working_service_is_more_than_a_recovery(tools: Tools) -> None:
    assumed, text = await before_restart(tools)
    text = edited(with_result(text, "db", "node3", "monitor", NOT_RUNNING), ".//rsc_location", node="node1")
    actions = (await tools.simulate(text, ends_maintenance=True)).actions
    found = await deviations(tools, assumed, text)
    unrelated = unrelated_actions(actions, assumed, await sample_of(tools, text), found)
    assert {action.resource for action in unrelated} == {"web"}


async def test_earlier_failure_is_no_deviation_while_the_instance_stops(tools: Tools) -> None:
    """The pending stop replaces the successful start in the history, so `crm_mon` shows the instance as failed."""
    assumed, text = await before_restart(tools)
    assumed = replace(assumed, fail_counts={("db", "node3"): 1}, interrupted=frozenset({"db"}))
    failed = with_result(edited(text, MODE, value="false"), "db", "node3", "promote", 1, call=900)
    stopping = with_result(failed, "db", "node3", "stop", 0, call=-1, **{"op-status": "-1", "rc-code": "193"})
    sample = await sample_of(tools, stopping)
    assert [resource.failed_on for resource in sample.state.resources if resource.name == "db"] == [("node3",)]
    assert not pacemaker_deviations(assumed, sample, (), False)


async def test_planned_interruption_and_earlier_failure_are_no_deviations(tools: Tools) -> None:
    assumed, text = await before_restart(tools)
    stopped = with_result(text, "web", "node2", "stop", 0)
    assert Deviation(DeviationKind.SERVICE_DOWN, "web") in await deviations(tools, assumed, stopped)
    assert not await deviations(tools, replace(assumed, interrupted=frozenset({"web"})), stopped)
    failed_before = with_result(with_result(text, "web", "node3", "start", 1), "web", "node3", "stop", 0, call=1001)
    known = replace(assumed, fail_counts={("web", "node3"): 1_000_000})
    assert Deviation(DeviationKind.RESOURCE_FAILED, "web", ("node3",)) in await deviations(
        tools, assumed, failed_before
    )
    assert not await deviations(tools, known, failed_before)


async def test_further_failure_of_a_service_that_was_down_is_no_deviation(tools: Tools) -> None:
    assumed, text = await before_restart(tools)
    down = with_result(text, "db", "node1", "monitor", FAILED_PRIMARY)
    assumed = replace(assumed, pacemaker=(await sample_of(tools, edited(down, MODE, value="false"))).state)
    assert not await deviations(tools, assumed, with_result(down, "db", "node2", "monitor", 1))


async def test_outage_begins_with_its_first_sign_and_ends_with_the_recovery(tools: Tools) -> None:
    assumed, text = await before_restart(tools)
    down = await sample_of(tools, with_result(text, "db", "node1", "monitor", FAILED_PRIMARY))
    up = await sample_of(tools, text)
    failed_check = down.state.taken_at - 5
    observer = ServiceObserver(assumed, (), began=failed_check - 1)
    known = Circumstances(suspected_at=lambda _: [failed_check])
    observer.update(replace(up, state=replace(up.state, taken_at=failed_check + 1)), known)
    observer.update(down, known)
    assert (observer.ongoing, observer.needs_confirmation) == ((), True)
    observer.update(down, known)
    assert ([outage.since for outage in observer.ongoing], observer.unplanned) == ([failed_check], ["db"])
    observer.update(up, Circumstances())
    assert [(outage.since, outage.until) for outage in observer.outages] == [(failed_check, up.state.taken_at)]
