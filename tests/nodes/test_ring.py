"""Querying and monitoring real nodes, through the API and the commands."""

import asyncio
import json
import subprocess
import sys
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.diagnosis.doctor.examine import examine
from corotui.directory.directory import Directory
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.gap_events import gap_events
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.query import query_ring
from corotui.monitor.stability.assessment import logged_past, read_ring_logs
from corotui.monitor.watch import watch
from corotui.past.periods import Period
from corotui.past.ring.model import RECENT
from corotui.practice import PracticeCluster
from corotui.ssh.fanout import Shells
from tests.support.changing_rings import outline, outlines
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.doctor import connected
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import form_ring, inside, wait_for_members

pytestmark = pytest.mark.nodes

NAMES = ("node1", "node2", "node3")


@asynccontextmanager
async def watched(practice: PracticeCluster) -> AsyncIterator[AsyncGenerator[Ring | RingEvent]]:
    async with (
        connected(practice) as connections,
        aclosing(watch(connections, ExpectedRing(NAMES), interval=0.5)) as updates,
    ):
        yield updates


def corotui(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "corotui", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


async def until(events: AsyncIterator[object], end: str, limit: float = 60.0) -> list[RingEvent]:
    """Read events until the outline of one ends with `end`, and return all of them."""
    received: list[RingEvent] = []
    async with asyncio.timeout(limit):
        while not received or not outline(received[-1]).endswith(end):
            item = await anext(events)
            if isinstance(item, RingEvent):
                received.append(item)
    return received


async def until_healthy(events: AsyncIterator[object]) -> None:
    """Read until the cluster is healthy, and assert that no event comes before that."""
    async with asyncio.timeout(60):
        while not isinstance(item := await anext(events), Ring) or not item.healthy:
            assert not isinstance(item, RingEvent), item


async def test_query_returns_full_membership_and_links(ring: PracticeCluster) -> None:
    async with connected(ring) as connections:
        seen = await query_ring(await connections.open(), ExpectedRing(NAMES))
        without_links = await query_ring(await connections.open(), ExpectedRing(NAMES), with_links=False)
    assert [(node.is_responding, node.quorate, node.members) for node in without_links.nodes] == [
        (True, True, NAMES)
    ] * 3
    assert seen.healthy, seen.findings
    assert seen.members == NAMES
    version = inside(ring, "node1", "dpkg-query -W -f '${source:Upstream-Version}' corosync")
    for node in seen.nodes:
        assert (node.corosync_version, node.error) == (version, "")
        assert {link.peer for link in node.links if link.connected} == set(NAMES) - {node.name}
        assert all(link.latency is not None and link.mtu is not None for link in node.links)
        assert (node.votes, node.total_votes, node.quorum) == (1, 3, 2)


async def test_query_reports_hung_daemon_after_timeout(ring: PracticeCluster) -> None:
    practice_clusters.inject("daemon-hung", "node3", name=ring.name)
    async with connected(ring) as connections:
        async with asyncio.timeout(30):  # the 5 s timeout, plus a margin for a busy machine
            shells = Shells({"node3": await connections.shell("node3")})
            (found,) = (await query_ring(shells, ExpectedRing(("node3",)))).nodes
    assert (found.reachable, found.running, found.hung) == (True, True, True)


@pytest.mark.core
async def test_watch_emits_one_event_each_time_a_node_stops_crashes_or_rejoins(ring: PracticeCluster) -> None:
    async with watched(ring) as updates:
        await until_healthy(updates)
        await asyncio.to_thread(inside, ring, "node3", "systemctl stop corosync")
        (left,) = await until(updates, "node-left node3")
        assert (left.fields.members, left.fields.quorate) == (NAMES[:2], True)
        await asyncio.to_thread(inside, ring, "node3", "systemctl start corosync")
        assert outlines(await until(updates, "node-joined node3")) == ["node-joined node3"]
        await asyncio.to_thread(wait_for_members, ring, dict.fromkeys(NAMES, 3))
        # knet brings links up after the membership forms, and is slow to detect the loss of a link that has just come
        # up.
        linked = "until ! corosync-cfgtool -s | grep -q disconnected; do sleep 0.2; done; sleep 2"
        await asyncio.to_thread(on_all, ring, f"timeout 60 sh -c '{linked}'")
        await asyncio.to_thread(practice_clusters.inject, "node-off", "node3", name=ring.name)
        assert outlines(await until(updates, "node-lost node3")) == ["node-lost node3"]
        await asyncio.to_thread(practice_clusters.heal, name=ring.name)
        assert outlines(await until(updates, "node-joined node3", limit=90)) == ["node-joined node3"]


async def test_restart_is_reported_as_leave_and_join_by_watch_and_logs(ring: PracticeCluster) -> None:
    expected = ExpectedRing(NAMES)
    reported: list[RingEvent] = []
    async with connected(ring) as connections, watched(ring) as updates:
        await until_healthy(updates)
        before = await query_ring(await connections.open(), expected)
        assert all(view.rings_formed and len(view.join_counts) == len(NAMES) for view in before.nodes)
        for name in ("node2", "node1"):
            restart = asyncio.to_thread(corotui, "restart", ring.directory, name, "--yes")
            done, events = await asyncio.gather(restart, until(updates, f"node-joined {name}", limit=120))
            assert done.returncode == 0, done.stderr
            reported += events
        after = await query_ring(await connections.open(), expected)
        logs = await read_ring_logs(await connections.open(), RECENT)
    logged = gap_events(logged_past(after, logs), before, Period(before.nodes[0].taken_at, float("inf")))
    for events in (reported, logged):
        membership = [event for event in events if event.fields.members or event.kind is EventKind.MEMBERSHIP_REFORMED]
        assert outlines(membership) == ["node-left node2", "node-joined node2", "node-left node1", "node-joined node1"]


async def test_watch_reports_quorum_lost_and_regained(ring: PracticeCluster) -> None:
    async with watched(ring) as updates:
        await until_healthy(updates)
        await asyncio.to_thread(practice_clusters.inject, "majority-lost", "node1", name=ring.name)
        await until(updates, "quorum-lost")  # a busy node may lose the token first, and then the kind is node-lost
        await asyncio.to_thread(practice_clusters.heal, name=ring.name)
        await until(updates, "quorum-regained")


@pytest.mark.core
def test_status_json_and_exit_code_follow_cluster_health(ring: PracticeCluster) -> None:
    healthy = corotui("status", ring.directory, "--json")
    document = json.loads(healthy.stdout)
    assert healthy.returncode == 0
    assert (document["healthy"], document["quorate"], document["expected"]) == (True, True, 3)
    assert document["members"] == list(NAMES)
    assert document["nodes"][0]["links"][0]["peer"] == "node2"
    practice_clusters.inject("daemon-stopped", "node3", name=ring.name)
    assert corotui("status", ring.directory, "--json").returncode == 1
    text = corotui("status", ring.directory)
    assert text.returncode == 1
    assert max(len(line) for line in text.stdout.splitlines() if "[" not in line) <= 80
    practice_clusters.heal(name=ring.name)
    practice_clusters.inject("node-off", "node3", name=ring.name)
    off = corotui("status", ring.directory, "--json")
    assert off.returncode == 3
    assert json.loads(off.stdout)["nodes"][2]["reachable"] is False


def test_watch_with_duration_exits_and_records_history(ring: PracticeCluster) -> None:
    done = corotui("watch", ring.directory, "--json", "--record", "--for", "8")  # includes the time to log in
    assert done.returncode == 0
    first = json.loads(done.stdout.splitlines()[0])
    assert (first["event"], first["healthy"]) == ("ring", True)
    past = json.loads(corotui("history", ring.directory, "--at", "0s", "--json").stdout)["ring"]
    assert (past["healthy"], past["members"]) == (True, first["members"])
    practice_clusters.inject("daemon-stopped", "node3", name=ring.name)
    events = json.loads(corotui("history", ring.directory, "--read-logs", "--json").stdout)["events"]
    assert [(event["kind"], event["node"], event["source"]) for event in events[-1:]] == [
        ("node-left", "node3", "journal")
    ]


async def test_losing_one_of_two_links_keeps_quorum_and_reports_link_down(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2, links=2, bare=False)
    form_ring(practice)
    names = ["node1", "node2"]
    practice_clusters.inject("link-down", "node2", name=practice.name)
    async with connected(practice) as connections:
        shells = await connections.open()
        for _ in range(60):
            seen = await query_ring(shells, ExpectedRing(tuple(names)))
            if not seen.healthy:
                break
            await asyncio.sleep(0.5)
        assert seen.quorate
        assert {finding.code for finding in seen.findings} == {"link-down"}
        found = (await examine(shells, cluster=Directory.open(practice.directory).read_cluster(), conf=None)).findings
    assert {finding.code for finding in found} <= {"interface-down", "link-down"}
    assert found
