"""`doctor --from` accounts for each line, and keeps the outputs of different nodes and units apart."""

import random
from pathlib import Path

import pytest

from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.from_files import FileDiagnosis
from tests.support.command_line import CommandLine, run
from tests.support.pasted_output import quorumtool
from tests.support.saved_input import crm_mon, diagnose, problems, timed, unit

__all__ = ["run"]

HEALTHY = crm_mon("db1 db2", quorum="with", resource="Started db1")
QUORUM = quorumtool(1, (1, 2, 3), expected=3)
MAIL = """From: ops@example.org
Subject: Cluster status after the failed update
Date: Mon, 4 May 2020 10:20:00 +0000

Hello,

the node was down for an hour last night, and the database has failed over. Is this status in order?

```
{}```

Kind regards
Operations team
Phone: +1 555 0100
"""


def ha_status(lrm: str = "active", guest: str = "started", guest_on: str = "db2") -> str:
    return (
        "quorum OK\nmaster db1 (active, Mon May  4 10:00:01 2020)\nlrm db1 (idle, Mon May  4 10:00:02 2020)\n"
        f"lrm db2 ({lrm}, Mon May  4 10:00:03 2020)\nservice vm:7 ({guest_on}, {guest})\n"
    )


def has_check_mark(diagnosis: FileDiagnosis) -> bool:
    return diagnosis.limits.is_complete and all(finding.severity is Severity.INFO for finding in diagnosis.findings)


@pytest.mark.parametrize("status", [HEALTHY, QUORUM], ids=["pacemaker", "quorum"])
@pytest.mark.parametrize(
    "line",
    [
        "r0 role:Secondary",
        "  peer-disk:DUnknown",
        "health: HEALTH_WARN",
        "Status: degraded",
        "wsrep_ready=OFF",
        "/dev/sdb1    20G   20G     0 100% /srv",
        "mpatha: remaining active paths 0, path 8:16 faulty",
        "| wsrep_cluster_size | 1 |",
        "Segmentation fault (core dumped)",
        "Aborted",
        "Killed",
        "1046528 blocks super 1.2 [2/1] [U_]",
        "/dev/sda1    20G   19G    1G  98% /",
        "Result=exit-code",
    ],
)
async def test_unread_output_forbids_the_check_mark(tmp_path: Path, status: str, line: str) -> None:
    for text in (f"{status}\n{line}\n", f"{line}\n\n{status}"):
        diagnosis = await diagnose(tmp_path, text)
        assert not has_check_mark(diagnosis)
        assert diagnosis.limits.unread.suspicious == (" ".join(line.split()),)


def test_json_counts_the_unread_lines_and_the_exit_code_stays(tmp_path: Path, run: CommandLine) -> None:
    (tmp_path / "ticket.txt").write_text(f"{HEALTHY}\nRack 12\nr0 role:Secondary password=hunter22\n")
    document = run.json("doctor", "--from", tmp_path / "ticket.txt")
    unread = document["unread_lines"]
    assert (document["healthy"], unread["count"], unread["suspicious"]) == (False, 2, 1)
    result = run("doctor", "--from", str(tmp_path / "ticket.txt"), code=0)
    assert "role:Secondary" in result.out + result.err
    assert "hunter22" not in result.out + result.err + str(unread)


async def test_unread_output_counts_after_a_long_log(tmp_path: Path) -> None:
    log = timed("cron[4]: a job has begun") * 3000
    assert has_check_mark(await diagnose(tmp_path, HEALTHY, "\n", log))
    assert not has_check_mark(await diagnose(tmp_path, HEALTHY, "\n", log, "r0 role:Secondary\n"))


@pytest.mark.parametrize("status", [HEALTHY, QUORUM, QUORUM + ha_status()], ids=["pacemaker", "quorum", "ha"])
async def test_clean_status_in_a_mail_keeps_its_check_mark(tmp_path: Path, status: str) -> None:
    assert has_check_mark(await diagnose(tmp_path, MAIL.format(status)))


@pytest.mark.parametrize(
    "text",
    [
        timed("multipathd[5]: mpatha: remaining active paths: 0"),
        timed("kernel: md/raid1:md0: array is degraded"),
        "lo  UNKNOWN  127.0.0.1/8\neth1  DOWN  10.0.0.1/24\n",
        "1: lo: <LOOPBACK,UP> mtu 65536\n2: eth1: <NO-CARRIER,BROADCAST,UP> mtu 1500\n    inet 10.0.0.1/24\n",
        "Local node ID 1, transport knet\n",
    ],
    ids=["paths", "array", "brief addresses", "addresses", "no peers"],
)
async def test_unused_sign_of_a_fault_forbids_the_check_mark(tmp_path: Path, text: str) -> None:
    assert not has_check_mark(await diagnose(tmp_path, HEALTHY, "\n", text))


@pytest.mark.parametrize(
    "text",
    [
        "Subject: Re: ERROR: cannot connect to the database",
        "WARNING: External sender. Do not open attachments.",
        "Unauthorized use is not permitted. The sender cannot accept liability for errors.",
        "Error is gone after the restart.\nNo errors since Monday.",
        "Last login: Mon May  4 09:00:01 2020 from 10.0.0.9",
        "Ticket: 4711\nStatus: Open\nPriority: High",
        "ActiveState=active\nSubState=running",
        "Type=simple\nRestart=on-failure\nResult=success\nId=pacemaker.service\nActiveState=active",
        "Filesystem   Size  Used Avail Use% Mounted on\n/dev/sda1     20G  4.0G   15G  22% /",
        "         total     used     free\nMem:      3900     1200      900",
        "lo  UNKNOWN  127.0.0.1/8\neth0  UP  10.0.0.1/24\neth1  DOWN",
    ],
)
async def test_ordinary_text_keeps_the_check_mark(tmp_path: Path, text: str) -> None:
    for whole in (f"{HEALTHY}\n{text}\n", f"{text}\n\n{HEALTHY}"):
        assert has_check_mark(await diagnose(tmp_path, whole))


async def test_resource_is_not_stopped_if_the_quorate_side_runs_it(tmp_path: Path) -> None:
    majority = crm_mon("db2 db3", "db1", quorum="with", resource="Started db2")
    diagnosis = await diagnose(tmp_path, crm_mon("db1", "db2 db3"), majority)
    assert problems(diagnosis) == ["silent-drop"]
    assert "resource-stopped" not in faults(diagnosis)


def links(node: int, *lost: int) -> str:
    states = {peer: "disconnected" if peer in lost else "connected" for peer in (1, 2, 3)} | {node: "localhost"}
    rows = "".join(f"\t\tnodeid: {peer}:\t{state}\n" for peer, state in states.items())
    return f"Local node ID {node}, transport knet\nLINK ID 0 udp\n\taddr\t= 10.0.0.{node}\n\tstatus:\n{rows}"


async def test_nodes_that_miss_each_other_are_one_problem(tmp_path: Path) -> None:
    assert problems(await diagnose(tmp_path, links(1, 3), links(2, 3), links(3, 1, 2))) == ["silent-drop"]
    assert "silent-drop" not in faults(await diagnose(tmp_path, links(1, 3), links(2, 3)))


async def test_lost_lock_of_the_ha_daemon_is_not_a_stopped_daemon(tmp_path: Path) -> None:
    lost, dead = [await diagnose(tmp_path, ha_status(state)) for state in ("lost_agent_lock", "old timestamp - dead?")]
    assert lost.findings[0].remedies != dead.findings[0].remedies


async def test_unknown_message_of_a_daemon_is_shown(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, timed("pve-ha-crm[3]: the wheel has stopped turning"))
    assert len(diagnosis.limits.unread.messages) == 1


async def test_heading_is_no_error(tmp_path: Path) -> None:
    assert has_check_mark(await diagnose(tmp_path, QUORUM, "Standard error:\n"))


@pytest.mark.parametrize(
    ("text", "code", "severity"),
    [
        (ha_status("old timestamp - dead?"), "ha-daemon-silent", Severity.ERROR),
        (ha_status("old timestamp - dead?", guest_on="db1"), "ha-daemon-silent", Severity.WARNING),
        (ha_status(guest="error"), "ha-guest-down", Severity.ERROR),
        ("Id=pve-ha-crm.service\nActiveState=inactive\nUnitFileState=disabled\n", "unit-down", Severity.WARNING),
        ("Id=sbd.service\nActiveState=activating\nSubState=auto-restart\n", "unit-down", Severity.WARNING),
        (
            "Id=pve-ha-lrm.service\nActiveState=inactive\n" + ha_status("old timestamp - dead?"),
            "ha-daemon-silent",
            Severity.ERROR,
        ),
    ],
)
async def test_fault_beside_a_quorum_is_one_finding(tmp_path: Path, text: str, code: str, severity: Severity) -> None:
    diagnosis = await diagnose(tmp_path, QUORUM, text)
    assert [(finding.code, finding.severity) for finding in diagnosis.findings] == [(code, severity)]


@pytest.mark.parametrize("text", [ha_status(guest="freeze"), "ActiveState=failed\n"])
async def test_unclear_state_is_unread(tmp_path: Path, text: str) -> None:
    assert (await diagnose(tmp_path, QUORUM, text)).limits.unread.suspicious_count == 1


@pytest.mark.parametrize(("name", "count"), [("corosync", 2), ("corosync-qdevice", 1), ("pve-cluster", 1)])
async def test_exit_code_stays_with_its_unit(tmp_path: Path, name: str, count: int) -> None:
    ended = (
        f"  Main PID: 9 (code=exited, status=8)\n  Process: 9 ExecStart=/usr/sbin/{name} -f (code=exited, status=8)\n"
    )
    logged = timed(f"systemd[1]: {name}.service: Main process exited, code=exited, status=8/n/a")
    diagnosis = await diagnose(tmp_path, unit(name), ended, logged)
    assert [finding.code for finding in diagnosis.findings].count("unit-down") == count


async def test_label_gives_the_host_of_an_output(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, "On db2:\n\n", unit("sbd"), "\nOn reboot:\n\n", unit("dlm"))
    assert [finding.node for finding in diagnosis.findings] in (["db2", None], [None, "db2"])


def without_header(status: str) -> str:
    lines = status.splitlines(keepends=True)
    return "".join(line for line in lines if "[" in line or "(ocf:" in line)


SITUATIONS = {
    "split": (
        [
            crm_mon(one, other, quorum="with", resource=f"Started {one}")
            for one, other in (("db1", "db2"), ("db2", "db1"))
        ],
        {"split-brain", "resource-twice"},
    ),
    "stopped": ([crm_mon("db1 db2", quorum="with")] * 2, {"resource-stopped"}),
    "minority": ([crm_mon("db1", "db2 db3"), quorumtool(1, (1,), expected=3)], {"majority-lost"}),
    "failed unit": ([HEALTHY, HEALTHY, unit("sbd")], {"unit-down"}),
    "dead HA daemon": ([ha_status("old timestamp - dead?"), QUORUM], {"ha-daemon-silent"}),
    "healthy": ([HEALTHY, HEALTHY, quorumtool(1, (1, 2), expected=2, flags="2Node")], set()),
}


@pytest.mark.parametrize("name", SITUATIONS)
async def test_joined_outputs_give_the_same_cause_in_any_order(tmp_path: Path, name: str) -> None:
    outputs, causes = SITUATIONS[name]
    for seed in range(40):
        chance = random.Random(seed)
        texts = []
        for number, text in enumerate(outputs, 1):
            label = chance.choice(("", "\n", f"root@db{number}:~# status\n", f"On db{number}:\n", "-----\n"))
            keeps_quorum = "WITHOUT" in text or "Cluster Summary" not in text
            texts.append(label + (text if keeps_quorum or chance.random() < 0.5 else without_header(text)))
        chance.shuffle(texts)
        diagnosis = await diagnose(tmp_path, *texts)
        if causes:
            assert problems(diagnosis)[0] in causes, "".join(texts)
        else:
            assert diagnosis.findings == (), "".join(texts)


def faults(diagnosis: FileDiagnosis) -> set[str]:
    return {finding.code for finding in diagnosis.findings if finding.severity is not Severity.INFO}


@pytest.mark.parametrize("seed", range(4))
async def test_joined_recordings_keep_their_faults(tmp_path: Path, seed: int) -> None:
    chance = random.Random(seed)
    fixtures = Path(__file__).parents[2] / "fixtures"
    statuses = [path for path in fixtures.glob("pacemaker/*.xml") if "<summary" in path.read_text()]
    groups = (statuses, fixtures.glob("ring/[23]*quorumtool*"), fixtures.glob("ring/*cfgtool*"))
    recordings = [[path.read_text() for path in sorted(group)] for group in groups]
    for _ in range(25):
        outputs = list(map(chance.choice, recordings))
        alone = set()
        for text in outputs:
            alone |= faults(await diagnose(tmp_path, text))
        chance.shuffle(outputs)
        labels = chance.choices(("", "\n", "[root@node1 ~]# status\n", "And this:\n", "=====\n"), k=len(outputs))
        joined = await diagnose(tmp_path, *(label + text for label, text in zip(labels, outputs, strict=True)))
        assert faults(joined) == alone
        assert not (alone and has_check_mark(joined))


@pytest.mark.parametrize(("online", "severity"), [("db1 db2", Severity.WARNING), ("db1 db2 db3", Severity.INFO)])
async def test_probe_without_its_software_is_reported(tmp_path: Path, online: str, severity: Severity) -> None:
    failure = "Failed Resource Actions:\n  * ip_monitor_0 on db2 'not installed' (5): call=4, status='Not installed'\n"
    diagnosis = await diagnose(tmp_path, crm_mon(online, quorum="with", resource="Started db1"), failure)
    assert [(finding.place, finding.severity) for finding in diagnosis.findings] == [("ip", severity)]


async def test_known_effect_is_reported_if_it_is_all_there_is(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, timed("pmxcfs[7]: [dcdb] crit: cpg_dispatch failed: 2"))
    assert faults(diagnosis) == {"pve-corosync-gone"}
