"""The true state of a simulated cluster: power, daemons, membership, and what clients experience."""

import copy
import pickle
from collections.abc import Collection
from dataclasses import dataclass

from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from tests.support.simulation import corosync
from tests.support.simulation.cib import SimulatedCib
from tests.support.simulation.clock import Clock
from tests.support.simulation.controller import WATCHDOG_SECONDS, Controller
from tests.support.simulation.data import CRASHED, RUNNING, SimulatedData
from tests.support.simulation.node import COROSYNC, PACEMAKER, PROMOTED, QDEVICE, STARTED, SimulatedNode

BOOT_SECONDS = 15.0
INTERRUPTION = "interruption"
RESET = "reset"
QUORUM_LOSS = "quorum loss"
SECOND_PRIMARY = "second primary"
SECOND_QUORUM = "second quorum"
HANGING_WRITES = "hanging writes"
DATA_LOSS = "data loss"
UNREADY_HOST = "unready host"
UNREADY_FILE = "/etc/unready"
"""The readiness command fails on a node that has this file."""
SILENT_SECONDS = 12.0
"""How long a crash can stay invisible to any tool: the monitor interval, or corosync's timeouts."""
RACE_SECONDS = 3.0
"""How long any other disturbance can: Pacemaker has no command that checks the state and changes it in one step."""


@dataclass(frozen=True)
class Harm:
    kind: str
    subject: str


class SimulatedCluster:
    def __init__(self, nodes: list[SimulatedNode], cib: SimulatedCib, version: str) -> None:
        self.clock = Clock(self.watch_services)
        self.nodes = {node.name: node for node in nodes}
        self.pacemaker = Controller(self, cib, version)
        self.controllers = [self.pacemaker]
        """The controller of each site."""
        self.cib = cib
        self.newest_data: SimulatedData | None = None
        """The writes that the latest primary has acknowledged."""
        self._written_at = 0
        self.replicates_between_sites = False
        """True if a cut spares the network that the databases use."""
        self._has_two_quorums = False
        self.services: dict[str, dict[str, str]] = {}
        """The role that each resource of a service needs, all on one node."""
        self.has_sbd = False
        self.undetected: set[str] = set()
        """The nodes that have failed, while the others still wait for the token."""
        self.crashed: set[str] = set()
        self.died_unseen: set[str] = set()
        """The nodes that lost power while they were not members. To the others, that is like a lost SSH connection."""
        self.falsely_fenced: dict[str, int] = {}
        self.down_since: dict[str, float] = {}
        self.up_since: dict[str, float] = {}
        self.ended_outages: list[tuple[str, float, float]] = []
        self.harms: list[tuple[float, Harm]] = []
        self.data_harms: list[tuple[float, Harm]] = []
        """The harms that Pacemaker does not see: hanging writes, lost data, and a takeover by an unready node."""
        self.synchronous: set[str] = set()
        """The services whose commits wait for a standby."""
        self.hanging_since: dict[str, float] = {}
        self.ended_waits: list[tuple[str, float, float]] = []
        self._last_hosts: dict[str, list[str]] = {}
        self.disturbed_at: list[float] = []
        self.blind_until: dict[float, float] = {}
        """For the time of each disturbance, the time until which no program can know of it."""
        self.trace: list[tuple[float, str]] = []
        self.operations: list[tuple[str, str, str, int]] = []
        """The node, resource, task and exit code of each finished operation other than a monitor."""
        self._rings = 0
        self.has_two_primaries = False
        self._is_quorate = False

    def frozen(self) -> bytes:
        """Return a copy for `pickle.loads`."""
        return pickle.dumps(self)

    def __getstate__(self) -> dict:
        return vars(self) | {"trace": [], "harms": [], "data_harms": [], "operations": [], "ended_outages": []}

    def log(self, text: str) -> None:
        self.trace.append((self.clock.now, text))

    @property
    def all_harms(self) -> list[tuple[float, Harm]]:
        return [*self.harms, *self.data_harms]

    def disturbed(self, text: str, invisible_for: float = SILENT_SECONDS) -> None:
        now = self.clock.now
        self.disturbed_at.append(now)
        self.blind_until[now] = max(self.blind_until.get(now, 0.0), now + invisible_for)
        self.log(f"! {text}")

    def hosts(self, service: str) -> list[str]:
        """Return the nodes that serve the clients of a service."""
        roles = self.services[service]
        nodes = self.nodes.values()
        return [node.name for node in nodes if roles.items() <= node.roles.items() and node.leaving.isdisjoint(roles)]

    def watch_services(self) -> None:
        for service in self.services:
            hosts = self.hosts(service)
            if hosts and service in self.down_since:
                self.ended_outages.append((service, self.down_since.pop(service), self.clock.now))
                self.up_since[service] = self.clock.now
                self.log(f"{service} is UP on {hosts[0]}")
            elif not hosts and service not in self.down_since:
                self.down_since[service] = self.clock.now
                self.harms.append((self.clock.now, Harm(INTERRUPTION, service)))
                self.log(f"{service} is DOWN")
            self._watch_data(service, hosts)
        self._write()
        has_two = sum(PROMOTED in node.roles.values() for node in self.nodes.values()) > 1
        if has_two and not self.has_two_primaries:
            self.harms.append((self.clock.now, Harm(SECOND_PRIMARY, "")))
            self.log("there are TWO PRIMARIES")
        self.has_two_primaries = has_two

    def _write(self) -> None:
        """Let clients write once a second, and let each standby follow that can."""
        now = int(self.clock.now)
        for node in self.nodes.values():
            if node.data is None or node.roles.get("db") != PROMOTED or node.data.state != RUNNING:
                continue
            if self.newest_data is not None and not node.data.contains(self.newest_data):
                self.lose_data(f"{node.name} is the primary without the newest data")
            standbys = self.standbys_of(node)
            node.data.position += 0x100 * (now - self._written_at)
            self.newest_data = copy.deepcopy(node.data)
            for standby in standbys:
                standby.data.take_writes_of(node.data)
        self._written_at = now

    def standbys_of(self, primary: SimulatedNode, resource: str = "db") -> list[SimulatedNode]:
        """Return the nodes that stream from a primary."""
        standbys = []
        for node in self.nodes.values():
            is_connected = node.site == primary.site or self.replicates_between_sites
            if node.roles.get(resource) != STARTED or not node.replicates or not is_connected:
                continue
            if node.data is None or primary.data.contains(node.data):
                standbys.append(node)
        return standbys

    def lose_data(self, reason: str) -> None:
        if not self.has_two_primaries:
            self.data_harms.append((self.clock.now, Harm(DATA_LOSS, "db")))
            self.log(f"DATA IS LOST: {reason}")

    def cut_off(self, names: Collection[str]) -> None:
        """Move nodes to a second site, where their Pacemakers continue with their own copy of the CIB."""
        for name in names:
            self.lose_contact(self.nodes[name])
            self.nodes[name].site = 1
        self.controllers.append(self.pacemaker.fork())

    def controller_of(self, node: SimulatedNode) -> Controller:
        return self.controllers[node.site]

    def _watch_data(self, service: str, hosts: list[str]) -> None:
        now = self.clock.now
        for node in map(self.nodes.get, hosts):
            if node.name not in self._last_hosts.get(service, hosts):
                if UNREADY_FILE in node.files:
                    self.data_harms.append((now, Harm(UNREADY_HOST, service)))
                if not node.replicates:
                    self.data_harms.append((now, Harm(DATA_LOSS, service)))
        if hosts:
            self._last_hosts[service] = hosts
        has_standby = any(node.roles.get(service) == STARTED and node.replicates for node in self.nodes.values())
        hangs = service in self.synchronous and bool(hosts) and not has_standby
        if hangs and service not in self.hanging_since:
            self.hanging_since[service] = now
            self.data_harms.append((now, Harm(HANGING_WRITES, service)))
            self.log(f"writes to {service} HANG")
        elif not hangs and service in self.hanging_since:
            self.ended_waits.append((service, self.hanging_since.pop(service), now))

    def reset(self, node: SimulatedNode, cause: str) -> None:
        if node.is_on:
            self.harms.append((self.clock.now, Harm(RESET, node.name)))
            self.log(f"{node.name} is RESET by {cause}")
        self.cycle_power(node)

    def cycle_power(self, node: SimulatedNode) -> None:
        self.kill_corosync(node)
        node.is_on = node.is_shutting_down = False
        node.boots += 1
        if node.data is not None and node.data.state == RUNNING:
            node.data.state = CRASHED
        node.roles.clear()
        node.leaving.clear()
        node.timers.clear()
        node.blocked_ports = frozenset()
        node.files = {path: file for path, file in node.files.items() if not path.startswith("/run/")}
        self.clock.later(BOOT_SECONDS, self.boot, node, node.boots)
        self.watch_services()

    def boot(self, node: SimulatedNode, boots: int) -> None:
        if node.is_broken or node.boots != boots:
            return
        self.log(f"{node.name} boots")
        node.is_on = True
        node.write("/run/systemd/system", None, 0o755)
        for unit in (COROSYNC, QDEVICE, PACEMAKER):
            if node.is_enabled(unit):
                self.start_unit(node, unit)

    def start_unit(self, node: SimulatedNode, unit: str) -> bool:
        """Start a daemon, and corosync before it. False if systemd reports a failure."""
        if unit in node.units or node.is_held(unit):
            return True
        if unit == COROSYNC:
            if not node.read(CONF_PATH) or not node.read(AUTHKEY_PATH):
                return False
            self.load_files(node)
            node.members = (node.name,)
            node.has_seen_all = node.had_quorum = False
            node.extra_votes = node.lowered_expected = 0
        else:
            self.start_unit(node, COROSYNC)
            if COROSYNC not in node.units:
                return False
        if unit == QDEVICE and not corosync.settings_of(node.loaded_conf).device_votes:
            return False
        node.units[unit] = self.clock.now
        self.clock.later(1.0, self.form_membership)
        if unit == PACEMAKER:
            node.stored_cib = self.controller_of(node).cib.xml(with_status=False)
            self.controller_of(node).started(node)
        return True

    @staticmethod
    def load_files(node: SimulatedNode) -> None:
        node.loaded_conf = node.read(CONF_PATH) or node.loaded_conf
        node.loaded_key = node.read(AUTHKEY_PATH) or node.loaded_key

    def end_unit(self, node: SimulatedNode, unit: str) -> None:
        if node.units.pop(unit, None) is None:
            return
        if unit == PACEMAKER:
            node.stored_cib = self.controller_of(node).cib.xml(with_status=False)
            return
        if unit == COROSYNC:
            node.members = ()
            node.is_quorate = False
        self.clock.later(0.1, self.form_membership)

    def kill_corosync(self, node: SimulatedNode) -> None:
        """End the daemons without a message to the other nodes. The resources keep running."""
        if COROSYNC not in node.units:
            return
        self.lose_contact(node)
        for unit in (PACEMAKER, QDEVICE, COROSYNC):
            self.end_unit(node, unit)
        if self.has_sbd:
            self.clock.later(WATCHDOG_SECONDS, self._check_watchdog, node, node.boots, True)

    def lose_contact(self, node: SimulatedNode) -> None:
        if len(node.members) > 1 and node.name not in self.undetected:
            self.undetected.add(node.name)
            self.clock.later(corosync.LOSS_SECONDS, self._detect_loss, node.name)

    def _detect_loss(self, name: str) -> None:
        self.undetected.discard(name)
        self.form_membership()
        for controller in self.controllers:
            controller.abort()

    def form_membership(self) -> None:
        if self.undetected:
            return
        nodes = list(self.nodes.values())
        for group in corosync.partitions(nodes):
            names = tuple(node.name for node in group)
            if any(node.members != names for node in group):
                self._rings += 1
                self.log(f"membership: {' '.join(names)}")
                for node in group:
                    node.members = names
                    node.ring = self._rings
        for node in nodes:
            if COROSYNC in node.units:
                self._count_votes(node)
        was_quorate = self._is_quorate
        self._is_quorate = any(node.is_quorate for node in nodes)
        if was_quorate and not self._is_quorate:
            self.harms.append((self.clock.now, Harm(QUORUM_LOSS, "")))
            self.log("quorum is LOST")
        has_two = len({node.members for node in nodes if node.is_quorate}) > 1
        if has_two and not self._has_two_quorums and len(self.controllers) > 1:
            self.harms.append((self.clock.now, Harm(SECOND_QUORUM, "")))
            self.log("TWO PARTITIONS have quorum")
        self._has_two_quorums = has_two
        for controller in self.controllers:
            controller.see_membership()

    def _count_votes(self, node: SimulatedNode) -> None:
        node.has_seen_all |= set(node.members) >= set(corosync.settings_of(node.loaded_conf).names)
        node.is_quorate = corosync.has_quorum(node, list(self.nodes.values()))
        node.had_quorum |= node.is_quorate
        if self.has_sbd and node.had_quorum and not node.is_quorate:
            self.clock.later(WATCHDOG_SECONDS, self._check_watchdog, node, node.boots, False)

    def _check_watchdog(self, node: SimulatedNode, boots: int, has_crashed: bool) -> None:
        """Diskless SBD resets a node whose corosync has crashed, or whose Pacemaker has lost quorum."""
        has_lost_quorum = PACEMAKER in node.units and node.had_quorum and not node.is_quorate
        if node.boots == boots and (has_crashed or has_lost_quorum):
            self.reset(node, "its watchdog")
