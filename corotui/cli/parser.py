"""The parser of command lines. Its messages go through Output, like all others."""

from __future__ import annotations

import argparse
import os
from collections.abc import Mapping, Sequence
from typing import Any, NoReturn

from corotui.cli.output import Output
from corotui.errors import UsageError

CURSOR = "\0"
"""Stands for the word that is being typed, when a shell asks how to complete that word."""


class CursorReached(Exception):
    """The parser has come to the argument to which the word CURSOR belongs."""

    def __init__(self, argument: argparse.Action) -> None:
        super().__init__()
        self.argument = argument


class _HelpFormatter(argparse.HelpFormatter):
    """Fits the paragraphs of a text to the terminal. Those that are indented keep their lines."""

    def _fill_text(self, text: str, width: int, indent: str) -> str:
        fill = super()._fill_text
        paragraphs = text.split("\n\n")
        return "\n\n".join(each if each.startswith("  ") else fill(each, width, indent) for each in paragraphs)


class Parser(argparse.ArgumentParser):
    """An ArgumentParser whose messages may quote any argument. Subparsers are of this class, too.

    A parser with --help also has --json and --quiet, which may come before and after a subcommand.
    """

    def __init__(self, *arguments: Any, **named: Any) -> None:  # Any: those of ArgumentParser
        super().__init__(*arguments, **{"formatter_class": _HelpFormatter, **named})
        self.color = False  # from Python 3.14 on help is coloured, and Output shows escape sequences as text
        if self.add_help:
            for text, *names in (
                ("machine-readable output on stdout", "--json"),
                ("say nothing but results and errors", "-q", "--quiet"),
            ):
                self.add_argument(*names, action="store_true", default=argparse.SUPPRESS, help=text)

    def error(self, message: str) -> NoReturn:
        raise UsageError(f"{self.prog}: {message}", changed="", next_step=f"`{self.prog} --help` names the arguments.")

    def parse_words(self, words: Sequence[str]) -> argparse.Namespace:
        """Parses a command line with options at any place, also between DIR and what follows it.

        argparse cannot do that for a verb with subcommands, so one that takes DIR is asked by itself.
        """
        choice = next(filter(subcommands, self.positionals), None)
        if choice is None:
            return self.parse_intermixed_args(words)
        chosen = subcommands(choice).get(words[0]) if words else None
        if chosen and chosen.get_default("directory") == ".":
            return chosen.parse_intermixed_args(words[1:], argparse.Namespace(**{choice.dest: words[0]}))
        return self.parse_args(words)

    def _get_values(self, action: argparse.Action, words: list[str]) -> Any:  # Any: the type of that argument
        if CURSOR in (words[:1] if subcommands(action) else words):
            raise CursorReached(action)
        return super()._get_values(action, words)

    def _print_message(self, message: str, file: object = None) -> None:
        out = Output(json=False)
        out.block(message.rstrip())
        out.flush()

    @property
    def options(self) -> list[argparse.Action]:
        """The arguments that begin with a hyphen and are in the help."""
        return [action for action in self._actions if action.option_strings and action.help != argparse.SUPPRESS]

    @property
    def positionals(self) -> list[argparse.Action]:
        """The arguments without a hyphen, a choice of subcommands included."""
        return [action for action in self._actions if not action.option_strings]


def subcommands(action: argparse.Action) -> Mapping[str, Parser]:
    """The parsers of the subcommands among which this argument chooses; empty for any other argument."""
    return action.choices if isinstance(action.choices, dict) else {}


def is_cluster(word: str) -> bool:
    """Whether a word of the command line names a cluster directory."""
    return os.path.exists(os.path.expanduser(f"{word}/cluster.toml"))  # noqa: PTH110, PTH111 - Path raises
