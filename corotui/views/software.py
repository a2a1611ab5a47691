"""Renders the choice of how corosync is installed, its consequences, and the installation itself."""

from collections.abc import Mapping, Sequence

from corotui.cluster.events import ProgressState, StepAdvanced
from corotui.cluster.finding import Finding, Severity, by_severity
from corotui.cluster.model import Install, InstallMethod
from corotui.cluster.phrasing import format_count, format_list, format_size, format_span
from corotui.cluster.redaction import without_login
from corotui.errors import RefusedError, UsageError
from corotui.setup.source.build_user import USER
from corotui.setup.source.installation import DRY_RUN, INSTALL, SEND, TOOLS, VERIFY
from corotui.setup.source.oldest_release import release_for
from corotui.setup.source.pipeline import ARCHIVES
from corotui.setup.source.releases import (
    COMPONENTS,
    Release,
    end_of_fixes,
    known_vulnerabilities,
    read_manifest,
    releases_to_build,
    version_to_build,
)
from corotui.views.findings import render_findings, system_summary
from corotui.views.labelled import LabelledText, render_entries
from corotui.views.layout import RenderContext, Row, StyledLine, faint, item, mark, sections, spread
from corotui.views.progress import render_progress, render_steps
from corotui.workflow.setup.software import build_node, install_obstacle, why_not_built
from corotui.workflow.state import InstallFailure, Progress, ProgressCell, ProgressKind, Step, WorkflowState

_PROBLEMS = (Severity.ERROR, Severity.WARNING)
METHODS = {
    InstallMethod.PACKAGE: "Install the distribution's package",
    InstallMethod.SOURCE: "Build a release from source",
    InstallMethod.PRESENT: "Keep what is installed",
}

_LABELS = {ARCHIVES: "download", TOOLS: "build tools"}
_PHASES = {"unpack": "unpack", "configure": "configure", "make": "compile", "package": "package"}
_INSTALL_PHASES = {SEND: "uploading to", DRY_RUN: "dry run on", INSTALL: "installing on", VERIFY: "verifying on"}
_LABEL_WIDTH = 17


def running_work(state: WorkflowState) -> Progress | None:
    """Return the progress of a running download, build, installation or fix, or None."""
    progress = state.progress
    if progress is not None and progress.running and progress.kind in (ProgressKind.FIX, ProgressKind.INSTALL):
        return progress
    return None


def is_choosing(state: WorkflowState) -> bool:
    """True unless an installation is running or has failed."""
    return bool(state.nodes) and running_work(state) is None and state.failed_install is None


def works_with_pacemaker(state: WorkflowState) -> bool:
    """False for corosync 1, with which the distributions' Pacemaker does not work."""
    return release_for(state.facts, state.cluster.install).grammar > 1


def offered_versions(state: WorkflowState) -> list[str]:
    """Return the versions of corosync that the nodes' package managers have offered."""
    checks = [check for facts in state.facts.values() for check in facts.package_checks or ()]
    return sorted({check.corosync_version for check in checks if check.corosync_version})


def _installed_versions(state: WorkflowState) -> list[str]:
    return sorted({facts.corosync.version for facts in state.facts.values() if facts.corosync.version})


def render_software(state: WorkflowState, context: RenderContext, offered: Sequence[str] = ()) -> list[Row]:
    """Return one of three views: the running work, the failed installation, or the choice.

    `offered` are the versions of the distribution's package.
    """
    if not state.nodes:
        return context.note("There are no nodes yet. Add one in the Nodes step.")
    if progress := running_work(state):
        owner = context.note(f"{progress.operator} started this outside this console.") if progress.operator else []
        if is_build(progress):
            return [*render_build(progress, _versions(state), context), *owner]
        return sections(render_progress(progress, context), owner)
    if failure := state.failed_install:
        return _render_failure(failure, state, context)
    installed = format_list(_installed_versions(state))
    is_complete = bool(state.facts) and not state.nodes_without_corosync
    versions = {
        InstallMethod.PACKAGE: format_list(offered) or ("nothing is missing" if is_complete else "version not known"),
        InstallMethod.SOURCE: version_to_build(state.cluster.install),
        InstallMethod.PRESENT: installed or ("nothing is installed" if state.facts else "version not known"),
    }
    width = max(map(len, METHODS.values())) + 3
    rows = []
    for method, text in METHODS.items():
        is_chosen = method is state.cluster.install.method
        button = StyledLine(faint("("), ("•" if is_chosen else " ", "key"), faint(") "))
        label = StyledLine((text, "strong" if is_chosen else "")).pad(width)
        rows.append(Row(StyledLine(button, label, (versions[method], "" if is_chosen else "context")), method))
    return rows


def render_consequences(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the problems of the chosen method, where its corosync comes from, and what each node has."""
    method = state.cluster.install.method
    entries = []
    if method is InstallMethod.SOURCE:
        entries = _describe_build(state)
    elif method is InstallMethod.PACKAGE and state.nodes_to_install:
        entries = _describe_package(state)
    return sections(
        _render_verdict(state, context),
        render_findings(shown_findings(state), context),
        render_entries(entries, context),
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
    unreachable = next((status for status in state.nodes if status.connection.is_down and status.error), None)
    if unreachable is not None:  # the last attempt to connect may have found another reason
        if (unreachable.name, unreachable.error) != (error.node, error.what):
            rows += context.text(f"{unreachable.name}: {unreachable.error}", first=mark("failed"))
        keys = "Press Enter to connect again. The Nodes page shows what to do for each node."
        advice = ""
    elif failure.is_download:  # the error's own advice is about flags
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
    width = max(len("Features "), *(StyledLine(name).width + 2 for name in state.node_names))
    rows = []
    for status in state.nodes:
        name = StyledLine((status.name, "strong"), "  ").pad(width)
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


def _describe_package(state: WorkflowState) -> list[LabelledText]:
    systems = sorted({state.facts[name].os.short_name or "the system" for name in state.nodes_to_install})
    entries = [
        LabelledText("Origin", f"The repositories of {format_list(systems)}"),
        LabelledText("Fixes", "Come with the updates of the system"),
    ]
    offered = offered_versions(state)
    if len(offered) == 1:
        entries += _describe_series(Release("corosync", offered[0], ""))
    return entries


def _describe_series(release: Release) -> list[LabelledText]:
    series = read_manifest().series_of(release)
    return [] if series is None else [LabelledText("Features", f"{series.features}. {series.description}")]


def _describe_build(state: WorkflowState) -> list[LabelledText]:
    install = state.cluster.install
    releases = _releases(install)[::-1]
    corosync = releases[0]
    listed = [read_manifest().find(release.component, release.version) or release for release in releases]
    warning = end_of_fixes(corosync) or known_vulnerabilities(listed)
    entries = [LabelledText("Risk", warning, "needs", glyph="needs")] if warning else []
    entries += _describe_series(corosync)
    builds = format_list([release.label for release in releases])
    if state.nodes_to_install:
        builds += f", on {build_node(state)}. The build tools and the user {USER} will stay there."
    entries.append(LabelledText("Builds", builds))
    if install.mirror:
        entries.append(LabelledText("Mirror", without_login(install.mirror)))
    own = [release for release in releases if release.sha256 and not release.evidence]
    for release in own if corosync in own else (listed[0], *own):
        entries += [LabelledText("Origin", without_login(url)) for url in release.urls[:1]]
    entries.append(LabelledText("Checksum", checksum_source(corosync)))
    return entries


def checksum_source(release: Release) -> str:
    """Return where the checksum of a release comes from."""
    listed = read_manifest().find(release.component, release.version)
    if not release.sha256:
        return "none known; you will confirm it"
    if listed is not None and listed.sha256 == release.sha256:
        return listed.evidence
    return "entered or confirmed by you"


def _releases(install: Install) -> tuple[Release, ...]:
    """Return the releases to build, or only corosync if the settings are not complete yet."""
    try:
        return releases_to_build(install)
    except RefusedError, UsageError:
        return (Release("corosync", version_to_build(install), ""),)


def _versions(state: WorkflowState) -> dict[str, str]:
    return {release.component: release.version for release in _releases(state.cluster.install)}


def is_build(progress: Progress) -> bool:
    """True if the progress is that of a build or of its download."""
    return ARCHIVES in progress.steps


def render_build(progress: Progress, versions: Mapping[str, str], context: RenderContext) -> list[Row]:
    """Return rows for the download, the tools, each component and the installation. `versions` is by component."""
    rows = []
    for step in progress.steps:
        if step not in (ARCHIVES, TOOLS, *COMPONENTS):
            continue
        label = _LABELS.get(step) or f"{step} {versions.get(step, '')}"
        cells = progress.cells.get(step) or {"": ProgressCell()}
        for node, cell in cells.items():
            text = _describe(step, cell, context)
            if len(cells) > 1:  # each platform has its own build node
                text = StyledLine(f"{node} ", text)
            rows.append(_render_row(label, cell, text, progress, context))
    if INSTALL in progress.steps:
        cell = _installation_cell(progress)
        rows.append(_render_row("install", cell, StyledLine(cell.detail), progress, context))
    return rows


def _describe(step: str, cell: ProgressCell, context: RenderContext) -> StyledLine:
    amount = cell.amount
    if cell.state is not ProgressState.RUNNING:
        is_built = step in COMPONENTS and cell.state is ProgressState.DONE
        return faint("built" if is_built else cell.detail)
    if amount is None:
        return StyledLine(cell.detail)
    if step != ARCHIVES:
        return _render_phases(amount.phase)
    if not amount.total:
        return StyledLine(f"{format_size(amount.done)} received")
    return StyledLine(_bar(amount, context), f" {amount.done // 1000:,} of {amount.total // 1000:,} kB")


def _render_phases(current: str) -> StyledLine:
    """Return the phases of one component. make does not tell how much work is left, so they have no bar."""
    parts = []
    is_past = True
    for phase, word in _PHASES.items():
        if phase == current:
            is_past = False
            parts.append(StyledLine(mark("running"), (word, "strong"), "  "))
        else:
            parts.append(StyledLine(mark("done" if is_past else "todo"), faint(word), "  "))
    return StyledLine(*parts)


def _bar(amount: StepAdvanced, context: RenderContext) -> StyledLine:
    width = 12 if context.width < 90 else 32
    filled = min(width, width * amount.done // amount.total)
    return StyledLine(("█" * filled, "accent"), ("─" * (width - filled), "context"))


def _installation_cell(progress: Progress) -> ProgressCell:
    """Combine the steps of the installation on all nodes."""
    combined = ProgressCell()
    for step, phase in _INSTALL_PHASES.items():
        cells = progress.cells.get(step, {})
        states = {cell.state for cell in cells.values()}
        if ProgressState.FAILED in states:
            return ProgressCell(ProgressState.FAILED)
        nodes = format_count(len(cells), "node")
        if step == VERIFY and states == {ProgressState.DONE}:
            return ProgressCell(ProgressState.DONE, f"on {nodes}")
        if starts := [cell.since for cell in cells.values() if cell.since is not None]:
            combined = ProgressCell(ProgressState.RUNNING, f"{phase} {nodes}", combined.since or min(starts))
    return combined


def _render_row(label: str, cell: ProgressCell, text: StyledLine, progress: Progress, context: RenderContext) -> Row:
    state = cell.state
    seconds = cell.seconds
    if state is ProgressState.FAILED:
        text = StyledLine(("failed", "broken"))
    elif state is ProgressState.RUNNING and not progress.running:
        state = ProgressState.TODO
        text = faint("stopped")
    elif state is ProgressState.RUNNING and cell.since is not None:
        seconds = context.now - cell.since
    left = StyledLine(mark(state), StyledLine(label).pad(_LABEL_WIDTH), text)
    return Row(spread(left, faint("" if seconds is None else format_span(seconds)), context.measure))
