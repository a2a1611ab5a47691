"""What is wrong with the ring and why, now or at a past moment; and a report with all the evidence."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass

from corotui import __version__
from corotui.cluster.events import Note, ProgressState
from corotui.cluster.finding import TRANSIENT_CODES, Finding
from corotui.directory import Directory
from corotui.doctor.diagnose import with_probe
from corotui.doctor.examine import Examination, examine
from corotui.doctor.gather import past_logs
from corotui.doctor.past_events import AFTER, BEFORE, judge_past
from corotui.doctor.report import Bundle, PastChange
from corotui.ring import query as ring_query
from corotui.ring.expected import names_from_conf
from corotui.ring.history.store import latest_events
from corotui.rollout.history.generations import GenerationStore, describe_changes
from corotui.rollout.history.journal import Journal
from corotui.ssh.fanout import Shells
from corotui.workflow.local_state import LocalState
from corotui.workflow.missed_changes import missed_change_findings
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.state import WorkflowState

_VERIFY_LIMIT = 30.0  # seconds
_VERIFY_INTERVAL = 2.0  # seconds between two diagnoses after a fix
_PATIENCE = 15.0
"""Seconds for which a change that failed waits for the doctor before it is undone."""
_MAX_CHANGES = 50
"""The most rollouts that a report names, and the most configurations."""
_MAX_EVENTS = 500
"""The most changes of the ring that a report names."""
_SECONDS_OF_RING = 7 * 86400
"""How far back the changes of the ring in a report go."""


@dataclass
class Doctor(Operations):
    """Asks the doctor, and keeps the findings in `state.doctor`."""

    directory: Directory
    shells: NodeShells
    local: LocalState

    async def diagnose(self, at: float | None = None) -> None:
        """Gathers evidence on all nodes, and puts the doctor's findings into `state.doctor`, likely causes first.

        While a node hangs, the state already has what the other nodes show. A recent probe between the nodes counts as
        evidence, too. `at`: a past moment that is explained instead of the present, in Unix seconds.
        """
        if at is not None:
            await self._explain_past(at)
            return

        def show(found: Examination) -> None:
            probe, findings = self.state.probe, found.findings
            if probe is not None:
                findings = with_probe(findings, probe.findings, time.monotonic() - probe.at)
            missed = missed_change_findings(self.directory)
            self.store.update(doctor=(*findings, *missed), evidence=found.nodes)

        def show_early(found: Examination) -> None:
            show(found)
            if found.findings:
                self.store.report(Note(text=f"So far: {found.findings[0].what}"))

        async with self.store.busy("asking the doctor"):
            self.local.refresh_if_changed()
            shells = await self.shells.opening()
            state = self.state
            show(await examine(shells, cluster=state.cluster, conf=state.conf, early=show_early))

    async def _explain_past(self, at: float) -> None:
        """Puts into `state.doctor` what went wrong around `at`, from the ring's history and the nodes' logs."""
        async with self.store.busy("asking the nodes for their logs"):
            since, until = at - BEFORE, at + AFTER
            events = await asyncio.to_thread(latest_events, self.directory, since)
            shells = await self.shells.opening()
            logs = await past_logs(shells, since, until)
            names = names_from_conf(self.state.conf, self.state.cluster.nodes)
            if not names:  # the logs name nodes by id, and there is no corosync.conf that says whose ids these are
                views = (await ring_query.query_ring(shells, self.expected_ring)).nodes
                names = {view.node_id: view.name for view in views if view.node_id is not None}
            findings = judge_past(at, [event for event in events if event.at <= until], logs, names)
            self.store.update(doctor=findings)

    async def verify_fix(self, fixed: Sequence[Finding]) -> None:
        """Diagnoses again until these findings are gone, for at most 30 s: a ring needs some seconds to form."""
        async with self.store.busy("waiting until the fix takes effect"):
            fixed_nodes = {(finding.code, finding.node) for finding in fixed}
            fixed_codes = {code for code, node in fixed_nodes if node is None}
            deadline = time.monotonic() + _VERIFY_LIMIT
            while True:
                await self.diagnose()
                remaining = [
                    finding
                    for finding in self.state.doctor or ()
                    if (finding.code, finding.node) in fixed_nodes
                    or finding.code in fixed_codes
                    or finding.code in TRANSIENT_CODES
                ]
                if not remaining or time.monotonic() > deadline or self.store.stop_request.requested:
                    return
                await asyncio.sleep(_VERIFY_INTERVAL)

    async def examine_briefly(self, conf: bytes, shells: Shells) -> tuple[Finding, ...]:
        """Returns what the doctor finds within _PATIENCE seconds, even if some nodes have not answered by then."""
        found: list[Examination] = []
        with suppress(TimeoutError):
            async with asyncio.timeout(_PATIENCE):
                cluster = self.state.cluster
                found.append(await examine(shells, cluster=cluster, conf=conf, early=found.append))
        return found[-1].findings if found else ()


def make_bundle(state: WorkflowState, directory: Directory, now: float) -> Bundle:
    """The report after a diagnosis, whose evidence is in the state. `now`: Unix seconds."""
    return Bundle(
        cluster=state.cluster,
        nodes=state.evidence,
        conf=state.conf,
        made_at=now,
        made_by=__version__,
        history=tuple(sorted(_past_changes(directory, now), key=lambda change: -change.at)),
    )


def _past_changes(directory: Directory, now: float) -> Iterator[PastChange]:
    """Yields recent changes of the ring, rollouts with the steps that failed, and what each corosync.conf changed."""
    for event in latest_events(directory, now - _SECONDS_OF_RING)[-_MAX_EVENTS:]:
        yield PastChange(event.at, event.text, (event.detail,) if event.detail else ())
    with Journal(directory) as journal:
        for run in journal.runs(_MAX_CHANGES):
            failed = (entry for entry in journal.entries(run.id) if entry.state is ProgressState.FAILED)
            details = tuple(f"{entry.step} failed on {entry.node or 'all nodes'}: {entry.detail}" for entry in failed)
            yield PastChange(run.began, f"{run.title}: {run.state.value}", details)
        store = GenerationStore(directory, journal)
        generations = store.all()[-_MAX_CHANGES:]
        changes = describe_changes([store.read_conf(generation.number) for generation in generations])
    for generation, change in zip(generations, changes, strict=True):
        yield PastChange(generation.at, f"corosync.conf, generation {generation.number}: {change}")
