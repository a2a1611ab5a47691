"""Renders the way from a new cluster to its first service, on the overview."""

from __future__ import annotations

from corotui.cluster.finding import Severity
from corotui.console.render.layout import RenderContext, Row, StyledLine, mark, sections
from corotui.monitor.pacemaker_checks.codes import UNFENCEABLE
from corotui.stack.pacemaker.commands import disable_fencing
from corotui.workflow.fencing_stage import FencingStage, fencing_stage, monitored_cib
from corotui.workflow.first_service import creation_lines, example_address, has_no_service, unmoved_address
from corotui.workflow.state import WorkflowState


def next_command(state: WorkflowState) -> list[str]:
    """Return the lines of the command that the overview asks the operator to run, or none."""
    cib = monitored_cib(state)
    if cib is None or not _is_calm(state):
        return []
    if fencing_stage(state) is FencingStage.NO_DEVICES and cib.is_fencing_enabled:
        return [disable_fencing(cib)]
    if not has_no_service(state) or _is_in_cloud(state):
        return []
    address = example_address(state)
    facts = state.facts.get(_node(state))
    return [] if address is None or facts is None else creation_lines(address, facts.commands)


def _is_calm(state: WorkflowState) -> bool:
    """True if no change is running, and nothing needs attention except the missing fence device."""
    findings = state.ring.findings if state.ring else ()
    urgent = [finding for finding in findings if finding.severity in (Severity.ERROR, Severity.WARNING)]
    return not state.has_planned_symptoms and all(finding.code == UNFENCEABLE for finding in urgent)


def _node(state: WorkflowState) -> str:
    """Return the node on which to run the command. pcs and crmsh are often installed on only one."""
    members = [name for name in state.node_names if state.ring is not None and name in state.ring.members]
    equipped = [name for name in members if name in state.facts and {"pcs", "crm"} & {*state.facts[name].commands}]
    return next(iter((*equipped, *members)), "")


def _is_in_cloud(state: WorkflowState) -> bool:
    return any(facts.cloud is not None for facts in state.facts.values())


def render_first_service(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the next step of a cluster whose first address has not moved yet, and the warning of a trial."""
    cib = monitored_cib(state)
    if cib is None:
        return []
    has_no_devices = fencing_stage(state) is FencingStage.NO_DEVICES
    command = [Row(StyledLine("    ", (line, "strong"))) for line in next_command(state)]
    step = StyledLine(("Next step: ", "accent"))
    if has_no_devices and cib.is_fencing_enabled:
        if not command:
            return []  # the doctor's next step comes first
        rows = context.text("press 7, and add a fence device.", first=step)
        trial = f"Only for a trial: run this as root on {_node(state)} instead. y copies it."
        return [*rows, *context.text(trial), *command]
    warning = []
    if has_no_devices and state.cluster.install.pacemaker:
        text = "Fencing is off, so a service can run on two nodes. Press 7 before real use."
        warning = context.text(text, style="needs", first=mark("needs"))
    if not _is_calm(state):
        return warning
    if name := unmoved_address(state, context.now):
        return sections(warning, context.text(f"press m to move {name}. That proves the set-up.", first=step))
    if not has_no_service(state):
        return warning
    if not command:
        return sections(warning, context.text("add a service. See `corotui man first-cluster`.", first=step))
    text = (
        f"add a floating address. Run this as root on {_node(state)} (y copies it). "
        f"Replace {example_address(state)} unless it is free in your network."
    )
    return sections(warning, [*context.text(text, first=step, indent=0), *command])
