"""`corotui conf` and its subcommands, which work on a corosync.conf file without contacting any node."""

from corotui.cli.definitions.arguments import add_flag
from corotui.cli.definitions.command import Group
from corotui.cli.parser import Parser

GROUP = Group("Configuration files")

_NODE = "NAME=ADDRESS[,ADDRESS]"
_FILE_HELP = "corosync.conf file, or - for standard input"
_KEY_HELP = "key as printed by corosync-cmapctl, such as totem.token"


@GROUP.command(
    module="conf",
    other_modules={"conf_edit": lambda args: args.what in ("set", "unset")},
    summary="Check, edit, compare or convert corosync.conf files",
    description="""Works on local files and never contacts a node. Run `corotui apply` to roll out a changed file.

FILE may be - for standard input, unless the subcommand modifies the file. KEY is a key as printed by corosync-cmapctl,
such as totem.token, totem.interface.0.mcastport or nodelist.node.1.name.""",
    examples={
        "corotui conf check corosync.conf": "Check a file",
        "corotui conf set db totem.token 5000": "Change an option in a cluster directory",
    },
)
def conf(parser: Parser) -> None:
    parser.add_subcommands(dest="what", required=True)
    for add_subcommand in (_check, _get, _set, _unset, _explain, _new, _diff, _convert):
        add_subcommand(parser).add_argument(
            "--corosync", metavar="VERSION", help="corosync release that will read the file (default: 3.1.7)"
        )
    _format(parser)


def _add_cloud_option(parser: Parser) -> None:
    parser.add_argument(
        "--cloud", default="", metavar="NAME", help="cloud provider of the nodes, such as ec2, azure or google"
    )


def _add_file_or_directory(parser: Parser) -> None:
    parser.add_argument("file", metavar="FILE|DIR", help="corosync.conf file or cluster directory")


def _check(parser: Parser) -> Parser:
    check = parser.add_subcommand(
        "check",
        summary="Report errors and predict whether corosync starts",
        description="""Reports errors, warnings and notes with their line numbers, and predicts the result of
`corosync -t` and of starting corosync. Without --corosync, a file that only fits corosync 1.x or 2.x is checked for
that release. The exit code is 1 if a file has errors or corosync would not start.""",
        examples={
            "corotui conf check corosync.conf": "Check a file",
            "corotui conf check corosync.conf --corosync 3.1.9 --as db1": "Check it for one release and one node",
        },
    )
    check.add_argument("files", nargs="+", metavar="FILE", help=_FILE_HELP)
    add_flag(check, "--fix", help="modify the file to correct errors and warnings that have an unambiguous fix")
    check.add_argument("--as", dest="node", metavar="NODE", help="check the file for the node with this host name")
    check.add_argument("--facts", metavar="FILE", help="JSON file that describes the node")
    check.add_argument("--latency", type=float, metavar="MS", help="longest round-trip time between two nodes")
    _add_cloud_option(check)
    return check


def _get(parser: Parser) -> Parser:
    get = parser.add_subcommand(
        "get",
        summary="Print the value of an option",
        description="""Prints the value of KEY. If KEY is a section, all options in that section are printed. Without
KEY, all options are printed. The secret totem.key is printed only if you request it by its full name.""",
        examples={"corotui conf get corosync.conf totem.token": "Print the token timeout"},
    )
    _add_file_or_directory(get)
    get.add_argument("key", nargs="?", default="", metavar="KEY", help=_KEY_HELP)
    return get


def _set(parser: Parser) -> Parser:
    set_ = parser.add_subcommand(
        "set",
        summary="Set an option",
        description="""Sets one option and preserves the rest of the file, including comments and layout. A change that
would introduce an error is refused. If the token timeout is raised above totem.consensus, consensus is raised too.""",
        examples={"corotui conf set db totem.token 5000": "Set the token timeout in a cluster directory"},
    )
    _add_file_or_directory(set_)
    set_.add_argument("key", default="", metavar="KEY", help=_KEY_HELP)
    set_.add_argument("value", metavar="VALUE", help="new value")
    return set_


def _unset(parser: Parser) -> Parser:
    unset = parser.add_subcommand(
        "unset",
        summary="Remove an option",
        description="""Removes one option, so that corosync uses its default, and preserves the rest of the file. A
change that would introduce an error is refused.""",
        examples={"corotui conf unset db totem.token": "Use the default token timeout"},
    )
    _add_file_or_directory(unset)
    unset.add_argument("key", default="", metavar="KEY", help=_KEY_HELP)
    return unset


def _explain(parser: Parser) -> Parser:
    explain = parser.add_subcommand(
        "explain",
        summary="Explain an option or a diagnostic code",
        description="Shows the reference entry for an option, a section, or a code that `corotui conf check` reports.",
        examples={"corotui conf explain token": "Explain totem.token"},
    )
    explain.add_argument(
        "key", nargs="?", metavar="KEY", help="option (totem.token or token), section or diagnostic code"
    )
    add_flag(explain, "--all", help="list all options and diagnostic codes")
    return explain


def _new(parser: Parser) -> Parser:
    new = parser.add_subcommand(
        "new",
        summary="Generate a corosync.conf",
        description="Generates a configuration for the given nodes and writes it to standard output.",
        examples={"corotui conf new --cluster db db1=10.0.0.1 db2=10.0.0.2": "Generate a file for two nodes"},
    )
    new.add_argument("nodes", nargs="+", metavar=_NODE, help="name of a node and its address on each link")
    new.add_argument("--cluster", default="cluster", metavar="NAME", help="cluster name (default: cluster)")
    add_flag(new, "--no-crypto", help="do not encrypt cluster traffic")
    new.add_argument(
        "--network", action="append", default=[], metavar="NETWORK", help="for corosync 1.x, the network of each ring"
    )
    _add_cloud_option(new)
    return new


def _diff(parser: Parser) -> Parser:
    diff = parser.add_subcommand(
        "diff",
        summary="Compare the settings of two files",
        description="Lists the settings that differ, and whether each change requires a reload or a restart.",
        examples={"corotui conf diff old.conf new.conf": "Compare two files"},
    )
    diff.add_argument("files", nargs=2, metavar="FILE", help="old file and new file")
    return diff


def _convert(parser: Parser) -> Parser:
    convert = parser.add_subcommand(
        "convert",
        summary="Convert a 1.x or 2.x file for corosync 3",
        description="Writes the converted configuration to standard output. FILE is not modified.",
        examples={
            "corotui conf convert old.conf > corosync.conf": "Convert a file that has a nodelist",
            "corotui conf convert old.conf db1=10.0.0.1 db2=10.0.0.2": "Convert a file that has no nodelist",
        },
    )
    convert.add_argument("files", nargs=1, metavar="FILE", help=_FILE_HELP)
    convert.add_argument("nodes", nargs="*", metavar=_NODE, help="all nodes, if the file does not list them")
    convert.add_argument(
        "--name",
        action="append",
        default=[],
        metavar="ADDRESS=NAME",
        help="name for the node with this address; may be repeated",
    )
    return convert


def _format(parser: Parser) -> None:
    layout = parser.add_subcommand(
        "format",
        summary="Print a file with uniform layout",
        description="Writes the reformatted configuration to standard output. FILE is not modified.",
        examples={"corotui conf format corosync.conf": "Print the reformatted file"},
    )
    layout.add_argument("files", nargs=1, metavar="FILE", help=_FILE_HELP)
