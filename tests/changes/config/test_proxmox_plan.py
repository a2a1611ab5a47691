"""Plans for Proxmox VE clusters: publishing, refusals, and pausing HA."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from corotui.changes.actions.planner import plan_action
from corotui.changes.actions.requests import StandbyRequest
from corotui.changes.config.members import MemberRecord, MemberRequest, MemberState
from corotui.changes.config.model import Plan
from corotui.changes.config.plan import key_rotation
from corotui.changes.config.plan.members import MemberPlanner
from corotui.changes.config.plan.planner import make_plan
from corotui.changes.config.plan.services import make_service_plan
from corotui.changes.config.plan_json import plan_from_json, plan_to_json
from corotui.changes.config.proxmox.database import SAVE_DATABASE, dropped_guests
from corotui.changes.config.proxmox.evacuation import with_evacuation_checks
from corotui.changes.config.proxmox.plan import PUBLISH_COMMAND, direct_nodes, with_ha_resume
from corotui.changes.config.proxmox.refusals import with_outdated_directory
from corotui.changes.config.proxmox.steps import HaPause, PauseMethod
from corotui.cluster.model import Node
from corotui.cluster.reading import Absent
from corotui.conf.document import config_version, parse
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.node_plan import KeyAction
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.situation import Situation
from corotui.engine.requests import PlanOptions, ServiceRequest
from corotui.monitor.model import NodeView, Ring
from corotui.resets.proxmox import ArmState
from corotui.ssh.fanout import NodeResults, Shells
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.pmxcfs import PmxcfsState
from tests.support.rollout.fake_proxmox_ha import FakeGuest, FakeProxmox
from tests.support.rollout.plan_builder import (
    CONF,
    NAMES,
    RELOADED,
    STOPPED,
    TOKEN,
    codes,
    everywhere,
    inputs_of,
    on_node,
    planned,
    ring_conf,
    with_device,
)
from tests.support.rollout.proxmox import PROXMOX_FACTS, all_on_proxmox, on_proxmox

CHANGED = ring_conf(extra=TOKEN)
HEALTHY = all_on_proxmox(everywhere())
ARMED = all_on_proxmox(everywhere(), is_armed=True)
NO_PAUSE = PlanOptions(pause_ha=False)


def plan(conf: bytes, nodes: Mapping[str, NodeSnapshot] = HEALTHY, **more: Any) -> Plan:
    return planned(conf, nodes, PROXMOX_FACTS, **more)


def service_plan(nodes: Mapping[str, NodeSnapshot], verb: Any, *names: str, **more: Any) -> Plan:
    up = tuple(name for name, node in nodes.items() if node.running)
    views = tuple(
        NodeView(name, True, 0.0, running=True, quorate=len(up) > 1, members=up, votes=1, total_votes=len(up), quorum=2)
        for name in up
    )
    ring = Ring(len(up) == 3, len(up) > 1, 3, up if len(up) > 1 else (), views)
    situation = Situation(inputs_of(CONF, nodes, PROXMOX_FACTS, ring=ring, **more), ring)
    return make_service_plan(situation, names or NAMES, ServiceRequest(verb, names))


def proxmox_refusals(result: Plan) -> list[Refusal]:
    return [refusal for refusal in result.refusals if refusal.code == "proxmox"]


def publishing_nodes(result: Plan) -> list[tuple[str, ...]]:
    return [step.nodes for step in result.report.steps if step.command == PUBLISH_COMMAND]


def reset_nodes(result: Plan) -> list[str]:
    return [reset.node for reset in result.impact.resets]


def test_change_is_published_on_one_node() -> None:
    result = plan(CHANGED)
    assert codes(result) == []
    assert (result.publisher, publishing_nodes(result), direct_nodes(result)) == ("node1", [("node1",)], ())
    assert planned(CHANGED, everywhere()).publisher == ""


def test_unchanged_cluster_has_an_empty_plan() -> None:
    assert plan(CONF).is_empty


def test_running_file_is_published_if_etc_pve_is_older() -> None:
    result = plan(RELOADED, all_on_proxmox(everywhere(RELOADED), CONF))
    assert all(node.is_noop for node in result.nodes)
    assert not result.changes_nothing
    assert (result.publisher, result.conf) == ("node1", RELOADED)
    assert result.proxmox.published_before == (sha256_of(CONF),)
    assert len(result.report.found) == 1


def test_config_version_exceeds_that_of_a_newer_etc_pve() -> None:
    result = plan(CONF, all_on_proxmox(everywhere(), ring_conf(version=7)))
    assert config_version(parse(result.conf)) == 8


def test_edited_local_file_is_replaced_directly_if_etc_pve_is_current() -> None:
    edited = on_proxmox(on_node("node2", CONF + b"# by hand\n", CONF), CONF)
    result = plan(CONF, HEALTHY | {"node2": edited})
    assert (result.publisher, direct_nodes(result), codes(result)) == ("", ("node2",), [])


@pytest.mark.parametrize("missed", [False, True])
def test_stopped_node_gets_the_file_directly(missed: bool) -> None:
    nodes = everywhere(RELOADED, names=NAMES[:2]) | {"node3": on_node("node3", CONF if missed else RELOADED)}
    result = plan(ring_conf(version=2, extra=TOKEN), all_on_proxmox(nodes))
    assert codes(result) == []
    assert (direct_nodes(result), result.proxmox.publishes_last) == (("node3",), False)
    assert result.proxmox.published_before == (sha256_of(RELOADED),)


def test_differing_authkey_is_copied() -> None:
    other = on_node("node3", CONF)
    other = replace(other, sums={path: "other" if "authkey" in path else sha for path, sha in other.sums.items()})
    result = plan(CONF, all_on_proxmox(everywhere(names=NAMES[:2]) | {"node3": other}))
    assert result.node("node3").key_action is KeyAction.COPY
    assert not proxmox_refusals(result)


def test_file_is_published_last_if_there_is_no_quorum() -> None:
    alone = {name: on_node(name, CONF, CONF, (number,)) for number, name in enumerate(NAMES, 1)}
    result = plan(STOPPED, all_on_proxmox(alone, None, PmxcfsState.READ_ONLY, is_armed=True))
    assert codes(result) == []
    assert direct_nodes(result) == NAMES
    assert result.report.steps[-1].command == PUBLISH_COMMAND


def test_change_is_refused_if_it_leaves_the_cluster_without_quorum() -> None:
    alone = all_on_proxmox({"node1": on_node("node1", CONF, CONF, (1,))}, None, PmxcfsState.READ_ONLY)
    (refusal,) = proxmox_refusals(plan(CHANGED, alone))
    assert "--dead" in refusal.next_step


def test_dead_nodes_can_be_removed_without_quorum() -> None:
    alone = all_on_proxmox({"node1": on_node("node1", CONF, CONF, (1,))}, None, PmxcfsState.READ_ONLY)
    result = plan(ring_conf(1), alone)
    assert not proxmox_refusals(result)
    assert result.proxmox.publishes_last


def test_removal_of_a_running_node_is_refused() -> None:
    (refusal,) = proxmox_refusals(plan(ring_conf(2)))
    assert (refusal.node, refusal.override) == ("node3", None)
    assert "`pvecm delnode node3`" in refusal.next_step


def test_new_node_is_refused_in_a_rollout() -> None:
    (refusal,) = proxmox_refusals(plan(ring_conf(4)))
    assert (refusal.node, refusal.override) == ("node4", None)
    assert "`corotui member add HOST`" in refusal.next_step


def test_creating_a_cluster_is_refused() -> None:
    nodes = {name: replace(on_node(name, b""), conf=None) for name in NAMES}
    (refusal,) = proxmox_refusals(plan(CONF, all_on_proxmox(nodes, None, PmxcfsState.STANDALONE)))
    assert "`pvecm create db`" in refusal.next_step


@pytest.mark.parametrize(("running", "new"), [(CONF, with_device(CONF)), (with_device(CONF), CONF)])
def test_change_of_the_quorum_device_is_published_like_any_other(running: bytes, new: bytes) -> None:
    result = plan(new, all_on_proxmox(everywhere(running)))
    assert (proxmox_refusals(result), publishing_nodes(result)) == ([], [("node1",)])


@pytest.mark.parametrize("state", ["stopped", "frozen", "blocked", "failed", "local"])
def test_unusable_pmxcfs_refuses_publishing_and_restarts(state: str) -> None:
    nodes = HEALTHY | {"node3": on_proxmox(HEALTHY["node3"], None, PmxcfsState(state))}
    assert [(refusal.node, refusal.override) for refusal in proxmox_refusals(plan(CHANGED, nodes))] == [("node3", None)]
    assert codes(service_plan(nodes, "restart", "node2")) == ["pmxcfs-unhealthy"]
    assert codes(service_plan(nodes, "stop", "node3")) == []


def test_directory_that_missed_a_change_by_pvecm_is_refused() -> None:
    running = ring_conf(version=2, extra=TOKEN)
    result = plan(CONF, all_on_proxmox(everywhere(running)))
    (refusal,) = with_outdated_directory(result, CONF, ()).refusals
    assert (refusal.code, refusal.override) == ("proxmox", Override.RUNNING)
    assert not with_outdated_directory(result, running, ()).refusals, "the file was pulled"
    assert not with_outdated_directory(result, CONF, {sha256_of(running)}).refusals, "the file was rolled out here"


def test_outdated_directory_is_only_advised_to_pull() -> None:
    result = plan(CONF, all_on_proxmox(everywhere(RELOADED.replace(b"name: node3", b"name: node9"))))
    (advice,) = [
        refusal.next_step for refusal in with_outdated_directory(result, CONF, ()).refusals if refusal.next_step
    ]
    assert "`corotui pull`" in advice
    assert "--take-over" not in advice


def test_full_restart_is_refused_while_watchdogs_are_armed() -> None:
    result = plan(STOPPED, ARMED, options=NO_PAUSE)
    assert result.impact.resets_all
    assert [refusal.override for refusal in proxmox_refusals(result)] == [None]
    assert not proxmox_refusals(plan(STOPPED, options=NO_PAUSE))


def test_stopping_a_node_resets_it_only_if_its_own_watchdog_is_armed() -> None:
    nodes = HEALTHY | {"node3": ARMED["node3"]}
    assert reset_nodes(service_plan(nodes, "stop", "node3", options=NO_PAUSE)) == ["node3"]
    assert reset_nodes(service_plan(nodes, "stop", "node2", options=NO_PAUSE)) == []
    assert reset_nodes(service_plan(nodes, "stop", "node1", "node2", options=NO_PAUSE)) == ["node3"]


def test_reload_and_rolling_restart_need_no_pause() -> None:
    for result in (plan(CHANGED, ARMED), service_plan(ARMED, "restart")):
        assert (codes(result), result.proxmox.ha_pause) == ([], None)


def test_pause_replaces_the_resets_and_is_journaled() -> None:
    result = plan(STOPPED, ARMED)
    assert (codes(result), reset_nodes(result)) == (["quorum"], [])
    commands = [step.command for step in result.report.steps if step.command.startswith("ha-manager")]
    assert commands == ["ha-manager crm-command disarm-ha freeze", "ha-manager crm-command arm-ha"]
    assert plan_from_json(plan_to_json(result), result.conf).proxmox == result.proxmox


@pytest.mark.parametrize("ha", [{"can_disarm": False}, {"arm_state": ArmState.DISARMING}, {"is_readable": False}])
def test_resets_remain_if_ha_cannot_be_paused(ha: dict[str, Any]) -> None:
    result = plan(STOPPED, ARMED | {"node2": on_proxmox(HEALTHY["node2"], is_armed=True, **ha)})
    assert (reset_nodes(result), result.proxmox.ha_pause) == (list(NAMES), None)


def test_start_ends_the_maintenance_mode_of_an_earlier_stop() -> None:
    stop = service_plan(ARMED, "stop", "node3").proxmox
    assert stop.ha_pause == HaPause(PauseMethod.MAINTENANCE, ("node3",), ends=False)
    start = service_plan(ARMED | {"node3": on_proxmox(on_node("node3", CONF), is_in_maintenance=True)}, "start")
    resumed = with_ha_resume(start, [stop]).proxmox
    assert resumed.ha_pause == HaPause(PauseMethod.MAINTENANCE, ("node3",), begins=False)
    assert with_ha_resume(start, []) == start, "the operator began the maintenance mode"
    assert with_ha_resume(start, [stop, resumed]) == start


def test_start_arms_ha_only_when_all_nodes_run() -> None:
    stop = service_plan(ARMED, "stop").proxmox
    assert stop.ha_pause == HaPause(PauseMethod.DISARM, ends=False)
    stopped = all_on_proxmox({name: on_node(name, CONF) for name in NAMES}, arm_state=ArmState.DISARMED)
    assert with_ha_resume(service_plan(stopped, "start", "node1", "node2"), [stop]).proxmox.ha_pause is None
    assert with_ha_resume(service_plan(stopped, "start"), [stop]).proxmox.ha_pause.ends
    rebooted = service_plan(all_on_proxmox(everywhere(), arm_state=ArmState.DISARMED), "start")
    assert rebooted.changes_nothing
    assert not with_ha_resume(rebooted, [stop]).changes_nothing
    assert with_ha_resume(service_plan(HEALTHY, "start"), [stop]).changes_nothing, "the operator has armed HA"


def test_removed_node_is_added_again_only_after_a_reinstallation() -> None:
    alone = all_on_proxmox({"node1": on_node("node1", CONF, CONF, (1,))}, None, PmxcfsState.READ_ONLY)
    assert "reinstallation" in plan(ring_conf(1), alone).report.revert


async def test_everyday_action_is_refused() -> None:
    situation = Situation(inputs_of(CONF, HEALTHY, PROXMOX_FACTS), Ring(True, True, 3, NAMES, ()))
    action = await plan_action(StandbyRequest(("node1",)), situation, Shells({}))
    assert [(refusal.code, "ha-manager" in refusal.next_step) for refusal in action.refusals] == [
        ("no-pacemaker", True)
    ]


def with_contents(node: NodeSnapshot, writes: int | None, guests: Mapping[str, str] | None) -> NodeSnapshot:
    ha = node.stack.proxmox
    ha = replace(ha, pmxcfs=replace(ha.pmxcfs, writes=writes, guests=guests))
    return replace(node, stack=replace(node.stack, proxmox=ha))


def with_stopped_node(writes: int | None) -> dict[str, NodeSnapshot]:
    members = all_on_proxmox(everywhere(names=NAMES[:2]))
    nodes = {name: with_contents(node, 100, {"110": "node1", "120": "node3"}) for name, node in members.items()}
    stopped = on_proxmox(on_node("node3", CONF), None, PmxcfsState.READ_ONLY)
    return nodes | {"node3": with_contents(stopped, writes, {"120": "node3"})}


@pytest.mark.parametrize(("writes", "is_refused"), [(90, False), (99, False), (100, True), (101, True)])
def test_start_is_refused_if_the_node_would_overwrite_etc_pve(writes: int, is_refused: bool) -> None:
    nodes = with_stopped_node(writes)
    for result in (service_plan(nodes, "start", "node3"), plan(CONF, nodes)):
        assert ("pmxcfs-diverged" in codes(result)) is is_refused
        assert all("110" in refusal.what for refusal in result.refusals)
        assert result.proxmox.backups == ("node3", "node1")


GUESTS = {"110": "node1", "120": "node3"}


def test_node_with_the_same_database_is_started() -> None:
    nodes = with_stopped_node(100)
    nodes["node3"] = with_contents(nodes["node3"], 100, GUESTS)
    result = service_plan(nodes, "start", "node3")
    assert (result.refusals, result.warnings) == ((), ())


@pytest.mark.parametrize(
    ("unread", "is_refused", "member"),
    [
        (("node3",), True, "node1"),
        (("node1",), False, "node2"),
        (("node1", "node2"), True, "node1"),
        (NAMES, True, "node1"),
    ],
)
def test_start_is_refused_if_a_side_is_unread_and_both_are_saved_anyway(
    unread: tuple[str, ...], is_refused: bool, member: str
) -> None:
    nodes = with_stopped_node(90)
    nodes |= {name: with_contents(nodes[name], None, GUESTS) for name in unread}
    for result in (service_plan(nodes, "start", "node3"), plan(CONF, nodes)):
        assert [refusal.flag for refusal in result.refusals] == ["--allow-finding pmxcfs-diverged"] * is_refused
        assert result.proxmox.backups == ("node3", member)


def test_node_without_a_database_is_started_and_not_saved() -> None:
    nodes = with_stopped_node(None)
    ha = nodes["node3"].stack.proxmox
    ha = replace(ha, pmxcfs=replace(ha.pmxcfs, no_writes=Absent()))
    nodes["node3"] = replace(nodes["node3"], stack=replace(nodes["node3"].stack, proxmox=ha))
    result = service_plan(nodes, "start", "node3")
    assert (result.refusals, result.proxmox.backups) == ((), ("node1",))


@pytest.mark.parametrize(("guests", "is_refused"), [({"120": "node3"}, True), (None, True), (GUESTS, False)])
def test_start_without_quorum_is_refused_if_the_winner_may_lack_a_guest(guests: Any, is_refused: bool) -> None:
    """More writes alone are normal, because the node may have been the last one with quorum."""
    stopped = on_proxmox(on_node("node1", CONF), None, PmxcfsState.READ_ONLY)
    nodes = {name: with_contents(replace(stopped, node=name), 100, GUESTS) for name in NAMES}
    nodes["node3"] = with_contents(nodes["node3"], 101, guests)
    result = service_plan(nodes, "start")
    assert ("pmxcfs-diverged" in codes(result)) is is_refused
    assert result.proxmox.backups == NAMES


def test_start_warns_of_a_guest_that_only_the_starting_node_has() -> None:
    nodes = with_stopped_node(90)
    nodes["node3"] = with_contents(nodes["node3"], 90, {"120": "node3", "130": "node3"})
    for result in (service_plan(nodes, "start", "node3"), plan(CONF, nodes)):
        assert not result.refusals
        assert [("130" in text, "120" in text) for text in result.warnings] == [(True, False)]


@pytest.mark.parametrize("restarted", ["node1", "node3"])
def test_restart_is_refused_while_a_diverged_node_runs_outside_the_cluster(restarted: str) -> None:
    nodes = with_stopped_node(101)
    alone = on_proxmox(on_node("node3", CONF, CONF, (3,)), None, PmxcfsState.READ_ONLY)
    nodes["node3"] = with_contents(alone, 101, {})
    result = service_plan(nodes, "restart", restarted)
    assert "pmxcfs-diverged" in codes(result)
    assert result.proxmox.backups == ("node3", "node1")
    assert service_plan(nodes, "stop", "node3").proxmox.backups == ()


def test_restart_of_a_whole_cluster_needs_no_database() -> None:
    result = service_plan({name: with_contents(node, None, None) for name, node in HEALTHY.items()}, "restart")
    assert ("pmxcfs-diverged" in codes(result), result.proxmox.backups) == (False, ())


def test_restart_warns_that_an_unreachable_node_was_not_compared() -> None:
    members = {name: node for name, node in with_stopped_node(90).items() if name != "node3"}
    inputs = inputs_of(CONF, members, {name: PROXMOX_FACTS[name] for name in members})
    result = service_plan(with_stopped_node(90), "restart", "node1")
    assert not any("cannot be read or saved" in warning for warning in result.warnings)
    (warning,) = dropped_guests(replace(result, nodes=result.nodes[:2]), inputs)
    assert "node3 cannot be read or saved" in warning


def test_removal_saves_the_database_and_lists_the_stranded_guests() -> None:
    members = {name: node for name, node in with_stopped_node(90).items() if name != "node3"}
    inputs = inputs_of(ring_conf(2), members, {name: PROXMOX_FACTS[name] for name in members})
    dead = MemberRecord(Node("node3", "node3"), 3, MemberState.DEAD, 0.0)
    result = MemberPlanner(inputs, MemberRequest(dead=(dead,)), NodeResults()).complete(make_plan(inputs))
    assert result.proxmox.backups == ("node1",)
    assert result.report.steps[0].command == SAVE_DATABASE
    assert [("120" in text, "110" in text) for text in result.warnings if "guest" in text] == [(True, False)]


@pytest.mark.parametrize(("writes", "is_refused"), [(101, True), (90, False)])
async def test_key_rotation_is_refused_if_a_separate_node_would_overwrite_the_members(
    monkeypatch: pytest.MonkeyPatch, writes: int, is_refused: bool
) -> None:
    alone = on_proxmox(on_node("node3", CONF, CONF, (3,)), None, PmxcfsState.READ_ONLY)
    nodes = {**with_stopped_node(writes), "node3": with_contents(alone, writes, {})}
    ring = Ring(False, True, 3, ("node1", "node2"), ())
    situation = Situation(inputs_of(CONF, nodes, PROXMOX_FACTS, ring=ring), ring)
    monkeypatch.setattr(key_rotation, "take_situation", AsyncMock(return_value=situation))
    monkeypatch.setattr(key_rotation, "with_prediction", AsyncMock(side_effect=lambda plan, *_: plan))
    plan = await key_rotation.plan_key_rotation(None, None, CONF, PROXMOX_FACTS)
    assert ("pmxcfs-diverged" in codes(plan)) is is_refused
    assert "node3" in plan.proxmox.backups


@pytest.mark.parametrize(
    ("settings", "stopped", "reason"),
    [
        ({}, "node3", ""),
        ({"rules": "node-affinity: place\n\tnodes node3\n\tresources vm:101\n\tstrict 1\n"}, "node3", "the rule place"),
        ({"rules": "node-affinity: place\n\tnodes node3\n\tresources vm:101\n\tstrict 1\n"}, "node2", ""),
        ({"broken_tools": {"rules"}}, "node3", "rules of HA are unknown"),
    ],
)
async def test_stop_is_refused_if_the_rules_keep_a_guest_on_the_node(settings, stopped: str, reason: str) -> None:
    proxmox = FakeProxmox({"vm:101": FakeGuest("node3")}, **settings)
    result = await with_evacuation_checks(service_plan(ARMED, "stop", stopped), proxmox.shells)
    assert [reason in refusal.what for refusal in result.refusals] == ([True] if reason else [])


@pytest.mark.parametrize(("nodes", "expected"), [(HEALTHY, []), (ARMED, ["reset"])])
def test_reload_of_the_encryption_needs_a_flag_while_ha_is_armed(nodes, expected: list[str]) -> None:
    result = plan(CONF.replace(b"aes256", b"aes128"), nodes)
    assert result.reloads_encryption
    assert codes(result) == expected
