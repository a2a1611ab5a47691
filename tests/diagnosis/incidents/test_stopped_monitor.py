"""A monitor for the role Stopped reports "not running" while all is well."""

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import IncidentKind
from tests.support.incident_logs import log_set


@pytest.mark.parametrize(("action", "result"), [("probe", "not running"), ("stop", "ok"), ("start", "ok")])
def test_inactive_resource_has_failed_only_after_a_start(action: str, result: str) -> None:
    logs = log_set(
        "0 a controld notice: Result of probe operation for db on a: not running",
        f"1 a controld notice: Result of {action} operation for db on a: {result}",
        "2 a controld notice: Result of monitor operation for db on a: not running",
    )
    kinds = [incident.kind for incident in analyse(logs).incidents]
    assert (IncidentKind.RESOURCE_FAILED in kinds) is (action == "start")
