"""`corotui man TOPIC`, the search, and the pages that findings name."""

import os
import pty
import re
import signal
import subprocess
import sys
import termios
from collections import Counter
from pathlib import Path

import pytest

from corotui.bootstrap import CHECKOUT
from corotui.cli import exit_codes
from corotui.cli.completion import candidates
from corotui.cli.definitions import COMMANDS
from corotui.cli.diagnosis import print_diagnosis
from corotui.cli.output import Output
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.finding_codes import code_rows, row_of
from corotui.logs.messages.dictionary import load_messages
from corotui.manual import CHANGELOG, COMMAND_PAGES, GUIDE, page_file, page_names, read_topic
from tests.support.command_line import CommandLine, in_shell
from tests.support.terminal import is_running, terminal


def test_index_lists_every_page() -> None:
    assert set(page_names()) == {CHANGELOG, *(path.stem for path in GUIDE.glob("*.md"))}


def test_each_picture_is_used_by_a_page() -> None:
    pages = [CHECKOUT / "README.md", *GUIDE.glob("*.md")]
    used = {name for page in pages for name in re.findall(r"screenshots/([\w-]+\.svg)", page.read_text())}
    assert used == {path.name for path in (CHECKOUT / "screenshots").glob("*.svg")}


@pytest.mark.parametrize("page", page_names())
def test_page_fits_80_columns_with_all_words_and_working_links(
    page: str, run: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    shown = run("man", f"{page}.md").out
    source = page_file(page).read_text(encoding="utf-8")
    code = "".join(source.split("```")[1::2])
    assert [line for line in shown.splitlines() if len(line) > 80 and line.strip() not in code] == []
    text = re.sub(r"<!--.*|!\[.*|\]\([^)]*\)|```\w*", " ", source)
    assert not Counter(re.findall(r"\w+", text)) - Counter(re.findall(r"\w+", shown))
    assert [topic for topic in re.findall(r"\[→(.*?)\]", shown) if not read_topic(topic)] == ["TOPIC"]


def test_upgrade_steps_lead_to_the_changelog(run: CommandLine) -> None:
    assert "[→changelog" in run("man", "compatibility").out
    assert run.json("man", CHANGELOG)["markdown"].startswith("# Changelog")


def test_section_includes_only_its_subsections(run: CommandLine) -> None:
    markdown = run.json("man", "incidents-details/reading-the-answer")["markdown"]
    assert re.findall(r"(?m)^##? .*", markdown) == ["## Reading the answer"]
    assert "\n### " in markdown


def test_name_of_command_selects_troff_even_if_a_page_has_that_name(run: CommandLine) -> None:
    for command in COMMANDS:
        assert run.json("man", command)["source"].startswith(f".TH COROTUI-{command.upper()} ")
    assert run.json("man")["page"] == "corotui"
    assert set(COMMAND_PAGES) == set(COMMANDS) & set(page_names())
    assert "corotui man review.md" in run("man", "review").out


@pytest.mark.parametrize(
    ("words", "topic"),
    [
        (["database is down"], "troubleshooting/a-service-is-down"),
        (["why", "is", "my", "Database", "down?"], "troubleshooting/a-service-is-down"),
        (["fenced"], "troubleshooting/a-node-was-fenced"),
        (["remove", "a", "node"], "members"),
        (["switchover"], "actions"),
        (["change", "IP", "address", "of", "a", "node"], "addresses"),
        (["forcing quorum"], "no-quorum/force-quorum-if-the-other-node-is-dead"),
    ],
)
def test_search_lists_best_section_first(words: list[str], topic: str, run: CommandLine) -> None:
    assert run("man", *words).out.startswith(f"corotui man {topic}\n")
    assert all(read_topic(match["topic"]) for match in run.json("man", *words)["matches"])


@pytest.mark.parametrize("query", ["", "(*", "quorum frobnicate", "no-quorum/frobnicate", "../console/README"])
def test_search_without_match_is_usage_error(query: str, run: CommandLine) -> None:
    assert "corotui man index" in run("man", query, code=exit_codes.USAGE).err


def test_page_is_printed_in_ascii_if_stdout_requires_it() -> None:
    assert "[>no-quorum]" in in_shell("man index", PYTHONIOENCODING="ascii").stdout


def test_long_page_opens_in_pager_on_terminal(tmp_path: Path) -> None:
    master, slave = pty.openpty()
    environment = os.environ | {"MANPAGER": f"cat > {tmp_path}/paged", "TERM": "xterm", "LINES": "24"}
    words = [sys.executable, "-m", "corotui", "man", "index"]
    with os.fdopen(master), os.fdopen(slave):
        subprocess.run(words, stdin=slave, stdout=slave, env=environment, check=True, timeout=60)
    assert "no-quorum" in (tmp_path / "paged").read_text()


@pytest.mark.slow
def test_sigterm_ends_the_pager_and_restores_the_terminal(tmp_path: Path) -> None:
    pager = f"echo $$ >{tmp_path}/pid; stty -echo <&1 && echo paging; exec sleep 60"
    with terminal("man", "index", controlling=False, MANPAGER=pager) as session:
        session.wait_for("paging")
        session.process.terminate()
        assert session.end() == -signal.SIGTERM
        assert b"\x1b[?1049l" in session.output
        assert not is_running(int((tmp_path / "pid").read_text()))
        assert termios.tcgetattr(session.master)[3] & termios.ECHO


def test_completion_offers_commands_and_pages() -> None:
    assert {"review", "review.md", "resets"} <= {word for word, _ in candidates(["man", "re"])}


def test_each_code_leads_to_a_page() -> None:
    codes = (*code_rows(), *(message.key for message in load_messages()), "conf-netmtu")
    assert {row_of(code).page for code in codes} <= set(page_names())
    assert (row_of("conf-netmtu").page, row_of("sbd-reset").page) == ("corosync-conf", "resets")


@pytest.mark.parametrize(
    ("severity", "expected"),
    [
        (Severity.ERROR, ["Use -v for details. See `corotui man no-quorum` and `corotui man review.md`."]),
        (Severity.INFO, []),
    ],
)
def test_diagnosis_names_pages_of_its_problems_in_one_line(
    severity: Severity, expected: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    codes = ["majority-lost", "split-brain", "token-long", "sbd-inactive"]
    findings = [Finding(severity=severity, code=code, what="A problem.", basis=SEEN) for code in codes]
    print_diagnosis(findings, 1, Output(json=False))
    assert [line for line in capsys.readouterr().out.splitlines() if "corotui man" in line] == expected


def test_explain_names_page_of_finding(run: CommandLine) -> None:
    assert "`corotui man recovery`" in run("explain", "change-interrupted").err
