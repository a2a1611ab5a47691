"""Disturbed rollouts on the simulated cluster. `run_safely` checks the invariants of every run."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from corotui.engine.predict.prediction import Predictor
from tests.support.simulation.cluster import QUORUM_LOSS
from tests.support.simulation.driver import Start
from tests.support.simulation.layouts import ARBITER, LAYOUTS, start_cluster
from tests.support.simulation.node import COROSYNC, PACEMAKER
from tests.support.simulation.programs import Job
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root


@pytest.mark.parametrize("name", ["pair/link/queries-fail@map#2", "promotable/member-add/queries-fail@after-commit#4"])
def test_rollback_of_a_reload_restarts_no_member_whose_state_is_unknown(name: str) -> None:
    run = run_safely(name)
    assert not run.cluster.harms
    assert run.workstation.invocations[-1].outcome["result"] == "undone"


def test_blocked_shutdown_is_detected_after_the_last_other_node_has_died() -> None:
    outcome = run_safely("pair/restart-moving/node-dies:node2@pacemaker#3").workstation.invocations[0].outcome
    assert "shutdown-blocked" in {deviation["kind"] for deviation in outcome["deviations"]}


@pytest.mark.parametrize("layout", ["promotable", "unfenced"])
@pytest.mark.parametrize("victim", ["node1", "node3"])
def test_maintenance_mode_stays_on_for_a_cleanly_stopped_node(layout: str, victim: str) -> None:
    run = run_safely(f"{layout}/restart/colleague-stops:{victim}@after-start-pacemaker#2")
    assert not run.cluster.harms
    assert run.workstation.invocations[0].outcome["down_services"] == []


@pytest.mark.parametrize(("unit", "started"), [(PACEMAKER, ()), (COROSYNC, ("node3",))])
def test_rollback_of_a_reload_announces_and_starts_stopped_daemons(
    tmp_path: Path, unit: str, started: tuple[str, ...]
) -> None:
    workstation = start_cluster(LAYOUTS["promotable"], tmp_path)
    cluster = workstation.cluster
    workstation.on_point = lambda _, name: name == "map" and workstation.kill()
    workstation.run("link", "remove", "1", "--yes", accepts=True)
    workstation.on_point = lambda *_: None
    Job(cluster, cluster.nodes["node3"], [("stop", unit)])
    cluster.clock.advance(30)
    recovery = workstation.run("recover", "--undo", "--yes")
    assert recovery.outcome["result"] == "undone"
    assert recovery.plans[0].impact.started == started
    assert PACEMAKER in cluster.nodes["node3"].units


def test_removed_node_returns_only_after_a_rebooted_member_has_reloaded() -> None:
    run = run_safely("group/member-remove/killed@after-retire#1,node-crashes:node3@between/undo+90")
    recovery = run.workstation.invocations[-1]
    assert (recovery.code, recovery.outcome["result"]) == (0, "undone")
    assert recovery.plans[0].impact.started == ("node1",)


def test_last_message_lists_the_key_that_is_staged_on_an_unreachable_node() -> None:
    run = run_safely("promotable/key/ssh-lost:node1@stage#3")
    (path,) = (path for path in run.cluster.nodes["node1"].files if "authkey.corotui-new" in path)
    assert path in run.workstation.invocations[-1].last_message


def test_rollback_of_a_quorum_device_deletes_the_staged_file() -> None:
    assert not run_safely("promotable/qdevice/ssh-lost:node1@after-stage#3/undo").leftovers()


def test_recovery_of_a_removal_counts_the_vote_of_the_removed_node(monkeypatch: pytest.MonkeyPatch) -> None:
    predictor = Mock(wraps=Predictor)
    monkeypatch.setattr("corotui.changes.config.execute.recovery.Predictor", predictor)
    run = run_safely("promotable/member-remove/killed@after-stop-pacemaker#1,colleague-stops:node2@between")
    assert run.workstation.invocations[1].code == 4  # node2 cannot reload
    impact = predictor.call_args_list[0].args[0]
    assert impact.quorum.is_lost


def test_rollback_keeps_a_quorum_device_whose_vote_is_needed() -> None:
    assert not run_safely("promotable/qdevice/node-dies:node3@after-systemctl#1").cluster.harms


def test_start_accepts_an_address_that_follows_the_new_primary() -> None:
    """The address has blocked the shutdown of node1, which completes after the promotion."""
    outcome = run_safely("unfenced/start-all").workstation.invocations[0].outcome
    assert outcome["differences"] == []
    assert [(item["kind"], item["nodes"]) for item in outcome["deviations"]] == [("node-lost", ["node1"])]


def test_started_nodes_report_the_services_after_the_only_earlier_member_has_left() -> None:
    run = run_safely("unfenced/start-all/stop-is-slow@start-pacemaker#1")
    assert run.workstation.invocations[0].outcome["down_services"] == []


def test_new_node_starts_and_restores_quorum_if_a_member_dies_during_the_reload() -> None:
    run = run_safely("promotable/member-add/node-dies:node3@while-running#1")
    assert run.cluster.up_since["db"] <= run.workstation.invocations[0].ended


def test_quorum_device_starts_and_restores_quorum_if_a_member_dies_during_the_reload() -> None:
    run = run_safely("promotable/qdevice/node-dies:node3@after-while-running#1")
    assert run.cluster.up_since["db"] <= run.workstation.invocations[1].began


@pytest.mark.parametrize(("later", "failed", "code"), [("", (), 0), (",node-crashes:node3@between", ("db",), 1)])
def test_recovery_announces_a_halt_for_a_failure_in_maintenance_mode(later: str, failed: tuple, code: int) -> None:
    recovery = run_safely(f"promotable/restart/killed@after-start-pacemaker#1{later}").workstation.invocations[1]
    assert (recovery.plans[0].failed_resources, recovery.code) == (failed, code)


@pytest.fixture
def with_two_node(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a removal set two_node without Pacemaker, so that quorum is the only possible harm."""
    monkeypatch.setattr("corotui.changes.config.plan.two_node.unfenceable_nodes", lambda *_: ())


@pytest.mark.usefixtures("with_two_node")
def test_rollback_of_a_removal_gives_up_quorum_only_with_a_plan() -> None:
    run = run_safely("corosync/member-remove/colleague-stops:node3@after-while-running#1/undo")
    recovery = run.workstation.invocations[1]
    assert all(at >= recovery.began for at, _ in run.cluster.harms)
    assert recovery.plans[0].impact.quorum.is_lost
    assert not recovery.plans[0].inherited.checks


def test_new_node_is_not_rolled_back_while_quorum_depends_on_it() -> None:
    assert not run_safely("sbd/member-add/colleague-stops:node3@start-pacemaker#1").cluster.harms


def test_rollback_reloads_a_member_that_only_lacks_quorum() -> None:
    run = run_safely("promotable/link/killed@map#1,colleague-stops:node2@between,colleague-stops:node3@between/undo")
    assert run.workstation.invocations[1].outcome["result"] == "undone"
    assert run.cluster.nodes["node1"].units[COROSYNC] < run.workstation.invocations[0].began


def test_rollback_restarts_a_node_that_has_booted_with_the_new_key() -> None:
    run = run_safely("corosync/key/killed@after-commit#3,node-crashes:node3@between/undo")
    assert run.workstation.invocations[1].plans[0].impact.started == ("node3",)
    assert len(run.cluster.nodes["node3"].members) == 3


def test_recovery_ends_maintenance_mode_to_start_a_service_that_it_could_not_see() -> None:
    run = run_safely("promotable/key/killed@!#1,node-crashes:node1@between/undo")
    assert [item.code for item in run.workstation.invocations[1:] if item.plans] == [0]
    assert not run.cluster.down_since


def test_rollback_restarts_a_booted_node_that_has_won_quorum_with_the_new_key() -> None:
    run = run_safely("pair/key/killed@after-commit#2,node-dies:node1@between/undo")
    assert len(run.cluster.nodes["node1"].members) == 2


@pytest.mark.usefixtures("with_two_node")
def test_removal_is_not_rolled_back_while_the_votes_are_unknown() -> None:
    assert not run_safely("corosync/member-remove/node-dies:node2@map#1,queries-fail@map#1").cluster.harms


def test_maintenance_mode_stays_on_for_a_stopped_node_that_pacemaker_has_not_seen() -> None:
    assert run_safely("pair/reconfigure/colleague-stops:node2@check-resource#7").cluster.nodes["node2"].boots == 0


def test_cleanly_stopped_primary_is_not_fenced_after_the_other_pacemaker_has_restarted() -> None:
    run = run_safely("pair/restart/colleague-stops:node1@after-stop-pacemaker#2")
    assert not run.cluster.harms
    assert run.workstation.invocations[0].outcome["down_services"] == []


def test_lost_connection_to_the_survivor_does_not_keep_maintenance_mode_on() -> None:
    run = run_safely("pair/reconfigure/node-dies:node1@runs-pacemaker#1,ssh-drops:node2@ring#11")
    assert run.cluster.up_since["db"] < run.workstation.invocations[0].ended


def test_recovery_that_was_planned_without_a_dc_starts_a_crashed_service() -> None:
    run = run_safely("sbd/restart-together/resource-crashes:node1@!#2,ctrl-c@pacemaker#16/recover+2")
    assert run.cluster.up_since["db"] < run.workstation.invocations[1].ended


def test_interrupted_wait_for_a_new_member_lists_its_backups() -> None:
    run = run_safely("pair/member-add/queries-fail@ring#8,ctrl-c@ring#19")
    assert [item.node for item in run.leftovers()] == ["node3"]


@pytest.mark.parametrize("change", ["pair/member-add", "sbd/member-add"])
def test_votes_are_not_added_after_a_member_has_died(change: str) -> None:
    run = run_safely(f"{change}/node-dies:node1@while-running#1")
    ended = run.workstation.invocations[0].ended
    assert QUORUM_LOSS not in [harm.kind for at, harm in run.cluster.harms if at <= ended]


@pytest.mark.parametrize(
    "scenario",
    [
        "unfenced/key/killed@pacemaker#30,resource-crashes:node1@between/undo+2",
        "promotable/restart-together/resource-crashes:node1@check-resource#4,killed@check-resource#5/recover+2",
    ],
)
def test_recovery_ends_maintenance_mode_for_a_service_that_has_crashed_before(scenario: str) -> None:
    run = run_safely(scenario)
    assert len(run.workstation.invocations) == 2
    assert not run.cluster.down_since


def test_removal_that_has_stopped_the_quorum_device_fails_instead_of_being_refused() -> None:
    assert run_safely("pair/qdevice/queries-fail@!#1").workstation.invocations[0].code == 1


@pytest.mark.parametrize("layout", ["pair", "promotable"])
def test_node_that_has_missed_the_common_restart_is_restarted_before_it_returns(layout: str) -> None:
    run = run_safely(f"{layout}/key/ssh-drops:node1@!#1")
    assert {harm.kind for _, harm in run.cluster.harms} <= {QUORUM_LOSS}
    assert "maintenance-mode -D" in run.workstation.invocations[0].interventions[-1].text
    assert [item["kind"] for item in run.workstation.invocations[0].outcome["deviations"]] == ["node-unreachable"]


def test_quorum_device_is_not_restored_while_the_votes_are_unknown() -> None:
    run = run_safely("pair/qdevice/queries-fail@map#1,node-dies:node1@map#10")
    assert "put-back" not in [item.text for item in run.workstation.invocations[0].interventions]


def test_votes_are_not_added_if_they_would_depend_on_an_unreachable_member() -> None:
    run = run_safely("sbd/member-add/ssh-lost:node1@while-running#1")
    assert "corosync-cfgtool -R" not in [item.text for item in run.workstation.invocations[0].interventions]


def test_primary_that_has_booted_with_the_new_key_does_not_keep_maintenance_mode_on() -> None:
    run = run_safely("promotable/key/node-crashes:node1@stop-pacemaker#2")
    assert "maintenance-mode -D" in run.workstation.invocations[0].interventions[-1].text
    assert run.workstation.invocations[0].outcome["down_services"] == []


@pytest.mark.parametrize("moment", ["!#1", "after-!#2", "stage#1", "commit#1", "while-running#1"])
def test_survivor_of_a_pair_regains_quorum_during_the_removal_of_the_device(moment: str) -> None:
    run = run_safely(f"pair/qdevice/node-dies:node1@{moment}")
    assert 0 < run.cluster.up_since["db"] - run.cluster.disturbed_at[0] < 60


def test_switchover_that_could_not_be_observed_is_not_passed_over() -> None:
    run = run_safely("promotable/stop/queries-fail@31")
    assert run.cluster.ended_outages[-1][1] > run.workstation.invocations[0].began


@pytest.mark.parametrize(
    "name",
    ["pair/start/queries-fail@17,colleague-moves:node2@24", "maintenance/key/ctrl-c@42,colleague-ends-maintenance@45"],
)
def test_change_that_ends_early_without_seeing_the_services_hides_no_outage(name: str) -> None:
    run = run_safely(f"{name}/recover+30")
    assert run.cluster.ended_outages[-1][1] > run.workstation.invocations[0].began


def test_three_nodes_get_a_quorum_device_only_with_a_chosen_algorithm(start: Start) -> None:
    driver = start("corosync")
    driver.accept(f"qdevice add {ARBITER}", code=4)
    assert b"device {" not in driver.directory.read_conf()
    driver.run("qdevice", "add", ARBITER, "--algorithm", "lms", "--yes")
    assert b"algorithm: lms" in driver.directory.read_conf()


@pytest.mark.parametrize(("layout", "code"), [("promotable", 4), ("unfenced", 0)])
def test_reload_of_the_encryption_needs_a_flag_if_a_dropped_node_would_be_fenced(start, layout, code) -> None:
    driver = start(layout)
    conf = driver.directory.corosync_conf
    conf.write_bytes(conf.read_bytes().replace(b"crypto_hash: sha256", b"crypto_hash: sha512"))
    plan = driver.plan("apply", code=code)
    assert [refusal["code"] for refusal in plan["refusals"]] == ["reset"] * bool(code)
    assert "a node can leave the cluster" in str(plan)
