"""Renders the fence devices, the power matrix, and the commands that corotui leaves to pcs and crmsh."""

from collections.abc import Mapping, Sequence

from corotui.changes.fence_devices.model import ManualAdvice
from corotui.classes import dataclass
from corotui.cluster.phrasing import format_clock, format_list
from corotui.diagnosis.review.model import LastTest, TrialStatus
from corotui.diagnosis.review.text import describe_last_test
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.power.findings import power_findings
from corotui.stack.power.table import matrix_lines
from corotui.views.findings import render_cause
from corotui.views.layout import RenderContext, Row, StyledLine, faint, mark, sections
from corotui.workflow.state import PowerCheck


@dataclass(frozen=True, slots=True)
class DeviceItem:
    """The subject of a device's row."""

    name: str


def render_devices(devices: Sequence[FenceDevice], status: Pacemaker | None, context: RenderContext) -> list[Row]:
    """Return a selectable row for each device."""
    if not devices:
        return []
    lines = [(device.name, device.agent, _render_state(device, status)) for device in devices]
    return context.table(("device", "agent", "state"), lines, [DeviceItem(device.name) for device in devices])


def _render_state(device: FenceDevice, status: Pacemaker | None) -> StyledLine:
    resource = next((item for item in status.fence_devices if item.name == device.name), None) if status else None
    if device.is_disabled:
        return StyledLine(mark("needs"), "disabled")
    if resource is None:
        return faint("unknown")
    if resource.failed or resource.blocked:
        return StyledLine(mark("failed"), "failed")
    if not resource.nodes:
        return StyledLine(mark("needs"), "stopped")
    return StyledLine(mark("up"), f"started on {format_list(resource.nodes, most=2)}")


def render_power(power: PowerCheck, context: RenderContext, *, is_outdated: bool) -> list[Row]:
    """Return the power matrix with its time, and the cause of each failed query."""
    heading = context.note(f"Power states that the nodes read at {format_clock(power.taken_at)}:")
    head, *lines = matrix_lines(power.matrix, context.width)
    table = [Row(faint(head)), *(Row(StyledLine(line)) for line in lines if line)]
    rows = sections(table, *(render_cause(finding, context) for finding in power_findings(power.matrix)))
    if not is_outdated:
        return [*heading, *rows]
    text = f"Outdated: the cluster has changed since {format_clock(power.taken_at)}."
    dimmed = [Row(row.line.styled("context"), row.about) for row in rows]
    return [*context.text(text, style="needs", first=mark("old")), *dimmed]


def render_proof(tests: Mapping[str, LastTest], context: RenderContext) -> list[Row]:
    """Return whether a real fencing has proven each node's devices. Nodes with the same result share a sentence."""
    groups: dict[tuple[str, str], list[str]] = {}
    for node, test in tests.items():
        phrase = describe_last_test(test)
        glyph = "done" if test.has_passed else "needs"
        groups.setdefault(("failed" if phrase.is_bad else glyph, phrase.text), []).append(node)
    rows = []
    for (glyph, text), nodes in groups.items():
        rows += context.text(f"Fencing of {format_list(nodes)}: {text}", first=mark(glyph))
    if any(test.status is not TrialStatus.PASSED for test in tests.values()):
        rows += context.note("Only a real fencing proves that a device hits its node.", first="  ")
    return rows


def render_advice(reason: str, advice: Sequence[ManualAdvice], context: RenderContext) -> list[Row]:
    """Return why corotui does not do something, and the commands of pcs and crmsh."""
    parts = [context.text(reason) if reason else []]
    for item in advice:
        rows = context.text(item.what)
        rows += context.text(*item.pcs, first=faint("  pcs:    "))
        rows += context.text(*item.crmsh, first=faint("  crmsh:  "))
        parts.append(rows)
    return sections(*parts)
