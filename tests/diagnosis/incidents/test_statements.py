"""What `why` may state about short logs of the nodes a, b and c, and how it divides them into incidents."""

import time
from dataclasses import replace

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import (
    Incident,
    IncidentKind,
    Prevention,
    PreventionKind,
    Trigger,
    TriggerKind,
    UnknownKind,
)
from corotui.diagnosis.incidents.severity import gravest
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogSet
from corotui.past.statements import Confidence, DowntimeEnding, FenceMethod, FenceOutcome
from tests.support.incident_logs import START, log_set, only_incident

LOGS_CONTINUE = "900 abc systemd Started Nightly backup."
B_IS_LOST = """
4 ac corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
9 ac corosync A new membership (1.40) was formed. Members left: 2
9 ac corosync Failed to receive the leave message. failed: 2
"""
B_IS_ALONE = """
4 b corosync A processor failed, forming new configuration.
9 b corosync A new membership (2.40) was formed. Members left: 1 3
9 b corosync This node is within the non-primary component
"""
DECISION = "10 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster"
SUCCESS = "20 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0"
B_STOPS_PACEMAKER = """
-900 b sudo ann : PWD=/ ; USER=root ; COMMAND=/bin/systemctl stop pacemaker
-900 b pacemakerd Shutting down Pacemaker
"""


def advice(incident: Incident) -> dict[PreventionKind, Prevention]:
    return {prevention.kind: prevention for prevention in incident.prevention}


def without_names(logs: LogSet) -> LogSet:
    return LogSet(logs.events, logs.nodes)


def test_statement_cannot_be_built_without_evidence() -> None:
    line = log_set(DECISION).events[0]
    with pytest.raises(ValueError, match="no evidence"):
        Prevention(PreventionKind.ADD_LINK, evidence=())
    with pytest.raises(ValueError, match="would have shown"):
        Trigger(TriggerKind.SILENT, "b", 0.0, Confidence.LIKELY, evidence=(line,))


def test_node_is_called_silent_only_if_its_log_covers_the_loss() -> None:
    ended = only_incident(B_IS_LOST, DECISION, SUCCESS, "-20 b systemd Started Nightly backup.")
    assert ended.trigger.kind is TriggerKind.UNREACHABLE
    assert (UnknownKind.LOG_ENDS_EARLY, "b") in [(unknown.kind, unknown.node) for unknown in ended.unknowns]
    covered = only_incident(B_IS_LOST, DECISION, SUCCESS, LOGS_CONTINUE).trigger
    assert (covered.kind, [silence.node for silence in covered.silences]) == (TriggerKind.SILENT, ["b"])


@pytest.mark.parametrize(
    ("later", "outcome"),
    [("", FenceOutcome.UNKNOWN), (f"30 a controld Quorum acquired\n{LOGS_CONTINUE}", FenceOutcome.ABANDONED)],
)
def test_decision_is_abandoned_only_if_the_log_continues(later: str, outcome: FenceOutcome) -> None:
    (fencing,) = only_incident("0 a schedulerd Cluster node a will be fenced: db failed there", later).fencings
    assert fencing.outcome is outcome


def test_loss_of_quorum_after_a_failed_stop_belongs_to_its_fencing() -> None:
    incident = only_incident(
        """
        -12 b controld Result of stop operation for db on b: error
        -12 a schedulerd Cluster node b will be fenced: db failed there
        -12 a fenced Client pacemaker-controld.5 wants to fence (reboot) b using any device
        4 a corosync A processor failed, forming new configuration.
        9 a corosync A new membership (1.40) was formed. Members left: 2
        9 a corosync This node is within the non-primary component
        """,
        SUCCESS,
        nodes="ab",
    )
    assert (incident.kind, incident.trigger.kind) == (IncidentKind.FENCED, TriggerKind.STOP_FAILED)


def test_rejoin_before_the_result_is_one_fencing() -> None:
    rejoin = "12 ac corosync A new membership (1.44) was formed. Members joined: 2"
    notice = "70 b controld We were allegedly just fenced by a for a!"
    incident = only_incident(B_IS_LOST, DECISION, rejoin, SUCCESS.replace("20 ", "40 "), notice)
    assert len(incident.fencings) == 1
    assert PreventionKind.DELAY_START in advice(incident)


def test_dlm_fencing_is_linked_to_the_name_that_pacemaker_fences() -> None:
    dlm = "19 a dlm_controld 99 fence request 2 pid 7 nodedown time 5 fence_all dlm_stonith"
    (incident,) = analyse(without_names(log_set(dlm, SUCCESS, nodes="a"))).incidents
    assert [fencing.target for fencing in incident.fencings] == ["b"]


def test_witness_of_a_loss_is_not_the_lost_node() -> None:
    (incident,) = analyse(without_names(log_set(B_IS_LOST, nodes="a"))).incidents
    assert incident.nodes == ("node 2",)


def test_shutdown_of_a_node_that_is_still_lost_belongs_to_its_loss() -> None:
    shutdown = "3000 b systemd-logind Power key pressed short.\n3000 b systemd-logind System is powering down."
    incident = only_incident(B_IS_LOST, B_IS_ALONE, shutdown)
    assert LogKind.POWER_KEY in [entry.event.kind for entry in incident.timeline]
    assert [(item.ending, item.end) for item in incident.downtimes] == [(DowntimeEnding.NODE_DOWN, START + 3000)]


def test_time_without_quorum_ends_with_the_reset() -> None:
    (downtime,) = only_incident(B_IS_LOST, B_IS_ALONE, DECISION, SUCCESS).downtimes
    assert (downtime.ending, downtime.end) == (DowntimeEnding.NODE_DOWN, START + 20)


@pytest.mark.parametrize(
    "failure",
    [
        """
        0 b controld Result of monitor operation for edge on b: Error (Lost connection to remote executor)
        0.1 a schedulerd Remote node edge will be fenced: remote connection is unrecoverable
        """,
        "-895 b controld Result of monitor operation for db on b: not running",
        "0 a schedulerd Cluster node b will be fenced: peer has not been seen by the cluster",
        """
        -896 a corosync A processor failed, forming new configuration.
        -892 a corosync A new membership (1.40) was formed. Members left: 3
        """,
    ],
)
def test_failure_during_a_planned_stop_is_not_blamed_on_the_administrator(failure: str) -> None:
    stop, other = analyse(log_set(B_STOPS_PACEMAKER, failure)).incidents
    assert (stop.planned, other.planned, other.trigger.user) == (True, False, "")


def test_default_is_the_latest_unplanned_incident() -> None:
    later = B_STOPS_PACEMAKER.replace("-900 b", "5000 c")
    incidents = analyse(log_set(B_IS_LOST, later)).incidents
    assert [incident.planned for incident in incidents] == [False, True]
    assert (gravest(incidents), gravest(incidents[1:]), gravest(())) == (*incidents, None)


def test_stop_after_a_fatal_error_is_not_planned() -> None:
    lines = """
    0 b pacemakerd Shutting cluster down because pacemaker-controld[9] had fatal failure
    0 b pacemakerd Shutting down Pacemaker
    """
    assert only_incident(lines).kind is IncidentKind.DAEMON_FAILED


def test_node_that_keeps_running_after_its_fencing_gets_no_advice_about_its_boot() -> None:
    incident = only_incident(
        """
        0 b fenced Operation 'reboot' targeting b by a for stonith_admin.5@a: OK (complete)
        0 b controld We were allegedly just fenced by a for a!
        """
    )
    assert list(advice(incident)) == [PreventionKind.CHECK_FENCE_EFFECT]


def test_reset_message_on_the_sbd_disk_does_not_prove_the_reset() -> None:
    lines = """
    0 b sbd warning: inquisitor_child: /dev/sdb requested a reset
    0 b sbd emerg: do_exit: Rebooting system: reboot
    45 b lrmd warning: db_monitor_60000:33 - timed out after 60000ms
    """
    (fencing,) = only_incident(lines, nodes="b").fencings
    assert (fencing.method, fencing.ran_until) == (FenceMethod.SBD_DISK, START + 45)


@pytest.mark.parametrize(
    "harmless",
    [
        "11 a fenced Couldn't find anyone to fence (reboot) b with any device",
        "11 a fenced Operation 'off' [5] targeting b using kdump returned 1",
        "21 a fenced Operation 'reboot' [7] for host 'b' with device 'ipmi' returned (merged): 0 (OK)",
        "21 a fenced Operation 'reboot' targeting b by c for pacemaker-controld.5@a: Result arrived too late",
    ],
)
def test_message_that_is_no_failure_gets_no_advice_about_the_device(harmless: str) -> None:
    incident = only_incident(B_IS_LOST, DECISION, harmless, SUCCESS)
    assert incident.fencings[0].failed_attempts == 0
    assert PreventionKind.FIX_FENCING not in advice(incident)


def test_delay_without_a_target_belongs_to_the_fencing() -> None:
    delay = "11 a fenced Delaying reboot on ipmi for 8500ms (timeout=60s)"
    assert [item.delay for item in only_incident(B_IS_LOST, DECISION, delay, SUCCESS).fencings] == [8.5]


def test_message_of_the_kdump_kernel_shows_a_crash() -> None:
    kdump = "20 a fence_kdump received valid message from '192.0.2.2'"
    incident = only_incident(B_IS_LOST, DECISION, kdump, SUCCESS.replace("ipmi", "kdump"), nodes="a")
    assert (incident.trigger.kind, incident.trigger.node) == (TriggerKind.KERNEL_PANIC, "b")


@pytest.mark.parametrize(
    ("links", "kinds"), [("", []), ("0", [PreventionKind.ADD_LINK]), ("01", [PreventionKind.SEPARATE_LINKS])]
)
def test_advice_about_links_follows_the_links_in_the_logs(links: str, kinds: list[PreventionKind]) -> None:
    lines = [f"2 a corosync link: host: 2 link: {link} is down" for link in links]
    assert list(advice(only_incident(B_IS_LOST, B_IS_ALONE, *lines))) == kinds


def test_advice_for_a_failed_monitor_uses_the_lines_around_it() -> None:
    failure = "0 b controld Result of monitor operation for db on b: {}"
    error = only_incident("-0.01 b mysql(db) ERROR: MySQL is not running", failure.format("not running"))
    assert advice(error)[PreventionKind.FIX_RESOURCE].detail == "MySQL is not running"
    slow = only_incident("0 b lrmd db_monitor_15000[88] timed out after 10000ms", failure.format("Timed Out"))
    assert advice(slow)[PreventionKind.RAISE_TIMEOUT].seconds == 10


def test_fencing_after_a_failed_monitor_names_on_fail() -> None:
    incident = only_incident(
        """
        0 a pengine Processing failed monitor of db:1 on b: unknown error
        0 a pengine Cluster node b will be fenced: db:1 failed there
        """
    )
    assert (incident.kind, incident.nodes) == (IncidentKind.RESOURCE_FAILED, ("b",))
    assert PreventionKind.CHECK_ON_FAIL in advice(incident)


@pytest.mark.parametrize(("age", "count"), [(0, 1), (900, 0), (3600, 0)])
def test_recorded_failure_is_an_incident_only_when_it_is_new(age: int, count: int) -> None:
    date = time.strftime("%b %d %H:%M:%S %Y", time.gmtime(START - age))
    line = f"0 a schedulerd Unexpected result (error) was recorded for monitor of db on b at {date}"
    assert len(analyse(log_set(line)).incidents) == count


@pytest.mark.parametrize("members", ["", "{at} {node} corosync [QUORUM] Members[1]: 1"])
def test_ring_ids_of_the_default_configuration_show_no_clock_skew(members: str) -> None:
    alone = "{at} {node} corosync A new membership (1.5) was formed. Members joined: 1\n" + members
    assert analyse(log_set(alone.format(at=0, node="a"), alone.format(at=480, node="c"))).clock_offsets == ()


def test_link_failures_without_a_loss_are_summarized_once_for_both_ends() -> None:
    lines = [
        f"{at + delay} {node} corosync link: host: {peer} link: 1 is {state}"
        for delay, state in ((0, "down"), (2, "up"))
        for at in (1000, 1500, 2000)
        for node, peer in (("a", 3), ("c", 1))
    ]
    (failures,) = analyse(log_set(B_IS_LOST, "2 a corosync link: host: 2 link: 0 is down", *lines)).link_failures
    assert (failures.node, failures.peer, failures.link, failures.count, failures.longest) == ("a", "c", 1, 3, 2)


def test_links_to_a_node_that_proxmox_then_loses_are_not_summarized() -> None:
    lines = """
    0 a corosync link: host: 2 link: 0 is down
    16 a pve-ha-crm node 'b': state changed from 'online' => 'unknown'
    66 a pve-ha-crm node 'b': state changed from 'unknown' => 'fence'
    """
    assert analyse(log_set(lines, nodes="a")).link_failures == ()


def test_loss_without_a_token_timeout_begins_with_the_failed_links() -> None:
    incident = only_incident(
        """
        0 ac corosync link: host: 2 link: 0 is down
        1 ac corosync Token has not been received in 3225 ms
        13 ac corosync A new membership (1.10) was formed. Members left: 2
        13 ac corosync Failed to receive the leave message. failed: 2
        """
    )
    assert incident.trigger.at == START


def test_fencing_after_quorum_has_returned_belongs_to_the_loss() -> None:
    logs = log_set(
        """
        0 c corosync A new membership (1.10) was formed. Members left: 2
        0 c corosync Failed to receive the leave message. failed: 2
        0 c corosync This node is within the non-primary component and will NOT provide any services.
        5 c corosync A new membership (1.14) was formed. Members joined: 1
        5 c corosync This node is within the primary component and will provide service.
        14 c fenced Operation 'reboot' targeting b by a for pacemaker-controld.7@a: OK
        """,
        nodes="c",
    )
    (incident,) = analyse(logs).incidents
    assert [fencing.target for fencing in incident.fencings] == ["b"]


def test_node_that_announced_its_stop_is_not_lost_and_gets_no_advice_without_its_log() -> None:
    logs = log_set(
        """
        0 a corosync Node 2 was shut down by sysadmin
        0.1 a corosync A new membership (1.10) was formed. Members left: 2
        1 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
        5 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0
        """,
        nodes="a",
    )
    (incident,) = analyse(logs).incidents
    assert (incident.trigger.kind, incident.trigger.node) == (TriggerKind.ADMINISTRATOR, "b")
    assert PreventionKind.STOP_CLEANLY not in advice(incident)


def test_fencing_of_a_node_that_stopped_in_maintenance_mode_names_that_mode() -> None:
    incident = only_incident(
        """
        0 b systemd Stopping corosync.service - Corosync Cluster Engine...
        0.1 b corosync Node was shut down by a signal
        0.2 ac corosync A new membership (1.10) was formed. Members left: 2
        3 a schedulerd Cluster node b will be fenced: vip is thought to be active there
        5 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0
        """
    )
    assert advice(incident)[PreventionKind.KEEP_MAINTENANCE].node == "b"


def test_boot_in_the_same_second_as_the_fencing_belongs_to_it() -> None:
    logs = log_set(
        """
        -20 b systemd Started Nightly backup.
        0 b kernel Linux version 6.1.0
        0.3 a fenced Client stonith_admin.7 wants to fence (reboot) b using any device
        0.5 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0
        """
    )
    events = [
        replace(event, line=replace(event.line, resolution=1.0)) if event.node == "b" else event
        for event in logs.events
    ]
    (incident,) = analyse(replace(logs, events=tuple(events))).incidents
    assert [fencing.target for fencing in incident.fencings] == ["b"]


def test_tagged_request_of_pacemaker_3_is_attributed_to_stonith_admin() -> None:
    logs = log_set(
        """
        0 a fenced Client (null).corotui.7 wants to fence (reboot) b using any device
        2 a fenced Operation 'reboot' targeting b by a for (null).corotui.7@a: OK (complete)
        """
    )
    (incident,) = analyse(logs).incidents
    assert [fencing.requested_by for fencing in incident.fencings] == ["stonith_admin"]


def test_token_loss_whose_membership_is_missing_does_not_date_the_next_loss() -> None:
    logs = log_set(
        """
        0 a corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
        50 a corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
        55 a corosync A new membership (1.10) was formed. Members left: 2
        """
    )
    assert analyse(logs).incidents[-1].trigger.at == START + 50


def test_node_that_sees_all_others_leave_and_rejoin_is_the_lost_one() -> None:
    """The logs begin with the end of a pause, so they cannot show that the node was running."""
    incident = only_incident(
        """
        -3599 a corosync link: host: 2 link: 0 is down
        -3598 a corosync A new membership (1.10) was formed. Members joined: 2 3 left: 2 3
        -3598 a corosync Failed to receive the leave message. failed: 2 3
        -3598 bc corosync A new membership (1.10) was formed. Members joined: 1
        """
    )
    assert (incident.trigger.node, incident.trigger.kind) == ("a", TriggerKind.UNKNOWN)


def test_id_is_not_named_by_elimination_while_other_ids_are_unknown() -> None:
    logs = log_set(
        """
        0 a corosync link: host: 3 link: 0 is down
        1 c corosync link: host: 3 link: 0 is down
        1 c corosync [QUORUM] Members[1]: 3
        3 c corosync A new membership (1.10) was formed. Members joined: 1 2
        3 ab corosync A new membership (1.10) was formed. Members joined: 3
        """
    )
    assert analyse(without_names(logs)).node_names == {}


def test_node_that_most_others_lose_is_the_lost_one() -> None:
    incident = only_incident(
        """
        0 c controld Node b state is now lost
        0.1 ab controld Node c state is now lost
        """
    )
    assert incident.trigger.node == "c"


def test_requested_fencing_names_the_node_of_the_request_and_not_the_dc() -> None:
    incident = only_incident(
        """
        0 c schedulerd Scheduling node b for fencing
        1 c fenced Operation 'reboot' targeting b by c for stonith_admin.9@a: OK (complete)
        """
    )
    assert [(item.requested_by, item.decided_by) for item in incident.fencings] == [("stonith_admin", "a")]
