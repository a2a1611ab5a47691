"""`doctor --from` compares the logs and corosync.conf of an archive with the status in it."""

from pathlib import Path

import pytest

from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.from_files import diagnose_files
from tests.support.archives import archive

WAITING = "[VOTEQ ] Waiting for all cluster members. Current votes: 1 expected_votes: 2"
QUORATE = "[QUORUM] This node is within the primary component and will provide service."
LOST = "[TOTEM ] Failed to receive the leave message. failed: 2"
DOWN = "[KNET  ] link: host: 2 link: 1 is down"
NO_KEY = "[MAIN  ] Could not open /etc/corosync/authkey: No such file or directory"
LINKS = "Local node ID 1, transport knet\nLINK ID 1 udp\n\taddr\t= 10.0.1.1\n\tstatus:\n\t\tnodeid:   2:\t{}\n"


def conf(*names: str) -> str:
    nodes = "".join(
        f"node {{\n{f'name: {name}' if name else ''}\nnodeid: {n}\nring0_addr: 10.0.0.{n}\nring1_addr: 10.0.1.{n}\n}}\n"
        for n, name in enumerate(names, 1)
    )
    return f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}\n"


def status(online: str, others: str = "", quorum: str = "with") -> str:
    return (
        f"Stack: corosync\nCurrent DC: db1 (version 2.1) - partition {quorum} quorum\nOnline: [ {online} ]\n{others}\n"
    )


def journal(*messages: str) -> str:
    return "".join(f"2025-01-02T03:04:0{n}+00:00 db1 corosync[7]:   {text}\n" for n, text in enumerate(messages))


async def diagnose(folder: Path, files: dict[str, str]) -> list[Finding]:
    files = {"db1/journal.log": journal(QUORATE), "corosync.conf": conf("db1", "db2"), **files}
    path = folder / "report.tar.xz"
    path.write_bytes(archive({f"report/{name}": text for name, text in files.items()}))
    return list((await diagnose_files([str(path)])).findings)


@pytest.mark.parametrize(
    ("messages", "files", "code", "has_ended"),
    [
        ([WAITING], {}, "waiting-for-all", False),
        ([WAITING, QUORATE], {}, "waiting-for-all", True),
        ([WAITING], {"crm_mon.txt": status("db1 db2")}, "waiting-for-all", True),
        ([WAITING], {"db1/crm_mon.txt": status("db1", "OFFLINE: [ db2 ]", "WITHOUT")}, "waiting-for-all", False),
        ([WAITING], {"crm_mon.txt": status("db2", "OFFLINE: [ db1 ]")}, "waiting-for-all", False),
        ([LOST], {"crm_mon.txt": status("db1 db2")}, "leave-unheard", True),
        ([LOST], {"crm_mon.txt": status("db1", "OFFLINE: [ db2 ]")}, "leave-unheard", False),
        ([DOWN], {"crm_mon.txt": status("db1 db2")}, "link-down", False),
        ([NO_KEY], {}, "key-unreadable", False),
        ([NO_KEY], {"crm_mon.txt": status("db1 db2")}, "key-unreadable", True),
    ],
)
async def test_logged_problem_is_only_a_note_once_it_has_ended(
    tmp_path: Path, messages, files, code, has_ended
) -> None:
    findings = await diagnose(tmp_path, {"db1/journal.log": journal(*messages), **files})
    codes = {finding.code for finding in findings}
    assert (code not in codes, "problems-ended" in codes) == (has_ended, has_ended)


@pytest.mark.parametrize(("state", "has_ended"), [("connected", True), ("disconnected", False)])
async def test_link_state_in_an_sos_report_decides_whether_the_link_is_down(tmp_path: Path, state, has_ended) -> None:
    files = {"var/log/syslog": journal(DOWN), "sos_commands/corosync/corosync-cfgtool_-s": LINKS.format(state)}
    assert ("link-down" not in {finding.code for finding in await diagnose(tmp_path, files)}) is has_ended


async def test_boot_ends_a_problem_although_its_line_does_not_mention_corosync(tmp_path: Path) -> None:
    log = journal(DOWN) + "2025-01-02T04:00:00+00:00 db1 kernel: Linux version 6.1.0\n"
    assert "link-down" not in {finding.code for finding in await diagnose(tmp_path, {"db1/journal.log": log})}


@pytest.mark.parametrize(
    ("names", "online", "others", "is_surplus"),
    [
        (("db1", "db2"), "db1 db2", "OFFLINE: [ old ]", True),
        (("db1", "db2"), "db1", "OFFLINE: [ db2 old ]", True),
        (("db1", "db2"), "db1 db2", "Node old (7): UNCLEAN (offline)", True),
        (("db1", "OLD.example.org"), "db1", "OFFLINE: [ old ]", False),
        (("db1", "db2"), "db1 db2", "RemoteOFFLINE: [ old ]", False),
        (("", ""), "db1 db2", "OFFLINE: [ old ]", True),
        (("", "", ""), "db1 db2", "OFFLINE: [ old ]", False),
        (("db1-ring", "old-ring"), "db1", "OFFLINE: [ old ]", False),
    ],
)
async def test_node_that_only_pacemaker_lists_is_reported(tmp_path: Path, names, online, others, is_surplus) -> None:
    findings = await diagnose(tmp_path, {"corosync.conf": conf(*names), "db1/crm_mon.txt": status(online, others)})
    commands = [item.remedies[0].commands for item in findings if item.code == "pacemaker-remembers"]
    assert commands == ([("crm_node -R old --force",)] if is_surplus else [])
