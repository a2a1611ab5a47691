"""`why` and the monitor blame the same node for a lost token, and an upper bound needs evidence at both ends."""

from __future__ import annotations

from pathlib import Path

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import IncidentKind
from corotui.stack.logs.files import read_logs
from tests.support.ring_logs import losses, recorded_past
from tests.support.stability import series

LAST_NODE_DIES = Path(__file__).parents[2] / "fixtures/last-node-dies"


def test_each_recorded_token_loss_is_one_incident_with_the_monitors_suspect(tmp_path) -> None:
    for node, text in series()["journals"].items():
        (tmp_path / f"{node}.log").write_text(text)
    report = analyse(read_logs(sorted(map(str, tmp_path.iterdir()))))
    incidents = [item for item in report.incidents if item.kind is not IncidentKind.DAEMON_STOPPED]
    assert [incident.trigger.node for incident in incidents] == [loss.node for loss in losses(recorded_past())]


def test_primary_that_died_while_it_was_alone_is_down_since_its_last_line() -> None:
    """The standby was stopped, the primary lost power, and two minutes later the doctor's fix declared it dead."""
    incident = analyse(read_logs(sorted(map(str, LAST_NODE_DIES.iterdir())))).incidents[-1]
    (downtime,) = (item for item in incident.downtimes if item.resource == "st")
    assert downtime.at_least <= 118 <= downtime.at_most < 125
    assert incident.trigger.user == "root@vm"
