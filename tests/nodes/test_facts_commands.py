"""The `facts`, `check` and `network` commands on practice nodes, including an unreachable node."""

import json
import subprocess
import sys
from typing import Any

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import wipe

pytestmark = pytest.mark.nodes


def corotui(*words: str) -> tuple[int, str]:
    done = subprocess.run([sys.executable, "-m", "corotui", *words], capture_output=True, text=True, check=False)
    assert "Traceback" not in done.stderr
    return done.returncode, done.stdout


def document(*words: str) -> tuple[int, dict[str, Any]]:
    code, out = corotui(*words, "--json")
    found = json.loads(out)
    assert isinstance(found, dict)
    return code, found


def test_facts_command_lists_all_or_selected_nodes(practice: PracticeCluster) -> None:
    code, found = document("facts", str(practice.directory))
    assert code == 0
    assert list(found["nodes"]) == [node.name for node in practice.nodes]
    assert found["nodes"]["node1"]["os"]["id"] == "debian"
    code, found = document("facts", str(practice.directory), "--node", "node2")
    assert (code, list(found["nodes"])) == (0, ["node2"])
    code, text = corotui("facts", str(practice.directory), "--node", "node2")
    assert code == 0
    assert f"eth0     {practice.node('node2').host}/24" in text


def test_exit_code_of_check_command_shows_whether_errors_were_found(practice: PracticeCluster) -> None:
    wipe(practice)  # an earlier test may have left another cluster running
    code, found = document("check", str(practice.directory))
    assert code == 0, found
    assert [link["recommended"] for link in found["links"]] == [True]
    assert found["probe"]["ok"]
    practice_clusters.inject("host-firewall", "node2", name=practice.name)
    try:
        code, found = document("check", str(practice.directory))
    finally:
        practice_clusters.heal(name=practice.name)
    assert code == 1
    blocked = [finding for finding in found["findings"] if finding["code"] == "host-firewall"]
    assert [(finding["node"], finding["severity"]) for finding in blocked] == [("node2", "error")]
    assert any("nft" in command for command in blocked[0]["remedies"][0]["commands"])


def test_check_with_prove_flag_probes_every_pair_of_nodes(practice: PracticeCluster) -> None:
    code, found = document("check", str(practice.directory), "--prove")
    assert code == 0, found
    assert found["probe"]["ok"]
    assert len(found["probe"]["pairs"]) == len(practice.nodes) * (len(practice.nodes) - 1)
    assert "all 6 pairs" in corotui("check", str(practice.directory), "--prove")[1]


def test_node_without_sshd_is_reported_as_failed_and_other_nodes_are_still_reported(practice: PracticeCluster) -> None:
    practice_clusters.execute(practice.name, "node3", ["systemctl", "stop", "ssh"])
    try:
        code, found = document("facts", str(practice.directory))
        checked, findings = document("check", str(practice.directory))
    finally:
        practice_clusters.execute(practice.name, "node3", ["systemctl", "start", "ssh"])
    assert (code, checked) == (3, 3)
    assert found["nodes"]["node3"]["error"] == "NodeUnreachableError"
    assert found["nodes"]["node1"]["hostname"] == "node1"
    assert list(findings["failed"]) == ["node3"]


def test_network_command_reports_selected_link_and_reason(practice: PracticeCluster) -> None:
    code, found = document("network", str(practice.directory))
    assert code == 0, found
    assert len(found["used"]) == 1
    (link,) = [link for link in found["links"] if link["recommended"]]
    assert link["reason"]
    assert {(end["interface"], end["up"], end["carrier"]) for end in link["ends"]} == {("eth0", True, True)}
    assert {end["node"]: end["address"] for end in link["ends"]} == {node.name: node.host for node in practice.nodes}
    assert set(found["names"]["node1"]) >= {node.name for node in practice.nodes}
    assert "Link 0  " in corotui("network", str(practice.directory))[1]
