"""When a move is given up, and when it can be aborted."""

from dataclasses import replace

import pytest

from corotui.changes.actions.target import MoveTarget
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus
from tests.support.cibs import PAF, PAF_CONSTRAINTS, cib

TARGET = MoveTarget("db-clone", "node1", frozenset())
NODES = ("node1", "node2")
ONLINE = PacemakerNode("node1", online=True)


def promoted_on(*nodes: str, target: PacemakerNode = ONLINE) -> Pacemaker:
    db = Resource("db", nodes=NODES, promoted=nodes, is_clone=True, needs_promotion=True, parents=("db-clone",))
    resources = (db, Resource("vip", nodes=nodes, service="db"), Resource("other"))
    return Pacemaker(PacemakerStatus.KNOWN, nodes=(target,), resources=resources)


def failed_on_node1(resource: str) -> CibCopy:
    history = f'<lrm_resource id="{resource}"><lrm_rsc_op operation="start" rc-code="1"/></lrm_resource></node_state>'
    return CibCopy(cib(PAF, PAF_CONSTRAINTS).replace("</node_state>", history, 1).encode())


@pytest.mark.parametrize(("resource", "gives_up"), [("db", True), ("vip", True), ("other", False)])
def test_only_a_part_of_the_service_is_a_setback(resource: str, gives_up: bool) -> None:
    assert bool(TARGET.setback(promoted_on(), failed_on_node1(resource))) == gives_up


def test_earlier_remote_or_recovered_failure_is_no_setback() -> None:
    copy = failed_on_node1("db")
    assert TARGET.setback(promoted_on("node2"), copy)
    assert not replace(TARGET, earlier_failures=frozenset(copy.history.failures)).setback(promoted_on(), copy)
    assert not replace(TARGET, node="node2").setback(promoted_on(), copy)
    assert not TARGET.setback(promoted_on("node1"), copy)


@pytest.mark.parametrize("change", [{"online": False}, {"unclean": True}, {"standby": True}, {"shutting_down": True}])
def test_unavailable_target_is_a_setback(change: dict[str, bool]) -> None:
    assert TARGET.setback(promoted_on(target=replace(ONLINE, **change)), failed_on_node1("other"))


@pytest.mark.parametrize(("primaries", "has_begun"), [(("node2",), False), ((), True), (("node1",), True)])
def test_switchover_begins_with_the_demotion(primaries: tuple[str, ...], has_begun: bool) -> None:
    assert TARGET.is_switching_over(promoted_on(*primaries)) == has_begun


@pytest.mark.parametrize(("action", "has_begun"), [(PendingAction.MIGRATING, True), (PendingAction.STOPPING, False)])
def test_live_migration_counts_as_a_switchover(action: PendingAction, has_begun: bool) -> None:
    state = Pacemaker(
        PacemakerStatus.KNOWN, resources=(Resource("vm", nodes=("node2",), transitions={"node2": action}),)
    )
    assert replace(TARGET, resource="vm").is_switching_over(state) == has_begun


def test_abort_allows_for_the_notifications_before_a_demotion() -> None:
    state = promoted_on("node2")
    assert TARGET.reaction_time(state) > replace(TARGET, resource="other").reaction_time(state)
