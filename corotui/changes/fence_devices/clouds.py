"""What the nodes' cloud contributes to a fence device. Pure."""

from collections.abc import Iterator, Mapping

from corotui.changes.fence_devices.form import PLUG, FenceForm
from corotui.changes.fence_devices.requests import AddDevicesRequest
from corotui.engine.approve.refusal import Refusal
from corotui.patterns import regex
from corotui.stack.facts.model import NodeFacts

_AWS = "fence_aws"
_INSTANCE_ID = regex(r"i-[0-9a-f]{8,32}")
_REGION = regex(r"[a-z]{2,6}(?:-[a-z]{1,20}){1,3}-[0-9]{1,2}")


def cloud_parameters(agent: str, facts: Mapping[str, NodeFacts]) -> dict[str, dict[str, str]]:
    """Return the parameters that each node's metadata gives. The other clouds' agents need names that it lacks."""
    known = {}
    for node, node_facts in facts.items():
        cloud = node_facts.cloud
        if agent != _AWS or cloud is None or cloud.provider != "ec2":
            continue
        values = {}
        if _INSTANCE_ID.fullmatch(cloud.instance_id):
            values[PLUG] = cloud.instance_id
        if _REGION.fullmatch(cloud.region):
            values["region"] = cloud.region
        known[node] = values
    return known


def refuse_other_instances(form: FenceForm, request: AddDevicesRequest) -> Iterator[Refusal]:
    """Refuse an ID of another machine. That machine is running too, so no query of the power state would show it."""
    for node, known in form.known.items():
        plug = form.values_for(node, request).get(PLUG, "")
        if PLUG in known and plug and plug != known[PLUG]:
            what = f"{node} is the instance {known[PLUG]}, but its fencing would stop {plug}."
            yield Refusal("fence-plug", what, next_step=f"Use {node}:{PLUG}={known[PLUG]}.")


def cloud_warnings(agent: str) -> Iterator[str]:
    """Yield what the queries of a cloud's agent leave untested."""
    if agent == _AWS:
        yield (
            "The queries do not show whether IAM allows ec2:StopInstances and ec2:StartInstances. Verify that with "
            "`corotui failover-test --case fence`."
        )
