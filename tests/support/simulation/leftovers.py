"""What a change has left on the true cluster."""

from collections.abc import Iterator
from dataclasses import dataclass

from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from tests.support.simulation import corosync
from tests.support.simulation.cluster import SimulatedCluster
from tests.support.simulation.layouts import Layout
from tests.support.simulation.node import COROSYNC, PACEMAKER, QDEVICE, SimulatedNode
from tests.support.simulation.programs import run_on_member

_MOVE = "corotui-move"
PACEMAKER_SETTINGS = ("constraint", "standby", "maintenance")


@dataclass(frozen=True)
class Leftover:
    kind: str
    node: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.node}".strip()

    def is_listed_in(self, message: str) -> bool:
        """A setting must be named. For anything on a node, the message must at least name that node."""
        if self.kind == "fencing":
            return "disabled" in message
        if self.kind == "password" and "password scripts may be left" in message:
            return True
        if self.kind in PACEMAKER_SETTINGS:
            return self.kind in message.lower().replace("no constraint", "") and self.node in message
        return self.node in message or f"{self.kind}s may be left on any node" in message


def find_leftovers(cluster: SimulatedCluster, layout: Layout) -> Iterator[Leftover]:
    cib = cluster.cib
    if cib.constraints(_MOVE):
        yield Leftover("constraint")
    if cib.option("maintenance-mode") == "true" and not layout.is_in_maintenance:
        yield Leftover("maintenance")
    if cib.devices() and cib.option("stonith-enabled") == "false":
        yield Leftover("fencing")
    reference = cluster.nodes["node2"]  # no change removes it
    settings = corosync.settings_of(reference.read(CONF_PATH))
    for name, record in cib.nodes.items():
        awaits_device = name == layout.spare and name in settings.names and layout.has_devices  # as it is meant to
        if "standby" in record.permanent | record.transient and not awaits_device:
            yield Leftover("standby", name)
    units = {COROSYNC: True, PACEMAKER: bool(layout.resources), QDEVICE: bool(settings.device_votes)}
    for node in map(cluster.nodes.get, settings.names):
        if any(is_needed and unit not in node.units for unit, is_needed in units.items()):
            yield Leftover("stopped", node.name)
        if any(node.read(path) != reference.read(path) for path in (CONF_PATH, AUTHKEY_PATH)):
            yield Leftover("other files", node.name)
        elif COROSYNC in node.units and node.loaded_conf + node.loaded_key != _files(node):
            yield Leftover("unloaded files", node.name)
    for node in cluster.nodes.values():
        yield from _on_node(node, cluster)


def _files(node: SimulatedNode) -> bytes:
    return node.read(CONF_PATH) + node.read(AUTHKEY_PATH)


def _on_node(node: SimulatedNode, cluster: SimulatedCluster) -> Iterator[Leftover]:
    if node.is_held(COROSYNC):
        yield Leftover("hold", node.name)
    if node.timers or node.blocked_ports:
        yield Leftover("fault", node.name)
    if any(".corotui-new" in path for path in node.files):
        yield Leftover("staged file", node.name)
    if any(path.startswith("/etc/corotui/fencing/") and path not in cluster.cib.sections for path in node.files):
        yield Leftover("password", node.name)


def remove_settings(cluster: SimulatedCluster, settings: list[Leftover]) -> None:
    for setting in settings:
        if setting.kind == "constraint":
            cluster.cib.remove_constraints(_MOVE)
        elif setting.kind == "maintenance":
            run_on_member(cluster, "crm_attribute", "-n", "maintenance-mode", "-D")
        else:
            cluster.cib.nodes[setting.node].permanent.pop("standby", None)
            cluster.cib.nodes[setting.node].transient.pop("standby", None)
    cluster.pacemaker.abort()
