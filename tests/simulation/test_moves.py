"""Moves on the simulated cluster."""

import pytest

from corotui.engine.observe.outages import ServiceObserver
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root


@pytest.mark.parametrize(
    "scenario", ["pair/move/node-dies:node2@fetch-cib#6", "promotable/move/node-crashes:node2@fetch-cib#5"]
)
def test_move_fails_if_its_target_dies_before_the_cluster_notices(scenario: str) -> None:
    run = run_safely(scenario)
    assert run.workstation.invocations[0].code == 1


@pytest.mark.parametrize(
    ("disturbances", "result"),
    [
        ("killed@cibadmin#1", "undone"),
        ("killed@after-cibadmin#1", "done"),
        ("killed@cibadmin#1,node-dies:node1@between", "done"),
    ],
)
def test_result_of_a_recovered_move_follows_from_the_place_of_the_service(disturbances: str, result: str) -> None:
    run = run_safely(f"promotable/move/{disturbances}")
    assert run.workstation.invocations[-1].outcome["result"] == result


@pytest.mark.parametrize("is_seen", [True, False])
def test_outage_that_the_polls_miss_is_reported_from_the_history(
    monkeypatch: pytest.MonkeyPatch, is_seen: bool
) -> None:
    update = ServiceObserver.update

    def update_if_working(observer, sample, known) -> None:
        if is_seen or all(service.is_working for service in sample.state.services):
            update(observer, sample, known)

    monkeypatch.setattr(ServiceObserver, "update", update_if_working)
    outcome = run_safely("promotable/move/node-crashes:node2@fetch-cib#4").workstation.invocations[0].outcome
    assert ([outage["service"] for outage in outcome["outages"]], outcome["differences"]) == (["db"], [])
