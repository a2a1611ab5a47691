"""What tells of verbs agrees with them: manual pages, schemas, completion, the guide and the README."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.cli.commands.reference import manual_page, manual_pages
from corotui.cli.completion import DIRECTORY, SHELLS, candidates, shell_script
from corotui.cli.definitions import COMMANDS, console_parser
from corotui.cli.main import main
from corotui.cli.parser import Parser, subcommands
from corotui.cluster.model import Node
from corotui.conf.host import HOST_KEYS
from corotui.console.help_topics import help_topic
from corotui.directory import Directory
from corotui.messages.glossary import load_glossary
from corotui.practice.faults import FAULTS
from corotui.rollout.members import REMOVED_SUFFIX
from corotui.ssh.file_scripts import PREVIOUS_SUFFIX
from corotui.workflow.state import Step
from tests.support.command_line import CommandLine
from tests.support.described_documents import assert_described
from tests.support.programs import installed


def test_each_verb_has_a_page_with_all_its_options() -> None:
    pages = manual_pages()
    assert set(pages) == {"corotui.1"} | {f"corotui-{verb}.1" for verb in COMMANDS}
    for verb in COMMANDS:
        page = pages[f"corotui-{verb}.1"].replace("\\-", "-")
        assert f"corotui-{verb} - " in page
        assert [
            name for option in COMMANDS[verb].parser().options for name in option.option_strings if name not in page
        ] == []


def test_subcommands_and_exit_codes_are_on_the_page() -> None:
    page = manual_page("member")
    assert ".SH REMOVE" in page
    assert "\\-\\-new\\-key" in page
    assert all(meaning in page for meaning in exit_codes.MEANINGS.values())


def test_in_a_pipe_it_is_the_source_of_the_page(run: CommandLine) -> None:
    assert run("man", "apply").out == manual_page("apply")
    run("man", "frobnicate", code=exit_codes.USAGE)


def test_the_guide_has_the_same_table_of_exit_codes() -> None:
    page = (Path(__file__).parents[2] / "corotui/guide/commands.md").read_text(encoding="utf-8")
    rows = dict(re.findall(r"^\| (\d+) \| (.*) \|$", page, re.MULTILINE))
    assert rows == {str(code): meaning for code, meaning in exit_codes.MEANINGS.items()}


def test_the_formatter_has_nothing_to_say() -> None:
    text = "".join(manual_pages().values())
    done = subprocess.run(
        [installed("groff"), "-man", "-ww", "-Kutf8", "-Tutf8", "-z"],
        input=text,
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert done.stderr == ""


def test_every_verb_is_described(run: CommandLine) -> None:
    for verb in COMMANDS:
        schema = json.loads(run("schema", verb).out)
        assert schema["title"] == f"corotui {verb} --json"
    run("schema", "mice", code=2)


def test_a_wrong_document_is_noticed() -> None:
    right = {"schema": 1, "directory": "/x", "nodes": ["a"]}
    assert_described("new", right)
    for wrong in ({**right, "nodes": [1]}, {**right, "schema": 2}, {"schema": 1, "nodes": []}, {**right, "more": 1}):
        with pytest.raises(AssertionError, match="says otherwise"):
            assert_described("new", wrong)


@pytest.mark.parametrize(
    "words",
    [
        *(
            "new {} a=root@10.0.0.1",
            "explain exit 8",
            "completion bash",
            "man apply",
            "build --list",
            "conf explain token",
        ),
        *("practice fault --list", "conf new a=10.0.0.1 b=10.0.0.2", "doctor /nowhere", "conf explain --all"),
    ],
)
def test_real_documents_are_as_described(words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The fixture of this folder compares them."""
    main([*words.format(tmp_path / "db").split(), "--json"])
    assert json.loads(capsys.readouterr().out)


def words(*typed: str) -> list[str]:
    return [word for word, _ in candidates(typed)]


@pytest.fixture
def cluster(tmp_path: Path) -> str:
    made = Directory.create(tmp_path / "db", "db")
    made.add_node(Node("alpha", "10.0.0.1"), Node("beta", "10.0.0.2"))
    return str(made.path)


def test_the_first_word_is_a_verb_or_a_directory() -> None:
    assert words("") == [*COMMANDS, ":directory"]
    assert words("re") == ["restore", "restart", "ready", "recover", "report", ":directory"]


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        (("status", ""), [":directory"]),
        (("status", "db", ""), []),
        (("status", "--ch"), ["--check"]),
        (("member", "re"), ["replace", "remove", "rename"]),
        (("conf", "check", "a.conf", ""), [":file"]),
        (("conf", "explain", "totem.consen"), ["totem.consensus"]),
        (("practice", "fault", "host-firewall-"), ["host-firewall-out"]),
        (("completion", "z"), ["zsh"]),
        (("doctor", "--fix", "host-firewall-"), ["host-firewall-out"]),
        (("explain", "memb"), ["member-missing", "membership"]),
        (("--read",), ["--readonly"]),
        ((), []),
        (("status", "--nonsense", ""), [":directory"]),
        (("status", "~nobody-has-this-name/db", "--ch"), ["--check"]),
        (("status", "x" * 300, "--ch"), ["--check"]),
    ],
)
def test_what_may_come_next(typed: tuple[str, ...], offered: list[str]) -> None:
    assert words(*typed) == offered


def test_an_option_is_offered_once_unless_it_repeats() -> None:
    assert "--json" not in words("apply", "--json", "--")
    assert "--without" in words("apply", "--without", "a", "--")


def test_nodes_come_from_the_directory_that_the_line_names(cluster: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert words("restart", cluster, "") == words("restart", "-C", cluster, "") == [DIRECTORY[0], "alpha", "beta"]
    assert words("restart", f"--directory={cluster}", "alpha", "b") == [DIRECTORY[0], "beta"]
    assert words("apply", cluster, "--without", "=", "a") == ["alpha"]  # bash makes three words of --without=a
    assert words("apply", cluster, "--without=a") == ["--without=alpha"]
    assert words("member", "remove", cluster, "") == ["alpha", "beta"]
    monkeypatch.chdir(cluster)
    assert words("member", "remove", "") == [DIRECTORY[0], "alpha", "beta"]


def test_a_cluster_toml_of_somebody_else_gives_the_shell_nothing_to_run(tmp_path: Path) -> None:
    (tmp_path / "cluster.toml").write_text(
        '[[node]]\nname = "$(reboot)"\n[[node]]\nname = "a\\n:file"\n[[node]]\nname = "ok"\nhost = "\\u001b[2J"\n'
    )
    assert candidates(("restart", "-C", str(tmp_path), "")) == [DIRECTORY, ("ok", "")]
    (tmp_path / "cluster.toml").write_text("node = 3")
    assert words("restart", "-C", str(tmp_path), "") == [DIRECTORY[0]]


@pytest.mark.parametrize("shell", SHELLS)
def test_every_shell_takes_its_script(shell: str) -> None:
    subprocess.run([installed(shell), "-n"], input=shell_script(shell), text=True, check=True, timeout=60)


def test_bash_completes_a_node(cluster: str, tmp_path: Path) -> None:
    (tmp_path / "corotui").write_text(f'#!/bin/sh\nexec {sys.executable} -m corotui "$@"\n')
    (tmp_path / "corotui").chmod(0o755)
    script = f"""{shell_script("bash")}
COMP_WORDS=(corotui restart -C {cluster} al) COMP_CWORD=4
_corotui corotui al {cluster}; printf '%s\\n' "${{COMPREPLY[@]}}" """
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    done = subprocess.run(["bash", "-c", script], env=environment, capture_output=True, text=True, timeout=60)
    assert done.stdout == "alpha\n"


CHECKOUT = Path(__file__).parents[2]
PAGES = [CHECKOUT / "README.md", *sorted((CHECKOUT / "corotui/guide").glob("*.md"))]


def shown_commands(page: Path) -> Iterator[str]:
    """Lines of blocks that begin with corotui, and what stands within a sentence."""
    in_block = False
    for line in page.read_text(encoding="utf-8").splitlines():
        if line.strip().startswith("```"):
            in_block = not in_block
        elif in_block and (command := line.strip().removeprefix("python3 -m ")).startswith("corotui "):
            yield re.split(r" [|>] ", command)[0]
        elif not in_block:
            yield from re.findall(r"`(?:python3 -m )?(corotui [^`]*)`", line)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_every_command_is_understood(page: Path) -> None:
    """The parser ends the process with an exit code where it does not understand one."""
    commands = list(shown_commands(page))
    assert commands or page.name == "screens.md"
    for command in commands:
        words = shlex.split(command, comments=True)[1:]
        if words[0] not in COMMANDS:
            console_parser().parse_args(words)
            continue
        args = COMMANDS[words[0]].parser().parse_args(words[1:])
        if words[:2] == ["practice", "fault"] and args.fault:
            assert args.fault in {fault.name for fault in FAULTS}


def all_options(parser: Parser) -> set[str]:
    """The options of a verb and of its subcommands."""
    below = (each for choice in parser.positionals for each in subcommands(choice).values())
    return {name for option in parser.options for name in option.option_strings}.union(*map(all_options, below))


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_every_option_exists(page: Path) -> None:
    """Those in `VERB --option`, and those that a sentence names alone."""
    options = {verb: all_options(COMMANDS[verb].parser()) for verb in COMMANDS}
    anywhere = all_options(console_parser()).union(*options.values())
    for words in re.findall(r"`([^`\n]+)`", page.read_text(encoding="utf-8")):
        first = words.removeprefix("corotui ").split()[0]
        if first in COMMANDS or first.startswith("--"):
            named = re.findall(r"(?<![\w-])--[a-z][a-z-]*", words)
            assert set(named) <= options.get(first, anywhere), words


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_every_link_leads_somewhere(page: Path) -> None:
    for link in re.findall(r"\]\(([^)]+)\)", page.read_text(encoding="utf-8")):
        if "://" in link:
            continue
        path, _, place = link.partition("#")
        target = page.parent / path if path else page
        assert target.exists(), link
        if place:
            headings = re.findall(r"^#+ (.*)$", target.read_text(encoding="utf-8"), re.MULTILINE)
            assert place in {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}, link


def test_the_console_finds_the_help_of_each_screen_in_the_guide() -> None:
    for name in ("Clusters", *(step.title() for step in Step), "Doctor"):
        topic = help_topic(name)
        assert topic.commands[0].startswith("corotui "), name
        assert all((topic.about, topic.why, topic.node_commands)), name


def test_the_page_of_corosync_conf_has_all_that_a_machine_can_be_described_by() -> None:
    text = (CHECKOUT / "corotui/guide/corosync-conf.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (`.+`) \| .+ \|$", text, re.MULTILINE)
    assert {key for row in rows for key in re.findall(r"`(\w+)`", row)} == set(HOST_KEYS)


def test_the_page_on_security_names_what_a_rollout_leaves_on_nodes() -> None:
    text = (CHECKOUT / "corotui/guide/security.md").read_text(encoding="utf-8")
    assert f"corosync.conf{PREVIOUS_SUFFIX}`" in text
    assert all(f"{file}{REMOVED_SUFFIX}-…`" in text for file in ("authkey", "corosync.conf"))


def test_the_page_of_the_glossary_has_its_words() -> None:
    text = (CHECKOUT / "corotui/guide/glossary.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (.+) \| (.+) \|$", text, re.MULTILINE)
    assert dict(rows) == load_glossary()
