"""Workflow states for every step in several conditions, for console tests."""

import hashlib
from dataclasses import replace

from corotui.changes.config.model import Plan, PlanReport, PlanStep
from corotui.cluster.basis import SEEN
from corotui.cluster.events import Connection, ProgressState, StepAdvanced
from corotui.cluster.finding import Evidence, Finding, Remedy, Risk, Severity
from corotui.cluster.model import Cluster, Install, InstallMethod
from corotui.conf.document import parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.engine.nodes.node_plan import ConfAction, KeyAction, NodePlan, ServiceAction
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import Impact, QuorumEffect, QuorumImpact, Rollback
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.monitor.model import DeviceView, LinkView, NodeView, Ring
from corotui.setup.network.probe_report import report_probe
from corotui.setup.network.probing.observe import STEPS
from corotui.stack.facts.model import Firewall
from corotui.workflow.state import (
    InstallFailure,
    NodeStatus,
    Progress,
    ProgressCell,
    ProgressKind,
    Step,
    StepState,
    StepStatus,
    WorkflowState,
)
from tests.support.simulated_probe import into, simulate
from tests.support.states import NAMES, NODES, NOW, checked, facts, link

CONF = generate_conf(ClusterSpec("db", tuple(NodeSpec(f"node{i}", i, (f"10.77.0.{i}",)) for i in (1, 2, 3))))
PASSED = report_probe(simulate(3), parse(CONF), NAMES, {})

LOOPBACK = Finding(
    Severity.WARNING,
    "name-on-loopback",
    "node2's name resolves to 127.0.1.1.",
    "node2",
    why="corosync would bind to the loopback address.",
    remedies=(
        Remedy("put 10.77.0.2 in /etc/hosts", "node2", ("sed -i 's/^127.0.1.1 .*/10.77.0.2 node2/' /etc/hosts",)),
    ),
    basis=SEEN,
)
MISSING = tuple(
    Finding(
        Severity.ERROR,
        "host-firewall",
        f"{name}'s firewall drops UDP 5405.",
        name,
        remedies=(Remedy("open UDP 5405", name, ("nft insert rule inet filter input udp dport 5405 accept",)),),
        basis=SEEN,
    )
    for name in NAMES
)
FINE = tuple(Finding(Severity.OK, f"fine-{i}", "Check passed.", name, basis=SEEN) for name in NAMES for i in range(4))
FIREWALL = Finding(
    Severity.ERROR,
    "host-firewall",
    "node3's firewall drops UDP 5405",
    "node3",
    evidence=(
        Evidence("node3 can send but not receive", "node1, node3", "rx_ping +5 / +0 in 5 s"),
        Evidence("a rule with a growing counter", "node3", "nft input drop, 42 packets"),
    ),
    remedies=(
        Remedy(
            "open the port on node3 permanently",
            "node3",
            ("nft insert rule inet filter input udp dport 5405 accept",),
            risk=Risk.NODE,
            consequence="node3 will rejoin the cluster.",
        ),
    ),
    ruled_out=("key differs (same hash)", "address gone (10.77.0.3 is there)"),
    basis=SEEN,
)


def steps(**standings: StepState) -> tuple[StepStatus, ...]:
    """Return the status of all steps. Steps that are not given are still to do."""
    return tuple(StepStatus(step, standings.get(step.value, StepState.TODO), "") for step in Step)


def empty(directory: str = "/proc/nowhere") -> WorkflowState:
    """Return the state of a new directory."""
    return WorkflowState(Cluster("db"), directory, Step.NODES, steps(nodes=StepState.NEEDS_ATTENTION), ())


def fresh(directory: str = "/proc/nowhere") -> WorkflowState:
    """Return three nodes that have not been queried yet."""
    return replace(
        empty(directory), cluster=Cluster("db", NODES), nodes=tuple(NodeStatus(n) for n in NAMES), steps=steps()
    )


def connecting() -> WorkflowState:
    """Return the state while the nodes are being queried."""
    nodes = (
        NodeStatus("node1", Connection.CONNECTED, facts=facts("node1", corosync=""), live=True),
        NodeStatus("node2", Connection.CONNECTING),
        NodeStatus("node3", Connection.FAILED, "10.77.0.3 port 22 refuses the connection. Start sshd there."),
    )
    return replace(fresh(), nodes=nodes, busy="querying 3 nodes", busy_since=NOW - 2, steps=steps(nodes=StepState.BUSY))


def discovered(corosync: str = "", *, running: int = 0) -> WorkflowState:
    """Return the state after all nodes have responded without problems."""
    nodes = tuple(
        NodeStatus(n, Connection.CONNECTED, facts=checked(facts(n, corosync=corosync, running=running)), live=True)
        for n in NAMES
    )
    return replace(
        fresh(),
        nodes=nodes,
        links=(link(0), link(1, 2)),
        findings_by_step={Step.SOFTWARE: FINE},
        steps=steps(nodes=StepState.DONE, prerequisites=StepState.DONE, software=StepState.DONE),
    )


def lacking() -> WorkflowState:
    """Return the Prerequisites step with a finding to fix on each node."""
    found = (LOOPBACK, *MISSING)
    return replace(
        discovered(),
        step=Step.PREREQUISITES,
        findings_by_step={Step.PREREQUISITES: found},
        steps=steps(nodes=StepState.DONE, prerequisites=StepState.NEEDS_ATTENTION),
    )


def to_build(install: Install | None = None) -> WorkflowState:
    """Return the Software step with nodes that lack corosync."""
    cluster = Cluster("db", NODES, install or Install(InstallMethod.SOURCE, "3.1.10"))
    return replace(discovered(), step=Step.SOFTWARE, cluster=cluster)


def building(error: str = "") -> WorkflowState:
    """Return the Software step while kronosnet is being compiled, or after that has failed with `error`."""
    amount = StepAdvanced(step="kronosnet", node="node1", done=2, total=4, phase="make")
    state = ProgressState.FAILED if error else ProgressState.RUNNING
    cells = {
        "archives": {"": ProgressCell(ProgressState.DONE, "3 archives, verified by checksum", NOW - 72, 2.0)},
        "tools": {"node1": ProgressCell(ProgressState.DONE, "14 packages", NOW - 70, 11.0)},
        "libqb": {"node1": ProgressCell(ProgressState.DONE, "", NOW - 59, 38.0)},
        "kronosnet": {"node1": ProgressCell(state, error, NOW - 21, amount=amount)},
    }
    progress = Progress(ProgressKind.INSTALL, "", (*cells, "corosync", "install"), NAMES, cells, running=not error)
    base = to_build()
    if error:
        failure = InstallFailure(WorkError(error, node="node1", changed=""), base.cluster.install, NOW, progress)
        return replace(base, install_failure=failure)
    return replace(base, progress=progress, busy="building corosync 3.1.10 on node1", busy_since=NOW - 72)


def at(step: Step, base: WorkflowState | None = None) -> WorkflowState:
    """Return the `base` state at another step."""
    return replace(base or discovered("3.1.7"), step=step)


def network() -> WorkflowState:
    """Return the Network step with a finding, one subnet on all nodes, and one subnet on two nodes."""
    return replace(at(Step.NETWORK), findings_by_step={Step.NETWORK: (LOOPBACK,)})


def probing() -> WorkflowState:
    """Return the Network step during a probe, with node3 not ready yet."""
    state = at(Step.NETWORK)
    ready = ProgressCell(ProgressState.DONE, since=NOW - 3, seconds=0.4)
    cells = {"listen": {"node1": ready, "node2": ready, "node3": ProgressCell(ProgressState.RUNNING, since=NOW - 3)}}
    progress = Progress(ProgressKind.PROBE, "Probe", STEPS, NAMES, cells, running=True)
    return replace(state, progress=progress, busy="probing 1 link between all pairs of nodes", busy_since=NOW - 3)


def probed() -> WorkflowState:
    """Return the Network step after a probe found that node2's firewall drops incoming packets."""
    chain = "chain input {\ntype filter hook input priority 0; policy accept;\nudp dport 5405 drop\n}"
    wall = Firewall("nftables", True, f"table inet filter {{\n{chain}\n}}")
    report = report_probe(
        simulate(3, into(2)), parse(CONF), NAMES, {"node2": replace(facts("node2"), firewalls=(wall,))}
    )
    findings = {Step.NETWORK: report.findings}
    return replace(at(Step.NETWORK), probe=report, findings_by_step=findings)


def configured() -> WorkflowState:
    """Return the Configuration step with a proposed file."""
    return replace(at(Step.CONFIGURATION), chosen_links=(link(0).network,), proposed_conf=CONF, probe=PASSED)


def planned() -> WorkflowState:
    """Return the Rollout step with a plan."""
    diff = "--- on the node\n+++ new\n@@ -0,0 +1,20 @@\n"
    diff += "".join(f"+{line}\n" for line in CONF.decode().splitlines())
    nodes = tuple(
        NodePlan(
            name,
            "3.1.7",
            key_action=KeyAction.CREATE if name == "node1" else KeyAction.COPY,
            conf_action=ConfAction.WRITE,
            service_action=ServiceAction.START,
            enable=True,
            diff=diff,
        )
        for name in NAMES
    )
    return replace(
        at(Step.ROLLOUT),
        conf=CONF,
        conf_links={0: link(0)},
        probe=PASSED,
        plan=Plan(
            "db",
            CONF,
            hashlib.sha256(CONF).hexdigest(),
            nodes,
            key_source="node1",
            ring_limit=38.0,
            summary=(
                "Create an authkey on node1 and copy it to node2 and node3.",
                "Test corosync.conf and write it to all 3 nodes.",
                "Start corosync on all 3 nodes simultaneously.",
            ),
            warnings=("node2's clock is 4 s behind.",),
            report=PlanReport(
                found=("corosync.conf on node3 was edited by hand at 2026-11-24 19:50:00 UTC: token 3000 -> 9000.",),
                settings=("totem.token requires a reload.",),
                steps=(
                    PlanStep("test the new files", NAMES, "corosync -t", "none", "remove the new files"),
                    PlanStep("start", NAMES, "systemctl start corosync", "none", "stop corosync"),
                ),
            ),
            impact=Impact(QuorumImpact(QuorumEffect.NOT_RUNNING), started=NAMES, rollback=Rollback.AUTOMATIC),
        ),
    )


def rolling(*, running: bool = True, error: str = "") -> WorkflowState:
    """Return the Rollout step while node3 is testing the file."""
    done = ProgressCell(ProgressState.DONE, seconds=0.1)
    cells = {
        "stage files": dict.fromkeys(NAMES, done),
        "test files": {
            "node1": done,
            "node2": done,
            "node3": ProgressCell(ProgressState.RUNNING, "corosync -t", NOW - 2)
            if running
            else ProgressCell(ProgressState.FAILED, error),
        },
        "commit": dict.fromkeys(NAMES, ProgressCell()),
        "start": dict.fromkeys(NAMES, ProgressCell()),
        "membership": {
            "": ProgressCell(ProgressState.WAITING, "waiting for 3 members", NOW - 1) if running else ProgressCell()
        },
    }
    progress = Progress(
        ProgressKind.ROLLOUT,
        "rolling out to 3 nodes",
        tuple(cells),
        NAMES,
        cells,
        {"membership": 38.0, "test files": 10.0},
        running,
        error,
    )
    busy = "rolling out to 3 nodes" if running else ""
    return replace(planned(), progress=progress, busy=busy, busy_since=NOW - 3 if running else None)


def rolled_out() -> WorkflowState:
    """Return the Rollout step after a first rollout that has succeeded."""
    progress = rolling(running=False).progress
    assert progress is not None
    cells = {step: dict.fromkeys(NAMES, ProgressCell(ProgressState.DONE, seconds=0.1)) for step in progress.steps}
    outcome = Outcome(RolloutStatus.DONE, "The cluster is quorate with 3 nodes.")
    running = discovered("3.1.7", running=40).nodes
    state = replace(ring(), step=Step.ROLLOUT, nodes=running, plan=None)
    return replace(state, progress=replace(progress, cells=cells), outcome=outcome)


def view(name: str, *, up: bool = True, age: float = 0.4, lost: tuple[str, ...] = ()) -> NodeView:
    """Return a node's view of the cluster."""
    others = tuple(other for other in NAMES if other != name)
    if not up:
        return NodeView(name, reachable=False, taken_at=NOW - 42, error="10.77.0.3 did not answer within 5 s")
    members = tuple(n for n in NAMES if n not in lost)
    return NodeView(
        name,
        True,
        NOW - age,
        "3.1.7",
        True,
        node_id=int(name[-1]),
        ring_id="1.1a",
        quorate=True,
        members=members,
        links=tuple(LinkView(0, o, o not in lost, latency=210 + 10 * int(o[-1])) for o in others),
        votes=1,
        expected_votes=3,
        total_votes=len(members),
        quorum=2,
        retransmits=0,
    )


def ring_with_device(*, votes: int = 2) -> WorkflowState:
    """Return the Ring step with three members and a quorum device that gives `votes` to node2."""
    devices = [DeviceView("10.77.0.9", "lms", True, True, count > 0, count) for count in (2, votes, 2)]
    nodes = tuple(
        replace(view(name), device=device, total_votes=3 + (device.votes or 0), expected_votes=5, quorum=3)
        for name, device in zip(NAMES, devices, strict=True)
    )
    return replace(planned(), step=Step.RING, ring=Ring(votes > 0, True, 3, NAMES, nodes))


def ring(*, healthy: bool = True, age: float = 0.4) -> WorkflowState:
    """Return the Ring step with three members, or with node3 lost."""
    lost = () if healthy else ("node3",)
    nodes = tuple(view(n, age=age, up=n not in lost, lost=lost) for n in NAMES)
    members = tuple(n for n in NAMES if n not in lost)
    return replace(planned(), step=Step.RING, ring=Ring(healthy, True, 3, members, nodes))
