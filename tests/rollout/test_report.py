"""What a plan says: steps, price, way back, what was found, and the diff."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.conf.constants import AUTHKEY_PATH
from corotui.rollout.node.snapshot import parse_snapshot
from corotui.rollout.plan.report import diff
from corotui.ssh.file_scripts import sha256_of
from corotui.ssh.remote_script import OutputSection
from tests.support.ring_outputs import recorded
from tests.support.rollout.plan_builder import (
    CONF,
    NAMES,
    RELOADED,
    TOKEN,
    everywhere,
    facts,
    on_node,
    planned,
    ring_conf,
    with_device,
)

RESTART = "system {\n    sched_rr: no\n}\n"


@pytest.mark.parametrize(
    ("target", "price"),
    [
        (ring_conf(version=2, extra=TOKEN), "quorum kept: 3 of 3"),
        (ring_conf(version=2, after=RESTART), "quorum kept: 2 of 3"),
        (ring_conf(version=2, extra="    link_mode: rr\n"), "no quorum for about 3 to 7 s"),
        (ring_conf(after="# by hand\n"), "none: no daemon that runs is touched"),
        (CONF, ""),
    ],
)
def test_the_price_in_quorum(target: bytes, price: str) -> None:
    result = planned(target, everywhere())
    assert result.report.price == price
    assert result.to_json()["price"] == price
    assert bool(result.report.way_back) is bool(price)


def test_a_node_that_is_down_counts_in_the_price() -> None:
    nodes = everywhere() | {"node3": on_node("node3", CONF)}
    result = planned(ring_conf(version=2, after=RESTART), nodes)
    assert result.report.price.startswith("no quorum for about ")
    assert result.report.price.endswith(" s, 2 times")


def test_two_nodes_with_two_node_keep_quorum() -> None:
    names = NAMES[:2]
    assert (
        planned(ring_conf(2, version=2, after=RESTART), everywhere(ring_conf(2), names=names)).report.price
        == "quorum kept: 1 of 2"
    )


@pytest.mark.parametrize(("cast", "price"), [(1, "quorum kept: 2 of 3"), (0, "no quorum for about 3 s, 2 times")])
def test_a_quorum_device_that_votes_counts_in_the_price(cast: int, price: str) -> None:
    present = with_device(ring_conf(2))
    nodes = everywhere(present, names=NAMES[:2], device_votes=cast)
    assert planned(with_device(ring_conf(2, version=2, after=RESTART)), nodes).report.price == price


@pytest.mark.parametrize(
    ("answer", "votes"), [("3.1.7-qdevice-quorumtool-s", 2), ("3.1.7-qdevice-stopped-quorumtool-s", 0)]
)
def test_a_snapshot_has_the_votes_that_a_device_casts(answer: str, votes: int) -> None:
    assert parse_snapshot("node1", {"quorum": OutputSection(recorded(answer), 0)}).device_votes == votes


def test_a_first_start_costs_nothing() -> None:
    result = planned(CONF, {name: on_node(name, ring_conf(version=1, extra="# other\n")) for name in NAMES})
    assert result.report.price == "none: no ring runs yet"
    assert result.report.way_back == "a step that fails is undone on all nodes."


@pytest.mark.parametrize(
    ("before", "after", "way_back"),
    [
        (3, 3, "`corotui restore` rolls the earlier configuration out again."),
        (2, 3, "`corotui member remove` takes node3 out again."),
        (3, 2, "`corotui member add` takes node3 in again."),
    ],
)
def test_the_way_back_is_a_verb_that_does_it(before: int, after: int, way_back: str) -> None:
    nodes = everywhere(ring_conf(before), names=NAMES[:before])
    if after > before:
        nodes |= {name: on_node(name, ring_conf(1)) for name in NAMES[before:after]}
    result = planned(ring_conf(after, version=2, extra=TOKEN), nodes)
    assert result.report.way_back == f"a step that fails is undone on all nodes; afterwards {way_back}"


def test_a_ring_never_has_more_votes_than_the_new_file_gives() -> None:
    assert planned(ring_conf(2, version=2), everywhere()).report.price == "quorum kept: 2 of 2"


def test_what_each_setting_takes_is_said() -> None:
    result = planned(ring_conf(version=2, extra="    token: 5000\n    link_mode: rr\n", after=RESTART), everywhere())
    assert [sentence.partition(". ")[0].rstrip(".") + "." for sentence in result.report.settings] == [
        "totem.link_mode takes a stop of all nodes at once.",
        "system.sched_rr takes a restart of one node after the other.",
        "totem.config_version takes a reload.",
        "totem.token takes a reload.",
    ]


def test_different_releases_of_a_series_are_said() -> None:
    found = planned(CONF, everywhere(), {"node3": facts("node3", version="3.1.9")}).report.found
    assert found == (
        "The nodes have different releases of corosync, so nothing is reloaded: 3.1.7 on node1, node2; 3.1.9 on node3.",
    )


def test_steps_are_ordered_and_complete() -> None:
    result = planned(ring_conf(after=RESTART), everywhere())
    steps = result.report.steps
    assert [(step.nodes, step.command) for step in steps] == [
        (("this directory",), "config_version: 2 in corosync.conf"),
        (NAMES, "corosync -t"),
        (NAMES, "write /etc/corosync/corosync.conf"),
        (("node1",), "systemctl restart corosync"),
        (("node2",), "systemctl restart corosync"),
        (("node3",), "systemctl restart corosync"),
    ]
    assert {step.risk for step in steps[3:]} == {"quorum kept: 2 of 3"}
    assert all(step.undo for step in steps)
    reload = planned(ring_conf(extra=TOKEN), everywhere()).report.steps[-1]
    assert (reload.nodes, reload.command) == (("node1",), "corosync-cfgtool -R")


def test_a_hand_edit_is_named_with_its_time_and_what_it_changes() -> None:
    edited = on_node("node2", ring_conf(extra="    token: 9000\n"), CONF, conf_mtime=1_795_549_800)
    result = planned(CONF, everywhere() | {"node2": edited}, known_digests=(sha256_of(CONF),))
    assert result.report.found == (
        "corosync.conf on node2 was edited by hand at 2026-11-24 19:50:00 UTC: token set to 9000.",
        "corosync on node2 has not read its file: token set to 9000.",
    )


def test_what_was_never_rolled_out_from_here_is_no_hand_edit() -> None:
    assert planned(ring_conf(version=2, extra="    token: 9000\n"), everywhere()).report.found == ()


def test_a_divided_ring_is_said() -> None:
    nodes = everywhere(names=NAMES[:2])
    nodes["node3"] = on_node("node3", CONF, CONF, members=(3,))
    assert planned(CONF, nodes).report.found == (
        "The ring is divided: node1, node2 see node1, node2; node3 sees node3.",
    )


def test_a_lost_file_is_said() -> None:
    lost = replace(on_node("node2", CONF, CONF), conf=None, sums={AUTHKEY_PATH: "k"})
    found = planned(CONF, everywhere() | {"node2": lost}).report.found
    assert found == ("node2 has no corosync.conf, and its corosync runs.",)


def test_each_setting_that_would_be_lost_is_named_however_many_there_are() -> None:
    lost = {"token": 9000, "consensus": 12000, "join": 60, "merge": 210, "downcheck": 1100, "fail_recv_const": 2400}
    lost |= {"seqno_unchanged_const": 31, "max_messages": 18, "miss_count_const": 6, "hold": 190}
    tuned = ring_conf(extra="".join(f"    {key}: {value}\n" for key, value in lost.items()))
    text = " ".join(planned(RELOADED, everywhere(tuned)).summary)
    assert [key for key, value in lost.items() if f"{key}: {value}" not in text] == []


def test_a_setting_is_named_that_only_one_daemon_has_read() -> None:
    edited = ring_conf(extra="    token: 9000\n")
    nodes = {name: on_node(name, edited, edited if name == "node3" else CONF) for name in NAMES}
    assert "totem.token: 9000 becomes not set." in planned(ring_conf(version=2, extra="    join: 60\n"), nodes).summary


def test_a_short_file_is_compared_line_by_line() -> None:
    lines = diff(b"a\nb\nc\n", b"a\nB\nc\n").split("\n")
    assert lines[2:] == ["@@ -1,4 +1,4 @@", " a", "-b", "+B", " c", " "]
