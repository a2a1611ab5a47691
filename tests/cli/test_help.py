"""Every command and subcommand is documented, and the examples in its help are valid."""

import re
import shlex
from collections.abc import Iterator

import pytest

from corotui.cli.commands.reference import manual_page
from corotui.cli.definitions import COMMANDS
from corotui.cli.definitions.reference import GROUPS
from corotui.cli.parser import Parser, subcommands
from corotui.practice.faults import FAULTS_BY_NAME
from tests.support.command_line import CommandLine


def all_parsers() -> Iterator[Parser]:
    for command in COMMANDS.values():
        parser = command.parser()
        yield parser
        yield from parser.subparsers.values()


every_parser = pytest.mark.parametrize("parser", list(all_parsers()), ids=lambda parser: parser.prog)


@every_parser
def test_help_has_summary_description_and_example(parser: Parser) -> None:
    text = parser.help_text
    assert text is not None
    assert text.summary
    assert "\n" not in text.summary
    assert text.description
    assert text.examples
    printed = parser.format_help()
    assert text.summary in printed
    assert all(line in printed for line in text.examples)


@every_parser
def test_every_argument_has_help(parser: Parser) -> None:
    arguments = [action for action in (*parser.positionals, *parser.options) if not subcommands(action)]
    assert [action.dest for action in arguments if not action.help] == []


@every_parser
def test_help_examples_parse_and_use_the_command_they_document(parser: Parser) -> None:
    assert parser.help_text is not None
    for line in parser.help_text.examples:
        (invocation,) = re.findall(r"corotui [^>)]*", line)  # without the surrounding shell syntax
        assert invocation.startswith(parser.prog), line
        _, name, *words = shlex.split(invocation)
        args = COMMANDS[name].parser().parse_words(words)
        if getattr(args, "fault", None):
            assert args.fault in FAULTS_BY_NAME


def test_overview_lists_each_command_under_its_group(run: CommandLine) -> None:
    paragraphs = [paragraph.splitlines() for paragraph in run("--help").out.split("\n\n")]
    listed = {heading: [line.split()[0] for line in lines] for heading, *lines in paragraphs}
    page = manual_page(None)
    for group in GROUPS:
        assert listed[f"{group.title}:"] == [command.name for command in group.commands]
        assert f".SS {group.title}\n" in page


def test_member_remove_accepts_several_nodes_and_its_help_lists_the_argument_once() -> None:
    parser = COMMANDS["member"].parser()
    assert len(re.findall(r"^  NODE\b", parser.subparsers["remove"].format_help(), re.MULTILINE)) == 1
    args = parser.parse_words(["remove", "db", "a", "b", "--dead"])
    assert (args.node, args.others) == ("a", ["b"])
