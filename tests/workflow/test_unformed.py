"""A cluster before its first rollout: the draft of corosync.conf, the events and the summaries."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.model import Node
from corotui.conf.document import conf_nodes, option_value, parse
from corotui.conf.edit import set_option
from corotui.errors import AuthenticationError, UsageError
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView
from corotui.monitor.query import unreachable_view
from corotui.workflow.clusters import ClusterOverview
from corotui.workflow.setup.draft_conf import is_draft, is_draft_outdated
from corotui.workflow.setup.draft_update import updated_draft
from corotui.workflow.setup.findings import evaluate_state
from corotui.workflow.setup.link_selection import proposed_conf
from corotui.workflow.state import NodeStatus, WorkflowState
from tests.support.console_states import view
from tests.support.states import NAMES, NOW, facts, workflow_state


def drafted(machines: dict[str, int], corosync: str = "3.1.7") -> WorkflowState:
    """Return a state whose file lists node1 to node3. `machines` has the last number of each node's address."""
    state = workflow_state(corosync=corosync)
    state = replace(state, **evaluate_state(state))
    conf = set_option(parse(proposed_conf(state)), "totem.token", "7000").document.data
    nodes = tuple(Node(name, f"10.77.0.{number}") for name, number in machines.items())
    statuses = tuple(
        NodeStatus(node.name, facts=replace(facts(node.host, corosync=corosync), node=node.name), live=True)
        for node in nodes
    )
    state = replace(state, conf=conf, cluster=replace(state.cluster, nodes=nodes), nodes=statuses)
    return replace(state, **evaluate_state(state))


@pytest.mark.parametrize(
    "others", [{}, {"node3": 3, "node4": 4}, {"db3": 3}, {"node3": 5}], ids=["removed", "added", "renamed", "moved"]
)
def test_updated_draft_lists_the_nodes_and_keeps_other_settings(others: dict[str, int]) -> None:
    state = drafted({"node1": 1, "node2": 2, **others})
    assert is_draft_outdated(state)
    document = parse(updated_draft(state))
    assert tuple(Node(entry.name, entry.addresses[0]) for entry in conf_nodes(document)) == state.cluster.nodes
    assert option_value(document, "totem.token") == "7000"
    assert option_value(document, "quorum.two_node") == (None if others else "1")
    assert not is_draft_outdated(replace(state, conf=document.data))


def test_draft_for_corosync_1_must_be_generated_again() -> None:
    assert not is_draft_outdated(drafted({"node1": 1, "node2": 2, "node3": 3}, "1.4.2"))
    state = drafted({"node1": 1, "node2": 2}, "1.4.2")
    assert is_draft_outdated(state)
    with pytest.raises(UsageError):
        updated_draft(state)


def test_file_is_not_a_draft_if_a_stopped_node_has_it_or_no_node_is_known() -> None:
    state = drafted({"node1": 1, "node2": 2})
    member = NodeStatus("node2", facts=facts("node2", conf=state.conf.decode()))
    assert not is_draft(replace(state, nodes=(state.nodes[0], member)))
    assert not is_draft(replace(state, nodes=(NodeStatus("node1"), NodeStatus("node2"))))


@pytest.mark.parametrize(("address", "has_events"), [("127.0.0.1", False), ("10.77.0.1", True)])
def test_default_configuration_causes_no_events(address: str, has_events: bool) -> None:
    tracker = ChangeTracker()
    events = []
    for index, name in enumerate(NAMES):
        views = [NodeView(other, True, NOW) for other in NAMES]
        settings = {"nodelist.node.0.ring0_addr": address}
        views[index] = replace(view(name), members=(name,), links=(), ring_id=f"1.{index + 1}", settings=settings)
        events += tracker.update(merge_views(views, ExpectedRing(NAMES)), NOW + index)
    assert bool(events) is has_events


def test_cluster_list_reports_a_missing_password() -> None:
    error = AuthenticationError("refused", node="node1", stage="sudo", needs_password=True)
    ring = merge_views([unreachable_view(name, error) for name in NAMES], ExpectedRing(NAMES))
    assert ClusterOverview(Path("db"), "db", NOW, ring).summary == "needs a password"
