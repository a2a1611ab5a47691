"""The reader of transition graphs, on actions that only some releases schedule."""

from xml.etree import ElementTree as ET

import pytest

from corotui.stack.pacemaker.graph import Action, ActionKind, GraphReader
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus


@pytest.mark.parametrize(
    ("is_unique", "actions"),
    [
        ("false", [Action(ActionKind.RESTART, "db", "node3"), Action(ActionKind.START, "db", "node2")]),
        ("true", [Action(ActionKind.START, "db", "node3"), Action(ActionKind.MOVE, "db", "node3", "node2")]),
    ],
)
def test_renumbered_instance_of_an_anonymous_clone_has_not_moved(is_unique: str, actions: list[Action]) -> None:
    """Pacemaker 2.1.5 schedules these operations for PAF when node2 leaves its standby."""
    synapses = ""
    for number, task, node in ((1, "stop", "node3"), (1, "start", "node2"), (2, "start", "node3")):
        synapses += (
            f'<synapse><action_set><rsc_op operation="{task}" operation_key="db:{number}_{task}_0" on_node="{node}">'
            f'<attributes CRM_meta_globally_unique="{is_unique}"/></rsc_op></action_set></synapse>'
        )
    before = Pacemaker(PacemakerStatus.KNOWN, resources=(Resource("db", nodes=("node1", "node3"), is_clone=True),))
    assert GraphReader(before).read(ET.fromstring(f"<transition_graph>{synapses}</transition_graph>")) == actions
