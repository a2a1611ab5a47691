"""The subcommands `fencing add` and `fencing remove`."""

import argparse

from corotui.cli.definitions.arguments import add_flag, add_pacemaker_overrides, add_service_options
from corotui.cli.parser import Parser


def add_device_subcommands(parser: Parser) -> None:
    """Add the subcommands that change fence devices."""
    _add(parser)
    _remove(parser)


def _add(parser: Parser) -> None:
    add = parser.add_subcommand(
        "add",
        summary="Set up or change fence devices, and enable fencing",
        description="""Installs the fence agent, and creates its devices: one for each node, or one with a plug for each
node. NAME=VALUE sets a parameter for all nodes, and NODE:NAME=VALUE for one node. On a terminal, corotui prompts for
what is missing. Without an agent, the command lists agents.

Pacemaker's configuration changes only after each node has read the power state of each peer. Passwords are stored only
in root-only files on the nodes. If Pacemaker would fence an absent node, the plan requires --allow-reset.

Repeat the command to change parameters. The others keep their values, and NAME= removes one.""",
        examples={
            "corotui fencing add db fence_ipmilan": "Prompt for the address of each BMC and for the login",
            "corotui fencing add db fence_apc ip=10.0.1.9 db1:plug=1 db2:plug=2": (
                "Use one device with a plug for each node"
            ),
            "corotui fencing add db fence_ipmilan --prompt password": "Change the password",
        },
    )
    add.add_argument(
        "words", nargs="*", metavar="DIR|AGENT|[NODE:]NAME=VALUE", help="cluster directory, agent, then its parameters"
    )
    add.add_argument(
        "--password-file",
        action="append",
        default=[],
        metavar="[[NODE:]NAME=]FILE",
        help="read the password, or the secret parameter NAME, from FILE; - is standard input; may be repeated",
    )
    add.add_argument("--password", help=argparse.SUPPRESS)  # refused; it would otherwise abbreviate --password-file
    add.add_argument(
        "--prompt", action="append", default=[], metavar="[NODE:]NAME", help="prompt for this secret; may be repeated"
    )
    add.add_argument("--name", default="", help="name of the device, or prefix of each node's device")
    add.add_argument("--survivor", default="", metavar="NODE", help="which of two nodes survives a network split")
    add_flag(add, "--parameters", help="list the agent's parameters instead of creating devices")
    add_service_options(add)
    add_pacemaker_overrides(add)


def _remove(parser: Parser) -> None:
    remove = parser.add_subcommand(
        "remove",
        summary="Remove fence devices",
        description="""Removes the devices with their constraints, fencing levels and unused password files. While
fencing is enabled, a plan that leaves a node without a device requires --disable-fencing or --allow-finding
node-unfenceable.""",
        examples={"corotui fencing remove db fence-ipmilan-db3": "Remove the device of a former node"},
    )
    remove.add_argument("words", nargs="*", metavar="DIR|DEVICE", help="cluster directory, then fence devices")
    add_flag(remove, "--disable-fencing", help="also disable fencing, which is safe only in a test cluster")
    add_service_options(remove)
    add_pacemaker_overrides(remove)
