"""Text output: the format of findings, symbols, colours, prompts and --quiet."""

import io
import sys

import pytest

from corotui.cli.main import main
from corotui.cli.output import Output, action_text, colour_marks, finding_lines
from corotui.cli.terminal_input import prompt_text
from corotui.cluster.basis import SEEN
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
    evidence=(Evidence("42 packets were dropped", "node3", "nft list ruleset"),),
    remedies=(
        Remedy("open UDP 5405", "node3", ("nft insert rule accept",), consequence="The rule survives a reboot."),
        Remedy("open the security group", manual="Open UDP 5405 in the console of your cloud."),
    ),
    ruled_out=("key differs (same hash)",),
    basis=SEEN,
)


def test_finding_lines_include_evidence_and_fixes() -> None:
    assert list(finding_lines(FIREWALL, "✗", certainty=True)) == [
        "✗ nftables chain inet filter input: node3's firewall drops UDP 5405.  [host-firewall, certain]",
        "    Corosync needs it.",
        "    - 42 packets were dropped  (node3, nft list ruleset)",
        "    ruled out: key differs (same hash)",
        "    fix: open UDP 5405 on node3",
        "      The rule survives a reboot.",
        "      node3 # nft insert rule accept",
        "    fix: open the security group",
        "      Open UDP 5405 in the console of your cloud.",
    ]


def test_finding_is_prefixed_with_the_node_name_if_its_text_does_not_mention_the_node() -> None:
    (line,) = finding_lines(
        Finding(Severity.WARNING, "clock", "The clock is off.", node="a", place="ntp", basis=SEEN), "!"
    )
    assert line == "! a ntp: The clock is off.  [clock]"


def test_command_that_does_not_need_root_is_shown_with_a_dollar_prompt() -> None:
    finding = Finding(
        Severity.INFO, "x", "x", remedies=(Remedy("show the user", "a", ("id",), privileged=False),), basis=SEEN
    )
    assert list(finding_lines(finding, "·"))[-1] == "      a $ id"


@pytest.mark.parametrize(
    ("action", "text"),
    [
        (CopyAuthkey("node1"), "authkey from node1"),
        (CopyConf(None), "corosync.conf from the cluster directory"),
        (RollOut(), "`corotui apply`"),
    ],
)
def test_action_text_describes_each_action(action: RemedyAction, text: str) -> None:
    assert text in action_text(action)


def test_multi_line_findings_are_separated_by_empty_lines(capsys: pytest.CaptureFixture[str]) -> None:
    short = Finding(Severity.INFO, "x", "x", basis=SEEN)
    out = Output(json=False)
    out.findings([short, short])
    assert "\n\n" not in capsys.readouterr().out
    out.findings([short, FIREWALL, short])
    assert capsys.readouterr().out.count("\n\n") == 2


@pytest.mark.parametrize(("encoding", "marks"), [("utf-8", "✗!·✓"), ("ascii", "x!.+")])
def test_severity_marks_match_output_encoding(encoding: str, marks: str, monkeypatch: pytest.MonkeyPatch) -> None:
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


def test_only_the_severity_mark_at_the_start_of_a_line_is_coloured() -> None:
    text = "✗ node1: a ✗ inside\n  ✓ indented\n!important"
    assert colour_marks(text, Terminal()) == "\x1b[31m✗\x1b[0m node1: a ✗ inside\n  ✓ indented\n!important"


@pytest.mark.parametrize(("name", "value"), [("NO_COLOR", "1"), ("TERM", "dumb")])
def test_no_color_and_dumb_terminal_disable_colours(name: str, value: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(name, value)
    assert colour_marks("✗ bad", Terminal()) == "✗ bad"
    assert colour_marks("✗ bad", io.StringIO()) == "✗ bad"


async def test_message_during_prompt_appears_above_prompt(monkeypatch: pytest.MonkeyPatch) -> None:
    screen = Terminal()
    out = Output(json=False)

    async def read_line(_: object) -> Secret:
        out.show_status("  connecting ...")
        for write, line in (
            (out.info, "node2: connected"),
            (out.data, "node3 was lost, quorum lost"),
        ):
            write(line)
            assert screen.getvalue().endswith(f"\r{line}\nTrust this host key? ")
        return Secret.from_text("yes")

    monkeypatch.setattr("corotui.cli.terminal_input.read_line", read_line)
    for name in ("stdout", "stderr"):
        monkeypatch.setattr(sys, name, screen)
    out.show_status("  querying ...")
    assert await prompt_text(out, "Trust this host key? ") == "yes"
    out.show_status("  connecting ...")
    assert screen.getvalue().rstrip().endswith("  connecting ...")


def test_quiet_option_hides_information_but_not_errors(tmp_path: object, run: CommandLine) -> None:
    assert run("new", "-q", f"{tmp_path}/db").err == ""
    assert f"{tmp_path}/db" in run("new", "-q", f"{tmp_path}/db", code=4).err


@pytest.mark.parametrize("words", ["status --help", "conf --help", "conf check --help"])
def test_help_has_no_escape_sequences(
    words: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """argparse would colour its help."""
    monkeypatch.setenv("FORCE_COLOR", "1")  # enables colours without a terminal
    with pytest.raises(SystemExit):
        main(words.split())
    captured = capsys.readouterr()
    shown = captured.out + captured.err
    assert "usage: corotui" in shown
    assert "x1b" not in shown
