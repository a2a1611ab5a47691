"""The doctor's fixes never overwrite correct data, merge the partitions of a split brain or wait indefinitely."""

from dataclasses import replace

import pytest

from corotui.cluster.finding import CopyAuthkey, CopyConf, Finding, Risk, RollOut, Severity
from corotui.diagnosis.doctor.checks.shared.remedies import with_related_fixes
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
from corotui.diagnosis.doctor.collect.gather import gather
from corotui.errors import UNRESPONSIVE_ADVICE, AuthenticationError, CorotuiError, HostKeyError, NodeUnreachableError
from corotui.monitor.changes.outside import Baseline, Nodelist
from corotui.ssh.fanout import Shells
from tests.support.doctor_assertions import in_order, numbers_in
from tests.support.package_conf import PACKAGE_CONF
from tests.support.recorded_evidence import (
    CLUSTER,
    RecordedNode,
    conf_of,
    cut_off,
    findings,
    findings_for,
    remove_from_ring,
)

Nodes = dict[str, RecordedNode]

DROP = (
    "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy accept;\n"
    "\t\tudp dport 5405 counter packets 48 bytes 5312 drop\n\t}\n}\n# rc 0"
)


def codes(found: tuple[Finding, ...]) -> list[tuple[str, str | None]]:
    return [(finding.code, finding.node) for finding in found]


async def test_conf_that_matches_the_cluster_directory_is_not_overwritten(nodes: Nodes) -> None:
    """After an incomplete node addition, only the directory and the new node have the new file."""
    wanted = conf_of(nodes["node3"]).replace(b"config_version: 1", b"config_version: 2")
    for name in ("node1", "node2"):
        text = nodes[name].facts["conf"]
        start = text.index("    node {\n        name: node3")
        nodes[name].facts["conf"] = text[:start] + text[text.index("}\n\nquorum") :]
    nodes["node3"].facts["conf"] = wanted.decode()
    cut_off(nodes)
    found = await findings(nodes, conf=wanted)
    assert ("conf-differs", "node3") not in codes(found)
    assert found[0].code == "conf-not-applied"
    assert found[0].remedies[0].action == RollOut()
    assert not any(isinstance(remedy.action, CopyConf) for finding in found for remedy in finding.remedies)


async def test_with_related_fixes_selects_both_the_authkey_fix_and_the_conf_fix(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].facts["authkey"] = "stat 256 400 root root\n" + "ab" * 32 + "  -\n"
    nodes["node3"].conf("crypto_cipher: aes256", "crypto_cipher: aes128")
    found = await findings(nodes)
    for code in ("authkey-differs", "conf-differs"):
        chosen = with_related_fixes([finding for finding in found if finding.code == code], found)
        assert [finding.code for finding in chosen] == ["authkey-differs", "conf-differs"]


async def test_newer_conf_on_members_is_not_reverted(nodes: Nodes) -> None:
    """The file was changed on the members. The directory and one non-member still have the old file."""
    old = conf_of(nodes["node3"])
    for name in ("node1", "node2"):
        nodes[name].conf("config_version: 1", "config_version: 5")
    cut_off(nodes)
    found = await findings(nodes, conf=old)
    assert not any(remedy.action == RollOut() for finding in found for remedy in finding.remedies)
    assert any(finding.code == "conf-not-applied" for finding in found)


async def test_wrong_address_in_conf_is_not_reported_as_a_missing_address(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].conf("ring0_addr: 10.77.3.3", "ring0_addr: 10.77.3.33")
    found = await findings(nodes)
    assert codes(found)[0] == ("conf-differs", "node3")
    assert "address-gone" not in [finding.code for finding in found]


async def test_missing_address_is_not_restored_if_another_node_now_uses_it(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "addresses", "10.77.3.3", "10.99.3.3")
    nodes["node2"].change("facts", "addresses", "inet 10.77.3.2/", "inet 10.77.3.3/")
    found = [finding for finding in await findings(nodes) if (finding.code, finding.node) == ("address-gone", "node3")]
    assert found[0].remedies[0].shown_commands == ()
    assert "node2" in " ".join(item.text for item in found[0].evidence)


async def test_missing_address_is_restored_if_no_other_node_uses_it(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "addresses", "10.77.3.3", "10.99.3.3")
    found = await findings(nodes)
    assert found[0].remedies[0].shown_commands == ("ip link set eth0 up", "ip addr add 10.77.3.3/24 dev eth0")


async def test_split_brain_disables_automatic_fixes(nodes: Nodes) -> None:
    cut_off(nodes)
    text = nodes["node3"].ring["quorumtool"][1].replace("Quorate:          No", "Quorate:          Yes")
    nodes["node3"].ring["quorumtool"] = (0, text)
    nodes["node3"].facts["nftables"] = DROP
    found = await findings(nodes)
    assert [finding.code for finding in found] == ["split-brain", "host-firewall"]
    assert not any(remedy.is_automatic for finding in found for remedy in finding.remedies)
    assert "`corotui doctor`" in found[1].remedies[0].manual
    assert "corotui stop node3" in found[0].remedies[0].manual


async def test_quorate_partitions_with_shared_nodelist_are_split_brain(nodes: Nodes) -> None:
    """With expected_votes 1, a node has quorum alone and expects no other votes."""
    for name, node in nodes.items():
        if name != "node3":
            node.left_by("node3")
    nodes["node3"].alone(quorate=True)
    for name, votes in (("node1", 2), ("node2", 2), ("node3", 1)):
        nodes[name].change("ring", "quorumtool", "Expected votes:   3", f"Expected votes:   {votes}")
    assert (await findings(nodes))[0].code == "split-brain"


async def test_masked_service_is_unmasked(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    nodes["node3"].change("facts", "service", "LoadState=loaded", "LoadState=masked")
    found = await findings(nodes)
    assert codes(found) == [("corosync-masked", "node3")]
    commands = found[0].remedies[0].shown_commands
    assert "systemctl unmask corosync" in commands[0]
    assert "systemctl start corosync" in commands[-1]


async def test_missing_service_is_reinstalled(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    nodes["node3"].change("facts", "service", "LoadState=loaded", "LoadState=not-found")
    found = await findings(nodes)
    assert codes(found) == [("corosync-service-missing", "node3")]
    assert "--reinstall" in " ".join(found[0].remedies[0].shown_commands)


async def test_invalid_unit_file_has_manual_fix(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    nodes["node3"].change("facts", "service", "LoadState=loaded", "LoadState=bad-setting")
    found = await findings(nodes)
    assert codes(found) == [("corosync-service-refused", "node3")]
    assert "systemctl status corosync" in found[0].remedies[0].manual


async def test_hung_daemon_is_killed_after_timeout(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    for name in ("cmap", "stats", "cfgtool", "quorumtool"):
        node.ring[name] = (124 if name == "cmap" else 125, "")
    found = await findings(nodes)
    assert codes(found)[0] == ("daemon-hung", "node3")
    [remedy] = found[0].remedies
    assert (remedy.starts_corosync, remedy.kills_corosync) == (True, True)


@pytest.mark.parametrize(
    "written",
    [
        "token: 3000",
        "consensus: 4380",
        "ip_version: ipv6-4",
        "token_coefficient: 650\n    knet_pmtud_interval: 30",
        "no_such_option: 7",
    ],
)
async def test_options_without_effect_are_ignored(nodes: Nodes, written: str) -> None:
    nodes["node3"].conf("transport: knet", f"transport: knet\n    {written}")
    assert await findings(nodes) == ()


async def test_explicit_default_votes_are_ignored(nodes: Nodes) -> None:
    nodes["node3"].conf("quorum {", "quorum {\n    expected_votes: 3\n    two_node: 0\n    wait_for_all: 0")
    assert await findings(nodes) == ()


async def test_different_cluster_name_is_only_informational(nodes: Nodes) -> None:
    nodes["node3"].conf("cluster_name: ring", "cluster_name: prod")
    [found] = await findings(nodes)
    assert (found.code, found.severity) == ("conf-differs", Severity.INFO)
    assert not any(remedy.is_automatic for remedy in found.remedies)


async def test_different_token_is_rolled_out_without_restart(nodes: Nodes) -> None:
    nodes["node3"].conf("transport: knet", "transport: knet\n    token: 9000")
    [found] = await findings(nodes)
    remedy = found.remedies[0]
    assert (found.code, remedy.action, remedy.shown_commands) == ("conf-differs", RollOut(), ())
    assert remedy.risk is Risk.NONE


async def test_differing_conf_has_only_a_manual_fix_if_the_cluster_directory_has_no_conf(nodes: Nodes) -> None:
    nodes["node3"].conf("transport: knet", "transport: knet\n    token: 9000")
    [found] = await findings(nodes, conf=b"")
    assert not found.remedies[0].is_automatic
    assert "corotui pull" in found.remedies[0].manual


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (
            HostKeyError("its key changed", node="node3", fingerprint="a", known_fingerprints="b", next_step="Run X."),
            "Run X.",
        ),
        (AuthenticationError("sudo refused", node="node3", stage="sudo", next_step="Run `sudo true`."), "sudo true"),
        (NodeUnreachableError("refused", node="node3", stage="connect", next_step="Start sshd."), "Start sshd"),
        (NodeUnreachableError("no route", node="node3", stage="connect"), UNRESPONSIVE_ADVICE),
    ],
)
async def test_fix_for_unreachable_node_is_taken_from_the_connection_error(
    nodes: Nodes, error: CorotuiError, words: str
) -> None:
    nodes["node3"].error = error
    found = await findings(nodes)
    assert codes(found) == [("node-unreachable", "node3")]
    assert words in found[0].remedies[0].manual


@pytest.mark.parametrize(("managers", "action"), [("proxmox", CopyConf("node1")), ("", None)])
async def test_newer_conf_is_copied_to_a_proxmox_node_before_corosync_is_started(
    nodes: Nodes, managers: str, action: CopyConf | None
) -> None:
    """Starting with an older file could hang /etc/pve on all nodes."""
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    for name, node in nodes.items():
        node.facts["managers"] = managers
        if name != "node3":
            node.conf("config_version: 1", "config_version: 2")
    every = await findings(nodes, conf=conf_of(nodes["node1"]))
    found = next(finding for finding in every if finding.code == "daemon-stopped")
    assert found.remedies[0].action == action
    assert "systemctl start corosync" in found.remedies[0].shown_commands[-1]


async def test_proxmox_node_with_older_conf_gets_the_authkey_but_is_not_started(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "authkey", "0ea7", "1ea7")
    for name, node in nodes.items():
        node.facts["managers"] = "proxmox"
        if name != "node3":
            node.conf("config_version: 1", "config_version: 2")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    remedy = next(finding for finding in found if finding.code == "authkey-differs").remedies[0]
    assert (remedy.action, remedy.shown_commands) == (CopyAuthkey("node1"), ())
    assert in_order(remedy.consequence, "corosync.conf", "node1")


async def test_authkey_of_the_quorate_partition_is_preferred_to_the_most_common_authkey(nodes: Nodes) -> None:
    """A single node can have quorum through a quorum device, or other members may be unreachable."""
    for name, node in nodes.items():
        node.alone(quorate=name == "node1")
        if name != "node1":
            node.facts["authkey"] = "stat 256 400 root root\n" + "ab" * 32 + "  -\n"
    found = [finding for finding in await findings(nodes) if finding.code == "authkey-differs"]
    actions = [(remedy.node, remedy.action) for finding in found for remedy in finding.remedies]
    assert actions == [("node2", CopyAuthkey("node1")), ("node3", CopyAuthkey("node1"))]


async def test_removed_node_does_not_get_conf_that_omits_it(nodes: Nodes) -> None:
    """corosync would exit because it cannot find the node in the nodelist."""
    cut_off(nodes)
    whole = conf_of(nodes["node3"]).decode()
    start = whole.index("    node {\n        name: node3")
    rest = whole[:start] + whole[whole.index("}\n\nquorum") :]
    nodes["node1"].facts["conf"] = nodes["node2"].facts["conf"] = rest
    found = {finding.code: finding for finding in await findings(nodes, conf=rest.encode())}["conf-differs"]
    assert found.node == "node3"
    assert "`corotui member remove node3`" in found.remedies[0].manual
    assert [remedy.action or remedy.shown_commands for remedy in found.remedies] == [()]
    assert "disable" not in found.remedies[0].manual, "other services would start a disabled corosync"


async def test_corosync_in_container_is_not_terminated(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.facts["service"] = "MainPID=0\nResult=exit-code\nExecMainStatus=18\nLoadState=loaded\nActiveState=failed"
    node.facts["processes"] = "corosync 38796 S 1 since=1 policy=2 in=docker-inner.service /usr/sbin/corosync -f"
    found = (await findings(nodes))[0]
    assert (found.code, found.node) == ("already-running", "node3")
    assert "docker-inner.service" in found.what
    assert [remedy.shown_commands for remedy in found.remedies] == [()]


_START = "systemctl start pacemaker"


def run_outside_service(nodes: Nodes) -> None:
    nodes["node3"].facts["processes"] += "pacemakerd 999\n"
    nodes["node3"].facts["service"] = (
        "MainPID=0\nResult=exit-code\nExecMainStatus=18\nLoadState=loaded\nActiveState=failed\nSubState=failed"
    )


async def test_fix_for_corosync_outside_its_service_is_a_clean_restart(nodes: Nodes) -> None:
    run_outside_service(nodes)
    [remedy] = (await findings(nodes))[0].remedies
    assert (remedy.starts_corosync, remedy.kills_corosync, remedy.commands) == (True, False, ())
    assert remedy.shown_commands[-1] == _START
    assert "Pacemaker" in remedy.consequence


async def test_fix_for_hung_corosync_does_not_stop_pacemaker_first_but_starts_it_afterwards(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.facts["processes"] += "pacemakerd 999\n"
    for name in ("cmap", "stats", "cfgtool", "quorumtool"):
        node.ring[name] = (124 if name == "cmap" else 125, "")
    [remedy] = (await findings(nodes))[0].remedies
    assert remedy.kills_corosync, "stopping Pacemaker would wait for the hung corosync"
    assert remedy.shown_commands[-1] == _START
    assert remedy.risk is Risk.NODE
    assert "Pacemaker" in remedy.consequence


async def test_enabled_pacemaker_is_started_with_corosync(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    [remedy] = (await findings(nodes))[0].remedies
    assert _START not in remedy.shown_commands, "Pacemaker has never run on this node"
    nodes["node3"].facts["service"] += "\nLoadState=loaded\nUnitFileState=enabled\n"
    [remedy] = (await findings(nodes))[0].remedies
    assert remedy.shown_commands[-1] == _START
    assert "crm_mon" in remedy.verify
    assert "Pacemaker" in remedy.consequence


_MAP = """nodelist.local_node_pos (u32) = 0
nodelist.node.0.name (str) = node1
nodelist.node.0.nodeid (u32) = 1
nodelist.node.0.ring0_addr (str) = 127.0.0.1
quorum.provider (str) = corosync_votequorum
runtime.votequorum.this_node_id (u32) = 1
totem.cluster_name (str) = debian
totem.version (u32) = 2"""
_QUORUM = """Quorum provider:  corosync_votequorum
Nodes:            1
Node ID:          1
Ring ID:          1.5
Quorate:          Yes
Expected votes:   1
Total votes:      1
Quorum:           1
Flags:            Quorate
    Nodeid      Votes Name
         1          1 node1 (local)"""
_STATUS = (
    "Local node ID 1, transport knet\nLINK ID 0 udp\n\taddr\t= 127.0.0.1\n\tstatus:\n\t\tnodeid:          1:\tlocalhost"
)


def reset_to_package_default(node: RecordedNode) -> None:
    """Reset the node to a fresh Debian installation: default corosync.conf, and host name on loopback."""
    node.facts["conf"] = PACKAGE_CONF
    node.change("facts", "ports", f"10.77.3.{node.node[-1]}:5405", "127.0.0.1:5405")
    node.facts["names"] = f"0 127.0.1.1       STREAM {node.node}\n0 rc 0\n"
    node.doctor["hosts"], node.later = (0, f"2:127.0.1.1 {node.node}"), ""
    node.ring |= {"cmap": (0, _MAP), "stats": (0, ""), "cfgtool": (0, _STATUS), "quorumtool": (0, _QUORUM)}


@pytest.mark.parametrize("name", ["node1", "node3"])
async def test_nodes_running_the_default_conf_are_not_reported_as_split_brain(nodes: Nodes, name: str) -> None:
    """The host name on loopback is not reported as the cause either."""
    remove_from_ring(nodes, name)
    reset_to_package_default(nodes[name])
    [found] = await findings(nodes)
    assert (found.code, found.node) == ("not-configured", name)
    assert found.remedies[0].action == CopyConf(None)
    assert numbers_in(found.remedies[0].consequence) == [2, 3]


async def test_corosync_still_running_the_default_conf_is_restarted_after_the_file_is_restored(nodes: Nodes) -> None:
    """corosync is still running alone on loopback, so this is not packet loss."""
    own = nodes["node3"].facts["conf"]
    remove_from_ring(nodes, "node3")
    reset_to_package_default(nodes["node3"])
    nodes["node3"].facts["conf"] = own
    first, *_ = found = await findings(nodes)
    assert (first.code, first.node, first.severity) == ("running-differs", "node3", Severity.ERROR)
    assert "restart corosync" in first.remedies[0].shown_commands[-1]
    assert [finding.code for finding in found if finding.severity is Severity.ERROR] == ["running-differs"]


async def context_of(nodes: Nodes, conf: bytes) -> DiagnosisContext:
    return build_context(CLUSTER, await gather(Shells(nodes), cluster=CLUSTER, conf=conf), conf)


def without_node3(conf: str) -> str:
    return conf[: conf.index("    node {\n        name: node3")] + conf[conf.index("}\n\nquorum") :]


@pytest.mark.parametrize("keeps_files", [False, True])
async def test_node_that_another_tool_removed_gets_no_key_and_is_not_started(nodes: Nodes, keeps_files: bool) -> None:
    ours = conf_of(nodes["node3"])
    for name in ("node1", "node2"):
        nodes[name].facts["conf"] = without_node3(nodes[name].facts["conf"])
    cut_off(nodes)
    context = await context_of(nodes, ours)
    if not keeps_files:
        retired = context.nodes[2]
        corosync = replace(retired.facts.corosync, conf=None, conf_file=None, authkey=None)
        retired = replace(retired, facts=replace(retired.facts, corosync=corosync))
        context = build_context(context.cluster, (*context.nodes[:2], retired), ours)
        assert [finding.code for finding in findings_for(context, None) if finding.node == "node3"] == ["not-a-member"]
    found = findings_for(context, Baseline(Nodelist.of(ours), Nodelist.of(ours)))
    assert found[0].code == "changed-on-nodes"
    assert not any(remedy.node == "node3" for finding in found for remedy in finding.remedies)


@pytest.mark.parametrize(("peers", "expected"), [("enabled", ["node3"]), ("disabled", [])])
async def test_pacemaker_must_start_at_boot_only_if_it_does_on_peers(
    nodes: Nodes, peers: str, expected: list[str]
) -> None:
    context = await context_of(nodes, conf_of(nodes["node1"]))
    evidence = [
        replace(node, facts=replace(node.facts, pacemaker_enabled=state))
        for node, state in zip(context.nodes, (peers, peers, "disabled"), strict=True)
    ]
    found = findings_for(build_context(context.cluster, evidence, context.conf), None)
    assert codes(found) == [("pacemaker-not-enabled", name) for name in expected]
