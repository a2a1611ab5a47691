"""Tests that each flag of 0.6.0 still exists, including those that the help does not show."""

from corotui.cli.definitions import COMMANDS, console_parser
from corotui.cli.parser import Parser
from tests.support.released_recordings import INTERFACE, document

REMOVED = {("corotui conf format", "--corosync")}


def parser_of(command: str) -> Parser:
    _, *words = command.split()
    if not words:
        return console_parser()
    parser = COMMANDS[words[0]].parser()
    for word in words[1:]:
        parser = parser.subparsers[word]
    return parser


def test_released_flags_exist_except_for_the_listed_removals() -> None:
    missing = set()
    for command, flags in document(INTERFACE, "flags.json").items():
        missing |= {(command, flag) for flag in flags if flag not in parser_of(command)._option_string_actions}
    assert missing == REMOVED
