"""The doctor examines the unit and the ports of a resource."""

import os
import re
import socket
import subprocess
from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import CHANGED, COMPARED, Evidence, Finding, Severity, in_brief
from corotui.diagnosis.doctor.assess.named_objects import with_named_objects
from corotui.diagnosis.doctor.collect.context import build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.failed_objects import FindingSubject
from corotui.diagnosis.doctor.collect.listeners import LISTENERS_SECTION, TcpListener, parse_listeners
from corotui.logs.errors.failure_logs import resource_errors
from corotui.monitor.model import NodeView
from corotui.ssh.remote_script import with_functions
from corotui.stack.pacemaker.resource_config import ResourceConfig
from tests.support.pacemaker_replay import load, replay
from tests.support.recorded_evidence import CLUSTER, findings, recorded_nodes

FAILED = Finding(Severity.ERROR, "resource-failed", "shop is stopped.", place="shop", basis=SEEN)
SUBJECT = FindingSubject(("node1",), ("shop",), config=ResourceConfig(agent="systemd:shop"))
SOCKET = 'LISTEN 0 5 {}:8080 0.0.0.0:* users:(("python3",pid=7,fd=3))\n/proc/7/cgroup:.slice/shop.service'
RULES = "table {} t {{\nchain i {{\ntype filter hook input priority filter; policy accept;\n{}\n}}\n}}\n# rc 0"
DROP = "tcp dport 8080 drop"


def examined(subject: FindingSubject, **evidence: object) -> Finding:
    node = NodeEvidence("node1", NodeView("node1", True, 0.0), **evidence)
    return with_named_objects(build_context(CLUSTER, [node], None), FAILED, subject)


@pytest.mark.slow  # needs ss
def test_real_socket_has_its_resource_but_no_other_variable() -> None:
    script = with_functions(LISTENERS_SECTION.replace("/var/lib/pacemaker", "/"))
    environment = {**os.environ, "OCF_RESOURCE_INSTANCE": "db:1", "OCF_RESKEY_password": "hunter2x"}
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        holder = subprocess.Popen(["cat"], stdin=subprocess.PIPE, env=environment, pass_fds=[server.fileno()])
    with holder:
        text = subprocess.check_output(["sh", "-c", script], text=True)
    (listener,) = (item for item in parse_listeners(text) if item.port == port)
    assert (listener.pid, listener.resource, listener.is_local) == (holder.pid, "db", True)
    assert "hunter2x" not in text


@pytest.mark.parametrize(("state", "remedies"), [("masked", 1), ("not-found", 1), ("bad-setting", 1), ("static", 0)])
def test_unit_that_cannot_be_loaded_gets_its_own_fix(state: str, remedies: int) -> None:
    assert len(examined(SUBJECT, profile={"unit shop.service": state}).remedies) == remedies


@pytest.mark.parametrize(
    ("kind", "result", "failure", "is_explained"),
    [
        ("oneshot", "success", {}, True),
        ("notify", "success", {"start_timed_out": True}, True),
        ("simple", "oom-kill", {"was_running": True}, True),
        ("simple", "success", {}, True),
        ("simple", "success", {"was_running": True}, False),
        ("forking", "exit-code", {}, False),
    ],
)
def test_type_and_result_are_named_only_if_they_fit_the_failure(kind, result, failure, is_explained) -> None:
    values = {"Type": kind, "Result": result, "RemainAfterExit": "no"}
    profile = {f"property shop.service {name}": value for name, value in values.items()}
    assert (examined(replace(SUBJECT, **failure), profile=profile) != FAILED) == is_explained


@pytest.mark.parametrize(
    ("error", "is_named"),
    [
        ("bind to 0.0.0.0:22 failed: Address already in use", True),
        ("cannot listen on port 22: Address already in use", True),
        ("at 09:22:22, bind to [::]:80 failed: Address already in use", False),
        ("cannot connect to 10.0.0.9:22: Connection refused", False),
    ],
)
def test_holder_is_named_only_for_the_port_that_is_in_use(error: str, is_named: bool) -> None:
    errors = resource_errors([f"2026-03-07T09:08:07+00:00 node1 shop[9]: {error}"], is_unit=True)
    found = examined(replace(SUBJECT, errors=tuple(errors)), listeners=(TcpListener("*", 22, "sshd", 4711),))
    assert ("4711" in found.what) == is_named


@pytest.mark.parametrize(
    ("address", "family", "rule", "closed", "severities"),
    [
        ("0.0.0.0", "inet", DROP, "node1 node2", ["error"]),
        ("*", "inet", DROP, "node3", ["warning"]),
        ("*", "inet", DROP, "node1 node2 node3", []),
        ("127.0.0.1", "inet", DROP, "node1 node2", []),
        ("*", "ip6", DROP, "node1 node2", []),
        ("*", "inet", f"ip saddr 192.0.2.0/24 accept\n{DROP}", "node1 node2", []),
    ],
)
async def test_port_counts_if_some_nodes_close_it_for_all_clients(address, family, rule, closed, severities) -> None:
    nodes = recorded_nodes()
    for name, node in nodes.items():
        replay(node, load("service-twice"))
        node.doctor["listeners"] = (0, SOCKET.format(address))
        if name in closed:
            node.facts["nftables"] = RULES.format(family, rule)
    assert [item.severity for item in await findings(nodes) if item.code == "service-port-closed"] == severities


def test_brief_diagnosis_keeps_only_the_deciding_evidence() -> None:
    deciding = tuple(Evidence(f"line {number}") for number in range(5))
    noise = (Evidence(FAILED.what), Evidence("package", source=CHANGED), Evidence("sysctl", source=COMPARED))
    error = replace(FAILED, evidence=(*noise, *deciding), ruled_out=("authkey",))
    note = replace(error, severity=Severity.INFO)
    assert [(item.evidence, item.ruled_out) for item in in_brief([error, note])] == [(deciding[:3], ()), ((), ())]
    assert in_brief([note])[0].evidence == deciding[:3]


@pytest.mark.parametrize(("address", "is_reported"), [("127.0.0.1", True), ("*", False)])
async def test_database_must_listen_beyond_the_loopback_interface(monkeypatch, address: str, is_reported: bool) -> None:
    monkeypatch.setattr("corotui.stack.replication.query._CLIENTS", {})
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, load("pgsql"))
        node.doctor["listeners"] = (0, SOCKET.format(address) + "\n/proc/7/environ:OCF_RESOURCE_INSTANCE=pgsql")
    assert ("service-not-listening" in [item.code for item in await findings(nodes)]) == is_reported


async def test_port_that_is_closed_only_for_the_virtual_address_is_an_outage(monkeypatch) -> None:
    monkeypatch.setattr("corotui.stack.replication.query._CLIENTS", {})
    recording = load("pgsql")
    address = re.search(r'name="ip" value="([^"]+)"', recording["cib"])[1]
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, recording)
        node.doctor["listeners"] = (0, SOCKET.format("*") + "\n/proc/7/environ:OCF_RESOURCE_INSTANCE=pgsql")
        node.facts["nftables"] = RULES.format("inet", f"ip daddr {address} {DROP}")
    [closed] = [item for item in await findings(nodes) if item.code == "service-port-closed"]
    assert (closed.severity, [subject.part.name for subject in closed.breaks]) == (Severity.ERROR, ["SERVICE"])


@pytest.mark.parametrize(
    ("error", "is_missing"),
    [
        ("Unable to open /etc/shop/z.conf", True),
        ("Error found at /etc/shop/z.conf:1.", False),
        ("Syntax error on line 3 of /etc/shop/z.conf", False),
    ],
)
def test_file_that_the_program_has_read_was_removed_only_afterwards(error: str, is_missing: bool) -> None:
    found = examined(replace(SUBJECT, exit_reason=error), profile={"absent /etc/shop/z.conf": "/etc/shop/z.conf"})
    assert ("does not exist" in found.why) is is_missing


def test_start_that_timed_out_in_its_preparation_is_not_blamed_on_the_program() -> None:
    profile = {"property shop.service Type": "notify", "property shop.service KilledPre": "/bin/sleep"}
    finding = examined(replace(SUBJECT, start_timed_out=True), profile=profile)
    assert finding.what == "shop is stopped. Its ExecStartPre, /bin/sleep, was still running then."
