"""Commands that create a cluster directory and prepare the nodes."""

from corotui.cli.definitions.arguments import (
    NODE_LISTS,
    add_cluster_arguments,
    add_connection_options,
    add_flag,
    add_inventory_options,
    add_login_options,
)
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser

GROUP = Group("Set up")


@GROUP.command(
    module="clusters",
    summary="Create a cluster directory for a new cluster",
    description=f"""Writes DIR/cluster.toml with the given nodes, if any. No node is contacted. You can edit the nodes
later in the console or in cluster.toml. Run `corotui apply` to set up the cluster.

NAME is the name of the node in corosync.conf and in Pacemaker. By default it is HOST without its domain. A node that is
given by address gets its host name when the cluster is set up.

{NODE_LISTS}""",
    examples={
        "corotui new db root@db1 root@db2 root@db3": "Create the directory db for three nodes",
        "corotui new db --sudo db1=admin@192.0.2.11 db2=admin@192.0.2.12": "Name the nodes and use sudo",
        "corotui new db --inventory hosts.ini --group db": "Take the nodes from an Ansible inventory",
    },
)
def new(parser: Parser) -> None:
    parser.add_argument("directory", metavar="DIR", help="directory that holds no cluster yet; created if necessary")
    parser.add_argument("nodes", nargs="*", metavar="[NAME=][USER@]HOST[:PORT]", help="SSH destination of a node")
    parser.add_argument("--name", help="cluster name (default: the name of the directory)")
    add_flag(parser, "--sudo", help="use sudo to become root on the nodes")
    parser.add_argument("--key", metavar="FILE", help="SSH private key")
    add_inventory_options(parser)


@GROUP.command(
    module="clusters",
    summary="Create a cluster directory from a running cluster",
    description="""Copies corosync.conf unchanged from one node and takes the other nodes from its nodelist. Nothing is
changed on the nodes. The other nodes are reached at their management addresses if possible, and sudo is used if it
needs no password. On a node, the host localhost imports the local cluster without SSH.

The host keys of the other nodes are verified on first contact. With --accept-new-host-keys, corotui connects to them
immediately and stores their keys.""",
    examples={"corotui adopt ./db root@db1": "Import the cluster that db1 belongs to"},
)
def adopt(parser: Parser) -> None:
    parser.add_argument("directory", metavar="DIR", help="new or empty directory")
    parser.add_argument("host", metavar="[USER@]HOST[:PORT]", help="any node of the cluster")
    add_login_options(parser)
    add_connection_options(parser)


@GROUP.command(
    module="login",
    summary="Change the SSH user, key, sudo setting or host of nodes",
    description="""Writes the settings to the [ssh] table of cluster.toml, where they replace the settings of single
nodes. Then logs in to each node to verify them. Nothing is changed on the nodes.""",
    examples={
        "corotui set-login db --sudo": "Use sudo on all nodes",
        "corotui set-login db --user admin --key ~/.ssh/db": "Log in as another user",
        "corotui set-login db --moved db2=10.0.0.22": "Log in to db2 at its new address",
    },
)
def set_login(parser: Parser) -> None:
    add_cluster_arguments(parser)
    parser.add_argument("--user", metavar="USER", help="SSH user")
    parser.add_argument("--key", metavar="FILE", help="SSH private key")
    parser.add_argument(
        "--moved", action="append", default=[], metavar="NODE=HOST", help="new SSH host of a node; may be repeated"
    )
    sudo = parser.add_mutually_exclusive_group()
    add_flag(sudo, "--sudo", default=None, help="use sudo to become root")
    sudo.add_argument("--no-sudo", dest="sudo", action="store_false", default=None, help="do not use sudo")


@GROUP.command(
    module="nodes",
    summary="Show each node's system, network and corosync details",
    description="""Queries the nodes and shows their operating system, network interfaces, firewall, clock and corosync
installation. Nothing is changed.""",
    examples={"corotui facts db": "Show all nodes", "corotui facts db --node db1 --json": "Show one node as JSON"},
)
def facts(parser: Parser) -> None:
    add_cluster_arguments(parser)
    parser.add_argument("--node", action="append", metavar="NODE", help="show only this node; may be repeated")


@GROUP.command(
    module="nodes",
    summary="Show, test and choose the networks for corosync's links",
    description="""Lists the networks that the nodes could use as links, explains the recommendation, and reports
problems with networks and name resolution. Nothing is changed on the nodes.

--prove sends UDP packets between all pairs of nodes on each configured link, or on each recommended link if there is no
corosync.conf yet. It reports packet loss, latency, usable packet sizes and where packets are blocked.

--use changes only the links in the cluster directory's corosync.conf. If that file does not exist yet, the choice is
saved and used when the file is generated.""",
    examples={
        "corotui network db --prove": "Test the links",
        "corotui network db --use 10.0.0.0/24 --use 10.1.0.0/24": "Choose the networks for link 0 and link 1",
    },
)
def network(parser: Parser) -> None:
    add_cluster_arguments(parser)
    parser.add_argument(
        "--use",
        action="append",
        metavar="NETWORK",
        help="use NETWORK as a link; repeat for more links, link 0 first; `recommended` selects the recommended links",
    )
    add_flag(parser, "--prove", help="also test UDP connectivity between all pairs of nodes")


@GROUP.command(
    module="nodes",
    summary="Check that the nodes can form a cluster",
    description="""Checks the nodes, their networks and corosync.conf for problems that would prevent a working cluster,
and shows how to fix each problem. If the cluster is not running yet, the links are tested too. Nothing is changed.""",
    examples={
        "corotui check db": "Check the prerequisites",
        "corotui check db --prove": "Also test the links of a running cluster",
    },
)
def check(parser: Parser) -> None:
    add_cluster_arguments(parser)
    add_flag(parser, "--prove", help="also test UDP connectivity between all nodes on the chosen or recommended links")


@GROUP.command(
    module="build",
    summary="Build corosync packages from source",
    description="""Builds corosync and its libraries from release archives, as packages in the nodes' native format.
The build runs on the build node as an unprivileged user. --install installs the packages on every node, and --remove
uninstalls them.

An archive is unpacked only if its SHA-256 checksum is known and matches. Built packages are cached. Ctrl+C reverts the
changes on the nodes, and the next run resumes the build. SIGHUP or a lost terminal does not stop the command.""",
    examples={
        "corotui build --list": "List the known releases",
        "corotui build db --corosync 3.1.9 --install": "Build a release and install it on all nodes",
    },
)
def build(parser: Parser) -> None:
    add_cluster_arguments(parser)
    parser.add_argument(
        "--corosync",
        metavar="VERSION",
        help="release to build (default: from --archive, then from cluster.toml, then the newest release with a "
        "known checksum)",
    )
    parser.add_argument(
        "--node", metavar="NODE", help="build node (default: from cluster.toml, or the first node of each platform)"
    )
    parser.add_argument("--mirror", metavar="URL|DIR", help="look for release archives here first")
    parser.add_argument(
        "--archive", metavar="URL|FILE", action="append", default=[], help="use this source archive; may be repeated"
    )
    parser.add_argument(
        "--sha256", metavar="HEX", action="append", default=[], help="checksum of an archive; one for each --archive"
    )
    add_flag(parser, "--fetch-on-node", help="download the archives on the build node")
    add_flag(parser, "--with-qdevice", help="also build corosync-qdevice")
    add_flag(parser, "--use-distribution", help="use the distribution's libqb and kronosnet if they are recent enough")
    mode = parser.add_mutually_exclusive_group()
    add_flag(mode, "--install", help="install the packages on every node")
    add_flag(mode, "--remove", help="remove the packages that --install installed and restore the previous ones")
    add_flag(mode, "--plan", help="show what would be built without building it")
    add_flag(mode, "--list", help="list the known releases; DIR is not required")
