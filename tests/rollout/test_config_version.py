"""The config_version of what is rolled out is above every number that a daemon or a file holds."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from corotui.conf.constants import AUTHKEY_PATH
from corotui.conf.document import config_version, parse
from corotui.rollout.model import ConfAction, Plan, ServiceAction
from corotui.ssh.file_scripts import sha256_of
from tests.support.rollout.plan_builder import NAMES, TOKEN, actions, everywhere, on_node, planned, ring_conf

HIGHEST = (1 << 64) - 1


def conf(version: int | None = 1, extra: str = "") -> bytes:
    return ring_conf(version=version, extra=extra)


def version_of(result: Plan) -> int | None:
    return config_version(parse(result.conf))


def test_a_number_below_the_running_one_is_raised_and_said() -> None:
    result = planned(conf(50, TOKEN), everywhere(conf(118)))
    assert version_of(result) == 119
    assert result.summary[0] == (
        "corosync.conf of this directory gets config_version 119 in place of 50: corosync on node1 runs with 118."
    )
    assert result.conf == conf(119, TOKEN)
    assert result.conf_sha256 == sha256_of(result.conf)
    assert set(actions(result)) == {"reload"}
    assert result.to_json()["config_version"] == {"old": 50, "new": 119, "why": "corosync on node1 runs with 118"}


def test_a_file_that_nobody_read_yet_counts_too() -> None:
    nodes = everywhere(conf(4)) | {"node2": on_node("node2", conf(9), conf(4))}
    result = planned(conf(5, TOKEN), nodes)
    assert version_of(result) == 10
    assert "corosync.conf on node2 has 9" in result.summary[0]


def test_a_file_without_a_number_gets_one_where_the_ring_has_one() -> None:
    result = planned(conf(None, TOKEN), everywhere(conf(4)))
    assert version_of(result) == 5
    assert "gets config_version 5: " in result.summary[0]


def test_nothing_that_counts_has_a_number() -> None:
    result = planned(conf(None, TOKEN), everywhere(conf(None)))
    assert (version_of(result), result.version_raise) == (None, None)


def test_what_runs_everywhere_keeps_its_number() -> None:
    assert planned(conf(4), everywhere(conf(4))).is_empty
    assert planned(conf(4), {**everywhere(conf(4)), "node3": on_node("node3", conf(3))}).version_raise is None


def test_a_hand_edit_that_no_daemon_read_is_only_replaced() -> None:
    nodes = everywhere(conf(4)) | {"node2": on_node("node2", conf(4, "    token: 9000\n"), conf(4))}
    result = planned(conf(4), nodes)
    assert result.version_raise is None
    assert [(node.conf_action, node.service_action) for node in result.nodes] == [
        (ConfAction.KEEP, ServiceAction.NONE),
        (ConfAction.WRITE, ServiceAction.NONE),
        (ConfAction.KEEP, ServiceAction.NONE),
    ]


def test_a_hand_edit_that_a_daemon_did_read_is_reloaded_under_a_new_number() -> None:
    edited = conf(4, "    token: 9000\n")
    nodes = everywhere(conf(4)) | {"node2": on_node("node2", edited, edited)}
    result = planned(conf(4), nodes)
    assert version_of(result) == 5
    assert set(actions(result)) == {"reload"}


def test_a_hand_edit_of_all_files_that_no_daemon_read_restarts_nothing() -> None:
    """Also for an option that is read only at the start."""
    edited = conf(4).replace(b"provider: corosync_votequorum", b"provider: corosync_votequorum\n    wait_for_all: 1")
    result = planned(conf(4), everywhere(edited, conf(4)))
    assert {(node.conf_action, node.service_action) for node in result.nodes} == {
        (ConfAction.WRITE, ServiceAction.NONE)
    }


def test_a_lost_file_of_a_daemon_that_runs_is_written_without_a_restart() -> None:
    lost = replace(on_node("node2", conf(4), conf(4)), conf=None, sums={AUTHKEY_PATH: "k"})
    result = planned(conf(4), everywhere(conf(4)) | {"node2": lost})
    assert result.node("node2").service_action is ServiceAction.NONE
    assert result.node("node2").conf_action is ConfAction.WRITE


@given(st.integers(0, HIGHEST - 1), st.lists(st.integers(0, HIGHEST - 1), min_size=6, max_size=6))
def test_whatever_the_nodes_hold(own: int, held: list[int]) -> None:
    nodes = {
        name: on_node(name, conf(held[index], "# file\n"), conf(held[index + 3]) if index else None)
        for index, name in enumerate(NAMES)
    }
    result = planned(conf(own, TOKEN), nodes)
    rolled_out = version_of(result)
    assert rolled_out is not None
    counted = [*held[:3], *held[4:]]
    assert rolled_out > max(counted) or max(counted) == rolled_out == 0
    assert rolled_out == max(own, max(counted) + 1 if own <= max(counted) and max(counted) else own)
