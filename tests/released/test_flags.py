"""Tests that each flag of a release, and each abbreviation that the release accepted, still means the same flag."""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from corotui.cli.definitions import COMMANDS, console_parser
from corotui.cli.parser import Parser
from corotui.errors import UsageError

RECORDS = sorted(Path(__file__).parent.glob("*/flags.json"))
TAKEN = {("corotui member add", "--key")}
"""Abbreviations that became the full name of another flag in a release."""


def parser_of(command: str) -> Parser:
    _, *words = command.split()
    if not words:
        return console_parser()
    parser = COMMANDS[words[0]].parser()
    for word in words[1:]:
        parser = parser.subparsers[word]
    return parser


def accepted_words(flags: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield each word that argparse accepts with these flags, and the flag that it means."""
    for flag in flags:
        yield flag, flag
        for length in range(len("--x"), len(flag)):
            if sum(other.startswith(flag[:length]) for other in flags) == 1:
                yield flag[:length], flag


def meanings(parser: Parser, word: str) -> list[str]:
    if word in parser._option_string_actions:
        return [word]
    return [match[1] for match in parser._get_option_tuples(word)]


@pytest.mark.parametrize("record", RECORDS, ids=lambda path: path.parent.name)
def test_released_flags_and_their_abbreviations_keep_their_meaning(record: Path) -> None:
    changed = []
    for command, flags in json.loads(record.read_text()).items():
        parser = parser_of(command)
        for word, flag in accepted_words(flags):
            if meanings(parser, word) != [flag] and (command, word) not in TAKEN:
                changed.append(f"{command} {word} meant {flag}")
    assert changed == [], "Add the shortest word for each flag to corotui/cli/abbreviations.py."


@pytest.mark.parametrize("words", [["--f", "host-firewall"], ["--f=host-firewall"]])
def test_released_abbreviation_takes_its_value(words: list[str]) -> None:
    parser = COMMANDS["doctor"].parser()
    assert parser.parse_words(["db", *words]) == parser.parse_words(["db", "--fix", "host-firewall"])


def test_word_that_no_release_accepted_stays_ambiguous() -> None:
    with pytest.raises(UsageError):
        COMMANDS["reboot"].parser().parse_words(["db", "--allow"])
