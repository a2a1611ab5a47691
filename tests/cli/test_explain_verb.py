"""`corotui explain`: a line, a code, a whole log."""

from __future__ import annotations

import io
from types import SimpleNamespace

import pytest

from tests.support.command_line import CommandLine

LOG = b"""Nov 22 06:38:09 node1 corosync[12]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
Nov 22 06:38:10 node1 corosync[12]:   [TOTEM ] Retransmit List: f1
Nov 22 06:38:11 node1 corosync[12]:   [TOTEM ] Retransmit List: f2
Nov 22 06:38:11 node1 corosync[12]:   [NEW   ] \xff nobody knows this
"""


def test_a_line_is_explained_with_the_code_that_it_names(run: CommandLine) -> None:
    text = run("explain", "corosync.service: Main process exited, code=exited, status=8/n/a").out
    assert "systemd: Main process exited, code=exited, status=8/n/a" in text
    assert "corosync: exit 8" in text
    assert "    next: corosync -t" in text


def test_words_of_a_code_need_no_quotes(run: CommandLine) -> None:
    (found,) = run.json("explain", "exit", "18")["explanations"]
    assert (found["key"], found["findings"]) == ("exit 18", ["already-running"])


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("Split  Brain", "split brain: Two parts"),
        ("cve-2026-81665", "a vulnerability of corosync, fixed in 3.2.0"),
        ("    two_node: 1", "the survivor keeps quorum"),
        ("auto_tie_breaker_node: 1 3", "quorum.auto_tie_breaker_node"),
        ("totem.consensus", "1.2 * token"),
        ("totem.interface.0.knet_ping_interval", "Time between knet's pings"),
        ("runtime.config.totem.token (u32) = 3000", "counts as dead"),
        ("nodelist.node.1.name", "uname -n"),
        ("interface {", "totem.interface.mcastport"),
        ("host-firewall", "firewall drops"),
        ("conf-nodeid-twice", "two nodes have the same number"),
        ("nodeid-twice", "two nodes have the same number"),
    ],
)
def test_a_word_and_a_line_of_corosync_conf(text: str, meaning: str, run: CommandLine) -> None:
    assert meaning in run("explain", text).out
    assert run.json("explain", text)


@pytest.mark.parametrize(
    "text", ["what is this", "quorum: something odd", "totem: cannot parse", "interface: eth1", "token: was lost"]
)
def test_what_is_not_known_is_said(text: str, run: CommandLine) -> None:
    assert run("explain", text, code=1).out == ""
    assert "corotui doctor" in run.err


def test_a_log_is_told_without_its_routine(monkeypatch: pytest.MonkeyPatch, run: CommandLine) -> None:
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=io.BytesIO(LOG)))
    assert "Retransmit List: f2  (2 times)" in run("explain", "-").out
    assert "starting up" not in run.out
    assert run.out.endswith(
        "The dictionary does not know:\n    Nov 22 06:38:11 node1 corosync[12]:   [NEW   ] \ufffd nobody knows this\n"
    )
    left_out = "1 message of a healthy ring left out, --all shows them"
    assert run.err == f"1 message in 4 lines; {left_out}; 1 not known.\n"
    document = run.json("explain", LOG.decode("latin-1"), "--all")
    assert [(each["key"], each["count"]) for each in document["explanations"]] == [
        ("starting-up", 1),
        ("retransmit", 2),
    ]
    assert document["unknown_lines"] == 1


def test_a_log_is_read_line_by_line(monkeypatch: pytest.MonkeyPatch, run: CommandLine) -> None:
    class Endless(io.BytesIO):
        def read(self, size: int | None = -1, /) -> bytes:
            raise AssertionError("a log may be larger than the memory")

    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=Endless(b"x" * 100_000 + b"\n" + LOG)))
    assert "in 5 lines" in run("explain", "-").err


@pytest.mark.parametrize("ends", [(b"\r",), (b"\r\n",), (b"\r", b"\n", b"\r\n")], ids=["CR", "CRLF", "mixed"])
def test_log_is_read_with_any_line_ends(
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
