"""The changes and errors before an incident, and which change counts as its cause."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC

import pytest

from corotui.incidents.analysis import analyse
from corotui.incidents.change_records import file_events, login_events, package_events
from corotui.incidents.json_form import report_document
from corotui.incidents.model import ChangeKind, Confidence, Incident, IncidentKind, PreventionKind, TriggerKind
from corotui.incidents.suspects import refers_to
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.logs.recognize import message_event
from tests.support.incident_logs import START, log_set, only_incident

RUNNING = "-300 b controld Result of start operation for wiki on b: ok"
MONITOR_FAILS = """
0 b controld Result of monitor operation for wiki on b: not running
1 b controld Result of stop operation for wiki on b: ok
2 a controld Result of start operation for wiki on a: ok
"""
RESTARTED = """
0 a schedulerd Actions: Restart wiki ( b ) due to resource definition change
0.1 b controld Requesting local execution of stop operation for wiki on b
1 b controld Result of stop operation for wiki on b: ok
9 b controld Result of start operation for wiki on b: ok
"""
STOPPED = """
0 b systemd Stopping corosync.service - Corosync Cluster Engine...
0.1 b corosync [MAIN  ] Node was shut down by a signal
0.2 ac corosync [TOTEM ] A new membership (1.40) was formed. Members left: 2
"""
NVPAIR = "/cib/configuration/resources/primitive[@id='wiki']/instance_attributes[@id='wiki-p']/nvpair[@id='wiki-p-{}']"


def sudo(seconds: float, node: str, command: str) -> str:
    return f"{seconds} {node} sudo ann : PWD=/ ; USER=root ; COMMAND={command}"


def update(seconds: float, line: str, client: str = "crm_resource") -> str:
    completed = f"Completed cib_modify operation for section resources: OK (rc=0, origin=c/{client}/7, version=0.9.0)"
    return f"{seconds} abc pacemaker-based info: {line}\n{seconds + 0.01} abc pacemaker-based info: {completed}"


def causes(incident: Incident) -> list[tuple[ChangeKind, str]]:
    return [(change.kind, change.node) for change in incident.changes if change.is_cause]


def with_records(*texts: str, records: list[LogEvent]) -> Incident:
    [incident] = analyse(replace(log_set(*texts), changes=tuple(records))).incidents
    return incident


def test_command_that_names_the_resource_is_the_cause() -> None:
    incident = only_incident(RUNNING, sudo(-6, "b", "/usr/bin/systemctl stop wiki.service"), MONITOR_FAILS)
    assert causes(incident) == [(ChangeKind.COMMAND, "b")]
    assert [measure.kind for measure in incident.prevention] == [PreventionKind.USE_PACEMAKER]


@pytest.mark.parametrize(
    "line",
    [
        sudo(-6, "b", "/usr/bin/systemctl stop wikipedia"),
        sudo(-6, "a", "/usr/bin/systemctl stop wiki"),
        sudo(-400, "b", "/usr/bin/systemctl stop wiki"),
    ],
    ids=["another name", "another node", "before the last start"],
)
def test_other_command_is_only_listed(line: str) -> None:
    incident = only_incident(RUNNING, line, MONITOR_FAILS)
    assert [(change.kind, change.is_cause) for change in incident.changes] == [(ChangeKind.COMMAND, False)]


def test_stop_of_the_unit_is_the_cause_unless_pacemaker_requested_it() -> None:
    stop = "-6 b systemd Stopping wiki.service - Wiki..."
    assert causes(only_incident(RUNNING, stop, MONITOR_FAILS)) == [(ChangeKind.UNIT, "b")]
    own = "0.5 b systemd Stopping wiki.service - Wiki..."
    assert analyse(log_set(RUNNING, RESTARTED, own)).changes == ()


def test_output_of_a_failed_action_is_quoted_and_its_file_points_to_the_change() -> None:
    failure = """
    -2 b controld Requesting local execution of start operation for wiki on b
    0 b controld Result of start operation for wiki on b: error
    0 b controld wiki_start_0@b output [ Starting\\n/etc/site/keys: Permission denied\\n ]
    """
    files = file_events("b", f"{START - 7200} f /etc/site/keys\n{START - 5} f /etc/motd")
    incident = with_records(failure, records=list(files))
    assert [error.text for error in incident.errors] == ["/etc/site/keys: Permission denied"]
    assert [(change.subject, change.is_cause) for change in incident.changes] == [
        ("/etc/site/keys", True),
        ("/etc/motd", False),
    ]


def test_new_parameter_is_the_cause_of_an_unplanned_restart() -> None:
    incident = only_incident(RUNNING, update(-0.1, f"+  {NVPAIR.format('nic')}:  @value=eth1"), RESTARTED)
    [change] = incident.changes
    assert (change.subject, change.detail, change.client, change.node) == ("wiki", "set nic=eth1", "crm_resource", "c")
    assert change.is_cause
    assert not incident.planned


def test_update_by_the_controller_is_no_change() -> None:
    logs = log_set(update(0, f"+  {NVPAIR.format('nic')}:  @value=eth1", "pacemaker-controld"))
    assert analyse(logs).changes == ()


def test_attribute_of_the_node_that_a_resource_left_is_the_cause() -> None:
    moved = RESTARTED.replace("Restart wiki ( b ) due to resource definition change", "Move wiki ( b -> a )")
    attribute = "-5 abc pacemaker-attrd Setting pingd[b]: 1000 -> 0"
    assert causes(only_incident(RUNNING, attribute, moved)) == [(ChangeKind.ATTRIBUTE, "b")]


def test_change_during_a_rollout_is_never_the_cause() -> None:
    begin = "-3 abc corotui corotui change: begin, user ann"
    incident = only_incident(RUNNING, begin, update(-0.1, f"+  {NVPAIR.format('nic')}:  @value=eth1"), RESTARTED)
    assert [(change.kind, change.during_corotui, change.is_cause) for change in incident.changes] == [
        (ChangeKind.COROTUI, False, False),
        (ChangeKind.CONFIGURATION, True, False),
    ]


@pytest.mark.parametrize(
    "line",
    [
        sudo(-1, "b", "/usr/bin/unknown-client --login hunter2x /etc/wiki/site.conf"),
        sudo(-1, "b", "/usr/bin/sh -c 'echo hunter2x >/etc/wiki/site.conf'"),
        sudo(-1, "b", "/usr/sbin/crm_resource -r wiki -p code -v hunter2x"),
        sudo(-1, "b", "/usr/sbin/crm_resource -r wiki -p code -vhunter2x"),
        sudo(-1, "b", "/usr/sbin/pcs resource update wiki code=hunter2x"),
        sudo(-1, "b", "/usr/sbin/crm resource param wiki set code hunter2x"),
        update(-0.1, f"+  {NVPAIR.format('code')}:  @value=hunter2x"),
        update(-0.1, '++       <nvpair id="x" name="code" value="hunter2x"/>'),
        "-1 abc pacemaker-attrd Setting code[b]: (unset) -> hunter2x",
    ],
)
def test_value_that_could_be_a_secret_is_left_out(line: str) -> None:
    report = analyse(log_set(RUNNING, line, RESTARTED))
    assert len(report.changes) == 1
    assert "hunter2x" not in f"{report} {report_document(report, report.incidents, None)}"


def test_stop_without_a_command_is_neither_planned_nor_certain() -> None:
    incident = only_incident(STOPPED)
    assert (incident.kind, incident.trigger.confidence) == (IncidentKind.DAEMON_STOPPED, Confidence.LIKELY)
    assert only_incident(sudo(-0.1, "b", "/usr/bin/systemctl stop corosync"), STOPPED).planned


def test_stop_during_the_upgrade_of_a_package_is_not_planned() -> None:
    packages = package_events("b", "2026-09-21 14:13:15 upgrade corosync:amd64 3.1.7-1 3.1.7-2", UTC)
    incident = with_records(STOPPED, records=list(packages))
    assert (incident.kind, incident.trigger.kind) == (IncidentKind.DAEMON_STOPPED, TriggerKind.PACKAGE)


def test_restart_whose_start_fails_is_a_failure() -> None:
    failed = """
    1 b systemd Starting corosync.service - Corosync Cluster Engine...
    1.1 b systemd corosync.service: Main process exited, code=exited, status=8/n/a
    """
    incident = only_incident(sudo(-0.1, "b", "/usr/bin/systemctl restart corosync"), STOPPED, failed)
    assert (incident.kind, incident.nodes) == (IncidentKind.DAEMON_FAILED, ("b",))


def test_logins_are_read_from_sshd_and_wtmp() -> None:
    text = (
        "2026-03-07T09:08:07+0000 b sshd[1]: Accepted publickey for ann from 10.0.0.9 port 5 ssh2: ED25519 SHA256:x\n"
        "root     tty1                          2026-03-07T09:09:00+00:00   still logged in\n"
        "bob      pts/0        10.0.0.8         2026-03-07T09:10:00+00:00 - 2026-03-07T09:11:00+00:00  (00:01)\n"
        "reboot   system boot  6.1.0            2026-03-07T09:00:00+00:00   still running"
    )
    assert [(event.user, event.detail) for event in login_events("b", text)] == [
        ("ann", "10.0.0.9"),
        ("root", "tty1"),
        ("bob", "10.0.0.8"),
    ]


def test_element_that_only_moved_in_a_replaced_configuration_is_no_event() -> None:
    path = "/cib/configuration/resources/primitive[@id='db']"
    assert message_event("pacemaker-based", f"info: +  {path}:  @id=db, @class=ocf") is None
    removed = message_event("pacemaker-based", f"info: -- {path}")
    assert removed is not None
    assert (removed.kind, removed.resource) == (LogKind.CIB_CHANGED, "db")


@pytest.mark.parametrize(
    ("word", "name", "expected"),
    [
        ("/etc/nginx/conf.d/shop.conf", "nginx.service", True),
        ("/etc/systemd/system/api.service.d/limits.conf", "api", True),
        ("/srv/pg", "/srv/pg/data", True),
        ("10.0.0.8/24", "10.0.0.8", True),
        ("10.0.0.80", "10.0.0.8", False),
        ("/srv", "/srv/pg/data", False),
        ("/home/api/notes", "api", False),
        ("", "", False),
    ],
)
def test_word_refers_to_a_name(word: str, name: str, expected: bool) -> None:
    assert refers_to(word, name) is expected
