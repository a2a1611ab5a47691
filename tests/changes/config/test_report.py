"""The content of a plan: steps, impact, rollback, drift and diff."""

import re
from dataclasses import replace

import pytest

from corotui.changes.config.plan.report import diff
from corotui.conf.constants import AUTHKEY_PATH
from corotui.conf.options import APPLY_METHODS
from corotui.engine.nodes.snapshot import parse_snapshot
from corotui.engine.predict.impact import Duration, Impact, QuorumEffect, QuorumImpact, Rollback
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
    setting_changes,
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


def test_simultaneous_restart_predicts_outage() -> None:
    impact = planned(ring_conf(version=2, extra="    link_mode: rr\n"), everywhere()).impact
    assert impact.quorum.outage == impact.duration == Duration(3, 7)
    assert impact.restarted == NAMES


def test_rolling_restart_counts_vote_of_stopped_node_that_is_started_first() -> None:
    nodes = everywhere() | {"node3": on_node("node3", CONF)}
    result = planned(ring_conf(version=2, after=RESTART), nodes)
    assert quorum(result) == ("kept", 2, 3)
    assert result.impact.started == ("node3",)
    assert not result.impact.quorum.is_lost, "the executor checks the real votes before each stop"


def test_rolling_restart_does_not_count_absent_node() -> None:
    result = planned(ring_conf(version=2, after=RESTART), everywhere(names=NAMES[:2]))
    assert quorum(result) == ("interrupted", 1, 3)
    assert result.impact.quorum.interruptions == 2


def test_reload_that_raises_required_votes_loses_quorum() -> None:
    result = planned(ring_conf(5, version=2), everywhere(names=NAMES[:2]))
    assert quorum(result) == ("lost", 2, 5)
    assert "quorum" in [refusal.code for refusal in result.refusals]


def test_two_nodes_keep_quorum_with_two_node_option() -> None:
    nodes = everywhere(ring_conf(2), names=NAMES[:2])
    assert quorum(planned(ring_conf(2, version=2, after=RESTART), nodes)) == ("kept", 1, 2)


@pytest.mark.parametrize("is_new", [True, False])
def test_only_the_plan_that_sets_two_node_warns_that_it_needs_fencing_and_a_delay(is_new: bool) -> None:
    nodes = everywhere(ring_conf(2), names=NAMES[:2])
    if is_new:
        nodes = {name: replace(node, conf=None, sums={}, running=0, cmap={}) for name, node in nodes.items()}
    warnings = planned(ring_conf(2, version=2), nodes).warnings
    assert any("two_node" in warning and "delay" in warning for warning in warnings) == is_new


@pytest.mark.parametrize(("cast", "expected"), [(1, ("kept", 2, 3)), (0, ("interrupted", 1, 3))])
def test_quorum_device_counts_only_while_voting(cast: int, expected: tuple[object, ...]) -> None:
    present = with_device(ring_conf(2))
    nodes = everywhere(present, names=NAMES[:2], device_votes=cast)
    assert quorum(planned(with_device(ring_conf(2, version=2, after=RESTART)), nodes)) == expected


@pytest.mark.parametrize(
    ("answer", "votes"), [("3.1.7-qdevice-quorumtool-s", 2), ("3.1.7-qdevice-stopped-quorumtool-s", 0)]
)
def test_node_snapshot_reports_quorum_device_votes(answer: str, votes: int) -> None:
    assert parse_snapshot("node1", {"quorum": OutputSection(recorded(answer), 0)}).device_votes == votes


def test_first_start_does_not_affect_quorum() -> None:
    result = planned(CONF, {name: on_node(name, ring_conf(version=1, extra="# other\n")) for name in NAMES})
    assert result.impact == Impact(QuorumImpact(QuorumEffect.NOT_RUNNING), started=NAMES, rollback=Rollback.AUTOMATIC)
    assert not result.report.revert


@pytest.mark.parametrize(
    ("before", "after", "command"), [(3, 3, "restore"), (2, 3, "member remove node3"), (3, 2, "member add HOST")]
)
def test_plan_names_command_that_reverts_it(before: int, after: int, command: str) -> None:
    nodes = everywhere(ring_conf(before), names=NAMES[:before])
    if after > before:
        nodes |= {name: on_node(name, ring_conf(1)) for name in NAMES[before:after]}
    result = planned(ring_conf(after, version=2, extra=TOKEN), nodes)
    assert re.findall(r"`corotui ([^`]*)`", result.report.revert) == [command]


def test_predicted_votes_never_exceed_total_votes_of_new_conf() -> None:
    assert quorum(planned(ring_conf(2, version=2), everywhere())) == ("kept", 2, 2)


def test_report_shows_how_each_setting_is_applied() -> None:
    result = planned(ring_conf(version=2, extra="    token: 5000\n    link_mode: rr\n", after=RESTART), everywhere())
    expected = {
        "totem.link_mode": "stop",
        "system.sched_rr": "rolling",
        "totem.config_version": "reload",
        "totem.token": "reload",
    }
    for sentence, (setting, method) in zip(result.report.settings, expected.items(), strict=True):
        assert setting in sentence
        assert APPLY_METHODS[method] in sentence


def test_report_lists_mixed_point_releases() -> None:
    found = planned(CONF, everywhere(), {"node3": facts("node3", version="3.1.9")}).report.found
    assert len(found) == 1
    assert "3.1.7 on node1, node2; 3.1.9 on node3" in found[0]


def test_plan_steps_are_in_order_and_show_command_risk_and_rollback() -> None:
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


def test_report_shows_manual_edit_with_time_and_changes() -> None:
    edited = on_node("node2", ring_conf(extra="    token: 9000\n"), CONF, conf_mtime=1_795_549_800)
    result = planned(CONF, everywhere() | {"node2": edited}, known_digests=(sha256_of(CONF),))
    manual_edit, unloaded = result.report.found
    assert all(value in manual_edit for value in ("node2", "2026-11-24 19:50:00 UTC", "token", "9000"))
    assert all(value in unloaded for value in ("node2", "token", "9000"))


def test_no_manual_edit_is_reported_before_first_rollout() -> None:
    assert planned(ring_conf(version=2, extra="    token: 9000\n"), everywhere()).report.found == ()


def test_report_shows_partitions() -> None:
    nodes = everywhere(names=NAMES[:2])
    nodes["node3"] = on_node("node3", CONF, CONF, members=(3,))
    (found,) = planned(CONF, nodes).report.found
    assert "node1, node2 see node1, node2; node3 sees node3" in found


def test_report_shows_missing_conf_of_running_daemon() -> None:
    lost = replace(on_node("node2", CONF, CONF), conf=None, sums={AUTHKEY_PATH: "k"})
    found = planned(CONF, everywhere() | {"node2": lost}).report.found
    assert len(found) == 1
    assert all(value in found[0] for value in ("node2", "no corosync.conf"))


def test_summary_lists_every_removed_setting() -> None:
    lost = {"token": 9000, "consensus": 12000, "join": 60, "merge": 210, "downcheck": 1100, "fail_recv_const": 2400}
    lost |= {"seqno_unchanged_const": 31, "max_messages": 18, "miss_count_const": 6, "hold": 190}
    tuned = ring_conf(extra="".join(f"    {key}: {value}\n" for key, value in lost.items()))
    text = " ".join(planned(RELOADED, everywhere(tuned)).summary)
    assert [key for key, value in lost.items() if not re.search(rf"{key}\D+{value}", text)] == []


def test_plan_includes_setting_that_only_one_daemon_loaded() -> None:
    edited = ring_conf(extra="    token: 9000\n")
    nodes = {name: on_node(name, edited, edited if name == "node3" else CONF) for name in NAMES}
    result = planned(ring_conf(version=2, extra=" join: 60\n"), nodes)
    assert ("totem.token", "9000", None) in setting_changes(result)
    assert any("totem.token" in sentence and "9000" in sentence for sentence in result.summary)


def test_conf_diff_shows_changed_lines_with_context() -> None:
    lines = diff(b"a\nb\nc\n", b"a\nB\nc\n").split("\n")
    assert lines[2:] == ["@@ -1,4 +1,4 @@", " a", "-b", "+B", " c", " "]
