"""`doctor --from` combines the parts of an input, and puts each cause before its effects."""

from pathlib import Path

import pytest

from corotui.cluster.subject import Role
from corotui.errors import FileError
from tests.support.command_line import CommandLine, run
from tests.support.pasted_output import cfgtool, quorumtool
from tests.support.saved_input import crm_mon, diagnose, problems, timed, unit, untimed

__all__ = ["run"]

LOSS = (
    "corosync[9]:   [KNET  ] link: host: 2 link: 0 is down",
    "corosync[9]:   [TOTEM ] A processor failed, forming new configuration.",
    "corosync[9]:   [TOTEM ] A new membership (1.c) was formed. Members left: 2",
    "corosync[9]:   [TOTEM ] Failed to receive the leave message. failed: 2",
    "corosync[9]:   [QUORUM] This node is within the non-primary component and will NOT provide any services.",
    "corosync[9]:   [QUORUM] Members[1]: 1",
)
CARRIER_LOST = "kernel: igb 0000:03:00.0 enp3s0: igb: enp3s0 NIC Link is Down"
CARRIER_BACK = "kernel: igb 0000:03:00.0 enp3s0: igb: enp3s0 NIC Link is Up 1000 Mbps Full Duplex"
NO_KEY = "corosync[9]:   [MAIN  ] Could not open /etc/corosync/authkey: No such file or directory"
EXITED = "systemd[1]: corosync.service: Main process exited, code=exited, status={}/n/a"
PMXCFS = "pmxcfs[5]: [quorum] crit: quorum_initialize failed: 2"
ADDRESSES = {
    "long": "1: lo: <LOOPBACK,UP,LOWER_UP> mtu 65536\n    link/loopback 00:00:00:00:00:00\n    inet 127.0.0.1/8"
    "\n2: ens3: <BROADCAST,UP,LOWER_UP> mtu 1500\n    inet {}/24 scope global ens3\n       valid_lft forever\n",
    "one line": "1: lo    inet 127.0.0.1/8 scope host lo\n2: ens3    inet {}/24 scope global ens3\n",
    "brief": "lo               UNKNOWN        127.0.0.1/8 ::1/128\nens3             UP             {}/24\n",
    "ifconfig": "ens3: flags=4163<UP,RUNNING>  mtu 1500\n        inet {}  netmask 255.255.255.0\n\n"
    "lo: flags=73<UP,LOOPBACK>  mtu 65536\n        inet 127.0.0.1  netmask 255.0.0.0\n",
}


def node(name: str, number: int, *addresses: str) -> str:
    links = "".join(f"    ring{link}_addr: {address}\n" for link, address in enumerate(addresses))
    return f"  node {{\n    name: {name}\n    nodeid: {number}\n{links}  }}\n"


def conf(first: str = "192.168.5.1", second: str = "192.168.5.2") -> str:
    totem = "totem {\n  version: 2\n  cluster_name: db\n  crypto_cipher: aes256\n  crypto_hash: sha256\n}\n"
    quorum = "quorum {\n  provider: corosync_votequorum\n  two_node: 1\n}\n"
    return f"{totem}nodelist {{\n{node('db1', 1, first)}{node('db2', 2, second)}}}\n{quorum}"


ONE_FAILURE = {
    "exit code": (unit() + timed(EXITED.format(21)), "unit-down"),
    "reason of a failed start": (unit() + timed(NO_KEY, EXITED.format(8)), "key-unreadable"),
    "reason without times": (unit() + unit("pacemaker") + untimed(PMXCFS, NO_KEY), "key-unreadable"),
    "unknown reason": (
        unit("pve-cluster") + untimed("pmxcfs[5]: [main] crit: unable to open the table: Permission denied"),
        "logged-error",
    ),
    "refused file": (conf().replace("nodeid: 2", "nodeid: 1") + unit() + timed(EXITED.format(8)), "conf-nodeid-twice"),
    "carrier": (timed(CARRIER_LOST, *LOSS, CARRIER_BACK), "kernel-link-down"),
    "carrier without times": (untimed(CARRIER_LOST, *LOSS, CARRIER_BACK), "kernel-link-down"),
    "pause without times": (
        untimed(*LOSS, "corosync[9]:   [MAIN  ] Corosync main process was not scheduled for 9000 ms (threshold is 8)"),
        "not-scheduled",
    ),
    "wrong key below a status": (
        quorumtool(1, (1,), expected=3) + untimed("pmxcfs[5]: [status] notice: node lost quorum")
        + untimed("corosync[9]:   [TOTEM ] Received message has invalid digest... ignoring."),
        "invalid-digest",
    ),
    "symptoms in reverse": (
        untimed("pmxcfs[5]: [status] notice: node lost quorum", LOSS[4], LOSS[0]),
        "link-down",
    ),
    "carrier without a new membership": (untimed(LOSS[0], CARRIER_LOST, CARRIER_BACK), "kernel-link-down"),
    "pmxcfs above corosync": (
        untimed("pmxcfs[5]: [dcdb] crit: unable to write the entry: Permission denied", LOSS[0]),
        "link-down",
    ),
    "links and quorum": (quorumtool(1, (1,), expected=2) + cfgtool("disconnected"), "link-down"),
    "stopped corosync": (f"root@db2:~# systemctl status corosync\n{unit()}{crm_mon('db1', 'db2')}", "unit-down"),
    "two alone": (crm_mon("db1", "db2") + crm_mon("db2", "db1"), "silent-drop"),
    "three alone": (crm_mon("a", "b c") + crm_mon("b", "a c") + crm_mon("c", "a b"), "silent-drop"),
    "alone in corosync": (quorumtool(1, (1,), expected=2) + quorumtool(2, (2,), expected=2), "silent-drop"),
    "name on loopback": (
        conf("db1", "db2") + "root@db1:~# cat /etc/hosts\n127.0.0.1 localhost\n# added\n127.0.1.1 db1.lan db1\n"
        + crm_mon("db1", "db2") + crm_mon("db2", "db1"),
        "conf-address-loopback",
    ),
}  # fmt: skip


@pytest.mark.parametrize("name", ONE_FAILURE)
async def test_one_failure_is_one_problem_with_its_effects(tmp_path: Path, name: str) -> None:
    text, code = ONE_FAILURE[name]
    diagnosis = await diagnose(tmp_path, text)
    first, *others = diagnosis.findings
    assert (first.code, first.role) == (code, Role.PROBLEM)
    assert others
    assert {finding.cause.code if finding.cause else None for finding in others} == {code}


def test_json_has_the_links_and_the_next_step(tmp_path: Path, run: CommandLine) -> None:
    (tmp_path / "mail.txt").write_text(timed(NO_KEY, EXITED.format(8)))
    document = run.json("doctor", "--from", tmp_path / "mail.txt")
    links = [(item["role"], item["caused_by"] and item["caused_by"]["code"]) for item in document["findings"]]
    assert links == [("problem", None), ("effect", "key-unreadable")]
    assert document["next_step"]["code"] == "key-unreadable"


async def test_carrier_that_returned_long_before_explains_nothing(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, timed(CARRIER_LOST, CARRIER_BACK), timed(*LOSS, minute=5))
    assert problems(diagnosis) == ["incident", "problems-ended"]


async def test_carrier_that_has_returned_does_not_explain_a_present_state(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, untimed(CARRIER_LOST, CARRIER_BACK), quorumtool(1, (1,), expected=3))
    assert problems(diagnosis) == ["majority-lost", "problems-ended"]


async def test_error_of_one_resource_does_not_explain_another(tmp_path: Path) -> None:
    failure = "Failed Resource Actions:\n  * ip_start_0 on db1 'error' (1): call=4, exitreason=''\n"
    error = untimed("Filesystem(data)[7]: ERROR: the device does not exist")
    diagnosis = await diagnose(tmp_path, crm_mon("db1 db2", quorum="with"), failure, error)
    assert problems(diagnosis) == ["resource-failed", "logged-error"]


async def test_log_lines_have_the_year_of_the_unit_above_them(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, unit(), timed(EXITED.format(21)))
    assert "2020-05-04" in diagnosis.findings[-1].what


@pytest.mark.parametrize(
    "text",
    [
        crm_mon("db1", quorum="with", resource="Started db1") + crm_mon("db2", quorum="with", resource="Started db2"),
        "".join(f"[root@{host} ~]# corosync-quorumtool\n{quorumtool(1, (1,), expected=1)}" for host in ("a", "b")),
    ],
)
async def test_clusters_without_a_common_node_get_no_check_mark(tmp_path: Path, text: str) -> None:
    diagnosis = await diagnose(tmp_path, text)
    assert (problems(diagnosis)[0], diagnosis.limits.is_complete) == ("separate-rings", False)


@pytest.mark.parametrize("form", ADDRESSES)
@pytest.mark.parametrize("prompt", ["root@db1:~# ip a\n", "[root@db1 ~]# ip a\n", "db1:~ # ip a\n"])
async def test_addresses_are_checked_against_the_nodelist(tmp_path: Path, form: str, prompt: str) -> None:
    wrong = await diagnose(tmp_path, prompt, ADDRESSES[form].format("192.168.5.77"), conf())
    assert problems(wrong) == ["conf-address-elsewhere"]
    right = await diagnose(tmp_path, conf(), prompt, ADDRESSES[form].format("192.168.5.1"))
    assert (problems(right), len(right.limits.sentences)) == ([], 1)


@pytest.mark.parametrize(
    ("flags", "address", "codes"),
    [
        ("BROADCAST,MULTICAST", "192.168.5.1", ["interface-down"]),
        ("NO-CARRIER,BROADCAST,MULTICAST,UP", "192.168.5.1", ["no-carrier"]),
        ("NO-CARRIER,BROADCAST,MULTICAST,UP", "172.17.0.1", []),
    ],
)
async def test_only_the_interface_of_a_link_must_be_up(tmp_path: Path, flags: str, address: str, codes: list) -> None:
    working = ADDRESSES["long"].format("10.1.1.1" if codes else "192.168.5.1")
    text = f"root@db1:~# ip a\n{working}7: br0.5@br0: <{flags}> mtu 1500\n    inet {address}/24 scope global br0.5\n"
    assert problems(await diagnose(tmp_path, conf(), text)) == codes


@pytest.mark.parametrize(
    "text",
    [
        ADDRESSES["long"].format("192.168.5.77"),
        "root@db1:~# ip a\n" + ADDRESSES["long"].format("192.168.x.x"),
        "root@db1:~# ip a show ens4\n3: ens4: <UP> mtu 1500\n    inet 192.168.9.1/24 scope global ens4\n",
        "root@db1:~# ip -br link\nlo   UNKNOWN   00:00:00:00:00:00 <LOOPBACK,UP>\n",
        "root@db1:~# ss -ulpn\nUNCONN 0 0 192.168.5.1:5405 0.0.0.0:*\n",
    ],
)
async def test_output_that_cannot_be_checked_is_named_and_shows_no_fault(tmp_path: Path, text: str) -> None:
    diagnosis = await diagnose(tmp_path, conf(), text)
    assert (problems(diagnosis), len(diagnosis.limits.sentences)) == ([], 2)


async def test_unread_command_is_named_without_its_arguments(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, conf(), "root@db1:~# ipmitool -P hunter22 power status\nChassis Power is on\n")
    assert ["ipmitool" in diagnosis.limits.sentences[0], "hunter22" in diagnosis.limits.sentences[0]] == [True, False]


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (
            untimed(
                "[TOTEM ] new config has different address for link 1 (addr changed",
                "from 192.168.5.1 to 192.168.6.1).",
                "Internal value was NOT changed.",
            ),
            "link-not-changed",
        ),
        ("> [TOTEM ] Token has not been\n> received in 2250 ms\n", "token-late"),
        ("[MAIN  ] Could not open\n     /etc/corosync/authkey: No such file or directory\n", "key-unreadable"),
        ("corosync: another corosync instance is  already running\n", "already-running"),
        ("[TOTEM] Totem is unable to form a cluster, because of an operating system\nor network fault\n", "no-ring"),
        ("* this host already contains virtual guests\nCheck if node may join a cluster failed!\n", "pve-join-guests"),
    ],
)  # fmt: skip
async def test_wrapped_or_retyped_message_is_known(tmp_path: Path, text: str, code: str) -> None:
    assert problems(await diagnose(tmp_path, text)) == [code]


TWO_LINKS = node("db1", 1, "192.168.5.1", "192.168.6.1")


@pytest.mark.parametrize(
    ("text", "code", "line"),
    [
        (f"...\nnodelist {{\n{TWO_LINKS}{node('db2', 2, '192.168.5.2')}}}\n", "conf-link-count", 9),
        (f"My nodes:\n{TWO_LINKS}{node('db2', 1, '192.168.5.2', '192.168.6.2')}", "conf-nodeid-twice", 10),
        (f"nodelist {{\n{node('db1', 1, '127.0.1.1')}{node('db2', 2, '<address>')}", "conf-address-loopback", 5),
        ("totem {\n  token: 5s\n  ...\n}\n", "conf-number", 2),
    ],
)
async def test_fragment_gets_the_checks_that_need_no_other_line(tmp_path: Path, text, code, line) -> None:
    diagnosis = await diagnose(tmp_path, text)
    assert [(finding.code, finding.place) for finding in diagnosis.findings] == [(code, f"mail.txt:{line}")]


async def test_no_part_of_a_correct_file_has_an_error(tmp_path: Path) -> None:
    nodes = TWO_LINKS + node("db2", 2, "192.168.5.2", "192.168.6.2")
    lines = f"totem {{\n  version: 2\n  ...\n}}\nnodelist {{\n{nodes}}}\n".splitlines(keepends=True)
    for start in range(len(lines)):
        for end in range(start, len(lines) + 1):
            for text in (lines[start:end], [*lines[:start], "  [...]\n", *lines[end:]]):
                diagnosis = await diagnose(tmp_path, *text, timed("corosync[9]:   [QUORUM] Members[2]: 1 2"))
                assert [code for code in problems(diagnosis) if code.startswith("conf-")] == [], "".join(text)


async def test_longest_delay_is_quoted(tmp_path: Path) -> None:
    lines = [f"[TOTEM ] Token has not been received in {delay} ms" for delay in (2250, 9100, 3000)]
    assert "9100" in (await diagnose(tmp_path, untimed(*lines))).findings[0].what


@pytest.mark.parametrize(
    ("text", "wanted", "unwanted"),
    [
        (quorumtool(1, (1,), expected=3), "cibadmin", "quorumtool"),
        ("root@h1:~# pvecm status\n" + quorumtool(1, (1,), expected=3), "journalctl", "cibadmin"),
        (untimed("pmxcfs[5]: [status] notice: node lost quorum"), "quorumtool", "cibadmin"),
    ],
)
async def test_next_step_asks_only_for_what_is_missing(tmp_path: Path, text, wanted, unwanted) -> None:
    diagnosis = await diagnose(tmp_path, text)
    assert (diagnosis.limits.asks_for_input, diagnosis.guidance.finding) == (True, None)
    assert [command in diagnosis.limits.sentences[-1] for command in (wanted, unwanted)] == [True, False]


async def test_unusable_input_from_proxmox_gets_no_command_of_pacemaker(tmp_path: Path) -> None:
    with pytest.raises(FileError) as raised:
        await diagnose(tmp_path, "root@h1:~# pveversion\npve-manager/8.2.4\n")
    assert "cibadmin" not in str(raised.value)


def test_why_explains_an_exit_code_instead_of_looking_for_a_core_dump(tmp_path: Path, run: CommandLine) -> None:
    (tmp_path / "mail.txt").write_text(timed(EXITED.format(21)))
    answer = run("why", "--from", tmp_path / "mail.txt").out
    assert ["/var/lib/corosync" in answer, "coredumpctl" in answer] == [True, False]


async def test_failure_of_an_unmanaged_resource_keeps_its_own_reason(tmp_path: Path) -> None:
    status = crm_mon("db1 db2", quorum="with", resource="FAILED db1 (unmanaged)")
    failure = "Failed Resource Actions:\n  * ip 10s-interval monitor on db1 returned 'error' (no such label)"
    failure += " at Mon May  4 10:00:00 2020\n"
    diagnosis = await diagnose(tmp_path, status, failure)
    first = diagnosis.findings[0]
    assert (first.code, "no such label" in first.what, "unmanaged" in first.what) == ("resource-failed", True, False)
    assert "unmanaged" in first.why


async def test_bare_quote_leaves_the_next_step_to_the_specific_fix_of_its_effect(tmp_path: Path) -> None:
    status = crm_mon("db1 db2", quorum="with", resource="Started db1") + "  * ilo\t(stonith:fence_ilo4):\t Stopped\n"
    failure = "Failed Resource Actions:\n  * ilo_start_0 on db1 'error' (1): call=9, status='complete', exitreason=''\n"
    error = "\nwarning: fence_ilo4[71] stderr: [ ERROR: Failed: the frame was rejected by the peer ]\n"
    diagnosis = await diagnose(
        tmp_path, status.replace("1 resource instance ", "2 resource instances "), failure, error
    )
    assert problems(diagnosis)[0] == "logged-error"
    assert diagnosis.guidance.finding.code == "fence-device-down"


async def test_resource_with_an_earlier_failure_still_waits_for_quorum(tmp_path: Path) -> None:
    failure = "Failed Resource Actions:\n  * ip_monitor_10000 on db1 'not running' (7): call=9, status='complete'\n"
    diagnosis = await diagnose(tmp_path, crm_mon("db1", "db2 db3"), failure)
    (waiting,) = [finding for finding in diagnosis.findings if finding.code == "resource-failed"]
    assert waiting.cause.code == "majority-lost"


@pytest.mark.parametrize(
    ("timeout", "lines", "is_cause"),
    [
        (": token timed out (400ms)", ("A new membership (1.c) was formed. Members",), True),
        (".", ("A new membership (1.c) was formed. Members",), True),
        (": token timed out (3000ms)", ("A new membership (1.c) was formed. Members",), False),
        (": token timed out (400ms)", ("A new membership (1.c) was formed. Members left: 2",), False),
    ],
    ids=["short", "not logged", "another timeout was loaded", "a node is gone"],
)
async def test_short_timeout_explains_a_token_that_was_only_late(tmp_path, timeout, lines, is_cause) -> None:
    lines = (f"A processor failed, forming new configuration{timeout}", *lines)
    log = timed(*(f"corosync[9]:   [TOTEM ] {line}" for line in lines))
    diagnosis = await diagnose(tmp_path, conf().replace("version: 2", "version: 2\n  token: 400"), log)
    assert (problems(diagnosis)[0] == "conf-token-short") == is_cause


@pytest.mark.parametrize("nodeid", [2130706433, 2130706689])
async def test_node_id_of_the_loopback_address_explains_the_missing_entry(tmp_path: Path, nodeid: int) -> None:
    lines = ("[VOTEQ ] No nodelist defined or our node is not in the nodelist", f"[QUORUM] Members[1]: {nodeid}")
    diagnosis = await diagnose(tmp_path, timed(*(f"corosync[9]:   {line}" for line in lines)))
    assert problems(diagnosis) == ["loopback-node-id"]


@pytest.mark.parametrize(
    "line",
    [
        "configure: error: Package requirements (nss) were not met:",
        "configure: error: Package requirements (libqb >= 1.0) were not met:",
        "totemknet.c:65:10: fatal error: libknet.h: No such file or directory",
        "/usr/bin/ld: error: cannot find -lqb",
    ],
)
async def test_build_without_a_library_needs_its_development_package(tmp_path: Path, line: str) -> None:
    (finding,) = (await diagnose(tmp_path, untimed(line))).findings
    assert "development package" in finding.remedies[0].title
