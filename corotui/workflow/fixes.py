"""Runs the remedies of findings on the nodes, and installs missing software."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from corotui.cluster.finding import Finding, Remedy, RollOut
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_list
from corotui.directory import Directory
from corotui.errors import NodeUnreachableError, RefusedError, WorkError
from corotui.remedies import run_remedies
from corotui.ssh.lock import ClusterLock
from corotui.workflow.builds import Builds
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.nodes import Nodes
from corotui.workflow.operations import Operations
from corotui.workflow.rollout import Rollout
from corotui.workflow.state import ProgressKind


@dataclass
class Fixes(Operations):
    """Fixes findings and installs corosync and Pacemaker."""

    directory: Directory
    shells: NodeShells
    nodes: Nodes
    builds: Builds
    rollout: Rollout

    async def fix(self, findings: Sequence[Finding]) -> None:
        """Runs what fixes these findings on the nodes, then gathers facts again.

        A rollout comes last, and once, if it is the remedy of any finding.
        """
        async with self.store.busy("fixing"):
            remedies = runnable_remedies(findings)
            first = [remedy for remedy in remedies if remedy.action != RollOut()]
            if first:
                nodes = dict.fromkeys(remedy.node or self.state.node_names[0] for remedy in first)
                async with self.shells.locked("fix", tuple(nodes)) as lock:
                    await self._run_remedies(first, lock, ProgressKind.FIX, "Fixing")
            if first != remedies:
                await self.rollout.apply()

    async def _run_remedies(
        self, remedies: Sequence[Remedy], lock: ClusterLock, kind: ProgressKind, title: str
    ) -> None:
        if not remedies:
            return
        with self.store.progress(kind, title, (lock.holder.step,)):
            results = await run_remedies(
                remedies,
                await self.shells.open(),
                self.store.report,
                stop=self.store.stop_request,
                conf=self.directory.read_conf(),
                lock=lock,
            )
            errors = [result.error for result in results if result.error is not None]
            if not any(isinstance(error, NodeUnreachableError) for error in errors):
                await self.nodes.refresh_facts()
            if errors:
                left = {each.node for each in results if each.skipped} - {each.node for each in results if each.error}
                skipped = [f"Nothing was done on {format_list(sorted(left))}."] if left else []
                raise WorkError(" ".join([*map(str, errors), *skipped]), changed="")

    async def install(self) -> None:
        """Installs corosync on the nodes without it, by the method that cluster.toml names, then a planned Pacemaker.

        Raises RefusedError if cluster.toml says that a corosync is present that is missing.
        """
        async with self.store.busy("installing"):
            state = self.state
            missing, method = state.nodes_without_corosync, state.cluster.install.method
            if missing and method is InstallMethod.PRESENT:
                raise RefusedError(
                    f"corosync is not on {', '.join(missing)}, and cluster.toml says it is present.",
                    next_step='Install it there, or say method = "package".',
                )
            nodes = tuple(dict.fromkeys((*state.nodes_to_install, *state.awaited.get("Pacemaker", ()))))
            async with self.shells.locked("install", nodes) as lock:
                if missing and method is InstallMethod.SOURCE:
                    await self.builds.install_on(state.nodes_to_install)
                remedies = runnable_remedies(self.state.packages_missing)
                await self._run_remedies(remedies, lock, ProgressKind.INSTALL, "Installing")
            left = [f"{name} is still not on {', '.join(nodes)}." for name, nodes in self.state.awaited.items()]
            if left:
                raise WorkError(" ".join(left), changed="", next_step="The log shows what the nodes printed.")


def runnable_remedies(findings: Sequence[Finding]) -> list[Remedy]:
    """Returns what fixes these findings, without repeats."""
    return list(dict.fromkeys(remedy for finding in findings for remedy in finding.chosen_remedies))
