"""Diagnoses a cluster from its CIB, without access to the nodes."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, inferred
from corotui.cluster.finding import SPLIT_BRAIN, Finding, Severity
from corotui.cluster.phrasing import conjugate, format_list
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.pacemaker import explained
from corotui.diagnosis.doctor.collect.scheduler import analyze
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.pacemaker_checks.nodes import general_findings, remembered_node
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.files import CibFile
from corotui.stack.pacemaker.offline import OfflineCluster, load_cluster, with_planned_actions
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.surplus_nodes import surplus_members


@dataclass(frozen=True, slots=True)
class SavedCib:
    """A CIB, and what Pacemaker's tools say about it."""

    cluster: OfflineCluster
    scheduler: SchedulerOutput
    recorded: Pacemaker | None = None
    """The state that the CIB has recorded, unless `cluster` has a simulated one that differs in what is down."""


async def evaluate_cib(shell: Shell, file: CibFile) -> SavedCib:
    """Return the cluster after the actions that the scheduler plans. `shell` runs Pacemaker's tools."""
    loaded = await load_cluster(shell, file)
    cluster = await with_planned_actions(shell, loaded)
    # A simulated start does not prove that a service works.
    is_down = any(service.state is ServiceState.DOWN for service in loaded.state.services)
    is_recorded = not loaded.is_assumed and (cluster.state is loaded.state or not is_down)
    scheduler = await analyze(shell, cluster.state, cluster.cib)
    return SavedCib(cluster, scheduler, loaded.state if is_recorded else None)


def cib_findings(cib: SavedCib, reported: Collection[str] = ()) -> tuple[Finding, ...]:
    """Return the findings about Pacemaker, most severe first.

    `reported` has the nodes that are already reported as missing from corosync.conf.
    """
    cluster = cib.cluster
    state = cluster.state
    view = PacemakerView(state, cluster.cib.config, cib.scheduler, {}, cluster.cib.history.last_change)
    # The nodes exist, but nothing is known about corosync on them.
    nodes = tuple(NodeView(node.name, False, state.taken_at, node_id=node.node_id) for node in state.members)
    ring = Ring(False, state.quorate, len(nodes), (), nodes)
    general = general_findings(state, ring)
    surplus = {*reported, *surplus_members(state, [cluster.file.conf] if cluster.file.conf else [])}
    findings = [*_membership(state, surplus), *explained(view, general, is_quorate=state.quorate, surplus=surplus)]
    if others := cluster.file.other_partition:
        what = f"Another CIB in the input also has quorum, with only {format_list(others, most=4)} online."
        why = "If both are from the same time, the cluster is split, and both sides run services."
        test = "Run `crm_mon -1` on both sides at the same time. The cluster is split if they name different DCs."
        findings.insert(0, Finding(Severity.ERROR, SPLIT_BRAIN, what, why=why, basis=inferred(test)))
    harmless = [node.name for node in state.members if node.name in surplus and not node.unclean]
    findings += [remembered_node(name, state.asked) for name in harmless if name not in reported]
    return tuple(sorted(map(_with_resource, findings), key=lambda finding: finding.severity.rank))


def _with_resource(finding: Finding) -> Finding:
    """Name the resource of a failure, so that its agent's error in a log can explain it. A constraint needs none."""
    if finding.code not in ("resource-failed", "resource-not-promoted") or not finding.place:
        return finding
    return replace(finding, about=(Subject(Part.RESOURCE, finding.place),))


def _membership(state: Pacemaker, surplus: Collection[str]) -> Iterator[Finding]:
    """Yield what the checks of corosync would report on a running cluster."""
    why = "The CIB does not show the reason. Run `corotui why --from FILE` on the logs."
    if not state.quorate:
        down = [service.name for service in state.services if service.state is ServiceState.DOWN]
        is_ignored = state.no_quorum_policy == "ignore"
        effect = f", so {format_list(down, most=4)} cannot start" if down and not is_ignored else ""
        what = f"The partition that wrote this CIB has no quorum{effect}."
        yield Finding(
            Severity.WARNING if is_ignored else Severity.ERROR, "majority-lost", what, why=why, basis=REPORTED
        )
    offline = [node.name for node in state.members if not (node.online or node.unclean or node.name in surplus)]
    if offline:
        what = f"{format_list(offline, most=4)} {conjugate('is', offline)} offline in Pacemaker."
        yield Finding(Severity.WARNING, "node-offline", what, why=why, basis=REPORTED)
