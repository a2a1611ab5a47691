"""The event parser, on lines written from the format strings of each version."""

import pytest

from corotui.logs.event_text import describe_event
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.parser import KEY_PHRASES, parse_event

CONTROLLER = "pacemaker-controld"
SCHEDULER = "pacemaker-schedulerd"
FENCER = "pacemaker-fenced"
FENCED = {"target": "b", "actor": "a", "action": "reboot"}
STARTED = {"action": "start", "resource": "my_db", "target": "a", "ok": True}

EVENTS = [
    ("kernel", "[    0.000000] Linux version 6.1.0-9-amd64", "boot", {"action": "kernel"}),
    ("kernel", "igb 0000:01:00.0 eno1: igb: eno1 NIC Link is Down", "nic-down", {"device": "eno1"}),
    ("kernel", "tg3 0000:02:00.0 eth1: Link is Down", "nic-down", {"device": "eth1"}),
    ("kernel", "tg3 0000:02:00.0 eth1: Link is down", "nic-down", {"device": "eth1"}),
    ("kernel", "mlx5_core 0000:3b:00.0 ens1f0: Link down", "nic-down", {"device": "ens1f0"}),
    ("kernel", "ixgbe 0000:04:00.0 ens2: NIC Link is Up 10 Gbps", "nic-up", {"device": "ens2"}),
    ("kernel", "e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:", "nic-hang", {"device": "eno1"}),
    ("kernel", "NETDEV WATCHDOG: eth0 (r8169): transmit queue 0 timed out", "nic-hang", {"device": "eth0"}),
    ("kernel", "Out of memory: Killed process 7 (corosync) total-vm:5kB", "out-of-memory", {"unit": "corosync"}),
    ("kernel", "watchdog: BUG: soft lockup - CPU#1 stuck for 26s! [x:1]", "lockup", {"seconds": 26}),
    ("kernel", "INFO: task jbd2/sda-8:9 blocked for more than 120 seconds.", "hung-task", {"unit": "jbd2/sda-8"}),
    ("kernel", "softdog: Initiating system reboot", "watchdog-reset", {}),
    ("systemd", "Stopping Corosync Cluster Engine...", "unit-stopping", {"unit": "corosync.service"}),
    ("systemd", "Starting fstrim.service - Discard blocks...", "unit-starting", {"unit": "fstrim.service"}),
    ("systemd", "Started Nightly backup.", "unit-started", {"unit": "Nightly backup"}),
    ("systemd", "sbd.service: Main process exited, code=killed, status=9/KILL", "unit-died", {"unit": "sbd.service"}),
    *(
        ("systemd", text, "corosync-skipped", {"detail": detail})
        for text, detail in (
            ("corosync.service - Corosync Cluster Engine skipped, unmet condition check A=/b", "A=/b"),
            ("Corosync Cluster Engine was skipped because of a failed condition check (A=/b).", "A=/b"),
            ("Condition check resulted in Corosync Cluster Engine being skipped.", ""),
        )
    ),
    ("systemd-logind", "System is rebooting.", "shutdown", {"action": "reboot"}),
    (
        "sudo",
        "   ann : TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/bin/systemctl restart corosync",
        "sudo-command",
        {"user": "ann", "detail": "/bin/systemctl restart corosync"},
    ),
    ("sudo", "ann : PWD=/ ; USER=root ; COMMAND=/sbin/reboot", "sudo-command", {"detail": "/sbin/reboot"}),
    ("corosync", "  [KNET  ] link: host: 3 link: 1 is down", "link-down", {"node_id": 3, "link": 1}),
    ("corosync", " [TOTEM ] A processor failed, forming new configuration.", "token-lost", {"seconds": None}),
    (
        "corosync",
        " [TOTEM ] A new membership (10.0.0.1:44) was formed. Members joined: 2 left: 2 3",
        "membership",
        {"ring": "10.0.0.1:44", "joined": (2,), "left": (2, 3)},
    ),
    ("corosync", "[MAIN  ] Corosync main process was not scheduled (@17) for 8000.0000 ms", "pause", {"seconds": 8}),
    ("corosync", "[QUORUM] This node is within the non-primary component and will NOT", "quorum-lost", {}),
    (CONTROLLER, " notice: Result of start operation for my_db on a: OK", "operation-result", STARTED),
    (CONTROLLER, "notice: Result of start operation for my_db on a: 0 (ok) | call=4", "operation-result", STARTED),
    ("crmd", "notice: process_lrm_event: Operation my_db_start_0: ok (node=a, call=4)", "operation-result", STARTED),
    ("crmd", "notice: LRM operation my_db_start_0 (call=4, rc=0, confirmed=true) ok", "operation-result", STARTED),
    ("crmd", "notice: Operation db_monitor_0: not running (node=a, call=4)", "operation-result", {"action": "probe"}),
    (
        CONTROLLER,
        "error: Result of stop operation for db on a: Timed Out after 20s",
        "operation-result",
        {"ok": False, "detail": "Timed Out after 20s"},
    ),
    (CONTROLLER, "notice: Result of monitor operation for db on a: 8 (master)", "operation-result", {"ok": True}),
    ("lrmd", "warning: db_stop_0:812 - timed out after 20000ms", "operation-timeout", {"target": "a", "seconds": 20}),
    (
        "pengine",
        "warning: unpack_rsc_op: Processing failed op stop for db:1 on b: unknown error (1)",
        "operation-failed",
        {"resource": "db", "instance": 1, "target": "b", "action": "stop"},
    ),
    ("pengine", "notice: LogActions: Move    ip#011(Started b -> a)", "resource-action", {"target": "b", "actor": "a"}),
    (
        "pengine",
        "notice:  * Demote     pg:0   ( Master -> Stopped b )",
        "resource-action",
        {"target": "b", "role": "Master", "instance": 0},
    ),
    (
        "pengine",
        "warning: pe_fence_node: Node b will be fenced because of resource failure(s)",
        "fence-decided",
        {"target": "b"},
    ),
    (
        SCHEDULER,
        "warning: Cluster node b will be fenced: db failed there",
        "fence-decided",
        {"detail": "db failed there"},
    ),
    (SCHEDULER, "warning: Cluster node b is unclean: peer has not been seen", "node-unclean", {"target": "b"}),
    ("pengine", "warning: stage6: Scheduling Node b for STONITH", "fence-scheduled", {"target": "b"}),
    (
        "stonith-ng",
        "notice: Client stonith_admin.71.0a1b2c3d wants to fence (reboot) 'b' with device '(any)'",
        "fence-requested",
        {"client": "stonith_admin", "target": "b"},
    ),
    (FENCER, "notice: Delaying 'off' action targeting b on ipmi for 15s", "fence-delayed", {"seconds": 15}),
    (
        "stonith-ng",
        "error: Operation 'reboot' [9] (call 2 from crmd.5) for host 'b' with device 'ipmi' returned: -201 (Generic)",
        "fence-device-result",
        {"target": "b", "device": "ipmi", "ok": False, "detail": "Generic"},
    ),
    (
        FENCER,
        "error: Operation 'reboot' [9] targeting b using ipmi could not be executed: Timed Out",
        "fence-device-result",
        {"ok": False},
    ),
    ("stonith-ng", "notice: Operation reboot of b by a for crmd.5@a.0a1b2c3d: OK", "fence-result", {"origin": "a"}),
    (
        FENCER,
        "error: Operation 'reboot' targeting b on <no-one> for pacemaker-controld.5@a.0a1b2c3d: No such device",
        "fence-result",
        {"actor": "", "ok": False},
    ),
    ("crmd", "notice: Peer b was terminated (reboot) by a for a: OK (ref=1) by client crmd.5", "fence-result", FENCED),
    (
        CONTROLLER,
        "notice: Peer b was not terminated (reboot) by a on behalf of pacemaker-controld.5: Timer expired",
        "fence-result",
        {"ok": False},
    ),
    (FENCER, "notice: Waiting 1m30s for b to self-fence (reboot) for client x", "fence-watchdog-wait", {"seconds": 90}),
    (CONTROLLER, "notice: Node b state is now lost | nodeid=2 previous=member", "node-lost", {"node_id": 2}),
    (
        "crmd",
        "notice: crm_update_peer_state: reap: Node b[2] - state is now lost (was member)",
        "node-lost",
        {"node_id": 2},
    ),
    (
        "pacemakerd",
        "warning: pacemaker-execd[55] terminated with signal 9 (Killed)",
        "daemon-died",
        {"unit": "pacemaker-execd"},
    ),
    (
        "sbd",
        "/dev/sdb:   notice: servant_md: Received command reset from a on disk /dev/sdb",
        "sbd-message-received",
        {"actor": "a", "device": "/dev/sdb"},
    ),
    ("sbd", " warning: inquisitor_child: Servant pcmk is outdated (age: 4)", "sbd-unhealthy", {"unit": "pcmk"}),
    (
        "sbd",
        " warning: inquisitor_child: Servant /dev/vdb is outdated (age: 4)",
        "sbd-disk-lost",
        {"device": "/dev/vdb"},
    ),
    ("dlm_controld", "91 fence result 2 pid 55 result 0 exit status", "dlm-fence-result", {"node_id": 2, "ok": True}),
    (CONTROLLER, "notice: Asking b to execute db_start_0 on b", "operation-started", {"resource": "db", "target": "b"}),
    (FENCER, "Delaying reboot on ipmi for 4500ms (timeout=60s)", "fence-delayed", {"device": "ipmi", "seconds": 4.5}),
    (
        FENCER,
        "Delaying 'off' action targeting b on ipmi for 500ms (x)",
        "fence-delayed",
        {"target": "b", "seconds": 0.5},
    ),
    (
        FENCER,
        "Operation 'reboot' [7] (call 2 from x.1) for host 'b' with device 'ipmi' returned (merged): 0 (OK)",
        "fence-device-result",
        {"ok": True},
    ),
    (
        SCHEDULER,
        "Unexpected result (error) was recorded for monitor of db on b at Jan  1 00:00:09 1970",
        "operation-failed",
        {"seconds": -9},
    ),
    (
        SCHEDULER,
        "Actions: Stop  vip  (  b )  due to node availability",
        "resource-action",
        {"target": "b", "detail": "node availability"},
    ),
    (SCHEDULER, "Unmanaged instance pg:1 will be left promoted on b", "resource-unmanaged", {"target": "b"}),
    ("pengine", "WARN: pe_fence_node: Node b will be fenced because it is down", "fence-decided", {"target": "b"}),
    ("pgsqlms(pg)", "ERROR: Instance has crashed", "agent-error", {"resource": "pg", "detail": "Instance has crashed"}),
    ("fence_kdump", "received valid message from '192.0.2.2'", "kdump-message", {"detail": "192.0.2.2"}),
    ("corosync", "[TOTEM ] Automatically recovered ring 1", "link-up", {"link": 1}),
    ("sbd", "warning: inquisitor_child: /dev/sdb requested a reset", "sbd-message-received", {"device": "/dev/sdb"}),
    ("corotui", "corotui set maintenance-mode=true", "maintenance", {"detail": "true"}),
    ("crmd", "error: Operation db_monitor_60000 (node=a, call=9, status=4) Error", "operation-result", {"ok": False}),
    ("pve-ha-lrm", "reboot LRM, stop and freeze all services", "shutdown", {"action": "reboot"}),
    ("pmxcfs", "[status] notice: node lost quorum", "quorum-lost", {}),
    ("pve-ha-crm", "node 'b': state changed from 'unknown' => 'fence'", "pve-fence-decided", {"target": "b"}),
    ("pve-ha-lrm", "service status vm:100 started", "operation-result", {"resource": "vm:100", "ok": True}),
    ("watchdog-mux", "client (PID 9) watchdog expired - disable watchdog updates", "pve-watchdog-expired", {}),
    (
        CONTROLLER,
        "notice: db_stop_0@a output [ Cluster node b will be fenced: x ]",
        "agent-output",
        {"resource": "db", "action": "stop", "detail": "Cluster node b will be fenced: x"},
    ),
    (
        "pacemaker-attrd",
        "notice: Setting pingd[b] in instance_attributes: 1000 -> 0",
        "node-attribute",
        {"target": "b", "unit": "pingd"},
    ),
]

NOT_EVENTS = [
    ("nginx", "Cluster node b will be fenced: db failed there"),
    ("corosync", "[QUORUM] Sync members[3]: 1 2 3"),
    (CONTROLLER, "notice: High CPU load detected: 17.0"),
    (CONTROLLER, "notice: Result of monitor operation for db on a: Cancelled"),
    (FENCER, "notice: Operation 'on' [9] targeting b using scsi returned 0"),
    (FENCER, "notice: Operation 'reboot' targeting b by a for crmd.1@a: Result arrived too late"),
    ("postgres", "ERROR:  relation does not exist"),
    (SCHEDULER, "notice: Stop of failed resource db is implicit after b is fenced"),
    ("systemd", "Started session-4.scope - Session 4 of User ann."),
    ("systemd", "Started Session 4 of user ann."),
    ("systemd", "x.service: Main process exited, code=exited, status=0/SUCCESS"),
    ("sudo", "ann : PWD=/ ; USER=root ; COMMAND=/usr/bin/sh -c 'LC_ALL=C PATH=${PATH:-/usr/bin:/bin}:/usr/loc>"),
    ("sudo", "ann : PWD=/ ; USER=root ; COMMAND=/usr/bin/systemctl status corosync"),
    ("sudo", "ann : PWD=/ ; USER=root ; COMMAND=/usr/sbin/corosync-quorumtool -s"),
    ("pacemaker-attrd", "notice: Setting fail-count-db#monitor_10000[a]: (unset) -> 1"),
    ("sudo", "ann : TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/usr/bin/grep reboot /var/log/syslog"),
    ("sudo", "ann : command not allowed ; TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/sbin/reboot"),
]


def parse(program: str, text: str, pid: int = 1) -> LogEvent | None:
    return parse_event(LogLine(0.0, "a", program, text, pid))


@pytest.mark.parametrize(("program", "text", "kind", "fields"), EVENTS)
def test_message_becomes_event(program: str, text: str, kind: str, fields: dict[str, object]) -> None:
    event = parse(program, text)
    assert event is not None
    assert event.kind is LogKind(kind)
    assert {name: getattr(event, name) for name in fields} == fields
    assert any(phrase in text for phrase in KEY_PHRASES)


@pytest.mark.parametrize(("program", "text"), NOT_EVENTS)
def test_other_message_is_ignored(program: str, text: str) -> None:
    assert parse(program, text) is None


@pytest.mark.parametrize("kind", LogKind)
def test_every_kind_has_a_description(kind: LogKind) -> None:
    assert describe_event(LogEvent(kind, LogLine(0.0, "a", "x", "")), {})


def test_shutdown_of_a_user_session_is_not_a_system_shutdown() -> None:
    assert parse("systemd", "Shutting down.", pid=4711) is None
