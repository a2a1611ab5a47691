"""The types that describe a command and a group of commands."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from dataclasses import dataclass, field
from importlib import import_module
from types import ModuleType

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.parser import Help, Parser

AddArguments = Callable[[Parser], None]

EXIT_CODES = "Exit codes:\n" + "\n".join(f"  {code:<4} {meaning}" for code, meaning in exit_codes.MEANINGS.items())
"""The description of the exit codes, which is the last section of each command's help."""


@dataclass(frozen=True, slots=True)
class Command:
    """A top-level command, such as `corotui apply`."""

    name: str
    module: str
    """The module in `corotui.cli.commands` that implements the command, in a function of the same name."""
    help: Help
    add_arguments: AddArguments

    def load(self) -> ModuleType:
        """Import the module that implements the command."""
        return import_module(f"corotui.cli.commands.{self.module}")

    async def run(self, args: argparse.Namespace, out: Output) -> int:
        """Run the command and return its exit code."""
        implementation = getattr(self.load(), self.name.replace("-", "_"))
        return int(await implementation(args, out))

    def parser(self) -> Parser:
        """Return the parser of the command's arguments."""
        parser = Parser(prog=f"corotui {self.name}", help_text=self.help)
        parser.epilog = f"{parser.epilog}\n\n{EXIT_CODES}"
        self.add_arguments(parser)
        return parser


@dataclass(frozen=True, slots=True)
class Group:
    """The commands that the help lists under one heading."""

    title: str
    commands: list[Command] = field(default_factory=list)

    def command(
        self, *, module: str, summary: str, description: str, examples: dict[str, str]
    ) -> Callable[[AddArguments], AddArguments]:
        """Return a decorator that registers a command.

        The decorated function is named after the command, and adds the command's arguments to a parser.
        """

        def register(add_arguments: AddArguments) -> AddArguments:
            name = add_arguments.__name__.replace("_", "-")
            self.commands.append(Command(name, module, Help(summary, description, examples), add_arguments))
            return add_arguments

        return register
