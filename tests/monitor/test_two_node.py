"""What `status` says about two_node without fencing or without a delay."""

import pytest

from corotui.monitor.model import NodeView, Ring
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.pacemaker_checks.two_node import missing_fencer
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus
from tests.support.cibs import cib, device, primitive

NAMES = ("node1", "node2")
STATE = Pacemaker(PacemakerStatus.KNOWN, quorate=True, nodes=tuple(PacemakerNode(name, online=True) for name in NAMES))


def pair(*flags, has_pacemaker=True):
    views = tuple(NodeView(name, True, 1.0, running=True, flags=flags, has_pacemaker=has_pacemaker) for name in NAMES)
    return Ring(True, True, 2, NAMES, views)


@pytest.mark.parametrize(
    ("flag", "parameters", "races"),
    [
        ("2Node", {}, True),
        ("2Node", {"pcmk_delay_base": "5s"}, True),
        ("2Node", {"pcmk_delay_base": "node1:5s;node2:0s"}, False),
        ("2Node", {"pcmk_delay_max": "15s"}, False),
        ("Qdevice", {}, False),
    ],
)
def test_two_node_without_a_deciding_delay_is_reported(flag, parameters, races):
    config = parse_cib(cib(primitive("db"), nodes=2, devices=device("power", parameters=parameters))).config
    assert ("fence-race" in [item.code for item in with_pacemaker(pair(flag), STATE, config).findings]) is races


@pytest.mark.parametrize(
    ("ring", "codes"),
    [
        (pair("2Node", has_pacemaker=False), ["fencing-off"]),
        (with_pacemaker(pair("2Node"), Pacemaker(PacemakerStatus.UNUSED)), ["fencing-off"]),
        (pair("2Node"), []),
        (pair(has_pacemaker=False), []),
    ],
    ids=["no Pacemaker", "unused Pacemaker", "unread Pacemaker", "majority"],
)
def test_two_node_without_pacemaker_is_reported(ring, codes):
    assert [finding.code for finding in missing_fencer(ring)] == codes
