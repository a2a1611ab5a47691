"""The failover test in the console: its form, its confirmation, its stop and its header."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.failover_test.model import FailoverCase, FailoverRequest
from corotui.cluster.model import ClientProbe
from corotui.console.session import READONLY_REASON
from corotui.diagnosis.review.model import TrialStatus
from corotui.views.header import render_header
from corotui.views.layout import RenderContext
from tests.support import failover_states, overviews
from tests.support.fencing_states import checked
from tests.support.open_console import console
from tests.support.states import NOW

FENCE = (FailoverCase.FENCE,)


@pytest.mark.parametrize(
    ("keys", "request_"),
    [
        (("enter",), FailoverRequest(FENCE)),
        (("5", "T"), FailoverRequest()),
        (
            ("1", "T", *"link", "tab", "space", "tab", *"h:1", "tab", "tab", *"r.md"),
            FailoverRequest(
                (FailoverCase.LINK,), ("node1",), ClientProbe("h", 1), report_path=str(Path.cwd() / "r.md")
            ),
        ),
    ],
)
@pytest.mark.slow
async def test_failover_runs_only_after_its_form_and_its_confirmation(keys, request_) -> None:
    async with console(checked(status=TrialStatus.CHANGED)) as ui:
        await ui.press(*keys, "enter")
        assert "failover" not in ui.called
        await ui.press("y")
        assert ("failover", request_) in ui.workflow.calls
        assert ui.pane.heading == "Failover test"


@pytest.mark.parametrize(
    ("label", "text"),
    [("cases", "x"), ("probe", "host"), ("report", "r.pdf"), ("ticket", "x" * 201), ("target time", "0")],
)
@pytest.mark.slow
async def test_invalid_field_keeps_the_form_open_and_gets_the_focus(label: str, text: str) -> None:
    async with console(checked()) as ui:
        await ui.press("T")
        dialog = ui.app.screen
        dialog.form.edit(label)
        await ui.settle()
        dialog.focused.value = text
        await ui.press("tab", "enter")
        assert (ui.app.screen, dialog.form.focused_label) == (dialog, label)


async def test_readonly_console_refuses_a_test() -> None:
    async with console(checked(), readonly=True) as ui:
        await ui.press("colon", *"fail", "enter")
        assert READONLY_REASON in ui.text


@pytest.mark.parametrize("is_own", [True, False])
async def test_escape_stops_only_an_own_test_and_only_on_its_screen(is_own: bool) -> None:
    async with console(failover_states.running(in_this_process=is_own)) as ui:
        await ui.press("escape", "T")
        assert (ui.pane.heading, ui.called.count("interrupt")) == ("Failover test", 0)
        await ui.press("escape")
        assert ui.called.count("interrupt") == is_own


@pytest.mark.parametrize(("lost", "style"), [("node2", "working"), ("node3", "alarm")])
def test_header_is_red_only_if_another_node_than_the_target_fails(lost: str, style: str) -> None:
    nodes = tuple(replace(node, online=node.name != lost, unclean=node.name == lost) for node in overviews.NODES)
    state = replace(failover_states.running(), ring=overviews.with_services(overviews.POWER, nodes=nodes).ring)
    assert {piece[1] for piece in render_header(state, RenderContext(78, NOW)).pieces} == {style}
