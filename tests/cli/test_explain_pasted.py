"""`corotui explain` with logs of the layers above corosync, and with the output of status commands."""

import pytest

from tests.support.command_line import CommandLine


def explained(run: CommandLine, text: str, *flags: str) -> dict[str, str]:
    """Return the severity of each explanation, by key."""
    return {entry["key"]: entry["severity"] for entry in run.json("explain", text, *flags)["explanations"]}


def log(*lines: str, seconds: int = 1) -> str:
    return "".join(
        f"May 04 10:{n * seconds // 60:02}:{n * seconds % 60:02} db1 {line}\n" for n, line in enumerate(lines)
    )


START = "corosync[9]:   [MAIN  ] Corosync Cluster Engine 3.1.9 starting up"
NO_LINKS = "corosync[9]:   [KNET  ] host: host: 2 has no active links"
DOWN = "corosync[9]:   [KNET  ] link: host: {} link: 0 is down"
NO_COROSYNC = "pmxcfs[5]: [dcdb] crit: cpg_initialize failed: 2"


@pytest.mark.parametrize(
    ("line", "key"),
    [
        ("pacemaker-schedulerd[3]: warning: Cluster node b will be fenced: db failed there", "fence-decided-stop"),
        ("pacemaker-controld[3]: notice: Peer b was terminated (off) by a on behalf of c: OK", "fence-succeeded"),
        ("pacemaker-controld[3]: notice: Peer b was not terminated (off) by a on behalf of c: error", "fence-failed"),
        ("crmd[3]: crit: We were allegedly just fenced by a for a!", "fenced-while-running"),
        ("pacemaker-controld[3]: notice: Result of stop operation for db on a: Timed Out", "operation-failed"),
        ("pacemaker-controld[3]: notice: Result of probe operation for db on a: not running", "operation-succeeded"),
        ("sbd[3]: warning: inquisitor_child: Latency: No liveness for 4 s exceeds threshold", "sbd-no-liveness"),
        ("dlm_controld[3]: 70 fence result 2 pid 88 result 1 exit status", "dlm-fence-failed"),
        ("watchdog-mux[3]: client (PID 7) watchdog expired - disable watchdog updates", "pve-watchdog-expired"),
        ("pmxcfs[3]: [dcdb] crit: local corosync.conf is newer", "pve-local-conf-newer"),
        ("kernel: e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:", "kernel-nic-hang"),
        ("corosync[3]:   [KNET  ] rx: Source host 1 not reachable yet. Discarding packet.", "source-unreachable"),
    ],
)
def test_message_is_found_alone_and_in_a_log(run: CommandLine, line: str, key: str) -> None:
    assert list(explained(run, line.partition(": ")[2])) == [key]
    assert list(explained(run, log(line, line), "--all")) == [key]


def test_lines_that_differ_only_in_a_number_can_have_different_entries(run: CommandLine) -> None:
    line = "pacemaker-fenced[3]: notice: Operation 'off' [7] targeting b using ipmi returned {}"
    assert list(explained(run, log(line.format(1), line.format(0)))) == ["fence-failed", "fence-succeeded"]


def test_no_active_links_is_routine_only_at_startup(run: CommandLine) -> None:
    assert explained(run, log(START, NO_LINKS)) == {}
    assert explained(run, log(START, DOWN.format(2), NO_LINKS))["no-active-links"] == "warning"
    assert explained(run, NO_LINKS) == {"no-active-links": "warning"}


def test_each_affected_host_is_listed(run: CommandLine) -> None:
    (found,) = run.json("explain", log(DOWN.format(2), DOWN.format(3), DOWN.format(2)))["explanations"]
    assert (found["count"], found["values"]["node"], found["also"]) == (3, "2", ["host: 3 link: 0 is down"])


@pytest.mark.parametrize(
    ("lost", "members", "is_isolated"), [("2 3", "[1]: 1", True), ("2", "[1]: 1", False), ("4 5", "[3]: 1 2 3", False)]
)
def test_node_that_lost_several_nodes_and_is_alone_is_pointed_out(run: CommandLine, lost, members, is_isolated) -> None:
    text = log(
        f"corosync[9]:   [TOTEM ] Failed to receive the leave message. failed: {lost}",
        f"corosync[9]:   [QUORUM] Members{members}",
    )
    assert ("log node-isolated" in explained(run, text)) is is_isolated


def test_pmxcfs_error_is_routine_only_if_corosync_starts_soon(run: CommandLine) -> None:
    assert explained(run, log(NO_COROSYNC, START)) == {}
    assert explained(run, log(NO_COROSYNC, START, seconds=600)) == {"pmxcfs-alone": "error"}
    assert explained(run, log(START, NO_COROSYNC)) == {"pmxcfs-alone": "error"}


def test_other_units_and_programs_are_not_blamed_on_corosync(run: CommandLine) -> None:
    exited = "systemd[1]: {}.service: Main process exited, code=exited, status=8/n/a"
    others = log(
        exited.format("nginx"),
        "systemd[1]: fstrim.timer - Discard unused blocks was skipped because of an unmet condition check (x).",
        "systemd[1]: Failed to start A web server.",
        "etcd[4]: Quorum lost",
    )
    assert explained(run, others) == {"unit other-failed": "warning"}
    assert explained(run, exited.format("nginx")) == {"unit other-failed": "warning"}
    assert explained(run, exited.format("pacemaker")) == {"unit of-stack-failed": "error"}
    assert list(explained(run, exited.format("corosync"))) == ["process-exited", "exit 8"]


def test_only_a_log_with_an_incident_points_to_why(run: CommandLine) -> None:
    fenced = log(START, "sbd[3]: notice: Received command reset from db2 on disk /dev/sdb")
    assert run.json("explain", fenced)["incident"]
    assert "corotui why --from" in run("explain", fenced).out
    assert not run.json("explain", log(START, DOWN.format(2)))["incident"]


def quorum(total: int, expected: int, needed: int, flags: str, *members: str) -> str:
    blocked = "" if "Quorate" in flags else "Activity blocked"
    rows = "".join(
        f"0x0000000{number:x}          1  {member} db{number}\n" for number, member in enumerate(members, 10)
    )
    return (
        "Quorum information\n------------------\nNode ID:          0x0000000a\n"
        f"Quorate:          {'No' if blocked else 'Yes'}\n\nVotequorum information\n----------------------\n"
        f"Expected votes:   {expected}\nTotal votes:      {total}\nQuorum:           {needed} {blocked}\n"
        f"Flags:            {flags}\n\nMembership information\n----------------------\n"
        f"    Nodeid      Votes Name\n{rows}"
    )


def links(*states: tuple[str, str]) -> str:
    return "Local node ID 1, transport knet\n" + "".join(
        f"LINK ID {link} udp\n\taddr\t= 10.0.{link}.1\n\tstatus:\n\t\tnodeid:   1:\t{own}\n\t\tnodeid:   2:\t{other}\n"
        for link, (own, other) in enumerate(states)
    )


def crm_mon(
    nodes: str = "Online: [ a b ]", resources: str = "db\t(ocf:heartbeat:pgsql):\t Started a", quorum: str = "with"
) -> str:
    return (
        f"Cluster Summary:\n  * Stack: corosync\n  * Current DC: a (version 2.1.7) - partition {quorum} quorum\n"
        f"  * 2 nodes configured\n  * {resources.count('):')} resource instances configured\n\n"
        f"Node List:\n  * {nodes}\n\nFull List of Resources:\n  * {resources}\n"
    )


OLD_LINK = "link enabled:{}\tlink connected:1"
STATUS = {
    "complete": (quorum(3, 3, 2, "Quorate", "", "", ""), ["status quorum-complete"]),
    "reduced": (quorum(2, 3, 2, "Quorate", "", ""), ["status quorum-reduced"]),
    "two nodes": (quorum(2, 2, 2, "Quorate", "", ""), ["status quorum-fragile"]),
    "two_node": (quorum(2, 2, 1, "2Node Quorate WaitForAll", "", ""), ["status quorum-complete"]),
    "wait_for_all": (quorum(1, 2, 1, "2Node WaitForAll", ""), ["status quorum-waiting"]),
    "no device vote": (quorum(1, 3, 2, "Qdevice", "A,NV,NMW"), ["status quorum-missing", "status device-not-voting"]),
    "no qdevice": (
        quorum(3, 3, 2, "Quorate Qdevice", "A,V,NMW", "NR"),
        ["status quorum-complete", "status device-dead", "status device-voting"],
    ),
    "two pasted": (
        quorum(1, 3, 2, "", "") + quorum(2, 3, 2, "Quorate", "", ""),
        ["status quorum-missing", "status quorum-reduced"],
    ),
    "links up": (links(("localhost", "connected")), ["status links-connected"]),
    "one link down": (links(("localhost", "connected"), ("localhost", "disconnected")), ["status link-disconnected"]),
    "all links down": (links(("localhost", "disconnected")), ["status node-disconnected"]),
    "own link": (links((OLD_LINK.format(0), OLD_LINK.format(1))), ["status links-connected", "status own-link"]),
    "paths": (
        (
            "Local node ID 1, transport knet\nnodeid: 2 reachable\n"
            "   LINK: 0 udp (10.0.0.1->10.0.0.2) enabled connected mtu: 1397\n"
            "   LINK: 1 udp (10.0.1.1->10.0.1.2) enabled mtu: 1397\n"
        ),
        ["status link-disconnected"],
    ),
    "corosync 2": (
        "Local node ID 1\nRING ID 0\n\tid\t= 127.0.0.1\n\tstatus\t= ring 0 active with no faults\n",
        ["status link-loopback"],
    ),
    "healthy": (crm_mon(), ["status pacemaker-healthy"]),
    "disabled": (crm_mon(resources="db\t(ocf:heartbeat:pgsql):\t Stopped (disabled)"), ["status pacemaker-healthy"]),
    "unclean": (
        crm_mon("Node b: UNCLEAN (offline)", "db\t(ocf::heartbeat:pgsql):\t Stopped", "WITHOUT"),
        ["pacemaker-quorum-lost", "node-unclean", "status resource-stopped"],
    ),
    "offline": (crm_mon("Online: [ a ]\n  * OFFLINE: [ b ]"), ["status node-offline"]),
    "blocked": (
        crm_mon(resources="db\t(systemd:db):\t FAILED a (blocked)")
        + "\nFailed Resource Actions:\n  * db_stop_0 on a 'error'\n",
        ["status resource-failed", "status past-failures"],
    ),
    "unpromoted": (
        crm_mon(resources="Clone Set: db-clone [db] (promotable):\n    * Unpromoted: [ a b ]"),
        ["status resource-unpromoted"],
    ),
}


@pytest.mark.parametrize("name", STATUS)
@pytest.mark.parametrize("prefix", ["", "> "])
def test_status_output_is_explained_as_a_whole(run: CommandLine, name: str, prefix: str) -> None:
    text, keys = STATUS[name]
    document = run.json("explain", "".join(prefix + line for line in text.splitlines(keepends=True)))
    assert [entry["key"] for entry in document["explanations"]] == keys
    assert (document["unknown_lines"], document["incident"]) == (0, False)


def test_several_commands_and_a_log_in_one_paste(run: CommandLine) -> None:
    parts = (STATUS["offline"][0], STATUS["reduced"][0], log(DOWN.format(2)))
    found = explained(run, "".join(f"root@db1:~# command\n{part}" for part in parts))
    assert list(found) == ["status quorum-reduced", "status node-offline", "link-down"]


UNCLEAN = "Node b: UNCLEAN (offline)\n  * Online: [ a ]"
DEVICES = "ipmi-a\t(stonith:fence_ipmilan):\t FAILED a\n  * ipmi-b\t(stonith:external/ipmi):\t {}"


def entry_for(run: CommandLine, text: str, key: str) -> dict:
    (entry,) = (entry for entry in run.json("explain", text)["explanations"] if entry["key"] == key)
    return entry


def test_unclean_node_is_explained_by_fence_devices_only_if_all_have_failed(run: CommandLine) -> None:
    all_failed = entry_for(run, crm_mon(UNCLEAN, DEVICES.format("FAILED a")), "node-unclean")
    assert ("ipmi-b" in all_failed["sentence"], all_failed["causes"]) == (True, [])
    one_failed = entry_for(run, crm_mon(UNCLEAN, DEVICES.format("Started a")), "node-unclean")
    assert "ipmi-a" not in one_failed["sentence"]


@pytest.mark.parametrize(
    ("text", "key"),
    [
        (crm_mon(UNCLEAN), "node-unclean"),
        (crm_mon(resources="db\t(ocf:heartbeat:pgsql):\t Stopped"), "status resource-stopped"),
        (STATUS["unpromoted"][0], "status resource-unpromoted"),
    ],
)
def test_missing_quorum_is_a_possible_cause_only_if_the_status_does_not_show_quorum(run, text, key) -> None:
    def mentions_quorum(status: str) -> bool:
        entry = entry_for(run, status, key)
        return "quorum" in " ".join((entry["sentence"], entry["means"], *entry["causes"]))

    assert not mentions_quorum(text)
    assert mentions_quorum(text.replace("with quorum", "WITHOUT quorum"))
    assert mentions_quorum(text[text.index("Node List:") :])


def test_reset_through_the_sbd_disk_is_known(run: CommandLine) -> None:
    line = "sbd[3]: warning: inquisitor_child: /dev/sdb requested a reset"
    assert explained(run, log(line, line)) == {"sbd-reset-requested": "error"}


def test_missing_fence_device_is_routine_if_the_watchdog_fences_that_node(run: CommandLine) -> None:
    missing = "pacemaker-fenced[3]: notice: Couldn't find anyone to fence (reboot) b with any device"
    waiting = "pacemaker-fenced[3]: notice: Waiting 10s for {} to self-fence (reboot) for client crmd.1"
    assert list(explained(run, log(missing, waiting.format("b")))) == ["fence-watchdog"]
    assert list(explained(run, log(missing, waiting.format("c")))) == ["fence-no-device", "fence-watchdog"]


def test_ended_problem_has_its_last_line_and_no_next_steps(run: CommandLine) -> None:
    up = "corosync[9]:   [KNET  ] rx: host: {} link: 0 is up"
    text = log(DOWN.format(2), DOWN.format(3), up.format(3))
    remaining = entry_for(run, text, "link-down")
    assert (remaining["ended_by"], remaining["values"]["node"], bool(remaining["next"])) == (None, "2", True)
    text = log(DOWN.format(2), up.format(2))
    ended = entry_for(run, text, "link-down")
    assert (ended["ended_by"], ended["next"]) == (text.splitlines()[1], [])
