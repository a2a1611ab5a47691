"""An error that Pacemaker logs during an orderly stop is not the reason why it is stopped."""

import pytest

from corotui.diagnosis.doctor.checks.pacemaker_daemons import logged_reason
from corotui.logs.errors.failure_logs import daemon_errors
from corotui.monitor.pacemaker_checks.host import PacemakerHost

SIDE_MESSAGE = "pacemakerd[7]:  error: Could not get executable for PID 9: No such process"
ENDED = "systemd[1]: pacemaker.service: Deactivated successfully."


def journal(*lines: str) -> tuple[str, ...]:
    return tuple(f"2026-12-26T18:00:1{number}+0000 node1 {line}" for number, line in enumerate(lines))


@pytest.mark.parametrize(
    ("first", "has_cause"),
    [
        ("notice: Caught 'Terminated' signal", False),
        ("notice: Shutting down in response to IPC request 1 from crmadmin", False),
        ("warning: Shutting cluster down because pacemaker-controld[9] had fatal failure", True),
    ],
)
def test_stop_that_bypasses_systemd_has_no_cause_unless_a_daemon_has_failed(first: str, has_cause: bool) -> None:
    log = journal(f"pacemakerd[7]:  {first}", "pacemakerd[7]:  notice: Shutting down Pacemaker", SIDE_MESSAGE, ENDED)
    assert bool(daemon_errors(log, "pacemaker")) == has_cause
    assert (logged_reason(PacemakerHost(unit={"Result": "success"}, log=log)) is not None) == has_cause


def test_stop_that_began_before_the_lines_that_were_read_has_no_cause() -> None:
    assert daemon_errors(journal(SIDE_MESSAGE, ENDED, "systemd[1]: Stopped pacemaker.service."), "pacemaker") == []


def test_error_during_a_stop_that_is_still_running_is_not_a_reason() -> None:
    log = journal("systemd[1]: Stopping pacemaker.service...", SIDE_MESSAGE)
    assert logged_reason(PacemakerHost(unit={"Result": "success"}, uptime=900, log=log)) is None
