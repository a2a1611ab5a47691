"""The fix must open the zone of the link's interface. Recorded from firewalld 2.3 with eth1 in the zone drop."""

import pytest

from tests.support.recorded_evidence import FOLDER, RecordedNode, findings


@pytest.mark.parametrize(("in_drop_zone", "zone"), [("eth0", "drop"), ("eth1", "public")])
async def test_fix_opens_the_zone_of_the_link_interface(nodes: dict[str, RecordedNode], in_drop_zone, zone):
    zones, rules = (
        (FOLDER / f"firewalld-{name}.txt").read_text().replace("eth1", in_drop_zone) for name in ("zones", "ruleset")
    )
    nodes["node3"].facts |= {"firewalld": f"running\n{zones}", "nftables": f"{rules}# rc 0"}
    [found] = await findings(nodes)
    assert (found.code, found.node, found.place) == ("host-firewall", "node3", f"firewalld zone {zone}")
    [remedy] = found.remedies
    assert len(remedy.commands) == 2
    assert all(f"--zone={zone}" in line for line in (*remedy.commands, remedy.verify))
