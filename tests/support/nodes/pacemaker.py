"""Pacemaker on practice nodes, as its own tool tells."""

from __future__ import annotations

import time
from collections.abc import Collection
from xml.etree import ElementTree as ET

from corotui.practice import PracticeCluster, execute


def running_resources(practice: PracticeCluster, node: str, online: Collection[str]) -> dict[str, str]:
    """Where each resource runs, once exactly the nodes `online` are, and all resources run."""
    deadline = time.monotonic() + 240
    while True:
        said = execute(practice.name, node, ["crm_mon", "--output-as=xml"]).stdout.decode()
        found = ET.fromstring(said)
        ready = {each.attrib["name"] for each in found.iterfind("nodes/node[@online='true'][@pending='false']")}
        resources = {each.attrib["id"]: each.find("node") for each in found.iterfind("resources/resource")}
        places = {name: place.attrib["name"] for name, place in resources.items() if place is not None}
        # A node that is lost still has its resources until it is fenced.
        if ready == set(online) >= set(places.values()) and resources and len(places) == len(resources):
            return places
        assert time.monotonic() < deadline, said
        time.sleep(1)
