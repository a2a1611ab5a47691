"""Formats a power matrix as lines of text. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.short_names import table_labels
from corotui.cluster.text import display_width, truncate_to_width, visible_line
from corotui.stack.power.matrix import PowerCell, PowerMatrix, PowerState

_MARKS = {
    PowerState.ON: "on",
    PowerState.OFF: "off",
    PowerState.FAILED: "✗",
    PowerState.NOT_TESTABLE: "nt",
    PowerState.UNUSED: "-",
    PowerState.UNKNOWN: "?",
}
_LEGEND = {
    PowerState.FAILED: "failed",
    PowerState.NOT_TESTABLE: "not testable",
    PowerState.UNUSED: "not used by Pacemaker",
    PowerState.UNKNOWN: "not queried",
}
_NO_QUERY = "."
_MARK_WIDTH = 3
_MIN_LABELS = 24  # the cells that remain for the target and the device
_GAP = "  "

_Rows = dict[tuple[str, str], dict[str, PowerCell]]
"""The cells by target and device, and then by node."""


def matrix_lines(matrix: PowerMatrix, width: int) -> list[str]:
    """Return a table with a row for each target and device, and a column for each node that queried it.

    If the table would exceed `width`, nodes are numbered and the cells have short marks.
    """
    matrix = _with_table_names(matrix)
    rows: _Rows = {}
    for target in matrix.targets:
        cells = [cell for cell in matrix.cells if cell.target == target]
        for cell in cells:
            rows.setdefault((target, cell.device), {})[cell.node] = cell
        if not cells:
            rows[target, "(none)"] = {}
    table = [["target", "device", *(f"from {node}" for node in matrix.nodes)]]
    for (target, device), by_node in rows.items():
        table.append([target, device, *(_word(by_node.get(node)) for node in matrix.nodes)])
    lines = _aligned(table)
    if max(map(display_width, lines)) <= width:
        return lines
    return _compact(matrix, rows, width)


def _with_table_names(matrix: PowerMatrix) -> PowerMatrix:
    labels = table_labels((*matrix.targets, *matrix.nodes))
    return replace(
        matrix,
        nodes=tuple(labels[node] for node in matrix.nodes),
        targets=tuple(labels[target] for target in matrix.targets),
        cells=tuple(replace(cell, node=labels[cell.node], target=labels[cell.target]) for cell in matrix.cells),
    )


def _word(cell: PowerCell | None) -> str:
    if cell is None:
        return _NO_QUERY
    if cell.state is PowerState.FAILED:
        return f"{_MARKS[cell.state]} {cell.reason}".replace("-", " ")
    if cell.state is PowerState.UNUSED:
        return str(cell.reason).replace("-", " ")
    return _LEGEND.get(cell.state, cell.state.value)


def _aligned(table: Sequence[Sequence[str]]) -> list[str]:
    rows = [list(map(visible_line, row)) for row in table]
    widths = [max(map(display_width, column)) for column in zip(*rows, strict=True)]
    return [_GAP.join(map(_fit, row, widths, strict=True)).rstrip() for row in rows]


def _fit(text: str, width: int) -> str:
    """Pad or shorten a name. The end is kept, because the names of nodes and devices often differ only there."""
    if display_width(text) > width:
        start = truncate_to_width(text, (width - 1) // 2)
        end = truncate_to_width(text[::-1], width - 1 - display_width(start))[::-1]
        text = f"{start}…{end}"
    return text + " " * (width - display_width(text))


def _compact(matrix: PowerMatrix, rows: _Rows, width: int) -> list[str]:
    numbers = {target: str(number) for number, target in enumerate(matrix.targets, 1)}
    per_block = max(1, (width - _MIN_LABELS) // _MARK_WIDTH)
    lines = []
    for start in range(0, len(matrix.nodes), per_block):
        lines += _block(rows, matrix.nodes[start : start + per_block], numbers, width)
        lines.append("")
    lines.append("Each column is the node with that number.")
    states = {cell.state for cell in matrix.cells}
    legend = [f"{_MARKS[state]} {meaning}" for state, meaning in _LEGEND.items() if state in states]
    return [*lines, "   ".join(legend)] if legend else lines


def _block(rows: _Rows, nodes: Sequence[str], numbers: Mapping[str, str], width: int) -> list[str]:
    table = [("   target", "device", [numbers[node] for node in nodes])]
    for (target, device), by_node in rows.items():
        marks = [_MARKS[by_node[node].state] if node in by_node else _NO_QUERY for node in nodes]
        table.append((visible_line(f"{numbers[target]:>2} {target}"), visible_line(device), marks))
    room = max(width - _MARK_WIDTH * len(nodes), _MIN_LABELS) - 2
    target_width = min(max(display_width(target) for target, _, _ in table), room * 3 // 5)
    device_width = min(max(display_width(device) for _, device, _ in table), room - target_width)
    lines = []
    for target, device, marks in table:
        cells = "".join(mark.rjust(_MARK_WIDTH) for mark in marks)
        lines.append(f"{_fit(target, target_width)} {_fit(device, device_width)} {cells}")
    return lines
