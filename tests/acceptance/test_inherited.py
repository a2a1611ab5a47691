"""An operator's day on clusters that pcs and crmsh have built."""

import pytest

from tests.support.inherited.clusters import INSTALL, Setup, inherited_cluster
from tests.support.inherited.day import Day

pytestmark = [pytest.mark.acceptance, pytest.mark.timeout(3600)]

SETUPS = {
    "oldest": Setup("bullseye", "crmsh"),
    "newest": Setup("unstable", "pcs", members=3, is_hardened=True),
    "remote": Setup("bookworm", "pcs", has_remote_node=True),
    "upgrade": Setup("bookworm", "crmsh"),
}
UPGRADE = (
    "sed -i s/bookworm/trixie/ /etc/apt/sources.list && apt-get -q update && "
    f"{INSTALL} -o Dpkg::Options::=--force-confold python3 pacemaker pacemaker-cli-utils corosync "
    "resource-agents fence-agents-ipmilan"
)


@pytest.mark.parametrize("name", SETUPS)
def test_day_agrees_with_crm_mon_and_a_client(name, tmp_path):
    with inherited_cluster(SETUPS[name]) as practice:
        day = Day(practice, SETUPS[name], tmp_path)
        day.look_around()
        day.adopt()
        day.add_fencing()
        day.expect_health()
        day.review()
        day.move()
        day.restart()
        day.expect_health()
        if name == "upgrade":
            day.reboot("--run", UPGRADE)
            assert day.crm_mon().find("summary/current_dc").get("version").startswith("3.0.")
        else:
            day.reboot()
        day.expect_health()
        day.fail_over_and_ask_why()
        day.expect_health()
        if day.setup.has_remote_node:
            day.fence_remote_node()
