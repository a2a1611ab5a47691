"""The outages of services, on short logs of the nodes a, b and c."""

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import IncidentKind, TriggerKind
from corotui.past.statements import Downtime, DowntimeEnding
from tests.support.incident_logs import START, log_set, only_incident

LOGS_CONTINUE = "900 abc systemd Started Nightly backup."
PROMOTED_ON_A = "-500 a controld Result of promote operation for pg on a: ok"
MOVE = """
0 a schedulerd Actions: Move vip ( b -> c )
0.1 a controld Initiating stop operation vip_stop_0 on b
1 b controld Result of stop operation for vip on b: ok
1.1 a controld Initiating start operation vip_start_0 on c
3 c controld Result of start operation for vip on c: ok
"""


def outages(*texts: str, nodes: str = "abc") -> list[Downtime]:
    incidents = analyse(log_set(*texts, nodes=nodes)).incidents
    return [downtime for incident in incidents for downtime in incident.downtimes if downtime.resource]


def test_move_without_a_failure_is_an_incident() -> None:
    incident = only_incident(MOVE)
    (downtime,) = incident.downtimes
    assert (incident.kind, incident.trigger.kind) == (IncidentKind.SERVICE_INTERRUPTED, TriggerKind.SCHEDULED)
    assert (downtime.at_least, downtime.at_most) == pytest.approx((2, 2.9))
    assert not incident.planned


def test_move_after_a_command_is_planned() -> None:
    incident = only_incident("-1 c sudo ann : PWD=/ ; USER=root ; COMMAND=/sbin/pcs resource move vip c", MOVE)
    assert (incident.kind, incident.trigger.user) == (IncidentKind.PLANNED_INTERRUPTION, "ann")


def test_resources_of_a_group_share_one_incident() -> None:
    later = """
    0 a schedulerd Actions: Move disk ( b -> c )
    1.1 a controld Initiating stop operation disk_stop_0 on b
    200 b controld Result of stop operation for disk on b: ok
    202 c controld Result of start operation for disk on c: ok
    """
    assert [downtime.resource for downtime in only_incident(MOVE, later, LOGS_CONTINUE).downtimes] == ["vip", "disk"]


def test_outage_of_a_lost_node_begins_with_its_last_token() -> None:
    (downtime,) = outages(
        """
        4 ac corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
        9 ac corosync A new membership (1.10) was formed. Members left: 2
        10 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
        10 a schedulerd Actions: Move vip ( b -> c )
        40 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0
        41 c controld Result of start operation for vip on c: ok
        """
    )
    assert (downtime.start - START, downtime.at_least, downtime.at_most) == (0, 1, 41)


def test_crash_in_maintenance_mode_begins_with_the_failed_probe() -> None:
    incident = only_incident(
        PROMOTED_ON_A,
        """
        -30 b corotui corotui set maintenance-mode=true
        0 a controld Result of probe operation for pg on a: promoted (failed)
        200 b corotui corotui set maintenance-mode=false
        201 b schedulerd Actions: Recover pg:0 ( Promoted a )
        205 a controld Result of demote operation for pg on a: ok
        218 c controld Result of promote operation for pg on c: ok
        """,
        LOGS_CONTINUE,
    )
    (downtime,) = incident.downtimes
    assert (incident.start - START, downtime.at_least, downtime.was_unmanaged) == (0, 218, True)


@pytest.mark.parametrize("nodes", ["abc", "bc", "b"])
def test_leftovers_on_a_returning_node_are_no_outage(nodes: str) -> None:
    lines = """
    -500 c controld Result of start operation for vip on c: ok
    -10 b pacemakerd Starting Pacemaker 2.1.5
    0 b controld Result of probe operation for pg on b: promoted (failed)
    0 b controld Result of probe operation for vip on b: ok
    1 b controld Result of demote operation for pg on b: error
    2 b controld Result of stop operation for vip on b: ok
    3 b controld Result of stop operation for pg on b: error
    """
    assert analyse(log_set(PROMOTED_ON_A, lines, nodes=nodes)).incidents
    assert outages(PROMOTED_ON_A, lines, LOGS_CONTINUE, nodes=nodes) == []


def test_failed_standby_is_no_outage() -> None:
    assert outages(PROMOTED_ON_A, "0 b controld Result of monitor operation for pg on b: not running") == []


@pytest.mark.parametrize(("stopped", "count"), [("ab", 0), ("abc", 1)])
def test_clone_is_down_only_without_any_instance(stopped: str, count: int) -> None:
    lines = [f"0 a schedulerd Actions: Stop web:{number} ( {node} )" for number, node in enumerate(stopped)]
    lines += [f"1 {node} controld Result of stop operation for web on {node}: ok" for node in stopped]
    assert len(outages(*lines, LOGS_CONTINUE)) == count


def test_stop_in_the_log_of_one_node_is_no_outage() -> None:
    assert analyse(log_set(MOVE, LOGS_CONTINUE, nodes="b")).incidents == ()


@pytest.mark.parametrize(("later", "ending"), [(LOGS_CONTINUE, DowntimeEnding.ONGOING), ("", DowntimeEnding.UNKNOWN)])
def test_missing_recovery_is_claimed_only_if_the_logs_continue(later: str, ending: DowntimeEnding) -> None:
    stop = "0 a schedulerd Actions: Stop vip ( b )\n1 b controld Result of stop operation for vip on b: ok"
    (downtime,) = outages(stop, later)
    assert (downtime.ending, bool(downtime.silences)) == (ending, bool(later))


@pytest.mark.parametrize(
    "line", ["Initiating start operation vip_start_0 on c", "Asking c to execute vip_start_0 on c"]
)
def test_log_of_the_dc_shows_where_the_start_began(line: str) -> None:
    lines = MOVE.replace("Initiating start operation vip_start_0 on c", line)
    (downtime,) = outages(lines, LOGS_CONTINUE, nodes="ab")
    assert (downtime.ending, downtime.recovered_on, downtime.at_most) == (DowntimeEnding.STARTING, "c", None)


def test_proxmox_manager_shows_where_a_guest_was_recovered() -> None:
    lines = """
    0 a pve-ha-crm node 'b': state changed from 'online' => 'unknown'
    50 a pve-ha-crm node 'b': state changed from 'unknown' => 'fence'
    120 a pve-ha-crm fencing: acknowledged - got agent lock for node 'b'
    120 a pve-ha-crm recover service 'vm:7' from fenced node 'b' to node 'c'
    """
    (downtime,) = outages(lines, nodes="a")
    assert (downtime.start - START, downtime.recovered_on, downtime.ending) == (0, "c", DowntimeEnding.STARTING)


def test_fence_device_and_notifications_are_no_services() -> None:
    lines = """
    -900 a fenced Added 'pdu' to device list (1 active device)
    5 a controld Initiating notify operation pg_pre_notify_demote_0 on b
    9 a controld Initiating notify operation pg_post_notify_promote_0 on c
    """
    assert analyse(log_set(MOVE.replace("vip", "pdu"), lines, LOGS_CONTINUE)).incidents == ()


def test_start_after_a_gap_in_the_logs_is_only_an_upper_bound() -> None:
    lines = """
    -900 b schedulerd Actions: Move vip ( a -> b )
    0 b controld Result of monitor operation for vip on b: not running
    1 b controld Result of stop operation for vip on b: ok
    800 b controld Result of start operation for vip on b: ok
    """
    (downtime,) = outages(lines, nodes="b")
    assert (downtime.ending, downtime.at_least, downtime.end) == (DowntimeEnding.RECOVERED_BY, 0, START + 800)


def test_stopped_leftover_does_not_date_a_later_outage() -> None:
    *_, last = outages(
        """
        4 ac corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
        9 ac corosync A new membership (1.10) was formed. Members left: 2
        9 a schedulerd Actions: Move vip ( b -> c )
        10 c controld Result of start operation for vip on c: ok
        15 ac corosync A new membership (1.14) was formed. Members joined: 2
        16 b controld Requesting local execution of stop operation for vip on b
        17 b controld Result of stop operation for vip on b: ok
        50 c controld Result of stop operation for vip on c: ok
        51 b controld Result of start operation for vip on b: ok
        94 ac corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
        99 ac corosync A new membership (1.18) was formed. Members left: 2
        100 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
        100 a schedulerd Actions: Move vip ( b -> c )
        110 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0
        111 c controld Result of start operation for vip on c: ok
        """
    )
    assert (last.start - START, last.end - START) == (90, 111)


@pytest.mark.parametrize("report", ["", "20 c systemd-journald Suppressed 29 messages from pacemaker.service"])
def test_outage_does_not_last_through_lines_that_journald_has_dropped(report: str) -> None:
    stop = "\n".join(MOVE.replace(" a ", " c ").splitlines()[:4])
    restart = """
    30 abc corosync [TOTEM ] A new membership (1.12) was formed. Members
    56 b controld Requesting local execution of start operation for vip on b
    57 b controld Result of start operation for vip on b: ok
    """
    (downtime,) = outages(stop, restart, report, LOGS_CONTINUE)
    assert downtime.at_least == pytest.approx(0 if report else 56)


def test_outage_is_not_ongoing_if_a_log_has_reached_its_rate_limit() -> None:
    limited = "-50 c systemd-journald Suppressed 9 messages from /system.slice/pacemaker.service"
    stop = "\n".join(MOVE.splitlines()[:4])
    change = "2 abc corosync [TOTEM ] A new membership (1.12) was formed. Members"
    endings = [outages(stop, change, lines, LOGS_CONTINUE)[0].ending for lines in ("", limited)]
    assert endings == [DowntimeEnding.ONGOING, DowntimeEnding.UNKNOWN]


@pytest.mark.parametrize(("rebooted", "seconds"), [("abc", [30]), ("ab", [])])
def test_service_is_down_after_a_power_cut_of_all_nodes_wherever_it_ran(rebooted: str, seconds: list[int]) -> None:
    lines = f"""
    0 abc corosync [TOTEM ] A new membership (1.12) was formed. Members
    100 {rebooted} kernel Linux version 6.1.0
    129 a controld Requesting local execution of start operation for vip on a
    130 a controld Result of start operation for vip on a: ok
    """
    assert [downtime.at_least for downtime in outages(lines, LOGS_CONTINUE)] == pytest.approx(seconds)


def test_crashed_instances_that_probes_find_after_a_power_cut_do_not_shorten_the_outage() -> None:
    lines = """
    80 b corosync [KNET  ] link: host: 1 link: 0 is down
    100 abc kernel Linux version 6.1.0
    123 b schedulerd Actions: Promote pg:0 ( Stopped -> Promoted a )
    125 b controld Result of probe operation for pg on b: error
    125.1 a controld Result of probe operation for pg on a: promoted (failed)
    125.2 b schedulerd Actions: Promote pg:0 ( Stopped -> Promoted a )
    125.3 b schedulerd Actions: Recover pg:0 ( Promoted a )
    126 a controld Result of demote operation for pg on a: ok
    129 a controld Requesting local execution of promote operation for pg on a
    130 a controld Result of promote operation for pg on a: ok
    """
    logs = log_set("0 abc corosync [TOTEM ] A new membership (1.12) was formed. Members", PROMOTED_ON_A, lines)
    incident = analyse(logs).incidents[0]
    assert incident.trigger.kind is TriggerKind.SILENT
    assert [downtime.at_least for downtime in incident.downtimes] == pytest.approx([30])


def test_primary_whose_restart_has_failed_does_not_serve_although_the_scheduler_calls_it_promoted() -> None:
    (downtime,) = outages(
        PROMOTED_ON_A,
        """
        0 a controld Result of monitor operation for pg on a: not running
        0.1 c schedulerd Actions: Recover pg:1 ( Promoted a )
        4 a controld Result of stop operation for pg on a: ok
        5 c controld Initiating start operation pg_start_0 on a
        6 a controld Result of start operation for pg on a: error
        7 c schedulerd Actions: Promote pg:0 ( Unpromoted -> Promoted b )
        7 c schedulerd Actions: Stop pg:1 ( Promoted a ) due to node availability
        9 c controld Initiating demote operation pg_demote_0 on a
        10 a controld Result of demote operation for pg on a: error
        13 a controld Result of stop operation for pg on a: ok
        17 c controld Initiating promote operation pg_promote_0 on b
        18 b controld Result of promote operation for pg on b: ok
        """,
        LOGS_CONTINUE,
    )
    assert (downtime.start - START, downtime.at_least) == pytest.approx((0, 18))
