"""Workflow states of running clusters with services, for the overview."""

from dataclasses import replace

from corotui.cluster.finding import Severity
from corotui.cluster.model import Cluster, Node
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.guidance import Diagnosis, Guidance
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.model import LinkView, NodeView, Ring, RingEvent, RunningOperation
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.proxmox.ha import HaGuest, HaStatus
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.stack.pacemaker.awaited import FENCING
from corotui.stack.pacemaker.cib import Cib, FenceDevice, FencingLevel
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.resource_config import AgentAction, Dependency, DependencyKind, Location, LocationRule
from corotui.stack.pacemaker.scheduler_output import PlannedAction, SchedulerOutput
from corotui.stack.pacemaker.status import Ban, Failure, Pacemaker, PacemakerNode, PacemakerStatus
from corotui.stack.pacemaker.values import INFINITY
from corotui.workflow.state import NodeStatus, WorkflowState
from tests.support import console_states
from tests.support.stability import generated_past, with_past
from tests.support.states import NAMES, NOW

DB = Resource(
    "pgsql", "ocf:heartbeat:pgsqlms", NAMES, ("node2",), is_clone=True, parents=("pgsql-clone",), needs_promotion=True
)
VIP = Resource("pg-vip", "ocf:heartbeat:IPaddr2", ("node2",), service="pgsql")
POWER = Resource("ipmi", "stonith:fence_ipmilan", ("node1",))
NODES = tuple(PacemakerNode(name, number, online=True) for number, name in enumerate(NAMES, 1))
NGINX_FAILURE = AgentAction("nginx", "node1", "start", int(NOW) - 42, 2.1, exit_code=1, reason="Port 80 is in use")


def scores(*values: int) -> Cib:
    """Return the CIB of the database with these promotion scores."""
    return Cib(
        version=(0, 1, 1),
        devices=(FenceDevice("ipmi", "fence_ipmilan"),),
        node_names=dict(enumerate(NAMES, 1)),
        attributes={name: {"master-pgsql": str(value)} for name, value in zip(NAMES, values, strict=True)},
        dependencies=(Dependency(DependencyKind.COLOCATION, "vip-with-primary", "pg-vip", "pgsql-clone", True),),
    )


def with_services(
    *resources: Resource, cib: Cib | None = None, base: WorkflowState | None = None, **status: object
) -> WorkflowState:
    """Return a running cluster with these resources. `status` replaces fields of Pacemaker's state."""
    base = base or console_states.ring()
    cib = cib or scores(1000, 1001, 990)
    state = Pacemaker(PacemakerStatus.KNOWN, "node1", NOW, quorate=True, fences=True, nodes=NODES, dc="node1")
    state = with_redundancy(replace(state, resources=resources, **status), cib)
    return replace(base, ring=with_pacemaker(base.ring, state, cib))


def database(*, age: float = 0.0) -> WorkflowState:
    """Return a healthy database whose primary is on node2. `age` is that of Pacemaker's state."""
    promoted = RingEvent(NOW - 600, EventKind.RESOURCE_PROMOTED, node="node2", fields=EventFields(resource="pgsql"))
    return replace(with_services(DB, VIP, POWER, taken_at=NOW - age), ring_events=(promoted,))


def failover() -> WorkflowState:
    """Return the database while node1 is being promoted, after the loss of node3."""
    db = replace(DB, nodes=NAMES[:2], promoted=(), stopped_instances=1, transitions={"node1": PendingAction.PROMOTING})
    nodes = (*NODES[:2], replace(NODES[2], online=False))
    state = with_services(db, replace(VIP, nodes=()), POWER, base=console_states.ring(healthy=False), nodes=nodes)
    fields = EventFields(nodes=("node3",), member_count=2, quorate=True)
    return replace(state, ring_events=(RingEvent(NOW - 9, EventKind.NODE_LOST, Severity.WARNING, "node3", fields),))


def fencing() -> WorkflowState:
    """Return the database while node3, which had the primary, is being fenced."""
    db = replace(DB, nodes=NAMES[:2], promoted=(), stopped_instances=1)
    nodes = (*NODES[:2], replace(NODES[2], online=False, unclean=True))
    base = console_states.ring(healthy=False)
    state = with_services(db, replace(VIP, nodes=()), POWER, base=base, nodes=nodes, pending_fencing=("node3",))
    scheduler = SchedulerOutput(actions=(PlannedAction("promote", "pgsql", node="node1"),))
    operations = (RunningOperation(FENCING, "node3", "", 60.0, NOW - 4),)
    return replace(state, ring=replace(state.ring, scheduler=scheduler, operations=operations))


def unstable() -> WorkflowState:
    """Return the database after an hour with pauses and link failures."""
    state = database()
    return replace(state, ring=with_past(state.ring, NOW, past=generated_past(NAMES, NOW, 3000, faults=6)))


def failed_group() -> WorkflowState:
    """Return the database and a group that has failed on node1, is banned from node2, and lacks pingd on node3."""
    rule = LocationRule("pingd lt 1", -INFINITY)
    group = {"parents": ("web",), "service": "web"}
    base = scores(1000, 1001, -1000)
    cib = replace(
        base,
        attributes={**base.attributes, "node3": {**base.attributes["node3"], "pingd": "0"}},
        locations=(
            Location("cli-ban-web-on-node2", "web", "node2", -INFINITY),
            Location("web-needs-network", "web", rule=rule.condition, attributes=("pingd",), rules=(rule,)),
        ),
        levels=(FencingLevel(1, ("ipmi",), "node1"),),
        fail_counts={"nginx": {"node1": 3}},
        failures=(NGINX_FAILURE,),
    )
    return with_services(
        DB,
        VIP,
        Resource("web-ip", "ocf:heartbeat:IPaddr2", **group),
        Resource("nginx", "systemd:nginx", **group),
        POWER,
        cib=cib,
        failures=(Failure("nginx", "node1", "start", NGINX_FAILURE.reason),),
        bans={"web": ("node2", "node3")},
        ban_constraints=(
            Ban("cli-ban-web-on-node2", "web", "node2", -INFINITY),
            Ban("web-needs-network", "web", "node3", -INFINITY),
        ),
    )


def large(node_count: int = 32, groups: int = 20) -> WorkflowState:
    """Return the database on all nodes with its primary on the last, and groups of five, of which the last is down."""
    names = tuple(f"node{number}" for number in range(1, node_count + 1))
    views = []
    for number, name in enumerate(names, 1):
        links = tuple(LinkView(0, peer, True, latency=200) for peer in names if peer != name)
        views.append(NodeView(name, True, NOW, running=True, node_id=number, quorate=True, members=names, links=links))
    base = replace(
        console_states.ring(),
        cluster=Cluster("db", tuple(Node(name, f"10.77.0.{number}") for number, name in enumerate(names, 1))),
        nodes=tuple(map(NodeStatus, names)),
        ring=Ring(True, True, node_count, names, tuple(views)),
    )
    resources = [replace(DB, nodes=names, promoted=names[-1:])]
    for number in range(groups):
        group = f"app{number}"
        nodes = () if number == groups - 1 else (names[number % node_count],)
        resources += [Resource(f"{group}-{part}", "", nodes, parents=(group,), service=group) for part in range(5)]
    cib = Cib(version=(0, 1, 1), attributes={name: {"master-pgsql": "1000"} for name in names})
    nodes = tuple(PacemakerNode(name, number, online=True) for number, name in enumerate(names, 1))
    return with_services(*resources, cib=cib, base=base, nodes=nodes)


def proxmox() -> WorkflowState:
    """Return a Proxmox VE cluster with three HA guests."""
    base = console_states.ring()
    views = tuple(replace(view, pmxcfs=Pmxcfs(PmxcfsState.OK)) for view in base.ring.nodes)
    guests = (
        HaGuest("ct:200", "node3", "error"),
        HaGuest("vm:101", "node1", "started"),
        HaGuest("vm:102", "node2", "migrate"),
    )
    return replace(base, ring=replace(base.ring, nodes=views, ha=HaStatus(NOW, guests, "node1")))


def diagnosed(state, finding=console_states.FIREWALL, **fields):
    """Return the state with a complete diagnosis that has one problem. `fields` replace those of the diagnosis."""
    problem = replace(finding, role=Role.PROBLEM)
    diagnosis = Diagnosis(NOW, symptoms_of(state.ring), (problem,), is_complete=True, guidance=Guidance("", problem))
    return replace(state, diagnosis=replace(diagnosis, **fields))
