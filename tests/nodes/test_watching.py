"""Watching never disturbs: no read-only command creates a process that a start script takes for the daemon."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.attached_monitor import attached_monitor
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.ring_setup import inside

pytestmark = pytest.mark.nodes

BUSY = "/run/corotui-test-busy"
FIND_DAEMONS = f"""
while [ -e {BUSY} ]; do
    pidof corosync /usr/sbin/corosync || :
    grep -lsx corosync /proc/[0-9]*/comm || :
    ! start-stop-daemon --status --exec /usr/sbin/corosync || echo start-stop-daemon
done
"""


def test_read_only_commands_create_no_process_like_the_stopped_daemon(ring: PracticeCluster) -> None:
    inside(ring, "node3", f"systemctl stop corosync; touch {BUSY}")
    with attached_monitor(ring), ThreadPoolExecutor(1) as pool:
        found = pool.submit(inside, ring, "node3", FIND_DAEMONS)
        try:
            codes = [corotui(command, ring.directory).returncode for command in ("status", "doctor", "facts")]
        finally:
            inside(ring, "node3", f"rm {BUSY}")
    assert codes == [1, 1, 0]
    assert found.result() == ""
