"""A fencing that an operator has requested does not make the cluster unstable. Any other fencing does."""

from __future__ import annotations

import pytest

from corotui.monitor.stability.assessment import stability_of
from corotui.monitor.stability.lines import RingLines, RingSetup
from corotui.monitor.stability.model import DisturbanceCause, DisturbanceKind, RingPast, Stability
from corotui.monitor.stability.requested_fencing import is_requested_fencing
from tests.support.ring_logs import LOST, NOW, RING, formed
from tests.support.stability import node_log

LOSS = [(500.0, formed("1.a")), (100.0, LOST), (95.6, formed("1.e", " left: 3")), (40.0, formed("1.12", " joined: 3"))]
"""node3 stops responding at the age of 103.65 s."""


def request(age: float, client: str = "stonith_admin", target: str = "node3") -> tuple[float, str]:
    return age, f"Client {client}.9 wants to fence (reboot) {target} using any device"


def result(age: float, outcome: str = "OK (Done)", client: str = "stonith_admin") -> tuple[float, str]:
    return age, f"Operation 'reboot' targeting node3 by node1 for {client}.9@node1: {outcome}"


def stability(*fencer: tuple[float, str], logged_by: str = "node1") -> Stability:
    logs = {}
    for node in ("node1", "node2", "node3"):
        lines = [(age, f"corosync[7]: {text}") for age, text in (LOSS[:1] if node == "node3" else LOSS)]
        if node == logged_by:
            lines += [(age, f"pacemaker-fenced[8]:  notice: {text}") for age, text in fencer]
        logs[node] = node_log(node, "\n".join(f"{NOW - age:.6f} {node} {text}" for age, text in lines), NOW)
    return stability_of(RING, logs, RingPast(), NOW)


@pytest.mark.parametrize(
    "fencer",
    [
        [request(103.7), result(95.5)],
        [request(103.7)],
        [request(135.0), result(95.5)],
        [request(104.0), result(103.7)],
        [request(103.7), request(95.5, "pacemaker-controld"), result(95.0)],
        [request(103.7, target="node3.example.com")],
    ],
    ids=["confirmed", "pending", "delayed", "confirmed early", "repeated by Pacemaker", "name with a domain"],
)
def test_requested_fencing_is_planned(fencer: list[tuple[float, str]]) -> None:
    found = stability(*fencer)
    assert [item.kind for item in found.disturbances] == [DisturbanceKind.TOKEN_LOST, DisturbanceKind.ABSENCE]
    assert all(item.is_planned for item in found.disturbances)
    assert not found.is_unstable


@pytest.mark.parametrize(
    "fencer",
    [
        [request(103.7, "pacemaker-controld"), result(95.5, client="pacemaker-controld")],
        [request(103.7, "stonith-api")],
        [request(101.0), result(95.5)],
        [request(98.0), result(95.5)],
        [request(103.7, target="node2")],
        [request(130.0), result(129.0, "Error occurred (No fence device)")],
        [request(200.0), result(190.0)],
        [request(150.0, "pacemaker-controld"), request(103.7), result(95.5)],
    ],
    ids=[
        *("by Pacemaker", "by DLM", "token already missing", "token already lost", "other node", "request failed"),
        *("earlier fencing", "Pacemaker tried first"),
    ],
)
def test_other_loss_is_unplanned(fencer: list[tuple[float, str]]) -> None:
    found = stability(*fencer)
    assert not any(item.is_planned for item in found.disturbances)
    assert found.is_unstable


def test_line_of_the_fencer_does_not_show_that_corosync_was_running() -> None:
    (loss,) = stability(request(102.0, "pacemaker-controld", "node2"), logged_by="node3").losses
    assert (loss.cause, loss.nodes) == (DisturbanceCause.NO_RESPONSE, ("node3",))


def test_fencing_of_a_node_named_by_its_address_explains_no_other_node() -> None:
    age, text = request(103.7, target="10.0.0.3")
    log = node_log("node1", f"{NOW - age:.6f} node1 pacemaker-fenced[8]:  notice: {text}", NOW)
    lines = RingLines(log.events, RingSetup({1: "10.0.0.1", 2: "10.0.0.2", 3: "10.0.0.3"}))
    assert is_requested_fencing(lines, NOW - 100.0, ["10.0.0.3"])
    assert not is_requested_fencing(lines, NOW - 100.0, ["10.0.0.2"])
