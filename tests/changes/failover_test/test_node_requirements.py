"""A failover test needs systemd on the nodes, and a connection that does not move with a service."""

from dataclasses import replace

import pytest

from corotui.changes.failover_test.inputs import FailoverInputs
from corotui.changes.failover_test.refusals import refuse_cluster
from corotui.cluster.commands import ServiceManager
from corotui.engine.cycle.access import AccessPath
from corotui.engine.predict.sample import Sample
from corotui.monitor.expected import ExpectedRing
from corotui.stack.pacemaker.cib_xml import CibCopy
from tests.support import reviews
from tests.support.changing_rings import healthy_ring
from tests.support.cibs import cib
from tests.support.rollout.plan_builder import NAMES, facts

ADDRESS = (
    '<primitive id="addr" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="addr-values">'
    '<nvpair id="addr-ip" name="ip" value="10.0.0.100"/></instance_attributes></primitive>'
)


def refusals_for(host: str, manager: ServiceManager) -> list[tuple[str, str | None, object]]:
    """Return the refusals of a healthy cluster whose node2 has this SSH host and service manager."""
    copy = CibCopy(cib(ADDRESS).encode())
    evidence = reviews.cluster(3, 2, cib=copy.config)
    node_facts = {"node2": replace(facts("node2"), service_manager=manager)}
    inputs = FailoverInputs(
        replace(evidence, ring=healthy_ring(), facts=node_facts),
        ExpectedRing(NAMES),
        {},
        sample=Sample(evidence.stack.status, copy),
        paths={"node2": AccessPath(destination=(host, 22))},
    )
    return [(refusal.code, refusal.node, refusal.override) for refusal in refuse_cluster(inputs)]


@pytest.mark.parametrize(("host", "expected"), [("10.0.0.100", [("moving-address", "node2", None)]), ("10.0.0.2", [])])
def test_connection_to_a_virtual_ip_is_refused_without_an_override(host: str, expected: list[object]) -> None:
    assert refusals_for(host, ServiceManager.SYSTEMD) == expected


def test_node_without_systemd_is_refused_without_an_override() -> None:
    assert refusals_for("10.0.0.2", ServiceManager.SYSV) == [("no-systemd", "node2", None)]
