"""Manual pages, schemas, shell completion, the guide and the README match the command definitions."""

import fnmatch
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui.changes.config.members import REMOVED_SUFFIX
from corotui.cli import exit_codes
from corotui.cli.commands.reference import manual_page, manual_pages
from corotui.cli.completion import DIRECTORY, SHELLS, candidates, shell_script
from corotui.cli.definitions import COMMANDS, console_parser
from corotui.cli.main import main
from corotui.cli.parser import Parser
from corotui.cluster.model import Node
from corotui.cluster.toml_input import MAX_TOML_SIZE
from corotui.conf.host import HOST_KEYS
from corotui.console.help_topics import help_topic
from corotui.directory.directory import Directory
from corotui.logs.messages.glossary import load_glossary
from corotui.practice.faults import FAULTS
from corotui.ssh.file_scripts import PREVIOUS_SUFFIX
from corotui.stack.facts.model import to_json
from corotui.workflow.state import Step
from tests.support.command_line import CommandLine, in_shell
from tests.support.described_documents import assert_described
from tests.support.programs import installed
from tests.support.states import facts


def test_manual_page_lists_all_options_of_command() -> None:
    pages = manual_pages()
    assert set(pages) == {"corotui.1"} | {f"corotui-{command}.1" for command in COMMANDS}
    for command in COMMANDS:
        page = pages[f"corotui-{command}.1"].replace("\\-", "-")
        assert f"corotui-{command} - " in page
        assert [
            name for option in COMMANDS[command].parser().options for name in option.option_strings if name not in page
        ] == []


def test_manual_page_includes_subcommands_and_exit_codes() -> None:
    page = manual_page("member")
    assert ".SH REMOVE" in page
    assert "\\-\\-new\\-key" in page
    assert all(meaning in page for meaning in exit_codes.MEANINGS.values())


def test_man_command_prints_page_source_if_output_is_a_pipe(run: CommandLine) -> None:
    assert run("man", "apply").out == manual_page("apply")
    run("man", "frobnicate", code=exit_codes.USAGE)


def test_guide_lists_same_exit_codes_as_help() -> None:
    page = (Path(__file__).parents[2] / "corotui/guide/commands.md").read_text(encoding="utf-8")
    rows = dict(re.findall(r"^\| (\d+) \| (.*) \|$", page, re.MULTILINE))
    assert rows == {str(code): meaning for code, meaning in exit_codes.MEANINGS.items()}


@pytest.mark.slow  # needs groff
def test_groff_reports_no_warnings() -> None:
    text = "".join(manual_pages().values())
    done = subprocess.run(
        [installed("groff"), "-man", "-ww", "-Kutf8", "-Tutf8", "-z"],
        input=text,
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert done.stderr == ""


@pytest.mark.slow  # needs groff
def test_manual_page_keeps_the_lines_of_the_help_after_a_subheading() -> None:
    words = [installed("groff"), "-man", "-Kutf8", "-Tascii", "-P-cbou"]
    shown = subprocess.run(words, input=manual_page("practice"), capture_output=True, text=True, timeout=60).stdout
    options = COMMANDS["practice"].parser().format_help().partition("Options:")[2].partition("Subcommands:")[0]
    assert {line.strip() for line in options.splitlines()} <= {line.strip() for line in shown.splitlines()}


def test_schema_of_facts_describes_every_fact() -> None:
    assert_described("facts", json.loads(json.dumps({"schema": 1, "nodes": {"node1": to_json(facts("node1"))}})))


def test_every_command_has_schema(run: CommandLine) -> None:
    for command in COMMANDS:
        schema = json.loads(run("schema", command).out)
        assert schema["title"] == f"corotui {command} --json"
    run("schema", "mice", code=2)


def test_schema_validation_rejects_invalid_documents() -> None:
    valid = {"schema": 1, "directory": "/x", "nodes": ["a"]}
    assert_described("new", valid)
    for invalid in ({**valid, "nodes": [1]}, {**valid, "schema": 2}, {"schema": 1, "nodes": []}, {**valid, "more": 1}):
        with pytest.raises(AssertionError, match="corotui schema new"):
            assert_described("new", invalid)


@pytest.mark.parametrize(
    "words",
    [
        "new {} a=root@10.0.0.1",
        "explain exit 8",
        "completion bash",
        "man apply",
        "build --list",
        "conf explain token",
        "practice fault --list",
        "conf new a=10.0.0.1 b=10.0.0.2",
        "doctor /nowhere",
        "conf explain --all",
    ],
)
def test_json_output_matches_schema(words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The autouse fixture `_described_documents` validates each document."""
    main([*words.format(tmp_path / "db").split(), "--json"])
    assert json.loads(capsys.readouterr().out)


def words(*typed: str) -> list[str]:
    return [word for word, _ in candidates(typed)]


@pytest.fixture
def cluster(tmp_path: Path) -> str:
    created = Directory.create(tmp_path / "db", "db")
    created.add_node(Node("alpha", "10.0.0.1"), Node("beta", "10.0.0.2"))
    return str(created.path)


def test_completion_of_the_first_argument_offers_commands_and_directories() -> None:
    assert words("") == [*COMMANDS, ":directory"]
    assert words("re") == ["restore", "restart", "ready", "recover", "reboot", "review", "report", ":directory"]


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
        (("explain", "memb"), ["member-lost", "member-missing", "membership"]),
        (("--read",), ["--readonly"]),
        ((), []),
        (("status", "--nonsense", ""), [":directory"]),
        (("status", "~nobody-has-this-name/db", "--ch"), ["--check"]),
        (("status", "x" * 300, "--ch"), ["--check"]),
    ],
)
def test_completion_offers_expected_candidates(typed: tuple[str, ...], offered: list[str]) -> None:
    assert words(*typed) == offered


def test_completion_offers_used_option_only_if_repeatable() -> None:
    assert "--json" not in words("apply", "--json", "--")
    assert "--without" in words("apply", "--without", "a", "--")


def test_completion_reads_nodes_from_given_directory(cluster: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert words("restart", cluster, "") == words("restart", "-C", cluster, "") == [DIRECTORY[0], "alpha", "beta"]
    assert words("restart", f"--directory={cluster}", "alpha", "b") == [DIRECTORY[0], "beta"]
    assert words("apply", cluster, "--without", "=", "a") == ["alpha"]  # bash splits --without=a
    assert words("apply", cluster, "--without=a") == ["--without=alpha"]
    assert words("member", "remove", cluster, "") == ["alpha", "beta"]
    monkeypatch.chdir(cluster)
    assert words("member", "remove", "") == [DIRECTORY[0], "alpha", "beta"]


def test_completion_omits_unsafe_names_in_cluster_toml(tmp_path: Path) -> None:
    (tmp_path / "cluster.toml").write_text(
        '[[node]]\nname = "$(reboot)"\n[[node]]\nname = "a\\n:file"\n[[node]]\nname = "ok"\nhost = "\\u001b[2J"\n'
    )
    assert candidates(("restart", "-C", str(tmp_path), "")) == [DIRECTORY, ("ok", "")]
    (tmp_path / "cluster.toml").write_text("node = 3")
    assert words("restart", "-C", str(tmp_path), "") == [DIRECTORY[0]]


def test_completion_ignores_oversized_cluster_toml(tmp_path: Path) -> None:
    (tmp_path / "cluster.toml").write_text('[[node]]\nname = "ok"\n' + "#\n" * MAX_TOML_SIZE)
    assert words("restart", "-C", str(tmp_path), "") == [DIRECTORY[0]]


def test_completion_does_not_block_on_named_pipe(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "cluster.toml")
    assert in_shell(f"__complete restart -C {tmp_path} ''").stdout == f"{DIRECTORY[0]}\n"


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.slow  # needs zsh and fish
def test_completion_script_has_valid_syntax(shell: str) -> None:
    subprocess.run([installed(shell), "-n"], input=shell_script(shell), text=True, check=True, timeout=60)


def test_bash_completes_node_name(cluster: str, tmp_path: Path) -> None:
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
    """Yield the corotui commands in the code blocks and inline code of a page.

    Inline code that consists of a command's name alone refers to the command, so its required arguments may be missing.
    """
    in_block = False
    for line in page.read_text(encoding="utf-8").splitlines():
        if line.strip().startswith("```"):
            in_block = not in_block
        elif in_block and (command := line.strip().removeprefix("$ ").removeprefix("python3 -m ")).startswith(
            "corotui "
        ):
            yield re.split(r" [|>] ", command)[0]
        elif not in_block:
            for command in re.findall(r"`(?:python3 -m )?(corotui [^`]*)`", line):
                is_name_only = command.removeprefix("corotui ") in COMMANDS
                yield f"{command} --help" if is_name_only else command


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_documented_commands_parse(page: Path) -> None:
    """The parser raises UsageError for an invalid command line."""
    commands = list(shown_commands(page))
    assert commands or page.name == "screens.md"
    for command in commands:
        words = shlex.split(command, comments=True)[1:]
        if words[0] not in COMMANDS:
            console_parser().parse_args(words)
            continue
        parser = COMMANDS[words[0]].parser()
        if words[-1] == "--help":
            with pytest.raises(SystemExit, match="0"):
                parser.parse_words(words[1:])
            continue
        args = parser.parse_words(words[1:])
        if words[:2] == ["practice", "fault"] and args.fault:
            assert args.fault in {fault.name for fault in FAULTS}


def all_options(parser: Parser) -> set[str]:
    """Return the options of a command and its subcommands."""
    below = parser.subparsers.values()
    return {name for option in parser.options for name in option.option_strings}.union(*map(all_options, below))


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_documented_options_exist(page: Path) -> None:
    """Checks the options in `COMMAND --option`, and options that are mentioned without a command."""
    options = {command: all_options(COMMANDS[command].parser()) for command in COMMANDS}
    anywhere = all_options(console_parser()).union(*options.values())
    for words in re.findall(r"`([^`\n]+)`", page.read_text(encoding="utf-8")):
        first = words.removeprefix("corotui ").split()[0]
        if first in COMMANDS or first.startswith("--"):
            for pattern in re.findall(r"(?<![\w-])--[a-z][a-z-]*\*?", words):
                assert fnmatch.filter(options.get(first, anywhere), pattern), words


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_documentation_links_resolve(page: Path) -> None:
    for link in re.findall(r"\]\(([^)]+)\)", page.read_text(encoding="utf-8")):
        if "://" in link:
            continue
        path, _, place = link.partition("#")
        target = page.parent / path if path else page
        assert target.exists(), link
        if place:
            headings = re.findall(r"^#+ (.*)$", target.read_text(encoding="utf-8"), re.MULTILINE)
            assert place in {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}, link


def test_guide_has_help_topic_for_each_screen() -> None:
    for name in ("Clusters", *(step.title() for step in Step), "Doctor"):
        topic = help_topic(name)
        assert topic.commands[0].startswith("corotui "), name
        assert all((topic.about, topic.why, topic.node_commands)), name


def test_guide_documents_all_host_fact_keys() -> None:
    text = (CHECKOUT / "corotui/guide/corosync-conf.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (`.+`) \| .+ \|$", text, re.MULTILINE)
    assert {key for row in rows for key in re.findall(r"`(\w+)`", row)} == set(HOST_KEYS)


def test_security_page_lists_files_left_on_nodes() -> None:
    text = (CHECKOUT / "corotui/guide/security.md").read_text(encoding="utf-8")
    assert f"corosync.conf{PREVIOUS_SUFFIX}`" in text
    assert all(f"{file}{REMOVED_SUFFIX}-…`" in text for file in ("authkey", "corosync.conf"))


def test_glossary_page_matches_glossary() -> None:
    text = (CHECKOUT / "corotui/guide/glossary.md").read_text(encoding="utf-8")
    _header, *rows = re.findall(r"^\| (.+) \| (.+) \|$", text, re.MULTILINE)
    assert dict(rows) == load_glossary()
