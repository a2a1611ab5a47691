"""The stages that are simulated, the use of their results, and the cases that rule out maintenance mode."""

from dataclasses import replace
from datetime import UTC, datetime
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.changes.config.plan_json import plan_from_json, plan_to_json
from corotui.conf.version import Version
from corotui.engine.approve.approval import required_flags
from corotui.engine.approve.overrides import impact_refusals
from corotui.engine.nodes.service import PacemakerState
from corotui.engine.observe.history_check import History, newly_fenced
from corotui.engine.predict import prediction
from corotui.engine.predict.expectation import Expectation, Placement, placement_differences
from corotui.engine.predict.impact import Impact, QuorumEffect, QuorumImpact, ResourceEffect, ResourceImpact
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.engine.predict.resets import ChangeContext
from corotui.engine.predict.stages import Stage, stages_of
from corotui.engine.requests import StartOrder
from corotui.logs.fence_history import parse_fence_history
from corotui.resets.sbd import Sbd
from corotui.stack.pacemaker.cib import Cib, TicketRule
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.simulation import Simulation
from tests.support.rollout.idle_pacemaker import running_on
from tests.support.rollout.plan_builder import CONF, NAMES
from tests.support.stacks import PAIR, POWER, cluster, service

INTERRUPTED = QuorumImpact(QuorumEffect.INTERRUPTED)
MOVE = Action(ActionKind.MOVE, "db", "node1", "node2")


@pytest.mark.parametrize(
    ("impact", "order", "starts", "stages"),
    [
        (Impact(QuorumImpact(QuorumEffect.KEPT)), StartOrder.TOGETHER, (), []),
        (Impact(removed=("node3",)), StartOrder.TOGETHER, (), [Stage(("node3",))]),
        (
            Impact(restarted=NAMES[:2]),
            StartOrder.ROLLING,
            NAMES[:2],
            [Stage(("node1",)), Stage((), ("node1",), True), Stage(("node2",)), Stage((), ("node2",), True)],
        ),
        (
            Impact(INTERRUPTED, restarted=NAMES),
            StartOrder.TOGETHER,
            NAMES,
            [Stage(NAMES), Stage((), NAMES, True, is_cold_start=True)],
        ),
        (
            Impact(INTERRUPTED, restarted=NAMES[:2]),
            StartOrder.TOGETHER,
            NAMES[:2],
            [Stage(NAMES[:2]), Stage(quorum=False), Stage((), NAMES[:2], True)],
        ),
        (Impact(QuorumImpact(QuorumEffect.REGAINED)), StartOrder.TOGETHER, (), [Stage(quorum=True)]),
    ],
)
def test_stages_follow_the_order_of_execution(
    impact: Impact, order: StartOrder, starts: tuple[str, ...], stages: list[Stage]
) -> None:
    assert stages_of(impact, order, NAMES, starts, is_quorate_after=True) == stages


def test_cluster_without_pacemaker_has_no_stage_to_simulate() -> None:
    assert not stages_of(Impact(INTERRUPTED, restarted=NAMES), StartOrder.TOGETHER, (), (), is_quorate_after=True)


@pytest.mark.parametrize(
    ("kind", "flags"),
    [
        *((kind, ["--allow-pacemaker"]) for kind in ("demote", "stop", "restart", "move")),
        *((kind, []) for kind in ("start", "promote", "migrate", "reload", "unfence")),
    ],
)
def test_only_actions_that_interrupt_a_resource_need_the_flag(kind: str, flags: list[str]) -> None:
    impact = Impact(actions=(replace(MOVE, kind=ActionKind(kind)),))
    assert [refusal.flag for refusal in impact_refusals(impact)] == flags


def test_live_migration_needs_the_flag_if_the_resource_leaves_a_node_that_stops() -> None:
    migration = Action(ActionKind.MIGRATE, "vm", "node1", "node2")
    leaving = ResourceImpact("node1", ("vm",), ResourceEffect.MOVED)
    impact = Impact(stopped=("node1",), resources=(leaving,), actions=(migration,))
    assert [(refusal.node, refusal.flag) for refusal in impact_refusals(impact)] == [("node1", "--allow-pacemaker")]


@pytest.mark.parametrize(
    ("is_exact", "nodes", "promoted", "kinds"),
    [
        (True, NAMES[:2], ("node1",), []),
        (True, NAMES[:2], ("node2",), ["promotion"]),
        (True, NAMES[:1], ("node1",), ["placement"]),
        (False, NAMES[1:], ("node2",), []),
        (False, NAMES[:2], (), ["promotion"]),
        (False, (), (), ["promotion", "placement"]),
    ],
)
def test_placement_is_compared_as_exactly_as_it_was_predicted(
    is_exact: bool, nodes: tuple[str, ...], promoted: tuple[str, ...], kinds: list[str]
) -> None:
    expectation = Expectation((Placement("db", NAMES[:2], ("node1",)),), is_exact)
    differences = placement_differences(expectation, running_on(*nodes, promoted=promoted))
    assert [difference.kind for difference in differences] == kinds


def test_only_a_fencing_during_the_change_is_a_difference() -> None:
    def history(**completed: str) -> History:
        event = '<fence_event action="reboot" target="{}" status="success" completed="2026-12-26 {}Z"/>'
        fencings = parse_fence_history("node1", "".join(event.format(*entry) for entry in completed.items()))
        return History(fencings=tuple(fencings), node_time=datetime(2026, 12, 26, 12, tzinfo=UTC).timestamp())

    before = history(node1="11:59:50.123456", node3="11:00:00.000000")
    after = history(node1="11:59:50.000000", node2="10:00:00.000000", node3="12:00:30.000000")
    assert newly_fenced(before, after) == {"node3"}


def with_resource(agent: str, cib: Cib) -> dict:
    state = PacemakerState(running=True, resources=("db",), can_detach=True)
    snapshots = cluster(cib=cib, resources=(Resource("db", agent, NAMES),))
    return {name: replace(snapshot, pacemaker=state) for name, snapshot in snapshots.items()}


@pytest.mark.parametrize(
    ("agent", "is_granted", "order", "is_kept"),
    [
        ("ocf:heartbeat:pgsql", True, StartOrder.ROLLING, True),
        ("ocf:heartbeat:pgsql", True, StartOrder.TOGETHER, False),
        ("ocf:heartbeat:pgsql", False, StartOrder.TOGETHER, True),
        ("ocf:suse:SAPHanaController", False, StartOrder.ROLLING, False),
    ],
)
def test_tickets_and_hana_rule_out_maintenance_mode(
    agent: str, is_granted: bool, order: StartOrder, is_kept: bool
) -> None:
    cib = Cib(tickets=(TicketRule("site", ("db",), "fence", is_granted),))
    plan = service(with_resource(agent, cib), "restart", order=order)
    assert bool(plan.kept_resources) is is_kept
    assert ("--allow-pacemaker" not in required_flags(plan)) is is_kept
    assert bool(plan.warnings) is not is_kept


def test_restart_of_the_last_of_two_nodes_loses_quorum_until_the_other_returns() -> None:
    quorum = service(cluster(PAIR, 2, stopped=("node2",)), "restart", "node1").impact.quorum
    assert (quorum.effect, quorum.awaited) == (QuorumEffect.LOST, ("node2",))


def test_wait_for_all_applies_again_after_any_loss_of_quorum() -> None:
    waiting = CONF.replace(b"quorum {", b"quorum {\n    wait_for_all: 1")
    quorum = service(cluster(waiting, stopped=("node3",)), "restart", "node1").impact.quorum
    assert (quorum.effect, quorum.awaited) == (QuorumEffect.LOST, ("node3",))
    assert service(cluster(stopped=("node3",)), "restart", "node1").impact.quorum.effect is QuorumEffect.INTERRUPTED


def test_stop_warns_of_restarting_the_other_node_only_with_wait_for_all() -> None:
    assert service(cluster(PAIR, 2), "stop", "node2").warnings
    assert not service(cluster(), "stop", "node2").warnings


def test_journal_keeps_the_expectation_and_the_start_delay() -> None:
    expectation = Expectation((Placement("db", NAMES),), False, ("db",), (NodeAttribute("node1", "pingd", "1"),))
    plan = replace(service(cluster(sbd=Sbd(start_delay=216)), "restart"), expectation=expectation)
    stored = plan_from_json(plan_to_json(plan), CONF)
    assert stored.expectation == expectation
    assert {node.start_delay for node in stored.nodes} == {216}


@pytest.mark.parametrize(("fenced", "resets_all"), [(NAMES[:2], False), (NAMES, True)])
def test_simulated_fencing_of_every_node_cannot_be_overridden(fenced: tuple[str, ...], *, resets_all: bool) -> None:
    predictor = Predictor(Impact(restarted=NAMES), ChangeContext({}, NAMES, Version(3, 1, 9)), {})
    impact = predictor.impact_with(Prediction(tuple(Action(ActionKind.FENCE, "", name) for name in fenced)))
    assert any(refusal.override is None for refusal in impact_refusals(impact)) is resets_all


async def test_unfencing_in_maintenance_mode_restarts_no_resource(monkeypatch: pytest.MonkeyPatch) -> None:
    """The scheduler restarts the resources of a node that lacks #node-unfenced, which only the controller sets."""
    cib = CibCopy(b"<cib><configuration/><status/></cib>")
    unfence = Action(ActionKind.UNFENCE, "", "node1")

    async def simulate(_shell, _cib, scenario) -> Simulation:
        is_unfenced = any(item.name == "#node-unfenced" for item in scenario.gains_attributes)
        actions = () if is_unfenced else (unfence, Action(ActionKind.RESTART, "db", "node1"))
        return Simulation(actions, running_on("node1"), running_on("node1"), cib)

    monkeypatch.setattr(prediction, "fetch_cib", AsyncMock(return_value=cib))
    monkeypatch.setattr(prediction, "simulate", simulate)
    context = ChangeContext(cluster(cib=POWER), NAMES, Version(3, 1, 9), pacemaker_starts=NAMES, uses_maintenance=True)
    predicted = await Predictor(Impact(restarted=NAMES), context, {}).predict(Mock())
    assert predicted.actions == (unfence,)
