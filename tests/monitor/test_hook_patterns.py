"""A hooks file is refused if a filter cannot match, and never if it can."""

import json
import re
import string
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from corotui.errors import FileError
from corotui.monitor.events.hooks import Hook, read_hooks
from corotui.monitor.events.kinds import HISTORY_ONLY, EventCause, EventKind, LinkScope, QuorumChange
from corotui.monitor.events.sentences import EventSentence, PossibleNames, current_sentences, matching
from corotui.monitor.model import RingEvent
from tests.support.event_scenarios import STORED_SENTENCES, all_events, current_scenarios

NODES = ("node1", "node2", "node3")
NAMES = st.text("abcxyzABC0123456789._:ü", min_size=1, max_size=12)
real_events = cache(lambda: [event for event in all_events() if event.kind not in HISTORY_ONLY])


@pytest.fixture(scope="module")
def file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("hooks") / "hooks.toml"
    path.touch(0o600)
    return path


def load(file: Path, *patterns: str, kinds=(), nodes=NODES) -> tuple[Hook, list[str]]:
    """Return the second hook of a file, which has these filters, and the warnings."""
    lines = ["[[hook]]", 'command = ["true"]', 'kinds = ["link-up"]', "[[hook]]", 'command = ["true"]']
    lines.append(f"events = {json.dumps(patterns, ensure_ascii=False)}")
    if kinds:
        lines.append(f"kinds = {json.dumps(kinds)}")
    file.write_text("\n".join(lines))
    notes = []
    _, hook = read_hooks(file, nodes, notes.append)
    return hook, [note.text for note in notes if note.is_warning]


def refusal(file: Path, *patterns: str, kinds=()) -> str:
    with pytest.raises(FileError) as error:
        load(file, *patterns, kinds=kinds)
    assert str(file) in str(error.value)
    assert "hook 2" in str(error.value)
    return str(error.value)


@st.composite
def events(draw) -> RingEvent:
    """An event of the real trackers, with other names, numbers and quoted text."""
    event = draw(st.sampled_from(real_events()))
    fields = replace(
        event.fields,
        nodes=tuple(draw(st.lists(NAMES, min_size=1, max_size=40))),
        resource=draw(NAMES),
        link=draw(st.integers(0, 7)),
        scope=draw(st.sampled_from(LinkScope)),
        seconds=draw(st.floats(-1e7, 1e7)),
        title=draw(st.text(f"{string.ascii_letters}{string.digits}{string.punctuation}      ü…", max_size=60)),
        replication=draw(st.sampled_from(["behind", "disconnected", "diverged"])),
        action=draw(st.none() | NAMES),
        fenced_by=draw(st.none() | NAMES),
        cause=draw(st.sampled_from([None, EventCause.WATCHDOG, EventCause.CONFIRMED_MANUALLY])),
    )
    if fields.member_count is not None and not event.kind.startswith("quorum"):
        fields = replace(fields, quorum=draw(st.none() | st.sampled_from(QuorumChange)))
    return replace(event, node=draw(st.none() | NAMES), fields=fields)


@st.composite
def patterns_for(draw, text: str) -> str:
    """A pattern that matches the text, with wildcards in place of some parts."""
    parts = [re.sub(r"[*?\[]", r"[\g<0>]", character) for character in text]
    for index in draw(st.sets(st.integers(0, len(text) - 1), max_size=4)):
        choices = ["?", "[!é]", f"{parts[index]}*"]
        if text[index].isalnum():
            choices.append(f"[{text[index]}q]")
        parts[index] = draw(st.sampled_from(choices))
    for _ in range(draw(st.integers(0, 3))):
        start = draw(st.integers(0, len(parts)))
        parts[start : draw(st.integers(start, len(parts)))] = ["*"]
    return "".join(parts)


@settings(max_examples=100, phases=[Phase.generate])
@given(events(), st.data())
def test_pattern_made_from_an_event_is_accepted(file: Path, event: RingEvent, data) -> None:
    pattern = data.draw(patterns_for(event.text))
    nodes = data.draw(st.sampled_from([NODES, event.fields.nodes[:3]]))
    kinds = [data.draw(st.sampled_from(sorted(event.kinds)))]
    hook, _ = load(file, pattern, kinds=kinds, nodes=nodes)
    assert hook.matches(event)
    if Hook(events=(pattern,)).matches(event):
        load(file, pattern, nodes=nodes)


def test_text_of_each_real_event_is_accepted_as_a_pattern(file: Path) -> None:
    for event in real_events():
        nodes = [*NODES, *event.fields.nodes, event.node, event.fields.fenced_by]
        hook, warnings = load(file, event.text, nodes=list(filter(None, nodes)))
        assert hook.matches(event)
        assert [text for text in warnings if "cluster.toml" in text] == []


@given(st.text("ab []!-^*?", max_size=8), st.text("ab []!-^", max_size=5))
@settings(max_examples=500)
def test_pattern_syntax_is_that_of_fnmatch(pattern: str, text: str) -> None:
    sentence = EventSentence(EventKind.UNKNOWN, None, text)
    assert bool(matching(pattern, [sentence], PossibleNames())) == fnmatchcase(text, pattern)


def test_every_kind_that_a_hook_can_select_has_a_sentence() -> None:
    matched = matching("*", current_sentences(), PossibleNames())
    assert {sentence.kind for sentence in matched} == set(EventKind) - HISTORY_ONLY


def retired_cases() -> dict[str, RingEvent]:
    cases = {}
    for name, rows in STORED_SENTENCES.items():
        for event, (text, *_) in zip(current_scenarios()[name], rows, strict=True):
            cases[text] = event
    return cases


def test_retired_sentence_as_a_pattern_still_matches_or_is_refused_with_its_kind(file: Path) -> None:
    for text, event in retired_cases().items():
        general = re.sub(r"node\d(, node\d)*( and node\d)?|[\d.]+ (s|min)\b", "*", text)
        for pattern in (text, f"{text}*", general, f"*{general}*"):
            if not Hook(events=(pattern,)).matches(event):
                assert f'"{event.kind}"' in refusal(file, pattern), pattern


@pytest.mark.slow
def test_part_of_a_retired_sentence_never_stops_matching_silently(file: Path) -> None:
    for text, event in retired_cases().items():
        words = text.split()
        parts = {" ".join(words[start:end]) for end in range(len(words) + 1) for start in range(end)}
        for pattern in {f"*{part}*" for part in parts} | {f"{words[0]} *", f"* {words[-1]}"}:
            if Hook(events=(pattern,)).matches(event):
                continue
            try:
                _, warnings = load(file, pattern)
            except FileError:
                continue
            assert any(kind in warning for kind in event.kinds for warning in warnings), (pattern, text)


@pytest.mark.parametrize(
    ("pattern", "advice"),
    [
        ("node3 joned", '"node3 joined"'),
        ("Quorum lost", 'kinds = ["quorum-lost"]'),
        ("quorum", 'kinds = ["quorum-lost"]'),
        ("link * is donw", 'kinds = ["link-down"]'),
        ("link one to * is down", 'kinds = ["link-down"]'),
        ("* was lsot", '"* was lost"'),
        ("* vanished*", 'kinds = ["node-lost"]'),
        ("app1 vanished", 'kinds = ["node-lost"]'),
        ("pgsql*runs*", 'kinds = ["resource-started"]'),
        ("not monitored", "cannot match"),
        ("", "cannot match"),
        ("x" * 1001, "1,000 characters"),
    ],
)
def test_pattern_that_cannot_match_is_refused_with_advice(file: Path, pattern: str, advice: str) -> None:
    assert advice in refusal(file, "* joined", pattern)


def test_empty_list_of_patterns_is_refused(file: Path) -> None:
    assert "one or more" in refusal(file)


def test_patterns_and_kinds_that_exclude_each_other_are_refused(file: Path) -> None:
    assert 'Add ["node-left"]' in refusal(file, "* left", kinds=["node-joined"])
    assert '"link-down"' in refusal(file, "* left", kinds=["node-left", "link-down"])
    assert 'kinds = ["node-lost"]' in refusal(file, "* vanished*", kinds=["node-lost", "diagnosed"])


@pytest.mark.parametrize(
    "pattern", ["*", "*node3*", "pgsql *", "*monitoring*", "diagnosis: *no route*", "*quorum lost"]
)
def test_usual_pattern_gets_no_warning(file: Path, pattern: str) -> None:
    assert load(file, pattern)[1] == []


def test_name_that_is_also_a_word_of_a_retired_sentence_can_be_used(file: Path) -> None:
    assert load(file, "*ring*", nodes=["spring"])
    assert load(file, "link * db-1 is down", nodes=["db-1", "db-2"])[1] == []
    assert load(file, "*ring*", kinds=["resource-failed"])[1] == []


def test_last_word_that_is_not_a_node_of_the_cluster_is_reported(file: Path) -> None:
    (warning,) = load(file, "* joned")[1]
    assert "cluster.toml" in warning


def test_pattern_that_has_lost_some_events_is_reported_until_another_pattern_matches_them(file: Path) -> None:
    (warning,) = load(file, "node3 *")[1]
    assert "standby-ended" in warning
    assert load(file, "node3 *", "* on node3")[1] == []
