"""Findings as text; the same form for check, status, doctor and apply."""

from __future__ import annotations

import io
import sys

import pytest

from corotui.cli.main import main
from corotui.cli.output import Output, action_text, colour_marks, finding_lines
from corotui.cluster.finding import CopyAuthkey, CopyConf, Evidence, Finding, Remedy, RemedyAction, RollOut, Severity
from corotui.ssh.prompts import Secret
from tests.support.command_line import CommandLine

FIREWALL = Finding(
    Severity.ERROR,
    "host-firewall",
    "node3's firewall drops UDP 5405.",
    node="node3",
    place="nftables chain inet filter input",
    why="Corosync needs it.",
    evidence=(Evidence("it has refused 42 packets", "node3", "nft list ruleset"),),
    remedies=(
        Remedy("open UDP 5405", "node3", ("nft insert rule accept",), consequence="Kept over a restart."),
        Remedy("open the security group", manual="Open UDP 5405 in the console of your cloud."),
    ),
    ruled_out=("key differs (same hash)",),
)


def test_a_finding_shows_what_an_operator_needs() -> None:
    assert list(finding_lines(FIREWALL, "✗", certainty=True)) == [
        "✗ nftables chain inet filter input: node3's firewall drops UDP 5405.  [host-firewall, certain]",
        "    Corosync needs it.",
        "    - it has refused 42 packets  (node3, nft list ruleset)",
        "    not: key differs (same hash)",
        "    fix: open UDP 5405 on node3",
        "      Kept over a restart.",
        "      node3 # nft insert rule accept",
        "    fix: open the security group",
        "      Open UDP 5405 in the console of your cloud.",
    ]


def test_the_node_is_named_once() -> None:
    (line,) = finding_lines(Finding(Severity.WARNING, "clock", "The clock is off.", node="a", place="ntp"), "!")
    assert line == "! a ntp: The clock is off.  [clock]"


def test_a_command_that_needs_no_root_has_another_prompt() -> None:
    finding = Finding(Severity.INFO, "x", "x", remedies=(Remedy("look", "a", ("id",), privileged=False),))
    assert list(finding_lines(finding, "·"))[-1] == "      a $ id"


@pytest.mark.parametrize(
    ("action", "text"),
    [
        (CopyAuthkey("node1"), "takes the authkey of node1"),
        (CopyConf(None), "takes the corosync.conf of the cluster directory"),
        (RollOut(), "rolls out the directory's corosync.conf, as `corotui apply` does"),
    ],
)
def test_an_action_has_a_text(action: RemedyAction, text: str) -> None:
    assert action_text(action) == text


def test_an_empty_line_separates_findings_of_several_lines(capsys: pytest.CaptureFixture[str]) -> None:
    short = Finding(Severity.INFO, "x", "x")
    out = Output(json=False)
    out.findings([short, short])
    assert "\n\n" not in capsys.readouterr().out
    out.findings([short, FIREWALL, short])
    assert capsys.readouterr().out.count("\n\n") == 2


@pytest.mark.parametrize(("encoding", "marks"), [("utf-8", "✗!·✓"), ("ascii", "x!.+")])
def test_marks_fit_the_terminal(encoding: str, marks: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), encoding))
    out = Output(json=False)
    out.data("".join(map(out.mark, Severity)))
    sys.stdout.seek(0)
    assert sys.stdout.read() == f"{marks}\n"


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.fixture(autouse=True)
def terminal_type(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)


def test_only_the_mark_of_a_line_is_coloured() -> None:
    text = "✗ node1: a ✗ inside\n  ✓ indented\n!important"
    assert colour_marks(text, Terminal()) == "\x1b[31m✗\x1b[0m node1: a ✗ inside\n  ✓ indented\n!important"


@pytest.mark.parametrize(("name", "value"), [("NO_COLOR", "1"), ("TERM", "dumb")])
def test_colours_are_off_where_they_are_not_wanted(name: str, value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(name, value)
    assert colour_marks("✗ bad", Terminal()) == "✗ bad"
    assert colour_marks("✗ bad", io.StringIO()) == "✗ bad"


async def test_what_is_said_while_a_question_is_open_appears_at_once_above_it(monkeypatch: pytest.MonkeyPatch) -> None:
    screen, out = Terminal(), Output(json=False)

    async def read_line(_: object) -> Secret:
        out.show_status("  connecting ...")
        for write, line in (
            (out.info, "node2: connected"),
            (out.data, "node3 vanished, quorum lost"),
        ):
            write(line)
            assert screen.getvalue().endswith(f"\r{line}\nIs this the right key? ")
        return Secret.from_text("yes")

    monkeypatch.setattr("corotui.cli.output.read_line", read_line)
    for name in ("stdout", "stderr"):
        monkeypatch.setattr(sys, name, screen)
    out.show_status("  asking ...")
    assert await out.prompt("Is this the right key? ") == "yes"
    out.show_status("  connecting ...")
    assert screen.getvalue().rstrip().endswith("  connecting ...")


def test_quiet_keeps_results_and_errors(tmp_path: object, run: CommandLine) -> None:
    assert run("new", "-q", f"{tmp_path}/db").err == ""
    assert "exists" in run("new", "-q", f"{tmp_path}/db", code=4).err


@pytest.mark.parametrize("words", ["status --help", "conf --help", "conf check --help"])
def test_help_has_no_escape_sequences(
    words: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """argparse colours it from Python 3.14 on."""
    monkeypatch.setenv("FORCE_COLOR", "1")  # as if these were terminals
    with pytest.raises(SystemExit):
        main(words.split())
    captured = capsys.readouterr()
    shown = captured.out + captured.err
    assert "usage: corotui" in shown
    assert "x1b" not in shown
