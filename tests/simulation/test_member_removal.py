"""The removal of a node that runs services."""

from __future__ import annotations

import pytest

from tests.support.simulation.driver import Start

pytestmark = pytest.mark.root


def test_removed_node_is_deleted_from_pacemaker_only_after_the_failover(start: Start) -> None:
    """The pgsql agent fails to promote if the old primary is deleted meanwhile."""
    driver = start("promotable")
    cluster = driver.cluster
    hosts = []

    def delay_election() -> None:
        for name in ("node2", "node3"):
            cluster.cib.nodes[name].permanent["master-db"] = "-1000"
        cluster.clock.later(40, cluster.cib.nodes["node2"].permanent.update, {"master-db": "1000"})
        cluster.clock.later(40, cluster.pacemaker.abort)

    driver.at(delay_election, request="after-stop-pacemaker")
    for request in ("while-running", "remove-nodes"):
        driver.at(lambda: hosts.append(cluster.hosts("db")), request=request)
    assert driver.accept("member remove node1")["result"] == "done"
    assert hosts == [[], ["node2"]]
    assert "node1" not in driver.cluster.cib.nodes
