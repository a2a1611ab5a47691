"""The past of the ring never takes the place of its present state in the header or at the top of the overview."""

from dataclasses import replace

from corotui.past.ring.model import Disturbance, DisturbanceKind
from corotui.views.header import render_header
from corotui.views.layout import RenderContext
from corotui.workflow.state import Step
from tests.support import console_states, overviews, states
from tests.support.console_states import NOW
from tests.support.open_console import console
from tests.support.stability import paused, with_past

CONTEXT = RenderContext(120, NOW)


async def test_earlier_token_loss_is_labelled_as_past_and_leads_to_the_doctor() -> None:
    state = overviews.database()
    async with console(replace(state, ring=with_past(state.ring, NOW, *paused("node2", NOW - 3000)))) as ui:
        assert "Earlier Last hour" in ui.words
        assert "3 Find the cause" in ui.words


async def test_earlier_token_loss_is_not_shown_beside_a_present_trouble() -> None:
    nodes = (replace(overviews.NODES[0], standby=True), *overviews.NODES[1:])
    state = overviews.with_services(overviews.DB, nodes=nodes)
    ring = replace(state.ring, findings=())
    async with console(replace(state, ring=ring)) as ui:
        present = list(ui.pane.top_rows)
        await ui.become(replace(state, ring=with_past(ring, NOW, *paused("node2", NOW - 3000))))
        assert list(ui.pane.top_rows) == present


def test_cluster_that_a_node_has_left_is_not_shown_as_being_set_up() -> None:
    state = console_states.ring(healthy=False)
    alone = tuple(replace(view, members=(view.name,), quorate=False) for view in state.ring.nodes)
    ring = with_past(
        replace(state.ring, nodes=alone), NOW, Disturbance(DisturbanceKind.ABSENCE, NOW - 60, None, ("node2",))
    )
    state = replace(state, ring=ring, was_formed=False)
    assert not state.is_formed
    elsewhere, monitored = (render_header(replace(state, step=step), CONTEXT) for step in (Step.NODES, Step.RING))
    assert elsewhere.pieces == monitored.pieces


def test_cluster_is_not_called_stopped_before_all_nodes_have_answered() -> None:
    stopped = states.at(Step.NODES, conf="totem {\n}\n")
    waiting = replace(stopped, nodes=(stopped.nodes[0], *(replace(node, facts=None) for node in stopped.nodes[1:])))
    assert "not running yet" in render_header(stopped, CONTEXT).plain
    assert "not checked yet" in render_header(waiting, CONTEXT).plain
