"""Commands that change a cluster's configuration, members, services, packages or authkey."""

import argparse

from corotui.cli.definitions.arguments import (
    APPROVAL,
    NODE_LISTS,
    add_allow_slow,
    add_change_options,
    add_cluster_arguments,
    add_confirmation_options,
    add_directory,
    add_flag,
    add_impact_overrides,
    add_inventory_options,
    add_key_options,
    add_login_options,
    add_rollout_overrides,
    add_service_options,
    add_stop_options,
)
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser

GROUP = Group("Change")


def _add_plan_arguments(parser: Parser) -> None:
    """Add DIR and the options that affect the plan of `apply`."""
    add_cluster_arguments(parser)
    add_key_options(parser)
    parser.add_argument(
        "--without",
        action="append",
        default=[],
        metavar="NODE",
        help="skip NODE, which is down; the change stays pending for that node; may be repeated",
    )


@GROUP.command(
    module="rollout",
    summary="Show what `apply` would change",
    description="""Compares the cluster directory with each node's files, package versions, services, boot settings and
running configuration, and reports manual edits. Nothing is changed.

The plan lists each step, then the impact on quorum and how to revert the change. -v adds the command, risk and rollback
of each step. If the directory has no corosync.conf yet, the proposed file is shown. An interrupted change is reported
first.

The exit code is 4 if a safety check refuses the plan. It is 0 if the only refusal is a loss of quorum, although `apply`
then requires confirmation or --allow-quorum-loss.""",
    examples={"corotui plan db": "Show the plan", "corotui plan db -v": "Include commands, risks and rollbacks"},
)
def plan(parser: Parser) -> None:
    _add_plan_arguments(parser)


@GROUP.command(
    module="rollout",
    summary="Set up the cluster or roll out corosync.conf",
    description=f"""Fixes prerequisites, installs corosync, writes corosync.conf to all nodes, activates it and waits
for the cluster to form. Steps that are already done are skipped, so a second `apply` changes nothing.

If corosync fails to start or reload, or the cluster does not form, corotui rolls back the change on all nodes and
verifies the cluster again. SIGINT and SIGTERM stop the command at the next safe point. So does SIGHUP or a lost
terminal, except that an installation, and a first rollout that stops no cluster member, run to their end.

{APPROVAL}""",
    examples={
        "corotui apply db": "Review the plan, then run it",
        "corotui apply db --yes": "Run without a prompt",
        "corotui apply db --without db3": "Roll out while db3 is down",
    },
)
def apply(parser: Parser) -> None:
    _add_plan_arguments(parser)
    add_confirmation_options(parser, "do not prompt for confirmation; also accepts the proposed corosync.conf")
    add_rollout_overrides(parser)


@GROUP.command(
    module="rollout",
    summary="Import corosync.conf from the nodes",
    description="""Replaces the cluster directory's corosync.conf with an exact copy of the nodes' file. Use this after
a change that was made with pcs, crmsh, pvecm or by hand. Nothing is changed on the nodes.

Nodes that the file adds or removes are also added to or removed from cluster.toml. corotui logs in to each new node to
confirm its address and store its host key. On a terminal, corotui prompts before it replaces a file that was never
rolled out.

If the nodes have different files, choose a node with --from. To restore the directory's previous file, press `u` on the
Configuration screen of the console.""",
    examples={
        "corotui pull db": "Import the file that all nodes share",
        "corotui pull db --from db1": "Import the file of db1",
    },
)
def pull(parser: Parser) -> None:
    add_cluster_arguments(parser)
    parser.add_argument(
        "--from", dest="source", default="", metavar="NODE", help="import the file of NODE and query no other member"
    )
    parser.add_argument("--yes", action="store_true", help="replace a file that was never rolled out without prompting")


@GROUP.command(
    module="rollout",
    summary="Roll out an earlier version of corosync.conf",
    description=f"""Rolls out a generation, which is a saved version of corosync.conf, in the same way as `apply`. The
default is the newest generation whose settings differ from the directory's corosync.conf. The restored file gets a new
config_version and also replaces the file in the cluster directory.

{APPROVAL}""",
    examples={
        "corotui restore db --list": "List the generations",
        "corotui restore db": "Revert the last change",
        "corotui restore db 3": "Restore generation 3",
    },
)
def restore(parser: Parser) -> None:
    parser.set_defaults(directory=".")
    parser.add_argument(
        "positionals", nargs="*", metavar="DIR GENERATION", help="cluster directory and generation number"
    )
    add_flag(parser, "--list", help="list the generations")
    add_change_options(parser)


@GROUP.command(
    module="member",
    summary="List, add, replace, remove or rename nodes",
    description=f"""Changes cluster.toml, corosync.conf and the running cluster in one transaction. Nothing is written
until the plan is approved, and both files are restored if the rollout is rolled back.

{APPROVAL}""",
    examples={"corotui member add db root@db4": "Add a node", "corotui member remove db db2": "Remove a node"},
)
def member(parser: Parser) -> None:
    parser.add_subcommands(dest="what", required=True)
    listing = parser.add_subcommand(
        "list",
        summary="List current and former members",
        description="Shows each node's ID, host and state, and any pending change. No node is contacted.",
        examples={"corotui member list db": "List the members"},
    )
    add_directory(listing)
    _add_member_add(parser)
    _add_member_replace(parser)
    _add_member_remove(parser)
    _add_member_rename(parser)


def _add_member_add(parser: Parser) -> None:
    add = parser.add_subcommand(
        "add",
        summary="Add nodes",
        description=f"""Checks the new nodes and installs corosync on them as `apply` does. The other nodes reload their
configuration, and then corosync starts on the new nodes. Several nodes are added in one transaction; those that are
already members are reported and skipped. A node that is given by address gets its host name.

{NODE_LISTS}

{APPROVAL}""",
        examples={
            "corotui member add db root@db4": "Add db4",
            "corotui member add db db4=root@192.0.2.14 --address 10.0.0.14": "Choose the name and the link address",
        },
    )
    add_directory(add)
    add_change_options(add)
    add.add_argument("hosts", nargs="*", metavar="[NAME=][USER@]HOST[:PORT]", help="SSH destination of a new node")
    _add_new_node_options(add)
    add_inventory_options(add)


def _add_member_replace(parser: Parser) -> None:
    replace = parser.add_subcommand(
        "replace",
        summary="Replace a node with a new one",
        description=f"""Removes one node and adds another in a single rollout, so the number of nodes stays the same.

{APPROVAL}""",
        examples={"corotui member replace db db2 root@db4 --dead": "Replace the failed node db2 with db4"},
    )
    add_directory(replace)
    add_change_options(replace)
    replace.add_argument("replaced", metavar="OLD", help="name of the node to remove")
    add_flag(replace, "--dead", help="the old node is permanently down; refused if it shows a sign of life")
    replace.add_argument("host", metavar="[NAME=][USER@]HOST[:PORT]", help="SSH destination of the new node")
    replace.set_defaults(inventory=None, group=None)
    _add_new_node_options(replace)


def _add_member_remove(parser: Parser) -> None:
    remove = parser.add_subcommand(
        "remove",
        summary="Remove a node",
        description=f"""Stops and disables corosync on the node and renames its corosync.conf and authkey. Then the
configuration of the other nodes is updated.

Use --dead for nodes that are permanently down. Several can be removed together. Pacemaker then starts their resources
elsewhere, so this is refused if a node shows a sign of life. A script needs --allow-finding declared-dead.

{APPROVAL}""",
        examples={
            "corotui member remove db db2": "Remove a running node",
            "corotui member remove db db4 db5 --dead": "Remove two nodes that are permanently down",
        },
    )
    remove.usage = "%(prog)s [options] [DIR] NODE [NODE ...]"
    add_directory(remove)
    add_change_options(remove)
    add_flag(remove, "--dead", help="the nodes are permanently down; refused if one shows a sign of life")
    remove.add_argument("node", metavar="NODE", help="name of the node to remove; with --dead, one or more names")
    remove.add_argument("others", metavar="NODE", nargs="*", help=argparse.SUPPRESS)
    add_flag(
        remove,
        "--new-key",
        help="then rotate the authkey so that the removed node cannot rejoin; restarts all nodes and requires --dead "
        "and --allow-quorum-loss",
    )


def _add_member_rename(parser: Parser) -> None:
    rename = parser.add_subcommand(
        "rename",
        summary="Rename a node",
        description=f"""Changes the name of a node in cluster.toml and corosync.conf. The node ID stays the same.

{APPROVAL}""",
        examples={"corotui member rename db db3 witness": "Rename db3 to witness"},
    )
    add_directory(rename)
    add_change_options(rename)
    rename.add_argument("node", metavar="OLD", help="current name of the node")
    rename.add_argument("new_name", metavar="NEW", help="new name of the node")


def _add_new_node_options(parser: Parser) -> None:
    add_login_options(parser)
    parser.add_argument(
        "--address",
        action="append",
        default=[],
        metavar="ADDRESS",
        help="address of the new node on a link; repeat for more links, link 0 first (default: the node's addresses "
        "in the links' networks)",
    )


@GROUP.command(
    module="member",
    summary="Add, move or remove a network link",
    description=f"""Changes the links on all nodes in one transaction, by a reload if corosync supports that. Nothing is
written until the plan is approved, and corosync.conf is restored if the rollout is rolled back.

{APPROVAL}""",
    examples={"corotui link add db 10.1.0.0/24": "Add a link", "corotui link remove db 1": "Remove link 1"},
)
def link(parser: Parser) -> None:
    parser.add_subcommands(dest="what", required=True)
    add = parser.add_subcommand(
        "add",
        summary="Add a link",
        description=f"""Adds a link on all nodes. Every node must already have an address in NETWORK. For /32 addresses,
as on a tunnel or on lo, use any network that contains one address of each node.

{APPROVAL}""",
        examples={"corotui link add db 10.1.0.0/24": "Add a link on the network 10.1.0.0/24"},
    )
    add_directory(add)
    add.add_argument("link", metavar="NETWORK", help="network of the new link, such as 10.1.0.0/24")
    add_change_options(add)
    move = parser.add_subcommand(
        "move",
        summary="Move a link to another network without downtime",
        description=f"""Adds a temporary link on NETWORK, replaces the old link, and removes the temporary link. Each
stage is a reload, and a link is removed only after its replacement has connected all nodes. If a stage fails, the
stages are reverted in reverse order. Every node must have its old and its new address until the move has ended.

This requires corosync 3 with knet, and all nodes must be members. Otherwise the plan restarts corosync instead.

{APPROVAL}""",
        examples={"corotui link move db 0 10.1.0.0/24": "Move link 0 to the network 10.1.0.0/24"},
    )
    add_directory(move)
    move.add_argument("link", metavar="LINK", help="number or current network of the link")
    move.add_argument("network", metavar="NETWORK", help="new network of the link, such as 10.1.0.0/24")
    add_change_options(move)
    remove = parser.add_subcommand(
        "remove",
        summary="Remove a link",
        description=f"Removes a link from all nodes.\n\n{APPROVAL}",
        examples={"corotui link remove db 1": "Remove link 1"},
    )
    add_directory(remove)
    remove.add_argument("link", metavar="NETWORK|NUMBER", help="network or number of the link")
    add_change_options(remove)


@GROUP.command(
    module="qdevice",
    summary="Add, remove or show a quorum device",
    description="""A quorum device is a host outside the cluster that contributes votes to quorum. It runs
corosync-qnetd, and the nodes connect to it with corosync-qdevice.

`add` and `remove` show the effect on the votes first. If either is interrupted, run `corotui recover`.""",
    examples={
        "corotui qdevice add db root@arbiter": "Add a quorum device on the host arbiter",
        "corotui qdevice status db": "Show the state of the quorum device",
    },
)
def qdevice(parser: Parser) -> None:
    parser.add_subcommands(dest="action", required=True)
    add = parser.add_subcommand(
        "add",
        summary="Add a quorum device",
        description=f"""Installs corosync-qnetd on HOST and corosync-qdevice on the nodes, creates the certificates,
rolls out corosync.conf with a reload, starts the service, and verifies that every node counts the device's vote. If a
step fails, the change is rolled back.

Run it again to repair the device, or after editing cluster_name or the qnetd host in corosync.conf. It then creates new
certificates and applies the edit.

{APPROVAL}""",
        examples={"corotui qdevice add db root@arbiter": "Add a quorum device on the host arbiter"},
    )
    add.usage = "%(prog)s [options] [DIR] [USER@]HOST[:PORT]"
    add.add_argument("host", metavar="DIR|HOST", help="qnetd host, given by the address that the nodes will use")
    add.add_argument(
        "--algorithm",
        choices=("ffsplit", "lms"),
        help="voting algorithm (default: ffsplit; required for an odd number of nodes)",
    )
    add_login_options(add)
    remove = parser.add_subcommand(
        "remove",
        summary="Remove the quorum device",
        description=f"Removes the quorum device from corosync.conf and stops its service on the nodes.\n\n{APPROVAL}",
        examples={"corotui qdevice remove db": "Remove the quorum device"},
    )
    status = parser.add_subcommand(
        "status",
        summary="Show the quorum device as each node sees it",
        description="Shows the service, connection, vote and certificate expiry date on each node. Nothing is changed.",
        examples={"corotui qdevice status db": "Show the state of the quorum device"},
    )
    for subcommand in (add, remove, status):
        add_cluster_arguments(subcommand)  # `add` parses HOST DIR and swaps the two if it was given DIR HOST
    for subcommand in (add, remove):
        add_confirmation_options(subcommand)
        add_impact_overrides(subcommand)
        add_allow_slow(subcommand)


def _add_selected_nodes_arguments(parser: Parser) -> None:
    """Add the arguments of a command that acts on the given nodes."""
    parser.add_argument(
        "nodes", nargs="*", metavar="DIR|NODE", help="cluster directory, then node names (default: all nodes)"
    )
    add_service_options(parser)


def _add_all_nodes_arguments(parser: Parser) -> None:
    """Add the arguments of a command that restarts all nodes."""
    parser.add_argument("place", nargs="?", metavar="DIR", help="cluster directory (default: current directory)")
    add_service_options(parser)
    add_stop_options(parser)


@GROUP.command(
    module="services",
    summary="Start corosync on nodes",
    description=f"""Starts corosync on the given nodes, unless it is already running, and waits until every node sees
them. The nodes start simultaneously, because the cluster forms fastest that way. Pacemaker is then started on the nodes
where it is enabled at boot, or if the cluster uses it.

{APPROVAL}""",
    examples={"corotui start db": "Start all stopped nodes", "corotui start db db2": "Start db2"},
)
def start(parser: Parser) -> None:
    _add_selected_nodes_arguments(parser)
    add_impact_overrides(parser)


@GROUP.command(
    module="services",
    summary="Stop corosync on nodes",
    description=f"""Stops corosync on the given nodes, or on all nodes if none is given. Pacemaker is stopped first,
which moves its resources to other nodes or stops them. The services stay enabled and start again at the next boot.

{APPROVAL}""",
    examples={
        "corotui stop db db2": "Stop db2",
        "corotui stop db --yes --allow-quorum-loss": "Stop the whole cluster without a prompt",
    },
)
def stop(parser: Parser) -> None:
    _add_selected_nodes_arguments(parser)
    add_stop_options(parser)


@GROUP.command(
    module="services",
    summary="Restart corosync, one node at a time if possible",
    description=f"""Performs a rolling restart if the cluster can keep quorum. The next node is stopped only after the
previous node has rejoined on all its links and the remaining votes are sufficient.

If quorum cannot be kept, as with two nodes and no two_node option, all nodes are restarted simultaneously and the plan
shows the expected downtime. Pacemaker is stopped before corosync and started after it.

{APPROVAL}""",
    examples={
        "corotui restart db": "Restart all nodes",
        "corotui restart db db2 --dry-run": "Preview a restart of db2",
    },
)
def restart(parser: Parser) -> None:
    _add_selected_nodes_arguments(parser)
    add_stop_options(parser)
    order = parser.add_mutually_exclusive_group()
    add_flag(order, "--rolling", help="restart one node at a time, even if that interrupts quorum")
    add_flag(order, "--together", help="restart the nodes simultaneously")


@GROUP.command(
    module="services",
    summary="Upgrade the corosync packages, one node at a time",
    description=f"""First, every node saves its current packages, downloads the new ones from its repositories, and
dry-runs both the upgrade and the rollback. Then each node in turn is stopped, upgraded and started. The next node
follows only after the previous node has rejoined and the remaining votes are sufficient.

If a node does not rejoin, its previous packages are restored and the upgrade stops. Upgrades between versions that
cannot communicate with each other (1.4, 2 and 3) are refused.

If cluster.toml sets method = "source", the packages from an earlier `corotui build` are used.

{APPROVAL}""",
    examples={
        "corotui upgrade db": "Upgrade to the newest version that is available on all nodes",
        "corotui upgrade db --to 3.1.9 --dry-run": "Preview an upgrade to a specific version",
    },
)
def upgrade(parser: Parser) -> None:
    parser.add_argument(
        "--to",
        metavar="VERSION",
        default="",
        help="corosync release or package version (default: the newest version available on all nodes, or the "
        "version built for cluster.toml)",
    )
    _add_all_nodes_arguments(parser)


@GROUP.command(
    module="ready",
    summary="Check or prepare clusters for corosync 3.2",
    description=f"""A default build of corosync 3.2 requires encryption and does not support the udp and udpu
transports. If corosync.conf sets no cipher, an upgrade splits the cluster, because only the upgraded nodes encrypt.
This command checks the running daemons, not only the file. The exit code is 1 if a cluster is not ready.

--apply makes one cluster ready. A knet cluster gets a key and a cipher through one reload, without downtime. A udp or
udpu cluster is converted to knet by restarting all nodes simultaneously. A node that was upgraded too early rejoins the
cluster. If a step fails, the change is rolled back.

{APPROVAL}""",
    examples={"corotui ready": "Check all known clusters", "corotui ready db --apply": "Prepare one cluster"},
)
def ready(parser: Parser) -> None:
    parser.add_argument(
        "directories", nargs="*", metavar="DIR", help="cluster directories (default: all known clusters)"
    )
    add_flag(parser, "--apply", help="make the cluster in DIR ready (default: current directory)")
    add_change_options(parser)


@GROUP.command(
    module="services",
    summary="Rotate the authkey on all nodes",
    description=f"""Generates a new authkey on one node and copies it to the other nodes without storing it on this
machine. Either all nodes get the new key or none does. corosync must be running on all nodes.

All nodes are restarted simultaneously, which interrupts quorum. Nodes with different keys cannot communicate, and
changing the key by a reload occasionally drops a node from the cluster. If a node does not rejoin, the old key is
restored on all nodes.

{APPROVAL}""",
    examples={"corotui key rotate db": "Replace the authkey"},
)
def key(parser: Parser) -> None:
    parser.add_argument("action", choices=("rotate",), help="replace the authkey on all nodes")
    _add_all_nodes_arguments(parser)


@GROUP.command(
    module="recover",
    summary="Finish or roll back an interrupted change",
    description="""Reads the journal and queries every node. A rollout that was interrupted before its commit has
changed nothing, so only its staged files are removed. A rollout that was interrupted after its commit is finished. With
--undo, the previous files are restored on all nodes and in the cluster directory instead. Files that have been modified
by someone else are not overwritten.

An interrupted `qdevice add` is finished, or reverted with --undo. An interrupted `qdevice remove` is always finished.
An interrupted standby, maintenance, move or `fencing add` is finished, or reverted with --undo. A `cleanup` or a
`fencing remove` is always finished. An interrupted `failover-test` has its fault removed, and runs no further case.
An interrupted `reboot` continues. With --undo, its current node is brought back and no further node is rebooted.

A change from another cluster directory is taken over from its record on the nodes, and needs a new approval. A rollout,
a change of the quorum device, and a reboot whose command contains a password need their own directory. From another
one, they can only be closed with --forget.

The command shows its plan and prompts for confirmation. Without a terminal, it needs --yes. A harm that was accepted
with the change needs no --allow-* flag until it has happened. A reset, an unknown outcome, a declaration of death and
any other harm require confirmation or the matching flag.

Use --forget if the change can be neither finished nor rolled back, for example because a node is permanently down. It
shows the state of each node, prompts for confirmation and closes the change in the journal. No node is changed.""",
    examples={
        "corotui recover db --dry-run": "Show what recovery would do",
        "corotui recover db --undo": "Roll back the interrupted change",
        "corotui recover db --forget --why 'db3 was decommissioned'": "Close the change without finishing it",
    },
)
def recover(parser: Parser) -> None:
    add_cluster_arguments(parser)
    mode = parser.add_mutually_exclusive_group()
    add_flag(mode, "--undo", help="roll back the change even if it could be finished")
    add_flag(mode, "--forget", help="close the change and leave the nodes as they are")
    parser.add_argument("--why", default="", metavar="TEXT", help="with --forget, the reason to record in the journal")
    add_confirmation_options(parser)
    add_impact_overrides(parser)
