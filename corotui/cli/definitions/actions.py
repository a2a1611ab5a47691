"""Commands for the everyday actions on Pacemaker's nodes and services."""

from corotui.cli.definitions.arguments import (
    add_confirmation_options,
    add_connection_options,
    add_directory,
    add_pacemaker_overrides,
    add_probe_options,
    add_report_options,
    add_service_options,
    add_timeout,
)
from corotui.cli.definitions.command import Group
from corotui.cli.definitions.fence_devices import add_device_subcommands
from corotui.cli.definitions.fence_status import add_status_subcommand
from corotui.cli.parser import Parser

GROUP = Group("Pacemaker")
CASES = ("switchover", "link", "quorum-device", "fence", "isolate", "kill-corosync")

_APPROVAL = """corotui simulates Pacemaker's reaction, shows the plan and prompts for confirmation. Use --yes to run
without a prompt; a plan that moves or stops resources then also requires --allow-pacemaker. The command waits until
Pacemaker is idle, and fails if the result differs from the plan. If the action is already in effect, nothing is
changed."""


def _add_arguments(parser: Parser, metavar: str, text: str) -> None:
    parser.add_argument("words", nargs="*", metavar=metavar, help=text)
    add_service_options(parser)
    add_pacemaker_overrides(parser)


@GROUP.command(
    module="actions",
    summary="Move all services off nodes",
    description=f"""Puts the given nodes in standby. Pacemaker moves their services to other nodes, and stops those that
cannot move. The nodes keep their votes. Standby lasts until `corotui unstandby`, also across a reboot.

{_APPROVAL}""",
    examples={
        "corotui standby db db1": "Empty db1",
        "corotui standby db db1 --dry-run": "Show where the services of db1 would go",
    },
)
def standby(parser: Parser) -> None:
    _add_arguments(parser, "DIR|NODE", "cluster directory, then node names")


@GROUP.command(
    module="actions",
    summary="Let nodes in standby run services again",
    description=f"""Ends the standby of the given nodes. The plan shows what Pacemaker will start there, and which
services will move back.

{_APPROVAL}""",
    examples={"corotui unstandby db db1": "Let db1 run services again"},
)
def unstandby(parser: Parser) -> None:
    _add_arguments(parser, "DIR|NODE", "cluster directory, then node names")


@GROUP.command(
    module="actions",
    summary="Set or end maintenance mode for nodes or the cluster",
    description=f"""In maintenance mode, resources keep running, but Pacemaker does not monitor, start or stop them.
Without a node, the command switches the mode of the whole cluster, which is separate from that of each node.

If an interrupted corotui change has set the mode, only `corotui recover` ends it.

{_APPROVAL}""",
    examples={
        "corotui maintenance on db": "Stop managing all resources",
        "corotui maintenance off db db2": "Manage the resources on db2 again",
    },
)
def maintenance(parser: Parser) -> None:
    parser.add_argument("action", choices=("on", "off"), help="set or end maintenance mode")
    _add_arguments(parser, "DIR|NODE", "cluster directory, then node names (default: the whole cluster)")


@GROUP.command(
    module="actions",
    summary="Move a service, or switch over its primary",
    description=f"""Moves a service to the given node, or to the best one. For a replicated database, this is a
switchover. A standby that is not in sync is refused. If its replication is unknown, use --allow-finding data-loss.

The move uses a temporary constraint, and removes it afterwards, also if it fails. If the service would then move
back, the plan says so and requires --allow-finding moves-back.

{_APPROVAL}""",
    examples={
        "corotui move db pgsqld db2": "Make db2 the primary",
        "corotui move db pgsqld --probe 10.0.0.100:5432": "Switch over, and measure the outage as a client",
        "corotui move db web --yes --allow-pacemaker": "Move web to another node without a prompt",
    },
)
def move(parser: Parser) -> None:
    _add_arguments(parser, "DIR|SERVICE|NODE", "cluster directory, then the service, then optionally the target node")
    add_probe_options(parser)


@GROUP.command(
    module="actions",
    summary="Clear failures, so that Pacemaker tries again",
    description=f"""Clears the failed actions and fail counts of a service, a resource or a fence device, or of all
resources. Fix the cause first: Pacemaker may then start the resource, or move it back to the node where it failed.

{_APPROVAL}""",
    examples={
        "corotui cleanup db pgsqld": "Clear the failures of one service",
        "corotui cleanup db --node db2": "Clear all failures on db2",
    },
)
def cleanup(parser: Parser) -> None:
    _add_arguments(parser, "DIR|SERVICE", "cluster directory, then a service or resource (default: all)")
    parser.add_argument("--node", metavar="NODE", help="clear only the failures on this node")


@GROUP.command(
    module="fencing",
    summary="Add, check or remove fence devices",
    description="Pacemaker recovers the resources of a lost node only after a fence device has switched the node off.",
    examples={
        "corotui fencing add db fence_ipmilan": "Fence each node through its BMC",
        "corotui fencing status db": "Check the fence devices",
    },
)
def fencing(parser: Parser) -> None:
    parser.add_subcommands(dest="action", required=True)
    add_status_subcommand(parser)
    add_device_subcommands(parser)


@GROUP.command(
    module="failover",
    summary="Cause failures, and verify that the cluster recovers",
    description="""Runs these cases one at a time, and compares each outcome with its prediction: switchover puts the
node with the services in standby; link and quorum-device drop that traffic; fence lets Pacemaker fence each node;
isolate cuts one node off; kill-corosync kills its corosync. The last three reset nodes without a shutdown.

The plan shows each prediction. It is refused if the cluster is degraded, if a case is predicted to fail, or if a fence
device cannot be queried. With --yes, it also requires the --allow-* flags that it names.

Each fault ends automatically. The test stops at the first surprise, and brings all nodes back. Ctrl+C stops it after
the current case. If corotui was killed, run `corotui recover`. A TIME is in seconds, or has the unit s, m or h.""",
    examples={
        "corotui failover-test db --dry-run": "Show the predictions",
        "corotui failover-test db --case fence": "Verify that each node can be fenced",
        "corotui failover-test db --probe 10.0.0.100:5432 -o audit.html": "Run all cases, and write a report",
    },
)
def failover_test(parser: Parser) -> None:
    add_directory(parser)
    parser.add_argument(
        "--case",
        action="append",
        default=[],
        choices=CASES,
        metavar="CASE",
        help=f"run only this case: {', '.join(CASES)} (repeatable)",
    )
    parser.add_argument(
        "--node", action="append", default=[], metavar="NODE", help="cause the failures on this node (repeatable)"
    )
    add_probe_options(parser)
    add_report_options(parser)
    add_timeout(parser, "--boot-timeout", 20, "how long a fenced node may take to return")
    add_timeout(parser, "--check-timeout", 10, "how long to wait for a healthy cluster")
    add_confirmation_options(parser)
    add_connection_options(parser)
    add_pacemaker_overrides(parser)
