"""Tests for changes to a running cluster: lower config_version, manual edits, and missing or changed addresses."""

import json
import re
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import (
    assert_nothing_to_apply,
    assert_plan_keeps_quorum,
    configured,
    corotui,
    healthy,
    numbers_in,
    on_all,
    plan_of,
    printed_plan,
    rolled_out,
)
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import inside

pytestmark = pytest.mark.nodes

REFUSED = 4


@pytest.fixture
def db(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory whose configuration is running on the shared nodes."""
    return rolled_out(practice, tmp_path / "db")


def test_config_version_below_running_value_is_increased_before_rolling_restart(
    db: Path, practice: PracticeCluster
) -> None:
    conf = db / "corosync.conf"
    conf.write_text(conf.read_text().replace("config_version: 1", "config_version: 118"))
    assert corotui("apply", db, "--yes").returncode == 0
    backwards = conf.read_text().replace("config_version: 118", "config_version: 50")
    conf.write_text(backwards + "system {\n\tpriority: 90\n}\n")
    plan = plan_of(db)
    assert (plan["config_version"]["old"], plan["config_version"]["new"]) == (50, 119)
    assert_plan_keeps_quorum(plan, 2, 3)
    assert "config_version: 50" in conf.read_text()
    done = corotui("apply", db, "--yes")
    assert done.returncode == 0, done.stderr
    assert "config_version: 119" in conf.read_text()
    assert set(on_all(practice, "cat /etc/corosync/corosync.conf").values()) == {conf.read_text().strip()}
    healthy(db)

    listed = json.loads(corotui("restore", db, "--list", "--json").stdout)["generations"]
    first, second, third = (generation["changes"] for generation in listed)
    assert numbers_in(first) == {3}  # the number of nodes
    assert "config_version" in second
    assert numbers_in(second) == {1, 118}
    assert "system.priority" in third
    assert numbers_in(third) == {90}
    back = corotui("restore", db, "1", "--yes")
    assert back.returncode == 0, back.stderr
    assert "config_version: 120" in conf.read_text()
    assert "priority" not in conf.read_text()
    held = on_all(practice, "corosync-cmapctl -g totem.config_version")
    assert set(held.values()) == {"totem.config_version (u64) = 120"}
    healthy(db)


RELOADS = "journalctl -u corosync -o cat | grep -c 'Config reload requested' || true"
"""Prints how often corosync has reloaded on a node."""


def test_manual_edit_of_conf_on_a_node_is_reported_and_overwritten_without_reload(
    db: Path, practice: PracticeCluster
) -> None:
    processes = on_all(practice, "pidof corosync")
    inside(practice, "node2", "printf 'system {\\n\\tpriority: 80\\n}\\n' >>/etc/corosync/corosync.conf")
    plan = plan_of(db)
    edited, not_loaded = plan["found"]
    assert "node2" in edited
    assert re.search(r"\d{4}-\d\d-\d\d", edited)  # when the file was edited
    assert "system.priority" in edited
    assert 80 in numbers_in(edited)
    assert "node2" in not_loaded
    assert plan["impact"]["quorum"]["effect"] == "unaffected"
    reloads = on_all(practice, RELOADS)
    done = corotui("apply", db, "--yes")
    assert done.returncode == 0, done.stderr
    conf = (db / "corosync.conf").read_text()
    assert "config_version: 1\n" in conf
    assert set(on_all(practice, "cat /etc/corosync/corosync.conf").values()) == {conf.strip()}
    assert on_all(practice, "pidof corosync") == processes
    assert on_all(practice, RELOADS) == reloads
    assert_nothing_to_apply(db)


def test_apply_refuses_address_that_the_node_does_not_have_before_stopping_corosync(
    db: Path, practice: PracticeCluster
) -> None:
    processes = on_all(practice, "pidof corosync")
    conf = db / "corosync.conf"
    before = conf.read_text()
    line = next(line for line in before.splitlines() if "ring0_addr" in line and line.endswith(".3"))
    conf.write_text(before.replace(line, f"{line}9"))
    planned = corotui("plan", db, "--json")
    assert planned.returncode == REFUSED
    assert "address-absent" in [refusal["code"] for refusal in printed_plan(planned)["refusals"]]
    changed = conf.read_text()
    done = corotui("apply", db, "--yes")
    assert done.returncode == REFUSED
    assert "--allow-absent-address" in done.stderr
    assert conf.read_text() == changed
    assert on_all(practice, "pidof corosync") == processes
    conf.write_text(before)
    assert_nothing_to_apply(db)


TOTEM_OPTIONS = """\ttoken: 2000
\ttoken_retransmits_before_loss_const: 6
\tconsensus: 3000
\tsend_join: 10
\tlink_mode: passive
\tmax_messages: 20
\tinterface {
\t\tlinknumber: 0
\t\tknet_ping_interval: 400
\t\tknet_ping_timeout: 1200
\t\tmcastport: 5411
\t}
"""
OTHER_SECTIONS = """
quorum {
\twait_for_all: 0
\tauto_tie_breaker: 0
}
system {
\tpriority: 90
}
uidgid {
\tuid: 7
}
logging {
\tdebug: off
\ttimestamp: hires
\tlogger_subsys {
\t\tsubsys: QUORUM
\t\tdebug: on
\t}
}
"""


def test_changes_to_many_options_take_effect_after_one_apply(db: Path) -> None:
    """A second plan must be empty, which shows that cmap matches the file for every option."""
    conf = db / "corosync.conf"
    text = conf.read_text().replace("\ttoken: 1000\n", TOTEM_OPTIONS, 1)
    conf.write_text(text + OTHER_SECTIONS)
    done = corotui("apply", db, "--yes", "--allow-quorum-loss")
    assert done.returncode == 0, done.stderr
    planned = json.loads(corotui("plan", db, "--json").stdout)
    assert planned["empty"], planned
    assert planned["found"] == []


def test_address_change_uses_two_reloads_and_keeps_quorum(practice_factory: PracticeFactory, tmp_path: Path) -> None:
    practice = practice_factory(nodes=3, links=2, bare=False)
    directory = configured(practice, tmp_path / "db")
    assert corotui("apply", directory, "--yes").returncode == 0
    processes = on_all(practice, "pidof corosync")
    conf = directory / "corosync.conf"
    with QuorumWatch(practice) as watch:
        for link in (1, 0):
            old = practice.nodes[1].addresses[link]
            new = f"{old.rpartition('.')[0]}.77"
            inside(
                practice, "node2", f"ip addr add {new}/24 dev $(ip -o addr show to {old} | awk '{{print $2; exit}}')"
            )
            conf.write_text(conf.read_text().replace(f"ring{link}_addr: {old}\n", f"ring{link}_addr: {new}\n"))
            plan = plan_of(directory)
            assert plan["moved_links"] == [link]
            assert [step["command"] for step in plan["steps"]].count("corosync-cfgtool -R") == 2
            assert_plan_keeps_quorum(plan, 3, 3)
            done = corotui("apply", directory, "--yes")
            assert done.returncode == 0, done.stderr
            held = on_all(practice, f"corosync-cmapctl -g nodelist.node.1.ring{link}_addr")
            assert set(held.values()) == {f"nodelist.node.1.ring{link}_addr (str) = {new}"}
            healthy(directory)
    watch.assert_kept()
    assert on_all(practice, "pidof corosync") == processes
