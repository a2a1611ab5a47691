"""The verbs with their arguments: the one source of the command line, its help, its completion and its manual pages.

What a verb does is the function of its name in a module of `corotui/cli/commands/`, imported when the verb runs.
"""

from __future__ import annotations

import argparse
import re
from collections.abc import Callable
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

from corotui import __version__
from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.parser import Parser
from corotui.cluster.phrasing import TIME_FORMS


@dataclass(frozen=True, slots=True)
class Verb:
    """A verb of the command line."""

    name: str
    """As it is typed."""
    module: str
    """The module that does the work."""
    help: str
    """The first line says what the verb does; then come the details."""
    add_arguments: Callable[[Parser], None]
    """Adds its arguments to a parser."""

    @property
    def summary(self) -> str:
        """What it does, on one line."""
        return self.help.partition("\n")[0]

    def load(self) -> ModuleType:
        """Imports the module that does the work."""
        return import_module(f"corotui.cli.commands.{self.module}")

    async def run(self, args: argparse.Namespace, out: Output) -> int:
        """Does the work and returns the exit code."""
        return int(await getattr(self.load(), self.name.replace("-", "_"))(args, out))

    def parser(self) -> Parser:
        """The parser of `corotui VERB …`."""
        parser = Parser(prog=f"corotui {self.name}", description=self.help, epilog=EXIT_CODES)
        self.add_arguments(parser)
        return parser


EXIT_CODES = "Exit codes:\n\n" + "\n".join(f"  {code:<4} {meaning}" for code, meaning in exit_codes.MEANINGS.items())
"""The end of the help of each verb."""
VERBS: dict[str, Verb] = {}
"""All verbs by their name, in the order of the help."""


def verb(module: str, text: str) -> Callable[[Callable[[Parser], None]], Callable[[Parser], None]]:
    """Registers a verb. The decorated function adds its arguments, and has the name of the verb."""

    def register(add_arguments: Callable[[Parser], None]) -> Callable[[Parser], None]:
        name = add_arguments.__name__.replace("_", "-")
        VERBS[name] = Verb(name, module, text, add_arguments)
        return add_arguments

    return register


def flag(parser: argparse._ActionsContainer, *names: str, **options: Any) -> None:  # Any: those of argparse
    """Adds an option without a value."""
    parser.add_argument(*names, action="store_true", **options)


def console_parser() -> Parser:
    """The parser of `corotui [DIR]`."""
    parser = Parser(prog="corotui", add_help=False)
    parser.add_argument("directory", nargs="?", metavar="DIR", help="cluster directory (default: the list of all)")
    flag(parser, "--readonly", help="the console changes nothing")
    flag(parser, "--ascii", help="only ASCII characters; the default on a Linux console")
    flag(parser, "--slow", help="for slow connections: one picture a second")
    flag(parser, "--no-mouse", help="leave the mouse to the terminal")
    flag(parser, "--tour", help="with a guide; see `corotui practice tour`")
    parser.add_argument("--version", action="version", version=f"corotui {__version__}", help="print the version")
    flag(parser, "-h", "--help", help="print this help")
    return parser


def help_parser() -> Parser:
    """The parser whose help names all verbs."""
    parser = console_parser()
    parser.usage = "corotui [DIR]        opens the console\n       corotui VERB [DIR]"
    parser.epilog = EXIT_CODES
    verbs = parser.add_subparsers(title="verbs", metavar="VERB", help="does one thing; `corotui VERB --help` says more")
    for verb in VERBS.values():
        verbs.add_parser(verb.name, help=verb.summary)
    return parser


def directory_argument(parser: Parser) -> None:
    """Adds DIR."""
    parser.add_argument(
        "directory", nargs="?", default=".", metavar="DIR", help="cluster directory (default: this one)"
    )


def connection_arguments(parser: Parser) -> None:
    """Adds --accept-new-host-keys and -v."""
    flag(
        parser,
        "--accept-new-host-keys",
        help="accept host keys that are not known yet without asking; a changed key is always refused",
    )
    flag(parser, "-v", "--verbose", help="also show each command that runs on a node")


def cluster_arguments(parser: Parser) -> None:
    """Adds DIR, and how its nodes are reached."""
    directory_argument(parser)
    connection_arguments(parser)


def login_arguments(parser: Parser) -> None:
    """Adds how ssh gets into a host that cluster.toml does not name yet."""
    flag(parser, "--sudo", help="the user becomes root there by sudo")
    parser.add_argument("--key", metavar="FILE", help="private key for ssh")


def agreement_arguments(parser: Parser, yes: str = "do not ask") -> None:
    """Adds --yes and --dry-run."""
    flag(parser, "--yes", help=yes)
    flag(parser, "--dry-run", help="show what would be done, and change nothing")


def seconds(text: str) -> float:
    """The type of an argument in seconds, at least 0.1."""
    value = float(text)
    if not 0.1 <= value <= 1e7:
        raise argparse.ArgumentTypeError("at least 0.1 seconds")
    return value


@verb(
    "practice",
    """A real cluster on this machine to practise on; without a subcommand it starts one and opens the console on it.

  corotui practice tour          five minutes: set up a ring, break it, mend it
  corotui practice up --nodes 3  bare Debian nodes with systemd and sshd
  corotui practice up --nodes 4  one more; its cluster does not have it yet
  corotui practice up --pacemaker --release bookworm
  corotui practice exec node1 -- ip addr
  corotui practice fault host-firewall node2
  corotui practice drill         a fault that you have to find
  corotui practice heal
  corotui practice down          removes the nodes and the cluster directory""",
)
def practice(parser: Parser) -> None:
    common = Parser(add_help=False)
    common.add_argument("--name", default=argparse.SUPPRESS, help="which practice cluster (default: practice)")
    _shape_arguments(parser)
    parser.add_argument("--name", default="practice", help="which practice cluster (default: practice)")
    verbs = parser.add_subparsers(dest="action", metavar="tour|up|status|exec|fault|drill|heal|down")
    verbs.add_parser("tour", parents=[common], help="open the console with a guide, on a practice cluster")
    _shape_arguments(verbs.add_parser("up", parents=[common], help="start it"))
    verbs.add_parser("status", parents=[common], help="show what runs")
    execute = verbs.add_parser("exec", parents=[common], help="run a command on a node, as root")
    execute.add_argument("node", metavar="NODE")
    execute.add_argument("command", nargs=argparse.REMAINDER, metavar="-- CMD")
    fault = verbs.add_parser("fault", parents=[common], help="inject a fault into a node")
    fault.add_argument("fault", nargs="?", metavar="FAULT")
    fault.add_argument("node", nargs="?", metavar="NODE")
    flag(fault, "--list", help="list the faults")
    drill = verbs.add_parser("drill", parents=[common], help="put a fault in unseen, for you to find")
    drill.add_argument("fault", nargs="?", metavar="FAULT", help="your answer: what it is")
    drill.add_argument("node", nargs="?", metavar="NODE", help="and on which node")
    flag(drill, "--reveal", help="give up: say what it is")
    verbs.add_parser("heal", parents=[common], help="remove all faults")
    verbs.add_parser(
        "down", parents=[common], help="remove its nodes and its cluster directory; the image for new nodes stays"
    )


def _shape_arguments(parser: Parser) -> None:
    def add(*flags: str, **options: Any) -> None:
        parser.add_argument(*flags, default=argparse.SUPPRESS, **options)

    add("--nodes", type=int, metavar="N", help="how many nodes (default: 3)")
    add("--links", type=int, metavar="L", help="how many networks each node has (default: 1)")
    kind = parser.add_mutually_exclusive_group()
    flag(kind, "--bare", default=argparse.SUPPRESS, help="nodes without corosync (the default)")
    flag(kind, "--installed", default=argparse.SUPPRESS, help="nodes with the corosync package")
    flag(
        kind,
        "--pacemaker",
        default=argparse.SUPPRESS,
        help="nodes with Pacemaker too: it starts with the first ring, runs two resources, and can reset nodes",
    )
    add("--release", metavar="RELEASE", help="release of Debian, or several that nodes get in turn: trixie,bookworm")
    add("--user", metavar="USER", help="user that logs in (default: ec2-user, with sudo; root: no sudo)")
    add("--qnetd", action="store_true", help="one more machine, with corosync-qnetd, for `corotui qdevice`")
    add("--password-sudo", action="store_true", help="sudo asks for a password, and ssh accepts it")
    add("--directory", type=Path, metavar="DIR", help="where the cluster directory is created (new or empty)")
    add("--yes", action="store_true", help="install missing system packages without asking")


@verb(
    "clusters",
    """Create a cluster directory, empty or with the nodes named on the command line.

Nodes are given as NAME=[USER@]HOST. NAME becomes the node's name in corosync.conf, and Pacemaker shows it. Without NAME
it is called as the host, by an address if that was given. The console or an editor can change cluster.toml later.""",
)
def new(parser: Parser) -> None:
    parser.add_argument("directory", metavar="DIR", help="a directory without a cluster; it is created if needed")
    parser.add_argument("nodes", nargs="*", metavar="[NAME=][USER@]HOST[:PORT]", help="how ssh reaches a node")
    parser.add_argument("--name", help="name of the cluster (default: the directory's)")
    flag(parser, "--sudo", help="the user becomes root by sudo")


@verb(
    "clusters",
    """Create a cluster directory from a running cluster: its corosync.conf unchanged, its nodes from the nodelist.

Asks one node and changes nothing on it. The other nodes' host keys are verified when they are first contacted, with
--accept-new-host-keys at once.

HOST may also stand before DIR. Of two plain names the first is the host if it resolves: write ./db to be sure.""",
)
def adopt(parser: Parser) -> None:
    parser.add_argument("directory", metavar="DIR", help="a directory that does not exist yet or is empty")
    parser.add_argument("host", metavar="[USER@]HOST[:PORT]", help="any node of the cluster")
    login_arguments(parser)
    connection_arguments(parser)


@verb(
    "nodes",
    """Show what each node is: its system, interfaces, firewall, clock and corosync.""",
)
def facts(parser: Parser) -> None:
    cluster_arguments(parser)
    parser.add_argument("--node", action="append", metavar="NODE", help="this node only; may be given more than once")


@verb(
    "nodes",
    """Show which links the nodes could have and why, and what is wrong about their networks and names.

--prove sends UDP between all pairs of nodes on all links of corosync.conf, or of the proposal: loss, delay, sizes, and
who stops what.

Nothing is changed on the nodes. --use changes the links in the corosync.conf of the cluster directory and nothing else
there; before there is one, it is kept for it.""",
)
def network(parser: Parser) -> None:
    cluster_arguments(parser)
    parser.add_argument(
        "--use",
        action="append",
        metavar="NETWORK",
        help="use this network as a link, link 0 first; may be given more than once. `recommended`: what is proposed",
    )
    flag(parser, "--prove", help="also send UDP between all pairs of nodes, and judge it")


@verb(
    "nodes",
    """Find what prevents a ring: on the nodes, in their networks, in corosync.conf.

Nothing is changed.""",
)
def check(parser: Parser) -> None:
    cluster_arguments(parser)
    flag(
        parser,
        "--prove",
        help="also send UDP between all pairs of nodes on the chosen links, or on the recommended ones",
    )


@verb(
    "conf",
    """Work on a corosync.conf without nodes: check, read and set options, explain, create, compare, convert, format.

FILE may be - for standard input. KEY is a name of Corosync's map, as corosync-cmapctl prints it: totem.token,
totem.interface.0.mcastport, nodelist.node.1.name. Nodes change only by `corotui apply`.""",
)
def conf(parser: Parser) -> None:
    verbs = parser.add_subparsers(
        dest="what", required=True, metavar="check|get|set|unset|explain|new|diff|convert|format"
    )
    check = verbs.add_parser("check", help="show all mistakes, and what corosync will say")
    check.add_argument("files", nargs="+", metavar="FILE")
    flag(check, "--fix", help="write what certainly mends an error or a warning into the file")
    check.add_argument("--as", dest="node", metavar="NODE", help="check for the machine of that host name")
    check.add_argument("--facts", metavar="FILE", help="JSON file with what is known about that machine")
    check.add_argument("--latency", type=float, metavar="MS", help="longest round trip between two nodes")
    get = verbs.add_parser("get", help="print an option, or all whose names begin with KEY")
    set_ = verbs.add_parser("set", help="set an option; everything else in the file stays as it is")
    unset = verbs.add_parser("unset", help="take an option out")
    for verb in (get, set_, unset):
        verb.add_argument("file", metavar="FILE|DIR", help="a corosync.conf, or a cluster directory with one")
        verb.add_argument("key", nargs="?" if verb is get else None, default="", metavar="KEY")
    set_.add_argument("value", metavar="VALUE")
    explain = verbs.add_parser("explain", help="explain an option")
    explain.add_argument(
        "key", nargs="?", metavar="KEY", help="totem.token, token, a section, or the code of a diagnostic"
    )
    flag(explain, "--all", help="every option, and every code of a diagnostic")
    new = verbs.add_parser("new", help="write a new file to standard output")
    new.add_argument("nodes", nargs="+", metavar="NAME=ADDRESS[,ADDRESS]", help="a node with its address on each link")
    new.add_argument("--cluster", default="cluster", metavar="NAME", help="name of the cluster")
    flag(new, "--no-crypto", help="do not encrypt the ring")
    new.add_argument("--network", action="append", default=[], metavar="NETWORK", help="1.x: network of each ring")
    diff = verbs.add_parser("diff", help="show which settings differ, and whether corosync needs a reload or a restart")
    diff.add_argument("files", nargs=2, metavar="FILE")
    convert = verbs.add_parser("convert", help="convert a file of 1.x or 2.x to corosync 3, on standard output")
    convert.add_argument("files", nargs=1, metavar="FILE")
    convert.add_argument(
        "nodes", nargs="*", metavar="NAME=ADDRESS[,ADDRESS]", help="all nodes, where the file does not list them"
    )
    convert.add_argument("--name", action="append", default=[], metavar="ADDRESS=NAME", help="name of a node")
    layout = verbs.add_parser("format", help="write the file with a uniform layout to standard output")
    layout.add_argument("files", nargs=1, metavar="FILE")
    for verb in (check, new):
        verb.add_argument(
            "--cloud", default="", metavar="NAME", help="the nodes are in a cloud (ec2, azure, google, …)"
        )
    for verb in (check, get, set_, unset, explain, new, diff, convert):
        verb.add_argument("--corosync", metavar="VERSION", help="release to check for (default 3.1.7)")


@verb(
    "build",
    """Build corosync and its libraries from release archives, as packages of the nodes' own format.

A normal user builds them on the build node. --install installs them on every node, --remove removes them again.

An archive is unpacked only if its sha256 is known and matches. Built packages are kept and not built again. Ctrl-C
restores what was changed on the nodes; the next run continues where this one stopped.""",
)
def build(parser: Parser) -> None:
    cluster_arguments(parser)
    parser.add_argument(
        "--corosync",
        metavar="VERSION",
        help="the release to build (default: that of --archive, else cluster.toml, else newest)",
    )
    parser.add_argument(
        "--node", metavar="NODE", help="build node (default: cluster.toml, or the first node of each platform)"
    )
    parser.add_argument("--mirror", metavar="URL|DIR", help="place of release archives that is tried first")
    parser.add_argument("--archive", metavar="URL|FILE", action="append", default=[], help="an archive of your own")
    parser.add_argument(
        "--sha256", metavar="HEX", action="append", default=[], help="its checksum, one for each --archive"
    )
    flag(parser, "--fetch-on-node", help="download the archives on the build node")
    flag(parser, "--with-qdevice", help="build corosync-qdevice too")
    flag(parser, "--use-distribution", help="use the distribution's libqb and kronosnet where they are recent enough")
    what = parser.add_mutually_exclusive_group()
    flag(what, "--install", help="install the packages on every node")
    flag(what, "--remove", help="remove what --install installed, restore what was there before")
    flag(what, "--plan", help="show what would be built, and do nothing")
    flag(what, "--list", help="list the known releases; needs no DIR")


@verb(
    "rollout",
    """Take the nodes' corosync.conf over into the cluster directory, as after a change with pcs or by hand.

Byte for byte; nothing is changed on the nodes. Refused where their files differ and --from does not say whose it shall
be. `u` in the console's step Configuration brings the file before back.""",
)
def pull(parser: Parser) -> None:
    cluster_arguments(parser)
    parser.add_argument("--from", dest="source", default="", metavar="NODE", help="take this node's file; ask no other")


def plan_arguments(parser: Parser) -> None:
    """Adds the directory, and the options that change the plan."""
    cluster_arguments(parser)
    key_arguments(parser)
    parser.add_argument(
        "--without",
        action="append",
        default=[],
        metavar="NODE",
        help="go on without this node, which is down; it gets the change once it is back",
    )


def key_arguments(parser: Parser) -> None:
    """Adds what the operator can say about the key."""
    parser.add_argument(
        "--key-from",
        metavar="NODE",
        default="",
        help="where the nodes have different keys: the node whose key all of them get",
    )
    parser.add_argument(
        "--accept-key-file",
        metavar="PATH",
        default="",
        help="the file that totem.keyfile names is the key, although it does not look like one",
    )


@verb(
    "rollout",
    """Show what `apply` would do on each node; changes nothing. An open rollout is named first.

It compares files, versions, services, boot and what each daemon holds, and names hand edits. One line for each step;
at the end the price in quorum and the way back. -v adds the command, risk and undo of each. Where the directory has no
corosync.conf yet, it shows the proposed one.""",
)
def plan(parser: Parser) -> None:
    plan_arguments(parser)


def override_flag(parser: Parser, name: str, what: str, text: str) -> None:
    """Adds an option that allows what --yes does not include. `what`: the value of a `Override`."""
    parser.add_argument(name, dest="overrides", action="append_const", const=what, help=text)


def override_arguments(parser: Parser) -> None:
    """Adds all consents that a rollout may need."""
    for name, what, text in (
        ("--take-over", "running", "replace the configuration of a running corosync even if it is not from here"),
        (
            "--allow-absent-address",
            "absent-address",
            "start a node without an address of its own: that link stays down",
        ),
    ):
        override_flag(parser, name, what, text)
    slow_argument(parser)
    flag(parser, "--keep", help="leave a failed change in place instead of rolling it back")
    stopping_arguments(parser)
    finding_argument(parser)


def slow_argument(parser: Parser) -> None:
    """Add --allow-slow."""
    override_flag(parser, "--allow-slow", "slow", "change a node even if it takes seconds to respond")


def impact_arguments(parser: Parser) -> None:
    """Add the flags that an impact can require."""
    override_flag(
        parser, "--allow-quorum-loss", "quorum", "go on although the ring loses quorum, or gets it only by that"
    )
    override_flag(
        parser, "--allow-pacemaker", "pacemaker", "stop Pacemaker before corosync: its resources move, or stop"
    )


def stopping_arguments(parser: Parser) -> None:
    """Add the flags of commands that stop or restart nodes."""
    impact_arguments(parser)
    flag(
        parser,
        "--move-resources",
        help="the same also where they could run on unwatched, in maintenance mode, until the nodes are back",
    )


def finding_argument(parser: Parser) -> None:
    """Adds --allow-finding."""
    parser.add_argument(
        "--allow-finding",
        action="append",
        default=[],
        metavar="CODE",
        help="go on although `corotui check` finds this error, by its code",
    )


@verb(
    "rollout",
    """Do all steps: fix prerequisites, install, write corosync.conf, roll out, wait for the ring.

A change whose start, reload or ring fails is undone on all nodes, and the ring is confirmed again; --keep leaves it.
What is in order is left alone, so a second `apply` changes nothing. Without --yes it shows what it will do and
asks once. It prints one line for each step; -v adds the commands. When it is interrupted or its terminal is lost, it
stops at a safe point.""",
)
def apply(parser: Parser) -> None:
    plan_arguments(parser)
    agreement_arguments(parser, "do not ask; also accepts the proposed corosync.conf")
    override_arguments(parser)


@verb(
    "member",
    """Add, replace, remove or rename a node: cluster.toml, corosync.conf and the running ring in one transaction.

`remove` stops and disables corosync on the node first and renames its files there; then the others change. Nodes that
are dead for ever are removed by `remove --dead`, all at once and without being asked. `add` checks and installs the new
node like `apply`; the others learn of it by a reload, then it starts. `replace` does both in one rollout, so the number
of nodes stays. A node's number never changes by `rename`.

Each shows what it will do and asks. Nothing is written before, and both files go back if the rollout is undone.""",
)
def member(parser: Parser) -> None:
    verbs = parser.add_subparsers(dest="what", required=True, metavar="list|add|replace|remove|rename")
    listing = verbs.add_parser("list", help="list the nodes that are or were members")
    directory_argument(listing)
    add = verbs.add_parser("add", help="add a node")
    add.set_defaults(replaced="", dead=False)
    replace = verbs.add_parser("replace", help="put a new node in the place of one that leaves")
    remove = verbs.add_parser("remove", help="remove a node")
    rename = verbs.add_parser("rename", help="give a node another name")
    for verb in (add, replace, remove, rename):
        directory_argument(verb)
        change_arguments(verb)
    replace.add_argument("replaced", metavar="OLD", help="name of the node that leaves")
    for verb in (replace, remove):
        flag(verb, "--dead", help="it is dead for ever: it is not asked any more")
    for verb in (add, replace):
        verb.add_argument("host", metavar="[NAME=][USER@]HOST[:PORT]", help="how ssh reaches the new node")
        login_arguments(verb)
        verb.add_argument(
            "--address",
            action="append",
            default=[],
            metavar="ADDRESS",
            help="its address on a link, link 0 first; default: those in the networks of the links",
        )
    remove.add_argument("node", metavar="NODE", help="name of the node")
    remove.add_argument("others", metavar="NODE", nargs="*", help="more nodes that are --dead")
    flag(
        remove,
        "--new-key",
        help="with --dead: then a new key for the others, by a restart of all daemons, so that its old one is refused",
    )
    rename.add_argument("node", metavar="OLD", help="name of the node")
    rename.add_argument("new_name", metavar="NEW", help="its new name")


def change_arguments(verb: Parser) -> None:
    """Adds all options that a change of corosync.conf may need."""
    connection_arguments(verb)
    agreement_arguments(verb)
    override_arguments(verb)
    key_arguments(verb)


@verb(
    "member",
    """Add a link to the ring, or remove one: on all nodes or none, by a reload where corosync can.

  corotui link add 10.1.0.0/24
  corotui link remove 1

It shows what it will do and asks. Nothing is written before, and corosync.conf goes back if the rollout is undone.""",
)
def link(parser: Parser) -> None:
    verbs = parser.add_subparsers(dest="what", required=True, metavar="add|remove")
    for each in (
        verbs.add_parser("add", help="add a link; each node has an address in its network"),
        verbs.add_parser("remove", help="remove a link"),
    ):
        directory_argument(each)
        each.add_argument("link", metavar="NETWORK", help="as in 10.1.0.0/24; of a link that is there also its number")
        change_arguments(each)


@verb(
    "recover",
    """Finish, undo or forget an interrupted rollout.

Reads the journal and asks every node. A rollout that did not reach its commit has changed nothing, and its staged files
are removed. After the commit the rest is done, or with --undo all nodes get their earlier files back. The
directory's cluster.toml and corosync.conf go back with the nodes. Files that somebody else wrote since are left alone.
An interrupted `qdevice add` goes on, or with --undo the quorum device is taken out again; an interrupted `qdevice
remove` is finished.

--forget is for what can be neither finished nor undone, as when a node is gone for ever: it shows what is left on which
node, asks, and closes the journal. Only staged files are removed, on the nodes that answer.""",
)
def recover(parser: Parser) -> None:
    cluster_arguments(parser)
    way = parser.add_mutually_exclusive_group()
    flag(way, "--undo", help="undo it even if it could be finished")
    flag(way, "--forget", help="close it and leave the nodes as they are")
    parser.add_argument("--why", default="", metavar="TEXT", help="with --forget: the reason, kept in the journal")
    agreement_arguments(parser, "do not prompt; without a terminal, only --forget needs this")
    impact_arguments(parser)


@verb(
    "rollout",
    """Roll an earlier corosync.conf out to all nodes, by the same steps as `apply`.

Without GENERATION it takes the newest one that says something else than the directory's corosync.conf. It shows the
plan and the difference before it asks. The old content gets a new config_version, in the directory's file too.""",
)
def restore(parser: Parser) -> None:
    parser.set_defaults(directory=".")
    parser.add_argument(
        "positionals", nargs="*", metavar="DIR GENERATION", help="cluster directory; number of a generation"
    )
    flag(parser, "--list", help="list the generations")
    change_arguments(parser)


def service_arguments(parser: Parser) -> None:
    """Adds the nodes, the directory and --yes."""
    parser.add_argument(
        "nodes", nargs="*", metavar="DIR|NODE", help="cluster directory; names of cluster.toml (default: all nodes)"
    )
    directory_option(parser)


def ring_arguments(parser: Parser) -> None:
    """Adds the directory, --yes and the consents that a restart of all nodes may need."""
    parser.add_argument("place", nargs="?", metavar="DIR", help="cluster directory (default: this one)")
    directory_option(parser)
    stopping_arguments(parser)
    finding_argument(parser)


def directory_option(parser: Parser) -> None:
    """Adds -C, --yes and the options of connections."""
    parser.add_argument("-C", "--directory", default=".", metavar="DIR", help="the same as DIR")
    agreement_arguments(parser)
    connection_arguments(parser)


@verb(
    "services",
    """Restart corosync, one node after another where the ring keeps quorum meanwhile.

It says before what quorum is left. The next node is stopped only when every node sees the one before again, with its
links, and when the votes that are cast then suffice without it. Where they never suffice (two nodes without two_node)
all are restarted at once, which is said with the seconds that it costs. Pacemaker is stopped before, started after.""",
)
def restart(parser: Parser) -> None:
    service_arguments(parser)
    stopping_arguments(parser)
    finding_argument(parser)
    order = parser.add_mutually_exclusive_group()
    flag(order, "--rolling", help="one after another, also where quorum is lost by it")
    flag(order, "--together", help="all of them at once")


@verb(
    "services",
    """Stop corosync on nodes, with the quorum that is left said before.

Without NODE it stops all of them. Pacemaker is stopped first, which moves its resources to other nodes or stops them.
The services stay enabled: they start again with the machine.""",
)
def stop(parser: Parser) -> None:
    service_arguments(parser)
    stopping_arguments(parser)


@verb(
    "services",
    """Start corosync on nodes where it does not run, and wait until every node sees them.

All of them start at once: that forms the ring soonest. Pacemaker starts after it where its service is enabled.""",
)
def start(parser: Parser) -> None:
    service_arguments(parser)
    impact_arguments(parser)


@verb(
    "services",
    """Replace corosync's packages on all nodes, one node after another.

First every node keeps its present packages, fetches the new ones from its repositories and rehearses both ways; nothing
is stopped before that. Then each node in turn is stopped, gets the packages and starts; the next only when every node
sees it again and the votes suffice. A node that does not come back gets its earlier packages again, and the upgrade
ends there. Versions that do not talk to each other (1.4, 2, 3) are refused.

Where cluster.toml says method = "source", the new packages are those that `corotui build` made before.""",
)
def upgrade(parser: Parser) -> None:
    parser.add_argument(
        "--to",
        metavar="VERSION",
        default="",
        help="corosync's own number or the package's version (default: the newest that all nodes can get, "
        "or that cluster.toml has built)",
    )
    ring_arguments(parser)


@verb(
    "ready",
    """Say whether corosync 3.2 takes the rings as they are, and make one ready.

As it is built by default, 3.2 refuses rings without encryption, and knows no udp and udpu. A ring whose corosync.conf
names no cipher would part at an upgrade: the new node encrypts, the others do not. The daemons are asked, not the file.

--apply shows the change and its price, and asks once: knet gets its key and cipher by one reload, without a stop; udp
and udpu become knet by a restart of all nodes at once. What fails is undone. It also brings a node back that was
upgraded too early. Exit code 1: one is not ready.""",
)
def ready(parser: Parser) -> None:
    parser.add_argument("directories", nargs="*", metavar="DIR", help="cluster directories (default: all known ones)")
    flag(parser, "--apply", help="make this cluster ready (default: the one in this directory)")
    change_arguments(parser)


@verb(
    "services",
    """Give all nodes a new authkey: `corotui key rotate`.

One node makes it; it reaches the others through memory, and all of them get it or none. All daemons are restarted with
it at once: nodes with different keys do not hear each other, and a reload that changes the key throws a node out of the
ring now and then (9 of 103 on corosync 3.1.7). What that costs is said before. corosync has to run on all nodes; if one
does not come back, all of them get the old key again.""",
)
def key(parser: Parser) -> None:
    parser.add_argument("action", choices=("rotate",), help="rotate: a new key on all nodes")
    ring_arguments(parser)


@verb(
    "qdevice",
    """Add a quorum device, take it out, or show it.

  corotui qdevice add arbiter.example  prepares the qnetd host, then the nodes
  corotui qdevice status
  corotui qdevice remove

A quorum device is a host outside of the cluster that votes in it. `add` installs corosync-qnetd there and
corosync-qdevice on the nodes, makes the certificates, rolls corosync.conf out with a reload, starts the service, and
proves on every node that the vote counts. What fails is undone. Both `add` and `remove` show first what happens to the
quorum, in numbers. `corotui recover` finishes or undoes an interrupted one. After `corotui member add`, another `add`
of the same host sets the device up on the new node.""",
)
def qdevice(parser: Parser) -> None:
    actions = parser.add_subparsers(dest="action", metavar="add|remove|status", required=True)
    add = actions.add_parser("add", help="add the quorum device of a qnetd host")
    add.usage = "%(prog)s [options] [DIR] [USER@]HOST[:PORT]"
    add.add_argument("host", metavar="DIR|HOST", help="the qnetd host, by the address that the nodes use")
    add.add_argument(
        "--algorithm",
        choices=("ffsplit", "lms"),
        help="how it votes (default: ffsplit for an even number of nodes, else lms)",
    )
    login_arguments(add)
    remove = actions.add_parser("remove", help="take the quorum device out")
    status = actions.add_parser("status", help="show the quorum device as every node sees it")
    for each in (add, remove, status):
        cluster_arguments(each)  # to argparse, DIR of `add` stands in its earlier place behind the host
    for change in (add, remove):
        agreement_arguments(change)
        impact_arguments(change)
        slow_argument(change)


def watch_arguments(parser: Parser, *, interval: float) -> None:
    """Adds --interval with this default, --for, --record and --hooks."""
    text = f"time between two queries of a node that cannot tell changes itself (default: {interval:g})"
    parser.add_argument("--interval", type=seconds, default=interval, metavar="SECONDS", help=text)
    parser.add_argument("--for", dest="duration", type=seconds, metavar="SECONDS", help="end after this time")
    flag(parser, "--record", help="write the history of the cluster directory")
    parser.add_argument(
        "--hooks", type=Path, metavar="FILE", help="call the commands and webhooks of this file when the ring changes"
    )


@verb(
    "ring",
    """Show the ring as all nodes see it now.

With --all it has a line for each cluster, what is wrong first, and asks no question.

With --check it is a plugin of Nagios, Icinga and their like: one line with performance data, and their exit codes:
0 OK, 1 WARNING (quorate, but not healthy), 2 CRITICAL (no quorum, or two rings that have it), 3 UNKNOWN (nodes that
may have quorum could not be asked).""",
)
def status(parser: Parser) -> None:
    cluster_arguments(parser)
    what = parser.add_mutually_exclusive_group()
    flag(what, "--check", help="one line and an exit code for monitoring")
    flag(what, "--all", help="query all clusters: those opened before, their sibling directories, and those in DIR")


@verb(
    "ring",
    """Follow the ring: nodes that join, leave or vanish; a split; links; quorum; reloads; pauses.

Prints one line per change until it is interrupted; with --json one document per change, and the ring whenever it
differs. Where --for or --count ends it, the exit code is that of `status`.

With --logs it also prints what corosync logs on all nodes, on one time axis: the last lines, then each new one.

With --record it also writes the history of the cluster directory, which `corotui history` shows. The console does that
by itself while it watches the ring; of several corotuis one writes at a time.

With --hooks FILE it calls commands and webhooks when the ring changes. A call waits for what belongs together, and
never holds the watch up. Such a file:

  [[hook]]
  # A command of this machine, which gets JSON on standard input.
  command = ["/usr/local/bin/page", "--team", "db"]
  # Patterns of changes; left out: all.
  events = ["* vanished*", "*quorum *"]

  [[hook]]
  # This address gets the JSON; Slack and Mattermost show its "text".
  url = "https://chat.example/hooks/1234"
  severity = "warning"   # at least: info (default), warning or error
  wait = 5               # seconds after the first change (default: 5)
  interval = 60          # seconds between two calls, at least (default: 60)""",
)
def watch(parser: Parser) -> None:
    cluster_arguments(parser)
    watch_arguments(parser, interval=1.0)
    flag(parser, "--logs", help="also print what corosync logs on the nodes")
    parser.add_argument("--count", type=int, metavar="N", help="end after N changes")


@verb(
    "ring",
    f"""Show what the ring was: its changes, or its state at a past moment.

Asks no node. Prints the changes of the last 24 hours, who did what to the cluster, and when nobody looked. With --at
it shows the ring of that moment as `status` shows the present one. What it knows is written by the console while it
watches the ring, and by `corotui watch --record`.

A TIME is {TIME_FORMS}.""",
)
def history(parser: Parser) -> None:
    directory_argument(parser)
    moment = parser.add_mutually_exclusive_group()
    moment.add_argument("--since", default="24h", metavar="TIME", help="show the changes since then (default: 24h)")
    moment.add_argument("--at", metavar="TIME", help="show the state of the ring at that moment")
    flag(parser, "--csv", help="the changes as CSV on stdout")


def _address(text: str) -> tuple[str, int]:
    """The type of an address with a port: "9405", "0.0.0.0:9405", "[::1]:9405"."""
    match = re.fullmatch(r"(?:\[([0-9A-Fa-f:.]+)\]:|([^:\[\]]+):)?(\d{1,5})", text, re.ASCII)
    if match is None or int(match[3]) > 65535:
        raise argparse.ArgumentTypeError("a port, or an address and a port: 127.0.0.1:9405, [::1]:9405")
    return match[1] or match[2] or "127.0.0.1", int(match[3])


@verb(
    "metrics",
    """Serve the ring as metrics for Prometheus, as every node sees it.

Pairs of nodes and links are labels. Metrics that ha_cluster_exporter has, too, have its names; here they have the label
`node`, since one corotui speaks for all nodes. Only this machine can read them, unless --listen says otherwise: there
is no password, and names of nodes are in them.

--record and --hooks do what they do for `watch`, so that one process is enough.

--dashboard prints a dashboard for Grafana and ends.""",
)
def serve_metrics(parser: Parser) -> None:
    cluster_arguments(parser)
    parser.add_argument(
        "--listen", type=_address, default="127.0.0.1:9405", metavar="[ADDRESS:]PORT", help="default: 127.0.0.1:9405"
    )
    watch_arguments(parser, interval=5.0)
    flag(parser, "--dashboard", help="print a dashboard for Grafana, as JSON")


@verb(
    "doctor",
    f"""Say what is wrong with the ring, why, and what to do about it.

Looks at all nodes at once and changes nothing. The cause comes first, with what it brings about; what is less
urgent comes last, such as what harms only at the next start. Nodes between which large packets got lost send each
other four more, to a port that is closed. --fix CODE shows what fixes the findings of that code, and other errors of
the same nodes, as a node needs all of it to come back. It asks, does it and diagnoses again.

--prove sends UDP between all pairs of nodes first, as `corotui network --prove` does, and takes what it finds for
evidence: large packets that get lost, for example, show in no log.

--at TIME says what went wrong at a past moment: from the history of the ring, which the console and `corotui watch
--record` write, and from what the nodes logged then. A TIME is {TIME_FORMS}.

--from FILE asks no node. It judges a report of `corotui report` as it would the nodes, and archives of `sos report`
and `crm report` by their files, their logs and what corosync's tools said.

With --at TIME the exit code is 0 once the nodes were asked, whatever went wrong then.""",
)
def doctor(parser: Parser) -> None:
    cluster_arguments(parser)
    parser.add_argument(
        "--from",
        dest="files",
        nargs="+",
        metavar="FILE",
        help="judge this report instead of the nodes, or archives of `sos report` and `crm report`",
    )
    flag(parser, "--prove", help="send UDP between all pairs of nodes first")
    parser.add_argument("--at", metavar="TIME", help="say what went wrong at that moment instead, such as 03:12")
    parser.add_argument("--fix", metavar="CODE", help="fix the findings of this code, each by its first remedy")
    parser.add_argument("--node", metavar="NODE", help="with --fix: only on this node")
    flag(parser, "--yes", help="with --fix: do not prompt")
    override_arguments(parser)
    key_arguments(parser)


@verb(
    "doctor",
    """Write all that the doctor sees into one file, for others or for later.

Evidence of all nodes, configurations, logs, past changes and findings. A FILE that ends in .json holds JSON, any
other a page for a browser, which loads nothing. `corotui doctor --from FILE` judges both, without a node in reach.
Keys, tokens and passwords are left out. Names, addresses and logs are in it: look into it before you pass it on.

A report is written without the nodes that could not be reached, too.""",
)
def report(parser: Parser) -> None:
    cluster_arguments(parser)
    parser.add_argument("-o", "--output", required=True, metavar="FILE", help="the file to write; its mode is 0600")


@verb(
    "explain",
    """Say what a line of a log, a code or a word means, and what to look at next.

Knows what corosync, knet, libqb, the quorum device and systemd say: sentences, exit codes, results of a service, and
errors of corosync's tools. Also corotui's own codes, such as host-firewall, options of corosync.conf, and words such as
quorum. Several lines, or - for standard input, are explained as a log: each message once, without what a healthy
cluster says, too.

  corotui explain '[TOTEM ] Token has not been received in 2737 ms'
  corotui explain exit 8
  corotui explain split brain
  journalctl -u corosync --since -1h | corotui explain -""",
)
def explain(parser: Parser) -> None:
    parser.add_argument(
        "text",
        nargs="+",
        metavar="LINE|CODE|WORD",
        help="a line of a log or of corosync.conf, a code, a word, or - for standard input",
    )
    flag(parser, "--all", help="of a log, also what a healthy cluster says")


@verb(
    "reference",
    """Print what teaches a shell to complete verbs, options, nodes and names of corosync.conf's options.

  bash  add to ~/.bashrc:  eval "$(corotui completion bash)"
  zsh   add to ~/.zshrc, after compinit:  source <(corotui completion zsh)
  fish  once:  corotui completion fish > ~/.config/fish/completions/corotui.fish""",
)
def completion(parser: Parser) -> None:
    parser.add_argument("shell", choices=("bash", "zsh", "fish"), help="the shell to teach")


@verb(
    "reference",
    """Show the manual page of corotui or of a verb; in a pipe it is the page's source.

An installed corotui also has its pages where `man` finds them: man corotui, man corotui-apply.""",
)
def man(parser: Parser) -> None:
    parser.add_argument(
        "verb", nargs="?", choices=VERBS.keys(), metavar="VERB", help="a verb (default: corotui as a whole)"
    )


@verb(
    "reference",
    """Describe what a verb prints with --json, as JSON Schema.

Each object has the number of the schema as "schema". Keys can be added without another number; where one is taken away
or means something else, the number rises. Verbs that work print a line for each event, and the outcome as the last.""",
)
def schema(parser: Parser) -> None:
    parser.add_argument("verb", choices=VERBS.keys(), metavar="VERB", help="the verb whose output is described")
