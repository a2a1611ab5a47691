"""Querying nodes and converting their output to views."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.errors import CommandTimeoutError, NodeUnreachableError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, ErrorReason, LinkView, NodeView
from corotui.monitor.node_report import make_view, parse_report
from corotui.monitor.query import SCRIPT, fetch_report, query_ring
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import OutputSection, sentinel_line, split_sections
from corotui.ssh.tool_reports import parse_failures, without_reports
from tests.support.fake_proc import fake_proc
from tests.support.fake_shell import FakeShell, local_processes
from tests.support.isolation import isolated_path
from tests.support.ring_outputs import framed, recorded, ring_shell, sections_317


async def test_query_merges_views_of_all_nodes() -> None:
    node1 = ring_shell("node1", lambda mark: framed(sections_317(), mark))
    shells = Shells(
        {
            "node1": node1,
            "node2": NodeUnreachableError("no route to host", node="node2", stage="connect"),
            "node3": ring_shell("node3", CommandTimeoutError(node="node3", command="sh", seconds=20)),
        }
    )
    ring = await query_ring(shells, ExpectedRing(("node1", "node2", "node3")))
    first, second, third = ring.nodes
    assert (first.reachable, first.members) == (True, ("node1", "n2"))
    assert (second.reachable, second.error) == (False, "no route to host")
    assert not third.reachable
    assert node1.requests[0].privileged, "by default only root can access corosync"


async def test_node_whose_shell_does_not_run_the_query_script_is_reported_with_the_shell_output() -> None:
    shell = ring_shell("node1", lambda mark: "\x00This account \x1b[1mis disabled")
    (found,) = (await query_ring(Shells({"node1": shell}), ExpectedRing(("node1",)))).nodes
    assert not found.reachable
    assert "\ufffdThis account \x1b[1mis disabled" in found.error


async def test_script_runs_in_plain_sh_without_corosync(tmp_path: Path) -> None:
    shell = FakeShell(local_processes(environ={"PATH": isolated_path()}, inherit=False))
    text = SCRIPT.script.text.replace("PROC=/proc", f"PROC={fake_proc(tmp_path)}")
    done = await shell.run("sh -s ring", stdin=f"{sentinel_line('mark')}{text}".encode())
    found = split_sections(done.stdout, "mark")
    assert without_reports(done.stderr, "mark") == b""
    assert not parse_failures(done.stderr, "mark", is_secret=False)
    assert {"version", "cfgtool", "quorumtool"} <= set(found)
    assert all(section.exit_code is not None for section in found.values())


async def test_query_without_links_runs_only_the_tools_for_the_membership() -> None:
    shell = FakeShell(local_processes(environ={"PATH": isolated_path()}, inherit=False))
    report = await fetch_report(shell, with_links=False)
    assert "quorumtool" in report.sections
    assert {"stats", "cfgtool"}.isdisjoint(report.sections)


def view_of(sections: dict[str, OutputSection]) -> NodeView:
    return make_view(parse_report("node1", sections, 5.0), {1: "node1", 2: "node2"})


def changed(**texts: str) -> NodeView:
    """Return the view of the recorded node, with the output of these sections replaced."""
    return view_of(sections_317() | {name: OutputSection(text, 0) for name, text in texts.items()})


def test_healthy_corosync_3_1_7_node_is_parsed() -> None:
    found = changed()
    assert (found.corosync_version, found.running, found.hung, found.error) == ("3.1.7", True, False, "")
    assert (found.node_id, found.ring_id, found.quorate, found.members) == (1, "1.9", True, ("node1", "node2"))
    assert found.links == (
        LinkView(0, "node2", True, True, latency=10536, mtu=1446, down_count=0),
        LinkView(1, "node2", True, True, latency=10484, mtu=1446, down_count=0),
    )
    assert (found.retransmits, found.token_losses) == (0, 0)


def test_peer_names_come_from_running_nodelist() -> None:
    assert make_view(parse_report("node1", sections_317(), 5.0), {}).members == ("node1", "n2")


def device_of(quorumtool: str) -> DeviceView | None:
    cmap = recorded("3.1.7-cmapctl") + "".join(
        f"quorum.device.{key} (str) = {value}\n"
        for key, value in (("model", "net"), ("net.host", "10.77.1.4"), ("net.algorithm", "lms"))
    )
    return changed(cmap=cmap, quorumtool=recorded(quorumtool)).device


def test_view_includes_quorum_device_state() -> None:
    assert device_of("3.1.7-qdevice-quorumtool-s") == DeviceView("10.77.1.4", "lms", True, True, True, 2)
    assert device_of("3.1.7-qnetd-stopped-quorumtool-s") == DeviceView(
        "10.77.1.4", "lms", True, True, False, 0, peers_without_vote=("node2", "3")
    )
    assert device_of("3.1.7-qdevice-stopped-quorumtool-s") == DeviceView("10.77.1.4", "lms", votes=0)
    assert device_of("3.1.7-quorumtool-s") == DeviceView("10.77.1.4", "lms")
    assert changed().device is None


def test_disconnected_link_has_no_latency() -> None:
    text = recorded("3.1.7-cmapctl-stats").replace("node2.link0.connected (u8) = 1", "node2.link0.connected (u8) = 0")
    link = changed(stats=text).links[0]
    assert (link.connected, link.latency, link.down_count) == (False, None, 1)


@pytest.mark.parametrize(
    "texts",
    [
        {"stats": re.sub(r"stats\.knet\.node\d\.link1.*\n", "", recorded("3.1.7-cmapctl-stats"))},
        {"stats": "", "cfgtool": recorded("3.1.7-cfgtool-s").partition("LINK ID 1")[0]},
    ],
)
def test_link_rejected_by_knet_is_disabled_and_reported(texts: dict[str, str]) -> None:
    """The link is in the cmap because the daemon read it from its file, but knet does not have it."""
    view = changed(**texts)
    assert [(link.link, link.peer, link.connected, link.enabled) for link in view.links] == [
        (0, "node2", True, True),
        (1, "node2", False, False),
    ]
    ring = merge_views([view], ExpectedRing(("node1",)))
    assert not ring.healthy
    [found] = [finding for finding in ring.findings if finding.code.startswith("link-")]
    assert (found.code, found.place, found.node) == ("link-missing", "link 1", "node1")


def test_knet_links_are_read_from_cfgtool_if_statistics_are_unavailable() -> None:
    assert changed(stats="").links == (LinkView(0, "node2", True), LinkView(1, "node2", True))


def test_udpu_link_state_is_derived_from_membership() -> None:
    text = recorded("3.1.7-cmapctl").replace("totem.transport (str) = knet", "totem.transport (str) = udpu")
    alone = recorded("3.1.7-quorumtool-s").replace("         2          1 n2\n", "")
    found = changed(cmap=text, stats="", quorumtool=alone)
    assert found.links == (LinkView(0, "node2", connected=False),)


def test_stopped_daemon_is_reported_as_not_running() -> None:
    found = view_of(
        {
            "version": OutputSection("Corosync Cluster Engine, version '3.1.7'", 0),
            "cmap": OutputSection("Failed to initialize the cmap API. Error CS_ERR_LIBRARY", 1),
            "stats": OutputSection("", 1),
            "cfgtool": OutputSection("Could not initialize corosync configuration API error 2", 1),
            "quorumtool": OutputSection("Cannot initialize CMAP service", 1),
        }
    )
    assert (found.reachable, found.running, found.hung) == (True, False, False)
    assert found.error_reason is ErrorReason.NOT_RUNNING
    assert found.corosync_version == "3.1.7"


def test_tool_timeout_is_reported_as_hung() -> None:
    found = view_of(
        {"cmap": OutputSection("", 124), "cfgtool": OutputSection("", 125), "quorumtool": OutputSection("", 125)}
    )
    assert (found.running, found.hung) == (True, True)
    assert found.members == ()


def test_partial_output_before_timeout_is_kept() -> None:
    sections = {**sections_317(), "quorumtool": OutputSection("", 124)}
    found = view_of(sections)
    assert (found.hung, found.members, found.quorate) == (True, ("node1", "node2"), False)


def test_missing_corosync_is_reported_as_not_installed() -> None:
    sections = {name: OutputSection("", 127) for name in ("version", "objects", "cfgtool", "quorumtool")}
    assert view_of(sections).error_reason is ErrorReason.NOT_INSTALLED


def test_full_shared_memory_is_distinguished_from_a_stopped_daemon() -> None:
    found = view_of({"cmap": OutputSection("Failed to initialize the cmap API. Error CS_ERR_NO_SPACE", 1)})
    assert "/dev/shm" in found.error
    assert found.running


def test_daemon_that_denies_access_counts_as_running() -> None:
    refusing = view_of({"cmap": OutputSection("Failed to initialize the cmap API. Error CS_ERR_ACCESS", 1)})
    assert refusing.running
    assert refusing.rejects_clients


def test_unparsable_output_is_kept_as_error() -> None:
    found = view_of({"version": OutputSection("x", 0), "cmap": OutputSection("a fault \x1b[31mnobody knows", 1)})
    assert found.error == "a fault \x1b[31mnobody knows"
    assert not found.running


def test_quorum_is_decided_by_majority_if_there_is_no_quorum_provider() -> None:
    values = recorded("3.1.7-cmapctl").replace("quorum.provider (str) = corosync_votequorum\n", "")
    found = changed(cmap=values, quorumtool="")
    assert (found.flags, found.quorate) == (("NoProvider",), True)


def member_table(count: int) -> str:
    return "Nodeid Votes Name\n" + "".join(f"{number} 1 n{number}\n" for number in range(1, count + 1))


def member_keys(count: int) -> str:
    return "".join(f"runtime.members.{number}.status (str) = joined\n" for number in range(1, count + 1))


def link_statistics(count: int) -> str:
    return "".join(f"stats.knet.node{number // 8}.link{number % 8}.connected (u8) = 1\n" for number in range(count))


@pytest.mark.parametrize(
    ("section", "output", "limit"),
    [
        ("quorumtool", member_table, 384),
        ("cmap", member_keys, 384),
        ("stats", link_statistics, 384 * 8),
        ("cmap", lambda count: "x\n" * count, 20_000),
        ("cfgtool", lambda count: "\n".join("x" * count), 20_000),
    ],
)
def test_tool_output_that_exceeds_the_size_limit_is_reported(
    section: str, output: Callable[[int], str], limit: int
) -> None:
    def too_large(count: int) -> list[str]:
        ring = merge_views([changed(**{section: output(count)})], ExpectedRing(("node1",)))
        return [finding.what for finding in ring.findings if finding.code == "answer-too-large"]

    assert too_large(limit) == []
    (message,) = too_large(limit + 1)
    assert f"{limit + 1:,}" in message


@given(st.dictionaries(st.sampled_from(["version", "cmap", "objects", "stats", "cfgtool", "quorumtool"]), st.text()))
def test_arbitrary_tool_output_produces_a_node_view(texts: dict[str, str]) -> None:
    found = view_of({name: OutputSection(text, 0) for name, text in texts.items()})
    assert found.reachable
    assert found.name == "node1"


def test_timeout_in_the_query_of_etc_pve_is_not_a_hung_daemon() -> None:
    """The fix for a hung daemon would kill it."""
    sections = {**sections_317(), "pmxcfs": OutputSection("proxmox", None, ("`pmxcfs`",))}
    view = make_view(parse_report("n1", sections, 0.0), {})
    assert (view.running, view.hung) == (True, False)
