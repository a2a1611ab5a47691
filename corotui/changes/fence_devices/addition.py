"""Plans `corotui fencing add`: derives the devices, queries and simulates them. Changes nothing."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.config.plan.device import device_host
from corotui.changes.fence_devices.advice import coverage_warnings, level_advice, only_link_warnings, refuse_agent
from corotui.changes.fence_devices.agents import read_agent
from corotui.changes.fence_devices.clouds import cloud_parameters, cloud_warnings, refuse_other_instances
from corotui.changes.fence_devices.delay import default_survivor, with_delay
from corotui.changes.fence_devices.form import form_error
from corotui.changes.fence_devices.inputs import FencingInputs, with_simulation
from corotui.changes.fence_devices.layout import (
    DeviceFamily,
    PasswordScripts,
    node_values,
    with_parameters,
    with_passwords,
)
from corotui.changes.fence_devices.model import DEVICES, ENABLE, UNSTANDBY, FencingPlan, FencingStep, ScriptFile
from corotui.changes.fence_devices.requests import AddDevicesRequest
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.short_names import full_name
from corotui.conf.host import parse_address
from corotui.conf.platforms import CloudPlatform
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.fence_secrets import SECRET_DIRECTORY, is_secret_path, secret_script
from corotui.engine.predict.power import refuse_failed_queries
from corotui.errors import UsageError
from corotui.ssh.fanout import Shells
from corotui.stack.facts.model import cloud_platform
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fence_edit import DeviceDefinition, FenceEdit, with_fence_edit
from corotui.stack.pacemaker.fencing import fenceable_newcomers
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.power.devices import PowerDevice
from corotui.stack.power.matrix import PowerMatrix, PowerState
from corotui.stack.power.query import query_power


async def read_family(agent: str, name: str, inputs: FencingInputs) -> DeviceFamily:
    """Return the agent's devices and form. Raises RefusedError if the agent is not installed on all nodes."""
    family = DeviceFamily.of(await read_agent(inputs.shells, agent), name, inputs.targets, inputs.cib)
    return replace(family, known=cloud_parameters(agent, inputs.situation.inputs.facts))


async def plan_addition(request: AddDevicesRequest, inputs: FencingInputs) -> FencingPlan:
    """Return the plan. Raises UsageError for an invalid request, and RefusedError if a device's name is taken."""
    family = await read_family(request.agent, request.name, inputs)
    if unsupported := refuse_agent(family.metadata):
        return FencingPlan(request, advice=(unsupported[1],), failed_checks=(unsupported[0],))
    if len(inputs.shells.ok) < 2 and not inputs.absent:
        refusal = Refusal("fence-single-node", "A single node has no peer that could fence it.")
        return FencingPlan(request, failed_checks=(refusal,))
    request = request.with_full_names(partial(full_name, names=family.form.nodes))
    if problems := family.form.problems(request):
        raise form_error(*problems)
    scripts = PasswordScripts(inputs.scripts, inputs.cib)
    devices, delay = _with_race_delay(family.devices(node_values(family.form, request, scripts)), request, inputs)
    devices = with_cloud_timeout(devices, cloud_platform(inputs.situation.inputs.facts.values()), inputs.cib.config)
    if refusals := (*_refuse_own_addresses(devices, family, inputs), *refuse_other_instances(family.form, request)):
        return FencingPlan(request, failed_checks=refusals)
    drafts = [with_passwords(device, family.metadata, scripts) for device in devices]
    targets = {node: inputs.targets[node] for node in family.form.targets(request)}
    matrix = await query_devices(inputs.shells, targets, drafts, inputs.state)
    if refusals := power_refusals(matrix):
        return FencingPlan(request, matrix=matrix, failed_checks=refusals)

    changed = tuple(device for device in devices if device.parameters != _parameters_of(family, device.name))
    files = tuple(_script_files(devices, scripts))
    summary = [*_describe_scripts(files), *_describe_devices(changed, family)]
    steps = []
    if changed:
        steps.append(FencingStep(DEVICES, FenceEdit(changed)))
        summary += delay
    if not inputs.cib.config.is_fencing_enabled:
        steps.append(FencingStep(ENABLE, FenceEdit(enables=True)))
        summary.append("Enable fencing.")
    after = with_fence_edit(inputs.cib, FenceEdit(changed)).config
    if waiting := fenceable_newcomers(replace(after, is_fencing_enabled=True)):
        steps.append(FencingStep(UNSTANDBY, FenceEdit(ends_standby=waiting)))
        summary.append(describe_unstandby(waiting))
    own = {
        target: devices[0].name if len(devices) == 1 else family.device_name(node) for node, target in targets.items()
    }
    current = inputs.situation.inputs
    result = f"Fencing is enabled with {format_list([device.name for device in devices], most=MAX_NAMES)}."
    if waiting:
        result += f" Ended the standby of {format_list(waiting, most=MAX_NAMES)}."
    plan = FencingPlan(
        request,
        tuple(summary),
        result,
        scripts=files,
        steps=tuple(steps),
        inverse=_inverse(changed, family),
        matrix=matrix,
        warnings=(
            *only_link_warnings(matrix, current.running_nodes, current.facts.values()),
            *coverage_warnings(after, devices, has_plugs=family.form.has_plugs),
            *cloud_warnings(request.agent),
        ),
        advice=tuple(level_advice(after, own, is_bmc=not family.form.has_plugs and len(devices) > 1)),
        failed_checks=tuple(_refuse_absent(inputs)),
    )
    plan = await with_simulation(plan, inputs)
    summary += describe_unused(plan.unused_scripts)
    return replace(plan, summary=tuple(summary), warnings=(*plan.warnings, *_start_warnings(plan, devices, inputs)))


async def query_devices(
    shells: Shells, nodes: Mapping[str, str], devices: Sequence[PowerDevice], status: Pacemaker | None
) -> PowerMatrix:
    """Return what the reachable nodes read from the devices. Fencing levels do not exclude a device.

    `status` shows the nodes that are running although corotui cannot reach them.
    """
    return await query_power(shells.for_nodes(shells.ok), nodes, devices, status=status)


def power_refusals(matrix: PowerMatrix) -> tuple[Refusal, ...]:
    """Return the refusals for new devices, each of which must report a power state to each node."""
    refusals = list(refuse_failed_queries(matrix))
    unread = [cell for cell in matrix.cells if cell.state not in (PowerState.ON, PowerState.OFF)]
    if unread and not refusals:
        devices = format_list(list(dict.fromkeys(cell.device for cell in unread)), most=MAX_NAMES)
        targets = format_list(list(dict.fromkeys(cell.target for cell in unread)), most=MAX_NAMES)
        what = f"The nodes cannot read the power state of {targets} from {devices}."
        next_step = "Check the plugs, and remove pcmk_host_check and pcmk_status_action from the device."
        refusals.append(Refusal("fence-not-testable", what, next_step=next_step))
    return tuple(refusals)


def describe_unused(paths: Sequence[str]) -> list[str]:
    """Return the sentence about the scripts that a plan deletes, if there are any."""
    return [f"Delete {format_list(paths, most=MAX_NAMES)}, which no device uses any more."] if paths else []


def describe_unstandby(nodes: Sequence[str]) -> str:
    """Return the plan's sentence about the new nodes that have waited for their devices."""
    return f"End the standby of {format_list(nodes, most=MAX_NAMES)}, which can then be fenced."


def _parameters_of(family: DeviceFamily, name: str) -> Mapping[str, str] | None:
    return family.existing[name].parameters if name in family.existing else None


def _with_race_delay(
    devices: list[DeviceDefinition], request: AddDevicesRequest, inputs: FencingInputs
) -> tuple[list[DeviceDefinition], list[str]]:
    """Return the devices, and the sentence about a new delay."""
    names = list(inputs.nodes.values())
    if request.survivor and (len(names) != 2 or request.survivor not in inputs.nodes):
        members = format_list(list(inputs.nodes), most=MAX_NAMES)
        raise UsageError(f"--survivor takes a member of a two-node cluster. The members are {members}.")
    has_quorum_device = bool(device_host(inputs.situation.inputs.conf))
    default = default_survivor(devices, names, inputs.state, has_quorum_device=has_quorum_device)
    survivor = inputs.nodes.get(request.survivor) or default
    if not survivor:
        return devices, []
    names.remove(survivor)
    delayed, sentence = with_delay(devices, survivor, names[0], inputs.cib)
    return delayed, [sentence]


def with_cloud_timeout(
    devices: list[DeviceDefinition], platform: CloudPlatform | None, cib: Cib
) -> list[DeviceDefinition]:
    """Return the devices with the timeout that their cloud needs. A device's own timeout is kept."""
    if platform is None or cib.fencing_timeout >= platform.fencing_timeout:
        return devices
    timeout = {cib.timeout_option: f"{platform.fencing_timeout}s"}
    return [item if cib.timeout_option in item.parameters else with_parameters(item, timeout) for item in devices]


def _script_files(devices: Sequence[DeviceDefinition], scripts: PasswordScripts) -> Iterator[ScriptFile]:
    """Yield the new scripts, and the existing ones that a node lacks, for example because it was down."""
    values = [value for device in devices for value in device.parameters.values()]
    for path in dict.fromkeys(filter(is_secret_path, values)):
        content = secret_script(scripts.new[path]) if path in scripts.new else scripts.script_at(path)
        nodes = tuple(node for node, present in scripts.on_nodes.items() if present.get(path) != content)
        if content is not None and nodes:
            yield ScriptFile(path, nodes, content)


def _describe_scripts(files: Sequence[ScriptFile]) -> list[str]:
    if not files:
        return []
    nodes = format_list(list(dict.fromkeys(node for file in files for node in file.nodes)), most=MAX_NAMES)
    place = files[0].path if len(files) == 1 else f"{len(files)} files in {SECRET_DIRECTORY}"
    return [f"Write the password to {place} on {nodes}, readable only by root."]


def _describe_devices(devices: Sequence[DeviceDefinition], family: DeviceFamily) -> Iterator[str]:
    """Yield the new devices, with their common parameters once, and then the changes of existing devices."""
    new = [device for device in devices if _parameters_of(family, device.name) is None]
    if len(new) == 1:
        yield f"Create the device {new[0].name} ({new[0].agent}) with {_describe_changes(new[0].parameters, {})}."
    elif new:
        common = dict(new[0].parameters)
        for device in new:
            common = {name: value for name, value in common.items() if device.parameters.get(name) == value}
        with_common = f" with {_describe_changes(common, {})}" if common else ""
        yield f"Create {len(new)} devices ({new[0].agent}){with_common}:"
        for device in new:
            yield f"  {device.name}: {_describe_changes(device.parameters, common)}"
    for device in devices:
        before = _parameters_of(family, device.name)
        if before is not None:
            yield f"Change the device {device.name} to {_describe_changes(device.parameters, before)}."


def _describe_changes(parameters: Mapping[str, str], before: Mapping[str, str]) -> str:
    changes = []
    for name in dict.fromkeys((*parameters, *before)):
        value = parameters.get(name)
        if value != before.get(name):
            changes.append(f"no {name}" if value is None else f"{name}={value}")
    return ", ".join(changes)


def _inverse(changed: Sequence[DeviceDefinition], family: DeviceFamily) -> FenceEdit:
    existing = family.existing
    return FenceEdit(
        tuple(existing[device.name] for device in changed if device.name in existing),
        tuple(device.name for device in changed if device.name not in existing),
        None if family.cib.config.is_fencing_enabled else False,
    )


def _refuse_own_addresses(
    devices: Sequence[DeviceDefinition], family: DeviceFamily, inputs: FencingInputs
) -> Iterator[Refusal]:
    """Refuse a BMC at the address of its own node. Only Intel AMT can share that address."""
    if family.form.has_plugs:
        return
    by_name = {device.name: device for device in devices}
    for node, facts in inputs.situation.inputs.facts.items():
        device = by_name.get(family.device_name(node))
        if device is None or device.agent.startswith("fence_amt"):
            continue
        host = device.parameters.get("ip") or device.parameters.get("ipaddr", "")
        own = [item.ip for interface in facts.interfaces for item in interface.addresses if not item.ip.is_loopback]
        if any(address in own for address in (parse_address(host), *facts.resolves.get(host, ()))):
            what = f"{host} is the address of {node} itself. A fence device must respond while its node is down."
            yield Refusal("fence-address", what, next_step=f"Use the address of the BMC of {node}.")


def _refuse_absent(inputs: FencingInputs) -> Iterator[Refusal]:
    if inputs.absent:
        names = format_list(inputs.absent, most=MAX_NAMES)
        yield Refusal(
            "fence-node-absent",
            f"corotui cannot reach {names}. Without the agent and its password, a node cannot fence its peers.",
            next_step="Start the node first, or use --allow-finding fence-node-absent and repeat this command later.",
            override=Override.FINDING,
        )


def _start_warnings(plan: FencingPlan, devices: Sequence[DeviceDefinition], inputs: FencingInputs) -> Iterator[str]:
    written = [device.name for step in plan.steps for device in step.edit.writes]
    running = [name for step in plan.steps for name in step.running]
    stopped = [name for name in written if name not in running]
    if stopped and plan.impact.is_simulated:
        names = format_list(stopped, most=MAX_NAMES)
        yield f"Pacemaker will not start {names} now, for example because of a standby, so corotui cannot verify that."
    failed = {failure.resource for failure in inputs.state.failures}
    for device in devices:
        if device.name in failed and device.name not in written:
            yield f"{device.name} has failed earlier. Run `corotui cleanup {device.name}`."
