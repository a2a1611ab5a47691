"""Describes how a reboot has ended, and in which state it leaves the cluster. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.changes.config.proxmox.steps import HaPause, PauseMethod
from corotui.changes.reboot.job import HOLD_FILE, log_path
from corotui.changes.reboot.record import NodeProgress, RebootRecord
from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.cycle.run import DeviatedError
from corotui.engine.observe.deviation_text import describe_deviations, describe_downtime
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.errors import NOTHING_CHANGED, CorotuiError
from corotui.monitor.health import HealthProblem, describe_problems
from corotui.monitor.model import Ring
from corotui.stack.pacemaker.placement import describe_place
from corotui.stack.pacemaker.status import Pacemaker

_MAX_SENTENCES = 6
_SHOWN_LINES = 8


@dataclass(frozen=True, slots=True)
class RebootEnd:
    """What is known when a run ends."""

    record: RebootRecord
    errors: tuple[CorotuiError, ...] = ()
    """Why the run has stopped, and then why the node could not be brought back."""
    deviations: tuple[Deviation, ...] = ()
    ring: Ring | None = None
    state: Pacemaker | None = None
    """Pacemaker's final state, or None if it is unknown."""
    is_undo: bool = False
    problems: Sequence[HealthProblem] = ()
    """What is wrong with corosync's links and votes in the end, which may be the cause of a deviation."""


def describe_end(end: RebootEnd) -> Outcome:
    """Return the outcome of a run."""
    record = end.record
    outages = record.outages
    unknown = []
    if end.state is None and not end.errors:
        unknown = [outage.service for outage in outages if outage.until is None and not outage.is_from_client]
        outages = tuple(outage for outage in outages if outage.until is not None or outage.is_from_client)
    down = [outage.service for outage in outages if outage.until is None]
    outages += record.writes.waits
    outcome = Outcome(RolloutStatus.DONE, "", deviations=end.deviations, outages=outages)
    if not end.errors:
        sentences = [*_describe_progress(record), *describe_downtime(outages)]
        if unknown:
            sentences.append(f"It is unknown whether the outage of {format_list(unknown, most=MAX_NAMES)} has ended.")
        if any(cycle.guests for cycle in record.cycles):
            sentences.append("Outages of guests are not measured.")
        if any(cycle.runs_ceph for cycle in record.cycles):
            sentences.append("Ceph may still be recovering. Check `ceph status` before you stop another node.")
        if end.is_undo and down:
            outages_left = (Deviation(DeviationKind.SERVICE_DOWN, name) for name in down)
            deviations = tuple(dict.fromkeys((*end.deviations, *outages_left)))
            outcome = replace(outcome, deviations=deviations, next_step="Run `corotui doctor` to find the cause.")
        if end.is_undo:
            return replace(outcome, status=RolloutStatus.UNDONE, what=" ".join(("The reboot was ended.", *sentences)))
        # A problem that the operator has accepted must not turn the result into a failure.
        ring = end.ring if end.ring is not None and end.ring.healthy else None
        return replace(outcome, what=" ".join(sentences), ring=ring)

    is_interrupted = isinstance(end.errors[0], HaltedError) and not end.deviations
    status = RolloutStatus.INTERRUPTED if is_interrupted else RolloutStatus.FAILED
    sentences = describe_causes(end)
    if not record.has_begun:
        what = " ".join((*sentences, NOTHING_CHANGED))
        return replace(outcome, status=status, what=what, next_step="Remove the cause, then run the command again.")
    sentences += [*_describe_cluster(end), *describe_downtime(outages), *_describe_progress(record)]
    outcome = replace(outcome, status=status, what=" ".join(sentences), next_step=_next_step(end, is_interrupted))
    current = record.current
    if current is None or not current.exit_code:
        return outcome
    problems = {current.node: "the command ended with these lines:"}
    return replace(outcome, problems=problems, recent_logs={current.node: current.output[-_SHOWN_LINES:]})


def describe_causes(end: RebootEnd) -> list[str]:
    """Return why the run has stopped."""
    sentences = describe_deviations(end.deviations)
    if end.deviations and end.problems:
        sentences.append(f"At the end, {describe_problems(end.problems)}.")
    for error in end.errors:
        if isinstance(error, DeviatedError) and end.deviations:
            continue
        place = f"{error.node}: " if error.node else ""
        sentences.append(f"{place}{error.what.rstrip('.')}.")
    return sentences


def _describe_cluster(end: RebootEnd) -> Iterator[str]:
    current = end.record.current
    if current is not None:
        yield f"{current.node} {_describe_node(current, end.ring, end.record)}."
        yield from _describe_command(current, end.record)
    ring = end.ring
    if ring is None or not ring.any_reachable:
        yield "The state of the cluster is unknown, because no node responds."
        return
    if not ring.quorate:
        yield "The cluster has no quorum."
    else:
        yield f"The cluster now has quorum with {format_list(ring.members, most=MAX_NAMES)}."
    if end.state is not None:
        yield from _describe_places(end.state, [item.service for item in end.record.outages if item.until is None])
    elif end.record.availability.services:
        yield "The state of the services is unknown."


def _describe_command(progress: NodeProgress, record: RebootRecord) -> Iterator[str]:
    has_begun = progress.attempts != progress.failed_attempts and not progress.has_run_command
    if has_begun and progress.exit_code is None:
        yield f"The command may still be running there, and writes to {log_path(record.job)}."


def _describe_node(progress: NodeProgress, ring: Ring | None, record: RebootRecord) -> str:
    """Return the state of a node that is out of service, as a clause to follow its name."""
    view = next((view for view in ring.nodes if view.name == progress.node), None) if ring else None
    if view is None:
        state = "may be out of the cluster" if progress.is_stopped else "is a member"
    elif not view.reachable:
        state = "does not respond"
    else:
        state = "is a member" if ring is not None and view.name in ring.members else "is out of the cluster"
    if progress.is_drained and any(cycle.ha_name for cycle in record.cycles):
        state += ", and may stay in HA maintenance mode until the reboot is continued or ended"
    elif progress.is_drained:
        state += ", and runs no services until the reboot is continued or ended"
    return state


def describe_leftovers(record: RebootRecord) -> tuple[tuple[str, str], ...]:
    """Return each unfinished node with a clause that describes its state if the reboot is abandoned."""
    left = []
    for cycle in record.remaining:
        progress = record.progress_of(cycle.node)
        steps = []
        if progress.is_held:
            steps.append(f"run `rm {HOLD_FILE}` on it once the command has ended")
        elif progress.is_stopped and cycle.is_proxmox and record.request.command and not progress.has_run_command:
            steps.append("make sure that the command has ended")
        if progress.is_stopped:
            condition = " if corosync is stopped" if cycle.is_proxmox else ""
            steps.append(f"run `{command('corotui', 'start', cycle.node)}`{condition}")
        if progress.is_drained and cycle.ha_name:
            (line,) = HaPause(PauseMethod.MAINTENANCE, (cycle.ha_name,)).resume_commands
            steps.append(f"run `{line}` on any node")
        elif progress.is_drained:
            steps.append(f"run `{command('corotui', 'unstandby', cycle.node)}`")
        state = f"the node is out of service; to bring it back, {format_list(steps)}"
        left.append((cycle.node, state if steps else "the node has not been rebooted"))
    return tuple(left)


def _describe_places(state: Pacemaker, down: Sequence[str]) -> Iterator[str]:
    services = [service for service in state.services if service.is_working and service.name not in down]
    if len(services) > _MAX_SENTENCES:
        yield f"{len(services)} services are running."
        return
    for service in services:
        yield f"{describe_place(service, state)}."


def _describe_progress(record: RebootRecord) -> Iterator[str]:
    finished = [progress for progress in record.nodes if progress.is_finished]
    if rebooted := [progress.node for progress in finished if progress.is_rebooted]:
        yield f"Rebooted {format_list(rebooted, most=MAX_NAMES)}."
    if patched := [progress.node for progress in finished if not progress.is_rebooted]:
        yield f"Ran the command on {format_list(patched, most=MAX_NAMES)}, where no reboot was needed."
    current = record.current
    waiting = [cycle.node for cycle in record.remaining if current is None or cycle.node != current.node]
    if waiting:
        verb = "has" if len(waiting) == 1 else "have"
        yield f"{format_list(waiting, most=MAX_NAMES)} {verb} not been rebooted."


def _next_step(end: RebootEnd, is_interrupted: bool) -> str:
    start = "Run" if is_interrupted else "Remove the cause, then run"
    if end.deviations:
        start = "Find the cause with `corotui doctor` and remove it, then run"
    current = end.record.current
    if current is None:
        return f"{start} `corotui recover` to continue. To end the reboot here, run `corotui recover --undo`."
    again = " It runs the command again." if current.exit_code else ""
    return (
        f"{start} `corotui recover` to continue.{again} To bring {current.node} back as it is and end the reboot, run "
        "`corotui recover --undo`."
    )
