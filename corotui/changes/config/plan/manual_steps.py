"""Lists the parts of a new node's set-up that corotui cannot do, with their commands. Pure."""

from collections.abc import Iterator

from corotui.changes.config.inventory import OTHER_UNITS
from corotui.changes.config.node_secrets import CSYNC2_KEY, PCS_HOSTS, PCS_TOKENS
from corotui.changes.config.plan.device import device_host
from corotui.changes.config.plan.newcomer import Newcomer
from corotui.cluster.commands import command
from corotui.cluster.phrasing import format_list
from corotui.engine.nodes.new_nodes import ManualCommand, ManualStep, ManualStepKind
from corotui.setup.prerequisites.packages import install_command_to_type
from corotui.stack.pacemaker.agents import is_agent_state
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.fence_edit import default_device_name
from corotui.stack.pacemaker.fencing import CoverageKind, fence_coverage, levels_for

_MAX_LISTED = 20
_WITH_PACEMAKER = ("ocf:pacemaker:", "ocf:heartbeat:")
"""The prefixes of the agents that are installed together with Pacemaker."""
_STATE_ATTRIBUTES = frozenset({"standby", "maintenance"})


def find_manual_steps(node: Newcomer) -> Iterator[ManualStep]:
    """Yield the steps that are left to the operator, most urgent first."""
    yield from _fence_devices(node)
    yield from _fencing_levels(node)
    yield from _standby(node)
    yield from _watchdog_module(node)
    yield from _quorum_device(node)
    yield from _pacemaker(node)
    yield from _agents(node)
    yield from _interfaces(node)
    yield from _node_attributes(node)
    yield from _pacemaker_options(node)
    yield from _other_services(node)
    yield from _pcs(node)
    yield from _crmsh(node)


def _step(kind: ManualStepKind, node: Newcomer, what: str, *commands: tuple[str, str]) -> ManualStep:
    """Return a manual step. Each command is a (node name, command line) pair."""
    return ManualStep(kind, node.name, what, tuple(ManualCommand(*pair) for pair in commands))


def _pacemaker_names(node: Newcomer) -> list[str]:
    return [node.peers.stack.of(name).pacemaker_name or name for name in node.peers.names]


def _fence_devices(node: Newcomer) -> Iterator[ManualStep]:
    cib = node.peers.stack.cib
    if cib is None or not cib.is_fencing_enabled or not node.peers.with_pacemaker:
        return
    inputs = node.peers.inputs
    peers = _pacemaker_names(node)
    listing = [device for device in cib.devices if device.hosts is not None and not device.is_disabled]
    shared = [device for device in listing if len(device.hosts or ()) > 1 and all(map(device.lists, peers))]
    lacking = [device for device in shared if not device.lists(node.name)]
    for device in lacking:
        what = f"The fence device {device.name} does not list {node.name}, so it cannot fence the node."
        if device.name == default_device_name(device.agent):
            what += f" Run `corotui fencing add {device.agent} {node.name}:plug=PLUG`."
            yield _step(ManualStepKind.FENCE_DEVICE, node, what)
            continue
        if "pcmk_host_map" in device.options:
            what += " Replace PORT with the node's name or plug on the device."
        if device.unfences:
            what += (
                " Do this in a maintenance window: after any change to this device, Pacemaker unfences the nodes "
                "again and restarts their running resources."
            )
        yield _step(ManualStepKind.FENCE_DEVICE, node, what, (node.peers.names[0], _add_host(device, node.name)))

    is_replacement = any(entry.name == node.name for entry in inputs.running_nodes) and not node.was_listed
    own = [device.name for device in listing if device.lists(node.name) and device.agent != "fence_watchdog"]
    if is_replacement and own:
        what = (
            f"The fence device {format_list(own)} may still point to the previous machine named {node.name}. Check "
            "its address and port."
        )
        yield _step(ManualStepKind.FENCE_DEVICE, node, what)

    models = [device for device in listing if any(map(device.lists, peers)) and not device.is_kdump]
    coverage = fence_coverage(cib, node.name, node.peers.stack.status, executors=peers)
    if models and not lacking and coverage.kind is CoverageKind.NONE:
        what = f"No fence device covers {node.name}. If the node fails, Pacemaker cannot recover its resources."
        if models[0].name.startswith(f"{default_device_name(models[0].agent)}-"):
            what += f" Run `corotui fencing add {models[0].agent}`, which prompts for the new machine's address."
            yield _step(ManualStepKind.FENCE_DEVICE, node, what)
            return
        what += f" Create a device like {models[0].name}, with the parameters of the new machine."
        create = command("pcs", "stonith", "create", f"fence-{node.name}", models[0].agent)
        line = f"{create} {command(f'pcmk_host_list={node.name}')} PARAMETERS"
        yield _step(ManualStepKind.FENCE_DEVICE, node, what, (node.peers.names[0], line))


def _add_host(device: FenceDevice, name: str) -> str:
    """Return the command that adds a node to the host map of a fence device, or else to its host list."""
    if "pcmk_host_map" in device.options:
        option = "pcmk_host_map"
        value = f"{device.options[option].rstrip('; ')};{name}:PORT"
    else:
        option = "pcmk_host_list"
        value = " ".join((*(device.hosts or ()), name))
    return command("crm_resource", "--resource", device.name, "--set-parameter", option, "--parameter-value", value)


def _fencing_levels(node: Newcomer) -> Iterator[ManualStep]:
    peer = node.peers.names[0]
    cib = node.peers.stack.cib
    if cib is None or levels_for(cib, node.name):
        return
    if all(levels_for(cib, name) for name in _pacemaker_names(node)):
        what = f"The other nodes have fencing levels, but {node.name} has none. Add each level with its devices."
        line = command("stonith_admin", "--register-level", node.name, "--index", "1", "--device", "DEVICE")
        yield _step(ManualStepKind.FENCE_DEVICE, node, what, (peer, line))


def _standby(node: Newcomer) -> Iterator[ManualStep]:
    if node.joins_in_standby:
        what = (
            f"{node.name} stays in standby until it can be fenced. `corotui fencing add` ends that standby. If you set "
            f"up the device with another tool, run `{command('corotui', 'unstandby', node.name)}`."
        )
        yield _step(ManualStepKind.FENCE_DEVICE, node, what)


def _watchdog_module(node: Newcomer) -> Iterator[ManualStep]:
    if node.peers.sbd is not None and node.equipment_of(node.name).watchdog_is_temporary:
        what = f"{node.name} does not load its watchdog driver at boot, so SBD and corosync will not start then."
        line = "echo softdog > /etc/modules-load.d/watchdog.conf"
        yield _step(ManualStepKind.WATCHDOG_MODULE, node, what, (node.name, line))


def _quorum_device(node: Newcomer) -> Iterator[ManualStep]:
    host = device_host(node.peers.inputs.conf)
    if node.peers.has_device and not node.gets_device:
        what = (
            f"corotui cannot copy the quorum device's set-up to {node.name}, so the node will not get the device's "
            f"vote. Install and unmask corosync-qdevice there, then run `corotui qdevice add {host}`."
        )
        yield _step(ManualStepKind.QUORUM_DEVICE, node, what)


def _pacemaker(node: Newcomer) -> Iterator[ManualStep]:
    if not node.peers.with_pacemaker:
        return
    if not node.gets_pacemaker:
        what = (
            f"Pacemaker is masked or not installed on {node.name}, so the node cannot run resources. Install it and "
            f"copy /etc/pacemaker/authkey from {node.peers.with_pacemaker[0]}, if that file exists."
        )
        line = "systemctl unmask pacemaker && systemctl enable --now pacemaker"
        yield _step(ManualStepKind.PACEMAKER, node, what, (node.name, line))
    elif not node.has_systemd:
        what = f"{node.name} does not use systemd. Enable Pacemaker at boot there if the other nodes have it enabled."
        yield _step(ManualStepKind.PACEMAKER, node, what)


def _agents(node: Newcomer) -> Iterator[ManualStep]:
    """An agent counts only if every peer has it, because constraints may keep a resource on some nodes."""
    on_peers = frozenset.intersection(*(node.equipment_of(name).agents for name in node.peers.names))
    installed = {f"stonith:{agent}" for agent in node.fence_agents}
    missing = sorted(on_peers - node.equipment_of(node.name).agents - installed)
    if "pacemakerd" not in node.inventory.programs:
        missing = [agent for agent in missing if not agent.startswith(_WITH_PACEMAKER)]
    if missing:
        what = (
            f"{node.name} lacks agents or services that the cluster uses: {format_list(missing, most=_MAX_LISTED)}. "
            "Install them, then let Pacemaker probe the node again."
        )
        refresh = command("crm_resource", "--refresh", "--node", node.name)
        yield _step(ManualStepKind.AGENTS, node, what, (node.name, refresh))


def _interfaces(node: Newcomer) -> Iterator[ManualStep]:
    """IPaddr2 reports a missing interface as "not configured", after which Pacemaker starts the address nowhere."""
    cib = node.peers.stack.cib
    if cib is None or not node.gets_pacemaker:
        return
    present = {interface.name for interface in node.peers.inputs.facts[node.name].interfaces}
    for name, resource in cib.resources.items():
        nic = resource.parameters.get("nic", "")
        if resource.program == "IPaddr2" and nic and nic not in present:
            what = (
                f"The address {name} uses the interface {nic}, which {node.name} lacks. If it moves to {node.name}, it "
                "stops on all nodes. Let the agent choose the interface. This restarts the address, and what depends "
                "on it."
            )
            line = command("crm_resource", "--resource", name, "--delete-parameter", "nic")
            yield _step(ManualStepKind.AGENTS, node, what, (node.peers.names[0], line))


def _node_attributes(node: Newcomer) -> Iterator[ManualStep]:
    peer = node.peers.names[0]
    cib = node.peers.stack.cib
    attributes = cib.permanent_attributes if cib else {}
    common = set.intersection(*(set(attributes.get(name, ())) for name in _pacemaker_names(node)))
    lacking = common.difference(attributes.get(node.name, ()), _STATE_ATTRIBUTES)
    # A promotion score that is set by hand can get an instance without current data promoted.
    missing = sorted(name for name in lacking if not is_agent_state(name, cib.agents if cib else {}))[:_MAX_LISTED]
    if missing:
        what = (
            f"All other nodes have node attributes that {node.name} lacks: {format_list(missing)}. Set those that no "
            "resource agent maintains."
        )
        lines = (command("crm_attribute", "--node", node.name, "--name", name, "--update", "VALUE") for name in missing)
        yield _step(ManualStepKind.NODE_ATTRIBUTES, node, what, *((peer, line) for line in lines))


def _pacemaker_options(node: Newcomer) -> Iterator[ManualStep]:
    common = frozenset.intersection(*(node.inventories[name].pacemaker_options for name in node.peers.names))
    missing = sorted({line.partition("=")[0] for line in common - node.inventory.pacemaker_options})
    if missing:
        what = (
            f"The other nodes set {format_list(missing, most=_MAX_LISTED)} in /etc/sysconfig/pacemaker or "
            f"/etc/default/pacemaker. Use the same values on {node.name}. They take effect when Pacemaker restarts."
        )
        yield _step(ManualStepKind.PACEMAKER_OPTIONS, node, what)


def _other_services(node: Newcomer) -> Iterator[ManualStep]:
    for unit in OTHER_UNITS:
        if node.peers_enable(unit) and not node.inventory.uses(unit):
            what = f"The other nodes run {unit}.service. Install and configure it on {node.name}."
            yield _step(ManualStepKind.SERVICE, node, what, (node.name, f"systemctl enable --now {unit}"))


def _pcs(node: Newcomer) -> Iterator[ManualStep]:
    """pcs tokens cannot be copied: each pcsd issues its own, in exchange for the password of hacluster."""
    peer = node.source_of(PCS_HOSTS) or node.source_of(PCS_TOKENS)
    if not peer:
        return
    inputs = node.peers.inputs
    if node.source_of(PCS_HOSTS):  # pcs sends the new token to all nodes, together with the existing tokens
        resolves = inputs.facts[peer].resolves.get(node.name)
        address = () if resolves else (f"addr={inputs.cluster.node(node.name).host}",)
        authenticate = command("pcs", "host", "auth", node.name, *address, "-u", "hacluster")
    else:
        authenticate = command("pcs", "cluster", "auth", *inputs.names, "-u", "hacluster")
    lines = ["systemctl enable --now pcsd", "passwd hacluster"]
    install = install_command_to_type(inputs.facts[node.name], "pcs")
    if install and "pcs" not in node.inventory.programs:
        lines.insert(0, install)
    what = f"pcs cannot manage {node.name} until it is authenticated. Use the hacluster password of the other nodes."
    yield _step(ManualStepKind.PCS_AUTH, node, what, *((node.name, line) for line in lines), (peer, authenticate))


def _crmsh(node: Newcomer) -> Iterator[ManualStep]:
    peer = node.source_of(CSYNC2_KEY)
    if peer and CSYNC2_KEY not in node.inventory.files:
        what = f"crmsh cannot reach {node.name} or synchronize files with it until SSH and csync2 are set up."
        lines = (command("crm", "cluster", "join", stage, "-c", peer) for stage in ("ssh", "csync2"))
        yield _step(ManualStepKind.CRMSH, node, what, *((node.name, line) for line in lines))
