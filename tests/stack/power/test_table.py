"""Tests for the table of a power matrix."""

from itertools import permutations

import pytest

from corotui.cluster.text import display_width
from corotui.stack.power.matrix import PowerCell, PowerMatrix, PowerState
from corotui.stack.power.table import matrix_lines


@pytest.mark.parametrize("count", [2, 3, 16, 32])
@pytest.mark.parametrize("name", ["node{}", "database-server-{}.production.example.com"])
def test_all_cells_fit_in_80_columns(count: int, name: str) -> None:
    nodes = tuple(name.format(number) for number in range(1, count + 1))
    cells = [
        PowerCell(node, target, f"bmc-{target}", "fence_ipmilan", PowerState.ON)
        for target, node in permutations(nodes, 2)
    ]
    lines = matrix_lines(PowerMatrix(nodes, nodes, tuple(cells)), 80)
    assert max(map(display_width, lines)) <= 80
    assert " ".join(lines).split().count("on") == len(cells)
