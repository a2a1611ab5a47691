"""Sorting and JSON serialization of findings."""

import json
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, FindingKey, Remedy, Risk, Severity, by_severity, worst_severity
from corotui.cluster.subject import Role

findings = st.builds(
    Finding,
    severity=st.sampled_from(Severity),
    code=st.sampled_from(["host-firewall", "name-on-loopback", "key-differs"]),
    what=st.just("Example finding."),
    node=st.sampled_from([None, "a", "b"]),
    place=st.sampled_from(["", "eth0", "corosync.conf:12"]),
    basis=st.just(SEEN),
)


@given(st.lists(findings))
def test_sort_puts_errors_first_and_keeps_all_findings(items: list[Finding]) -> None:
    ordered = by_severity(items)
    ranks = [["error", "warning", "info", "ok"].index(item.severity.value) for item in ordered]
    assert ranks == sorted(ranks)
    assert sorted(map(repr, ordered)) == sorted(map(repr, items))


@given(st.lists(findings))
def test_sort_does_not_depend_on_input_order(items: list[Finding]) -> None:
    assert by_severity(items) == by_severity(items[::-1])


def test_worst_severity_of_no_findings_is_ok() -> None:
    assert worst_severity(()) is Severity.OK


@given(st.lists(findings, min_size=1))
def test_worst_severity_matches_the_first_sorted_finding(items: list[Finding]) -> None:
    assert worst_severity(items) is by_severity(items)[0].severity


def test_finding_json_contains_all_fields() -> None:
    remedy = Remedy(
        title="open UDP 5405 on c", node="c", commands=("true",), risk=Risk.NODE, consequence="none", undo="Run false."
    )
    finding = Finding(
        severity=Severity.ERROR,
        code="host-firewall",
        what="c's firewall drops UDP 5405",
        node="c",
        evidence=(Evidence("42 packets", "c", "nft list ruleset"),),
        remedies=(remedy,),
        ruled_out=("key differs: same hash",),
        basis=SEEN,
    )
    document = json.loads(json.dumps(finding.to_json()))
    assert document["severity"] == "error"
    assert document["evidence"] == [{"text": "42 packets", "node": "c", "source": "nft list ruleset"}]
    assert document["remedies"][0]["commands"] == ["true"]
    assert document["remedies"][0]["risk"] == "node"
    assert document["ruled_out"] == ["key differs: same hash"]
    of_assessment = {
        "about",
        "breaks",
        "links",
        "is_dormant",
        "may_be_over",
        "at",
        "disturbs",
        "overdue_in",
        "role",
        "cause",
        "effects",
        "alike",
        "preceded_by",
    }
    assert set(document) == set(Finding.__dataclass_fields__) - of_assessment | {"certain", "confirm"}
    effect = replace(finding, role=Role.EFFECT, cause=FindingKey("daemon-stopped", "c", "")).to_json()
    assert (effect["role"], effect["caused_by"]) == ("effect", {"code": "daemon-stopped", "node": "c", "place": ""})
    in_commands = {"manual_commands", "starts_device", "pacemaker_nodes", "cleans_up", "rebuilds"}
    in_kind = {"decides", "suspends"}
    assert set(document["remedies"][0]) == {"kind"} | set(Remedy.__dataclass_fields__) - in_commands - in_kind - {
        "rebuild_text",
        "undo",
        "withheld",
        "backup_advice",
        "is_general",
        "needs_search",
        "enables",
    }
    assert document["remedies"][0]["consequence"] == "none. Run false."
