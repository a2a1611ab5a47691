"""The parameters that a node's cloud contributes to its fence device."""

import pytest

from corotui.changes.fence_devices.clouds import cloud_parameters, refuse_other_instances
from corotui.changes.fence_devices.form import FenceForm
from corotui.changes.fence_devices.requests import AddDevicesRequest
from corotui.cli.fence_form import parse_values
from corotui.stack.facts.model import Cloud, NodeFacts
from corotui.stack.power.metadata import AgentMetadata, AgentParameter

AWS = AgentMetadata("fence_aws", parameters=(AgentParameter("plug"), AgentParameter("region")))
IDS = {"node1": "i-0123456789abcdef1", "node2": "i-0123456789abcdef2"}
FACTS = {node: NodeFacts(node, 0, cloud=Cloud("ec2", name, region="eu-west-1")) for node, name in IDS.items()}


def form(current=None) -> FenceForm:
    return FenceForm(AWS, tuple(IDS), current or {}, known=cloud_parameters("fence_aws", FACTS))


def request(*words: str) -> AddDevicesRequest:
    return AddDevicesRequest("fence_aws", parse_values(words))


def test_new_device_gets_instance_and_region_unless_the_operator_gives_one():
    assert form().values_for("node1", request()) == {"plug": IDS["node1"], "region": "eu-west-1"}
    assert form().values_for("node2", request("region=us-east-1"))["region"] == "us-east-1"


def test_existing_device_gains_only_the_instance_of_a_new_node():
    current = {"node1": {"plug": IDS["node1"], "power_timeout": "240"}, "node2": {"power_timeout": "240"}}
    assert form(current).values_for("node2", request()) == {"plug": IDS["node2"], "power_timeout": "240"}


def test_instance_of_another_machine_is_refused():
    assert list(refuse_other_instances(form(), request())) == []
    (refusal,) = refuse_other_instances(form(), request("node1:plug=i-0aaaaaaaaaaaaaaaa"))
    assert refusal.code == "fence-plug"


@pytest.mark.parametrize("cloud", [Cloud("ec2"), Cloud("ec2", "i-1;node2:i-2", region="<html>"), Cloud("azure", "i-0")])
def test_missing_or_invalid_metadata_gives_no_value(cloud):
    assert not cloud_parameters("fence_aws", {"node1": NodeFacts("node1", 0, cloud=cloud)}).get("node1")


@pytest.mark.parametrize("word", ["pcmk_monitor_retries=4", "pcmk_list_timeout=120", "pcmk_off_retries=3"])
def test_timeouts_and_retries_from_the_guides_of_the_clouds_are_accepted(word):
    assert form().problems(request(word)) == ()
