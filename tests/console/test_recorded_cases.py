"""What the console and `doctor` show for the generated cases, whose replies were recorded on nodes."""

import asyncio
import re

import pytest

from corotui.cli.prose import wrap_prose
from tests.support.cases.recordings import case_paths, load_case
from tests.support.cases.screens import monitored_state, repeated_sentences, screens_of, words_of

pytestmark = pytest.mark.slow

PATHS = case_paths()
GROUPS = 8  # a console takes longer to open than to show a case
_COMMAND_FOR_A_SCREEN = re.compile(r"`corotui (doctor|why|man) (?!\S+ --at)")


def faults_of(state, name: str, parts: list[str]) -> list[str]:
    # The first part is the header, which names the services and nodes even if the pane does too.
    faults = [f"twice: {sentence}" for sentence in repeated_sentences(parts[1:])]
    faults += _COMMAND_FOR_A_SCREEN.findall(" ".join(" ".join(parts).split()))
    problems, guidance = state.diagnosis.problems, state.diagnosis.guidance
    if problems and name != "ring":
        shown = " ".join(map(words_of, parts))
        wanted = [problems[0].what, guidance.title]
        if name == "doctor" and guidance.impact == "No services are configured.":  # it would be the only bold sentence
            faults += [f"in view: {guidance.impact}"] if words_of(guidance.impact) in shown else []
        else:
            wanted.append(guidance.impact)
        faults += [f"not in view: {text}" for text in wanted if words_of(text) not in shown]
    return faults


@pytest.mark.parametrize("group", range(GROUPS))
def test_screens_say_each_sentence_once_and_show_the_cause_and_the_next_step(group: int) -> None:
    states = {path.name: monitored_state(load_case(path)) for path in PATHS[group::GROUPS]}
    reports = []
    for (case, name, width), parts in asyncio.run(screens_of(states)).items():
        if faults := faults_of(states[case], name, parts):
            reports.append("\n".join((f"{case}, {name}, {width} columns: {faults}", *parts)))
    assert not reports, "\n".join(reports)


@pytest.mark.parametrize("group", range(GROUPS))
def test_doctor_prints_one_problem_on_twelve_lines_with_its_true_impact(group: int, monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    for path in PATHS[group::GROUPS]:
        case = load_case(path)
        text = re.sub(r"/\S*corotui-tests-case-\w+", "db", case.replay("doctor").stdout)
        if case.before.is_served is False and case.after.is_served is False:
            assert not re.search("still running|as started|[Nn]o client", text), text
        assert not re.search(r"(?m)^ +\w+ # (nft|for|\[) ", text), text
        if len(re.findall(r", (?:certain|likely)\]", text)) == 1:
            assert sum(len(wrap_prose(line, 80)) for line in text.splitlines()) <= 12, f"{path.name}\n{text}"


def test_repeated_sentence_is_found_within_a_wrapped_event() -> None:
    parts = [
        " ✗ The firewall on node3 drops all traffic.",
        "12:00:01 ✗ diagnosis: The firewall on\n node3 drops all traffic",
    ]
    assert repeated_sentences(parts) == ["the firewall on node3 drops all traffic"]
    assert not repeated_sentences(parts[:1])
