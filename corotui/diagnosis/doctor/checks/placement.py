"""Compares where Pacemaker has placed a resource with where it really is."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import combinations

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.shared.traffic import are_divided
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.collect.evidence import pacemaker_name
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.monitor.pacemaker_checks.codes import RUNS_TWICE
from corotui.monitor.pacemaker_checks.host import PacemakerHost
from corotui.monitor.pacemaker_checks.nodes import partition_stop
from corotui.monitor.pacemaker_checks.running import services_of
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ResourceConfig, exclusive_directory


def _other_pacemakers(context: DiagnosisContext, view: PacemakerView) -> set[str]:
    """Return the nodes whose own Pacemaker may have started what the queried one does not know of."""
    running = [node for node in context.nodes if node.is_running and node.facts.pacemaker_running]
    asked = context.node(view.state.asked or "")
    if asked is None:
        return set()
    others = [node for node in running if node is not asked and are_divided(context, asked, node)]
    return {pacemaker_name(node, view.state) for node in others}


def _split_instances(context: DiagnosisContext, resource: Resource, signs: Mapping[str, Evidence]) -> Finding:
    views = [node.view for node in context.nodes if node.is_running]
    partitions = {frozenset(view.members) for view in views}
    # While the membership is changing, the tools still list the old one, and no partition can be named.
    are_distinct = len(partitions) > 1 and all(one.isdisjoint(other) for one, other in combinations(partitions, 2))
    return Finding(
        Severity.ERROR,
        RUNS_TWICE,
        f"{resource.name} runs on {format_list([*resource.nodes, *signs], most=4)}, while the cluster is split.",
        place=resource.name,
        why="The Pacemaker of each partition can start it, and would start it again after a manual stop.",
        evidence=tuple(signs.values()),
        remedies=(partition_stop(views),) if are_distinct else (),
        about=(Subject(Part.UNITY),),
        basis=SEEN,
    )


def running_elsewhere(context: DiagnosisContext, view: PacemakerView) -> Iterator[Finding]:
    """`resource-twice`: a resource also runs on a node on which this Pacemaker has not started it."""
    others = _other_pacemakers(context, view)
    for resource in view.state.service_resources:
        if resource.is_clone or resource.transitions or not resource.nodes or view.state.in_transition:
            continue
        signs = {node: sign for node, host in view.hosts.items() if (sign := _sign(view, resource, node, host))}
        if split := {node: sign for node, sign in signs.items() if node in others}:
            yield _split_instances(context, resource, split)
        if split or not signs:
            continue
        yield Finding(
            Severity.ERROR,
            "resource-twice",
            f"{_describe_sign(view.config(resource), resource)} on {format_list(list(signs), most=4)}, although "
            f"Pacemaker runs {resource.name} on {format_list(resource.nodes, most=4)}.",
            place=resource.name,
            why="Two instances may write to the same data. Pacemaker does not monitor the other node for it.",
            evidence=tuple(signs.values()),
            remedies=tuple(_stop_remedy(view.config(resource), resource, node) for node in signs),
            basis=SEEN,
        )


def _describe_sign(config: ResourceConfig, resource: Resource) -> str:
    """Return only what was read. Another device can be mounted on the same directory, and an agent can be wrong."""
    if config.unit:
        return f"{config.unit} is also active"
    if directory := exclusive_directory(config):
        return f"{directory} is also mounted"
    return f"The agent also reports {resource.name} as running"


def _sign(view: PacemakerView, resource: Resource, node: str, host: PacemakerHost) -> Evidence | None:
    """Return what shows that a resource runs on a node, unless Pacemaker or the operator intends that."""
    config = view.config(resource)
    directory = exclusive_directory(config)
    # Another resource can use the same unit or directory, and a node that is never probed may run its own instance.
    for other in view.state.resources:
        twin = view.config(other)
        is_same = (config.unit and twin.unit == config.unit) or (directory and exclusive_directory(twin) == directory)
        if node in (*other.nodes, *other.elsewhere) and (other is resource or is_same):
            return None
    if any(location.node == node and not location.is_probed for location in view.locations(resource)):
        return None
    if config.unit in host.active_units:
        boot = ", and is enabled to start at boot" if host.active_units[config.unit] == "enabled" else ""
        return Evidence(f"{config.unit} is active{boot}", node, "systemctl show")
    if directory in host.mounts:
        return Evidence(f"{directory} is mounted", node, "/proc/mounts")
    if resource.name in host.running:
        return Evidence("the agent reports that the resource is running", node, "crm_resource --force-check")
    return None


def _stop_remedy(config: ResourceConfig, resource: Resource, node: str) -> Remedy:
    if config.unit:
        stop = command("systemctl", "disable", "--now", config.unit)
    elif directory := exclusive_directory(config):
        stop = command("umount", directory)
    else:
        stop = command("crm_resource", "--force-stop", "--resource", resource.name)
    manual = f"Check which instance the clients use. Then run `{stop}` on {node}, and check the data."
    return Remedy(f"stop the instance of {resource.name} on {node}", node, manual=manual)


def is_address_of_split(context: DiagnosisContext, finding: Finding) -> bool:
    """True for a duplicate address that another partition's Pacemaker has added, and would add again."""
    view = pacemaker_view(context)
    if view is None or finding.code != "address-twice":
        return False
    holders = {pacemaker_name(node, view.state) for node in context.nodes if node.name in affected_nodes(finding)}
    is_divided_now = not holders.isdisjoint(_other_pacemakers(context, view))
    split = [resource for resource in view.state.resources if resource.is_split or is_divided_now]
    return any(view.config(resource).has_address(finding.place) for resource in split)


def with_address_owner(context: DiagnosisContext, finding: Finding) -> Finding:
    """Turn a finding about a duplicate address into an error if a resource has that address on one of the nodes."""
    view = pacemaker_view(context) if finding.code == "address-twice" else None
    for resource in view.state.resources if view else ():
        assert view is not None
        is_owner = traits_of(resource.agent).is_address and view.config(resource).has_address(finding.place)
        holders = {item.node for item in finding.evidence}
        nodes = [node for node in context.nodes if node.name in holders]
        others = [node.name for node in nodes if pacemaker_name(node, view.state) not in resource.nodes]
        if not is_owner or not resource.nodes or not others:
            continue
        manual = "Remove the address with `ip address del`, and from the node's network configuration."
        return replace(
            finding,
            severity=Severity.ERROR,
            what=f"{finding.place} is the address of {resource.name}, but is also on {format_list(others, most=4)}, "
            f"outside Pacemaker, which runs it on {format_list(resource.nodes, most=4)}.",
            why="The nodes answer for the same address, so clients can reach the wrong node.",
            remedies=tuple(Remedy(f"remove {finding.place} from {node}", node, manual=manual) for node in others),
            about=(Subject(Part.RESOURCE),),
            breaks=(*finding.breaks, *services_of(view, [resource.name])),
            is_dormant=False,
        )
    return finding
