"""Tests for what the reader reports about a text that it cannot restore."""

import base64
from pathlib import Path

import pytest

from corotui.logs.files.reader import LogReader, TextForm

STATUS_OUTPUTS = Path(__file__).parents[1] / "fixtures" / "ring"
MESSAGE = b"db1 corosync[8]: [TOTEM ] A processor failed, forming new configuration.\n"


@pytest.mark.parametrize(
    ("data", "form"),
    [
        (b'{"timestamp": "2026-01-01T00:00:00Z", "message": "no program"}\n', TextForm.JSON),
        (b'{"rows": [[1, 2]]}', TextForm.JSON),
        (b"when,what\n1," + MESSAGE, TextForm.CSV),
        (b"time,message\n1/2/26 10:00:00," + MESSAGE, TextForm.CSV),
        (base64.encodebytes(MESSAGE * 9), TextForm.BASE64),
        (b"[   12.345678] " + MESSAGE, TextForm.UPTIME),
        (b"1/2/26 10:00:00 " + MESSAGE, TextForm.TIMED),
        (MESSAGE, TextForm.UNTIMED),
    ],
)
def test_form_of_a_text_without_log_lines(data: bytes, form: TextForm) -> None:
    reader = LogReader([data])
    assert list(reader.blocks())
    assert (reader.form, reader.unknown_share) == (form, 1)


@pytest.mark.parametrize("log", [b"", b"Dec 26 10:00:00 " + MESSAGE])
def test_output_of_a_status_command_is_not_changed(log: bytes) -> None:
    data = log + (STATUS_OUTPUTS / "3.1.7-quorumtool-s.txt").read_bytes() + log
    assert b"".join(block.data for block in LogReader([data]).blocks()).splitlines() == data.splitlines()


@pytest.mark.parametrize("header", ["May 04 10:00:00 db1 ", ""])
def test_other_wording_of_a_known_message_is_not_respelled(header: str) -> None:
    message = "Operation 'off' [7] (call 9 from crmd.5) targeting db2 using pdu returned 0 (OK)"
    data = f"{header}pacemaker-fenced[3]: notice: {message}\n".encode()
    assert b"".join(block.data for block in LogReader([data]).blocks()) == data
