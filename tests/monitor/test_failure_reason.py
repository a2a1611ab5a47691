"""The line that is quoted for a failed resource."""

import pytest

from corotui.monitor.pacemaker_checks.failures import failure_quotes, failure_reason, failure_verb
from corotui.monitor.pacemaker_checks.host import PacemakerHost
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, ResourceConfig
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

NOW = 1_800_000_000
ENDED = "2027-01-15T08:00:00+0000 node1 systemd[1]: orders.service: Deactivated successfully."


@pytest.mark.parametrize("timed_out", [True, False])
def test_clean_end_of_a_unit_is_not_quoted_for_a_timeout(timed_out: bool) -> None:
    resource = Resource("orders", "systemd:orders")
    failure = AgentAction("orders", "node1", "start", NOW, exit_code=1, timed_out=timed_out)
    cib = Cib(resources={"orders": ResourceConfig(agent=resource.agent)}, failures=(failure,))
    state = Pacemaker(standing=PacemakerStatus.KNOWN, quorate=True, taken_at=NOW, resources=(resource,))
    hosts = {"node1": PacemakerHost(resource_logs={"orders": (ENDED,)})}
    reason = failure_reason(PacemakerView(state, cib, SchedulerOutput(), hosts, NOW), resource, failure)
    assert bool(reason) is not timed_out


@pytest.mark.parametrize(("task", "is_quoted"), [("start", True), ("probe", False)])
def test_log_of_a_fence_agent_is_not_quoted_for_a_probe(task: str, is_quoted: bool) -> None:
    device = Resource("power", "stonith:fence_ipmilan")
    failure = AgentAction("power", "node1", task, NOW, exit_code=1)
    cib = Cib(resources={"power": ResourceConfig(agent=device.agent)}, failures=(failure,))
    state = Pacemaker(standing=PacemakerStatus.KNOWN, quorate=True, taken_at=NOW, resources=(device,))
    logs = {"power": ("2027-01-15T08:00:00+0000 node1 fence_ipmilan[7]: ERROR: Connection timed out",)}
    view = PacemakerView(state, cib, SchedulerOutput(), {"node1": PacemakerHost(resource_logs=logs)}, NOW)
    assert bool(failure_quotes(view, device, failure)) is is_quoted


def test_nodes_that_measure_one_timeout_differently_get_the_same_verb() -> None:
    failures = [AgentAction("db", "node1", "start", seconds=seconds, timed_out=True) for seconds in (9.998, 10.004)]
    assert len(set(map(failure_verb, failures))) == 1
