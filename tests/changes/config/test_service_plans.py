"""When `start` starts Pacemaker, and what a plan reports about services without a simulation."""

from dataclasses import astuple, replace
from itertools import chain
from unittest.mock import Mock

import pytest

from corotui.conf.version import Version
from corotui.engine.approve.plan_text import describe_plan
from corotui.engine.nodes.service import PacemakerState
from corotui.engine.predict.impact import (
    BlockedShutdown,
    Impact,
    ResourceEffect,
    ResourceImpact,
    ServiceEffect,
    ServiceImpact,
)
from corotui.engine.predict.impact_text import describe_outages
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.engine.predict.resets import ChangeContext
from corotui.resets.consequences import Reset, ResetReason
from corotui.resets.model import NodeStack
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import PacemakerNode
from tests.support.rollout.plan_builder import NAMES
from tests.support.stacks import POWER, cluster, service

DB = (Resource("db", nodes=("node1",)),)


def disabled(snapshots, *names, cib=POWER, can_start=True):
    """Return the snapshots after a reboot of these nodes, on which Pacemaker is not enabled."""
    changes = {"stack": NodeStack(cib=cib), "pacemaker": PacemakerState(can_start=can_start)}
    return snapshots | {name: replace(snapshots[name], **changes) for name in names}


def starts(plan) -> list[str]:
    return [node.name for node in plan.nodes if node.pacemaker and node.starts_daemons]


@pytest.mark.parametrize("stopped", [(), ("node2",)])
def test_start_starts_a_disabled_pacemaker_unless_it_is_masked(stopped: tuple[str, ...]) -> None:
    snapshots = cluster(stopped=stopped, cib=POWER)
    assert starts(service(disabled(snapshots, "node2"), "start", "node2")) == ["node2"]
    assert starts(service(disabled(snapshots, "node2"), "start", "node3")) == []
    masked = service(disabled(snapshots, "node2", can_start=False), "start", "node2")
    assert (starts(masked), len(masked.warnings)) == ([], 1)


@pytest.mark.parametrize("stopped", [(), NAMES])
@pytest.mark.parametrize(("cib", "expected"), [(POWER, [*NAMES]), (Cib(node_names={1: "a", 2: "b"}), []), (None, [])])
def test_start_of_all_nodes_starts_pacemaker_only_if_it_has_resources(stopped, cib, expected: list[str]) -> None:
    assert starts(service(disabled(cluster(stopped=stopped), *NAMES, cib=cib), "start")) == expected


def test_start_of_one_node_leaves_pacemaker_off_if_the_members_run_without_it() -> None:
    assert starts(service(disabled(cluster(stopped=("node2",)), *NAMES), "start", "node2")) == []


def test_start_of_a_disabled_pacemaker_predicts_startup_fencing() -> None:
    plan = service(disabled(cluster(stopped=NAMES), *NAMES), "start", "node1", "node2")
    assert [reset.node for reset in plan.impact.resets] == ["node3"]


def test_restart_names_the_remote_node_that_rules_out_maintenance_mode() -> None:
    snapshots = cluster(cib=POWER, resources=DB)
    for name, snapshot in snapshots.items():
        status = snapshot.stack.status
        status = replace(status, nodes=(*status.nodes, PacemakerNode("edge7", online=True, is_remote=True)))
        snapshots[name] = replace(snapshot, stack=replace(snapshot.stack, status=status))
    (warning,) = service(snapshots, "restart").warnings
    assert "edge7" in warning


@pytest.mark.parametrize(
    ("impact", "effect"),
    [
        (Impact(), ServiceEffect.KEEPS_RUNNING),
        (Impact(stopped=("node3",)), ServiceEffect.UNKNOWN),
        (Impact(resets=(Reset("node1", ResetReason.NODE_LOST),)), ServiceEffect.UNKNOWN),
    ],
)
def test_unsimulated_service_keeps_running_only_if_pacemaker_is_unaffected(impact: Impact, effect: str) -> None:
    predictor = Predictor(impact, ChangeContext(cluster(cib=POWER, resources=DB), NAMES, Version(3, 1, 9)), {})
    assert [item.effect for item in predictor.impact_with(Prediction()).services] == [effect]


def impact_lines(impact):
    return list(chain(*astuple(describe_plan(Mock(impact=impact, failed_checks=()), ()))))


def test_plan_shows_a_blocked_shutdown_instead_of_resources_that_are_left_running() -> None:
    left = ResourceImpact("node1", ("web", "db"), ResourceEffect.LEFT_RUNNING)
    impact = Impact(resources=(left,), blocked_shutdowns=(BlockedShutdown("node1", ("db",)),))
    (line,) = [line for line in impact_lines(impact) if "node1" in line]
    assert ("db" in line, "web" in line) == (True, False)


def test_plan_with_500_services_stays_short() -> None:
    effects = list(ServiceEffect)
    services = (ServiceImpact(f"db{n}", effects[n % len(effects)], (f"node{n % 31}",)) for n in range(500))
    impact = Impact(services=tuple(services))
    assert len(describe_outages(impact)) == 1
    assert len("\n".join(impact_lines(impact))) < 1500
