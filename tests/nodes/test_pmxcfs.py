"""Monitor and diagnose pmxcfs, with real corosync and the pmxcfs stand-in."""

import time
from pathlib import Path
from typing import Any

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui, directory, document
from tests.support.nodes.pmxcfs import CONF_LOCK, proxmox_files
from tests.support.nodes.ring_setup import CONF, conf_text, inside

pytestmark = pytest.mark.nodes


def wait_for_states(db: Path, *states: str | None) -> dict[str, Any]:
    """Return the output of `status` as soon as the nodes have these pmxcfs states."""
    deadline = time.monotonic() + 120
    while True:
        status = document(corotui("status", db, "--json"))
        found = tuple(node["pmxcfs"] and node["pmxcfs"]["state"] for node in status["nodes"])
        if found == states:
            return status
        assert time.monotonic() < deadline, found
        time.sleep(2)


def pmxcfs_findings(output: dict[str, Any]) -> list[tuple[str, str | None]]:
    return [(item["code"], item["node"]) for item in output["findings"] if item["code"].startswith("pmxcfs-")]


def test_status_reports_each_pmxcfs_state_and_doctor_fixes_it(ring: PracticeCluster, tmp_path: Path) -> None:
    db = directory(ring, tmp_path / "db")
    (db / "corosync.conf").write_text(conf_text(ring))
    with proxmox_files(ring, reconnect_seconds=1) as proxmox:
        assert wait_for_states(db, "ok", "ok", "ok")["healthy"]

        inside(ring, "node2", f"echo '# edited' >>{CONF}")
        inside(ring, "node3", "systemctl stop pve-cluster")
        status = wait_for_states(db, "ok", "ok", "stopped")
        assert not status["healthy"]
        assert pmxcfs_findings(status) == [("pmxcfs-conf-differs", "node2"), ("pmxcfs-stopped", "node3")]
        inside(ring, "node2", f"cat /etc/pve/corosync.conf >{CONF}")
        inside(ring, "node3", "systemctl start pve-cluster")
        proxmox.wait_until_writable()

        proxmox.signal("node3", "STOP")
        inside(ring, "node2", "systemctl restart pve-cluster")
        status = wait_for_states(db, "blocked", "blocked", "frozen")
        assert pmxcfs_findings(status) == [("pmxcfs-frozen", "node3")]
        corotui("doctor", db, "--fix", "pmxcfs-frozen", "--yes")
        proxmox.assert_consistent()


def test_stand_in_follows_quorum_expires_locks_and_holds_root_keys(ring: PracticeCluster, tmp_path: Path) -> None:
    db = directory(ring, tmp_path / "db")
    (db / "corosync.conf").write_text(conf_text(ring))
    with proxmox_files(ring, reconnect_seconds=1, lock_seconds=0) as proxmox:
        inside(ring, "node1", f"mkdir {CONF_LOCK}")
        inside(ring, "node2", f"! mkdir {CONF_LOCK}; touch -c -d @0 {CONF_LOCK} || mkdir {CONF_LOCK}")

        inside(ring, "node3", "systemctl stop corosync")
        inside(ring, "node1", "echo new >/etc/pve/note")
        inside(ring, "node3", "[ ! -e /etc/pve/note ] && [ $(stat -c %a /etc/pve/priv) = 500 ] && ! mkdir /etc/pve/x")
        inside(ring, "node3", "systemctl start corosync")
        proxmox.wait_until_writable("node3")
        assert inside(ring, "node3", "cat /etc/pve/note") == "new"

        proxmox.link_root_keys()
        settings = db / "cluster.toml"
        settings.write_text(settings.read_text().replace(f'user = "{ring.shape.user}"', 'user = "root"'))
        inside(ring, "node3", "systemctl stop pve-cluster")
        assert pmxcfs_findings(wait_for_states(db, "ok", "ok", None)) == [("pmxcfs-stopped", "node3")]
