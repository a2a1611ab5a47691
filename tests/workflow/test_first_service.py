"""The way from a new cluster with Pacemaker to an address that has moved."""

from dataclasses import replace
from ipaddress import ip_address

import pytest

from corotui.changes.actions.address_reach import Reach, ReachKind
from corotui.changes.actions.record import ActionRecord, read_record
from corotui.changes.actions.requests import AddressRequest, TrialRequest
from corotui.diagnosis.review.model import TrialStatus
from corotui.errors import UsageError
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.health import HealthState
from corotui.monitor.model import RingEvent
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource_config import ResourceConfig
from corotui.workflow.setup.first_service import ServiceStage, example_address, last_move, service_stage
from corotui.workflow.state import AddressCheck
from tests.support import fencing_states
from tests.support.overviews import DB, VIP, with_services
from tests.support.states import NOW

FENCED = Cib(version=(0, 1, 1))
TRIAL = replace(FENCED, is_fencing_enabled=False)
ADDRESS = replace(VIP, service="", changes={"node2": NOW - 5})
WITH_ADDRESS = replace(TRIAL, resources={ADDRESS.name: ResourceConfig(parameters={"ip": "10.77.0.200"})})


def test_cluster_without_a_fence_device_is_at_risk_and_needs_fencing_first():
    state = with_services(cib=FENCED)
    assert cluster_verdict(state.ring).state is HealthState.AT_RISK
    assert [finding.code for finding in state.ring.findings] == ["node-unfenceable"]
    assert service_stage(state, NOW) is ServiceStage.NO_FENCING


def test_empty_cluster_gets_an_address_of_its_subnet():
    state = with_services(cib=TRIAL, fences=False)
    assert (service_stage(state, NOW), example_address(state)) == (ServiceStage.NO_ADDRESS, ip_address("10.77.0.200"))
    assert service_stage(with_services(DB, cib=TRIAL, fences=False), NOW) is None


def with_address(*events, node="node2", cib=WITH_ADDRESS):
    state = with_services(replace(ADDRESS, nodes=(node,)), cib=cib, fences=False)
    return replace(state, ring_events=events)


def moved(at=NOW, resource=ADDRESS.name):
    return RingEvent(at, EventKind.RESOURCE_MOVED, fields=EventFields(resource=resource))


def checked(state, kind):
    return replace(state, address_check=AddressCheck(last_move(state, NOW), Reach(kind, "What.", "Advice.")))


def test_move_is_offered_only_for_a_new_single_address_that_has_not_moved():
    assert service_stage(with_address(), NOW) is ServiceStage.NOT_MOVED
    assert service_stage(with_address(moved(resource="ipmi")), NOW) is ServiceStage.NOT_MOVED
    assert service_stage(with_address(moved(NOW - 60)), NOW) is ServiceStage.NOT_MOVED
    assert service_stage(with_address(), NOW + 7200) is None
    assert service_stage(with_services(DB, ADDRESS, cib=WITH_ADDRESS, fences=False), NOW) is None


@pytest.mark.parametrize("kind", ReachKind)
def test_set_up_is_complete_only_after_another_node_has_reached_the_address(kind):
    state = with_address(moved())
    assert service_stage(state, NOW) is ServiceStage.CHECKING
    expected = ServiceStage.REACHED if kind is ReachKind.REACHED else ServiceStage.NOT_REACHED
    assert service_stage(checked(state, kind), NOW) is expected


@pytest.mark.parametrize(
    ("status", "stage"),
    [(TrialStatus.NEVER, ServiceStage.FENCING_UNTESTED), (TrialStatus.CHANGED, ServiceStage.REACHED)],
)
def test_set_up_is_not_complete_while_a_node_has_not_passed_a_fencing(status, stage):
    cib = replace(fencing_states.CIB, resources=WITH_ADDRESS.resources)
    fencing = fencing_states.checked(cib=cib, status=status)
    state = replace(with_address(moved(), cib=cib), review=fencing.review)
    assert service_stage(checked(state, ReachKind.REACHED), NOW) is stage


def test_result_does_not_count_for_another_move():
    check = checked(with_address(moved()), ReachKind.REACHED).address_check
    for state in (with_address(moved(), node="node1"), with_address(moved(), moved(NOW + 1))):
        assert service_stage(replace(state, address_check=check), NOW) is ServiceStage.CHECKING


def test_holder_has_its_name_of_cluster_toml():
    cib = replace(WITH_ADDRESS, node_names={2: "db2.example.org"})
    assert last_move(with_address(moved(), node="db2.example.org", cib=cib), NOW).node == "node2"


@pytest.mark.parametrize("text", ["", "10.0.0.50/24", "db", "fe80::1%eth0", "10.0.0.50; reboot"])
def test_other_text_than_an_address_is_rejected_also_in_a_record(text):
    with pytest.raises(UsageError):
        AddressRequest.of(text)
    saved = ActionRecord(AddressRequest("10.0.0.50")).to_json()
    next(iter(saved.values()))["request"]["address"] = text
    assert read_record(saved) is None


@pytest.mark.parametrize("request_", [TrialRequest(), AddressRequest.of(" FD00:0::50 ")])
def test_request_survives_the_journal(request_):
    assert read_record(ActionRecord(request_).to_json()) == ActionRecord(request_)


def test_old_list_of_services_offers_no_step():
    assert service_stage(with_services(cib=TRIAL, fences=False), NOW + 60) is None
