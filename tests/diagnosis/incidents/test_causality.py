"""Which events belong to one incident, and which lines are enough for a fact."""

import json
from pathlib import Path

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.severity import gravest
from corotui.logs.files.log_files import read_logs
from corotui.logs.recognize import message_event
from tests.support.command_line import CommandLine
from tests.support.incident_logs import START, log_set, only_incident, shifted

RECORDING = str(Path(__file__).parents[2] / "fixtures" / "incidents" / "pacemaker")
TRANSITION = """
0.2 a schedulerd Calculated transition 1, saving inputs in /var/lib/pacemaker/pengine/pe-input-1.bz2
2.5 a controld State transition S_TRANSITION_ENGINE -> S_IDLE
"""
MOVED = f"""
0.1 a schedulerd Actions: Move wiki ( a -> b )
1 a controld Result of stop operation for wiki on a: ok
2 b controld Result of start operation for wiki on b: ok
{TRANSITION}"""
FAILED = f"""
0 b controld Result of monitor operation for db on b: not running
0.1 a schedulerd Actions: Recover db ( b )
1 b controld Result of stop operation for db on b: ok
2 b controld Result of start operation for db on b: ok
{TRANSITION}"""
REBOOTED = """
-1 b corotui corotui change: begin, user ann@desk
0 b corotui corotui change: reboot, user ec2-user
0.1 b systemd-logind System is rebooting.
0.2 b corosync [MAIN  ] Node was shut down by a signal
0.3 ac corosync [TOTEM ] A new membership (1.40) was formed. Members left: 2
30 b kernel Linux version 6.1.0
"""
REQUESTED = "0 a fenced Client stonith_admin.7 wants to fence (reboot) b using any device"


def kinds(*texts: str) -> list[str]:
    return [incident.kind for incident in analyse(log_set(*texts)).incidents]


def test_move_after_the_recovery_is_another_and_less_severe_incident() -> None:
    failure, move = analyse(log_set(FAILED, shifted(MOVED, 4))).incidents
    assert (failure.number, move.number, move.kind) == (1, 2, "service-interrupted")
    assert gravest([failure, move]) is failure


def test_dependent_restart_stays_with_the_failure_despite_another_change() -> None:
    dependent = """
    0 a pacemaker-based info: -- /cib/configuration/constraints/rsc_location[@id='other']
    0.1 a schedulerd Actions: Restart wiki ( a ) due to required db start
    0.5 a controld Result of stop operation for wiki on a: ok
    2.2 a controld Result of start operation for wiki on a: ok
    """
    assert [item.resource for item in only_incident(dependent, FAILED).decisions] == ["db", "wiki"]


def test_stop_that_is_logged_after_the_dc_began_the_start_is_no_second_outage() -> None:
    early = "0.99 a controld Initiating start operation db_start_0 on b"
    assert len(only_incident(FAILED, early).downtimes) == 1


def test_failback_is_not_a_part_of_the_planned_reboot() -> None:
    joined = "35 ac corosync [TOTEM ] A new membership (1.44) was formed. Members joined: 2"
    reboot, failback = analyse(log_set(REBOOTED, joined, shifted(MOVED, 37))).incidents
    assert (reboot.planned, failback.planned, failback.decisions[0].follows_return) == (True, False, True)


def test_failed_start_after_a_reboot_has_its_own_time() -> None:
    failed = "40 b systemd corosync.service: Main process exited, code=exited, status=127/n/a"
    reboot, failure = analyse(log_set(REBOOTED, failed)).incidents
    assert (reboot.kind, reboot.trigger.user) == ("planned-reboot", "ann@desk")
    assert (failure.kind, failure.start) == ("daemon-failed", START + 40)


@pytest.mark.parametrize(
    ("words", "is_planned"),
    [("resource move wiki", True), ("resource move db", False), ("node standby a", True), ("node standby c", False)],
)
def test_outage_is_planned_only_by_a_command_that_was_aimed_at_it(words: str, is_planned: bool) -> None:
    command = f"-1 c sudo ann : PWD=/ ; USER=root ; COMMAND=/usr/sbin/pcs {words}"
    other = "-99 c controld Result of start operation for db on c: ok"
    assert only_incident(other, command, MOVED).planned is is_planned


def test_deletion_ends_an_outage() -> None:
    logs = log_set("""
    0 a schedulerd Removed resource wiki is active on a and will be stopped when possible
    0 a schedulerd Actions: Stop wiki ( a ) due to node availability
    1 a controld Result of stop operation for wiki on a: ok
    900 abc controld State transition S_TRANSITION_ENGINE -> S_IDLE
    """)
    assert analyse(logs).incidents[0].downtimes[0].ending == "removed"
    assert analyse(logs, START + 60).incidents == ()


@pytest.mark.parametrize(("end", "jobs"), [(5, ["logrotate.service"]), (-4, [])])
def test_job_is_linked_only_while_it_runs(end: int, jobs: list[str]) -> None:
    job = f"-5 b systemd Starting logrotate.service - Rotate...\n{end} b systemd Finished logrotate.service - Rotate."
    assert [change.subject for change in only_incident(job, FAILED).changes if change.is_cause] == jobs


def test_change_of_another_object_is_not_the_cause_of_a_move() -> None:
    other = """
    0 a pacemaker-based info: ++ /cib/configuration/constraints:  <rsc_location id="x" rsc="db" node="a"/>
    0 a pacemaker-attrd Setting load[a]: 1 -> 2
    """
    assert [change.is_cause for change in only_incident(other, MOVED).changes] == [False, False]


def test_own_test_of_sudo_is_no_change() -> None:
    assert message_event("sudo", "ann : PWD=/ ; USER=root ; COMMAND=/usr/bin/sh -c :") is None


def test_failed_request_does_not_absorb_a_later_fencing() -> None:
    later = """
    120 a fenced Operation 'reboot' targeting b by c for stonith_admin.7@a: Timer expired
    480 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
    482 a fenced Operation 'reboot' targeting b by c for pacemaker-controld.5@a: OK
    """
    assert kinds(REQUESTED, later) == ["fencing-failed", "fenced"]


def test_reset_during_the_fencing_of_another_node_points_to_its_device() -> None:
    reset = """
    5 ab corosync [TOTEM ] A processor failed, forming new configuration.
    9 ab corosync [TOTEM ] A new membership (1.40) was formed. Members left: 3
    20 c kernel Linux version 6.1.0
    """
    trigger = analyse(log_set(REQUESTED, reset)).incidents[-1].trigger
    assert (trigger.kind, trigger.node, trigger.subject) == ("wrong-node-fenced", "c", "b")


def test_fencings_of_one_transition_are_one_incident_in_the_order_of_the_log() -> None:
    incident = only_incident("""
    0 a controld Requesting fencing (reboot) of node b
    0 a controld Requesting fencing (reboot) of node c
    0 a controld Peer b was terminated (reboot) by a on behalf of pacemaker-controld.2: OK
    0 a controld Peer c was terminated (reboot) by a on behalf of pacemaker-controld.2: OK
    """)
    assert (incident.nodes, incident.timeline[0].event.kind) == (("b", "c"), "fence-requested")


@pytest.mark.parametrize(
    "line",
    [
        "controld Creating shutdown request for b (state=S_IDLE)",
        "pacemaker-attrd Setting shutdown[b]: (unset) -> 1741075840",
        "schedulerd Scheduling shutdown of node b",
        "schedulerd notice:  * Shutdown b",
        "controld Group crmd event 5: b (node 2 pid 3410) left via cpg_leave",
        "controld do_shutdown of peer b is complete",
    ],
)
def test_any_line_about_the_shutdown_of_a_peer_shows_an_orderly_stop(line: str) -> None:
    assert only_incident(f"0 a {line}", "1 a controld Node b state is now lost", nodes="a").is_orderly


def test_node_that_fails_to_receive_is_lost() -> None:
    incident = only_incident("0 b corosync [TOTEM ] FAILED TO RECEIVE", nodes="b")
    assert (incident.kind, incident.trigger.kind) == ("node-lost", "receive-failed")


def test_loss_of_quorum_with_the_same_members_is_a_loss_of_votes() -> None:
    members = "0 b corosync [QUORUM] Members[1]: 2"
    lost = "0 b corosync [QUORUM] This node is within the non-primary component"
    assert only_incident(shifted(members, -99), lost, members, nodes="b").trigger.kind == "votes-lost"


def test_sides_of_an_even_split_are_read_from_lines_without_a_time(tmp_path: Path) -> None:
    for node, own, others in (("a", "1 2", {3: "c", 4: "d"}), ("c", "3 4", {1: "a", 2: "b"})):
        texts = (
            f"[TOTEM ] A new membership ({own[0]}.88) was formed. Members left: {' '.join(map(str, others))}",
            "[QUORUM] This node is within the non-primary component",
            f"[QUORUM] Members[2]: {own}",
        )
        lines = [f"[7] {node} corosyncnotice  {text}" for text in texts]
        for number, name in others.items():
            lines.append(f"Mar 04 10:15:32 [9] {node} crmd: notice: Node {name} state is now lost | nodeid={number}")
        (tmp_path / f"{node}.log").write_text("\n".join(lines))
    [incident] = analyse(read_logs([str(tmp_path)])).incidents
    assert incident.kind == "quorum-lost"
    assert [(side.nodes, side.has_quorum) for side in incident.sides] == [(("a", "b"), False), (("c", "d"), False)]


def test_files_are_searched_for_the_error_of_any_program(run: CommandLine, tmp_path: Path) -> None:
    (tmp_path / "b.log").write_text("""\
2026-03-04T10:00:00+01:00 b pacemaker-controld[9]: notice: Result of start operation for db on b: ok
2026-03-04T10:14:58+01:00 b postgres[7]: PANIC: could not write to file: No space left on device
2026-03-04T10:15:02+01:00 b pacemaker-controld[9]: notice: Result of monitor operation for db on b: not running
""")
    [incident] = json.loads(run("why", "--from", str(tmp_path), "--json").out)["incidents"]
    assert [error["evidence"][0]["line"]["program"] for error in incident["errors"]] == ["postgres"]


@pytest.mark.parametrize("words", [(), ("--incident", "17"), ("--service", "db")])
def test_default_answer_begins_with_the_cause_and_fits_a_screen(
    run: CommandLine, monkeypatch: pytest.MonkeyPatch, words: tuple[str, ...]
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    done = run("why", "--from", RECORDING, *words)
    lines = (done.out + done.err).splitlines()
    assert lines[1].split()[0] == "Cause"
    assert sum(1 + (len(line) > 80) for line in lines) <= 24


def test_outage_of_the_requested_service_comes_first(run: CommandLine, tmp_path: Path) -> None:
    lines = ["10:00:00+01:00 a pacemaker-schedulerd[8]: notice: Actions: Move {} ( a -> b )"]
    lines += ["10:00:01+01:00 a pacemaker-controld[9]: notice: Result of stop operation for {} on a: ok"]
    lines += ["10:00:03+01:00 b pacemaker-controld[9]: notice: Result of start operation for {} on b: ok"]
    (tmp_path / "messages").write_text("".join(f"2026-03-04T{line.format(name)}\n" for line in lines for name in "xy"))
    for name in "xy":
        words = run("why", "--from", str(tmp_path), "--service", name).out.split()
        assert words[words.index("Outage") + 1] == name


def test_number_selects_the_same_incident_with_any_filter(run: CommandLine) -> None:
    answer = json.loads(run("why", "--from", RECORDING, "--node", "node2", "--incident", "9", "--json").out)
    assert answer["incidents"][answer["selected"]]["trigger"]["kind"] == "out-of-memory"
    run("why", "--from", RECORDING, "--incident", "99", code=2)


def test_unrelated_failed_start_is_another_incident() -> None:
    start = "0.5 b controld Result of start operation for mail on b: error"
    assert kinds(FAILED, start) == ["resource-failed"] * 2
    assert kinds(FAILED, "0.1 a schedulerd Actions: Restart mail ( b )", start) == ["resource-failed"]


def test_command_for_a_group_plans_the_outage_of_its_members() -> None:
    command = "-0.2 a sudo ann : PWD=/ ; USER=root ; COMMAND=/usr/sbin/crm_resource -r site --move"
    update = '0 a based ++ /cib/configuration/constraints:  <rsc_location id="cli-prefer-site" rsc="site" node="b"/>'
    assert kinds(command, update, MOVED) == ["planned-interruption"]


def test_resource_that_ran_twice_is_restarted_and_not_moved() -> None:
    (downtime,) = only_incident("0.8 b controld Result of stop operation for wiki on b: ok", MOVED).downtimes
    assert downtime.recovered_on in downtime.nodes


def test_dependent_outage_stays_with_a_failure_whose_stop_fails_later() -> None:
    stop = "20 b controld Result of stop operation for db on b: Timed Out"
    incident = only_incident(FAILED.split("\n1 b")[0], MOVED, stop)
    assert "wiki" in [downtime.resource for downtime in incident.downtimes]


def test_pacemaker_shows_the_members_after_the_log_of_corosync_has_ended() -> None:
    """The package's default configuration logs to a file, which stays once corosync logs only to the journal."""
    old_log = """
    -60 a corosync [TOTEM ] A new membership (1.5) was formed. Members joined: 1
    -60 a corosync [QUORUM] This node is within the primary component and will provide service.
    -50 a corosync Node was shut down by a signal
    -45 a controld Node b state is now member
    -45 a controld Node c state is now member
    """
    fencing = """
    0 a controld Node {0} state is now lost
    1 a schedulerd warning: Cluster node {0} will be fenced: peer is no longer part of the cluster
    3 a fenced notice: Operation 'reboot' targeting {0} by a for pacemaker-controld.5@a: OK (complete)
    60 a controld Node {0} state is now member
    """
    logs = log_set(old_log, fencing.format("b"), shifted(fencing.format("c"), 200), nodes="a")
    fenced = [incident for incident in analyse(logs).incidents if incident.fencings]
    assert [(incident.nodes, incident.start - START) for incident in fenced] == [(("b",), 0), (("c",), 200)]
