"""Shell completion, based on the argument parsers and the node names in the cluster directory.

The shell scripts next to this module call `corotui __complete WORD…`. The last word is the one under the cursor.
"""

import argparse
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from corotui.cli.definitions import COMMANDS, console_parser
from corotui.cli.parser import CURSOR, CursorReached, Parser, is_cluster, subcommands
from corotui.cluster.model import name_fault
from corotui.errors import FileError, UsageError
lazy from corotui.conf import options
lazy from corotui.directory.files import read_toml
lazy from corotui.logs.messages.glossary import load_finding_codes, load_glossary
lazy from corotui.practice.faults import FAULTS

Candidate = tuple[str, str]
"""A shell completion and its description. The values ":file" and ":directory" make the shell complete paths itself."""
SHELLS = ("bash", "zsh", "fish")
DIRECTORY: Candidate = (":directory", "")


def shell_script(shell: str) -> str:
    """Return the completion script for a shell."""
    return Path(__file__).with_name(f"completion.{shell}").read_text(encoding="utf-8")


def print_candidates(words: Sequence[str]) -> int:
    """Print the completions of the last word, one per line, with the description after a tab."""
    for word, meaning in candidates(words):
        sys.stdout.write(f"{word}\t{meaning}\n" if meaning else f"{word}\n")
    sys.stdout.flush()
    return 0


def candidates(words: Sequence[str]) -> list[Candidate]:
    """Return the completions of the last word. `words` are the words after `corotui`."""
    if not words:
        return []
    before = [word for word in words[:-1] if word != "="]  # bash splits --without=a into three words
    option, equals, current = ("" if words[-1] == "=" else words[-1]).rpartition("=")
    if before and before[0] in COMMANDS:
        found = _next_word_candidates(COMMANDS[before[0]].parser(), before[1:], option + equals, current)
    else:
        found = _next_word_candidates(console_parser(), before, option + equals, current)
        if not before and not current.startswith("-"):
            found = [*((name, command.help.summary) for name, command in COMMANDS.items()), *found]
    return [
        (option + equals + word, meaning)
        for word, meaning in found
        if word.startswith(current) or (word[0] == ":" and not option)
    ]


def _next_word_candidates(parser: Parser, words: Sequence[str], option: str, current: str) -> list[Candidate]:
    """Return the candidates for the next word. `option` is the prefix "--without=" of "--without=node1", or ""."""
    arguments = list(dict.fromkeys(_possible_arguments(parser, words, option)))
    if current.startswith("-") and not any(argument.option_strings for argument in arguments):
        for word in words:
            parser = parser.subparsers.get(word, parser)
        return [
            (name, action.help or "")
            for action in parser.options
            for name in action.option_strings
            if name.startswith("--") and (name not in words or isinstance(action.default, list))
        ]
    values = (word.rpartition("=")[2] for word in words)
    directory = next(filter(is_cluster, values), ".")
    return list(dict.fromkeys(value for argument in arguments for value in _values(argument, directory)))


def _possible_arguments(parser: Parser, words: Sequence[str], option: str) -> Iterator[argparse.Action]:
    """Yield the arguments that the next word could belong to.

    With optional arguments this depends on how many words follow, so up to two extra words are tried.
    """
    for count in (2, 1, 0):
        with suppress(UsageError):
            try:
                parser.parse_words([*words, option + CURSOR, *["x"] * count])
            except CursorReached as reached:
                yield reached.argument


def _values(argument: argparse.Action, directory: str) -> list[Candidate]:
    if subcommands(argument):
        return [(choice.dest, choice.help or "") for choice in getattr(argument, "_choices_actions", ())]
    if argument.choices:
        return [(str(choice), "") for choice in argument.choices]
    kinds = str(argument.metavar).replace("|", " ").split()
    return [value for kind in kinds for value in _values_of(kind, directory)]


def _nodes(directory: str) -> list[Candidate]:
    """Return the nodes in cluster.toml. The file is untrusted, so names that are unsafe in a shell are omitted."""
    try:
        document = read_toml(Path(directory).expanduser() / "cluster.toml", check_owner=False) or {}
        tables = document["node"]
        names = [(str(table["name"]), str(table.get("host", ""))) for table in tables]
    except FileError, ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return []
    return [(name, host if host.isprintable() else "") for name, host in names if not name_fault(name)]


def _values_of(kind: str, directory: str) -> list[Candidate]:
    """Return the completions for an argument type such as NODE. Imports are local so that completion stays fast."""
    match kind:
        case "DIR":
            return [DIRECTORY]
        case "FILE":
            return [(":file", "")]
        case "NODE" | "OLD":
            return _nodes(directory)
        case "KEY":
            return [(option.key, option.doc) for option in options.all_options()]
        case "FAULT":
            return [(fault.name, fault.title) for fault in FAULTS]
        case "CODE" | "WORD":
            known = load_finding_codes() if kind == "CODE" else load_glossary()
            return [(word, meaning) for word, meaning in known.items() if " " not in word]
    return []
