"""The check for a node on which Pacemaker cannot finish its shutdown."""

from collections.abc import Iterator, Sequence
from typing import Final

from corotui.cluster.basis import REPORTED
from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import conjugate, format_list
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.services import ServiceState

SHUTDOWN_BLOCKED: Final = "shutdown-blocked"
"""Finding code for a shutdown of Pacemaker that waits for a resource that cannot be stopped."""


def blocked_shutdowns(view: PacemakerView) -> Iterator[Finding]:
    """`shutdown-blocked`: the scheduler reports "Cannot shut down NODE because of RESOURCE"."""
    down = [service.name for service in view.state.services if service.state is ServiceState.DOWN]
    why = "The shutdown does not continue until the cause is fixed."
    if down:
        why += f" {format_list(down, most=4)} {conjugate('is', down)} down."
    for node, reported in view.scheduler.blocked_shutdowns.items():
        names = list(dict.fromkeys(reported))
        yield Finding(
            Severity.ERROR,
            SHUTDOWN_BLOCKED,
            f"Pacemaker cannot shut down on {node} because the stop of {format_list(names, most=4)} is blocked.",
            node=node,
            why=why,
            evidence=tuple(Evidence(f"the shutdown waits for {name}", node, "crm_verify") for name in names[:4]),
            remedies=(Remedy(f"unblock the stop of {names[0]}", manual=_advice(view, node, names)),),
            basis=REPORTED,
        )


def _advice(view: PacemakerView, node: str, names: Sequence[str]) -> str:
    for name in names:
        if any(node in resource.blocked_on for resource in view.members(name)):
            cleanup = command("crm_resource", "--cleanup", "--resource", name, "--node", node)
            return f"Make sure that {name} is stopped on {node}. Then run `{cleanup}` on {view.state.asked}."
    return (
        f"The stop is ordered after an action that cannot run, such as a promotion on another node. Fix the other "
        f"findings first. Otherwise, find the order constraint with `cibadmin --query --scope constraints`, and remove "
        f"it until {node} has shut down."
    )
