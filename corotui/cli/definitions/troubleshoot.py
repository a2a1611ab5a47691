"""Commands that diagnose problems."""

import argparse

from corotui.cli.definitions.arguments import (
    APPROVAL,
    add_cluster_or_host,
    add_flag,
    add_key_options,
    add_rollout_overrides,
)
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser
from corotui.cluster.phrasing import TIME_FORMS

GROUP = Group("Troubleshoot")

_FENCE_DEVICES = "also query the fence devices from each node, as `corotui fencing status` does"


def _reads_files(args: argparse.Namespace) -> bool:
    return bool(args.files)


@GROUP.command(
    module="doctor",
    other_modules={"doctor_files": _reads_files},
    summary="Diagnose cluster problems and optionally fix them",
    description=f"""Examines all nodes in parallel. Reports what clients lack, each cause with its fix, and the
next step: first for the service, then for the redundancy, then for leftovers. Nothing is changed without --fix. If
large packets were lost between two nodes, the doctor sends four more to a closed port to confirm the loss.

--prove first tests UDP connectivity between all pairs of nodes, as `corotui network --prove` does. This detects
problems that leave no trace in the logs, such as dropped large packets.

--fix next takes the next step, verifies it, and continues until the cluster is healthy or a step needs you.
With --yes, it takes one step only. It takes only repairs. A decision, such as ending a standby or maintenance mode, or
giving up synchronous replication, needs --fix CODE.
--fix CODE fixes the findings with that code and then diagnoses again. It also fixes other errors on the same nodes,
because a node cannot rejoin until all of them are fixed. A fix needs a cluster directory. If you gave a host,
corotui offers to save the cluster as one.

{APPROVAL}

--at TIME diagnoses a past incident from the recorded history (see `corotui history`) and the nodes' logs. The exit code
is 0 regardless of the findings. TIME is {TIME_FORMS}.

--run-agents also checks whether the resources that Pacemaker does not monitor are still running, for example in
maintenance mode. It runs the monitor action of their agents, and some agents, such as SAPInstance, change the node.
It also runs each approved `probe_command` of cluster.toml. A service's `probe` is tried without this flag too.

--from FILE diagnoses without contacting any node. Pass any files, directories and archives, or - for standard input:
logs, status output, a CIB, corosync.conf, a ticket that mixes them, or a report from `corotui report`.
A CIB needs Pacemaker's tools on this machine.""",
    examples={
        "corotui doctor root@db1": "Diagnose the cluster that db1 belongs to",
        "corotui doctor": "On a node, diagnose the local cluster",
        "corotui doctor db --fix next": "Follow the doctor's steps, each with its own plan",
        "corotui doctor db --fix host-firewall": "Fix the findings with the code host-firewall",
        "corotui doctor db --at 03:12": "Find out what happened at 03:12",
        "corotui doctor --from report.html": "Diagnose from a saved report",
        "corotui doctor --from cib.xml": "Find out why resources are down in a saved CIB",
    },
)
def doctor(parser: Parser) -> None:
    add_cluster_or_host(parser)
    parser.add_argument(
        "--from",
        dest="files",
        nargs="+",
        metavar="FILE",
        help="diagnose from logs, status output, a CIB, archives or a report; - is standard input",
    )
    add_flag(parser, "--prove", help="first test UDP connectivity between all pairs of nodes")
    add_flag(parser, "--run-agents", help="run the monitor action of resources that Pacemaker does not monitor")
    add_flag(parser, "--fence-devices", help=_FENCE_DEVICES)
    parser.add_argument("--at", metavar="TIME", help="diagnose the incident at TIME, such as 03:12")
    parser.add_argument("--fix", metavar="CODE", help="fix the findings with this code; `next` takes the next steps")
    parser.add_argument("--node", metavar="NODE", help="with --fix, change only this node")
    add_flag(parser, "--yes", help="with --fix, do not prompt for confirmation")
    add_rollout_overrides(parser)
    add_key_options(parser)


@GROUP.command(
    module="why",
    other_modules={"why_files": _reads_files},
    summary="Explain why a service moved, or a node was fenced or lost",
    description=f"""Reads the logs of all nodes, lists the incidents of the last seven days, and explains one: its
cause, who fenced whom, how long resources and quorum were down, and what would prevent it. That is the incident of the
present problem, or else the latest one. With --since or --from, the most severe one takes the place of the latest.

The cause of a move, stop or restart is verified with the inputs that Pacemaker's scheduler has saved. No earlier
monitoring is needed, and nothing is changed. A long list shows the most severe incidents, and counts the others by
kind. Planned incidents are only counted. -v adds the timeline, the other recent changes and the logs that were read.

A node that cannot be read is reported, and the other nodes' logs are used. The exit code is 0 if any log was read.

--from reads files instead of nodes: archives from crm_report, `crm report`, hb_report, `sos report` and supportconfig,
directories, and plain or compressed logs. All incidents in the files are listed, unless you use --since.

Times are shown in the local time zone. TIME is {TIME_FORMS}. With --from, a time without a date is its most recent
occurrence in the logs.""",
    examples={
        "corotui why root@db1": "Explain what has just happened in the cluster of db1",
        "corotui why db --service vip": "Explain why vip moved or was down",
        "corotui why db --node node2 --at 03:12": "Explain what happened to node2 at 03:12",
        "corotui why --from report.tar.bz2": "Explain the most severe incident in an archive",
        "corotui why db -o incident.html": "Write a report with a drawn timeline",
    },
)
def why(parser: Parser) -> None:
    add_cluster_or_host(parser)
    parser.add_argument("--node", metavar="NODE", help="list only the incidents that affected this node")
    parser.add_argument("--service", metavar="RESOURCE", help="list only the incidents that affected this resource")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--incident", type=int, metavar="N", help="explain the incident with this number in the list")
    choice.add_argument("--at", metavar="TIME", help="explain the incident that is closest to TIME")
    parser.add_argument("--since", metavar="TIME", help="list the incidents since TIME (default: 7d)")
    parser.add_argument(
        "--from",
        dest="files",
        nargs="+",
        metavar="PATH",
        help="read archives, directories or logs; - is standard input",
    )
    parser.add_argument("--zone", metavar="ZONE", help="with --from, the time zone of timestamps that have none")
    add_flag(parser, "--planned", help="list all incidents, also planned stops, restarts and reboots")
    add_flag(parser, "--lines", help="show the log line of each timeline entry")
    parser.add_argument("-o", "--output", metavar="FILE", help="also write a report, as FILE.html or FILE.md")


@GROUP.command(
    module="review",
    other_modules={"review_files": _reads_files},
    summary="Show what happens if a node, a link or the quorum device fails",
    description="""For the failure of each node, each link and the quorum device, shows whether quorum holds, who fences
the lost node with which device, which services move or stay down, and after about how many seconds. It also checks
fencing, the timeouts of corosync, SBD and the quorum device, and the links. Nothing is changed.

The exit code is 1 if one failure keeps a service down, if a node cannot be fenced, or if another finding is an error.
To accept a finding, list its code in cluster.toml under [review], as in acknowledge = ["single-link"].

--from FILE reviews a CIB with Pacemaker's tools on this machine. It contacts no node and runs no agent. FILE is the
output of `cibadmin --query`, a support archive or a directory. A CIB shows neither corosync's votes nor its links, so
only node failures are reviewed, and the output lists what was assumed.""",
    examples={
        "corotui review root@db1": "Review the cluster of db1",
        "corotui review db --json": "Print the review for a program",
        "corotui review --from cib.xml": "Review a CIB before you push it",
    },
)
def review(parser: Parser) -> None:
    add_cluster_or_host(parser)
    parser.add_argument(
        "--from",
        dest="files",
        nargs="+",
        metavar="FILE",
        help="review a CIB, alone or in a support archive; - is standard input",
    )
    add_flag(parser, "--fence-devices", help=_FENCE_DEVICES)


@GROUP.command(
    module="report",
    summary="Save diagnostic data and findings to a file",
    description="""Writes the data that the doctor collects from all nodes, including configurations, logs, past changes
and findings. Unreachable nodes are skipped. If FILE ends in .json, the report is JSON. Otherwise it is a self-contained
HTML page. `corotui doctor --from FILE` reads both formats without access to the nodes.

Keys, tokens and passwords are removed, and so are the values in other programs' log lines and errors. The report
contains the names of nodes, resources and administrators, addresses, the configuration and firewall rules.""",
    examples={"corotui report db -o report.html": "Write an HTML report"},
)
def report(parser: Parser) -> None:
    add_cluster_or_host(parser)
    parser.add_argument("-o", "--output", required=True, metavar="FILE", help="file to write, with mode 0600")


@GROUP.command(
    module="explain",
    summary="Explain a log message, error code or term",
    description="""Explains log messages, exit codes, service results and tool errors from corosync, knet, the quorum
device, Pacemaker, SBD, DLM, Proxmox VE and systemd, and suggests what to check next. It also explains corotui's finding
codes such as host-firewall, corosync.conf options, and terms such as quorum.

The output of `pvecm status`, `corosync-quorumtool`, `corosync-cfgtool`, `pcs status`, `crm status` and `crm_mon` is
explained as a whole.

A file, or any input with several lines, is treated as a log, in any form that `why --from` reads. Each distinct message
is explained once, and messages that also occur in a healthy cluster are omitted.""",
    examples={
        "corotui explain '[TOTEM ] Token has not been received in 2737 ms'": "Explain a log message",
        "corotui explain exit 8": "Explain an exit code of corosync",
        "corotui explain split brain": "Explain a term",
        "journalctl -u corosync --since -1h | corotui explain -": "Explain the log of the last hour",
        "corotui explain corosync.log.1.gz": "Explain a log file",
        "pvecm status | corotui explain -": "Explain the output of a status command",
    },
)
def explain(parser: Parser) -> None:
    parser.add_argument(
        "text",
        nargs="+",
        metavar="LINE|CODE|WORD",
        help="line from a log or from corosync.conf, code, term, log file, or - for standard input",
    )
    add_flag(parser, "--all", help="also explain log messages that occur in a healthy cluster")
