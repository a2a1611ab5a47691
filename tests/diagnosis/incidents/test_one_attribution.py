"""`why` and the monitor blame the same node for a lost token, and an upper bound needs evidence at both ends."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.live.collect import seconds_ahead
from corotui.diagnosis.incidents.model import IncidentKind, TriggerKind
from corotui.diagnosis.incidents.selection import select
from corotui.logs.files.log_files import read_logs
from corotui.logs.model import LogSource
from corotui.past.index import EventIndex
from corotui.past.statements import DowntimeEnding, DowntimeKind
from corotui.views.incidents.rows import render_incident
from corotui.views.layout import RenderContext
from tests.support.fencing_logs import ISOLATED, NOT_FENCED, PLANNED_STOP
from tests.support.incident_logs import START, log_set, only_incident
from tests.support.ring_logs import losses, recorded_past
from tests.support.stability import series

LAST_NODE_DIES = Path(__file__).parents[2] / "fixtures/last-node-dies"


def test_each_recorded_token_loss_is_one_incident_or_round_with_the_monitors_suspect(tmp_path) -> None:
    for node, text in series()["journals"].items():
        (tmp_path / f"{node}.log").write_text(text)
    report = analyse(read_logs(sorted(map(str, tmp_path.iterdir()))))
    incidents = [item for item in report.incidents if item.kind is not IncidentKind.DAEMON_STOPPED]
    rounds = [(at, item.trigger.node) for item in incidents for at in (item.loop.times if item.loop else [item.start])]
    assert [node for _, node in sorted(rounds)] == [loss.node for loss in losses(recorded_past())]


def test_primary_that_died_while_it_was_alone_is_down_since_its_last_line() -> None:
    """The standby was stopped, the primary lost power, and two minutes later the doctor's fix declared it dead."""
    incident = analyse(read_logs(sorted(map(str, LAST_NODE_DIES.iterdir())))).incidents[-1]
    (downtime,) = (item for item in incident.downtimes if item.resource == "st")
    assert downtime.at_least <= 118 <= downtime.at_most < 125
    assert incident.trigger.user == "root@vm"


PAUSED_B = """
    4 ac corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    8 ac corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2
    30 b corosync [MAIN  ] Corosync main process was not scheduled for 30000.0 ms
    30 b corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    32 ac corosync [TOTEM ] A new membership (1.12) was formed. Members joined: 2
    32 b corosync [TOTEM ] A new membership (1.12) was formed. Members joined: 1 3 left: 1 3
"""


def test_long_pause_is_one_incident_although_the_node_notices_it_late() -> None:
    assert only_incident(PAUSED_B).nodes == ("b",)


def test_pause_is_one_incident_if_the_node_logs_only_its_return() -> None:
    lines = [line for line in PAUSED_B.splitlines() if "30 b corosync [TOTEM ]" not in line]
    assert only_incident("\n".join(lines)).nodes == ("b",)


def test_crash_of_another_node_just_after_a_recovery_is_an_incident_with_its_own_cause() -> None:
    crash = """
    39 c systemd corosync.service: Main process exited, code=killed, status=9/KILL
    50 ab corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    54 ab corosync [TOTEM ] A new membership (1.16) was formed. Members left: 3
    """
    triggers = [incident.trigger for incident in analyse(log_set(PAUSED_B, crash)).incidents]
    assert [(item.kind, item.node) for item in triggers] == [(TriggerKind.PAUSE, "b"), (TriggerKind.DAEMON_DIED, "c")]


@pytest.mark.parametrize("wrong", ["a", "b"])
def test_of_two_clocks_the_one_that_agrees_with_this_machine_dates_the_incident(wrong: str) -> None:
    lines = """
    -100 ab corosync [TOTEM ] A new membership (1.a0) was formed. Members joined: 1 2
    4 ab corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    5 ab corosync [TOTEM ] A new membership (1.a4) was formed. Members
    """
    logs = replace(log_set(lines, nodes="ab", skew={wrong: 40}), clocks_ahead={"a": 0.0, "b": 0.0, wrong: 40.0})
    (incident,) = analyse(logs).incidents
    assert incident.end == START + 5
    assert seconds_ahead(logs) == 0


@pytest.mark.parametrize("node", ["b", "c"])
@pytest.mark.parametrize(
    "aftermath",
    [
        "111 a schedulerd Actions: Move db ( b -> c )",
        "230 a fenced Operation 'reboot' targeting b by a for pacemaker-controld.7@a: Timer expired",
    ],
    ids=["blocked move", "late result"],
)
def test_failed_fencing_does_not_swallow_a_later_outage(node: str, aftermath: str) -> None:
    later = f"""
    200 ac corosync [TOTEM ] A new membership (1.22) was formed. Members joined: 2
    240 a controld State transition S_TRANSITION_ENGINE -> S_IDLE
    590 a schedulerd Actions: Start db ( {node} )
    591 {node} controld Result of start operation for db on {node}: error
    """
    kinds = [incident.kind for incident in analyse(log_set(NOT_FENCED, aftermath, later)).incidents]
    assert kinds == [IncidentKind.FENCING_FAILED, IncidentKind.RESOURCE_FAILED]


def test_node_whose_journal_was_erased_is_not_taken_for_dead() -> None:
    logs = log_set("\n".join(PAUSED_B.splitlines()[:3]))
    sources = (LogSource("corosync.log", START - 200, START - 50), LogSource("journal", START + 60, START + 90))
    earlier = log_set("-50 b corosync [TOTEM ] A new membership (1.a) was formed. Members").events[0]
    earlier = replace(earlier, line=replace(earlier.line, source="corosync.log"))
    nodes = tuple(replace(node, sources=sources) if node.node == "b" else node for node in logs.nodes)
    (incident,) = analyse(replace(logs, events=(*logs.events, earlier), nodes=nodes)).incidents
    assert incident.trigger.kind is TriggerKind.UNREACHABLE


def test_time_without_quorum_before_a_reset_is_certain_only_until_the_last_line() -> None:
    (downtime,) = (item for item in only_incident(ISOLATED).downtimes if item.kind is DowntimeKind.QUORUM)
    assert (downtime.ending, downtime.at_least) == (DowntimeEnding.NODE_DOWN, 0)
    assert downtime.at_most > 1


@pytest.mark.parametrize(("result", "count"), [("ok", 1), ("error", 2)])
def test_crashed_instance_after_a_power_cut_is_no_second_incident_unless_it_fails_again(
    result: str, count: int
) -> None:
    lines = f"""
    0 abc corosync [TOTEM ] A new membership (1.12) was formed. Members
    100 abc kernel Linux version 6.1.0
    125 a controld Result of probe operation for pg on a: promoted (failed)
    125.3 b schedulerd Actions: Recover pg:0 ( Promoted a )
    129 a controld Result of start operation for pg on a: {result}
    """
    incidents = analyse(log_set(lines)).incidents
    assert (incidents[0].kind, len(incidents)) == (IncidentKind.UNEXPECTED_REBOOT, count)


@pytest.mark.parametrize(("rejoined", "count"), [("b", 1), ("", 2)])
def test_node_that_rejoins_does_not_repeat_the_change_that_it_missed(rejoined: str, count: int) -> None:
    added = 'pacemaker-based info: ++ /cib/configuration/constraints:  <rsc_location id="x" rsc="db" node="a"/>'
    joined = "398 ac corosync [TOTEM ] A new membership (1.12) was formed. Members joined: 2" if rejoined else ""
    changes = analyse(log_set(f"100 ac {added}", joined, f"400 b {added}")).changes
    assert [change.at - START for change in changes] == [100, 400][:count]


@pytest.mark.parametrize(("incident", "is_first"), [(PLANNED_STOP, True), (ISOLATED, False)])
def test_failed_link_comes_before_an_orderly_stop(incident: str, is_first: bool) -> None:
    link = """
    -900 a corosync [KNET  ] link: host: 3 link: 1 is down
    -900 c corosync [KNET  ] link: host: 1 link: 1 is down
    -880 a corosync [KNET  ] rx: host: 3 link: 1 is up
    -880 c corosync [KNET  ] rx: host: 1 link: 1 is up
    """
    report = analyse(log_set(link, incident))
    rows = render_incident(select(report), report.incidents[0], RenderContext(80, START))
    assert (getattr(rows[0].about, "source", None) is report.link_failures[0]) is is_first


LAST_TO_DIE = """
    0 abc corosync [TOTEM ] A new membership (1.12) was formed. Members
    52 c corosync [KNET  ] link: host: 1 link: 0 is down
    52 c corosync [KNET  ] link: host: 2 link: 0 is down
    54 c corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    100 abc kernel Linux version 6.1.0
    103 abc corosync [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
"""


def test_node_that_loses_power_last_was_not_cut_off() -> None:
    logs = log_set(LAST_TO_DIE)
    assert [incident.kind for incident in analyse(logs).incidents] == [IncidentKind.UNEXPECTED_REBOOT]
    assert [loss.nodes for loss in EventIndex(logs).token_losses] == [("a", "b")]


@pytest.mark.parametrize(("stop", "count"), [("", 0), ("50 a pacemakerd Shutting down Pacemaker", 1)])
def test_empty_probe_after_a_reset_is_no_failure_in_a_log_without_boots(stop: str, count: int) -> None:
    lines = """
    0 a controld Result of start operation for db on a: ok
    100 a pacemakerd Starting Pacemaker 2.1.5
    120 a controld Result of probe operation for db on a: not running
    """
    index = EventIndex(log_set(lines, stop))
    assert sum(map(index.is_new_failure, index.events)) == count
