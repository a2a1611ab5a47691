"""The doctor's use of the qnetd host, from output recorded with corosync-qnetd 3.0 on Debian 13."""

import json
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.changes.quorum_device.execute import DeviceChange
from corotui.cluster.finding import Finding
from corotui.cluster.model import Ssh
from corotui.diagnosis.doctor.examine import Examination, examine
from corotui.diagnosis.doctor.report import Bundle, read_document, write_document
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal, RunSubject
from corotui.engine.record.qnetd_login import recorded_login
from corotui.monitor.quorum_device.qnetd import QnetdClient, QnetdReport, parse_qnetd
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import OutputSection
from corotui.stack.facts.model import Firewall
from corotui.workflow.diagnosis.qnetd_host import examine_qnetd
from tests.support.assertions import assert_never_raises
from tests.support.recorded_evidence import CLUSTER, FOLDER, RecordedNode, conf_of, no_sleep

Nodes = dict[str, RecordedNode]
CASES = json.loads((FOLDER.parent / "qnetd_host.json").read_text())
"""The output of the qnetd host and of one node for each fault."""
HOST = "10.77.5.3"
UNKNOWN = QnetdReport(HOST, "no login")


def host_of(case: str) -> QnetdReport:
    return parse_qnetd(HOST, {name: OutputSection(text, code) for name, (code, text) in CASES[case]["host"].items()})


def set_device(nodes: Nodes, case: str) -> None:
    for node in nodes.values():
        node.doctor |= {name: (code, text) for name, (code, text) in CASES[case]["node"].items()}


async def examined(nodes: Nodes, host: QnetdReport, steps: list[str] | None = None) -> Examination:
    seen = [] if steps is None else steps

    async def query(name: str, cluster_name: str) -> QnetdReport:
        seen.append(f"{name} {cluster_name}")
        return host

    return await examine(
        Shells(nodes),
        cluster=CLUSTER,
        conf=conf_of(nodes["node1"]),
        query_qnetd=query,
        early=lambda _: seen.append("early"),
        sleep=no_sleep,
    )


async def only_finding(nodes: Nodes, host: QnetdReport) -> Finding:
    (finding,) = (await examined(nodes, host)).findings
    return finding


async def test_host_is_not_queried_without_a_device(nodes: Nodes) -> None:
    steps: list[str] = []
    await examined(nodes, UNKNOWN, steps)
    assert steps == []


async def test_host_is_queried_after_the_first_result(nodes: Nodes) -> None:
    set_device(nodes, "stopped")
    steps: list[str] = []
    await examined(nodes, UNKNOWN, steps)
    assert steps[0] == "early"
    assert steps[-1] == f"{HOST} pvq"


@pytest.mark.parametrize(
    ("case", "source", "text"),
    [
        ("stopped", "systemctl show", "inactive"),
        ("database", "journal", "Can't open NSS DB directory (13)"),
        ("loopback", "ss -ltnp", "127.0.0.1"),
        ("hung", "corosync-qnetd-tool", "timed out"),
    ],
)
async def test_cause_on_the_host_is_the_first_evidence(nodes: Nodes, case: str, source: str, text: str) -> None:
    set_device(nodes, case)
    finding = await only_finding(nodes, host_of(case))
    assert (finding.code, finding.certain) == ("qnetd-unreachable", True)
    assert finding.evidence[0].source.startswith(source)
    assert text in finding.evidence[0].text


@pytest.mark.parametrize(
    ("rule", "is_blamed"),
    [("udp dport 5403 accept", True), ("tcp dport 22 accept", True), ("tcp dport { 22, 5403 } accept", False)],
)
async def test_firewall_is_blamed_only_if_it_drops_the_tcp_port(nodes: Nodes, rule: str, is_blamed: bool) -> None:
    set_device(nodes, "listening")
    chain = f"\tchain input {{\n\t\ttype filter hook input priority filter; policy drop;\n\t\t{rule}\n\t}}"
    firewall = Firewall("nftables", True, f"table inet filter {{\n{chain}\n}}\n")
    finding = await only_finding(nodes, replace(host_of("listening"), firewalls=(firewall,)))
    assert finding.code == "qnetd-unreachable"
    assert (finding.evidence[0].text == "policy drop") is is_blamed


async def test_fault_of_a_failover_test_is_not_blamed_on_a_firewall(nodes: Nodes) -> None:
    set_device(nodes, "listening")
    ports = "\tset device {\n\t\ttype inet_service\n\t\telements = { 5403 timeout 1m48s expires 1m30s }\n\t}"
    for node in nodes.values():
        node.facts["nftables"] = f"table inet corotui_failover_test {{\n{ports}\n}}\n# rc 0"
    assert (await only_finding(nodes, host_of("listening"))).code == "failover-test"


def log_timeouts(node: RecordedNode) -> None:
    """Let corosync-qdevice log connection timeouts that ended 40 s ago."""
    now = int(time.time())
    node.doctor["loaded"] = (0, f"now {now}")
    stamps = [datetime.fromtimestamp(now - age, UTC).isoformat() for age in (56, 48, 40)]
    lines = [f"{stamp} {node.node} corosync-qdevice[812]: Connect timeout" for stamp in stamps]
    node.doctor["device-log"] = (0, "\n".join(lines))


async def test_past_timeouts_do_not_explain_a_stopped_daemon(nodes: Nodes) -> None:
    set_device(nodes, "other-ids")
    for node in nodes.values():
        node.doctor["device-unit"] = (0, "LoadState=loaded\nActiveState=inactive\nUnitFileState=enabled")
        node.doctor["device-tool"] = (1, "")
        log_timeouts(node)
    found = (await examined(nodes, UNKNOWN)).findings
    assert {finding.code for finding in found} == {"qdevice-not-running"}
    assert not [item for finding in found for item in finding.evidence if "logged 3 times" in item.text]


async def test_host_without_a_login_is_reported_as_not_examined(nodes: Nodes) -> None:
    set_device(nodes, "stopped")
    assert UNKNOWN.error in (await only_finding(nodes, UNKNOWN)).evidence[0].text


@pytest.mark.parametrize("case", ["same-ids", "other-ids"])
async def test_cluster_with_the_same_name_is_certain_with_the_host(nodes: Nodes, case: str) -> None:
    set_device(nodes, case)
    finding = await only_finding(nodes, host_of(case))
    assert (finding.code, finding.certain) == ("qdevice-name-clash", True)


async def test_cluster_with_the_same_name_is_found_while_all_nodes_get_votes(nodes: Nodes) -> None:
    set_device(nodes, "other-ids")
    for node in nodes.values():
        node.doctor["device-tool"] = (
            0,
            node.doctor["device-tool"][1].replace("running:\tNo", "running:\tYes (cast vote)"),
        )
    assert (await examined(nodes, UNKNOWN)).findings == ()
    assert (await only_finding(nodes, host_of("other-ids"))).code == "qdevice-name-clash"


async def test_lasting_rejection_alone_makes_the_same_name_likely(nodes: Nodes) -> None:
    set_device(nodes, "same-ids")
    finding = await only_finding(nodes, UNKNOWN)
    assert (finding.code, finding.certain) == ("qdevice-name-clash", False)


async def test_brief_rejection_after_a_crash_is_not_another_cluster(nodes: Nodes) -> None:
    set_device(nodes, "same-ids")
    for node in nodes.values():
        node.doctor["device-log"] = (0, "\n".join(node.doctor["device-log"][1].splitlines()[-6:]))
    assert (await only_finding(nodes, UNKNOWN)).code == "qdevice-not-connected"


async def test_own_nodes_behind_nat_are_not_another_cluster(nodes: Nodes) -> None:
    set_device(nodes, "other-ids")
    clients = tuple(QnetdClient(number, "203.0.113.1", (1, 2, 3)) for number in (1, 2, 3))
    assert (await only_finding(nodes, replace(host_of("other-ids"), clients=clients))).code == "qdevice-vote-not-cast"


async def test_report_keeps_the_state_of_the_host(nodes: Nodes) -> None:
    set_device(nodes, "database")
    found = await examined(nodes, host_of("database"))
    document = write_document(Bundle(CLUSTER, found.nodes, found.conf), found.findings)
    assert read_document(document.encode(), "report").diagnose().findings == found.findings


def test_login_of_the_last_qdevice_add_is_found(tmp_path: Path) -> None:
    directory = Directory(tmp_path)
    assert recorded_login(directory, HOST) is None
    login = Ssh(user="pi", port=2222, sudo=True)
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        for change in (DeviceChange("add", HOST, login), DeviceChange("remove", HOST)):
            journal.begin(change.title, change.to_json())
    assert recorded_login(directory, HOST) == login
    assert recorded_login(directory, "other") is None


@pytest.mark.parametrize("host", ["qnetd.invalid", "-oProxyCommand=false"])
async def test_unknown_host_is_not_contacted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, host: str) -> None:
    monkeypatch.delattr("corotui.ssh.connections.Connections.shell")
    assert (await examine_qnetd(Directory(tmp_path), CLUSTER, host, "ring")).error


@given(st.text())
def test_parser_never_raises(text: str) -> None:
    sections = dict.fromkeys(CASES["stopped"]["host"], OutputSection(text, 0))
    assert_never_raises(lambda _: parse_qnetd(HOST, sections), text)
