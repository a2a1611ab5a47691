"""`corotui serve-metrics`: the Prometheus exposition text."""

import re
from dataclasses import replace
from socket import socket
from urllib.request import urlopen

import pytest
from prometheus_client.parser import text_string_to_metric_families

from corotui.cli.commands.metrics import _metrics_server
from corotui.cli.exporter.series import MAX_AGE, BackgroundResults, ring_metrics
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.review.model import Review
from corotui.directory.directory import Directory
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, ErrorReason, Ring
from corotui.stack.pacemaker.status import PacemakerStatus, QueryProblem
from tests.support import scrapes
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.ring_outputs import node_view
from tests.support.scrapes import text

NAMES = ("node1", "node2", "node3")
DEVICE = DeviceView("qnetd", "ffsplit", registered=True, alive=True, votes_here=True, votes=1)
RING = merge_views(
    [
        replace(node_view("node1", NAMES[:2], down=("node3",), down_count=4), retransmits=7, device=DEVICE),
        node_view("node2", NAMES[:2], down_count=0),
        node_view("node3", reachable=False, error="no response for 9 s"),
    ],
    ExpectedRing(NAMES),
)


def values(exposition: str) -> dict[str, float]:
    """Return the value of each series, keyed without the metric prefix and the cluster label."""
    lines = [line.rsplit(" ", 1) for line in exposition.splitlines() if not line.startswith("#")]
    short = [(re.sub(r'cluster="db",?', "", key.removeprefix("ha_cluster_corosync_")), value) for key, value in lines]
    return {key.removesuffix("{}"): float(value) for key, value in short}


def test_metric_names_match_ha_cluster_exporter() -> None:
    samples = values(text(RING))
    assert samples['quorate{node="node1"}'] == 1
    assert samples['quorum_votes{node="node1",type="expected_votes"}'] == 3
    assert samples['quorum_votes{node="node1",type="quorum"}'] == 2
    assert samples['member_votes{local="true",node="node1",node_id="1"}'] == 1
    assert samples['rings{node="node1",node_id="1",number="0"}'] == 0
    assert samples['ring_errors{node="node1"}'] == 1
    assert samples['ring_errors{node="node2"}'] == 0


def test_metrics_include_cluster_wide_and_per_link_values() -> None:
    samples = values(text(RING))
    assert samples["healthy"] == 0
    assert (samples['nodes{type="expected"}'], samples['nodes{type="member"}']) == (3, 2)
    assert samples['link_connected{link="0",node="node1",peer="node3"}'] == 0
    assert samples['link_latency_seconds{link="0",node="node1",peer="node2"}'] == pytest.approx(210e-6)
    assert samples['link_downs_total{link="0",node="node1",peer="node2"}'] == 4
    assert samples['node_answer_age_seconds{node="node3"}'] == 4
    assert samples['retransmits_total{node="node1"}'] == 7
    assert samples['qdevice_votes{node="node1"}'] == 1
    assert 'link_latency_seconds{link="0",node="node1",peer="node3"}' not in samples


def test_unreachable_node_has_no_stale_metrics() -> None:
    assert {key for key in values(text(RING)) if 'node="node3"' in key} == {
        'member{node="node3"}',
        'node_reachable{node="node3"}',
        'node_answer_age_seconds{node="node3"}',
    }


@pytest.mark.parametrize(
    ("ring_id", "number"),
    [("1.1a", 26), ("a.5", 5), ("1/26", 26), ("26", 26), ("", None), ("1.zz", None), ("1." + "f" * 400, None)],
)
def test_ring_sequence_is_parsed_for_each_ring_id_format(ring_id: str, number: int | None) -> None:
    view = node_view("node1", ring_id=ring_id)
    samples = values(text(merge_views([view], ExpectedRing(NAMES))))
    assert samples.get('node_ring_sequence{node="node1"}') == number


def test_hostile_node_name_cannot_escape_label() -> None:
    hostile = 'a"} 1\nhealthy 1\x1b[2J'
    view = node_view("node1", ("node1", hostile), down=(hostile,))
    view = replace(view, links=tuple(replace(link, peer=hostile) for link in view.links))
    exposition = text(merge_views([view], ExpectedRing(("node1", hostile))))
    assert "\x1b" not in exposition
    assert all(family.name.startswith("ha_cluster_") for family in text_string_to_metric_families(exposition))


@pytest.mark.parametrize(
    ("ring", "source", "expected"),
    [
        (scrapes.recorded("primary"), "pacemaker", 1),
        (scrapes.recorded("primary", cib_problem=QueryProblem.TOO_LARGE), "pacemaker", 0),
        (scrapes.recorded("primary", taken_at=scrapes.NOW - MAX_AGE - 1), "pacemaker", 0),
        (scrapes.with_status(PacemakerStatus.STARTING), "pacemaker", 0),
        (scrapes.with_status(PacemakerStatus.UNUSED), "pacemaker", 1),
        (scrapes.cluster(has_pacemaker=True), "pacemaker", 0),
        (scrapes.cluster(), "pacemaker", None),
        (scrapes.cluster(), "corosync", 1),
        (scrapes.cluster(taken_at=scrapes.NOW - MAX_AGE - 1), "corosync", 0),
        (scrapes.cluster(members=(), quorate=False, error_reason=ErrorReason.NO_ACCESS), "corosync", 0),
        (scrapes.cluster(running=False, members=(), quorate=False), "corosync", 1),
        (scrapes.proxmox("started"), "proxmox-ha", 1),
        (scrapes.proxmox("started", is_current=False), "proxmox-ha", 0),
    ],
)
def test_source_is_readable_only_with_a_current_answer(ring: Ring, source: str, expected: int | None) -> None:
    assert values(text(ring)).get(f'ha_cluster_monitor_readable{{source="{source}"}}') == expected


def test_unknown_quorum_has_no_series() -> None:
    names = {key.partition("{")[0] for key in values(text(scrapes.cluster(reachable=False)))}
    assert names.isdisjoint({"has_quorum", "critical_nodes", "member", "link_paths_down"})


@pytest.mark.parametrize(
    ("ring", "expected"),
    [
        (scrapes.recorded("running"), 0),
        (scrapes.without_successor(), 1),
        (scrapes.recorded("running", cib_problem=QueryProblem.TOO_LARGE), None),
        (scrapes.recorded("stopped"), None),
    ],
)
def test_successor_has_no_series_if_unknown(ring: Ring, expected: int | None) -> None:
    assert values(text(ring)).get('ha_cluster_pacemaker_service_lacks_successor{service="db"}') == expected


def test_service_nodes_show_the_primary() -> None:
    samples = values(text(scrapes.recorded("primary")))
    assert samples['ha_cluster_pacemaker_service_nodes{node="node1",role="promoted",service="db"}'] == 1
    assert samples['ha_cluster_pacemaker_service_nodes{node="node2",role="started",service="db"}'] == 1


@pytest.mark.parametrize(
    ("review", "success", "resilient"),
    [
        (Review(), 1, 1),
        (scrapes.REVIEW, 1, 0),
        (Review(unreachable=("node3",)), 0, None),
        (replace(scrapes.REVIEW, unreachable=("node3",)), 0, 0),
        (None, 0, None),
    ],
)
def test_incomplete_review_is_never_resilient(review: Review | None, success: int, resilient: int | None) -> None:
    samples = values(text(RING, background=BackgroundResults(review=review, reviewed_at=50.0)))
    assert (samples["ha_cluster_review_success"], samples.get("ha_cluster_review_resilient")) == (success, resilient)


def test_review_findings_are_counted_unless_acknowledged() -> None:
    review = replace(scrapes.REVIEW, acknowledged=(Finding(Severity.WARNING, "single-link", "", basis=SEEN),))
    samples = values(text(RING, background=BackgroundResults(review=review, reviewed_at=50.0)))
    assert {key: value for key, value in samples.items() if "review_findings" in key} == {
        'ha_cluster_review_findings{code="node-unfenceable",node="node3",severity="error"}': 1
    }


def test_review_has_no_series_before_its_first_run() -> None:
    assert not [key for key in values(text(RING, background=BackgroundResults())) if "review" in key]


def test_hostile_service_name_cannot_escape_label() -> None:
    ring = scrapes.proxmox("started", name='vm"} 1\nhealthy 1\x1b[2J')
    assert "\x1b" not in text(ring)
    assert all(family.name.startswith("ha_cluster_") for family in text_string_to_metric_families(text(ring)))


def test_http_scrape_returns_current_state() -> None:
    current: Ring | None = None
    with _metrics_server(lambda: ring_metrics("db", current, now=0) if current else (), "127.0.0.1", 0) as url:
        with urlopen(url, timeout=10) as response:
            assert response.read() == b""
        current = RING
        with urlopen(url, timeout=10) as response:
            assert values(response.read().decode())["healthy"] == 0


def test_event_counters_begin_at_zero_for_each_node() -> None:
    metrics = ring_metrics("db", RING, now=0, events={(EventKind.NODE_FENCED, "node2"): 2})
    [counter] = [metric for metric in metrics if metric.name == "ha_cluster_corosync_events"]
    fenced = {item.labels["node"]: item.value for item in counter.samples if item.labels["kind"] == "node-fenced"}
    assert fenced == {"node1": 0, "node2": 2, "node3": 0}


def test_port_in_use_is_reported(directory: Directory, run: CommandLine) -> None:
    use(connect=FakeConnections(down=NAMES))
    words = ["serve-metrics", str(directory.path), "--for", "0.1", "--listen"]
    run(*words, "0")
    with socket() as taken:
        taken.bind(("127.0.0.1", 0))
        run(*words, taken.getsockname()[1], code=1)
    assert "--listen" in run.err


@pytest.mark.parametrize("flag", ["--review-interval=0.1", "--no-review"])
def test_failed_review_is_reported_and_does_not_end_the_exporter(
    flag: str, directory: Directory, run: CommandLine
) -> None:
    use(connect=FakeConnections(down=NAMES))
    run("serve-metrics", directory.path, "--listen", "0", "--interval", "0.1", "--for", "1", flag)
    assert ("review" in run.err) == (flag != "--no-review")
