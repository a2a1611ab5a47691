"""What a plan says: steps, price, way back, what was found, and the diff."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from corotui.conf.constants import AUTHKEY_PATH
from corotui.rollout.impact import Duration, Impact, QuorumEffect, QuorumImpact, Rollback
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
    quorum,
    ring_conf,
    with_device,
)

RESTART = "system {\n    sched_rr: no\n}\n"


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        (ring_conf(version=2, extra=TOKEN), ("kept", 3, 3)),
        (ring_conf(version=2, after=RESTART), ("kept", 2, 3)),
        (ring_conf(version=2, extra="    link_mode: rr\n"), ("interrupted", 0, 3)),
        (ring_conf(after="# by hand\n"), ("unaffected",)),
        (CONF, ("unaffected",)),
    ],
)
def test_plan_predicts_effect_on_quorum(target: bytes, expected: tuple[object, ...]) -> None:
    result = planned(target, everywhere())
    assert quorum(result) == expected
    document = result.to_json()
    assert document["impact"]["quorum"]["effect"] == expected[0]
    assert bool(document["price"]) is bool(document["way_back"]) is (target != CONF)


def test_simultaneous_restart_predicts_outage() -> None:
    impact = planned(ring_conf(version=2, extra="    link_mode: rr\n"), everywhere()).impact
    assert impact.quorum.outage == impact.duration == Duration(3, 7)
    assert impact.restarted == NAMES


def test_rolling_restart_counts_stopped_node_that_starts_first() -> None:
    nodes = everywhere() | {"node3": on_node("node3", CONF)}
    result = planned(ring_conf(version=2, after=RESTART), nodes)
    assert quorum(result) == ("kept", 2, 3)
    assert result.impact.started == ("node3",)
    assert result.guards_quorum, "the executor checks the real votes before each stop"


def test_rolling_restart_does_not_count_absent_node() -> None:
    result = planned(ring_conf(version=2, after=RESTART), everywhere(names=NAMES[:2]))
    assert quorum(result) == ("interrupted", 1, 3)
    assert result.impact.quorum.interruptions == 2


def test_reload_that_raises_required_votes_loses_quorum() -> None:
    result = planned(ring_conf(5, version=2), everywhere(names=NAMES[:2]))
    assert quorum(result) == ("lost", 2, 5)
    assert "quorum" in [refusal.code for refusal in result.refusals]


def test_two_nodes_with_two_node_keep_quorum() -> None:
    nodes = everywhere(ring_conf(2), names=NAMES[:2])
    assert quorum(planned(ring_conf(2, version=2, after=RESTART), nodes)) == ("kept", 1, 2)


@pytest.mark.parametrize(("cast", "expected"), [(1, ("kept", 2, 3)), (0, ("interrupted", 1, 3))])
def test_quorum_device_counts_only_while_voting(cast: int, expected: tuple[object, ...]) -> None:
    present = with_device(ring_conf(2))
    nodes = everywhere(present, names=NAMES[:2], device_votes=cast)
    assert quorum(planned(with_device(ring_conf(2, version=2, after=RESTART)), nodes)) == expected


@pytest.mark.parametrize(
    ("answer", "votes"), [("3.1.7-qdevice-quorumtool-s", 2), ("3.1.7-qdevice-stopped-quorumtool-s", 0)]
)
def test_a_snapshot_has_the_votes_that_a_device_casts(answer: str, votes: int) -> None:
    assert parse_snapshot("node1", {"quorum": OutputSection(recorded(answer), 0)}).device_votes == votes


def test_a_first_start_costs_nothing() -> None:
    result = planned(CONF, {name: on_node(name, ring_conf(version=1, extra="# other\n")) for name in NAMES})
    assert result.impact == Impact(QuorumImpact(QuorumEffect.NOT_RUNNING), started=NAMES, rollback=Rollback.AUTOMATIC)
    assert not result.report.revert


@pytest.mark.parametrize(
    ("before", "after", "command"), [(3, 3, "restore"), (2, 3, "member remove"), (3, 2, "member add")]
)
def test_plan_names_command_that_reverts_it(before: int, after: int, command: str) -> None:
    nodes = everywhere(ring_conf(before), names=NAMES[:before])
    if after > before:
        nodes |= {name: on_node(name, ring_conf(1)) for name in NAMES[before:after]}
    result = planned(ring_conf(after, version=2, extra=TOKEN), nodes)
    assert re.findall(r"`corotui ([^`]*)`", result.report.revert) == [command]


def test_votes_never_exceed_total_of_new_file() -> None:
    assert quorum(planned(ring_conf(2, version=2), everywhere())) == ("kept", 2, 2)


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
    assert all("2 of 3" in step.risk for step in steps[3:])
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
