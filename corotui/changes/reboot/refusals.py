"""The reasons not to reboot a cluster, and the warnings of a plan. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from corotui.changes.reboot.model import RebootRequest
from corotui.cluster.commands import ServiceManager, command
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.redaction import password_spans
from corotui.engine.approve.overrides import NO_SUCCESSOR
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.predict.impact import Impact
from corotui.monitor.health import DEGRADED, HealthKind, HealthProblem, describe_problems
from corotui.monitor.model import Ring
from corotui.resets.consequences import ResetReason
from corotui.resets.reset_text import describe_resets, group_resets
from corotui.stack.facts.model import NodeFacts

COMMAND_PASSWORD = "command-password"  # noqa: S105 - a finding code
_DOCTOR = "Run `corotui doctor` to find the reason."
_FINAL = (HealthKind.MEMBERSHIP, HealthKind.VOTES, HealthKind.PMXCFS, HealthKind.UNKNOWN)
"""The problems under which corotui could not tell whether a node has returned."""
_RESET_ADVICE = {
    ResetReason.SBD_TWO_NODE: "Replace two_node with a quorum device first, or stop both nodes with `corotui stop`.",
    ResetReason.DLM_LOCKSPACE: (
        "Let Pacemaker manage DLM and the shared file systems. Otherwise unmount them on one node, and reboot only "
        "that node."
    ),
}


def refuse_request(request: RebootRequest) -> Iterator[Refusal]:
    """Refuse a command with a password, because the journal keeps the commands for `recover`."""
    for flag, line in (("--run", request.command), ("--check", request.check)):
        if password_spans(line):
            yield Refusal(
                COMMAND_PASSWORD,
                f"The command of {flag} seems to contain a password, which would be stored in the cluster directory.",
                next_step="Use a script or a password file on the nodes. If the command has no password, use "
                f"--allow-finding {COMMAND_PASSWORD}.",
                override=Override.FINDING,
            )


def refuse_problems(problems: Sequence[HealthProblem]) -> Iterator[Refusal]:
    """Refuse a degraded cluster. A node in standby is an operator's decision, and not a fault."""
    if maintenance := [problem for problem in problems if problem.kind is HealthKind.MAINTENANCE]:
        line = command("corotui", "maintenance", "off", *(problem.node for problem in maintenance if problem.node))
        what = f"Pacemaker cannot move services, because {describe_problems(maintenance)}."
        yield Refusal("pacemaker-maintenance", what, next_step=f"Run `{line}` first.")
        return
    final = [problem for problem in problems if problem.kind in _FINAL]
    faults = final or [problem for problem in problems if problem.kind is not HealthKind.NODE_STANDBY]
    if not faults:
        return
    what = f"The cluster is already degraded: {describe_problems(faults)}."
    if final:
        yield Refusal(DEGRADED, what, next_step=_DOCTOR)
    else:
        next_step = f"{_DOCTOR} To reboot anyway, use --allow-finding {DEGRADED}."
        yield Refusal(DEGRADED, what, next_step=next_step, override=Override.FINDING)


def refuse_init_systems(names: Sequence[str], facts: Mapping[str, NodeFacts]) -> Iterator[Refusal]:
    """Refuse nodes without systemd."""
    for name in names:
        if facts[name].service_manager is not ServiceManager.SYSTEMD:
            next_step = "Use `corotui stop NODE`, reboot the node by hand, and use `corotui start`."
            yield Refusal("no-systemd", "`corotui reboot` needs systemd.", name, next_step)


def refuse_impact(impact: Impact) -> Iterator[Refusal]:
    """Refuse a loss of quorum and any reset. No flag allows them, because the reboot would not be a rolling one."""
    for group in group_resets(impact.resets):
        next_step = _RESET_ADVICE.get(group[0].reason, "Run `corotui review` for details.")
        yield Refusal("reset", describe_resets(group), next_step=next_step)
    if impact.quorum.is_lost:
        yield Refusal(
            "quorum",
            "The cluster would lose quorum while a node reboots.",
            next_step="Add a node or a quorum device. Otherwise plan an outage, and use `corotui stop` and `corotui "
            "start`.",
        )


def refuse_missing_successors(cycles: Sequence[NodeCycle]) -> Iterator[Refusal]:
    """Refuse a node whose services no other node takes over."""
    for cycle in cycles:
        if names := [move.service for move in cycle.leaving if not move.targets]:
            yield Refusal(
                NO_SUCCESSOR,
                f"No other node can take over {format_list(names, most=MAX_NAMES)} during the reboot.",
                cycle.node,
                f"Run `corotui review` to see why. To accept the outage, use --allow-finding {NO_SUCCESSOR}.",
                Override.FINDING,
            )


def boot_warnings(names: Sequence[str], ring: Ring, disabled: Collection[str]) -> Iterator[str]:
    """Yield the warnings about corosync. `disabled` are the nodes on which the stack does not start at boot."""
    if manual := [name for name in names if name in disabled]:
        yield (
            f"The stack is not fully enabled at boot on {format_list(manual, most=MAX_NAMES)}. corotui will start it, "
            "and will not change that setting."
        )
    if any("WaitForAll" in view.flags for view in ring.nodes) and len(ring.members) == 2:
        yield (
            "While one node is down, do not restart the other one. Because of wait_for_all, quorum would return only "
            "with both nodes."
        )
