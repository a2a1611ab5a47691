"""`corotui practice`: manage practice clusters and run drills on them."""

import argparse
import shutil
import signal
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, fields
from functools import partial
from textwrap import wrap

from corotui.cli import exit_codes
from corotui.cli.console import exec_corotui
from corotui.cli.definitions import COMMANDS
from corotui.cli.output import Output, print_note
from corotui.cli.prompts import prompt_yes_no
from corotui.cli.session import open_workflow
from corotui.cluster.commands import quote
from corotui.cluster.phrasing import format_age, format_count
from corotui.errors import RefusedError, UsageError
from corotui.practice import drill, lifecycle
from corotui.practice.faults import FAULTS, FAULTS_BY_NAME, Fault
from corotui.practice.injection import heal, inject
from corotui.practice.instances import ActiveFault, Drill
from corotui.practice.lifecycle import NodeActivity, PracticeState
from corotui.practice.model import BMC_OPTIONS, BMC_USER, PracticeCluster, Shape, name_flag
from corotui.practice.writes import ClientResult

_STATE_LABELS = {PracticeState.UP: "up", PracticeState.PARTLY: "partly up", PracticeState.STALE: "stale"}


async def practice(args: argparse.Namespace, out: Output) -> int:
    """Run a subcommand of `corotui practice`, or open the console if no subcommand is given. Return the exit code."""
    handlers = {"up": _up, "status": _status, "exec": _exec, "fault": _fault, "heal": _heal, "down": _down}
    with _interruptible():
        if args.action == "drill":
            return await _drill(args, out)
        return handlers.get(args.action, _console)(args, out)


def _up(args: argparse.Namespace, out: Output) -> int:
    cluster = _start_cluster(args, out)
    out.document(cluster.to_json())
    for node in (*cluster.nodes, *filter(None, [cluster.qnetd])):
        out.data(f"{node.name:8} {node.user}@{node.host}")
    out.lines(_bmc_lines(cluster))
    out.data(f"To open the console, run: corotui {quote(str(cluster.directory))}")
    if cluster.password:
        out.data(f"The password for sudo is {cluster.password}")  # "password is X" would be redacted
    return 0


def _bmc_lines(cluster: PracticeCluster) -> list[str]:
    """Return what the user needs to set up fencing, or [] if the nodes have no BMCs."""
    if cluster.bmc_password_file is None:
        return []
    options = " ".join(f"{name}={value}" for name, value in BMC_OPTIONS.items())
    return [
        *(f"BMC of {node.name}: {node.bmc}" for node in cluster.nodes),
        f"The BMCs work with fence_ipmilan, the user name {BMC_USER} and the option {options}.",
        f"Their password can be read from {quote(str(cluster.bmc_password_file))}",
    ]


def _start_cluster(args: argparse.Namespace, out: Output) -> PracticeCluster:
    given = vars(args)
    if "postgresql" in given and "bare" in given:
        raise UsageError("--postgresql cannot be used with --bare, because it preinstalls corosync.", changed="")
    # An argument that was not given is absent from the argparse namespace.
    shape = Shape(**{field.name: given[field.name] for field in fields(Shape) if field.name in given})

    def confirm(question: str) -> bool:
        return bool(given.get("yes")) or prompt_yes_no(out, question)

    return lifecycle.up(
        args.name, shape, directory=given.get("directory"), confirm=confirm, report=partial(print_note, out)
    )


def _status(args: argparse.Namespace, out: Output) -> int:
    status = lifecycle.status(args.name)
    flag = name_flag(args.name)
    out.document(status.to_json() if status is not None else {"name": args.name, "state": "down", "nodes": []})
    if status is None:
        out.data(f"There is no practice cluster named {args.name}.")
        return 0
    out.data(f"Practice cluster {args.name}: {_STATE_LABELS[status.state]} (directory {status.cluster.directory})")
    for activity in status.nodes:
        node = activity.node
        out.data(f"  {node.name:8} {node.user}@{node.host:15} {node.release:8} {_node_state(activity, flag)}")
    if status.state is not PracticeState.STALE:
        out.lines([f"  {line}" for line in _bmc_lines(status.cluster)])
    if status.client is not None:
        out.lines([f"  client   {line}" for line in _client_lines(status.client)])
    for item in status.faults:
        out.data(f"  fault    {item.fault} on {item.node}")
    if status.drill_began is not None:
        out.data(f"  A drill is in progress. Run `corotui practice drill{flag}` to see the question.")
    return 0


def _client_lines(client: ClientResult) -> list[str]:
    if not client.running:
        lines = ["The client has exited. Create the practice cluster again to restart it."]
    elif not client.acknowledged:
        return [f"Waiting for PostgreSQL at {client.address}. It starts after you have set up the cluster."]
    elif client.failing_since is not None:
        lines = [f"Writes to {client.address} have been failing for {format_age(time.time() - client.failing_since)}."]
    else:
        lines = [f"Writing to {client.address}."]
    lost = "unknown (no primary responds)" if client.lost is None else str(client.lost)
    return [
        *lines,
        f"{format_count(client.acknowledged, 'write')} acknowledged, {client.failed} failed",
        f"Longest time without a write: {client.longest_outage_s:.1f} s",
        f"Acknowledged writes lost: {lost}",
    ]


def _node_state(activity: NodeActivity, flag: str) -> str:
    if activity.lost_supervisor:
        return f"orphaned (systemd-nspawn has exited); run `corotui practice heal{flag}` to reboot the node"
    if activity.ssh:
        return "running"
    return "running, SSH not responding" if activity.running else "powered off"


def _exec(args: argparse.Namespace, _: Output) -> int:
    """Run a command on a node, attached to this process's terminal as with ssh. The output is not modified."""
    command = args.command[1:] if args.command[:1] == ["--"] else args.command
    if not command:
        example = f"corotui practice exec{name_flag(args.name)} node1 -- ip addr"
        raise UsageError(f"No command was given. Example: {example}", changed="")
    return lifecycle.run_attached(args.name, args.node, command)


def _fault(args: argparse.Namespace, out: Output) -> int:
    if args.list or args.fault is None:
        out.document({"faults": _faults_json(FAULTS)})
        out.lines([f"{fault.name:22} {fault.title}" for fault in FAULTS])
        return 0
    if args.node is None:
        example = f"corotui practice fault{name_flag(args.name)} host-firewall node2"
        raise UsageError(f"No node was given for the fault. Example: {example}", changed="")
    inject(args.fault, args.node, name=args.name, report=partial(print_note, out))
    out.document({"name": args.name, "fault": args.fault, "node": args.node})
    return 0


def _heal(args: argparse.Namespace, out: Output) -> int:
    healed = heal(name=args.name, report=partial(print_note, out))
    out.document({"name": args.name, "healed": [asdict(fault) for fault in healed]})
    if not healed:
        out.info(f"There are no active faults on {args.name}.")
    return 0


def _down(args: argparse.Namespace, out: Output) -> int:
    removed = lifecycle.down(args.name, report=partial(print_note, out))
    out.document({"name": args.name, "removed": removed})
    if not removed:
        out.info(f"There is no practice cluster named {args.name}.")
    return 0


def _console(args: argparse.Namespace, out: Output) -> int:
    if out.json:
        raise UsageError("The console does not support --json. Use `corotui practice up --json`.", changed="")
    if not sys.stdout.isatty():
        raise RefusedError(
            "The console requires a terminal.",
            next_step="Run `corotui practice up` to start the nodes without the console.",
        )
    options = ["--tour"] if args.action == "tour" else []
    directory = _directory(args, out)
    out.info(
        "The nodes keep running after you quit the console. "
        f"Run `corotui practice down{name_flag(args.name)}` to remove them."
    )
    exec_corotui(*options, directory)  # the console has its own event loop


def _directory(args: argparse.Namespace, out: Output) -> str:
    """Return the directory of the practice cluster.

    The cluster is started first if it is not running, or if options that describe the cluster were given.
    """
    has_shape_options = set(vars(args)) & {*(field.name for field in fields(Shape)), "bare", "directory"}
    status = None if has_shape_options else lifecycle.status(args.name)
    if status is not None and status.state is not PracticeState.STALE:
        return str(status.cluster.directory)
    return str(_start_cluster(args, out).directory)


@contextmanager
def _interruptible() -> Iterator[None]:
    """Raise KeyboardInterrupt immediately on Ctrl-C. asyncio's handler would wait for the blocking work to finish."""
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, previous)


async def _drill(args: argparse.Namespace, out: Output) -> int:
    """Start a drill, repeat its question, or check an answer. Return the exit code."""
    if args.fault is not None and args.node is None:
        example = f"corotui practice drill{name_flag(args.name)} host-firewall node2"
        raise UsageError(f"An answer must include a node. Example: {example}", changed="")
    if args.reveal:
        fault = drill.reveal(name=args.name)
        return await _explain(fault, args.name, out, {}, f"The fault is {fault.fault} on {fault.node}")
    if args.fault is not None:
        return await _check_answer(args, out)
    status = lifecycle.status(args.name)
    if status is None and not out.json:
        apply = COMMANDS["apply"]
        cluster = _start_cluster(args, out)
        apply_args = apply.parser().parse_args([str(cluster.directory), "--yes"])
        await apply.implementation(apply_args)(apply_args, out)
    if status is None or status.drill_began is None:
        drill.begin(name=args.name, report=partial(print_note, out))
    _show_question(drill.current(args.name), args.name, out)
    return exit_codes.DONE


def _show_question(drill: Drill, name: str, out: Output) -> None:
    choices = [FAULTS_BY_NAME[choice] for choice in drill.choices]
    status = lifecycle.status(name)
    assert status is not None
    directory = str(status.cluster.directory)
    flag = name_flag(name)
    age = format_age(time.time() - drill.began)
    width = shutil.get_terminal_size().columns
    out.document({"name": name, "directory": directory, "began": drill.began, "choices": _faults_json(choices)})
    out.lines(
        [
            f"One of these faults was injected into one node of {name} {age} ago:",
            *(
                line
                for fault in choices
                for line in wrap(f"  {fault.name:22} {fault.title}", width, subsequent_indent=" " * 25)
            ),
            "Investigate as you would on a production cluster, for example with:",
            f"  corotui {quote(directory)}",
            f"  corotui practice exec{flag} {status.nodes[0].node.name} -- corosync-cfgtool -s",
            f"Then give your answer: corotui practice drill{flag} FAULT NODE",
        ]
    )


async def _check_answer(args: argparse.Namespace, out: Output) -> int:
    answer = drill.answer(args.fault, args.node, name=args.name)
    wrong = answer.drill.wrong_answers
    document = {
        "right": answer.is_right,
        "right_fault": answer.right_fault,
        "right_node": answer.right_node,
        "seconds": round(answer.seconds, 1),
        "wrong_answers": wrong + (not answer.is_right),
    }
    if answer.is_right:
        after = f" and {format_count(wrong, 'wrong answer')}" if wrong else ""
        headline = f"Correct, after {format_age(answer.seconds)}{after}. The fault is {args.fault} on {args.node}"
        return await _explain(answer.drill.fault, args.name, out, document, headline)
    out.document(document)
    if answer.right_fault:
        out.data(f"The fault is correct, but it is not on {args.node}.")
    elif answer.right_node:
        out.data(f"{args.node} is the correct node, but it has a different fault.")
    else:
        again = f"corotui practice drill{name_flag(args.name)}"
        out.data(f"Neither the fault nor the node is correct. Run `{again}` to see the question again.")
    return exit_codes.FAILED


async def _explain(fault: ActiveFault, name: str, out: Output, document: Mapping[str, object], headline: str) -> int:
    """Show the fault that the drill injected, and the doctor's first finding for that fault."""
    status = lifecycle.status(name)
    assert status is not None
    directory = str(status.cluster.directory)
    out.data(f"{headline}: {FAULTS_BY_NAME[fault.fault].title}.")
    read_only_args = argparse.Namespace(directory=directory, accept_new_host_keys=False, verbose=False)
    async with open_workflow(read_only_args, out, show_waiting=True) as workflow:
        await workflow.doctor.diagnose()
        findings = workflow.state.doctor or ()
    out.document({**document, "fault": fault.fault, "node": fault.node, "findings": findings})
    if findings:
        out.data("The doctor's finding and fix:")
        out.findings(findings[:1], certainty=True)
    out.data(f"To remove the fault, run: corotui practice heal{name_flag(name)}")
    return exit_codes.DONE


def _faults_json(faults: Sequence[Fault]) -> list[dict[str, str]]:
    return [{"fault": fault.name, "title": fault.title} for fault in faults]
