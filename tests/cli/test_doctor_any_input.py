"""`corotui doctor --from` with logs, status output and tickets, and the agreement of `why` and `explain` with it."""

import gzip
import io
import os
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from corotui.diagnosis.doctor.from_files import diagnose_files
from tests.support.archives import archive
from tests.support.command_line import CommandLine

START = 1_780_000_000
FAILED = "pacemaker-controld[7]: notice: Result of start operation for shop on db1: error"
OUTPUT = "pacemaker-execd[6]: notice: shop_start_0[9] error output [ {} ]"
NOISE = (
    "backup[3]: FATAL: cannot open /srv/tape: No such file or directory",
    "systemd[1]: man-db.service: Failed with result 'exit-code'.",
    "sshd[4]: error: kex_exchange_identification: Connection closed",
    "pacemaker-schedulerd[5]: warning: Support for an old option is deprecated",
    "systemd[1]: Finished sysstat-collect.service - system activity accounting tool.",
)
LOGS = {
    "agent": ["app(shop)[9]: ERROR: shop failed to start", "app(shop)[9]: ERROR: the ZEBRA volume is sealed", FAILED],
    "agent without a result": ["app(shop)[9]: ERROR: the ZEBRA volume is sealed"],
    "agent at the level INFO": ["app(shop)[9]: INFO: could not unseal the ZEBRA volume", FAILED],
    "error output": ["app(shop)[9]: ERROR: Cannot attach volume", OUTPUT.format("ZEBRA does not exist"), FAILED],
    "reason after a banner": ["shopd[9]: *** FATAL SETUP ERROR ***", "shopd[9]: ZEBRA: Permission denied", FAILED],
    "relayed output after noise": [
        OUTPUT.format("ls: cannot access /etc/shop.d: No such file or directory"),
        "app(shop)[9]: ERROR: 2026/01/02 03:04:05 [emerg] 9#9: host ZEBRA not found shopd: syntax test failed",
        FAILED,
    ],
    "traceback": [*map(OUTPUT.format, ("Traceback:", "raise exception", "KeyError: ZEBRA")), FAILED],
    "fence agent": ["pacemaker-fenced[5]: warning: fence_pdu[9] stderr: [ ERROR: outlet ZEBRA is locked ]", FAILED],
    "program of the resource": ["shopd[9]: cannot parse the ZEBRA section", FAILED],
    "new error of another program": ["webd[9]: cannot bind ZEBRA: Address already in use", FAILED],
    "daemon before its clients": [
        "pvestatd[3]: update error: Connection refused",
        "pmxcfs[9]: [main] crit: the ZEBRA table is damaged",
        "systemd[1]: pve-cluster.service: Failed with result 'exit-code'.",
    ],
    "warning before a failed unit": [
        "sbd[9]: warning: still waiting for the ZEBRA disk",
        "systemd[1]: sbd.service: Failed with result 'timeout'.",
    ],
}
STATUS = """Cluster Summary:
  * Current DC: db1 (version 2.1.7) - partition with quorum
Node List:
  * Online: [ db1 db2 ]
Full List of Resources:
  * shop\t(ocf:local:app):\t Stopped
Failed Resource Actions:
  * shop_start_0 on db1 'error' (1): call=4, status='complete', exitreason='no volume', last-rc-change='x'
"""
NODE = "node {{\nring0_addr: 192.0.2.{}\nnodeid: 1\n}}\n"
CONF = f"totem {{\nversion: 2\ncluster_name: c\n}}\nnodelist {{\n{NODE.format(1)}{NODE.format(2)}}}\n"


def log(messages: list[str], noise: int = 0) -> str:
    around = [NOISE[number % len(NOISE)] for number in range(noise)]
    lines = []
    for number, text in enumerate((*around, *messages, *around)):
        lines.append(f"{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(START + 2 * number))} db1 {text}\n")
    return "".join(lines)


def saved(folder: Path, text: str, name: str = "ticket.txt") -> Path:
    (folder / name).write_text(text)
    return folder / name


def codes(document: dict) -> list[str]:
    return [finding["code"] for finding in document["findings"]]


@pytest.mark.parametrize("noise", [0, 600])
@pytest.mark.parametrize("name", LOGS)
@pytest.mark.slow
def test_all_commands_put_the_reason_first(run: CommandLine, tmp_path: Path, name: str, noise: int) -> None:
    path = saved(tmp_path, log(LOGS[name], noise))
    first = run.json("doctor", "--from", path)["findings"][0]
    assert "ZEBRA" in first["what"]
    assert first["remedies"]
    assert run.json("explain", path)["findings"][0] == first
    answer = run("why", "--from", path).out
    assert "ZEBRA" in answer
    assert "tape" not in answer


def test_reason_is_found_beyond_the_fully_searched_part(run: CommandLine, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr("corotui.logs.errors.error_lines._FULLY_SEARCHED", 0)
    path = saved(tmp_path, log(LOGS["new error of another program"], 25_000))
    assert "ZEBRA" in run.json("doctor", "--from", path)["findings"][0]["what"]


def test_why_finds_the_error_in_a_pipe(run: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=io.BytesIO(log(LOGS["program of the resource"]).encode())))
    assert "ZEBRA" in run("why", "--from", "-").out


def test_log_with_only_unrelated_errors_has_no_warning_and_proves_no_health(run: CommandLine, tmp_path: Path) -> None:
    document = run.json("doctor", "--from", saved(tmp_path, log([], 600)))
    assert {finding["severity"] for finding in document["findings"]} <= {"info"}
    assert not document["healthy"]
    assert "cibadmin --query" in document["limits"][-1]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_each_part_of_a_quoted_ticket_is_checked(run: CommandLine, tmp_path: Path, encoding: str) -> None:
    ticket = f"Hello, my start failed and I cannot see why.\n{STATUS}\n{CONF}{log(LOGS['agent'])}"
    path = tmp_path / "mail"
    path.write_text("".join(f"> {line}\r\n" for line in ticket.splitlines()), encoding)
    found = codes(run.json("doctor", "--from", path, code=1))
    assert found[0] == "logged-error"
    assert {"conf-nodeid-twice", "resource-failed", "incident"} <= set(found)
    assert "Hello" not in run.out


@pytest.mark.parametrize(
    "data",
    [STATUS.encode(), gzip.compress(STATUS.encode()), archive({"a/pcs.txt": STATUS})],
    ids=["text", "gzip", "tar"],
)
async def test_pipe_is_read(data: bytes) -> None:
    reader, writer = os.pipe()
    os.write(writer, data)
    os.close(writer)
    diagnosis = await diagnose_files([f"/dev/fd/{reader}"])
    os.close(reader)
    assert diagnosis.findings[0].code == "resource-failed"


def test_skipped_files_and_parts_are_named(run: CommandLine, tmp_path: Path) -> None:
    saved(tmp_path, STATUS + "totem {\ntoken: 5000\n}\n", "crm_mon.txt")
    saved(tmp_path, "milk\n", "shopping.txt")
    document = run.json("doctor", "--from", tmp_path, code=1)
    assert codes(document) == ["resource-failed"]
    assert [name in " ".join(document["limits"]) for name in ("shopping.txt", "corosync.conf")] == [True, True]


@pytest.mark.parametrize("text", ["milk\n", "primitive shop IPaddr2 \\\n op monitor timeout=20\n", "{}", "<a/>"])
def test_unusable_input_gets_the_commands_that_collect_data(run: CommandLine, tmp_path: Path, text: str) -> None:
    assert "cibadmin --query" in run("doctor", "--from", saved(tmp_path, text), code=2).err


def test_problem_that_has_ended_is_a_note(run: CommandLine, tmp_path: Path) -> None:
    lines = ["sbd[3]: warning: Servant pcmk is outdated (age: 4)", "sbd[3]: notice: Servant pcmk is healthy (age: 0)"]
    assert codes(run.json("doctor", "--from", saved(tmp_path, log(lines)))) == ["problems-ended"]


def test_repeated_membership_is_not_routine(run: CommandLine, tmp_path: Path) -> None:
    lines = ["corosync[3]: [TOTEM ] A new membership (1.4) was formed. Members", "corosync[3]: [QUORUM] Members[1]: 1"]
    assert "membership-repeats" not in codes(run.json("doctor", "--from", saved(tmp_path, log(lines))))
    assert "membership-repeats" in codes(run.json("doctor", "--from", saved(tmp_path, log(lines * 5))))


@pytest.mark.parametrize("words", [["doctor", "--from"], ["why", "--from"], ["explain"]])
def test_quoted_errors_have_no_password(run: CommandLine, tmp_path: Path, words: list[str]) -> None:
    lines = [f"{tag}[9]: ERROR: {tag} rejects password=hunter22" for tag in ("app(shop)", "shopd")]
    assert "hunter22" not in run(*words, saved(tmp_path, log([*lines, FAILED])), "--json").out


def test_clean_stop_of_the_cluster_gives_no_error(run: CommandLine, tmp_path: Path) -> None:
    lines = [
        "corosync[3]: [CFG   ] Node 2 was shut down by sysadmin",
        "corosync[3]: [TOTEM ] A new membership (1.4) was formed. Members left: 2",
        "corosync[3]: [QUORUM] This node is within the non-primary component and will NOT provide any services.",
        "corosync[3]: [QUORUM] Members[1]: 1",
        "pacemaker-controld[7]: warning: Quorum lost",
        "pacemaker-controld[7]: error: 2 resources were active at shutdown",
        "corosync[3]: [MAIN  ] Corosync Cluster Engine exiting normally",
    ]
    path = saved(tmp_path, log(lines, 600))
    entries = (*run.json("doctor", "--from", path)["findings"], *run.json("explain", path)["explanations"])
    assert "error" not in {entry["severity"] for entry in entries}


def test_whole_logs_give_the_unplanned_incidents_of_why(run: CommandLine) -> None:
    folder = Path(__file__).parents[1] / "fixtures/incidents/pacemaker"
    incidents = run.json("why", "--from", folder)["incidents"]
    found = codes(run.json("doctor", "--from", folder))
    assert found[0] == "incident"
    assert 1 < found.count("incident") <= sum(not incident["planned"] for incident in incidents) < len(incidents)


async def test_exit_code_of_corosync_is_the_answer_if_no_line_gives_a_reason(tmp_path: Path) -> None:
    text = log(["systemd[1]: corosync.service: Main process exited, code=exited, status=18/n/a"])
    assert "unit-down" in [finding.code for finding in (await diagnose_files([str(saved(tmp_path, text))])).findings]


@pytest.mark.parametrize("release", ["bookworm", "trixie"])
@pytest.mark.slow
async def test_journals_of_a_restart_a_reboot_and_a_full_stop_give_no_warning(release: str) -> None:
    path = Path(__file__).parents[1] / "fixtures" / "healthy_journals" / f"{release}.tar.xz"
    assert {finding.severity for finding in (await diagnose_files([str(path)])).findings} <= {"info"}
