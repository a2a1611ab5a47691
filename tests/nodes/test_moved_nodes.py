"""Following the doctor after nodes have moved for good. `tests.bench.moved_nodes` runs all situations."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.nodes.moves import open_site, recover
from tests.support.nodes.practice_factory import PracticeFactory

pytestmark = pytest.mark.nodes


def test_doctor_leads_to_a_healthy_cluster_at_the_new_addresses(
    practice_factory: PracticeFactory, tmp_path: Path
) -> None:
    practice = practice_factory(links=2, bare=False)
    for situation, with_link_down in (("one-readdressed", True), ("all-readdressed", False)):
        with open_site(practice, tmp_path / "db", print) as site:
            result = recover(site, situation, with_link_down=with_link_down)
        assert (result["healthy"], result["kept_quorum"]) == (True, True), result
