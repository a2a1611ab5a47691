"""Tests for rollouts where Proxmox VE distributes corosync.conf, with real corosync and a fake pmxcfs."""

import re
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui, directory, document, healthy, on_all, plan_of, printed_error
from tests.support.nodes.pmxcfs import proxmox_files
from tests.support.nodes.ring_setup import conf_text, form_ring, inside
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes

RUNNING_VALUES = "corosync-cmapctl -g totem.config_version; corosync-cmapctl -g totem.token"


def test_apply_and_rollback_write_through_etc_pve(ring: PracticeCluster, tmp_path: Path) -> None:
    db = directory(ring, tmp_path / "db")
    conf = db / "corosync.conf"
    conf.write_text(conf_text(ring).replace("token: 1000", "token: 1500"))
    with proxmox_files(ring):
        steps = plan_of(db)["steps"]
        assert [step["nodes"] for step in steps if "/etc/pve/corosync.conf" in step["command"]] == [["node1"]]
        done = corotui("apply", db, "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
        sums = on_all(ring, "sha256sum /etc/pve/corosync.conf /etc/corosync/corosync.conf | cut -c -64 | sort -u")
        assert len(set(sums.values())) == 1
        assert "\n" not in sums["node1"], "the file in /etc/pve must match the local file"
        assert all("= 1500" in values for values in on_all(ring, RUNNING_VALUES).values())
        assert inside(ring, "node1", "ls /etc/pve/priv/lock") == ""

        edit = conf.read_text()
        conf.write_text(edit.replace("quorum {", "system {\n\tpriority: 90\n}\nquorum {"))
        with start_fails(ring, "node3", "! grep -q priority /etc/corosync/corosync.conf"):
            undone = corotui("apply", db, "--yes", "--json")
        assert undone.returncode == 1, undone.stdout
        assert document(undone)["result"] == "undone"
        assert "priority" not in "".join(
            on_all(ring, "cat /etc/pve/corosync.conf /etc/corosync/corosync.conf").values()
        )
        values = on_all(ring, RUNNING_VALUES)
        assert len(set(values.values())) == 1, values
        conf.write_text(edit)
        assert healthy(db)["healthy"]
        refused = corotui("member", "remove", db, "node3", "--yes")
        assert refused.returncode == 4
        assert "pvecm delnode" in refused.stderr


def test_rollback_with_hung_pmxcfs_stays_open_for_recover(ring: PracticeCluster, tmp_path: Path) -> None:
    db = directory(ring, tmp_path / "db")
    (db / "corosync.conf").write_text(conf_text(ring).replace("token: 1000", "token: 1700"))
    with proxmox_files(ring, reconnect_seconds=1) as proxmox:
        proxmox.signal_when("node3", "STOP", "ls /etc/corosync | grep -q corotui-new")
        try:
            failed = corotui("apply", db, "--yes", "--json")
        finally:
            proxmox.signal("node3", "CONT")
        assert (failed.returncode, printed_error(failed)["node"]) == (1, "node3"), failed.stdout
        (values,) = set(on_all(ring, RUNNING_VALUES).values())
        assert "= 1700" not in values
        recovered = corotui("recover", "--yes", db, "--json")
        assert (recovered.returncode, document(recovered)["result"]) == (0, "undone"), recovered.stdout
        proxmox.assert_consistent()


def test_only_link_moves_without_a_restart(ring: PracticeCluster, tmp_path: Path) -> None:
    db = directory(ring, tmp_path / "db")
    (db / "corosync.conf").write_text(conf_text(ring))
    addresses = {node.name: f"198.18.0.{number}" for number, node in enumerate(ring.nodes, 1)}
    daemons = on_all(ring, "systemctl show corosync -p MainPID")
    try:
        for name, address in addresses.items():
            inside(ring, name, f"ip address add {address}/24 dev eth0")
        with proxmox_files(ring, reconnect_seconds=1) as proxmox:
            moved = corotui("link", "move", db, "0", "198.18.0.0/24", "--yes")
            assert moved.returncode == 0, moved.stdout + moved.stderr
            proxmox.assert_consistent()
        assert on_all(ring, "systemctl show corosync -p MainPID") == daemons
        for name, links in on_all(ring, "corosync-cfgtool -s").items():
            assert re.findall(r"addr\s*= (\S+)", links) == [addresses[name]]
    finally:
        form_ring(ring)
        for name, address in addresses.items():
            inside(ring, name, f"ip address delete {address}/24 dev eth0")
