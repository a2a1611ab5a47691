"""A node that a plan adds to a cluster, with everything that is known about it and about its peers. Pure."""

from collections import Counter
from collections.abc import Mapping
from functools import cached_property

from corotui.changes.config.inventory import Equipment, Inventory
from corotui.changes.config.plan.refusals import belongs_to_cluster
from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.cluster.model import InstallMethod
from corotui.conf.document import option_value, parse
from corotui.engine.nodes.fence_secrets import is_secret_path
from corotui.engine.nodes.node_plan import STARTS
from corotui.engine.predict.inputs import PlanInputs, choose_service_actions
from corotui.resets.model import Stack
from corotui.resets.sbd import Sbd
from corotui.setup.prerequisites.corosync import has_pacemaker
from corotui.setup.prerequisites.fence_agents import install_fence_agent
from corotui.setup.prerequisites.packages import install_packages, install_service
from corotui.stack.pacemaker.fence_edit import default_device_name
from corotui.stack.pacemaker.fencing import CoverageGap, fence_coverage
from corotui.stack.power.metadata import is_agent_name

DEVICE_UNIT = "corosync-qdevice"


def find_peers(inputs: PlanInputs) -> tuple[str, ...]:
    """Return the members. If the cluster is stopped, return the nodes that have its configuration."""
    if inputs.main_ring:
        return tuple(name for name in inputs.names if name in inputs.main_ring)
    return tuple(name for name in inputs.names if inputs.ring_file(name) and belongs_to_cluster(inputs, name))


def find_new_nodes(inputs: PlanInputs, peers: tuple[str, ...]) -> tuple[str, ...]:
    """Return the nodes on which the plan starts corosync as a member of this cluster for the first time.

    These are the nodes that the members do not list yet, and listed nodes that have lost their configuration.
    """
    others = [name for name in inputs.names if name not in peers]
    new = [name for name in others if not (inputs.ring_file(name) and is_listed(inputs, name))]
    if not peers or not new:
        return ()
    actions = choose_service_actions(inputs).by_node
    return tuple(name for name in new if actions[name] in STARTS)


def is_listed(inputs: PlanInputs, name: str) -> bool:
    """True if the running nodelist has the ID that the node has in the new corosync.conf."""
    running = {node.nodeid for node in inputs.running_nodes}
    return any(number in running for number, label in inputs.target_summary.node_names.items() if label == name)


@dataclass(frozen=True)  # no slots: cached properties
class Peers:
    """The nodes that new nodes are modeled on."""

    inputs: PlanInputs
    names: tuple[str, ...]

    @cached_property
    def stack(self) -> Stack:
        return Stack({name: self.inputs.snapshots[name].stack for name in self.names})

    @cached_property
    def with_pacemaker(self) -> tuple[str, ...]:
        """The peers that run Pacemaker, or that start it together with corosync."""
        states = self.inputs.pacemaker
        return tuple(name for name in self.names if states[name].running or states[name].follows)

    @property
    def will_run_pacemaker(self) -> bool:
        """True if a peer runs Pacemaker after the rollout. If none does, a new node would run it with an empty CIB."""
        if self.inputs.main_ring:
            return any(self.inputs.pacemaker[name].running for name in self.names)
        return bool(self.with_pacemaker)

    @property
    def sbd_source(self) -> str:
        """The first peer that uses SBD, or ""."""
        return next(iter(self.stack.sbd), "")

    @property
    def sbd(self) -> Sbd | None:
        return self.stack.sbd.get(self.sbd_source)

    @cached_property
    def has_device(self) -> bool:
        """True if the new corosync.conf has a quorum device."""
        return bool(option_value(parse(self.inputs.conf), "quorum.device.model"))

    @property
    def run_only_corosync(self) -> bool:
        """True if a new node needs nothing besides corosync."""
        return not (self.with_pacemaker or self.sbd or self.stack.uses_dlm or self.has_device)

    @property
    def agents(self) -> tuple[str, ...]:
        """The resource and fence agents that the cluster's configuration uses."""
        cib = self.stack.cib
        if cib is None:
            return ()
        return tuple(sorted({*cib.agents.values(), *(f"stonith:{device.agent}" for device in cib.devices)}))


@dataclass(frozen=True)  # no slots: cached properties
class Newcomer:
    """A new node and its peers."""

    name: str
    peers: Peers
    inventories: Mapping[str, Inventory]
    """The inventory of the new node and of each peer."""
    equipment: Mapping[str, Equipment] = frozendict()
    """The devices and agents of the new node and of each peer."""

    @property
    def inventory(self) -> Inventory:
        return self.inventories[self.name]

    @property
    def was_listed(self) -> bool:
        return is_listed(self.peers.inputs, self.name)

    @property
    def has_systemd(self) -> bool:
        return self.peers.inputs.facts[self.name].service_manager is ServiceManager.SYSTEMD

    def equipment_of(self, node: str) -> Equipment:
        return self.equipment.get(node, Equipment())

    def peers_use(self, unit: str) -> bool:
        """True if a peer runs a systemd unit or starts it at boot."""
        return any(self.inventories[name].uses(unit) for name in self.peers.names)

    def peers_enable(self, unit: str) -> bool:
        """True if at least half of the peers that use a systemd unit start it at boot."""
        users = [self.inventories[name] for name in self.peers.names if self.inventories[name].uses(unit)]
        return bool(users) and 2 * sum(unit in user.enabled for user in users) >= len(users)

    def source_of(self, path: str) -> str:
        """Return the first peer with the version of a file that most peers have, or "" if no peer has the file."""
        files = {name: self.inventories[name].files.get(path) for name in self.peers.names}
        sums = {name: file.sha256 for name, file in files.items() if file is not None}
        counts = Counter(sums.values())
        return max(sums, key=lambda name: counts[sums[name]], default="")

    def install_commands(self, package: str) -> tuple[str, ...]:
        """Return the commands that install a package on the node, or () if corotui cannot or must not install it."""
        inputs = self.peers.inputs
        if inputs.cluster.install.method is InstallMethod.PRESENT:
            return ()
        facts = inputs.facts[self.name]
        if is_agent_name(package):
            return install_fence_agent(facts, package)
        return install_service(facts, package) if package == "pacemaker" else install_packages(facts, (package,))

    @property
    def has_pacemaker(self) -> bool:
        """True if Pacemaker is installed, or will be before the rollout because cluster.toml asks for it."""
        if self.peers.inputs.cluster.install.pacemaker:
            return True
        facts = self.peers.inputs.facts[self.name]
        is_incomplete = "pacemakerd" in facts.commands and not has_pacemaker(facts)
        return "pacemakerd" in self.inventory.programs and not is_incomplete

    @cached_property
    def gets_pacemaker(self) -> bool:
        """True if the peers use Pacemaker and corotui can set it up on the node."""
        is_available = self.has_pacemaker or bool(self.install_commands("pacemaker"))
        return bool(self.peers.with_pacemaker) and is_available and "pacemaker" not in self.inventory.masked

    @cached_property
    def joins_in_standby(self) -> bool:
        """True if the cluster relies on fence devices, none of which covers this node.

        A node that Pacemaker already knows, as after a reinstallation, is no worse off than before.
        """
        cib = self.peers.stack.cib
        if cib is None or not (self.gets_pacemaker and self.peers.will_run_pacemaker):
            return False
        has_id = self.name in self.peers.inputs.target_summary.node_names.values()  # the CIB's entry needs one
        if self.name in cib.node_names.values() or not has_id:
            return False
        # Without any device, no resource runs anywhere.
        return fence_coverage(cib, self.name, self.peers.stack.status).gap not in (None, CoverageGap.NO_DEVICE)

    @cached_property
    def password_scripts(self) -> tuple[str, ...]:
        """The paths of the peers' password scripts for fence devices."""
        paths = {path for name in self.peers.names for path in self.inventories[name].files}
        return tuple(sorted(filter(is_secret_path, paths)))

    @cached_property
    def fence_agents(self) -> tuple[str, ...]:
        """The agents of the devices that `corotui fencing add` has made. Other agents may not come from a package."""
        cib = self.peers.stack.cib
        agents = []
        for device in cib.devices if cib and self.gets_pacemaker else ():
            is_own = bool(self.password_scripts) or device.name.startswith(default_device_name(device.agent))
            if is_own and is_agent_name(device.agent) and self.install_commands(device.agent):
                agents.append(device.agent)
        return tuple(dict.fromkeys(agents))

    @cached_property
    def gets_device(self) -> bool:
        """True if the cluster has a quorum device and corotui can set it up on the node."""
        is_available = DEVICE_UNIT in self.inventory.programs or bool(self.install_commands(DEVICE_UNIT))
        can_enable = self.has_systemd and DEVICE_UNIT not in self.inventory.masked
        return self.peers.has_device and self.peers_use(DEVICE_UNIT) and is_available and can_enable
