"""The recorded incidents in each form in which people pass on a log."""

import gzip
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC
from functools import cache
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.logs import text_input
from corotui.logs.files.log_files import read_logs
from corotui.logs.kinds import LogKind
from corotui.logs.model import GapKind, LogEvent, LogLine, LogSet
from tests.support.log_forms import CUTS, ENTRY_FORMS, TEXT_FORMS, entries, text

pytestmark = pytest.mark.slow

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "incidents"
NAMES = ("pacemaker", "diskless-sbd")
FORMS = TEXT_FORMS | ENTRY_FORMS
NO_LINE = LogLine(0.0, "", "", "")


@cache
def recording(name: str) -> dict[str, list[str]]:
    return {
        path.stem: gzip.decompress(path.read_bytes()).decode().splitlines() for path in (RECORDINGS / name).iterdir()
    }


def read(folder: Path, logs: dict[str, list[str]], change: Callable[[Sequence[str]], str]) -> LogSet:
    for name, lines in sorted(logs.items()):
        (folder / name).write_text(change(lines))
    return read_logs([str(folder / name) for name in sorted(logs)], UTC)


def clean(*, has_boots: bool) -> Callable[[Sequence[str]], str]:
    return text if has_boots else lambda lines: text(entry.raw for entry in entries(lines))


def facts(event: LogEvent) -> tuple[float, str, LogEvent]:
    return round(event.at, 3), event.node, replace(event, line=NO_LINE, detail=" ".join(event.detail.split()))


def all_facts(logs: LogSet) -> list[str]:
    return sorted(repr(facts(event)) for event in logs.events)


def results(logs: LogSet) -> list[object]:
    return [
        (item.kind, item.nodes, item.trigger.kind, [(f.target, f.outcome, f.executed_by) for f in item.fencings])
        for item in analyse(logs).incidents
    ]


def gaps(logs: LogSet) -> set[GapKind]:
    return {gap.kind for holder in (logs, *logs.nodes) for gap in holder.gaps}


@cache
def clean_result(name: str, *, has_boots: bool) -> tuple[list[str], list[object]]:
    with TemporaryDirectory() as folder:
        logs = read(Path(folder), recording(name), clean(has_boots=has_boots))
    return all_facts(logs), results(logs)


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("form", FORMS)
def test_form_gives_the_result_of_the_clean_log(tmp_path: Path, form: str, name: str) -> None:
    chance = Random(form)
    found = read(tmp_path, recording(name), lambda lines: FORMS[form](lines, chance))
    assert (all_facts(found), results(found)) == clean_result(name, has_boots=form in TEXT_FORMS)
    assert gaps(found) == set()


@pytest.mark.parametrize("form", FORMS)
def test_short_excerpt_gives_the_clean_events_or_a_warning(tmp_path: Path, form: str) -> None:
    chance = Random(form)
    lines = recording("pacemaker")["node3.log"]
    for _ in range(5):
        start = chance.randrange(len(lines) - 20)
        excerpt = {"log": lines[start : start + chance.randint(8, 20)]}
        expected = read(tmp_path, excerpt, clean(has_boots=form in TEXT_FORMS))
        found = read(tmp_path, excerpt, lambda lines: FORMS[form](lines, chance))
        assert all_facts(found) == all_facts(expected) or GapKind.NOT_UNDERSTOOD in gaps(found)


@pytest.mark.parametrize("form", ["wrapped", "folded", "quoted-printable", "Splunk CSV", "Elastic"])
def test_result_does_not_depend_on_the_ends_of_blocks(tmp_path: Path, monkeypatch, form: str) -> None:
    logs = {"log": recording("pacemaker")["node3.log"]}
    expected = read(tmp_path, logs, lambda lines: FORMS[form](lines, Random(1)))
    monkeypatch.setattr(text_input, "BLOCK_SIZE", 9000)
    assert read(tmp_path, logs, lambda lines: FORMS[form](lines, Random(1))).events == expected.events


@pytest.mark.parametrize("width", [90, 120])
@pytest.mark.parametrize("cut", CUTS)
def test_cut_lines_are_reported_and_add_no_name_or_result(tmp_path: Path, cut: str, width: int) -> None:
    logs = {"log": recording("pacemaker")["node3.log"]}
    whole = {event.line.number: event for event in read(tmp_path, logs, text).events if event.kind is not LogKind.BOOT}
    found = read(tmp_path, logs, lambda lines: text(CUTS[cut](line, width) for line in lines))
    assert gaps(found) == {GapKind.CUT_LINES}
    assert len(found.events) > len(whole) / 20
    for event in found.events:
        if event.kind is not LogKind.BOOT:
            original = whole[event.line.number]
            assert original.detail.startswith(event.detail.removesuffix("…").rstrip())
            assert event.seconds in (None, original.seconds)
            assert replace(event, line=original.line, detail=original.detail, seconds=original.seconds) == original


@pytest.mark.parametrize("form", [form for form in FORMS if form != "with-unit"])  # which omits the agent's tag
def test_error_of_a_resource_agent_keeps_its_tag(tmp_path: Path, form: str) -> None:
    lines = recording("pacemaker")["node3.log"][:40]
    agent = f"{lines[-1].split()[0]} node3 IPaddr2(vip)[123]: ERROR: Unable to find nic or netmask."
    found = read(tmp_path, {"log": [*lines, agent]}, lambda lines: FORMS[form](lines, Random(form)))
    errors = [(event.line.program, event.detail) for event in found.events if event.kind is LogKind.AGENT_ERROR]
    assert errors == [("IPaddr2(vip)", "Unable to find nic or netmask.")]
