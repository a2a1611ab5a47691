"""Damage to the output of corosync's tools makes the answer vaguer, and never false."""

import random

import pytest

from corotui.diagnosis.doctor.saved.text_parts import check_parts
from corotui.logs.pasted.parts import split_parts
from tests.support.damaged_status import ANNOTATING, DAMAGES
from tests.support.pasted_output import cfgtool, cfgtool_paths, quorumtool

OUTPUTS = {
    "complete": quorumtool(1, (1, 2, 3), expected=3),
    "reduced": quorumtool(2, (1, 2), expected=3),
    "alone": quorumtool(3, (3,), expected=3),
    "large": quorumtool(1, range(1, 13), expected=12),
    "two_node": quorumtool(1, (1, 2), expected=2, flags="2Node WaitForAll"),
    "two agree": quorumtool(1, (1, 2, 3), expected=3) + quorumtool(2, (1, 2, 3), expected=3),
    "links up": cfgtool("connected", "connected"),
    "link down": cfgtool("connected", "disconnected"),
    "node lost": cfgtool("disconnected"),
    "paths up": cfgtool_paths(True, True),
    "path down": cfgtool_paths(True, False),
}
HAS_QUORUM = {"status quorum-complete", "status quorum-reduced", "status quorum-fragile"}


def answer(text: str) -> tuple[set[str], set[str]]:
    """Return the codes of the findings, and the keys of all statements."""
    results = check_parts(split_parts("text", text.encode())[0])
    return {finding.code for finding in results.findings}, {entry.message.key for entry in results.entries}


@pytest.mark.parametrize("name", OUTPUTS)
def test_damage_adds_no_finding_and_no_quorum(name: str) -> None:
    codes, keys = answer(OUTPUTS[name])
    damages = DAMAGES | ANNOTATING
    chance = random.Random(name)
    for _ in range(200):
        text = OUTPUTS[name]
        for damage in chance.sample(sorted(damages), chance.choice((1, 1, 2))):
            text = damages[damage](text, chance)
        found_codes, found_keys = answer(text)
        assert found_codes <= codes, text
        assert keys & HAS_QUORUM or not found_keys & HAS_QUORUM, text


@pytest.mark.parametrize("damage", ANNOTATING)
def test_text_beside_a_value_does_not_hide_it(damage: str) -> None:
    for seed in range(5):
        assert answer(ANNOTATING[damage](OUTPUTS["alone"], random.Random(seed)))[0] == {"majority-lost"}


@pytest.mark.parametrize("value", ["**No**", "N", "", "???"])
def test_unread_quorum_is_a_doubt(value: str) -> None:
    text = OUTPUTS["alone"].replace(" No\n", f" {value}\n").replace(" Activity blocked", "")
    results = check_parts(split_parts("text", text.encode())[0])
    assert (results.entries, results.shows_quorum, bool(results.doubts)) == ([], False, True)


def test_half_of_the_votes_can_have_quorum_with_a_tie_breaker() -> None:
    text = quorumtool(1, (1, 2), expected=4).replace(" No\n", " Yes\n").replace(" Activity blocked", "")
    assert answer(text)[0] == {"quorum-reduced"}


def test_link_that_is_not_enabled_is_down() -> None:
    assert answer(cfgtool("connected", "link enabled:0\tlink connected:1"))[0] == {"link-down"}
