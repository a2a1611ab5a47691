"""Log lines without their values."""

from dataclasses import replace

import pytest

from corotui.logs.errors.known_lines import look_up_line
from corotui.logs.masking import LogMask
from corotui.logs.recognize import line_event
from tests.support.secrets.application_logs import MESSAGES

HEADER = "2027-01-08T20:40:26+00:00 birch"
RELAYS = {
    "application": "orders[77]: {}",
    "agent": "orders(store)[78]: ERROR: {}",
    "output": "pacemaker-controld[902]:  notice: store_monitor_10000@birch output [ {} ]",
    "result": "pacemaker-controld[902]:  notice: Result of start operation for store on birch: Error occurred ({})",
    "scheduler": "pacemaker-schedulerd[909]:  warning: Unexpected result (error: {}) was recorded for start of store"
    " on birch at Jan  8 20:40:26 2027",
    "unknown": "pacemaker-based[904]:  warning: {}",
}


def masked(line: str) -> str:
    mask = LogMask()
    mask.text_mask.allow(["birch", "cedar", "store"])
    return mask.apply(line)


@pytest.mark.parametrize("relay", RELAYS.values(), ids=RELAYS)
def test_line_loses_the_values_of_the_message_that_it_relays(relay: str) -> None:
    for message in MESSAGES:
        start = f"{HEADER} {relay.partition('{}')[0]}"
        line = masked(f"{HEADER} {relay.format(message.text)}")
        assert line.startswith(start)
        assert [value for value in message.values if value in line.removeprefix(start)] == []
        assert message.kind in line


@pytest.mark.parametrize("relay", [RELAYS["output"], RELAYS["result"], RELAYS["scheduler"]])
def test_masked_line_is_the_same_event(relay: str) -> None:
    line = f"{HEADER} {relay.format('cannot charge 4111111111111111')}"
    before, after = (replace(look_up_line(text).event, line=None, detail="") for text in (line, masked(line)))
    assert before == after


@pytest.mark.parametrize(
    "message",
    [
        "corosync[703]:   [TOTEM ] A new membership (1.1a2b) was formed. Members left: 1084751873",
        "corosync[703]:   [KNET  ] rx: Packet rejected from 192.0.2.44:5405",
        "systemd[1]: walrus.service: Main process exited, code=exited, status=1/FAILURE",
        "systemd[1]: corosync.service: Failed with result 'exit-code'.",
        "pacemaker-fenced[14]: notice: Operation 'reboot' targeting cedar by birch for crmd.1406@birch.1a2b3c4d: OK",
        "sudo[22]: root : PWD=/etc/corosync ; USER=root ; COMMAND=/usr/bin/killall -9 corosync",
    ],
)
def test_known_message_of_the_cluster_stays_whole(message: str) -> None:
    mask = LogMask()
    mask.text_mask.allow(["birch", "cedar", "root"])
    assert mask.apply(f"{HEADER} {message}") == f"{HEADER} {message}"


@pytest.mark.parametrize(
    "command",
    [
        "COMMAND=/usr/bin/htpasswd -b /etc/users root shadow",
        "COMMAND=/usr/bin/openssl enc -aes-256-cbc -k shadow",
        "COMMAND=/usr/bin/mariabackup --backup -p shadow",
        "COMMAND=/usr/bin/zip -P shadow /tmp/a.zip",
        "(command continued) -x shadow",
    ],
)
def test_argument_of_sudo_is_removed_even_if_it_is_a_plain_word(command: str) -> None:
    assert "shadow" not in masked(f"{HEADER} sudo[22]: root : {command}")


def test_first_words_of_a_message_are_not_taken_for_host_and_program() -> None:
    assert "vogelsang" not in masked("2027-01-08 20:40:26 vogelsang zebra: login failed")


def test_event_loses_the_values_in_its_line_and_its_detail() -> None:
    event = line_event(f"{HEADER} {RELAYS['result'].format('no account for vogelsang')}")
    result = LogMask(event).apply(event)
    assert "vogelsang" in event.detail
    assert "vogelsang" not in repr(result)
    assert "no account for" in result.detail
    assert (result.resource, result.target, result.ok) == ("store", "birch", False)
