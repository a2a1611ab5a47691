"""Planning from facts and snapshots. No nodes are needed."""

from collections.abc import Mapping
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

import pytest

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.device import needs_device_restart
from corotui.changes.config.plan.members import name_warnings
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.edit import set_option
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.summary import summarize
from corotui.engine.approve.refusal import Override
from corotui.engine.nodes.key_file import KeyFile
from corotui.engine.nodes.node_plan import ConfAction, KeyAction, ServiceAction
from corotui.engine.nodes.service import PacemakerState
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.requests import PlanOptions, StartOrder
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.daemons import Service
from corotui.stack.facts.model import Address, Interface
from tests.support.package_conf import PACKAGE_CONF
from tests.support.rollout.plan_builder import (
    CONF,
    NAMES,
    ROLLED,
    TOKEN,
    actions,
    codes,
    everywhere,
    facts,
    inputs_of,
    on_node,
    planned,
    quorum,
    ring_conf,
    setting_changes,
    with_device,
)

SAMPLE = PACKAGE_CONF.encode()


def conf(cluster: str = "db", names: tuple[str, ...] = NAMES, *, crypto: bool = True) -> bytes:
    nodes = tuple(NodeSpec(name, number, (f"10.0.0.{number}",)) for number, name in enumerate(names, 1))
    return generate_conf(ClusterSpec(cluster, nodes, crypto=crypto))


def snapshot(name: str, data: bytes | None = None, *, key: str = "", running: bool = False) -> NodeSnapshot:
    sums = {CONF_PATH: sha256_of(data) if data is not None else "-", AUTHKEY_PATH: key or "-"}
    state = Service(active="active" if running else "inactive", enabled="enabled" if running else "disabled")
    return NodeSnapshot(name, sums, KeyFile(256) if key else None, conf=data, service=state, running=int(running))


BARE = {name: snapshot(name) for name in NAMES}


def ring(data: bytes = CONF, **changes: Any) -> dict[str, NodeSnapshot]:
    """Return three nodes that are running this file and report no cmap."""
    return {name: replace(snapshot(name, data, key="k", running=True), **changes) for name in NAMES}


def plan(target: bytes, snapshots: Mapping[str, NodeSnapshot] | None = None, *other: Any, **more: Any) -> Plan:
    """Return the plan for three nodes. Nodes missing from `snapshots` have no files."""
    return planned(target, BARE | dict(snapshots or {}), *other, **more)


def running_map(data: bytes) -> dict[str, str]:
    """Return the cmap of a daemon that has loaded this file."""
    return dict(summarize(data, DEFAULT_RELEASE).cmap)


def test_unconfigured_nodes_get_authkey_and_conf_and_are_started() -> None:
    result = plan(CONF)
    assert [node.key_action for node in result.nodes] == [KeyAction.CREATE, KeyAction.COPY, KeyAction.COPY]
    assert {(node.conf_action, node.service_action, node.enable) for node in result.nodes} == {
        (ConfAction.WRITE, ServiceAction.START, True)
    }
    assert result.order is StartOrder.TOGETHER
    assert not result.refusals
    assert result.report.steps[0].command.startswith("corosync-keygen")


def test_plan_has_no_authkey_if_encryption_is_disabled() -> None:
    assert {node.key_action for node in plan(conf(crypto=False)).nodes} == {KeyAction.NONE}


PLAIN = conf(crypto=False)


@pytest.mark.parametrize("key", ["", "k"])
def test_enabling_encryption_uses_reload(key: str) -> None:
    """The daemons load the key in the reload that enables encryption."""
    running = {name: replace(snapshot(name, PLAIN, key=key, running=True), cmap=running_map(PLAIN)) for name in NAMES}
    result = plan(CONF, running)
    assert set(actions(result)) == {"reload"}
    assert [node.key_action for node in result.nodes] == (
        [KeyAction.KEEP] * 3 if key else [KeyAction.CREATE, KeyAction.COPY, KeyAction.COPY]
    )
    different = plan(CONF, running, {"node3": facts("node3", version="3.1.9")})
    assert set(actions(different)) == {"restart"}
    assert different.order is StartOrder.TOGETHER


def test_enabling_encryption_lets_upgraded_node_rejoin() -> None:
    """Two nodes run unencrypted. The third has a corosync that requires encryption, and rejected the file."""
    running = {name: replace(snapshot(name, PLAIN, running=True), cmap=running_map(PLAIN)) for name in NAMES[:2]}
    upgraded = {"node3": facts("node3", version="3.2.0")}
    fixed = plan(CONF, {**running, "node3": snapshot("node3", PLAIN)}, upgraded)
    assert not fixed.refusals
    assert actions(fixed) == ["reload"] * 2 + ["start"]
    assert codes(plan(PLAIN, running, upgraded)) == ["not-ready"]


def test_plan_warns_of_unencrypted_traffic_although_it_is_only_a_note() -> None:
    assert len(plan(PLAIN).warnings) == len(plan(CONF).warnings) + 1


def test_missing_corosync_is_installed_in_first_step() -> None:
    result = plan(CONF, other={"node2": facts("node2", version="")})
    assert [node.needs_install for node in result.nodes] == [False, True, False]
    assert result.report.steps[0].nodes == ("node2",)


def test_authkey_of_running_node_is_preferred_to_authkey_of_majority() -> None:
    snapshots = {
        "node1": snapshot("node1", CONF, key="a", running=True),
        "node2": snapshot("node2", key="b"),
        "node3": snapshot("node3", key="b"),
    }
    result = plan(CONF, snapshots)
    assert result.key_source == "node1"
    assert [node.key_action for node in result.nodes] == [KeyAction.KEEP, KeyAction.COPY, KeyAction.COPY]
    assert codes(result) == ["keys-differ"]


def test_authkey_that_is_too_short_is_replaced() -> None:
    result = plan(CONF, {"node1": replace(snapshot("node1", key="a"), key=KeyFile(64))})
    assert result.node("node1").key_action is KeyAction.CREATE


def test_package_default_conf_is_replaced_without_refusal() -> None:
    result = plan(CONF, {name: snapshot(name, SAMPLE, running=True) for name in NAMES})
    assert not result.refusals
    assert set(actions(result)) == {"restart"}
    assert not any(node.was_in_ring for node in result.nodes)
    assert result.order is StartOrder.TOGETHER


def test_replacing_another_running_cluster_needs_override() -> None:
    result = plan(CONF, {"node2": snapshot("node2", conf("other", ("node2", "x")), running=True)})
    assert codes(result) == ["running-cluster", "quorum"]
    assert result.refusals[0].node == "node2"
    assert result.refusals[0].override is Override.RUNNING
    assert not result.is_empty


def test_previously_rolled_out_conf_is_not_treated_as_another_cluster() -> None:
    old = conf("other", ("node2", "x"))
    assert not plan(
        CONF, {"node2": snapshot("node2", old, running=True)}, known_digests=(sha256_of(old),)
    ).failed_checks


def test_conf_with_subset_of_nodes_is_not_treated_as_another_cluster() -> None:
    two = conf(names=NAMES[:2])
    snapshots = {name: snapshot(name, two, key="k", running=True) for name in NAMES[:2]}
    result = plan(CONF, snapshots)
    assert not result.refusals
    assert actions(result) == ["reload", "reload", "start"]


def test_changed_token_timeout_needs_a_reload() -> None:
    result = plan(ring_conf(extra=TOKEN), ring())
    assert set(actions(result)) == {"reload"}
    assert ("totem.token", None, "5000") in setting_changes(result)
    assert any("totem.token" in sentence and "5000" in sentence for sentence in result.summary)
    assert result.report.steps[-1].command == "corosync-cfgtool -R"
    assert result.changes[0]["needs"] == "reload"


def test_summary_describes_added_and_removed_nodes() -> None:
    removed = plan(conf(names=NAMES[:2]), ring())
    assert any("node3" in sentence and "remove" in sentence.lower() for sentence in removed.summary)
    assert not [sentence for sentence in removed.summary if "node3" in sentence and "not set" in sentence]
    added = plan(conf(names=(*NAMES, "node4")), ring())
    assert any("node4" in sentence and "add" in sentence.lower() for sentence in added.summary)


def test_scheduler_change_needs_rolling_restart() -> None:
    result = plan(ROLLED, ring())
    assert result.order is StartOrder.ROLLING
    assert set(actions(result)) == {"restart"}
    assert quorum(result) == ("kept", 2, 3)


def test_mixed_point_releases_are_not_reloaded() -> None:
    target = ring_conf(extra="    token: 5000\n")
    result = plan(target, ring(), other={"node3": facts("node3", version="3.1.9")})
    assert result.order is StartOrder.ROLLING


def test_only_the_node_with_a_different_authkey_is_restarted() -> None:
    result = plan(CONF, ring() | {"node2": snapshot("node2", CONF, key="other", running=True)})
    assert actions(result) == ["none", "restart", "none"]
    assert result.node("node2").key_action is KeyAction.COPY


def test_daemon_with_unapplied_settings_is_reloaded() -> None:
    loaded = running_map(CONF) | {"totem.token": "7000"}
    stale = replace(snapshot("node1", CONF, key="k", running=True), cmap=loaded)
    snapshots = ring() | {"node1": stale}
    result = plan(CONF, snapshots)
    assert ("totem.token", "7000", None) in setting_changes(result)
    assert result.node("node1").service_action is ServiceAction.RELOAD


def test_running_resources_need_pacemaker_override() -> None:
    runs = PacemakerState(running=True, resources=("db",))
    result = plan(CONF, {"node3": replace(snapshot("node3"), pacemaker=runs)})
    assert codes(result) == ["pacemaker"]
    assert result.refusals[0].override is Override.PACEMAKER
    running = ring(pacemaker=PacemakerState(running=True))
    assert plan(CONF, running).is_empty


def test_start_is_refused_if_nodelist_omits_node() -> None:
    """corosync would exit immediately. A node matches by its name or by one of its addresses."""
    result = plan(conf(names=("node1", "node2")))
    assert [(item.code, item.node) for item in result.refusals] == [("not-listed", "node3")]
    assert "`corotui member remove node3`" in result.refusals[0].next_step
    interface = Interface("eth0", addresses=(Address(ip_address("10.0.0.3"), 24),))
    by_address = CONF.replace(b"        name: node3\n", b"")
    assert codes(plan(by_address, other={"node3": replace(facts("node3"), interfaces=(interface,))})) == []


def test_pacemaker_is_started_on_joining_node() -> None:
    """Pacemaker stopped with corosync, and only corosync was started again, after the node had been removed."""
    state = PacemakerState(follows=True)
    running = everywhere(names=NAMES[:2], pacemaker=state)
    running["node3"] = on_node("node3", CONF, ring_conf(extra=TOKEN), (3,), pacemaker=state)
    node = plan(CONF, running).node("node3")
    assert (node.service_action, node.was_in_ring, node.pacemaker) == (ServiceAction.RESTART, False, True)


def test_restart_in_maintenance_mode_needs_no_pacemaker_override() -> None:
    state = PacemakerState(running=True, resources=("db",), can_detach=True)
    running = ring(pacemaker=state)
    target = ring_conf(extra="    link_mode: rr\n")
    result = plan(target, running)
    assert (result.kept_resources, codes(result)) == (("db",), ["quorum"])
    assert {impact.effect for impact in result.impact.resources} == {"unmanaged"}
    in_use = running | {"node1": replace(running["node1"], pacemaker=replace(state, can_detach=False))}
    for moving in (plan(target, in_use), plan(target, running, options=PlanOptions(move_resources=True))):
        assert (moving.kept_resources, set(codes(moving))) == ((), {"quorum", "pacemaker"})
        assert {impact.effect for impact in moving.impact.resources} == {"stopped"}


def test_renaming_node_is_refused_while_pacemaker_runs() -> None:
    running = everywhere(pacemaker=PacemakerState(running=True))
    assert "pacemaker-name" in codes(plan(conf(names=("node1", "node2", "c3")), running))


@pytest.mark.parametrize(
    ("seconds", "refused"), [((0.2, 0.2, 4.6), True), ((0.2, 0.2, 3.9), False), ((2.0, 2.0, 6.0), False)]
)
def test_plan_with_slow_node_needs_override(seconds: tuple[float, ...], refused: bool) -> None:
    snapshots = {name: replace(snapshot(name), seconds=item) for name, item in zip(NAMES, seconds, strict=True)}
    result = plan(CONF, snapshots)
    assert [(refusal.code, refusal.node, refusal.override) for refusal in result.refusals] == (
        [("slow-node", "node3", Override.SLOW)] if refused else []
    )
    running = {
        name: replace(snapshot(name, CONF, key="k", running=True), seconds=item.seconds)
        for name, item in snapshots.items()
    }
    assert plan(CONF, running).is_empty


def test_mixed_major_versions_are_refused() -> None:
    result = plan(CONF, other={"node2": facts("node2", version="2.4.6")})
    assert codes(result) == ["version-mix"]
    assert "2.4.6 on node2" in result.refusals[0].what


def test_conf_error_is_refused_with_line_number() -> None:
    result = plan(ring_conf(extra="    tok\n"))
    assert codes(result) == ["conf"]
    assert "corosync.conf:6: tok " in result.refusals[0].what


def test_different_node_lists_cause_warnings() -> None:
    surplus, missing = name_warnings(inputs_of(conf(names=("node1", "node2", "nodeX")), BARE))
    assert "nodeX" in surplus
    assert "node3" in missing
    smaller = inputs_of(CONF, everywhere(names=NAMES[:2]))
    (warning,) = name_warnings(smaller)
    assert "node3" in warning
    assert not list(name_warnings(smaller, ["node3"]))


def test_plan_diff_redacts_encryption_key_stored_in_corosync_conf() -> None:
    secret = b"0123456789abcdef" * 9
    result = plan(CONF.replace(b"version: 2\n", b"version: 2\n    key: " + secret + b"\n", 1))
    assert "key: (" in result.nodes[0].diff
    assert secret.decode() not in str(result.to_json())


def test_corosync_started_outside_the_service_manager_is_replaced_by_a_restart() -> None:
    stray = replace(snapshot("node1", CONF, key="k"), running=1)
    snapshots = ring() | {"node1": stray}
    result = plan(CONF, snapshots)
    assert result.node("node1").replaces_unmanaged
    assert result.node("node1").service_action is ServiceAction.RESTART


@pytest.mark.parametrize(
    ("key", "value", "refusals", "restarts"),
    [
        ("totem.config_version", "2", [], False),
        ("totem.token", "5000", [], False),
        ("quorum.device.heuristics.mode", "off", [], False),
        ("quorum.device.timeout", "2000", [], True),
        ("quorum.device.sync_timeout", "20000", [], True),
        ("quorum.device.net.tie_breaker", "2", [], True),
        ("quorum.device.net.tie_breaker", "9", ["qdevice-tie-breaker"], True),
        ("quorum.device.net.host", "other", ["qdevice-settings-unread"], True),
        ("totem.cluster_name", "other", ["qdevice-cluster-name"], True),
    ],
)
def test_change_of_quorum_device_restarts_it_or_is_refused(
    key: str, value: str, refusals: list[str], restarts: bool
) -> None:
    running = with_device(CONF)
    result = plan(set_option(parse(running), key, value).document.data, everywhere(running))
    assert [code for code in codes(result) if code.startswith("qdevice-")] == refusals
    assert needs_device_restart(result) is restarts
    assert any("corosync-qdevice" in step.command for step in result.report.steps) is restarts


def test_adding_or_removing_quorum_device_by_editing_the_file_is_refused() -> None:
    snapshots = everywhere(with_device(CONF))
    assert codes(plan(with_device(CONF), everywhere(CONF))) == ["qdevice-not-set-up", "tolerance-lowered"]
    assert codes(plan(CONF, snapshots)) == ["qdevice-left-running"]
