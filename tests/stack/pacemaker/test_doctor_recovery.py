"""Why Pacemaker has not recovered a service, and whether a started one is where it belongs. Uses the real tools."""

import pytest

from corotui.cluster.finding import PacemakerChange, Severity
from tests.support.cibs import (
    NODES,
    Tools,
    ban,
    cib,
    edited,
    element,
    prefer,
    primitive,
    promotable,
    scores,
    with_result,
)

pytestmark = pytest.mark.root

ADDRESS = primitive("vip", "ocf:heartbeat:IPaddr2")
AFTER_PROMOTION = element("rsc_order", first="db-clone", first_action="promote", then="vip", then_action="start")


def with_db(score: object = "INFINITY", **roles: str) -> str:
    return element("rsc_colocation", rsc="vip", with_rsc="db-clone", score=score, **roles)


@pytest.mark.parametrize(("age", "codes"), [(60, ["resource-action-slow"]), (1, ["resource-failed"])])
async def test_failure_that_waits_for_a_slow_start_has_no_cleanup(tools: Tools, age: int, codes: list[str]) -> None:
    text = tools.started(cib(primitive("app") + primitive("db"), prefer("app", "node2") + prefer("db", "node3")))
    text = edited(text, ".//lrm_rsc_op", last_rc_change=1000)
    pending = {"op-status": "-1", "call-id": "-1", "rc-code": "193"}
    text = with_result(text, "db", "node3", "start", 0, **pending)
    text = with_result(text, "app", "node2", "monitor", 7, **{"last-rc-change": str(1000 + age)})
    errors = [finding for finding in await tools.diagnose(text) if finding.severity is Severity.ERROR]
    assert [finding.code for finding in errors] == codes
    assert errors[0].place == "app"
    assert errors[0].chosen_remedies == ()


@pytest.mark.parametrize(("is_banned", "role"), [(False, "Started"), (True, "Started"), (False, "Stopped")])
async def test_cleanup_is_offered_only_if_the_resource_would_start(tools: Tools, is_banned: bool, role: str) -> None:
    resources = primitive("app", migration_threshold=1) + primitive("disk", target_role=role)
    is_held = is_banned or role == "Stopped"
    constraints = ban("app", "node2", "node3") + element("rsc_order", first="disk", then="app")
    counts = {"node1": {"fail-count-app#monitor_10000": 1}}
    constraints += ban("disk", *NODES) if is_banned else ""
    text = tools.started(cib(resources, constraints, attributes=counts))
    [finding] = [item for item in await tools.diagnose(text) if item.place == "app"]
    changes = [remedy.pacemaker_change for remedy in finding.chosen_remedies]
    assert changes == ([] if is_held else [PacemakerChange.CLEAN_UP])
    assert ("disk" in finding.why) == is_held


@pytest.mark.parametrize(
    ("constraints", "severity"),
    [
        (AFTER_PROMOTION + with_db(), Severity.WARNING),
        (AFTER_PROMOTION + with_db(with_rsc_role="Started"), Severity.WARNING),
        (AFTER_PROMOTION + with_db(with_rsc_role="Promoted"), None),
        (AFTER_PROMOTION + with_db(5, with_rsc_role="Promoted"), Severity.ERROR),
        (AFTER_PROMOTION + with_db(with_rsc_role="Slave"), None),
        (AFTER_PROMOTION + with_db() + with_db(-100, with_rsc_role="Promoted"), None),
        (AFTER_PROMOTION + with_db() + ban("vip", "node1"), None),
        (AFTER_PROMOTION, None),
        (element("rsc_order", first="db-clone", then="vip") + with_db(), None),
    ],
    ids=["no-role", "started", "promoted", "finite", "unpromoted", "apart", "banned", "order-only", "after-start"],
)
async def test_address_on_a_replica_is_reported_unless_intended(
    tools: Tools, constraints: str, severity: Severity | None
) -> None:
    text = cib(promotable() + ADDRESS, constraints + prefer("vip", "node2", 10), attributes=scores(300, 20, 10))
    found = [
        (item.severity, item.place) for item in await tools.diagnose(tools.started(text)) if "misplaced" in item.code
    ]
    assert found == ([(severity, "vip")] if severity else [])


async def test_start_that_failed_beside_a_replica_is_corrected_in_the_colocation(tools: Tools) -> None:
    attributes = {**scores(300, 20, 10), "node2": {"master-db": 20, "fail-count-vip#start_0": "INFINITY"}}
    constraints = AFTER_PROMOTION + with_db() + prefer("vip", "node1", 10)
    text = tools.started(cib(promotable() + ADDRESS, constraints, attributes=attributes))
    text = with_result(text, "vip", "node2", "start", 1, call=900)
    text = with_result(text, "vip", "node2", "stop", 0)
    [finding] = [item for item in await tools.diagnose(text) if item.place == "vip"]
    assert "with-rsc-role" in finding.remedies[0].manual
