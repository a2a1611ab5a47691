"""The doctor on the recorded replies of generated cases, whose truth is known."""

import random
import re
import tomllib
from dataclasses import asdict, replace

import pytest
import tomlkit

from tests.support.cases.grading import false_claims_without, grade
from tests.support.cases.recordings import RecordedCase, case_paths, load_case
from tests.support.cases.replies import replay
from tests.support.cases.scenarios import Course, Stack, scenario_of
from tests.support.described_documents import assert_described

PATHS = {int(path.name.partition(".")[0]): path for path in case_paths()}
KNOWN_FAILURES = {
    # Heavy packet loss has split the cluster, but all pings of the doctor's one sample arrived, so it finds no cause.
    2: ["cause_is_first", "problems_are_faults"],
    # The commands on one node have timed out on an overloaded machine, which the doctor reports as a second problem.
    12045: ["problems_are_faults"],
}
VARIED = (9, 15, 21, 25, 29, 31, 37, 39, 55)
"""Cases of each kind of cluster, for the tests that need several diagnoses of each."""
NEW_NAMES = {"node1": "wolf", "node2": "kite", "node3": "bear", "node4": "newt", "node5": "crab"}


def outline(document) -> set[tuple]:
    """Return what a diagnosis claims, without its wording."""
    return {
        (item["code"], item["node"], item["severity"], item["role"], (item["caused_by"] or {}).get("code"))
        for item in document["findings"]
    }


def diagnosis(case: RecordedCase, **options) -> dict:
    return case.replay("doctor", "--json", **options).document


@pytest.mark.parametrize("seed", PATHS)
def test_diagnosis_matches_the_truth(seed: int) -> None:
    case = load_case(PATHS[seed])
    doctor = diagnosis(case)
    assert_described("doctor", doctor)
    result = grade(case, doctor, case.replay("status", "--json").document)
    assert [name for name, has_passed in asdict(result).items() if not has_passed] == KNOWN_FAILURES.get(seed, [])


@pytest.mark.parametrize("seed", VARIED)
def test_report_gives_the_same_assessment_as_the_nodes(seed: int, tmp_path) -> None:
    case = load_case(PATHS[seed])
    conversation = case.conversations["doctor"]
    report = tmp_path / "report.json"
    case.replay("report", "--output", report, conversation=conversation)
    saved = replay(conversation, "doctor", "--from", report, "--json").document
    live = diagnosis(case)
    assert outline(saved) == outline(live)
    assert (saved["outage"], (saved["next_step"] or {}).get("code")) == (
        live["outage"],
        (live["next_step"] or {}).get("code"),
    )


@pytest.mark.parametrize("seed", VARIED)
def test_other_names_and_another_order_of_the_nodes_change_only_the_names(seed: int) -> None:
    def renamed(text: str) -> str:
        return re.sub(r"(?<!stats\.knet\.)node[1-5]", lambda match: NEW_NAMES[match[0]], text)

    def reordered(text: str) -> str:
        """The nodes answer each lookup of a name with its position in cluster.toml."""
        size = case.scenario.size
        lookup = rf"(?m)^([1-{size}])(?= \S+ +(STREAM|DGRAM|RAW))"
        return re.sub(lookup, lambda match: str(size + 1 - int(match[1])), renamed(text))

    case = load_case(PATHS[seed])
    expected = {(code, node and renamed(node), *rest) for code, node, *rest in outline(diagnosis(case))}
    files = {name: renamed(text) for name, text in case.files.items()}
    cluster = tomllib.loads(files["cluster.toml"])
    cluster["node"].reverse()
    files["cluster.toml"] = tomlkit.dumps(cluster)
    conversation = case.conversations["doctor"]
    replies = [
        replace(reply, node=renamed(reply.node), stdout=reordered(reply.stdout), error=renamed(reply.error))
        for reply in conversation.replies
    ]
    changed = diagnosis(replace(case, files=files), conversation=replace(conversation, replies=tuple(replies)))
    assert outline(changed) == expected


@pytest.mark.parametrize("seed", VARIED)
def test_lost_reply_makes_no_certain_finding_false(seed: int) -> None:
    case = load_case(PATHS[seed])
    conversation = case.conversations["doctor"]
    for index in random.Random(seed).sample(range(len(conversation.replies)), 2):
        assert not false_claims_without(case, index), conversation.replies[index].query


def test_seeds_cover_all_kinds_of_clusters_and_faults() -> None:
    scenarios = [scenario_of(seed) for seed in range(200)]
    assert {(item.size, item.links) for item in scenarios} == {
        (size, links) for size in range(2, 6) for links in (1, 2)
    }
    assert {item.stack for item in scenarios} == set(Stack)
    assert {len(item.injections) for item in scenarios} == {0, 1, 2}
    assert {fault.course for item in scenarios for fault in item.injections} == set(Course)
