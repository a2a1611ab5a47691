"""Changes links or absent nodes in two rollouts: the first removes them, and the second adds them again."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.changes.config.execute.rollback import ALL_RESTORED
from corotui.changes.config.link_detour import format_links
from corotui.changes.config.members import MemberRegistry
from corotui.changes.config.model import LinkMove, Plan
from corotui.cluster.phrasing import format_count, format_list
from corotui.engine.nodes.new_nodes import NO_ADDITIONS
from corotui.engine.nodes.node_plan import ConfAction
from corotui.engine.outcome import Outcome
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal, RunState
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, known_errors
from corotui.ssh.file_scripts import sha256_of

_ADD_NODES = "Run `corotui apply` to complete the change of addresses."

RollOut = Callable[[Plan, str], Awaitable[Outcome]]
"""A function that rolls out a plan, given the plan and its title. It raises the errors of `run_transaction`."""


async def move_links(
    plan: Plan,
    move: LinkMove,
    roll_out: RollOut,
    generations: GenerationStore,
    journal: Journal,
    registry: MemberRegistry,
) -> Outcome:
    """Change link settings in two rollouts: the first removes the links, and the second adds them again.

    If the second rollout fails, the first is reverted, unless the second is left unfinished for `recover`. Raises the
    errors of `roll_out`, updated with the resulting state.
    """
    between = sha256_of(move.conf)
    # The second rollout enables services at boot. It expects the files that the first rollout writes.
    nodes = [replace(node, conf_action=ConfAction.WRITE) for node in plan.nodes]
    first_nodes = tuple(replace(node, enable=False) for node in nodes)
    final_nodes = tuple(replace(node, conf_sha256_before=between, missing_directories=()) for node in nodes)
    without = replace(plan, conf=move.conf, conf_sha256=between, nodes=first_nodes)
    final = replace(plan, nodes=final_nodes, link_move=None, links_back=move.links)
    first = await roll_out(without, f"Temporary removal of {move.subject}")
    (first_run,) = journal.runs(1)

    def remove_generations(*outcomes: Outcome) -> None:
        """Delete the generations that the intermediate rollouts of a link change added to the history."""
        for outcome in outcomes:
            if outcome.generation is not None:
                generations.remove(outcome.generation)

    async def restore_links() -> str:
        """Restore the links that a failed link change removed, and return a description of the resulting state."""
        if plan.current_conf is not None:
            earlier = replace(final, conf=plan.current_conf, conf_sha256=sha256_of(plan.current_conf))
            with suppress(CorotuiError, ExceptionGroup):
                restored = await roll_out(earlier, "Rollback of the link change")
                if restored.status is RolloutStatus.DONE:
                    remove_generations(restored, first)
                    registry.cancel_pending_changes(first_run.id)
                    return ALL_RESTORED
        return (
            "The links are still removed on all nodes, and the cluster is using the remaining links. Run `corotui "
            "apply` to add them again."
        )

    if first.status is not RolloutStatus.DONE:
        stays_out = journal.run_state(first_run.id) is RunState.FAILED  # the files without the links stay in place
        return with_links_out(first, move.links) if stays_out else first
    try:
        outcome = await roll_out(final, f"Rollout to {format_count(len(plan.nodes), 'node')}")
    except (CorotuiError, ExceptionGroup) as error:
        if journal.unfinished_run() is None:
            result_text = await restore_links()
            for known in known_errors(error):
                known.changed = result_text
        raise
    if outcome.status is RolloutStatus.DONE:
        remove_generations(first)
        return outcome
    if outcome.status in (RolloutStatus.UNDONE, RolloutStatus.INTERRUPTED) and journal.unfinished_run() is None:
        result_text = await restore_links()
        return replace(outcome, what=f"{move.subject.capitalize()} could not be added again. {result_text}")
    return outcome


def with_links_out(outcome: Outcome, links: Sequence[int]) -> Outcome:
    """Return the outcome with a note that these links were removed and have not been added again."""
    is_one = len(links) == 1
    subject = format_links(links).capitalize()
    return replace(
        outcome,
        what=f"{outcome.what} {subject} {'is' if is_one else 'are'} still removed on all nodes.",
        next_step=f"{outcome.next_step} Run `corotui apply` to add {'it' if is_one else 'them'} again.".lstrip(),
    )


async def move_nodes(plan: Plan, move: LinkMove, roll_out: RollOut, generations: GenerationStore) -> Outcome:
    """Give absent nodes new addresses. Raises the errors of `roll_out`, updated with the resulting state.

    If the second rollout fails, the nodes stay removed, because they could not join at their old addresses either.
    """
    plan = replace(plan, nodes_out=move.nodes)
    first = await roll_out(_without_nodes(plan, move), f"Temporary removal of {move.subject}")
    if first.status is not RolloutStatus.DONE:
        return with_nodes_out(first, move.nodes) if generations.has_nodes_out else first
    try:
        outcome = await roll_out(_after_removal(plan, move), f"Address change of {move.subject}")
    except (CorotuiError, ExceptionGroup) as error:
        if generations.has_nodes_out:
            for known in known_errors(error):
                known.changed = _describe_nodes_out(move.nodes)
                known.next_step = f"{known.next_step} {_ADD_NODES}".lstrip()
        raise
    if generations.has_nodes_out:
        return with_nodes_out(outcome, move.nodes)
    if outcome.status is RolloutStatus.DONE and first.generation is not None:
        generations.remove(first.generation)
    return outcome


def _without_nodes(plan: Plan, move: LinkMove) -> Plan:
    """Return the first rollout. It involves only the members, and enables no service."""
    members = tuple(
        replace(node, conf_action=ConfAction.WRITE, enable=False) for node in plan.nodes if node.was_in_ring
    )
    stopped = tuple(node.name for node in plan.nodes if not node.was_in_ring and node.name not in move.nodes)
    proxmox = plan.proxmox
    if proxmox is not None:
        names = tuple(node.name for node in members if node.name in proxmox.nodes)
        proxmox = replace(proxmox, nodes=names, config_version=proxmox.config_version - 1)
    return replace(
        plan,
        conf=move.conf,
        conf_sha256=sha256_of(move.conf),
        nodes=members,
        node_names={number: name for number, name in plan.node_names.items() if name not in move.nodes},
        members=replace(plan.members, absent=(*plan.members.absent, *stopped)),
        additions=NO_ADDITIONS,
        expectation=None,
        proxmox=proxmox,
    )


def _after_removal(plan: Plan, move: LinkMove) -> Plan:
    """Return the second rollout, which expects the members to have the file of the first."""
    between = sha256_of(move.conf)
    nodes = []
    for node in plan.nodes:
        if node.was_in_ring:
            node = replace(node, conf_action=ConfAction.WRITE, conf_sha256_before=between, missing_directories=())
        nodes.append(node)
    proxmox = plan.proxmox and replace(plan.proxmox, published_before=(between,))
    return replace(plan, nodes=tuple(nodes), link_move=None, current_conf=move.conf, proxmox=proxmox)


def _describe_nodes_out(nodes: Sequence[str]) -> str:
    return f"The members' corosync.conf does not list {format_list(nodes)} at present."


def with_nodes_out(outcome: Outcome, nodes: Sequence[str]) -> Outcome:
    """Return the outcome with a note that these nodes were removed and have not been added again."""
    what = f"{outcome.what} {_describe_nodes_out(nodes)}"
    return replace(outcome, what=what, next_step=f"{outcome.next_step} {_ADD_NODES}".lstrip())
