"""Decides whether a change may run while another one is unfinished. Pure."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.refusal import Refusal
from corotui.errors import RefusedError
from corotui.monitor.changes.unfinished import UnfinishedChange


@dataclass(frozen=True, slots=True)
class Intent:
    """What a new change does, as far as an unfinished change may allow it."""

    is_repair: bool = False
    """True for an everyday action and for a start."""
    is_cleanup: bool = False
    starts: tuple[str, ...] = ()


ANY_CHANGE = Intent()


def refuse_conflict(changes: Sequence[UnfinishedChange], intent: Intent = ANY_CHANGE) -> Refusal | None:
    """Return the refusal for the first of the unfinished changes that does not allow the new one."""
    for change in changes:
        finding = change.finding
        if change.is_running:
            return Refusal(finding.code, finding.what, next_step="Wait until it has finished.")
        held = [name for name in intent.starts if name in change.held_nodes]
        if held:
            what = f"{finding.what} It keeps {format_list(held)} stopped, because the node may be patched in part."
            next_step = (
                "Run `corotui recover` to continue, or `corotui recover --undo` to bring the node back as it is. "
                "If both are refused, run `corotui recover --forget` first."
            )
            return Refusal(finding.code, what, next_step=next_step)
        if (intent.is_repair and change.allows_repairs) or (intent.is_cleanup and change.allows_cleanup):
            continue
        next_step = "Run `corotui recover` to finish it or roll it back. If both fail, run `corotui recover --forget`."
        if change.holds_maintenance:
            next_step = "Run `corotui recover`, which ends the maintenance mode of that change when that is safe."
        if change.needs_directory and change.directory:
            next_step = change.advice_for_other_directory
        return Refusal(finding.code, finding.what, next_step=next_step)
    return None


def raise_conflicts(changes: Sequence[UnfinishedChange], intent: Intent = ANY_CHANGE) -> None:
    """Raise the result of `refuse_conflict` as a RefusedError."""
    refusal = refuse_conflict(changes, intent)
    if refusal is not None:
        raise RefusedError(refusal.what, next_step=refusal.next_step, codes=(refusal.code,))
