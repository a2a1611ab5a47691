"""Definitions of all commands: the single source for argument parsing, help, shell completion and manual pages.

Each module defines one group of commands. The commands are implemented in `corotui/cli/commands/`.
"""

from corotui import __version__
from corotui.cli.definitions.arguments import add_flag, add_host_key_option, add_login_options, add_no_doctor
from corotui.cli.definitions.command import EXIT_CODES, Command, Group
from corotui.cli.definitions.reference import GROUPS
from corotui.cli.parser import Parser

COMMANDS: dict[str, Command] = {command.name: command for group in GROUPS for command in group.commands}
"""All commands by name, in the order in which the help lists them."""

_USAGE = "corotui [options] [DIR|HOST]\n       corotui COMMAND [options] [DIR|HOST] ..."
_INTRODUCTION = """Set up, change, monitor and troubleshoot Corosync clusters over SSH.

Without a command, corotui opens the interactive console. DIR is a cluster directory, which holds cluster.toml and
corosync.conf. HOST is any node of a running cluster, as [USER@]HOST[:PORT]. The console, status, doctor, why, review,
watch and report accept a host and need no set-up. On a node, they need no argument.

Run `corotui COMMAND --help` for details and examples, and `corotui man index` for the manual."""


def console_parser() -> Parser:
    """Return the parser of `corotui [DIR|HOST]`."""
    parser = Parser(prog="corotui", add_help=False)
    console = parser.add_argument_group("Console options")
    console.add_argument(
        "directory",
        nargs="?",
        metavar="DIR|HOST",
        help="cluster directory, or any node (default: list all clusters; on a node without any, the local cluster)",
    )
    add_login_options(console)
    add_host_key_option(console)
    add_flag(console, "--readonly", help="disable all actions that change anything")
    add_flag(console, "--ascii", help="use only ASCII characters (default on a Linux virtual console)")
    add_flag(console, "--slow", help="redraw once per second, for slow connections")
    add_flag(console, "--no-mouse", help="do not capture the mouse")
    add_no_doctor(console)
    add_flag(console, "--tour", help="show the guided tour; see `corotui practice tour`")
    general = parser.add_argument_group("General options")
    general.add_argument("--version", action="version", version=f"corotui {__version__}", help="print the version")
    add_flag(general, "-h", "--help", help="print this help")
    return parser


def help_parser() -> Parser:
    """Return a parser whose help lists all commands by group."""
    parser = console_parser()
    parser.usage = _USAGE
    parser.description = "\n\n".join([_INTRODUCTION, *map(_format_group, GROUPS)])
    parser.epilog = EXIT_CODES
    return parser


def _format_group(group: Group) -> str:
    width = max(map(len, COMMANDS))
    lines = [f"  {command.name:{width}}  {command.help.summary}" for command in group.commands]
    return "\n".join([f"{group.title}:", *lines])
