"""An operator who only follows the doctor, on PostgreSQL nodes that do not repair themselves."""

import os

import pytest

from tests.support.nodes.disasters import DATA, open_site, recover
from tests.support.nodes.postgresql import output_of

# Following the doctor has its own limit of ten minutes, and the set-up comes before it.
pytestmark = [pytest.mark.nodes, pytest.mark.timeout(1200)]


def test_following_the_doctor_after_a_power_cut_restores_the_cluster_and_keeps_the_old_data() -> None:
    with open_site(f"t{os.getpid()}-guided", 2, "bookworm", is_synchronous=True, starts_at_boot=False) as site:
        former = site.database.primary()
        result = recover(site, "stale-returns")
        assert result["healthy"], result
        assert (result["lost_writes"], result["unannounced_fencings"]) == (0, 0), result
        assert result["fencings"] == 1, result  # the confirmation that the node is dead
        assert any({"declared-dead", "data-loss"} <= set(step) for step in result["steps"]), result
        assert output_of(site.practice, former, f"cat {DATA}/.old-*/PG_VERSION")
        setting = "runuser -u postgres -- psql -Atc 'SHOW synchronous_standby_names'"
        assert output_of(site.practice, site.database.primary(), setting) == "ANY 1 (*)"
