"""The key that removes the constraints that a move or ban command has left, with the doctor's remedy."""

from collections.abc import Sequence
from functools import partial

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, PacemakerChange, Severity
from corotui.console import changes
from corotui.console.keys import KeyBinding, selection_scope
from corotui.console.session import Session
lazy from corotui.stack.pacemaker.commands import command_remedy
lazy from corotui.views.grid import GridItem, describe_leftovers


def constraint_key(console: Session, selected: GridItem, refusal: str) -> KeyBinding:
    """Return the key for the selected constraints, or for all those of the selected service."""
    has_leftovers = bool(_leftovers(console, selected))
    return KeyBinding(
        "x",
        "clear constraints",
        partial(console.background.start, partial(_clear, console, selected)),
        "remove what a move or ban command has left",
        refusal if has_leftovers else "Select a cli-prefer or cli-ban constraint first.",
        scope=selection_scope(applies=has_leftovers),
    )


def _leftovers(console: Session, selected: GridItem) -> dict[str, tuple[str, ...]]:
    for row in console.overview.rows if console.overview else ():
        if row.name == selected.service:
            return {name: ids for name, ids in row.leftovers.items() if selected.constrained in ("", name)}
    return {}


async def _findings(console: Session, selected: GridItem) -> list[Finding]:
    ring = console.state.ring
    if ring is None or ring.pacemaker is None:
        return []
    findings = []
    for resource, ids in _leftovers(console, selected).items():
        title = f"clear the move and ban constraints of {resource}"
        remedy = command_remedy(title, PacemakerChange.CLEAR_BANS, ring.pacemaker, resource)
        findings.append(
            Finding(Severity.WARNING, "constraint-left-over", describe_leftovers(ids), remedies=(remedy,), basis=SEEN)
        )
    return findings


async def _clear(console: Session, selected: GridItem) -> None:
    async def report(_: Sequence[Finding]) -> None:
        console.show_message(f"Cleared the move and ban constraints of {selected.constrained or selected.service}.")

    read = partial(_findings, console, selected)
    await changes.fix(console, await read(), check_again=read, on_fixed=report)
