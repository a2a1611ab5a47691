"""`corotui build`: build packages from release archives and, with --install, install them on every node."""

import argparse
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.session import open_workflow, report_steps, stop_on_signals
from corotui.cluster.model import Cluster
from corotui.errors import CorotuiError, UsageError
from corotui.setup.source.releases import (
    BuildOptions,
    Release,
    end_of_fixes,
    options_from_cluster,
    own_release,
    read_manifest,
)
from corotui.workflow.workflow import Workflow


async def build(args: argparse.Namespace, out: Output) -> int:
    """Run `corotui build` and return the exit code.

    The code is 0 on success, 1 if a build or installation failed, 3 if a node is unreachable, and 4 if the operation
    was refused.
    """
    if args.list:
        return _list_releases(out)
    if len(args.archive) != len(args.sha256):
        raise UsageError("Each --archive option needs a --sha256 option, given in the same order.")
    async with open_workflow(args, out) as workflow:
        with report_steps(workflow, args, out):
            workflow.require_nodes()
            await workflow.nodes.discover(packages=False)
            workflow.require_reachable()
            with stop_on_signals(workflow, out) as interrupted, workflow.outlasting_terminal():
                try:
                    document, lines = await _run_build(args, workflow)
                except CorotuiError as error:
                    if not interrupted():
                        raise
                    out.error(error)
                    return exit_codes.INTERRUPTED
        out.document(document)
        out.lines(lines)
        return exit_codes.INTERRUPTED if interrupted() else exit_codes.DONE


async def _run_build(args: argparse.Namespace, workflow: Workflow) -> tuple[Mapping[str, object], Sequence[str]]:
    """Run the selected action of `corotui build`, and return the result as a JSON document and as text lines."""
    builds = workflow.builds
    options = build_options(args, workflow.state.cluster)
    if args.plan:
        plan = await builds.plan(options)
        return plan.to_json(), [line for platform in plan.platforms for line in platform_lines(platform.to_json())]
    if args.remove:
        names = await builds.remove()
        summary = f"Removed the build from {', '.join(names)}." if names else "There was nothing to remove."
        return {"event": "done", "removed": names}, [summary]
    if args.install:
        await builds.install(options)
        names = workflow.state.node_names
        return {"event": "done", "installed": names}, [f"Installed the packages on {', '.join(names)}."]
    result = await builds.build(options)
    packages = [package.file for built in result.packages.values() for package in built]
    summary = f"Built {', '.join(packages)}. Run `corotui build --install` to install the packages."
    return {"event": "done", "packages": packages}, [summary]


def build_options(args: argparse.Namespace, cluster: Cluster) -> BuildOptions:
    """Return the build options from cluster.toml, overridden by the command line.

    If --archive specifies a corosync archive, that archive determines the version.
    """
    own = tuple(own_release(url, sha256) for url, sha256 in zip(args.archive, args.sha256, strict=True))
    own_corosync = next((release.version for release in own if release.component == "corosync"), "")
    from_cluster = options_from_cluster(cluster)
    return replace(
        from_cluster,
        version=args.corosync or own_corosync or from_cluster.version,
        build_node=cluster.name_of(args.node or "") or from_cluster.build_node,
        mirror=args.mirror or from_cluster.mirror,
        own_releases=own + from_cluster.own_releases,
        use_distribution=args.use_distribution,
        fetch_on_node=args.fetch_on_node,
        extra_components=("corosync-qdevice",) if args.with_qdevice else (),
    )


def _list_releases(out: Output) -> int:
    manifest = read_manifest()
    releases = []
    previous_series = None
    for release in manifest.releases:
        series = manifest.series_of(release)
        if series != previous_series:
            out.lines(_series_heading(release, is_first=previous_series is None))
        previous_series = series
        companions = dict(manifest.companions(release))
        known = manifest.vulnerabilities_of(release)
        releases.append(
            {
                **asdict(release),
                "goes_with": companions,
                "vulnerabilities": list(map(asdict, known)),
                "series": asdict(series) if series else None,
            }
        )
        line = f"{release.component:17} {release.version:8} {release.sha256 or 'checksum unknown (use --sha256)':64}"
        if companions:
            line += "  with " + ", ".join(f"{name} {version}" for name, version in companions.items())
        out.data(line.rstrip())
        out.lines([f"{'':26} affected by {vulnerability.phrase}" for vulnerability in known])
    out.document({"releases": releases})
    return 0


def _series_heading(release: Release, *, is_first: bool) -> list[str]:
    """Return the lines before the first release of a series, or before the first release after the last series."""
    manifest = read_manifest()
    series = manifest.series_of(release)
    lines = [] if is_first else [""]
    if series is None:
        return lines
    lines.append(f"Series {series.name}. Fixes: {manifest.fixes_of(series)}. Features: {series.features}.")
    lines.append(f"  {series.description}")
    if warning := end_of_fixes(release):
        lines.append(f"  {warning}")
    return lines


_PLATFORM_LABELS = {
    "kind": "platform",
    "nodes": "nodes",
    "build_node": "build node",
    "build_account": "build account",
    "form": "package format",
    "build": "components to build",
    "served": "from the distribution",
    "could_serve": "also in the distribution",
    "packages": "build dependencies",
    "missing": "dependencies to install",
    "repositories": "repositories to enable",
}


def platform_lines(platform: Mapping[str, object]) -> list[str]:
    """Format the build plan for one platform as lines of label and value, omitting empty values."""
    texts = {label: _format_value(platform.get(key, "")) for key, label in _PLATFORM_LABELS.items()}
    return [f"{label:24} {text}" for label, text in texts.items() if text]


def _format_value(value: object) -> str:
    if isinstance(value, Mapping):
        return ", ".join(f"{name} ({_format_value(packages)})" for name, packages in value.items())
    return ", ".join(map(str, value)) if isinstance(value, list) else str(value)
