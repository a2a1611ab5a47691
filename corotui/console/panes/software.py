"""The Software step: what each node lacks for a ring, and how corosync gets there."""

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
    InstallMethod.PACKAGE: "the distribution's own package",
    InstallMethod.SOURCE: "built from the release archives, then installed as packages",
    InstallMethod.PRESENT: "it is installed already; corotui installs nothing",
}


def render_software(state: WorkflowState, context: RenderContext, *, show_ok: bool = False) -> list[Row]:
    """Returns work that runs or failed, then the findings of each node. What is fine is only counted, unless `show_ok`.
    The methods of installing corosync come first where Enter installs it."""
    if not state.nodes:
        return context.note("There is no node yet. Add one in the step Nodes.")
    progress = state.progress
    is_own = progress is not None and progress.kind in (ProgressKind.FIX, ProgressKind.INSTALL)
    common = [finding for finding in state.findings_of(Step.SOFTWARE) if finding.node is None]
    nodes = _render_findings(common, context, show_ok=show_ok)
    for status in state.nodes:
        nodes += _render_node(status, state, context, show_ok=show_ok)
    methods = [row for method in _METHODS for row in _render_method(method, state, context)]
    is_install_next = state.awaited and not fixable_errors(state)
    return sections(
        render_progress(progress, context) if progress and is_own and (progress.running or progress.error) else [],
        *((methods, nodes) if is_install_next else (nodes, methods)),
    )


def _render_node(status: NodeStatus, state: WorkflowState, context: RenderContext, *, show_ok: bool) -> list[Row]:
    # Only a build needs one of them selected; else the cursor goes from finding to finding.
    about = status.name if state.cluster.install.method is InstallMethod.SOURCE else None
    name = StyledLine((status.name, "strong"))
    if status.facts is None:
        is_down = status.connection.is_down
        right = render_connection(status) if is_down else faint("not checked yet")
        error = context.text(status.error or "It has not answered.", first=" ") if is_down else []
        return item(about, [Row(spread(name, right, context.measure))], error)
    findings = [finding for finding in state.findings_of(Step.SOFTWARE) if finding.node == status.name]
    told = [finding for finding in findings if finding not in state.packages_missing]  # the title says those
    counts = faint(f"{summarize_findings(told)}  ")
    left = StyledLine(name, (f"  {system_summary(status.facts)}", "context"))
    heading = spread(left, StyledLine(counts, render_age(status, context)), context.measure)
    return [Row(heading, about), *_render_findings(told, context, show_ok=show_ok)]


def _render_findings(findings: list[Finding], context: RenderContext, *, show_ok: bool) -> list[Row]:
    shown = [finding for finding in by_severity(findings) if show_ok or finding.severity is not Severity.OK]
    return [row for finding in shown for row in render_finding(finding, context)]


def _render_method(method: InstallMethod, state: WorkflowState, context: RenderContext) -> list[Row]:
    install = state.cluster.install
    text = f"{_METHODS[method]}{'; Pacemaker, too' * install.pacemaker}"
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


def _describe_build(install: Install) -> tuple[str, str]:
    """Returns what a build from source makes, the last built first, or why it cannot be built; and what is known of
    vulnerabilities in it."""
    try:
        releases = releases_to_build(install)[::-1]
    except (RefusedError, UsageError) as error:
        return error.what.rstrip("."), ""
    return ", ".join(release.label for release in releases), known_vulnerabilities(releases)


class SoftwarePane(StepPane):
    """Enter fixes all that corotui can fix, then installs corosync where it is missing. `f` fixes one finding."""

    step = Step.SOFTWARE
    _show_ok = False

    def render_rows(self, state: WorkflowState, context: RenderContext) -> Sequence[Row]:
        return render_software(state, context, show_ok=self._show_ok)

    def key_bindings(self, state: WorkflowState) -> Sequence[KeyBinding]:
        reason = self.console.refusal()
        findings = state.findings_of(Step.SOFTWARE)
        any_ok = any(finding.severity is Severity.OK for finding in findings)
        no_method = "" if isinstance(self.selected, InstallMethod) else "Move the cursor to a method first."
        no_node = "" if self.selected in state.node_names else "Move the cursor to a node first."
        from_source = state.cluster.install.method is InstallMethod.SOURCE
        not_built = reason or ("" if from_source else "This is for a build from source. Choose that method first.")
        label = "hide what is fine" if self._show_ok else "show what is fine"
        nothing_hidden = "" if any_ok else "Everything that was found is shown already."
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
        self.console.push_undo("the way to install was changed", partial(save, before))
