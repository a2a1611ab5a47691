"""The error for a host in place of a cluster directory, for commands that need a directory."""

from collections.abc import Sequence

from corotui.cli.definitions.arguments import add_login_options
from corotui.cli.definitions.command import Command
from corotui.cli.parser import Parser, is_cluster
from corotui.directory.hosts import describe_saving, is_destination, may_be_host_name
from corotui.errors import UsageError


def reject_host(command: Command, words: Sequence[str]) -> None:
    """Raise UsageError if a command line is invalid only because it has a host and login options in place of DIR."""
    login_parser = Parser(prog=f"corotui {command.name}", add_help=False, allow_abbrev=False)
    add_login_options(login_parser)
    try:
        login, others = login_parser.parse_known_args(words)
        args = command.parser().parse_words(others)
    except UsageError:
        return
    given = vars(args)
    places = [given.get("directory")]
    for name in ("nodes", "positionals", "words"):
        places += given.get(name, ())[:1]
    host = next((place for place in places if place not in (None, ".")), "")
    if command.name != "new" and not is_cluster(".") and (is_destination(host) or may_be_host_name(host)):
        step = describe_saving(host, sudo=login.sudo, key=login.key)
        raise UsageError(f"`corotui {command.name}` needs a cluster directory, not a host.", next_step=step)
