"""Derives from the state what Enter does at each step, and carries that out."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import pairwise
from typing import TYPE_CHECKING

from corotui.cluster.finding import COROSYNC_MISSING, Finding
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_count
from corotui.workflow.state import Step, WorkflowState

if TYPE_CHECKING:
    from corotui.rollout.model import Consent, Plan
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
    reason: str = ""
    """Why it cannot be done now, "" where it can."""
    confirmation: str = ""
    """What the operator confirms before the action runs, "" where it needs no confirmation."""
    commands: tuple[tuple[str, str], ...] = ()
    """(node, command line) of the commands that will run, as far as they are known before."""
    consents: frozenset[Consent] = frozenset()
    """What the operator allows by confirming."""


_FOLLOWING = dict(pairwise(Step))
_GO_ON = Action("Go on", ActionKind.NEXT)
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
    return tuple(each for each in state.errors_of(Step.SOFTWARE) if each.code not in _INSTALLED_CODES)


def fixable_errors(state: WorkflowState) -> tuple[Finding, ...]:
    """Returns those of `prerequisite_errors` that corotui can fix with commands."""
    return tuple(each for each in prerequisite_errors(state) if remedy_commands([each]))


def main_action(state: WorkflowState) -> Action:
    """Returns what Enter does at the step of the state."""
    if state.busy:
        return Action(state.busy, ActionKind.NONE, reason=f"Wait until this has ended: {state.busy}.")
    return _ACTION_BY_STEP[state.step](state)


def _nodes(state: WorkflowState) -> Action:
    if not state.nodes:
        return Action("Connect", ActionKind.DISCOVER, reason="There is no node yet. Add one.")
    if all(node.live for node in state.nodes):
        return _GO_ON
    return Action(f"Connect to {format_count(len(state.nodes), 'node')}", ActionKind.DISCOVER)


def _software(state: WorkflowState) -> Action:
    errors = fixable_errors(state)
    if not errors or _nodes(state) is not _GO_ON:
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
    if (connect := _nodes(state)) is not _GO_ON:
        return connect
    missing, awaited = state.nodes_without_corosync, state.awaited
    if not awaited:
        return _GO_ON
    method = state.cluster.install.method
    if missing and method is InstallMethod.PRESENT:
        return Action(
            "Install",
            ActionKind.INSTALL,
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
        return _GO_ON
    if not state.links:
        return Action("Use links", ActionKind.USE_LINKS, reason="No subnet is known yet. Connect to the nodes first.")
    if not links:
        return Action("Use links", ActionKind.USE_LINKS, reason="No subnet reaches every node with one address each.")
    networks = ", ".join(str(link.network) for link in links.values())
    return Action(f"Use {networks}", ActionKind.USE_LINKS)


def _configuration(state: WorkflowState) -> Action:
    if state.conf is not None and state.proposed_conf in (None, state.conf):
        errors = state.errors_of(Step.CONFIGURATION)
        return replace(_GO_ON, reason=errors[0].what) if errors else _GO_ON
    if state.proposed_conf is None:
        return Action("Save", ActionKind.SAVE_CONF, reason="Choose links first.")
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
        return Action("Roll out", ActionKind.APPLY, reason=reason)
    if plan.is_empty:
        return _GO_ON
    if state.awaited:  # such as a node that is to join the ring
        install = _install(state)
        return replace(install, confirmation=f"{install.confirmation} The rollout then has a question of its own.")
    label = f"Roll out to {format_count(len(state.cluster.nodes), 'node')}"
    final = [refusal.sentence for refusal in plan.refusals if refusal.consent is None]
    if final:
        return Action(label, ActionKind.APPLY, reason=final[0])
    # The plan is on the same page: the question says only what has to be allowed, the price, and the way back.
    sentences = [*(refusal.sentence for refusal in plan.refusals), *(plan.report.conclusion or plan.summary)]
    return Action(label, ActionKind.APPLY, confirmation="\n".join(sentences), consents=needed_consents(plan))


def _ring(state: WorkflowState) -> Action:
    return Action("Watch", ActionKind.NONE, reason="The ring is watched automatically.")


_ACTION_BY_STEP = {
    Step.NODES: _nodes,
    Step.SOFTWARE: _software,
    Step.NETWORK: _network,
    Step.CONFIGURATION: _configuration,
    Step.ROLLOUT: _rollout,
    Step.RING: _ring,
}


def needed_consents(plan: Plan) -> frozenset[Consent]:
    """Returns what an operator allows who agrees to a plan with all its refusals."""
    return frozenset(refusal.consent for refusal in plan.refusals if refusal.consent is not None)


def remedy_commands(findings: Iterable[Finding]) -> tuple[tuple[str, str], ...]:
    """Returns (node, command line) of what fixes these findings, in order and without repeats."""
    remedies = (remedy for finding in findings for remedy in finding.chosen_remedies)
    return tuple(dict.fromkeys((remedy.node or "", command) for remedy in remedies for command in remedy.commands))


async def run_action(workflow: Workflow, action: Action) -> None:
    """Carries an action out if it can be done, and goes to the next step if the present one is fulfilled by it."""
    if action.reason:
        return
    goes_on = action.kind in (ActionKind.NEXT, ActionKind.USE_LINKS, ActionKind.SAVE_CONF)
    match action.kind:
        case ActionKind.DISCOVER:
            await workflow.nodes.discover(again=True)
            goes_on = workflow.state.step is Step.NODES and all(node.live for node in workflow.state.nodes)
        case ActionKind.FIX:
            await workflow.fixes.fix(fixable_errors(workflow.state))
        case ActionKind.INSTALL:
            await workflow.fixes.install()
            if workflow.state.step is Step.ROLLOUT and not workflow.state.awaited:
                await workflow.rollout.plan()
        case ActionKind.USE_LINKS:
            if not workflow.state.chosen_links:
                workflow.edit.choose_links([link.network for link in workflow.state.selected_links.values()])
            workflow.edit.propose_conf()
        case ActionKind.SAVE_CONF if workflow.state.proposed_conf is not None:
            workflow.edit.save_conf(workflow.state.proposed_conf)
        case ActionKind.APPLY:
            await workflow.rollout.apply(action.consents)
            state = workflow.state  # the operator may have gone elsewhere meanwhile
            goes_on = state.step is Step.ROLLOUT and state.outcome is not None and state.outcome.healthy
        case ActionKind.RECOVER:
            await workflow.recovery.recover()
    if goes_on:
        workflow.go_to(_FOLLOWING.get(workflow.state.step, Step.RING))
        if workflow.state.step is Step.ROLLOUT:
            await workflow.rollout.plan()
