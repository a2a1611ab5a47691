"""`corotui practice` and its subcommands, which manage practice clusters on this machine."""

import argparse
from pathlib import Path
from typing import Any

from corotui.cli.definitions.arguments import add_flag
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser

GROUP = Group("Practice")

_NAME_HELP = "name of the practice cluster (default: practice)"


@GROUP.command(
    module="practice",
    summary="Run a practice cluster on this machine",
    description="""A practice cluster consists of Debian containers with systemd and sshd that run the real corosync.
Without a subcommand, corotui starts a practice cluster and opens the console on it.""",
    examples={
        "corotui practice tour": "Take a guided tour: set up a cluster, break it and fix it",
        "corotui practice": "Start three nodes and open the console",
        "corotui practice down": "Remove the practice cluster",
    },
)
def practice(parser: Parser) -> None:
    _add_shape_options(parser)
    parser.add_argument("--name", default="practice", help=_NAME_HELP)
    parser.add_subcommands(dest="action", required=False)
    for add_subcommand in (_tour, _up, _status, _exec, _fault, _drill, _heal, _down):
        add_subcommand(parser).add_argument("--name", default=argparse.SUPPRESS, help=_NAME_HELP)


def _tour(parser: Parser) -> Parser:
    tour = parser.add_subcommand(
        "tour",
        summary="Take a guided tour of the console",
        description="Starts a practice cluster and guides you through setting it up, breaking it and fixing it.",
        examples={
            "corotui practice tour": "Start the tour",
            "corotui practice tour --pacemaker": "Start the tour with Pacemaker resources",
        },
    )
    _add_shape_options(tour)
    return tour


def _up(parser: Parser) -> Parser:
    up = parser.add_subcommand(
        "up",
        summary="Start the nodes without opening the console",
        description="""Starts the nodes and creates a cluster directory for them. If the practice cluster is already
running, a larger --nodes value starts additional nodes, which you can then add with `corotui member add`.""",
        examples={
            "corotui practice up --nodes 3": "Start three nodes without corosync",
            "corotui practice up --pacemaker --release bookworm": "Start Debian 12 nodes with Pacemaker",
            "corotui practice up --postgresql": "Start nodes with replicated PostgreSQL and a client",
        },
    )
    _add_shape_options(up)
    return up


def _status(parser: Parser) -> Parser:
    return parser.add_subcommand(
        "status",
        summary="Show the nodes and the active faults",
        description="""Shows the cluster directory, the address and state of each node, and the injected faults. With
PostgreSQL, it also shows the client's acknowledged, failed and lost writes, and its longest outage.""",
        examples={"corotui practice status": "Show the default practice cluster"},
    )


def _exec(parser: Parser) -> Parser:
    execute = parser.add_subcommand(
        "exec",
        summary="Run a command on a node as root",
        description="Runs the command attached to this terminal and exits with its exit code.",
        examples={"corotui practice exec node1 -- ip addr": "Show the addresses of node1"},
    )
    execute.add_argument("node", metavar="NODE", help="name of the node")
    execute.add_argument("command", nargs=argparse.REMAINDER, metavar="-- CMD", help="command and its arguments")
    return execute


def _fault(parser: Parser) -> Parser:
    fault = parser.add_subcommand(
        "fault",
        summary="Inject a fault into a node",
        description="""The fault stays active until you fix it or run `corotui practice heal`. Without FAULT, the
available faults are listed.""",
        examples={
            "corotui practice fault --list": "List the available faults",
            "corotui practice fault host-firewall node2": "Block corosync's traffic on node2",
        },
    )
    fault.add_argument("fault", nargs="?", metavar="FAULT", help="name of the fault")
    fault.add_argument("node", nargs="?", metavar="NODE", help="name of the node")
    add_flag(fault, "--list", help="list the available faults")
    return fault


def _drill(parser: Parser) -> Parser:
    drill = parser.add_subcommand(
        "drill",
        summary="Inject a hidden fault for you to diagnose",
        description="""Injects one fault into one node without showing which. Investigate the cluster, then run the
command again with your answer. The exit code is 1 if the answer is wrong.""",
        examples={
            "corotui practice drill": "Start a drill, or show its question again",
            "corotui practice drill host-firewall node2": "Give your answer",
        },
    )
    drill.add_argument("fault", nargs="?", metavar="FAULT", help="the fault that you diagnosed")
    drill.add_argument("node", nargs="?", metavar="NODE", help="the node that has the fault")
    add_flag(drill, "--reveal", help="give up and show the answer")
    return drill


def _heal(parser: Parser) -> Parser:
    return parser.add_subcommand(
        "heal",
        summary="Remove all injected faults",
        description="Reverts the faults that `corotui practice fault` and `corotui practice drill` have injected.",
        examples={"corotui practice heal": "Remove all faults"},
    )


def _down(parser: Parser) -> Parser:
    return parser.add_subcommand(
        "down",
        summary="Remove the practice cluster",
        description="Removes the nodes and the cluster directory. The node image is kept for future practice clusters.",
        examples={"corotui practice down": "Remove the default practice cluster"},
    )


def _add_shape_options(parser: Parser) -> None:
    """Add the options that describe the practice nodes.

    An option that is not given is absent from the argparse namespace.
    """

    def add(*names: str, **options: Any) -> None:  # Any: passed to argparse
        parser.add_argument(*names, default=argparse.SUPPRESS, **options)

    add("--nodes", type=int, metavar="N", help="number of nodes (default: 3)")
    add("--links", type=int, metavar="L", help="number of networks per node (default: 1)")
    software = parser.add_mutually_exclusive_group()
    add_flag(software, "--bare", default=argparse.SUPPRESS, help="do not preinstall corosync (default)")
    add_flag(software, "--installed", default=argparse.SUPPRESS, help="preinstall corosync")
    add_flag(
        software,
        "--pacemaker",
        default=argparse.SUPPRESS,
        help="also preinstall Pacemaker; it starts with the cluster, runs two resources and can fence nodes",
    )
    add(
        "--postgresql",
        action="store_true",
        help="like --pacemaker, but run replicated PostgreSQL with a virtual IP, and a client that writes to it",
    )
    add("--no-repair", action="store_true", help="with --postgresql, leave a crashed database to you, as in production")
    add(
        "--release",
        metavar="RELEASE",
        help="bullseye, bookworm, trixie (default), forky or unstable; a list such as trixie,bookworm alternates",
    )
    add("--user", metavar="USER", help="SSH user (default: ec2-user); every user except root uses sudo")
    add("--qnetd", action="store_true", help="add a host with corosync-qnetd for use with `corotui qdevice`")
    add("--bmc", action="store_true", help="give each node a simulated BMC for fence_ipmilan; you set up the fencing")
    add("--password-sudo", action="store_true", help="make sudo require a password, which SSH also accepts")
    add("--directory", type=Path, metavar="DIR", help="new or empty directory to use as the cluster directory")
    add("--yes", action="store_true", help="install missing system packages without prompting")
