"""Reads the status of the unfinished reboot from the journal, whichever process runs or ran that reboot."""

from collections.abc import Sequence

from corotui.cluster.events import ProgressState, StepChanged
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal, JournalEntry, RunRecord, RunState, is_in_progress
from corotui.workflow.state import NodeRebootStatus, ProgressCell, RebootStatus
lazy from corotui.changes.reboot.model import RebootPlan, RebootStep
lazy from corotui.changes.reboot.record import RebootRecord, read_reboot
lazy from corotui.engine.cycle.model import NodeCycle

_UNEXPLAINED = "corotui ended unexpectedly."


def read_reboot_status(directory: Directory) -> RebootStatus | None:
    """Return the status of the running or interrupted change, or None if that is not a reboot."""
    with Journal(directory) as journal:
        run = journal.unfinished_run()
        if run is None:
            return None
        return reboot_status(run, journal.entries(run.id), is_running=is_in_progress(run, directory))


def reboot_status(run: RunRecord, entries: Sequence[JournalEntry], *, is_running: bool) -> RebootStatus | None:
    """Return the status of a run with these entries, or None if the run is not a reboot."""
    record = read_reboot(run.plan)
    if record is None:
        return None
    steps = tuple(step.value for step in RebootPlan(record.request).steps)
    cycles = {cycle.node: cycle for cycle in record.cycles}
    finished = [progress.node for progress in record.nodes if progress.is_finished and progress.node in cycles]
    order = (*finished, *(cycle.node for cycle in record.remaining))
    nodes = tuple(_node_status(record, cycles[name], steps, entries) for name in order)
    current = record.current
    node = "" if current is None else current.node
    step = ""
    if entries:
        last = entries[-1]
        step = last.step
        if last.step != RebootStep.RESUME or last.state is not ProgressState.DONE:
            node = last.node
    if is_running:
        return RebootStatus(run.title, run.began, steps, nodes, node, step, is_running=True)
    is_explained = run.state is RunState.OPEN and record.stops
    cause = record.stops[-1] if is_explained else _UNEXPLAINED
    output = current.output if current is not None and current.exit_code else ()
    return RebootStatus(
        run.title, run.began, steps, nodes, node, step, cause=cause, output=output, held_nodes=run.held_nodes
    )


def _node_status(
    record: RebootRecord, cycle: NodeCycle, steps: Sequence[str], entries: Sequence[JournalEntry]
) -> NodeRebootStatus:
    cells: dict[str, ProgressCell] = {}
    for entry in entries:
        if entry.node != cycle.node or entry.step not in steps:
            continue
        if entry.state is ProgressState.RUNNING:  # a recovery can repeat a step, and then repeats the later ones too
            for step in steps[steps.index(entry.step) :]:
                cells.pop(step, None)
        event = StepChanged(step=entry.step, state=entry.state, detail=entry.detail, at=entry.at)
        cells[entry.step] = cells.get(entry.step, ProgressCell()).after(event)
    progress = record.progress_of(cycle.node)
    moves = (*cycle.leaving, *cycle.returning)
    return NodeRebootStatus(cycle.node, cycle.pacemaker_name, cells, moves, progress.is_out, progress.is_finished)
