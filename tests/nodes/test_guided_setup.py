"""A sample of tests/bench/guided_setup.py that needs no release archive."""

from pathlib import Path

import pytest

from tests.support.guided.cases import parse_case
from tests.support.guided.run import run_case
from tests.support.guided.software import Software, make_repository

pytestmark = pytest.mark.nodes


@pytest.mark.parametrize(
    ("case", "end"),
    [
        ("3,package,1,udpu,ipv6,2,flat,stateful-firewall", "cluster"),
        ("3,package,1,knet,ipv4,2,routed,udp-dropped", "Network"),
        ("3,package,1,knet,ipv4,2,flat,foreign-member", "Nodes"),
    ],
)
def test_following_the_screen_forms_a_cluster_or_stops_with_the_cause(case: str, end: str, tmp_path: Path) -> None:
    result = run_case(parse_case(case), Software(make_repository(tmp_path / "packages")))
    assert (result.ended_at, result.problems) == (end, []), "\n".join([*result.offers, *result.screen])
