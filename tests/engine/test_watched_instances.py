"""Which instances corotui checks while its own maintenance mode is on."""

from corotui.engine.observe.instance_checks import MAX_PER_NODE, watched_instances
from corotui.engine.predict.assumptions import Assumptions
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from tests.support.cibs import DUMMY, cib, primitive

MONITOR = '<operations><op id="{}-monitor" name="monitor" interval="10s"/></operations>'


def running(name: str, **fields: object) -> Resource:
    return Resource(name, DUMMY, nodes=("node1",), **fields)


def watched(resources: list[Resource], unmonitored: str = "") -> list[str]:
    configs = []
    for resource in resources:
        operations = "" if resource.name == unmonitored else MONITOR.format(resource.name)
        configs.append(primitive(resource.name, inner=operations))
    state = Pacemaker(PacemakerStatus.KNOWN, resources=tuple(resources))
    assumed = Assumptions(pacemaker=state, pacemaker_names={"node1": "node1"})
    return [
        instance.resource for instance in watched_instances(assumed, CibCopy(cib("".join(configs)).encode()).config)
    ]


def test_primary_is_checked_on_a_node_with_too_many_instances() -> None:
    others = [running(f"web{number}") for number in range(MAX_PER_NODE + 5)]
    names = watched([*others, running("db", is_clone=True, needs_promotion=True, promoted=("node1",))])
    assert (names[0], len(names)) == ("db", MAX_PER_NODE)


def test_plain_clone_and_resource_without_a_monitor_are_not_checked() -> None:
    assert watched([running("web"), running("cache", is_clone=True), running("job")], unmonitored="job") == ["web"]
