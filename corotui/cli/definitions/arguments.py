"""Arguments that several commands share."""

import argparse
from collections.abc import Callable
from functools import partial
from typing import Any

from corotui.cli.parser import Parser
from corotui.cluster.commands import operator_command_fault
from corotui.cluster.option_values import parse_seconds, parse_ticket

APPROVAL = """Before changing anything, corotui shows the plan and prompts for confirmation. Use --yes to run without a
prompt. --yes does not override safety checks: a plan that interrupts quorum also requires --allow-quorum-loss, a plan
that moves or stops Pacemaker resources requires --allow-pacemaker, and a plan that gets a node reset or fenced requires
--allow-reset. If files or nodes change after planning, you are prompted again with a new plan; without a prompt, the
command exits with code 4."""
"""The help paragraph about confirmation, shared by all commands that change a cluster."""


NODE_LISTS = """Nodes can also be given with commas, as ranges such as 'db[1-3]' or 10.0.0.11-13, as ssh://
URLs, as pcs's NAME addr=ADDRESS, or as lines from /etc/hosts or an INI inventory."""
"""The help paragraph about the forms of node lists."""


def add_flag(parser: argparse._ActionsContainer, *names: str, **options: Any) -> None:  # Any: passed to argparse
    """Add an option that takes no value."""
    parser.add_argument(*names, action="store_true", **options)


def add_directory(parser: Parser) -> None:
    """Add the optional argument DIR."""
    parser.add_argument(
        "directory", nargs="?", default=".", metavar="DIR", help="cluster directory (default: current directory)"
    )


def add_host_key_option(parser: argparse._ActionsContainer) -> None:
    """Add --accept-new-host-keys."""
    add_flag(
        parser,
        "--accept-new-host-keys",
        help="accept unknown SSH host keys without prompting; a changed key is always refused",
    )


def add_connection_options(parser: Parser) -> None:
    """Add --accept-new-host-keys and --verbose."""
    add_host_key_option(parser)
    add_flag(parser, "-v", "--verbose", help="show details, and each command that runs on a node")


def add_cluster_arguments(parser: Parser) -> None:
    """Add DIR and the connection options."""
    add_directory(parser)
    add_connection_options(parser)


def add_login_options(parser: argparse._ActionsContainer) -> None:
    """Add the options for logging in to a host that is not in cluster.toml yet."""
    add_flag(parser, "--sudo", help="use sudo to become root on the host, even if sudo needs a password")
    parser.add_argument("--key", metavar="FILE", help="SSH private key")


def add_cluster_or_host(parser: Parser) -> None:
    """Add the argument of a read-only command that also works without a cluster directory, and its options."""
    parser.add_argument(
        "directory",
        nargs="?",
        metavar="DIR|HOST",
        help="cluster directory, or [USER@]HOST[:PORT] of any node (default: the current directory; on a node without "
        "one, the local cluster)",
    )
    add_login_options(parser)
    add_connection_options(parser)


def add_inventory_options(parser: Parser) -> None:
    """Add --inventory and --group."""
    parser.add_argument(
        "--inventory", metavar="FILE", help="take the nodes from this Ansible inventory; requires ansible-inventory"
    )
    parser.add_argument("--group", metavar="NAME", help="group of the inventory; required if it has several")


def add_confirmation_options(parser: Parser, yes_help: str = "do not prompt for confirmation") -> None:
    """Add --yes and --dry-run."""
    add_flag(parser, "--yes", help=yes_help)
    add_flag(parser, "--dry-run", help="show the plan without changing anything")


def add_service_options(parser: Parser) -> None:
    """Add -C and the confirmation and connection options."""
    parser.add_argument("-C", "--directory", default=".", metavar="DIR", help="cluster directory; same as DIR")
    add_confirmation_options(parser)
    add_connection_options(parser)


def add_key_options(parser: Parser) -> None:
    """Add the options that select the cluster's authkey."""
    parser.add_argument(
        "--key-from",
        metavar="NODE",
        default="",
        help="if the nodes have different authkeys, copy the authkey of NODE to all nodes",
    )
    parser.add_argument(
        "--accept-key-file",
        metavar="PATH",
        default="",
        help="treat PATH, the value of totem.keyfile, as the authkey even if it does not look like one",
    )


def _add_override(parser: Parser, name: str, override: str, text: str) -> None:
    """Add a flag that overrides a safety check. `override` is a value of `rollout.overrides.Override`."""
    parser.add_argument(name, dest="overrides", action="append_const", const=override, help=text)


def add_no_doctor(parser: argparse._ActionsContainer) -> None:
    add_flag(parser, "--no-doctor", help="do not diagnose faults automatically")


def add_allow_slow(parser: Parser) -> None:
    _add_override(parser, "--allow-slow", "slow", "change a node even if it takes seconds to respond")


def _add_allow_finding(parser: Parser) -> None:
    parser.add_argument(
        "--allow-finding",
        action="append",
        default=[],
        metavar="CODE",
        help="proceed even if the plan or `corotui check` reports the error CODE; may be repeated",
    )


def add_impact_overrides(parser: Parser) -> None:
    """Add the flags that allow a plan to lose quorum, to affect Pacemaker resources or to reset nodes."""
    _add_override(
        parser,
        "--allow-quorum-loss",
        "quorum",
        "proceed even if the cluster would lose quorum, or would gain it only because nodes are removed",
    )
    add_pacemaker_overrides(parser)


def add_pacemaker_overrides(parser: Parser) -> None:
    """Add the flags that allow a plan to affect Pacemaker resources or to reset nodes."""
    add_move_overrides(parser)
    _add_override(parser, "--allow-reset", "reset", "proceed even if a node would be reset or fenced")


def add_move_overrides(parser: Parser) -> None:
    """Add the flags that allow a plan to affect Pacemaker resources, or to run despite a finding."""
    _add_override(parser, "--allow-pacemaker", "pacemaker", "proceed even if Pacemaker resources would move or stop")
    _add_override(
        parser, "--allow-harmless", "harmless", "like --allow-pacemaker, but only if no service is interrupted"
    )
    _add_allow_finding(parser)


def add_stop_options(parser: Parser) -> None:
    """Add the flags of commands that stop or restart nodes."""
    add_impact_overrides(parser)
    add_flag(
        parser,
        "--move-resources",
        help="move Pacemaker resources off each node before restarting it (default: use maintenance mode if "
        "possible); implies --allow-pacemaker",
    )
    add_flag(
        parser,
        "--pause-ha",
        help="if Proxmox VE HA would reset a node, disarm HA during the change, or put a node that stops in "
        "maintenance mode",
    )


def add_rollout_overrides(parser: Parser) -> None:
    """Add --keep and all override flags that a rollout can require."""
    _add_override(
        parser,
        "--take-over",
        "running",
        "replace the configuration of a running corosync even if it did not come from this cluster directory",
    )
    _add_override(
        parser,
        "--allow-absent-address",
        "absent-address",
        "start a node even if it lacks one of its configured addresses; that link stays down",
    )
    add_allow_slow(parser)
    add_flag(parser, "--keep", help="leave a failed change in place instead of rolling it back")
    add_stop_options(parser)


def add_change_options(parser: Parser) -> None:
    """Add all options that a change of corosync.conf can require."""
    add_connection_options(parser)
    add_confirmation_options(parser)
    add_rollout_overrides(parser)
    add_key_options(parser)


def shell_command(text: str) -> str:
    """Parse an operator's command. An empty shell variable must not silently skip a patching, check or probe."""
    if fault := operator_command_fault(text):
        raise argparse.ArgumentTypeError(fault)
    return text


def add_timeout(parser: Parser, name: str, minutes: int, text: str) -> None:
    """Add an option that takes a TIME, with a default in minutes."""
    parser.add_argument(name, type=_time, default=60.0 * minutes, metavar="TIME", help=f"{text} (default: {minutes}m)")


def add_probe_options(parser: Parser) -> None:
    """Add --probe and --probe-command."""
    probes = parser.add_mutually_exclusive_group()
    probes.add_argument("--probe", metavar="HOST:PORT", help="measure outages with TCP connections from this machine")
    probes.add_argument(
        "--probe-command",
        type=shell_command,
        metavar="COMMAND",
        help="measure outages with this command, which runs on this machine five times per second",
    )


def add_report_options(parser: Parser) -> None:
    """Add --output, --ticket and --recovery-target."""
    parser.add_argument("-o", "--output", metavar="FILE", help="write a report, as FILE.html, FILE.md or FILE.json")
    parser.add_argument("--ticket", type=_ticket, metavar="TEXT", help="show this ticket in the report")
    parser.add_argument(
        "--recovery-target",
        type=_time,
        metavar="TIME",
        help="report whether each recovery took at most this time; does not affect the exit code",
    )


def _parsed(parse: Callable[[str], object], text: str) -> object:
    try:
        return parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


_time = partial(_parsed, parse_seconds)
_ticket = partial(_parsed, parse_ticket)
