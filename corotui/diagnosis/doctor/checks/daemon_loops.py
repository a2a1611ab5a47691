"""Reports corosync or Pacemaker that keeps crashing or being restarted, whether or not it is running at this moment."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from math import inf

from corotui.cluster.basis import REPORTED, inferred
from corotui.cluster.commands import command
from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.cluster.finding import PACEMAKER_RESTARTS, RESTARTS, Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_clock
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.shared.repetition import disturbed_by_node
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.daemon_runs import DaemonEnd, StartedJob
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.logs.errors.failure_logs import DAEMON_TAGS, daemon_errors
from corotui.monitor.pacemaker_checks.failures import quotation
from corotui.past.ring.recurrence import GRACE, has_rhythm, is_overdue, overdue_in

_NAMES = {"corosync": "corosync", "pacemaker": "Pacemaker"}
_LONGEST_PAUSE = 1000.0  # seconds between two ends of a loop; a job may run every quarter of an hour
_SHORT_PAUSE = 60.0  # seconds within which a second crash is a loop
_JOB_DELAY = 5.0  # seconds from the start of a job until its command has reached systemd
_FAILED_START = 30.0  # seconds within which an exit with an error is a failed start
_BYSTANDERS = ("user@", "user-runtime-dir@", "systemd-", "corotui-")
_COMPARED = 3  # the last stops for which the script reads the jobs


def daemon_loops(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`restarts`, `pacemaker-restarts`. Pacemaker ends with corosync, so a loop of corosync explains both."""
    for daemon in ("corosync", "pacemaker"):
        ends = _ongoing_series(node, daemon)
        if not ends:
            continue
        if has_lost_its_job(node, daemon):
            return
        finding = _crash_loop(node, ends) if ends[-1].status else _stop_loop(node, ends)
        if finding is not None:
            # Between two rounds, nothing is broken.
            at = None if context.is_outside_ring(node.name) or node.is_down else ends[-1].at - node.clock_offset
            yield replace(finding, disturbs=disturbed_by_node(context, node.name), at=at)
            return


def has_lost_its_job(node: NodeEvidence, daemon: str) -> bool:
    """True if a timer or a cron job kept restarting the daemon, and has been stopped or removed since."""
    ends = _ongoing_series(node, daemon)
    if not ends or ends[-1].status:
        return False
    job = _common_job(node, ends[-_COMPARED:])
    if job is None:
        return False
    if job.unit:
        return node.runs.stopped_timers.get(job.unit, -inf) >= _requested_at(node, ends[-1])
    return job.command in node.runs.removed_jobs


def _ongoing_series(node: NodeEvidence, daemon: str) -> list[DaemonEnd]:
    """Return the last ends of one kind, if there are at least two and the next one is not overdue."""
    series: list[DaemonEnd] = []
    for end in reversed(_own_ends(node, daemon)):
        if _is_failed_start(end):  # other checks find its reason
            break
        if end.by_corotui:  # an operator has approved it, and it may have been the repair
            break
        if series and (bool(end.status) != bool(series[0].status) or series[0].at - end.at > _allowed_pause(series)):
            break
        series.insert(0, end)
    if len(series) < 2 or is_overdue([end.at for end in series], node.now):
        return []
    return series


def _own_ends(node: NodeEvidence, daemon: str) -> list[DaemonEnd]:
    """Return a daemon's ends. A stop of Pacemaker that only prepares one of corosync is not Pacemaker's own."""
    ends = [end for end in node.runs.ends if end.daemon == daemon]
    if daemon == "corosync":
        return ends
    requests = {_requested_at(node, end) for end in node.runs.ends if end.daemon == "corosync" and not end.status}
    return [end for end in ends if end.status or end.at not in requests]


def _allowed_pause(series: Sequence[DaemonEnd]) -> float:
    """An end that is far outside the rhythm of the later ones belongs to an earlier fault."""
    return min(_LONGEST_PAUSE, 3 * max(_pauses(series), default=_LONGEST_PAUSE) + GRACE)


def _pauses(series: Sequence[DaemonEnd]) -> list[float]:
    return [later.at - earlier.at for earlier, later in pairwise(series)]


def _has_rhythm(ends: Sequence[DaemonEnd]) -> bool:
    return has_rhythm([end.at for end in ends])


def _is_failed_start(end: DaemonEnd) -> bool:
    if not end.status.startswith("code=exited"):
        return False
    return end.started_at is None or end.at - end.started_at < _FAILED_START


def _how_often(ends: Sequence[DaemonEnd]) -> str:
    return f"{len(ends)} times since {format_clock(ends[0].at)}"


def _crash_loop(node: NodeEvidence, ends: Sequence[DaemonEnd]) -> Finding | None:
    # Crashes that are minutes apart may have nothing in common.
    if _pauses(ends)[-1] > _SHORT_PAUSE and not _has_rhythm(ends):
        return None
    last = ends[-1]
    name = _NAMES[last.daemon]
    quotes = daemon_errors(node.runs.crash_logs.get(last.daemon, ()), last.daemon)
    what = f"{name} keeps dying on {node.name} ({_how_often(ends)}), last with {last.status}."
    log = command("journalctl", "--no-pager", f"--since=@{last.at - 15:.0f}", f"--until=@{last.at + 1:.0f}")
    title = f"find out why {name} crashes on {node.name}"
    manual = f"`{log}` on {node.name} shows what preceded the last end."
    if quotes:
        what += f" The last error was {quotation(quotes[0].text)}."
        title = f"correct the error of {name} on {node.name}"
    elif last.status.endswith("/KILL"):
        title = f"find out what kills {name} on {node.name}"
        manual += " SIGKILL comes from another program, such as a watchdog script, or from the kernel's OOM killer."
    else:
        dumps = command("coredumpctl", "info", DAEMON_TAGS[last.daemon][0])
        manual += f" If systemd-coredump is installed, `{dumps}` shows where the program has crashed."
    evidence = [Evidence(quote.text, node.name, quote.source) for quote in quotes[1:3]]
    return replace(_finding(node, ends, what, Remedy(title, node.name, manual=manual)), evidence=tuple(evidence))


def _stop_loop(node: NodeEvidence, ends: Sequence[DaemonEnd]) -> Finding | None:
    """An operator may restart a daemon a few times, so this needs a job that precedes the stops, or a fixed rhythm."""
    name = _NAMES[ends[-1].daemon]
    what = f"{name} keeps being restarted on {node.name} ({_how_often(ends)})"
    job = _common_job(node, ends[-_COMPARED:])
    if job is None:
        requests = [replace(end, at=_requested_at(node, end)) for end in ends]
        if not _has_rhythm(ends) and not _has_rhythm(requests):
            return None
        manual = (
            f"No unit or cron job started just before the stops. Look for a running script or a monitoring agent with "
            f"`ps -ef --forest` on {node.name}, and end it."
        )
        remedy = Remedy(f"find out what restarts {name} on {node.name}", node.name, manual=manual)
        return _finding(node, ends, f"{what}.", remedy)
    if job.unit:
        timer = node.runs.timers.get(job.unit)
        culprit = timer or job.unit
        manual = f"Run `{command('systemctl', 'disable', '--now', culprit)}` on {node.name}."
        test = f"Run `{command('systemctl', 'cat', job.unit)}` on {node.name}, and see whether it restarts {name}."
    else:
        culprit = f'the cron job "{job.command}"'
        search = command("grep", "-rF", job.command, "/etc/crontab", "/etc/cron.d", "/var/spool/cron")
        manual = f"Run `{search}` on {node.name}, and remove or correct the line that it shows."
        test = f"Read that command on {node.name}, and see whether it restarts {name}."
    remedy = Remedy(f"disable {culprit} on {node.name}", node.name, manual=manual)
    finding = _finding(node, ends, f"{what} by {culprit}.", remedy)
    why = f"{job.unit or 'That job'} started just before each of the last stops. {finding.why}"
    return replace(finding, why=why, basis=inferred(test))


def _common_job(node: NodeEvidence, ends: Sequence[DaemonEnd]) -> StartedJob | None:
    """Return the job that started before each of the stops. Of several, the one with the daemon's name is likelier."""
    before_each = []
    for end in ends:
        stop = moment(_requested_at(node, end))
        jobs = [job for job in node.runs.jobs if belongs_to(lasting(job.at, job.at + _JOB_DELAY), stop)]
        before_each.append({replace(job, at=0.0) for job in jobs if not _is_of_stack(job)})
    common = sorted(set.intersection(*before_each), key=lambda job: (job.unit, job.command))
    named = [job for job in common if ends[-1].daemon in job.unit + job.command]
    candidates = named or common
    return candidates[0] if len(candidates) == 1 else None


def _requested_at(node: NodeEvidence, end: DaemonEnd) -> float:
    """systemd stops corosync only after Pacemaker has stopped its resources."""
    if end.daemon != "corosync":
        return end.at
    for other in node.runs.ends:
        is_same_run = (end.started_at or 0.0) <= other.at <= end.at
        is_last = not any(later.started_at and other.at < later.started_at < end.at for later in node.runs.ends)
        if other.daemon == "pacemaker" and not other.status and is_same_run and is_last:
            return other.at
    return end.at


def _is_of_stack(job: StartedJob) -> bool:
    """The restart starts the cluster's units, a login those of its user, and a query systemd's own helpers."""
    name = job.unit.removesuffix(".service")
    return name in (*DAEMON_TAGS, "corosync-notifyd") or name.startswith(_BYSTANDERS)


def _finding(node: NodeEvidence, ends: Sequence[DaemonEnd], what: str, remedy: Remedy) -> Finding:
    is_corosync = ends[-1].daemon == "corosync"
    consequence = "the node leaves the cluster" if is_corosync else "the node's resources are interrupted"
    return Finding(
        Severity.ERROR,
        RESTARTS if is_corosync else PACEMAKER_RESTARTS,
        what,
        node=node.name,
        why=f"Each time, {consequence}. The last time was at {format_clock(ends[-1].at)}.",
        remedies=(remedy,),
        breaks=(Subject(Part.PACEMAKER, node.name),),
        overdue_in=overdue_in([end.at for end in ends], node.now),
        basis=REPORTED,
    )
