"""The doctor reports incidents, and uses them to explain why corosync is stopped."""

import gzip
import io
import json
import tarfile
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from corotui.cli.main import main
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.assess.incidents import RECENT, missing_logs, with_incidents
from corotui.diagnosis.doctor.report import Bundle, read_document, render_page
from corotui.diagnosis.doctor.saved.incidents import incident_results
from corotui.diagnosis.doctor.saved.past_time import diagnose_past, examined_period, incident_at
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.text.incident import headline, short_cause
from corotui.logs.errors.error_lines import ErrorCollector
from tests.support.diagnosed_logs import CUT_OFF, FIREWALL, REJOINED, diagnosed_incidents
from tests.support.fencing_logs import FAILED_RESOURCE, LOST_FIRST, PLANNED_STOP
from tests.support.incident_logs import START, log_set, only_incident, shifted
from tests.support.recorded_evidence import CLUSTER

STOPPED = Finding(Severity.ERROR, "daemon-stopped", "corosync is stopped on b.", node="b", basis=SEEN)
NOTE = Finding(Severity.INFO, "note", "A note.", basis=SEEN)


def test_recent_fencing_is_a_warning_after_the_errors_and_explains_the_stop() -> None:
    incident = only_incident(FAILED_RESOURCE)
    stopped, warning, note = assess_findings(with_incidents([STOPPED, NOTE], [incident], START + 200))
    assert short_cause(incident) in stopped.why
    assert (warning.code, warning.severity, warning.node) == ("incident", Severity.WARNING, "b")
    assert note == NOTE


def test_lost_node_is_reported_once_unless_it_is_lost_repeatedly() -> None:
    incident = only_incident(LOST_FIRST)
    lost = Finding(Severity.INFO, "lost-lately", "The node dropped out.", node=incident.nodes[0], basis=SEEN)
    assert [finding.code for finding in with_incidents([lost], [incident], START + 200)] == ["incident"]
    repeated = replace(lost, severity=Severity.WARNING)
    assert with_incidents([repeated], [incident], START + 200)[1:] == (repeated,)
    assert with_incidents([lost], [], START + 200) == (lost,)


def test_old_incident_is_not_mentioned() -> None:
    assert with_incidents([], [only_incident(FAILED_RESOURCE)], START + RECENT + 1000) == ()


def test_planned_stop_names_its_user_and_is_not_a_warning() -> None:
    [stopped] = with_incidents([STOPPED], [only_incident(PLANNED_STOP)], START + 200)
    assert "alice" in stopped.why


def test_past_time_selects_one_of_two_close_incidents() -> None:
    first, second = analyse(
        log_set(
            PLANNED_STOP.replace(" b ", " c ").replace(" ac ", " ab ").replace("left: 2", "left: 3"),
            shifted(LOST_FIRST, 100),
        )
    ).incidents
    at = START + 205
    assert incident_at(at, [first, second]) is second
    assert examined_period(at, second)[0] > first.end
    assert [(finding.code, finding.node) for finding in diagnose_past(at, (), {}, {}, second)] == [("incident", "b")]
    assert incident_at(START + 3000, [first, second]) is None


@pytest.mark.parametrize(("second", "codes"), [(0, []), (-7200, ["logs-missing"])])
def test_time_before_the_logs_is_reported_as_missing(second: int, codes: list[str]) -> None:
    assert [finding.code for finding in missing_logs(analyse(log_set(LOST_FIRST)), START + second)] == codes


@pytest.mark.parametrize(("with_logs", "code"), [(True, "incident"), (False, "logs-missing")])
def test_archive_never_looks_healthy_with_a_fencing_or_without_logs(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], code: str, *, with_logs: bool
) -> None:
    path = tmp_path / "report.tar"
    with tarfile.open(path, "w") as archive:
        for log in (Path(__file__).parents[2] / "fixtures/incidents/pacemaker").glob("*.log.gz"):
            files = {"corosync.conf": b"totem {\n}\n"}
            if with_logs:
                files["journal.log"] = gzip.decompress(log.read_bytes())
            for name, data in files.items():
                member = tarfile.TarInfo(f"report/{log.name.partition('.')[0]}/{name}")
                member.size = len(data)
                archive.addfile(member, io.BytesIO(data))
    main(["doctor", "--json", "--from", str(path)])
    assert code in [finding["code"] for finding in json.loads(capsys.readouterr().out)["findings"]]


def test_report_keeps_and_shows_its_incidents() -> None:
    incident = only_incident(FAILED_RESOURCE)
    page = render_page(Bundle(CLUSTER, (), made_at=START + 200, incidents=(incident,)), ())
    assert headline(incident) in page.partition("<script")[0]
    assert read_document(page.encode(), "report.html").incidents == (incident,)


@pytest.mark.parametrize(("text", "expected"), [(PLANNED_STOP, []), (LOST_FIRST, [("incident", "b")])])
def test_archive_lists_only_its_unplanned_incidents(text, expected) -> None:
    files = Mock(log_set=lambda _: log_set(text))
    results, _ = incident_results(files, Mock(wraps=ErrorCollector(), is_excerpt=False), ["report.tar"], ())
    findings = [*(failure.finding for failure in results.failures), *results.others]
    assert [(finding.code, finding.node) for finding in findings] == expected


@pytest.mark.parametrize("code", ["lost-lately", "restarts"])
def test_departures_are_not_blamed_on_a_script_or_the_network_if_the_node_was_fenced_each_time(code: str) -> None:
    incidents = analyse(log_set(FAILED_RESOURCE, shifted(FAILED_RESOURCE, 300))).incidents
    departures = Finding(Severity.WARNING, code, "b has left twice.", node="b", basis=SEEN)
    assert [finding.code for finding in with_incidents([departures], incidents, START + 500)] == ["incident"]
    assert code in [finding.code for finding in with_incidents([departures], incidents, START + 5000)]
    assert code in [finding.code for finding in with_incidents([replace(departures, node="c")], incidents, START + 500)]


def test_loss_of_a_node_is_not_explained_by_the_crash_of_another() -> None:
    crash = only_incident(LOST_FIRST)
    with_survivor = replace(crash, nodes=("a",), trigger=replace(crash.trigger, node="b"))
    lost = Finding(
        Severity.INFO, "lost-lately", "The node dropped out.", node="a", why="It was unresponsive.", basis=SEEN
    )
    assert lost in with_incidents([lost], [with_survivor, replace(crash, nodes=("c",))], START + 200)


@pytest.mark.parametrize("has_rejoined", [False, True])
def test_fencing_is_no_effect_of_a_later_fault(has_rejoined: bool) -> None:
    incident = only_incident(LOST_FIRST)
    last = incident.timeline[-1]
    timeline = [entry for entry in incident.timeline if not entry.event.joined]
    if has_rejoined:
        timeline.append(replace(last, at=incident.result_at + 60, event=replace(last.event, joined=(2,))))
    off = Finding(Severity.ERROR, "node-unreachable", "It is off.", node=incident.nodes[0], basis=SEEN)
    _, fenced = assess_findings(with_incidents([off], [replace(incident, timeline=tuple(timeline))], START + 900))
    assert (fenced.cause is None) == has_rejoined


@pytest.mark.parametrize(("code", "is_effect"), [("address-gone", False), ("link-flaps", True)])
def test_loss_that_is_over_is_an_effect_only_of_a_fault_that_comes_and_goes(code: str, is_effect: bool) -> None:
    warning = Finding(Severity.WARNING, code, "One link has a fault.", node="b", links=(0,), basis=SEEN)
    findings = assess_findings(with_incidents([warning], diagnosed_incidents(CUT_OFF + REJOINED), START + 200))
    assert [finding.cause is not None for finding in findings if finding.code == "incident"] == [is_effect]


def test_loss_keeps_the_cause_that_was_diagnosed_at_the_time() -> None:
    flaps = Finding(Severity.WARNING, "link-flaps", "One link keeps failing.", node="b", basis=SEEN)
    findings = assess_findings(with_incidents([flaps], diagnosed_incidents(CUT_OFF + REJOINED, FIREWALL), START + 200))
    assert [finding.cause for finding in findings] == [None, None]


@pytest.mark.parametrize(("second", "codes"), [(104, ["incident"]), (-200, ["incident", "lost-lately"])])
def test_lost_node_is_explained_only_by_the_incident_of_that_time(second: int, codes: list[str]) -> None:
    lost = Finding(
        Severity.INFO, "lost-lately", "It dropped out.", "b", why="Unresponsive.", at=START + second, basis=SEEN
    )
    findings = with_incidents([lost], diagnosed_incidents(CUT_OFF + REJOINED, FIREWALL), START + 200)
    assert [finding.code for finding in findings] == codes
    assert findings[1:] in ((), (lost,))


def test_incident_is_not_mentioned_once_its_end_is_acknowledged() -> None:
    incident = only_incident(FAILED_RESOURCE)
    assert with_incidents([], [incident], START + 200, incident.end) == ()
    assert [finding.code for finding in with_incidents([], [incident], START + 200, incident.end - 1)] == ["incident"]
