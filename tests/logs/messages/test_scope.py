"""Each pattern matches only its own program, and no routine pattern hides a failure."""

import re

import pytest

from corotui.logs.messages.dictionary import load_messages
from corotui.logs.messages.scope import explain_logged

PROGRAMS = {
    "pacemaker": "pacemaker-controld",
    "sbd": "sbd",
    "dlm": "dlm_controld",
    "proxmox": "pmxcfs",
    "kernel": "kernel",
    "systemd": "systemd",
}
HARMLESS_ERRORS = {"transition-calculated", "active-at-shutdown", "fence-delay-not-a-map"}


def key_of(program: str, text: str) -> str:
    found = explain_logged(program, text)
    return found.message.key if found else ""


def is_routine(program: str, text: str) -> bool:
    found = explain_logged(program, text)
    return found is not None and found.message.severity == "info"


def test_no_pattern_matches_another_program_or_hides_a_failure() -> None:
    for message in load_messages():
        own = PROGRAMS.get(message.file, "corosync")
        others = {"nginx", "app(corosync-ip)", "corosync", *PROGRAMS.values()} - {own, message.source}
        if message.file == "codes":  # all clients of corosync log these
            others = {"nginx", "kernel"}
        for template in message.templates:
            text = re.sub(r"\{\w+\}", "1", template.text)
            assert [other for other in others if key_of(other, f"{text} for corosync") == message.key] == [], text
            if message.severity == "info" and message.key not in HARMLESS_ERRORS:
                assert not is_routine(own, f"error: {text}"), text
                assert not is_routine(own, f"{text}: Timed Out"), text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Result of probe operation for db on a: 7 (not running)", True),
        ("Result of probe operation for db on a: Not installed", False),
        ("Result of probe operation for db on a: promoted (failed)", False),
        ("Result of start operation for error-page on a: ok", True),
        ("Setting fail-count-db#start_0[a] in instance_attributes: (unset) -> INFINITY", False),
        ("Setting fail-count-db[a]: 1 -> 2", False),
        ("Setting fail-count-db#start_0[a]: 2 -> (unset)", True),
        ("finished - rsc:db action:start call_id:3 exit-code:1", False),
        ("finished - rsc:db action:start call_id:3 exit-code:0", True),
    ],
)
def test_result_decides_whether_a_line_is_routine(text: str, expected: bool) -> None:
    assert is_routine("pacemaker-controld", f"notice: {text}") is expected


@pytest.mark.parametrize(("path", "key"), [("/etc/corosync/authkey", "key-unreadable"), ("/etc/ssl/site.key", "")])
def test_common_words_without_a_tag_need_a_sign_of_corosync(path: str, key: str) -> None:
    assert key_of("", f"Could not open {path}: Permission denied") == key


@pytest.mark.parametrize(("result", "expected"), [("Pending", True), ("Timed Out", False)])
def test_started_monitor_of_a_fence_device_is_routine(result: str, expected: bool) -> None:
    text = f"warning: Processed st_execute request from client pacemaker-execd.3730: {result}"
    assert is_routine("pacemaker-fenced", text) is expected
