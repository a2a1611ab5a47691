"""Quorum device reports and findings, from output recorded on real nodes."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.finding import Finding, Severity
from corotui.monitor.quorum_device.qdevice import (
    SCRIPT,
    QdeviceReport,
    find_qdevice_faults,
    parse_certificate,
    parse_report,
    parse_status,
)
from corotui.ssh.remote_script import OutputSection
from tests.support.assertions import assert_never_raises
from tests.support.qdevice_outputs import FOLDER, NAMES, qdevice_reports, qdevice_sections
from tests.support.rollout.machines import Machine

HEALTHY = qdevice_reports("healthy")[0]
HANDSHAKES = json.loads((FOLDER.parent / "qnetd_handshake.json").read_text())
"""A node's CA, and the handshakes of qnetd 3.0 with the `same` CA and, after it was recreated, with an `other` CA."""


def findings_for(*reports: QdeviceReport) -> tuple[Finding, ...]:
    return find_qdevice_faults(reports, "qdev", NAMES)


def faults(case: str, *, cluster_name: str = "qdev") -> list[tuple[str, str | None]]:
    return [(finding.code, finding.node) for finding in find_qdevice_faults(qdevice_reports(case), cluster_name, NAMES)]


def test_status_of_healthy_quorum_device_is_parsed() -> None:
    report = HEALTHY
    assert (report.host, report.port, report.algorithm) == ("10.77.1.4", 5403, "lms")
    assert (report.installed, report.active, report.enabled, report.unreachable) == (True, "active", True, "")
    assert report.status is not None
    assert (report.status.cluster_name, report.status.state, report.status.algorithm) == ("qdev", "Connected", "LMS")
    assert report.votes
    assert report.certificate is not None
    assert (report.certificate.subject, report.certificate.issuer) == ("qdev", "QNet CA")
    assert report.certificate.not_before == 1795550409.0  # 2026-11-24 20:00:09 UTC
    assert report.ca is not None
    assert faults("healthy") == []


@pytest.mark.parametrize(
    ("key", "value", "evidence"),
    [
        ("quorum.device.net.host", "10.77.1.9", "using 10.77.1.4:5403 instead of 10.77.1.9:5403"),
        ("quorum.device.net.algorithm", "ffsplit", "using LMS instead of Fifty-Fifty split"),
        ("quorum.device.net.tls", "off", "using Supported instead of Unsupported"),
        ("quorum.device.timeout", "20000", "using timeout 10000 instead of 20000"),
        ("quorum.device.sync_timeout", "5000", "using sync_timeout 30000 instead of 5000"),
        ("quorum.device.net.tie_breaker", "2", "using tie_breaker lowest instead of 2"),
    ],
)
def test_qdevice_setting_changed_without_restart_is_a_warning(key: str, value: str, evidence: str) -> None:
    sections = qdevice_sections("healthy", "node1")
    text = re.sub(rf"{re.escape(key)} .*\n?", "", sections["device-keys"].text)
    changed = replace(sections["device-keys"], text=f"{text}\n{key} (str) = {value}")
    report = parse_report("node1", {**sections, "device-keys": changed})
    assert report.votes
    (finding,) = findings_for(report)
    assert (finding.code, finding.severity) == ("qdevice-settings-unread", Severity.WARNING)
    assert [item.text for item in finding.evidence] == [evidence]


def test_timeout_below_the_polling_interval_is_an_error_although_the_daemon_casts_its_vote() -> None:
    report = replace(HEALTHY, timeout=2000)
    assert report.votes
    (finding,) = findings_for(report)
    assert (finding.code, finding.severity) == ("qdevice-settings-unread", Severity.ERROR)


def test_node_without_quorum_device_has_no_findings() -> None:
    (report,) = qdevice_reports("no-device")
    assert (report.configured, report.host, report.status) == (False, "", None)
    assert faults("no-device") == []


@pytest.mark.parametrize(("case", "evidence"), [("qnetd-stopped", "Connection refused"), ("port-closed", "no answer")])
def test_qnetd_unreachable_from_all_nodes_is_one_finding(case: str, evidence: str) -> None:
    (finding,) = findings_for(*qdevice_reports(case))
    assert (finding.code, finding.node, finding.severity) == ("qnetd-unreachable", None, Severity.ERROR)
    assert all(value in finding.what for value in ("10.77.1.4", "5403", "node1, node2, node3"))
    assert [item.node for item in finding.evidence] == list(NAMES)
    assert all(item.text.startswith(evidence) for item in finding.evidence)


def test_finding_names_the_node_if_only_one_node_cannot_reach_qnetd() -> None:
    reports = [qdevice_reports("qnetd-stopped")[0], *qdevice_reports("healthy")[1:]]
    (finding,) = findings_for(*reports)
    assert (finding.code, finding.node) == ("qnetd-unreachable", "node1")
    assert "Other nodes" in finding.why


def test_stopped_qdevice_service_is_reported_with_start_command() -> None:
    (finding,) = findings_for(*qdevice_reports("qdevice-stopped"))
    assert (finding.code, finding.node) == ("qdevice-not-running", "node2")
    assert finding.evidence[0].text == "ActiveState=inactive"
    assert "systemctl start corosync-qdevice" in finding.remedies[0].shown_commands[0]


@pytest.mark.parametrize(
    ("case", "code", "value"),
    [
        ("certificate-expired", "qdevice-certificate-expired", "2026-05-24"),
        ("certificate-early", "qdevice-certificate-early", "2027-02-24"),
        ("certificate-other-name", "qdevice-cluster-name", "cluster other"),
    ],
)
def test_invalid_certificate_is_an_error(case: str, code: str, value: str) -> None:
    (finding,) = findings_for(*qdevice_reports(case))
    assert (finding.code, finding.node, finding.severity) == (code, "node1", Severity.ERROR)
    assert value in finding.what
    assert finding.evidence[-1].text == "state: Connecting, not voting"


def test_missing_qdevice_package_is_reported() -> None:
    sections = qdevice_sections("qdevice-stopped", "node2")
    report = parse_report("node2", {**sections, "device-unit": OutputSection("LoadState=not-found\n", 0)})
    (finding,) = findings_for(report)
    assert (finding.code, finding.node, finding.severity) == ("qdevice-not-running", "node2", Severity.ERROR)
    assert not any(remedy.shown_commands for remedy in finding.remedies), "there is no service to start"


def codes_while_connecting(handshake: str, authority: str) -> list[str]:
    sections = qdevice_sections("healthy", "node1")
    sections["device-tool"] = qdevice_sections("certificate-other-name", "node1")["device-tool"]
    sections["device-handshake"] = OutputSection(handshake, 0)
    sections["device-ca-data"] = OutputSection(authority, 0)
    return [finding.code for finding in findings_for(parse_report("node1", sections))]


def test_qnetd_with_another_ca_is_reported() -> None:
    assert codes_while_connecting(HANDSHAKES["other"], HANDSHAKES["authority"]) == ["qdevice-certificate-untrusted"]


@pytest.mark.parametrize(
    ("handshake", "authority"),
    [
        (HANDSHAKES["same"], HANDSHAKES["authority"]),
        (HANDSHAKES["same"], "308200020102" + HANDSHAKES["authority"]),
        (HANDSHAKES["same"][:1500], HANDSHAKES["authority"]),
        ("15030300020228", HANDSHAKES["authority"]),
        ("", HANDSHAKES["authority"]),
        ("od: not found", HANDSHAKES["authority"]),
        (HANDSHAKES["other"], ""),
        (HANDSHAKES["other"], b"Could not find cert".hex()),
    ],
    ids=["same", "second-ca", "truncated", "tls-alert", "no-reply", "not-hex", "no-ca", "certutil-error"],
)
def test_ca_is_not_blamed_without_proof(handshake: str, authority: str) -> None:
    assert codes_while_connecting(handshake, authority) == ["qdevice-not-connected"]


def test_missing_certificate_database_is_reported() -> None:
    assert faults("certificate-missing") == [
        ("qdevice-not-running", "node1"),
        ("qdevice-certificate-missing", "node1"),
    ]


@pytest.mark.parametrize("section", ["device-unit", "device-tool", "device-certificate"])
@pytest.mark.parametrize("timed_out", [True, False])
def test_missing_tool_output_gives_no_finding(section: str, timed_out: bool) -> None:
    """The tool timed out, or the user is not allowed to run it."""
    sections = qdevice_sections("healthy", "node1")
    if timed_out:
        sections[section] = OutputSection("", 124)
    else:
        del sections[section]
    assert findings_for(parse_report("node1", sections)) == ()


def test_missing_qdevice_vote_is_an_error_only_on_cluster_members() -> None:
    reports = qdevice_reports("no-vote")
    (cut_off,) = find_qdevice_faults(reports, "qdev", ("node1", "node2"))
    assert (cut_off.code, cut_off.node, cut_off.severity) == ("qdevice-vote-not-cast", "node3", Severity.INFO)
    (inside,) = findings_for(*reports)
    assert (inside.severity, inside.certain) == (Severity.ERROR, False)
    assert inside.evidence[0].text == "state: Connected, not voting"


def test_certificate_that_expires_soon_is_a_warning() -> None:
    report = HEALTHY
    assert report.certificate is not None
    assert report.clock is not None
    soon = replace(report.certificate, not_after=report.clock + 29 * 86400)
    (finding,) = findings_for(replace(report, certificate=soon))
    assert (finding.code, finding.severity) == ("qdevice-certificate-expires", Severity.WARNING)


def test_expired_ca_remedy_targets_qnetd_host() -> None:
    """`qdevice add` alone would reuse the expired CA."""
    report = HEALTHY
    assert report.ca is not None
    assert report.clock is not None
    expired = replace(report, ca=replace(report.ca, not_after=report.clock - 86400))
    (finding,) = findings_for(expired)
    assert finding.code == "qdevice-certificate-expired"
    assert finding.evidence[0].source.endswith("'QNet CA'")
    (remedy,) = finding.remedies
    assert "/etc/corosync/qnetd/nssdb" in remedy.manual
    assert "corotui qdevice add 10.77.1.4" in remedy.manual
    assert "every cluster" in remedy.manual


def test_certificate_is_not_required_without_tls() -> None:
    report = replace(HEALTHY, certificate=None, tls="off")
    assert report.status is not None
    report = replace(report, status=replace(report.status, tls_setting="Unsupported"))
    assert findings_for(report) == ()


def test_certificate_must_match_cluster_name() -> None:
    assert faults("healthy", cluster_name="db") == [("qdevice-cluster-name", name) for name in NAMES]


@given(st.text())
def test_qdevice_output_parsers_never_raise_exceptions(text: str) -> None:
    assert_never_raises(parse_status, text)
    assert_never_raises(parse_certificate, text)
    sections = {name: OutputSection(text, 1) for name in qdevice_sections("healthy", "node1")}
    assert_never_raises(lambda _: find_qdevice_faults([parse_report("a", sections)], text, ()), text)


async def test_qdevice_status_script_succeeds_on_node_without_quorum_device(tmp_path: Path) -> None:
    """The script runs in the local sh."""
    report = parse_report("a", await SCRIPT.run(Machine("a", tmp_path)))
    assert (report.error, report.configured, report.installed) == ("", False, False)
