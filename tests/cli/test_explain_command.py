"""`corotui explain` with a log line, a code, a term or an entire log."""

from __future__ import annotations

import io
import re
from types import SimpleNamespace

import pytest

from corotui.conf.check import CODES
from tests.support.command_line import CommandLine

LOG = b"""Nov 22 06:38:09 node1 corosync[12]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
Nov 22 06:38:10 node1 corosync[12]:   [TOTEM ] Retransmit List: f1
Nov 22 06:38:11 node1 corosync[12]:   [TOTEM ] Retransmit List: f2
Nov 22 06:38:11 node1 corosync[12]:   [NEW   ] \xff nobody knows this
"""


def test_log_line_is_explained_together_with_the_exit_code_it_contains(run: CommandLine) -> None:
    text = run("explain", "corosync.service: Main process exited, code=exited, status=8/n/a").out
    assert "systemd: Main process exited, code=exited, status=8/n/a" in text
    assert "corosync: exit 8" in text
    assert ": corosync -t\n" in text


def test_explain_accepts_the_word_exit_and_a_number_as_separate_arguments(run: CommandLine) -> None:
    (found,) = run.json("explain", "exit", "18")["explanations"]
    assert (found["key"], found["findings"]) == ("exit 18", ["already-running"])


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("Split  Brain", "split brain: "),
        ("cve-2026-81665", "3.2.0"),
        ("    two_node: 1", "quorum.two_node"),
        ("auto_tie_breaker_node: 1 3", "quorum.auto_tie_breaker_node"),
        ("totem.consensus", "1.2 * token"),
        ("totem.interface.0.knet_ping_interval", "totem.interface.knet_ping_interval"),
        ("runtime.config.totem.token (u32) = 3000", "totem.token"),
        ("nodelist.node.1.name", "uname -n"),
        ("interface {", "totem.interface.mcastport"),
        ("host-firewall", "firewall drops"),
        ("conf-nodeid-twice", CODES["nodeid-twice"]),
        ("nodeid-twice", CODES["nodeid-twice"]),
    ],
)
def test_explain_describes_glossary_terms_options_and_finding_codes(text: str, meaning: str, run: CommandLine) -> None:
    assert meaning in run("explain", text).out
    assert run.json("explain", text)


@pytest.mark.parametrize(
    "text", ["what is this", "quorum: something odd", "totem: cannot parse", "interface: eth1", "token: was lost"]
)
def test_explain_fails_for_unknown_text_and_suggests_the_doctor_command(text: str, run: CommandLine) -> None:
    assert run("explain", text, code=1).out == ""
    assert "corotui doctor" in run.err


def test_log_summary_hides_routine_messages(monkeypatch: pytest.MonkeyPatch, run: CommandLine) -> None:
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=io.BytesIO(LOG)))
    assert "Retransmit List: f2  (2 times)" in run("explain", "-").out
    assert "starting up" not in run.out
    assert run.out.endswith(":\n    Nov 22 06:38:11 node1 corosync[12]:   [NEW   ] \ufffd nobody knows this\n")
    assert re.findall(r"\d+", run.err) == ["1", "4", "1", "1"]  # shown, lines, hidden, unrecognized
    assert "--all" in run.err
    document = run.json("explain", LOG.decode("latin-1"), "--all")
    assert [(entry["key"], entry["count"]) for entry in document["explanations"]] == [
        ("starting-up", 1),
        ("retransmit", 2),
    ]
    assert document["unknown_lines"] == 1


def test_log_is_read_line_by_line(monkeypatch: pytest.MonkeyPatch, run: CommandLine) -> None:
    class Endless(io.BytesIO):
        def read(self, size: int | None = -1, /) -> bytes:
            raise AssertionError("a log may be larger than memory")

    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=Endless(b"x" * 100_000 + b"\n" + LOG)))
    assert "5 lines" in run("explain", "-").err


@pytest.mark.parametrize("ends", [(b"\r",), (b"\r\n",), (b"\r", b"\n", b"\r\n")], ids=["CR", "CRLF", "mixed"])
def test_log_is_read_with_any_line_endings(
    ends: tuple[bytes, ...], monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    lines = LOG.splitlines() * 400  # more than one chunk
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=io.BytesIO(b"\n".join(lines))))
    expected = run.json("explain", "-", "--all")
    assert expected["lines"] == len(lines)
    log = b"".join(line + ends[number % len(ends)] for number, line in enumerate(lines))
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=io.BytesIO(log)))
    assert run.json("explain", "-", "--all") == expected
    assert run.json("explain", log.decode("utf-8", "replace"), "--all") == expected
