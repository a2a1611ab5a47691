"""Read the state of Pacemaker on practice nodes with crm_mon."""

import time
from collections.abc import Collection
from xml.etree import ElementTree as ET

from corotui.practice import PracticeCluster, execute


def running_resources(practice: PracticeCluster, node: str, online: Collection[str]) -> dict[str, str]:
    """Wait until exactly the given nodes are online and all resources run. Return the node of each resource."""
    deadline = time.monotonic() + 240
    while True:
        output = execute(practice.name, node, ["crm_mon", "--output-as=xml"]).stdout.decode()
        found = ET.fromstring(output)
        ready = {element.attrib["name"] for element in found.iterfind("nodes/node[@online='true'][@pending='false']")}
        resources = {element.attrib["id"]: element.find("node") for element in found.iterfind("resources/resource")}
        places = {name: place.attrib["name"] for name, place in resources.items() if place is not None}
        # A lost node keeps its resources until it is fenced.
        if ready == set(online) >= set(places.values()) and resources and len(places) == len(resources):
            return places
        assert time.monotonic() < deadline, output
        time.sleep(1)
