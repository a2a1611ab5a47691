"""Commands that document corotui itself."""

import argparse
from collections.abc import Collection, Iterator

from corotui.cli.definitions.actions import GROUP as ACTIONS
from corotui.cli.definitions.change import GROUP as CHANGE
from corotui.cli.definitions.command import Group
from corotui.cli.definitions.conf import GROUP as CONF
from corotui.cli.definitions.monitor import GROUP as MONITOR
from corotui.cli.definitions.practice import GROUP as PRACTICE
from corotui.cli.definitions.reboot import GROUP as PATCH
from corotui.cli.definitions.setup import GROUP as SETUP
from corotui.cli.definitions.troubleshoot import GROUP as TROUBLESHOOT
from corotui.cli.parser import Parser
from corotui.manual import page_names, page_topic

GROUP = Group("Help")
GROUPS: tuple[Group, ...] = (SETUP, CHANGE, ACTIONS, PATCH, MONITOR, TROUBLESHOOT, CONF, PRACTICE, GROUP)
"""All command groups, in the order in which the help lists them.

`corotui man` and `corotui schema` accept the name of any command in these groups.
"""


def _command_names() -> Collection[str]:
    return [command.name for group in GROUPS for command in group.commands]


class _Topics:
    """The choices of `corotui man`. The shell completes commands and pages, but any other word is a valid search."""

    def __iter__(self) -> Iterator[str]:
        yield from _command_names()
        yield from map(page_topic, page_names())

    def __contains__(self, word: object) -> bool:
        return True


def _is_for_guide(args: argparse.Namespace) -> bool:
    return bool(args.words) or args.topic not in (None, *_command_names())


@GROUP.command(
    module="reference",
    other_modules={"guide": _is_for_guide},
    summary="Show or search the manual",
    description="""Shows a page of the manual, or lists the sections that contain the given words. The exit code is 2 if
nothing matches.

The name of a command shows the command's reference page, as troff source if standard output is not a terminal. For a
page with the same name, add ".md". If corotui is installed, `man corotui` and `man corotui-apply` also work.""",
    examples={
        "corotui man index": "List the pages by task",
        "corotui man no-quorum": "Show a page",
        "corotui man database is down": "Search the manual",
        "corotui man apply": "Show the options of `corotui apply`",
    },
)
def man(parser: Parser) -> None:
    parser.add_argument(
        "topic",
        nargs="?",
        choices=_Topics(),
        metavar="TOPIC",
        help="page, PAGE/SECTION, command, or word to search for (default: the list of commands)",
    )
    parser.add_argument("words", nargs="*", default=[], metavar="WORD", help="more words to search for")


@GROUP.command(
    module="schema",
    summary="Print the JSON Schema of a command's --json output",
    description="""Every JSON document has a "schema" key with the schema version. New keys may be added within a
version. The version increases if a key is removed or changes its meaning.

Commands that change a cluster print one document per line for each event, with the result on the last line.""",
    examples={"corotui schema status": "Print the schema of `corotui status --json`"},
)
def schema(parser: Parser) -> None:
    parser.add_argument("command", choices=_command_names(), metavar="COMMAND", help="command to describe")


@GROUP.command(
    module="reference",
    summary="Print a shell completion script",
    description="The script completes commands, options, node names, finding codes and corosync.conf keys.",
    examples={
        'eval "$(corotui completion bash)"': "For bash, add this line to ~/.bashrc",
        "source <(corotui completion zsh)": "For zsh, add this line to ~/.zshrc after compinit",
        "corotui completion fish > ~/.config/fish/completions/corotui.fish": "For fish, run this command once",
    },
)
def completion(parser: Parser) -> None:
    parser.add_argument("shell", choices=("bash", "zsh", "fish"), help="shell to print the script for")
