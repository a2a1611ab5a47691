"""Test a typical operator workflow with Pacemaker on each supported Debian release."""

import time

import pytest

from corotui import practice as practice_clusters
from tests.support.nodes.cli_runner import corotui, healthy, on_all
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import PracticeFactory

# The first run downloads and builds three images for each release, which takes long with a slow mirror.
pytestmark = [pytest.mark.nodes, pytest.mark.timeout(1800)]

TOKEN = "corosync-cmapctl -g runtime.config.totem.token; pidof corosync pacemakerd"


@pytest.mark.parametrize("release", ["bookworm", "trixie", "forky"])
def test_cluster_can_be_formed_changed_and_repaired_on_each_release(
    practice_factory: PracticeFactory, release: str
) -> None:
    practice = practice_factory(release=release, pacemaker=True)
    conf = practice.directory / "corosync.conf"
    names = [node.name for node in practice.nodes]
    formed = corotui("apply", practice.directory, "--yes")
    assert formed.returncode == 0, formed.stderr
    running_resources(practice, "node1", names)
    healthy(practice.directory)

    before = on_all(practice, TOKEN)
    conf.write_text(conf.read_text().replace("totem {", "totem {\n    token: 1500", 1))
    changed = corotui("apply", practice.directory, "--yes")
    assert changed.returncode == 0, changed.stderr
    after = on_all(practice, TOKEN)
    assert {text.splitlines()[0].split()[-1] for text in after.values()} == {"2150"}  # the third node adds 650 ms
    assert [text.splitlines()[1:] for text in after.values()] == [text.splitlines()[1:] for text in before.values()]

    good = conf.read_text()
    conf.write_text(good.replace("token: 1500", "token: ten"))
    refused = corotui("apply", practice.directory, "--yes")
    assert refused.returncode == 4, refused.stdout + refused.stderr
    assert "corosync.conf:" in refused.stderr
    assert on_all(practice, TOKEN) == after
    conf.write_text(good)

    practice_clusters.inject("host-firewall", "node3", name=practice.name)
    running_resources(practice, "node1", names[:2])
    deadline = time.monotonic() + 120  # Pacemaker fences the node, which is unreachable until it has rebooted.
    while (fixed := corotui("doctor", practice.directory, "--fix", "host-firewall", "--yes")).returncode != 0:
        assert time.monotonic() < deadline, fixed.stdout + fixed.stderr
    running_resources(practice, "node1", names)
    healthy(practice.directory)
