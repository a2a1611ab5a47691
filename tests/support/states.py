"""Workflow states with three nodes. tests/support/console_states.py has the states for complete screens."""

from dataclasses import replace
from ipaddress import ip_address, ip_network
from typing import Any

from corotui.changes.config.model import Plan
from corotui.cluster.basis import SEEN
from corotui.cluster.commands import ServiceManager
from corotui.cluster.events import Connection
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import Cluster, Node, Ssh
from corotui.conf.constants import CONF_PATH
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.node_plan import ConfAction, NodePlan
from corotui.setup.network.model import Endpoint, LinkProposal
from corotui.stack.facts.model import Address, Clock, Corosync, Disk, File, Interface, NodeFacts, Os
from corotui.workflow.setup.step_status import step_statuses
from corotui.workflow.state import NodeStatus, Step, StepState, WorkflowState

NOW = 1_700_000_000.0
SSH = Ssh(user="ec2-user", sudo=True)
NODES = tuple(Node(f"node{i}", f"10.77.0.{i}", SSH) for i in (1, 2, 3))
NAMES = tuple(node.name for node in NODES)
CLUSTER = Cluster("db", NODES)


def facts(
    name: str, *, corosync: str = "3.1.7", running: int = 0, conf: str | None = None, age: float = 4.0
) -> NodeFacts:
    """Return the facts of a healthy Debian node in 10.77.0.0/24, gathered `age` seconds ago."""
    address = Address(ip_address(f"10.77.0.{name[-1]}"), 24)
    file = None if conf is None else File(CONF_PATH, len(conf), 0o644, "root", "root")
    return NodeFacts(
        node=name,
        taken_at=NOW - age,
        hostname=name,
        root=True,
        os=Os("debian", "12", "Debian GNU/Linux 12 (bookworm)", "debian", "apt", "x86_64", "6.1.0"),
        service_manager=ServiceManager.SYSTEMD,
        corosync=Corosync(version=corosync, running=running, conf=conf, conf_file=file),
        interfaces=(Interface("eth0", mtu=1500, up=True, addresses=(address,)),),
        own_name=(address.ip,),
    )


def checked(node: NodeFacts) -> NodeFacts:
    """Return the facts with all that the checks of the prerequisites need."""
    disks = (Disk("/var/log", 1 << 30, 2 << 30),)
    return replace(node, clock=Clock(0.0, 1.0, True), disks=disks, commands=("ss",), package_checks=())


def link(
    number: int = 0,
    nodes: int = 3,
    *,
    interface: str = "eth0",
    usable: bool | None = None,
    recommended: bool | None = None,
) -> LinkProposal:
    """Return the link 10.(77 + NUMBER).0.0/24, with an address on each of the first `nodes` nodes.

    By default, the link is usable if all nodes have an address, and recommended if it is also the first link.
    """
    usable = nodes == len(NAMES) if usable is None else usable
    return LinkProposal(
        ip_network(f"10.{77 + number}.0.0/24"),
        tuple(
            Endpoint(name, interface, ip_address(f"10.{77 + number}.0.{i}"), 1500, True, speed=10000)
            for i, name in enumerate(NAMES[:nodes], 1)
        ),
        NAMES[nodes:],
        usable=usable,
        recommended=(usable and number == 0) if recommended is None else recommended,
        reason="dedicated, no default route on it, 10 Gbit/s"
        if usable
        else f"{', '.join(NAMES[nodes:]) or NAMES[0]} has no address in it",
        bindnetaddr=f"10.{77 + number}.0.0",
    )


def finding(code: str = "host-firewall", node: str = "node2", *, commands: tuple[str, ...] = ("true",)) -> Finding:
    remedy = Remedy(f"fix {code}", node, commands, manual="" if commands else "Do it by hand.")
    return Finding(Severity.ERROR, code, f"{code} on {node}.", node=node, remedies=(remedy,), basis=SEEN)


def plan(*, empty: bool = False, summary: tuple[str, ...] = (), failed_checks: tuple[Refusal, ...] = ()) -> Plan:
    """Return a plan that writes corosync.conf on every node, or that changes nothing if `empty` is set."""
    action = ConfAction.KEEP if empty else ConfAction.WRITE
    nodes = tuple(NodePlan(name, version="3.1.7", conf_action=action) for name in NAMES)
    return Plan("db", b"", "", nodes, summary=summary, failed_checks=failed_checks)


def workflow_state(*, live: bool = True, corosync: str = "3.1.7", known: bool = True) -> WorkflowState:
    """Return a state with three nodes, which have facts if `known` is set."""
    nodes = tuple(
        NodeStatus(
            name,
            connection=Connection.CONNECTED if live else Connection.UNKNOWN,
            facts=facts(name, corosync=corosync) if known else None,
            live=live and known,
        )
        for name in NAMES
    )
    return WorkflowState(
        CLUSTER,
        "/db",
        Step.NODES,
        (),
        nodes,
        links=(link(),) if known else (),
        findings_by_step=dict.fromkeys(Step, ()),
    )


def at(step: Step, /, **changes: Any) -> WorkflowState:
    """Return the default state at the given step, with these fields replaced."""
    return replace(workflow_state(), step=step, **changes)


def step_states(state: WorkflowState) -> dict[Step, StepState]:
    """Return the state of each step."""
    return {status.step: status.state for status in step_statuses(state)}
