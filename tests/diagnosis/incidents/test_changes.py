"""The changes and errors before an incident, and which change counts as its cause."""

from dataclasses import replace
from datetime import UTC

import pytest

from corotui.diagnosis.doctor.assess.incidents import with_incidents
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.live.change_records import file_events, login_events, package_events
from corotui.diagnosis.incidents.model import Incident, IncidentKind, LoggedChangeKind, PreventionKind, TriggerKind
from corotui.diagnosis.incidents.suspects import refers_to
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.recognize import message_event
from corotui.past.statements import Confidence
from corotui.views.incidents.json_form import report_document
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
CUT_OFF = """
0 abc corosync [TOTEM ] A processor failed, forming new configuration.
4 ac corosync [TOTEM ] A new membership (1.40) was formed. Members left: 2
4 b corosync [TOTEM ] A new membership (2.40) was formed. Members left: 1 3
4 b corosync [QUORUM] This node is within the non-primary component and will NOT provide any services.
"""
NVPAIR = "/cib/configuration/resources/primitive[@id='wiki']/instance_attributes[@id='wiki-p']/nvpair[@id='wiki-p-{}']"


def sudo(seconds: float, node: str, command: str) -> str:
    return f"{seconds} {node} sudo ann : PWD=/ ; USER=root ; COMMAND={command}"


def update(seconds: float, line: str, client: str = "crm_resource") -> str:
    completed = f"Completed cib_modify operation for section resources: OK (rc=0, origin=c/{client}/7, version=0.9.0)"
    return f"{seconds} abc pacemaker-based info: {line}\n{seconds + 0.01} abc pacemaker-based info: {completed}"


def causes(incident: Incident) -> list[tuple[LoggedChangeKind, str]]:
    return [(change.kind, change.node) for change in incident.changes if change.is_cause]


def with_records(*texts: str, records: list[LogEvent]) -> Incident:
    [incident] = analyse(replace(log_set(*texts), changes=tuple(records))).incidents
    return incident


def test_command_that_names_the_resource_is_the_cause() -> None:
    incident = only_incident(RUNNING, sudo(-6, "b", "/usr/bin/systemctl stop wiki.service"), MONITOR_FAILS)
    assert causes(incident) == [(LoggedChangeKind.COMMAND, "b")]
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
    assert [(change.kind, change.is_cause) for change in incident.changes] == [(LoggedChangeKind.COMMAND, False)]


def test_stop_of_the_unit_is_the_cause_unless_pacemaker_requested_it() -> None:
    stop = "-6 b systemd Stopping wiki.service - Wiki..."
    assert causes(only_incident(RUNNING, stop, MONITOR_FAILS)) == [(LoggedChangeKind.UNIT, "b")]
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
    assert causes(only_incident(RUNNING, attribute, moved)) == [(LoggedChangeKind.ATTRIBUTE, "b")]


def test_change_during_a_rollout_is_corotuis_and_not_the_operators() -> None:
    begin = "-3 abc corotui corotui change: begin, user ann"
    report = analyse(log_set(RUNNING, begin, update(-0.1, f"+  {NVPAIR.format('nic')}:  @value=eth1"), RESTARTED))
    assert [(change.kind, change.during_corotui) for change in report.changes] == [
        (LoggedChangeKind.COROTUI, False),
        (LoggedChangeKind.CONFIGURATION, True),
    ]
    [incident] = report.incidents
    assert (incident.planned, incident.trigger.evidence[0].kind) == (True, LogKind.COROTUI_CHANGE)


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


@pytest.mark.parametrize(
    ("operation", "line", "is_cause"),
    [
        ("install corosync-qdevice:amd64 <none> 3.0.3-2", "", False),
        ("upgrade crmsh:all 4.4-1 4.4-2", "", False),
        ("upgrade pacemaker:amd64 2.1.5-1 2.1.5-2", "", False),
        ("upgrade corosync:amd64 3.1.7-1 3.1.7-2", "-100 b corosync Corosync Cluster Engine 3.1.7 starting up", False),
        ("upgrade libknet1t64:amd64 1.28-1 1.28-2", "", True),
        ("", sudo(-120, "b", "/usr/bin/apt-get install -y corosync-qdevice"), False),
        ("", sudo(-120, "b", "/usr/bin/apt-get update"), False),
        ("", sudo(-120, "b", "/usr/bin/apt-get install -y corosync"), True),
        ("", sudo(-120, "b", "/usr/bin/apt -y full-upgrade"), True),
        ("upgrade vim:amd64 9.0-1 9.0-2", sudo(-150, "b", "/usr/bin/apt -y full-upgrade"), False),
    ],
)
def test_package_explains_only_the_next_stop_of_its_own_daemon(operation: str, line: str, is_cause: bool) -> None:
    packages = package_events("b", f"2026-09-21 14:11:20 {operation}", UTC)
    trigger = with_records(line, STOPPED, records=list(packages)).trigger
    assert trigger.kind is (TriggerKind.PACKAGE if is_cause else TriggerKind.ADMINISTRATOR)


def test_packages_that_corotui_installs_are_listed_as_its_change() -> None:
    packages = package_events("b", "2026-09-21 14:13:15 install xsltproc:amd64 <none> 1.1.35-1", UTC)
    incident = with_records("-30 b corotui corotui change: begin, user ann", CUT_OFF, records=list(packages))
    assert [change.kind for change in incident.changes] == [LoggedChangeKind.COROTUI]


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


def test_changed_file_does_not_explain_the_end_of_a_running_service() -> None:
    files = file_events("b", f"{START - 8} f /etc/logrotate.d/wiki")
    assert causes(with_records(RUNNING, MONITOR_FAILS, records=list(files))) == []


def test_directory_above_a_named_file_is_neither_the_cause_nor_listed() -> None:
    failure = "0 b controld Result of start operation for wiki on b: error\n0 b controld wiki_start_0@b output [ {} ]"
    files = file_events("b", f"{START - 8} d /etc/site")
    assert with_records(failure.format("cannot read /etc/site/keys"), records=list(files)).changes == ()


def test_firewall_that_started_before_a_network_failure_is_its_cause() -> None:
    incident = only_incident(sudo(-5, "b", "/usr/bin/systemctl start nftables"), CUT_OFF)
    assert (incident.trigger.kind, causes(incident)) == (TriggerKind.NETWORK, [(LoggedChangeKind.COMMAND, "b")])


def test_move_after_the_end_of_a_lifetime_is_explained_by_that_rule() -> None:
    constraint = '++ /cib/configuration/constraints:  <rsc_location id="cli-prefer-wiki" rsc="wiki" role="Started"/>'
    rule = '-7200 abc pacemaker-based info: ++    <date_expression id="e" operation="lt" end="2026-09-21 14:13:19 Z"/>'
    added = f"-7200.01 abc pacemaker-based info: {constraint}\n{rule}"
    moved = RESTARTED.replace("Restart wiki ( b ) due to resource definition change", "Move wiki ( b -> a )")
    [change] = only_incident(RUNNING, added, moved).changes
    assert (change.is_cause, change.expires_at) == (True, START - 1)
    removal = update(-3000, "-- /cib/configuration/constraints/rsc_location[@id='cli-prefer-wiki']")
    assert only_incident(RUNNING, added, removal, moved).changes == ()


def test_loss_of_the_quorum_device_during_a_planned_stop_is_its_own_incident() -> None:
    lost = """
    0.3 ac corosync [QUORUM] Members[2]: 1 3
    9 ac corosync [QUORUM] This node is within the non-primary component and will NOT provide any services.
    11 ac corosync-qdevice Can't connect to qnetd host. (-5986): Network address not available (in use?)
    """
    incidents = analyse(log_set(sudo(-0.1, "b", "/usr/bin/systemctl stop corosync"), STOPPED, lost)).incidents
    assert [incident.trigger.kind for incident in incidents] == [TriggerKind.ADMINISTRATOR, TriggerKind.QDEVICE_LOST]


def test_loss_of_quorum_after_a_reload_is_no_failure_of_a_node() -> None:
    added = """
    0 a corosync [CFG   ] Config reload requested by node 1
    0.1 a corosync [QUORUM] This node is within the non-primary component and will NOT provide any services.
    9 a corosync [QUORUM] This node is within the primary component and will provide service.
    """
    incident = only_incident(added, nodes="a")
    assert incident.trigger.kind is TriggerKind.VOTES_CHANGED
    assert with_incidents([], [incident], START) == ()


START_FAILS = """
0 b controld Requesting local execution of start operation for wiki on b
1 b controld Result of start operation for wiki on b: error
"""


@pytest.mark.parametrize(("seconds", "expected"), [(-310, []), (-200, [(LoggedChangeKind.CONFIGURATION, "c")])])
def test_change_before_a_successful_start_does_not_explain_a_failed_one(seconds: int, expected: list) -> None:
    change = update(seconds, f"+  {NVPAIR.format('nic')}:  @value=eth1")
    assert causes(only_incident(change, RUNNING, START_FAILS)) == expected


def test_other_resource_that_has_the_address_in_the_error_is_not_the_cause() -> None:
    own = update(-50, f"+  {NVPAIR.format('nic')}:  @value=eth1")
    other = update(-20, f"+  {NVPAIR.format('ip').replace('wiki', 'vip')}:  @value=10.0.0.9")
    error = "0.5 b anything(wiki) ERROR: cannot connect to 10.0.0.9"
    incident = only_incident(own, other, error, START_FAILS)
    assert [change.subject for change in incident.changes if change.is_cause] == ["wiki"]


def test_attributes_that_an_agent_keeps_for_itself_are_not_listed() -> None:
    score = (
        "+  /cib/configuration/nodes/node[@id='2']/instance_attributes[@id='n']/nvpair[@id='n-master-wiki']:  @value=9"
    )
    attribute = "-9 abc pacemaker-attrd Setting lsn_location-wiki[a]: 1 -> 2"
    assert only_incident(RUNNING, attribute, update(-8, score, "crm_attribute"), MONITOR_FAILS).changes == ()


def test_file_of_a_daemon_explains_its_failed_restart_without_an_error() -> None:
    failed = """
    1 b systemd Starting corosync.service - Corosync Cluster Engine...
    1.1 b systemd corosync.service: Main process exited, code=exited, status=1/FAILURE
    """
    edit = LogEvent(LogKind.FILE_CHANGED, LogLine(START - 3, "b", "stat", ""), detail="/etc/default/corosync")
    assert causes(with_records(STOPPED, failed, records=[edit])) == [(LoggedChangeKind.FILE, "b")]
