"""The supervision of a reboot, which continues after a lost SSH connection."""

from unittest.mock import AsyncMock

import pytest

from corotui.engine.cycle.model import NodeCycle
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.predict.assumptions import Assumptions
from corotui.monitor import query as ring_query
from tests.support.changing_rings import EXPECTED, GONE, without_node3
from tests.support.rollout.reboot_runs import reboot_run


async def test_lost_node_is_noticed_after_a_lost_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ring_query, "query_ring", AsyncMock(return_value=without_node3(GONE)))
    supervisor = reboot_run(NodeCycle("node1"), assumed=Assumptions(EXPECTED)).supervisor
    supervisor.record([Deviation(DeviationKind.NODE_UNREACHABLE, nodes=("node2",))])
    await supervisor.check_members()
    assert supervisor.nodes_with(DeviationKind.NODE_LOST) == {"node3"}
