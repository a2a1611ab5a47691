"""Checks for Pacemaker's daemons, its settings and its nodes."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import (
    SEPARATE_RINGS,
    SPLIT_BRAIN,
    Evidence,
    Finding,
    PacemakerChange,
    Remedy,
    Risk,
    Severity,
    by_severity,
)
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.cluster.subject import Part, Subject
from corotui.monitor.changes.unfinished import MAINTENANCE
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.pacemaker_checks.codes import PACEMAKER_UNKNOWN, RUNS_TWICE, STOPPED, UNCLEAN
from corotui.monitor.proxmox.pmxcfs import CHOOSE_DATABASE
from corotui.stack.pacemaker.commands import command_remedy
from corotui.stack.pacemaker.partitions import describe_imminent_splits, describe_splits
from corotui.stack.pacemaker.query import OUTPUT_LIMIT
from corotui.stack.pacemaker.status import Failure, Pacemaker, PacemakerNode, PacemakerStatus, QueryProblem

_MAX_SPLITS = 3
STILL_RUNNING_RISK = "If a node that counts as dead is still running, both sides write to the same data."


def general_findings(state: Pacemaker, ring: Ring) -> tuple[Finding, ...]:
    """Return the findings for the daemons, the cluster's settings and the nodes; empty while a DC is being elected."""
    if state.standing is PacemakerStatus.STARTING:
        return ()
    if state.standing is PacemakerStatus.UNKNOWN:
        return (_unknown(state),)
    if state.standing is PacemakerStatus.UNUSED:
        what = "Pacemaker is installed but has no resources."
        return (Finding(Severity.INFO, "pacemaker-unused", what, why="No action is needed.", basis=SEEN),)
    if state.standing is PacemakerStatus.STOPPED:
        nodes = [view.name for view in ring.nodes if view.has_pacemaker and view.is_responding]
        if not nodes:  # corosync has stopped too since Pacemaker was queried, and that has its own finding
            return ()
        return (_stopped(Severity.ERROR, nodes, "Resources are not being started, moved or monitored."),)
    return by_severity([*_unread_cib(state), *_cluster(state), *_nodes(state, ring)])


def split_findings(state: Pacemaker, ring: Ring) -> Iterator[Finding]:
    """Yield a finding if several partitions run a service or are about to, unless a split brain is reported."""
    sentences = [*describe_splits(state), *describe_imminent_splits(state)]
    if not sentences or any(finding.code in (SPLIT_BRAIN, SEPARATE_RINGS) for finding in ring.findings):
        return
    if omitted := sentences[_MAX_SPLITS:]:
        sentences[_MAX_SPLITS:] = [f"The split affects {format_count(len(omitted), 'more service')}."]
    yield Finding(
        Severity.ERROR,
        RUNS_TWICE,
        " ".join(sentences),
        why="The cluster is split, and each partition has its own Pacemaker.",
        remedies=(partition_stop([view for view in ring.nodes if view.is_responding and view.members]),),
        about=(Subject(Part.UNITY),),
        basis=REPORTED,
    )


def partition_stop(views: Sequence[NodeView]) -> Remedy:
    """Return the step that ends a split. Only the operator knows which side has the data that matters."""
    if any(view.pmxcfs is not None for view in views):
        return CHOOSE_DATABASE
    partitions = dict.fromkeys(view.members for view in sorted(views, key=lambda view: bool(view.quorate)))
    stops = " or ".join(f"`corotui stop {' '.join(members)}`" for members in partitions)
    manual = (
        f"Stop only the partition whose changes you can afford to lose: {stops}. "
        "Then fix the cause of the split and start the stopped nodes again."
    )
    return Remedy("stop one partition", privileged=False, manual=manual)


def _unread_cib(state: Pacemaker) -> Iterator[Finding]:
    if state.cib_problem is not None:
        reason = "is too large" if state.cib_problem is QueryProblem.TOO_LARGE else "could not be read"
        yield Finding(
            Severity.WARNING,
            PACEMAKER_UNKNOWN,
            f"Pacemaker's configuration (the CIB) {reason} on {state.asked}.",
            node=state.asked,
            why="Dependencies, fail counts and the coverage of the fence devices were not checked.",
            remedies=(Remedy("check Pacemaker", manual=f"Run `cibadmin --query` on {state.asked}."),),
            basis=SEEN,
        )


def _unknown(state: Pacemaker) -> Finding:
    if state.query_problem is QueryProblem.TOO_LARGE:
        what = f"Pacemaker's status is larger than {OUTPUT_LIMIT >> 20} MiB, so the resource states are unknown."
        remedy = Remedy("check Pacemaker", manual=f"Run `crm_mon --one-shot` on {state.asked}.")
        return Finding(Severity.WARNING, PACEMAKER_UNKNOWN, what, node=state.asked, remedies=(remedy,), basis=SEEN)
    if state.query_problem is QueryProblem.NO_RESPONSE:
        fault = "crm_mon fails" if state.query_error else "crm_mon has timed out"
        return Finding(
            Severity.WARNING,
            PACEMAKER_UNKNOWN,
            f"{fault} on {state.asked}, so the resource states are unknown.",
            node=state.asked,
            why="" if state.query_error else "Pacemaker may be starting, stopping or overloaded.",
            evidence=(Evidence(state.query_error, state.asked, "crm_mon"),) if state.query_error else (),
            remedies=(
                Remedy(
                    "check Pacemaker",
                    manual=f"Run `crm_mon --one-shot` and `systemctl status pacemaker` on {state.asked}.",
                ),
            ),
            basis=SEEN,
        )
    manual = "Run `corotui set-login --sudo` (with a host, use --sudo), or add the SSH user to the group haclient."
    return Finding(
        Severity.WARNING if state.query_problem is QueryProblem.NO_ACCESS else Severity.INFO,
        PACEMAKER_UNKNOWN,
        "The SSH user has no permission to query Pacemaker, so the resource states are unknown.",
        why="Only root and the members of the group haclient can query Pacemaker.",
        remedies=(Remedy("allow the user to query Pacemaker", manual=manual),),
        basis=SEEN,
    )


def _origin(state: Pacemaker, setting: str) -> tuple[Evidence, ...]:
    """Return evidence of when and by whom a Pacemaker setting was made; empty if unknown."""
    origin = state.origins.get(setting)
    if origin is None:
        return ()
    by = f" by {origin.by}" if origin.by else ""
    return (Evidence(f"set at {format_datetime(origin.since)}{by}", state.asked, "/var/lib/pacemaker/cib"),)


def stopped_sentence(nodes: Sequence[str]) -> str:
    """Return the sentence for nodes on which corotui has found no process of Pacemaker."""
    return f"Pacemaker is not running on {format_list(nodes, most=3)}, although corosync is running."


def _offline(severity: Severity, node: str, why: str) -> Finding:
    """The DC cannot tell a stopped Pacemaker from one that fails to join."""
    what = f"Pacemaker is offline on {node}, although corosync is running."
    return replace(_stopped(severity, [node], why), what=what, basis=REPORTED)


def _stopped(severity: Severity, nodes: Sequence[str], why: str) -> Finding:
    return Finding(
        severity,
        STOPPED,
        stopped_sentence(nodes),
        node=nodes[0] if len(nodes) == 1 else None,
        why=why,
        remedies=tuple(
            Remedy(
                f"start Pacemaker on {node}",
                node,
                consequence="resources may move",
                pacemaker_change=PacemakerChange.START,
                manual_commands=("systemctl start pacemaker",),
            )
            for node in nodes
        ),
        basis=SEEN,
    )


def _effect_of_stop(state: Pacemaker, node: PacemakerNode) -> str:
    if state.maintenance or node.maintenance:
        return "If Pacemaker was stopped in maintenance mode, the node's resources are still running, unmonitored."
    return "Resources cannot run on this node."


def _renamed(stopped: Finding, name: str) -> Finding:
    """Return the finding for a renamed node that Pacemaker still knows as `name`, and therefore rejects."""
    manual = "Restore the previous node name in corosync.conf, or restart Pacemaker on all nodes simultaneously."
    return replace(
        stopped,
        what=f"{stopped.node} is offline in Pacemaker, which knows it as {name}.",
        why=(
            f"{stopped.why} Either Pacemaker is stopped on the node, or the node was renamed in corosync.conf while "
            "Pacemaker was running."
        ),
        remedies=(*stopped.remedies, Remedy("restore the name", manual=manual)),
    )


def _cluster(state: Pacemaker) -> Iterator[Finding]:
    if state.maintenance:
        remedy = command_remedy("end maintenance mode", PacemakerChange.END_MAINTENANCE, state)
        if missing := [node.name for node in state.members if not node.online]:
            names = format_list(missing, most=3)
            manual = f"Bring {names} back online first. A node that is offline when maintenance mode ends is fenced."
            remedy = Remedy(remedy.title, manual=manual, decides=True)
        yield Finding(
            Severity.WARNING,
            MAINTENANCE,
            "The whole cluster is in maintenance mode.",
            why="Pacemaker leaves the resources as they are, so a failed resource is not restarted or moved.",
            evidence=_origin(state, "maintenance-mode"),
            remedies=(remedy,),
            basis=REPORTED,
        )
    if state.stops_all:
        yield Finding(
            Severity.WARNING,
            "resources-off",
            "All resources are disabled.",
            why="`stop-all-resources` is set.",
            remedies=(command_remedy("enable the resources", PacemakerChange.ENABLE_RESOURCES, state),),
            basis=REPORTED,
        )
    if len(state.members) > 2 and state.no_quorum_policy == "ignore":
        yield Finding(
            Severity.INFO,
            "quorum-policy",
            "Pacemaker ignores loss of quorum (`no-quorum-policy` is ignore).",
            why="If the cluster splits, every partition can start every resource.",
            basis=REPORTED,
        )


def remembered_node(name: str, asked: str | None) -> Finding:
    """Return the finding for a node that the Pacemaker on the node `asked` lists, but corosync.conf does not."""
    return Finding(
        Severity.INFO,
        "pacemaker-remembers",
        f"Pacemaker still lists {name}, which is not a node of this cluster.",
        node=asked,
        why="corosync.conf does not have the node. After a full restart, Pacemaker may wait for its fencing.",
        remedies=(Remedy(f"remove {name} from Pacemaker", asked, (command("crm_node", "-R", name, "--force"),)),),
        basis=REPORTED,
    )


def _nodes(state: Pacemaker, ring: Ring) -> Iterator[Finding]:
    by_id = {view.node_id: view for view in ring.nodes}
    by_name = {view.name: view for view in ring.nodes}
    notable = [
        node for node in state.nodes if node.state != "online" and not (node.is_remote and node.state == "offline")
    ]
    for node in notable[:MAX_LISTED]:
        view = by_id.get(node.node_id) or by_name.get(node.name)
        is_member = view is not None and _is_running_member(ring, view)
        if view is not None and is_member and node.unclean and not node.online and not state.fences:
            why = "It did not stop cleanly there. Fencing is disabled, so only its start ends the state UNCLEAN."
            yield _offline(Severity.ERROR, view.name, why)
        elif node.unclean:
            yield _unclean(state, node, is_member=is_member, answers_ssh=view is not None and view.reachable)
        elif view is None and node.state == "offline":
            yield remembered_node(node.name, state.asked)
        elif view is not None and is_member and node.state == "offline":
            stopped = _offline(Severity.WARNING, view.name, _effect_of_stop(state, node))
            yield stopped if node.name == view.name else _renamed(stopped, node.name)
        elif node.standby:
            yield Finding(
                Severity.WARNING,
                "node-standby",
                f"{node.name} is in standby.",
                node=node.name,
                why="Resources cannot run on this node, so fewer nodes are available for failover.",
                evidence=_origin(state, f"standby {node.name}"),
                remedies=(
                    command_remedy(f"take {node.name} out of standby", PacemakerChange.END_STANDBY, state, node.name),
                ),
                basis=REPORTED,
            )
        elif node.maintenance:
            yield Finding(
                Severity.WARNING,
                "node-maintenance",
                f"{node.name} is in maintenance mode.",
                node=node.name,
                why="Failed resources on this node are not restarted or moved.",
                evidence=_origin(state, f"maintenance {node.name}"),
                remedies=(
                    command_remedy(
                        f"end maintenance mode on {node.name}", PacemakerChange.END_NODE_MAINTENANCE, state, node.name
                    ),
                ),
                basis=REPORTED,
            )


def _is_running_member(ring: Ring, view: NodeView) -> bool:
    return view.name in ring.members and (view.is_responding or view.name in ring.unchecked)


def fencing_awaits_quorum(state: Pacemaker, name: str) -> bool:
    """Without quorum, Pacemaker fences only the members of its own partition (lib/pengine/utils.c, pe_can_fence)."""
    is_member = any(node.name == name and node.online for node in state.members)
    return not state.may_run_resources and not is_member


def is_fenced_while_online(state: Pacemaker, node: PacemakerNode) -> bool:
    """True for an unclean node that still responds. A remote node can stay "online" after its connection has failed."""
    hosts = [item for item in state.resources if node.is_remote and item.name in (node.name, node.host_resource)]
    return node.unclean and node.online and all(item.is_serving for item in hosts)


def _confirmation(state: Pacemaker, node: PacemakerNode) -> Remedy:
    """Return the manual confirmation of a fencing. For a live cluster node, the doctor replaces it with a fix."""
    line = command("stonith_admin", "--confirm", node.name)
    manual = (
        f"Make sure that {node.name} is powered off, then run `{line}` on {state.asked}. {STILL_RUNNING_RISK} "
        "A standby that is then promoted may lack acknowledged writes."
    )
    change = None if node.is_remote else PacemakerChange.CONFIRM_DEAD
    return Remedy(f"confirm that {node.name} is powered off", risk=Risk.RING, manual=manual, pacemaker_change=change)


def _unclean(state: Pacemaker, node: PacemakerNode, *, is_member: bool, answers_ssh: bool) -> Finding:
    held = [resource.name for resource in state.service_resources if node.name in resource.nodes]
    attempts = [failure for failure in state.open_fence_failures if failure.resource == node.name]
    is_disabled = state.is_known_unfenced
    remedies: tuple[Remedy, ...] = (_confirmation(state, node),)
    if node.host_resource:
        why = f"Pacemaker fences this guest node by restarting {node.host_resource}."
        remedies = ()
    elif is_disabled:
        why = "Fencing is disabled, so Pacemaker will not fence the node."
    elif attempts:
        reason = f": {attempts[0].reason}" if attempts[0].reason else ""
        why = f"Fencing failed {format_count(len(attempts), 'time')}{reason}."
    elif state.defers_fencing(node.name):
        why = "Pacemaker does not fence the node until maintenance mode ends."
        if state.may_use_watchdog and not state.fence_devices:  # it needs no confirmation then either
            remedies = ()
    elif fencing_awaits_quorum(state, node.name):
        why = "Pacemaker does not fence the node while the cluster has no quorum."
    elif state.fence_devices:
        why = "Fencing has not completed yet."
    elif state.may_use_watchdog:
        uses = "uses" if state.watchdog_fencing else "appears to use"
        why = (
            f"The cluster {uses} diskless SBD, so the node's watchdog resets it. Pacemaker continues automatically "
            "after its watchdog timeout."
        )
        remedies = ()
    else:
        why = "No fence device is configured."
    if answers_ssh and remedies:
        why += f" {node.name} answers over SSH, so do not confirm that it is powered off."
        remedies = ()
    if held:
        why = f"Recovery of {format_list(held, most=3)} is waiting for fencing. {why}"
    connection_failures = failures_of(state, node.name) if node.is_remote else []
    what = f"{node.name} is offline and has not been fenced, which holds up the start of resources."
    if is_member or is_fenced_while_online(state, node):
        decision = "counts it as unclean" if is_disabled else "has decided to fence it"
        what = f"{node.name} is still running, but Pacemaker {decision}."
        remedies = ()  # a confirmation would start the node's resources a second time
    elif held or node.is_remote:
        what = f"{node.name} was lost without a clean shutdown. Its resources cannot move until it is fenced."
    return Finding(
        Severity.ERROR,
        UNCLEAN,
        what,
        node=node.name,
        why=why,
        evidence=failure_evidence([*attempts[:1], *connection_failures]),
        remedies=remedies,
        basis=REPORTED,
    )


def failure_evidence(failures: Sequence[Failure]) -> tuple[Evidence, ...]:
    """Return the first failures as evidence."""
    return tuple(
        Evidence(f"{failure.task} failed: {failure.reason or 'no reason given'}", failure.node, "crm_mon")
        for failure in failures[:3]
    )


def failures_of(state: Pacemaker, name: str) -> list[Failure]:
    """Return the failed actions of a resource."""
    return [failure for failure in state.failures if failure.resource == name]
