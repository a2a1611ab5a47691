"""Many resources that fail in the same way are one finding, and a log that was not read is no evidence."""

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.checks.pacemaker import explained
from corotui.monitor.pacemaker_checks.host import PacemakerHost
from corotui.monitor.pacemaker_checks.mass_failures import shortened
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from tests.support.failed_resources import failed
from tests.support.ring_logs import NOW

NAMES = [f"app{number}" for number in range(26)]
MISSING = "touch: cannot touch '/gone/{}.state': No such file or directory"
FULL = "touch: cannot touch '/gone/{}.state': No space left on device"


def diagnosed(names, errors):
    """Return the doctor's findings. `errors` has the logged error of each resource whose log was read."""
    ring = failed(names)
    logs = {}
    for name, text in errors.items():
        logs[name] = (f"2027-01-15T08:00:00+0000 node1 Dummy({name})[7]: ERROR: {text.format(name)}",) if text else ()
    hosts = {view.name: PacemakerHost(resource_logs=logs) for view in ring.nodes}
    return explained(PacemakerView(ring.pacemaker, ring.cib, SchedulerOutput(), hosts, NOW), [], is_quorate=True)


def test_failures_with_one_error_are_one_finding_that_counts_the_unread_logs():
    [finding] = diagnosed(NAMES, dict.fromkeys(NAMES[:12], MISSING))
    assert "/gone/app0.state" in finding.what
    assert finding.what.endswith("25 more resources have failed with the same result.")
    assert "app8 and 17 more." in finding.why
    assert "The logs of 14 of these 26 resources were not read." in finding.why
    assert {finding.place, *finding.alike} == set(NAMES)


def test_different_errors_stay_apart_and_unread_logs_join_neither():
    errors = dict.fromkeys(NAMES[:6], MISSING) | dict.fromkeys(NAMES[6:11], FULL) | {NAMES[11]: "bad license"}
    findings = diagnosed(NAMES, errors)
    assert [(item.place, len(item.alike)) for item in findings] == [
        ("app0", 5),
        ("app6", 4),
        ("app11", 0),
        ("app12", 13),
    ]


def test_only_a_log_that_was_read_shows_that_the_agent_gave_no_reason():
    silent, unread = diagnosed(NAMES[:2], {"app0": ""})
    assert "(the agent returned 1 and gave no reason)" in silent.what
    assert "(the agent returned 1; its log was not read)" in unread.what


def test_status_reports_the_same_result_of_many_resources_once():
    [finding] = failed(NAMES).findings
    assert len(finding.alike) == 25
    assert len(failed(NAMES[:3]).findings) == 3


def test_shortened_list_of_findings_counts_the_others():
    findings = [Finding(Severity.ERROR, "resource-failed", f"{number}", basis=SEEN) for number in range(37)]
    assert shortened(findings[:32]) == findings[:32]
    assert [item.why for item in shortened(findings)] == [""] * 31 + ["The list omits 5 more findings."]
