"""Resources that ran on both sides of a split, on short logs of the nodes a, b and c."""

from dataclasses import replace

import pytest

from corotui.diagnosis.doctor.assess.incidents import incident_finding
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.loops import _merged
from corotui.diagnosis.incidents.selection import select
from corotui.diagnosis.incidents.text.downtimes import downtime_text, overlap_text
from corotui.views.incidents.json_form import report_document
from tests.support.incident_logs import log_set, only_incident

ON_B = """
-500 b controld Result of start operation for vip on b: ok
-500 b controld Result of promote operation for pg on b: ok
"""
SPLIT = """
4 abc corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
9 ac corosync A new membership (1.10) was formed. Members left: 2
9 b corosync A new membership (2.10) was formed. Members left: 1 3
"""
TAKEOVER = """
9.2 b schedulerd Actions: Stop vip ( b ) due to no quorum
10 a controld Initiating start operation vip_start_0 on c
10 a controld Initiating promote operation pg_promote_0 on c
11 c controld Result of start operation for vip on c: ok
11 c controld Result of promote operation for pg on c: ok
"""
STOP = """
20 b controld Initiating stop operation vip_stop_0 locally on b
21 b controld Result of stop operation for vip on b: ok
"""
DEMOTION = "22 b controld Result of demote operation for pg on b: ok"
REJOIN = "50 abc corosync A new membership (1.14) was formed. Members joined: 2"
LOGS_CONTINUE = "913 abc systemd Started Nightly backup."


def overlaps(*texts: str, nodes: str = "abc") -> dict[str, float]:
    incidents = analyse(log_set(*texts, LOGS_CONTINUE, nodes=nodes)).incidents
    return {overlap.resource: overlap.at_least for incident in incidents for overlap in incident.overlaps}


@pytest.mark.parametrize(
    ("lines", "seconds"),
    [
        (STOP, 9),
        ("15 b controld Result of probe operation for vip on b: ok" + STOP, 9),
        ("16 c controld Result of stop operation for vip on c: ok", 5),
        ("", 900),
        ("18 b systemd Started Backup.\n60 b kernel Linux version 6.1.0", 5),
        ("12 b systemd Started Backup.\n60 b kernel Linux version 6.1.0", None),
        ("15 b controld Result of probe operation for vip on b: not running" + STOP, None),
        ("15 b controld Result of start operation for vip on b: ok" + STOP, 5),
        ("9.5 b controld Result of stop operation for vip on b: ok", None),
        (STOP.replace("20 b", "9.5 b"), None),
        ("9.5 b kernel Linux version 6.1.0" + STOP, None),
        (
            "9.5 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0",
            None,
        ),
    ],
    ids=[
        *("old one stops", "probed", "new one stops", "never ends", "reset later", "within the skew", "found dead"),
        *("started again", "stopped in time", "stopping", "rebooted", "fenced"),
    ],
)
def test_overlap_lasts_until_either_instance_ends(lines: str, seconds: float | None) -> None:
    assert overlaps(ON_B, SPLIT, TAKEOVER, lines).get("vip") == seconds


def test_instance_from_before_the_logs_is_known_by_its_end() -> None:
    assert overlaps(SPLIT, TAKEOVER, STOP, DEMOTION) == {"vip": 9, "pg": 11}
    assert overlaps(SPLIT, TAKEOVER, "22 b controld Result of stop operation for pg on b: ok") == {}


def test_nothing_is_claimed_without_the_log_of_the_lost_node() -> None:
    assert overlaps(ON_B, SPLIT, TAKEOVER, STOP, DEMOTION, nodes="ac") == {}


def test_resource_that_the_lost_node_starts_belongs_to_the_split() -> None:
    lines = """
    -500 c controld Result of start operation for vip on c: ok
    11 b controld Result of start operation for vip on b: ok
    51 a schedulerd Actions: Restart vip ( c )
    52 c controld Result of stop operation for vip on c: ok
    52 b controld Result of stop operation for vip on b: ok
    55 c controld Result of start operation for vip on c: ok
    """
    incident = select(analyse(log_set(SPLIT, REJOIN, lines, LOGS_CONTINUE))).incident
    assert [(overlap.nodes, overlap.at_least) for overlap in incident.overlaps] == [(("c", "b"), 41)]


def test_second_primary_comes_first_and_reaches_the_doctor() -> None:
    incident = only_incident(ON_B, SPLIT, TAKEOVER, STOP, DEMOTION, LOGS_CONTINUE)
    assert [overlap.resource for overlap in incident.overlaps] == ["pg", "vip"]
    assert {downtime.resource for downtime in incident.downtimes if downtime.kept_running} == {"pg", "vip"}
    assert incident_finding(incident).evidence[0].text == overlap_text(incident.overlaps[0])
    assert "vip" in incident_finding(incident).evidence[1].text


def test_each_statement_has_its_own_text_in_json() -> None:
    report = analyse(log_set(ON_B, SPLIT, TAKEOVER, STOP, DEMOTION, LOGS_CONTINUE))
    (incident,) = report.incidents
    (document,) = report_document(report, report.incidents, incident)["incidents"]
    assert [item["text"] for item in document["overlaps"]] == list(map(overlap_text, incident.overlaps))
    assert [item["text"] for item in document["downtimes"]] == list(map(downtime_text, incident.downtimes))


def test_outage_that_two_rounds_of_a_loop_share_is_listed_once() -> None:
    first = only_incident(ON_B, SPLIT, TAKEOVER, STOP, DEMOTION, LOGS_CONTINUE)
    unmarked = tuple(replace(downtime, kept_running=False) for downtime in first.downtimes)
    second = replace(first, downtimes=unmarked, overlaps=())
    assert _merged([first, second]).downtimes == first.downtimes


@pytest.mark.parametrize(("name", "seconds"), [("web", {"web": 900}), ("web:0", {})])
def test_planned_start_shows_whether_a_resource_may_run_only_once(name: str, seconds: dict[str, float]) -> None:
    lines = f"""
    -500 b controld Result of start operation for web on b: ok
    9.5 a schedulerd Actions: Start      {name}     ( c )
    11 c controld Result of start operation for web on c: ok
    """
    assert overlaps(SPLIT, lines) == seconds
