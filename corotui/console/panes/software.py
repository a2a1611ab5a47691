"""The Software step: missing prerequisites on each node, and the installation of corosync."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from corotui.cluster.finding import Finding, Severity, by_severity
from corotui.cluster.model import Install, InstallMethod
from corotui.console.keys import KeyBinding
from corotui.console.panes.base import StepPane
from corotui.console.panes.nodes import render_age, render_connection
from corotui.console.render.findings import render_finding, summarize_findings, system_summary
from corotui.console.render.layout import RenderContext, Row, StyledLine, faint, item, mark, sections, spread
from corotui.console.render.progress import render_progress
from corotui.errors import RefusedError, UsageError
from corotui.source.releases import known_vulnerabilities, releases_to_build, selectable_versions
from corotui.workflow.setup_errors import fixable_errors
from corotui.workflow.state import NodeStatus, ProgressKind, Step, WorkflowState

_METHODS = {
    InstallMethod.PACKAGE: "install the distribution's package",
    InstallMethod.SOURCE: "build packages from the release archives",
    InstallMethod.PRESENT: "use the installed corosync and install nothing",
}


def render_software(state: WorkflowState, context: RenderContext, *, show_ok: bool = False) -> list[Row]:
    """Return running or failed work, then the findings of each node and the installation methods.

    Passed checks are only counted unless `show_ok` is true. The installation methods come first if corosync is to be
    installed next.
    """
    if not state.nodes:
        return context.note("There are no nodes yet. Add one in the Nodes step.")
    progress = state.progress
    is_own = progress is not None and progress.kind in (ProgressKind.FIX, ProgressKind.INSTALL)
    common = [finding for finding in state.findings_of(Step.SOFTWARE) if finding.node is None]
    nodes = _render_findings(common, context, show_ok=show_ok)
    for status in state.nodes:
        nodes += _render_node(status, state, context, show_ok=show_ok)
    methods = [row for method in _METHODS for row in _render_method(method, state, context)]
    methods += _render_pacemaker(state, context)
    is_install_next = state.packages_to_install and not fixable_errors(state)
    return sections(
        render_progress(progress, context) if progress and is_own and (progress.running or progress.error) else [],
        *((methods, nodes) if is_install_next else (nodes, methods)),
    )


def _render_node(status: NodeStatus, state: WorkflowState, context: RenderContext, *, show_ok: bool) -> list[Row]:
    # Nodes are selectable only for choosing the build node. Otherwise the cursor moves between findings.
    about = status.name if state.cluster.install.method is InstallMethod.SOURCE else None
    name = StyledLine((status.name, "strong"))
    if status.facts is None:
        is_down = status.connection.is_down
        right = render_connection(status) if is_down else faint("not checked yet")
        error = context.text(status.error or "The node did not respond.", first=" ") if is_down else []
        return item(about, [Row(spread(name, right, context.measure))], error)
    findings = [finding for finding in state.findings_of(Step.SOFTWARE) if finding.node == status.name]
    shown = [finding for finding in findings if finding not in state.packages_missing]  # the title already counts these
    counts = faint(f"{summarize_findings(shown)}  ")
    left = StyledLine(name, (f"  {system_summary(status.facts)}", "context"))
    heading = spread(left, StyledLine(counts, render_age(status, context)), context.measure)
    return [Row(heading, about), *_render_findings(shown, context, show_ok=show_ok)]


def _render_findings(findings: list[Finding], context: RenderContext, *, show_ok: bool) -> list[Row]:
    shown = [finding for finding in by_severity(findings) if show_ok or finding.severity is not Severity.OK]
    return [row for finding in shown for row in render_finding(finding, context)]


def _render_method(method: InstallMethod, state: WorkflowState, context: RenderContext) -> list[Row]:
    install = state.cluster.install
    text = _METHODS[method]
    is_chosen = install.method is method
    first = StyledLine(mark("running") if is_chosen else "  ", (f"{method.value:<8}  ", "strong" if is_chosen else ""))
    if not is_chosen:
        return item(method, context.note(text, first=first))
    if method is not InstallMethod.SOURCE:
        return item(method, context.text(text, first=first))
    releases, vulnerabilities = _describe_build(install)
    node = install.build_node or state.nodes[0].name
    rows = context.text(f"{releases}; built on {node}, then installed as packages", first=first)
    if vulnerabilities:
        rows += context.text(vulnerabilities, style="needs", first=" " * first.width)
    return item(method, rows)


def _render_pacemaker(state: WorkflowState, context: RenderContext) -> list[Row]:
    if state.cluster.install.pacemaker:
        return context.text("with Pacemaker, which runs services and fences nodes", first=mark("done"))
    if state.has_pacemaker:
        return []
    return context.text("Press P to add Pacemaker, for services and fencing.", style="accent", first="  ")


def _describe_build(install: Install) -> tuple[str, str]:
    """Return two texts: the releases to build, in reverse build order, and their known vulnerabilities.

    If nothing can be built, the first text gives the reason.
    """
    try:
        releases = releases_to_build(install)[::-1]
    except (RefusedError, UsageError) as error:
        return error.what.rstrip("."), ""
    return ", ".join(release.label for release in releases), known_vulnerabilities(releases)


class SoftwarePane(StepPane):
    """The pane of the Software step.

    Enter fixes all fixable errors, then installs corosync on the nodes that lack it. `f` fixes one finding.
    """

    step = Step.SOFTWARE
    _show_ok = False

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_software(state, context, show_ok=self._show_ok)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal()
        findings = state.findings_of(Step.SOFTWARE)
        any_ok = any(finding.severity is Severity.OK for finding in findings)
        no_method = "" if isinstance(self.selected, InstallMethod) else "Select an installation method first."
        no_node = "" if self.selected in state.node_names else "Select a node first."
        from_source = state.cluster.install.method is InstallMethod.SOURCE
        not_built = reason or (
            "" if from_source else "This key applies only to the source method. Choose that method first."
        )
        label = "hide passed" if self._show_ok else "show passed"
        nothing_hidden = "" if any_ok else "There are no passed checks to show."
        build_here = "build from source on the selected node"
        choose = partial(self._set_install, method=self.selected)
        toggle_pacemaker = partial(self._set_install, pacemaker=not state.cluster.install.pacemaker)
        build_there = partial(self._set_install, build_node=self.selected)
        return (
            self.fix_key(findings),
            KeyBinding("space", "choose method", choose, "use the selected method", reason or no_method),
            self.discover_key(),
            KeyBinding("o", label, self._toggle_ok, disabled_reason=nothing_hidden),
            KeyBinding("c", "other release", self._next_release, "build the next known release", not_built),
            KeyBinding("P", "Pacemaker", toggle_pacemaker, disabled_reason=reason),
            KeyBinding("B", "build here", build_there, build_here, not_built or no_node),
        )

    def _toggle_ok(self) -> None:
        self._show_ok = not self._show_ok

    def _next_release(self) -> None:
        install = self.state.cluster.install
        versions = selectable_versions(install)
        current = versions.index(install.version) if install.version in versions else 0
        self._set_install(version=versions[(current + 1) % len(versions)])

    def _set_install(self, **changes: Any) -> None:  # Any: the type of each field
        save = self.workflow.edit.set_install
        before = self.state.cluster.install
        save(replace(before, **changes))
        self.console.push_undo("the installation settings were changed", partial(save, before))
