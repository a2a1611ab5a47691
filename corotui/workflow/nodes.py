"""What is done on nodes before a rollout: connect, gather facts, run remedies, install corosync, probe the links."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.cluster.events import Connection, Note
from corotui.cluster.finding import Finding, Remedy, RollOut
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_list
from corotui.conf.document import names_to_resolve, parse
from corotui.conf.summary import summarise
from corotui.errors import NodeUnreachableError, RefusedError, UsageError, WorkError
from corotui.facts.gather import gather_all
from corotui.facts.model import NodeFacts
from corotui.network.probe_report import report_probe
from corotui.network.probing.observations import (
    Observations,
    ProbePath,
    configured_paths,
    configured_qnetd,
    on_free_ports,
    proposed_paths,
)
from corotui.network.probing.observe import PATIENCE, STEPS, observe
from corotui.remedies import run_remedies
from corotui.source.releases import release_for
from corotui.ssh.fanout import Shells, on_each
from corotui.ssh.lock import ClusterLock
from corotui.workflow.link_selection import conf_with_links
from corotui.workflow.operations import Operations
from corotui.workflow.state import ProgressKind, WorkflowState

_LITTLE_PATIENCE = 2.0
"""Seconds that a probe waits for a slow node if a tool of some node hung while facts were gathered: that has cost time
already."""


_FRESH = 30.0
"""Seconds after which facts are gathered again before a probe is judged by them."""


class Nodes(Operations):
    """Connects to the nodes, gathers their facts, mends and installs what is missing, and probes the links."""

    async def connect(self) -> None:
        """Opens connections to all nodes at once. Each failure is kept in the status of its node."""
        async with self.workflow.busy("connecting"):
            self.shells.forget_failures()
            await self.shells.open()

    async def discover(self, names: Sequence[str] | None = None, *, again: bool = False) -> None:
        """Gathers the facts of all nodes (or of `names`), and derives links and findings from them.

        `again`: nodes that could not be reached a moment ago are tried again.
        """
        async with self.workflow.busy("asking the nodes for facts"):
            if again:
                self.shells.forget_failures()
            await self.refresh_facts(names)

    async def refresh_facts(self, names: Sequence[str] | None = None) -> None:
        """Gathers facts as part of another operation. Each node is asked as soon as it is connected."""
        conf = self.state.conf
        used_names = names_to_resolve(parse(conf)) if conf is not None else ()
        to_resolve = (*self.state.node_names, *used_names)
        await self.shells.connections()  # once, not for each node

        async def ask(name: str) -> NodeFacts:
            """Shows the facts as they come: no node waits for one that hangs."""
            shells = await self.shells.open([name])
            results = await gather_all(shells, names=to_resolve)
            if shells.ok:
                self.shells.keep_errors(results.errors)
            if error := results.errors.get(name):
                self.workflow.update_node(
                    name, connection=Connection.FAILED, error=error.what, failure=error, live=False
                )
                raise error
            self.workflow.update_node(name, facts=results.ok[name], live=True)
            return results.ok[name]

        new_facts = (await on_each(names if names is not None else self.state.node_names, ask)).ok
        await self.workflow.judge_aside()
        if self.state.proposed_conf is not None and self.state.conf is None:
            self.workflow.update(proposed_conf=None)
            with suppress(UsageError):  # no link reaches every node any more, so nothing can be proposed
                self.workflow.edit.propose_conf()
        # In a thread: leaving secrets out of a hostile corosync.conf of 256 KiB takes 40 ms.
        await asyncio.to_thread(self.saved.save_facts, new_facts)

    async def fix(self, findings: Sequence[Finding]) -> None:
        """Runs what fixes these findings on the nodes, then gathers facts again.

        A rollout comes last, and once, if it is the remedy of any finding.
        """
        async with self.workflow.busy("fixing"):
            remedies = runnable_remedies(findings)
            first = [remedy for remedy in remedies if remedy.action != RollOut()]
            if first:
                nodes = dict.fromkeys(remedy.node or self.state.node_names[0] for remedy in first)
                async with self.locked("fix", tuple(nodes)) as lock:
                    await self._run_remedies(first, lock, ProgressKind.FIX, "Fixing")
            if first != remedies:
                await self.workflow.rollout.apply()

    async def _run_remedies(
        self, remedies: Sequence[Remedy], lock: ClusterLock, kind: ProgressKind, title: str
    ) -> None:
        if not remedies:
            return
        with self.progress(kind, title, (lock.holder.step,)):
            results = await run_remedies(
                remedies,
                await self.shells.open(),
                self.workflow.report,
                stop=self.workflow.stop_request,
                conf=self.directory.read_conf(),
                lock=lock,
            )
            errors = [result.error for result in results if result.error is not None]
            if not any(isinstance(error, NodeUnreachableError) for error in errors):
                await self.refresh_facts()
            if errors:
                left = {each.node for each in results if each.skipped} - {each.node for each in results if each.error}
                skipped = [f"Nothing was done on {format_list(sorted(left))}."] if left else []
                raise WorkError(" ".join([*map(str, errors), *skipped]), changed="")

    async def install(self) -> None:
        """Installs corosync on the nodes without it, by the method that cluster.toml names, then a planned Pacemaker.

        Raises RefusedError if cluster.toml says that a corosync is present that is missing.
        """
        async with self.workflow.busy("installing"):
            state = self.state
            missing, method = state.nodes_without_corosync, state.cluster.install.method
            if missing and method is InstallMethod.PRESENT:
                raise RefusedError(
                    f"corosync is not on {', '.join(missing)}, and cluster.toml says it is present.",
                    next_step='Install it there, or say method = "package".',
                )
            nodes = tuple(dict.fromkeys((*state.nodes_to_install, *state.awaited.get("Pacemaker", ()))))
            async with self.locked("install", nodes) as lock:
                if missing and method is InstallMethod.SOURCE:
                    await self.workflow.builds.install_on(state.nodes_to_install)
                remedies = runnable_remedies(self.state.packages_missing)
                await self._run_remedies(remedies, lock, ProgressKind.INSTALL, "Installing")
            left = [f"{name} is still not on {', '.join(nodes)}." for name, nodes in self.state.awaited.items()]
            if left:
                raise WorkError(" ".join(left), changed="", next_step="The log shows what the nodes printed.")

    async def probe(self) -> None:
        """Sends UDP between all pairs of nodes on all links of the ring. What blocks the packets becomes a finding."""
        async with self.workflow.busy("probing the links between all pairs of nodes"):
            if any(time.time() - facts.taken_at > _FRESH for facts in self.state.facts.values()):
                await self.refresh_facts()  # an address or a carrier may have gone since
            seen = await self._observe(await self.shells.open(), paths_to_probe(self.state))
            state, document = self.state, parse(self.state.conf or b"")
            # In a thread: 32 nodes on 2 links take 0.1 s.
            report = await asyncio.to_thread(report_probe, seen, document, state.node_names, state.facts, self.release)
            for summary in report.summaries:
                self.workflow.report(Note(text=f"{summary}."))
            self.workflow.update(probe=replace(report, at=time.monotonic()))
            await self.workflow.judge_aside()

    async def _observe(self, shells: Shells, paths: tuple[ProbePath, ...]) -> Observations:
        """Probes, and shows how far each node is. Afterwards the state shows the earlier progress again."""
        before = self.state.progress
        one_hangs = any(facts.hung for facts in self.state.facts.values())
        try:
            with self.progress(ProgressKind.PROBE, "Probe", STEPS):
                return await observe(
                    shells,
                    paths,
                    configured_qnetd(summarise(self.state.conf, self.release)) if self.state.conf else None,
                    patience=_LITTLE_PATIENCE if one_hangs else PATIENCE,
                    report=self.workflow.report,
                )
        finally:
            self.workflow.update(progress=before)


def runnable_remedies(findings: Sequence[Finding]) -> list[Remedy]:
    """Returns what fixes these findings, without repeats."""
    return list(dict.fromkeys(remedy for finding in findings for remedy in finding.chosen_remedies))


def paths_to_probe(state: WorkflowState) -> tuple[ProbePath, ...]:
    """The links and ports of corosync.conf, with newly selected links; without a file, those that a new file gets."""
    release = release_for(state.facts, state.cluster.install)
    conf = None
    with suppress(RefusedError):
        conf = conf_with_links(state) if state.conf is not None else None
    configured = configured_paths(summarise(conf, release), state.facts, state.links) if conf is not None else ()
    paths = configured or proposed_paths(tuple(state.selected_links.values()), grammar=release.grammar)
    return on_free_ports(paths, state.facts)
