"""What the daemons log and have loaded, and knet's latency. The messages are from corosync 3.1.9 and Pacemaker 3.0."""

import time
from collections.abc import Iterable
from datetime import UTC, datetime

import pytest

from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.checks.latency import current_latency
from tests.support.doctor_assertions import nodes_in, numbers_in
from tests.support.recorded_evidence import RecordedNode, cut_off, findings

Nodes = dict[str, RecordedNode]

UNDECRYPTED = "corosync[2996]:   [KNET  ] rx: Unable to decrypt packet from 10.77.3.{}:5405 (size 80)!"
REJECTED = "corosync[2996]:   [KNET  ] rx: Packet rejected from 10.77.3.{}:5405"
MEMBERSHIP = "corosync[2996]:   [TOTEM ] A new membership (1.1ea) was formed. Members joined: 3"
UNKNOWN_ERROR = "pacemaker-attrd[3095]:  error: Could not update attribute 17 in the CIB"
SCHEDULER = "pacemaker-schedulerd[3096]:  "
EVERY_SECOND = range(8, -1, -1)
NOW = int(time.time())
HOUR = 3600


@pytest.fixture(autouse=True)
def started_an_hour_ago(nodes: Nodes) -> None:
    for node in nodes.values():
        loaded(node)


def loaded(node: RecordedNode, *, started: int = HOUR, key: int = 2 * HOUR, more: str = "") -> None:
    """Set the ages in seconds of the daemons and of the authkey."""
    text = (
        f"now {NOW}\nstarted corosync 2996 {NOW - started}\nstarted pacemakerd 3084 {NOW - started}\n"
        f"file {NOW - key} {NOW - key} /etc/corosync/authkey\n{more}"
    )
    node.doctor["loaded"] = (0, text)


def log(node: RecordedNode, message: str, ages: Iterable[int]) -> None:
    """Append a message to the node's journal once for each age in seconds."""
    section = "journal" if message.startswith("corosync[") else "stack-log"
    lines = [f"{datetime.fromtimestamp(NOW - age, UTC).isoformat()} {node.node} {message}" for age in ages]
    node.doctor[section] = (0, "\n".join([node.doctor.get(section, (0, ""))[1], *lines]))


def isolate(nodes: Nodes, message: str, source: int = 3) -> None:
    """Cut node3 off, and let the other nodes log a message about the packets from an address."""
    cut_off(nodes)
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    for name in ("node1", "node2"):
        log(nodes[name], message.format(source), EVERY_SECOND)


async def codes(nodes: Nodes) -> list[str]:
    return [finding.code for finding in await findings(nodes)]


async def test_replaced_key_is_blamed_on_the_daemons_that_started_before_it(nodes: Nodes) -> None:
    isolate(nodes, UNDECRYPTED)
    for name, node in nodes.items():
        loaded(node, key=60, started=30 if name == "node3" else HOUR)
    [found] = await findings(nodes)
    assert (found.code, found.severity, found.certain) == ("authkey-not-loaded", Severity.ERROR, True)
    assert nodes_in(found.what) == ["node1", "node2", "node3"]
    assert [(remedy.node, remedy.reloads) for remedy in found.remedies] == [("node1", True)]


async def test_undecrypted_packets_rule_out_the_network_even_if_no_file_changed(nodes: Nodes) -> None:
    isolate(nodes, UNDECRYPTED)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.ruled_out) == ("packets-undecrypted", "node3", ())


@pytest.mark.parametrize(("restarted", "expected"), [((), ["authkey-not-loaded"]), (("node3",), [])])
async def test_newer_key_on_a_working_cluster_is_reported_unless_a_member_has_read_it(nodes, restarted, expected):
    for name, node in nodes.items():
        loaded(node, key=60, started=30 if name in restarted else HOUR)
    assert await codes(nodes) == expected


async def test_newer_key_is_not_reported_after_a_reload(nodes: Nodes) -> None:
    for node in nodes.values():
        loaded(node, key=60)
        node.ring["cmap"] = (0, f"config.reload_in_progress (u8) = 0\n{node.ring['cmap'][1]}")
    assert await codes(nodes) == []


async def test_rejected_packets_from_an_unknown_address_are_reported_as_foreign(nodes: Nodes) -> None:
    log(nodes["node1"], REJECTED.format(44), EVERY_SECOND)
    [found] = await findings(nodes)
    assert (found.code, found.place, found.severity) == ("foreign-packets", "10.77.3.44", Severity.WARNING)


@pytest.mark.parametrize(("source", "code", "certain"), [(3, "packets-rejected", True), (44, "source-address", False)])
async def test_rejected_packets_explain_an_isolated_node(nodes: Nodes, source: int, code: str, certain: bool) -> None:
    isolate(nodes, REJECTED, source)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.certain) == (code, "node3", certain)


@pytest.mark.parametrize("ages", [range(68, 59, -1), (1, 1, 1, 1), (0,)], ids=["stopped", "burst", "once"])
async def test_message_that_is_not_being_repeated_raises_no_alarm(nodes: Nodes, ages: Iterable[int]) -> None:
    log(nodes["node1"], REJECTED.format(44), ages)
    assert await codes(nodes) == []


async def test_messages_before_the_latest_membership_raise_no_alarm(nodes: Nodes) -> None:
    log(nodes["node1"], UNDECRYPTED.format(3), range(9, 1, -1))
    log(nodes["node1"], MEMBERSHIP, [1])
    assert await codes(nodes) == []


@pytest.mark.parametrize(
    ("ages", "started", "expected"),
    [
        (EVERY_SECOND, HOUR, [("errors-logged", Severity.WARNING)]),
        ([120], HOUR, [("errors-logged-recently", Severity.INFO)]),
        ([1200], HOUR, []),
        ([120], 60, []),
        ([120], 123, []),
    ],
    ids=["ongoing", "once", "old", "before-restart", "during-start"],
)
async def test_unknown_error_is_reported_according_to_its_age(nodes, ages, started, expected):
    loaded(nodes["node2"], started=started)
    log(nodes["node2"], UNKNOWN_ERROR, ages)
    assert [(finding.code, finding.severity) for finding in await findings(nodes)] == expected


@pytest.mark.parametrize(
    "line",
    [
        "pacemaker-based[3092]:  error: Disabling disk writes after write failure",
        "pacemakerd[597]:  error: Subdaemon pacemaker-fenced exceeded maximum respawn count",
        "pacemakerd[597]:  error: Child respawn count exceeded by pacemaker-fenced",
    ],
)
async def test_single_line_about_a_lasting_problem_is_a_warning(nodes: Nodes, line: str) -> None:
    log(nodes["node2"], line, [900])
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("errors-logged-recently", "node2", Severity.WARNING)


async def test_scheduler_error_counts_only_until_the_next_run(nodes: Nodes) -> None:
    log(nodes["node1"], f"{SCHEDULER}error: Ignoring constraint 'c1' because 'web' is not a valid resource", [90])
    log(nodes["node1"], f"{SCHEDULER}error: Calculated transition 4 (with errors), saving inputs in pe-error-0", [90])
    assert await codes(nodes) == ["errors-logged-recently"]
    log(nodes["node1"], f"{SCHEDULER}notice: Calculated transition 5, saving inputs in pe-input-4", [30])
    assert await codes(nodes) == []


async def test_unknown_kernel_messages_are_ignored(nodes: Nodes) -> None:
    log(nodes["node1"], "kernel: usb 1-1: device descriptor read/64, error -71", EVERY_SECOND)
    assert await codes(nodes) == []


async def test_replaced_library_is_a_note(nodes: Nodes) -> None:
    mapping = "/proc/2996/maps:7f1c-7f2d r-xp 00004000 00:2f 812    /usr/lib/libknet.so.1.4.0 (deleted)"
    loaded(nodes["node2"], more=mapping)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("restart-pending", "node2", Severity.INFO)


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ((96, 1000, 96), (100, 20960, 100), 500),
        ((2048, 9000, 5000), (2048, 8984, 5004), 0.808),
        ((96, 1, 96), (96, 1, 96), None),
    ],
    ids=["young-link", "recovered-link", "no-replies"],
)
def test_current_latency_is_derived_from_the_running_mean(before, after, expected):
    names = ("latency_samples", "latency_ave", "rx_pong_packets")
    samples = [dict(zip(names, values, strict=True)) for values in (before, after)]
    assert current_latency(*samples) == pytest.approx(expected)


@pytest.mark.parametrize(("later", "expected"), [(39_200, [500]), (19_210, None)], ids=["saturated", "recovered"])
async def test_high_latency_is_reported_only_while_it_lasts(
    nodes: Nodes, later: int, expected: list[int] | None
) -> None:
    for name, peer in (("node1", "node3"), ("node3", "node1"), ("node2", "node3"), ("node3", "node2")):
        node = nodes[name]
        key = f"\nstats.knet.{peer}.link0.latency"
        node.ring["stats"] = (0, f"{node.ring['stats'][1]}{key}_ave (u32) = 20000{key}_samples (u32) = 96")
        node.later += f"{key}_ave (u32) = {later}{key}_samples (u32) = 100"
    found = [(finding.code, finding.node, numbers_in(finding.what)[1:]) for finding in await findings(nodes)]
    assert found == ([("latency-high", "node3", expected)] if expected else [])


async def test_change_that_only_the_isolated_node_has_loaded_is_the_cause(nodes: Nodes) -> None:
    isolate(nodes, UNDECRYPTED)
    for name in ("node1", "node2"):
        nodes[name].change("ring", "cmap", "crypto_cipher (str) = aes256", "crypto_cipher (str) = aes128")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("running-differs", "node3", Severity.ERROR)
    assert "crypto_cipher" in found.what


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ("/usr/sbin/fence_ipmilan:5: DeprecationWarning: 'pipes' is deprecated and slated for removal", []),
        ("  from pipes import quote", []),
        ("ERROR: Failed: Unable to obtain correct plug status or plug is not available", ["errors-logged"]),
    ],
)
async def test_output_of_a_fence_agent_counts_only_as_an_error(nodes: Nodes, output: str, expected: list[str]) -> None:
    log(nodes["node1"], f"pacemaker-fenced[3093]:  warning: fence_ipmilan[6828] stderr: [ {output} ]", EVERY_SECOND)
    assert await codes(nodes) == expected
