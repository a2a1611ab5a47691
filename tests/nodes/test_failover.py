"""Fencing is set up and tested on two nodes, with the real fence_ipmilan and simulated BMCs."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.changes.failover_test.faults import firewall_rules
from corotui.changes.failover_test.model import BlockedPorts
from corotui.practice import PracticeCluster, Shape
from tests.support.fault_causes import BMC_CAUSES
from tests.support.nodes.attached_monitor import attached_monitor
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.failover import add_bmcs, cases_of, doctor_codes, failover_test, final_refusals, leftovers
from tests.support.nodes.postgresql import output_of, wait_until
from tests.support.nodes.reboots import boot_ids, run_until

pytestmark = pytest.mark.nodes


def refusal_codes(practice: PracticeCluster, *options: str) -> list[str]:
    result = failover_test(practice, *options)
    assert result.exit_code == 4
    return final_refusals(result)


def check_recovery_after_kill(practice: PracticeCluster) -> None:
    def is_observing(event) -> bool:
        return event.get("event") == "waiting" and event["what"] == "the predicted outcome"

    assert failover_test(practice, "--case", "link", when=is_observing).exit_code == -signal.SIGKILL
    assert set(leftovers(practice)) == {"node1", "node2"}
    assert run_until("recover", "--yes", practice.directory).exit_code == 0
    assert leftovers(practice) == {}


def check_isolation(practice: PracticeCluster, report: Path) -> None:
    before = boot_ids(practice)
    report.write_text("an earlier audit")
    result = failover_test(practice, "--case", "switchover", "--case", "isolate", "-o", str(report))
    assert result.exit_code == 0, result.last
    plan = next(event for event in result.events if event.get("event") == "plan")
    assert any(str(report) in warning for warning in plan["warnings"])
    switchover, isolation = cases_of(result)
    assert (switchover["verdict"], isolation["verdict"]) == ("as-predicted", "as-predicted")
    assert switchover["moves"] == switchover["predicted"]["moves"] != []
    after = boot_ids(practice)
    assert [node for node in before if before[node] != after[node]] == isolation["predicted"]["nodes"]
    assert 0 < isolation["seconds"]["detection"] <= isolation["seconds"]["fencing"] < isolation["seconds"]["rejoin"]
    assert leftovers(practice) == {}


@pytest.mark.parametrize("ports", [BlockedPorts((5405, 5406)), BlockedPorts(device=(5403,)), BlockedPorts((1,), (2,))])
def test_nft_accepts_the_rules_and_each_port_expires(ports: BlockedPorts) -> None:
    script = "nft -f - && nft list ruleset"
    rules = firewall_rules(ports, 90)
    done = subprocess.run(
        ["unshare", "-n", "sh", "-c", script], input=rules, capture_output=True, text=True, check=True
    )
    assert done.stdout.count("expires") == len(ports.cluster + ports.device)


@pytest.mark.core
def test_fencing_is_set_up_and_proven_without_exposing_the_password(tmp_path: Path) -> None:
    """One cluster serves all checks, to save time."""
    name = f"t{os.getpid()}-failover"
    try:
        practice = practice_clusters.up(name, Shape(nodes=2, links=2, pacemaker=True, bmc=True))
        assert corotui("apply", practice.directory, "--yes").returncode == 0
        wait_until(lambda: output_of(practice, "node1", "crm_mon -1 | grep -c Started") == "2", "the resources")
        assert refusal_codes(practice, "--case", "fence") == ["predicted-to-fail"]
        with attached_monitor(practice):
            add_bmcs(practice)
            check_recovery_after_kill(practice)
            check_isolation(practice, tmp_path / "audit.html")

        practice_clusters.inject("bmc-password-changed", "node2", name=name)
        assert refusal_codes(practice, "--case", "fence") == ["fence-credentials"]
        assert BMC_CAUSES["bmc-password-changed"] in doctor_codes(practice)
        password = practice.bmc_password_file.read_text().strip()
        files = [tmp_path / "audit.html", *(path for path in practice.directory.rglob("*") if path.is_file())]
        assert [path for path in files if password.encode() in path.read_bytes()] == []
        for node in practice.nodes:
            assert password not in output_of(practice, node.name, "cibadmin -Q; journalctl; cat /var/log/pacemaker/*")
    finally:
        practice_clusters.down(name)
