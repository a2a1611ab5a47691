"""What the doctor says about the clients of a started service."""

from dataclasses import replace

import pytest

from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.examine import examine
from corotui.diagnosis.doctor.report import Bundle, read_document, render_page
from corotui.monitor.health import HealthKind
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.coverage import describe_tested_clients
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.ssh.fanout import Shells
from tests.support import overviews
from tests.support.console_states import FIREWALL
from tests.support.pacemaker_replay import load, replay
from tests.support.recorded_evidence import CLUSTER, conf_of, findings, no_sleep, recorded_nodes

LOOPBACK = 'LISTEN 0 5 127.0.0.1:5432 *:* users:(("pg",pid=7,fd=3))\n/proc/7/environ:OCF_RESOURCE_INSTANCE=pgsql'


@pytest.fixture
def database(monkeypatch):
    monkeypatch.setattr("corotui.stack.replication.query._CLIENTS", {})
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, load("pgsql"))
    return nodes


async def bundle_with(nodes, *results: ServiceCheckResult) -> Bundle:
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    first, *others = found.nodes
    return Bundle(CLUSTER, (replace(first, checks=results), *others), found.conf)


async def test_failed_check_is_a_certain_error_that_a_report_keeps(database) -> None:
    bundle = await bundle_with(database, ServiceCheckResult("pgsql", CheckOutcome.FAILED, "node2", "read-only"))
    page = render_page(bundle, bundle.diagnose().findings)
    assessment = read_document(page.encode(), "report.html").diagnose()
    finding = assessment.guidance.finding
    assert (finding.code, finding.certain, "read-only" in finding.what) == ("service-check-failed", True, True)
    verdict = cluster_verdict(assessment.ring, assessment.findings)
    assert verdict.exit_code == 1
    assert verdict.has(HealthKind.CHECK_FAILED)
    assert not verdict.has(HealthKind.SERVICE_DOWN), "one outage has one reason"


async def test_check_that_did_not_run_is_neither_an_outage_nor_a_success(database) -> None:
    bundle = await bundle_with(database, ServiceCheckResult("pgsql", CheckOutcome.NOT_RUN, "node2", "not found"))
    assessment = bundle.diagnose()
    verdict = cluster_verdict(assessment.ring, assessment.findings)
    assert verdict.exit_code == 0
    assert verdict.has(HealthKind.CHECK_NOT_RUN)
    assert "pass" not in assessment.guidance.impact


async def test_doctor_and_report_say_that_clients_are_not_tested(database) -> None:
    bundle = await bundle_with(database)
    ring = overviews.database().ring
    assert "not tested" in describe_tested_clients(ring)
    assert "not tested" in cluster_verdict(ring).effect
    assert "not tested" in render_page(bundle, ())


async def test_clone_that_also_runs_beside_its_address_is_not_said_to_run_elsewhere(database) -> None:
    for node in database.values():
        node.doctor["listeners"] = (0, LOOPBACK)
    (finding,) = (item for item in await findings(database) if item.code == "service-not-listening")
    assert "loopback" in finding.what
    assert not finding.certain, "a UDP socket on the address would not be seen"


def test_outage_of_a_started_service_is_only_probable() -> None:
    """The firewall may block a port for statistics, while clients use another one."""
    closed = replace(FIREWALL, breaks=(Subject(Part.SERVICE, "pgsql"),))
    assert "probably" in cluster_verdict(overviews.database().ring, [closed]).effect
