"""The definition of `corotui reboot`."""

from corotui.cli.definitions.arguments import (
    add_flag,
    add_move_overrides,
    add_probe_options,
    add_report_options,
    add_service_options,
    add_timeout,
    shell_command,
)
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser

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
        "corotui reboot db db2 db3 --check 'lag-ok 2'": "Reboot two nodes, each after a check",
    },
)
def reboot(parser: Parser) -> None:
    parser.add_argument(
        "nodes", nargs="*", metavar="DIR|NODE", help="cluster directory, then node names (default: all nodes)"
    )
    add_service_options(parser)
    parser.add_argument(
        "--run", type=shell_command, metavar="COMMAND", help="run this as root on each node before its reboot"
    )
    parser.add_argument(
        "--check",
        type=shell_command,
        metavar="COMMAND",
        help="before each node and at the end, wait until this succeeds as root on all nodes",
    )
    add_flag(parser, "--if-needed", help="skip the reboot of a node whose distribution says that none is required")
    add_flag(parser, "--pause", help="prompt between nodes")
    add_probe_options(parser)
    add_report_options(parser)
    add_timeout(parser, "--boot-timeout", 20, "how long a node may take to reboot")
    add_timeout(parser, "--run-timeout", 60, "how long to wait for the command, which is never killed")
    add_timeout(parser, "--check-timeout", 10, "how long to wait for a healthy cluster, and for --check")
    add_move_overrides(parser)
