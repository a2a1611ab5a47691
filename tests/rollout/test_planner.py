"""Plans from facts and snapshots, without a node."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

import pytest

from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.generate import NodeSpec, RingSpec, generate_conf
from corotui.conf.summary import summarise
from corotui.facts.daemons import Service
from corotui.facts.model import Address, Interface, NodeFacts
from corotui.rollout.model import ConfAction, KeyAction, Plan, PlanOptions, ServiceAction, StartOrder
from corotui.rollout.node.key_file import KeyFile
from corotui.rollout.node.service import PacemakerState
from corotui.rollout.node.snapshot import NodeSnapshot
from corotui.rollout.overrides import Override, Refusal
from corotui.rollout.plan.members import name_warnings
from corotui.ssh.file_scripts import sha256_of
from tests.support.package_conf import PACKAGE_CONF
from tests.support.rollout.plan_builder import (
    CONF,
    NAMES,
    RELOADED,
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
    with_device,
)

SAMPLE = PACKAGE_CONF.encode()


def conf(cluster: str = "db", names: tuple[str, ...] = NAMES, *, crypto: bool = True) -> bytes:
    nodes = tuple(NodeSpec(name, number, (f"10.0.0.{number}",)) for number, name in enumerate(names, 1))
    return generate_conf(RingSpec(cluster, nodes, crypto=crypto))


def snapshot(name: str, data: bytes | None = None, *, key: str = "", running: bool = False) -> NodeSnapshot:
    sums = {CONF_PATH: sha256_of(data) if data is not None else "-", AUTHKEY_PATH: key or "-"}
    state = Service(active="active" if running else "inactive", enabled="enabled" if running else "disabled")
    return NodeSnapshot(name, sums, KeyFile(256) if key else None, conf=data, service=state, running=int(running))


BARE = {name: snapshot(name) for name in NAMES}


def ring(data: bytes = CONF, **changes: Any) -> dict[str, NodeSnapshot]:
    """Three nodes that run on this file, and do not say what their daemons hold."""
    return {name: replace(snapshot(name, data, key="k", running=True), **changes) for name in NAMES}


def plan(target: bytes, snapshots: Mapping[str, NodeSnapshot] | None = None, *other: Any, **more: Any) -> Plan:
    """The plan for three nodes, which are bare unless `snapshots` has them."""
    return planned(target, BARE | dict(snapshots or {}), *other, **more)


def running_map(data: bytes) -> dict[str, str]:
    """What a daemon that read this file holds."""
    return dict(summarise(data, DEFAULT_RELEASE).cmap)


def test_bare_nodes_get_everything() -> None:
    result = plan(CONF)
    assert [node.key_action for node in result.nodes] == [KeyAction.CREATE, KeyAction.COPY, KeyAction.COPY]
    assert {(node.conf_action, node.service_action, node.enable) for node in result.nodes} == {
        (ConfAction.WRITE, ServiceAction.START, True)
    }
    assert result.order is StartOrder.TOGETHER
    assert not result.refusals
    assert result.report.steps[0].command.startswith("corosync-keygen")


def test_without_crypto_there_is_no_key() -> None:
    assert {node.key_action for node in plan(conf(crypto=False)).nodes} == {KeyAction.NONE}


PLAIN = conf(crypto=False)


@pytest.mark.parametrize("key", ["", "k"])
def test_a_running_ring_is_encrypted_by_a_reload(key: str) -> None:
    """The daemons read the key when encryption is turned on."""
    running = {name: replace(snapshot(name, PLAIN, key=key, running=True), cmap=running_map(PLAIN)) for name in NAMES}
    result = plan(CONF, running)
    assert set(actions(result)) == {"reload"}
    assert [node.key_action for node in result.nodes] == (
        [KeyAction.KEEP] * 3 if key else [KeyAction.CREATE, KeyAction.COPY, KeyAction.COPY]
    )
    different = plan(CONF, running, {"node3": facts("node3", version="3.1.9")})
    assert set(actions(different)) == {"restart"}
    assert different.order is StartOrder.TOGETHER


def test_a_node_that_was_upgraded_too_early_comes_back_with_encryption() -> None:
    """Two nodes run unencrypted, the third has a corosync that always encrypts and refused the file."""
    running = {name: replace(snapshot(name, PLAIN, running=True), cmap=running_map(PLAIN)) for name in NAMES[:2]}
    upgraded = {"node3": facts("node3", version="3.2.0")}
    mended = plan(CONF, {**running, "node3": snapshot("node3", PLAIN)}, upgraded)
    assert not mended.refusals
    assert actions(mended) == ["reload"] * 2 + ["start"]
    assert codes(plan(PLAIN, running, upgraded)) == ["not-ready"]


def test_a_node_without_corosync_is_to_be_installed_first() -> None:
    result = plan(CONF, other={"node2": facts("node2", version="")})
    assert [node.needs_install for node in result.nodes] == [False, True, False]
    assert result.report.steps[0].nodes == ("node2",)


def test_the_key_of_running_nodes_wins_over_the_majority() -> None:
    snapshots = {
        "node1": snapshot("node1", CONF, key="a", running=True),
        "node2": snapshot("node2", key="b"),
        "node3": snapshot("node3", key="b"),
    }
    result = plan(CONF, snapshots)
    assert result.key_source == "node1"
    assert [node.key_action for node in result.nodes] == [KeyAction.KEEP, KeyAction.COPY, KeyAction.COPY]
    assert codes(result) == ["keys-differ"]


def test_a_key_that_is_too_short_is_not_taken() -> None:
    result = plan(CONF, {"node1": replace(snapshot("node1", key="a"), key=KeyFile(64))})
    assert result.node("node1").key_action is KeyAction.CREATE


def test_the_distributions_sample_is_replaced_without_a_question() -> None:
    result = plan(CONF, {name: snapshot(name, SAMPLE, running=True) for name in NAMES})
    assert not result.refusals
    assert set(actions(result)) == {"restart"}
    assert not any(node.was_in_ring for node in result.nodes)
    assert result.order is StartOrder.TOGETHER


def test_a_foreign_ring_is_refused_and_can_be_allowed() -> None:
    result = plan(CONF, {"node2": snapshot("node2", conf("other", ("node2", "x")), running=True)})
    assert codes(result) == ["running-cluster", "quorum"]
    assert result.refusals[0].node == "node2"
    assert result.refusals[0].override is Override.RUNNING
    assert not result.is_empty


def test_a_conf_that_was_rolled_out_from_here_is_ours() -> None:
    old = conf("other", ("node2", "x"))
    assert not plan(
        CONF, {"node2": snapshot("node2", old, running=True)}, known_digests=(sha256_of(old),)
    ).failed_checks


def test_an_earlier_state_of_the_same_file_is_ours() -> None:
    two = conf(names=NAMES[:2])
    snapshots = {name: snapshot(name, two, key="k", running=True) for name in NAMES[:2]}
    result = plan(CONF, snapshots)
    assert not result.refusals
    assert actions(result) == ["reload", "reload", "start"]


def test_a_changed_token_needs_a_reload() -> None:
    result = plan(ring_conf(extra=TOKEN), ring())
    assert set(actions(result)) == {"reload"}
    assert "totem.token: not set becomes 5000." in result.summary
    assert result.report.steps[-1].command == "corosync-cfgtool -R"
    assert result.changes[0]["needs"] == "reload"


def test_a_node_or_link_that_comes_or_goes_is_no_value() -> None:
    removed = plan(conf(names=NAMES[:2]), ring())
    assert "node3 is removed." in removed.summary
    assert not [sentence for sentence in removed.summary if "becomes not set" in sentence]
    added = plan(conf(names=(*NAMES, "node4")), ring())
    assert "node4 is added." in added.summary


def test_a_changed_priority_rolls() -> None:
    result = plan(ROLLED, ring())
    assert result.order is StartOrder.ROLLING
    assert set(actions(result)) == {"restart"}
    assert quorum(result) == ("kept", 2, 3)


def test_mixed_point_releases_are_not_reloaded() -> None:
    target = ring_conf(extra="    token: 5000\n")
    result = plan(target, ring(), other={"node3": facts("node3", version="3.1.9")})
    assert result.order is StartOrder.ROLLING


def test_a_node_with_another_key_is_restarted_alone() -> None:
    result = plan(CONF, ring() | {"node2": snapshot("node2", CONF, key="other", running=True)})
    assert actions(result) == ["none", "restart", "none"]
    assert result.node("node2").key_action is KeyAction.COPY


def test_a_daemon_that_runs_on_other_values_than_its_file_is_reloaded() -> None:
    held = running_map(CONF) | {"totem.token": "7000"}
    stale = replace(snapshot("node1", CONF, key="k", running=True), cmap=held)
    snapshots = ring() | {"node1": stale}
    result = plan(CONF, snapshots)
    assert "totem.token: 7000 becomes not set." in result.summary
    assert result.node("node1").service_action is ServiceAction.RELOAD


def test_pacemaker_needs_its_own_consent() -> None:
    runs = PacemakerState(running=True, resources=("db",))
    result = plan(CONF, {"node3": replace(snapshot("node3"), pacemaker=runs)})
    assert codes(result) == ["pacemaker"]
    assert result.refusals[0].override is Override.PACEMAKER
    running = ring(pacemaker=PacemakerState(running=True))
    assert plan(CONF, running).is_empty


def test_corosync_is_not_started_where_the_file_does_not_name_the_node() -> None:
    """It would end at once. A node is found by its name or by an address of its own."""
    result = plan(conf(names=("node1", "node2")))
    assert [(each.code, each.node) for each in result.refusals] == [("not-listed", "node3")]
    assert "`corotui member remove node3`" in result.refusals[0].next_step
    interface = Interface("eth0", addresses=(Address(ip_address("10.0.0.3"), 24),))
    by_address = CONF.replace(b"        name: node3\n", b"")
    assert codes(plan(by_address, other={"node3": replace(facts("node3"), interfaces=(interface,))})) == []


def test_pacemaker_starts_where_a_node_comes_into_the_ring() -> None:
    """It stopped with corosync, which somebody started alone: the others removed the node meanwhile."""
    state = PacemakerState(follows=True)
    running = everywhere(names=NAMES[:2], pacemaker=state)
    running["node3"] = on_node("node3", CONF, ring_conf(extra=TOKEN), (3,), pacemaker=state)
    node = plan(CONF, running).node("node3")
    assert (node.service_action, node.was_in_ring, node.pacemaker) == (ServiceAction.RESTART, False, True)


def test_resources_run_on_while_nodes_restart_and_nobody_is_asked() -> None:
    state = PacemakerState(running=True, resources=("db",), can_detach=True)
    running = ring(pacemaker=state)
    target = ring_conf(extra="    link_mode: rr\n")
    result = plan(target, running)
    assert (result.kept_resources, codes(result)) == (("db",), ["quorum"])
    assert {impact.effect for impact in result.impact.resources} == {"unmanaged"}
    in_use = running | {"node1": replace(running["node1"], pacemaker=replace(state, can_detach=False))}
    for asked in (plan(target, in_use), plan(target, running, options=PlanOptions(move_resources=True))):
        assert (asked.kept_resources, set(codes(asked))) == ((), {"quorum", "pacemaker"})
        assert {impact.effect for impact in asked.impact.resources} == {"stopped"}


def test_a_node_that_pacemaker_knows_keeps_its_name() -> None:
    running = everywhere(pacemaker=PacemakerState(running=True))
    assert "pacemaker-name" in codes(plan(conf(names=("node1", "node2", "c3")), running))


@pytest.mark.parametrize(
    ("seconds", "refused"), [((0.2, 0.2, 4.6), True), ((0.2, 0.2, 3.9), False), ((2.0, 2.0, 6.0), False)]
)
def test_a_node_that_answers_much_later_than_another_needs_consent(seconds: tuple[float, ...], refused: bool) -> None:
    snapshots = {name: replace(snapshot(name), seconds=each) for name, each in zip(NAMES, seconds, strict=True)}
    result = plan(CONF, snapshots)
    assert [(refusal.code, refusal.node, refusal.override) for refusal in result.refusals] == (
        [("slow-node", "node3", Override.SLOW)] if refused else []
    )
    running = {
        name: replace(snapshot(name, CONF, key="k", running=True), seconds=each.seconds)
        for name, each in snapshots.items()
    }
    assert plan(CONF, running).is_empty


def test_different_series_are_refused() -> None:
    result = plan(CONF, other={"node2": facts("node2", version="2.4.6")})
    assert codes(result) == ["version-mix"]
    assert "2.4.6 on node2" in result.refusals[0].what


def test_mistakes_of_the_file_are_refused_with_their_line() -> None:
    result = plan(ring_conf(extra="    tok\n"))
    assert codes(result) == ["conf"]
    assert "corosync.conf:6: tok " in result.refusals[0].what


def test_names_that_differ_between_the_files_are_warned_of() -> None:
    surplus, missing = name_warnings(inputs_of(conf(names=("node1", "node2", "nodeX")), BARE))
    assert "nodeX" in surplus
    assert "node3" in missing
    smaller = inputs_of(CONF, everywhere(names=NAMES[:2]))
    assert list(name_warnings(smaller)) == ["node3 is in corosync.conf and not in cluster.toml; it is not touched."]
    assert not list(name_warnings(smaller, ["node3"]))


def test_the_diff_hides_a_key_in_the_file() -> None:
    secret = b"0123456789abcdef" * 9
    result = plan(CONF.replace(b"version: 2\n", b"version: 2\n    key: " + secret + b"\n", 1))
    assert "key: (left out)" in result.nodes[0].diff
    assert secret.decode() not in str(result.to_json())


def test_a_stray_daemon_is_stopped_first() -> None:
    stray = replace(snapshot("node1", CONF, key="k"), running=1)
    snapshots = ring() | {"node1": stray}
    result = plan(CONF, snapshots)
    assert result.node("node1").replaces_unmanaged
    assert result.node("node1").service_action is ServiceAction.RESTART


def managed(*managers: str) -> dict[str, NodeFacts]:
    return {name: replace(facts(name), managers=managers) for name in NAMES}


def proxmox_refusals(made: Plan) -> list[Refusal]:
    return [refusal for refusal in made.refusals if refusal.code == "proxmox"]


def test_where_proxmox_manages_the_cluster_one_node_takes_the_change() -> None:
    changed = ring_conf(extra="    token: 4000\n")
    made = plan(changed, ring(), other=managed("proxmox"))
    assert not proxmox_refusals(made)
    assert made.publisher == "node1"
    assert [step.nodes for step in made.report.steps if "/etc/pve/" in step.command] == [("node1",)]
    step = next(step for step in made.report.steps if "Proxmox" in step.what)
    assert (step.nodes, step.command) == (("node1",), "mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf")
    assert plan(changed, ring()).publisher == ""


def test_what_proxmox_does_by_its_own_tools_is_refused() -> None:
    stopped = plan(CONF, other=managed("proxmox"))
    assert [refusal.node for refusal in proxmox_refusals(stopped)][:3] == list(NAMES)
    smaller = plan(conf(names=NAMES[:2]), ring(), other=managed("proxmox"))
    assert any("`pvecm delnode NAME`" in refusal.next_step for refusal in proxmox_refusals(smaller))
    assert all(refusal.override is None for refusal in proxmox_refusals(smaller))


@pytest.mark.parametrize(("missed", "step"), [(False, "Start it first"), (True, f"Copy {CONF_PATH} of node1 to node3")])
def test_a_node_of_proxmox_outside_the_ring_starts_with_the_file_of_the_others(missed: bool, step: str) -> None:
    snapshots = ring(RELOADED) | {"node3": snapshot("node3", CONF if missed else RELOADED, key="k")}
    (refusal,) = proxmox_refusals(plan(ring_conf(version=2, extra=TOKEN), snapshots, managed("proxmox")))
    assert refusal.node == "node3"
    assert step in refusal.next_step
    assert refusal.next_step.endswith("`corotui start node3`.")


def test_no_full_stop_where_proxmox_runs_ha_resources() -> None:
    changed = ring_conf(extra="    ip_version: ipv4\n")
    made = plan(changed, ring(), other=managed("proxmox", "proxmox-ha"))
    assert made.impact.reset
    assert [refusal.override for refusal in proxmox_refusals(made)] == [None]
    assert not proxmox_refusals(plan(changed, ring(), other=managed("proxmox")))


def test_other_settings_of_a_quorum_device_take_more_than_a_reload() -> None:
    running = with_device(CONF)
    snapshots = everywhere(running)
    result = plan(running.replace(b"host: arbiter", b"host: other"), snapshots)
    assert codes(result) == ["qdevice-settings-unread"]
    assert "quorum.device.net.host arbiter -> other" in result.refusals[0].what
    assert "`corotui qdevice add other`" in result.refusals[0].next_step
    assert codes(plan(running.replace(b"config_version: 1", b"config_version: 2"), snapshots)) == []
    assert codes(plan(CONF, snapshots)) == []
