"""The code, node, evidence and remedy that the doctor reports for each kind of fault, on three recorded nodes."""

import time

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import (
    OUTPUT_UNUSABLE,
    CopyAuthkey,
    CopyConf,
    Finding,
    RemedyAction,
    Risk,
    RollOut,
    Severity,
)
from corotui.cluster.gap_log import GapLog, noting_gaps
from corotui.cluster.gaps import Topic
from corotui.cluster.redaction import REDACTED
from corotui.cluster.text import outgoing_json
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.diagnosis.doctor.checks import general_checks
from corotui.diagnosis.doctor.examine import Examination, examine
from corotui.errors import NodeUnreachableError
from corotui.logs.messages.explain import find_message
from corotui.monitor.quorum import forecast_stop
from corotui.ssh.fanout import Shells
from tests.support.doctor_assertions import context_of, in_order, nodes_in, numbers_in
from tests.support.qdevice_outputs import qdevice_sections
from tests.support.recorded_evidence import (
    CLUSTER,
    RecordedNode,
    conf_of,
    cut_off,
    findings,
    no_sleep,
    recorded_nodes,
    remove_from_ring,
)

Nodes = dict[str, RecordedNode]
_KEY_FILE = "totem.keyfile (str) = /etc/corosync/ring.key"


async def only_error(nodes: Nodes, *, conf: bytes | None = None) -> Finding:
    """Return the single error among the findings, and assert that it comes first."""
    results = await findings(nodes, conf=conf)
    errors = [finding for finding in results if finding.severity is Severity.ERROR]
    assert len(errors) == 1, [(finding.code, finding.node) for finding in results]
    assert results[0] is errors[0], "errors come first"
    return errors[0]


async def test_healthy_nodes_are_queried_once(nodes: Nodes) -> None:
    assert await findings(nodes) == ()
    assert sorted(nodes["node1"].scripts) == ["doctor", "facts", "ring"]


async def test_firewall_is_identified_as_the_cause_after_one_sample_if_links_are_down(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].facts["nftables"] = (
        "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy accept;\n"
        "\t\tudp dport 5405 counter packets 48 bytes 5312 drop\n\t}\n}\n# rc 0"
    )
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.certain) == ("host-firewall", "node3", True)
    assert numbers_in(finding.evidence[1].text) == [48]
    assert any("5405" in line for line in finding.remedies[0].shown_commands)
    assert any("authkey" in cause for cause in finding.ruled_out)
    assert nodes["node1"].scripts.count("ring") == 1


async def test_new_firewall_rule_is_confirmed_by_counters(nodes: Nodes) -> None:
    nodes["node3"].facts["nftables"] = (
        "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy accept;\n"
        "\t\tudp dport 5405 drop\n\t}\n}\n# rc 0"
    )
    nodes["node1"].hears(node2=True, node3=True)
    nodes["node2"].hears(node1=True, node3=True)
    nodes["node3"].hears(node1=False, node2=False)
    finding = await only_error(nodes)
    assert (finding.code, finding.certain) == ("host-firewall", True)
    assert any(in_order(item.text, "node3", "node1", "rx_ping +0") for item in finding.evidence)


async def test_firewall_rule_that_blocks_outgoing_packets_is_reported(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].facts["nftables"] = (
        "table inet t {\n\tchain o {\n\t\ttype filter hook output priority filter; policy accept;\n"
        "\t\tudp dport 5405 drop\n\t}\n}\n# rc 0"
    )
    assert (await only_error(nodes)).code == "host-firewall-out"


async def test_loss_of_incoming_packets_is_reported_as_silent_drop(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node1"].hears(node2=True, node3=True)
    nodes["node2"].hears(node1=True, node3=True)
    nodes["node3"].hears(node1=False, node2=False)
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.certain) == ("silent-drop", "node3", False)
    unreceived = {tuple(nodes_in(item.text)) for item in finding.evidence if "rx_ping +0" in item.text}
    assert unreceived == {("node3", "node1"), ("node3", "node2")}
    assert finding.remedies[0].manual
    assert finding.remedies[0].shown_commands == ()


async def test_two_nodes_that_cannot_reach_each_other_are_reported_as_silent_drop(nodes: Nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=True)
    nodes["node3"].hears(node1=False, node2=True)
    finding = await only_error(nodes)
    assert (finding.code, finding.place, finding.node) == ("silent-drop", "node1-node3", None)


async def test_different_authkey_is_copied_from_member(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].facts["authkey"] = "stat 256 400 root root\n" + "ab" * 32 + "  -\n"
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.certain) == ("authkey-differs", "node3", True)
    assert finding.remedies[0].action == CopyAuthkey("node1")
    assert finding.remedies[0].shown_commands


async def test_missing_conf_and_authkey_are_copied_before_corosync_is_started(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    nodes["node3"].facts |= {"conf": "", "conf-file": "", "authkey": ""}
    found = {finding.code: finding for finding in await findings(nodes)}
    key, conf = found["authkey-missing"].remedies[0], found["conf-differs"].remedies[0]
    assert (key.action, key.shown_commands) == (CopyAuthkey("node1"), ())
    assert (conf.action, conf.shown_commands) == (CopyConf(None), ()), "corosync would not start without the key"
    assert list(found)[-1] == "daemon-stopped"


async def test_node_with_default_conf_and_no_authkey_gets_a_finding_for_each_problem(nodes: Nodes) -> None:
    cut_off(nodes)
    text = nodes["node3"].facts["conf"]
    first, last = text.index("    node {\n        name: node2"), text.index("quorum {")
    text = text[:first].replace("10.77.3.1", "127.0.0.1") + "}\n\n" + text[last:]
    nodes["node3"].facts |= {"conf": text, "authkey": ""}
    found = {finding.code: finding for finding in await findings(nodes)}
    assert found["authkey-missing"].severity is Severity.ERROR
    assert found["authkey-missing"].remedies[0].action == CopyAuthkey("node1")
    assert found["not-configured"].remedies[0].shown_commands == ()


async def test_outdated_conf_and_authkey_are_replaced_before_corosync_is_started(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].facts["authkey"] = "stat 256 400 root root\n" + "ab" * 32 + "  -\n"
    nodes["node3"].conf("crypto_cipher: aes256", "crypto_cipher: aes128")
    key, conf = [result for result in await findings(nodes) if result.severity is Severity.ERROR]
    assert (key.code, key.remedies[0].shown_commands, conf.code) == ("authkey-differs", (), "conf-differs")
    assert any("start corosync" in line for line in conf.remedies[0].shown_commands)


async def test_different_authkey_is_only_a_warning_until_corosync_loads_it(nodes: Nodes) -> None:
    nodes["node3"].facts["authkey"] = "stat 256 400 root root\n" + "ab" * 32 + "  -\n"
    [found] = await findings(nodes)
    assert (found.code, found.severity) == ("authkey-differs", Severity.WARNING)
    assert (found.remedies[0].action, found.remedies[0].shown_commands) == (CopyAuthkey("node1"), ())


async def test_different_authkey_is_ignored_without_encryption(nodes: Nodes) -> None:
    for node in nodes.values():
        node.conf("crypto_cipher: aes256", "crypto_cipher: none")
        node.conf("crypto_hash: sha256", "crypto_hash: none")
    nodes["node3"].facts["authkey"] = "stat 256 400 root root\n" + "ab" * 32 + "  -\n"
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert [finding.code for finding in found] == ["running-differs"], "the recorded daemons still use encryption"


@pytest.mark.parametrize("left", ["", "stat 256 444 root root\n" + "ab" * 32 + "  -\n"])
async def test_default_authkey_is_ignored_with_custom_keyfile(nodes: Nodes, left: str) -> None:
    for node in nodes.values():
        node.conf("transport: knet\n", "transport: knet\n    keyfile: /etc/corosync/ring.key\n")
        node.change("ring", "cmap", "totem.transport (str)", f"{_KEY_FILE}\ntotem.transport (str)")
    nodes["node3"].facts["authkey"] = left
    assert await findings(nodes, conf=conf_of(nodes["node1"])) == ()


async def test_different_cipher_is_reported_as_a_configuration_difference(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].conf("aes256", "aes128")
    finding = await only_error(nodes)
    assert (finding.code, finding.node) == ("conf-differs", "node3")
    assert in_order(finding.evidence[0].text, "totem.crypto_cipher", "aes128", "aes256")
    assert finding.remedies[0].action == CopyConf(None)


@pytest.mark.parametrize(("transport", "prevents_joining"), [("udp", True), ("udpu", False), ("knet", False)])
async def test_different_cluster_name_is_error_only_with_multicast(
    nodes: Nodes, transport: str, *, prevents_joining: bool
) -> None:
    cut_off(nodes)
    for node in nodes.values():
        node.conf("transport: knet", f"transport: {transport}")
    conf = conf_of(nodes["node1"])
    nodes["node3"].conf("cluster_name: ring", "cluster_name: other")
    [found] = [result for result in await findings(nodes, conf=conf) if result.code == "conf-differs"]
    assert found.severity is (Severity.ERROR if prevents_joining else Severity.INFO)


async def test_differences_in_comments_and_logging_options_are_not_reported(nodes: Nodes) -> None:
    nodes["node3"].conf("# The same file on every node", "# another comment")
    nodes["node3"].conf("to_logfile: no", "to_logfile: yes\n    logfile: /var/log/corosync/corosync.log")
    assert await findings(nodes) == ()


async def test_host_name_used_in_place_of_its_address_is_not_blamed_for_isolating_a_node(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].conf("ring0_addr: 10.77.3.3", "ring0_addr: node3")
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    assert (await only_error(nodes)).code == "silent-drop"


async def test_cluster_with_default_conf_on_all_nodes_is_reported_as_not_configured(nodes: Nodes) -> None:
    for node in nodes.values():
        text = node.facts["conf"]
        first = text.index("    node {\n        name: node2")
        last = text.index("quorum {")
        node.facts["conf"] = text[:first].replace("10.77.3.1", "127.0.0.1") + "}\n\n" + text[last:]
    results = await findings(nodes, conf=b"")
    assert [finding.code for finding in results if finding.severity is Severity.ERROR] == ["not-configured"]
    assert nodes_in(results[0].what) == ["node1", "node2", "node3"]
    assert results[0].remedies[0].action == RollOut()


async def test_conf_edited_in_the_cluster_directory_is_reported_as_not_applied(nodes: Nodes) -> None:
    conf = conf_of(nodes["node1"]).replace(b"config_version: 1", b"config_version: 2")
    [found] = await findings(nodes, conf=conf)
    assert (found.code, found.severity) == ("conf-not-applied", Severity.WARNING)
    assert found.remedies[0].action == RollOut()


async def test_fix_for_name_resolving_to_loopback_corrects_it_and_restarts_corosync(nodes: Nodes) -> None:
    cut_off(nodes)
    node = nodes["node3"]
    for other in nodes.values():
        other.conf("ring0_addr: 10.77.3.3", "ring0_addr: node3")
    node.facts["names"] = "0 127.0.1.1       STREAM node3\n0 rc 0\n3 127.0.1.1       STREAM node3\n3 rc 0\n"
    finding = await only_error(nodes, conf=conf_of(nodes["node1"]))
    assert (finding.code, finding.node, finding.certain) == ("name-on-loopback", "node3", True)
    assert "127.0.1.1" in finding.what
    commands = finding.remedies[0].shown_commands
    assert "names=node3 -v address=10.77.3.3" in commands[1]
    assert "restart corosync" in commands[-1]


async def test_name_resolving_to_loopback_on_a_member_is_a_warning_and_needs_no_restart(nodes: Nodes) -> None:
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.3", "ring0_addr: node3")
    nodes["node3"].facts["names"] = "0 127.0.1.1       STREAM node3\n0 rc 0\n3 127.0.1.1       STREAM node3\n3 rc 0\n"
    [found] = [
        result for result in await findings(nodes, conf=conf_of(nodes["node1"])) if result.code == "name-on-loopback"
    ]
    assert (found.severity, found.remedies[0].risk) == (Severity.WARNING, Risk.NONE)
    assert not any("restart" in line for line in found.remedies[0].shown_commands)
    assert found.why.endswith(general_checks._NO_IMPACT_YET)


async def test_hostile_name_is_not_used_in_commands(nodes: Nodes) -> None:
    cut_off(nodes)
    name = "x/;e touch"
    for other in nodes.values():
        other.conf("ring0_addr: 10.77.3.3", f"ring0_addr: {name}")
    nodes["node3"].facts["names"] = "0 127.0.1.1       STREAM node3\n0 rc 0\n4 127.0.1.1 STREAM x\n4 rc 0\n"
    results = await findings(nodes, conf=conf_of(nodes["node1"]))
    for finding in results:
        for remedy in finding.remedies:
            assert not any(name in line for line in remedy.shown_commands)


async def test_escape_sequences_in_conf_are_escaped_in_json(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].conf("transport: knet", "transport: \x1b]0;owned\x07udpu")
    shown = [outgoing_json(finding.to_json()) for finding in await findings(nodes)]
    assert any("\\u001b]0;owned" in text for text in shown)
    assert not any("\x1b" in text for text in shown)


async def test_inline_authkey_is_redacted_in_findings(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].conf("transport: knet", "transport: knet\n    key: 5ecret-of-node3")
    results = await findings(nodes)
    texts = [item.text for finding in results for item in finding.evidence]
    assert any(in_order(text, "totem.key", REDACTED) for text in texts)
    assert "5ecret" not in repr([finding.to_json() for finding in results])


async def test_configured_address_missing_from_the_node_is_reported(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "addresses", "10.77.3.3", "10.99.3.3")
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.place) == ("address-gone", "node3", "10.77.3.3")
    assert finding.remedies[0].shown_commands == ("ip link set eth0 up", "ip addr add 10.77.3.3/24 dev eth0")


@pytest.mark.parametrize("network", ["169.254.3", "10.77.3"])
async def test_link_local_address_or_address_on_lo_is_not_reported_as_missing(nodes: Nodes, network: str) -> None:
    for name, node in nodes.items():
        for number in "123":
            node.conf(f"ring0_addr: 10.77.3.{number}", f"ring0_addr: {network}.{number}")
            node.change(
                "ring", "cmap", f"ring0_addr (str) = 10.77.3.{number}", f"ring0_addr (str) = {network}.{number}"
            )
        own = f"inet 10.77.3.{name[-1]}/"
        if network == "10.77.3":
            node.change("facts", "addresses", f"{own}24", "inet 10.9.9.9/24")
            node.change("facts", "addresses", "inet 127.0.0.1/8", f"{own}32")
        else:
            node.change("facts", "addresses", own, own.replace("10.77.3", network))
    assert "address-gone" not in [found.code for found in await findings(nodes, conf=conf_of(nodes["node1"]))]


@pytest.mark.parametrize(
    ("flags", "code", "commands"),
    [("", "interface-down", ("ip link set dev eth0 up",)), ("NO-CARRIER,UP,", "no-carrier", ())],
)
async def test_down_interface_is_reported(nodes: Nodes, flags: str, code: str, commands: tuple[str, ...]) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "addresses", "state UP", "state DOWN")
    nodes["node3"].change("facts", "addresses", "<BROADCAST,MULTICAST,UP,LOWER_UP>", f"<{flags}BROADCAST,MULTICAST>")
    finding = await only_error(nodes)
    assert (finding.code, finding.place, finding.remedies[0].shown_commands) == (code, "eth0", commands)


async def test_stopped_daemon_is_started(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.certain) == ("daemon-stopped", "node3", True)
    assert "systemctl start corosync" in finding.remedies[0].shown_commands[0]
    assert finding.remedies[0].risk is Risk.NONE
    assert numbers_in(finding.remedies[0].consequence) == [2, 3]


@pytest.mark.parametrize(
    ("state", "frozen_by_systemd", "mechanism", "commands"),
    [
        ("T", False, "SIGSTOP", ("kill -CONT 38796",)),
        ("F", True, "cgroup", ("systemctl thaw corosync",)),
        ("F", False, "cgroup", ()),
    ],
)
async def test_frozen_daemon_is_resumed(
    nodes: Nodes, state: str, frozen_by_systemd: bool, mechanism: str, commands: tuple[str, ...]
) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    for name in ("cmap", "stats", "cfgtool", "quorumtool"):
        node.ring[name] = (124 if name == "cmap" else 125, "")
    node.facts["processes"] = f"corosync 38796 {state} 1 /usr/sbin/corosync -f\n"
    if frozen_by_systemd:
        node.change("facts", "service", "Manager=systemd\n", "Manager=systemd\nFreezerState=frozen\n")
    finding = await only_error(nodes)
    assert (finding.code, finding.certain) == ("daemon-hung", True)
    assert mechanism in finding.what
    assert finding.remedies[0].shown_commands == commands


async def test_daemons_that_all_hang_are_only_suspected_and_a_network_fault_explains_them(nodes: Nodes) -> None:
    for node in nodes.values():
        for name in ("cmap", "stats", "cfgtool", "quorumtool"):
            node.ring[name] = (124 if name == "cmap" else 125, "")
    hung = await only_error(nodes)
    assert (hung.code, hung.certain) == ("daemon-hung", False)
    assert explains(Finding(Severity.ERROR, "route-missing", "", "node1", basis=SEEN), hung)


async def test_daemon_out_of_descriptors_is_restarted(nodes: Nodes) -> None:
    node = nodes["node3"]
    for name in ("cmap", "stats", "cfgtool", "quorumtool"):
        node.ring[name] = (124 if name == "cmap" else 125, "")
    at = time.strftime("%Y-%m-%dT%H:%M:%S+00:00", time.gmtime())
    line = f"{at} node3 corosync[9]:   [QB    ] Could not accept client connection: Too many open files (24)"
    node.doctor["journal"] = (0, f"{line}\n{line}")
    finding = await only_error(nodes)
    assert (finding.code, finding.node) == ("descriptors-used-up", "node3")
    assert numbers_in(finding.evidence[1].text)[0] == 2
    assert any("restart corosync" in line or "start corosync" in line for line in finding.remedies[0].shown_commands)


async def test_preliminary_findings_are_reported_before_the_second_sample(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    early_results: list[tuple[int, tuple[Finding, ...]]] = []

    def early(found: Examination) -> None:
        early_results.append((nodes["node1"].scripts.count("ring"), found.findings))

    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), early=early, sleep=no_sleep)
    samples, first = early_results[0]
    assert samples == 1
    assert "node3" in first[0].what
    assert found.findings[0].code == "silent-drop"


async def test_overloaded_node_is_reported_as_slow_rather_than_hung(nodes: Nodes) -> None:
    """Observed on machines with ten times their sustainable load. The membership was not affected."""
    overload(nodes["node3"])
    [finding] = await findings(nodes)
    assert (finding.code, finding.node, finding.severity) == ("node-slow", "node3", Severity.WARNING)


@pytest.mark.parametrize(
    ("sections", "is_slow"), [(("firewalld",), False), (("firewalld", "ufw"), True), (("packages",), True)]
)
async def test_one_hung_optional_tool_neither_makes_node_slow_nor_cancels_its_survey(
    nodes: Nodes, sections: tuple[str, ...], is_slow: bool
) -> None:
    remove_from_ring(nodes)
    overload(nodes["node3"])
    nodes["node3"].hung_sections = sections
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    assert found.findings[0].code == ("node-slow" if is_slow else "daemon-hung")
    assert ("survey" in nodes["node3"].scripts) is not is_slow


def overload(node: RecordedNode) -> None:
    """Make all commands on the node time out."""
    for name in ("cmap", "stats", "cfgtool", "quorumtool"):
        node.ring[name] = (124 if name == "cmap" else 125, "")
    node.hung_tool = "dpkg-query"


@pytest.mark.parametrize("overloaded", [("node2", "node3"), ("node1", "node2", "node3")])
async def test_slow_nodes_are_reported_as_warnings_if_no_partition_is_quorate(
    nodes: Nodes, overloaded: tuple[str, ...]
) -> None:
    for name in overloaded:
        overload(nodes[name])
    found = await findings(nodes)
    assert {(finding.code, finding.severity) for finding in found} == {("node-slow", Severity.WARNING)}


async def test_slow_node_outside_the_cluster_is_reported_as_an_error(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    overload(nodes["node3"])
    finding = await only_error(nodes)
    assert (finding.code, finding.node) == ("node-slow", "node3")


@pytest.mark.parametrize("active", ["activating", "deactivating"])
async def test_daemon_of_a_starting_service_is_not_reported_as_already_running(nodes: Nodes, active: str) -> None:
    """systemd learns the main process of a forking service only after it has started."""
    unit = f"MainPID=0\nResult=success\nExecMainStatus=0\nLoadState=loaded\nActiveState={active}\nSubState=start"
    nodes["node3"].facts["service"] = unit
    assert "already-running" not in [finding.code for finding in await findings(nodes)]


async def test_daemon_started_outside_the_service_is_reported_as_already_running(nodes: Nodes) -> None:
    node = nodes["node3"]
    node.facts["service"] = (
        "MainPID=0\nResult=exit-code\nExecMainStatus=18\nLoadState=loaded\nActiveState=failed\nSubState=failed"
    )
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.place) == ("already-running", "node3", "process 38796")
    assert "kill 38796" in finding.remedies[0].shown_commands[0]
    forecast = forecast_stop((await context_of(nodes)).ring, ["node3"])
    assert (forecast.votes_left, forecast.votes, forecast.quorum) == (2, 3, 2)
    assert forecast.sentence in finding.remedies[0].consequence
    node.change("facts", "service", "LoadState=loaded", "LoadState=masked")
    [remedy] = (await only_error(nodes)).remedies
    assert remedy.starts_corosync
    assert "systemctl unmask corosync" in remedy.commands[0]


JOURNAL = "2026-11-22T08:45:40+0000 node3 corosync[7]:   [MAIN  ] {}"
EXITING = JOURNAL.format("Corosync Cluster Engine exiting with status 8 at main.c:1386.")
LOG_GONE = "Can't open logfile '/var/log/cluster/corosync.log' for reason: No such file or directory (2)."
SHORT_KEY = "Could only read 512 bits of minimum 1024 bits from /etc/corosync/authkey."


@pytest.mark.parametrize(
    ("text", "status", "code", "action"),
    [
        (
            "parser error: /etc/corosync/corosync.conf:30: Line is not opening or closing section or key value",
            8,
            "conf-refused",
            CopyConf(None),
        ),
        ("parse error in config: No valid name found for local host", 8, "not-in-nodelist", CopyConf(None)),
        ("Could not open /etc/corosync/authkey: No such file or directory", 8, "authkey-missing", CopyAuthkey("node1")),
        (SHORT_KEY, 8, "authkey-missing", CopyAuthkey("node1")),
        (LOG_GONE, 7, "log-directory-missing", None),
        ("failed to parse node address 'fx3'", 8, "name-unresolved", None),
    ],
)
async def test_start_failure_is_identified_from_log(
    nodes: Nodes, text: str, status: int, code: str, action: RemedyAction | None
) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped(active="failed", result="exit-code", status=status, test=status)
    if code in ("conf-refused", "not-in-nodelist"):
        node.conf("name: node3", "name: other")
    node.doctor["journal"] = (0, JOURNAL.format(text) + "\n" + EXITING)
    if code == "authkey-missing":
        node.facts["authkey"] = ""
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.certain) == (code, "node3", True)
    assert any(text.removeprefix("parse error in config: ") in item.text for item in finding.evidence)
    assert finding.remedies[0].action == action
    assert finding.place == "corosync.conf:30" or code != "conf-refused"


async def test_unresolved_name_blocking_start_is_reported_once(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    for other in nodes.values():
        other.conf("ring0_addr: 10.77.3.3", "ring0_addr: db3")
    node = nodes["node3"]
    node.stopped(active="failed", result="exit-code", status=8, test=8)
    node.facts["names"] = "0 10.77.3.3       STREAM node3\n0 rc 0\n6 rc 2\n"
    node.doctor["test"] = (8, "failed to parse node address 'db3'")
    finding = await only_error(nodes, conf=conf_of(nodes["node1"]))
    assert (finding.code, finding.node) == ("name-unresolved", "node3")


async def test_daemon_is_reported_as_stopped_once_its_conf_error_is_corrected(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed", result="exit-code", status=8, test=0)
    nodes["node3"].doctor["journal"] = (0, JOURNAL.format("parser error: /etc/corosync/corosync.conf:3: x"))
    assert (await only_error(nodes)).code == "daemon-stopped"


async def test_wrong_ip_version_is_reported_as_a_rejected_configuration(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].conf("transport: knet", "transport: knet\n        ip_version: ipv6")
    nodes["node3"].stopped(active="failed", result="exit-code", status=8, test=8)
    nodes["node3"].doctor["test"] = (8, "failed to parse node address '10.77.3.3'")
    finding = await only_error(nodes)
    assert (finding.code, finding.node) == ("conf-refused", "node3")
    assert any(in_order(item.text, "totem.ip_version", "ipv6") for item in finding.evidence)


async def test_error_in_included_file_points_to_that_file(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed", result="exit-code", status=8, test=8)
    nodes["node3"].doctor["test"] = (8, "parser error: /etc/corosync/uidgid.d/x:2: The 'nosuch' user is not found")
    assert in_order((await only_error(nodes)).remedies[0].title, "uidgid.d/x", "node3")


FAILED = "Failed to start corosync.service - Corosync Cluster Engine."


@pytest.mark.parametrize(
    ("status", "logged", "setting", "message"),
    [
        (17, (), "ProtectSystem=strict", "exit 17"),
        (15, ("knet_handle_new failed: Too many open files (24)", FAILED), "LimitNOFILE=12", "exit 15"),
        (217, ("Failed at step USER spawning /usr/sbin/corosync: No such process", FAILED), "User=x", "step-failed"),
        (0, ("Control process exited, code=exited, status=1/FAILURE", FAILED), "ExecStartPre", ""),
        (0, ("Corosync skipped, unmet condition check ConditionKernelCommandLine=!nocluster",), "", "condition-unmet"),
        (0, ("Dependency failed for corosync.service - Corosync Cluster Engine.",), "", "dependency-failed"),
    ],
)
async def test_unit_that_cannot_start_has_no_automatic_fix(nodes, status, logged, setting, message):
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped(active="failed", result="exit-code", status=status)
    node.doctor["journal"] = (0, "\n".join(map(JOURNAL.format, logged)))
    node.doctor["drop-ins"] = (0, setting and f"/etc/systemd/system/corosync.service.d/own.conf: {setting}")
    finding = await only_error(nodes)
    assert (finding.code, finding.chosen_remedies) == ("daemon-stopped", ())
    if message:
        assert finding.why == find_message(message).means
    assert all(text.rstrip(".") in f"{finding.what} {finding.evidence}" for text in (*logged[:1], setting))


async def test_harmless_drop_in_does_not_block_automatic_fix(nodes):
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed", result="exit-code", status=17)
    nodes["node3"].doctor["drop-ins"] = (0, "/etc/systemd/system/corosync.service.d/own.conf: Restart RestartSec")
    assert (await only_error(nodes)).chosen_remedies


async def test_lower_config_version_is_fixed_by_copying_the_conf(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    for name in ("node1", "node2"):
        nodes[name].conf("config_version: 1", "config_version: 5")
    nodes["node3"].stopped()
    logged = "[CMAP  ] Received config version (5) is different than my config version (1)! Exiting"
    nodes["node3"].doctor["journal"] = (0, f"2026-11-22T08:45:40+0000 node3 corosync[7]:   {logged}\n{EXITING}")
    finding = await only_error(nodes, conf=conf_of(nodes["node1"]))
    assert (finding.code, finding.certain) == ("config-version-lower", True)
    assert "config_version 5" in finding.why
    assert finding.remedies[0].action == CopyConf(None)


async def test_read_only_state_directory_has_manual_fix(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped(active="failed", result="exit-code", status=21)
    node.doctor["directories"] = (0, "read-only /var/lib/corosync\nok /etc/corosync")
    node.change("facts", "disks", "/var/lib/corosync rw", "/var/lib/corosync ro")
    logged = "[TOTEM ] Couldn't create ringid file '/var/lib/corosync/ringid_3': Read-only file system (30)"
    node.doctor["journal"] = (0, f"2026-11-22T08:45:40+0000 node3 corosync[7]:   {logged}")
    finding = await only_error(nodes)
    assert (finding.code, finding.certain) == ("state-directory", True)
    assert finding.remedies[0].manual


async def test_root_only_files_are_not_reported_missing_without_root(nodes: Nodes) -> None:
    node = nodes["node3"]
    node.facts["who"] = node.facts["who"].replace("euid 0", "euid 1000")
    node.facts["authkey"] = ""
    node.doctor["directories"] = (0, "read-only /var/lib/corosync\nok /etc/corosync")
    assert [finding.code for finding in await findings(nodes)] == ["not-root"]


async def test_two_quorate_partitions_are_split_brain(nodes: Nodes) -> None:
    cut_off(nodes)
    text = nodes["node3"].ring["quorumtool"][1].replace("Quorate:          No", "Quorate:          Yes")
    nodes["node3"].ring["quorumtool"] = (0, text)
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    results = await findings(nodes)
    assert results[0].code == "split-brain"
    assert results[0].remedies[0].shown_commands == ()


async def test_finding_for_unreachable_non_member_cites_link_statistics(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].error = NodeUnreachableError("no route to host", node="node3", stage="connect")
    finding = await only_error(nodes)
    assert (finding.code, finding.node) == ("node-unreachable", "node3")
    assert "stats.knet" in [item.source for item in finding.evidence]


async def test_finding_for_unreachable_member_cites_quorumtool_output(nodes: Nodes) -> None:
    nodes["node3"].error = NodeUnreachableError("connection refused", node="node3", stage="connect")
    finding = await only_error(nodes)
    assert finding.code == "node-unreachable"
    assert [item.source for item in finding.evidence] == ["ssh", "corosync-quorumtool -s"]


async def test_scheduling_pause_is_reported_with_duration(nodes: Nodes) -> None:
    now = int(time.time() * 1000)
    code, text = nodes["node3"].ring["stats"]
    text += f"\nstats.schedmiss.0.delay (flt) = 16351.885742\nstats.schedmiss.0.timestamp (u64) = {now - 5000}"
    nodes["node3"].ring["stats"] = (code, text)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("scheduling-pause", "node3", Severity.WARNING)
    assert "16.4 s" in found.what


@pytest.mark.parametrize("is_cut", [False, True])
async def test_daemon_startup_is_not_reported_as_a_scheduling_pause(nodes: Nodes, is_cut: bool) -> None:
    """corosync spends 2 s loading libraries and records that time as a scheduling pause."""
    at = int(time.time() * 1000) - 5000
    missed = f"stats.schedmiss.0.delay (flt) = 1853.75769\nstats.schedmiss.0.timestamp (u64) = {at}"
    node = nodes["node3"]
    node.ring["stats"] = (0, f"{node.ring['stats'][1]}\n{missed}")
    lines = (
        "totemknet initialized",
        f"Corosync main process was not scheduled (@{at}) for 1853.7577 ms (threshold is 1320.0000 ms).",
        "Service engine loaded: corosync vote quorum service v1.0 [5]",
        "Completed service synchronization, ready to provide service.",
    )
    now = time.strftime("%Y-%m-%dT%H:%M:%S+0000", time.gmtime())
    prefix = f"{now if is_cut else '2026-12-20T09:23:20+0000'} node3 corosync[61]:   [MAIN  ] "
    node.doctor["journal"] = (0, "\n".join(prefix + line for line in lines[2 if is_cut else 1 :]))
    assert await findings(nodes) == ()


@pytest.mark.parametrize(("ago", "codes"), [(5, ["scheduling-pause", "clock-offset"]), (2000, ["clock-offset"])])
async def test_age_of_a_scheduling_pause_is_computed_from_the_clock_of_the_node(
    nodes: Nodes, ago: int, codes: list[str]
) -> None:
    """The clock of a machine that was paused for an hour may be an hour behind."""
    node = nodes["node3"]
    node.seconds_ahead = -3600
    at = int((time.time() - 3600 - ago) * 1000)
    code, text = node.ring["stats"]
    text += f"\nstats.schedmiss.0.delay (flt) = 16351.885742\nstats.schedmiss.0.timestamp (u64) = {at}"
    node.ring["stats"] = (code, text)
    node.doctor["journal"] = (0, "")
    found = await findings(nodes)
    assert [finding.code for finding in found] == codes
    assert not found[-1].chosen_remedies, "the clock must not be stepped while the cluster is running"


async def test_finding_with_unknown_cause_includes_log_lines(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.ring["quorumtool"] = (1, "Cannot initialize QUORUM service")
    node.ring["cmap"] = (1, "an unknown \x1b[31manswer")
    node.ring["stats"] = node.ring["cfgtool"] = (1, "")
    finding = await only_error(nodes)
    assert (finding.code, finding.node, finding.certain) == ("unknown", "node3", False)
    assert "Completed service synchronization" in finding.evidence[-1].text


async def test_truncated_output_does_not_raise() -> None:
    for script in ("ring", "doctor"):
        nodes = recorded_nodes()
        sections = getattr(nodes["node3"], script)
        for name in sections:
            sections[name] = (0, sections[name][1][: len(sections[name][1]) // 3])
        await findings(nodes)


async def test_garbled_output_from_a_member_is_reported_as_unusable(nodes: Nodes) -> None:
    nodes["node3"].ring["quorumtool"] = (0, "Quorate: hostile\nMembership information\n")
    finding = await only_error(nodes)
    assert (finding.code, finding.node) == (OUTPUT_UNUSABLE, "node3")


@pytest.mark.parametrize("reply", [(0, ""), (1, "Segmentation fault"), (126, ""), (127, "")])
async def test_broken_quorumtool_is_a_gap_and_never_a_loss_of_quorum(nodes: Nodes, reply: tuple[int, str]) -> None:
    nodes["node3"].ring["quorumtool"] = reply
    with noting_gaps(GapLog()) as log:
        assert not await findings(nodes)
    assert [(gap.node, gap.topic) for gap in log.gaps] == [("node3", Topic.QUORUM)]
    for node in nodes.values():
        node.ring["quorumtool"] = reply
    assert [(finding.code, finding.certain) for finding in await findings(nodes)] == [("quorum-unknown", False)]


@pytest.mark.parametrize(
    ("case", "found"),
    [
        ("healthy", []),
        ("qnetd-stopped", [("qnetd-unreachable", None)]),
        ("qdevice-stopped", [("qdevice-not-running", "node2")]),
    ],
)
async def test_quorum_device_faults_are_reported(nodes: Nodes, case: str, found: list[tuple[str, str | None]]) -> None:
    for name, node in nodes.items():
        node.conf("cluster_name: ring", "cluster_name: qdev")
        sections = qdevice_sections(case, name)
        node.doctor |= {
            key: (0 if section.exit_code is None else section.exit_code, section.text)
            for key, section in sections.items()
        }
    # The cluster directory still has the old cluster name, which produces a separate finding.
    results = [finding for finding in await findings(nodes) if finding.code != "conf-not-applied"]
    assert [(finding.code, finding.node) for finding in results] == found


async def test_conf_that_a_running_corosync_would_reject_is_reported(nodes: Nodes) -> None:
    good = conf_of(nodes["node1"])
    text = good.decode()
    nodes["node3"].conf(text, f"{text}logging {{\n")
    found = [finding for finding in await findings(nodes, conf=good) if finding.code == "conf-refused"]
    assert [(finding.node, finding.remedies[0].action) for finding in found] == [("node3", CopyConf(None))]
    assert not found[0].remedies[0].starts_daemon
    assert "Missing closing brace" in found[0].evidence[0].text
