"""Plans the set-up that gives a new node what its peers have: Pacemaker, SBD, DLM and the quorum device."""

import posixpath
from collections.abc import Iterator, Sequence
from functools import partial

from corotui.changes.config.inventory import (
    DLM_SETTINGS,
    SBD_DROP_INS,
    SBD_SETTINGS,
    query_equipment,
    query_inventory,
)
from corotui.changes.config.node_secrets import (
    CIBSECRET_VALUES,
    DEVICE_CERTIFICATES,
    DEVICE_DATABASE,
    FENCE_PASSWORDS,
    PACEMAKER_KEY,
    REMOTE_KEY,
)
from corotui.changes.config.plan.manual_steps import find_manual_steps
from corotui.changes.config.plan.newcomer import DEVICE_UNIT, Newcomer, Peers, find_new_nodes, find_peers
from corotui.cluster.commands import quote
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.new_nodes import NO_ADDITIONS, Additions, CopiedFile, Installation, NodeSetup, UnitChange
from corotui.engine.predict.inputs import PlanInputs
from corotui.resets.sbd import Sbd
from corotui.setup.prerequisites.packages import install_command_to_type
from corotui.ssh.fanout import Shells, on_nodes
from corotui.stack.power.calls import CIBSECRET_DIRECTORY


async def query_additions(shells: Shells, inputs: PlanInputs) -> Additions:
    """Return the set-up of the nodes that the rollout adds. Changes nothing.

    The nodes are queried only if there is a new node and its peers run more than corosync. Raises the error of a node
    that cannot be queried, or an ExceptionGroup of several.
    """
    peers = Peers(inputs, find_peers(inputs))
    new = find_new_nodes(inputs, peers.names)
    if not new or peers.run_only_corosync:
        return NO_ADDITIONS
    shells = shells.for_nodes((*peers.names, *new))
    inventories = await on_nodes(shells, query_inventory)
    inventories.raise_all()
    watchdog = peers.sbd.watchdog_device if peers.sbd else ""
    disks = peers.sbd.disks if peers.sbd else ()
    equipment = await on_nodes(shells, partial(query_equipment, watchdog=watchdog, disks=disks, agents=peers.agents))
    equipment.raise_all()
    return plan_additions([Newcomer(name, peers, inventories.ok, equipment.ok) for name in new])


def plan_additions(nodes: Sequence[Newcomer]) -> Additions:
    """Return the set-up, the manual steps and the refusals for new nodes. Pure."""
    setups = (_plan_setup(node) for node in nodes)
    return Additions(
        setups=tuple(setup for setup in setups if not setup.is_empty),
        manual_steps=tuple(step for node in nodes for step in find_manual_steps(node)),
        refusals=tuple(refusal for node in nodes for refusal in (*_refuse_sbd(node), *_refuse_dlm(node))),
    )


def _plan_setup(node: Newcomer) -> NodeSetup:
    peers = node.peers
    files = tuple(file for file in _files(node) if not _is_in_place(node, file))
    needed = [
        path for path in node.inventory.missing_directories if any(file.path.startswith(f"{path}/") for file in files)
    ]
    if values := CIBSECRET_VALUES.select(file.path for file in files):  # each resource has a directory
        needed += [posixpath.dirname(CIBSECRET_DIRECTORY), CIBSECRET_DIRECTORY]
        needed += dict.fromkeys(map(posixpath.dirname, values))
    return NodeSetup(
        node.name,
        installations=tuple(_installations(node)),
        directories=tuple(needed),
        files=files,
        units=tuple(_units(node)) if node.has_systemd else (),
        clears_cib=node.gets_pacemaker and peers.stack.cib is not None,
        starts_pacemaker=node.gets_pacemaker and peers.will_run_pacemaker,
        pacemaker_was_running=peers.inputs.pacemaker[node.name].running,
        starts_dlm=any("dlm" in node.inventories[name].active for name in peers.names),
        was_listed=node.was_listed,
        joins_in_standby=node.joins_in_standby,
    )


def _installations(node: Newcomer) -> Iterator[Installation]:
    if node.gets_pacemaker and not node.has_pacemaker:
        yield Installation("pacemaker", node.install_commands("pacemaker"))
    if node.gets_device and DEVICE_UNIT not in node.inventory.programs:
        yield Installation(DEVICE_UNIT, node.install_commands(DEVICE_UNIT))
    for agent in node.fence_agents:
        if f"stonith:{agent}" not in node.equipment_of(node.name).agents:
            yield Installation(agent, node.install_commands(agent))


def _files(node: Newcomer) -> Iterator[CopiedFile]:
    peers = node.peers
    if node.gets_pacemaker and (source := node.source_of(PACEMAKER_KEY)):
        yield _copy(node, REMOTE_KEY.what, source, PACEMAKER_KEY)
    for path in node.password_scripts if node.gets_pacemaker else ():
        yield _copy(node, FENCE_PASSWORDS.what, node.source_of(path), path)
    if node.gets_pacemaker:
        for path in CIBSECRET_VALUES.select(path for name in peers.names for path in node.inventories[name].files):
            yield _copy(node, CIBSECRET_VALUES.what, node.source_of(path), path)
    if peers.sbd is not None:
        source = peers.sbd_source
        if peers.sbd.path in node.inventories[source].files:
            own = next((path for path in SBD_SETTINGS if path in node.inventory.files), peers.sbd.path)
            yield _copy(node, "SBD's settings", source, peers.sbd.path, own)
        yield from _copy_directory(node, "SBD's settings", source, SBD_DROP_INS)
    if peers.stack.uses_dlm and (source := node.source_of(DLM_SETTINGS)):
        yield _copy(node, "DLM's settings", source, DLM_SETTINGS)
    if node.gets_device:
        # All nodes share one certificate, so a copy of the database is enough and the qnetd host is not needed.
        source = next(name for name in peers.names if node.inventories[name].uses(DEVICE_UNIT))
        yield from _copy_directory(node, DEVICE_CERTIFICATES.what, source, DEVICE_DATABASE)


def _copy(node: Newcomer, what: str, source: str, source_path: str, path: str = "") -> CopiedFile:
    info = node.inventories[source].files[source_path]
    return CopiedFile(what, source, source_path, info.sha256, path or source_path, info.mode, info.owner, info.group)


def _copy_directory(node: Newcomer, what: str, source: str, directory: str) -> Iterator[CopiedFile]:
    for path in node.inventories[source].files:
        if posixpath.dirname(path) == directory:
            yield _copy(node, what, source, path)


def _is_in_place(node: Newcomer, file: CopiedFile) -> bool:
    """True if the node already has the file. An identical copy of SBD's settings may still name the wrong node."""
    present = node.inventory.files.get(file.path)
    return present == node.inventories[file.source].files[file.source_path] and file.path not in SBD_SETTINGS


def _units(node: Newcomer) -> Iterator[UnitChange]:
    wanted: dict[str, bool] = {}
    if node.peers.sbd is not None:
        wanted["sbd"] = True  # the unit cannot be started in any other way
    if node.gets_device:
        wanted[DEVICE_UNIT] = True  # corotui starts it together with corosync only if it is enabled
    if node.peers.stack.uses_dlm:
        # Debian's package enables the unit, which conflicts with a dlm_controld that Pacemaker manages.
        wanted["dlm"] = node.peers_enable("dlm")
    if node.gets_pacemaker and node.peers_use("pacemaker"):
        wanted["pacemaker"] = node.peers_enable("pacemaker")
    for unit, enable in wanted.items():
        was_enabled = unit in node.inventory.enabled
        is_new_package = unit == "pacemaker" and "pacemakerd" not in node.inventory.programs
        if enable != was_enabled or is_new_package:  # a package may enable its unit
            yield UnitChange(unit, enable, was_enabled)


def _installation_advice(node: Newcomer, package: str) -> str:
    line = install_command_to_type(node.peers.inputs.facts[node.name], package)
    how = f" with `{line}`" if line else ""
    return f"Install {package} on {node.name}{how}, then try again."


def _refuse_sbd(node: Newcomer) -> Iterator[Refusal]:
    """Refuse a node on which SBD would not start. pcs checks the watchdog and the disks too (setup_node.py)."""
    sbd = node.peers.sbd
    if sbd is None:
        return
    # Pacemaker exits permanently if stonith-watchdog-timeout is set and sbd is not running (lib/common/watchdog.c).
    effect = "Without SBD, the node could not be fenced"
    if sbd.is_diskless:
        effect += ", and Pacemaker would exit on it"
    for code, what, next_step in _sbd_problems(node, sbd):
        yield Refusal(code, f"The cluster uses SBD, but {what}. {effect}.", node.name, next_step)


def _sbd_problems(node: Newcomer, sbd: Sbd) -> Iterator[tuple[str, str, str]]:
    """Yield the code, description and next step of each reason why SBD would not work on a new node."""
    own = node.equipment_of(node.name)
    is_installed = "sbd" in node.inventory.programs
    device = sbd.watchdog_device
    if not is_installed:
        yield "new-node-sbd", "sbd is not installed on this node", _installation_advice(node, "sbd")
    elif not node.has_systemd or "sbd" in node.inventory.masked:
        yield "new-node-sbd", "sbd.service is masked or unavailable on this node", "Run `systemctl unmask sbd` on it."
    if not own.has_watchdog:
        advice = "Give the machine a watchdog and load its driver at boot. `sbd query-watchdog` lists the devices."
        yield "new-node-watchdog", f"this node has no watchdog device {device}", advice
    elif own.watchdog_is_busy and "sbd" not in node.inventory.active:
        advice = "Stop the watchdog daemon on the node, or unset RuntimeWatchdogSec in /etc/systemd/system.conf."
        yield "new-node-watchdog", f"another program is using {device} on this node", advice
    source = node.peers.sbd_source
    for disk in sbd.disks if is_installed else ():
        advice = f"Attach the shared disk there. `sbd -d {quote(disk)} dump` must print the same header as on {source}."
        if disk not in own.disks:
            yield "new-node-sbd-disk", f"this node cannot read the SBD disk {disk}", advice
        elif own.disks[disk] != node.equipment_of(source).disks.get(disk, own.disks[disk]):
            yield "new-node-sbd-disk", f"{disk} on this node is not the disk that {source} uses", advice


def _refuse_dlm(node: Newcomer) -> Iterator[Refusal]:
    """Refuse a node without dlm_controld. DLM resources have on-fail=fence, so their failure would fence the node."""
    if node.peers.stack.uses_dlm and "dlm_controld" not in node.inventory.programs:
        package = "dlm-controld" if node.peers.inputs.facts[node.name].os.package_tool == "apt" else "dlm"
        yield Refusal(
            "new-node-dlm",
            "The cluster uses DLM, but dlm_controld is not installed on this node. The node could not use shared "
            "storage, and a failed DLM resource can cause it to be fenced.",
            node.name,
            _installation_advice(node, package),
        )
