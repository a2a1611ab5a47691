"""A fix acts on the object that has failed, and not on one that a redacted or unrelated line names."""

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.redaction import REDACTED
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from tests.support.pacemaker_replay import about, diagnose
from tests.support.recorded_evidence import findings, recorded_nodes, remove_from_ring

DIRECTORY = "/var/log/a password=DirPw000zz"


@pytest.mark.parametrize("is_listed", [True, False])
async def test_log_directory_is_not_taken_from_a_redacted_message(is_listed: bool) -> None:
    nodes = recorded_nodes()
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped(active="failed", result="exit-code", status=7, test=7)
    message = f"Can't open logfile '{DIRECTORY}/c.log' for reason: No such file or directory (2)."
    node.doctor["journal"] = (0, f"2026-11-22T08:45:40+0000 node3 corosync[7]:   [MAIN  ] {message}")
    node.doctor["directories"] = (0, f"missing {DIRECTORY}" if is_listed else "")
    finding = (await findings(nodes))[0]
    assert finding.code == "log-directory-missing"
    commands = [remedy.commands[0] for remedy in finding.remedies]
    assert commands == ([f"install -d -m 0755 '{DIRECTORY}'"] if is_listed else [])


def test_fix_with_a_redacted_word_is_not_automatic() -> None:
    remedy = Remedy("create it", "node3", (f"mkdir '/var/{REDACTED}'",), starts_corosync=True)
    (finding,) = assess_findings(
        [Finding(Severity.ERROR, "state-directory", "Missing.", remedies=(remedy,), basis=SEEN)]
    )
    assert not finding.remedies[0].is_automatic


async def test_failed_start_is_corrected_before_an_earlier_probe_on_another_node() -> None:
    probe = (
        '<lrm_rsc_op id="app_last_failure_0" operation_key="app_monitor_0" operation="monitor" on_node="node3" '
        'transition-key="6:26:7:e48781ae" exit-reason="" call-id="41" rc-code="5" op-status="7" interval="0" '
        'last-rc-change="1798376501"/>'
    )
    first = '<lrm_rsc_op id="app_last_0" operation_key="app_monitor_0"'
    finding = about(await diagnose("agent-differs", (first, probe + first)), "app")
    advice = " ".join(f"{remedy.title} {remedy.manual} {remedy.consequence}" for remedy in finding.remedies)
    assert "node2" in advice
    assert "on node3" not in advice
