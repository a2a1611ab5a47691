"""Plan, build, install and remove corosync packages from release archives."""

from __future__ import annotations

from collections.abc import Coroutine, Mapping, Sequence
from typing import TypeVar

from corotui.classes import dataclass
from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.facts.model import NodeFacts
from corotui.source.build_plan import BuildPlan, BuildResult
from corotui.source.pipeline import build_all, install, make_build_plan, remove
from corotui.source.releases import BuildOptions, read_manifest, select_releases
from corotui.ssh.fanout import Shells, cancel_on_stop
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.nodes import Nodes
from corotui.workflow.operations import Operations
from corotui.workflow.state import ProgressKind

T = TypeVar("T")
_BUILT_IS_KEPT = "Completed builds are kept and will be reused."


@dataclass
class Builds(Operations):
    """Builds packages from release archives, and installs or removes them."""

    directory: Directory
    shells: NodeShells
    nodes: Nodes

    async def plan(self, options: BuildOptions) -> BuildPlan:
        """Return a plan that lists the packages to build and the nodes to build them on. Changes nothing."""
        async with self.store.busy("planning the build"):
            shells, facts = await self._all_nodes()
            releases = select_releases(
                read_manifest(), options.version, options.own_releases, extra=options.extra_components
            )
            return await make_build_plan(shells.ok, facts, releases, options)

    async def build(self, options: BuildOptions) -> BuildResult:
        """Build the packages once for each platform among the nodes."""
        async with self.store.busy("building corosync"):
            shells, facts = await self._all_nodes()
            with self.directory.lock("build", self.store.report):
                work = build_all(shells.ok, facts, self.directory, self.store.report, options)
                return await self._run_until_stop("Building", work)

    async def install(self, options: BuildOptions) -> None:
        """Build any missing packages and install them on all nodes."""
        async with self.store.busy("installing corosync"):
            await self._all_nodes()
            async with self.shells.locked("install"):
                await self.install_on(self.state.node_names, options)

    async def install_on(self, names: Sequence[str], options: BuildOptions | None = None) -> None:
        """Build and install the packages as part of another operation, which already holds the locks.

        The options default to those in cluster.toml.
        """
        facts = {name: self.state.facts[name] for name in names}
        shells = await self.shells.open()
        work = install(self.state.cluster, shells, facts, self.directory, self.store.report, options=options)
        await self._run_until_stop("Building and installing", work)
        await self.nodes.refresh_facts()

    async def remove(self) -> tuple[str, ...]:
        """Remove the packages that corotui installed on all nodes. Return the names of the changed nodes."""
        async with self.store.busy("removing corosync"):
            shells, facts = await self._all_nodes()
            async with self.shells.locked("remove packages"):
                work = remove(shells.ok, facts, self.directory, self.store.report)
                removed = await self._run_until_stop(
                    "Removing", work, stopped="Run `corotui build --remove` again to remove the remaining packages."
                )
            await self.nodes.refresh_facts()
        return removed

    async def _run_until_stop(
        self, title: str, work: Coroutine[object, object, T], *, stopped: str = _BUILT_IS_KEPT
    ) -> T:
        """Run `work` and show its progress. `work` is cancelled on a stop request and must then clean up.

        Raises WorkError if the work was stopped. `stopped` is the text in the error that describes the state of the
        nodes.
        """
        error = WorkError(f"{title} was stopped.", changed=stopped)
        with self.store.progress(ProgressKind.INSTALL, title):
            return await cancel_on_stop(work, self.store.stop_request, stopped=error)

    async def _all_nodes(self) -> tuple[Shells, Mapping[str, NodeFacts]]:
        """Return the shells and facts of all nodes. Facts that were saved by an earlier session are refreshed first.

        Raises the error of an unreachable node, or an ExceptionGroup for several nodes.
        """
        shells = await self.shells.open()
        if not self.store.unreachable_nodes and any(not node.live for node in self.state.nodes):
            await self.nodes.refresh_facts()
        self.store.require_reachable()
        return shells, self.state.facts
