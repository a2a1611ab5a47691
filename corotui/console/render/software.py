"""Renders the choice of how corosync is installed, and the result of the installation."""

from corotui.cluster.finding import Finding, Severity, by_severity
from corotui.cluster.model import Install, InstallMethod
from corotui.cluster.phrasing import format_count
from corotui.cluster.redaction import without_login
from corotui.console.render.build import is_build, render_build
from corotui.console.render.findings import render_findings, system_summary
from corotui.console.render.layout import RenderContext, Row, StyledLine, faint, item, mark, sections
from corotui.console.render.progress import render_progress, render_steps
from corotui.errors import RefusedError, UsageError
from corotui.setup.source.oldest_release import release_for
from corotui.setup.source.releases import (
    Release,
    end_of_fixes,
    known_vulnerabilities,
    read_manifest,
    releases_to_build,
    version_to_build,
)
from corotui.workflow.software import build_node, install_obstacle, why_not_built
from corotui.workflow.state import InstallFailure, Progress, ProgressKind, Step, WorkflowState

_PROBLEMS = (Severity.ERROR, Severity.WARNING)
_METHODS = {
    InstallMethod.PACKAGE: "install the distribution's package",
    InstallMethod.SOURCE: "build packages from the release archives",
    InstallMethod.PRESENT: "use the installed corosync and install nothing",
}


def running_work(state: WorkflowState) -> Progress | None:
    """Return the progress of a running download, build, installation or fix, or None."""
    progress = state.progress
    if progress is not None and progress.running and progress.kind in (ProgressKind.FIX, ProgressKind.INSTALL):
        return progress
    return None


def render_software(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return one of three views: the running work, the failed installation, or the choice."""
    if not state.nodes:
        return context.note("There are no nodes yet. Add one in the Nodes step.")
    if progress := running_work(state):
        owner = context.note(f"{progress.operator} started this outside this console.") if progress.operator else []
        if is_build(progress):
            return [*render_build(progress, _versions(state), context), *owner]
        return sections(render_progress(progress, context), owner)
    if failure := state.failed_install:
        return _render_failure(failure, state, context)
    methods = [row for method in _METHODS for row in _render_method(method, state, context)]
    return sections(
        _render_verdict(state, context),
        render_findings(shown_findings(state), context),
        methods + _render_pacemaker(state, context),
        _render_nodes(state, context),
    )


def shown_findings(state: WorkflowState) -> list[Finding]:
    """Return the problems of the installed software. The list of nodes shows what is missing or running."""
    problems = [found for found in state.findings_of(Step.SOFTWARE) if found.severity in _PROBLEMS]
    return [finding for finding in by_severity(problems) if finding not in state.packages_missing]


def _render_failure(failure: InstallFailure, state: WorkflowState, context: RenderContext) -> list[Row]:
    error = failure.error
    progress = failure.progress
    where = f"{error.node}: " if error.node else ""
    rows = context.text(where + error.what, first=mark("failed"))
    advice = error.next_step
    if failure.is_download:  # the error's own advice is about flags
        keys = "Press Enter to give a mirror, a URL or a local archive, or to correct the checksum."
        advice = ""
    else:
        keys = "Press Enter to try again, or Esc to change the choice."
    rows += context.text(keys, style="accent", first="  ")
    rows += context.note(*filter(None, (error.changed, advice)), first="  ")
    if progress is None or failure.is_download:
        return rows
    if not is_build(progress):
        return sections(rows, render_steps(progress, context))
    return sections(rows, render_build(progress, _versions(state), context))


def _render_verdict(state: WorkflowState, context: RenderContext) -> list[Row]:
    if obstacle := install_obstacle(state):
        return context.text(obstacle.what, first=mark("needs"))
    if reason := why_not_built(state):
        return context.text(reason, first=mark("needs"))
    is_checked = all(node.live for node in state.nodes)
    if not is_checked or state.packages_to_install or shown_findings(state):
        return []
    installed = "corosync and Pacemaker are" if state.cluster.install.pacemaker else "corosync is"
    text = f"{installed} installed on {format_count(len(state.nodes), 'node')}."
    if state.cluster.install.method is InstallMethod.SOURCE:
        text = f"All nodes have corosync {version_to_build(state.cluster.install)}. Nothing is left to build."
    return context.text(text, first=mark("done"))


def _render_nodes(state: WorkflowState, context: RenderContext) -> list[Row]:
    is_source = state.cluster.install.method is InstallMethod.SOURCE
    changed = state.nodes_to_install
    builder = build_node(state) if is_source else ""
    rows = []
    for status in state.nodes:
        name = StyledLine("  ", (status.name, "strong"), "  ")
        if status.connection.is_down:
            lines = context.text(status.error or "The node did not respond.", style="broken", first=name)
        elif status.facts is None:
            lines = context.note("not checked yet", first=name)
        else:
            parts = [system_summary(status.facts)]
            if status.name in changed and status.facts.corosync.version:
                parts.append("to be replaced")
            if status.name == builder:
                parts.append("build node")
            lines = context.note("; ".join(parts), first=name)
        # Nodes are selectable only for choosing the build node.
        rows += item(status.name if is_source else None, lines)
    return rows


def _render_method(method: InstallMethod, state: WorkflowState, context: RenderContext) -> list[Row]:
    install = state.cluster.install
    if install.method is not method:
        return item(method, context.note(_METHODS[method], first=f"  {method.value:<8}  "))
    first = StyledLine(mark("running"), (f"{method.value:<8}  ", "strong"))
    if method is not InstallMethod.SOURCE:
        return item(method, context.text(_METHODS[method], first=first))
    releases = _releases(install)[::-1]
    indent = " " * first.width
    rows = context.text(", ".join(release.label for release in releases), first=first)
    for release in releases:
        if release.sha256 and not release.evidence:
            rows += context.note(without_login(release.urls[0]), first=indent)
    if install.mirror:
        rows += context.note(without_login(install.mirror), first=faint(f"{indent}mirror "))
    listed = [read_manifest().find(release.component, release.version) or release for release in releases]
    if warning := end_of_fixes(releases[0]):
        rows += context.text(warning, style="needs", first=indent)
    if vulnerabilities := known_vulnerabilities(listed):
        rows += context.text(vulnerabilities, style="needs", first=indent)
    return item(method, rows)


def _render_pacemaker(state: WorkflowState, context: RenderContext) -> list[Row]:
    if state.cluster.install.pacemaker:
        return context.text("with Pacemaker, which runs services and fences nodes", first=mark("done"))
    if state.is_proxmox or state.has_pacemaker or release_for(state.facts, state.cluster.install).grammar == 1:
        return []
    return context.text("Press P to add Pacemaker, for services and fencing.", style="accent", first="  ")


def _releases(install: Install) -> tuple[Release, ...]:
    """Return the releases to build, or only corosync if the settings are not complete yet."""
    try:
        return releases_to_build(install)
    except RefusedError, UsageError:
        return (Release("corosync", version_to_build(install), ""),)


def _versions(state: WorkflowState) -> dict[str, str]:
    return {release.component: release.version for release in _releases(state.cluster.install)}
