"""The outputs are recordings of Ceph 18.2 with three monitors, three OSDs and two metadata servers, and noout set."""

import json
from pathlib import Path

import pytest

from corotui.ssh.remote_script import MISSING_SECTION, OutputSection
from corotui.stack.replication.ceph import parse_ceph

RECORDED = json.loads((Path(__file__).parents[2] / "fixtures/replication/ceph.json").read_text())
ALL = {"mon", "osd", "mds"}


def sections(name: str) -> dict[str, OutputSection]:
    return {section: OutputSection(*output) for section, output in RECORDED[name].items()}


@pytest.mark.parametrize(
    ("name", "has_daemons", "needed"),
    [("no-daemons", False, set()), ("noout", True, set()), ("peer-down", True, ALL), ("no-quorum", True, ALL)],
)
def test_recorded_answers(name: str, has_daemons: bool, needed: set[str]) -> None:
    answer = parse_ceph(sections(name))
    assert (answer.has_daemons, set(answer.obstacles)) == (has_daemons, needed)


def test_refusal_quotes_ceph_without_its_list_of_placement_groups() -> None:
    text = parse_ceph(sections("peer-down")).describe()
    assert "8 PGs are or would become offline" in text
    assert "bad_become_inactive" not in text


@pytest.mark.parametrize("section", ["units", "osd"])
@pytest.mark.parametrize("output", [MISSING_SECTION, OutputSection("", 124), OutputSection("", 127)])
def test_failed_query_is_an_obstacle(section: str, output: OutputSection) -> None:
    assert "osd" in parse_ceph(sections("noout") | {section: output}).obstacles
