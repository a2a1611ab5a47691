"""The simulated clusters."""

import pickle
import re
from dataclasses import dataclass, field, replace
from functools import cache
from itertools import count
from pathlib import Path
from xml.etree import ElementTree as ET

from corotui.cluster.model import Node
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.directory.directory import Directory
from tests.support import cibs
from tests.support.cibs import DUMMY, STATEFUL, clone, element, pairs, primitive
from tests.support.rollout.plan_builder import with_device
from tests.support.simulation.cib import SimulatedCib
from tests.support.simulation.cluster import UNREADY_FILE, SimulatedCluster
from tests.support.simulation.corosync import DEVICE_KEY
from tests.support.simulation.data import SimulatedData
from tests.support.simulation.node import COROSYNC, PACEMAKER, PROMOTED, QDEVICE, STARTED, SimulatedNode
from tests.support.simulation.programs import run_on_member
from tests.support.simulation.queries import addresses, bmc_address
from tests.support.simulation.workstation import Workstation

ARBITER = "arbiter"
PASSWORD_SCRIPT = "/etc/corotui/fencing/password.1.sh"


def _monitored(name: str, agent: str = DUMMY, *roles: str) -> str:
    monitors = [element("op", name="monitor", interval=f"{10 + at}s", role=role) for at, role in enumerate(roles)]
    operations = "".join(monitors) or element("op", name="monitor", interval="10s")
    return primitive(name, agent, inner=f"<operations>{operations}</operations>")


def _database(agent: str, **meta: object) -> str:
    instance = _monitored("db", agent, "Promoted", "Unpromoted")
    return clone("db-clone", instance, promotable="true", **meta) + _monitored("vip", "ocf:heartbeat:IPaddr2")


@dataclass(frozen=True)
class Layout:
    resources: str = ""
    """Empty for a cluster without Pacemaker."""
    constraints: str = ""
    services: dict[str, dict[str, str]] = field(default_factory=dict, compare=False)
    movable: str = ""
    """The ID by which a colleague moves the first service."""
    size: int = 3
    version: str = "2.1"
    has_devices: bool = True
    has_quorum_device: bool = False
    has_sbd: bool = False
    is_in_maintenance: bool = False
    starts_at_boot: bool = True
    keeps_pending_monitors: bool = False
    has_readiness_command: bool = False
    has_data: bool = False
    """True if the files of the database are simulated."""

    @property
    def is_replicated(self) -> bool:
        return "pgsqlms" in self.resources

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(f"node{number}" for number in range(1, self.size + 1))

    @property
    def spare(self) -> str:
        """A machine that can be added to the cluster."""
        return f"node{self.size + 1}"


_PAF = Layout(
    _database("ocf:heartbeat:pgsqlms"), cibs.PAF_CONSTRAINTS, {"db": {"db": PROMOTED, "vip": STARTED}}, "db-clone"
)
_STATEFUL = replace(_PAF, resources=_database(STATEFUL))
LAYOUTS = {
    "promotable": _PAF,
    "pair": replace(
        _PAF,
        resources=_database("ocf:heartbeat:pgsqlms", migration_threshold=1),
        size=2,
        has_quorum_device=True,
        starts_at_boot=False,
        keeps_pending_monitors=True,
    ),
    "group": Layout(
        clone("shared-clone", _monitored("shared"), interleave="true")
        + f'<group id="web">{_monitored("address")}{_monitored("server")}</group>',
        element("rsc_colocation", rsc="web", with_rsc="shared-clone", score="INFINITY")
        + element("rsc_order", first="shared-clone", then="web"),
        {"web": {"address": STARTED, "server": STARTED, "shared": STARTED}, "shared": {"shared": STARTED}},
        "web",
        version="3.0",
    ),
    "sbd": replace(_STATEFUL, has_devices=False, has_sbd=True),
    "maintenance": replace(_PAF, is_in_maintenance=True),
    "unfenced": replace(_STATEFUL, has_devices=False),
    "corosync": Layout(has_devices=False),
    "preferred": Layout(
        _monitored("db"),
        element("rsc_location", rsc="db", node="node1", score=100),
        {"db": {"db": STARTED}},
        "db",
        has_readiness_command=True,
    ),
}


def _conf(layout: Layout) -> bytes:
    nodes = tuple(NodeSpec(name, number, addresses(number)) for number, name in enumerate(layout.names, 1))
    conf = generate_conf(ClusterSpec("db", nodes))
    return with_device(conf) if layout.has_quorum_device else conf


def _cib(layout: Layout) -> SimulatedCib:
    devices = ""
    constraints = layout.constraints
    for number, name in enumerate(layout.names if layout.has_devices else (), 1):
        values = {"ip": bmc_address(number), "password_script": PASSWORD_SCRIPT, "pcmk_host_list": name}
        devices += cibs.device(f"fence-ipmilan-{name}", parameters=values)
        constraints += cibs.ban(f"fence-ipmilan-{name}", name)
    options = {"stonith-enabled": str(layout.has_devices or layout.has_sbd).lower()}
    if layout.has_sbd:
        options |= {"have-watchdog": "true", "stonith-watchdog-timeout": "10s"}
    defaults = f"<rsc_defaults>{pairs('meta_attributes', {'resource-stickiness': 1})}</rsc_defaults>"
    defaults += f"<op_defaults>{pairs('meta_attributes', {'timeout': '60s'})}</op_defaults>"
    text = cibs.cib(
        layout.resources, constraints, nodes=layout.size, devices=devices, options=options, sections=defaults
    )
    numbers = count()  # the builder's IDs depend on the tests that ran before
    text = re.sub(r'id="[eps]\d+"', lambda _: f'id="i{next(numbers)}"', text)
    text = re.sub(r'(<cluster_property_set id=)"\w+"', r'\1"cib-bootstrap-options"', text)
    cib = SimulatedCib(ET.fromstring(text).find("configuration"))
    if layout.is_replicated:
        cib.nodes["node1"].permanent["master-db"] = "1001"
    return cib


def _machine(layout: Layout, name: str, number: int) -> SimulatedNode:
    node = SimulatedNode(name, number)
    for folder in ("/etc/corosync", "/etc/enabled", "/var/lib/corosync", "/var/log/corosync", "/var/lib/pacemaker/cib"):
        node.write(folder, None, 0o755)
    node.write("/var/lib/corosync-version", b"3.1.7-1\n")
    node.write("/etc/default", None, 0o755)
    node.write("/etc/passwd", b"root:x:0:0::/:/bin/sh\n")
    node.write("/etc/group", b"root:x:0:\n")
    if name == ARBITER:
        node.write("/etc/corosync/qnetd/nssdb/qnetd-cacert.crt", b"certificate")
    if name not in layout.names:
        return node
    node.data = SimulatedData() if layout.has_data else None
    node.write(CONF_PATH, _conf(layout))
    node.write(AUTHKEY_PATH, bytes(range(256)), 0o400)
    if layout.has_devices:
        node.write(PASSWORD_SCRIPT, b"#!/bin/sh\nprintf '%s\\n' first-password\n", 0o700)
    if layout.has_quorum_device:
        node.write(DEVICE_KEY, b"key\n", 0o600)
    if layout.has_sbd:
        node.write("/etc/default/sbd", b"SBD_WATCHDOG_TIMEOUT=5\n")
        node.write("/etc/enabled/sbd")
    for unit in units_of(layout) if layout.starts_at_boot else ():
        node.write(f"/etc/enabled/{unit}")
    return node


def units_of(layout: Layout) -> list[str]:
    wanted = {COROSYNC: True, QDEVICE: layout.has_quorum_device, PACEMAKER: bool(layout.resources)}
    return [unit for unit, is_wanted in wanted.items() if is_wanted]


@cache
def _started(layout: Layout) -> bytes:
    nodes = [_machine(layout, name, number) for number, name in enumerate((*layout.names, layout.spare, ARBITER), 1)]
    cluster = SimulatedCluster(nodes, _cib(layout), layout.version)
    cluster.services = layout.services
    cluster.has_sbd = layout.has_sbd
    cluster.pacemaker.keeps_pending_monitors = layout.keeps_pending_monitors
    for node in nodes:
        cluster.boot(node, 0)
        for unit in units_of(layout) if node.name in layout.names else ():
            cluster.start_unit(node, unit)
    cluster.clock.advance(90)
    if layout.is_in_maintenance:
        run_on_member(cluster, "crm_attribute", "--name=maintenance-mode", "--update=true")
    cluster.clock.advance(10)
    assert not cluster.down_since, cluster.trace
    if layout.is_replicated:
        cluster.synchronous = set(layout.services)
    return cluster.frozen()


def start_cluster(layout: Layout, folder: Path) -> Workstation:
    """Return a workstation with the directory of a healthy cluster."""
    directory = Directory.create(folder / "db", "db", [Node(name, name) for name in layout.names])
    directory.write_conf(_conf(layout))
    if layout.has_readiness_command:
        with (directory.path / "cluster.toml").open("a") as file:
            file.write(f"\n[[service]]\nname = 'db'\nready = 'test ! -e {UNREADY_FILE}'\n")
    (folder / "password").write_text("second-password\n")
    return Workstation(pickle.loads(_started(layout)), directory.path)
