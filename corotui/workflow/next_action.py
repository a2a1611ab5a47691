"""Derives from the state what Enter does at each step, and carries that out."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import TYPE_CHECKING

from corotui.cluster.finding import COROSYNC_MISSING, Finding, Severity
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_count
from corotui.workflow.state import Step, WorkflowState

if TYPE_CHECKING:
    from corotui.rollout.model import Consent
    from corotui.workflow.workflow import Workflow


class ActionKind(StrEnum):
    """What an action does. `run_action` carries it out."""

    NONE = "none"
    DISCOVER = "discover"  # connect to all nodes, gather their facts, then go to the next step
    FIX = "fix"  # run the remedies of `fixable_errors`
    INSTALL = "install"
    USE_LINKS = "use-links"
    SAVE_CONF = "save-conf"
    APPLY = "apply"
    RECOVER = "recover"
    NEXT = "next"


@dataclass(frozen=True, slots=True)
class Action:
    """The main action of a step."""

    label: str
    """What happens, and on how many nodes."""
    kind: ActionKind
    """What it does."""
    enabled: bool = True
    """Whether it can be done now."""
    reason: str = ""
    """Why the action is disabled, "" where it is enabled."""
    confirmation: str = ""
    """What the operator confirms before the action runs, "" where it needs no confirmation."""
    commands: tuple[tuple[str, str], ...] = ()
    """(node, command line) of the commands that will run, as far as they are known before."""
    consents: frozenset[Consent] = frozenset()
    """What the operator allows by confirming."""


_INSTALLED_CODES = frozenset(
    {
        COROSYNC_MISSING,
        "corosync-broken",
        "corosync-too-old",
        "corosync-service-missing",
        "corosync-series-differ",
        "corosync-versions-differ",
    }
)
"""Codes of the findings about corosync's own files: what fixes them installs or replaces packages."""


def prerequisite_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Returns the errors that keep nodes out of a ring, except those about corosync's own files.

    Warnings are left to the operator, who can fix them one by one.
    """
    findings = state.findings_of(Step.SOFTWARE)
    return tuple(each for each in findings if each.severity is Severity.ERROR and each.code not in _INSTALLED_CODES)


def fixable_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Returns those of `prerequisite_errors` that corotui can fix with commands."""
    return tuple(each for each in prerequisite_errors(state) if any(remedy.commands for remedy in each.remedies))


def main_action(state: WorkflowState) -> Action:
    """Returns what Enter does at the step of the state."""
    if state.busy:
        return Action(state.busy, ActionKind.NONE, enabled=False, reason=f"Wait until this has ended: {state.busy}.")
    return _ACTION_BY_STEP[state.step](state)


def _nodes(state: WorkflowState) -> Action:
    count = len(state.cluster.nodes)
    if not count:
        return Action("Connect", ActionKind.DISCOVER, enabled=False, reason="There is no node yet. Add one.")
    if _all_live(state):
        return Action("Go on", ActionKind.NEXT)
    return Action(f"Connect to {format_count(count, 'node')}", ActionKind.DISCOVER)


def _software(state: WorkflowState) -> Action:
    errors = fixable_errors(state) if _all_live(state) else ()
    if not errors:
        return _install(state)
    commands = remedy_commands(errors)
    nodes = {node for node, _ in commands}
    return Action(
        f"Fix {format_count(len(errors), 'error')} on {format_count(len(nodes), 'node')}",
        ActionKind.FIX,
        confirmation="These commands will run:",
        commands=commands,
    )


def _install(state: WorkflowState) -> Action:
    if not _all_live(state):
        return Action(f"Connect to {format_count(len(state.cluster.nodes), 'node')}", ActionKind.DISCOVER)
    missing, awaited = state.nodes_without_corosync, state.awaited
    if not awaited:
        return Action("Go on", ActionKind.NEXT)
    method = state.cluster.install.method
    if missing and method is InstallMethod.PRESENT:
        return Action(
            "Install",
            ActionKind.INSTALL,
            enabled=False,
            reason=f"corosync is not on {', '.join(missing)}, and cluster.toml says it is present.",
        )
    how = "from its package" if method is InstallMethod.PACKAGE else "by a build from source"
    corosync = [f"corosync is installed on {', '.join(missing)} {how}."] if missing else []
    return Action(
        f"Install {' and '.join(awaited)} on {format_count(len(set().union(*awaited.values())), 'node')}",
        ActionKind.INSTALL,
        confirmation=" ".join((*corosync, *installed_besides(state))),
        commands=remedy_commands(state.packages_missing),
    )


def installed_besides(state: WorkflowState) -> Iterator[str]:
    """Yields what an installation does besides bringing a missing corosync, a sentence each."""
    if replaced := [name for name in state.nodes_to_install if name not in state.nodes_without_corosync]:
        yield f"The same build replaces corosync where it does not run: {', '.join(replaced)}."
    if nodes := state.awaited.get("Pacemaker"):
        yield f"Pacemaker is installed on {', '.join(nodes)}."


def _network(state: WorkflowState) -> Action:
    links = state.selected_links
    if state.conf is not None and links == state.conf_links:
        return Action("Go on", ActionKind.NEXT)
    if not state.links:
        return Action(
            "Use links",
            ActionKind.USE_LINKS,
            enabled=False,
            reason="No subnet is known yet. Connect to the nodes first.",
        )
    if not links:
        return Action(
            "Use links",
            ActionKind.USE_LINKS,
            enabled=False,
            reason="No subnet reaches every node with one address each.",
        )
    networks = ", ".join(str(link.network) for link in links.values())
    return Action(f"Use {networks}", ActionKind.USE_LINKS)


def _configuration(state: WorkflowState) -> Action:
    if state.conf is not None and (state.proposed_conf is None or state.proposed_conf == state.conf):
        errors = [finding for finding in state.findings_of(Step.CONFIGURATION) if finding.severity is Severity.ERROR]
        if errors:
            return Action("Go on", ActionKind.NEXT, enabled=False, reason=errors[0].what)
        return Action("Go on", ActionKind.NEXT)
    if state.proposed_conf is None:
        return Action("Save", ActionKind.SAVE_CONF, enabled=False, reason="Choose links first.")
    return Action("Save corosync.conf and go on", ActionKind.SAVE_CONF)


def _rollout(state: WorkflowState) -> Action:
    plan = state.plan
    if state.interrupted:
        return Action(
            "Finish or undo the rollout",
            ActionKind.RECOVER,
            confirmation=f"{state.interrupted} was interrupted. It is finished if its commit began, and undone if not.",
        )
    if plan is None or state.conf is None:
        reason = "The plan is not made yet. r makes it." if state.conf is not None else "Save the configuration first."
        return Action("Roll out", ActionKind.APPLY, enabled=False, reason=reason)
    if plan.is_empty:
        return Action("Go on", ActionKind.NEXT)
    if state.awaited:  # such as a node that is to join the ring
        install = _install(state)
        return replace(install, confirmation=f"{install.confirmation} The rollout then has a question of its own.")
    label = f"Roll out to {format_count(len(state.cluster.nodes), 'node')}"
    final = [refusal.sentence for refusal in plan.refusals if refusal.consent is None]
    if final:
        return Action(label, ActionKind.APPLY, enabled=False, reason=final[0])
    consents = frozenset(refusal.consent for refusal in plan.refusals if refusal.consent is not None)
    # The plan is on the same page: the question says only what has to be allowed, the price, and the way back.
    sentences = [*(refusal.sentence for refusal in plan.refusals), *(plan.report.conclusion or plan.summary)]
    return Action(label, ActionKind.APPLY, confirmation="\n".join(sentences), consents=consents)


def _ring(state: WorkflowState) -> Action:
    return Action("Watch", ActionKind.NONE, enabled=False, reason="The ring is watched automatically.")


_ACTION_BY_STEP: Mapping[Step, Callable[[WorkflowState], Action]] = {
    Step.NODES: _nodes,
    Step.SOFTWARE: _software,
    Step.NETWORK: _network,
    Step.CONFIGURATION: _configuration,
    Step.ROLLOUT: _rollout,
    Step.RING: _ring,
}


def remedy_commands(findings: tuple[Finding, ...]) -> tuple[tuple[str, str], ...]:
    """Returns (node, command line) of the first remedy with commands of each finding, in order and without repeats."""
    commands: dict[tuple[str, str], None] = {}
    for finding in findings:
        for remedy in finding.remedies:
            if remedy.commands:
                node = remedy.node or finding.node or ""
                commands.update(((node, command), None) for command in remedy.commands)
                break
    return tuple(commands)


def _all_live(state: WorkflowState) -> bool:
    return bool(state.nodes) and all(node.live and node.facts is not None for node in state.nodes)


async def run_action(workflow: Workflow, action: Action) -> None:
    """Carries an enabled action out, and goes to the next step if the present one is fulfilled by it."""
    if not action.enabled:
        return
    match action.kind:
        case ActionKind.NONE:
            return
        case ActionKind.NEXT:
            await _go_to_next_step(workflow)
        case ActionKind.DISCOVER:
            await _discover(workflow)
        case ActionKind.FIX:
            await workflow.nodes.fix(fixable_errors(workflow.state))
        case ActionKind.INSTALL:
            await workflow.nodes.install()
            if workflow.state.step is Step.ROLLOUT and not workflow.state.awaited:
                await workflow.rollout.plan()
        case ActionKind.USE_LINKS:
            await _use_links(workflow)
        case ActionKind.SAVE_CONF:
            await _save_conf(workflow)
        case ActionKind.APPLY:
            await workflow.rollout.apply(action.consents)
            state = workflow.state  # the operator may have gone elsewhere meanwhile
            if state.step is Step.ROLLOUT and state.outcome is not None and state.outcome.healthy:
                await _go_to_next_step(workflow)
        case ActionKind.RECOVER:
            await workflow.rollout.recover()


async def _go_to_next_step(workflow: Workflow) -> None:
    steps = list(Step)
    current = steps.index(workflow.state.step)
    workflow.go_to(steps[min(current + 1, len(steps) - 1)])
    if workflow.state.step is Step.ROLLOUT:
        await workflow.rollout.plan()


async def _discover(workflow: Workflow) -> None:
    await workflow.nodes.discover(again=True)
    if workflow.state.step is Step.NODES and all(node.live for node in workflow.state.nodes):
        await _go_to_next_step(workflow)


async def _use_links(workflow: Workflow) -> None:
    if not workflow.state.chosen_links:
        workflow.edit.choose_links([link.network for link in workflow.state.selected_links.values()])
    workflow.edit.propose_conf()
    await _go_to_next_step(workflow)


async def _save_conf(workflow: Workflow) -> None:
    proposed = workflow.state.proposed_conf
    if proposed is not None:
        workflow.edit.save_conf(proposed)
        await _go_to_next_step(workflow)
