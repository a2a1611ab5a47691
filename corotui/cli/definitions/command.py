"""The types that describe a command and a group of commands."""

import argparse
from collections.abc import Callable, Mapping
from dataclasses import field
from importlib import import_module
from inspect import iscoroutinefunction
from types import ModuleType
from typing import Any
lazy import asyncio

from corotui.classes import dataclass
from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.parser import Help, Parser
from corotui.cluster.gap_log import noting_gaps
lazy from corotui.ssh.preload import preload_asyncssh

AddArguments = Callable[[Parser], None]
Condition = Callable[[argparse.Namespace], bool]
Implementation = Callable[[argparse.Namespace, Output], Any]  # Any: an exit code, or a coroutine that returns it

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
    other_modules: Mapping[str, Condition]
    """The modules that replace `module` if the arguments meet a condition. Each has a function of the same name too."""
    handles_errors: bool
    """True if `module` has a function `on_error`, which may print an error in its own format."""

    def load(self, args: argparse.Namespace | None = None) -> ModuleType:
        """Import the module that implements the command for these arguments."""
        return import_module(f"corotui.cli.commands.{self._module_for(args)}")

    def _module_for(self, args: argparse.Namespace | None) -> str:
        chosen = self.module
        for module, condition in self.other_modules.items():
            if args is not None and condition(args):
                chosen = module
        return chosen

    def implementation(self, args: argparse.Namespace) -> Implementation:
        """Return the function or coroutine function that runs the command for these arguments."""
        function: Implementation = getattr(self.load(args), self.name.replace("-", "_"))
        return function

    def run(self, args: argparse.Namespace, out: Output) -> int:
        """Run the command and return its exit code. Only a coroutine gets an event loop."""
        if "accept_new_host_keys" in args and self._module_for(args) == self.module:  # the command logs in to nodes
            preload_asyncssh()
        implementation = self.implementation(args)
        if not iscoroutinefunction(implementation):
            return int(implementation(args, out))
        with noting_gaps(out.gap_log):
            code = int(asyncio.run(implementation(args, out)))
        if not out.has_named_gaps:
            for line in out.gap_lines():
                out.info(line)
        return code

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
        self,
        *,
        module: str,
        summary: str,
        description: str,
        examples: dict[str, str],
        other_modules: Mapping[str, Condition] | None = None,
        handles_errors: bool = False,
    ) -> Callable[[AddArguments], AddArguments]:
        """Return a decorator that registers a command.

        The decorated function is named after the command, and adds the command's arguments to a parser.
        """

        def register(add_arguments: AddArguments) -> AddArguments:
            name = add_arguments.__name__.replace("_", "-")
            help_text = Help(summary, description, examples)
            self.commands.append(Command(name, module, help_text, add_arguments, other_modules or {}, handles_errors))
            return add_arguments

        return register
