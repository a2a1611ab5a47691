"""Download the archives, build packages for each platform, and install them on all nodes."""

import asyncio
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from pathlib import Path

from corotui.cluster.commands import command
from corotui.cluster.events import EventSink, Note, ProgressState, StepAdvanced, StepChanged, ignore_event
from corotui.cluster.finding import Finding
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import format_count
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError, RefusedError, WorkError
from corotui.setup.prerequisites.build_node import unsigned_findings
from corotui.setup.prerequisites.package_checks import check_packages, removal, unavailable
from corotui.setup.source import build_user
from corotui.setup.source.archives import ByteCounter, fetch_all
from corotui.setup.source.build_plan import (
    BuildPlan,
    BuildResult,
    PlatformPlan,
    plan_from_facts,
    query_packages,
)
from corotui.setup.source.builder import ALREADY_BUILT, Builder
from corotui.setup.source.installation import TOOLS, NodeInstallation, baseline_store_of, on_all_nodes, stop_command
from corotui.setup.source.package_store import Package, PackageStore, package_store_of
from corotui.setup.source.recipe import job_keys, make_jobs
from corotui.setup.source.releases import BuildOptions, Release, options_from_cluster, read_manifest, select_releases
from corotui.ssh.fanout import Shells, gather_or_raise
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, PackageUse

ARCHIVES = "archives"


async def build_all(
    shells: Mapping[str, Shell],
    facts: Mapping[str, NodeFacts],
    directory: Directory,
    report: EventSink,
    options: BuildOptions,
) -> BuildResult:
    """Download the archives, prepare the build nodes and build the packages.

    Cancelling removes the build dependencies. Finished builds stay in the build directory and are reused.
    """
    releases = select_releases(read_manifest(), options.version, options.own_releases, extra=options.extra_components)
    plan = await make_build_plan(shells, facts, releases, options)
    store = package_store_of(directory)
    baselines = baseline_store_of(directory)
    pending = unbuilt_platforms(plan, store)
    _report_plan(plan, pending, report)
    refuse_unavailable(pending, facts)
    archives = await _fetch(plan.releases if pending else (), options, report)
    builders = {
        target.build_node: NodeInstallation(
            shells[target.build_node], facts[target.build_node], target.package_format, (), "", baselines, report
        )
        for target in pending
    }

    async def build(target: PlatformPlan) -> None:
        node = builders[target.build_node]
        await node.install_tools(target.missing_dependencies, target.disabled_repositories)
        account = await build_user.ensure_build_user(node.shell)
        logs = directory.make_state_dir() / "source" / "logs"
        builder = Builder(node.shell, node.facts.os, account, logs, report, archives, options.mirror)
        await builder.build(
            make_jobs(target.releases, target.platform, target.package_format, account.build_folder), store
        )

    try:
        await gather_or_raise([build(target) for target in pending])
    except asyncio.CancelledError:
        for builder in builders.values():
            if builder.is_incomplete:
                await builder.roll_back()
        raise
    finally:
        await on_all_nodes(list(builders.values()), NodeInstallation.clean_up)
    for target in plan.platforms:
        if target not in pending:
            for step in (TOOLS, *(release.component for release in target.releases)):
                report(
                    StepChanged(step=step, state=ProgressState.SKIPPED, node=target.build_node, detail=ALREADY_BUILT)
                )
    return BuildResult(plan, {target.build_node: _stored(target, store) for target in plan.platforms})


def unbuilt_platforms(plan: BuildPlan, store: PackageStore) -> list[PlatformPlan]:
    """Return the platforms whose packages are not in the store yet."""
    return [target for target in plan.platforms if not _stored(target, store)]


def _stored(target: PlatformPlan, store: PackageStore) -> tuple[Package, ...]:
    """Return the stored packages of a platform, or () if any of them has not been built yet."""
    return store.load_all(job_keys(target.releases, target.platform, target.package_format))


async def query_build_plan(
    shells: Mapping[str, Shell], facts: Mapping[str, NodeFacts], releases: Sequence[Release], options: BuildOptions
) -> BuildPlan:
    """Query the packages of the build nodes and return the build plan. Changes nothing."""
    platforms = plan_from_facts(facts, releases, options).platforms
    answers = await gather_or_raise(
        [
            query_packages(shells[target.build_node], facts[target.build_node].os, target.build_dependencies)
            for target in platforms
        ]
    )
    packages = {target.build_node: answer for target, answer in zip(platforms, answers, strict=True)}
    return plan_from_facts(facts, releases, options, packages)


async def make_build_plan(
    shells: Mapping[str, Shell], facts: Mapping[str, NodeFacts], releases: Sequence[Release], options: BuildOptions
) -> BuildPlan:
    """Return the build plan, and check whether each build node can install its dependencies. Changes nothing."""
    plan = await query_build_plan(shells, facts, releases, options)

    async def checked(target: PlatformPlan) -> PlatformPlan:
        if not target.missing_dependencies:
            return target
        node = target.build_node
        words = command(*target.missing_dependencies)
        check = await check_packages(shells[node], facts[node].os, PackageUse.BUILD, "the build dependencies", words)
        return replace(target, check=check)

    return replace(plan, platforms=tuple(await gather_or_raise([checked(target) for target in plan.platforms])))


def refuse_unavailable(targets: Sequence[PlatformPlan], facts: Mapping[str, NodeFacts]) -> None:
    """Raise RefusedError if a build node cannot install its dependencies."""
    for target in targets:
        if target.check is not None and target.check.can_install is False:
            raise refusal_of(unavailable(facts[target.build_node], target.check))
        if target.check is not None and target.check.removed:
            raise refusal_of(removal(target.build_node, target.check))


def refusal_of(finding: Finding) -> RefusedError:
    """Return the error for a finding that prevents an installation."""
    what = " ".join((finding.what, *(evidence.text for evidence in finding.evidence)))
    return RefusedError(what, next_step=finding.remedies[0].manual, codes=(finding.code,))


def _report_plan(plan: BuildPlan, unbuilt: Sequence[PlatformPlan], report: EventSink) -> None:
    for target in plan.platforms:
        built = ", ".join(release.label for release in target.releases)
        if target not in unbuilt:
            report(Note(text=f"Using the packages of {built} from an earlier build.", node=target.build_node))
            continue
        text = (
            f"Building {built} as {target.package_format} packages for {len(target.nodes)} × {target.platform.label} "
            f"under the account {build_user.USER}."
        )
        libraries = [f"{name} ({' '.join(packages)})" for name, packages in target.from_distribution.items()]
        if libraries:
            text += f" Using distribution packages for {', '.join(libraries)}."
        if target.disabled_repositories:
            text += f" Enabling the repositories {', '.join(target.disabled_repositories)}."
        report(Note(text=text, node=target.build_node))


async def _fetch(releases: Sequence[Release], options: BuildOptions, report: EventSink) -> dict[str, Path]:
    """Download the archives and return their local paths by component, or {} if the build node downloads them."""

    def report_step(state: ProgressState, detail: str) -> None:
        report(StepChanged(step=ARCHIVES, state=state, detail=detail))

    if not releases or options.fetch_on_node:
        report_step(ProgressState.SKIPPED, "the build node will download them" if releases else ALREADY_BUILT)
        return {}
    with download_step(releases, report) as count:
        fetched = await fetch_all(releases, mirror=options.mirror, cache=options.cache, count=count)
    report_step(ProgressState.DONE, f"{format_count(len(fetched), 'archive')}, verified by checksum")
    return fetched


@contextmanager
def download_step(releases: Sequence[Release], report: EventSink) -> Iterator[ByteCounter]:
    """Report the start and the failure of a download. Yields the function that reports its progress."""
    names = ", ".join(release.archive for release in releases)
    report(StepChanged(step=ARCHIVES, state=ProgressState.RUNNING, detail=names))
    try:
        yield lambda received, total: report(StepAdvanced(step=ARCHIVES, done=received, total=total))
    except CorotuiError as error:
        report(StepChanged(step=ARCHIVES, state=ProgressState.FAILED, detail=error.what))
        raise


async def install(
    cluster: Cluster,
    shells: Shells,
    facts: Mapping[str, NodeFacts],
    directory: Directory,
    report: EventSink,
    *,
    options: BuildOptions | None = None,
    may_stop: Collection[str] = (),
) -> None:
    """Build the releases selected by `options` or cluster.toml, and install them on the nodes that lack them.

    `may_stop` has the nodes that run the package's default configuration, which is stopped after the build. Raises
    RefusedError if corosync is running on another node. Other errors report what failed and which nodes have the
    packages. Cancelling rolls back the changed nodes. Finished builds are kept and reused.
    """
    connected = _connected(shells, facts)
    refuse_if_corosync_running({name: node for name, node in facts.items() if name not in may_stop})
    for finding in unsigned_findings(facts):
        raise refusal_of(finding)
    built = await build_all(connected, facts, directory, report, options or options_from_cluster(cluster))
    version = next(release.version for release in built.plan.releases if release.component == "corosync")
    installations = [
        NodeInstallation(
            connected[name],
            facts[name],
            target.package_format,
            built.packages[target.build_node],
            version,
            baseline_store_of(directory),
            report,
        )
        for target in built.plan.platforms
        for name in target.nodes
    ]
    pending: list[NodeInstallation] = []
    try:
        is_needed = await gather_or_raise([installation.is_needed() for installation in installations])
        pending += [installation for installation, needed in zip(installations, is_needed, strict=True) if needed]
        await _install_on_nodes(pending, package_store_of(directory))
        _raise_failures(await on_all_nodes(installations, NodeInstallation.verify), installations)
    except asyncio.CancelledError:
        await on_all_nodes(
            [installation for installation in installations if installation.is_incomplete], NodeInstallation.roll_back
        )
        raise
    finally:
        await on_all_nodes(pending, NodeInstallation.clean_up)


async def remove(
    shells: Mapping[str, Shell], facts: Mapping[str, NodeFacts], directory: Directory, report: EventSink
) -> tuple[str, ...]:
    """Remove the built packages and the build dependencies from the nodes, and restore the previous packages.

    The build account is also removed, even from nodes on which corotui has installed nothing else.

    Return the names of the changed nodes. Raises RefusedError if corosync is running.
    """
    baselines = baseline_store_of(directory)
    installations = []
    for name, shell in shells.items():
        before = baselines.load(name)
        if before is not None:
            installations.append(NodeInstallation(shell, facts[name], before.form, (), "", baselines, report, before))
    refuse_if_corosync_running({installation.node: facts[installation.node] for installation in installations})
    changed = {installation.node for installation in installations}
    # Remove the account first. If that fails, the baseline still exists and the next `build --remove` finds the node.
    had_account = await gather_or_raise([build_user.remove_build_user(shell) for shell in shells.values()])
    changed |= {name for name, existed in zip(shells, had_account, strict=True) if existed}
    _raise_failures(await on_all_nodes(installations, NodeInstallation.roll_back), installations)
    await on_all_nodes(installations, NodeInstallation.clean_up)
    return tuple(name for name in shells if name in changed)


@asynccontextmanager
async def baselines_recorded(
    shells: Shells, facts: Mapping[str, NodeFacts], directory: Directory, packages: Mapping[str, tuple[Package, ...]]
) -> AsyncIterator[None]:
    """Record each node's package list before and after the `with` block, which installs built packages.

    `remove` uses these records to restore the original packages.

    A node on which the block does not install the packages keeps its previous baseline.
    """
    baselines = baseline_store_of(directory)
    earlier = {name: baselines.load(name) for name in packages}
    installations = [
        NodeInstallation(shells.shell(name), facts[name], "deb", built, "", baselines, ignore_event)
        for name, built in packages.items()
    ]
    _raise_failures(await on_all_nodes(installations, NodeInstallation.save_baseline), installations)
    try:
        yield
    finally:

        async def record(installation: NodeInstallation) -> None:
            if await installation.has_builds():
                await installation.save_result(complete=True)
            elif (before := earlier[installation.node]) is not None:
                baselines.save(before)
            else:
                baselines.delete(installation.node)

        # An unreachable node keeps the baseline that was saved before the block.
        await on_all_nodes(installations, record)


def _connected(shells: Shells, facts: Mapping[str, NodeFacts]) -> dict[str, Shell]:
    """Return the shell of every node in `facts`. Raises the error of the first node that is not connected."""
    chosen = shells.for_nodes(facts)
    chosen.raise_first()
    return chosen.ok


def refuse_if_corosync_running(facts: Mapping[str, NodeFacts]) -> None:
    """Raise RefusedError if corosync is running on any node. Its files are never replaced while it runs."""
    running = [name for name, node in facts.items() if node.corosync.running]
    if running:
        raise RefusedError(
            f"Cannot change the corosync installation while corosync is running on {', '.join(running)}.",
            next_step=f"Run `{stop_command(facts[running[0]])}` on {', '.join(running)} first.",
        )


async def _install_on_nodes(installations: Sequence[NodeInstallation], store: PackageStore) -> None:
    """Install the packages on the nodes, finishing each step on all nodes before starting the next step.

    If the dry run fails on any node, no node installs the packages.
    """
    _raise_failures(await on_all_nodes(installations, lambda installation: installation.send(store)), installations)
    _raise_failures(await on_all_nodes(installations, NodeInstallation.dry_run), installations)
    _raise_failures(await on_all_nodes(installations, NodeInstallation.save_baseline), installations)
    running = [installation for installation in installations if installation.facts.corosync.running]
    _raise_failures(await on_all_nodes(running, NodeInstallation.stop_default), installations)
    _raise_failures(await on_all_nodes(installations, NodeInstallation.install), installations)


def _raise_failures(failed: Mapping[str, CorotuiError], installations: Sequence[NodeInstallation]) -> None:
    """Raise one error for all failed nodes. The error also lists the nodes on which the installation succeeded."""
    if not failed:
        return
    first = next(iter(failed.values()))
    others = [
        installation.node
        for installation in installations
        if installation.node not in failed and installation.installed
    ]
    kept = f"The packages were installed on {', '.join(others)}, but corosync was not started." if others else ""
    if len(failed) == 1:
        if others:
            first.changed = f"{first.changed} {kept}".strip()
        raise first
    raise WorkError(
        " ".join(f"{name}: {error.what}" for name, error in failed.items()),
        changed=" ".join(dict.fromkeys([*(error.changed for error in failed.values()), kept])).strip(),
        next_step="Fix the problems on these nodes, then try again. Completed steps will be skipped.",
    ) from first
