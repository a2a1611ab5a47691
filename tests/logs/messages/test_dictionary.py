"""Completeness of the message dictionary, and matching of log lines to entries."""

import re
import tomllib
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.logs.errors.summary import explain_log_line, summarize_log
from corotui.logs.kinds import LogKind
from corotui.logs.messages import start_reasons
from corotui.logs.messages.dictionary import Template, load_messages
from corotui.logs.messages.explain import explain, explain_line, explain_with_codes, last_line, message_for
from corotui.logs.recognize import message_event
from tests.support.recorded_evidence import recorded_nodes

# From exec/util.h of 3.1.10. 1 is a usage error, and 14 exists only in 1.4.
EXIT_CODES = {0, 1, 4, 7, 8, 9, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 99}
FINDINGS = {value for name, value in vars(start_reasons).items() if name.isupper() and isinstance(value, str)}

FIXTURES = Path(__file__).parents[2] / "fixtures" / "messages"
THREADS = tomllib.loads((FIXTURES / "threads.toml").read_text("utf-8"))


@pytest.mark.parametrize("thread", THREADS)
def test_explanation_of_log_line_from_a_bug_report_matches_the_actual_cause(thread: str) -> None:
    explained = " ".join(text for entry in explain(THREADS[thread]["line"]) for text in entry.message.describe())
    assert THREADS[thread]["says"] in explained


def test_entries_have_unique_keys_and_valid_fields() -> None:
    messages = load_messages()
    assert len({message.key for message in messages}) == len(messages) > 150
    for message in messages:
        assert message.means.endswith("."), message.key
        assert bool(message.templates) or " " in message.key, message.key
        assert set(message.findings) <= FINDINGS, message.key
        assert message.severity in ("error", "warning", "info"), message.key
        assert set(message.prevents) <= {"start", "reload", "ring"}, message.key
        assert message.role in ("", "end", "consequence"), message.key


def test_every_template_matches_its_own_entry() -> None:
    for message in load_messages():
        for template in message.templates:
            line = "Nov 22 06:38:09 node1 corosync[12]:   [MAIN  ] " + re.sub(r"\{\w+\}", "7", template.text)
            found = explain_line(line)
            assert found is not None
            assert found.message.key == message.key, template.text


def test_address_change_on_reload_is_not_explained_as_out_of_range() -> None:
    change = "new config has different address for link 0 (addr changed from 10.0.0.1 to 10.0.0.9)"
    (found,) = explain(f"{change}. Internal value was NOT changed.")
    assert found.message.key == "link-not-changed"


def test_healthy_startup_logs_only_routine_messages() -> None:
    for node in recorded_nodes().values():
        summary = summarize_log(node.doctor["journal"][1].split("\n"))
        assert summary.line_count > 10
        assert summary.unknown_count == 0
        assert {entry.explanation.message.key for entry in summary.problems} <= {"link-down"}, "a node was restarted"


@pytest.mark.parametrize("recorded", sorted((FIXTURES.parent / "qdevice").glob("*.json")), ids=lambda path: path.stem)
def test_all_recorded_qdevice_lines_are_known(recorded: Path) -> None:
    logged = re.findall(r"corosync-qdevice\[\d+\]: ([^\"\\]+)", recorded.read_text(encoding="utf-8"))
    assert [line for line in logged if explain_line(line) is None] == []


def test_all_recorded_lines_of_next_release_are_known() -> None:
    texts = [path.read_text() for path in (FIXTURES.parent / "next").glob("*.txt")]
    logged = [line for text in texts for line in text.split("\n") if re.search(r"corosync\[\d+\]: |^  \[", line)]
    assert len(logged) > 100
    assert [line for line in logged if explain_line(line) is None] == []


def test_all_corosync_exit_codes_are_explained() -> None:
    keys = {message.key for message in load_messages()}
    assert {f"exit {code}" for code in EXIT_CODES} <= keys


# Lines as logged by real daemons.
LINES = {
    "[TOTEM ] Token has not been received in 2737 ms": "token-late",
    "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms for consensus.": (
        "processor-failed"
    ),
    "[TOTEM ] A new membership (1.11) was formed. Members left: 3": "membership",
    "[KNET  ] link: host: 3 link: 0 is down": "link-down",
    "[KNET  ] rx: Unable to decrypt packet from 10.99.0.3:5405 (size 80)!": "packet-undecrypted",
    "[KNET  ] nsscrypto: Digest does not match. Check crypto key and configuration.": "digest-differs",
    "[KNET  ] udp: Unable to bind listener socket: Address already in use": "port-taken",
    "[MAIN  ] Corosync main process was not scheduled (@1795329594072) for 8351.8857 ms (threshold is 2920.0000 ms). "
    "Consider token timeout increase.": "not-scheduled",
    "[MAIN  ] Corosync main process was not scheduled for 8351.8857 ms (threshold is 800.0000 ms).": "not-scheduled",
    "[TOTEM ] Marking ringid 0 interface 10.0.0.1 FAULTY": "ring-faulty",
    "[QB    ] couldn't allocate file /dev/shm/qb-1: No space left on device (28)": "shm-full",
    "[VOTEQ ] Waiting for all cluster members. Current votes: 1 expected_votes: 2": "waiting-for-all",
    "parser error: /etc/corosync/corosync.conf:36: Missing closing brace": "parser-error",
    "parse error in config: Can't open logfile '/var/log/x.log' for reason: No such file": "log-unopened",
    "parse error in config: No interfaces defined": "no-interfaces",
    "parser error: /etc/corosync/corosync.conf:6: Invalid cipher type. Should be none, aes256": "value-untyped",
    "corosync.service: Start request repeated too quickly.": "repeated-too-quickly",
    " Main PID: 3006 (code=exited, status=18)": "process-exited",
    "[SERV  ] Service engine 'corosync_quorum' failed to load for reason 'configuration error: nodelist or "
    "quorum.expected_votes must be configured!'": "votes-unknown",
    "corosync: votequorum.c:1981: Assertion `sender_node != NULL' failed.": "assertion",
    "[KNET  ] nsscrypto: PK11_CipherOp failed (encrypt) crypt_type=4229 (err -8189): security": "crypto-library",
    "qb_sys_mmap_file_open: couldn't open file /dev/shm/qb-cib_rw-control-3309-9: Permission denied (13)": "shm-failed",
    "Failed to initialize the cmap API. Error CS_ERR_LIBRARY": "corosync-absent",
    "Could not initialize corosync configuration API error 2": "error 2",
}


@pytest.mark.parametrize(("line", "key"), LINES.items(), ids=LINES.values())
def test_real_log_line_matches_expected_entry(line: str, key: str) -> None:
    found = explain_line(line)
    assert found is not None
    assert found.message.key == key


def test_start_failure_reason_includes_the_full_parser_error_message() -> None:
    text = "parser error: /etc/corosync/corosync.conf:6: Invalid cipher type."
    assert start_reasons.match_reason(f"[MAIN  ] {text}") == (start_reasons.CONF, text, "")


def test_explanation_of_a_log_line_is_followed_by_that_of_its_exit_code() -> None:
    found = explain_with_codes("corosync.service: Main process exited, code=exited, status=8/n/a")
    assert [entry.message.key for entry in found] == ["process-exited", "exit 8"]
    assert explain_with_codes("8") == ()


def test_clean_exit_is_not_an_error() -> None:
    found = explain_with_codes(" Main PID: 3006 (code=exited, status=0/SUCCESS)")
    assert [(entry.message.key, entry.message.severity) for entry in found] == [
        ("process-succeeded", "info"),
        ("exit 0", "info"),
    ]


def test_expired_qnetd_certificate_does_not_suggest_removing_device() -> None:
    """corosync-qdevice logs a warning and continues (qdevice_net_nss_bad_cert_hook)."""
    (found,) = explain("Server certificate is expired.")
    advice = " ".join(found.message.describe())
    assert "still votes" in advice
    assert "qdevice remove" not in advice


def test_explain_finds_exit_codes_and_error_codes_by_number_or_name() -> None:
    for text in ("exit 18", " exit 18\n"):
        assert [entry.message.key for entry in explain(text)] == ["exit 18"]
    assert [entry.message.key for entry in explain("8")] == ["exit 8", "error 8"]
    assert [entry.message.key for entry in explain("CS_ERR_ACCESS")] == ["error 11"]
    assert [entry.message.key for entry in explain("start-limit-hit")] == ["result start-limit-hit"]
    assert "ring-id-unwritten" in [entry.message.key for entry in explain("state-directory")]
    assert explain("nobody says this") == ()


def test_log_summary_groups_lines_by_message() -> None:
    lines = ["[KNET  ] link: host: 2 link: 0 is down", "", "x", "[KNET  ] link: host: 3 link: 0 is down", "CS_OK"]
    summary = summarize_log(lines)
    assert [(entry.explanation.message.key, entry.count) for entry in summary.messages] == [
        ("link-down", 2),
        ("error 1", 1),
    ]
    assert [entry.line for entry in summary.problems] == [lines[3]]
    assert (summary.line_count, summary.unknown_count) == (4, 1)
    assert last_line(lines, "link-down") == lines[3]
    assert last_line(lines, "link-up") is None


@given(st.text(alphabet="ab {", max_size=30), st.text(alphabet="ab {", max_size=30))
def test_message_template_matches_its_first_occurrence_in_a_line(before: str, between: str) -> None:
    match = Template("x{gap}y").match(f"{before}x{between}yzy")
    assert match is not None
    assert (match.sentence, match.values) == (f"x{between}y", {"gap": between.strip()})
    assert Template("x{gap}y").match(f"y{before}x") is None


def test_new_membership_that_never_completes_service_synchronization_is_reported() -> None:
    formed = "[TOTEM ] A new membership (1.841) was formed. Members joined: 1 3"
    ready = "[MAIN  ] Completed service synchronization, ready to provide service."
    summary = summarize_log([formed, ready, formed, "pmxcfs: cpg_send_message retry 10"], is_complete=True)
    assert [logged.explanation.message.key for logged in summary.problems] == ["ring unsynchronised", "pve-cpg-retry"]
    assert summarize_log([formed, ready], is_complete=True).problems == ()
    assert summarize_log([formed], is_complete=True).problems == ()


def test_entries_refer_to_existing_entries_and_kinds() -> None:
    keys = {message.key for message in load_messages()}
    for message in load_messages():
        assert set(message.ended_by) <= keys, message.key
        assert {*message.events, *message.ended_by_events} <= set(LogKind), message.key
        assert message.lasts in ("run", "boot", "cluster", "moment"), message.key


PROGRAMS = {
    "pacemaker": ["pacemakerd"],
    "sbd": ["sbd"],
    "dlm": ["dlm_controld"],
    "kernel": ["kernel"],
    "proxmox": ["pmxcfs", "pve-ha-crm", "watchdog-mux", "vzdump"],
}
VALUES = {
    "action": "reboot",
    "device": "/dev/sdb",
    "client": "crmd.7@a",
    "result": "error",
    "when": "(@7)",
    "state": "a",
}
FRAGMENTS = {
    "link-down": "link: host: 7 link: 7 is down",
    "leave-unheard": "Failed to receive the leave message. failed: 7",
    "device-polled": "waiting for quorum device Qdevice poll (but maximum for 7 ms)",
    "fence-delayed": "Delaying 'reboot' action targeting a using b for 7s",
    "operation-timeout": "db_stop_0[7] timed out after 7ms",
    "subdaemon-died": "pacemaker-based[7] terminated with signal 9 (Killed)",
    "sbd-no-liveness": "Latency: No liveness for 7 s exceeds threshold",
    "kernel-link-down": "eth0: NIC Link is Down",
    "kernel-nic-hang": "eth0: Detected Hardware Unit Hang",
    "kernel-out-of-memory": "Out of memory: Killed process 7 (corosync)",
    "pve-backup": "INFO: starting new backup job: vzdump 100",
    "dlm-fence-request": "fence request 7 pid 7 nodedown",
    "fence-client": "Client crmd.7 wants to fence (reboot) a using any device",
}
"""Whole messages for the entries whose templates are only a part of the message."""


@pytest.mark.parametrize("key", [message.key for message in load_messages() if message.events])
def test_table_of_events_agrees_with_the_templates_of_an_entry(key: str) -> None:
    message = message_for(key)
    texts = [re.sub(r"\{(\w+)\}", lambda name: VALUES.get(name[1], "7"), item.text) for item in message.templates]
    if key in FRAGMENTS:
        assert explain_line(FRAGMENTS[key]).message is message
        texts.append(FRAGMENTS[key])
    programs = PROGRAMS.get(message.file, ["corosync"])
    events = [event for text in texts for program in programs if (event := message_event(program, text))]
    assert events
    for event in events:
        assert event.kind in message.events, event.line.text
        assert event.ok is None or message.event_ok in (None, event.ok), event.line.text


def test_result_of_a_fencing_is_taken_from_the_table_of_events() -> None:
    line = "Operation 'off' [7] (call 2 from crmd.7) for host 'b' with device 'ipmi' returned: {}"
    keys = [explain_log_line(line.format(result)).message.key for result in ("0 (Success)", "-62 (Timer expired)")]
    assert keys == ["fence-succeeded", "fence-failed"]


@pytest.mark.parametrize(
    ("line", "is_blocked"),
    [("[QUORUM] Members[2]: 1 3", False), ("Node b state is now lost", False), ("[QUORUM] Sync members[2]: 1 3", True)],
)
def test_synchronization_is_not_reported_as_blocked_if_a_later_line_needs_it(line: str, is_blocked: bool) -> None:
    summary = summarize_log(["[TOTEM ] A new membership (1.8) was formed. Members left: 2", line], is_complete=True)
    assert ("ring unsynchronised" in [logged.explanation.message.key for logged in summary.problems]) is is_blocked
