"""Keeps an existing quorum device voting through a rollout: restarts corosync-qdevice, and verifies the vote."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.plan.device import has_device, needs_device_restart
from corotui.cluster.events import Purpose
from corotui.cluster.limits import joined
from corotui.conf.document import cluster_name, parse
from corotui.engine.nodes.node_plan import STARTS
from corotui.engine.nodes.service import RESET_AND_START_DEVICE
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.query import query_ring
from corotui.monitor.quorum_device.qdevice import SCRIPT, QdeviceReport, find_qdevice_faults, parse_report
from corotui.ssh.fanout import Shells, StopRequest, attempts, on_each

VOTE_LIMIT = 40.0
"""The timeout for all nodes to count the quorum device's vote, in seconds.

A node retries a failed connection to qnetd after 8 s.
"""
_RELOAD_LIMIT = 15.0  # seconds; a reload does not interrupt the connection to qnetd
_STEADY_SECONDS = 2.0
_STEADY_SAMPLES = 4
_PAUSE = 0.5

_STOP = "systemctl stop corosync-qdevice"


async def query_device(shells: Shells) -> list[QdeviceReport]:
    """Return each node's quorum device report. If a query fails, the report contains the error."""

    async def query(name: str) -> QdeviceReport:
        return parse_report(name, await SCRIPT.run(shells.shell(name)))

    results = await on_each(shells.by_node, query)
    return [
        QdeviceReport(name, error=result.what) if isinstance(result, CorotuiError) else result
        for name, result in results.by_node.items()
    ]


async def restart_device(run: RolloutRun) -> None:
    """Restart corosync-qdevice on the running nodes if the rollout or its rollback changed the daemon's settings.

    All daemons stop before any starts, because qnetd rejects a node whose algorithm or tie breaker differs from that of
    the connected nodes. A failure is only reported, because it also shows as a missing vote.
    """
    if not needs_device_restart(run.plan):
        return
    ring = await query_ring(run.shells.for_nodes(run.plan.names), run.plan.expected_ring)
    if _depends_on_device(ring):
        run.note("corosync-qdevice was not restarted, because the cluster has no quorum without its vote.")
        return
    names = [view.name for view in ring.nodes if view.is_responding]
    run.note(f"Restarting corosync-qdevice on {joined(names)}.")
    for line in (_STOP, RESET_AND_START_DEVICE):
        await _run_on(run, names, line)


async def _run_on(run: RolloutRun, names: Sequence[str], line: str) -> None:
    async def change(name: str) -> None:
        (await run.shells.shell(name).run(line, privileged=True, timeout=60)).expect()

    for name, error in (await on_each(names, change)).errors.items():
        run.note(f"Could not restart corosync-qdevice: {error.what}", name)


def _depends_on_device(ring: Ring) -> bool:
    members = [view for view in ring.nodes if view.name in ring.members]
    if not ring.quorate or not members:
        return False
    own = max((view.total_votes or 0) - _device_votes(view) for view in members)
    return own < max(view.quorum or 0 for view in members)


def _device_votes(view: NodeView) -> int:
    return (view.device.votes or 0) if view.device else 0


async def missing_votes(
    shells: Shells, expected: ExpectedRing, name: str, limit: float, stop: StopRequest | None = None
) -> dict[str, str]:
    """Wait until every member counts the device's vote steadily. Return the problem on each node that does not.

    `name` is the cluster name. A vote that lapses only every few seconds can outlast the samples, so the daemon's
    polling interval is checked as well.
    """
    since = 0.0
    samples = 0
    lapsed: set[str] = set()
    members: list[str] = []
    async for _ in attempts(limit, _PAUSE):
        ring = await query_ring(shells, expected, purpose=Purpose.POLL)
        views = [view for view in ring.nodes if view.name in ring.members and view.reachable]
        members = [view.name for view in views]
        if silent := {view.name for view in views if not _device_votes(view)}:
            lapsed = silent
            samples = 0
        else:
            since = since if samples else time.monotonic()
            samples += 1
        if samples >= _STEADY_SAMPLES and time.monotonic() - since >= _STEADY_SECONDS:
            lapsed = set()
            break
        if stop is not None and stop.requested:
            break
    reports = await query_device(shells.for_nodes(members))
    lapsed |= {report.node for report in reports if report.polls_too_slowly}
    faults = find_qdevice_faults(reports, name, members)
    return {
        node: next((fault.what for fault in faults if fault.node in (node, None)), f"{node} does not count the vote.")
        for node in sorted(lapsed)
    }


async def device_problems(run: RolloutRun, ring: Ring | None, conf: bytes | None) -> dict[str, str]:
    """Return the problem on each member that lacks the vote of the device in `conf`, which the nodes are now running.

    A device that the rollout adds is not checked, because `qdevice add` starts it afterwards. A vote that was
    already missing is only reported, so that an outage of qnetd does not make unrelated changes fail.
    """
    plan = run.plan
    is_new = plan.current_conf is not None and not has_device(plan.current_conf)
    if conf is None or not has_device(conf) or is_new or ring is None or not ring.quorate:
        return {}
    run.note("Verifying the vote of the quorum device.")
    restarted = needs_device_restart(plan) or any(
        node.service_action in STARTS or node.adds_device for node in plan.nodes
    )
    shells = run.shells.for_nodes(name for name in plan.names if name in ring.members)
    name = cluster_name(parse(conf)) or ""
    limit = VOTE_LIMIT if restarted else _RELOAD_LIMIT
    problems = await missing_votes(shells, plan.expected_ring, name, limit, run.stop)
    if problems and plan.lacked_device_vote and not needs_device_restart(plan):
        run.note("The quorum device is not voting, as before this change. Run `corotui qdevice status` for the cause.")
        return {}
    return problems


def with_device_problems(outcome: Outcome, problems: Mapping[str, str], ring: Ring | None = None) -> Outcome:
    """Return the outcome with the missing votes. The cluster then counts as unhealthy, so the command fails."""
    if not problems:
        return outcome
    ring = ring or outcome.ring
    return replace(
        outcome,
        what=f"{outcome.what} However, the quorum device is not voting on {joined(list(problems))}.",
        ring=ring and replace(ring, healthy=False),
        problems={**problems, **outcome.problems},
        next_step="Run `corotui qdevice status` to find the cause.",
    )


def failed_device_change(run: RolloutRun, problems: Mapping[str, str]) -> Outcome | None:
    """Return the failure to roll back if the device stopped voting after its settings changed; otherwise None."""
    if not problems or not needs_device_restart(run.plan) or run.keep_failed or run.stop.requested:
        return None
    what = "The quorum device did not vote with the new settings."
    return Outcome(RolloutStatus.FAILED, what, problems=problems, generation=run.generation)
