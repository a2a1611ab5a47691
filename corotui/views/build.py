"""Renders the progress of a build from source."""

from collections.abc import Mapping

from corotui.cluster.events import ProgressState, StepAdvanced
from corotui.cluster.phrasing import format_count, format_size, format_span
from corotui.setup.source.installation import DRY_RUN, INSTALL, SEND, TOOLS, VERIFY
from corotui.setup.source.pipeline import ARCHIVES
from corotui.setup.source.releases import COMPONENTS
from corotui.views.layout import RenderContext, Row, StyledLine, faint, mark, spread
from corotui.workflow.state import Progress, ProgressCell

_LABELS = {ARCHIVES: "download", TOOLS: "build tools"}
_PHASES = {"unpack": "unpack", "configure": "configure", "make": "compile", "package": "package"}
_INSTALL_PHASES = {SEND: "uploading to", DRY_RUN: "dry run on", INSTALL: "installing on", VERIFY: "verifying on"}
_LABEL_WIDTH = 17


def is_build(progress: Progress) -> bool:
    """True if the progress is that of a build or of its download."""
    return ARCHIVES in progress.steps


def render_build(progress: Progress, versions: Mapping[str, str], context: RenderContext) -> list[Row]:
    """Return rows for the download, the tools, each component and the installation. `versions` is by component."""
    rows = []
    for step in progress.steps:
        if step not in (ARCHIVES, TOOLS, *COMPONENTS):
            continue
        label = _LABELS.get(step) or f"{step} {versions.get(step, '')}"
        cells = progress.cells.get(step) or {"": ProgressCell()}
        for node, cell in cells.items():
            text = _describe(step, cell, context)
            if len(cells) > 1:  # each platform has its own build node
                text = StyledLine(f"{node} ", text)
            rows.append(_render_row(label, cell, text, progress, context))
    if INSTALL in progress.steps:
        cell = _installation_cell(progress)
        rows.append(_render_row("install", cell, StyledLine(cell.detail), progress, context))
    return rows


def _describe(step: str, cell: ProgressCell, context: RenderContext) -> StyledLine:
    amount = cell.amount
    if cell.state is not ProgressState.RUNNING:
        is_built = step in COMPONENTS and cell.state is ProgressState.DONE
        return faint("built" if is_built else cell.detail)
    if amount is None:
        return StyledLine(cell.detail)
    if step != ARCHIVES:
        return _render_phases(amount.phase)
    if not amount.total:
        return StyledLine(f"{format_size(amount.done)} received")
    return StyledLine(_bar(amount, context), f" {amount.done // 1000:,} of {amount.total // 1000:,} kB")


def _render_phases(current: str) -> StyledLine:
    """Return the phases of one component. make does not tell how much work is left, so they have no bar."""
    parts = []
    is_past = True
    for phase, word in _PHASES.items():
        if phase == current:
            is_past = False
            parts.append(StyledLine(mark("running"), (word, "strong"), "  "))
        else:
            parts.append(StyledLine(mark("done" if is_past else "todo"), faint(word), "  "))
    return StyledLine(*parts)


def _bar(amount: StepAdvanced, context: RenderContext) -> StyledLine:
    width = 12 if context.width < 90 else 32
    filled = min(width, width * amount.done // amount.total)
    return StyledLine(("█" * filled, "accent"), ("─" * (width - filled), "context"))


def _installation_cell(progress: Progress) -> ProgressCell:
    """Combine the steps of the installation on all nodes."""
    combined = ProgressCell()
    for step, phase in _INSTALL_PHASES.items():
        cells = progress.cells.get(step, {})
        states = {cell.state for cell in cells.values()}
        if ProgressState.FAILED in states:
            return ProgressCell(ProgressState.FAILED)
        nodes = format_count(len(cells), "node")
        if step == VERIFY and states == {ProgressState.DONE}:
            return ProgressCell(ProgressState.DONE, f"on {nodes}")
        if starts := [cell.since for cell in cells.values() if cell.since is not None]:
            combined = ProgressCell(ProgressState.RUNNING, f"{phase} {nodes}", combined.since or min(starts))
    return combined


def _render_row(label: str, cell: ProgressCell, text: StyledLine, progress: Progress, context: RenderContext) -> Row:
    state = cell.state
    seconds = cell.seconds
    if state is ProgressState.FAILED:
        text = StyledLine(("failed", "broken"))
    elif state is ProgressState.RUNNING and not progress.running:
        state = ProgressState.TODO
        text = faint("stopped")
    elif state is ProgressState.RUNNING and cell.since is not None:
        seconds = context.now - cell.since
    left = StyledLine(mark(state), StyledLine(label).pad(_LABEL_WIDTH), text)
    return Row(spread(left, faint("" if seconds is None else format_span(seconds)), context.measure))
