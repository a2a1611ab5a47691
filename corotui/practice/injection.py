"""Puts faults into a practice cluster and heals them. The record of the cluster lists the faults in force."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from string import Template

from corotui.cluster.commands import ServiceManager, ServiceVerb
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.text import bounded_text, lines_of
from corotui.conf.constants import BASE_PORT
from corotui.errors import RefusedError, UsageError, WorkError
from corotui.practice import faults, instances, lifecycle, network, nspawn
from corotui.practice.faults import FAULTS, FAULTS_BY_NAME, Fault, FaultStep, NodeScope
from corotui.practice.instances import ActiveFault, Drill, InstanceRecord
from corotui.practice.model import DEFAULT_NAME, name_flag
from corotui.practice.subprocesses import run

SCRIPT = """\
timeout 5 corosync-quorumtool -s
timeout 5 corosync-cfgtool -s
timeout 5 corosync-cmapctl runtime.config.totem.token
timeout 5 corosync-cmapctl -m stats stats.srp.time_since_token_last_received
true
"""
"""Asks a node for its view of the ring; `parse` reads the output."""


@dataclass(frozen=True, slots=True)
class RingView:
    """One node's view of the ring."""

    members: int = 0
    """Number of members; 0 if corosync does not answer."""
    ring: str = ""
    """Ring id, "" if corosync does not answer."""
    disconnected_links: int = 0
    """Number of links that are not connected."""
    token_late: bool = False
    """Whether the token has not arrived for half its timeout."""


def parse(text: str) -> RingView:
    """Parses the output of SCRIPT. Missing values get their defaults. Never raises."""
    token = _number(r"^runtime\.config\.totem\.token .*= (\d+)", text)
    age = _number(r"^stats\.srp\.time_since_token_last_received .*= (\d+)", text)
    ring = re.search(r"^Ring ID:\s+(\S+)", text, re.MULTILINE)
    return RingView(
        members=_number(r"^Nodes:\s+(\d+)", text),
        ring=ring[1] if ring else "",
        disconnected_links=len(re.findall(r"\bdisconnected\b", text)),
        token_late=token > 0 and age > token // 2,
    )


def ring_restored(before: dict[str, int], now: dict[str, RingView]) -> bool:
    """Whether every node that counted members before counts as many again, and the ring has settled.

    Nodes that saw the whole ring before must be in one ring again, with all links connected.
    """
    whole = {name for name, members in before.items() if members == sum(1 for count in before.values() if count)}
    rings = {now[name].ring for name in whole}
    return len(rings) <= 1 and all(
        now[name].members >= members
        and not now[name].token_late
        and (name not in whole or not now[name].disconnected_links)
        for name, members in before.items()
        if members
    )


def _number(pattern: str, text: str) -> int:
    match = re.search(pattern, text, re.MULTILINE)
    return int(match[1]) if match else 0


_RING_LIMIT = 180.0  # seconds; on a busy machine each look at the ring may take 20
_BACKUP_DIR = "/var/lib/corotui-practice"


def inject(
    fault: str,
    node: str,
    *,
    name: str = DEFAULT_NAME,
    report: EventSink = ignore_event,
    choices: tuple[str, ...] = (),
) -> None:
    """Injects a fault into a node. With `choices` that begins a drill: the operator has to find out which it is.

    Raises RefusedError if it is in force already or the cluster cannot have it, UsageError for an unknown fault.
    """
    chosen = FAULTS_BY_NAME.get(fault)
    if chosen is None:
        raise UsageError(f"There is no fault {fault!r}. Known: {', '.join(item.name for item in FAULTS)}.", changed="")
    with instances.lock(f"instance-{name}", wait=False):
        record = lifecycle.load_running(name)
        _check_injectable(record, chosen, node)
        before = record.before if record.faults else {}
        if not all(before.get(each.name) for each in record.nodes):  # a ring may have formed since the first fault
            members = {name: before.get(name) or view.members for name, view in ring_views(record).items()}
            record = replace(record, before=members)
        idle = [other for other in sorted(_affected_nodes(chosen, record, node)) if not record.before.get(other)]
        if chosen.needs_corosync and idle:
            raise RefusedError(
                f"corosync does not run on {', '.join(idle)}; {fault} needs a ring to disturb.",
                next_step="Bring the ring up first.",
            )
        active = ActiveFault(fault, node)
        drill = Drill(active, choices, time.time()) if choices else record.drill
        record = replace(record, faults=(*record.faults, active), drill=drill)
        instances.save(record)
        report(Note(text=f"Now {chosen.title}.", node=node))
        try:
            _inject(record, chosen, node)
        except WorkError as error:
            error.changed = f"{fault} may be half in force; `corotui practice heal{name_flag(name)}` removes it."
            raise


def heal(*, name: str = DEFAULT_NAME, report: EventSink = ignore_event) -> tuple[ActiveFault, ...]:
    """Heals all faults, the last one first, and waits until the ring is what it was before the first.

    Files that somebody changed while the fault was in force stay as they are. Returns the faults that were healed.
    """
    with instances.lock(f"instance-{name}", wait=False):
        record = lifecycle.load_running(name)
        off = [node.name for node in record.machines if not nspawn.is_running(record, node.name)]
        for node_off in off:
            lost = nspawn.has_lost_supervisor(record, node_off)
            report(Note(text="Ending what lives on of it, and booting it." if lost else "Booting it.", node=node_off))
        record = nspawn.start(record, off)
        nspawn.wait_for_ssh(record, off)
        healed, restarted = record.faults, set[str]()
        for item in reversed(healed):
            fault = FAULTS_BY_NAME[item.fault]
            report(Note(text=f"Removing {item.fault}.", node=item.node))
            _heal(record, fault, item.node, report)
            restarted.update(_nodes_in_scope(record, fault.restarted_nodes, item.node))
        if healed:
            _parallel(
                record,
                [name for name, members in record.before.items() if members],
                lambda record, node: _service(record, node, "restart" if node in restarted else "start"),
            )
            # The faults are forgotten only here, so that the next heal repeats one that was interrupted.
            record = replace(record, faults=(), drill=None)
            instances.save(record)
            report(Note(text="Waiting until the ring is what it was."))
            _wait_for_ring(record)
        return healed


def _service(record: InstanceRecord, node: str, verb: ServiceVerb) -> None:
    # A unit that never failed since the node booted may be unknown to reset-failed.
    manager = ServiceManager.SYSTEMD
    line = f"{manager.reset_failed_command} 2>&- || :; {manager.command(verb)}"
    # The quorum device and Pacemaker stopped with corosync, and do not start with it.
    line += "; for unit in corosync-qdevice pacemaker; do ! systemctl -q is-enabled $unit 2>&- || "
    line += "systemctl start $unit; done"
    _run_script(record, node, line, {}, timeout=120)


def _check_injectable(record: InstanceRecord, fault: Fault, node: str) -> None:
    record.to_practice().node(node)
    flag = name_flag(record.name)
    if any(item.fault == fault.name and item.node == node for item in record.faults):
        raise RefusedError(
            f"{fault.name} is in force on {node} already.", next_step=f"Remove it: corotui practice heal{flag}"
        )
    if record.shape.links < fault.needs_links:
        raise RefusedError(
            f"{fault.name} needs {fault.needs_links} links; {record.name} has {record.shape.links}.",
            next_step=f"Bring another one up with them: corotui practice up --name NAME --links {fault.needs_links}",
        )
    if record.shape.nodes < fault.needs_nodes:
        raise RefusedError(f"{fault.name} needs {fault.needs_nodes} nodes; {record.name} has {record.shape.nodes}.")
    for other in sorted(_affected_nodes(fault, record, node)):
        if not nspawn.is_running(record, other):
            raise RefusedError(
                f"{other} is off, and {fault.name} concerns it.", next_step=f"corotui practice heal{flag}"
            )
    is_active = ["systemctl", "--quiet", "is-active", fault.needs_unit]
    if fault.needs_unit and lifecycle.run_in_node(record, node, is_active).returncode != 0:
        raise RefusedError(f"{fault.needs_unit} does not run on {node}; {fault.name} needs it.")
    if fault.needs_file and lifecycle.run_in_node(record, node, ["test", "-s", fault.needs_file]).returncode != 0:
        raise RefusedError(f"{node} has no {fault.needs_file}; {fault.name} needs one.")


def _inject(record: InstanceRecord, fault: Fault, node: str) -> None:
    if fault.edited_files:
        for other in _nodes_in_scope(record, fault.edited_nodes, node):
            _run_script(record, other, faults.BACK_UP, _variables(record, fault, node))
    for step in fault.inject_steps:
        _run_step(record, step, fault, node)
    if fault.edited_files:
        for other in _nodes_in_scope(record, fault.edited_nodes, node):
            _run_script(record, other, faults.NOTE_EDITED, _variables(record, fault, node))
    if fault.nft_table:
        family, body = fault.nft_table
        filled = Template(body).substitute(_variables(record, fault, node))
        run(
            ["nft", "-f", "-"], stdin=f"table {family} {network.fault_table(record, fault.name, node)} {{\n{filled}}}\n"
        )
    if fault.powers_off:
        nspawn.stop(record, [node])


def _heal(record: InstanceRecord, fault: Fault, node: str, report: EventSink) -> None:
    if fault.nft_table:
        network.remove_table(fault.nft_table[0], network.fault_table(record, fault.name, node))
    if fault.edited_files:
        for other in _nodes_in_scope(record, fault.edited_nodes, node):
            for path in lines_of(_run_script(record, other, faults.RESTORE, _variables(record, fault, node))):
                report(Note(text=f"{path} was changed since; it stays as it is.", node=other))
    for step in fault.heal_steps:
        _run_step(record, step, fault, node)
    for other in sorted(_affected_nodes(fault, record, node)):
        _run_script(
            record, other, f'rm -rf "$KEEP"; rmdir {_BACKUP_DIR} 2>/dev/null || true', _variables(record, fault, node)
        )


def _run_step(record: InstanceRecord, step: FaultStep, fault: Fault, node: str) -> None:
    variables = _variables(record, fault, node)
    _parallel(
        record,
        _nodes_in_scope(record, step.scope, node),
        lambda record, other: _run_script(record, other, f'mkdir -p "$KEEP"\n{step.script}', variables, timeout=180),
    )


def _nodes_in_scope(record: InstanceRecord, where: NodeScope, node: str) -> tuple[str, ...]:
    all_nodes = tuple(item.name for item in record.nodes)
    match where:
        case NodeScope.NONE:
            return ()
        case NodeScope.NODE:
            return (node,)
        case NodeScope.OTHERS:
            return tuple(name for name in all_nodes if name != node)
        case NodeScope.ALL:
            return all_nodes


def _affected_nodes(fault: Fault, record: InstanceRecord, node: str) -> set[str]:
    return {node, *(name for step in fault.inject_steps for name in _nodes_in_scope(record, step.scope, node))}


def _variables(record: InstanceRecord, fault: Fault, node: str) -> dict[str, str]:
    number = [item.name for item in record.machines].index(node)
    own = record.machines[number]
    peer = record.nodes[(number + 1) % len(record.nodes)]
    last = BASE_PORT + record.shape.links - 1
    return {
        "NODE": node,
        "ADDRESS": own.host,
        "SPARE": network.address(record.slot, 0, 100 + own.number),
        "PEER": peer.host,
        "GATEWAY": network.gateway(record.slot),
        "PORTS": str(BASE_PORT) if last == BASE_PORT else f"{BASE_PORT}-{last}",
        "LAST": f"eth{record.shape.links - 1}",
        "VETHS": _quoted(record.resources_of(node).veths),
        "PEER_VETHS": _quoted(record.resources_of(peer.name).veths),
        "NODES": " ".join(f"{item.host}={item.name}" for item in record.nodes),
        "FILES": " ".join(fault.edited_files),
        "KEEP": f"{_BACKUP_DIR}/{fault.name}-{node}",
    }


def _quoted(names: Iterable[str]) -> str:
    return ", ".join(f'"{name}"' for name in names)


def _run_script(
    record: InstanceRecord, node: str, script: str, variables: dict[str, str], *, timeout: float = 60.0
) -> str:
    """Runs an sh script in a node and returns its output.

    Raises WorkError with the end of that output if it fails.
    """
    done = lifecycle.run_in_node(record, node, ["sh", "-euc", script], timeout=timeout, variables=variables)
    if done.returncode != 0:
        output = bounded_text(done.stderr or done.stdout).strip()[-600:]
        raise WorkError(f"A command of the fault returned {done.returncode}: {output}", node=node, changed="")
    return bounded_text(done.stdout)


def _parallel(record: InstanceRecord, nodes: Iterable[str], work: Callable[[InstanceRecord, str], object]) -> None:
    names = list(nodes)
    if names:
        with ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(lambda name: work(record, name), names))


def ring_views(record: InstanceRecord) -> dict[str, RingView]:
    """How each node sees its ring, by node."""
    names = [node.name for node in record.nodes]
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(lambda name: _query_ring_view(record, name), names), strict=True))


def _query_ring_view(record: InstanceRecord, node: str) -> RingView:
    if not nspawn.is_running(record, node):
        return RingView()
    return parse(lifecycle.run_in_node(record, node, ["sh", "-c", SCRIPT]).stdout.decode("utf-8", "replace"))


def _wait_for_ring(record: InstanceRecord) -> None:
    """Waits until the ring is what it was before the first fault.

    Raises WorkError after _RING_LIMIT seconds.
    """
    began = time.monotonic()
    while not ring_restored(record.before, seen := ring_views(record)):
        if (seconds := time.monotonic() - began) > _RING_LIMIT:
            counts = ", ".join(
                f"{name} counts {seen[name].members} of {members} members"
                for name, members in record.before.items()
                if members
            )
            raise WorkError(
                f"The faults are removed, and after {seconds:.0f} s the ring is not what it was: {counts}.",
                changed="",
                next_step="`corotui doctor` on its directory says why.",
            )
        time.sleep(0.5)
