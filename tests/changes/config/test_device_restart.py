"""A change that restarts corosync-qdevice is refused while the cluster needs the device's vote."""

import pytest

from corotui.changes.config.plan.device import find_device_refusals
from corotui.changes.config.plan.planner import make_plan
from corotui.conf.document import parse
from corotui.conf.edit import set_option
from tests.support.rollout.plan_builder import inputs_of, on_node, ring_conf, with_device

PAIR = with_device(ring_conf(2))


@pytest.mark.parametrize(
    ("key", "members", "expected"),
    [
        ("quorum.device.timeout", (1,), [("qdevice-vote-needed", None)]),
        ("quorum.device.timeout", (1, 2), []),
        ("totem.token", (1,), []),
    ],
)
def test_restart_of_the_device_is_refused_only_while_its_vote_is_needed(
    key: str, members: tuple[int, ...], expected: list[tuple[str, None]]
) -> None:
    nodes = {}
    for number in (1, 2):
        name = f"node{number}"
        nodes[name] = on_node(name, PAIR, PAIR if number in members else None, members, device_votes=1)
    inputs = inputs_of(set_option(parse(PAIR), key, "5000").document.data, nodes)
    refusals = find_device_refusals(inputs, make_plan(inputs))
    assert [(refusal.code, refusal.override) for refusal in refusals] == expected


@pytest.mark.parametrize(("needs_restart", "expected"), [(True, [("qdevice-rolling-restart", None)]), (False, [])])
def test_setting_that_qnetd_compares_does_not_change_in_a_rolling_restart(needs_restart: bool, expected: list) -> None:
    nodes = {name: on_node(name, PAIR, PAIR, (1, 2), device_votes=1) for name in ("node1", "node2")}
    document = set_option(parse(PAIR), "quorum.device.net.tie_breaker", "highest").document
    if needs_restart:
        document = set_option(document, "system.priority", "max").document
    inputs = inputs_of(document.data, nodes)
    refusals = find_device_refusals(inputs, make_plan(inputs))
    assert [(refusal.code, refusal.override) for refusal in refusals] == expected
