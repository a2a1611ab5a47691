"""Inject faults into a practice cluster and heal them. The cluster's record lists the active faults."""

import re
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from string import Template
from typing import Literal

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceCommand, ServiceManager
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.cluster.phrasing import last_part
from corotui.cluster.text import bounded_text, lines_of
from corotui.conf.constants import BASE_PORT
from corotui.errors import RefusedError, UsageError, WorkError
from corotui.practice import bmc, faults, instances, lifecycle, network, nspawn, standbys
from corotui.practice.faults import FAULTS_BY_NAME, Fault, FaultStep, NodeScope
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
"""A script that prints a node's view of the cluster membership. `parse` reads its output."""


@dataclass(frozen=True, slots=True)
class RingView:
    """One node's view of the cluster membership."""

    members: int = 0
    """The number of members, or 0 if corosync does not respond."""
    ring: str = ""
    """The ring ID, or "" if corosync does not respond."""
    disconnected_links: int = 0
    """The number of the node's corosync links that are not connected."""
    token_late: bool = False
    """True if the corosync token has not arrived for more than half of the token timeout."""


def parse(text: str) -> RingView:
    """Parse the output of SCRIPT, using defaults for missing values. Never raises."""
    token = _number(r"^runtime\.config\.totem\.token .*= (\d+)", text)
    age = _number(r"^stats\.srp\.time_since_token_last_received .*= (\d+)", text)
    ring = re.search(r"^Ring ID:\s+(\S+)", text, re.MULTILINE)
    return RingView(
        members=_number(r"^Nodes:\s+(\d+)", text),
        ring=ring[1] if ring else "",
        disconnected_links=len(re.findall(r"\bdisconnected\b", text)),
        token_late=token > 0 and age > token // 2,
    )


def ring_restored(before: Mapping[str, int], now: dict[str, RingView]) -> bool:
    """True if the membership is stable and every node sees at least as many members as it did `before`.

    Nodes that could reach all running nodes before the fault must again share one ring ID and have all links connected.
    """
    running = sum(1 for members in before.values() if members)
    in_full_ring = {name for name, members in before.items() if members and members == running}
    rings = {now[name].ring for name in in_full_ring}
    return len(rings) <= 1 and all(
        now[name].members >= members
        and not now[name].token_late
        and (name not in in_full_ring or not now[name].disconnected_links)
        for name, members in before.items()
        if members
    )


def _number(pattern: str, text: str) -> int:
    match = re.search(pattern, text, re.MULTILINE)
    return int(match[1]) if match else 0


_RING_LIMIT = 180.0  # seconds; on a busy machine, one poll of the membership can take 20 s
_BACKUP_DIR = "/var/lib/corotui-practice"


def inject(
    fault: str,
    node: str,
    *,
    name: str = DEFAULT_NAME,
    report: EventSink = ignore_event,
    choices: tuple[str, ...] = (),
) -> None:
    """Inject a fault into a node. If `choices` is given, also start a drill that offers those faults as answers.

    Raises RefusedError if the fault is already active or the cluster does not meet its requirements, and UsageError for
    an unknown fault.
    """
    chosen = FAULTS_BY_NAME.get(fault)
    if chosen is None:
        known = ", ".join(FAULTS_BY_NAME)
        raise UsageError(f"Unknown fault {fault!r}. The available faults are {known}.", changed="")
    with instances.lock(f"instance-{name}", wait=False):
        record = lifecycle.load_running(name)
        _check_injectable(record, chosen, node)
        before = record.before if record.faults else {}
        # The cluster may have been started after the first fault was injected.
        if not all(before.get(member.name) for member in record.nodes):
            members = {name: before.get(name) or view.members for name, view in ring_views(record).items()}
            record = replace(record, before=members)
        idle = [other for other in sorted(_affected_nodes(chosen, record, node)) if not record.before.get(other)]
        if chosen.needs_corosync and idle:
            raise RefusedError(
                f"The fault {fault} requires a running cluster, but corosync is not running on {', '.join(idle)}.",
                next_step="Start the cluster first.",
            )
        active = ActiveFault(fault, node)
        drill = Drill(active, choices, time.time()) if choices else record.drill
        record = replace(record, faults=(*record.faults, active), drill=drill)
        instances.save(record)
        report(Note(text=f"Injecting {fault}: {chosen.title}.", node=node))
        try:
            _inject(record, chosen, node)
        except WorkError as error:
            error.changed = (
                f"The fault {fault} may be partly active. Run `corotui practice heal{name_flag(name)}` to remove it."
            )
            raise


def heal(*, name: str = DEFAULT_NAME, report: EventSink = ignore_event) -> tuple[ActiveFault, ...]:
    """Heal all active faults, newest first, wait until the previous membership is restored, and return the faults.

    Files that were modified while a fault was active are not restored. PostgreSQL standbys are repaired.
    """
    with instances.lock(f"instance-{name}", wait=False):
        record = lifecycle.load_running(name)
        record = bmc.apply_faults(record, ())
        off = [node.name for node in record.machines if not nspawn.is_running(record, node.name)]
        for node_off in off:
            if nspawn.has_lost_supervisor(record, node_off):
                report(Note(text="Killing leftover processes and booting the node.", node=node_off))
            else:
                report(Note(text="Booting the node.", node=node_off))
        record = nspawn.start(record, off)
        nspawn.wait_for_ssh(record, off)
        _parallel(record, [node.name for node in record.machines], _wait_for_boot)
        healed = record.faults
        restarted: set[str] = set()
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
            # Clear the faults only now, so that the next heal repeats an interrupted one.
            record = replace(record, faults=(), drill=None)
            instances.save(record)
            report(Note(text="Waiting for the cluster membership to recover."))
            _wait_for_ring(record)
        if record.shape.postgresql and not record.shape.no_repair:
            standbys.repair_standbys(record, report)
        return healed


def _wait_for_boot(record: InstanceRecord, node: str) -> None:
    """Wait until systemd responds on a node. A node that was fenced moments ago may still be booting."""
    deadline = time.monotonic() + nspawn.SSH_LIMIT
    while time.monotonic() < deadline:
        with suppress(RefusedError):  # the node has no init between a reset and the next boot
            booted = lifecycle.run_in_node(record, node, ["systemctl", "--quiet", "is-active", "basic.target"])
            if booted.returncode == 0:
                return
        time.sleep(0.2)
    raise WorkError(f"The practice node did not boot within {nspawn.SSH_LIMIT:g} s.", node=node, changed="")


def _service(record: InstanceRecord, node: str, action: ServiceCommand) -> None:
    # reset-failed can fail for a unit that has not failed since boot, because systemd may not have loaded it.
    manager = ServiceManager.SYSTEMD
    line = f"{manager.reset_failed_command} 2>&- || :; {manager.command(action)}"
    # corosync-qdevice and Pacemaker stop together with corosync, but do not start with it.
    line += "; for unit in corosync-qdevice pacemaker; do ! systemctl -q is-enabled $unit 2>&- || "
    line += "systemctl start $unit; done"
    _run_script(record, node, line, {}, timeout=120)


def _check_injectable(record: InstanceRecord, fault: Fault, node: str) -> None:
    target = record.to_practice().node(node)
    flag = name_flag(record.name)
    if fault.needs_bmc and not target.bmc:
        raise RefusedError(
            f"The fault {fault.name} requires a BMC, but {node} has none.",
            next_step="To create nodes with BMCs, run: corotui practice up --name NAME --bmc",
        )
    if any(item.fault == fault.name and item.node == node for item in record.faults):
        raise RefusedError(
            f"The fault {fault.name} is already active on {node}.",
            next_step=f"To remove it, run: corotui practice heal{flag}",
        )
    if record.shape.links < fault.needs_links:
        raise RefusedError(
            f"The fault {fault.name} requires {fault.needs_links} links, but {record.name} has {record.shape.links}.",
            next_step=f"To create another cluster, run: corotui practice up --name NAME --links {fault.needs_links}",
        )
    if record.shape.nodes < fault.needs_nodes:
        raise RefusedError(
            f"The fault {fault.name} requires {fault.needs_nodes} nodes, but {record.name} has {record.shape.nodes}."
        )
    for other in sorted(_affected_nodes(fault, record, node)):
        if not nspawn.is_running(record, other):
            raise RefusedError(
                f"The fault {fault.name} involves {other}, which is powered off.",
                next_step=f"To boot the node, run: corotui practice heal{flag}",
            )
    is_active = ["systemctl", "--quiet", "is-active", fault.needs_unit]
    if fault.needs_unit and lifecycle.run_in_node(record, node, is_active).returncode != 0:
        raise RefusedError(f"The fault {fault.name} requires {fault.needs_unit}, which is not running on {node}.")
    if fault.needs_file and lifecycle.run_in_node(record, node, ["test", "-s", fault.needs_file]).returncode != 0:
        raise RefusedError(f"The fault {fault.name} requires {fault.needs_file}, which is missing or empty on {node}.")


def _inject(record: InstanceRecord, fault: Fault, node: str) -> None:
    if fault.edited_files:
        for other in _nodes_in_scope(record, fault.edited_nodes, node):
            _run_script(record, other, faults.BACK_UP, _variables(record, fault, node))
    _switch_ports(record, fault, node, "down")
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
    if fault.needs_bmc:
        bmc.apply_faults(record, record.faults)
    if fault.powers_off:
        nspawn.stop(record, [node])


def _heal(record: InstanceRecord, fault: Fault, node: str, report: EventSink) -> None:
    if fault.nft_table:
        network.remove_table(fault.nft_table[0], network.fault_table(record, fault.name, node))
    if fault.edited_files:
        for other in _nodes_in_scope(record, fault.edited_nodes, node):
            for path in lines_of(_run_script(record, other, faults.RESTORE, _variables(record, fault, node))):
                report(Note(text=f"Not restoring {path}, because it was modified after the injection.", node=other))
    _switch_ports(record, fault, node, "up")
    for step in fault.heal_steps:
        _run_step(record, step, fault, node)
    for other in sorted(_affected_nodes(fault, record, node)):
        _run_script(
            record, other, f'rm -rf "$KEEP"; rmdir {_BACKUP_DIR} 2>/dev/null || true', _variables(record, fault, node)
        )


def _switch_ports(record: InstanceRecord, fault: Fault, node: str, state: Literal["up", "down"]) -> None:
    for other in _nodes_in_scope(record, fault.unplugged_nodes, node):
        run(["ip", "link", "set", record.resources_of(other).veths[-1], state])


def _run_step(record: InstanceRecord, step: FaultStep, fault: Fault, node: str) -> None:
    variables = _variables(record, fault, node)
    _parallel(
        record,
        _nodes_in_scope(record, step.scope, node),
        lambda record, other: _run_script(record, other, f'mkdir -p "$KEEP"\n{step.script}', variables, timeout=180),
    )


def _nodes_in_scope(record: InstanceRecord, scope: NodeScope, node: str) -> tuple[str, ...]:
    all_nodes = tuple(item.name for item in record.nodes)
    match scope:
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
    own = record.to_practice().node(node)
    peer = record.next_node(node)
    last = BASE_PORT + record.shape.links - 1
    return {
        "NODE": node,
        "ADDRESS": own.host,
        "SPARE": network.address(record.slot, 0, 100 + own.number),
        "PEER": peer.host,
        "BMC": own.bmc,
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
    """Run a shell script on a node and return its output.

    Raises WorkError with the last part of the output if the script fails.
    """
    done = lifecycle.run_in_node(record, node, ["sh", "-euc", script], timeout=timeout, variables=variables)
    if done.returncode != 0:
        output = last_part(bounded_text(done.stderr or done.stdout), 600)
        raise WorkError(f"A fault script failed with exit code {done.returncode}: {output}", node=node, changed="")
    return bounded_text(done.stdout)


def _parallel(record: InstanceRecord, nodes: Iterable[str], work: Callable[[InstanceRecord, str], object]) -> None:
    names = list(nodes)
    if names:
        with ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(lambda name: work(record, name), names))


def ring_views(record: InstanceRecord) -> dict[str, RingView]:
    """Return each node's view of the membership, by node name."""
    names = [node.name for node in record.nodes]
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(lambda name: _query_ring_view(record, name), names), strict=True))


def _query_ring_view(record: InstanceRecord, node: str) -> RingView:
    if not nspawn.is_running(record, node):
        return RingView()
    try:
        done = lifecycle.run_in_node(record, node, ["sh", "-c", SCRIPT])
    except RefusedError:  # the node has power, but has not started to boot
        return RingView()
    return parse(done.stdout.decode("utf-8", "replace"))


def _wait_for_ring(record: InstanceRecord) -> None:
    """Wait until the cluster has the same membership as before the first fault was injected.

    Raises WorkError after _RING_LIMIT seconds.
    """
    began = time.monotonic()
    while not ring_restored(record.before, views := ring_views(record)):
        if (seconds := time.monotonic() - began) > _RING_LIMIT:
            counts = ", ".join(
                f"{name} sees {views[name].members} of {members} members"
                for name, members in record.before.items()
                if members
            )
            raise WorkError(
                f"The faults were removed, but the membership did not recover within {seconds:.0f} s: {counts}.",
                changed="",
                next_step="Run `corotui doctor` on the cluster directory to find the cause.",
            )
        time.sleep(0.5)
