"""Tests for `corotui ready` on real clusters that are not compatible with corosync 3.2."""

from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.next_release import configurations
from tests.support.nodes.cli_runner import configured, corotui, document, healthy, on_all
from tests.support.nodes.quorum_watch import QuorumWatch

pytestmark = pytest.mark.nodes

CIPHER = "corosync-cmapctl -g totem.crypto_cipher"


def test_ready_command_enables_encryption_without_losing_quorum(practice: PracticeCluster, tmp_path: Path) -> None:
    db = configured(practice, tmp_path / "db")
    conf = db / "corosync.conf"
    conf.write_text("".join(line for line in conf.read_text().splitlines(True) if "crypto" not in line))
    assert corotui("apply", db, "--yes").returncode == 0
    checked = corotui("ready", db, "--json")
    assert checked.returncode == 1
    assert [cluster["need"] for cluster in document(checked)["clusters"]] == ["encryption"]
    with QuorumWatch(practice) as watch:
        done = corotui("ready", db, "--apply", "--yes")
    assert done.returncode == 0, done.stdout + done.stderr
    assert watch.seconds_without == 0, watch.samples  # the plan warns that a single node can leave for some seconds
    healthy(db)
    assert all("aes256" in text for text in on_all(practice, CIPHER).values())
    assert corotui("ready", db).returncode == 0


def test_ready_command_converts_corosync_1_conf_and_forms_cluster(practice: PracticeCluster, tmp_path: Path) -> None:
    """The nodes have already been upgraded to corosync 3, which does not start with the old file."""
    db = configured(practice, tmp_path / "db")
    old = configurations()["v14-udpu-secauth-off"].decode()
    for number, node in enumerate(practice.nodes, 1):
        old = old.replace(f"10.77.5.{number}\n", f"{node.addresses[0]}\n")
    (db / "corosync.conf").write_text(old)
    on_all(practice, f"cat >/etc/corosync/corosync.conf <<'END'\n{old}END")
    assert "corotui ready" in corotui("ready", db).stderr
    done = corotui("ready", db, "--apply", "--yes")
    assert done.returncode == 0, done.stdout + done.stderr
    assert len(healthy(db)["members"]) == len(practice.nodes)
