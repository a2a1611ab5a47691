"""What the agent of Galera waits for, and the words for its instances."""

from dataclasses import replace

import pytest

from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.monitor.pacemaker_checks.outages import find_outages, outage_finding
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.bootstrap import Bootstrap, waiting_bootstrap
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus
from tests.support.cibs import cib, promotable

AGENT = "ocf:heartbeat:galera"
ADDRESS = {"wsrep_cluster_address": "gcomm://node1,node2,node3"}
WAITING = Resource("db", AGENT, nodes=("node1", "node2"), is_clone=True, needs_promotion=True)
NUMBERS = {"node1": {"db-last-committed": 1071}, "node2": {"db-last-committed": 1075}}


def config(attributes, parameters=ADDRESS):
    return CibCopy(cib(promotable(AGENT, parameters, promoted_max=3), attributes=attributes).encode()).config


def test_bootstrap_waits_for_the_member_without_a_number():
    found = waiting_bootstrap(config(NUMBERS), WAITING)
    assert found == Bootstrap({"node1": 1071, "node2": 1075}, ("node3",))
    assert found.describe_numbers() == "node2 has 1075, node1 has 1071"


def test_members_get_their_names_in_pacemaker():
    parameters = {"wsrep_cluster_address": "gcomm://a, b, c", "cluster_host_map": "node1:a;node2:b;node3:c"}
    assert waiting_bootstrap(config(NUMBERS, parameters), WAITING).awaited == ("node3",)


@pytest.mark.parametrize(
    "attributes",
    [
        {},
        {**NUMBERS, "node3": {"db-last-committed": (1 << 64) - 1}},
        {**NUMBERS, "node1": {"db-last-committed": 9, "db-safe-to-bootstrap": 1}},
        {**NUMBERS, "node1": {"db-last-committed": 9, "db-bootstrap": "true"}},
    ],
    ids=["no instance has started", "all have reported", "one is safe", "one is chosen"],
)
def test_bootstrap_that_needs_no_further_number_does_not_wait(attributes):
    assert waiting_bootstrap(config(attributes), WAITING) is None


def test_running_cluster_and_cut_address_have_no_bootstrap():
    assert waiting_bootstrap(config(NUMBERS), replace(WAITING, promoted=("node1",))) is None
    long = {"wsrep_cluster_address": "gcomm://node1,node2," + "x" * 300}
    assert waiting_bootstrap(config(NUMBERS, long), WAITING) is None


@pytest.mark.parametrize(
    ("third", "step"),
    [
        (PacemakerNode("node3", online=False), "bring node3 back"),
        (PacemakerNode("node3", online=True, standby=True), "take node3 out of standby"),
    ],
)
def test_outage_has_the_bootstrap_as_its_cause_and_the_missing_member_as_its_step(third, step):
    nodes = (PacemakerNode("node1", online=True), PacemakerNode("node2", online=True), third)
    state = Pacemaker(standing=PacemakerStatus.KNOWN, quorate=True, resources=(WAITING,), nodes=nodes)
    view = PacemakerView(state, config(NUMBERS), SchedulerOutput(), {}, 0.0)
    (outage,) = find_outages(view)
    finding = outage_finding(view, outage)
    assert (outage.kind, finding.code) == (ObstacleKind.BOOTSTRAP, "resource-not-promoted")
    assert finding.remedies[0].title == step
    assert "standby of" not in repr(finding)
