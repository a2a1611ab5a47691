"""The doctor's findings about Pacemaker, based on recorded crm_mon output."""

from pathlib import Path

import pytest

from corotui.diagnosis.doctor.checks.pacemaker_daemons import logged_reason
from corotui.monitor.pacemaker_checks.host import PacemakerHost
from tests.support.recorded_evidence import RecordedNode, findings, remove_from_ring
from tests.support.rollout.machines import Machine

Nodes = dict[str, RecordedNode]
RECORDINGS = Path(__file__).parents[2] / "fixtures" / "pacemaker"


def with_pacemaker(nodes: Nodes, recording: str) -> None:
    for node in nodes.values():
        node.ring["pacemaker"] = (0, "")
        node.pacemaker = {
            "tools": (0, "crm_mon\nresources"),
            "status": (0, (RECORDINGS / f"{recording}.xml").read_text()),
        }


@pytest.mark.parametrize(
    ("answer", "codes"),
    [
        ("healthy", []),
        ("no-dc", ["pacemaker-unknown"]),
        ("standby", ["node-standby"]),
        ("failed-resource", ["resource-failed-once"]),
    ],
)
async def test_pacemaker_fault_in_healthy_cluster_is_reported(nodes: Nodes, answer: str, codes: list[str]) -> None:
    with_pacemaker(nodes, answer)
    assert [finding.code for finding in await findings(nodes)] == codes


@pytest.mark.parametrize(("seconds", "exit_code"), [(0, 0), (3, 0), (1000, 1)])
async def test_fix_for_stopped_pacemaker_starts_it_and_waits_until_the_node_has_joined(
    nodes: Nodes, seconds: int, exit_code: int, tmp_path: Path
) -> None:
    with_pacemaker(nodes, "stopped-on-one-3.0")
    [found] = await findings(nodes)
    assert found.code == "pacemaker-stopped"
    [remedy] = found.chosen_remedies
    assert (remedy.node, remedy.shown_commands) == (found.node, ("systemctl start pacemaker",))
    machine = Machine("own", tmp_path)
    machine.write("clock")
    machine.install("sleep", 'printf . >>"$ROOT/clock"')
    state = f'[ "$(wc -c <"$ROOT/clock")" -ge {seconds} ] && echo online || echo pending'
    machine.install("crm_mon", f'echo "  * Node other: online:"; echo "  * Node own: $({state}):"')
    assert (await machine.run(remedy.verify)).exit_code == exit_code
    assert len((tmp_path / "clock").read_text()) == min(seconds, 59)


async def test_stopped_resource_is_not_reported_if_corosync_has_a_fault(nodes: Nodes) -> None:
    with_pacemaker(nodes, "no-quorum")
    nodes["node3"].stopped()
    remove_from_ring(nodes)
    codes = [finding.code for finding in await findings(nodes)]
    assert codes[0] == "daemon-stopped"
    assert "resource-stopped" not in codes


@pytest.mark.parametrize(
    ("last_lines", "has_reason"),
    [
        (["Stopping pacemaker.service...", *["error: Discarding an action"] * 4, "Stopped pacemaker.service."], False),
        (["error: 2 resources were active at shutdown"], False),
        (["FATAL:  could not connect to the primary server", "error: 2 resources were active at shutdown"], False),
        (["error: Discarding an action", "error: 2 resources were active at shutdown"], True),
        (["Stopping pacemaker.service...", "Started pacemaker.service.", "error: Discarding an action"], True),
    ],
)
def test_errors_during_a_requested_stop_are_not_its_reason(last_lines: list[str], has_reason: bool) -> None:
    log = tuple(f"2026-12-26T18:00:00+0000 node1 pacemakerd[7]: {text}" for text in last_lines)
    assert (logged_reason(PacemakerHost(unit={"Result": "success"}, log=log)) is not None) == has_reason


START_LIMIT = [
    "pacemaker.service: Failed with result 'resources'.",
    "Failed to start pacemaker.service - Pacemaker High Availability Cluster Manager.",
    "pacemaker.service: Scheduled restart job, restart counter is at 6.",
    "pacemaker.service: Start request repeated too quickly.",
    "pacemaker.service: Failed with result 'resources'.",
    "Failed to start pacemaker.service - Pacemaker High Availability Cluster Manager.",
]


@pytest.mark.parametrize(
    ("state", "result", "last_lines", "has_reason"),
    [
        ("failed", "resources", START_LIMIT, True),
        ("activating", "resources", START_LIMIT[:3], True),
        ("failed", "start-limit-hit", [], True),
        ("inactive", "success", START_LIMIT, True),  # after reset-failed
        ("inactive", "success", ["Stopping pacemaker.service...", *START_LIMIT[:2]], True),
        ("inactive", "success", [*START_LIMIT, "Started pacemaker.service.", "Stopping pacemaker.service..."], False),
        ("inactive", "success", [], False),
    ],
)
def test_failed_start_is_a_reason_in_every_state_of_the_unit(
    state: str, result: str, last_lines: list[str], has_reason: bool
) -> None:
    log = tuple(f"2026-12-26T18:00:00+0000 node1 systemd[1]: {text}" for text in last_lines)
    host = PacemakerHost(unit={"ActiveState": state, "Result": result}, log=log)
    assert (logged_reason(host) is not None) == has_reason
