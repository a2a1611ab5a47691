"""Only fencings for the same resource are a fencing loop."""

import pytest

from corotui.diagnosis.doctor.checks.fencing_loops import fencing_loops
from corotui.diagnosis.incidents.analysis import analyse
from tests.support.database_scene import Scene
from tests.support.incident_logs import START, log_set


def fenced(at: int, reason: str) -> str:
    return f"""
    {at} a schedulerd Cluster node node1 will be fenced: {reason}
    {at + 2} a fenced Operation 'reboot' targeting node1 by a for pacemaker-controld.7@a: OK (complete)
    """


@pytest.mark.parametrize(
    ("earlier", "count"),
    [("pgsql:1 failed there", 1), ("web failed there", 0), ("peer is no longer part of the cluster", 0)],
)
async def test_unrelated_fencing_is_no_round_of_a_loop(
    monkeypatch: pytest.MonkeyPatch, earlier: str, count: int
) -> None:
    scene = Scene(monkeypatch)
    scene.boot_without_daemons("node1", "copied")
    await scene.guidance()
    incidents = analyse(log_set(fenced(0, earlier), fenced(200, "pgsql:0 failed there"))).incidents
    assert len(list(fencing_loops(scene.found.case.context, incidents, START + 230))) == count
