"""The definition of `corotui reboot`."""

from __future__ import annotations

import argparse
import re

from corotui.cli.definitions.arguments import add_flag, add_move_overrides, add_service_options
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser
from corotui.cluster.commands import operator_command_fault

GROUP = Group("Patch")


@GROUP.command(
    module="reboot",
    summary="Patch and reboot nodes, one at a time",
    description="""For each node, corotui moves the services away, stops Pacemaker and corosync, runs the command of
--run, reboots the node and brings it back. The next node follows only after a new boot ID, the rejoin, all votes, an
idle Pacemaker and healthy services. Nodes without services come first, and the primary last.

The plan shows the order and every switchover. It is refused if the cluster is degraded, or if a service has no
successor. Use --yes to run without a prompt; a plan that moves or stops resources then also requires --allow-pacemaker.

After a failure, no further node is changed. `corotui recover` continues, also after corotui was killed. Ctrl+C stops
once the current node is back. A TIME is in seconds, or has the unit s, m or h.""",
    examples={
        "corotui reboot db --dry-run --allow-pacemaker": "Show the order and the switchovers",
        "corotui reboot db --run 'apt-get -y dist-upgrade' -o ticket.md": "Patch all nodes, and write a report",
        "corotui reboot db db2 db3 --check /usr/local/bin/lag-ok": "Reboot two nodes, each after a check",
    },
)
def reboot(parser: Parser) -> None:
    parser.add_argument(
        "nodes", nargs="*", metavar="DIR|NODE", help="cluster directory, then node names (default: all nodes)"
    )
    add_service_options(parser)
    parser.add_argument(
        "--run", type=_shell_command, metavar="COMMAND", help="run this as root on each node before its reboot"
    )
    parser.add_argument(
        "--check",
        type=_shell_command,
        metavar="COMMAND",
        help="before each node and at the end, wait until this succeeds as root on all nodes",
    )
    add_flag(parser, "--if-needed", help="skip the reboot of a node whose distribution says that none is required")
    add_flag(parser, "--pause", help="prompt between nodes")
    parser.add_argument("-o", "--output", metavar="FILE", help="write a report, as FILE.md or FILE.json")
    _add_timeout(parser, "--boot-timeout", 20, "how long a node may take to reboot")
    _add_timeout(parser, "--run-timeout", 60, "how long to wait for the command, which is never killed")
    _add_timeout(parser, "--check-timeout", 10, "how long to wait for a healthy cluster, and for --check")
    add_move_overrides(parser)


def _shell_command(text: str) -> str:
    """Parse a command for the nodes. An empty shell variable must not silently skip the patching or the check."""
    if fault := operator_command_fault(text):
        raise argparse.ArgumentTypeError(fault)
    return text


def _add_timeout(parser: Parser, name: str, minutes: int, text: str) -> None:
    parser.add_argument(name, type=_time, default=60.0 * minutes, metavar="TIME", help=f"{text} (default: {minutes}m)")


def _time(text: str) -> float:
    """Parse a duration such as "90", "20m" or "2h", and return seconds."""
    match = re.fullmatch(r"(\d{1,6})([smh]?)", text, re.ASCII)
    if match is None or not int(match[1]):
        raise argparse.ArgumentTypeError("must be a positive time such as 90, 20m or 2h")
    return int(match[1]) * {"m": 60.0, "h": 3600.0}.get(match[2], 1.0)
