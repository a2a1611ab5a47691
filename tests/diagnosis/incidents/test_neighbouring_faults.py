"""Faults that follow each other closely keep their own triggers, outages, errors and changes."""

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.background import error_period
from corotui.diagnosis.incidents.model import Incident
from corotui.past.index import EventIndex
from tests.support.fencing_logs import ISOLATED, LOST_FIRST, REQUESTED
from tests.support.incident_logs import START, log_set, only_incident, shifted

STOP = "corosync [MAIN  ] Node was shut down by a signal"
STARTING = "corosync [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
TRANSITION = "a schedulerd Calculated transition 1, saving inputs in /var/lib/pacemaker/pengine/pe-input-1.bz2"
IDLE = "a controld State transition S_TRANSITION_ENGINE -> S_IDLE"
FENCED_FOR_CONTROLLER = """
0 a schedulerd Cluster node b will be fenced: peer process is no longer available
2 a fenced Operation 'reboot' targeting b by a for pacemaker-controld.7@a: OK (complete)
"""
FAILOVER = f"""
0 a schedulerd Actions: Demote st:0 ( Promoted -> Unpromoted a )
0 a schedulerd Actions: Promote st:1 ( Unpromoted -> Promoted c )
0.1 {TRANSITION}
1 a controld Result of demote operation for st on a: ok
2 c controld Result of promote operation for st on c: ok
2.5 {IDLE}
"""
CRASHED = f"""
0 b controld Result of monitor operation for db on b: not running
0.1 a schedulerd Actions: Recover db ( b )
0.2 {TRANSITION}
1 b controld Result of stop operation for db on b: ok
2 b controld Result of start operation for db on b: ok
2.5 {IDLE}
"""


def killed(at: float, node: str, daemon: str, signal: int = 9) -> str:
    return f"{at} {node} pacemakerd pacemaker-{daemon}[{at:.0f}7] terminated with signal {signal}"


def incidents(*texts: str) -> tuple[Incident, ...]:
    return analyse(log_set(*texts)).incidents


def triggers(*texts: str) -> list[tuple[str, str, str]]:
    return [(item.trigger.kind, item.trigger.node, item.trigger.subject) for item in incidents(*texts)]


def test_each_killed_daemon_is_a_trigger_and_only_the_last_explains_the_fencing() -> None:
    kills = (killed(0, "a", "attrd"), killed(13, "a", "execd"), killed(20, "a", "fenced"), killed(27, "b", "based"))
    found = incidents(*kills, shifted(FENCED_FOR_CONTROLLER, 28))
    assert [(item.trigger.subject.removeprefix("pacemaker-"), item.kind, item.start - START) for item in found] == [
        ("attrd", "daemon-failed", 0),
        ("execd", "daemon-failed", 13),
        ("fenced", "daemon-failed", 20),
        ("based", "fenced", 27),
    ]


@pytest.mark.parametrize(
    ("first", "second", "signal", "count"),
    [("based", "controld", 6, 1), ("based", "controld", 9, 2), ("attrd", "execd", 6, 2), ("attrd", "attrd", 9, 2)],
)
def test_only_a_dependency_explains_the_end_of_a_daemon(first: str, second: str, signal: int, count: int) -> None:
    assert len(incidents(killed(0, "b", first), killed(2, "b", second, signal))) == count


def test_daemon_that_is_killed_for_hanging_ends_once() -> None:
    hung = "0 b pacemakerd pacemaker-based[7] is unresponsive to IPC after 5 tries and will now be killed"
    assert len(incidents(hung, killed(1, "b", "based"))) == 1


def test_harmless_crash_does_not_take_the_fencing_of_its_node() -> None:
    found = incidents(killed(0, "b", "controld"), killed(2, "b", "fenced"), shifted(FENCED_FOR_CONTROLLER, 4))
    assert [(item.trigger.subject, item.kind) for item in found if item.fencings] == [("pacemaker-controld", "fenced")]


@pytest.mark.parametrize(("node", "daemon"), [("b", "execd"), ("a", "fenced")])
def test_failover_belongs_to_the_crash_that_erased_the_attributes(node: str, daemon: str) -> None:
    cause, harmless = incidents(killed(0, "a", "attrd"), killed(1, node, daemon), shifted(FAILOVER, 2))
    assert ([downtime.resource for downtime in cause.downtimes], harmless.downtimes) == (["st"], ())


@pytest.mark.parametrize(
    ("later", "trigger"),
    [
        (shifted(ISOLATED, -97), ("network", "b", "")),
        (shifted(REQUESTED, -97), ("fence-request", "b", "stonith_admin")),
        (shifted(CRASHED, 3), ("resource-failed", "b", "db")),
        (f"3 b {STOP}", ("administrator", "b", "corosync")),
    ],
    ids=["cut off", "fenced on request", "resource", "stop"],
)
@pytest.mark.parametrize(
    "earlier", [killed(0, "b", "execd"), shifted(CRASHED.replace("db", "web"), -3)], ids=["daemon", "resource"]
)
def test_fault_seconds_after_a_local_one_has_its_own_trigger(earlier: str, later: str, trigger: tuple[str]) -> None:
    assert triggers(earlier, later) == [*triggers(earlier), trigger]


def test_crash_of_a_resource_on_a_survivor_is_not_an_effect_of_a_lost_node() -> None:
    failure = "110 c controld Result of monitor operation for db on c: not running"
    assert [kind for kind, _, _ in triggers(ISOLATED, failure)] == ["network", "resource-failed"]


@pytest.mark.parametrize("reason", ["peer has not been seen by the cluster", "node is unclean"])
def test_startup_fencing_is_not_blamed_on_the_stop_before_it(reason: str) -> None:
    started = f"""
    0 abc {STOP}
    20 ab {STARTING}
    21 ab pacemakerd Starting Pacemaker 3.0.0
    45 a schedulerd Scheduling node c for fencing
    45 a schedulerd Actions: Fence (reboot) c '{reason}'
    47 a fenced Operation 'reboot' targeting c by a for pacemaker-controld.7@a: OK (complete)
    """
    stop, fencing = incidents(started)
    assert (stop.fencings, fencing.trigger.kind, fencing.start - START) == ((), "never-joined", 45)
    assert [measure.kind for measure in fencing.prevention] == ["start-all-nodes"]


def test_cause_of_a_fencing_is_the_failed_stop_on_its_target() -> None:
    incident = only_incident("""
    0 b controld Result of stop operation for pg on b: error
    0.1 c controld Result of stop operation for pg on c: error
    1 a schedulerd Cluster node b will be fenced: pg:0 failed there
    1 a schedulerd Cluster node c will be fenced: pg:1 failed there
    3 a fenced Operation 'reboot' targeting c by a for pacemaker-controld.7@a: OK (complete)
    """)
    assert (incident.nodes, incident.trigger.kind, incident.trigger.node) == (("c",), "stop-failed", "c")


def test_crash_of_another_node_is_not_the_cause_of_a_fencing() -> None:
    crash = "101 c systemd corosync.service: Main process exited, code=exited, status=1/FAILURE"
    (fenced,) = (item for item in incidents(crash, LOST_FIRST) if item.fencings)
    assert fenced.trigger.node == "b"


def test_stop_after_a_start_is_another_incident_and_no_restart() -> None:
    together, alone = incidents(f"0 abc {STOP}\n8 b {STARTING}\n50 b {STOP}")
    assert (together.trigger.action, together.restarted) == ("stop", ("b",))
    assert (alone.nodes, alone.trigger.action) == (("b",), "stop")


def test_much_later_start_does_not_turn_a_stop_into_a_restart() -> None:
    assert only_incident(f"0 b {STOP}\n200 b {STARTING}").trigger.action == "stop"


def test_power_loss_after_an_orderly_stop_is_not_its_effect() -> None:
    lines = f"0 b {STOP}\n40 b systemd Started Nightly backup.\n60 b kernel Linux version 6.1.0"
    assert [kind for kind, _, _ in triggers(lines)] == ["administrator", "silent"]


@pytest.mark.parametrize("at", [-0.1, 0.1])
def test_failures_on_a_remote_node_belong_to_its_lost_connection(at: float) -> None:
    incident = only_incident(f"""
    -9 a controld Result of start operation for edge on a: ok
    0 a controld Result of monitor operation for edge on a: Timed out after 10s (Remote executor did not respond)
    {at} a controld Result of monitor operation for web on edge: Internal communication failure
    1 a schedulerd Remote node edge will be fenced: remote connection is unrecoverable
    3 a fenced Operation 'reboot' targeting edge by a for pacemaker-controld.5@a: OK
    """)
    assert (incident.trigger.kind, incident.trigger.node) == ("unreachable", "edge")


def test_later_boot_does_not_reopen_an_abandoned_fencing() -> None:
    decision = "1 a schedulerd Cluster node b will be fenced: peer process is no longer available"
    running = f"7 b controld Result of stop operation for st on b: ok\n10 {IDLE}\n300 b kernel Linux version 6.1.0"
    assert incidents(killed(0, "b", "execd"), decision, running)[0].fencings[0].outcome == "abandoned"


def test_reported_failure_is_not_an_effect_of_a_crashed_daemon() -> None:
    failure = "5 b controld Result of asyncmon operation for db on b: error (Simulated failure)"
    assert triggers(killed(0, "b", "controld"), failure)[1:] == [("resource-failed", "b", "db")]


def test_failover_after_the_cluster_has_settled_is_not_the_effect_of_a_stop() -> None:
    left = "5 ac corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2"
    stop, move = incidents(f"0 b {STOP}\n0.1 {TRANSITION}\n{left}\n8 {IDLE}", shifted(FAILOVER, 11))
    assert (stop.downtimes, move.trigger.kind) == ((), "scheduled")


@pytest.mark.parametrize(("last_line", "kinds"), [(30, ["fenced"]), (70, ["fenced", "unexpected-reboot"])])
def test_boot_belongs_to_the_fencing_of_a_remote_node_only_if_the_log_ends_before(last_line: int, kinds: list) -> None:
    found = incidents(f"""
    0 b pacemakerd Shutting down Pacemaker
    9 a controld Result of start operation for edge on a: ok
    {last_line} b systemd Started Nightly backup.
    50 a controld Result of monitor operation for edge on a: Timed out after 10s (Remote executor did not respond)
    51 a schedulerd Remote node edge will be fenced: remote connection is unrecoverable
    53 a fenced Operation 'reboot' targeting edge by a for pacemaker-controld.5@a: OK
    80 b kernel Linux version 6.1.0
    """)
    assert [item.kind for item in found[1:]] == kinds


def test_side_does_not_get_the_quorum_of_a_later_membership() -> None:
    incident = only_incident("""
    -4 ab corosync [TOTEM ] A processor failed, forming new configuration.
    0 a corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2 3
    0 a corosync [QUORUM] Members[1]: 1
    30 a corosync [TOTEM ] A new membership (1.f) was formed. Members joined: 2
    0 b corosync [TOTEM ] A new membership (2.e) was formed. Members left: 1 3
    0 b corosync [QUORUM] Members[1]: 2
    0 c corosync [TOTEM ] A new membership (3.e) was formed. Members left: 1 2
    0 abc corosync [QUORUM] This node is within the non-primary component
    31 a schedulerd Cluster node c will be fenced: peer is no longer part of the cluster
    """)
    assert [side.has_quorum for side in incident.sides] == [False, False]


def test_interruption_has_the_trigger_of_its_first_transition() -> None:
    stop = f"""
    1.5 a schedulerd Actions: Stop wiki ( b ) due to node availability
    1.6 {TRANSITION.replace("input-1", "input-2")}
    2 b controld Result of stop operation for wiki on b: ok
    """
    assert only_incident(FAILOVER, stop).trigger.subject == "st"


@pytest.mark.parametrize(("idle", "cause"), [("", "pacemaker-controld"), (f"3 {IDLE}", "st")])
def test_action_that_was_sent_to_a_dead_controller_fails_because_of_it(idle: str, cause: str) -> None:
    fencing = shifted(FENCED_FOR_CONTROLLER.replace("peer process is no longer available", "st:1 failed there"), 150)
    assert incidents(killed(0, "b", "controld"), f"0.1 {TRANSITION}", idle, fencing)[-1].trigger.subject == cause


def test_reboot_and_stop_at_the_same_time_keep_their_outcomes() -> None:
    found = incidents(f"0 a systemd-logind System is rebooting.\n1 ab {STOP}")
    assert [(item.kind, item.nodes) for item in found] == [("orderly-reboot", ("a",)), ("daemon-stopped", ("b",))]


REMOVED = "0 a pacemaker-based info: -- /cib/configuration/resources/primitive[@id='wiki']"
ADDED = '0 a pacemaker-based info: ++      <primitive id="wiki" class="ocf" provider="heartbeat" type="Dummy"/>'
STOPPED_LATER = f"""
20 a schedulerd Actions: Stop wiki ( a ) due to node availability
21 a controld Result of stop operation for wiki on a: ok
900 abc{IDLE[1:]}
"""


@pytest.mark.parametrize(
    ("update", "ending"),
    [
        ((REMOVED,), "removed"),
        ((REMOVED, ADDED), "ongoing"),
        ((ADDED, REMOVED), "ongoing"),
        ((shifted(ADDED, -4), REMOVED), "removed"),
    ],
    ids=["deleted", "joins a group", "leaves a group", "deleted seconds after its creation"],
)
@pytest.mark.parametrize("delay", [1, 20])
def test_outage_ends_as_removed_only_if_the_resource_is_gone(update: tuple[str], ending: str, delay: int) -> None:
    (downtime,) = only_incident(*update, shifted(STOPPED_LATER, delay - 20)).downtimes
    assert downtime.ending == ending


def test_resource_that_is_created_again_has_its_own_outage() -> None:
    failure = "0 b controld Result of start operation for wiki on b: error"
    found = incidents(failure, shifted(REMOVED, 40), shifted(ADDED, 300), shifted(failure, 301))
    assert [[downtime.start - START for downtime in item.downtimes] for item in found] == [[0], [301]]
    assert found[0].downtimes[0].ending == "removed"


def test_clone_recovers_with_the_first_of_its_parallel_starts() -> None:
    lines = ["-9 a schedulerd Actions: Stop ping:0 ( a )", "-99 abc corosync [QUORUM] Members[3]: 1 2 3"]
    for node, done in (("a", 22), ("b", 21), ("c", 23)):
        lines.append(f"0 {node} controld Result of stop operation for ping on {node}: ok")
        lines.append(f"20 a controld Initiating start operation ping_start_0 on {node}")
        lines.append(f"{done} {node} controld Result of start operation for ping on {node}: ok")
    (downtime,) = only_incident(*lines).downtimes
    assert (downtime.ending, downtime.end) == ("recovered", START + 21)


def test_error_before_a_good_promotion_is_not_quoted_for_a_later_failure() -> None:
    logs = log_set("""
    0 c controld Result of start operation for db on c: ok
    5 c galera(db) ERROR: MySQL server failed to start
    30 c controld Result of promote operation for db on c: ok
    90 c controld Result of monitor operation for db on c: not running
    """)
    (incident,) = analyse(logs).incidents
    assert incident.errors == ()
    assert error_period(EventIndex(logs), incident)[0] > START + 5


@pytest.mark.parametrize(("has_started", "count"), [(True, 0), (False, 1)])
def test_change_before_the_last_good_start_does_not_explain_a_crash(has_started: bool, count: int) -> None:
    edit = "10 b sudo ann : PWD=/ ; USER=root ; COMMAND=/usr/bin/vi /etc/corosync/corosync.conf"
    start = f"20 b {STARTING}\n21 b corosync [TOTEM ] A new membership (2.a) was formed. Members joined: 2"
    crash = "60 b systemd corosync.service: Main process exited, code=dumped, status=6/ABRT"
    assert sum(change.is_cause for change in only_incident(edit, start * has_started, crash).changes) == count


def restarted(at: float, node: str) -> str:
    return f"{at} {node} {STOP}\n{at + 1} {node} {STARTING}"


@pytest.mark.parametrize(
    ("texts", "nodes"),
    [
        ((restarted(0, "a"), restarted(3, "b"), f"6 c {STOP}"), [("a", "b"), ("c",)]),
        ((restarted(0, "a"), restarted(3, "b"), restarted(6, "c")), [("a", "b", "c")]),
        ((f"0 a {STOP}", f"3 b {STOP}", f"6 c {STOP}"), [("a", "b", "c")]),
    ],
    ids=["stop after restarts", "rolling restart", "stop of all nodes"],
)
def test_node_that_stays_stopped_is_not_part_of_a_finished_restart(texts: tuple[str], nodes: list[tuple[str]]) -> None:
    assert [tuple(incident.nodes) for incident in incidents(*texts)] == nodes


def crash_during_recovery(reaction: str) -> str:
    return f"""
0 b controld Result of monitor operation for db on b: not running
0.1 a schedulerd Actions: Recover db ( b )
{reaction}
0.2 {TRANSITION}
4 b controld Result of monitor operation for web on b: not running
20 b controld Result of start operation for db on b: ok
21 a schedulerd Actions: Recover web ( b -> c )
22 c controld Result of start operation for web on c: not installed
"""


def test_resource_that_fails_during_the_recovery_of_an_independent_one_has_its_own_incident() -> None:
    found = incidents(crash_during_recovery(""))
    assert [(item.trigger.subject, item.nodes) for item in found] == [("db", ("b",)), ("web", ("b", "c"))]


def test_failure_of_a_dependent_resource_is_an_effect_and_adds_no_node() -> None:
    incident = only_incident(
        crash_during_recovery("0.1 a schedulerd Actions: Restart web ( b ) due to required db start")
    )
    assert (incident.trigger.subject, incident.nodes) == ("db", ("b",))


def test_promotion_of_another_resource_is_not_part_of_a_failure() -> None:
    promotion = "1.5 c controld Result of promote operation for {} on c: ok"
    assert only_incident(CRASHED, promotion.format("st")).promotions == ()
    assert len(only_incident(CRASHED, promotion.format("db")).promotions) == 1
