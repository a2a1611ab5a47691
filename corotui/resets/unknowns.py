"""Finds what a prediction of resets could not read. Unknown is not safe, so each result refuses the change. Pure."""

from collections.abc import Iterator, Sequence

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.resets.consequences import IMPACT_UNKNOWN, StackRisk
from corotui.resets.dlm import unaccounted_lockspaces
from corotui.resets.model import Stack, StackQuery
from corotui.resets.resets import predict_resets
from corotui.resets.transition import Transition
from corotui.stack.pacemaker.cib import Cib

_NEEDS_MEMBERSHIP = (StackQuery.STATUS, StackQuery.NODE_NAME)


def unknown_impact(reason: str, advice: str) -> StackRisk:
    """Return the risk for a change whose impact is unknown. `reason` is a clause that follows "because"."""
    message = f"The effects on resources and fencing are unknown, because {reason}."
    return StackRisk(IMPACT_UNKNOWN, Severity.ERROR, message, advice)


def stack_unknowns(stack: Stack, transition: Transition) -> Iterator[StackRisk]:
    """Yield a risk for each kind of query that failed on some nodes, and for each answer that decides nothing."""
    failed: dict[StackQuery, list[str]] = {}
    for name, node in stack.nodes.items():
        for query in node.unreadable:
            if query is StackQuery.CIB and _is_new(name, transition) and not node.runs_pacemaker:
                continue  # the stored CIB of a new node is moved aside before Pacemaker starts
            # Without corosync, a remaining pacemakerd manages nothing and cannot answer.
            if name in transition.members or query not in _NEEDS_MEMBERSHIP:
                failed.setdefault(query, []).append(name)
    for query, names in failed.items():
        yield _failed_query(query, names)

    cib = stack.cib
    if cib is None:
        return
    yield from _unknown_lockspaces(stack, cib, transition)
    if cib.undecided_options:
        yield unknown_impact(
            f"{format_list(cib.undecided_options)} depends on a rule that corotui cannot evaluate",
            "Check the rule with `crm_rule --check`, and the current value with `crm_mon --one-shot`.",
        )
    is_running = any(stack.of(name).runs_pacemaker for name in transition.members)
    has_no_dc = is_running and stack.status is None and StackQuery.STATUS not in failed
    if has_no_dc and cib.agents and transition.stops:
        yield unknown_impact(
            "Pacemaker has not elected a designated controller (DC), so it does not know where resources run",
            "Wait until `crm_mon --one-shot` shows a DC, which usually takes 20 s.",
        )


def _unknown_lockspaces(stack: Stack, cib: Cib, transition: Transition) -> Iterator[StackRisk]:
    """Pacemaker cannot stop DLM while a lockspace remains, and fences a node on which a stop fails."""
    unaccounted = {}
    for name in transition.stopping:
        node = stack.of(name)
        if lockspaces := unaccounted_lockspaces(node.lockspaces, node.resources, cib):
            unaccounted[name] = lockspaces
    if not unaccounted:
        return
    announced = {reset.node for reset in predict_resets(stack, transition)}
    names = [name for name in unaccounted if name not in announced]
    if not names:
        return
    lockspaces = sorted({lockspace for name in names for lockspace in unaccounted[name]})
    yield unknown_impact(
        f"Pacemaker's resources do not account for every DLM lockspace ({format_list(lockspaces, most=MAX_NAMES)}) "
        f"on {format_list(names, most=MAX_NAMES)}, and a node that keeps one is fenced",
        f"Compare `dlm_tool ls` and `findmnt -t gfs2,ocfs2` on {names[0]} with the resources. Unmount or stop what "
        "Pacemaker does not manage.",
    )


def _is_new(name: str, transition: Transition) -> bool:
    """True if the change adds the node to a running cluster."""
    before = transition.before
    if before is None or name in transition.members or not transition.members:
        return False
    return name in transition.after.node_ids and name not in before.node_ids


def _failed_query(query: StackQuery, names: Sequence[str]) -> StackRisk:
    nodes = format_list(names, most=MAX_NAMES)
    if query is StackQuery.SCRIPT:
        reason = f"the query of {nodes} timed out or printed too much"
        return unknown_impact(reason, f"Run `corotui doctor` to find the command that hangs on {names[0]}.")
    return unknown_impact(f"`{query}` failed on {nodes}", f"Run `{query}` on {names[0]} to see the reason.")
