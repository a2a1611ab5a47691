"""The subcommand `fencing status`."""

from corotui.cli.definitions.arguments import add_cluster_or_host
from corotui.cli.parser import Parser


def add_status_subcommand(parser: Parser) -> None:
    """Add the subcommand that queries the fence devices."""
    status = parser.add_subcommand(
        "status",
        summary="Check that each node can reach the fence device of each peer",
        description="""Each node queries each fence device for the power state of each other node, with the parameters
that Pacemaker would use. Shows the results, and the reason for each failure. Nothing is changed, and no power is
switched.

The exit code is 1 if a query fails or is skipped, if a running node is reported as off, if two nodes have the same
address and plug, or if a node has no device. Swapped addresses cannot be detected while both nodes are on.""",
        examples={
            "corotui fencing status db": "Check the fence devices",
            "corotui fencing status root@db1 --json": "Print all results for the cluster of db1",
        },
    )
    add_cluster_or_host(status)
