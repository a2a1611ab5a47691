"""Simulated BMCs: one ipmi_sim process for each node, which listens on link 0 and operates the node's power switch.

The processes run on the host and outlive corotui. Their addresses belong to the bridge and disappear with it.
"""

import secrets
import socket
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

from corotui.cluster.phrasing import last_part
from corotui.cluster.text import bounded_text
from corotui.directory.files import read_optional, write_atomic
from corotui.errors import WorkError
from corotui.practice import instances, power
from corotui.practice.faults import BMC_PASSWORD_CHANGED, BMC_SWAPPED, POWER_STAYS_OFF
from corotui.practice.instances import ActiveFault, InstanceRecord, NodeProcess
from corotui.practice.model import BMC_PORT, BMC_USER, PracticeNode
from corotui.practice.processes import GatedProcess, is_alive, kill_all

_START_LIMIT = 20.0  # seconds
_PRESENCE_PING = bytes.fromhex("0600ff06 000011be 80000000")  # an RMCP message that needs no login
_CONTROLS = "controls"  # a link to the power directory of the node that the BMC is wired to

# No IPMI 1.5 authentication type is allowed, so clients must use IPMI 2.0 (lanplus), as with current BMCs.
_LAN_CONF = f"""\
name "bmc"
set_working_mc 0x20
startlan 1
  addr {{address}} {BMC_PORT}
  priv_limit admin
  guid {{guid}}
endlan
chassis_control "sh {_CONTROLS}/{power.SWITCH}"
user 2 true "{BMC_USER}" "{{password}}" admin 32
"""
_COMMANDS = """\
mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0 1 0 0x80 0 0
mc_enable 0x20
"""
_SIMULATOR = (
    'cd "$1" && exec ipmi_sim --config-file lan.conf --command-file commands --state-dir . --nostdio --nopersist'
)


def create_password(cluster: InstanceRecord) -> None:
    """Write a random password for all BMCs of the cluster to its password file."""
    write_atomic(Path(cluster.bmc_password_file), f"{_random_password()}\n".encode(), mode=0o600)


def _random_password() -> str:
    return secrets.token_hex(8)  # ipmi_sim accepts at most 16 characters


def start(cluster: InstanceRecord, machines: Iterable[PracticeNode]) -> InstanceRecord:
    """Start the BMCs of those machines that have one, and return the updated record."""
    for node in machines:
        if node.bmc:
            power.install_switch(cluster, node.name)
            _folder(cluster, node).mkdir(mode=0o700, parents=True, exist_ok=True)
            _wire(cluster, node, node.name)
            cluster = _restart(cluster, node, _password(cluster))
    return cluster


def stop(cluster: InstanceRecord, machines: Iterable[PracticeNode]) -> None:
    """Kill the simulators of these machines."""
    for node in machines:
        kill_all((), _processes(cluster, node), "")


def is_running(cluster: InstanceRecord, node: PracticeNode) -> bool:
    """True if the node's simulator is running."""
    return any(is_alive(process) for process in _processes(cluster, node))


def apply_faults(cluster: InstanceRecord, active: Sequence[ActiveFault]) -> InstanceRecord:
    """Make the BMCs behave as the faults in `active` require, and return the updated record.

    The effects of all other faults are removed, and simulators that have exited are started again.
    """
    controlled = wiring(cluster, active)
    for node in cluster.nodes:
        if not node.bmc:
            continue
        _wire(cluster, node, controlled[node.name])
        power.set_stays_off(cluster, node.name, stays_off=ActiveFault(POWER_STAYS_OFF, node.name) in active)
        password = _password(cluster)
        is_changed = password.encode() not in (read_optional(_folder(cluster, node) / "lan.conf") or b"")
        must_be_changed = ActiveFault(BMC_PASSWORD_CHANGED, node.name) in active
        if is_changed != must_be_changed or not is_running(cluster, node):
            cluster = _restart(cluster, node, _random_password() if must_be_changed else password)
    return cluster


def wiring(cluster: InstanceRecord, active: Sequence[ActiveFault]) -> dict[str, str]:
    """Map each node to the node whose power its BMC controls while the faults in `active` are in effect."""
    controlled = {node.name: node.name for node in cluster.nodes}
    for item in active:
        if item.fault == BMC_SWAPPED:
            peer = cluster.next_node(item.node).name
            controlled[item.node], controlled[peer] = controlled[peer], controlled[item.node]
    return controlled


def _folder(cluster: InstanceRecord, node: PracticeNode) -> Path:
    return instances.instance(cluster.name) / "bmc" / node.name


def _password(cluster: InstanceRecord) -> str:
    return Path(cluster.bmc_password_file).read_text("utf-8").strip()


def _process_name(node: PracticeNode) -> str:
    return f"BMC of {node.name}"  # used in place of a node name in the recorded processes


def _processes(cluster: InstanceRecord, node: PracticeNode) -> list[NodeProcess]:
    return [process for process in cluster.processes if process.node == _process_name(node)]


def _wire(cluster: InstanceRecord, node: PracticeNode, controlled: str) -> None:
    """Connect the node's BMC to the power switch of the node `controlled`."""
    new_link = _folder(cluster, node) / f"{_CONTROLS}.new"
    new_link.unlink(missing_ok=True)
    new_link.symlink_to(power.folder(cluster, controlled))
    new_link.replace(_folder(cluster, node) / _CONTROLS)


def _restart(cluster: InstanceRecord, node: PracticeNode, password: str) -> InstanceRecord:
    """Start the node's simulator in place of any earlier one, and wait until it responds."""
    stop(cluster, [node])
    folder = _folder(cluster, node)
    settings = _LAN_CONF.format(address=node.bmc, guid=secrets.token_hex(16), password=password)
    write_atomic(folder / "lan.conf", settings.encode(), mode=0o600)
    write_atomic(folder / "commands", _COMMANDS.encode(), mode=0o600)
    gated = GatedProcess(_process_name(node), ["sh", "-c", _SIMULATOR, "bmc", str(folder)], folder / "log")
    cluster = cluster.with_process(gated.process)
    instances.save(cluster)
    gated.release()
    deadline = time.monotonic() + _START_LIMIT
    while not answers_ping(node.bmc):
        if not is_alive(gated.process) or time.monotonic() > deadline:
            output = last_part(bounded_text((folder / "log").read_bytes()), 600)
            raise WorkError(
                f"The simulated BMC of {node.name} does not respond on {node.bmc}. Output of ipmi_sim: {output}",
                changed="",
                next_step=f"Check that no other program on this machine uses UDP port {BMC_PORT}.",
            )
        time.sleep(0.02)
    return cluster


def answers_ping(address: str) -> bool:
    """True if a BMC responds to an RMCP presence ping from the host."""
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as connection:
            connection.settimeout(0.5)
            connection.connect((address, BMC_PORT))
            connection.send(_PRESENCE_PING)
            return bool(connection.recv(64))
    except OSError:
        return False
