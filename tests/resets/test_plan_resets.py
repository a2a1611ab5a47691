"""Tests that plans name the nodes that SBD, DLM or Pacemaker would reset, and are refused for it."""

from dataclasses import replace

import pytest

from corotui.changes.config.plan.services import make_service_plan
from corotui.changes.fix.impact import remedy_predictor
from corotui.cluster.finding import Remedy
from corotui.engine.approve.approval import required_flags
from corotui.engine.predict.situation import Situation
from corotui.engine.requests import Repair, ServiceRequest, StartOrder
from corotui.resets.dlm import Dlm
from corotui.resets.model import StackQuery
from corotui.resets.sbd import Sbd
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ResourceConfig
from tests.support.rollout.plan_builder import (
    CONF,
    NAMES,
    ROLLED,
    STOPPED,
    TOKEN,
    everywhere,
    inputs_of,
    planned,
    ring_conf,
    with_device,
)
from tests.support.stacks import PAIR, POWER, WATCHDOG, cluster, ring_of, service, with_stack

DISKLESS = {"sbd": Sbd(), "cib": WATCHDOG}
DISKS = {"sbd": Sbd(disks=("/dev/sdb",)), "cib": POWER}
SUICIDE = {"cib": replace(POWER, no_quorum_policy="fence")}
CONTROLD = Resource("dlm", "ocf:pacemaker:controld", NAMES, is_clone=True)
GFS2 = Resource("shared", "ocf:heartbeat:Filesystem", NAMES, is_clone=True)
LOCKS = Dlm(("shared",))


def resets(plan):
    return {reset.node: reset.reason for reset in plan.impact.resets}


def risks(plan):
    return {risk.code: risk.severity for risk in plan.impact.risks}


def is_final(plan):
    return any(refusal.override is None for refusal in plan.refusals)


@pytest.mark.parametrize("layers", [{}, DISKLESS, DISKS, SUICIDE])
def test_changes_that_keep_quorum_or_stop_all_nodes_together_reset_nothing(layers):
    nodes = cluster(**layers)
    for plan in (
        service(nodes, "restart"),
        service(nodes, "restart", order=StartOrder.TOGETHER),
        service(nodes, "stop", "node3"),
        service(nodes, "stop"),
        planned(ROLLED, nodes),
        planned(STOPPED, nodes),
    ):
        assert (resets(plan), risks(plan)) == ({}, {})
        assert "--allow-reset" not in required_flags(plan)


@pytest.mark.parametrize(
    ("layers", "expected"),
    [
        (DISKLESS, {"node1": "sbd-quorum"}),
        ({**DISKLESS, "cib": replace(WATCHDOG, no_quorum_policy="ignore")}, {"node1": "sbd-quorum"}),
        ({**DISKS, "sbd": Sbd(disks=("/dev/sdb",), is_strict=True)}, {"node1": "sbd-quorum"}),
        (SUICIDE, {"node1": "quorum-policy"}),
        ({"cib": replace(SUICIDE["cib"], is_fencing_enabled=False)}, {}),
        ({**DISKLESS, "sbd": Sbd(watches_pacemaker=False)}, {}),
        ({"sbd": Sbd()}, {}),
        (DISKS, {}),
    ],
)
def test_losing_quorum_resets_the_node_that_stays(layers, expected):
    plan = service(cluster(**layers), "stop", "node2", "node3")
    assert resets(plan) == expected
    assert ("--allow-reset" in required_flags(plan)) is bool(expected)
    assert not is_final(plan)


def test_reload_that_loses_quorum_resets_all_nodes_and_cannot_be_allowed():
    plan = planned(CONF.replace(b"quorum {\n", b"quorum {\n    expected_votes: 9\n"), cluster(**DISKLESS))
    assert resets(plan) == dict.fromkeys(NAMES, "sbd-quorum")
    assert is_final(plan)


def test_two_node_cluster_with_diskless_sbd_can_only_restart_together():
    nodes = cluster(PAIR, 2, **DISKLESS)
    assert resets(service(nodes, "stop", "node2")) == {"node1": "sbd-two-node"}
    assert is_final(service(nodes, "restart", order=StartOrder.ROLLING))
    assert not resets(service(nodes, "restart", order=StartOrder.TOGETHER))
    assert not resets(service(cluster(PAIR, 2, **DISKS), "stop", "node2"))


def test_quorum_device_slower_than_the_watchdog_resets_all_nodes():
    plan = planned(with_device(PAIR), cluster(PAIR, 2, **DISKLESS))
    assert resets(plan) == {"node1": "sbd-quorum-device", "node2": "sbd-quorum-device"}
    assert is_final(plan)


def test_quorum_device_in_a_file_that_was_edited_by_hand_is_caught_before_the_reload():
    edited = with_device(CONF)
    nodes = with_stack(everywhere(edited, running=CONF), **DISKLESS)
    assert planned(edited, nodes).impact.resets_all
    situation = Situation(inputs_of(edited, nodes), ring_of(nodes))
    assert remedy_predictor([Remedy("reload", "node1", reloads=True)], situation).impact.resets_all


@pytest.mark.parametrize(
    ("layers", "sync_timeout", "expected"),
    [
        ({"sbd": Sbd(watchdog_timeout=35)}, 30_000, {}),
        ({"sbd": Sbd(watchdog_timeout=32)}, 30_000, {"sbd-quorum-device-margin": "warning"}),
        ({"sbd": Sbd(watchdog_timeout=30)}, 30_999, {"sbd-quorum-device": "error"}),
        ({"sbd": Sbd(watchdog_timeout=15)}, 10_000, {}),
        (DISKS, 30_000, {"sbd-quorum-device": "error"}),
        ({"unused_sbd": Sbd(is_active=False, is_enabled=False)}, 30_000, {"sbd-quorum-device-unused": "warning"}),
    ],
)
def test_quorum_device_that_resets_no_node_immediately_is_checked_for_risks(layers, sync_timeout, expected):
    conf = with_device(PAIR).replace(b"model: net\n", b"model: net\nsync_timeout: %d\n" % sync_timeout)
    plan = planned(conf, cluster(PAIR, 2, **layers))
    assert (resets(plan), risks(plan)) == ({}, expected)
    assert ("--allow-finding sbd-quorum-device" in required_flags(plan)) is ("error" in expected.values())


def test_file_that_brings_back_two_node_or_even_votes_is_refused_under_diskless_sbd():
    slow = {**DISKLESS, "sbd": Sbd(watchdog_timeout=35)}
    assert risks(planned(PAIR, cluster(with_device(PAIR), 2, **slow))) == {"sbd-two-node": "error"}
    assert risks(planned(ring_conf(4), cluster(with_device(ring_conf(4)), 4, **slow))) == {"sbd-even-votes": "error"}
    assert not risks(planned(ring_conf(2, version=2), cluster(PAIR, 2, **slow)))


def test_longer_token_is_a_warning_with_sbd_only():
    longer = ring_conf(version=2, extra=TOKEN)
    plan = planned(longer, cluster(**DISKLESS))
    assert risks(plan) == {"sbd-timeouts-follow-token": "warning"}
    assert not required_flags(plan)
    assert not risks(planned(longer, cluster(cib=POWER)))


@pytest.mark.parametrize(
    ("layers", "is_fenced"),
    [
        ({"dlm": LOCKS}, True),
        ({"dlm": LOCKS, "cib": POWER}, True),
        ({"dlm": LOCKS, "cib": POWER, "resources": (CONTROLD,)}, True),
        ({"cib": POWER, "resources": (replace(CONTROLD, managed=False),)}, True),
        ({"dlm": LOCKS, "cib": POWER, "resources": (CONTROLD, replace(GFS2, managed=False))}, True),
        ({"dlm": LOCKS, "cib": POWER, "resources": (CONTROLD, GFS2)}, False),
        ({"dlm": Dlm()}, False),
    ],
)
def test_node_is_fenced_if_corosync_stops_before_dlm(layers, is_fenced):
    nodes = cluster(**layers)
    assert resets(service(nodes, "restart", "node2")) == ({"node2": "dlm-lockspace"} if is_fenced else {})
    assert is_final(service(nodes, "restart")) is is_fenced


WEB = Resource("web", "ocf:heartbeat:apache", NAMES, is_clone=True)
LVMLOCKD = Resource("lvmlockd", "ocf:heartbeat:lvmlockd", NAMES, is_clone=True)


@pytest.mark.parametrize(
    ("lockspaces", "users", "fstype", "is_unknown"),
    [
        (("data",), (GFS2,), "gfs2", False),
        (("0A1B2C",), (GFS2, WEB), "ocfs2", False),
        (("data", "lvm_global", "lvm_vg1"), (LVMLOCKD, GFS2), "gfs2", False),
        (("clvmd",), (replace(LVMLOCKD, agent="ocf:heartbeat:clvm"),), "", False),
        (("web",), (replace(WEB, agent="ocf:site:locks"),), "", False),
        ((), (WEB,), "", False),
        (("data",), (WEB,), "", True),
        (("web",), (WEB,), "", True),
        (("data",), (GFS2,), "nfs", True),
        (("data", "by-hand"), (GFS2,), "gfs2", True),
        (("data", "by-hand"), (GFS2, replace(GFS2, name="again")), "gfs2", True),
        (("data", "lvm_global"), (LVMLOCKD,), "", True),
        (("lvm_global",), (GFS2,), "gfs2", True),
        (("data",), (WEB, replace(GFS2, nodes=("node1",))), "gfs2", True),
    ],
)
def test_stop_needs_a_flag_if_no_resource_accounts_for_a_lockspace(lockspaces, users, fstype, is_unknown):
    mount = ResourceConfig(parameters={"fstype": fstype, "device": "/dev/sdb"})
    cib = replace(POWER, resources={"shared": mount, "again": mount})
    nodes = cluster(dlm=Dlm(lockspaces), cib=cib, resources=(CONTROLD, *users))
    plan = service(nodes, "restart", "node2")
    assert resets(plan) == {}
    assert ("--allow-finding fencing-unknown" in required_flags(plan)) is is_unknown
    assert risks(planned(ring_conf(extra=TOKEN), nodes)) == {}  # a reload stops nothing


def test_lockspace_cannot_be_left_without_quorum():
    nodes = cluster(stopped=("node2", "node3"), dlm=LOCKS, cib=POWER, resources=(CONTROLD, GFS2))
    assert resets(service(nodes, "stop", "node1")) == {"node1": "dlm-no-quorum"}


@pytest.mark.parametrize(("protocol", "expected"), [("detect", {"dlm-multiple-links": "error"}), ("sctp", {})])
def test_second_link_needs_sctp_for_dlm(protocol, expected):
    conf = CONF
    for number in b"123":
        conf = conf.replace(b"10.0.0.%c\n" % number, b"10.0.0.%c\nring1_addr: 10.0.1.%c\n" % (number, number))
    assert risks(planned(conf, cluster(dlm=Dlm(protocol=protocol)))) == expected


@pytest.mark.parametrize(
    ("cib", "expected"),
    [
        (POWER, {"node3": "startup-fencing"}),
        (replace(POWER, has_startup_fencing=False), {}),
        (replace(POWER, is_fencing_enabled=False), {}),
        (WATCHDOG, {}),
    ],
)
def test_starting_a_majority_fences_the_absent_node(cib, expected):
    nodes = cluster(stopped=NAMES, cib=cib)
    assert resets(service(nodes, "start", "node1", "node2")) == expected
    assert not resets(service(nodes, "start", "node1"))
    assert not resets(service(nodes, "start"))


def test_absent_node_that_no_device_covers_blocks_resources():
    cib = replace(POWER, devices=(FenceDevice("power", hosts=("node1", "node2")),))
    plan = service(cluster(stopped=NAMES, cib=cib), "start", "node1", "node2")
    assert (resets(plan), risks(plan)) == ({}, {"unclean-unfenceable": "warning"})


def test_restart_of_all_running_nodes_makes_pacemaker_forget_a_clean_stop():
    nodes = cluster(stopped=("node3",), cib=POWER)
    plan = service(nodes, "restart", "node1", "node2", order=StartOrder.TOGETHER)
    assert resets(plan) == {"node3": "startup-fencing"}


@pytest.mark.parametrize(("unclean", "expected"), [(("node2", "node3"), {"node3": "startup-fencing"}), ((), {})])
def test_regaining_quorum_fences_only_nodes_that_are_still_unclean(unclean, expected):
    nodes = cluster(stopped=("node2", "node3"), cib=POWER, unclean=unclean)
    assert resets(service(nodes, "start", "node2")) == expected


def test_rollback_that_would_stop_the_second_of_two_nodes_is_announced_without_a_flag():
    plan = planned(PAIR, cluster(PAIR, 2, stopped=("node2",), **DISKLESS))
    assert [(reset.node, reset.reason) for reset in plan.impact.rollback_resets] == [("node1", "sbd-two-node")]
    assert not required_flags(plan)


@pytest.mark.parametrize(("layers", "reason"), [(DISKLESS, "sbd-corosync-lost"), (DISKS, "node-lost")])
def test_fix_that_kills_corosync_resets_the_node(layers, reason):
    nodes = cluster(**layers)
    ring = ring_of(nodes)
    hung = replace(ring, nodes=tuple(replace(view, hung=view.name == "node2") for view in ring.nodes))

    def impact_of(ring, *, kills):
        request = ServiceRequest("restart", ("node2",), repairs=(Repair("node2", kills_corosync=kills),))
        return make_service_plan(Situation(inputs_of(CONF, nodes, ring=ring), ring), request.nodes, request).impact

    assert not impact_of(hung, kills=False).resets
    assert not impact_of(ring, kills=True).resets, "a daemon that responds again is stopped cleanly"
    impact = impact_of(hung, kills=True)
    assert [(reset.node, reset.reason) for reset in impact.resets] == [("node2", reason)]


def test_layer_that_could_not_be_read_blocks_a_stop():
    plan = service(cluster(unreadable=(StackQuery.SBD,)), "stop", "node3")
    assert required_flags(plan) == ("--allow-finding fencing-unknown",)


@pytest.mark.parametrize(
    ("layers", "stops_pacemaker", "layer"),
    [
        ({}, False, ""),
        ({"cib": POWER}, False, "fence device"),
        ({"cib": POWER}, True, ""),
        (DISKLESS, False, "diskless SBD"),
        ({"sbd": Sbd()}, False, "diskless SBD"),
        ({"dlm": LOCKS}, False, "DLM"),
        ({"dlm": Dlm(())}, False, ""),
    ],
)
def test_reload_of_the_encryption_is_refused_if_a_dropped_node_would_be_reset(layers, stops_pacemaker, layer):
    nodes = cluster(**layers)
    if stops_pacemaker:
        nodes = {name: replace(node, stack=replace(node.stack, runs_pacemaker=False)) for name, node in nodes.items()}
    plan = planned(CONF.replace(b"aes256", b"aes128"), nodes)
    assert plan.reloads_encryption
    assert [layer in refusal.what for refusal in plan.refusals if refusal.code == "reset"] == ([True] if layer else [])
