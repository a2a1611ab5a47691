"""Which failed fencings explain a node that is unclean now."""

import pytest

from corotui.stack.pacemaker.status_xml import parse_status
from tests.support.code_structure import CHECKOUT

STATUS = (CHECKOUT / "tests/fixtures/pacemaker/fencing-fails-3.0.xml").read_text()


@pytest.mark.parametrize(
    ("action", "target", "hour", "is_open"),
    [
        ("reboot", "node2", 10, False),
        ("reboot", "node2", 7, True),
        ("reboot", "node1", 10, True),
        ("on", "node2", 10, True),
    ],
)
def test_only_a_later_fencing_of_the_node_closes_its_failures(action, target, hour, is_open):
    event = (
        f'<fence_event action="{action}" target="{target}" status="success" completed="2026-12-22 {hour:02}:00:00Z"/>'
    )
    state = parse_status(STATUS.replace("</fence_history>", f"{event}</fence_history>"), 0.0)
    assert state.fence_failures
    assert state.open_fence_failures == (state.fence_failures if is_open else ())
