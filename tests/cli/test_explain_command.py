"""`corotui explain` with a log line, a code, a term or an entire log."""

import gzip
import io
import json
import re
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest

from corotui.conf.codes import CODES
from corotui.logs.messages.glossary import load_incident_kinds, load_refusal_codes, load_trigger_kinds
from tests.support.command_line import CommandLine
from tests.support.log_forms import CUTS, ENTRY_FORMS, TEXT_FORMS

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
    assert run.out.endswith(":\n    Nov 22 06:38:11 node1 corosync[12]:   [NEW   ] ÿ nobody knows this\n")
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
            assert size is not None
            assert size >= 0, "a log may be larger than memory"
            return super().read(size)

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
    assert run.json("explain", log.decode("cp1252"), "--all") == expected


LOSS = [
    f"2026-01-05T10:00:0{second}Z db1 corosync[12]:   {text}"
    for second, text in enumerate(
        (
            "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms.",
            "[TOTEM ] A new membership (1.2a) was formed. Members left: 2 3",
            "[TOTEM ] Failed to receive the leave message. failed: 2 3",
            "[QUORUM] This node is within the non-primary component and will NOT provide any services.",
            "[QUORUM] Members[1]: 1",
            "[MAIN  ] Completed service synchronization, ready to provide service.",
            "[KNET  ] pmtud: Global data MTU changed to: 1397",
        )
    )
]


def findings(run: CommandLine, *words: object) -> list[tuple[str, int]]:
    return [(entry["key"], entry["count"]) for entry in run.json("explain", *words)["explanations"]]


@pytest.mark.parametrize("form", ["reversed", "wrapped", "quoted-printable", "grep -H", "Splunk CSV", "Elastic"])
def test_compressed_file_in_any_form_is_explained_like_the_log(run: CommandLine, tmp_path: Path, form: str) -> None:
    path = tmp_path / "log.gz"
    path.write_bytes(gzip.compress((TEXT_FORMS | ENTRY_FORMS)[form](LOSS, Random(1)).encode()))
    assert findings(run, path) == findings(run, "\n".join(LOSS))


def test_cut_lines_are_reported_and_cause_no_finding(run: CommandLine) -> None:
    cut = "\n".join(CUTS["less"](line, 72) for line in LOSS)
    assert [gap["kind"] for gap in run.json("explain", cut)["gaps"]] == ["cut-lines"]
    assert set(findings(run, cut)) <= set(findings(run, "\n".join(LOSS)))
    assert "--no-pager" in run("explain", cut).out


def test_file_that_cannot_be_read_is_a_usage_error(run: CommandLine, tmp_path: Path) -> None:
    (tmp_path / "log").write_bytes(b"\x28\xb5\x2f\xfd zstd")
    run("explain", tmp_path / "log", code=2)
    run("explain", tmp_path / "missing.log", code=2)


def test_term_is_explained_even_if_a_file_has_its_name(run: CommandLine, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "quorum").write_bytes(LOG)
    assert run.json("explain", "quorum")["word"] == "quorum"


def test_explain_describes_codes_of_refusals_incidents_and_triggers(run: CommandLine) -> None:
    for code, codes in (
        ("quorum-taken", load_refusal_codes()),
        ("watchdog-reset", load_incident_kinds()),
        ("never-joined", load_trigger_kinds()),
    ):
        assert json.loads(run("explain", code, "--json").out)["means"] == codes[code]
