"""`corotui serve-metrics`: the Prometheus exposition text and the Grafana dashboard."""

from __future__ import annotations

import json
import re
import subprocess
from dataclasses import replace
from pathlib import Path
from socket import socket
from urllib.request import urlopen

import pytest
from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.registry import Collector

from corotui.cli.commands.metrics import _metrics_server, ring_metrics
from corotui.directory.directory import Directory
from corotui.ring.event_kinds import EventKind
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import merge_views
from corotui.ring.model import DeviceView, Ring
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.programs import unpacked
from tests.support.ring_outputs import node_view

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


def text(ring: Ring, cluster: str = "db") -> str:
    """Return the response to a scrape."""

    class RingCollector(Collector):
        def collect(self) -> list[object]:
            return list(ring_metrics(cluster, ring, now=104.0))

    registry = CollectorRegistry(auto_describe=False)
    registry.register(RingCollector())
    return generate_latest(registry).decode()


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


@pytest.mark.slow
def test_promtool_accepts_metrics(tmp_path: Path) -> None:
    promtool = unpacked("promtool", "prometheus", tmp_path)
    done = subprocess.run([promtool, "check", "metrics"], input=text(RING), capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_dashboard_queries_only_exported_metrics(run: CommandLine) -> None:
    dashboard = json.loads(run("serve-metrics", "--dashboard").out)
    queried = set(re.findall(r"ha_cluster_corosync_\w+", json.dumps(dashboard["panels"])))
    exported = {line.partition("{")[0] for line in text(RING).splitlines() if not line.startswith("#")}
    assert len(queried) >= 9
    assert queried <= exported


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
