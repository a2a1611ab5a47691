"""A rollout sets config_version higher than the value in any daemon or file."""

import re
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from corotui.changes.config.model import Plan
from corotui.conf.constants import AUTHKEY_PATH
from corotui.conf.document import config_version, parse
from corotui.engine.nodes.node_plan import ConfAction, ServiceAction
from corotui.ssh.file_scripts import sha256_of
from tests.support.rollout.plan_builder import NAMES, TOKEN, actions, everywhere, on_node, planned, ring_conf

HIGHEST = (1 << 64) - 1


def conf(version: int | None = 1, extra: str = "") -> bytes:
    return ring_conf(version=version, extra=extra)


def version_of(result: Plan) -> int | None:
    return config_version(parse(result.conf))


def test_config_version_below_running_value_is_increased() -> None:
    result = planned(conf(50, TOKEN), everywhere(conf(118)))
    assert version_of(result) == 119
    assert result.version_raise is not None
    assert result.summary[0] == result.version_raise.sentence
    assert all(value in result.summary[0] for value in ("119", "50", "node1", "118"))
    assert result.conf == conf(119, TOKEN)
    assert result.conf_sha256 == sha256_of(result.conf)
    assert set(actions(result)) == {"reload"}
    assert result.to_json()["config_version"] == {"old": 50, "new": 119, "why": result.version_raise.why}


def test_new_config_version_exceeds_version_in_file_that_daemon_has_not_loaded() -> None:
    nodes = everywhere(conf(4)) | {"node2": on_node("node2", conf(9), conf(4))}
    result = planned(conf(5, TOKEN), nodes)
    assert version_of(result) == 10
    assert re.search(r"node2\D+9\b", result.summary[0])


def test_missing_config_version_is_added_if_running_cluster_has_a_config_version() -> None:
    result = planned(conf(None, TOKEN), everywhere(conf(4)))
    assert version_of(result) == 5
    assert (result.version_raise.old, result.version_raise.new) == (0, 5)


def test_config_version_is_not_added_if_no_node_has_a_config_version() -> None:
    result = planned(conf(None, TOKEN), everywhere(conf(None)))
    assert (version_of(result), result.version_raise) == (None, None)


def test_config_version_is_kept_if_configuration_is_already_running() -> None:
    assert planned(conf(4), everywhere(conf(4))).is_empty
    assert planned(conf(4), {**everywhere(conf(4)), "node3": on_node("node3", conf(3))}).version_raise is None


def test_manual_edit_that_corosync_has_not_loaded_is_overwritten_without_reload() -> None:
    nodes = everywhere(conf(4)) | {"node2": on_node("node2", conf(4, "    token: 9000\n"), conf(4))}
    result = planned(conf(4), nodes)
    assert result.version_raise is None
    assert [(node.conf_action, node.service_action) for node in result.nodes] == [
        (ConfAction.KEEP, ServiceAction.NONE),
        (ConfAction.WRITE, ServiceAction.NONE),
        (ConfAction.KEEP, ServiceAction.NONE),
    ]


def test_manual_edit_that_corosync_has_loaded_is_replaced_by_reload_with_higher_config_version() -> None:
    edited = conf(4, "    token: 9000\n")
    nodes = everywhere(conf(4)) | {"node2": on_node("node2", edited, edited)}
    result = planned(conf(4), nodes)
    assert version_of(result) == 5
    assert set(actions(result)) == {"reload"}


def test_manual_edit_on_all_nodes_causes_no_restart_if_corosync_has_not_loaded_it() -> None:
    """This also holds for an option that corosync reads only at startup."""
    edited = conf(4).replace(b"provider: corosync_votequorum", b"provider: corosync_votequorum\n    wait_for_all: 1")
    result = planned(conf(4), everywhere(edited, conf(4)))
    assert {(node.conf_action, node.service_action) for node in result.nodes} == {
        (ConfAction.WRITE, ServiceAction.NONE)
    }


def test_missing_conf_on_running_node_is_written_without_restart() -> None:
    lost = replace(on_node("node2", conf(4), conf(4)), conf=None, sums={AUTHKEY_PATH: "k"})
    result = planned(conf(4), everywhere(conf(4)) | {"node2": lost})
    assert result.node("node2").service_action is ServiceAction.NONE
    assert result.node("node2").conf_action is ConfAction.WRITE


@given(st.integers(0, HIGHEST - 1), st.lists(st.integers(0, HIGHEST - 1), min_size=6, max_size=6))
def test_new_version_exceeds_all_versions_on_the_nodes(own: int, held: list[int]) -> None:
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
