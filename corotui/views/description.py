"""Renders what a service is: its replication values, what differs between its nodes, its parameters and its unit."""

from collections.abc import Mapping

from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Unread
from corotui.cluster.short_names import table_labels
from corotui.diagnosis.description.definition import Definition, Parameter
from corotui.diagnosis.description.query import Description
from corotui.diagnosis.doctor.assess.differences import difference_text
from corotui.views.layout import RenderContext, Row, StyledLine, faint, mark, sections

_INDENT = "  "
_MAX_DIFFERENCES = 6  # for each node
_MAX_COLUMNS = 5


def render_values(values: Mapping[str, Mapping[str, str] | Unread], context: RenderContext) -> list[Row]:
    """Return a row for each of the software's values, with a column for each node."""
    answers = {node: answer for node, answer in values.items() if not isinstance(answer, Unread)}
    shown = dict(list(answers.items())[:_MAX_COLUMNS])
    names = dict.fromkeys(name for answer in shown.values() for name in answer)
    lines = [[name, *(answer.get(name, "") for answer in shown.values())] for name in names]
    rows = context.table(["", *table_labels(shown).values()], lines) if lines else []
    if others := [node for node in answers if node not in shown]:
        rows += context.note(f"Not shown: {format_list(others, most=4)}.")
    for answer in values.values():
        if isinstance(answer, Unread):
            rows += context.text(f"Not read, because {answer.reason}.", style="needs", first=mark("needs"))
    return rows


def render_differences(description: Description, context: RenderContext) -> list[Row]:
    """Return the differences, or else what was compared."""
    rows = []
    for comparison in description.comparisons:
        texts = [difference_text(item, comparison.node, comparison.peers) for item in comparison.differences]
        rows += context.text(*texts[:_MAX_DIFFERENCES], first=mark("info"))
        if texts[_MAX_DIFFERENCES:]:
            rows += context.note(f"{comparison.node} has {len(texts) - _MAX_DIFFERENCES} more.", first=_INDENT)
    if description.comparisons and not rows:
        rows += context.note("Nothing was found in its packages, its agent or unit, and its configuration files.")
    if description.uncompared:
        text = f"Not compared: {format_list(description.uncompared, most=4)}."
        rows += context.text(text, style="needs", first=mark("needs"))
    return rows


def render_definition(definition: Definition, context: RenderContext) -> list[Row]:
    """Return what follows the name of a resource."""
    rows = context.note(definition.summary, first=_INDENT) if definition.summary else []
    if definition.problem:
        text = f"The agent or unit was not read on {definition.node}: {definition.problem}."
        rows += context.text(text, style="needs", first=StyledLine(_INDENT, mark("needs")))
    for parameter in definition.parameters:
        rows += _render_parameter(parameter, context)
    if definition.defaults:
        pairs = "  ".join(f"{name}={value}" for name, value in definition.defaults.items())
        rows += context.text(pairs, style="context", first=faint(f"{_INDENT}defaults: "), indent=2 * len(_INDENT))
    by_state: dict[str, list[str]] = {}
    for node, state in definition.unit_states.items():
        by_state.setdefault(state, []).append(node)
    for state, nodes in by_state.items():
        rows += context.text(f"systemd on {format_list(nodes, most=4)}: {state}", first=_INDENT)
    return sections(rows, _render_unit(definition, context))


def _render_parameter(parameter: Parameter, context: RenderContext) -> list[Row]:
    if parameter.value is None:
        setting = StyledLine(_INDENT, (f"{parameter.name} is required, but not set", "needs"))
    else:
        setting = StyledLine(_INDENT, f"{parameter.name}={parameter.value}")
    remark = faint(parameter.description)
    if parameter.is_unknown:
        remark = StyledLine(("The agent does not describe this parameter.", "needs"))
    beside = StyledLine(setting.pad(max(setting.width, context.measure // 2 - 2)), "  ", remark)
    if beside.width <= context.width:
        return [Row(beside)]
    rows = context.text(setting.plain.strip(), style="" if parameter.value else "needs", first=_INDENT, indent=4)
    if remark.width:
        rows += context.text(remark.plain, style="needs" if parameter.is_unknown else "context", first=2 * _INDENT)
    return rows


def _render_unit(definition: Definition, context: RenderContext) -> list[Row]:
    rows = []
    for line in definition.unit_lines:
        if line.startswith("#"):
            rows += context.note(f"{line} on {definition.node}", first=_INDENT)
        else:
            rows += context.text(line, first=_INDENT, indent=2 * len(_INDENT))
    return rows
