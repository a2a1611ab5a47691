"""The Network screen after a probe: the worst pairs come first, in small and in large clusters."""

from corotui.console.style import StyleContext
from corotui.console.themes import DARK
from corotui.views.network import render_probe
from tests.support.simulated_probe import between, into, simulate
from tests.support.states import NOW

STYLE = StyleContext(DARK, lambda: NOW)


def test_probe_matrix_of_32_nodes_fits_and_lists_faults_first() -> None:
    seen = simulate(32, into(30), links=2)
    rows = render_probe(seen, STYLE.render_context(182))
    assert len(rows) == 1 + 32
    assert rows[0].line.plain.split()[3] == "e30"  # the node that receives nothing
    assert max(row.line.width for row in rows) <= 182


def test_narrow_probe_matrix_shows_worst_nodes_and_counts_the_rest() -> None:
    lines = [row.line.plain for row in render_probe(simulate(32, between({7}, {8})), STYLE.render_context(60))]
    assert lines[1].startswith(("node7 ", "node8 "))
    assert "22 more nodes not shown" in lines[-1]
