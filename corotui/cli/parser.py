"""The argument parser. Its messages go through Output, like all other messages."""

import argparse
import os
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any, NoReturn

from corotui.classes import dataclass
from corotui.cli.output import Output
from corotui.errors import UsageError

CURSOR = "\0"
"""Placeholder for the word that a shell wants to complete."""


class CursorReached(Exception):
    """Raised during shell completion when the parser reaches the argument that is being completed."""

    def __init__(self, argument: argparse.Action) -> None:
        super().__init__()
        self.argument = argument


@dataclass(frozen=True, slots=True)
class Help:
    """The documentation of a command or subcommand."""

    summary: str
    """A one-line summary of the command, in the imperative and without a final period."""
    description: str
    examples: Mapping[str, str]
    """Maps each example command line to a description of what it does."""

    def format_examples(self) -> str:
        entries = [f"  # {purpose}\n  {line}" for line, purpose in self.examples.items()]
        return "Examples:\n" + "\n\n".join(entries)


class _HelpFormatter(argparse.HelpFormatter):
    """Wraps each paragraph to the terminal width, except paragraphs that contain indented lines."""

    def _fill_text(self, text: str, width: int, indent: str) -> str:
        paragraphs = []
        for paragraph in text.split("\n\n"):
            is_preformatted = any(line.startswith("  ") for line in paragraph.split("\n"))
            paragraphs.append(paragraph if is_preformatted else "\n".join(_wrap(paragraph, width)))
        return "\n\n".join(paragraphs)

    def _split_lines(self, text: str, width: int) -> list[str]:
        return _wrap(text, width)


def _wrap(text: str, width: int) -> list[str]:
    """Wrap text without breaking flags such as --allow-quorum-loss at a hyphen."""
    return textwrap.wrap(" ".join(text.split()), width, break_on_hyphens=False)


class Parser(argparse.ArgumentParser):
    """An ArgumentParser whose error messages can safely quote untrusted arguments. Subparsers have the same class.

    Every parser with --help also has --json and --quiet, which may appear before or after a subcommand.
    """

    def __init__(self, *, help_text: Help | None = None, **options: Any) -> None:  # Any: passed to ArgumentParser
        super().__init__(formatter_class=_HelpFormatter, **options)
        self.color = False  # argparse colours the help, but Output shows escape sequences as text
        self.help_text = help_text
        self._subcommands: argparse._SubParsersAction[Parser] | None = None
        self._positionals.title = "Arguments"
        self._optionals.title = "Options"
        if help_text is not None:
            self.description = f"{help_text.summary}.\n\n{help_text.description}"
            self.epilog = help_text.format_examples()
        if self.add_help:
            for text, *names in (
                ("print machine-readable output on stdout", "--json"),
                ("print only results and errors", "-q", "--quiet"),
            ):
                self.add_argument(*names, action="store_true", default=argparse.SUPPRESS, help=text)

    def add_subcommands(self, *, dest: str, required: bool) -> None:
        """Add the argument that selects a subcommand, and store the subcommand's name in `dest`."""
        self._subcommands = self.add_subparsers(
            title="Subcommands", dest=dest, required=required, metavar="SUBCOMMAND", parser_class=Parser
        )

    def add_subcommand(self, name: str, *, summary: str, description: str, examples: Mapping[str, str]) -> Parser:
        """Add a subcommand and return its parser. Call `add_subcommands` first."""
        assert self._subcommands is not None
        return self._subcommands.add_parser(name, help=summary, help_text=Help(summary, description, examples))

    def error(self, message: str) -> NoReturn:
        raise UsageError(f"{self.prog}: {message}", changed="", next_step=f"Run `{self.prog} --help` for usage.")

    def parse_words(self, words: Sequence[str]) -> argparse.Namespace:
        """Parse a command line whose options may appear anywhere, including between DIR and the next argument.

        argparse does not support this with subcommands, so a subcommand that takes DIR is parsed directly.
        """
        choice = next(filter(subcommands, self.positionals), None)
        if choice is None:
            return self.parse_intermixed_args(words)
        chosen = subcommands(choice).get(words[0]) if words else None
        if chosen and chosen.get_default("directory") == ".":
            return chosen.parse_intermixed_args(words[1:], argparse.Namespace(**{choice.dest: words[0]}))
        return self.parse_args(words)

    def _get_values(self, action: argparse.Action, words: list[str]) -> Any:  # Any: the type of the argument
        if CURSOR in (words[:1] if subcommands(action) else words):
            raise CursorReached(action)
        return super()._get_values(action, words)

    def _print_message(self, message: str, file: object = None) -> None:
        out = Output(json=False)
        out.block(message.rstrip())
        out.flush()

    @property
    def options(self) -> list[argparse.Action]:
        """The options that appear in the help."""
        return [action for action in self._actions if action.option_strings and action.help != argparse.SUPPRESS]

    @property
    def positionals(self) -> list[argparse.Action]:
        """The positional arguments, including the one that selects a subcommand."""
        return [action for action in self._actions if not action.option_strings]

    @property
    def subparsers(self) -> Mapping[str, Parser]:
        """The parsers of the subcommands by name."""
        return {} if self._subcommands is None else subcommands(self._subcommands)


def subcommands(action: argparse.Action) -> Mapping[str, Parser]:
    """Return the parsers of the subcommands that an argument selects.

    The result is empty if the argument does not select a subcommand.
    """
    return action.choices if isinstance(action.choices, dict) else {}


def is_cluster(word: str) -> bool:
    """True if a command-line argument is the path of a cluster directory."""
    return os.path.exists(os.path.expanduser(f"{word}/cluster.toml"))  # noqa: PTH110, PTH111 - Path can raise
