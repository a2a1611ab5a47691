"""`corotui serve-metrics`: the text that Prometheus reads, and the dashboard that asks for it."""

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

from corotui.cli.commands.metrics import _served, ring_metrics
from corotui.directory import Directory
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
        node_view("node3", reachable=False, error="it has not answered for 9 s"),
    ],
    ExpectedRing(NAMES),
)


def text(ring: Ring, cluster: str = "db") -> str:
    """What a scrape gets."""

    class Seen(Collector):
        def collect(self) -> list[object]:
            return list(ring_metrics(cluster, ring, now=104.0))

    registry = CollectorRegistry(auto_describe=False)
    registry.register(Seen())
    return generate_latest(registry).decode()


def values(written: str) -> dict[str, float]:
    """Each line without the prefix and the label of the cluster, and its value."""
    lines = [line.rsplit(" ", 1) for line in written.splitlines() if not line.startswith("#")]
    short = [(re.sub(r'cluster="db",?', "", key.removeprefix("ha_cluster_corosync_")), value) for key, value in lines]
    return {key.removesuffix("{}"): float(value) for key, value in short}


def test_what_ha_cluster_exporter_calls_it_is_called_so_here() -> None:
    seen = values(text(RING))
    assert seen['quorate{node="node1"}'] == 1
    assert seen['quorum_votes{node="node1",type="expected_votes"}'] == 3
    assert seen['quorum_votes{node="node1",type="quorum"}'] == 2
    assert seen['member_votes{local="true",node="node1",node_id="1"}'] == 1
    assert seen['rings{node="node1",node_id="1",number="0"}'] == 0
    assert seen['ring_errors{node="node1"}'] == 1
    assert seen['ring_errors{node="node2"}'] == 0


def test_pairs_links_and_what_one_node_cannot_know() -> None:
    seen = values(text(RING))
    assert seen["healthy"] == 0
    assert (seen['nodes{type="expected"}'], seen['nodes{type="member"}']) == (3, 2)
    assert seen['link_connected{link="0",node="node1",peer="node3"}'] == 0
    assert seen['link_latency_seconds{link="0",node="node1",peer="node2"}'] == pytest.approx(210e-6)
    assert seen['link_downs_total{link="0",node="node1",peer="node2"}'] == 4
    assert seen['node_answer_age_seconds{node="node3"}'] == 4
    assert seen['retransmits_total{node="node1"}'] == 7
    assert seen['qdevice_votes{node="node1"}'] == 1
    assert 'link_latency_seconds{link="0",node="node1",peer="node3"}' not in seen


def test_a_silent_node_has_no_old_figures() -> None:
    assert {key for key in values(text(RING)) if 'node="node3"' in key} == {
        'node_reachable{node="node3"}',
        'node_answer_age_seconds{node="node3"}',
    }


@pytest.mark.parametrize(
    ("ring_id", "number"),
    [("1.1a", 26), ("a.5", 5), ("1/26", 26), ("26", 26), ("", None), ("1.zz", None), ("1." + "f" * 400, None)],
)
def test_the_number_of_a_ring_in_each_version(ring_id: str, number: int | None) -> None:
    view = node_view("node1", ring_id=ring_id)
    seen = values(text(merge_views([view], ExpectedRing(NAMES))))
    assert seen.get('node_ring_sequence{node="node1"}') == number


def test_names_that_a_node_chose_stay_within_their_label() -> None:
    hostile = 'a"} 1\nhealthy 1\x1b[2J'
    view = node_view("node1", ("node1", hostile), down=(hostile,))
    view = replace(view, links=tuple(replace(link, peer=hostile) for link in view.links))
    written = text(merge_views([view], ExpectedRing(("node1", hostile))))
    assert "\x1b" not in written
    assert all(family.name.startswith("ha_cluster_") for family in text_string_to_metric_families(written))


@pytest.mark.slow
def test_promtool_accepts_it(tmp_path: Path) -> None:
    promtool = unpacked("promtool", "prometheus", tmp_path)
    done = subprocess.run([promtool, "check", "metrics"], input=text(RING), capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_the_dashboard_asks_for_metrics_that_there_are(run: CommandLine) -> None:
    dashboard = json.loads(run("serve-metrics", "--dashboard").out)
    asked = set(re.findall(r"ha_cluster_corosync_\w+", json.dumps(dashboard["panels"])))
    there = {line.partition("{")[0] for line in text(RING).splitlines() if not line.startswith("#")}
    assert len(asked) >= 9
    assert asked <= there


def test_a_scrape_over_http() -> None:
    seen: Ring | None = None
    with _served("db", lambda: seen, "127.0.0.1", 0) as url:
        with urlopen(url, timeout=10) as answer:
            assert answer.read() == b""
        seen = RING
        with urlopen(url, timeout=10) as answer:
            assert values(answer.read().decode())["healthy"] == 0


def test_a_port_that_is_taken_is_said(directory: Directory, run: CommandLine) -> None:
    use(connect=FakeConnections(down=NAMES))
    words = ["serve-metrics", str(directory.path), "--for", "0.1", "--listen"]
    run(*words, "0")
    with socket() as taken:
        taken.bind(("127.0.0.1", 0))
        run(*words, taken.getsockname()[1], code=1)
    assert "Choose another with --listen." in run.err
