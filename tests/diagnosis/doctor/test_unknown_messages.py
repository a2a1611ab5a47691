"""An unknown message, or a result without a reason, leads to a check."""

from pathlib import Path

import pytest

from corotui.logs.messages.clues import MessageReading, load_clues, understand
from corotui.logs.messages.components import load_components
from corotui.logs.pasted.retyping import completed
from corotui.manual import page_names
from corotui.stack.pacemaker.agent_results import usual_cause
from tests.support.saved_input import crm_mon, diagnose, problems, timed, untimed

STATUS = crm_mon("db1 db2", quorum="with")


@pytest.mark.parametrize(
    ("program", "text", "component", "clue", "thing"),
    [
        ("pmxcfs", "[status] crit: no room for the graph: No space left on device", "pmxcfs", "full", ""),
        (
            "sbd",
            "error: open of /dev/mapper/vote: No such file or directory",
            "sbd",
            "missing-path",
            "/dev/mapper/vote",
        ),
        ("corosync", "[KNET  ] udp: send to 192.0.2.7: No route to host", "knet", "no-route", "192.0.2.7"),
        ("corosync", "[VOTEQ ] the value of wait_for_all is odd", "votequorum", "option", "wait_for_all"),
        ("corosync-qnetd", "Peer certificate has no issuer", "qnetd", "tls", ""),
        ("pacemaker-fenced", "error: pcmk_delay_base is too long", "fencer", "option", "pcmk_delay_base"),
        ("pacemaker-attrd", "error: the wheel has stopped", "pacemaker", None, ""),
        ("shop", "cannot read /etc/shop/key: Permission denied", None, "denied-path", "/etc/shop/key"),
        ("watchdog-mux", "watchdog open: Device or resource busy", "proxmox-ha", "watchdog", ""),
        ("", "sh: sbd: command not found", "sbd", "command-missing", ""),
        ("", "the wheel has stopped at /usr/share/perl5/PVE/Wheel.pm line 3", "proxmox-tools", None, "pveversion"),
        ("shop", "the constraint on the table is invalid", None, None, ""),
    ],
)
def test_parts_of_a_message_give_the_component_and_the_check(
    program: str, text: str, component: str | None, clue: str | None, thing: str
) -> None:
    reading = understand(program, text, "db1")
    assert (reading.component and reading.component.key, reading.clue and reading.clue.key) == (component, clue)
    assert thing in reading.check


def test_every_entry_can_be_shown() -> None:
    components = load_components()
    values = dict.fromkeys(("node", "unit", "path", "address", "option", "place"), "x")
    for component in components:
        assert component.page in page_names()
        assert MessageReading(component, None, values).remedy().is_general
    for clue in load_clues():
        assert set(clue.components) <= {component.key for component in components}
        given = {"node", "unit", "address", clue.needs, "place" if clue.needs == "option" else ""}
        reading = MessageReading(components[0], clue, dict.fromkeys(given, "x"))
        assert "{" not in reading.meaning + reading.remedy().title + reading.remedy().manual


def test_text_of_a_message_does_not_reach_a_command() -> None:
    reading = understand("sbd", "cannot open /dev/a;reboot $(id) {node}: Permission denied")
    assert (reading.values["path"], "reboot" in reading.check) == ("/dev/a", False)


async def test_message_without_a_tag_keeps_its_program_and_the_lines_before_it(tmp_path: Path) -> None:
    text = untimed("We see this at each boot:", "fuse: the folder has files", "[main] crit: fuse_mount error: Bad file")
    (finding,) = (await diagnose(tmp_path, text)).findings
    assert [item.text for item in finding.evidence] == ["fuse: the folder has files"]
    assert "findmnt /etc/pve" in finding.remedies[0].manual


async def test_line_before_gives_the_reason(tmp_path: Path) -> None:
    lines = ("sbd[4]: notice: write: Read-only file system", "sbd[4]: error: The record cannot be kept")
    (finding, *_) = (await diagnose(tmp_path, timed(*lines))).findings
    assert "findmnt -O ro" in finding.remedies[0].manual


async def test_error_of_a_needed_daemon_comes_before_its_effect(tmp_path: Path) -> None:
    cause = "pmxcfs[5]: [database] crit: the page of the table cannot be kept"
    effect = "pve-ha-crm[6]: unable to write '/etc/pve/ha/manager_status' - Input/output error"
    assert (await diagnose(tmp_path, timed(cause, effect))).findings[0].what.startswith("pmxcfs")
    assert (await diagnose(tmp_path, timed(effect, cause))).findings[0].what.startswith("pve-ha-crm")


async def test_long_error_keeps_its_end_and_leads_to_the_cleanup(tmp_path: Path) -> None:
    status = STATUS.replace("ip\t(ocf:heartbeat:IPaddr2)", "bmc\t(stonith:fence_redfish)")
    failure = "Failed Resource Actions:\n  * bmc_start_0 on db1 'error' (1): call=9, status='complete', exitreason=''\n"
    error = f"\nwarning: fence_redfish[7] stderr: [ ERROR: Failed: {'request to the host ' * 15}(bad handshake) ]\n"
    step = (await diagnose(tmp_path, status, failure, error)).guidance.finding
    assert ("handshake" in step.what, step.has_specific_fix, "--cleanup" in step.remedies[0].manual) == (True,) * 3


async def test_known_warning_after_an_unknown_error_keeps_its_explanation(tmp_path: Path) -> None:
    unknown = "corosync[9]:   [TOTEM ] Unable to turn the wheel: Bad address"
    known = "corosync[9]:   [MAIN  ] Corosync main process was not scheduled for 9000 ms (threshold is 800 ms)."
    findings = (await diagnose(tmp_path, timed(unknown, known))).findings
    assert [bool(finding.remedies) for finding in findings if finding.code == "not-scheduled"] == [True]


async def test_node_that_is_offline_comes_before_a_pause_that_is_over(tmp_path: Path) -> None:
    pause = "corosync[9]:   [MAIN  ] Corosync main process was not scheduled for 9000 ms (threshold is 800 ms)."
    joined = "corosync[9]:   [TOTEM ] A new membership (1.10) was formed. Members joined: 2"
    status = crm_mon("db1 db2", "db3", quorum="with", resource="Started db1")
    assert problems(await diagnose(tmp_path, timed(pause, joined), "\n", status))[0] == "node-offline"


async def test_unmanaged_resource_keeps_the_reason_of_its_failure(tmp_path: Path) -> None:
    status = crm_mon("db1 db2", quorum="with", resource="FAILED db1 (unmanaged)")
    failure = (
        "Failed Resource Actions:\n  * ip 5s-interval monitor on db1 returned 'error' (The label is gone) at noon\n"
    )
    (finding,) = (await diagnose(tmp_path, status, failure)).findings
    assert ('("The label is gone")' in finding.what, "unmanaged" in finding.what) == (True, False)


@pytest.mark.parametrize(
    ("agent", "result", "check"),
    [
        ("ocf:pacemaker:controld", "'not configured' (6)", "stonith-enabled"),
        ("ocf:heartbeat:Filesystem", "'not installed' (5)", "lsblk"),
        ("ocf::heartbeat:IPaddr2", "'unknown error' (1)", "ip route"),
        ("ocf:local:shop", "'not installed' (5)", "journalctl"),
    ],
)
async def test_result_without_a_reason_has_its_usual_check(tmp_path: Path, agent: str, result: str, check: str) -> None:
    failure = f"Failed Resource Actions:\n  * ip_start_0 on db1 {result}: call=9, status='complete', exitreason=''\n"
    (finding,) = (await diagnose(tmp_path, STATUS.replace("ocf:heartbeat:IPaddr2", agent), failure)).findings
    assert check in finding.remedies[0].manual


def test_usual_cause_depends_on_the_fencing() -> None:
    causes = [usual_cause("ocf:pacemaker:controld", "start", "not configured", fences=on) for on in (False, None, True)]
    assert [cause.needs_fencing for cause in causes] == [True, True, False]


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("[MAIN  ] Corosync process not scheduled for 9000 ms (threshold is 800 ms)", "not-scheduled"),
        ("[MAIN  ] Totem is unable to form a cluster because of an operating system fault", "no-ring"),
        ("[TOTEM ] Received message has invalid digest", "invalid-digest"),
    ],
)
async def test_shortened_message_is_recognized(tmp_path: Path, text: str, code: str) -> None:
    assert problems(await diagnose(tmp_path, untimed(text))) == [code]


@pytest.mark.parametrize(
    "line",
    [
        "corosync[9]:   [TOTEM ] Token has been received in 2000 ms",
        "corosync[9]:   [TOTEM ] Received message has invalid length... ignoring.",
        "corosync-qnetd[9]: Maximum clients reached. Not accepting connection",
        "pacemaker-controld[9]: warning: Could not connect to scheduler",
    ],
)
def test_message_with_another_meaning_is_not_completed(line: str) -> None:
    assert completed(line) is None


async def test_dots_of_a_message_are_no_cut(tmp_path: Path) -> None:
    diagnosis = await diagnose(
        tmp_path, timed("corosync[9]: [TOTEM ] Received message has invalid digest... ignoring.")
    )
    assert problems(diagnosis) == ["invalid-digest"]
    assert not any("--no-pager" in sentence for sentence in diagnosis.limits.sentences)


async def test_standard_error_of_a_daemon_has_its_levels(tmp_path: Path) -> None:
    lines = ("debug   Timer remains stopped.", "error   ffsplit: Received empty list for client a")
    diagnosis = await diagnose(tmp_path, untimed(*(f"May 04 10:00:00 {line}" for line in lines)))
    assert ["qnetd" in finding.why for finding in diagnosis.findings] == [True]
    assert diagnosis.limits.unread.count == 0


async def test_sentences_about_an_error_are_not_errors(tmp_path: Path) -> None:
    cited = 'We see "Retransmit List: 18" all day, and this is the error'
    text = untimed(cited, "and this is the error", "corosync[9]: [TOTEM ] Retransmit List: 18")
    (finding,) = (await diagnose(tmp_path, text)).findings
    assert (finding.code, "2 times" in finding.why) == ("retransmit", False)
