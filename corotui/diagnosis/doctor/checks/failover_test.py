"""Findings about the faults that `corotui failover-test` causes, whichever machine runs the test."""

from collections.abc import Iterator, Sequence

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_clock, format_list
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.injected_fault import InjectedFault, InjectedFaultKind
from corotui.monitor.changes.failover_marks import TABLE, UNIT

FAILOVER_TEST = "failover-test"
_EFFECTS = {
    InjectedFaultKind.CLUSTER_TRAFFIC: "is dropping corosync's traffic on {nodes}",
    InjectedFaultKind.DEVICE_TRAFFIC: "is dropping the traffic to the quorum device on {nodes}",
    InjectedFaultKind.STANDBY: "has put {nodes} in standby",
    InjectedFaultKind.KILLED: "has killed corosync on {nodes}",
}
_BROKEN = {
    InjectedFaultKind.CLUSTER_TRAFFIC: (Part.PATH, Part.LINK_STABILITY, Part.QNETD),
    InjectedFaultKind.DEVICE_TRAFFIC: (Part.QNETD,),
    InjectedFaultKind.STANDBY: (Part.STANDBY,),
    InjectedFaultKind.KILLED: (Part.COROSYNC,),
}
_WAIT = Remedy(
    "wait for the test",
    manual="If `corotui status` shows an interrupted change, run `corotui recover`.",
)


def active_fault(context: DiagnosisContext, kind: InjectedFaultKind) -> Iterator[Finding]:
    """`failover-test`: a fault of this kind is in effect."""
    faults = [(node, node.injected) for node in context.nodes if node.injected and node.injected.kind is kind]
    if not faults:
        return
    names = [node.name for node, _ in faults]
    effect = _EFFECTS[kind].format(nodes=format_list(names, most=MAX_LISTED))
    broken = subjects_on(names, *_BROKEN[kind])
    if kind is InjectedFaultKind.CLUSTER_TRAFFIC:
        broken += (Subject(Part.AGREEMENT),)
    yield Finding(
        Severity.WARNING if kind is InjectedFaultKind.STANDBY else Severity.ERROR,
        FAILOVER_TEST,
        f"A failover test {effect}. {_describe_end(kind, faults)}",
        node=names[0] if len(names) == 1 else None,
        why="`corotui failover-test` causes this fault on purpose. No setting needs to be changed.",
        evidence=tuple(_evidence(node.name, fault) for node, fault in faults),
        remedies=(_WAIT,),
        breaks=broken,
        basis=SEEN,
    )


def _describe_end(kind: InjectedFaultKind, faults: Sequence[tuple[NodeEvidence, InjectedFault]]) -> str:
    ends = [node.facts.taken_at + fault.seconds_left for node, fault in faults if fault.seconds_left is not None]
    if len(ends) < len(faults) or not all(node.facts.taken_at for node, _ in faults):
        return "The fault ends automatically."
    if kind is InjectedFaultKind.STANDBY:
        return f"The standby ends automatically at {format_clock(max(ends))}, or once Pacemaker is idle after that."
    return f"The fault ends automatically by {format_clock(max(ends))}."


def _evidence(node: str, fault: InjectedFault) -> Evidence:
    if fault.has_table:
        return Evidence(f"table inet {TABLE}", node, "nft list ruleset")
    return Evidence(f"{UNIT}.timer", node, "systemctl list-timers")


def expired_table(_: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`failover-test`: the fault has ended, but its timer has not removed the table."""
    fault = node.injected
    if fault is not None and fault.kind is InjectedFaultKind.EXPIRED:
        delete = Remedy(f"delete the table on {node.name}", node.name, (f"nft delete table inet {TABLE}",))
        yield Finding(
            Severity.INFO,
            FAILOVER_TEST,
            f"A failover test has left an nftables table on {node.name}, which no longer drops any traffic.",
            evidence=(_evidence(node.name, fault),),
            remedies=(delete,),
            basis=SEEN,
        )
