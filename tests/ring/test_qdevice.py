"""The quorum device as nodes report it, and what is concluded from that; every answer was recorded from real nodes."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.finding import Finding, Severity
from corotui.ring.qdevice import (
    SCRIPT,
    QdeviceReport,
    find_qdevice_faults,
    parse_certificate,
    parse_report,
    parse_status,
)
from corotui.ssh.remote_script import OutputSection
from tests.support.assertions import assert_never_raises
from tests.support.fake_shell import FakeShell, local_processes
from tests.support.qdevice_outputs import NAMES, qdevice_reports, qdevice_sections

HEALTHY = qdevice_reports("healthy")[0]


def found(*reports: QdeviceReport) -> tuple[Finding, ...]:
    return find_qdevice_faults(reports, "qdev", NAMES)


def faults(case: str, *, cluster_name: str = "qdev") -> list[tuple[str, str | None]]:
    return [(each.code, each.node) for each in find_qdevice_faults(qdevice_reports(case), cluster_name, NAMES)]


def test_a_node_whose_device_votes() -> None:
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
        ("quorum.device.net.host", "10.77.1.9", "10.77.1.4:5403, not 10.77.1.9:5403"),
        ("quorum.device.net.algorithm", "ffsplit", "LMS, not Fifty-Fifty split"),
        ("quorum.device.net.tls", "off", "Supported, not Unsupported"),
    ],
)
def test_a_daemon_that_has_not_read_its_new_settings(key: str, value: str, evidence: str) -> None:
    sections = qdevice_sections("healthy", "node1")
    text = re.sub(rf"{re.escape(key)} .*\n?", "", sections["device-keys"].text)
    changed = replace(sections["device-keys"], text=f"{text}\n{key} (str) = {value}")
    report = parse_report("node1", {**sections, "device-keys": changed})
    assert report.votes
    (finding,) = found(report)
    assert (finding.code, finding.severity) == ("qdevice-settings-unread", Severity.WARNING)
    assert [item.text for item in finding.evidence] == [evidence]


def test_a_node_without_a_device() -> None:
    (report,) = qdevice_reports("no-device")
    assert (report.configured, report.host, report.status) == (False, "", None)
    assert faults("no-device") == []


@pytest.mark.parametrize(("case", "evidence"), [("qnetd-stopped", "Connection refused"), ("port-closed", "no answer")])
def test_qnetd_that_no_node_reaches_is_one_finding(case: str, evidence: str) -> None:
    (finding,) = found(*qdevice_reports(case))
    assert (finding.code, finding.node, finding.severity) == ("qnetd-unreachable", None, Severity.ERROR)
    assert finding.what == "qnetd on 10.77.1.4, TCP port 5403, cannot be reached from node1, node2, node3."
    assert [item.node for item in finding.evidence] == list(NAMES)
    assert all(item.text.startswith(evidence) for item in finding.evidence)


def test_qnetd_that_one_node_does_not_reach() -> None:
    reports = [qdevice_reports("qnetd-stopped")[0], *qdevice_reports("healthy")[1:]]
    (finding,) = found(*reports)
    assert (finding.code, finding.node) == ("qnetd-unreachable", "node1")
    assert "Other nodes reach it" in finding.why


def test_a_daemon_that_does_not_run_on_one_node() -> None:
    (finding,) = found(*qdevice_reports("qdevice-stopped"))
    assert (finding.code, finding.node) == ("qdevice-not-running", "node2")
    assert finding.evidence[0].text == "ActiveState=inactive"
    assert "systemctl start corosync-qdevice" in finding.remedies[0].commands[0]


@pytest.mark.parametrize(
    ("case", "code", "words"),
    [
        ("certificate-expired", "qdevice-certificate-expired", "expired on 2026-05-24"),
        ("certificate-early", "qdevice-certificate-early", "is not valid before 2027-02-24"),
        ("certificate-other-name", "qdevice-cluster-name", "is for the cluster other, and the cluster is qdev"),
    ],
)
def test_a_certificate_that_qnetd_refuses(case: str, code: str, words: str) -> None:
    (finding,) = found(*qdevice_reports(case))
    assert (finding.code, finding.node, finding.severity) == (code, "node1", Severity.ERROR)
    assert words in finding.what
    assert finding.evidence[-1].text == "state: Connecting, casts no vote"


def test_a_database_that_is_gone() -> None:
    assert faults("certificate-missing") == [
        ("qdevice-not-running", "node1"),
        ("qdevice-certificate-missing", "node1"),
    ]


@pytest.mark.parametrize("section", ["device-unit", "device-tool", "device-certificate"])
@pytest.mark.parametrize("is_asked", [True, False])
def test_an_answer_that_is_missing_is_no_fault(section: str, is_asked: bool) -> None:
    """Its tool hung, or the user may not ask it."""
    sections = qdevice_sections("healthy", "node1")
    if is_asked:
        sections[section] = OutputSection("", 124)
    else:
        del sections[section]
    assert found(parse_report("node1", sections)) == ()


def test_a_vote_that_is_not_cast() -> None:
    reports = qdevice_reports("no-vote")
    (cut_off,) = find_qdevice_faults(reports, "qdev", ("node1", "node2"))
    assert (cut_off.code, cut_off.node, cut_off.severity) == ("qdevice-vote-not-cast", "node3", Severity.INFO)
    (inside,) = found(*reports)
    assert (inside.severity, inside.certain) == (Severity.ERROR, False)
    assert inside.evidence[0].text == "state: Connected, casts no vote"


def test_a_certificate_that_expires_soon_is_a_warning() -> None:
    report = HEALTHY
    assert report.certificate is not None
    assert report.clock is not None
    soon = replace(report.certificate, not_after=report.clock + 29 * 86400)
    (finding,) = found(replace(report, certificate=soon))
    assert (finding.code, finding.severity) == ("qdevice-certificate-expires", Severity.WARNING)


def test_an_authority_that_expired_is_renewed_on_the_qnetd_host() -> None:
    """`qdevice add` finds an authority there, and would sign with it again."""
    report = HEALTHY
    assert report.ca is not None
    assert report.clock is not None
    expired = replace(report, ca=replace(report.ca, not_after=report.clock - 86400))
    (finding,) = found(expired)
    assert finding.code == "qdevice-certificate-expired"
    assert finding.evidence[0].source.endswith("'QNet CA'")
    (remedy,) = finding.remedies
    assert "On 10.77.1.4: " in remedy.manual
    assert "every cluster that uses it" in remedy.manual


def test_without_tls_no_certificate_is_missed() -> None:
    report = replace(HEALTHY, certificate=None, tls="off")
    assert report.status is not None
    report = replace(report, status=replace(report.status, tls_setting="Unsupported"))
    assert found(report) == ()


def test_the_name_that_the_certificate_must_have_is_the_clusters() -> None:
    assert faults("healthy", cluster_name="db") == [("qdevice-cluster-name", name) for name in NAMES]


@given(st.text())
def test_parsers_never_raise(text: str) -> None:
    assert_never_raises(parse_status, text)
    assert_never_raises(parse_certificate, text)
    sections = {name: OutputSection(text, 1) for name in qdevice_sections("healthy", "node1")}
    assert_never_raises(lambda _: find_qdevice_faults([parse_report("a", sections)], text, ()), text)


async def test_a_node_that_never_had_a_device_answers() -> None:
    """Its own sh runs the script here."""
    report = parse_report("a", await SCRIPT.run(FakeShell(local_processes())))
    assert (report.error, report.configured, report.installed) == ("", False, False)
