"""Commands that show the state of a cluster."""

import argparse
import re
from pathlib import Path

from corotui.cli.definitions.arguments import add_cluster_arguments, add_cluster_or_host, add_flag, add_no_doctor
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser
from corotui.cluster.phrasing import TIME_FORMS

GROUP = Group("Monitor")

HOOKS_EXAMPLE = """\
  [[hook]]
  # A local command. It receives JSON on standard input.
  command = ["/usr/local/bin/page", "--team", "db"]
  # Event kinds (default: all but "diagnosed" and "check-*").
  kinds = ["node-lost", "node-fenced", "quorum-lost", "quorum-regained"]

  [[hook]]
  # A webhook. Slack and Mattermost show the "text" key of the JSON.
  url = "https://chat.example/hooks/1234"
  severity = "warning"   # minimum: info (default), warning or error
  wait = 5               # seconds to collect related events (default: 5)
  interval = 60          # minimum seconds between calls (default: 60)"""


def _seconds(text: str) -> float:
    """Parse a duration in seconds."""
    value = float(text)
    if not 0.1 <= value <= 1e7:
        raise argparse.ArgumentTypeError("must be at least 0.1 and at most 10000000 seconds")
    return value


def _listen_address(text: str) -> tuple[str, int]:
    """Parse a port with an optional address: "9405", "0.0.0.0:9405" or "[::1]:9405"."""
    match = re.fullmatch(r"(?:\[([0-9A-Fa-f:.]+)\]:|([^:\[\]]+):)?(\d{1,5})", text, re.ASCII)
    if match is None or int(match[3]) > 65535:
        raise argparse.ArgumentTypeError(
            "must be a port, or an address and a port such as 127.0.0.1:9405 or [::1]:9405"
        )
    return match[1] or match[2] or "127.0.0.1", int(match[3])


def _add_watch_options(parser: Parser, *, interval: float) -> None:
    """Add --interval with the given default, --for, --record, --hooks and --no-doctor."""
    parser.add_argument(
        "--interval",
        type=_seconds,
        default=interval,
        metavar="SECONDS",
        help=f"polling interval for nodes that cannot push changes (default: {interval:g})",
    )
    parser.add_argument("--for", dest="duration", type=_seconds, metavar="SECONDS", help="exit after this time")
    add_flag(parser, "--record", help="record events for `corotui history`")
    parser.add_argument(
        "--hooks", type=Path, metavar="FILE", help="run the commands and webhooks in FILE when events occur"
    )
    add_no_doctor(parser)


@GROUP.command(
    module="status",
    other_modules={"status_all": lambda args: args.all},
    handles_errors=True,
    summary="Show membership, quorum and links",
    description="""Queries every node once and shows the current state of the cluster. Nothing is changed.
The exit code is 1 if corosync, Pacemaker or a service has a fault, or a change is unfinished. It is 0 for a cluster
that is only degraded, as with an unfit standby, or at risk, as with a database without fencing.

A service's `check` in cluster.toml runs on its node, once you have approved it; see `corotui man checks`. Its `ready`,
`probe_command` and `rebuild` need the same approval.

--all prints one line per cluster, most severe problem first, and never prompts. It connects to the clusters that you
have opened before, to the clusters in their sibling directories, and to the clusters in DIR and its subdirectories.

--check acts as a plugin for Nagios, Icinga and compatible systems. It prints one line with performance data and uses
their exit codes: 0 OK, 1 WARNING (quorate, but faulty, degraded, at risk or not fully checked), 2 CRITICAL (no
quorum, two quorate partitions, a failed or missing primary, a service that fails its check, or a Pacemaker error),
3 UNKNOWN (nodes that may have quorum are unreachable, or the query failed).""",
    examples={
        "corotui status root@db1": "Show the cluster that db1 belongs to",
        "corotui status db": "Show the cluster of the directory db",
        "corotui status --all": "Show all known clusters",
        "corotui status db --check": "Run as a monitoring plugin",
    },
)
def status(parser: Parser) -> None:
    add_cluster_or_host(parser)
    mode = parser.add_mutually_exclusive_group()
    add_flag(mode, "--check", help="print one line and exit with a monitoring plugin's exit code")
    add_flag(mode, "--all", help="query all clusters: those opened before, their sibling directories, and those in DIR")
    add_flag(
        mode,
        "--approve-commands",
        "--approve-checks",
        help="first show the new checks and commands of cluster.toml, and prompt to approve them",
    )
    add_flag(mode, "--acknowledge", help="stop showing the faults that are over, until they happen again")
    add_flag(parser, "--yes", help="with --approve-commands, do not prompt")


@GROUP.command(
    module="ring",
    summary="Print cluster events as they occur",
    description=f"""Prints one line per event until interrupted: nodes that join, leave or are lost, fencings, reboots,
promotions, splits, link and quorum changes, reloads and pauses. With --json, it prints one document per event and one
for each new cluster state. If --for or --count ends the command, the exit code is that of `status`.

When a fault appears, the doctor looks for its cause, which is printed as the event `diagnosed`. --count skips these.

--logs merges the corosync and Pacemaker logs of all nodes into the output, starting with the most recent lines.

--record saves the events for `corotui history`. The console does this automatically while it monitors the cluster. If
several corotui processes monitor the same cluster, only one records at a time.

--hooks FILE runs commands and calls webhooks when events occur. Related events are sent together, and hooks never delay
monitoring. This is an example of such a file:

{HOOKS_EXAMPLE}""",
    examples={
        "corotui watch root@db1 --logs": "Follow events and corosync's log",
        "corotui watch db --record --hooks hooks.toml": "Record the history and send notifications",
    },
)
def watch(parser: Parser) -> None:
    add_cluster_or_host(parser)
    _add_watch_options(parser, interval=1.0)
    add_flag(parser, "--logs", help="also print the corosync and Pacemaker logs of the nodes")
    parser.add_argument("--count", type=int, metavar="N", help="exit after N events")


@GROUP.command(
    module="ring",
    summary="Show past events or a past state of the cluster",
    description=f"""Prints the recorded events, the changes that operators made, and the periods in which the cluster
was not monitored. With --at, it shows the state at that time in the format of `status`. No node is contacted
unless you use --read-logs, which also finds the events of periods that were not monitored.

The history is recorded by the console while it monitors the cluster, and by `corotui watch --record`.

TIME is {TIME_FORMS}.""",
    examples={
        "corotui history db --since 7d": "Show the events of the last week",
        "corotui history db --at 03:12": "Show the state at 03:12",
    },
)
def history(parser: Parser) -> None:
    add_cluster_arguments(parser)
    period = parser.add_mutually_exclusive_group()
    period.add_argument("--since", default="24h", metavar="TIME", help="show the events since TIME (default: 24h)")
    period.add_argument("--at", metavar="TIME", help="show the state of the cluster at TIME")
    add_flag(parser, "--csv", help="print the events as CSV")
    add_flag(parser, "--read-logs", help="add the departures, fencings, reboots and outages in the nodes' logs")


@GROUP.command(
    module="metrics",
    summary="Serve cluster metrics for Prometheus",
    description="""Exports the state of the cluster as each node sees it, with labels for nodes, peers and links.
Metrics that ha_cluster_exporter also provides have the same names. They have an additional `node` label, because one
corotui process reports on all nodes.

It also exports the services and the findings of `corotui review`. The review runs in the background, once an hour and
after the cluster has changed. A scrape never queries a node.

By default the server listens only on localhost. It has no authentication, and the metrics contain node names.

--record and --hooks work as in `corotui watch`, so one process can export, record and notify.""",
    examples={
        "corotui serve-metrics db": "Serve metrics at http://127.0.0.1:9405/metrics",
        "corotui serve-metrics --alert-rules > corotui.yml": "Save the alert rules for Prometheus",
        "corotui serve-metrics --dashboard > corosync.json": "Save a Grafana dashboard",
    },
)
def serve_metrics(parser: Parser) -> None:
    add_cluster_arguments(parser)
    parser.add_argument(
        "--listen",
        type=_listen_address,
        default="127.0.0.1:9405",
        metavar="[ADDRESS:]PORT",
        help="address and port to listen on (default: 127.0.0.1:9405)",
    )
    _add_watch_options(parser, interval=5.0)
    review = parser.add_mutually_exclusive_group()
    review.add_argument(
        "--review-interval",
        type=_seconds,
        default=3600.0,
        metavar="SECONDS",
        help="time between two reviews of an unchanged cluster (default: 3600)",
    )
    add_flag(review, "--no-review", help="do not run or export the review")
    files = parser.add_mutually_exclusive_group()
    add_flag(files, "--dashboard", help="print a Grafana dashboard as JSON and exit")
    add_flag(files, "--alert-rules", help="print Prometheus alert rules as YAML and exit")
