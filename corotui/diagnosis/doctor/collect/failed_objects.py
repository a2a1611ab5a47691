"""Determines what a finding is about: its nodes, its daemon or resource, and the last errors. Pure.

The general methods work on this description, and need not know the check that produced the finding.
"""

from collections.abc import Iterator, Sequence
from dataclasses import field
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.finding import PACKET_LOSS, UNEXPLAINED, Finding, Severity
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, interfaces_of_links, link_port
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.logs.errors.failure_logs import daemon_errors
from corotui.logs.errors.quotes import Quote
from corotui.logs.kinds import LogKind
from corotui.logs.messages import start_reasons
from corotui.logs.recognize import lines_of_kind
from corotui.logs.references import references
from corotui.monitor.links import LINK_DOWN
from corotui.monitor.pacemaker_checks.codes import MISPLACED, NOT_JOINED, READ_ONLY, STOPPED
from corotui.monitor.pacemaker_checks.failures import blocking_unit, logged_quotes, stated_reason
from corotui.monitor.pacemaker_checks.loops import loop_of
from corotui.monitor.pacemaker_checks.obstacles import DELIBERATE, start_obstacles
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.monitor.proxmox import pmxcfs
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.commands import retry_step
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ResourceConfig
from corotui.stack.pacemaker.values import PROBE

STOPPED_DAEMONS: Final = {
    "daemon-stopped": "corosync",
    STOPPED: "pacemaker",
    "qdevice-not-running": "corosync-qdevice",
    pmxcfs.STOPPED: "pve-cluster",
}
"""The unit that is not running, by finding code."""
DAEMON_CODES: Final = {
    **STOPPED_DAEMONS,
    **dict.fromkeys((start_reasons.CONF, start_reasons.LIBRARY, "daemon-hung", "corosync-service-refused"), "corosync"),
    "running-differs": "corosync",
    "node-standby": "pacemaker",
    NOT_JOINED: "pacemaker",
    "qdevice-not-connected": "corosync-qdevice",
}
"""The unit that has a fault, by finding code."""
_NETWORK_CODES = (UNEXPLAINED, LINK_DOWN, PACKET_LOSS, "silent-drop", "link-flaps", "route-missing", "route-wrong")


@dataclass(frozen=True, slots=True)
class FindingSubject:
    """What a finding is about."""

    nodes: tuple[str, ...]
    """The nodes on which it fails, by their names in cluster.toml."""
    names: tuple[str, ...]
    """The resources, units, programs, files and addresses that it concerns."""
    daemon: str = ""
    config: ResourceConfig = field(default_factory=ResourceConfig)
    errors: tuple[Quote, ...] = ()
    """The messages before the failure on the first node, the best first."""
    at: float | None = None
    """When it failed, or None if that is not known."""
    depends_on_files: bool = False
    """True if it failed to start or to work, as opposed to being stopped, killed or not placed."""
    was_running: bool = False
    """True if a monitor has found the resource dead."""
    start_timed_out: bool = False
    runs_elsewhere: bool = False
    """True if the failed resource works on another node, with the same configuration."""
    is_network: bool = False
    unfit_nodes: tuple[str, ...] = ()
    """The nodes from which the resource is banned on purpose. They need not have its software."""
    suppliers: tuple[Resource, ...] = ()
    """The other resources that provide an address or a directory that the errors name."""
    moving_paths: tuple[str, ...] = ()
    """The directories that Pacemaker mounts, whose content is on one node at a time."""
    required_unit: str = ""
    """The unit that keeps the resource's unit from starting. The errors are then those of that unit."""
    exit_reason: str = ""
    retry: str = ""
    """The instructions that follow a correction."""

    @property
    def error_texts(self) -> list[str]:
        """The best messages about the failure."""
        return [text for text in (*(quote.text for quote in self.errors[:3]), self.exit_reason) if text]

    @property
    def quoted_paths(self) -> set[str]:
        """The files and directories that the errors name."""
        return {name for name in references(self.error_texts) if name.startswith("/")}

    @property
    def compared_names(self) -> set[str]:
        """The names of which a difference between the nodes must concern one to be a cause."""
        return {*self.names, *self.quoted_paths} - {""}

    @property
    def can_be_compared(self) -> bool:
        """True if a difference between the nodes could explain the failure."""
        return bool(self.nodes) and bool(self.daemon or self.config.agent or self.is_network)


def subject_of(context: DiagnosisContext, view: PacemakerView | None, finding: Finding) -> FindingSubject | None:
    """Return what an error or a warning is about. A note has no subject."""
    if finding.severity not in (Severity.ERROR, Severity.WARNING):
        return None
    if view is not None and not finding.node and view.members(finding.place):
        return _resource_subject(context, view, finding)
    names = affected_nodes(finding) or {remedy.node or "" for remedy in finding.remedies}
    nodes = [node for node in context.nodes if node.name in names]
    if finding.code in DAEMON_CODES and nodes:
        return _daemon_subject(DAEMON_CODES[finding.code], nodes)
    is_network = finding.code in _NETWORK_CODES
    links = [name for node in nodes if _lacks_link(node) for name in _link_names(context, node)]
    at = _last_link_failure(context, nodes) if links else None
    return FindingSubject(
        tuple(node.name for node in nodes), (finding.place, *links), at=at, depends_on_files=True, is_network=is_network
    )


def _last_link_failure(context: DiagnosisContext, nodes: Sequence[NodeEvidence]) -> float | None:
    """Return when a link of one of the nodes last went down, by the log of either end."""
    node_ids = {context.node_ids.get(node.name) for node in nodes}
    times = [
        event.at
        for node in context.nodes
        for _, event in lines_of_kind(node.journal, LogKind.LINK_DOWN)
        if node in nodes or event.node_id in node_ids
    ]
    return max(times, default=None)


def _daemon_subject(daemon: str, nodes: Sequence[NodeEvidence]) -> FindingSubject:
    logs = nodes[0].daemon_logs.get(daemon) or (nodes[0].journal if daemon == "corosync" else ())
    is_stopped = daemon in nodes[0].daemon_logs or (daemon == "corosync" and nodes[0].is_down)
    errors = tuple(daemon_errors(logs, daemon)) if is_stopped else ()
    at = errors[0].line.stamp.exact if errors and errors[0].line else None
    has_failed = bool(errors) or (daemon == "corosync" and nodes[0].unit.result == "exit-code")
    names = tuple(node.name for node in nodes)
    return FindingSubject(names, (daemon,), daemon, errors=errors, at=at, depends_on_files=has_failed or not is_stopped)


def _resource_subject(context: DiagnosisContext, view: PacemakerView, finding: Finding) -> FindingSubject:
    members = view.members(finding.place)
    resource = next((member for member in members if view.failures(member)), members[0])
    failures = view.last_fault(resource)
    config = view.config(resource)
    names = (resource.name, *resource.parents, *(location.name for location in view.locations(resource)))
    by_name = {pacemaker_name(node, view.state): node.name for node in context.nodes}
    if not failures or finding.code in (READ_ONLY, MISPLACED):  # an earlier failure has no part in these
        nodes = tuple(by_name[name] for name in sorted(affected_nodes(finding)) if name in by_name)
        return FindingSubject(nodes, (*names, *config.names))
    first = failures[0]
    errors = tuple(logged_quotes(view, resource, first.node))
    # A change during a loop is an attempt to repair it, and not its cause.
    loop = loop_of(view, resource)
    onset = loop.since if loop else None
    unit = blocking_unit(view, resource, first.node)
    if unit is not None:
        names = (*names, unit.name)
    unfit = [
        by_name[node.name]
        for node in view.ordinary_nodes
        if node.name in by_name and any(item.kind in DELIBERATE for item in start_obstacles(view, resource, node))
    ]
    return FindingSubject(
        tuple(by_name[failure.node] for failure in failures if failure.node in by_name),
        (*names, *config.names),
        config=config,
        errors=errors,
        suppliers=tuple(_suppliers(view, errors, resource, {failure.node for failure in failures})),
        at=first.at + first.seconds if onset is None else onset,
        was_running=first.task == "monitor",
        start_timed_out=first.task == "start" and first.timed_out,
        runs_elsewhere=bool(resource.working),
        depends_on_files=first.task in ("start", PROBE),
        unfit_nodes=tuple(unfit),
        moving_paths=mounted_directories(view.cib),
        required_unit=unit.name if unit else "",
        exit_reason=stated_reason(first),
        retry=retry_step(resource),
    )


def mounted_directories(cib: Cib) -> tuple[str, ...]:
    """Return the directories that Pacemaker mounts."""
    mounts = [config for config in cib.resources.values() if config.program == "Filesystem"]
    return tuple(filter(None, (config.parameters.get("directory", "") for config in mounts)))


def _suppliers(
    view: PacemakerView, errors: Sequence[Quote], failed: Resource, failed_on: set[str]
) -> Iterator[Resource]:
    """Yield the resources that provide what an error names, and that Pacemaker does not tie to the failed one."""
    quoted = references(quote.text for quote in errors[:3])
    partners = {member.name for item in view.dependencies(failed) for member in view.members(item.needed)}
    for other in view.state.resources:
        parameters = view.config(other).parameters
        provided = parameters.get("directory" if view.config(other).program == "Filesystem" else "ip", "")
        is_apart = other is not failed and other.name not in partners and failed_on.isdisjoint(other.nodes)
        if is_apart and provided and any(f"{name}/".startswith(f"{provided.rstrip('/')}/") for name in quoted):
            yield other


def _lacks_link(node: NodeEvidence) -> bool:
    return any(not link.connected for link in node.view.links)


def _link_names(context: DiagnosisContext, node: NodeEvidence) -> list[str]:
    names = []
    for link, (interface, address) in interfaces_of_links(context, node).items():
        names += [interface, str(address), str(link_port(context, link))]
    return names
