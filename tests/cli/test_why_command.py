"""`corotui why --from` on recorded journals."""

import time
from pathlib import Path

import pytest

from corotui.cluster.phrasing import format_datetime
from tests.support.command_line import CommandLine

LOGS = Path(__file__).parents[1] / "fixtures" / "incidents" / "diskless-sbd"


@pytest.fixture(autouse=True)
def _after_the_recording(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: 1_800_000_000.0)


def test_json_matches_the_schema_and_selects_the_latest(run: CommandLine) -> None:
    document = run.json("why", "--from", LOGS)
    assert document["selected"] == len(document["incidents"]) - 1 == 3


@pytest.mark.parametrize(
    ("options", "count", "selected"),
    [
        (("--at", "2026-12-26T10:47:40+00:00"), 4, 1),
        (("--at", "2026-12-25T10:47:40+00:00"), 4, None),
        (("--since", "2026-12-26T10:49:30+00:00"), 2, 1),
        (("--node", "node2"), 2, 1),
    ],
)
def test_options_select_incidents(run: CommandLine, options: tuple[str, ...], count: int, selected: int | None) -> None:
    document = run.json("why", "--from", LOGS, *options)
    assert (len(document["incidents"]), document["selected"]) == (count, selected)


@pytest.mark.parametrize(
    ("option", "form", "count"),
    [("--at", "%H:%M", 4), ("--at", "%H:%M:%S.250", 4), ("--at", "%b %d %H:%M:%S", 4), ("--since", "%H:%M:%S", 3)],
)
def test_time_without_a_date_is_taken_from_the_logs(run: CommandLine, option: str, form: str, count: int) -> None:
    second = run.json("why", "--from", LOGS)["incidents"][1]
    document = run.json("why", "--from", LOGS, option, time.strftime(form, time.localtime(second["start"])))
    assert len(document["incidents"]) == count
    assert option == "--since" or document["incidents"][document["selected"]] == second


def test_time_of_day_selects_an_incident_before_the_last_day_of_the_logs(run: CommandLine, tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text(FENCING + "2026-12-30T23:00:00Z db1 cron[9]: the last line\n")
    start = run.json("why", "--from", log)["incidents"][0]["start"]
    assert run.json("why", "--from", log, "--at", time.strftime("%H:%M", time.localtime(start)))["selected"] == 0


def test_cut_lines_cause_a_warning_in_each_output(run: CommandLine, tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text(FENCING[:75] + ">\n")
    assert [gap["kind"] for gap in run.json("why", "--from", log)["logs"][0]["gaps"]] == ["cut-lines"]
    assert "--no-pager" in run("why", "--from", log, "--quiet", "-o", tmp_path / "r.md").out
    assert run.err
    assert "no-pager" in (tmp_path / "r.md").read_text().replace("\\", "")


def test_option_value_may_begin_with_a_minus(run: CommandLine) -> None:
    assert len(run.json("why", "--from", LOGS, "--zone", "-05:00", "--since", "-100d")["incidents"]) == 4


def test_lines_option_shows_the_file_and_line_of_each_entry(run: CommandLine) -> None:
    timeline = run.json("why", "--from", LOGS)["incidents"][-1]["timeline"]
    output = run("why", "--from", LOGS, "--lines").out
    assert all("{source}:{number}".format(**entry["event"]["line"]) in output for entry in timeline)


@pytest.mark.parametrize("options", [("--node", "node9"), ("--zone", "Nowhere"), ("--at", "2d", "--since", "1d")])
def test_invalid_option_is_a_usage_error(run: CommandLine, options: tuple[str, ...]) -> None:
    run("why", "--from", LOGS, *options, code=2)


RESTART = """\
2026-12-26T{0}:00:00Z db1 sudo[8]: ann : PWD=/ ; USER=root ; COMMAND=/usr/bin/systemctl restart corosync
2026-12-26T{0}:00:00Z db1 corosync[9]: Node was shut down by a signal
2026-12-26T{0}:00:02Z db1 corosync[9]: Corosync Cluster Engine 3.1.9 starting up
"""
FENCING = (
    "2026-12-26T11:00:00Z db1 pacemaker-schedulerd[9]: warning: Cluster node db2 will be fenced: db failed there\n"
)


@pytest.mark.parametrize(
    ("options", "listed"),
    [
        ((), [False, True, False]),
        (("--planned",), [True, True, True]),
        (("--at", "2026-12-26T10:00:00+00:00"), [True, True, False]),
    ],
)
def test_planned_incident_is_listed_only_if_explained_or_requested(
    run: CommandLine, tmp_path: Path, options: tuple[str, ...], listed: list[bool]
) -> None:
    log = tmp_path / "log"
    log.write_text(RESTART.format(10) + FENCING + RESTART.format(12))
    incidents = run.json("why", "--from", log, *options)["incidents"]
    assert [incident["planned"] for incident in incidents] == [True, False, True]
    _, _, listing = run("why", "--from", log, *options).out.partition("\n\n")
    assert [format_datetime(incident["start"]) in listing for incident in incidents] == listed


def test_every_statement_leads_to_its_lines(run: CommandLine, tmp_path: Path) -> None:
    recording = Path(__file__).parents[1] / "fixtures" / "incidents" / "postgresql-2.1"
    answer = run.json("why", "--from", recording)
    incident = answer["incidents"][answer["selected"]]
    statements = [incident["trigger"], *incident["fencings"], *incident["downtimes"], *incident["prevention"]]
    assert len(statements) == 5
    printed = run("why", "--from", recording, "--lines", "-o", tmp_path / "report.html").out
    explanation = printed.split("\n\n")[0]
    page = (tmp_path / "report.html").read_text().partition("</dl>")[0]
    for statement in statements:
        assert statement["text"] in [sentence for section in incident["summary"].values() for sentence in section]
        for event in statement["evidence"]:
            location = f"{Path(event['line']['source']).name}:{event['line']['number']}"
            assert location in explanation
            assert location in page
