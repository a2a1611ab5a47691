"""Builds the evidence for a review, and the review from it."""

from dataclasses import replace
from ipaddress import ip_address, ip_network

from corotui.diagnosis.review.evaluate import make_review
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.failures import list_failures
from corotui.monitor.model import DeviceView, NodeView, Ring
from corotui.resets.model import NodeStack, Stack
from corotui.resets.transition import CorosyncSettings
from corotui.stack.facts.model import Address, Interface, NodeFacts, Route
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from tests.support.stacks import POWER

DB = Resource("db", "ocf:heartbeat:pgsql", ("node1",))
DEVICE = DeviceView("10.0.0.9", "ffsplit", True, True, True, 1)


def node_facts(name, *, cards=("eth0", "eth1")):
    interfaces = {}
    for link, card in enumerate(cards):
        address = Address(ip_address(f"10.0.{link}.{name[-1]}"), 24)
        interfaces[card] = Interface(card, addresses=(*interfaces.get(card, Interface(card)).addresses, address))
    routes = tuple(Route(ip_network(f"10.0.{link}.0/24"), card) for link, card in enumerate(cards))
    return NodeFacts(name, 1.0, interfaces=tuple(interfaces.values()), routes=routes)


def cluster(count=3, links=2, *, cib=POWER, sbd=None, resources=(DB,), failures=(), two_node=False, **view):
    names = tuple(f"node{number}" for number in range(1, count + 1))
    total = count + ("device" in view)
    view = {"expected_votes": total, "quorum": 1 if two_node else total // 2 + 1, **view}
    views = tuple(
        NodeView(name, True, 1.0, running=True, node_id=number, quorate=True, members=names, votes=1, **view)
        for number, name in enumerate(names, 1)
    )
    status = Pacemaker(PacemakerStatus.KNOWN, quorate=True, resources=resources, failures=failures)
    stack = {name: NodeStack(True, name, status, cib, sbd) if cib else NodeStack() for name in names}
    return ReviewEvidence(
        Ring(True, True, count, names, views),
        CorosyncSettings({name: int(name[-1]) for name in names}, count, two_node, failure_ms=8000),
        Stack(stack),
        {name: node_facts(name) for name in names},
        {name: {link: f"10.0.{link}.{name[-1]}" for link in range(links)} for name in names},
        configured_votes=total,
    )


def review(evidence, place=None, acknowledged=()):
    """Return the review. The simulation leaves db on the first survivor, unless `place` returns another state."""
    simulations = {}
    for failure in list_failures(evidence):
        after = replace(DB, nodes=failure.survivors[:1] if failure.keeps_quorum else ())
        state = Pacemaker(PacemakerStatus.KNOWN, resources=(place(failure) if place else after,))
        simulations[failure] = Simulation((), state, state, CibCopy(b""))
    return make_review(evidence, simulations, acknowledged=acknowledged)


def weak_cluster():
    """Return a cluster with one link, whose fence device does not cover node1."""
    return cluster(links=1, cib=replace(POWER, devices=(FenceDevice("power", hosts=("node2", "node3")),)))
