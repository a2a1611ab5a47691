"""The repair of a former primary of pgsql, based on a recorded cluster in which node1 is then marked as failed."""

import pytest

from tests.support.cibs import edited, pairs, with_result, without
from tests.support.pacemaker_replay import load, replay
from tests.support.recorded_evidence import findings, recorded_nodes

LOCK = "/var/lib/pgsql/tmp/PGSQL.lock"
INSTANCE = ".//resource[@id='pgsql']/node[@name='node1']"


@pytest.mark.parametrize("has_lock", [True, False])
async def test_lock_file_replaces_the_cleanup_with_a_repair(monkeypatch: pytest.MonkeyPatch, has_lock: bool) -> None:
    monkeypatch.setattr("corotui.stack.replication.query._CLIENTS", {})
    recording = load("pgsql")
    sections = recording["status"]["node1"]
    stopped = edited(sections["status"][1], f"{INSTANCE}/..", role="Stopped", active="false")
    sections["status"] = (0, without(stopped, INSTANCE))
    start = '<transient_attributes id="1">'
    count = pairs("instance_attributes", {"fail-count-pgsql#monitor_10000": 1})
    recording["cib"] = with_result(recording["cib"], "pgsql", "node1", "monitor", 7).replace(start, start + count)
    recording["details"] = {"node1": {"lock_file pgsql": (0, LOCK) if has_lock else (2, "")}}
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, recording)
    (finding,) = (item for item in await findings(nodes) if item.code == "resource-failed")
    assert (LOCK in finding.what) == (LOCK in finding.remedies[0].manual) == has_lock
    assert bool(finding.chosen_remedies) != has_lock
