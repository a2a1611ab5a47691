"""The incident analysis on short logs. The nodes a, b and c have the IDs 1, 2 and 3."""

import pytest

from corotui.changes.reboot.job import HOLD_FILE
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import (
    EntryRole,
    Incident,
    IncidentKind,
    PreventionKind,
    TriggerKind,
    UnknownKind,
)
from corotui.diagnosis.incidents.text import incident as text
from corotui.logs.kinds import LogKind
from corotui.past.statements import Confidence, DowntimeKind, FenceMethod, FenceOutcome
from tests.support.incident_logs import NAMES, START, log_set, only_incident, shifted

EARLIER = "-900 abc corosync A new membership (1.8) was formed. Members joined: 1 2 3"
B_IS_LOST = """
2 ac corosync link: host: 2 link: 0 is down
4 ac corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
9 ac corosync A new membership (1.10) was formed. Members left: 2
9 ac corosync Failed to receive the leave message. failed: 2
"""
B_IS_ALONE = """
2 b corosync link: host: 1 link: 0 is down
2 b corosync link: host: 3 link: 0 is down
9 b corosync A new membership (2.10) was formed. Members left: 1 3
9 b corosync This node is within the non-primary component
9.5 b schedulerd Cluster node a is unclean: peer is no longer part of the cluster
"""
DECISION = """
10 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
10 a schedulerd Actions: Move db ( b -> c )
10.1 a controld Requesting fencing (reboot) targeting node b
"""
FENCING = """
12 c fenced Operation 'reboot' [7] targeting b using ipmi returned 0
12.1 ac fenced Operation 'reboot' targeting b by c for pacemaker-controld.5@a: OK
15 c controld Result of start operation for db on c: ok
"""
B_RETURNS = """
50 b kernel Linux version 6.1.0
55 b corosync Corosync Cluster Engine 3.1.9 starting up
57 ac corosync A new membership (1.14) was formed. Members joined: 2
57 b corosync A new membership (1.14) was formed. Members joined: 1 3
57 b corosync This node is within the primary component
"""
FENCED = "\n".join((EARLIER, B_IS_LOST, DECISION, FENCING, B_RETURNS))
RESTART = """
0 b sudo ann : TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/bin/systemctl restart corosync
0.1 b corosync Node was shut down by a signal
0.2 ac corosync A new membership (1.10) was formed. Members left: 2
1 ac corosync link: host: 2 link: 0 is down
2 b corosync Corosync Cluster Engine 3.1.9 starting up
4 ac corosync A new membership (1.14) was formed. Members joined: 2
"""


def unknowns(incident: Incident) -> set[tuple[UnknownKind, str]]:
    return {(unknown.kind, unknown.node) for unknown in incident.unknowns}


def resource_bounds(incident: Incident) -> list[tuple[str, float, float | None]]:
    downtimes = [downtime for downtime in incident.downtimes if downtime.kind is not DowntimeKind.QUORUM]
    return [(downtime.resource, downtime.at_least, downtime.at_most) for downtime in downtimes]


@pytest.mark.parametrize(
    ("own_lines", "kind", "confidence"),
    [
        (B_IS_ALONE, TriggerKind.NETWORK, Confidence.CERTAIN),
        ("-20 b systemd Started Nightly backup.", TriggerKind.SILENT, Confidence.LIKELY),
        (f"0 b kernel igb: eno1 NIC Link is Down\n{B_IS_ALONE}", TriggerKind.NIC_DOWN, Confidence.LIKELY),
        (f"0 b kernel tap7: NIC Link is Down\n{B_IS_ALONE}", TriggerKind.NETWORK, Confidence.CERTAIN),
        (f"0 b kernel eno1: Detected Hardware Unit Hang\n{B_IS_ALONE}", TriggerKind.NIC_HANG, Confidence.LIKELY),
        ("0 b kernel Out of memory: Killed process 7 (corosync)", TriggerKind.OUT_OF_MEMORY, Confidence.CERTAIN),
        (f"0 b kernel Killed process 7 (java)\n{B_IS_ALONE}", TriggerKind.NETWORK, Confidence.CERTAIN),
        ("0 b sudo ann : PWD=/ ; USER=root ; COMMAND=/sbin/reboot -f", TriggerKind.ADMINISTRATOR, Confidence.LIKELY),
        ("0 b kernel Kernel panic - not syncing: Fatal exception", TriggerKind.KERNEL_PANIC, Confidence.CERTAIN),
        ("11 b corosync Corosync main process was not scheduled for 11000.0 ms", TriggerKind.PAUSE, Confidence.CERTAIN),
        ("11 b kernel BUG: soft lockup - CPU#0 stuck for 22s!", TriggerKind.KERNEL_LOCKUP, Confidence.LIKELY),
        ("0 b systemd corosync.service: Main process exited, code=dumped, status=6/ABRT", "daemon-died", "certain"),
    ],
)
def test_lost_node_log_decides_the_trigger(own_lines: str, kind: TriggerKind, confidence: Confidence) -> None:
    incident = only_incident(FENCED, own_lines)
    assert (incident.kind, incident.nodes) == (IncidentKind.FENCED, ("b",))
    assert (incident.trigger.kind, incident.trigger.node, incident.trigger.confidence) == (kind, "b", confidence)
    assert all(sentences for _, sentences in text.summary(incident))
    assert all(text.entry_text(entry, NAMES) for entry in incident.timeline)


def test_fencing_names_the_three_roles_and_bounds_the_downtime() -> None:
    incident = only_incident(FENCED, B_IS_ALONE)
    (fencing,) = incident.fencings
    assert (fencing.decided_by, fencing.executed_by, fencing.target, fencing.device) == ("a", "c", "b", "ipmi")
    assert fencing.at == START + 12
    assert resource_bounds(incident) == [("db", 3, 15)]


def test_missing_log_of_the_lost_node_leaves_the_cause_open() -> None:
    incident = only_incident(FENCED, B_IS_ALONE, nodes="ac")
    assert (incident.trigger.kind, incident.trigger.confidence) == (TriggerKind.UNREACHABLE, Confidence.UNKNOWN)
    assert (UnknownKind.LOG_MISSING, "b") in unknowns(incident)


def test_log_of_the_isolated_node_alone_does_not_accuse_the_others() -> None:
    incident = only_incident(FENCED, B_IS_ALONE, nodes="b")
    assert (incident.kind, incident.nodes, incident.fencings) == (IncidentKind.UNEXPECTED_REBOOT, ("b",), ())
    assert (incident.trigger.kind, incident.trigger.confidence) == (TriggerKind.NETWORK, Confidence.LIKELY)


def test_lost_log_tail_is_reported() -> None:
    incident = only_incident(FENCED, "-25 b systemd Started Nightly backup.")
    assert (UnknownKind.LOG_TAIL_LOST, "b") in unknowns(incident)


@pytest.mark.parametrize("offset", [-3600, -40, 7, 95])
@pytest.mark.parametrize("node", ["a", "b"])
def test_clock_skew_is_corrected(node: str, offset: float) -> None:
    incident = only_incident(FENCED, B_IS_ALONE, skew={node: offset})
    expected = only_incident(FENCED, B_IS_ALONE)
    assert sorted(entry.at for entry in incident.timeline) == pytest.approx([entry.at for entry in expected.timeline])
    assert (UnknownKind.CLOCK_SKEW, node) in unknowns(incident)


def test_incidents_a_minute_apart_stay_separate() -> None:
    later = shifted("\n".join((B_IS_LOST, DECISION, FENCING)), 75).replace("(1.10)", "(1.20)")
    incidents = analyse(log_set(FENCED, later)).incidents
    assert [len(incident.fencings) for incident in incidents] == [1, 1]


def test_failure_on_another_node_is_separate_while_the_first_is_still_down() -> None:
    failure = "70 a controld Result of monitor operation for web on a: not running"
    incidents = analyse(log_set(B_IS_LOST, DECISION, FENCING, failure)).incidents
    assert [incident.kind for incident in incidents] == [IncidentKind.FENCED, IncidentKind.RESOURCE_FAILED]


def test_token_loss_after_a_failed_stop_is_a_consequence() -> None:
    incident = only_incident(
        """
        -200 b controld Result of monitor operation for db on b: not running
        -2 b controld Result of stop operation for db on b: Timed Out
        -1 a schedulerd Cluster node b will be fenced: db failed there
        0 c fenced Operation 'reboot' [7] targeting b using ipmi returned 0
        10 c controld Result of start operation for db on c: ok
        """,
        B_IS_LOST,
    )
    assert (incident.trigger.kind, incident.trigger.subject) == (TriggerKind.STOP_FAILED, "db")
    assert {entry.role for entry in incident.timeline if entry.event.kind is LogKind.TOKEN_LOST} == {
        EntryRole.CONSEQUENCE
    }
    assert resource_bounds(incident) == [("db", 210, None)]


def test_failed_stop_explains_the_boot_if_only_the_fenced_node_has_a_log() -> None:
    incident = only_incident("0 b controld Result of stop operation for db on b: Timed Out", B_RETURNS, nodes="b")
    assert (incident.kind, incident.trigger.kind) == (IncidentKind.UNEXPECTED_REBOOT, TriggerKind.STOP_FAILED)


def test_old_failure_that_the_scheduler_repeats_is_no_incident() -> None:
    repeated = "0 a schedulerd Unexpected result (error) was recorded for monitor of db on b at Jan  1 00:00:00 2026"
    assert analyse(log_set(repeated)).incidents == ()


def test_failed_fencing_is_reported_with_its_attempts() -> None:
    attempt = """
    20 c fenced Operation 'reboot' [7] targeting b using ipmi returned 1
    20 ac fenced Operation 'reboot' targeting b by c for pacemaker-controld.5@a: Error
    """
    incident = only_incident(B_IS_LOST, DECISION, attempt, shifted(attempt, 900))
    (fencing,) = incident.fencings
    assert (incident.kind, fencing.outcome, fencing.failed_attempts) == ("fencing-failed", FenceOutcome.FAILED, 2)
    assert PreventionKind.FIX_FENCING in {prevention.kind for prevention in incident.prevention}


def test_fence_race_of_two_nodes_names_the_loser() -> None:
    incident = only_incident(
        """
        4 ab corosync A processor failed, forming new configuration.
        9 a corosync A new membership (1.10) was formed. Members left: 2
        9 b corosync A new membership (2.10) was formed. Members left: 1
        10 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
        10 b schedulerd Cluster node a will be fenced: peer is no longer part of the cluster
        10.2 b fenced Delaying 'reboot' action targeting a using ipmi for 15s
        12 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0
        """,
        nodes="ab",
    )
    assert (incident.nodes, incident.trigger.kind, incident.trigger.node) == (("b",), TriggerKind.NETWORK, "b")


def test_node_that_rejoins_during_the_fence_delay_stays_in_the_incident() -> None:
    incident = only_incident(
        B_IS_LOST,
        DECISION,
        """
        11 a fenced Delaying 'reboot' action targeting b using ipmi for 30s
        12 ac corosync A new membership (1.14) was formed. Members joined: 2
        80 b controld We were allegedly just fenced by a for a!
        81 b corosync Unloading all Corosync service engines.
        """,
    )
    assert incident.kind is IncidentKind.FENCED
    assert PreventionKind.DELAY_START in {prevention.kind for prevention in incident.prevention}


def test_startup_fencing_has_its_own_trigger() -> None:
    incident = only_incident(
        "10 a schedulerd Cluster node b will be fenced: peer has not been seen by the cluster", FENCING
    )
    assert incident.trigger.kind is TriggerKind.NEVER_JOINED


def test_relayed_fencing_is_not_mistaken_for_a_request() -> None:
    incident = only_incident("0 ac fenced Operation 'reboot' targeting b by c for pacemaker-fenced.5@c: OK", nodes="ac")
    assert incident.trigger.kind is TriggerKind.UNKNOWN


def test_poison_pill_is_one_fencing_through_the_sbd_disk() -> None:
    pill = """
    11 c sbd Writing reset to node slot b
    11.5 b sbd Received command reset from c on disk /dev/sdb
    11.6 b sbd Rebooting system: reboot
    31 c fenced Operation 'reboot' [7] targeting b using sbd returned 0
    31 ac fenced Operation 'reboot' targeting b by c for pacemaker-controld.5@a: OK
    """
    incident = only_incident(B_IS_LOST, B_IS_ALONE, DECISION, pill, B_RETURNS)
    (fencing,) = incident.fencings
    assert (incident.kind, fencing.method, fencing.executed_by) == (IncidentKind.FENCED, FenceMethod.SBD_DISK, "c")
    assert fencing.at == START + 11.5


def test_sbd_reset_after_the_loss_of_its_disk() -> None:
    own = "-8 b sbd Servant /dev/sdb is outdated (age: 4)\n-1 b sbd Rebooting system: reboot"
    incident = only_incident(own, B_IS_LOST, B_RETURNS)
    assert (incident.kind, incident.trigger.kind) == (IncidentKind.WATCHDOG_RESET, TriggerKind.SBD_DISK_LOST)


def test_dlm_fencing_names_the_node_by_its_id() -> None:
    dlm = """
    10 a dlm_controld 99 fence request 2 pid 7 nodedown time 5 fence_all dlm_stonith
    10.1 a fenced Client stonith-api.7 wants to fence (reboot) 2 using any device
    13 a dlm_controld 102 fence result 2 pid 7 result 0 exit status
    """
    (fencing,) = only_incident(B_IS_LOST, dlm, FENCING).fencings
    assert (fencing.target, fencing.requested_by, fencing.outcome) == ("b", "dlm_controld", FenceOutcome.SUCCEEDED)


PROXMOX = """
10 b pve-ha-lrm lost lock 'ha_agent_b_lock - cfs lock update failed
70 a pve-ha-crm node 'b': state changed from 'unknown' => 'fence'
130 a pve-ha-crm fencing: acknowledged - got agent lock for node 'b'
130 a pve-ha-crm recover service 'vm:100' from fenced node 'b' to node 'c'
140 c pve-ha-lrm service status vm:100 started
200 b kernel Linux version 6.8.0
"""
EXPIRED = "62 b watchdog-mux client watchdog expired - disable watchdog updates"


@pytest.mark.parametrize(
    ("lines", "nodes", "kind", "confidence"),
    [
        (EXPIRED, "abc", IncidentKind.WATCHDOG_RESET, Confidence.CERTAIN),
        ("", "abc", IncidentKind.WATCHDOG_RESET, Confidence.LIKELY),
        ("", "ac", IncidentKind.FENCED, Confidence.UNKNOWN),
    ],
)
def test_proxmox_reset_is_certain_only_if_logged(lines: str, nodes: str, kind: str, confidence: Confidence) -> None:
    incident = only_incident(B_IS_LOST, B_IS_ALONE, PROXMOX, lines, nodes=nodes)
    (fencing,) = incident.fencings
    assert (incident.kind, fencing.method, fencing.confidence) == (kind, FenceMethod.PROXMOX_WATCHDOG, confidence)
    assert resource_bounds(incident) == [("vm:100", 68 if lines else 10, 140)]


def test_planned_stop_that_costs_another_node_its_quorum_is_the_trigger_of_its_reset() -> None:
    incident = only_incident(
        """
        0 a sudo ann : TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/sbin/poweroff
        0.1 a systemd-logind System is powering down.
        5 a corosync Node was shut down by a signal
        5.1 b corosync A new membership (2.10) was formed. Members left: 1
        5.1 b corosync This node is within the non-primary component
        """,
        EXPIRED,
        nodes="ab",
    )
    assert (incident.kind, incident.nodes) == (IncidentKind.WATCHDOG_RESET, ("b",))
    assert (incident.trigger.kind, incident.trigger.node, incident.trigger.user) == ("administrator", "a", "ann")


def test_survivor_without_quorum_is_not_blamed_for_a_silent_peer() -> None:
    lines = (B_IS_ALONE.replace("1 3", "1"), "9 b corosync A processor failed", EXPIRED)
    cut_off = only_incident(*lines, nodes="ab")
    assert (cut_off.trigger.kind, cut_off.trigger.node) == (TriggerKind.UNREACHABLE, "a")
    covered = only_incident(*lines, "300 a systemd Started Nightly backup.", "-900 c boot -- Reboot --", "20 c cron x")
    assert (covered.trigger.kind, covered.trigger.node) == (TriggerKind.SILENT, "a")


def test_split_of_all_nodes_blames_no_single_node() -> None:
    incident = only_incident(
        """
        4 abc corosync A processor failed, forming new configuration.
        9 a corosync A new membership (1.10) was formed. Members left: 2 3
        9 b corosync A new membership (2.10) was formed. Members left: 1 3
        9 c corosync A new membership (3.10) was formed. Members left: 1 2
        9 abc corosync This node is within the non-primary component
        14 ab sbd pcmk health check: UNHEALTHY
        90 abc kernel Linux version 6.1.0
        """
    )
    assert (incident.trigger.kind, incident.trigger.node) == (TriggerKind.NETWORK, "")
    assert (incident.kind, sorted(incident.nodes)) == (IncidentKind.WATCHDOG_RESET, ["a", "b", "c"])


def test_power_failure_of_all_nodes_is_one_incident() -> None:
    incident = only_incident(EARLIER, "0 ab kernel Linux version 6.1.0\n40 c kernel Linux version 6.1.0")
    assert (incident.kind, incident.nodes) == (IncidentKind.UNEXPECTED_REBOOT, ("a", "b", "c"))


def test_late_syslog_copy_of_a_boot_is_not_a_second_boot() -> None:
    incident = only_incident(
        """
        0 b systemd-logind System is rebooting.
        20 b boot -- Reboot --
        22 b systemd Reached target System Initialization.
        26 b kernel Linux version 6.1.0
        """
    )
    assert incident.kind is IncidentKind.ORDERLY_REBOOT


def test_lost_quorum_device_is_the_trigger_if_no_member_left() -> None:
    lines = "0 a corosync lost contact with quorum device Qdevice\n0 a corosync within the non-primary component"
    incident = only_incident(lines)
    assert (incident.kind, incident.trigger.kind) == (IncidentKind.QUORUM_LOST, TriggerKind.QDEVICE_LOST)


def test_restart_is_attributed_to_the_sudo_user() -> None:
    incident = only_incident(RESTART)
    assert (incident.kind, incident.nodes, incident.trigger.user) == (IncidentKind.PLANNED_RESTART, ("b",), "ann")


@pytest.mark.parametrize(("ended", "user"), [("", "bob"), ("-5 b corotui corotui change: end, user bob", "")])
def test_restart_is_attributed_to_corotui_only_during_its_change(ended: str, user: str) -> None:
    begun = "-30 b corotui corotui change: begin, user bob"
    assert only_incident(begun, ended, RESTART.replace("restart corosync", "restart nginx")).trigger.user == user


@pytest.mark.parametrize(
    ("request_line", "user"), [("1.9 b corotui corotui change: reboot, user bob", "bob"), ("", "")]
)
def test_reboot_during_a_change_is_corotuis_only_if_it_has_logged_the_request(request_line: str, user: str) -> None:
    begun = "-30 b corotui corotui change: begin, user bob"
    stopped = "0 b corosync [MAIN  ] Node was shut down by a signal\n2 b systemd-logind System is rebooting."
    assert only_incident(begun, stopped, request_line).trigger.user == user


@pytest.mark.parametrize(("seconds", "user"), [(0.6, "bob"), (3.5, "")])
def test_first_restart_of_a_change_can_precede_the_line_of_its_lock(seconds: float, user: str) -> None:
    begun = f"{seconds} b corotui corotui change: begin, user bob"
    assert only_incident(begun, RESTART.replace("restart corosync", "restart nginx")).trigger.user == user


@pytest.mark.parametrize(("members", "is_missing"), [("[2]: 1 2", False), ("[3]: 1 2 3", True)])
def test_log_is_missing_only_for_a_member_of_that_time(members: str, is_missing: bool) -> None:
    incident = only_incident(f"-900 ab corosync [QUORUM] Members{members}", RESTART, nodes="ab")
    assert ((UnknownKind.LOG_MISSING, "c") in unknowns(incident)) == is_missing


def test_result_of_a_fencing_incident_has_the_time_of_the_fencing() -> None:
    incident = only_incident(FENCED, B_IS_ALONE)
    assert incident.start < incident.result_at == START + 12


def test_configuration_test_is_no_incident() -> None:
    assert analyse(log_set("0 a corosync Corosync Cluster Engine exiting normally")).incidents == ()


def test_pacemaker_1_1_log_without_corosync_lines() -> None:
    incident = only_incident(
        """
        9 a crmd notice: crm_update_peer_state: reap: Node b[2] - state is now lost (was member)
        10 a pengine warning: pe_fence_node: Node b will be fenced because the node is no longer part of the cluster
        12 a stonith-ng notice: remote_op_done: Operation reboot of b by c for crmd.5@a.0a1b2c3d: OK
        """,
        nodes="a",
    )
    assert (incident.kind, incident.trigger.kind, incident.fencings[0].executed_by) == ("fenced", "unreachable", "c")


def test_default_configuration_does_not_confuse_node_ids() -> None:
    default = "-2000 ac corosync Corosync Cluster Engine starting up\n-2000 ac corosync [QUORUM] Members[1]: 1"
    restart = "-1000 ac corosync Corosync Cluster Engine starting up"
    assert analyse(log_set(default, restart, FENCED, nodes="c")).node_names == NAMES


def test_lost_remote_node_is_one_incident() -> None:
    incident = only_incident(
        """
        0 a controld Result of monitor operation for edge on a: Error (Lost connection to remote executor)
        0.1 a schedulerd Remote node edge will be fenced: remote connection is unrecoverable
        5 a fenced Operation 'reboot' targeting edge by a for pacemaker-controld.5@a: OK
        """,
        nodes="a",
    )
    assert (incident.kind, incident.trigger.kind, incident.trigger.node) == ("fenced", "unreachable", "edge")


@pytest.mark.parametrize(
    "decision",
    [
        "Guest node guest will be fenced (by recovering its guest resource vm): remote connection is unrecoverable",
        "Actions: Fence (reboot) guest (resource: vm) 'guest is unclean'",
    ],
)
def test_guest_node_is_fenced_by_the_stop_of_its_resource(decision: str) -> None:
    failure = "0 a controld Result of monitor operation for vm on a: not running"
    stop = "4 a controld Result of stop operation for vm on a: ok"
    incident = only_incident(failure, f"0.1 a schedulerd {decision}", stop, nodes="a")
    (fencing,) = incident.fencings
    assert (incident.trigger.kind, incident.trigger.subject) == (TriggerKind.RESOURCE_FAILED, "vm")
    assert (fencing.target, fencing.method, fencing.outcome) == ("guest", FenceMethod.GUEST, FenceOutcome.SUCCEEDED)


def test_guest_of_a_lost_node_does_not_hide_the_cause() -> None:
    guest = "10 a schedulerd Actions: Fence (reboot) guest (resource: db) 'guest is unclean'"
    alone = only_incident(EARLIER, B_IS_LOST, B_IS_ALONE, DECISION, FENCING)
    incident = only_incident(EARLIER, B_IS_LOST, B_IS_ALONE, DECISION, guest, FENCING)
    assert (incident.trigger.kind, incident.trigger.node) == (alone.trigger.kind, "b")
    assert [fencing.target for fencing in incident.fencings] == ["b", "guest"]


@pytest.mark.parametrize(
    "line",
    [
        "schedulerd Actions: Fence (on) b 'required by db monitor'",
        "fenced Couldn't find anyone to fence (on) b using any device",
    ],
)
def test_unfencing_is_no_incident(line: str) -> None:
    assert analyse(log_set(f"0 a {line}")).incidents == ()


def test_log_of_one_side_does_not_show_which_side_failed() -> None:
    incident = only_incident(EARLIER, B_IS_ALONE, nodes="b")
    trigger = incident.trigger
    assert (incident.kind, incident.nodes) == (IncidentKind.QUORUM_LOST, ("b",))
    assert (trigger.kind, trigger.node, trigger.confidence) == (TriggerKind.UNREACHABLE, "", Confidence.UNKNOWN)
    assert {(UnknownKind.LOG_MISSING, "a"), (UnknownKind.LOG_MISSING, "c")} <= unknowns(incident)
    assert all(sentences for _, sentences in text.summary(incident))


def test_two_logs_of_the_same_side_do_not_show_which_side_failed() -> None:
    minority = """
    -900 ab corosync A new membership (1.8) was formed. Members joined: 1 2 3 4 5
    4 ab corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
    9 ab corosync A new membership (1.10) was formed. Members left: 3 4 5
    9 ab corosync This node is within the non-primary component
    """
    incident = only_incident(minority, nodes="ab")
    assert (incident.kind, incident.nodes) == (IncidentKind.QUORUM_LOST, ("a", "b"))
    assert (incident.trigger.kind, incident.trigger.confidence) == (TriggerKind.UNREACHABLE, Confidence.UNKNOWN)


@pytest.mark.parametrize(
    ("line", "kind"),
    [
        ("0 b kernel igb: eno1 NIC Link is Down", TriggerKind.NIC_DOWN),
        ("0 b sudo ann : PWD=/ ; USER=root ; COMMAND=/sbin/iptables -A INPUT -j DROP", TriggerKind.NETWORK),
    ],
)
def test_local_cause_in_the_log_of_one_side_is_reported(line: str, kind: TriggerKind) -> None:
    trigger = only_incident(EARLIER, line, B_IS_ALONE, nodes="b").trigger
    assert (trigger.kind, trigger.node) == (kind, "b")


def test_request_stays_the_cause_if_the_scheduler_then_loses_the_remote_node() -> None:
    incident = only_incident("""
        0 a fenced Client stonith_admin.13 wants to fence (reboot) edge using any device
        3 a controld Result of monitor operation for edge on a: Error (Lost connection to remote executor)
        3.1 a schedulerd Remote node edge will be fenced: remote connection is unrecoverable
        6 a fenced Operation 'reboot' targeting edge by a for stonith_admin.13@a: OK (complete)
    """)
    assert (incident.trigger.kind, incident.fencings[0].requested_by) == ("fence-request", "stonith_admin")


_SKIPPED = "corosync.service - Corosync Cluster Engine was skipped because of an unmet condition check ({})."
_SKIPPED_BEFORE_250 = "Condition check resulted in Corosync Cluster Engine being skipped."


@pytest.mark.parametrize(
    ("line", "reboots", "has_failed"),
    [
        (_SKIPPED.format(f"ConditionPathExists=!{HOLD_FILE}"), True, False),
        (_SKIPPED.format(f"ConditionPathExists=!{HOLD_FILE}"), False, False),
        (_SKIPPED.format("ConditionPathExists=/srv/ready"), True, True),
        (_SKIPPED_BEFORE_250, True, False),
        (_SKIPPED_BEFORE_250, False, True),
    ],
)
def test_start_that_corotui_has_held_back_is_no_failure(line: str, reboots: bool, has_failed: bool) -> None:
    stopped = f"""
    -1 b corotui corotui change: begin, user ann
    0 b systemd Stopping corosync.service - Corosync Cluster Engine...
    0.1 b corosync [MAIN  ] Node was shut down by a signal
    0.3 ac corosync [TOTEM ] A new membership (1.40) was formed. Members left: 2
    2 b systemd {line}
    """
    reboot = "4 b corotui corotui change: reboot, user ann\n4.1 b systemd-logind System is rebooting."
    assert only_incident(stopped, reboot * reboots).has_failed_to_restart is has_failed
