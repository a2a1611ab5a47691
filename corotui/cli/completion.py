"""Completes command lines: with the arguments that the parsers know, and the names in the cluster directory.

The shell scripts beside this module call `corotui __complete WORD…`. The last word is the one under the cursor.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from corotui.cli.definitions import COMMANDS, console_parser
from corotui.cli.parser import CURSOR, CursorReached, Parser, is_cluster, subcommands
from corotui.cluster.model import name_fault
from corotui.errors import UsageError

Candidate = tuple[str, str]
"""A word and what it means. A word that begins with a colon asks the shell to complete names of files itself."""
SHELLS = ("bash", "zsh", "fish")
DIRECTORY: Candidate = (":directory", "")


def shell_script(shell: str) -> str:
    """The script that teaches a shell to complete corotui's command lines."""
    return Path(__file__).with_name(f"completion.{shell}").read_text(encoding="utf-8")


def print_candidates(words: Sequence[str]) -> int:
    """Prints what may stand in place of the last word: a candidate a line, its meaning behind a tab."""
    for word, meaning in candidates(words):
        sys.stdout.write(f"{word}\t{meaning}\n" if meaning else f"{word}\n")
    sys.stdout.flush()
    return 0


def candidates(words: Sequence[str]) -> list[Candidate]:
    """What may stand in place of the last of the words after `corotui`."""
    if not words:
        return []
    before = [word for word in words[:-1] if word != "="]  # bash makes three words of --without=a
    option, equals, current = ("" if words[-1] == "=" else words[-1]).rpartition("=")
    if before and before[0] in COMMANDS:
        found = _after(COMMANDS[before[0]].parser(), before[1:], option + equals, current)
    else:
        found = _after(console_parser(), before, option + equals, current)
        if not before and not current.startswith("-"):
            found = [*((name, command.help.summary) for name, command in COMMANDS.items()), *found]
    return [
        (option + equals + word, meaning)
        for word, meaning in found
        if word.startswith(current) or (word[0] == ":" and not option)
    ]


def _after(parser: Parser, words: Sequence[str], option: str, current: str) -> list[Candidate]:
    """What may follow the words. `option`: the "--without=" of a word such as "--without=node1"."""
    arguments = list(dict.fromkeys(_expected(parser, words, option)))
    if current.startswith("-") and not any(argument.option_strings for argument in arguments):
        for word in words:
            parser = next((subcommands(each)[word] for each in parser.positionals if word in subcommands(each)), parser)
        return [
            (name, each.help or "")
            for each in parser.options
            for name in each.option_strings
            if name.startswith("--") and (name not in words or isinstance(each.default, list))
        ]
    directory = next((word for word in (each.rpartition("=")[2] for each in words) if is_cluster(word)), ".")
    return list(dict.fromkeys(value for argument in arguments for value in _values(argument, directory)))


def _expected(parser: Parser, words: Sequence[str], option: str) -> Iterator[argparse.Action]:
    """The arguments that the next word may belong to.

    That can depend on the number of words after it, as with optional arguments. So up to two more words are tried.
    """
    for count in (2, 1, 0):
        with suppress(UsageError):
            try:
                parser.parse_words([*words, option + CURSOR, *["x"] * count])
            except CursorReached as reached:
                yield reached.argument


def _values(argument: argparse.Action, directory: str) -> list[Candidate]:
    if subcommands(argument):
        return [(each.dest, each.help or "") for each in getattr(argument, "_choices_actions", ())]
    if argument.choices:
        return [(str(choice), "") for choice in argument.choices]
    kinds = str(argument.metavar).replace("|", " ").split()
    return [value for kind in kinds for value in _values_of(kind, directory)]


def _nodes(directory: str) -> list[Candidate]:
    """The nodes of a cluster.toml. Anybody may have written the file, so only names that are safe in a shell count."""
    import tomllib

    try:
        tables = tomllib.loads((Path(directory).expanduser() / "cluster.toml").read_text(encoding="utf-8"))["node"]
        names = [(str(table["name"]), str(table.get("host", ""))) for table in tables]
    except (OSError, ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return []
    return [(name, host if host.isprintable() else "") for name, host in names if not name_fault(name)]


def _values_of(kind: str, directory: str) -> list[Candidate]:
    """The candidates for a word of the help, such as NODE. Only what that word needs is imported."""
    match kind:
        case "DIR":
            return [DIRECTORY]
        case "FILE":
            return [(":file", "")]
        case "NODE" | "OLD":
            return _nodes(directory)
        case "KEY":
            from corotui.conf import options

            return [(option.key, option.doc) for option in options.ALL]
        case "FAULT":
            from corotui.practice.faults import FAULTS

            return [(fault.name, fault.title) for fault in FAULTS]
        case "CODE" | "WORD":
            from corotui.messages.glossary import load_finding_codes, load_glossary

            known = load_finding_codes() if kind == "CODE" else load_glossary()
            return [(word, means) for word, means in known.items() if " " not in word]
    return []
