"""Plan, build, install and remove corosync packages from release archives."""

import time
from collections.abc import Coroutine, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.events import ProgressState
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_count, format_list
from corotui.directory.directory import Directory
from corotui.errors import NOTHING_CHANGED, CorotuiError, NodeUnreachableError, RefusedError, WorkError
from corotui.loading import load_remaining_code
from corotui.setup.source.archives import UnverifiedArchive, fetch_unverified
from corotui.setup.source.build_plan import BuildPlan, BuildResult
from corotui.setup.source.installation import INSTALL, TOOLS
from corotui.setup.source.package_lock import wait_for_package_locks
from corotui.setup.source.package_store import package_store_of
from corotui.setup.source.pipeline import (
    ARCHIVES,
    build_all,
    download_step,
    install,
    make_build_plan,
    query_build_plan,
    refuse_unavailable,
    remove,
    unbuilt_platforms,
)
from corotui.setup.source.releases import (
    BuildOptions,
    Release,
    options_from_cluster,
    read_manifest,
    releases_to_build,
    select_releases,
)
from corotui.ssh.fanout import Shells, cancel_on_stop
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.setup.installation_record import Installations
from corotui.workflow.setup.nodes import Nodes
from corotui.workflow.setup.software import build_node, describe_build, pacemaker_conflict
from corotui.workflow.state import InstallFailure, ProgressKind

_BUILT_IS_KEPT = "Completed builds are kept and will be reused."


@dataclass
class Builds(Operations):
    """Builds packages from release archives, and installs or removes them."""

    directory: Directory
    shells: NodeShells
    nodes: Nodes
    installations: Installations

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
                async with self.installations.recorded():
                    work = build_all(shells.ok, facts, self.directory, self.store.report, options)
                    return await self._run_until_stop("Building", work)

    async def install(self, options: BuildOptions) -> None:
        """Build any missing packages and install them on all nodes."""
        async with self.store.busy("installing corosync"):
            shells, facts = await self._all_nodes()
            async with self.shells.locked("install"), self.installations.recorded():
                await self.wait_for_package_locks(list(facts))
                work = install(self.state.cluster, shells, facts, self.directory, self.store.report, options=options)
                await self._run_until_stop("Building and installing", work)
                await self.nodes.refresh_facts()

    async def describe_pending(self) -> tuple[str, ...]:
        """Return what `install_pending` would do on the build nodes. Raises the error that would prevent the build."""
        state = self.state
        if state.cluster.install.method is not InstallMethod.SOURCE or not state.nodes_to_install:
            return ()
        if conflict := pacemaker_conflict(state):
            raise RefusedError(conflict, next_step="Choose corosync 2 or later.")
        releases = releases_to_build(state.cluster.install)
        facts, options = self._pending()
        shells = (await self.shells.open()).for_nodes(facts)
        shells.raise_first()
        plan = await make_build_plan(shells.ok, facts, releases, options)
        unbuilt = unbuilt_platforms(plan, package_store_of(self.directory))
        refuse_unavailable(unbuilt, facts)
        return tuple(describe_build(plan, [target.build_node for target in unbuilt]))

    async def install_pending(self) -> None:
        """Build the release in cluster.toml and install it where it is needed. The caller holds the locks."""
        state = self.state
        facts, options = self._pending()
        releases = releases_to_build(state.cluster.install)
        steps = (ARCHIVES, TOOLS, *(release.component for release in releases), INSTALL)
        shells = await self.shells.open()
        report = self.store.report
        connected = shells.for_nodes(facts)
        connected.raise_first()
        plan = await query_build_plan(connected.ok, facts, releases, options)
        if unbuilt := unbuilt_platforms(plan, package_store_of(self.directory)):
            activity = f"building {releases[-1].label} on {format_list([target.build_node for target in unbuilt])}"
            title = "Building and installing"
            stopped = WorkError("The build was stopped.", changed=_BUILT_IS_KEPT)
        else:
            activity = f"installing {releases[-1].label} on {format_count(len(facts), 'node')}"
            title = "Installing"
            stopped = WorkError("The installation was stopped.", changed=_BUILT_IS_KEPT)
        async with self.store.busy(activity):
            with self.store.progress(ProgressKind.INSTALL, title, steps):
                work = install(
                    state.cluster, shells, facts, self.directory, report, options=options, may_stop=state.nodes_to_stop
                )
                await cancel_on_stop(work, self.store.stop_request, stopped=stopped)
                await self.nodes.refresh_facts()

    async def wait_for_package_locks(self, names: Sequence[str]) -> None:
        """Wait while another program changes the packages of these nodes. Raises WorkError if the wait is stopped."""
        shells = await self.shells.open(names)
        with self.store.progress(ProgressKind.INSTALL, "Installing"):
            await wait_for_package_locks(shells, self.state.facts, self.store.report, self.store.stop_request)

    def _pending(self) -> tuple[dict[str, NodeFacts], BuildOptions]:
        """Return the facts of the nodes that need the build, and its options."""
        state = self.state
        facts = {name: state.facts[name] for name in state.nodes_to_install}
        return facts, replace(options_from_cluster(state.cluster), build_node=build_node(state))

    async def download_unverified(self, release: Release, mirror: str) -> UnverifiedArchive:
        """Download an archive, so that the operator can confirm its checksum. Changes no setting and no node."""
        async with self.store.busy(f"downloading {release.label}"):
            with (
                self.failure_recorded(),
                self.store.progress(ProgressKind.INSTALL, "Downloading", (ARCHIVES,)),
                download_step([release], self.store.report) as count,
            ):
                work = fetch_unverified(release, mirror=mirror, count=count)
                stopped = WorkError("The download was stopped.")
                return await cancel_on_stop(work, self.store.stop_request, stopped=stopped)

    @contextmanager
    def failure_recorded(self) -> Iterator[None]:
        """Keep an error of the block in the state, with the progress at that moment."""
        self.store.update(install_failure=None, progress=None)
        try:
            yield
        except CorotuiError as error:
            progress = self.state.progress
            downloads = progress.cells.get(ARCHIVES, {}) if progress else {}
            is_download = any(cell.state is ProgressState.FAILED for cell in downloads.values())
            tools = progress.cells.get(TOOLS, {}) if progress else {}
            states = {cell.state for cell in tools.values()}
            was_cut_off = ProgressState.FAILED in states and isinstance(error, NodeUnreachableError)
            if error.changed == NOTHING_CHANGED and ProgressState.DONE in states:
                error.changed = f"The build tools stay installed. {_BUILT_IS_KEPT}"
            elif error.changed == NOTHING_CHANGED and was_cut_off:
                error.changed = "Some build tools may have been installed."  # the error knows only its own command
            failure = InstallFailure(error, self.state.cluster.install, time.time(), progress, is_download)
            self.store.update(install_failure=failure)
            raise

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

    async def _run_until_stop[T](
        self, title: str, work: Coroutine[object, object, T], *, stopped: str = _BUILT_IS_KEPT
    ) -> T:
        """Run `work` and show its progress. `work` is cancelled on a stop request and must then clean up.

        Raises WorkError if the work was stopped. `stopped` is the text in the error that describes the state of the
        nodes.
        """
        load_remaining_code()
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
